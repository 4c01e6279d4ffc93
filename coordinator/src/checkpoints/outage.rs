//! Decides which failed checkpoints are put down to an outage of their storage, and are not held against the job.

use super::action::Now;

/// How long an outage is waited out.
const WAITED_MS: u64 = 600_000;

/// An outage of a job's snapshot storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    /// The first failure.
    pub since: Now,
    /// The checkpoints that have failed, and do not count.
    pub excused: u32,
}

impl Outage {
    /// Records a checkpoint that found the storage unavailable. Returns whether it is excused.
    pub(super) fn excuse(outage: &mut Option<Outage>, now: Now) -> bool {
        let outage = outage.get_or_insert(Outage { since: now, excused: 0 });
        let is_excused = now.clock_ms - outage.since.clock_ms < WAITED_MS;
        outage.excused += u32::from(is_excused);
        is_excused
    }
}
