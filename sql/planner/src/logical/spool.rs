//! Rows that are computed once, however often a plan copies their node.

use std::cmp::Ordering;
use std::sync::Arc;

use super::op::Op;
use super::rel::Rel;

/// Equal for the copies of one spool, even among the statements of a job.
#[derive(Clone, Default)]
pub struct SpoolId(Arc<()>);

impl Ord for SpoolId {
    fn cmp(&self, other: &Self) -> Ordering {
        Arc::as_ptr(&self.0).cmp(&Arc::as_ptr(&other.0))
    }
}

impl PartialOrd for SpoolId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for SpoolId {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for SpoolId {}

impl Rel {
    /// No rule moves anything into a spool, so its copies stay equal.
    pub fn spool(self, id: SpoolId) -> Rel {
        let fields = self.fields.clone();
        Rel::over(Op::Spool(id), vec![self], fields)
    }
}
