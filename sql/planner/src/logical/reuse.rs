//! Rows that are computed once, however often a plan copies their node.

use std::cmp::Ordering;
use std::sync::Arc;

use super::op::Op;
use super::rel::Rel;

/// Equal for the copies of one subplan, even among the statements of a job.
#[derive(Clone, Default)]
pub struct ReuseId(Arc<()>);

impl Ord for ReuseId {
    fn cmp(&self, other: &Self) -> Ordering {
        Arc::as_ptr(&self.0).cmp(&Arc::as_ptr(&other.0))
    }
}

impl PartialOrd for ReuseId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ReuseId {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for ReuseId {}

impl Rel {
    /// Only `rules::reuse_filters` moves anything into it, so its copies stay equal.
    pub fn reuse(self, id: ReuseId, is_copy: bool) -> Rel {
        let fields = self.fields.clone();
        Rel::over(Op::Reuse { id, is_copy }, vec![self], fields)
    }

    /// Marks the reused subplans in it as copies.
    pub fn mark_copies(&mut self) {
        if let Op::Reuse { is_copy, .. } = &mut self.op {
            *is_copy = true;
        }
        self.inputs.iter_mut().for_each(Rel::mark_copies);
    }
}
