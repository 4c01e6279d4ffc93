//! A rate limiter.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

/// Computes how many records are due. The first is due immediately.
pub struct Pacer {
    per_second: f64,
    /// The start of the schedule.
    start: Option<Instant>,
    given: u64,
    /// The longest delay to catch up on.
    backlog: Option<Duration>,
    sleep: Option<Pin<Box<Sleep>>>,
}

impl Pacer {
    /// `per_second` must be above 0.
    pub fn new(per_second: f64, backlog: Option<Duration>) -> Self {
        Pacer { per_second, start: None, given: 0, backlog, sleep: None }
    }

    /// Returns how many records are due, from one to `max`, or registers the waker. Must be called within a
    /// tokio runtime.
    pub fn poll(&mut self, max: u64, cx: &mut Context<'_>) -> Poll<u64> {
        loop {
            let now = Instant::now();
            let due = self.due(now);
            if due > 0 {
                self.sleep = None;
                let given = due.min(max);
                self.given += given;
                return Poll::Ready(given);
            }
            // Record number `given` is due when that many intervals have passed.
            let next =
                self.start.unwrap_or(now) + Duration::from_secs_f64(self.given as f64 / self.per_second);
            let sleep = match &mut self.sleep {
                Some(sleep) => {
                    if sleep.deadline() != next {
                        sleep.as_mut().reset(next);
                    }
                    sleep
                }
                None => self.sleep.insert(Box::pin(sleep_until(next))),
            };
            if sleep.as_mut().poll(cx).is_pending() {
                return Poll::Pending;
            }
            if next <= now {
                // Rounding: the deadline has passed although the count says otherwise.
                self.given += 1;
                return Poll::Ready(1);
            }
        }
    }

    fn due(&mut self, now: Instant) -> u64 {
        let start = *self.start.get_or_insert(now);
        let passed = now.duration_since(start);
        let due = (passed.as_secs_f64() * self.per_second) as u64 + 1;
        let behind = due.saturating_sub(self.given);
        if let Some(backlog) = self.backlog {
            let bound = (backlog.as_secs_f64() * self.per_second) as u64 + 1;
            if behind > bound {
                // Restart the schedule.
                self.given = 0;
                self.start = Some(now - backlog.min(passed));
                return bound;
            }
        }
        behind
    }
}
