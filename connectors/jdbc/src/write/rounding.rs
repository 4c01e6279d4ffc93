//! What a column keeps of a key that is declared with more digits.

use flott_connector_base::columns::Cells;
use flott_types::{Type, text};

use crate::Field;

const DAY_NANOS: i128 = 86_400_000_000_000;

#[derive(Clone, Copy)]
pub enum Rounding {
    /// A time becomes a multiple of so many nanoseconds: the nearest, or else the one before.
    Time {
        step: i128,
        is_nearest: bool,
    },
    /// The unscaled value becomes the nearest multiple of this.
    Decimal(i128),
    /// A float keeps so many digits after the point.
    Digits(u8),
    Single,
    TrailingSpaces,
}

impl Rounding {
    /// `None` if the column keeps keys apart.
    pub fn of(Field { column, ty }: &Field, rounds_times: bool) -> Option<Self> {
        use Type::*;
        Some(match (ty, &column.natural) {
            (Timestamp(given) | TimestampLtz(given), Timestamp(kept) | TimestampLtz(kept))
            | (Time(given), Time(kept))
                if kept < given =>
            {
                Rounding::Time { step: 10i128.pow(9 - u32::from(*kept)), is_nearest: rounds_times }
            }
            (Timestamp(_), Date) => Rounding::Time { step: DAY_NANOS, is_nearest: false },
            (Decimal(_, given), Decimal(_, kept)) if kept < given && column.is_comparable => {
                Rounding::Decimal(10i128.pow((given - kept).into()))
            }
            (Float | Double, Decimal(_, kept)) if column.is_comparable => Rounding::Digits(*kept),
            (Double, Float) => Rounding::Single,
            (String, _) if ["char(", "character("].iter().any(|name| column.type_name.starts_with(name)) => {
                Rounding::TrailingSpaces
            }
            _ => return None,
        })
    }

    /// Appends bytes that are equal for the values that become one.
    pub fn write(self, cells: &Cells, row: usize, out: &mut Vec<u8>) {
        match self {
            Rounding::Time { step, is_nearest } => {
                let nanos = match cells.ty {
                    Type::Timestamp(digits) | Type::TimestampLtz(digits) => {
                        let (seconds, nanos) = text::split_timestamp(cells.word(row), digits);
                        i128::from(seconds) * 1_000_000_000 + i128::from(nanos)
                    }
                    _ => i128::from(cells.word(row)) * 1_000_000,
                };
                out.extend((nanos + if is_nearest { step / 2 } else { 0 }).div_euclid(step).to_le_bytes())
            }
            Rounding::Decimal(step) => {
                let value = cells.decimal(row);
                out.extend(((value + value.signum() * (step / 2)) / step).to_le_bytes())
            }
            Rounding::Digits(kept) => {
                out.extend(((cells.float(row) * 10f64.powi(kept.into())).round() + 0.0).to_le_bytes())
            }
            Rounding::Single => out.extend((cells.float(row) as f32 + 0.0).to_le_bytes()),
            Rounding::TrailingSpaces => {
                out.extend(cells.text(row).trim_end_matches(' ').as_bytes());
                // No text has this byte.
                out.push(0xff);
            }
        }
    }
}
