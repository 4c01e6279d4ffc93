//! Resolves two schemas by Avro's rules: fields may be missing, new, renamed or promoted to a wider type.

use std::collections::HashMap;

use flott_registry::value::Names;

use super::default::default_value;
use super::{Branch, Default, Plan, RecordStep, Step};
use crate::schema::Schema;
use crate::schema::graph::{Enum, Field, Graph, Id, Logical, Record, Shape};

impl Plan {
    /// Plans decoding of `writer` messages as `reader`, or as written if there is none.
    pub fn new(writer: &Schema, reader: Option<&Schema>) -> Plan {
        Plan::of_graphs(writer.graph(), reader.map(Schema::graph), false)
    }

    pub(super) fn of_graphs(writer: &Graph, reader: Option<&Graph>, only_amends: bool) -> Plan {
        let reader = reader.unwrap_or(writer);
        let mut planner = Planner { writer, reader, only_amends, steps: Vec::new(), known: HashMap::new() };
        let root = match std::ptr::eq(writer, reader) {
            true => planner.step(Task::Written(writer.root)),
            false => planner.step(Task::Resolved(writer.root, reader.root)),
        };
        Plan { steps: planner.steps, root, has_hybrid_calendar: false }
    }
}

/// What a step decodes.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Task {
    /// A type of the writer's schema, as it was written.
    Written(Id),
    /// A writer type resolved to a reader type.
    Resolved(Id, Id),
    /// A default of the reader's schema.
    Default(Id),
}

struct Planner<'a> {
    writer: &'a Graph,
    reader: &'a Graph,
    /// Whether the reader schema gives only its aliases and defaults.
    only_amends: bool,
    steps: Vec<Step>,
    known: HashMap<Task, usize>,
}

impl<'a> Planner<'a> {
    fn step(&mut self, task: Task) -> usize {
        if let Some(at) = self.known.get(&task) {
            return *at;
        }
        // Reserve the index before planning nested types: records may be recursive.
        let at = self.steps.len();
        self.steps.push(Step::Null);
        self.known.insert(task, at);
        self.steps[at] = match task {
            Task::Written(id) => self.alone(self.writer, id, Task::Written),
            Task::Default(id) => self.alone(self.reader, id, Task::Default),
            Task::Resolved(write, read) => match self.resolve(write, read) {
                Step::Refuse(why, _) => Step::Refuse(why, Some(self.step(Task::Written(write)))),
                step => step,
            },
        };
        at
    }

    /// Plans a type without schema resolution.
    fn alone(&mut self, graph: &'a Graph, id: Id, task: fn(Id) -> Task) -> Step {
        let node = graph.node(id);
        match &node.shape {
            Shape::Undefined(name) => refuse(format!("unknown type '{name}'")),
            Shape::Null => Step::Null,
            Shape::Boolean => Step::Boolean,
            Shape::Int | Shape::Long => Step::Number(node.logical),
            Shape::Float => Step::Float,
            Shape::Double => Step::Double,
            Shape::Bytes => Step::Bytes(node.logical),
            Shape::Text => Step::Text { is_uuid: node.logical == Some(Logical::Uuid) },
            Shape::Fixed(fixed) => Step::Fixed(fixed.size, node.logical),
            Shape::Array(items) => {
                Step::Array { items: self.step(task(*items)), are_weightless: graph.is_weightless(*items) }
            }
            Shape::Map(values) => Step::Map(self.step(task(*values))),
            Shape::Union(branches) => {
                let branch = |id: &Id| Branch {
                    step: self.step(task(*id)),
                    name: graph.node(*id).branch_name().into(),
                };
                Step::Union(branches.iter().map(branch).collect())
            }
            Shape::Enum(symbols) => Step::Enum(symbols.symbols.iter().cloned().map(Ok).collect()),
            Shape::Record(record) => Step::Record(RecordStep {
                names: record.names.clone(),
                fields: record
                    .fields
                    .iter()
                    .enumerate()
                    .map(|(at, field)| (self.step(task(field.node)), Some(at)))
                    .collect(),
                written: record.names.clone(),
                defaults: Vec::new(),
                is_straight: true,
            }),
        }
    }

    fn resolve(&mut self, write: Id, read: Id) -> Step {
        let (writer, reader) = (self.writer, self.reader);
        let (from, to) = (writer.shape(write), reader.shape(read));
        let logical = writer.node(write).logical.or(reader.node(read).logical);
        match (from, to) {
            (Shape::Union(branches), _) => {
                let branch = |id: &Id| Branch {
                    step: self.step(Task::Resolved(*id, read)),
                    name: match best(writer.shape(*id), reader, to) {
                        Some(wanted) => reader.node(wanted).branch_name().into(),
                        None => writer.node(*id).branch_name().into(),
                    },
                };
                Step::Union(branches.iter().map(branch).collect())
            }
            (_, Shape::Union(_)) => match best(from, reader, to) {
                Some(wanted) => self.resolve(write, wanted),
                None if self.only_amends => self.alone(writer, write, Task::Written),
                None => refuse(format!(
                    "{} matches none of the types that the reader schema has here",
                    from.word()
                )),
            },
            (Shape::Array(items), Shape::Array(wanted)) => {
                let are_weightless = writer.is_weightless(*items);
                Step::Array { items: self.step(Task::Resolved(*items, *wanted)), are_weightless }
            }
            (Shape::Map(values), Shape::Map(wanted)) => {
                Step::Map(self.step(Task::Resolved(*values, *wanted)))
            }
            (Shape::Record(record), Shape::Record(wanted)) if self.only_amends => {
                self.amend_record(record, wanted)
            }
            _ if self.only_amends => self.alone(writer, write, Task::Written),
            (Shape::Int | Shape::Long, Shape::Int | Shape::Long) => Step::Number(logical),
            (Shape::Int | Shape::Long, Shape::Float | Shape::Double) => Step::NumberAsDouble,
            (Shape::Float, Shape::Double) => Step::FloatAsDouble,
            (Shape::Text, Shape::Bytes) => Step::TextAsBytes,
            (Shape::Bytes, Shape::Text) => Step::BytesAsText,
            (Shape::Enum(symbols), Shape::Enum(wanted)) => Step::Enum(resolve_enum(symbols, wanted)),
            (Shape::Record(record), Shape::Record(wanted)) => self.resolve_record(record, wanted),
            (Shape::Fixed(own), Shape::Fixed(wanted)) if own.size != wanted.size => refuse(format!(
                "{} has {} bytes, and {} in the reader schema",
                own.name.full, own.size, wanted.size
            )),
            _ if likeness(from, to) > 0 => self.alone(writer, write, Task::Written),
            _ => refuse(format!("{} where the reader schema has {}", from.word(), to.word())),
        }
    }

    fn resolve_record(&mut self, record: &Record, wanted: &Record) -> Step {
        let mut found = vec![false; wanted.fields.len()];
        let mut fields = Vec::with_capacity(record.fields.len());
        for field in &record.fields {
            let by_name = wanted.fields.iter().position(|other| other.name == field.name);
            let by_alias = || wanted.fields.iter().position(|other| other.aliases.contains(&field.name));
            let place = by_name.or_else(by_alias).filter(|at| !std::mem::replace(&mut found[*at], true));
            let task = place
                .map_or(Task::Written(field.node), |at| Task::Resolved(field.node, wanted.fields[at].node));
            fields.push((self.step(task), place));
        }
        let missing = wanted.fields.iter().enumerate().filter(|(at, _)| !found[*at]);
        let defaults =
            match missing.map(|(place, field)| self.default(place, field)).collect::<Result<Vec<_>, _>>() {
                Ok(defaults) => defaults,
                Err(why) => return refuse(why),
            };
        let is_straight =
            defaults.is_empty() && fields.iter().enumerate().all(|(at, (_, place))| *place == Some(at));
        Step::Record(RecordStep {
            names: wanted.names.clone(),
            fields,
            written: record.names.clone(),
            defaults,
            is_straight,
        })
    }

    /// Keeps all written fields, renames those that are aliases, and adds the missing ones that have a default.
    fn amend_record(&mut self, record: &Record, wanted: &Record) -> Step {
        let (mut names, mut fields, mut defaults) = (Vec::new(), Vec::new(), Vec::new());
        for (at, field) in record.fields.iter().enumerate() {
            let is_alias = |other: &&Field| {
                other.aliases.contains(&field.name)
                    && record.names.position(&other.name).is_none()
                    && !names.contains(&&*other.name)
            };
            let by_name = wanted.fields.iter().find(|other| other.name == field.name);
            let other = by_name.or_else(|| wanted.fields.iter().find(is_alias));
            let task =
                other.map_or(Task::Written(field.node), |other| Task::Resolved(field.node, other.node));
            names.push(&*other.unwrap_or(field).name);
            fields.push((self.step(task), Some(at)));
        }
        for field in &wanted.fields {
            if !names.iter().any(|name| name.eq_ignore_ascii_case(&field.name))
                && let Ok(default) = self.default(names.len(), field)
            {
                names.push(&field.name);
                defaults.push(default);
            }
        }
        let (names, written) = (Names::new(names), record.names.clone());
        Step::Record(RecordStep { names, fields, written, is_straight: defaults.is_empty(), defaults })
    }

    fn default(&mut self, place: usize, field: &Field) -> Result<Default, String> {
        let at = |why: &dyn std::fmt::Display| format!("field '{}': {why}", field.name);
        let Some(default) = &field.default else {
            return Err(at(&"it is missing in the message, and the reader schema has no default for it"));
        };
        let value = default_value(self.reader, field.node, default).map_err(|why| at(&why))?;
        let mut message = Vec::new();
        crate::value::put(self.reader, field.node, &value, &mut message).map_err(|fault| at(&fault))?;
        Ok(Default { place, value, message, step: self.step(Task::Default(field.node)) })
    }
}

fn refuse(why: String) -> Step {
    Step::Refuse(why, None)
}

/// The first best-matching branch of `to`, if it is a union.
fn best(from: &Shape, reader: &Graph, to: &Shape) -> Option<Id> {
    let Shape::Union(branches) = to else { return None };
    let best = branches.iter().rev().max_by_key(|branch| likeness(from, reader.shape(**branch)))?;
    (likeness(from, reader.shape(*best)) > 0).then_some(*best)
}

fn resolve_enum(symbols: &Enum, wanted: &Enum) -> Vec<Result<String, String>> {
    let resolve = |symbol: &String| match (&wanted.default, wanted.symbols.contains(symbol)) {
        (_, true) => Ok(symbol.clone()),
        (Some(default), false) => Ok(default.clone()),
        (None, false) => {
            Err(format!("the reader schema has no symbol '{symbol}' in {}, and no default", wanted.name.full))
        }
    };
    symbols.symbols.iter().map(resolve).collect()
}

/// Scores a writer type against a reader type: 0 if incompatible, higher if the names match too.
fn likeness(from: &Shape, to: &Shape) -> u8 {
    let named = |is_same: bool| if is_same { 3 } else { 1 };
    match (from, to) {
        (Shape::Null, Shape::Null)
        | (Shape::Boolean, Shape::Boolean)
        | (Shape::Int, Shape::Int)
        | (Shape::Long, Shape::Long)
        | (Shape::Float, Shape::Float)
        | (Shape::Double, Shape::Double)
        | (Shape::Bytes, Shape::Bytes)
        | (Shape::Text, Shape::Text)
        | (Shape::Array(_), Shape::Array(_))
        | (Shape::Map(_), Shape::Map(_)) => 3,
        (Shape::Record(from), Shape::Record(to)) => named(to.name.is_meant_by(&from.name)),
        (Shape::Enum(from), Shape::Enum(to)) => named(to.name.is_meant_by(&from.name)),
        (Shape::Fixed(from), Shape::Fixed(to)) => named(to.name.is_meant_by(&from.name)),
        (Shape::Int, Shape::Long) | (Shape::Long, Shape::Int) => 2,
        (Shape::Int | Shape::Long, Shape::Double) | (Shape::Float, Shape::Double) => 2,
        (Shape::Int | Shape::Long, Shape::Float)
        | (Shape::Text, Shape::Bytes)
        | (Shape::Bytes, Shape::Text) => 1,
        // The branches decide.
        (Shape::Union(_), _) | (_, Shape::Union(_)) => 1,
        _ => 0,
    }
}
