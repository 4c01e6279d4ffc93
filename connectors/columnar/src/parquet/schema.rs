//! Derives the columns for writing a type.

use std::any::type_name;
use std::sync::Arc;

use arrow_schema::{DataType, Field, FieldRef, Fields};

use flott_dataflow::types::{Shape, VariantShape};
use flott_schema::{Error, Result};

/// The columns of a record type. `chosen` overrides the types of individual fields.
pub fn columns_of<T>(shape: &Shape, chosen: &[(String, DataType)]) -> Result<Fields> {
    let refused =
        |what: String| Error::user(format!("a {} cannot be written in columns: {what}", type_name::<T>()));
    let fields = match without_wrapping(shape) {
        Shape::Struct { fields, .. } => fields_of(fields).map_err(refused)?,
        Shape::Tuple(elements) | Shape::TupleStruct { elements, .. } => tuple(elements).map_err(refused)?,
        other => return Err(refused(format!("it is {other}, and has to be a struct or a tuple"))),
    };
    if let Some((name, _)) = chosen.iter().find(|(name, _)| fields.iter().all(|field| field.name() != name)) {
        return Err(refused(format!("it has no field '{name}', for which a type is given")));
    }
    let given = |field: &FieldRef| match chosen.iter().find(|(name, _)| field.name() == name) {
        Some((_, data_type)) => Arc::new(Field::clone(field).with_data_type(data_type.clone())),
        None => field.clone(),
    };
    Ok(fields.iter().map(given).collect())
}

fn without_wrapping(shape: &Shape) -> &Shape {
    if let Shape::NewtypeStruct { inner, .. } = shape { without_wrapping(inner) } else { shape }
}

fn fields_of(fields: &[(String, Shape)]) -> Result<Fields, String> {
    fields.iter().map(|(name, shape)| field(name, shape)).collect()
}

/// Elements are named by index.
fn tuple(elements: &[Shape]) -> Result<Fields, String> {
    elements.iter().enumerate().map(|(index, shape)| field(&index.to_string(), shape)).collect()
}

fn field(name: &str, shape: &Shape) -> Result<FieldRef, String> {
    let mut shape = without_wrapping(shape);
    let mut is_nullable = false;
    while let Shape::Option(inner) = shape {
        (shape, is_nullable) = (without_wrapping(inner), true);
    }
    let data_type = match shape {
        Shape::Bool => DataType::Boolean,
        Shape::I8 => DataType::Int8,
        Shape::I16 => DataType::Int16,
        Shape::I32 => DataType::Int32,
        Shape::I64 => DataType::Int64,
        Shape::U8 => DataType::UInt8,
        Shape::U16 => DataType::UInt16,
        Shape::U32 => DataType::UInt32,
        Shape::U64 => DataType::UInt64,
        Shape::F32 => DataType::Float32,
        Shape::F64 => DataType::Float64,
        Shape::Char | Shape::Str => DataType::Utf8,
        Shape::Bytes => DataType::Binary,
        Shape::Seq(element) if **element == Shape::U8 => DataType::Binary,
        Shape::Tuple(elements)
            if !elements.is_empty() && elements.iter().all(|element| *element == Shape::U8) =>
        {
            DataType::Binary
        }
        Shape::Seq(element) => DataType::List(field("element", element)?),
        Shape::Tuple(elements) | Shape::TupleStruct { elements, .. } if !elements.is_empty() => {
            DataType::Struct(tuple(elements)?)
        }
        Shape::Struct { fields, .. } if !fields.is_empty() => DataType::Struct(fields_of(fields)?),
        Shape::Map(key, value) => {
            let entry = Fields::from(vec![field("key", key)?, field("value", value)?]);
            DataType::Map(Arc::new(Field::new("key_value", DataType::Struct(entry), false)), false)
        }
        Shape::Enum { variants, .. }
            if variants.iter().all(|(_, content)| *content == VariantShape::Unit) =>
        {
            DataType::Utf8
        }
        Shape::Enum { name: of_enum, .. } => {
            return Err(format!("the field '{name}' is the enum {of_enum}, whose variants have content"));
        }
        Shape::Unknown(why) => {
            return Err(format!("what the field '{name}' holds cannot be known beforehand ({why})"));
        }
        other => return Err(format!("the field '{name}' is {other}, which no column can hold")),
    };
    Ok(Arc::new(Field::new(name, data_type, is_nullable)))
}
