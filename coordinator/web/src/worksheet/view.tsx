/** The worksheet: an editor, the catalog, and the result. */

import { useRef, useState } from 'preact/hooks';

import { Catalog } from './catalog';
import { Editor } from './editor';
import { Result } from './result';
import { start, stop, useRun } from './run';
import { lastStatement } from './text';
import './worksheet.css';

/** Kept only as long as the tab, since SQL may hold passwords. */
const TEXT = 'flott-worksheet';
const EXPLAIN = 'EXPLAIN ';
const EXAMPLE = `CREATE TABLE IF NOT EXISTS orders (shop INT, amount INT) WITH (
  'connector' = 'datagen', 'rows-per-second' = '20',
  'fields.shop.min' = '1', 'fields.shop.max' = '6', 'fields.amount.min' = '5', 'fields.amount.max' = '200');

SELECT shop, COUNT(*) AS orders, SUM(amount) AS revenue FROM orders GROUP BY shop;`;

export function Worksheet() {
  const [text, setText] = useState(sessionStorage.getItem(TEXT) ?? EXAMPLE);
  const area = useRef<HTMLTextAreaElement>(null);
  const run = useRun();
  const go = (explains: boolean): void => {
    const { selectionStart: from = 0, selectionEnd: to = 0 } = area.current ?? {};
    const [chosen, offset] = from < to ? [text.slice(from, to), from] : [text, 0];
    const last = explains ? lastStatement(chosen) : 0;
    const prefix = explains ? EXPLAIN : '';
    void start(text, prefix + chosen.slice(last), offset + last - prefix.length);
  };
  const edit = (changed: string): void => {
    setText(changed);
    sessionStorage.setItem(TEXT, changed);
  };
  const offset = run?.mistake?.offset;
  return (
    <div class="worksheet">
      <section aria-label="Catalog" class="catalog">
        <h1>Worksheet</h1>
        <Catalog path={[]} version={`${run?.state} ${run?.job}`} />
      </section>
      <div>
        <Editor area={area} text={text} wrongAt={run?.text === text ? offset : undefined} onText={edit} onRun={() => go(false)} />
        <p role="alert" class="bad mistake">
          {offset !== undefined && `Line ${run?.text.slice(0, offset).split('\n').length}: `}
          {run?.mistake?.message}
        </p>
        <p class="row">
          <button class="main" onClick={() => go(false)}>
            Run
          </button>
          <button onClick={() => go(true)}>Plan</button>
          <button disabled={run?.state !== 'RUNNING'} onClick={stop}>
            Stop
          </button>
          <span class="quiet small">Ctrl+Enter runs the selection, or else all. Tab completes.</span>
        </p>
        {run && <Result run={run} />}
      </div>
    </div>
  );
}
