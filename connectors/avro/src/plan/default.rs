//! Schema defaults for missing fields.

use std::cell::Cell;

use flott_registry::value::{Fields, Value};
use serde_json::Value as Json;

use crate::binary::meaning::{of_bytes, of_number};
use crate::schema::graph::{Graph, Id, Shape};

/// Maximum nesting of defaults: a record's default may contain the record itself.
const DEPTH_MAX: usize = 64;
/// Maximum values in one default: each may expand to further defaults.
const VALUES_MAX: usize = 100_000;

/// Converts a schema's JSON default to a value.
pub fn default_value(graph: &Graph, id: Id, json: &Json) -> Result<Value, String> {
    value_within(graph, id, json, 0, &Cell::new(VALUES_MAX))
}

fn value_within(
    graph: &Graph,
    id: Id,
    json: &Json,
    depth: usize,
    left: &Cell<usize>,
) -> Result<Value, String> {
    if depth > DEPTH_MAX {
        return Err(format!("defaults are nested more than {DEPTH_MAX} deep"));
    }
    if left.replace(left.get().saturating_sub(1)) == 0 {
        return Err(format!("a default has more than {VALUES_MAX} values"));
    }
    let node = graph.node(id);
    let default_value = |id: Id, json: &Json| value_within(graph, id, json, depth + 1, left);
    let value = match (&node.shape, json) {
        (Shape::Null, Json::Null) => Some(Value::Null),
        (Shape::Boolean, Json::Bool(value)) => Some(Value::Bool(*value)),
        (Shape::Int | Shape::Long, Json::Number(number)) => {
            number.as_i64().map(|number| of_number(number, node.logical))
        }
        (Shape::Float, Json::Number(number)) => number.as_f64().map(|number| Value::Float(number as f32)),
        (Shape::Double, Json::Number(number)) => number.as_f64().map(Value::Double),
        (Shape::Text, Json::String(text)) => Some(Value::Text(text.clone())),
        // One character per byte.
        (Shape::Bytes | Shape::Fixed(_), Json::String(text)) => {
            let bytes: Option<Vec<u8>> = text.chars().map(|letter| u8::try_from(letter).ok()).collect();
            bytes.map(|bytes| of_bytes(&bytes, node.logical)).transpose()?
        }
        (Shape::Enum(symbols), Json::String(text)) => {
            symbols.symbols.contains(text).then(|| Value::Text(text.clone()))
        }
        (Shape::Array(items), Json::Array(values)) => {
            let values = values.iter().map(|value| default_value(*items, value));
            Some(Value::List(values.collect::<Result<_, _>>()?))
        }
        (Shape::Map(values), Json::Object(entries)) => {
            let entries =
                entries.iter().map(|(name, value)| Ok((name.clone(), default_value(*values, value)?)));
            Some(Value::Map(entries.collect::<Result<_, String>>()?))
        }
        // Usually the first branch, but newer schemas may default to another.
        (Shape::Union(branches), json) => {
            branches.iter().find_map(|branch| default_value(*branch, json).ok())
        }
        (Shape::Record(record), Json::Object(fields)) => {
            let field = |field: &crate::schema::graph::Field| {
                let own = fields.get(&field.name).or(field.default.as_ref());
                let own = own.ok_or_else(|| format!("the default has no field '{}'", field.name))?;
                default_value(field.node, own)
            };
            let values = record.fields.iter().map(field).collect::<Result<_, _>>()?;
            Some(Value::Record(Fields::new(record.names.clone(), values)))
        }
        _ => None,
    };
    value.ok_or_else(|| format!("the default {json} is not a valid {}", node.shape.word()))
}
