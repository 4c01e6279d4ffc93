//! No leader knows less than an earlier one, and no deployment starts before what an earlier one has committed.

use std::collections::BTreeMap;

use flott_schema::ids::JobId;

use super::{Invariant, Latest, Seen};

#[derive(Default)]
pub struct CheckpointsKept {
    latest: Latest,
    newest: BTreeMap<JobId, u64>,
    /// By job and epoch: the checkpoint restored, and the last one committed.
    deployments: BTreeMap<(JobId, u32), (u64, u64)>,
}

impl Invariant for CheckpointsKept {
    fn name(&self) -> &'static str {
        "a completed checkpoint is never forgotten"
    }

    fn check(&mut self, seen: Seen<'_>) -> Result<(), String> {
        if let Some(state) = self.latest.state(seen) {
            let newest = state
                .jobs()
                .map(|job| (job.id(), job.checkpoints().retained().next_back().map_or(0, |one| one.id)));
            let before = std::mem::replace(&mut self.newest, newest.collect());
            if let Some((job, id)) = before.iter().find(|(job, id)| self.newest.get(job) < Some(id)) {
                return Err(format!(
                    "job {} had checkpoint {id}, and has {:?} now",
                    job.0,
                    self.newest.get(job)
                ));
            }
        }
        match seen {
            Seen::Deployed { job, attempt, restores, .. } => {
                self.deployments.entry((job, attempt.job_epoch)).or_default().0 = restores
            }
            Seen::Committed { job, attempt, checkpoint } => {
                let (_, committed) = self.deployments.entry((job, attempt.job_epoch)).or_default();
                *committed = checkpoint.max(*committed);
            }
            _ => return Ok(()),
        }
        for (((job, _), before), ((same, epoch), (restored, _))) in
            self.deployments.iter().zip(self.deployments.iter().skip(1))
        {
            if job == same && *restored < before.0.max(before.1) {
                return Err(format!(
                    "epoch {epoch} of job {} starts from {restored}, and repeats output up to {}",
                    job.0,
                    before.0.max(before.1)
                ));
            }
        }
        Ok(())
    }
}
