/** One column of a result against another: a line over time, and bars otherwise. */

import { useState } from 'preact/hooks';

import type { Cells, Column } from './gateway';
import { isNumeric } from './rows';

const [WIDTH, HEIGHT, LEFT, TOP, BOTTOM] = [900, 280, 70, 12, 250];
const [BARS_MAX, POINTS_MAX, LABELS_MAX] = [60, 2_000, 7];
const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

const time = (label: string): number => Date.parse(label.includes(' ') ? `${label.replace(' ', 'T')}Z` : label);

export function Chart({ columns, rows }: { columns: Column[]; rows: Cells[] }) {
  const [x, setX] = useState(0);
  const [y, setY] = useState(columns.findLastIndex(isNumeric));
  if (y < 0) return <p class="empty">A chart needs a column of numbers.</p>;
  const isLine = /^(DATE|TIMESTAMP)/.test(columns[x]?.logicalType.type ?? '');
  const all = rows
    .map(row => ({ label: row[x] ?? 'NULL', value: Number(row[y] ?? NaN), at: isLine ? time(row[x] ?? '') : 0 }))
    .filter(({ value, at }) => Number.isFinite(value + at));
  const points = isLine ? all.sort((one, other) => one.at - other.at).slice(-POINTS_MAX) : all.slice(0, BARS_MAX);
  const values = points.map(({ value }) => value);
  const [low, high] = [Math.min(0, ...values), Math.max(0, ...values)];
  const [first, last, step] = [points[0]?.at ?? 0, points.at(-1)?.at ?? 0, (WIDTH - 2 * LEFT) / points.length];
  const up = (value: number): number => BOTTOM - ((value - low) / (high - low || 1)) * (BOTTOM - TOP);
  const across = (at: number, index: number): number => LEFT + (isLine ? ((at - first) / (last - first || 1)) * (WIDTH - 2 * LEFT) : (index + 0.5) * step);
  const isLabelled = (index: number): boolean => index % (isLine ? points.length - 1 || 1 : Math.ceil(points.length / LABELS_MAX)) === 0;
  const choice = (name: string, chosen: number, choose: (at: number) => void, fits: (column: Column) => boolean) => (
    <label>
      {name}{' '}
      <select value={chosen} onChange={event => choose(Number(event.currentTarget.value))}>
        {columns.map((column, at) => fits(column) && <option value={at}>{column.name}</option>)}
      </select>
    </label>
  );
  return (
    <div class="chart">
      <div class="row">
        {choice('Show', y, setY, isNumeric)}
        {choice('by', x, setX, () => true)}
        {points.length < all.length && <span class="quiet">{`The ${isLine ? 'last' : 'first'} ${points.length} rows`}</span>}
      </div>
      <svg viewBox={`0 0 ${WIDTH} ${HEIGHT}`} role="img" aria-label={`${columns[y]?.name} by ${columns[x]?.name}`}>
        {[low, (low + high) / 2, high].map(value => (
          <>
            <line x1={LEFT} x2={WIDTH - LEFT} y1={up(value)} y2={up(value)} />
            <text x={LEFT - 8} y={up(value) + 4} text-anchor="end">
              {compact.format(value)}
            </text>
          </>
        ))}
        {isLine && <polyline points={points.map(({ at, value }, index) => `${across(at, index)},${up(value)}`).join(' ')} />}
        {points.map(({ label, value, at }, index) => (
          <>
            {!isLine && (
              <rect x={across(at, index) - 0.4 * step} width={0.8 * step} y={up(Math.max(0, value))} height={Math.abs(up(value) - up(0))}>
                <title>{`${label}: ${value}`}</title>
              </rect>
            )}
            {isLabelled(index) && (
              <text x={across(at, index)} y={BOTTOM + 20} text-anchor="middle">
                {label.slice(0, 19)}
              </text>
            )}
          </>
        ))}
      </svg>
    </div>
  );
}
