/** What can be done with a job: each asks once, and shows how far it is. */

import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';

import { cancel, follow, rescale, savepoint, stop, useProgress, type JobRequest } from '../request';
import type { Config, Job } from '../types';
import { chain, duration } from '../words';

type Ask = 'savepoint' | 'stop' | 'cancel' | 'rescale';

export function Actions({ job, config }: { job: Job; config: Config | undefined }) {
  const [asked, setAsked] = useState<Ask>();
  const progress = useProgress(job.jid);
  const isBusy = progress?.state === 'under way';
  const snapshots = job['job-type'] !== 'BATCH' && job.state === 'RUNNING';
  const features = config?.features;
  const button = (ask: Ask, text: string, isDanger = false) => (
    <button type="button" class={isDanger ? 'danger' : ''} disabled={isBusy} onClick={() => setAsked(ask)}>
      {text}
    </button>
  );
  const wish = (wish: JobRequest): void => {
    setAsked(undefined);
    void follow(job.jid, wish);
  };
  return (
    <div class="actions">
      <div class="row">
        {snapshots && button('savepoint', 'Savepoint')}
        {snapshots && features?.['web-rescale'] && button('rescale', 'Rescale')}
        {snapshots && features?.['web-cancel'] && button('stop', 'Stop')}
        {features?.['web-cancel'] && button('cancel', 'Cancel', true)}
      </div>
      <Said job={job.jid} />
      {asked === 'savepoint' && <Savepoint job={job} wish={wish} close={() => setAsked(undefined)} />}
      {asked === 'stop' && <Stop job={job} wish={wish} close={() => setAsked(undefined)} />}
      {asked === 'cancel' && <Cancel job={job} wish={wish} close={() => setAsked(undefined)} />}
      {asked === 'rescale' && <Rescale job={job} wish={wish} close={() => setAsked(undefined)} />}
    </div>
  );
}

/** How far the latest request is. */
function Said({ job }: { job: string }) {
  const progress = useProgress(job);
  const [now, setNow] = useState(Date.now());
  const isBusy = progress?.state === 'under way';
  useEffect(() => {
    if (!isBusy) return;
    const timer = setInterval(() => setNow(Date.now()), 1_000);
    return () => clearInterval(timer);
  }, [isBusy]);
  return (
    <p class={`said ${progress?.state === 'failed' ? 'bad' : ''}`} role="status">
      {progress && `${progress.what}: `}
      {isBusy && <span aria-hidden="true">{duration(Math.max(0, now - progress.since))}, </span>}
      {progress?.state}
      {progress?.text && (
        <>
          {' – '}
          <span class="result">{progress.text}</span>
        </>
      )}
    </p>
  );
}

interface Question {
  job: Job;
  wish: (wish: JobRequest) => void;
  close: () => void;
}

interface DialogProperties {
  title: string;
  yes: string;
  isDanger?: boolean;
  confirm: () => void;
  close: () => void;
  children: ComponentChildren;
}

function Dialog({ title, yes, isDanger, confirm, close, children }: DialogProperties) {
  const element = useRef<HTMLDialogElement>(null);
  useEffect(() => element.current?.showModal(), []);
  const submit = (event: Event): void => {
    event.preventDefault();
    confirm();
  };
  return (
    <dialog ref={element} onClose={close} aria-label={title}>
      <form onSubmit={submit}>
        <h2>{title}</h2>
        {children}
        <div class="row">
          <span class="gap" />
          <button type="button" onClick={close}>
            No
          </button>
          <button type="submit" class={isDanger ? 'danger' : 'main'}>
            {yes}
          </button>
        </div>
      </form>
    </dialog>
  );
}

interface FolderProperties {
  value: string;
  change: (text: string) => void;
}

const Folder = ({ value, change }: FolderProperties) => (
  <label>
    Folder, as the workers see it
    <input value={value} placeholder="as configured" onInput={event => change(event.currentTarget.value.trim())} />
  </label>
);

function Savepoint({ job, wish, close }: Question) {
  const [folder, setFolder] = useState('');
  return (
    <Dialog title="Take a savepoint?" yes="Take it" close={close} confirm={() => wish(savepoint(job.jid, folder))}>
      <p>The job runs on meanwhile. The savepoint is yours: nothing deletes it.</p>
      <Folder value={folder} change={setFolder} />
    </Dialog>
  );
}

function Stop({ job, wish, close }: Question) {
  const [folder, setFolder] = useState('');
  const [drain, setDrain] = useState(false);
  return (
    <Dialog title="Stop the job?" yes="Stop it" isDanger close={close} confirm={() => wish(stop(job.jid, folder, drain))}>
      <p>It ends with a savepoint, from which it can be started again.</p>
      <Folder value={folder} change={setFolder} />
      <label class="check">
        <input type="checkbox" checked={drain} onChange={event => setDrain(event.currentTarget.checked)} />
        End event time first: open windows fire, and the job cannot go on from there
      </label>
    </Dialog>
  );
}

const Cancel = ({ job, wish, close }: Question) => (
  <Dialog title="Cancel the job?" yes="Cancel it" isDanger close={close} confirm={() => wish(cancel(job.jid))}>
    <p>
      <strong>{job.name}</strong> ends at once, without a savepoint.
    </p>
  </Dialog>
);

function Rescale({ job, wish, close }: Question) {
  const [tasks, setTasks] = useState(() => Object.fromEntries(job.vertices.map(({ id, parallelism }) => [id, parallelism])));
  // A vertex that can only ever have one task stays as it is.
  const several = job.vertices.filter(vertex => vertex.maxParallelism !== 1);
  const most = Math.min(...several.map(vertex => vertex.maxParallelism));
  const [all, setAll] = useState(Math.max(...several.map(vertex => vertex.parallelism)));
  const setEach = (number: number): void => {
    setAll(number);
    setTasks(before => ({ ...before, ...Object.fromEntries(several.map(({ id }) => [id, number])) }));
  };
  return (
    <Dialog title="Rescale the job?" yes="Rescale it" close={close} confirm={() => wish(rescale(job.jid, tasks))}>
      <p>It takes a checkpoint and goes on from there with as many tasks.</p>
      <label>
        Tasks of each vertex
        <input type="number" min="1" max={most} required value={all} onInput={event => setEach(event.currentTarget.valueAsNumber)} />
      </label>
      <details>
        <summary>One by one</summary>
        {several.map(({ id, name, maxParallelism }) => (
          <label key={id}>
            {chain(name)}
            <input
              type="number"
              min="1"
              max={maxParallelism}
              required
              value={tasks[id]}
              onInput={event => {
                const number = event.currentTarget.valueAsNumber;
                setTasks(before => ({ ...before, [id]: number }));
              }}
            />
          </label>
        ))}
      </details>
    </Dialog>
  );
}
