/** CodeMirror with the gateway's completions. It is a file of its own, which only the worksheet loads. */

import { acceptCompletion, autocompletion, type CompletionSource } from '@codemirror/autocomplete';
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { MySQL, SQLDialect } from '@codemirror/lang-sql';
import { bracketMatching, HighlightStyle, LanguageSupport, syntaxHighlighting } from '@codemirror/language';
import { StateEffect, StateField } from '@codemirror/state';
import { Decoration, EditorView, keymap, lineNumbers, type DecorationSet } from '@codemirror/view';
import { tags } from '@lezer/highlight';

export interface Handlers {
  onText: (text: string) => void;
  onRun: (isAll: boolean) => void;
  complete: (before: string) => Promise<string[]>;
}

export interface Editor {
  selection: () => { from: number; to: number };
  /** Adds a statement at the end, and puts the cursor into it. */
  append: (statement: string) => void;
  markWrong: (offset: number | undefined) => void;
  destroy: () => void;
}

const flink = SQLDialect.define({
  keywords: `${MySQL.spec.keywords} catalog execute interval match_recognize metadata statement watermark`,
  types: `${MySQL.spec.types} string bytes timestamp_ltz`,
  identifierQuotes: '`',
});

const colours = HighlightStyle.define([
  { tag: [tags.keyword, tags.typeName], fontWeight: 'bold' },
  { tag: [tags.string, tags.number], color: 'var(--main)' },
  { tag: tags.comment, color: 'var(--quiet)' },
]);

const theme = EditorView.theme({
  '.cm-scroller': { font: "0.88rem/1.5 ui-monospace, 'DejaVu Sans Mono', monospace", maxHeight: '60vh' },
  '.cm-content': { minHeight: '150px', caretColor: 'currentColor' },
  '.cm-gutters': { color: 'var(--quiet)', background: 'none', borderColor: 'var(--line)' },
  '.cm-tooltip': { background: 'var(--card)', borderColor: 'var(--line)' },
  mark: { color: 'inherit', background: 'var(--bad-back)', borderBottom: '2px solid var(--bad)' },
});

const wrongAt = StateEffect.define<number | undefined>();
const wrong = StateField.define<DecorationSet>({
  create: () => Decoration.none,
  update(marks, { docChanged, effects, newDoc }) {
    const effect = effects.find(one => one.is(wrongAt));
    if (!effect) return docChanged ? Decoration.none : marks;
    const from = Math.min(effect.value ?? Infinity, newDoc.length);
    const word = /^([\p{L}\p{N}_]+|.)/u.exec(newDoc.sliceString(from, from + 200))?.[0];
    return word ? Decoration.set(Decoration.mark({ tagName: 'mark' }).range(from, from + word.length)) : Decoration.none;
  },
  provide: field => EditorView.decorations.from(field),
});

/** Chrome would give the new text the inline style of the replaced one, which the content security policy refuses. */
const typingOverSelection = EditorView.domEventHandlers({
  beforeinput({ inputType, data }, view) {
    if (inputType !== 'insertText' || data === null || view.state.selection.main.empty) return false;
    view.dispatch(view.state.replaceSelection(data), { userEvent: 'input.type', scrollIntoView: true });
    return true;
  },
});

export function open(host: HTMLElement, doc: string, { onText, onRun, complete }: Handlers): Editor {
  const source: CompletionSource = async ({ state, pos }) => {
    const before = state.sliceDoc(0, pos);
    const word = (before.split("'").length % 2 ? /[\p{L}\p{N}_]*$/u : /[^']*$/).exec(before.slice(-200))?.[0] ?? '';
    const all = await complete(before).catch(() => []);
    return { from: pos - word.length, options: all.filter(label => label !== word).map(label => ({ label })) };
  };
  const run = (isAll: boolean) => () => (onRun(isAll), true);
  // The page's content security policy forbids style elements. A shadow root gets its styles without one.
  const root = host.attachShadow({ mode: 'open' });
  const view = new EditorView({
    doc,
    root,
    parent: root,
    extensions: [
      keymap.of([{ key: 'Mod-Enter', run: run(false), shift: run(true) }, { key: 'Tab', run: acceptCompletion }, ...defaultKeymap, ...historyKeymap]),
      autocompletion({ override: [source], icons: false, interactionDelay: 0 }),
      [history(), lineNumbers(), bracketMatching(), EditorView.lineWrapping, typingOverSelection],
      [new LanguageSupport(flink.language), syntaxHighlighting(colours), theme, wrong],
      EditorView.contentAttributes.of({ 'aria-label': 'SQL', tabindex: '0' }),
      EditorView.updateListener.of(update => update.docChanged && onText(update.state.doc.toString())),
    ],
  });
  return {
    selection: () => view.state.selection.main,
    append(statement) {
      const [from, text] = [view.state.doc.length, view.state.doc.toString().trimEnd()];
      const insert = `${text === '' || text.endsWith(';') ? '' : '\n;'}\n\n${statement}`;
      view.dispatch({ changes: { from, insert }, selection: { anchor: from + insert.length }, scrollIntoView: true });
      view.focus();
    },
    markWrong: offset => view.dispatch({ effects: wrongAt.of(offset) }),
    destroy: () => view.destroy(),
  };
}
