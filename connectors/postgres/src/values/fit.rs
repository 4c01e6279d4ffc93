//! Puts a value into its declared type. `None` if it does not fit.

use std::fmt::Write;
use std::ops::Range;

use flott_connector_base::columns::Builder;
use flott_types::{Type, ZoneId, text};

pub const DAY_SECONDS: i64 = 86_400;
/// The years 1 to 9999.
pub const SECONDS: Range<i64> = -62_135_596_800..253_402_300_800;

#[inline]
pub fn boolean(value: bool, into: &mut Builder) -> Option<()> {
    match into.ty {
        Type::String => into.text(if value { "true" } else { "false" }),
        _ => integer(value.into(), into)?,
    }
    Some(())
}

#[inline]
pub fn integer(value: i64, into: &mut Builder) -> Option<()> {
    match into.ty {
        Type::BigInt => into.word(value),
        Type::Boolean => into.word((0..=1).contains(&value).then_some(value)?),
        _ => into.integer(value)?,
    }
    Some(())
}

/// `is_single` if it is a `real`, whose shortest digits are fewer.
#[inline]
pub fn float(value: f64, is_single: bool, into: &mut Builder, scratch: &mut String) -> Option<()> {
    match into.ty {
        Type::Float if value.is_finite() && (value as f32).is_infinite() => return None,
        Type::Float | Type::Double => into.float(value),
        _ => {
            scratch.clear();
            if is_single { write!(scratch, "{}", value as f32) } else { write!(scratch, "{value}") }.ok()?;
            number(scratch, into)?;
        }
    }
    Some(())
}

/// Digits without an exponent, `NaN` or an infinity. A decimal is rounded to its scale, but an integer loses nothing.
pub fn number(digits: &str, into: &mut Builder) -> Option<()> {
    match into.ty {
        Type::String | Type::Decimal(..) => into.parse(digits),
        Type::Float | Type::Double => {
            let value = digits.parse::<f64>().ok().filter(|value| value.is_finite() || digits.len() < 10)?;
            float(value, false, into, &mut String::new())
        }
        _ => {
            let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
            integer(whole.parse().ok().filter(|_| fraction.bytes().all(|digit| digit == b'0'))?, into)
        }
    }
}

#[inline]
pub fn text(value: &str, into: &mut Builder) -> Option<()> {
    match (&into.ty, value) {
        (Type::String, _) => into.text(value),
        (Type::Bytes, _) => into.bytes(value.as_bytes()),
        (Type::Boolean, "t" | "1") => into.word(1),
        (Type::Boolean, "f" | "0") => into.word(0),
        _ => into.parse(value)?,
    }
    Some(())
}

pub fn time(micros: i64, into: &mut Builder) -> Option<()> {
    (0..DAY_SECONDS * 1_000_000).contains(&micros).then(|| into.time(micros / 1000))
}

/// A date or timestamp, in seconds since 1970.
#[inline]
pub fn moment(seconds: i64, nanos: u32, is_instant: bool, zone: ZoneId, into: &mut Builder) -> Option<()> {
    let seconds = match (matches!(into.ty, Type::TimestampLtz(_)), is_instant) {
        _ if !SECONDS.contains(&seconds) => return None,
        (true, false) => text::to_instant(seconds * 1000, 3, zone).div_euclid(1000),
        (false, true) => seconds + zone.offset(seconds),
        _ => seconds,
    };
    match into.ty {
        Type::Date => into.word(seconds.div_euclid(DAY_SECONDS)),
        _ => into.timestamp(seconds, nanos)?,
    }
    Some(())
}

/// A value that `moment` refuses, for the message.
pub fn moment_text(seconds: i64) -> String {
    if !SECONDS.contains(&seconds) {
        return "infinity, or a year outside 1 to 9999".into();
    }
    let mut written = String::new();
    text::write_timestamp(seconds * 1000, 0, ' ', &mut written);
    written
}
