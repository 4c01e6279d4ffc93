//! In one epoch, a key group is deployed once. The epoch is what fences the records of earlier owners.

use std::collections::BTreeMap;

use flott_schema::ids::{AttemptId, JobId, VertexId};

use super::{Invariant, Seen};

#[derive(Default)]
pub struct OneOwner(BTreeMap<(JobId, u32, VertexId, u32), AttemptId>);

impl Invariant for OneOwner {
    fn name(&self) -> &'static str {
        "a key group has one owner"
    }

    fn check(&mut self, seen: Seen<'_>) -> Result<(), String> {
        let Seen::Deployed { job, attempt, key_groups, .. } = seen else { return Ok(()) };
        for group in key_groups.start..key_groups.end {
            if let Some(other) = self.0.insert((job, attempt.job_epoch, attempt.task.vertex, group), attempt)
            {
                return Err(format!(
                    "key group {group} of job {} went to {other:?} and to {attempt:?}",
                    job.0
                ));
            }
        }
        Ok(())
    }
}
