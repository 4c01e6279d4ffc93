//! Savepoint disposal requests and their results. Kept in one coordinator's memory, so another leader does
//! not know them.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use flott_schema::sync::lock;

use crate::machine::OperationId;

/// Maximum requests retained.
const REMEMBERED_MAX: usize = 256;

/// The result of a request; `None` while in progress.
type Disposal = Option<Result<(), String>>;

/// The requests, the oldest first. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Disposals(Arc<Mutex<VecDeque<(OperationId, Disposal)>>>);

impl Disposals {
    /// Records a request; false if it is already known.
    pub(super) fn begin(&self, operation: OperationId) -> bool {
        let mut known = lock(&self.0);
        if known.iter().any(|(other, _)| *other == operation) {
            return false;
        }
        known.push_back((operation, None));
        if known.len() > REMEMBERED_MAX {
            known.pop_front();
        }
        true
    }

    pub(super) fn end(&self, operation: OperationId, result: Result<(), String>) {
        if let Some((_, found)) = lock(&self.0).iter_mut().find(|(other, _)| *other == operation) {
            *found = Some(result);
        }
    }

    /// The result of a request; `None` if the request is unknown.
    pub(super) fn result(&self, operation: OperationId) -> Option<Disposal> {
        lock(&self.0).iter().find(|(other, _)| *other == operation).map(|(_, result)| result.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_followed_once_and_the_oldest_are_forgotten() {
        let disposals = Disposals::default();
        assert!(disposals.begin(OperationId(1)) && !disposals.begin(OperationId(1)));
        assert_eq!(disposals.result(OperationId(1)), Some(None));
        disposals.end(OperationId(1), Err("no such folder".into()));
        assert_eq!(disposals.result(OperationId(1)), Some(Some(Err("no such folder".into()))));
        (2..).take(REMEMBERED_MAX).for_each(|number| assert!(disposals.begin(OperationId(number))));
        assert_eq!(disposals.result(OperationId(1)), None);
    }
}
