//! Selects the union branch for a typed value.

use std::fmt;

use crate::schema::graph::{Graph, Id, Logical, Shape};

/// What serde reveals about a value before it is written.
#[derive(Clone, Copy)]
pub enum Given<'a> {
    Null,
    Bool,
    Whole(i128),
    Float,
    Double,
    Text(&'a str),
    Bytes(usize),
    List,
    Map,
    Record,
}

impl fmt::Display for Given<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Given::Null => f.write_str("nothing"),
            Given::Bool => f.write_str("true or false"),
            Given::Whole(number) => write!(f, "{number}"),
            Given::Float | Given::Double => f.write_str("a number with a fraction"),
            Given::Text(text) => write!(f, "{:?}", text.chars().take(80).collect::<String>()),
            Given::Bytes(len) => write!(f, "{len} bytes"),
            Given::List => f.write_str("a list"),
            Given::Map => f.write_str("a map"),
            Given::Record => f.write_str("a struct"),
        }
    }
}

/// The first best-matching branch.
#[inline]
pub fn choose(graph: &Graph, branches: &[Id], given: Given<'_>) -> Option<usize> {
    let mut best = (0, None);
    for (at, branch) in branches.iter().enumerate() {
        let fitness = fitness(graph, *branch, given);
        if fitness > best.0 {
            best = (fitness, Some(at));
        }
    }
    best.1
}

/// Scores a value against a type: 0 if incompatible, higher if lossless.
fn fitness(graph: &Graph, id: Id, given: Given<'_>) -> u8 {
    let node = graph.node(id);
    let is_decimal = matches!(node.logical, Some(Logical::Decimal { .. } | Logical::BigDecimal));
    match (&node.shape, given) {
        (Shape::Null, Given::Null) | (Shape::Boolean, Given::Bool) => 9,
        (Shape::Long, Given::Whole(_)) => 8,
        (Shape::Int, Given::Whole(number)) => u8::from(i32::try_from(number).is_ok()) * 7,
        (Shape::Float, Given::Float) | (Shape::Double, Given::Double) => 9,
        (Shape::Double, Given::Float) => 8,
        (Shape::Double, Given::Whole(_)) | (Shape::Float, Given::Double) => 5,
        (Shape::Float, Given::Whole(_)) => 4,
        (Shape::Enum(symbols), Given::Text(text)) => {
            u8::from(symbols.symbols.iter().any(|symbol| symbol == text)) * 9
        }
        (Shape::Text, Given::Text(_)) => 8,
        (_, Given::Text(_) | Given::Whole(_) | Given::Double | Given::Float) if is_decimal => 6,
        (Shape::Fixed(_), Given::Text(_)) if node.logical == Some(Logical::Uuid) => 6,
        (Shape::Fixed(fixed), Given::Bytes(len)) => u8::from(fixed.size == len) * 9,
        (Shape::Bytes, Given::Bytes(_)) if !is_decimal => 8,
        (Shape::Bytes, Given::Text(_)) => 2,
        (Shape::Array(_), Given::List) => 9,
        (Shape::Map(_), Given::Map) | (Shape::Record(_), Given::Record) => 9,
        (Shape::Record(_), Given::Map) | (Shape::Map(_), Given::Record) => 5,
        _ => 0,
    }
}

/// Finds a branch by type name, with or without namespace, or by the kind of an unnamed type, such as
/// `String` or `Long`.
pub fn named(graph: &Graph, branches: &[Id], name: &str) -> Option<usize> {
    branches.iter().position(|branch| {
        let node = graph.node(*branch);
        let word = match &node.shape {
            shape if shape.name().is_some() => {
                return shape.name().is_some_and(|own| own.full == name || own.short() == name);
            }
            Shape::Bytes if node.logical == Some(Logical::BigDecimal) => "BigDecimal",
            Shape::Union(_) | Shape::Undefined(_) => return false,
            _ => node.branch_name(),
        };
        word == name
    })
}
