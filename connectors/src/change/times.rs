//! Times as CDC tools write them.
//!
//! Debezium writes dates as days, and times as micro- or nanoseconds, since 1970; numeric fields get them
//! unchanged. With one of these modules, the field holds epoch milliseconds and is written back in the
//! original unit:
//!
//! ```
//! use serde::{Deserialize, Serialize};
//! #[derive(Debug, PartialEq, Serialize, Deserialize)]
//! struct Order {
//!     #[serde(with = "flott_connectors::change::times::micros")]
//!     created_ms: i64,
//!     #[serde(with = "flott_connectors::change::times::days")]
//!     due_ms: Option<i64>,
//! }
//! let order: Order = serde_json::from_str(r#"{"created_ms":1700000000123456,"due_ms":19675}"#).unwrap();
//! assert_eq!(order, Order { created_ms: 1_700_000_000_123, due_ms: Some(1_699_920_000_000) });
//! ```

use std::fmt::Write;

use serde::de::{Deserialize, Deserializer, Error as _};
use serde::ser::{Error as _, Serialize, Serializer};

use flott_schema::calendar::{date_text, days_of};

/// Milliseconds per day.
const DAY_MS: i64 = 86_400_000;

/// Epoch milliseconds, or `None`.
pub trait EpochMs: Sized {
    /// Maps the contained number.
    fn try_map(self, change: impl FnOnce(i64) -> Option<i64>) -> Option<Self>;
}

impl EpochMs for i64 {
    fn try_map(self, change: impl FnOnce(i64) -> Option<i64>) -> Option<Self> {
        change(self)
    }
}

impl EpochMs for Option<i64> {
    fn try_map(self, change: impl FnOnce(i64) -> Option<i64>) -> Option<Self> {
        match self {
            Some(time) => change(time).map(Some),
            None => Some(None),
        }
    }
}

macro_rules! units {
    ($($(#[$doc:meta])* $name:ident: $from:expr, $to:expr;)*) => {
        $($(#[$doc])*
        pub mod $name {
            use super::*;

            /// Deserializes this unit into epoch milliseconds.
            pub fn deserialize<'de, T, D>(deserializer: D) -> Result<T, D::Error>
            where
                T: EpochMs + Deserialize<'de>,
                D: Deserializer<'de>,
            {
                T::deserialize(deserializer)?
                    .try_map($from)
                    .ok_or_else(|| D::Error::custom("a time beyond what milliseconds can represent"))
            }

            /// Serializes epoch milliseconds in this unit.
            pub fn serialize<T, S>(time: &T, serializer: S) -> Result<S::Ok, S::Error>
            where
                T: EpochMs + Serialize + Clone,
                S: Serializer,
            {
                let time = time.clone().try_map($to);
                time.ok_or_else(|| S::Error::custom("a time beyond what can be written"))?.serialize(serializer)
            }
        })*
    };
}

units! {
    /// Days since 1970.
    days: |days: i64| days.checked_mul(DAY_MS), |ms: i64| Some(ms.div_euclid(DAY_MS));
    /// Microseconds since 1970.
    micros: |micros: i64| Some(micros.div_euclid(1000)), |ms: i64| ms.checked_mul(1000);
    /// Nanoseconds since 1970.
    nanos: |nanos: i64| Some(nanos.div_euclid(1_000_000)), |ms: i64| ms.checked_mul(1_000_000);
}

/// Parses a UTC timestamp, like `2020-05-13 15:40:06.123456` or `2021-02-18T23:57:11.970360Z`, into epoch
/// milliseconds.
pub(super) fn parse_utc(text: &str) -> Option<i64> {
    let (date, time) = text.trim_end_matches('Z').split_once([' ', 'T'])?;
    let numbers = |text: &str, mark: char| -> Option<[i64; 3]> {
        let mut parts = text.split(mark).map(|part: &str| part.parse::<u32>().ok().map(i64::from));
        let three = [parts.next()??, parts.next()??, parts.next()??];
        parts.next().is_none().then_some(three)
    };
    let [year, month, day] = numbers(date, '-')?;
    let (time, fraction) = time.split_once('.').unwrap_or((time, ""));
    let [hour, minute, second] = numbers(time, ':')?;
    let days = days_of(year, month, day)?;
    if hour > 23 || minute > 59 || second > 60 || fraction.bytes().any(|byte| !byte.is_ascii_digit()) {
        return None;
    }
    let ms = fraction.bytes().chain(*b"000").take(3).fold(0, |ms, digit| ms * 10 + i64::from(digit - b'0'));
    Some(days * DAY_MS + ((hour * 60 + minute) * 60 + second) * 1000 + ms)
}

/// Formats a UTC date and time, joined by `separator`, with `digits` fractional digits. `time` counts those
/// fractions of a second since 1970.
pub(super) fn utc_text(time: i64, digits: u32, separator: char) -> String {
    let day = day_parts(digits);
    format!("{}{separator}{}", date_text(time.div_euclid(day)), time_text(time.rem_euclid(day), digits))
}

/// Formats a time of day given in fractions of a second.
pub(super) fn time_text(time: i64, digits: u32) -> String {
    let (seconds, parts) = (time.div_euclid(10i64.pow(digits)), time.rem_euclid(10i64.pow(digits)));
    let mut text = format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    if digits > 0 {
        // Writing to a String cannot fail.
        let _ = write!(text, ".{parts:0width$}", width = digits as usize);
    }
    text
}

fn day_parts(digits: u32) -> i64 {
    86_400 * 10i64.pow(digits)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn times_are_read_and_written_in_utc() {
        assert_eq!(parse_utc("2020-05-13 15:40:06.123456"), Some(1_589_384_406_123));
        assert_eq!(parse_utc("2021-02-18T23:57:11Z"), Some(1_613_692_631_000));
        for text in [
            "",
            "2020-05-13",
            "2020-13-13 15:40:06",
            "2020-05-13 15:40",
            "2020-05-13 15:40:06.x",
            "-1-1-1 1:1:1",
        ] {
            assert_eq!(parse_utc(text), None, "{text}");
        }
        assert_eq!(utc_text(1_589_384_406_123_456, 6, 'T'), "2020-05-13T15:40:06.123456");
        assert_eq!(utc_text(-1, 0, ' '), "1969-12-31 23:59:59");
        assert_eq!((date_text(19_782).as_str(), time_text(1, 3).as_str()), ("2024-02-29", "00:00:00.001"));
    }

    proptest! {
        #[test]
        fn a_written_time_is_read_back(time in -62_000_000_000_000i64..250_000_000_000_000, any: i64) {
            prop_assert_eq!(parse_utc(&utc_text(time, 3, ' ')), Some(time));
            for digits in [0, 3, 6, 9] {
                utc_text(any, digits, 'T');
            }
            date_text(any);
        }
    }
}
