/** A real cluster for the tests, in a folder of its own, started as people start theirs. */

import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);

const ROOT = resolve(import.meta.dirname, '../../..');

/** Where cargo has put the programs. */
const PROGRAMS = process.env.FLOTT_PROGRAMS ?? join(process.env.CARGO_TARGET_DIR ?? join(ROOT, 'target'), 'debug');

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await new Promise(resolve => server.once('listening', resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise(resolve => server.close(resolve));
  return port;
}

export class Cluster {
  private constructor(
    readonly folder: string,
    readonly address: string,
    private readonly flags: string[],
  ) {}

  private get environment() {
    const at = (name: string) => join(this.folder, name);
    return {
      ...process.env,
      FLOTT_BIN: join(PROGRAMS, 'flott'),
      FLOTT_CONFIG_DIR: at('conf'),
      FLOTT_LOG_DIR: at('logs'),
      FLOTT_COORDINATOR: this.address,
    };
  }

  /** One coordinator, the SQL gateway, and two workers with four slots each. */
  static async start(): Promise<Cluster> {
    const folder = await mkdtemp(join(tmpdir(), 'flott-page-'));
    const [rest, control, gateway] = [await freePort(), await freePort(), await freePort()];
    const flags = [`rest.port=${rest}`, `coordinator.port=${control}`, `coordinator.data-dir=${folder}/data`];
    flags.push('sql-gateway.endpoint.rest.address=localhost', `sql-gateway.endpoint.rest.port=${gateway}`);
    const cluster = new Cluster(folder, `127.0.0.1:${rest}`, flags.flatMap(pair => ['-D', pair]));
    await run('mkdir', [join(folder, 'conf')]);
    await writeFile(join(folder, 'conf/workers'), 'localhost\nlocalhost\n');
    await writeFile(join(folder, 'conf/flott.yaml'), 'worker.slots: 4\nrest.flamegraph.enabled: true\n');
    await cluster.script('start-cluster.sh', ...cluster.flags);
    return cluster;
  }

  private async script(name: string, ...words: string[]): Promise<string> {
    return (await run(join(ROOT, 'scripts', name), words, { env: this.environment })).stdout;
  }

  /** Submits a job and gives its id. */
  async submit(name: string, flags: string[], program: string, ...words: string[]): Promise<string> {
    const folders = ['dir=checkpoints', 'savepoint-dir=savepoints'].map(pair => pair.split('=') as [string, string]);
    const own = folders.flatMap(([key, name]) => ['-D', `execution.checkpointing.${key}=${join(this.folder, name)}`]);
    const all = ['run', '-d', '-n', name, ...own, ...flags, join(PROGRAMS, 'examples', program), ...words];
    const { stdout, stderr } = await run(join(PROGRAMS, 'flott'), all, { env: this.environment });
    const id = /\b[0-9a-f]{32}\b/.exec(stdout + stderr)?.[0];
    if (!id) throw new Error(`no job in: ${stdout}${stderr}`);
    return id;
  }

  /** Runs statements, and leaves their job running. */
  async sql(script: string): Promise<void> {
    await run(join(PROGRAMS, 'flott'), ['sql', '-m', this.address, '-d', '-p', '1', '-e', script], { env: this.environment });
  }

  async ask<T>(path: string): Promise<T> {
    return (await fetch(`http://${this.address}/${path}`)).json() as Promise<T>;
  }

  stopCoordinator = () => this.script('coordinator.sh', 'stop', '1');
  startCoordinator = () => this.script('coordinator.sh', 'start', '1', ...this.flags);

  async end(): Promise<void> {
    await this.script('stop-cluster.sh').catch(error => console.error(String(error)));
    await rm(this.folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 500 });
  }
}
