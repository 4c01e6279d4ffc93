//! A query's conditions in SQL. The server may keep more rows than Flott would, but never fewer.

use arrow_array::ArrayRef;
use flott_connector_base::columns::Cells;
use flott_types::pushdown::{Comparison, Condition};
use flott_types::{Column, Type, ZoneId};

use super::source::Source;
use crate::types::{DAY_SECONDS, Encoder, Kind, instant, literal, offsets};

/// Half of the server's `max_query_size`.
pub const SQL_BYTES_MAX: usize = 128 << 10;

/// A declared value as a constant of its column. `None` if the column cannot hold it.
fn constant(kind: &Kind, cells: &mut Cells, row: usize) -> Option<String> {
    let mut bytes = Vec::new();
    Encoder::default().put(kind.plain(), cells, row, &mut bytes).ok()?;
    literal(kind.plain(), &bytes)
}

/// All constants that are read as a declared value. A local time can have two, or none.
pub fn constants(kind: &Kind, cells: &mut Cells, row: usize) -> Vec<String> {
    let Some(offsets) = offsets(kind, cells, row) else { return Vec::from_iter(constant(kind, cells, row)) };
    let at = |offset: i64| {
        let zone = ZoneId::Fixed(offset.try_into().ok()?);
        match kind.plain() {
            Kind::DateTime64(digits, _) => constant(&Kind::DateTime64(*digits, zone), cells, row),
            _ => constant(&Kind::DateTime(zone), cells, row),
        }
    };
    offsets.filter_map(at).collect()
}

pub fn conditions(source: &Source, columns: &[Column], all: &[Condition]) -> Vec<String> {
    let mut room = SQL_BYTES_MAX;
    let fits = |sql: &String| room.checked_sub(sql.len()).map(|left| room = left).is_some();
    all.iter().filter_map(|condition| Filter { source, columns }.sql(condition)).filter(fits).collect()
}

struct Filter<'a> {
    source: &'a Source,
    columns: &'a [Column],
}

impl Filter<'_> {
    /// `None` keeps every row.
    fn sql(&self, condition: &Condition) -> Option<String> {
        Some(match condition {
            Condition::Compare { column, comparison, value } => self.compare(*column, *comparison, value)?,
            Condition::In { column, values } => {
                let (name, kind, ty) = self.column(*column)?;
                let mut cells = Cells::new(ty, values)
                    .ok()
                    .filter(|_| order(&kind, ty).is_some() && !values.is_empty())?;
                let constants = (0..values.len()).map(|row| constant(&kind, &mut cells, row));
                format!("{name} IN ({})", constants.collect::<Option<Vec<_>>>()?.join(", "))
            }
            Condition::IsNull { column } => format!("isNull({})", self.column(*column)?.0),
            Condition::IsNotNull { column } => format!("isNotNull({})", self.column(*column)?.0),
            Condition::And(all) => joined(all.iter().filter_map(|one| self.sql(one)).collect(), " AND ")?,
            Condition::Or(all) => {
                joined(all.iter().map(|one| self.sql(one)).collect::<Option<_>>()?, " OR ")?
            }
            _ => return None,
        })
    }

    fn column(&self, at: usize) -> Option<(String, Kind, &Type)> {
        let column = self.columns.get(at)?;
        let (field, kind) = self.source.table.bind(column, "").ok()?;
        Some((self.source.operand(field), kind, &column.ty))
    }

    fn compare(&self, column: usize, comparison: Comparison, value: &ArrayRef) -> Option<String> {
        use Comparison::*;
        let (name, kind, ty) = self.column(column)?;
        let mut cells = Cells::new(ty, value).ok()?;
        if let (
            Kind::DateTime(zone) | Kind::DateTime64(_, zone),
            Type::Timestamp(_) | Type::TimestampLtz(_),
        ) = (kind.plain(), ty)
        {
            // Either side may drop fractions, and near a change of the clocks a local time names no single instant.
            let seconds = instant(&cells, 0, *zone)?.0;
            let is_steady = zone.offset(seconds - DAY_SECONDS) == zone.offset(seconds + DAY_SECONDS);
            let margin = if is_steady { 0 } else { DAY_SECONDS };
            let bound = |sign, at: i64| {
                Some(format!("{name} {sign} toDateTime(toUInt32({}))", u32::try_from(at).ok()?))
            };
            // An index takes `< t` for `<= t - 1`, which would skip the fractions of the last second.
            let (from, until) = (bound(">=", seconds - margin), bound("<=", seconds + 1 + margin));
            return match comparison {
                Greater | GreaterOrEqual => from,
                Less | LessOrEqual => until,
                Equal => joined(from.into_iter().chain(until).collect(), " AND "),
                NotEqual => None,
            };
        }
        let sign = match (comparison, order(&kind, ty)?) {
            (Equal, _) => "=",
            (_, Order::OnlyEquality) => return None,
            (NotEqual, _) => "!=",
            (Less, _) => "<",
            (LessOrEqual, _) => "<=",
            (Greater, _) => ">",
            (GreaterOrEqual, _) => ">=",
        };
        Some(format!("{name} {sign} {}", constant(&kind, &mut cells, 0)?))
    }
}

/// What the server compares as Flott does.
enum Order {
    Same,
    OnlyEquality,
}

fn order(kind: &Kind, ty: &Type) -> Option<Order> {
    match (kind.plain(), ty) {
        (Kind::Number(_), _) if ty.is_integer() => Some(Order::Same),
        (Kind::Number(_), Type::Decimal(..) | Type::Boolean)
        | (Kind::Bool, Type::Boolean)
        | (Kind::String, Type::String | Type::Bytes)
        | (Kind::Date | Kind::Date32, Type::Date) => Some(Order::Same),
        (Kind::Enum(..) | Kind::Uuid | Kind::Ipv4 | Kind::Ipv6 | Kind::FixedString(_), Type::String) => {
            Some(Order::OnlyEquality)
        }
        _ => None,
    }
}

fn joined(parts: Vec<String>, word: &str) -> Option<String> {
    (!parts.is_empty()).then(|| format!("({})", parts.join(word)))
}
