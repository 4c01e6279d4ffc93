//! A source of synthetic records, each a function of its number, at a given rate.
//!
//! Callers: job authors, tests, demonstrations. Not allowed here: state between two calls
//! of the function; a checkpoint holds only numbers.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use derive_where::derive_where;
use flott_dataflow::batch::{Batch, Record, Timestamps};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::function::Function;
use flott_dataflow::source::{Boundedness, Source};
use flott_schema::{Error, Result};

use crate::lanes::{Lane, LaneEnumerator, LaneFill, LaneReader, LaneSource, Pace};

/// The longest downstream delay that the source catches up on.
const BACKLOG: Duration = Duration::from_secs(1);

/// Generates record number `n` (from 0) as a function of `n`. Unbounded unless [`Generator::count`] is set,
/// and unthrottled unless [`Generator::rate_per_second`] is set.
///
/// ```
/// use flott_connectors::generator::Generator;
/// let sensors = Generator::new(|n| (n % 10, n as f64 * 0.5)).rate_per_second(1_000.0).count(60_000);
/// ```
///
/// Tasks share the numbers: task `i` of `p` generates `i`, `i + p`, `i + 2 p` and so on.
#[derive_where(Clone; F)]
pub struct Generator<T, F> {
    make: F,
    count: Option<u64>,
    per_second: Option<f64>,
    timestamp: Option<Arc<dyn Fn(u64, &T) -> i64 + Send + Sync>>,
}

impl<T: Record, F: Fn(u64) -> T + Function> Generator<T, F> {
    /// Records made by `make`.
    pub fn new(make: F) -> Self {
        Generator { make, count: None, per_second: None, timestamp: None }
    }

    /// Ends after `count` records across all tasks.
    pub fn count(mut self, count: u64) -> Self {
        self.count = Some(count);
        self
    }

    /// Limits the rate across all tasks, evenly paced. After a stall, catches up on at most one second.
    pub fn rate_per_second(mut self, rate: f64) -> Self {
        self.per_second = Some(rate);
        self
    }

    /// Assigns event times, in epoch milliseconds, from a record's number and content.
    pub fn timestamps(mut self, timestamp: impl Fn(u64, &T) -> i64 + Send + Sync + 'static) -> Self {
        self.timestamp = Some(Arc::new(timestamp));
        self
    }
}

impl<T: Record, F: Fn(u64) -> T + Function> Source for Generator<T, F> {
    type Record = T;
    type Split = Lane;
    type Enumerator = LaneEnumerator;
    type Reader = LaneReader<Self>;

    fn boundedness(&self) -> Boundedness {
        if self.count.is_some() { Boundedness::Bounded } else { Boundedness::Unbounded }
    }

    fn check(&self) -> Result<()> {
        match self.per_second {
            Some(rate) if !(rate.is_finite() && rate > 0.0) => Err(Error::configuration(format!(
                "a generator's rate is {rate} a second; it must be above 0, or not be set"
            ))),
            _ => Ok(()),
        }
    }

    fn enumerator(&self, parallelism: u32) -> Result<LaneEnumerator> {
        Ok(LaneEnumerator::new(parallelism, self.count))
    }

    fn reader(&self, _ctx: &OperatorContext) -> Result<LaneReader<Self>> {
        self.check()?;
        let pace = self.per_second.map(|per_second| Pace { per_second, backlog: Some(BACKLOG) });
        Ok(LaneReader::new(self.clone(), pace))
    }
}

impl<T: Record, F: Fn(u64) -> T + Function> LaneSource for Generator<T, F> {
    type Record = T;
    type Fill = Self;

    fn open(&self, _lane: &Lane) -> Result<Self> {
        Ok(self.clone())
    }
}

impl<T: Record, F: Fn(u64) -> T + Function> LaneFill for Generator<T, F> {
    type Record = T;

    fn fill(&mut self, lane: &Lane, max: usize, batch: &mut Batch<T>) -> Result<usize> {
        let first = lane.next();
        let numbers = (0..max as u64).map(|index| first + index * lane.step);
        batch.records.extend(numbers.clone().map(&self.make));
        if let Some(timestamp) = &self.timestamp {
            let pairs = numbers.zip(&batch.records);
            batch.timestamps =
                Timestamps::Each(pairs.map(|(number, record)| timestamp(number, record)).collect());
        }
        Ok(max)
    }
}
