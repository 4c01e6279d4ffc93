/** A text area over a copy of its text. The copy gives it its height, and places the error and the completions. */

import { useRef, useState } from 'preact/hooks';

import { complete } from './gateway';

interface Props {
  area: { current: HTMLTextAreaElement | null };
  text: string;
  /** Where the error is. */
  wrongAt: number | undefined;
  onText: (text: string) => void;
  onRun: () => void;
}

interface Offer {
  start: number;
  words: string[];
  chosen: number;
}

const OFFERED_MAX = 10;
const TYPING_PAUSE_MS = 150;

export function Editor({ area, text, wrongAt, onText, onRun }: Props) {
  const [offer, setOffer] = useState<Offer>();
  const timer = useRef(0);
  const typed = (): string => area.current?.value.slice(0, area.current.selectionStart) ?? '';
  const dismiss = (): void => {
    clearTimeout(timer.current);
    timer.current = 0;
    setOffer(undefined);
  };
  const suggest = async (): Promise<void> => {
    const [before, asked] = [typed(), timer.current];
    const all = await complete(before).catch(() => []);
    const word = (before.split("'").length % 2 ? /[\p{L}\p{N}_]*$/u : /[^']*$/).exec(before.slice(-200))?.[0] ?? '';
    const words = all.filter(one => one !== word).sort((one, other) => one.length - other.length);
    if (timer.current === asked && words.length) setOffer({ start: before.length - word.length, words: words.slice(0, OFFERED_MAX), chosen: 0 });
  };
  const accept = (word: string): void => {
    if (!area.current || !offer) return;
    area.current.setRangeText(word, offer.start, area.current.selectionStart, 'end');
    onText(area.current.value);
    dismiss();
  };
  const onKey = (event: KeyboardEvent): void => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (offer && step) setOffer({ ...offer, chosen: (offer.chosen + step + offer.words.length) % offer.words.length });
    else if (offer && event.key === 'Tab') accept(offer.words[offer.chosen] ?? '');
    else {
      dismiss();
      if (event.key !== 'Enter' || !(event.ctrlKey || event.metaKey)) return;
      onRun();
    }
    event.preventDefault();
  };
  const wrong = wrongAt === undefined ? '' : (/^([\p{L}\p{N}_]+|.)/u.exec(text.slice(wrongAt))?.[0] ?? ' ');
  return (
    <div class="editor">
      <div class="copy" aria-hidden="true">{`${text}\n`}</div>
      {wrong && (
        <div class="copy" aria-hidden="true">
          {text.slice(0, wrongAt)}
          <mark>{wrong}</mark>
        </div>
      )}
      <textarea
        ref={area}
        aria-label="SQL"
        spellcheck={false}
        value={text}
        onKeyDown={onKey}
        onBlur={dismiss}
        onClick={dismiss}
        onInput={event => {
          dismiss();
          onText(event.currentTarget.value);
          timer.current = window.setTimeout(() => void suggest(), TYPING_PAUSE_MS);
        }}
      />
      {offer && (
        <div class="copy">
          {text.slice(0, offer.start)}
          <span class="anchor">
            <ul role="listbox" aria-label="Completions" onMouseDown={event => event.preventDefault()}>
              {offer.words.map((word, at) => (
                <li key={word} role="option" aria-selected={at === offer.chosen} onClick={() => accept(word)}>
                  {word}
                </li>
              ))}
            </ul>
          </span>
        </div>
      )}
    </div>
  );
}
