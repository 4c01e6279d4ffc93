/** Workers with their slots, and the group of coordinators. */

import { useRef } from 'preact/hooks';

import { type Cpu, cpuOf } from '../figures';
import { usePoll } from '../link';
import { Table } from '../list';
import { Chip, Figure, Loading } from '../parts';
import { to } from '../place';
import type { Coordinators, Worker } from '../types';
import { ago, bytes, count, percent } from '../words';

export function Cluster() {
  const { data, error } = usePoll<{ taskmanagers: Worker[] }>('taskmanagers');
  const group = usePoll<Coordinators>('coordinators', 2).data;
  const cpu = useRef(new Map<string, Cpu>());
  if (!data) return <Loading error={error} />;
  const workers = data.taskmanagers;
  cpu.current = cpuOf(workers, cpu.current);
  const sum = (of: (worker: Worker) => number) => workers.reduce((sum, worker) => sum + of(worker), 0);
  const [slots, free] = [sum(worker => worker.slotsNumber), sum(worker => worker.freeSlots)];
  const now = Date.now();
  return (
    <>
      <header class="row">
        <h1>Cluster</h1>
        <Figure name="workers" value={count(workers.length)} />
        <Figure name="slots" value={`${slots - free} of ${slots} taken`} />
      </header>
      {slots > 0 && (
        <meter class="slots" min={0} max={slots} value={slots - free} aria-label="Slots taken">
          {slots - free} of {slots}
        </meter>
      )}
      {group && <Group group={group} />}
      <h2>Workers</h2>
      {workers.length === 0 && <p class="empty">None is registered: no job can run.</p>}
      <Table
        items={workers}
        height={40}
        label="Workers"
        head={
          <tr>
            <th scope="col">Worker</th>
            <th scope="col">Slots taken</th>
            <th scope="col" class="number">Tasks</th>
            <th scope="col" class="number">Executors</th>
            <th scope="col" class="number">Executor memory</th>
            <th scope="col" class="number">CPU cores</th>
            <th scope="col">Host memory</th>
            <th scope="col">Last heartbeat</th>
            <th scope="col">Logs</th>
          </tr>
        }
        row={worker => {
          const { physicalMemory, freeMemory, cpuCores } = worker.hardware;
          const cores = cpu.current.get(worker.id)?.cores;
          return (
            <>
              <th scope="row" class="name">
                {worker.id}
              </th>
              <td>
                <span class="row">
                  <meter min={0} max={worker.slotsNumber} value={worker.slotsNumber - worker.freeSlots} aria-hidden="true" />
                  {worker.slotsNumber - worker.freeSlots} of {worker.slotsNumber}
                </span>
              </td>
              <td class="number">{worker.assignedTasks}</td>
              <td class="number">{worker.usage?.executors ?? '–'}</td>
              <td class="number">{worker.usage ? bytes(worker.usage.executorsResidentBytes) : '–'}</td>
              <td class="number">
                {cores?.toFixed(2) ?? '–'} of {cpuCores}
              </td>
              <td>
                {worker.usage && freeMemory > 0 && physicalMemory > 0
                  ? `${percent(1 - freeMemory / physicalMemory)} of ${bytes(physicalMemory)}`
                  : bytes(physicalMemory)}
              </td>
              <td class={worker.silent ? 'bad' : ''}>
                {ago(Math.min(worker.timeSinceLastHeartbeat, now), now)}
                {worker.silent && ' (silent)'}
                {worker.draining && ' (draining)'}
              </td>
              <td>
                <a href={to(['logs', worker.id])}>Logs</a>
              </td>
            </>
          );
        }}
      />
    </>
  );
}

function Group({ group }: { group: Coordinators }) {
  return (
    <section>
      <h2>Coordinators</h2>
      {group.leader === null && (
        <p class="bad" role="alert">
          There is no leader: tasks keep running, but nothing can be changed until a quorum is back.
        </p>
      )}
      {group.change && <p>{group.change}</p>}
      <Table
        items={group.coordinators}
        height={40}
        label="Coordinators"
        head={
          <tr>
            <th scope="col">Coordinator</th>
            <th scope="col">Role</th>
            <th scope="col" class="number">Term</th>
            <th scope="col" class="number">Log lag</th>
            <th scope="col">Version</th>
            <th scope="col">Dashboard</th>
          </tr>
        }
        row={one => (
          <>
            <th scope="row">{one.address || one.id}</th>
            <td title={one.failure ?? undefined}>
              {one.failure ? <Chip state="FAILED" /> : one.role.toLowerCase()}{' '}
              {one.failure && <span class="small">{one.failure}</span>}
            </td>
            <td class="number">{one.term}</td>
            <td class="number">{one.lag ?? '–'}</td>
            <td>{one.version}</td>
            <td>
              {one['rest-address'] && (
                <a href={`${location.protocol}//${one['rest-address']}/#/cluster`}>{one['rest-address']}</a>
              )}
            </td>
          </>
        )}
      />
    </section>
  );
}
