/** A changelog as a table, and that as CSV. */

import type { Cells, Change, Column } from './gateway';

export const ROWS_MAX = 100_000;
const CHARACTERS_MAX = 50_000_000;

export const isNumeric = ({ logicalType }: Column): boolean => /INT$|^(INTEGER|DECIMAL|FLOAT|DOUBLE)$/.test(logicalType.type);

export class Rows {
  private readonly slots: (Cells | undefined)[] = [];
  private readonly places = new Map<string, number[]>();
  /** Of retracted rows. An update takes the last, so it stays in its line. */
  private readonly vacant: number[] = [];
  private characters = 0;

  get isFull(): boolean {
    return this.slots.length >= ROWS_MAX || this.characters > CHARACTERS_MAX;
  }

  apply({ kind, fields }: Change): void {
    const key = JSON.stringify(fields);
    const places = this.places.get(key) ?? [];
    const adds = kind === 'INSERT' || kind === 'UPDATE_AFTER';
    const place = adds ? (this.vacant.pop() ?? this.slots.length) : places.pop();
    if (place === undefined) return;
    (adds ? places : this.vacant).push(place);
    this.slots[place] = adds ? fields : undefined;
    this.characters += adds ? key.length : -key.length;
    if (places.length) this.places.set(key, places);
    else this.places.delete(key);
  }

  all(): Cells[] {
    return this.slots.filter(row => row !== undefined);
  }
}

/** A spreadsheet would evaluate text that begins like a formula, so that gets a `'`. Numbers stay numbers. */
export function csv(columns: Column[], rows: Cells[]): string {
  const text = (cell: string): string => `"${/^([\t\r\n]|\s*[=+\-@＝＋－＠])/.test(cell) ? "'" : ''}${cell.replaceAll('"', '""')}"`;
  const numeric = columns.map(isNumeric);
  const lines = rows.map(row => row.map((cell, at) => (cell === null || numeric[at] ? cell : text(cell))));
  return `\ufeff${[columns.map(({ name }) => text(name)), ...lines].join('\r\n')}\r\n`;
}
