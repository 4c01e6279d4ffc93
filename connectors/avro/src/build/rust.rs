//! Generates Rust type definitions.

use std::collections::{HashMap, HashSet};
use std::fmt::Write;

use serde_json::Value as Json;

use super::names;
use crate::schema::Schema;
use crate::schema::graph::{Enum, Field, Graph, Id, Logical, Record, Shape, Unit};

const DERIVES: &str = "serde::Serialize, serde::Deserialize";

/// The types of a schema, the outermost first.
pub fn write(schema: &Schema) -> String {
    let graph = schema.graph();
    let mut writer =
        Writer { graph, kinds: names::kinds(graph), unions: HashMap::new(), text: String::new() };
    let _ = writeln!(writer.text, "// Made from the Avro schema {} by flott_avro::build.\n", schema.name());
    let mut seen = HashSet::new();
    let mut next = vec![graph.root];
    while let Some(id) = next.pop() {
        if !seen.insert(id) {
            continue;
        }
        let within: Vec<Id> = match graph.shape(id) {
            Shape::Array(inner) | Shape::Map(inner) => vec![*inner],
            Shape::Union(branches) => branches.clone(),
            Shape::Record(record) => {
                writer.record(id, record, (id == graph.root).then(|| schema.text()));
                record.fields.iter().map(|field| field.node).collect()
            }
            Shape::Enum(symbols) => {
                writer.symbols(id, symbols);
                Vec::new()
            }
            _ => Vec::new(),
        };
        next.extend(within.into_iter().rev());
    }
    writer.text
}

struct Writer<'a> {
    graph: &'a Graph,
    kinds: HashMap<Id, String>,
    /// The enums for unions of several types.
    unions: HashMap<Id, String>,
    text: String,
}

/// A Rust type, and how serde must treat fields of that type.
struct Rust {
    name: String,
    /// Bytes, which serde would otherwise treat as a list of numbers.
    are_bytes: bool,
}

impl From<String> for Rust {
    fn from(name: String) -> Rust {
        Rust { name, are_bytes: false }
    }
}

impl Writer<'_> {
    // Writing to a String cannot fail.
    fn line(&mut self, indent: usize, line: &str) {
        let _ = writeln!(self.text, "{:1$}{line}", "", indent * 4);
    }

    fn doc(&mut self, indent: usize, doc: Option<&str>) {
        for line in doc.unwrap_or_default().lines() {
            self.line(indent, format!("/// {line}").trim_end());
        }
    }

    fn record(&mut self, id: Id, record: &Record, schema: Option<&str>) {
        let kind = self.kinds[&id].clone();
        let mut taken = HashSet::new();
        let fields: Vec<(String, &Field, Rust)> = record
            .fields
            .iter()
            .map(|field| {
                let name = names::unlike(names::field(&field.name), |name| taken.contains(name));
                taken.insert(name.clone());
                let rust = self.rust(field.node, &format!("{kind}{}", names::kind(&field.name)), id);
                (name, field, rust)
            })
            .collect();
        self.doc(0, record.doc.as_deref().or(Some(&format!("The record {}.", record.name.full))));
        self.line(0, &format!("#[derive(Clone, Debug, PartialEq, {DERIVES})]"));
        self.line(0, &format!("pub struct {kind} {{"));
        let mut defaults = Vec::new();
        for (name, field, rust) in fields {
            self.doc(1, field.doc.as_deref());
            self.doc(1, self.graph.node(self.inner(field.node)).logical.and_then(unit_doc));
            let mut options: Vec<String> = Vec::new();
            if name.trim_start_matches("r#") != field.name {
                options.push(format!("rename = {:?}", field.name));
            }
            options.extend(field.aliases.iter().map(|alias| format!("alias = {alias:?}")));
            match field.default.as_ref().and_then(|default| self.default(field.node, default)) {
                Some(value) if value.is_empty() => options.push("default".into()),
                Some(value) => {
                    let function = format!("default_{}", name.trim_start_matches("r#"));
                    options.push(format!("default = \"{kind}::{function}\""));
                    defaults.push(format!("fn {function}() -> {} {{\n        {value}\n    }}", rust.name));
                }
                None => {}
            }
            if rust.are_bytes {
                options.push("with = \"flott_avro::bytes\"".into());
            }
            if !options.is_empty() {
                self.line(1, &format!("#[serde({})]", options.join(", ")));
            }
            self.line(1, &format!("pub {name}: {},", rust.name));
        }
        self.line(0, "}\n");
        if schema.is_some() || !defaults.is_empty() {
            self.line(0, &format!("impl {kind} {{"));
            if let Some(schema) = schema {
                self.line(1, "/// The schema that this type was made from.");
                self.line(1, &format!("pub const SCHEMA: &'static str = {schema:?};"));
            }
            for (at, default) in defaults.iter().enumerate() {
                if at > 0 || schema.is_some() {
                    self.line(0, "");
                }
                self.line(1, default);
            }
            self.line(0, "}\n");
        }
    }

    fn symbols(&mut self, id: Id, symbols: &Enum) {
        let kind = self.kinds[&id].clone();
        self.doc(0, symbols.doc.as_deref().or(Some(&format!("The symbols of {}.", symbols.name.full))));
        self.line(
            0,
            &format!("#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, {DERIVES})]"),
        );
        let variants = symbols.symbols.iter().map(|symbol| (names::kind(symbol), symbol.clone(), None));
        self.variants(&kind, variants.collect());
    }

    /// Writes an enum. Each variant is given as Rust name, serde name and payload.
    fn variants(&mut self, kind: &str, variants: Vec<(String, String, Option<String>)>) {
        self.line(0, &format!("pub enum {kind} {{"));
        let mut taken = HashSet::new();
        for (name, own, content) in variants {
            let name = names::unlike(name, |name| taken.contains(name));
            taken.insert(name.clone());
            self.doc(1, Some(&format!("`{own}`")));
            if name != own {
                self.line(1, &format!("#[serde(rename = {own:?})]"));
            }
            let content = content.map_or_else(String::new, |content| format!("({content})"));
            self.line(1, &format!("{name}{content},"));
        }
        self.line(0, "}\n");
    }

    /// The non-null type of a nullable union.
    fn inner(&self, id: Id) -> Id {
        match self.graph.shape(id) {
            Shape::Union(branches) => match self.others(branches)[..] {
                [only] => only,
                _ => id,
            },
            _ => id,
        }
    }

    fn others(&self, branches: &[Id]) -> Vec<Id> {
        branches.iter().copied().filter(|branch| !matches!(self.graph.shape(*branch), Shape::Null)).collect()
    }

    /// The type of a field of record `owner`. `union` names the enum, if one is needed.
    fn rust(&mut self, id: Id, union: &str, owner: Id) -> Rust {
        let graph = self.graph;
        let node = graph.node(id);
        let plain = |name: &str| Rust::from(name.to_string());
        match &node.shape {
            _ if node.is_decimal() => plain("flott_avro::Decimal"),
            _ if node.logical == Some(Logical::Uuid) => plain("flott_avro::Uuid"),
            Shape::Undefined(_) | Shape::Null => plain("()"),
            Shape::Boolean => plain("bool"),
            Shape::Int => plain("i32"),
            Shape::Long => plain("i64"),
            Shape::Float => plain("f32"),
            Shape::Double => plain("f64"),
            Shape::Text => plain("String"),
            Shape::Bytes | Shape::Fixed(_) => Rust { name: "Vec<u8>".into(), are_bytes: true },
            Shape::Enum(_) => self.kinds[&id].clone().into(),
            Shape::Record(_) if self.holds(id, owner) => format!("Box<{}>", self.kinds[&id]).into(),
            Shape::Record(_) => self.kinds[&id].clone().into(),
            Shape::Array(items) => format!("Vec<{}>", self.item(*items, union, owner)).into(),
            Shape::Map(values) => {
                format!("std::collections::BTreeMap<String, {}>", self.item(*values, union, owner)).into()
            }
            Shape::Union(branches) => {
                let others = self.others(branches);
                let inner = match others[..] {
                    [] => return plain("()"),
                    [only] => self.rust(only, union, owner),
                    _ => self.union(id, &others, union, owner).into(),
                };
                match others.len() == branches.len() {
                    true => inner,
                    false => Rust { name: format!("Option<{}>", inner.name), ..inner },
                }
            }
        }
    }

    /// The element type of a list or map, which needs no extra `Box`.
    fn item(&mut self, id: Id, union: &str, owner: Id) -> String {
        let item = self.content(id, union, owner);
        item.strip_prefix("Box<").and_then(|item| item.strip_suffix('>')).map_or(item.clone(), String::from)
    }

    /// The type in a nested position, where serde's bytes attribute does not apply.
    fn content(&mut self, id: Id, union: &str, owner: Id) -> String {
        let rust = self.rust(id, union, owner);
        if rust.are_bytes { rust.name.replace("Vec<u8>", "flott_avro::bytes::ByteBuf") } else { rust.name }
    }

    fn union(&mut self, id: Id, branches: &[Id], name: &str, owner: Id) -> String {
        if let Some(name) = self.unions.get(&id) {
            return name.clone();
        }
        let is_taken =
            |name: &str| self.kinds.values().chain(self.unions.values()).any(|taken| taken == name);
        let name = names::unlike(name.into(), is_taken);
        self.unions.insert(id, name.clone());
        let graph = self.graph;
        let short = |branch: &Id| graph.node(*branch).branch_name().rsplit('.').next().unwrap_or_default();
        let variants = branches.iter().map(|branch| {
            let content = self.content(*branch, &format!("{name}Item"), owner);
            let is_alone = branches.iter().filter(|other| short(other) == short(branch)).count() == 1;
            let own = if is_alone { short(branch) } else { graph.node(*branch).branch_name() };
            (names::kind(short(branch)), own.to_string(), Some(content))
        });
        let variants: Vec<_> = variants.collect();
        self.doc(0, Some("One of several types."));
        self.line(0, &format!("#[derive(Clone, Debug, PartialEq, {DERIVES})]"));
        self.variants(&name, variants);
        name
    }

    /// Whether `record` contains `other` with no list or map in between, so it needs a `Box` to have a finite
    /// size.
    fn holds(&self, record: Id, other: Id) -> bool {
        let (mut seen, mut next) = (HashSet::new(), vec![record]);
        while let Some(id) = next.pop() {
            if id == other {
                return true;
            }
            if seen.insert(id) {
                match self.graph.shape(id) {
                    Shape::Union(branches) => next.extend(branches),
                    Shape::Record(record) => next.extend(record.fields.iter().map(|field| field.node)),
                    _ => {}
                }
            }
        }
        false
    }

    /// The expression for a default; empty if it equals the type's default, `None` if there is no expression.
    fn default(&self, id: Id, default: &Json) -> Option<String> {
        let node = self.graph.node(id);
        let is_plain =
            node.logical.is_none_or(|logical| !matches!(logical, Logical::Uuid) && !node.is_decimal());
        let value = match (&node.shape, default) {
            (Shape::Union(branches), Json::Null) if self.others(branches).len() < branches.len() => {
                String::new()
            }
            (Shape::Union(branches), other) if self.others(branches).len() == 1 => {
                let value = self.default(self.inner(id), other)?;
                let value = if value.is_empty() { "Default::default()".into() } else { value };
                if branches.len() > 1 { format!("Some({value})") } else { value }
            }
            (Shape::Boolean, Json::Bool(false)) => String::new(),
            (Shape::Boolean, Json::Bool(true)) => "true".into(),
            (Shape::Int | Shape::Long, Json::Number(number)) if number.as_i64() == Some(0) => String::new(),
            (Shape::Int | Shape::Long, Json::Number(number)) => number.as_i64()?.to_string(),
            (Shape::Float | Shape::Double, Json::Number(number)) if number.as_f64() == Some(0.0) => {
                String::new()
            }
            (Shape::Float | Shape::Double, Json::Number(number)) => format!("{:?}", number.as_f64()?),
            (Shape::Text, Json::String(text)) if text.is_empty() && is_plain => String::new(),
            (Shape::Text, Json::String(text)) if is_plain => format!("{text:?}.into()"),
            (Shape::Bytes, Json::String(text)) if text.is_empty() && is_plain => String::new(),
            (Shape::Array(_), Json::Array(items)) if items.is_empty() => String::new(),
            (Shape::Map(_), Json::Object(entries)) if entries.is_empty() => String::new(),
            (Shape::Enum(symbols), Json::String(symbol)) if symbols.symbols.contains(symbol) => {
                format!("{}::{}", self.kinds[&id], names::kind(symbol))
            }
            _ => return None,
        };
        Some(value)
    }
}

/// Documents the unit of a temporal logical type.
fn unit_doc(logical: Logical) -> Option<&'static str> {
    Some(match logical {
        Logical::Date => "Days since 1970-01-01.",
        Logical::Time(Unit::Millis) => "Milliseconds since midnight.",
        Logical::Time(_) => "Microseconds since midnight.",
        Logical::Timestamp(Unit::Millis) => "Milliseconds since 1970-01-01, UTC.",
        Logical::Timestamp(Unit::Micros) => "Microseconds since 1970-01-01, UTC.",
        Logical::Timestamp(Unit::Nanos) => "Nanoseconds since 1970-01-01, UTC.",
        Logical::LocalTimestamp(Unit::Millis) => "Milliseconds since 1970-01-01, local time.",
        Logical::LocalTimestamp(Unit::Micros) => "Microseconds since 1970-01-01, local time.",
        Logical::LocalTimestamp(Unit::Nanos) => "Nanoseconds since 1970-01-01, local time.",
        Logical::Duration => "Months, days and milliseconds, four bytes each, the lowest first.",
        _ => return None,
    })
}
