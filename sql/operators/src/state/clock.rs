//! How far each key group has advanced in time. Groups differ after a rescale and during a paused firing.

use std::ops::Range;

use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::{OperatorContext, count};
use flott_dataflow::element::MAX_WATERMARK;
use flott_dataflow::snapshot::ListMode;
use flott_schema::Result;

use super::keys::{Keys, Routing};
use crate::aggregate::Accumulators;
use crate::view::KeyGroup;

const LIST: &str = "clock";

pub struct Clock {
    ctx: OperatorContext,
    times: Vec<i64>,
    latest: i64,
}

impl Clock {
    pub fn open(ctx: &OperatorContext) -> Result<Self> {
        let mut clock = Clock {
            ctx: ctx.clone(),
            times: vec![i64::MIN; ctx.task.max_parallelism as usize],
            latest: i64::MIN,
        };
        for item in ctx.state.as_ref().map_or(Ok(Vec::new()), |state| state.list(LIST))? {
            let (start, times): (u16, Vec<i64>) = decode_value(&item)?;
            // Time starts over when a drained job is restarted.
            for (group, time) in (start..).zip(times).filter(|(_, time)| *time != MAX_WATERMARK) {
                clock.advance_group(group, time);
            }
        }
        Ok(clock)
    }

    /// Whether the task of a key group had already finished in the restored snapshot, and so left no state.
    pub fn had_finished(ctx: &OperatorContext, group: u16) -> Result<bool> {
        let items = ctx.state.as_ref().map_or(Ok(Vec::new()), |state| state.list(LIST))?;
        let saved: Vec<(u16, Vec<i64>)> =
            items.iter().map(|item| decode_value(item)).collect::<Result<_>>()?;
        let is_open = |(start, times): &(u16, Vec<i64>)| {
            group.checked_sub(*start).is_some_and(|at| usize::from(at) < times.len())
        };
        Ok(!saved.is_empty() && !saved.iter().any(is_open))
    }

    /// The time of a key group in a snapshot.
    pub fn stored(group: &KeyGroup<'_>) -> Result<i64> {
        group.list(LIST).iter().try_fold(i64::MIN, |latest, item| {
            let (start, times): (u16, Vec<i64>) = decode_value(item)?;
            let own = group.number.checked_sub(start).and_then(|at| times.get(usize::from(at)));
            Ok(own.filter(|time| **time != MAX_WATERMARK).map_or(latest, |time| latest.max(*time)))
        })
    }

    /// The task's key groups.
    pub fn groups(&self) -> Range<u16> {
        let groups = self.ctx.task.key_groups();
        groups.start as u16..groups.end as u16
    }

    pub fn of(&self, group: u16) -> i64 {
        self.times[usize::from(group)]
    }

    /// A processing time that is not late, even if the system clock went back.
    pub fn not_late(&self, now_ms: i64) -> i64 {
        now_ms.max(self.latest.saturating_add(1))
    }

    pub fn advance_group(&mut self, group: u16, time: i64) {
        self.times[usize::from(group)] = time.max(self.of(group));
        self.latest = time.max(self.latest);
    }

    pub fn advance(&mut self, time: i64) {
        self.groups().for_each(|group| self.advance_group(group, time));
    }

    /// Drops and counts the rows whose deadline has passed. `deadline` must not decrease with time.
    pub fn drop_late(
        &self,
        batch: ChangeBatch,
        keys: (usize, Routing),
        times: &[i64],
        deadline: impl Fn(i64) -> i64,
    ) -> Result<ChangeBatch> {
        if times.iter().copied().min().is_none_or(|time| deadline(time) > self.latest) {
            return Ok(batch);
        }
        let keys = Keys::routed(&batch, keys, &self.ctx)?;
        let kept = (0..batch.len()).filter(|row| deadline(times[*row]) > self.of(keys.group(*row)));
        let kept: Vec<u32> = kept.map(|row| row as u32).collect();
        let kept = batch.take(kept)?;
        let late = Accumulators::rows_in(&batch) - Accumulators::rows_in(&kept);
        count(&self.ctx.metrics.late_records_dropped, late);
        Ok(kept)
    }

    pub fn freeze(&self) -> Result<()> {
        let Some(state) = &self.ctx.state else { return Ok(()) };
        let (groups, mut item) = (self.groups(), Vec::new());
        encode_value(&(groups.start, &self.times[groups.start.into()..groups.end.into()]), &mut item)?;
        state.set_list(LIST, ListMode::Union, "", vec![item])
    }
}
