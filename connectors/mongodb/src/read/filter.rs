//! Conditions as filters. A filter keeps every document whose row meets the condition, and may keep more.
//!
//! Several stored values can give one value of a column: a decimal is rounded, a time is cut, and a string may have been
//! an ObjectId. Text has no pushed order, since collations and other types differ from its bytes.

use arrow_array::ArrayRef;
use flott_connector_base::columns::Cells;
use flott_types::pushdown::{Comparison, Condition};
use flott_types::{Column, Type, ZoneId, text};
use mongodb::bson::oid::ObjectId;
use mongodb::bson::{Bson, DateTime, Document, doc};

use crate::values::{object_id, to_decimal128, unwrapped};

/// Longer lists of a query stay here, so that the command is far below 16 MB.
const VALUES_MAX: usize = 10_000;
const DAY_SECONDS: i64 = 86_400;

/// Whether the server takes a name for one field, and not for a path or an operator.
pub fn is_addressable(name: &str) -> bool {
    !(name.is_empty() || name.starts_with('$') || name.contains('.'))
}

/// Whether the server can find values of this type.
pub fn is_searchable(ty: &Type) -> bool {
    !(ty.is_nested() || matches!(ty, Type::Null | Type::Float | Type::Bytes | Type::Time(_)))
}

/// The stored values that are read as one value.
enum Stored {
    One(Bson),
    Either(Bson, Bson),
    /// Including both ends.
    Between(Bson, Bson),
}

fn stored(cells: &Cells, row: usize, zone: ZoneId) -> Option<Stored> {
    let instants = |first: i64, seconds: i64, is_local: bool| {
        let near = [-2 * DAY_SECONDS, 2 * DAY_SECONDS];
        let offsets = near.map(|away| if is_local { text::zone_offset(first + away, zone) } else { 0 });
        let date = |second: i64| Bson::DateTime(DateTime::from_millis(second.saturating_mul(1000)));
        Stored::Between(
            date(first - offsets[0].max(offsets[1])),
            date(first + seconds - offsets[0].min(offsets[1])),
        )
    };
    Some(match cells.ty {
        _ if !is_searchable(&cells.ty) => return None,
        Type::Boolean => Stored::One((cells.word(row) != 0).into()),
        Type::String => {
            let text = cells.text(row);
            match object_id(text).map(|id| ObjectId::from_bytes(id).into()).or_else(|| unwrapped(text)) {
                None => Stored::One(text.into()),
                // In a list these are patterns, operators or errors.
                Some(Bson::RegularExpression(_) | Bson::Undefined) => return None,
                Some(Bson::Document(fields)) if fields.keys().any(|name| name.starts_with('$')) => {
                    return None;
                }
                Some(other) => Stored::Either(text.into(), other),
            }
        }
        Type::Double => {
            let value = Some(cells.float(row)).filter(|value| value.is_finite())?;
            Stored::Between(value.next_down().into(), value.next_up().into())
        }
        Type::Decimal(_, scale) => {
            let near = |step| to_decimal128(cells.decimal(row) + step, scale);
            Stored::Between(near(-1)?.into(), near(1)?.into())
        }
        Type::Date => instants(cells.word(row) * DAY_SECONDS, DAY_SECONDS, true),
        Type::Timestamp(digits) => instants(text::split_timestamp(cells.word(row), digits).0, 1, true),
        Type::TimestampLtz(digits) => instants(text::split_timestamp(cells.word(row), digits).0, 1, false),
        _ => Stored::One(cells.word(row).into()),
    })
}

/// The doubles that may be read as a decimal although they are outside its bounds. The server compares their binary value,
/// and a column has their shortest digits.
fn doubles_beside(cells: &Cells, row: usize) -> Vec<Bson> {
    let Type::Decimal(_, scale) = cells.ty else { return Vec::new() };
    // Up to 15 digits, a double is closer to them than a bound is.
    let value = Some(cells.decimal(row)).filter(|value| value.abs() >= 10i128.pow(f64::DIGITS));
    let nearest = |digits: i128| format!("{digits}e-{scale}").parse().ok().map(Bson::Double);
    value.into_iter().flat_map(|value| [value - 1, value + 1]).filter_map(nearest).collect()
}

/// `filters` is not empty.
pub fn joined(operator: &str, mut filters: Vec<Document>) -> Document {
    if filters.len() == 1 {
        filters.remove(0)
    } else {
        doc! { operator: filters }
    }
}

/// Adds the values that the column reads, and that the server does not order among the others.
fn or_unordered(column: &Column, mut filters: Vec<Document>) -> Document {
    let name = &column.name;
    match column.ty {
        Type::Double => filters.push(doc! { name: f64::NAN }),
        Type::Date | Type::Timestamp(_) | Type::TimestampLtz(_) => {
            filters.push(doc! { name: { "$type": "timestamp" } })
        }
        _ => {}
    }
    joined("$or", filters)
}

/// The documents whose field has the value of one of the rows; `None` for all.
pub fn any_of(
    column: &Column,
    cells: &Cells,
    rows: std::ops::Range<usize>,
    zone: ZoneId,
) -> Option<Document> {
    let (name, mut values, mut filters) = (&column.name, Vec::new(), Vec::new());
    for row in rows {
        values.extend(doubles_beside(cells, row));
        match stored(cells, row, zone)? {
            Stored::One(value) => values.push(value),
            Stored::Either(one, other) => values.extend([one, other]),
            Stored::Between(low, high) => filters.push(doc! { name: { "$gte": low, "$lte": high } }),
        }
    }
    if filters.is_empty() || !values.is_empty() {
        filters.push(doc! { name: { "$in": values } });
    }
    Some(or_unordered(column, filters))
}

/// `None` for all documents.
pub fn all(conditions: &[Condition], columns: &[Column], zone: ZoneId) -> Option<Document> {
    let filters = Vec::from_iter(conditions.iter().filter_map(|condition| filter(condition, columns, zone)));
    (!filters.is_empty()).then(|| joined("$and", filters))
}

fn filter(condition: &Condition, columns: &[Column], zone: ZoneId) -> Option<Document> {
    let field = |at: &usize| columns.get(*at).filter(|column| is_addressable(&column.name));
    let cells = |column: &Column, values: &ArrayRef| Cells::new(&column.ty, values).ok();
    match condition {
        Condition::And(conditions) => all(conditions, columns, zone),
        Condition::Or(conditions) if !conditions.is_empty() => Some(joined(
            "$or",
            conditions.iter().map(|one| filter(one, columns, zone)).collect::<Option<_>>()?,
        )),
        Condition::IsNull { column } => {
            let name = &field(column)?.name;
            Some(doc! { "$or": [{ name: null }, { name: { "$type": "undefined" } }] })
        }
        Condition::IsNotNull { column } => {
            // An array with a null item equals null.
            let name = &field(column)?.name;
            Some(doc! { "$or": [{ name: { "$ne": null } }, { name: { "$type": "array" } }] })
        }
        Condition::In { column, values }
        | Condition::Compare { column, comparison: Comparison::Equal, value: values } => {
            let column = field(column).filter(|_| values.len() <= VALUES_MAX)?;
            any_of(column, &cells(column, values)?, 0..values.len(), zone)
        }
        Condition::Compare { column, comparison, value } => {
            let column = field(column).filter(|column| column.ty != Type::String)?;
            let cells = cells(column, value)?;
            let (operator, bound) = match (comparison, stored(&cells, 0, zone)?) {
                (Comparison::NotEqual, Stored::One(value)) => ("$nin", vec![value, Bson::Null].into()),
                (Comparison::Less, Stored::One(value)) => ("$lt", value),
                (Comparison::Greater, Stored::One(value)) => ("$gt", value),
                (
                    Comparison::Less | Comparison::LessOrEqual,
                    Stored::One(high) | Stored::Between(_, high),
                ) => ("$lte", high),
                (
                    Comparison::Greater | Comparison::GreaterOrEqual,
                    Stored::One(low) | Stored::Between(low, _),
                ) => ("$gte", low),
                _ => return None,
            };
            let doubles = doubles_beside(&cells, 0).into_iter().map(|double| doc! { &column.name: double });
            Some(or_unordered(
                column,
                [doc! { &column.name: { operator: bound } }].into_iter().chain(doubles).collect(),
            ))
        }
        _ => None,
    }
}

/// The columns that must equal given values.
pub fn pinned(conditions: &[Condition]) -> impl Iterator<Item = usize> {
    conditions.iter().filter_map(|condition| match condition {
        Condition::In { column, .. } | Condition::Compare { column, comparison: Comparison::Equal, .. } => {
            Some(*column)
        }
        _ => None,
    })
}
