/** The result of a run: a table, a chart, or the text of a plan. */

import { useState } from 'preact/hooks';

import { Chip } from '../parts';
import { to } from '../place';
import { Chart } from './chart';
import { csv, isNumeric } from './rows';
import type { Run } from './run';

const PAGE_ROWS = 100;
const CELL_CHARACTERS_MAX = 2_000;

function download({ columns, rows }: Run): void {
  const href = URL.createObjectURL(new Blob([csv(columns, rows)], { type: 'text/csv' }));
  Object.assign(document.createElement('a'), { href, download: 'result.csv' }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

export function Result({ run }: { run: Run }) {
  const [isChart, setChart] = useState(false);
  const { columns, rows, about } = run;
  const hasRows = columns.length > 0 && !about?.isDocument;
  return (
    <section aria-label="Result">
      <ul class="troubles">
        {run.warnings.map(warning => (
          <li class="warn">{warning}</li>
        ))}
      </ul>
      <header class="row">
        <Chip state={run.state} />
        {hasRows && <span>{`${rows.length.toLocaleString('en')} row${rows.length === 1 ? '' : 's'}`}</span>}
        {run.job && <a href={to(['jobs', run.job])}>Job {run.job.slice(0, 8)}</a>}
        <span class="gap" />
        {hasRows && <button onClick={() => setChart(!isChart)}>{isChart ? 'Table' : 'Chart'}</button>}
        {hasRows && <button onClick={() => download(run)}>Download CSV</button>}
      </header>
      {about?.isDocument && <pre tabIndex={0}>{rows[0]?.[0]}</pre>}
      {hasRows && (isChart ? <Chart columns={columns} rows={rows} /> : <Table run={run} />)}
    </section>
  );
}

function Table({ run: { columns, rows, about, job } }: { run: Run }) {
  const [wanted, setPage] = useState(0);
  const last = Math.max(0, Math.ceil(rows.length / PAGE_ROWS) - 1);
  const page = Math.min(wanted, last);
  const isNewestFirst = job && !about?.isBounded && !about?.isUpdating;
  const classes = columns.map(column => (isNumeric(column) ? 'number' : 'name'));
  return (
    <>
      <div class="wide" tabIndex={0}>
        <table>
          <thead>
            <tr>
              {columns.map(({ name }, at) => (
                <th class={classes[at]}>{name}</th>
              ))}
            </tr>
          </thead>
          <tbody>
            {(isNewestFirst ? rows.toReversed() : rows).slice(page * PAGE_ROWS, (page + 1) * PAGE_ROWS).map(row => (
              <tr>
                {row.map((cell, at) => (
                  <td class={classes[at]} title={cell?.slice(0, CELL_CHARACTERS_MAX)}>
                    {cell?.slice(0, CELL_CHARACTERS_MAX) ?? <i class="quiet">NULL</i>}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {last > 0 && (
        <p class="row">
          <button disabled={page === 0} onClick={() => setPage(page - 1)}>
            Previous
          </button>
          <button disabled={page === last} onClick={() => setPage(page + 1)}>
            Next
          </button>
          {`Page ${page + 1} of ${last + 1}${isNewestFirst ? ', newest first' : ''}`}
        </p>
      )}
    </>
  );
}
