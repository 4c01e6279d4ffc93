//! Dates, times and decimals as text, and back.

use arrow_array::temporal_conversions as temporal;
use arrow_buffer::i256;
use arrow_schema::TimeUnit;

use flott_schema::calendar;

/// The largest power of ten that an `f64` holds exactly.
const EXACT_POWER_MAX: u32 = 22;

/// Milliseconds since the epoch, rounded down.
#[inline]
pub fn millis(value: i64, unit: TimeUnit) -> Option<i64> {
    match unit {
        TimeUnit::Second => value.checked_mul(1000),
        TimeUnit::Millisecond => Some(value),
        TimeUnit::Microsecond => Some(value.div_euclid(1000)),
        TimeUnit::Nanosecond => Some(value.div_euclid(1_000_000)),
    }
}

/// `2024-01-31T12:00:00.5`, with a `Z` where it is known to be UTC.
pub fn timestamp_text(value: i64, unit: TimeUnit, is_utc: bool) -> Option<String> {
    let time = match unit {
        TimeUnit::Second => temporal::timestamp_s_to_datetime(value),
        TimeUnit::Millisecond => temporal::timestamp_ms_to_datetime(value),
        TimeUnit::Microsecond => temporal::timestamp_us_to_datetime(value),
        TimeUnit::Nanosecond => temporal::timestamp_ns_to_datetime(value),
    };
    time.map(|time| format!("{time:?}{}", if is_utc { "Z" } else { "" }))
}

/// `2024-01-31`.
pub fn date_text(days: i32) -> Option<String> {
    temporal::date32_to_datetime(days).map(|time| format!("{:?}", time.date()))
}

/// `12:00:00.5`, from nanoseconds since midnight.
pub fn time_text(nanos: i64) -> Option<String> {
    temporal::time64ns_to_time(nanos).map(|time| format!("{time:?}"))
}

/// A decimal with all its digits: `12.30`.
pub fn decimal_text(digits: &str, scale: i8) -> String {
    let (sign, digits) = digits.strip_prefix('-').map_or(("", digits), |digits| ("-", digits));
    match usize::try_from(scale) {
        Ok(0) => format!("{sign}{digits}"),
        Ok(scale) => {
            let digits = format!("{digits:0>width$}", width = scale + 1);
            let (whole, rest) = digits.split_at(digits.len() - scale);
            format!("{sign}{whole}.{rest}")
        }
        Err(_) => format!("{sign}{digits}{}", "0".repeat(usize::from(scale.unsigned_abs()))),
    }
}

/// The float that is nearest to a decimal.
pub fn decimal_float(value: i128, scale: i8) -> f64 {
    let is_exact = value.unsigned_abs() < 1 << f64::MANTISSA_DIGITS;
    match u32::try_from(scale) {
        Ok(scale) if is_exact && scale <= EXACT_POWER_MAX => value as f64 / 10f64.powi(scale as i32),
        _ => float_of(&decimal_text(&value.to_string(), scale)),
    }
}

/// The float nearest to a 256-bit decimal.
pub fn large_decimal_float(value: i256, scale: i8) -> f64 {
    float_of(&decimal_text(&value.to_string(), scale))
}

fn float_of(text: &str) -> f64 {
    // Digits and a point always parse as a float.
    text.parse().unwrap_or(f64::NAN)
}

/// A decimal as an integer, if its fraction is zero.
pub fn decimal_integer(value: i128, scale: i8) -> Option<i128> {
    let power = 10i128.checked_pow(u32::from(scale.unsigned_abs()))?;
    if scale < 0 { value.checked_mul(power) } else { (value % power == 0).then(|| value / power) }
}

/// Parses a date such as `2024-01-31` into epoch days.
pub fn days_of(text: &str) -> Option<i64> {
    let mut parts = text.splitn(3, '-');
    let mut part = |digits: usize| {
        let part =
            parts.next().filter(|part| part.len() == digits && part.bytes().all(|c| c.is_ascii_digit()));
        part.and_then(|part| part.parse::<i64>().ok())
    };
    calendar::days_of(part(4)?, part(2)?, part(2)?)
}

/// Parses a date, or a timestamp such as `2024-01-31T12:00:00.5Z`, into epoch milliseconds. Assumes UTC
/// without the `Z` too.
pub fn millis_of(text: &str) -> Option<i64> {
    let text = text.strip_suffix('Z').unwrap_or(text);
    let (date, time) = text.split_once(['T', ' ']).unwrap_or((text, "00:00"));
    let (time, fraction) = time.split_once('.').unwrap_or((time, ""));
    let mut seconds = 0;
    let parts: Vec<&str> = time.split(':').collect();
    for (part, below) in parts.iter().zip([24, 60, 60]) {
        let value = part.parse::<i64>().ok().filter(|value| part.len() == 2 && (0..below).contains(value))?;
        seconds = seconds * 60 + value;
    }
    let seconds = match parts.len() {
        2 => seconds * 60,
        3 => seconds,
        _ => return None,
    };
    let is_fraction = fraction.len() <= 9 && fraction.bytes().all(|c| c.is_ascii_digit());
    let millis = format!("{fraction:0<3}")[..3].parse::<i64>().ok().filter(|_| is_fraction)?;
    Some(days_of(date)? * 86_400_000 + seconds * 1000 + millis)
}
