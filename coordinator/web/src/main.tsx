import { render } from 'preact';
import { useEffect, useState } from 'preact/hooks';

import { token } from './api';
import { setRefreshInterval, unlock, useLink, usePoll } from './link';
import { to, usePlace } from './place';
import type { Config, Coordinators } from './types';
import { Cluster } from './views/cluster';
import { Job } from './views/job';
import { Jobs } from './views/jobs';
import { Logs } from './views/logs';
import { Worksheet } from './worksheet/view';
import { duration } from './words';
import './page.css';

function Page() {
  const { parts, query } = usePlace();
  const link = useLink();
  const config = usePoll<Config>(link.locked ? null : 'config', 20).data;
  const [view = 'jobs', name, file] = parts;
  useEffect(() => {
    if (config) setRefreshInterval(config['refresh-interval']);
  }, [config?.['refresh-interval']]);
  // A new view is read from its top.
  useEffect(() => scrollTo(0, 0), [view, name]);
  const tab = (to_: string, text: string) => (
    <a href={to([to_])} aria-current={view === to_ ? 'page' : undefined}>
      {text}
    </a>
  );
  return (
    <>
      <a class="skip" href="#content" onClick={skip}>
        To the content
      </a>
      <nav aria-label="Views">
        <a class="mark" href={to(['jobs'])}>
          <img src="./icon.svg" alt="" width="24" height="24" /> Flott
        </a>
        {tab('jobs', 'Jobs')}
        {config?.features['web-history'] ? (
          <span class="quiet">history server</span>
        ) : (
          <>
            {tab('sql', 'Worksheet')}
            {tab('cluster', 'Cluster')}
            {tab('logs', 'Logs')}
          </>
        )}
        <span class="gap" />
        {config?.['flott-version'] && <span class="quiet version">{config['flott-version']}</span>}
        <a class="version" href="./notices.txt">
          Licences
        </a>
      </nav>
      <Lost />
      <main id="content" tabIndex={-1}>
        {link.locked ? (
          <SignIn why={link.why} />
        ) : view === 'jobs' && name ? (
          <Job key={name} id={name} query={query} config={config} />
        ) : view === 'jobs' ? (
          <Jobs />
        ) : view === 'sql' ? (
          <Worksheet />
        ) : view === 'cluster' ? (
          <Cluster />
        ) : view === 'logs' ? (
          <Logs process={name} file={file} job={query.get('job') ?? ''} />
        ) : (
          <p class="empty">
            There is no such view. <a href={to(['jobs'])}>All jobs</a>
          </p>
        )}
      </main>
    </>
  );
}

function skip(event: Event): void {
  event.preventDefault();
  document.getElementById('content')?.focus();
}

/** Says that no coordinator answers, and where others are. The views ask on by themselves. */
function Lost() {
  const { lostSince, why } = useLink();
  const group = usePoll<Coordinators>('coordinators', 10);
  const [known, setKnown] = useState<Coordinators>();
  const [now, setNow] = useState(Date.now());
  useEffect(() => {
    if (group.data) setKnown(group.data);
  }, [group.data]);
  useEffect(() => {
    if (lostSince === null) return;
    setNow(Date.now());
    const timer = setInterval(() => setNow(Date.now()), 1_000);
    return () => clearInterval(timer);
  }, [lostSince]);
  const others = (known?.coordinators ?? []).map(one => one['rest-address']).filter(it => it && it !== location.host);
  return (
    <div role="alert">
      {lostSince !== null && (
        <p class="lost">
          <strong>{why}</strong> The page goes on by itself when it is back.{' '}
          {/* Not read aloud each second. */}
          <span aria-hidden="true">What is shown is {duration(Math.max(1_000, now - lostSince))} old.</span>
          {others.length > 0 && ' Others of the group: '}
          {others.map(address => (
            <a key={address} href={`${location.protocol}//${address}/${location.hash}`}>
              {address}
            </a>
          ))}
        </p>
      )}
    </div>
  );
}

function SignIn({ why }: { why: string }) {
  const [text, setText] = useState('');
  const enter = (event: Event): void => {
    event.preventDefault();
    token.set(text.trim());
    unlock();
  };
  return (
    <form class="signin" onSubmit={enter}>
      <h1>This cluster has a token</h1>
      {token.get() && <p class="bad">{why}</p>}
      <label>
        Token
        <input type="password" autocomplete="current-password" autofocus value={text} onInput={event => setText(event.currentTarget.value)} />
      </label>
      <button type="submit" disabled={!text.trim()}>
        Sign in
      </button>
      <p class="quiet">It is kept until this tab is closed.</p>
    </form>
  );
}

const root = document.getElementById('page');
if (root) {
  root.textContent = '';
  render(<Page />, root);
}
