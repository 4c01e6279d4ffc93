//! Iceberg's types and values in Arrow, and how a declaration fits a table.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{
    Date32Type, Decimal128Type, Float32Type, Float64Type, Int32Type, Int64Type, Time64MicrosecondType,
    TimestampMicrosecondType, TimestampNanosecondType,
};
use arrow_array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Decimal128Array, Float32Array, Float64Array, Int32Array,
    Int64Array, StringArray, make_array,
};
use arrow_buffer::NullBuffer;
use arrow_schema::{DataType, Field as ArrowField, Fields, TimeUnit};
use flott_schema::nearest::nearest;
use flott_schema::{Error, Result};
use flott_types::{Column, Type};
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;

use super::convert::{Conversion, Origin, leaf, misfit};
use crate::spec::{Datum, Field, Kind};

/// Readers take nulls anywhere. Writers must not put them into required fields.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Nulls {
    Anywhere,
    IfOptional,
}

pub fn arrow_fields(fields: &[Field], nulls: Nulls) -> Fields {
    fields.iter().map(|field| arrow_field(field, nulls)).collect()
}

fn arrow_field(field: &Field, nulls: Nulls) -> ArrowField {
    let is_nullable = nulls == Nulls::Anywhere || !field.required;
    with_id(ArrowField::new(&field.name, arrow_type(&field.kind, nulls), is_nullable), field.id)
}

pub fn with_id(field: ArrowField, id: i32) -> ArrowField {
    field.with_metadata([(PARQUET_FIELD_ID_META_KEY.into(), id.to_string())].into())
}

pub fn id_of(field: &ArrowField) -> Option<i32> {
    field.metadata().get(PARQUET_FIELD_ID_META_KEY)?.parse().ok()
}

pub fn arrow_type(kind: &Kind, nulls: Nulls) -> DataType {
    match kind {
        Kind::Boolean => DataType::Boolean,
        Kind::Int => DataType::Int32,
        Kind::Long => DataType::Int64,
        Kind::Float => DataType::Float32,
        Kind::Double => DataType::Float64,
        Kind::Decimal(precision, scale) => DataType::Decimal128(*precision, *scale as i8),
        Kind::Date => DataType::Date32,
        Kind::Time => DataType::Time64(TimeUnit::Microsecond),
        Kind::Timestamp | Kind::TimestampTz => DataType::Timestamp(TimeUnit::Microsecond, None),
        Kind::TimestampNs | Kind::TimestampTzNs => DataType::Timestamp(TimeUnit::Nanosecond, None),
        Kind::String => DataType::Utf8View,
        Kind::Uuid => DataType::FixedSizeBinary(16),
        Kind::Fixed(length) => DataType::FixedSizeBinary(i32::try_from(*length).unwrap_or(i32::MAX)),
        Kind::Binary => DataType::BinaryView,
        Kind::Struct(fields) => DataType::Struct(arrow_fields(fields, nulls)),
        Kind::List(element) => DataType::List(arrow_field(element, nulls).into()),
        Kind::Map(key, value) => {
            let entry = vec![arrow_field(key, nulls).with_nullable(false), arrow_field(value, nulls)];
            DataType::Map(ArrowField::new_struct("key_value", entry, false).into(), false)
        }
        Kind::Other(_) => DataType::Null,
    }
}

/// From the fields that [`bind`] has given, to the declared columns.
pub fn to_declared(bound: &[Field], columns: &[Column]) -> Result<Conversion> {
    let declared = columns.iter().map(|column| ArrowField::new(&column.name, column.ty.arrow(), true));
    Conversion::new(&arrow_fields(bound, Nulls::Anywhere), &declared.collect(), &|from, field| {
        Ok(from.find(field.name()).map_or(Origin::Null, |(at, _)| Origin::Field(at)))
    })
}

/// From columns that are bound to some of the fields of a new file, to all of them. The others are null.
pub fn to_stored(bound: &[Field], stored: &Fields) -> Result<Conversion> {
    Conversion::new(&arrow_fields(bound, Nulls::Anywhere), stored, &|from, field| {
        let id = id_of(field);
        match from.iter().position(|other| id_of(other) == id) {
            Some(at) => Ok(Origin::Field(at)),
            None if field.is_nullable() => Ok(Origin::Null),
            None => Err(Error::configuration(format!("the table requires '{}'", field.name()))
                .with_remedy("declare it")),
        }
    })
}

/// Which way values go between a declaration and its table.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Read,
    Write,
}

/// The declared part of `fields`, under the declared names. Columns of the type `NULL` are left out.
pub fn bind(columns: &[Column], fields: &[Field], direction: Direction) -> Result<Vec<Field>> {
    let names = fields.iter().map(|field| &*field.name);
    let field = |column: &Column| {
        let Some(at) = position(names.clone(), &column.name) else {
            let hint = nearest(&column.name, names.clone())
                .map_or("add it to the table, or do not declare it".into(), |name| {
                    format!("did you mean '{name}'?")
                });
            return Err(Error::configuration(format!("there is no column '{}'; {hint}", column.name)));
        };
        let kind = bind_type(&column.ty, &fields[at].kind, direction);
        let kind = kind.map_err(|error| error.at(format!("column '{}'", column.name)))?;
        Ok(Field { name: column.name.clone(), kind, ..fields[at].clone() })
    };
    columns.iter().filter(|column| column.ty != Type::Null).map(field).collect()
}

/// The position of the only field with this name, if need be in another case.
fn position<'a>(names: impl Iterator<Item = &'a str> + Clone, name: &str) -> Option<usize> {
    names.clone().position(|other| other == name).or_else(|| {
        let mut alike = names.enumerate().filter(|(_, other)| other.eq_ignore_ascii_case(name));
        alike.next().filter(|_| alike.next().is_none()).map(|(at, _)| at)
    })
}

fn bind_type(ty: &Type, kind: &Kind, direction: Direction) -> Result<Kind> {
    let inner = |ty: &Type, field: &Field| {
        bind_type(ty, &field.kind, direction).map(|kind| Box::new(Field { kind, ..field.clone() }))
    };
    let is_read = direction == Direction::Read;
    let fits = match (ty, kind) {
        (Type::Row(columns), Kind::Struct(fields)) => {
            return bind(columns, fields, direction).map(Kind::Struct);
        }
        (Type::Array(item), Kind::List(element)) => return inner(item, element).map(Kind::List),
        (Type::Map(keys, values), Kind::Map(key, value)) => {
            return Ok(Kind::Map(inner(keys, key)?, inner(values, value)?));
        }
        (_, Kind::Int | Kind::Long) => ty.is_integer(),
        (Type::Decimal(_, declared), Kind::Decimal(_, stored)) => {
            declared == stored || is_read == (declared > stored)
        }
        (Type::Double, Kind::Float) => is_read,
        (Type::Float, Kind::Double) => !is_read,
        (Type::Time(_), Kind::Time) => true,
        (Type::Timestamp(digits), Kind::Timestamp | Kind::TimestampNs)
        | (Type::TimestampLtz(digits), Kind::TimestampTz | Kind::TimestampTzNs) => is_read || *digits <= 6,
        _ => *ty == kind.sql()?,
    };
    if !fits {
        let remedy = kind.sql()?;
        return Err(Error::configuration(format!("it is declared as {ty}, but is {kind}"))
            .with_remedy(format!("declare it as {remedy}")));
    }
    Ok(kind.clone())
}

/// The positions that lead through structs to the field with this id, and that field.
pub fn path_to(fields: &[Field], id: i32) -> Option<(Vec<usize>, &Field)> {
    fields.iter().enumerate().find_map(|(at, field)| match &field.kind {
        _ if field.id == id => Some((vec![at], field)),
        Kind::Struct(fields) => path_to(fields, id).map(|(path, field)| ([vec![at], path].concat(), field)),
        _ => None,
    })
}

/// The values at the end of a path. They are null where a struct around them is.
pub fn descend(columns: &[ArrayRef], path: &[usize]) -> Result<ArrayRef> {
    path[1..].iter().try_fold(columns[path[0]].clone(), |parent, at| {
        let child = parent.as_struct().column(*at);
        let nulls = NullBuffer::union(parent.nulls(), child.nulls());
        child.to_data().into_builder().nulls(nulls).build().map(make_array).map_err(misfit)
    })
}

/// A value of a column that has the layout of [`arrow_type`].
pub fn datum_at(column: &dyn Array, row: usize) -> Option<Datum> {
    Some(match column.data_type() {
        _ if column.is_null(row) => return None,
        DataType::Boolean => Datum::Boolean(column.as_boolean().value(row)),
        DataType::Int32 => Datum::Int(column.as_primitive::<Int32Type>().value(row)),
        DataType::Date32 => Datum::Int(column.as_primitive::<Date32Type>().value(row)),
        DataType::Int64 => Datum::Long(column.as_primitive::<Int64Type>().value(row)),
        DataType::Time64(TimeUnit::Microsecond) => {
            Datum::Long(column.as_primitive::<Time64MicrosecondType>().value(row))
        }
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            Datum::Long(column.as_primitive::<TimestampMicrosecondType>().value(row))
        }
        DataType::Timestamp(TimeUnit::Nanosecond, _) => {
            Datum::Long(column.as_primitive::<TimestampNanosecondType>().value(row))
        }
        DataType::Float32 => Datum::Float(column.as_primitive::<Float32Type>().value(row)),
        DataType::Float64 => Datum::Double(column.as_primitive::<Float64Type>().value(row)),
        DataType::Decimal128(..) => Datum::Decimal(column.as_primitive::<Decimal128Type>().value(row)),
        DataType::Utf8View => Datum::String(column.as_string_view().value(row).into()),
        DataType::BinaryView => Datum::Bytes(column.as_binary_view().value(row).into()),
        DataType::FixedSizeBinary(_) => Datum::Bytes(column.as_fixed_size_binary().value(row).into()),
        _ => return None,
    })
}

/// An array of one value.
pub fn array_of(value: &Datum, ty: &DataType) -> Result<ArrayRef> {
    let plain: ArrayRef = match (value, ty) {
        (Datum::Decimal(value), _) if matches!(ty, DataType::Decimal128(..)) => {
            Arc::new(Decimal128Array::from(vec![*value]).with_data_type(ty.clone()))
        }
        (Datum::Decimal(_), _) => return Err(Error::bad_input(format!("a decimal is no {ty}"))),
        (Datum::Boolean(value), _) => Arc::new(BooleanArray::from(vec![*value])),
        (Datum::Int(value), _) => Arc::new(Int32Array::from(vec![*value])),
        (Datum::Long(value), _) => Arc::new(Int64Array::from(vec![*value])),
        (Datum::Float(value), _) => Arc::new(Float32Array::from(vec![*value])),
        (Datum::Double(value), _) => Arc::new(Float64Array::from(vec![*value])),
        (Datum::String(text), _) => Arc::new(StringArray::from(vec![&**text])),
        (Datum::Bytes(bytes), _) => Arc::new(BinaryArray::from(vec![&**bytes])),
    };
    leaf(&plain, ty).map_err(misfit)
}

/// The value of a field in files that are older than it.
pub fn initial_default(field: &Field) -> Result<Origin> {
    let Some(json) = field.initial_default.as_ref().filter(|json| !json.is_null()) else {
        return Ok(Origin::Null);
    };
    let text = json.as_str().map_or_else(|| json.to_string(), String::from);
    let ty = arrow_type(&field.kind, Nulls::Anywhere);
    let value = match field.kind {
        Kind::Uuid | Kind::Fixed(_) | Kind::Binary => {
            let bytes = flott_schema::encoding::unhex(&text.replace('-', ""));
            bytes.and_then(|bytes| array_of(&Datum::Bytes(bytes), &ty).ok())
        }
        _ if field.kind.is_nested() => None,
        _ => array_of(&Datum::String(text), &ty).ok(),
    };
    let refusal = || Error::unsupported(format!("the default {json} of '{}' is not supported", field.name));
    value.map(Origin::Constant).ok_or_else(refusal)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn defaults_are_read_from_their_json_form() {
        for (kind, json, wanted) in [
            (Kind::Boolean, json!(true), Datum::Boolean(true)),
            (Kind::Long, json!(i64::MIN), Datum::Long(i64::MIN)),
            (Kind::Decimal(9, 2), json!("14.20"), Datum::Decimal(1420)),
            (Kind::Date, json!("1970-01-03"), Datum::Int(2)),
            (Kind::Time, json!("00:00:01.000002"), Datum::Long(1_000_002)),
            (Kind::TimestampTz, json!("1970-01-01T00:00:01.000002+00:00"), Datum::Long(1_000_002)),
            (Kind::String, json!("a-b"), Datum::String("a-b".into())),
            (Kind::Fixed(2), json!("00FF"), Datum::Bytes(vec![0, 255])),
        ] {
            let field = Field { initial_default: Some(json), ..Field::new(1, "a", false, kind) };
            let Origin::Constant(value) = initial_default(&field).unwrap() else { panic!("it has none") };
            assert_eq!(datum_at(&value, 0), Some(wanted));
        }
    }
}
