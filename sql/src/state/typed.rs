//! The keyed state of a DataStream operator as a table: the key, and a column for each state. Types follow from their shapes.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Int32Type, Int64Type};
use arrow_array::{
    ArrayRef, BooleanArray, Decimal128Array, Float32Array, Float64Array, Int32Array, Int64Array, ListArray,
    StringViewArray, StructArray,
};
use arrow_buffer::{NullBuffer, OffsetBuffer};
use arrow_schema::DataType;
use flott::commands::ValueReader;
use flott_dataflow::codec::encode_value;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::types::Shape;
use flott_planner::view::Stored;
use flott_schema::ids::OperatorId;
use flott_schema::snapshot::{Manifest, TableSnapshot};
use flott_schema::{Error, Result, fitting};
use flott_types::{Column, Type};
use serde_json::Value;

const BATCH_ROWS: usize = 1024;

/// States with the same key.
pub struct TypedStates {
    key: Shape,
    /// The key of a large map or list ends with that of an entry.
    has_entries: bool,
    states: Vec<(TableSnapshot, Shape)>,
}

/// The states of an operator that belong together, then each of its large maps and lists by name.
pub fn of(manifest: &Manifest, operator: OperatorId) -> BTreeMap<String, TypedStates> {
    let tables =
        fitting::states_of(manifest, operator).flat_map(|state| &state.keyed).flat_map(|keyed| &keyed.tables);
    let mut all = BTreeMap::<String, TypedStates>::new();
    for table in BTreeMap::from_iter(tables.map(|table| (&table.name, table))).into_values() {
        let (Ok(key), Ok(value)) = (Shape::parse(&table.key_type), Shape::parse(&table.value_type)) else {
            continue;
        };
        if ["sql", "timers", "window"].contains(&&*table.holds) {
            continue;
        }
        let has_entries = table.holds == "entries";
        let is_apart = has_entries || all.get("").is_some_and(|main| main.key != key);
        let name = if is_apart { table.name.clone() } else { String::new() };
        all.entry(name)
            .or_insert(TypedStates { key, has_entries, states: Vec::new() })
            .states
            .push((table.clone(), unstamped_shape(table, value)));
    }
    all
}

/// Whether its values are stored with the time for a time to live. A rolling reduce has none.
fn is_stamped_value(table: &TableSnapshot) -> bool {
    table.holds == "value" && table.name != "reduced"
}

fn unstamped_shape(table: &TableSnapshot, shape: Shape) -> Shape {
    let part = |shape: &Shape, at: usize| {
        if let Shape::Tuple(parts) = shape { parts.get(at).cloned() } else { None }
    };
    let plain = match (&*table.holds, &shape) {
        ("list", Shape::Seq(item)) => part(item, 0).map(|item| Shape::Seq(item.into())),
        ("map", Shape::Seq(entry)) => part(entry, 0)
            .zip(part(entry, 1).and_then(|stamped| part(&stamped, 0)))
            .map(|(key, value)| Shape::Map(key.into(), value.into())),
        _ => part(&shape, 0).filter(|_| is_stamped_value(table)),
    };
    plain.unwrap_or(shape)
}

fn unstamped(table: &TableSnapshot, value: Value) -> Value {
    match (&*table.holds, value) {
        ("list", Value::Array(items)) => items.iter().map(|item| item[0].clone()).collect(),
        ("map", Value::Array(entries)) => {
            entries.iter().map(|entry| serde_json::json!([entry[0], entry[1][0]])).collect()
        }
        (_, Value::Array(mut both)) if is_stamped_value(table) && !both.is_empty() => both.swap_remove(0),
        (_, value) => value,
    }
}

/// What has no type of SQL is JSON text.
fn type_of(shape: &Shape) -> Type {
    let tuple = |shapes: &[Shape]| {
        Type::Row(
            shapes
                .iter()
                .enumerate()
                .map(|(at, shape)| Column::new(format!("f{at}"), type_of(shape)))
                .collect(),
        )
    };
    match shape {
        Shape::Bool => Type::Boolean,
        Shape::I8 | Shape::I16 | Shape::I32 | Shape::U8 | Shape::U16 => Type::Int,
        Shape::I64 | Shape::U32 => Type::BigInt,
        Shape::U64 => Type::Decimal(20, 0),
        Shape::F32 => Type::Float,
        Shape::F64 => Type::Double,
        Shape::Option(inner) | Shape::NewtypeStruct { inner, .. } => type_of(inner),
        Shape::Seq(item) => Type::Array(Box::new(type_of(item))),
        // SQL's maps take only some types as keys.
        Shape::Map(key, value) => Type::Array(Box::new(Type::Row(vec![
            Column::new("key", type_of(key)),
            Column::new("value", type_of(value)),
        ]))),
        Shape::Tuple(elements) | Shape::TupleStruct { elements, .. } if !elements.is_empty() => {
            tuple(elements)
        }
        Shape::Struct { fields, .. } if !fields.is_empty() => {
            Type::Row(fields.iter().map(|(name, shape)| Column::new(name, type_of(shape))).collect())
        }
        _ => Type::String,
    }
}

fn column(ty: &DataType, values: &[&Value]) -> ArrayRef {
    let (all, nulls) =
        (values.iter(), || Some(NullBuffer::from_iter(values.iter().map(|value| !value.is_null()))));
    match ty {
        DataType::Boolean => Arc::new(BooleanArray::from_iter(all.map(|value| value.as_bool()))),
        DataType::Int32 => {
            Arc::new(Int32Array::from_iter(all.map(|value| value.as_i64().map(|number| number as i32))))
        }
        DataType::Int64 => Arc::new(Int64Array::from_iter(all.map(|value| value.as_i64()))),
        DataType::Decimal128(..) => Arc::new(
            Decimal128Array::from_iter(all.map(|value| value.as_u64().map(i128::from)))
                .with_data_type(ty.clone()),
        ),
        DataType::Float32 => {
            Arc::new(Float32Array::from_iter(all.map(|value| float(value).map(|number| number as f32))))
        }
        DataType::Float64 => Arc::new(Float64Array::from_iter(all.map(|value| float(value)))),
        DataType::List(item) => {
            let lists = Vec::from_iter(all.map(|value| value.as_array().map_or(&[][..], Vec::as_slice)));
            let items = column(item.data_type(), &Vec::from_iter(lists.iter().copied().flatten()));
            Arc::new(ListArray::new(
                item.clone(),
                OffsetBuffer::from_lengths(lists.iter().map(|list| list.len())),
                items,
                nulls(),
            ))
        }
        DataType::Struct(fields) => {
            let parts = fields.iter().enumerate().map(|(at, field)| {
                column(
                    field.data_type(),
                    &Vec::from_iter(
                        values
                            .iter()
                            .map(|value| if value.is_array() { &value[at] } else { &value[field.name()] }),
                    ),
                )
            });
            Arc::new(StructArray::new(fields.clone(), parts.collect(), nulls()))
        }
        _ => Arc::new(StringViewArray::from_iter(all.map(|value| match value {
            Value::Null => None,
            Value::String(text) => Some(text.clone()),
            other => Some(other.to_string()),
        }))),
    }
}

/// What is not finite is text in JSON.
fn float(value: &Value) -> Option<f64> {
    value.as_f64().or_else(|| value.as_str()?.parse().ok())
}

impl TypedStates {
    fn key_shapes(&self) -> &[Shape] {
        match &self.key {
            Shape::Tuple(both) if self.has_entries => both,
            key => std::slice::from_ref(key),
        }
    }

    pub fn columns(&self) -> Vec<Column> {
        let keys = ["key", "entry"]
            .into_iter()
            .zip(self.key_shapes())
            .map(|(name, shape)| Column::new(name, type_of(shape)));
        let name = |table: &TableSnapshot| {
            if ["key", "entry"].contains(&&*table.name) {
                format!("{}_state", table.name)
            } else {
                table.name.clone()
            }
        };
        keys.chain(self.states.iter().map(|(table, shape)| Column::new(name(table), type_of(shape))))
            .collect()
    }

    /// What the stored keys begin with for a key, given as one row; empty unless that is text or an integer.
    pub fn prefix(&self, key: &ArrayRef) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        match self.key_shapes().first() {
            Some(Shape::Str) => encode_value(key.as_string_view().value(0), &mut bytes)?,
            Some(Shape::I16 | Shape::I32) => {
                encode_value(&key.as_primitive::<Int32Type>().value(0), &mut bytes)?
            }
            Some(Shape::I64) => encode_value(&key.as_primitive::<Int64Type>().value(0), &mut bytes)?,
            Some(Shape::U32) => encode_value(&(key.as_primitive::<Int64Type>().value(0) as u64), &mut bytes)?,
            Some(Shape::U64) => {
                encode_value(&(key.as_primitive::<Decimal128Type>().value(0) as u64), &mut bytes)?
            }
            _ => {}
        }
        Ok(bytes)
    }

    pub fn read(
        &self,
        stored: &dyn Stored,
        group: u16,
        prefix: &[u8],
        take: &mut dyn FnMut(ChangeBatch) -> Result<()>,
    ) -> Result<()> {
        let (columns, keys) = (self.columns(), self.key_shapes().len());
        let mut flush = |rows: &mut BTreeMap<Vec<u8>, Vec<Value>>| {
            for some in Vec::from_iter(std::mem::take(rows).into_values()).chunks(BATCH_ROWS) {
                let arrays = columns.iter().enumerate().map(|(at, one)| {
                    column(&one.ty.arrow(), &Vec::from_iter(some.iter().map(|row| &row[at])))
                });
                take(ChangeBatch::new(some.len(), arrays.collect())?)?;
            }
            Ok(())
        };
        let mut rows = BTreeMap::new();
        for (at, (table, _)) in self.states.iter().enumerate() {
            let [of_keys, of_values] =
                [&table.key_type, &table.value_type].map(|text| ValueReader::new(text));
            let undecodable = || {
                Error::unsupported(format!(
                    "the state '{}' has a type that only its program can read",
                    table.name
                ))
            };
            stored.scan(&table.name, group, prefix, &mut |key, value| {
                if !rows.contains_key(key) {
                    let mut row = match of_keys.read(key).ok_or_else(undecodable)? {
                        Value::Array(both) if keys > 1 => both,
                        key => vec![key],
                    };
                    row.resize(columns.len(), Value::Null);
                    rows.insert(key.to_vec(), row);
                }
                let value = unstamped(table, of_values.read(value).ok_or_else(undecodable)?);
                rows.entry(key.to_vec()).and_modify(|row| row[keys + at] = value);
                // Several states are joined within a key group.
                if self.states.len() == 1 && rows.len() == BATCH_ROWS { flush(&mut rows) } else { Ok(()) }
            })?;
        }
        flush(&mut rows)
    }
}
