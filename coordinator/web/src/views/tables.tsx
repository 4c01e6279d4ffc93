/** The tables that a pipeline copies, those at work first. */

import { useState } from 'preact/hooks';

import { usePoll } from '../link';
import { Loading } from '../parts';
import type { RowSample } from '../types';
import { count } from '../words';

export function Tables({ path }: { path: string }) {
  const [filter, setFilter] = useState('');
  const { data: status, error } = usePoll<RowSample>(`${path}/tables?${new URLSearchParams({ filter })}`);
  return (
    <section aria-label="Tables">
      <p class="row">
        <label>
          Filter <input placeholder="a part of a name" onChange={event => setFilter(event.currentTarget.value)} />
        </label>
        {status && <span>{status.operator}</span>}
        {status && status.skipped > 0 && <span class="quiet small">{count(status.skipped)} more are not shown</span>}
      </p>
      {status ? (
        <div class="wide" tabIndex={0}>
          <table aria-label="Status of each table">
            <thead>
              <tr>
                {status.columns.map(name => (
                  <th key={name} scope="col">
                    {name}
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>
              {status.rows.map(({ values }, row) => (
                <tr key={row}>
                  {values.map((value, at) => (
                    <td key={at}>{value}</td>
                  ))}
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      ) : (
        <Loading error={error} />
      )}
    </section>
  );
}
