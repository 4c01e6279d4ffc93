/** The SQL gateway, behind the coordinator. Each tab has a session, which outlasts a reload. */

import { ApiError, ask, send, tell } from '../api';

export type Cells = (string | null)[];

export interface Column {
  name: string;
  logicalType: { type: string };
}

export interface Change {
  kind: 'INSERT' | 'UPDATE_BEFORE' | 'UPDATE_AFTER' | 'DELETE';
  fields: Cells;
}

export interface Page {
  jobID?: string;
  nextResultUri?: string;
  results?: { columns: Column[]; data: Change[] };
  flott?: { isBounded: boolean; isUpdating: boolean; isDocument: boolean; warnings: string[] };
}

const ROOT = 'sql-gateway';
const SESSION = 'flott-sql-session';
const HEARTBEAT_MS = 30_000;

let opening: Promise<string> | undefined;

const heartbeat = (path: string) => tell('POST', `${path}/heartbeat`);

async function open(): Promise<string> {
  const known = sessionStorage.getItem(SESSION);
  try {
    if (known) return await heartbeat(known).then(() => known);
  } catch (error) {
    if (!(error instanceof ApiError && error.status === 404)) throw error;
  }
  const { sessionHandle } = await tell<{ sessionHandle: string }>('POST', `${ROOT}/v2/sessions`, {});
  const path = `${ROOT}/v2/sessions/${sessionHandle}`;
  sessionStorage.setItem(SESSION, path);
  return path;
}

/** The path of the session. One that has expired is replaced. */
const session = (): Promise<string> => (opening ??= open().finally(() => (opening = undefined)));

setInterval(() => {
  const known = sessionStorage.getItem(SESSION);
  if (known) heartbeat(known).catch(() => undefined);
}, HEARTBEAT_MS);

/** Runs statements. The query ends when the caller stops reading, on `signal`, or when the tab closes. */
export async function* execute(statement: string, signal: AbortSignal | null = null): AsyncGenerator<Page> {
  const path = await session();
  const { operationHandle } = await tell<{ operationHandle: string }>('POST', `${path}/statements`, { statement });
  const operation = `${path}/operations/${operationHandle}`;
  const close = (): void => void send(`${operation}/close`, { method: 'DELETE', keepalive: true }).catch(() => undefined);
  addEventListener('pagehide', close);
  try {
    for (let next: string | undefined = `${operation}/result/0?rowFormat=PLAIN_TEXT`; next; ) {
      const page: Page = await ask<Page>(next, { signal });
      yield page;
      next = page.nextResultUri && ROOT + page.nextResultUri;
    }
  } finally {
    removeEventListener('pagehide', close);
    close();
  }
}

/** The rows of a `SHOW` or `DESCRIBE`. */
export async function list(statement: string): Promise<Cells[]> {
  const rows = [];
  for await (const page of execute(statement)) for (const { fields } of page.results?.data ?? []) rows.push(fields);
  return rows;
}

/** The words that can end `statement`. */
export async function complete(statement: string): Promise<string[]> {
  const body = { statement, position: statement.length };
  return (await tell<{ candidates: string[] }>('POST', `${await session()}/complete-statement`, body)).candidates;
}
