//! The SQL types for the schemas of Parquet, ORC and Avro files.

use arrow_schema::{DataType, Fields, TimeUnit};
use flott_avro::Schema;
use flott_avro::graph::{Graph, Id, Logical, Shape, Unit};
use flott_schema::{Error, Result};
use flott_types::{Column, Type};

use super::{DEPTH_MAX, check_width};

/// Named Avro types can be used many times over, so a short schema may have a huge expansion.
const AVRO_NODES_MAX: usize = 100_000;

fn column(name: &str, ty: Option<Type>, found: impl std::fmt::Display) -> Result<Column> {
    ty.map(|ty| Column::new(name, ty)).ok_or_else(|| {
        Error::bad_input(format!("SQL has no type for the column `{name}` ({found})"))
            .with_remedy("declare the others with CREATE TABLE")
    })
}

fn of_arrow(ty: &DataType) -> Option<Type> {
    use DataType::*;
    Some(match ty {
        Boolean => Type::Boolean,
        Int8 => Type::TinyInt,
        Int16 | UInt8 => Type::SmallInt,
        Int32 | UInt16 => Type::Int,
        Int64 | UInt32 => Type::BigInt,
        UInt64 => Type::Decimal(20, 0),
        Float16 | Float32 => Type::Float,
        Float64 => Type::Double,
        Decimal32(precision, scale) | Decimal64(precision, scale) | Decimal128(precision, scale) => {
            Type::Decimal(*precision, (*scale).try_into().ok()?)
        }
        Null | Utf8 | LargeUtf8 | Utf8View => Type::String,
        Binary | LargeBinary | BinaryView | FixedSizeBinary(_) => Type::Bytes,
        Date32 | Date64 => Type::Date,
        Time32(_) | Time64(_) => Type::Time(3),
        Timestamp(unit, zone) => {
            let digits = match unit {
                TimeUnit::Second => 0,
                TimeUnit::Millisecond => 3,
                TimeUnit::Microsecond => 6,
                TimeUnit::Nanosecond => 9,
            };
            if zone.is_some() { Type::TimestampLtz(digits) } else { Type::Timestamp(digits) }
        }
        Dictionary(_, values) => of_arrow(values)?,
        List(item) | LargeList(item) | FixedSizeList(item, _) => {
            Type::Array(of_arrow(item.data_type())?.into())
        }
        Map(entry, _) => {
            let Type::Row(parts) = of_arrow(entry.data_type())? else { return None };
            Type::Map(parts.first()?.ty.clone().into(), parts.get(1)?.ty.clone().into())
        }
        Struct(fields) => Type::Row(arrow(fields).ok()?),
        _ => return None,
    })
}

/// The columns of a Parquet or ORC file.
pub fn arrow(fields: &Fields) -> Result<Vec<Column>> {
    check_width(fields.len())?;
    fields.iter().map(|field| column(field.name(), of_arrow(field.data_type()), field.data_type())).collect()
}

fn of_avro(graph: &Graph, id: Id, depth: usize, nodes_left: &mut usize) -> Option<Type> {
    *nodes_left = nodes_left.checked_sub(1).filter(|_| depth <= DEPTH_MAX)?;
    let (node, mut inner) = (graph.node(id), |id: Id| of_avro(graph, id, depth + 1, nodes_left));
    let digits = |unit: Unit| 9 - unit.nanos().ilog10() as u8;
    Some(match (node.logical, &node.shape) {
        (Some(Logical::Decimal { precision: precision @ ..=38, scale }), _) => {
            Type::Decimal(precision as u8, scale.try_into().ok()?)
        }
        (Some(Logical::Decimal { .. } | Logical::BigDecimal | Logical::Uuid), _) => Type::String,
        (Some(Logical::Date), _) => Type::Date,
        (Some(Logical::Time(_)), _) => Type::Time(3),
        (Some(Logical::Timestamp(unit)), _) => Type::TimestampLtz(digits(unit)),
        (Some(Logical::LocalTimestamp(unit)), _) => Type::Timestamp(digits(unit)),
        (Some(Logical::Duration), _) | (_, Shape::Undefined(_)) => return None,
        (_, Shape::Boolean) => Type::Boolean,
        (_, Shape::Int) => Type::Int,
        (_, Shape::Long) => Type::BigInt,
        (_, Shape::Float) => Type::Float,
        (_, Shape::Double) => Type::Double,
        (_, Shape::Bytes | Shape::Fixed(_)) => Type::Bytes,
        (_, Shape::Null | Shape::Text | Shape::Enum(_)) => Type::String,
        (_, Shape::Array(item)) => Type::Array(inner(*item)?.into()),
        (_, Shape::Map(value)) => Type::Map(Type::String.into(), inner(*value)?.into()),
        (_, Shape::Record(record)) => Type::Row(
            record
                .fields
                .iter()
                .map(|field| Some(Column::new(&field.name, inner(field.node)?)))
                .collect::<Option<_>>()?,
        ),
        (_, Shape::Union(branches)) => {
            let mut others = branches.iter().filter(|id| !matches!(graph.node(**id).shape, Shape::Null));
            inner(*others.next().filter(|_| others.next().is_none())?)?
        }
    })
}

/// The columns of an Avro file.
pub fn avro(schema: &Schema) -> Result<Vec<Column>> {
    let (graph, mut nodes_left) = (schema.graph(), AVRO_NODES_MAX);
    let mut of_field =
        |name: &str, id| column(name, of_avro(graph, id, 0, &mut nodes_left), graph.node(id).shape.word());
    let Shape::Record(record) = &graph.node(graph.root).shape else {
        return Ok(vec![of_field("value", graph.root)?]);
    };
    check_width(record.fields.len())?;
    record.fields.iter().map(|field| of_field(&field.name, field.node)).collect()
}
