//! How long this process can be sure that no successor runs its tasks.
//!
//! An executor that was frozen or cut off may have been replaced, and learns that late. Its lease has lapsed by then, so
//! sinks that hold their changes start no new request. A process without a worker has no lease, and none can lapse.

use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use flott_schema::sync::lock;

/// How often a task that waits for the lease should look at it.
pub const LOOK_MS: i64 = 50;

/// By both clocks, since the monotonic one may stand still while a virtual machine is paused.
static ENDS: Mutex<Option<(Instant, SystemTime)>> = Mutex::new(None);

/// Set if this process runs one job, and that succeeds the jobs of earlier processes. All of them have the same text.
pub static LINEAGE: OnceLock<String> = OnceLock::new();

/// The moment at which a lease is asked for. It counts from here, however late the answer is read.
pub struct Request(Instant, SystemTime);

impl Request {
    /// Call it before the request is sent.
    pub fn now() -> Self {
        Request(Instant::now(), SystemTime::now())
    }

    /// Replaces the lease.
    pub fn granted(self, time: Duration) {
        *lock(&ENDS) = self.0.checked_add(time).zip(self.1.checked_add(time));
    }
}

/// Whether a successor may have begun. A heartbeat that the leader answers renews the lease.
pub fn has_lapsed() -> bool {
    lock(&ENDS).is_some_and(|(instant, time)| instant <= Instant::now() || time <= SystemTime::now())
}
