/** What may explain odd results: the source that holds the watermark back, and the most frequent keys. */

import { to } from '../place';
import type { Figures, Job } from '../types';
import { chain, watermark } from '../words';

export function Suspects({ job, figures }: { job: Job; figures: Figures | undefined }) {
  if (!figures) return null;
  const { 'watermark-holder': holder, 'frequent-keys': keys } = figures;
  const nameOf = (id: string): string => chain(job.vertices.find(vertex => vertex.id === id)?.name ?? id);
  return (
    <div class="suspects small">
      {holder && (
        <p>
          The watermark waits for subtask {holder.subtask} of <a href={to(['jobs', job.jid], { vertex: holder.vertex })}>{holder.name}</a>, which{' '}
          {holder.watermark === null ? 'has none yet' : `is ${watermark(holder.watermark, figures.now)}`}
          {holder.highest !== holder.watermark && `; another is ${watermark(holder.highest, figures.now)}`}.
        </p>
      )}
      {keys && (
        <p>
          Frequent keys:{' '}
          {keys.map(({ key, percent, vertex }, at) => (
            <span key={vertex + key} title={`Of the records that one task of ${nameOf(vertex)} gets`}>
              {at > 0 && ', '}
              <code>{key}</code> {percent} %
            </span>
          ))}
        </p>
      )}
    </div>
  );
}
