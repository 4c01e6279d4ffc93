//! What a column keeps of a key that is declared with another type.

use flott_types::{Type, ZoneId, text};

use crate::columns::Cells;

const SECOND_NANOS: i128 = 1_000_000_000;

#[derive(Clone, Copy, Debug)]
pub enum Rounding {
    /// A time is converted by the zone, if it has one. It then becomes a multiple of so many nanoseconds: the nearest, or
    /// else the one before.
    Time {
        zone: Option<ZoneId>,
        step: i128,
        is_nearest: bool,
    },
    /// A number keeps so many digits after the point.
    Digits(u8),
    Float,
    Double,
    Case,
    /// Neither case nor hyphens count.
    Uuid,
    /// The column drops or adds these bytes at the end.
    Padding(u8),
}

impl Rounding {
    /// `None` if a column of `kept` values keeps `declared` ones apart. `zone` converts between instants and local times.
    pub fn between(declared: &Type, kept: &Type, zone: Option<ZoneId>, is_nearest: bool) -> Option<Self> {
        use Type::*;
        let zone = zone.filter(|_| matches!(declared, TimestampLtz(_)) != matches!(kept, TimestampLtz(_)));
        let shifts = zone.is_some_and(|zone| !matches!(zone, ZoneId::Fixed(_)));
        let time =
            |digits: &u8| Rounding::Time { zone, step: 10i128.pow(9 - u32::from(*digits)), is_nearest };
        Some(match (declared, kept) {
            (Timestamp(given) | TimestampLtz(given), Timestamp(kept) | TimestampLtz(kept))
                if kept < given || shifts =>
            {
                time(kept)
            }
            (Time(given), Time(kept)) if kept < given => time(kept),
            (String, Timestamp(kept) | TimestampLtz(kept)) => time(kept),
            (Timestamp(_) | TimestampLtz(_) | String, Date) => {
                Rounding::Time { zone, step: 86_400 * SECOND_NANOS, is_nearest: false }
            }
            (Decimal(_, given), Decimal(_, kept)) if kept < given => Rounding::Digits(*kept),
            (Float | Double | String, Decimal(_, kept)) => Rounding::Digits(*kept),
            (String, kept) if kept.is_integer() => Rounding::Digits(0),
            (Int | BigInt | Decimal(..) | Double | String, Float) => Rounding::Float,
            (BigInt | Decimal(16.., _) | String, Double) => Rounding::Double,
            _ => return None,
        })
    }

    /// Whether two values can become one although neither loses digits.
    pub(super) fn converts(self, declared: &Type) -> bool {
        match self {
            _ if *declared == Type::String => true,
            Rounding::Time { zone, .. } => zone.is_some_and(|zone| !matches!(zone, ZoneId::Fixed(_))),
            Rounding::Digits(_) | Rounding::Double => false,
            _ => true,
        }
    }

    /// Appends bytes that are equal for the values that become one. Returns whether a number or time has lost digits.
    pub fn write(self, cells: &Cells, row: usize, out: &mut Vec<u8>) -> bool {
        let mut add = |bytes: &[u8]| out.extend(bytes.len().to_le_bytes().iter().chain(bytes));
        let loses_digits = match self {
            Rounding::Time { zone, step, is_nearest } => match nanos(cells, row, zone) {
                Some(nanos) => {
                    add(&(nanos + if is_nearest { step / 2 } else { 0 }).div_euclid(step).to_le_bytes());
                    nanos % step != 0
                }
                None => return Rounding::Padding(b' ').write(cells, row, out),
            },
            Rounding::Digits(kept) => {
                let given = digits(cells, row);
                match text::parse_decimal(&given, 38, kept) {
                    Some(unscaled) => add(&unscaled.to_le_bytes()),
                    None => add(given.as_bytes()),
                }
                given.split_once('.').is_some_and(|(_, fraction)| fraction.len() > kept.into())
            }
            Rounding::Float | Rounding::Double => {
                let given = digits(cells, row);
                let kept = match self {
                    Rounding::Float => given.parse::<f32>().map(|number| (number + 0.0).to_string()),
                    _ => given.parse::<f64>().map(|number| (number + 0.0).to_string()),
                };
                add(kept.as_ref().unwrap_or(&given).as_bytes());
                let is_widened =
                    cells.ty == Type::Double && f64::from(cells.float(row) as f32) == cells.float(row);
                kept.is_ok_and(|kept| kept != given) && !is_widened
            }
            Rounding::Case => {
                add(cells.text(row).trim_end_matches(' ').to_lowercase().as_bytes());
                false
            }
            Rounding::Uuid => {
                out.extend(cells.bytes(row).iter().filter(|byte| **byte != b'-').map(u8::to_ascii_lowercase));
                out.push(b'-');
                false
            }
            Rounding::Padding(padding) => {
                let bytes = cells.bytes(row);
                add(&bytes[..bytes.iter().rposition(|byte| *byte != padding).map_or(0, |last| last + 1)]);
                false
            }
        };
        loses_digits && cells.ty != Type::String
    }
}

/// The shortest digits of a number, without an exponent.
fn digits(cells: &Cells, row: usize) -> String {
    match cells.ty {
        Type::String => cells.text(row).trim().into(),
        Type::Float => (cells.float(row) as f32 + 0.0).to_string(),
        Type::Double => (cells.float(row) + 0.0).to_string(),
        Type::Decimal(_, scale) => {
            let mut all = String::new();
            text::write_decimal(cells.decimal(row), scale, &mut all);
            if scale == 0 { all } else { all.trim_end_matches('0').trim_end_matches('.').into() }
        }
        _ => cells.word(row).to_string(),
    }
}

fn nanos(cells: &Cells, row: usize, zone: Option<ZoneId>) -> Option<i128> {
    let (word, digits) = match (&cells.ty, zone) {
        (Type::Timestamp(digits), Some(zone)) => (text::to_instant(cells.word(row), *digits, zone), *digits),
        (Type::TimestampLtz(digits), Some(zone)) => (text::to_local(cells.word(row), *digits, zone), *digits),
        (Type::Timestamp(digits) | Type::TimestampLtz(digits), None) => (cells.word(row), *digits),
        (Type::String, _) => (text::parse_timestamp(cells.text(row).trim(), 6)?, 6),
        _ => (cells.word(row), 3),
    };
    let (seconds, nanos) = text::split_timestamp(word, digits);
    Some(i128::from(seconds) * SECOND_NANOS + i128::from(nanos))
}

#[cfg(test)]
mod tests {
    use Type::*;

    use super::*;
    use crate::columns::Builder;

    /// Whether the two values become one, and whether each loses digits.
    fn stored(declared: &Type, kept: &Type, values: [&str; 2]) -> (bool, [bool; 2]) {
        let mut builder = Builder::new(declared);
        values.iter().for_each(|value| builder.parse(value).unwrap());
        let cells = Cells::new(declared, &builder.finish().unwrap()).unwrap();
        let rounding = Rounding::between(declared, kept, "Europe/Berlin".parse().ok(), true).unwrap();
        let mut bytes = [Vec::new(), Vec::new()];
        let losses = [0, 1].map(|row| rounding.write(&cells, row, &mut bytes[row]));
        (bytes[0] == bytes[1], losses)
    }

    #[test]
    fn values_become_one_as_in_their_column() {
        let (same, other, none, first) = (true, false, [false; 2], [true, false]);
        for (declared, kept, values, wanted) in [
            (Double, Decimal(9, 2), ["1.005", "1.01"], (same, first)),
            (Double, Decimal(9, 2), ["1.005", "1"], (other, first)),
            (Decimal(9, 3), Decimal(9, 1), ["-10.25", "-10.3"], (same, first)),
            (Decimal(9, 3), Float, ["0.1", "100"], (other, none)),
            (Double, Float, ["0.10000000149011612", "0.1"], (same, none)),
            (BigInt, Double, ["9007199254740993", "9007199254740992"], (same, first)),
            (String, Int, ["007", "7"], (same, none)),
            (Time(3), Time(0), ["10:00:00.6", "10:00:01"], (same, first)),
            (Timestamp(3), Date, ["1969-12-31 10:00:00", "1969-12-31 00:00:00"], (same, first)),
            (TimestampLtz(3), Date, ["2024-01-01 22:00:00Z", "2023-12-31 23:00:00Z"], (same, first)),
            (TimestampLtz(3), Timestamp(3), ["2024-10-27 00:00:00Z", "2024-10-27 01:00:00Z"], (same, none)),
            (Timestamp(3), TimestampLtz(6), ["2024-03-31 02:00:00", "2024-03-31 03:00:00"], (same, none)),
            (Timestamp(3), Timestamp(0), ["2024-03-31 02:00:00", "2024-03-31 03:00:00"], (other, none)),
        ] {
            assert_eq!(stored(&declared, &kept, values), wanted, "{declared} as {kept}: {values:?}");
        }
    }
}
