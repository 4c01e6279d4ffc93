//! The latest stack samples for flame graphs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use flott_schema::ids::{JobId, VertexId};
use flott_schema::stats::SampledStack;

/// A vertex, or one of its subtasks.
pub(super) type Subject = (JobId, VertexId, Option<u32>);

/// The latest samples. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Flames(Arc<Mutex<BTreeMap<Subject, Graph>>>);

#[derive(Default)]
pub(super) struct Graph {
    pub(super) is_sampling: bool,
    pub(super) sampled_ms: u64,
    pub(super) stacks: Option<Result<Vec<SampledStack>, String>>,
}

impl Flames {
    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<Subject, Graph>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
