/** What is wrong with a job, in the order in which somebody on duty wants to know. */

import type { JobHealth, JobSummary, JobState } from './types';
import { ago, chain, duration, percent } from './words';

export type Level = 'bad' | 'warn' | 'ok' | 'over';

export interface Trouble {
  level: Level;
  text: string;
}

/** For so long a failure that is overcome, or that ended a job, is news. */
const NEWS_MS = 10 * 60_000;
const FAILED_NEWS_MS = 24 * 3_600_000;

/** Share of the time from which backpressure counts as trouble: Flink's level "high". */
const BACKPRESSURE_HIGH = 0.5;

const OVER: JobState[] = ['FINISHED', 'CANCELED', 'FAILED'];

export const isOver = (state: JobState): boolean => OVER.includes(state);

const LEVELS: Level[] = ['bad', 'warn', 'ok', 'over'];

function times(number: number): string {
  return number === 1 ? 'once' : number === 2 ? 'twice' : `${number} times`;
}

const ENDS = new Map([['one', 'st'], ['two', 'nd'], ['few', 'rd']]);
const ordinals = new Intl.PluralRules('en', { type: 'ordinal' });

const ordinal = (number: number): string => `${number}${ENDS.get(ordinals.select(number)) ?? 'th'}`;

/** `: why`, of a message's first line. */
const because = (message: string | null): string => (message ? `: ${message.split('\n', 1)[0]}` : '');

function failure(health: JobHealth | undefined): string {
  const latest = health?.failure;
  return latest ? `${latest.task ? ` in ${chain(latest.task)}` : ''}${because(latest.message)}` : '';
}

/** All that is worth saying, the worst first; at least one sentence. */
export function troubles(job: JobSummary, health: JobHealth | undefined, now: number): Trouble[] {
  const found: Trouble[] = [];
  const say = (level: Level, text: string): void => void found.push({ level, text });
  const restarts = health?.restarts ?? 0;
  switch (job.state) {
    case 'FAILED':
      say(now - job['end-time'] < FAILED_NEWS_MS ? 'bad' : 'over', `Failed ${ago(job['end-time'], now)}${failure(health)}`);
      return found;
    case 'FINISHED':
      return [{ level: 'over', text: `Finished ${ago(job['end-time'], now)}, after ${duration(job.duration)}` }];
    case 'CANCELED':
      return [{ level: 'over', text: `Cancelled ${ago(job['end-time'], now)}, after ${duration(job.duration)}` }];
    case 'CANCELLING':
      return [{ level: 'ok', text: 'Cancelling' }];
    case 'FAILING':
      say('bad', `Failing${failure(health)}`);
      break;
    case 'RESTARTING':
      say('bad', `Restarting${restarts > 1 ? `, for the ${ordinal(restarts)} time,` : ''} after a failure${failure(health)}`);
      break;
    default:
  }
  const wait = health?.['slot-wait'];
  if (wait) {
    say('bad', `Has waited ${duration(now - wait.since)} for ${wait['slots-needed']} free slots`);
  }
  if (health && job.state === 'RUNNING') {
    found.push(...ofRunning(job, health, now));
  }
  found.sort((one, other) => LEVELS.indexOf(one.level) - LEVELS.indexOf(other.level));
  return found.length ? found : [{ level: 'ok', text: wellSaid(job, health, now) }];
}

function ofRunning(job: JobSummary, health: JobHealth, now: number): Trouble[] {
  const found: Trouble[] = [];
  const { checkpoints, bottleneck } = health;
  const [silent, ...others] = health['silent-workers'] ?? [];
  if (silent) {
    const heard = silent['last-heard'];
    // Without a time, the leader is new and the worker has yet to find it.
    const what = heard === null ? 'has not reported to this leader' : `has been silent for ${duration(now - heard)}`;
    const more = others.length === 0 ? '' : `, like ${others.length === 1 ? others[0]?.id : `${others.length} other workers`}`;
    const tasks = others.reduce((sum, worker) => sum + worker.tasks, silent.tasks);
    found.push({ level: 'bad', text: `Worker ${silent.id} ${what}${more}: no metrics for ${tasks} of ${job.tasks.total} tasks` });
  }
  const failed = checkpoints['failed-in-a-row'];
  if (failed > 0) {
    const what = failed === 1 ? 'The last checkpoint has failed' : `The last ${failed} checkpoints have failed`;
    found.push({ level: failed > 1 ? 'bad' : 'warn', text: what + because(checkpoints['last-failure']) });
  } else if (checkpoints.interval) {
    const since = checkpoints['last-completed'] ?? job['start-time'];
    if (now - since > Math.max(5 * checkpoints.interval, 60_000)) {
      const due = `though one is due every ${duration(checkpoints.interval)}`;
      found.push({ level: 'warn', text: `No checkpoint has been completed for ${duration(now - since)}, ${due}` });
    }
  }
  const savepoints = health['scheduled-savepoints'];
  if (savepoints) {
    found.push({ level: 'warn', text: `Scheduled savepoints have failed ${times(savepoints['failed-in-a-row'])} in a row${because(savepoints['last-failure'])}` });
  }
  if (health.failure && health.restarts > 0 && now - health.failure.timestamp < NEWS_MS) {
    const when = ago(health.failure.timestamp, now);
    found.push({ level: 'warn', text: `Restarted ${when} (${times(health.restarts)} so far) after a failure${failure(health)}` });
  }
  if (bottleneck && bottleneck['held-up'] >= BACKPRESSURE_HIGH) {
    const share = percent(bottleneck['held-up']);
    found.push({ level: 'warn', text: `${chain(bottleneck.name)} is the bottleneck: backpressure upstream is ${share}` });
  }
  return found;
}

function wellSaid(job: JobSummary, health: JobHealth | undefined, now: number): string {
  if (job.tasks.running + job.tasks.finished < job.tasks.total) {
    return `Starting: ${job.tasks.running} of ${job.tasks.total} tasks running`;
  }
  if (health && job.tasks.running > 0 && health['tasks-heard'] === 0) return 'Waiting for the first metrics';
  const last = health?.checkpoints['last-completed'];
  return last ? `Healthy; last checkpoint ${ago(last, now)}` : 'Healthy';
}

export interface Judged {
  job: JobSummary;
  health: JobHealth | undefined;
  troubles: Trouble[];
  level: Level;
}

/** All jobs, those in trouble first; of equal ones the newest. */
export function inOrder(jobs: JobSummary[], health: JobHealth[], now: number): Judged[] {
  const known = new Map(health.map(one => [one.jid, one]));
  const judged = jobs.map(job => {
    const all = troubles(job, known.get(job.jid), now);
    return { job, health: known.get(job.jid), troubles: all, level: all[0]?.level ?? 'ok' };
  });
  const rank = ({ level, job }: Judged): number => LEVELS.indexOf(level) * 2 + (isOver(job.state) ? 1 : 0);
  return judged.sort((one, other) => rank(one) - rank(other) || other.job['start-time'] - one.job['start-time']);
}
