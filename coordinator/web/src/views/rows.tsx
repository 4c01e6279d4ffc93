/** A sample of the rows that an operator of a SQL job emits. The job is only watched while this is shown. */

import { useEffect, useState } from 'preact/hooks';

import { ApiError, ask } from '../api';
import type { RowSample } from '../types';
import { count } from '../words';

const KEPT_ROWS = 100;
const ROWS_AT_ONCE = 20;
const PAUSE_MS = 1_000;

export function Rows({ path }: { path: string }) {
  const [wanted, setWanted] = useState({ operator: '', filter: '' });
  const [isPaused, setPaused] = useState(false);
  const [sample, setSample] = useState<RowSample>();
  const [error, setError] = useState('');
  const choose = (change: Partial<typeof wanted>): void => {
    setWanted({ ...wanted, ...change });
    setSample(sample && { ...sample, rows: [], emitted: 0 });
    setPaused(false);
  };
  useEffect(() => {
    const stopped = new AbortController();
    const query = new URLSearchParams({ ...wanted, limit: String(ROWS_AT_ONCE) });
    const watch = async (): Promise<void> => {
      while (!isPaused && !stopped.signal.aborted) {
        const began = Date.now();
        try {
          const next = document.hidden ? undefined : await ask<RowSample>(`${path}/rows?${query}`, { signal: stopped.signal });
          if (stopped.signal.aborted) return;
          setError('');
          if (next) {
            setSample(last => ({ ...next, emitted: next.emitted + (last?.emitted ?? 0), rows: [...next.rows.toReversed(), ...(last?.rows ?? [])].slice(0, KEPT_ROWS) }));
          }
        } catch (failure) {
          if (!stopped.signal.aborted) setError(failure instanceof ApiError ? failure.message : 'The coordinator does not answer.');
        }
        await new Promise(resolve => setTimeout(resolve, began + PAUSE_MS - Date.now()));
      }
    };
    void watch();
    return () => stopped.abort();
  }, [path, wanted, isPaused]);
  return (
    <section aria-label="Rows">
      <p class="row">
        <label>
          Operator{' '}
          <select value={wanted.operator || sample?.operator} onChange={event => choose({ operator: event.currentTarget.value })}>
            {sample?.operators.map(name => <option key={name}>{name}</option>)}
          </select>
        </label>
        <label>
          Filter <input placeholder="column=value, or any text" onChange={event => choose({ filter: event.currentTarget.value })} />
        </label>
        <button onClick={() => setPaused(!isPaused)}>{isPaused ? 'Resume' : 'Pause'}</button>
        {sample && <span class="quiet small">A sample of the {count(sample.emitted)} rows seen, the latest first</span>}
      </p>
      <p role="alert" class="bad">
        {error}
      </p>
      {sample && (
        <div class="wide" tabIndex={0}>
          <table aria-label={`Rows of ${sample.operator}`}>
            <thead>
              <tr>
                {['op', ...sample.columns].map((name, at) => (
                  <th key={at} scope="col">
                    {name}
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>
              {sample.rows.map(({ kind, values }, row) => (
                <tr key={row}>
                  {[kind, ...values].map((value, at) => (
                    <td key={at} class={value === null ? 'quiet' : undefined}>
                      {value ?? 'NULL'}
                    </td>
                  ))}
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
    </section>
  );
}
