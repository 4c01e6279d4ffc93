//! Measures how long a sink waits for its external system: while it is not ready, and inside calls that block.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use flott_host::thread_cpu_time;

use crate::context::OperatorMetrics;

/// The processor clock costs a system call, so it is read only for some calls after one that took this long.
const SLOW: Duration = Duration::from_micros(500);
const CALLS_WATCHED: u8 = 8;

pub(super) struct SinkWaits {
    metrics: Arc<OperatorMetrics>,
    blocked_since: Option<Instant>,
    watched: u8,
}

impl SinkWaits {
    pub fn new(metrics: Arc<OperatorMetrics>) -> Self {
        SinkWaits { metrics, blocked_since: None, watched: CALLS_WATCHED }
    }

    pub fn set_blocked(&mut self, blocked: bool) {
        if let Some(since) = std::mem::replace(&mut self.blocked_since, blocked.then(Instant::now)) {
            self.add(since.elapsed());
        }
    }

    /// Makes a call of the writer. The time in which it does not compute is a wait.
    pub fn during<T>(&mut self, call: impl FnOnce() -> T) -> T {
        let (began, computed) = (Instant::now(), (self.watched > 0).then(thread_cpu_time).flatten());
        let result = call();
        let took = began.elapsed();
        self.watched = if took >= SLOW { CALLS_WATCHED } else { self.watched.saturating_sub(1) };
        if let Some(before) = computed.filter(|_| took >= SLOW)
            && let Some(after) = thread_cpu_time()
        {
            self.add(took.saturating_sub(after.saturating_sub(before)));
        }
        result
    }

    fn add(&self, waited: Duration) {
        self.metrics.commits.waited_ns.fetch_add(waited.as_nanos() as u64, Ordering::Relaxed);
    }
}
