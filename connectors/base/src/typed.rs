//! Tables as streams of a program's own types. Options are those of SQL, and fields are columns by their serde names.
//!
//! ```ignore
//! let orders = Table::new(flott::postgres::cdc(), "orders")
//!     .options([("hostname", "db"), ("database-name", "shop"), ("table-name", "orders")])
//!     .primary_key(["id"])
//!     .changes::<Order>(&env)?;
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow_schema::{DataType, Field, FieldRef};
use flott_connectors::change::{Change, Operation};
use flott_dataflow::api::{ChangeStream, DataStream, StreamEnv};
use flott_dataflow::batch::{Batch, Record};
use flott_dataflow::columnar::{ChangeBatch, Kinds, RowKind};
use flott_dataflow::time::WatermarkStrategy;
use flott_schema::graph::Partitioning;
use flott_schema::{Error, Result};
use flott_types::connector::{Changelog, Scan, ScanRequest, TableConnector, TableInfo, Write};
use flott_types::held::{HeldTable, hold};
pub use flott_types::{Column, Type};
use serde_arrow::schema::{SchemaLike, TracingOptions};

/// A table of a connector.
#[derive(Clone)]
#[must_use]
pub struct Table {
    connector: Arc<dyn TableConnector>,
    name: String,
    options: BTreeMap<String, String>,
    key: Vec<String>,
    types: BTreeMap<String, Type>,
}

impl Table {
    /// `name` labels the source or sink, and identifies its state in snapshots.
    pub fn new(connector: Arc<dyn TableConnector>, name: &str) -> Self {
        let options = [("connector".into(), connector.name().into())].into();
        Table { connector, name: name.into(), options, key: Vec::new(), types: BTreeMap::new() }
    }

    /// Adds options of the `WITH` clause.
    pub fn options<K: Into<String>, V: Into<String>>(
        mut self,
        options: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        self.options.extend(options.into_iter().map(|(key, value)| (key.into(), value.into())));
        self
    }

    /// With a key, writes are upserts.
    pub fn primary_key<S: Into<String>>(self, fields: impl IntoIterator<Item = S>) -> Self {
        Table { key: fields.into_iter().map(Into::into).collect(), ..self }
    }

    /// Sets the type of a field's column, such as a timestamp or decimal for a `String`.
    pub fn column(mut self, field: &str, ty: Type) -> Self {
        self.types.insert(field.into(), ty);
        self
    }

    /// The rows of a table that only grows, or is read once.
    pub fn read<T: Record>(&self, env: &StreamEnv) -> Result<DataStream<T>> {
        let (scan, stream, fields) = self.scan::<T>(env)?;
        if scan.changelog() != Changelog::Append {
            return Err(self.error("its rows change; call `changes` instead of `read`"));
        }
        let name = self.name.clone();
        Ok(stream.to_records(move |batch| decode(&name, &fields, &batch).map(Batch::of)))
    }

    /// The changes of a table, from one task and in order. Follow it with `key_by` to keep the order of each key.
    pub fn changes<T: Record>(&self, env: &StreamEnv) -> Result<DataStream<Change<T>>> {
        let ((_, stream, fields), name) = (self.scan::<T>(env)?, self.name.clone());
        let convert =
            move |batch: ChangeBatch| Ok(Batch::of(paired(batch.kinds(), decode(&name, &fields, &batch)?)));
        Ok(stream.to_records(convert).parallelism(1))
    }

    /// Appends rows, or upserts them if the table has a key.
    pub fn write<T: Record>(&self, rows: &DataStream<T>) -> Result<()> {
        let (info, fields) = self.info::<T>()?;
        let (write, name) = (self.connector.write(&info)?, self.name.clone());
        let convert = move |batch: Batch<T>| encode(&name, &fields, &batch.records);
        self.sink(&*write, info, converted(rows, !self.key.is_empty(), convert))
    }

    /// Applies changes to a table with a key.
    pub fn write_changes<T: Record>(&self, changes: &DataStream<Change<T>>) -> Result<()> {
        let (info, fields) = self.info::<T>()?;
        let (write, name) = (self.connector.write(&info)?, self.name.clone());
        if write.changelog() == Changelog::Append {
            return Err(self.error("it takes no updates; call `primary_key`"));
        }
        let convert = move |batch: Batch<Change<T>>| {
            let (mut kinds, mut rows) = (Vec::new(), Vec::new());
            for Change { before, after, .. } in batch.records {
                kinds.extend_from_slice(match (&before, &after) {
                    (Some(_), Some(_)) => &[RowKind::UpdateBefore, RowKind::UpdateAfter],
                    (Some(_), None) => &[RowKind::Delete],
                    (None, Some(_)) => &[RowKind::Insert],
                    (None, None) => {
                        return Err(Error::bad_input(format!("table '{name}' cannot be truncated by a job")));
                    }
                });
                rows.extend(before.into_iter().chain(after));
            }
            encode(&name, &fields, &rows)?.with_kinds(Kinds::Each(kinds.into()))
        };
        self.sink(&*write, info, converted(changes, true, convert))
    }

    fn sink(&self, write: &dyn Write, mut info: TableInfo, rows: ChangeStream) -> Result<()> {
        let uid = format!("{} sink", self.name);
        info.primary_key = write.key().unwrap_or(info.primary_key);
        if !write.delivery().is_held() || info.primary_key.is_empty() {
            return write.build(rows, &uid);
        }
        write.build(
            hold(&rows, HeldTable { is_copy: is_copy(&rows), ..HeldTable::of(&uid, &info, write) }),
            &uid,
        )
    }

    fn scan<T: Record>(&self, env: &StreamEnv) -> Result<(Box<dyn Scan>, ChangeStream, Vec<FieldRef>)> {
        let (info, fields) = self.info::<T>()?;
        let (scan, needed) = (self.connector.scan(&info)?, (0..fields.len()).map(|at| vec![at]).collect());
        let (uid, watermarks) = (format!("{} source", self.name), WatermarkStrategy::no_watermarks());
        let stream = scan.build(env, ScanRequest { uid, needed, watermarks })?;
        Ok((scan, stream, fields))
    }

    fn info<T: Record>(&self) -> Result<(TableInfo, Vec<FieldRef>)> {
        let tracing = TracingOptions::default().enums_without_data_as_strings(true).map_as_struct(false);
        let traced = Vec::<FieldRef>::from_type::<T>(tracing)
            .map_err(|error| self.error(&format!("its rows must be structs with named fields: {error}")))?;
        let position = |name: &String| {
            let found = traced.iter().position(|field| field.name() == name);
            found.ok_or_else(|| self.error(&format!("{} has no field `{name}`", std::any::type_name::<T>())))
        };
        self.types.keys().try_for_each(|name| position(name).map(drop))?;
        let column = |field: &FieldRef| {
            let ty = self.types.get(field.name()).cloned().or_else(|| sql_type(field.data_type()));
            let unknown =
                || self.error(&format!("the field `{}` has no SQL type; call `column`", field.name()));
            Ok(Column::new(field.name(), ty.ok_or_else(unknown)?))
        };
        let columns = traced.iter().map(column).collect::<Result<Vec<_>>>()?;
        let fields =
            columns.iter().map(|column| Field::new(&column.name, column.ty.arrow(), true).into()).collect();
        let primary_key = self.key.iter().map(position).collect::<Result<_>>()?;
        let (name, options) = (self.name.clone(), self.options.clone());
        Ok((TableInfo { name, columns, primary_key, options, ..TableInfo::default() }, fields))
    }

    fn error(&self, what: &str) -> Error {
        Error::configuration(format!("table '{}': {what}", self.name))
    }
}

/// Whether nothing on the way from the sources could aggregate or join: that takes a key, or a second input.
fn is_copy(rows: &ChangeStream) -> bool {
    let (mut unvisited, mut visited) = (rows.upstreams().to_vec(), BTreeSet::new());
    while let Some(input) = unvisited.pop() {
        if input.logical_input > 0
            || matches!(input.partitioning, Some(Partitioning::KeyGroup | Partitioning::Global))
        {
            return false;
        }
        if visited.insert(input.node) {
            rows.env().with_node(input.node, |node| unvisited.extend_from_slice(&node.inputs));
        }
    }
    true
}

/// Between different numbers of tasks, batches go round-robin. One task keeps the order of each upstream task.
fn converted<T: Record>(
    stream: &DataStream<T>,
    keeps_order: bool,
    convert: impl FnMut(Batch<T>) -> Result<ChangeBatch> + Clone + Send + Sync + 'static,
) -> ChangeStream {
    let changes = stream.to_changes(convert);
    if keeps_order { changes.parallelism(1).max_parallelism(1) } else { changes }
}

fn sql_type(ty: &DataType) -> Option<Type> {
    let inner = |field: &FieldRef| sql_type(field.data_type()).map(Box::new);
    Some(match ty {
        DataType::Boolean => Type::Boolean,
        DataType::Int8 => Type::TinyInt,
        DataType::Int16 | DataType::UInt8 => Type::SmallInt,
        DataType::Int32 | DataType::UInt16 => Type::Int,
        DataType::Int64 | DataType::UInt32 | DataType::UInt64 => Type::BigInt,
        DataType::Float32 => Type::Float,
        DataType::Float64 => Type::Double,
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Dictionary(..) => Type::String,
        DataType::Binary | DataType::LargeBinary => Type::Bytes,
        DataType::List(item) | DataType::LargeList(item) => match item.data_type() {
            DataType::UInt8 => Type::Bytes,
            _ => Type::Array(inner(item)?),
        },
        DataType::Map(entry, _) => match entry.data_type() {
            DataType::Struct(parts) => Type::Map(inner(parts.first()?)?, inner(parts.get(1)?)?),
            _ => return None,
        },
        DataType::Struct(fields) => {
            let column = |field: &FieldRef| Some(Column::new(field.name(), *inner(field)?));
            Type::Row(fields.iter().map(column).collect::<Option<_>>()?)
        }
        _ => return None,
    })
}

fn decode<T: Record>(table: &str, fields: &[FieldRef], batch: &ChangeBatch) -> Result<Vec<T>> {
    serde_arrow::from_arrow(fields, batch.columns()).map_err(|error| {
        Error::bad_input(format!(
            "table '{table}': {error}; a field whose column can be null must be an Option"
        ))
    })
}

fn encode<T: Record>(table: &str, fields: &[FieldRef], rows: &[T]) -> Result<ChangeBatch> {
    let columns = serde_arrow::to_arrow(fields, rows);
    ChangeBatch::new(
        rows.len(),
        columns.map_err(|error| Error::bad_input(format!("table '{table}': {error}")))?,
    )
}

/// The old and the new row of an update become one change.
fn paired<T>(kinds: &Kinds, rows: Vec<T>) -> Vec<Change<T>> {
    let mut rows = rows.into_iter().enumerate().map(|(at, row)| (kinds.get(at), row)).peekable();
    let next = || {
        Some(match rows.next()? {
            (RowKind::Insert, row) => Change::insert(row),
            (RowKind::Delete, row) => Change::delete(row),
            (RowKind::UpdateAfter, row) => Change { operation: Operation::Update, ..Change::insert(row) },
            (RowKind::UpdateBefore, before) => match rows.next_if(|row| row.0 == RowKind::UpdateAfter) {
                Some((_, after)) => Change::update(before, after),
                None => Change::delete(before),
            },
        })
    };
    std::iter::from_fn(next).collect()
}

#[cfg(test)]
mod tests {
    use flott_connectors::Connectors;

    use super::*;

    #[test]
    fn only_a_stream_without_keys_is_a_copy() {
        let env = StreamEnv::default();
        let changes = |numbers: &DataStream<u64>| numbers.to_changes(|_| ChangeBatch::new(0, Vec::new()));
        let numbers = env.from_collection(vec![1u64]).map(|n| n + 1);
        assert!(is_copy(&changes(&numbers)));
        assert!(!is_copy(&changes(&numbers.key_by(|n| n % 2).sum(|n| n).map(|n| n + 1))));
    }
}
