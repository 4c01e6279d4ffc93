//! The binary form of values.

use flott_connector_base::columns::Builder;
use flott_schema::encoding::write_hex;
use flott_types::{Type, text};

use super::Kind;
use super::fit::{self, DAY_SECONDS};
use super::kind::Context;
use crate::client::Bytes;

/// From 1970 to the server's epoch, 2000.
pub(super) const EPOCH_SECONDS: i64 = 946_684_800;

/// The [values](Bytes::value) of a message of `COPY .. (FORMAT binary)`. `None` for its trailer.
#[inline]
pub fn copy_row(message: &[u8]) -> Option<Bytes<'_>> {
    let mut row = Bytes(message);
    // The header comes with the first row. No row begins like it, since none has 20,551 columns.
    if let Some(rest) = message.strip_prefix(b"PGCOPY\n\xff\r\n\0") {
        row = Bytes(rest);
        row.i32().and_then(|_flags| row.value())?;
    }
    (row.i16()? >= 0).then_some(row)
}

#[inline]
pub(super) fn scalar(
    kind: &Kind,
    value: &[u8],
    into: &mut Builder,
    context: &mut Context,
) -> Result<(), String> {
    decode(kind, value, into, context).ok_or_else(|| into.misfit(&shown(kind, value)))
}

#[inline]
fn decode(kind: &Kind, value: &[u8], into: &mut Builder, context: &mut Context) -> Option<()> {
    let scratch = &mut context.scratch;
    match kind {
        Kind::Int(_) => fit::integer(integer(value)?, into),
        Kind::Char => fit::text(std::str::from_utf8(value).ok()?.trim_end_matches(' '), into),
        Kind::Text | Kind::Enum | Kind::Json => fit::text(std::str::from_utf8(value).ok()?, into),
        Kind::Jsonb => fit::text(std::str::from_utf8(value.strip_prefix(&[1])?).ok()?, into),
        Kind::Bool => fit::boolean(*value.first()? != 0, into),
        Kind::Oid => fit::integer((integer(value)? as u32).into(), into),
        Kind::Float4 | Kind::Float8 => fit::float(float(value)?, value.len() == 4, into, scratch),
        Kind::Numeric => {
            let number = Numeric::new(value)?;
            if let Type::Decimal(precision, scale) = into.ty
                && let Some(unscaled) = number.unscaled(scale)
            {
                return (unscaled.unsigned_abs() < 10u128.pow(precision.into()))
                    .then(|| into.decimal(unscaled));
            }
            number.write(scratch);
            fit::number(scratch, into)
        }
        Kind::Uuid if into.ty == Type::String => {
            let mut rest = Bytes(value);
            scratch.clear();
            for bytes in [4, 2, 2, 2, 6] {
                write_hex(rest.take(bytes)?, scratch);
                scratch.push('-');
            }
            fit::text(scratch.trim_end_matches('-'), into)
        }
        Kind::Bytea | Kind::Uuid => (into.ty == Type::Bytes).then(|| into.bytes(value)),
        Kind::Time => fit::time(integer(value)?, into),
        Kind::Date | Kind::Timestamp | Kind::TimestampTz => {
            let (seconds, nanos) = moment(kind, value)?;
            fit::moment(seconds, nanos, matches!(kind, Kind::TimestampTz), context.zone, into)
        }
        Kind::Money | Kind::Array(_) | Kind::Other => None,
    }
}

#[inline]
fn integer(value: &[u8]) -> Option<i64> {
    Some(match value.len() {
        2 => Bytes(value).i16()?.into(),
        4 => Bytes(value).i32()?.into(),
        _ => i64::from_be_bytes(value.try_into().ok()?),
    })
}

#[inline]
fn float(value: &[u8]) -> Option<f64> {
    let bits = integer(value)?;
    Some(if value.len() == 4 { f32::from_bits(bits as u32).into() } else { f64::from_bits(bits as u64) })
}

#[inline]
fn moment(kind: &Kind, value: &[u8]) -> Option<(i64, u32)> {
    let count = integer(value)?;
    Some(match kind {
        Kind::Date => (count.checked_mul(DAY_SECONDS)?.checked_add(EPOCH_SECONDS)?, 0),
        _ => (count.div_euclid(1_000_000) + EPOCH_SECONDS, count.rem_euclid(1_000_000) as u32 * 1000),
    })
}

#[cold]
fn shown(kind: &Kind, value: &[u8]) -> String {
    let known = match kind {
        Kind::Int(_) | Kind::Oid => integer(value).map(|value| value.to_string()),
        Kind::Float4 | Kind::Float8 => float(value).map(|value| value.to_string()),
        Kind::Time => Some("24:00:00".into()),
        Kind::Date | Kind::Timestamp | Kind::TimestampTz => {
            moment(kind, value).map(|at| fit::moment_text(at.0))
        }
        Kind::Numeric => Numeric::new(value).map(|number| {
            let mut digits = String::new();
            number.write(&mut digits);
            digits
        }),
        Kind::Jsonb => value.get(1..).map(|json| String::from_utf8_lossy(json).into()),
        _ => None,
    };
    known.unwrap_or_else(|| String::from_utf8_lossy(value).into())
}

/// Groups of four decimal digits. The first counts 10,000 to the power of `weight`.
struct Numeric<'a> {
    groups: &'a [[u8; 2]],
    weight: i32,
    sign: u16,
    scale: usize,
}

pub(super) const NEGATIVE: u16 = 0x4000;

impl<'a> Numeric<'a> {
    #[inline]
    fn new(value: &'a [u8]) -> Option<Self> {
        let mut rest = Bytes(value);
        let (count, weight, sign, scale) = (rest.i16()?, rest.i16()?, rest.i16()?, rest.i16()?);
        let groups = rest.take(2 * usize::from(count as u16))?.as_chunks().0;
        Some(Numeric { groups, weight: weight.into(), sign: sign as u16, scale: scale.try_into().ok()? })
    }

    /// Quick for up to 16 digits that need no rounding. Others go through their text.
    #[inline]
    fn unscaled(&self, scale: u8) -> Option<i128> {
        if self.groups.len() > 4 || self.sign & !NEGATIVE != 0 || self.scale > scale.into() {
            return None;
        }
        let digits =
            self.groups.iter().fold(0, |sum, group| sum * 10_000 + u64::from(u16::from_be_bytes(*group)));
        let shift = 4 * (self.weight + 1 - self.groups.len() as i32) + i32::from(scale);
        let power = 10u64.checked_pow(shift.unsigned_abs())?;
        let size = if shift < 0 { (digits / power).into() } else { i128::from(digits) * i128::from(power) };
        Some(if self.sign == NEGATIVE { -size } else { size })
    }

    /// Replaces `out` with the server's text form.
    fn write(&self, out: &mut String) {
        out.clear();
        match self.sign {
            0 => {}
            NEGATIVE => out.push('-'),
            0xd000 => return out.push_str("Infinity"),
            0xf000 => return out.push_str("-Infinity"),
            _ => return out.push_str("NaN"),
        }
        let group =
            |at: i32| self.groups.get(at as usize).map_or(0, |group| u16::from_be_bytes(*group).into());
        text::write_padded(if self.weight < 0 { 0 } else { group(0) }, 1, out);
        (1..=self.weight).for_each(|at| text::write_padded(group(at), 4, out));
        if self.scale > 0 {
            out.push('.');
            let end = out.len() + self.scale;
            (self.weight + 1..)
                .take(self.scale.div_ceil(4))
                .for_each(|at| text::write_padded(group(at), 4, out));
            out.truncate(end);
        }
    }
}
