//! Dates and times, at the full precision of every format.

use std::fmt;

use serde::{Deserialize, Serialize};

use flott_schema::calendar::date_of;

const NANOS: i128 = 1_000_000_000;
const DAY_SECONDS: i64 = 86_400;

/// A Gregorian date, in days since 1970-01-01.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Date(pub i32);

/// A time of day, in nanoseconds since midnight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TimeOfDay(pub i64);

/// A timestamp: seconds since 1970-01-01T00:00:00Z, plus nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Moment {
    seconds: i64,
    nanos: u32,
}

/// A span of time. Months and days have no fixed length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Interval {
    /// Months.
    pub months: i64,
    /// Days.
    pub days: i64,
    /// Nanoseconds.
    pub nanos: i64,
}

impl Interval {
    /// A span of time.
    pub fn new(months: i64, days: i64, nanos: i64) -> Self {
        Interval { months, days, nanos }
    }
}

impl Moment {
    /// From seconds and subsecond nanoseconds; `None` if `nanos` is a second or more.
    pub fn new(seconds: i64, nanos: u32) -> Option<Self> {
        (i128::from(nanos) < NANOS).then_some(Moment { seconds, nanos })
    }

    fn from_parts(count: i64, a_second: i64) -> Self {
        let nanos = count.rem_euclid(a_second) * (NANOS as i64 / a_second);
        Moment { seconds: count.div_euclid(a_second), nanos: nanos as u32 }
    }

    /// From epoch milliseconds, the unit of Flott's timestamps.
    pub fn from_millis(millis: i64) -> Self {
        Moment::from_parts(millis, 1_000)
    }

    /// From epoch microseconds.
    pub fn from_micros(micros: i64) -> Self {
        Moment::from_parts(micros, 1_000_000)
    }

    /// From epoch nanoseconds.
    pub fn from_nanos(nanos: i64) -> Self {
        Moment::from_parts(nanos, 1_000_000_000)
    }

    fn parts(self, a_second: i64) -> Option<i64> {
        let below = i64::from(self.nanos) / (NANOS as i64 / a_second);
        let count = i128::from(self.seconds) * i128::from(a_second) + i128::from(below);
        count.try_into().ok()
    }

    /// Milliseconds since 1970, rounded down, as for record timestamps. Saturates on overflow.
    pub fn millis(self) -> i64 {
        self.parts(1_000).unwrap_or(if self.seconds < 0 { i64::MIN } else { i64::MAX })
    }

    /// Microseconds since 1970, rounded down, if they fit.
    pub fn micros(self) -> Option<i64> {
        self.parts(1_000_000)
    }

    /// Nanoseconds since 1970, if they fit: from 1677 to 2262.
    pub fn nanos(self) -> Option<i64> {
        self.parts(1_000_000_000)
    }

    /// Seconds since 1970, rounded down.
    pub fn seconds(self) -> i64 {
        self.seconds
    }

    /// Nanoseconds within the second.
    pub fn subsecond_nanos(self) -> u32 {
        self.nanos
    }
}

fn write_day(f: &mut fmt::Formatter<'_>, days: i64) -> fmt::Result {
    let (year, month, day) = date_of(days);
    match year {
        0..=9999 => write!(f, "{year:04}-{month:02}-{day:02}"),
        _ => write!(f, "{year:+05}-{month:02}-{day:02}"),
    }
}

/// Writes fractional seconds only as needed, in groups of three digits.
fn write_time(f: &mut fmt::Formatter<'_>, seconds: i64, nanos: i64) -> fmt::Result {
    write!(f, "{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)?;
    match nanos {
        0 => Ok(()),
        _ if nanos % 1_000_000 == 0 => write!(f, ".{:03}", nanos / 1_000_000),
        _ if nanos % 1_000 == 0 => write!(f, ".{:06}", nanos / 1_000),
        _ => write!(f, ".{nanos:09}"),
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_day(f, self.0.into())
    }
}

impl fmt::Display for TimeOfDay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nanos = self.0.rem_euclid(DAY_SECONDS * NANOS as i64);
        write_time(f, nanos / NANOS as i64, nanos % NANOS as i64)
    }
}

/// ISO 8601, without a zone.
impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_day(f, self.seconds.div_euclid(DAY_SECONDS))?;
        f.write_str("T")?;
        write_time(f, self.seconds.rem_euclid(DAY_SECONDS), self.nanos.into())
    }
}

/// ISO 8601: `P1M2DT3.5S`.
impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("P")?;
        if self.months != 0 {
            write!(f, "{}M", self.months)?;
        }
        if self.days != 0 {
            write!(f, "{}D", self.days)?;
        }
        let is_zero = self.months == 0 && self.days == 0;
        if self.nanos == 0 && !is_zero {
            return Ok(());
        }
        let sign = if self.nanos < 0 { "-" } else { "" };
        let nanos = i128::from(self.nanos).abs();
        let fraction = format!("{:09}", nanos % NANOS);
        let fraction = fraction.trim_end_matches('0');
        let point = if fraction.is_empty() { "" } else { "." };
        write!(f, "T{sign}{}{point}{fraction}S", nanos / NANOS)
    }
}
