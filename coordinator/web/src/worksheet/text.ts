/** Places in SQL text. */

export const quoted = (name: string): string => `\`${name.replaceAll('`', '``')}\``;

/** The same length, with blanks for comments and for what is in quotes. */
const code = (text: string): string =>
  text.replace(/'[^']*'|`[^`]*`|"[^"]*"|--[^\n]*|\/\*.*?\*\//gs, found => (/^[-/]/.test(found) ? ' ' : '_').repeat(found.length));

/** The statement at a cursor, or else the one before it. A statement set counts as one. */
export function statementAt(text: string, cursor: number): { from: number; to: number } {
  const statements = code(text).matchAll(/(?:EXPLAIN\s+)?(?:EXECUTE\s+|BEGIN\s+)?STATEMENT\s+SET\b.*?(?:;\s*END\b\s*;?|$)|[^\s;][^;]*;?/gis);
  const all = [...statements].map(({ index, 0: found }) => ({ from: index, to: index + found.length }));
  return all.findLast(({ from }) => from <= cursor) ?? all[0] ?? { from: 0, to: 0 };
}

export interface Mistake {
  message: string;
  /** In the editor's text. */
  offset?: number;
}

/** Reads the place from an error about `sent`, which begins at `start` of the editor's text. */
export function locate(error: string, sent: string, start: number): Mistake {
  const [, line, column, message, rest = ''] = /^<sql>:(\d+):(\d+): (.*?)\n {4}[^\n]*\n +\^+(.*)/s.exec(error) ?? [];
  if (message === undefined) return { message: error };
  const lines = sent.split('\n').slice(0, Number(line));
  const before = [...(lines.pop() ?? '')].slice(0, Number(column) - 1).join('');
  return { message: message + rest, offset: Math.max(0, start + [...lines, before].join('\n').length) };
}
