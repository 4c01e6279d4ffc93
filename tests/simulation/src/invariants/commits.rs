//! Output is committed only for checkpoints that the group has recorded as complete.

use std::collections::{BTreeMap, BTreeSet};

use flott_schema::ids::JobId;

use super::{Invariant, Latest, Seen};
use crate::trace;

#[derive(Default)]
pub struct Commits {
    latest: Latest,
    /// Whether each checkpoint that has ended is complete.
    ended: BTreeMap<(JobId, u64), bool>,
    /// Commits since the last look at the leader.
    unchecked: BTreeSet<(JobId, u64)>,
}

impl Invariant for Commits {
    fn name(&self) -> &'static str {
        "no commit before its checkpoint completes"
    }

    fn check(&mut self, seen: Seen<'_>) -> Result<(), String> {
        if let Seen::Committed { job, checkpoint, .. } = seen {
            self.unchecked.insert((job, checkpoint));
        }
        let state = self.latest.state(seen);
        for job in state.iter().flat_map(|state| state.jobs()) {
            for one in job.checkpoints().history().chain(job.checkpoints().retained()) {
                if self.ended.insert((job.id(), one.id), one.is_completed()).is_none() && one.is_completed() {
                    trace::note(format!(
                        "job {} completed checkpoint {} ({:?})",
                        job.id().0,
                        one.id,
                        one.purpose
                    ));
                }
            }
        }
        if state.is_none() && !matches!(seen, Seen::End) {
            return Ok(());
        }
        match std::mem::take(&mut self.unchecked)
            .into_iter()
            .find(|commit| self.ended.get(commit) != Some(&true))
        {
            Some((job, checkpoint)) => {
                Err(format!("job {} has committed checkpoint {checkpoint}, which is not complete", job.0))
            }
            None => Ok(()),
        }
    }
}
