//! Encodes values into messages.

use flott_registry::value::{Fields, Value};

use crate::binary::meaning::{put_varint, to_bytes, to_number};
use crate::binary::{DEPTH_MAX, Fault};
use crate::plan::default_value;
use crate::schema::graph::{Field, Graph, Id, Logical, Record, Shape};

type Written = Result<(), Fault>;

/// Appends a value of this type.
pub fn put(graph: &Graph, id: Id, value: &Value, message: &mut Vec<u8>) -> Written {
    put_within(graph, id, value, message, DEPTH_MAX)
}

fn put_within(graph: &Graph, id: Id, value: &Value, message: &mut Vec<u8>, depth: usize) -> Written {
    let node = graph.node(id);
    let Some(within) = depth.checked_sub(1) else {
        return Err(Fault::new(format!("more than {DEPTH_MAX} values nested in one another")));
    };
    match (&node.shape, value) {
        (Shape::Null, Value::Null) => {}
        (Shape::Boolean, Value::Bool(value)) => message.push((*value).into()),
        (Shape::Int | Shape::Long, value) => match to_number(value, node.logical) {
            Some(number) if matches!(node.shape, Shape::Long) || i32::try_from(number).is_ok() => {
                put_varint(number, message);
            }
            Some(number) => return Err(Fault::new(format!("{number} does not fit an int"))),
            None => return Err(unfit(value, &node.shape)),
        },
        (Shape::Float, value) => match value {
            Value::Float(number) => message.extend(number.to_le_bytes()),
            _ => message.extend(value.as_f32().ok_or_else(|| unfit(value, &node.shape))?.to_le_bytes()),
        },
        (Shape::Double, value) => message.extend(number(value, &node.shape)?.to_le_bytes()),
        (Shape::Text, Value::Text(text)) => delimited(text.as_bytes(), message),
        (Shape::Text, Value::Uuid(uuid)) => delimited(uuid.to_string().as_bytes(), message),
        (Shape::Bytes, value) => {
            let begin = message.len();
            to_bytes(value, node.logical, None, message).map_err(Fault::new)?;
            // Prepend the length, usually one byte.
            let len = message.len() - begin;
            put_varint(len as i64, message);
            message[begin..].rotate_left(len);
        }
        (Shape::Fixed(fixed), value) => {
            to_bytes(value, node.logical, Some(fixed.size), message).map_err(Fault::new)?;
        }
        (Shape::Enum(symbols), Value::Text(text)) => {
            match symbols.symbols.iter().position(|symbol| symbol == text) {
                Some(at) => put_varint(at as i64, message),
                None => return Err(Fault::new(format!("{text:?} is not a symbol of {}", symbols.name.full))),
            }
        }
        (Shape::Array(items), Value::List(values)) => {
            if !values.is_empty() {
                put_varint(values.len() as i64, message);
            }
            for (at, value) in values.iter().enumerate() {
                put_within(graph, *items, value, message, within).map_err(|fault| fault.in_item(at))?;
            }
            message.push(0);
        }
        (Shape::Map(values), Value::Map(entries)) => {
            let entries = entries.iter().map(|(name, value)| (name.as_str(), value));
            put_map(graph, *values, entries, message, within)?;
        }
        (Shape::Map(values), Value::Record(fields)) => {
            put_map(graph, *values, fields.iter(), message, within)?
        }
        (Shape::Record(record), Value::Record(fields)) => put_record(graph, record, fields, message, within)?,
        (Shape::Record(record), Value::Map(_)) => {
            for field in &record.fields {
                put_field(graph, field, value.get(&field.name), message, within)?;
            }
        }
        (Shape::Union(branches), value) => {
            let best =
                branches.iter().enumerate().rev().max_by_key(|(_, branch)| fitness(graph, **branch, value));
            match best.filter(|(_, branch)| fitness(graph, **branch, value) > 0) {
                Some((at, branch)) => {
                    put_varint(at as i64, message);
                    put_within(graph, *branch, value, message, within)?;
                }
                None => {
                    let words: Vec<String> =
                        branches.iter().map(|branch| graph.shape(*branch).word()).collect();
                    return Err(Fault::new(format!("{} is not one of: {}", shown(value), words.join(", "))));
                }
            }
        }
        (shape, value) => return Err(unfit(value, shape)),
    }
    Ok(())
}

fn put_record(
    graph: &Graph,
    record: &Record,
    fields: &Fields,
    message: &mut Vec<u8>,
    depth: usize,
) -> Written {
    for (at, field) in record.fields.iter().enumerate() {
        // Fields are usually in schema order.
        let own =
            fields.names().get(at).filter(|name| *name == field.name).and_then(|_| fields.values().get(at));
        put_field(graph, field, own.or_else(|| fields.get(&field.name)), message, depth)?;
    }
    Ok(())
}

fn put_field(
    graph: &Graph,
    field: &Field,
    value: Option<&Value>,
    message: &mut Vec<u8>,
    depth: usize,
) -> Written {
    match value {
        Some(value) => {
            put_within(graph, field.node, value, message, depth).map_err(|fault| fault.in_field(&field.name))
        }
        None => put_default(graph, field, message),
    }
}

/// Appends a missing field's default, or null if the schema allows it.
#[cold]
pub fn put_default(graph: &Graph, field: &Field, message: &mut Vec<u8>) -> Written {
    let value = match &field.default {
        Some(default) => default_value(graph, field.node, default).map_err(Fault::new),
        None if fitness(graph, field.node, &Value::Null) > 0 => Ok(Value::Null),
        None => Err(Fault::new("the record does not have it, and the schema has no default for it")),
    };
    value
        .and_then(|value| put(graph, field.node, &value, message))
        .map_err(|fault| fault.in_field(&field.name))
}

fn put_map<'a>(
    graph: &Graph,
    values: Id,
    entries: impl ExactSizeIterator<Item = (&'a str, &'a Value)>,
    message: &mut Vec<u8>,
    depth: usize,
) -> Written {
    if entries.len() > 0 {
        put_varint(entries.len() as i64, message);
    }
    for (name, value) in entries {
        delimited(name.as_bytes(), message);
        put_within(graph, values, value, message, depth).map_err(|fault| fault.in_field(name))?;
    }
    message.push(0);
    Ok(())
}

fn delimited(bytes: &[u8], message: &mut Vec<u8>) {
    put_varint(bytes.len() as i64, message);
    message.extend(bytes);
}

fn number(value: &Value, shape: &Shape) -> Result<f64, Fault> {
    value.as_f64().ok_or_else(|| unfit(value, shape))
}

#[cold]
fn unfit(value: &Value, shape: &Shape) -> Fault {
    Fault::new(format!("{} is not a valid {}", shown(value), shape.word()))
}

/// A value truncated for display.
fn shown(value: &Value) -> String {
    value.to_string().chars().take(80).collect()
}

/// Scores a value against a union branch: 0 if incompatible, higher if lossless.
fn fitness(graph: &Graph, id: Id, value: &Value) -> usize {
    let node = graph.node(id);
    let is_moment = matches!(
        node.logical,
        Some(Logical::Timestamp(_) | Logical::LocalTimestamp(_) | Logical::Date | Logical::Time(_))
    );
    match (&node.shape, value) {
        (Shape::Null, Value::Null) | (Shape::Boolean, Value::Bool(_)) => 9,
        (Shape::Int, Value::Int(number)) => usize::from(i32::try_from(*number).is_ok()) * 7,
        (Shape::Long, Value::Int(_)) => 8,
        (Shape::Int | Shape::Long, value) if is_moment => {
            usize::from(to_number(value, node.logical).is_some()) * 9
        }
        (Shape::Int | Shape::Long, Value::UInt(_)) => usize::from(value.as_i64().is_some()) * 6,
        (Shape::Float, Value::Float(_)) | (Shape::Double, Value::Double(_)) => 9,
        (Shape::Double, Value::Float(_) | Value::Int(_) | Value::UInt(_)) => 5,
        (Shape::Float, Value::Double(_) | Value::Int(_) | Value::UInt(_)) => 4,
        (Shape::Bytes | Shape::Fixed(_), Value::Decimal(_)) => {
            if matches!(node.logical, Some(Logical::Decimal { .. } | Logical::BigDecimal)) { 9 } else { 0 }
        }
        (Shape::Fixed(_), Value::Interval(_)) => usize::from(node.logical == Some(Logical::Duration)) * 9,
        (Shape::Fixed(fixed), Value::Uuid(_)) => usize::from(fixed.size == 16) * 9,
        (Shape::Fixed(fixed), Value::Bytes(bytes)) => usize::from(fixed.size == bytes.len()) * 8,
        (Shape::Bytes, Value::Bytes(_)) => 7,
        (Shape::Text, Value::Uuid(_)) => 8,
        (Shape::Enum(symbols), Value::Text(text)) => usize::from(symbols.symbols.contains(text)) * 9,
        (Shape::Text, Value::Text(_)) => 8,
        (Shape::Array(_), Value::List(_)) | (Shape::Map(_), Value::Map(_)) => 9,
        (Shape::Map(_), Value::Record(_)) => 5,
        (Shape::Record(record), value @ (Value::Record(_) | Value::Map(_))) => {
            // All required fields must be present; more matching fields score higher.
            let has = |field: &Field| value.get(&field.name).is_some();
            let is_whole = record.fields.iter().all(|field| has(field) || field.default.is_some());
            if is_whole { 10 + record.fields.iter().filter(|field| has(field)).count() } else { 0 }
        }
        (Shape::Union(branches), value) => {
            branches.iter().map(|branch| fitness(graph, *branch, value)).max().unwrap_or(0)
        }
        _ => 0,
    }
}
