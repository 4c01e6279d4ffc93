/** The worksheet: an editor, the catalog, and the result. */

import { useEffect, useRef, useState } from 'preact/hooks';

import { Catalog } from './catalog';
import type { Editor } from './editor';
import { complete } from './gateway';
import { Result } from './result';
import { start, stop, useRun } from './run';
import { statementAt } from './text';
import './worksheet.css';

/** Kept only as long as the tab, since SQL may hold passwords. */
const TEXT = 'flott-worksheet';
const HISTORY = 'flott-worksheet-history';
const HISTORY_MAX = 50;
/** Longer scripts would fill the tab's storage. */
const REMEMBERED_LENGTH_MAX = 20_000;
const EXPLAIN = 'EXPLAIN ';
const EXAMPLE = `CREATE TABLE IF NOT EXISTS orders (shop INT, amount INT) WITH (
  'connector' = 'datagen', 'rows-per-second' = '20',
  'fields.shop.min' = '1', 'fields.shop.max' = '6', 'fields.amount.min' = '5', 'fields.amount.max' = '200');

SELECT shop, COUNT(*) AS orders, SUM(amount) AS revenue FROM orders GROUP BY shop;`;

export function Worksheet() {
  const [text, setText] = useState(sessionStorage.getItem(TEXT) ?? EXAMPLE);
  const [history, setHistory] = useState<string[]>(() => JSON.parse(sessionStorage.getItem(HISTORY) ?? '[]'));
  const [editor, setEditor] = useState<Editor>();
  const [failure, setFailure] = useState('');
  const host = useRef<HTMLDivElement>(null);
  const run = useRun();
  const go = (isAll: boolean, prefix = ''): void => {
    const selected = isAll || !editor ? { from: 0, to: text.length } : editor.selection();
    const { from, to } = selected.from < selected.to ? selected : statementAt(text, selected.from);
    const sent = prefix + text.slice(from, to);
    void start(text, sent, from - prefix.length);
    if (sent.trim() === '' || sent.length > REMEMBERED_LENGTH_MAX) return;
    const latest = [sent, ...history.filter(other => other !== sent)].slice(0, HISTORY_MAX);
    setHistory(latest);
    sessionStorage.setItem(HISTORY, JSON.stringify(latest));
  };
  const onRun = useRef(go);
  onRun.current = go;
  useEffect(() => {
    const onText = (changed: string): void => {
      setText(changed);
      sessionStorage.setItem(TEXT, changed);
    };
    const opened = import('./editor').then(({ open }) => host.current && open(host.current, text, { onText, onRun: isAll => onRun.current(isAll), complete }));
    opened.then(
      made => setEditor(made ?? undefined),
      () => setFailure('The editor cannot be loaded; reload the page.'),
    );
    return () => void opened.then(made => made?.destroy(), () => {});
  }, []);
  const offset = run?.mistake?.offset;
  useEffect(() => editor?.markWrong(run?.text === text ? offset : undefined), [editor, run?.mistake]);
  return (
    <div class="worksheet">
      <section aria-label="Catalog" class="catalog">
        <h1>Worksheet</h1>
        <Catalog path={[]} version={`${run?.state} ${run?.job}`} />
      </section>
      <div>
        <div class="editor" ref={host} />
        <p role="alert" class="bad mistake">
          {offset !== undefined && `Line ${run?.text.slice(0, offset).split('\n').length}: `}
          {failure || run?.mistake?.message}
        </p>
        <p class="row">
          <button class="main" onClick={() => go(true)}>
            Run all
          </button>
          <button onClick={() => go(false)}>Run statement</button>
          <button onClick={() => go(false, EXPLAIN)}>Plan</button>
          <button disabled={run?.state !== 'RUNNING'} onClick={stop}>
            Stop
          </button>
          <span class="quiet small">Ctrl+Enter runs the selection, or the statement at the cursor; with Shift, all. Tab completes.</span>
        </p>
        {history.length > 0 && (
          <details class="history">
            <summary>History</summary>
            {history.map(statement => (
              <button key={statement} class="plain" onClick={() => editor?.append(statement)}>
                {statement}
              </button>
            ))}
          </details>
        )}
        {run && <Result run={run} />}
      </div>
    </div>
  );
}
