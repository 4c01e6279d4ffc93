/** The worksheet's current statement. It goes on while another view is shown, such as that of its job. */

import { useEffect, useState } from 'preact/hooks';

import { execute, type Cells, type Column, type Page } from './gateway';
import { Rows, ROWS_MAX } from './rows';
import { locate, type Mistake } from './text';

export interface Run {
  state: 'RUNNING' | 'FINISHED' | 'CANCELED' | 'FAILED';
  /** The editor's text when it began. */
  text: string;
  columns: Column[];
  rows: Cells[];
  warnings: string[];
  about?: Page['flott'];
  job?: string | undefined;
  mistake?: Mistake;
}

/** Between the fetches of a query that has few rows. */
const PAUSE_MS = 150;
const FEW_ROWS = 1_000;

let current: Run | undefined;
let running: AbortController | undefined;
let watcher: ((run: Run | undefined) => void) | undefined;

export function useRun(): Run | undefined {
  const [run, setRun] = useState(current);
  useEffect(() => {
    watcher = setRun;
    setRun(current);
    return () => (watcher = undefined);
  }, []);
  return run;
}

export const stop = (): void => running?.abort();

/** Runs `sent`, which begins at `offset` of the editor's `text`. */
export async function start(text: string, sent: string, offset: number): Promise<void> {
  stop();
  const [own, rows] = [(running = new AbortController()), new Rows()];
  let run: Run = { state: 'RUNNING', text, columns: [], rows: [], warnings: [] };
  const update = (news: Partial<Run>): void => {
    run = { ...run, ...news };
    if (running !== own) return;
    current = run;
    watcher?.(run);
  };
  update({});
  try {
    for await (const { results, flott, jobID } of execute(sent, own.signal)) {
      const changes = results?.data ?? [];
      for (const change of changes) if (!rows.isFull) rows.apply(change);
      update({ columns: results?.columns ?? [], rows: rows.all(), about: flott, job: jobID, warnings: [...run.warnings, ...(flott?.warnings ?? [])] });
      if (rows.isFull) {
        const limit = `The result is cut: the worksheet holds ${ROWS_MAX.toLocaleString('en')} rows or 50 MB. INSERT it into a table.`;
        return update({ state: 'CANCELED', warnings: [...run.warnings, limit] });
      }
      if (jobID && !flott?.isBounded && changes.length < FEW_ROWS) await new Promise(resolve => setTimeout(resolve, PAUSE_MS));
    }
    update({ state: 'FINISHED' });
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error);
    update(own.signal.aborted ? { state: 'CANCELED' } : { state: 'FAILED', mistake: locate(message, sent, offset) });
  }
}
