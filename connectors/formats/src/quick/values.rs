//! Numbers and times as most programs write them, eight digits at a time.

use std::ops::Range;

use flott_connector_base::columns::integer_range;
use flott_schema::calendar::days_of;
use flott_types::Type;
use flott_types::text::{POWERS_OF_TEN, join_timestamp};

use super::search::window;
use crate::columns::Builder;

const ZEROS: u64 = u64::from_le_bytes(*b"00000000");
/// An `i64` holds any number of so many digits.
const DIGITS_MAX: usize = 18;
/// A double does.
const EXACT_DIGITS_MAX: usize = 15;
const DATE_BYTES: usize = 10;
const POWERS: [u64; DIGITS_MAX + 1] = {
    let mut powers = [1; DIGITS_MAX + 1];
    let mut at = 1;
    while at < powers.len() {
        powers[at] = powers[at - 1] * 10;
        at += 1;
    }
    powers
};

/// The top bit of the first byte that is above 9, and of some later ones.
#[inline(always)]
fn not_digits(values: u64) -> u64 {
    (values.wrapping_add(0x7676_7676_7676_7676) | values) & 0x8080_8080_8080_8080
}

#[inline(always)]
fn eight_digits(values: u64) -> u64 {
    let pairs = (values.wrapping_mul(10 << 8 | 1) >> 8) & 0x00ff_00ff_00ff_00ff;
    let quads = (pairs.wrapping_mul(100 << 16 | 1) >> 16) & 0x0000_ffff_0000_ffff;
    quads.wrapping_mul(10_000 << 32 | 1) >> 32
}

/// The value of a range that is one to eight digits.
#[inline(always)]
fn short_digits(bytes: &[u8], range: Range<usize>) -> Option<u64> {
    let spare = 8usize.checked_sub(range.end - range.start).filter(|spare| *spare < 8)?;
    let values = (window(bytes, range.start) as u64 ^ ZEROS) << (8 * spare);
    (not_digits(values) == 0).then_some(eight_digits(values))
}

/// Goes on with the number `value` over the digits from `at`, and returns where they end. It wraps beyond 19 digits.
#[inline(always)]
fn digits(bytes: &[u8], mut at: usize, mut value: u64) -> (u64, usize) {
    loop {
        let values = window(bytes, at) as u64 ^ ZEROS;
        let count = not_digits(values).trailing_zeros() as usize / 8;
        let values = values.unbounded_shl(64 - 8 * count as u32);
        value = value.wrapping_mul(POWERS[count]).wrapping_add(eight_digits(values));
        at += count;
        if count < 8 {
            return (value, at);
        }
    }
}

/// `-12.50`, without its point.
pub struct Number {
    is_negative: bool,
    value: u64,
    digits: usize,
    /// The digits after the point.
    scale: usize,
    pub end: usize,
}

impl Number {
    #[inline(always)]
    pub fn at(bytes: &[u8], at: usize) -> Option<Number> {
        let is_negative = bytes.get(at) == Some(&b'-');
        let start = at + usize::from(is_negative);
        let (mut value, point) = digits(bytes, start, 0);
        let (mut end, mut scale) = (point, 0);
        if bytes.get(point) == Some(&b'.') {
            (value, end) = digits(bytes, point + 1, value);
            scale = Some(end - point - 1).filter(|scale| *scale > 0)?;
        }
        let digits = point - start + scale;
        (point > start && digits <= DIGITS_MAX).then_some(Number { is_negative, value, digits, scale, end })
    }

    /// The number that fills a range.
    #[inline(always)]
    fn of(bytes: &[u8], range: Range<usize>) -> Option<Number> {
        Number::at(bytes, range.start).filter(|number| number.end == range.end)
    }

    #[inline(always)]
    fn unscaled(&self) -> i64 {
        if self.is_negative { -(self.value as i64) } else { self.value as i64 }
    }

    #[inline(always)]
    fn integer(&self) -> Option<i64> {
        (self.scale == 0).then_some(self.unscaled())
    }

    #[inline(always)]
    fn decimal(&self, precision: u8, scale: u8) -> Option<i128> {
        let power = *POWERS.get(usize::from(scale).checked_sub(self.scale)?)?;
        let size = (u128::from(self.value) * u128::from(power)) as i128;
        (size < *POWERS_OF_TEN.get(usize::from(precision))?).then_some(if self.is_negative {
            -size
        } else {
            size
        })
    }

    /// Both operands are exact, so the quotient is rounded once.
    #[inline(always)]
    fn double(&self) -> Option<f64> {
        let size = self.value as i64 as f64 / POWERS[self.scale] as i64 as f64;
        (self.digits <= EXACT_DIGITS_MAX).then_some(if self.is_negative { -size } else { size })
    }

    /// Appends it if that needs no rounding.
    #[inline(always)]
    pub fn push(&self, column: &mut Builder) -> Option<()> {
        match column.ty {
            Type::BigInt => column.word(self.integer()?),
            Type::Int => column.word(i32::try_from(self.integer()?).ok()?.into()),
            Type::SmallInt => column.word(i16::try_from(self.integer()?).ok()?.into()),
            Type::TinyInt => column.word(i8::try_from(self.integer()?).ok()?.into()),
            Type::Decimal(precision, scale) => column.decimal(self.decimal(precision, scale)?),
            Type::Double => column.float(self.double()?),
            _ => return None,
        }
        Some(())
    }
}

/// Reads the values of columns that are not nested.
#[derive(Clone)]
pub struct Scalars {
    /// The text of the last date, and its day.
    last_date: (u128, i64),
}

impl Default for Scalars {
    fn default() -> Self {
        Scalars { last_date: (u128::MAX, 0) }
    }
}

impl Scalars {
    /// The day of the `2024-02-29` at `at`.
    #[inline(always)]
    fn date(&mut self, bytes: &[u8], at: usize) -> Option<i64> {
        let text = window(bytes, at) & ((1 << (8 * DATE_BYTES)) - 1);
        if text != self.last_date.0 {
            let values = text ^ u128::from_le_bytes(*b"0000-00-00\0\0\0\0\0\0");
            let digit = |at: usize| i64::from((values >> (8 * at)) as u8);
            if not_digits(values as u64) | not_digits((values >> 64) as u64) != 0 || digit(4) | digit(7) != 0
            {
                return None;
            }
            let pair = |at: usize| digit(at) * 10 + digit(at + 1);
            self.last_date = (text, days_of(pair(0) * 100 + pair(2), pair(5), pair(8))?);
        }
        Some(self.last_date.1)
    }

    /// `2024-02-29 23:59:59` and up to nine more digits, which must end at `end`.
    #[inline(always)]
    fn timestamp(&mut self, bytes: &[u8], at: usize, end: usize, precision: u8) -> Option<i64> {
        let (days, rest) = (self.date(bytes, at)?, window(bytes, at + DATE_BYTES));
        let values = (rest >> 8) as u64 ^ u64::from_le_bytes(*b"00:00:00");
        if !matches!(rest as u8, b' ' | b'T') || not_digits(values) | values & 0x0000_ff00_00ff_0000 != 0 {
            return None;
        }
        let pairs = values * 10 + (values >> 8);
        let [hour, minute, second] = [0, 24, 48].map(|shift| i64::from((pairs >> shift) as u8));
        let fraction = at + DATE_BYTES + 10;
        let nanos = match end.checked_sub(fraction) {
            Some(count @ 1..=9) if bytes[fraction - 1] == b'.' => match digits(bytes, fraction, 0) {
                (value, last) if last == end => value * POWERS[9 - count],
                _ => return None,
            },
            None if end + 1 == fraction => 0,
            _ => return None,
        };
        (hour < 24 && minute < 60 && second < 60).then_some(())?;
        join_timestamp(days * 86_400 + hour * 3600 + minute * 60 + second, nanos as u32, precision)
    }

    /// Appends `text[at..end]` as [`Builder::parse`] would, or else nothing.
    #[inline(always)]
    pub fn push(&mut self, text: &str, at: usize, end: usize, column: &mut Builder) -> Option<()> {
        let bytes = text.as_bytes();
        match column.ty {
            Type::String => column.text(text.get(at..end)?),
            Type::Timestamp(precision) => column.word(self.timestamp(bytes, at, end, precision)?),
            Type::TimestampLtz(precision) if bytes.get(at..end)?.ends_with(b"Z") => {
                column.word(self.timestamp(bytes, at, end - 1, precision)?)
            }
            Type::Date if end == at + DATE_BYTES => column.word(self.date(bytes, at)?),
            _ => Number::of(bytes, at..end)?.push(column)?,
        }
        Some(())
    }

    /// Like [`Self::push`] for the range of each row, up to the first that has none or is unusual. Returns how many it appended.
    #[inline(always)]
    pub fn push_all(
        &mut self,
        text: &str,
        rows: Range<usize>,
        column: &mut Builder,
        range: impl Fn(usize) -> Option<Range<usize>>,
    ) -> usize {
        let bytes = text.as_bytes();
        match column.ty {
            Type::String => column.texts_while(text, rows, range),
            Type::TinyInt | Type::SmallInt | Type::Int | Type::BigInt => {
                let (low, high) = integer_range(&column.ty);
                column.words_while(rows, |row| {
                    let range = range(row)?;
                    let value = short_digits(bytes, range.clone()).map(|value| value as i64);
                    value
                        .or_else(|| Number::of(bytes, range)?.integer())
                        .filter(|value| (low..=high).contains(value))
                })
            }
            Type::Decimal(precision, scale) => {
                column.decimals_while(rows, |row| Number::of(bytes, range(row)?)?.decimal(precision, scale))
            }
            Type::Double => column
                .words_while(rows, |row| Some(Number::of(bytes, range(row)?)?.double()?.to_bits() as i64)),
            Type::Timestamp(precision) => column.words_while(rows, |row| {
                let Range { start, end } = range(row)?;
                self.timestamp(bytes, start, end, precision)
            }),
            _ => rows
                .map_while(|row| range(row).and_then(|range| self.push(text, range.start, range.end, column)))
                .count(),
        }
    }
}
