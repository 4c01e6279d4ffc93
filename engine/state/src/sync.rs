//! Locking and waiting that ignore poisoning.

use std::sync::{Condvar, MutexGuard, PoisonError};
use std::time::Instant;

/// Waits for `condvar` until `deadline`, and returns whether time remains.
pub(crate) fn wait_until<'a, T>(
    condvar: &Condvar,
    guard: MutexGuard<'a, T>,
    deadline: Instant,
) -> (MutexGuard<'a, T>, bool) {
    let left = deadline.saturating_duration_since(Instant::now());
    if left.is_zero() {
        return (guard, false);
    }
    let (guard, _) = condvar.wait_timeout(guard, left).unwrap_or_else(PoisonError::into_inner);
    (guard, true)
}
