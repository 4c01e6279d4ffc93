/** What a person asks of a job, followed until something has come of it. */

import { useEffect, useState } from 'preact/hooks';

import { ApiError, ask, requestNumber, tell } from './api';
import type { Cause, Operation } from './types';
import { isOver } from './trouble';
import type { JobState } from './types';

export interface Progress {
  what: string;
  since: number;
  state: 'under way' | 'done' | 'failed';
  text: string;
}

/** The last request for each job; those of other jobs are forgotten. */
let progress: { job: string; latest: Progress } | undefined;
const watchers = new Set<() => void>();

function tellOf(job: string, latest: Progress): void {
  progress = { job, latest };
  for (const watcher of watchers) watcher();
}

export function useProgress(job: string): Progress | undefined {
  const [known, setKnown] = useState(progress);
  useEffect(() => {
    const watcher = (): void => setKnown(progress);
    watcher();
    watchers.add(watcher);
    return () => void watchers.delete(watcher);
  }, []);
  return known?.job === job ? known.latest : undefined;
}

export interface JobRequest {
  what: string;
  /** Sends the request with a number; repeated with the same one if nothing answers. */
  send: (number: string) => Promise<unknown>;
  /** What has come of it; nothing yet: undefined. */
  outcome: (number: string) => Promise<string | undefined>;
}

/** So long a request is repeated while no coordinator answers. */
const PATIENCE_MS = 120_000;

const pause = (ms: number): Promise<void> => new Promise(resolve => setTimeout(resolve, ms));

/** Tries until there is an answer. An error that is one is an answer, unless nobody leads just now. */
async function insist<T>(attempt: () => Promise<T>): Promise<T> {
  const since = Date.now();
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      const isAnswer = error instanceof ApiError && error.status < 502;
      if (isAnswer || Date.now() - since > PATIENCE_MS) throw error;
      await pause(1_000);
    }
  }
}

export async function follow(job: string, { what, send, outcome }: JobRequest): Promise<void> {
  const since = Date.now();
  const say = (state: Progress['state'], text: string): void => tellOf(job, { what, since, state, text });
  const number = requestNumber();
  say('under way', '');
  try {
    await insist(() => send(number));
    for (;;) {
      const text = await insist(() => outcome(number));
      if (text !== undefined) return say('done', text);
      await pause(700);
    }
  } catch (error) {
    say('failed', error instanceof Error ? error.message : String(error));
  }
}

/** The first line of a cause says what; the rest where in the program. */
const reason = (cause: Cause): string => cause['stack-trace'].split('\n', 1)[0] || cause.class;

async function followed(path: string, done: (operation: NonNullable<Operation['operation']>) => string) {
  const { status, operation } = await ask<Operation>(path);
  if (status.id !== 'COMPLETED') return undefined;
  const cause = operation?.['failure-cause'] ?? operation?.failureCause;
  if (cause) throw new Error(reason(cause));
  return done(operation ?? {});
}

const of = (job: string): string => `jobs/${job}`;

export const savepoint = (job: string, folder: string): JobRequest => ({
  what: 'Savepoint',
  send: triggerId =>
    tell('POST', `${of(job)}/savepoints`, { triggerId, ...(folder && { 'target-directory': folder }) }),
  outcome: number => followed(`${of(job)}/savepoints/${number}`, ({ location }) => location ?? ''),
});

export const stop = (job: string, folder: string, drain: boolean): JobRequest => ({
  what: 'Stop',
  send: triggerId => tell('POST', `${of(job)}/stop`, { triggerId, drain, ...(folder && { targetDirectory: folder }) }),
  outcome: number => followed(`${of(job)}/savepoints/${number}`, ({ location }) => location ?? ''),
});

export const cancel = (job: string): JobRequest => ({
  what: 'Cancel',
  send: () => tell('PATCH', `${of(job)}?mode=cancel`),
  outcome: async () => {
    const { status } = await ask<{ status: JobState }>(`${of(job)}/status`);
    return isOver(status) ? `The job is ${status.toLowerCase()}` : undefined;
  },
});

/** `tasks`: how many each vertex is to have. */
export function rescale(job: string, tasks: Record<string, number>): JobRequest {
  const wanted = Object.entries(tasks).map(([id, bound]) => [id, { parallelism: { lowerBound: bound, upperBound: bound } }]);
  let isFollowed = true;
  return {
    what: 'Rescale',
    send: async triggerId => {
      const answer = await tell<{ 'request-id'?: string }>('PUT', `${of(job)}/resource-requirements`, {
        triggerId,
        ...Object.fromEntries(wanted),
      });
      isFollowed = answer['request-id'] !== undefined;
    },
    outcome: async number =>
      isFollowed
        ? followed(`${of(job)}/checkpoints/${number}`, () => 'The job goes on with its new number of tasks')
        : 'The job has as many tasks already',
  };
}
