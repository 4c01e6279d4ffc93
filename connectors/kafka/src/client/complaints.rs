//! Rate-limited warnings.

use std::time::{Duration, Instant};

use flott_schema::Error;
use tracing::{info, warn};

use super::Doing;

/// Minimum interval between warnings about the same problem.
const PAUSE: Duration = Duration::from_secs(30);

/// The warning state of one problem.
pub struct Complaints {
    doing: Doing,
    said: Option<Instant>,
}

impl Complaints {
    /// Starts with nothing logged.
    pub fn new(doing: Doing) -> Self {
        Complaints { doing, said: None }
    }

    fn what(&self) -> &'static str {
        match self.doing {
            Doing::Reading => "reading from",
            Doing::Writing => "writing to",
        }
    }

    /// Warns about a stall.
    pub fn say(&mut self, brokers: &str, error: &Error) {
        if self.said.is_none_or(|last| last.elapsed() >= PAUSE) {
            warn!("{} Kafka at {brokers} is stalled: {error}; retrying", self.what());
            self.said = Some(Instant::now());
        }
    }

    /// Logs the recovery, if a stall was reported.
    pub fn is_over(&mut self, brokers: &str) {
        if self.said.take().is_some() {
            info!("{} Kafka at {brokers} has resumed", self.what());
        }
    }
}
