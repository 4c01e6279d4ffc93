//! What must hold, one a file. `progress` and `no_orphans` must hold once faults have stopped, the others always.

mod checkpoints_kept;
mod commits;
mod files_kept;
pub mod no_orphans;
mod one_leader;
mod one_owner;
pub mod progress;

use flott_coordinator::machine::ClusterState;
use flott_schema::ids::{AttemptId, JobId};
use flott_schema::key_group::KeyGroupRange;

/// An observation.
#[derive(Clone, Copy)]
pub enum Seen<'a> {
    Elected {
        host: &'a str,
        term: u64,
    },
    /// The state of a coordinator that believes to lead.
    State {
        term: u64,
        state: &'a ClusterState,
    },
    /// `restores` is a checkpoint, or 0.
    Deployed {
        job: JobId,
        attempt: AttemptId,
        key_groups: KeyGroupRange,
        restores: u64,
    },
    /// A task has committed its output up to a checkpoint.
    Committed {
        job: JobId,
        attempt: AttemptId,
        checkpoint: u64,
    },
    End,
}

pub trait Invariant {
    fn name(&self) -> &'static str;
    fn check(&mut self, seen: Seen<'_>) -> Result<(), String>;
}

pub fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::<one_leader::OneLeader>::default(),
        Box::<checkpoints_kept::CheckpointsKept>::default(),
        Box::<files_kept::FilesKept>::default(),
        Box::<one_owner::OneOwner>::default(),
        Box::<commits::Commits>::default(),
    ]
}

/// Picks the states of the latest leader. A deposed one rightly knows less.
#[derive(Default)]
struct Latest(u64);

impl Latest {
    fn state<'a>(&mut self, seen: Seen<'a>) -> Option<&'a ClusterState> {
        match seen {
            Seen::Elected { term, .. } => self.0 = self.0.max(term),
            Seen::State { term, state } if term == self.0 => return Some(state),
            _ => {}
        }
        None
    }
}
