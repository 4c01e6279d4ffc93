//! Between serde's records and columns. `serde_arrow` moves values of like types, and SQL's `CAST` does the rest.

use arrow_array::{Array, ArrayRef, make_array};
use arrow_schema::{DataType, Field, FieldRef};
use flott_dataflow::batch::Record;
use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_dataflow::types::{Shape, VariantShape};
use flott_expr::{Expr, Program, is_assignable};
use flott_schema::{Error, Result};
use flott_types::{Column, Type, ZoneId};
use serde::{Deserialize, Serialize};

/// A row of a changelog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeRow<T> {
    #[serde(with = "Kind")]
    pub kind: RowKind,
    pub row: T,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "RowKind")]
enum Kind {
    Insert,
    UpdateBefore,
    UpdateAfter,
    Delete,
}

/// The parts of a record that are columns.
#[derive(Clone)]
pub(super) struct Fields {
    pub all: Vec<(String, Shape)>,
    /// Whether they match columns by name, and not by position.
    pub are_named: bool,
    /// Whether the record is its one column.
    is_bare: bool,
}

fn unwrapped(shape: &Shape) -> &Shape {
    match shape {
        Shape::Option(inner) | Shape::NewtypeStruct { inner, .. } => unwrapped(inner),
        _ => shape,
    }
}

fn takes_null(shape: &Shape) -> bool {
    match shape {
        Shape::NewtypeStruct { inner, .. } => takes_null(inner),
        _ => matches!(shape, Shape::Option(_)),
    }
}

fn parts(shape: &Shape) -> Option<Vec<(String, Shape)>> {
    match shape {
        Shape::Struct { fields, .. } => Some(fields.clone()),
        Shape::Tuple(all) | Shape::TupleStruct { elements: all, .. } => {
            Some(all.iter().enumerate().map(|(at, one)| (format!("f{at}"), one.clone())).collect())
        }
        _ => None,
    }
    .filter(|all| !all.is_empty())
}

impl Fields {
    pub fn of<T: Record>() -> Self {
        let shape = Shape::of::<T>();
        match parts(unwrapped(&shape)).filter(|_| !takes_null(&shape)) {
            Some(all) => {
                Fields { all, are_named: matches!(unwrapped(&shape), Shape::Struct { .. }), is_bare: false }
            }
            None => Fields { all: vec![("f0".into(), shape)], are_named: false, is_bare: true },
        }
    }
}

/// The SQL type that holds all values of a shape.
pub(super) fn natural(shape: &Shape) -> Option<Type> {
    Some(match unwrapped(shape) {
        Shape::Bool => Type::Boolean,
        Shape::I8 => Type::TinyInt,
        Shape::I16 | Shape::U8 => Type::SmallInt,
        Shape::I32 | Shape::U16 => Type::Int,
        Shape::I64 | Shape::U32 | Shape::U64 => Type::BigInt,
        Shape::F32 => Type::Float,
        Shape::F64 => Type::Double,
        Shape::Str => Type::String,
        Shape::Enum { variants, .. } if variants.iter().all(|(_, one)| *one == VariantShape::Unit) => {
            Type::String
        }
        Shape::Bytes => Type::Bytes,
        Shape::Seq(item) if **item == Shape::U8 => Type::Bytes,
        Shape::Seq(item) => Type::Array(natural(item)?.into()),
        Shape::Map(key, value) => Type::Map(natural(key)?.into(), natural(value)?.into()),
        other => {
            let field = |(name, shape): &(String, Shape)| Some(Column::new(name, natural(shape)?));
            Type::Row(parts(other)?.iter().map(field).collect::<Option<_>>()?)
        }
    })
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Direction {
    ToColumns,
    ToRecords,
}

/// The type in which `serde_arrow` handles the values of a column. Records get no value that loses its meaning.
fn carrier(shape: &Shape, ty: &Type, direction: Direction, is_nested: bool) -> Option<Type> {
    let (own, shape) = (natural(shape)?, unwrapped(shape));
    let inner = |shape: &Shape, ty: &Type| carrier(shape, ty, direction, true);
    let reads = direction == Direction::ToRecords;
    Some(match (&own, ty) {
        (_, Type::Null) => own,
        (Type::String, _) if ty.is_variant() => own,
        // `serde_arrow` refuses an integer that does not fit.
        _ if own.is_integer() && ty.is_integer() => ty.clone(),
        (Type::BigInt, Type::Timestamp(digits)) if *digits <= 3 || !reads => Type::Timestamp(3),
        (Type::BigInt, Type::TimestampLtz(digits)) if *digits <= 3 || !reads => Type::TimestampLtz(3),
        (Type::BigInt, Type::IntervalDayTime) | (Type::Int, Type::Date | Type::IntervalYearMonth) => {
            ty.clone()
        }
        (Type::Int, Type::Time(_)) => Type::Time(3),
        (_, Type::Decimal(..=18, 0)) if own.is_integer() => Type::BigInt,
        (Type::String, Type::Timestamp(_)) if reads => ty.clone(),
        (Type::String, Type::TimestampLtz(digits)) if !is_nested => {
            Type::TimestampLtz(digits.next_multiple_of(3).max(3))
        }
        (Type::String, _) if !ty.is_nested() => own,
        (Type::Array(_), Type::Array(item)) if let Shape::Seq(shape) = shape => {
            Type::Array(inner(shape, item)?.into())
        }
        (Type::Map(..), Type::Map(key, value)) if let Shape::Map(of_key, of_value) = shape => {
            Type::Map(inner(of_key, key)?.into(), inner(of_value, value)?.into())
        }
        (Type::Row(_), Type::Row(columns)) => {
            let (fields, mut carried) = (parts(shape)?, columns.clone());
            let are_named = matches!(shape, Shape::Struct { .. });
            for (at, (name, shape)) in fields.iter().enumerate() {
                let at = if are_named { columns.iter().position(|column| column.name == *name)? } else { at };
                carried.get_mut(at)?.ty = inner(shape, &columns[at].ty)?;
            }
            (fields.len() == columns.len() || are_named && reads).then_some(Type::Row(carried))?
        }
        _ if own.is_numeric() && ty.is_numeric() && (!reads || is_assignable(ty, &own)) => own,
        _ => (own == *ty).then_some(own)?,
    })
}

/// The same values under another name of their layout.
fn retyped(array: &ArrayRef, ty: &DataType) -> Result<ArrayRef> {
    if array.data_type() == ty {
        return Ok(array.clone());
    }
    Ok(make_array(array.to_data().into_builder().data_type(ty.clone()).build()?))
}

/// Converts the records of one type, in one direction.
#[derive(Clone)]
pub(super) struct Converter {
    record: &'static str,
    fields: Fields,
    /// The names of the columns, with the layouts of their carriers.
    columns: Vec<(String, DataType)>,
    /// What `serde_arrow` is told.
    wires: Vec<FieldRef>,
    cast: Option<Program>,
}

impl Converter {
    /// `columns` has one for each field.
    pub fn new<T: Record>(
        fields: Fields,
        columns: &[Column],
        direction: Direction,
        zone: ZoneId,
    ) -> Result<Self> {
        let (record, mut wires, mut casts, mut carried) =
            (std::any::type_name::<T>(), Vec::new(), Vec::new(), Vec::new());
        for (at, ((name, shape), column)) in fields.all.iter().zip(columns).enumerate() {
            let misfit = || {
                Error::user(format!(
                    "column '{}' is {}, which does not fit the field `{name}: {shape}` of {record}",
                    column.name, column.ty
                ))
                .with_remedy("change the field's type, or cast the column")
            };
            let ty = carrier(shape, &column.ty, direction, false).ok_or_else(misfit)?;
            let wire = match (ty.arrow(), natural(shape), &ty) {
                (DataType::Timestamp(..), Some(Type::BigInt), _) => DataType::Int64,
                (DataType::Date32 | DataType::Time32(_), ..) => DataType::Int32,
                (DataType::Timestamp(unit, _), _, Type::TimestampLtz(_)) => {
                    DataType::Timestamp(unit, Some("UTC".into()))
                }
                (plain, ..) => plain,
            };
            let [from, to] =
                if direction == Direction::ToRecords { [&column.ty, &ty] } else { [&ty, &column.ty] };
            casts.push(Expr::column(at, from.clone()).cast(to).map_err(|_| misfit())?);
            wires.push(Field::new(name, wire, true).into());
            carried.push((column.name.clone(), ty.arrow()));
        }
        let names = Vec::from_iter(columns.iter().map(|column| column.name.clone()));
        let needs_cast = casts.iter().any(|cast| !matches!(cast.kind, flott_expr::ExprKind::Column(_)));
        let cast = needs_cast
            .then(|| Program::new(None, &casts, zone))
            .transpose()?
            .map(|cast| cast.with_names(&names));
        Ok(Converter { record, fields, columns: carried, wires, cast })
    }

    fn failure(&self, error: serde_arrow::Error) -> Error {
        Error::bad_input(format!("a record of {} and its row do not fit: {error}", self.record))
    }

    pub fn to_columns<T: Record>(&self, records: &[T]) -> Result<Vec<ArrayRef>> {
        let columns = match self.fields.is_bare {
            true => {
                serde_arrow::to_arrow(&self.wires, Vec::from_iter(records.iter().map(|record| (record,))))
            }
            false => serde_arrow::to_arrow(&self.wires, records),
        };
        let columns = columns.map_err(|error| self.failure(error))?;
        let columns = columns.iter().zip(&self.columns).map(|(array, (_, ty))| retyped(array, ty));
        let columns = columns.collect::<Result<_>>()?;
        match &self.cast {
            Some(cast) => Ok(cast.run(&ChangeBatch::new(records.len(), columns)?, 0)?.columns().to_vec()),
            None => Ok(columns),
        }
    }

    /// Reads the first columns.
    pub fn to_records<T: Record>(&self, batch: &ChangeBatch) -> Result<Vec<T>> {
        let cast = self.cast.as_ref().map(|cast| cast.run(batch, 0)).transpose()?;
        let mut columns = Vec::new();
        for (at, (name, shape)) in self.fields.all.iter().enumerate() {
            let array = &cast.as_ref().unwrap_or(batch).columns()[at];
            if !takes_null(shape) && array.logical_null_count() > 0 {
                return Err(Error::bad_input(format!(
                    "column '{}' is NULL, but the field `{name}` of {} is no Option",
                    self.columns[at].0, self.record
                ))
                .with_remedy("make it one, or filter such rows out"));
            }
            columns.push(retyped(array, self.wires[at].data_type())?);
        }
        let records = match self.fields.is_bare {
            true => serde_arrow::from_arrow::<Vec<(T,)>, _>(&self.wires, &columns)
                .map(|rows| rows.into_iter().map(|(record,)| record).collect()),
            false => serde_arrow::from_arrow(&self.wires, &columns),
        };
        records.map_err(|error| self.failure(error))
    }
}
