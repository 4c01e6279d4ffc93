//! Writes values in the server's binary form, which costs it a third less than text in a `COPY`.
//!
//! It serves only values that need no conversion. The server checks their lengths and digits as it does in text.

use flott_connector_base::columns::Cells;
use flott_types::{Type, text};

use super::Kind;
use super::binary::{EPOCH_SECONDS, NEGATIVE};
use super::fit::{DAY_SECONDS, SECONDS};

/// The signature, no flags, and no extension.
pub const COPY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
pub const COPY_TRAILER: [u8; 2] = [0xff; 2];

#[derive(Clone, Copy)]
pub enum Packing {
    /// Of so many bytes.
    Integer(usize),
    Single,
    Double,
    /// With this scale.
    Numeric(u8),
    Bytes,
    Jsonb,
    Uuid,
    Date,
    Time,
    /// With so many digits.
    Timestamp(u8),
    /// A pipeline holds these three as the source's text, since they may be NaN or infinite.
    NumericText,
    DateText,
    /// With what follows the time.
    TimestampText(&'static str),
}

impl Packing {
    /// `None` if one of the `rows` needs the text form.
    pub fn of(kind: &Kind, values: &Cells, rows: &[u32]) -> Option<Self> {
        let all = |fits: &dyn Fn(usize) -> bool| {
            rows.iter().all(|row| values.is_null(*row as usize) || fits(*row as usize))
        };
        Some(match (&values.ty, kind) {
            (Type::Boolean, Kind::Bool) => Packing::Integer(1),
            (ty, Kind::Int(bytes)) if ty.is_integer() => {
                let unused = 64 - 8 * u32::from(*bytes);
                let fits =
                    unused == 0 || all(&|row| values.word(row) << unused >> unused == values.word(row));
                fits.then_some(Packing::Integer((*bytes).into()))?
            }
            (Type::Float, Kind::Float4) => Packing::Single,
            (Type::Double, Kind::Float8) => Packing::Double,
            (Type::Decimal(_, scale), Kind::Numeric) => Packing::Numeric(*scale),
            (Type::String, Kind::Text | Kind::Char | Kind::Enum | Kind::Json)
            | (Type::Bytes, Kind::Bytea) => Packing::Bytes,
            (Type::String, Kind::Jsonb) => Packing::Jsonb,
            (Type::String, Kind::Uuid) if all(&|row| uuid(values.text(row)).is_some()) => Packing::Uuid,
            (Type::String, Kind::Numeric) if all(&|row| number(values.text(row)).is_some()) => {
                Packing::NumericText
            }
            (Type::String, Kind::Date) if all(&|row| day(values.text(row)).is_some()) => Packing::DateText,
            (Type::String, Kind::Timestamp | Kind::TimestampTz) => {
                let zone = if *kind == Kind::TimestampTz { "+00" } else { "" };
                all(&|row| micros(values.text(row), zone).is_some())
                    .then_some(Packing::TimestampText(zone))?
            }
            (Type::Date, Kind::Date) if all(&|row| SECONDS.contains(&(values.word(row) * DAY_SECONDS))) => {
                Packing::Date
            }
            (Type::Time(_), Kind::Time) => Packing::Time,
            (Type::Timestamp(digits @ ..=6), Kind::Timestamp)
            | (Type::TimestampLtz(digits @ ..=6), Kind::TimestampTz)
                if all(&|row| SECONDS.contains(&text::split_timestamp(values.word(row), *digits).0)) =>
            {
                Packing::Timestamp(*digits)
            }
            _ => return None,
        })
    }

    /// Appends a field of `COPY`, which may be null.
    #[inline]
    pub fn write(self, values: &Cells, row: usize, out: &mut Vec<u8>) {
        // The length of a null.
        out.extend([0xff; 4]);
        if values.is_null(row) {
            return;
        }
        let start = out.len();
        match self {
            Packing::Integer(bytes) => out.extend_from_slice(&values.word(row).to_be_bytes()[8 - bytes..]),
            Packing::Single => out.extend((values.float(row) as f32).to_be_bytes()),
            Packing::Double => out.extend(values.float(row).to_be_bytes()),
            Packing::Numeric(scale) => write_numeric(values.decimal(row), scale, out),
            Packing::Bytes => out.extend_from_slice(values.bytes(row)),
            Packing::Jsonb => {
                // The version of the form.
                out.push(1);
                out.extend_from_slice(values.bytes(row));
            }
            Packing::Uuid => out.extend(uuid(values.text(row)).unwrap_or_default().to_be_bytes()),
            Packing::Date => {
                out.extend(((values.word(row) - EPOCH_SECONDS / DAY_SECONDS) as i32).to_be_bytes())
            }
            Packing::NumericText => {
                let (unscaled, scale) = number(values.text(row)).unwrap_or_default();
                write_numeric(unscaled, scale, out)
            }
            Packing::DateText => out.extend(day(values.text(row)).unwrap_or_default().to_be_bytes()),
            Packing::TimestampText(zone) => {
                out.extend(micros(values.text(row), zone).unwrap_or_default().to_be_bytes())
            }
            Packing::Time => out.extend((values.word(row) * 1000).to_be_bytes()),
            Packing::Timestamp(digits) => {
                let (seconds, nanos) = text::split_timestamp(values.word(row), digits);
                out.extend(((seconds - EPOCH_SECONDS) * 1_000_000 + i64::from(nanos / 1000)).to_be_bytes())
            }
        }
        let length = (out.len() - start) as u32;
        out[start - 4..start].copy_from_slice(&length.to_be_bytes());
    }
}

/// The unscaled value and the scale of plain digits.
#[inline]
fn number(text: &str) -> Option<(i128, u8)> {
    let scale = text.bytes().rev().position(|byte| byte == b'.').unwrap_or(0);
    let is_plain = text.len() <= 38 && !text.bytes().any(|byte| byte.is_ascii_alphabetic());
    Some((is_plain.then(|| text::parse_decimal(text, 38, scale as u8))??, scale as u8))
}

/// Since the server's epoch.
#[inline]
fn day(text: &str) -> Option<i32> {
    let day = text::parse_date(text).filter(|day| SECONDS.contains(&(i64::from(*day) * DAY_SECONDS)))?;
    Some(day - (EPOCH_SECONDS / DAY_SECONDS) as i32)
}

/// Since the server's epoch. The server would round a longer fraction.
#[inline]
fn micros(text: &str, zone: &str) -> Option<i64> {
    let local =
        text.strip_suffix(zone).filter(|local| !local.bytes().rev().skip(7).any(|byte| byte == b'.'))?;
    let micros =
        text::parse_timestamp(local, 6).filter(|micros| SECONDS.contains(&micros.div_euclid(1_000_000)))?;
    Some(micros - EPOCH_SECONDS * 1_000_000)
}

/// Of 32 hexadecimal digits, with the usual hyphens or none.
pub fn uuid(text: &str) -> Option<u128> {
    let is_hyphen = |at: usize| text.len() == 36 && [8, 13, 18, 23].contains(&at);
    let add = |value: u128, (at, byte): (usize, u8)| match is_hyphen(at) {
        true => (byte == b'-').then_some(value),
        false => Some(value << 4 | u128::from(char::from(byte).to_digit(16)?)),
    };
    [32, 36].contains(&text.len()).then(|| text.bytes().enumerate().try_fold(0, add))?
}

/// The number of digits to the base 10,000, the weight of the first, the sign, the scale, and those digits.
#[inline]
fn write_numeric(unscaled: i128, scale: u8, out: &mut Vec<u8>) {
    let (mut digits, mut count, mut rest) = ([0u16; 12], 0, unscaled.unsigned_abs());
    // The last digit is filled up with zeroes.
    let mut base = [10_000, 10, 100, 1000][usize::from(scale % 4)];
    while rest > 0 {
        let (more, digit) = match u64::try_from(rest) {
            Ok(rest) => ((rest / base).into(), rest % base),
            Err(_) => (rest / u128::from(base), (rest % u128::from(base)) as u64),
        };
        digits[count] = (digit * (10_000 / base)) as u16;
        (rest, count, base) = (more, count + 1, 10_000);
    }
    let weight = count as i16 - 1 - i16::from(scale.div_ceil(4));
    let header = [count as u16, weight as u16, if unscaled < 0 { NEGATIVE } else { 0 }, scale.into()];
    header.iter().chain(digits[..count].iter().rev()).for_each(|word| out.extend(word.to_be_bytes()));
}
