//! Timestamp columns with negative fractional seconds, which C++ (pyarrow, pandas) writes for times
//! before 1970. The library does not support them: depending on the build, it fails or returns wrong times.

use std::sync::Arc;

use arrow_array::{ArrayRef, Decimal128Array};
use orc_rust::compression::Decompressor;
use orc_rust::proto::column_encoding::Kind as ColumnEncoding;
use orc_rust::proto::stream::Kind as Stream;
use orc_rust::schema::DataType;
use orc_rust::statistics::TypeStatistics;
use orc_rust::stripe::{Stripe, StripeMetadata};

use flott_schema::{Error, Result};

use super::integers::{Encoding, Flags, Integers};
use super::units::WIDE;

/// ORC's epoch: the start of 2015.
const BEGINNING: i64 = 1_420_070_400;
/// Time zone names that need no conversion.
const UTC: [&str; 6] = ["UTC", "GMT", "Etc/UTC", "Etc/GMT", "Zulu", "Universal"];

/// One such column in a stripe.
pub struct Times {
    name: String,
    /// Index among the projected columns.
    pub place: usize,
    /// Presence flags, if the column has nulls.
    present: Option<Flags<Decompressor>>,
    seconds: Integers<Decompressor>,
    fractions: Integers<Decompressor>,
}

/// Finds such columns in a stripe. They are unsupported inside lists, maps and structs.
pub fn of_stripe(stripe: &Stripe, about: &StripeMetadata) -> Result<Vec<Times>> {
    let mut found = Vec::new();
    for (place, column) in stripe.columns().iter().enumerate() {
        let mut parts = vec![column.clone()];
        while let Some(part) = parts.pop() {
            parts.extend(part.children());
            let is_utc = matches!(part.data_type(), DataType::TimestampWithLocalTimezone { .. });
            let number = part.data_type().column_index();
            if !(is_utc || matches!(part.data_type(), DataType::Timestamp { .. }))
                || is_after_1970(about, number)
            {
                continue;
            }
            let is_version_2 =
                matches!(part.encoding().kind(), ColumnEncoding::DirectV2 | ColumnEncoding::DictionaryV2);
            let integers = |kind, is_signed| {
                let stream = stripe.stream_map().get_opt(&part, kind)?;
                Some(Integers::new(stream, Encoding { is_version_2, is_signed }))
            };
            let fractions = || integers(Stream::Secondary, false);
            if !fractions().is_some_and(|mut fractions| fractions.any(|fraction| fraction < 0)) {
                continue;
            }
            let is_within = number != column.data_type().column_index();
            let is_elsewhere = !is_utc && stripe.writer_tz().is_some_and(|zone| !UTC.contains(&zone.name()));
            let (false, false, Some(seconds), Some(fractions)) =
                (is_within, is_elsewhere, integers(Stream::Data, true), fractions())
            else {
                return Err(refused(
                    column.name(),
                    if is_within { "inside a list, map or struct" } else { "of another time zone" },
                ));
            };
            let present = stripe.stream_map().get_opt(&part, Stream::Present).map(Flags::new);
            found.push(Times { name: column.name().into(), place, present, seconds, fractions });
        }
    }
    Ok(found)
}

fn refused(column: &str, which: &str) -> Error {
    Error::bad_input(format!("column '{column}' has times before 1970 with a fraction of a second, as pyarrow and pandas write them \
         to ORC, and those {which} cannot be read here")).with_remedy("leave the column out, or write the file again as Parquet")
}

/// Whether the statistics put all of a column's timestamps after 1970.
fn is_after_1970(about: &StripeMetadata, column: usize) -> bool {
    let statistics =
        about.column_statistics().get(column).and_then(|statistics| statistics.type_statistics());
    // Zero may also mean that the statistic is missing.
    matches!(statistics, Some(TypeStatistics::Timestamp { min_utc, .. }) if *min_utc > 0)
}

impl Times {
    /// Reads the next `rows` timestamps.
    pub fn read(&mut self, rows: usize) -> Result<ArrayRef> {
        let time = |_| match self.present.as_mut().map_or(Some(true), Iterator::next) {
            Some(false) => Ok(None),
            Some(true) => {
                let parts = self.seconds.next().zip(self.fractions.next());
                let (seconds, fraction) = parts.ok_or_else(|| damaged(&self.name))?;
                Ok(Some(nanos(seconds, fraction)))
            }
            None => Err(damaged(&self.name)),
        };
        let times = (0..rows).map(time).collect::<Result<Decimal128Array>>()?;
        Ok(Arc::new(times.with_data_type(WIDE)))
    }
}

fn damaged(column: &str) -> Error {
    Error::bad_input(format!("column '{column}' is damaged: it has fewer times than rows"))
}

/// Nanoseconds since 1970.
fn nanos(seconds: i64, fraction: i64) -> i128 {
    // The low three bits are the number of zeros to append, minus one.
    let zeros = (fraction & 7) as u32;
    let nanos = i128::from(fraction >> 3) * if zeros == 0 { 1 } else { 10_i128.pow(zeros + 1) };
    let seconds = i128::from(seconds) + i128::from(BEGINNING);
    // Writers add a second to times before 1970, unless the fraction is below a millisecond (ORC-763).
    let seconds = if seconds < 0 && nanos > 999_999 { seconds - 1 } else { seconds };
    seconds * 1_000_000_000 + nanos
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fractions_may_be_on_either_side_of_the_second() {
        let time = |seconds: i64, fraction| nanos(seconds - BEGINNING, fraction);
        // -5 and eight zeros; 5 and eight zeros.
        assert_eq!(time(-1, -5 << 3 | 7), -1_500_000_000);
        assert_eq!(time(0, -5 << 3 | 7), -500_000_000);
        assert_eq!(time(-1, 5 << 3 | 7), -1_500_000_000);
        assert_eq!(time(1, 5 << 3 | 7), 1_500_000_000);
        assert_eq!(time(-2, 1 << 3 | 2), -1_999_999_000);
        assert_eq!(time(1, 1 << 3), 1_000_000_001);
        assert!(nanos(i64::MAX, i64::MAX) > 0 && nanos(i64::MIN, i64::MIN) < 0);
    }
}
