/** Why a job was rescaled, or was not. */

import { usePoll } from '../link';
import { Figure, Loading } from '../parts';
import type { Scaling as Answer, ScalingDecision } from '../types';
import { ago, chain, moment } from '../words';

const TITLES: Record<ScalingDecision['cause'], string> = {
  SLOTS: 'Rescaled to its slots',
  LOAD: 'Rescaled to its load',
  ADVICE: 'Advice',
  HOT_KEY: 'Not scaled: hot key',
  SLOW_SINK: 'Not scaled: slow sink',
  LIMIT: 'Not scaled: at a limit',
};

export function Scaling({ path, now }: { path: string; now: number }) {
  const { data, error } = usePoll<Answer>(`${path}/scaling`);
  if (!data) return <Loading error={error} />;
  const isOff = data.scheduler === 'DEFAULT' && data.autoscaler === 'OFF';
  return (
    <>
      <p class="row facts">
        <Figure name="scheduler" value={data.scheduler.toLowerCase()} />
        <Figure name="autoscaler" value={data.autoscaler.toLowerCase()} />
      </p>
      {data.decisions.length === 0 && (
        <p class="empty">
          {isOff ? 'This job keeps its parallelism. To change that, set job.autoscaler.enabled or jobmanager.scheduler.' : 'No decision yet.'}
        </p>
      )}
      {data.decisions.map(({ timestamp, cause, reason, changes }) => (
        <section key={timestamp}>
          <p>
            <strong>{TITLES[cause]}</strong>{' '}
            <time class="quiet" title={moment(timestamp)}>
              {ago(timestamp, now)}
            </time>
            <br />
            {reason}
          </p>
          <ul>
            {changes.map(({ vertex, name, from, to }) => (
              <li key={vertex}>
                {chain(name)}: parallelism {from} to {to}
              </li>
            ))}
          </ul>
        </section>
      ))}
    </>
  );
}
