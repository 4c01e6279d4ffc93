/** Places in SQL text. */

export const quoted = (name: string): string => `\`${name.replaceAll('`', '``')}\``;

/** The same length, with blanks for comments and for what is in quotes. */
const code = (text: string): string =>
  text.replace(/'[^']*'|`[^`]*`|"[^"]*"|--[^\n]*|\/\*.*?\*\//gs, found => (/^[-/]/.test(found) ? ' ' : '_').repeat(found.length));

/** Where the last statement begins. A statement set counts as one. */
export function lastStatement(text: string): number {
  const plain = code(text).replace(/[\s;]+$/, '');
  const sets = /;\s*END$/i.test(plain) ? [...plain.matchAll(/\b(EXECUTE|BEGIN)\s+STATEMENT\s+SET\b/gi)] : [];
  return sets.at(-1)?.index ?? plain.lastIndexOf(';') + 1;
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
