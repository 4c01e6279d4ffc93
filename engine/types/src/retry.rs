//! Retries of transient errors.

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use flott_dataflow::notices;
use flott_schema::{Error, ErrorKind, Result};

/// An error that a retry may cure.
pub fn transient(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Io, message)
}

/// How often and how soon to try again. Afterwards the task fails, and the job's restart strategy decides.
#[derive(Clone, Copy, Debug)]
pub struct Retry {
    /// Takes the place of `patience`.
    pub max_retries: Option<u32>,
    /// How long failures may last.
    pub patience: Duration,
    /// Doubles with each retry.
    pub first_delay: Duration,
    pub max_delay: Duration,
}

impl Default for Retry {
    fn default() -> Self {
        Retry {
            max_retries: None,
            patience: Duration::from_secs(60),
            first_delay: Duration::from_millis(50),
            max_delay: Duration::from_secs(2),
        }
    }
}

impl Retry {
    /// The pause after so many retries and so long a time since the first failure; `None` to give up.
    pub fn delay(&self, retries: u32, failing_for: Duration) -> Option<Duration> {
        let may_retry = self.max_retries.map_or(failing_for < self.patience, |max| retries < max);
        may_retry.then(|| flott_net::Backoff::new(self.first_delay, self.max_delay).delay(retries))
    }

    /// Calls `attempt` until it succeeds or fails for good.
    pub fn run<T>(self, stop: &Stop, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
        let mut backoff = Backoff::new(self);
        loop {
            match attempt() {
                Ok(value) => return Ok(value),
                Err(error) => backoff.wait(error, stop)?,
            }
        }
    }
}

/// The retries of one run of failures.
pub struct Backoff {
    retry: Retry,
    retries: u32,
    since: Option<Instant>,
}

/// A single failure, such as a closed idle connection, is not worth a warning.
const WARNS_AT_RETRY: u32 = 3;

impl Backoff {
    pub fn new(retry: Retry) -> Self {
        Backoff { retry, retries: 0, since: None }
    }

    /// Call it after progress.
    pub fn reset(&mut self) {
        *self = Backoff::new(self.retry);
    }

    /// The pause before the next attempt, or the error if there is to be none.
    pub fn next(&mut self, error: Error) -> Result<Duration> {
        if error.kind() != ErrorKind::Io {
            return Err(error);
        }
        let failing_for = self.since.get_or_insert_with(Instant::now).elapsed();
        let Some(delay) = self.retry.delay(self.retries, failing_for) else {
            return Err(error.at(format!("after {} retries in {} s", self.retries, failing_for.as_secs())));
        };
        self.retries += 1;
        if self.retries == WARNS_AT_RETRY {
            notices::say(&format!("retrying: {}", error.message()));
        }
        Ok(delay)
    }

    /// Sleeps for the [`next`](Self::next) pause.
    pub fn wait(&mut self, error: Error, stop: &Stop) -> Result<()> {
        stop.sleep(self.next(error)?)
    }
}

/// Tells a client's thread that its task has ended.
#[derive(Clone, Default)]
pub struct Stop(Arc<(Mutex<bool>, Condvar)>);

impl Stop {
    pub fn set(&self) {
        *self.0.0.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.0.1.notify_all();
    }

    /// An error of the kind `Cancelled` once it is set.
    pub fn check(&self) -> Result<()> {
        self.sleep(Duration::ZERO)
    }

    /// Ends early, as [`check`](Self::check) does.
    pub fn sleep(&self, time: Duration) -> Result<()> {
        let is_set = self.0.0.lock().unwrap_or_else(PoisonError::into_inner);
        let waited = self.0.1.wait_timeout_while(is_set, time, |is_set| !*is_set);
        if *waited.unwrap_or_else(PoisonError::into_inner).0 { Err(cancelled()) } else { Ok(()) }
    }
}

/// The error of a thread whose task has ended.
pub fn cancelled() -> Error {
    Error::new(ErrorKind::Cancelled, "the task has ended")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_until_the_time_or_the_count_is_over() {
        let (retry, second) = (Retry::default(), Duration::from_secs(1));
        let delays = [0, 1, 5, 6, u32::MAX].map(|retries| retry.delay(retries, second).unwrap().as_millis());
        assert_eq!(delays, [50, 100, 1600, 2000, 2000]);
        assert_eq!(retry.delay(0, 60 * second), None);
        let counted = Retry { max_retries: Some(2), ..retry };
        assert!(counted.delay(1, 600 * second).is_some() && counted.delay(2, second).is_none());
    }

    #[test]
    fn only_transient_errors_are_retried() {
        let mut errors = vec![Error::configuration("wrong password"), transient("away"), transient("away")];
        let retry = Retry { first_delay: Duration::ZERO, ..Retry::default() };
        let error = retry.run::<()>(&Stop::default(), || Err(errors.pop().unwrap())).unwrap_err();
        assert_eq!(error.message(), "wrong password");
    }
}
