//! From declared values to RowBinary. The server checks no range, so this does.

use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;

use arrow_buffer::i256;
use flott_connector_base::columns::Cells;
use flott_connectors::bad_record::excerpt;
use flott_schema::encoding::write_varint;
use flott_types::{Type, ZoneId, text};
use serde::de::IgnoredAny;
use uuid::Uuid;

use super::{Input, Kind, number};

pub const DAY_SECONDS: i64 = 86_400;
/// From 1900 to 2299, as for `Date32` and `DateTime64`.
const DAYS: RangeInclusive<i64> = -25_567..=120_529;

#[derive(Default)]
pub struct Encoder {
    /// A null that has no place becomes zero.
    pub has_zeroes: bool,
    text: String,
}

impl Encoder {
    /// Appends a value, or a part of it and returns what does not fit.
    #[inline]
    pub fn put(
        &mut self,
        kind: &Kind,
        cells: &mut Cells,
        row: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        if cells.is_null(row) {
            if !self.has_zeroes && !kind.takes_null() {
                return Err("NULL".into());
            }
            put_zero(kind, out);
            return Ok(());
        }
        match (kind, &mut cells.children[..]) {
            (Kind::Nullable(item), _) => {
                out.push(0);
                self.put(item, cells, row, out)
            }
            (Kind::Array(item), [_]) => {
                write_varint(cells.items(row).len() as u64, out);
                cells.items(row).try_for_each(|at| self.put(item, &mut cells.children[0], at, out))
            }
            (Kind::Map(key, value), [_, _]) => {
                write_varint(cells.items(row).len() as u64, out);
                cells.items(row).try_for_each(|at| {
                    self.put(key, &mut cells.children[0], at, out)?;
                    self.put(value, &mut cells.children[1], at, out)
                })
            }
            (Kind::Tuple(kinds), fields) => {
                kinds.iter().zip(fields).try_for_each(|((_, kind), field)| self.put(kind, field, row, out))
            }
            _ => {
                self.scalar(kind, cells, row, out).ok_or_else(|| excerpt(self.spelled(cells, row).as_bytes()))
            }
        }
    }

    #[inline]
    fn scalar(&mut self, kind: &Kind, cells: &mut Cells, row: usize, out: &mut Vec<u8>) -> Option<()> {
        match kind {
            Kind::Number(number) => {
                number.put(self.number(cells, row, number.scale, number.precision.is_some())?, out)?
            }
            Kind::Bool if matches!(cells.ty, Type::Boolean) => out.push((cells.word(row) != 0).into()),
            Kind::Bool => out.push(match self.spelled(cells, row) {
                "0" | "false" | "FALSE" => 0,
                "1" | "true" | "TRUE" => 1,
                _ => return None,
            }),
            Kind::Float64 => out.extend(self.float(cells, row)?.to_le_bytes()),
            Kind::Float32 => {
                let wide = self.float(cells, row)?;
                out.extend(
                    Some(wide as f32).filter(|narrow| narrow.is_finite() == wide.is_finite())?.to_le_bytes(),
                )
            }
            Kind::String if matches!(cells.ty, Type::String | Type::Bytes) => {
                put_string(cells.bytes(row), out)
            }
            Kind::String => put_string(self.spelled(cells, row).as_bytes(), out),
            Kind::Json => {
                let is_object = |text: &&str| {
                    text.trim_start().starts_with('{') && serde_json::from_str::<IgnoredAny>(text).is_ok()
                };
                put_string(Some(cells.text(row)).filter(is_object)?.as_bytes(), out)
            }
            Kind::FixedString(size) => {
                let padding = size.checked_sub(cells.bytes(row).len())?;
                out.extend_from_slice(cells.bytes(row));
                out.resize(out.len() + padding, 0)
            }
            Kind::Uuid => {
                let (high, low) = Uuid::try_parse(cells.text(row)).ok()?.as_u64_pair();
                out.extend(high.to_le_bytes().into_iter().chain(low.to_le_bytes()))
            }
            Kind::Ipv4 => out.extend(cells.text(row).parse::<Ipv4Addr>().ok()?.to_bits().to_le_bytes()),
            Kind::Ipv6 => out.extend(match cells.text(row).parse().ok()? {
                IpAddr::V4(address) => address.to_ipv6_mapped().octets(),
                IpAddr::V6(address) => address.octets(),
            }),
            Kind::Date => out.extend(u16::try_from(day(cells, row)?).ok()?.to_le_bytes()),
            Kind::Date32 => {
                out.extend((day(cells, row).filter(|day| DAYS.contains(day))? as i32).to_le_bytes())
            }
            Kind::DateTime(zone) => {
                out.extend(u32::try_from(instant(cells, row, *zone)?.0).ok()?.to_le_bytes())
            }
            Kind::DateTime64(digits, zone) => {
                let is_in_range = |(seconds, _): &(i64, u32)| DAYS.contains(&seconds.div_euclid(DAY_SECONDS));
                let (seconds, nanos) = instant(cells, row, *zone).filter(is_in_range)?;
                let fraction = nanos / 10u32.pow(9 - u32::from(*digits));
                out.extend(
                    seconds
                        .checked_mul(10i64.pow((*digits).into()))?
                        .checked_add(fraction.into())?
                        .to_le_bytes(),
                )
            }
            Kind::Enum(number, by_name, by_number) => {
                let member = match cells.ty {
                    Type::String => {
                        &by_name[by_name.binary_search_by_key(&cells.text(row), |member| &member.0).ok()?]
                    }
                    _ => {
                        &by_number[by_number
                            .binary_search_by_key(&cells.word(row), |member| member.1.into())
                            .ok()?]
                    }
                };
                number.put(member.1.into(), out)?
            }
            Kind::Nullable(_) | Kind::Array(_) | Kind::Map(..) | Kind::Tuple(_) => return None,
        }
        Some(())
    }

    fn spelled(&mut self, cells: &mut Cells, row: usize) -> &str {
        self.text.clear();
        cells.write(row, ' ', &mut self.text);
        &self.text
    }

    #[inline]
    fn number(&mut self, cells: &Cells, row: usize, scale: u8, is_decimal: bool) -> Option<i256> {
        match cells.ty {
            Type::Decimal(_, from) => number::rescaled(i256::from_i128(cells.decimal(row)), from, scale),
            Type::String => number::parse(cells.text(row).trim(), scale),
            // Few floats have a short decimal form, so these are rounded.
            Type::Float | Type::Double => {
                let float = Some(cells.float(row)).filter(|float| is_decimal || float.fract() == 0.0)?;
                self.text.clear();
                match cells.ty {
                    _ if !is_decimal => write!(self.text, "{float:.0}"),
                    Type::Float => write!(self.text, "{}", float as f32),
                    _ => write!(self.text, "{float}"),
                }
                .ok()?;
                rounded(&self.text, scale)
            }
            _ => number::rescaled(cells.word(row).into(), 0, scale),
        }
    }

    fn float(&mut self, cells: &mut Cells, row: usize) -> Option<f64> {
        match cells.ty {
            Type::Float | Type::Double => Some(cells.float(row)),
            Type::String | Type::Decimal(..) => text::parse_double(self.spelled(cells, row).trim()),
            _ => Some(cells.word(row) as f64),
        }
    }
}

/// Rounds half away from zero, as `CAST` does.
fn rounded(text: &str, scale: u8) -> Option<i256> {
    let end = text.find('.').map_or(text.len(), |point| text.len().min(point + 1 + usize::from(scale)));
    let step = i256::from(i64::from(text.as_bytes().get(end) >= Some(&b'5')));
    number::parse(&text[..end], scale)?.checked_add(if text.starts_with('-') { -step } else { step })
}

/// The seconds and nanoseconds of a date or time without a zone.
#[inline]
fn wall_clock(cells: &Cells, row: usize) -> Option<(i64, u32)> {
    Some(match cells.ty {
        Type::Date => (cells.word(row) * DAY_SECONDS, 0),
        Type::Timestamp(digits) => text::split_timestamp(cells.word(row), digits),
        _ => {
            let with = |digits| {
                Some(text::split_timestamp(text::parse_timestamp(cells.text(row).trim(), digits)?, digits))
            };
            with(9).or_else(|| with(6))?
        }
    })
}

fn day(cells: &Cells, row: usize) -> Option<i64> {
    let (seconds, nanos) = wall_clock(cells, row)?;
    (seconds % DAY_SECONDS == 0 && nanos == 0).then_some(seconds / DAY_SECONDS)
}

#[inline]
pub fn instant(cells: &Cells, row: usize, zone: ZoneId) -> Option<(i64, u32)> {
    match cells.ty {
        Type::TimestampLtz(digits) => Some(text::split_timestamp(cells.word(row), digits)),
        _ if cells.ty.is_integer() => Some((cells.word(row), 0)),
        _ => {
            let (seconds, nanos) = wall_clock(cells, row)?;
            if let ZoneId::Fixed(offset) = zone {
                return Some((seconds - i64::from(offset), nanos));
            }
            Some((text::to_instant(seconds.checked_mul(1000)?, 3, zone) / 1000, nanos))
        }
    }
}

/// The offsets at which a column's zone shows a local time: none if the clocks skip it, two if they repeat it.
/// `None` if the value is no local time, or the zone never changes.
#[inline]
pub fn offsets(kind: &Kind, cells: &Cells, row: usize) -> Option<impl Iterator<Item = i64> + use<>> {
    let (&Kind::DateTime(zone) | &Kind::DateTime64(_, zone)) = kind.plain() else { return None };
    let is_local = matches!(cells.ty, Type::Timestamp(_) | Type::Date | Type::String);
    if !is_local || matches!(zone, ZoneId::Fixed(_)) || cells.is_null(row) {
        return None;
    }
    let local = wall_clock(cells, row)?.0;
    let (before, after) = (zone.offset(local - DAY_SECONDS), zone.offset(local + DAY_SECONDS));
    let near = [before].into_iter().chain((after != before).then_some(after));
    Some(near.filter(move |offset| zone.offset(local - offset) == *offset))
}

#[inline]
pub fn put_string(bytes: &[u8], out: &mut Vec<u8>) {
    write_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

/// Appends the default of a type.
pub fn put_zero(kind: &Kind, out: &mut Vec<u8>) {
    match kind {
        Kind::Nullable(_) => out.push(1),
        Kind::Json => put_string(b"{}", out),
        Kind::FixedString(size) => out.resize(out.len() + size, 0),
        Kind::Enum(number, _, by_number) => _ = number.put(by_number[0].1.into(), out),
        Kind::Tuple(fields) => fields.iter().for_each(|(_, kind)| put_zero(kind, out)),
        _ => out.extend_from_slice(Input(&[0; 32]).value(kind).unwrap_or_default()),
    }
}
