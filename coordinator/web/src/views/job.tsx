/** One job. */

import type { ComponentChildren } from 'preact';

import { mayOnlySee } from '../api';
import { usePoll } from '../link';
import { Chip, Figure, Loading } from '../parts';
import { to } from '../place';
import { isOver, troubles } from '../trouble';
import type { Config, Figures, Health, Job as JobDetail, JobConfig, JobSummary } from '../types';
import { count, duration, moment, rate } from '../words';
import { Actions } from './actions';
import { Checkpoints } from './checkpoints';
import { Exceptions } from './exceptions';
import { Flames } from './flames';
import { Graph } from './graph';
import { Latency } from './latency';
import { Rows } from './rows';
import { Scaling } from './scaling';
import { Settings } from './settings';
import { Sql } from './sql';
import { Subtasks } from './subtasks';
import { Suspects } from './suspects';
import { Tables } from './tables';
import { Trends } from './trends';
import { Vertices } from './vertices';

interface Properties {
  id: string;
  query: URLSearchParams;
  config: Config | undefined;
}

const TABS: [string, string][] = [
  ['', 'Graph'],
  ['sql', 'SQL'],
  ['rows', 'Rows'],
  ['tables', 'Tables'],
  ['latency', 'Latency'],
  ['flames', 'Flame graph'],
  ['checkpoints', 'Checkpoints'],
  ['scaling', 'Scaling'],
  ['exceptions', 'Exceptions'],
  ['settings', 'Settings'],
];

/** What the list of jobs would say of this one. */
function summaryOf(job: JobDetail): JobSummary {
  const number = (state: string) => job.vertices.reduce((sum, vertex) => sum + (vertex.tasks[state] ?? 0), 0);
  return {
    ...job,
    jobType: job['job-type'],
    'last-modification': job.now,
    tasks: {
      total: job.vertices.reduce((sum, vertex) => sum + vertex.parallelism, 0),
      running: number('RUNNING'),
      finished: number('FINISHED'),
    },
  };
}

export function Job({ id, query, config }: Properties) {
  const path = `jobs/${encodeURIComponent(id)}`;
  const { data: job, error } = usePoll<JobDetail>(path);
  const figures = usePoll<Figures>(job && !isOver(job.state) ? `${path}/figures` : null).data;
  const health = usePoll<Health>(`jobs/health?jobs=${encodeURIComponent(id)}`).data;
  const settings = usePoll<JobConfig>(`${path}/config`, 20).data;
  const sql = settings?.sql;
  const offers: Record<string, boolean> = { sql: !!sql, rows: !!sql, tables: !!settings?.['execution-config']['user-config']['copies-tables'] };
  if (!job) return <Loading error={error} />;
  const view = query.get('view') ?? '';
  const vertex = job.vertices.find(vertex => vertex.id === query.get('vertex'));
  const mine = health?.jobs.find(one => one.jid === id);
  const summary = summaryOf(job);
  const all = troubles(summary, mine, job.now);
  return (
    <>
      <header class="row">
        <h1 class="name">{job.name}</h1>
        <Chip state={job.state} />
        <span class="gap" />
        {!isOver(job.state) && config && !mayOnlySee && <Actions job={job} config={config} />}
      </header>
      <ul class="troubles" aria-label="Health">
        {all.map(({ level, text }) => (
          <li key={text} class={level}>
            {text}
          </li>
        ))}
      </ul>
      <p class="row facts">
        <Figure name="started" value={moment(job['start-time'])} />
        <Figure name={isOver(job.state) ? 'ran' : 'for'} value={duration(job.duration)} />
        <Figure name="tasks" value={count(summary.tasks.total)} />
        {mine && mine.restarts > 0 && <Figure name="restarts" value={String(mine.restarts)} />}
        {mine && job.state === 'RUNNING' && mine['tasks-heard'] > 0 && <Figure name="in" value={rate(mine['records-per-second'])} />}
        <Figure name="mode" value={job['job-type'].toLowerCase()} />
        {job.owner && <Figure name="owner" value={job.owner} />}
        <Figure name="id" value={<code>{job.jid}</code>} />
      </p>
      <nav class="tabs" aria-label="Of this job">
        {TABS.filter(([name]) => offers[name] ?? true).map(([name, text]) => (
          <a key={name} href={to(['jobs', id], { view: name, vertex: name === 'flames' ? (vertex?.id ?? figures?.bottleneck ?? undefined) : undefined })} aria-current={view === name ? 'page' : undefined}>
            {text}
          </a>
        ))}
      </nav>
      {body(view)}
    </>
  );

  function body(view: string): ComponentChildren {
    if (!job) return null;
    switch (view) {
      case 'sql':
        return sql && <Sql job={job} sql={sql} />;
      case 'rows':
        return <Rows key={path} path={path} />;
      case 'tables':
        return <Tables key={path} path={path} />;
      case 'latency':
        return <Latency job={job} figures={figures} />;
      case 'flames': {
        const shown = (vertex ?? job.vertices[0])?.id ?? '';
        return <Flames key={shown} job={job} path={path} vertex={shown} />;
      }
      case 'checkpoints':
        return <Checkpoints job={job} path={path} query={query} />;
      case 'scaling':
        return <Scaling path={path} now={job.now} />;
      case 'exceptions':
        return <Exceptions path={path} now={job.now} />;
      case 'settings':
        return <Settings path={path} />;
      default:
        return (
          <>
            <Graph job={job} figures={figures} selected={vertex?.id} />
            <Suspects job={job} figures={figures} />
            <Trends key={vertex?.id} path={path} vertex={vertex?.id} />
            {vertex ? (
              <Subtasks key={vertex.id} job={id} path={path} vertex={vertex} sql={sql} />
            ) : (
              <Vertices job={job} figures={figures} />
            )}
          </>
        );
    }
  }
}
