//! Writes values in the server's text form, which its types parse with all their checks.

use flott_connector_base::columns::Cells;
use flott_schema::encoding::write_hex;
use flott_types::{Type, ZoneId, text};

use super::Kind;

/// Whether values of the type have a text form.
pub fn is_writable(ty: &Type) -> bool {
    match ty {
        Type::Array(item) => is_writable(item),
        other => !other.is_nested(),
    }
}

/// Appends a value that is not null, for a column of this kind. `zone` converts between instants and local times.
#[inline]
pub fn write_value(kind: &Kind, values: &mut Cells, row: usize, zone: ZoneId, out: &mut String) {
    let start = out.len();
    match (&values.ty, kind) {
        (Type::String, _) => out.push_str(values.text(row)),
        (Type::Boolean, Kind::Int(_) | Kind::Numeric | Kind::Float4 | Kind::Float8 | Kind::Other) => {
            text::write_integer(values.word(row), out)
        }
        (Type::Bytes, _) => {
            out.push_str(if *kind == Kind::Uuid { "" } else { "\\x" });
            write_hex(values.bytes(row), out);
        }
        (Type::Float | Type::Double, Kind::Int(_)) if values.float(row).fract() == 0.0 => {
            text::write_decimal(values.float(row) as i128, 0, out)
        }
        (Type::Decimal(_, scale @ 1..), Kind::Int(_)) => {
            let zeros = usize::from(*scale);
            values.write(row, ' ', out);
            if out[start..].bytes().rev().take(zeros).all(|digit| digit == b'0') {
                out.truncate(out.len() - zeros - 1);
            }
        }
        (Type::Timestamp(precision), Kind::TimestampTz) => {
            text::write_timestamp(text::to_instant(values.word(row), *precision, zone), *precision, ' ', out)
        }
        (Type::TimestampLtz(precision), Kind::Timestamp | Kind::Date) => {
            text::write_timestamp(text::to_local(values.word(row), *precision, zone), *precision, ' ', out)
        }
        (Type::Date, Kind::TimestampTz) => {
            text::write_timestamp(text::to_instant(values.word(row) * text::DAY_MS, 3, zone), 0, ' ', out)
        }
        (Type::IntervalDayTime | Type::IntervalYearMonth, Kind::Other) => {
            values.write(row, ' ', out);
            out.push_str(if values.ty == Type::IntervalDayTime { " milliseconds" } else { " months" });
        }
        (Type::Array(_), _) => write_array(kind, values, row, zone, out),
        _ => values.write(row, ' ', out),
    }
}

fn write_array(kind: &Kind, values: &mut Cells, row: usize, zone: ZoneId, out: &mut String) {
    let (range, items) = (values.items(row), &mut values.children[0]);
    let item = if let Kind::Array(item) = kind { item } else { kind };
    out.push('{');
    for at in range.clone() {
        if at > range.start {
            out.push(',');
        }
        match matches!(items.ty, Type::Array(_)) && !items.is_null(at) {
            true => write_array(kind, items, at, zone, out),
            false => write_item(item, items, at, zone, out),
        }
    }
    out.push('}');
}

/// Appends an item of an array, which may be null.
#[inline]
pub fn write_item(kind: &Kind, values: &mut Cells, row: usize, zone: ZoneId, out: &mut String) {
    if values.is_null(row) {
        return out.push_str("NULL");
    }
    out.push('"');
    let start = out.len();
    write_value(kind, values, row, zone, out);
    escape(out, start, |byte| matches!(byte, b'"' | b'\\').then_some(byte));
    out.push('"');
}

/// Appends a field of `COPY`, which may be null.
#[inline]
pub fn write_field(kind: &Kind, values: &mut Cells, row: usize, zone: ZoneId, out: &mut String) {
    if values.is_null(row) {
        return out.push_str("\\N");
    }
    let start = out.len();
    write_value(kind, values, row, zone, out);
    escape(out, start, |byte| match byte {
        b'\\' => Some(byte),
        b'\n' => Some(b'n'),
        b'\r' => Some(b'r'),
        b'\t' => Some(b't'),
        _ => None,
    });
}

/// From `start` on, replaces each byte that has a `letter` with a backslash and that letter.
#[inline]
fn escape(out: &mut String, start: usize, letter: impl Fn(u8) -> Option<u8>) {
    let Some(first) = out.as_bytes()[start..].iter().position(|byte| letter(*byte).is_some()) else { return };
    for c in out.split_off(start + first).chars() {
        match u8::try_from(c).ok().and_then(&letter) {
            Some(letter) => out.extend(['\\', letter.into()]),
            None => out.push(c),
        }
    }
}
