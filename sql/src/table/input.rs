//! A DataStream as a table: a temporary table whose scan converts the records.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use arrow_array::TimestampMillisecondArray;
use flott_dataflow::api::{ChangeStream, DataStream, StreamEnv};
use flott_dataflow::batch::{Batch, NO_TIMESTAMP, Record};
use flott_dataflow::columnar::{ChangeBatch, KeyColumn, Kinds, RowKind};
use flott_dataflow::program::Upstream;
use flott_schema::{Error, Result};
use flott_syntax::Action;
use flott_types::connector::{Changelog, ScanRequest};
use flott_types::{Column, Type};

use super::connector::{CONNECTOR, StreamScan, is_bounded};
use super::environment::TableEnvironment;
use super::expr::col;
use super::operations::{Table, position};
use super::records::{ChangeRow, Converter, Direction, Fields, natural};
use super::schema::Schema;
use super::step::Text;
use crate::catalog::{Database, Space};

/// What the changes of a stream mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChangelogMode {
    /// Each update and delete retracts a row that equals an earlier one.
    Retract,
    /// A row replaces or deletes the one with its primary key.
    Upsert,
}

/// The tasks that convert a stream in its order, unless those are the job's. Between different numbers of tasks,
/// batches go round-robin.
fn own_tasks(env: &StreamEnv, upstreams: &[Upstream], must_keep_order: bool) -> Option<u32> {
    let mut all = BTreeSet::new();
    for upstream in upstreams {
        let mut tasks = None;
        env.with_node(upstream.node, |node| {
            _ = tasks.get_or_insert(node.force_single.then_some(1).or(node.parallelism))
        });
        all.insert(tasks.flatten().filter(|_| upstream.partitioning.is_none()));
    }
    if all.len() == 1 { all.pop_first().flatten() } else { must_keep_order.then_some(1) }
}

/// The physical columns of a stream's table, and whether the last holds the timestamps of the records.
fn physical<T>(fields: &Fields, schema: &Schema) -> Result<(Vec<Column>, bool)> {
    if schema.event_time.is_some() && schema.watermark.is_some() {
        return Err(Error::user("a schema has both event_time and watermark")
            .with_remedy("keep the stream's watermarks, or compute new ones"));
    }
    let time = schema.event_time.as_ref().or(schema.watermark.as_ref().map(|(column, _)| column));
    let mut columns = Vec::new();
    for (name, shape) in &fields.all {
        let ty = natural(shape).ok_or_else(|| {
            let record = std::any::type_name::<T>();
            Error::user(format!(
                "the field `{name}: {shape}` of {record} has no SQL type; map the stream to a plainer record"
            ))
        })?;
        let is_time = Some(name) == time && ty == Type::BigInt;
        columns.push(Column::new(name, if is_time { Type::TimestampLtz(3) } else { ty }));
    }
    let is_new = |name: &&String| {
        !columns.iter().any(|column| column.name == **name)
            && !schema.computed.iter().any(|(other, _)| other == *name)
    };
    let appended = schema.event_time.as_ref().filter(is_new);
    columns.extend(appended.map(|name| Column::new(name, Type::TimestampLtz(3))));
    let names = Vec::from_iter(columns.iter().map(|column| column.name.clone()));
    for (name, ty) in &schema.types {
        if Some(name) == appended && !matches!(ty, Type::Timestamp(3) | Type::TimestampLtz(3)) {
            return Err(Error::user(format!("column '{name}' holds timestamps"))
                .with_remedy("declare it TIMESTAMP(3) or TIMESTAMP_LTZ(3)"));
        }
        columns[position(&names, name)?].ty = ty.clone();
    }
    Ok((columns, appended.is_some()))
}

fn definition(path: &str, columns: &[Column], schema: &Schema, scan: &StreamScan) -> Text {
    let named = |name: &str| Text::default().names([name]);
    let mut all =
        Vec::from_iter(columns.iter().map(|column| named(&column.name).sql(&format!(" {}", column.ty))));
    all.extend(
        schema.computed.iter().map(|(name, value)| named(name).sql(" AS ").text(value.clone().text())),
    );
    let watermark =
        schema.watermark.clone().or(schema.event_time.as_ref().map(|name| (name.clone(), col(name))));
    all.extend(
        watermark
            .map(|(name, value)| Text::new("WATERMARK FOR ").names([name]).sql(" AS ").text(value.text())),
    );
    if !schema.primary_key.is_empty() {
        all.push(Text::new("PRIMARY KEY (").names(&schema.primary_key).sql(") NOT ENFORCED"));
    }
    let StreamScan { is_bounded, changelog } = scan;
    Text::new(&format!("CREATE TEMPORARY TABLE {path} (")).list(all).sql(&format!(
        ") WITH ('connector' = '{CONNECTOR}', 'changes' = '{changelog:?}', 'bounded' = '{is_bounded}')"
    ))
}

fn timestamps<T>(batch: &Batch<T>) -> Result<TimestampMillisecondArray> {
    let times = Vec::from_iter(batch.iter().map(|(_, time)| time));
    match times.contains(&NO_TIMESTAMP) {
        true => Err(Error::bad_input("a record has no timestamp, but its table takes that as event time")
            .with_remedy("call assign_timestamps_and_watermarks, or declare a watermark in the schema")),
        false => Ok(times.into()),
    }
}

impl TableEnvironment {
    /// A table with a row for each record. The fields of a struct are its columns. Those of a tuple are `f0`, `f1` and
    /// so on, and any other record is `f0`.
    pub fn from_data_stream<T: Record>(&self, stream: &DataStream<T>) -> Result<Table> {
        self.from_data_stream_with(stream, Schema::new())
    }

    /// Like [`from_data_stream`](Self::from_data_stream), with other types, time attributes or more columns.
    pub fn from_data_stream_with<T: Record>(&self, stream: &DataStream<T>, schema: Schema) -> Result<Table> {
        let split = |records| Ok((records, Kinds::Same(RowKind::Insert)));
        self.input::<T, T>("from_data_stream", stream, schema, Changelog::Append, split)
    }

    /// A table that a stream of changes updates. The changes of a row must come from one task, in their order.
    pub fn from_changelog_stream<T: Record>(
        &self,
        stream: &DataStream<ChangeRow<T>>,
        schema: Schema,
        mode: ChangelogMode,
    ) -> Result<Table> {
        const NAME: &str = "from_changelog_stream";
        let changelog = if mode == ChangelogMode::Upsert { Changelog::Upsert } else { Changelog::Retract };
        if changelog == Changelog::Upsert && schema.primary_key.is_empty() {
            return Err(Error::user(format!("{NAME}: upserts need a key"))
                .with_remedy("call primary_key on the schema"));
        }
        let split = move |changes: Vec<ChangeRow<T>>| {
            let (rows, kinds): (Vec<T>, Vec<RowKind>) =
                changes.into_iter().map(|one| (one.row, one.kind)).unzip();
            if changelog == Changelog::Upsert && kinds.contains(&RowKind::UpdateBefore) {
                return Err(Error::bad_input("a stream of upserts has an UpdateBefore")
                    .with_remedy("read it with ChangelogMode::Retract"));
            }
            Ok((rows, Kinds::Each(kinds.into())))
        };
        self.input(NAME, stream, schema, changelog, split)
    }

    fn input<R: Record, T: Record>(
        &self,
        operation: &str,
        stream: &DataStream<R>,
        schema: Schema,
        changelog: Changelog,
        split: impl Fn(Vec<R>) -> Result<(Vec<T>, Kinds)> + Clone + Send + 'static,
    ) -> Result<Table> {
        let (fields, stream) = (Fields::of::<T>(), stream.clone());
        let number = self.0.inputs.replace(self.0.inputs.get() + 1) + 1;
        let name = schema.name.clone().unwrap_or_else(|| number.to_string());
        let path = Database::new(CONNECTOR, "input").path(Space::Relations, &name);
        let (columns, has_timestamps, converter) = self.work(operation, |session, settings| {
            let (columns, has_timestamps) = physical::<T>(&fields, &schema)?;
            let converter =
                Converter::new::<T>(fields, &columns, Direction::ToColumns, settings.planner.zone)?;
            let scan = StreamScan { is_bounded: is_bounded(stream.env(), stream.upstreams()), changelog };
            if settings.planner.is_batch && !scan.is_bounded {
                return Err(Error::user(
                    "the stream is endless; bound its sources, or run in streaming mode",
                ));
            } else if self.0.streams.borrow().contains_key(&path.label()) {
                return Err(Error::user(format!("another stream has the name '{name}'"))
                    .with_remedy("choose a new one"));
            }
            let text = definition(&path.quoted(), &columns, &schema, &scan);
            text.error.map_or(Ok(()), |error| Err(Error::user(error)))?;
            match session.parse(operation, &text.sql)?.pop().map(|command| command.action) {
                Some(Action::Create(creation)) => session.create(&creation, &settings)?,
                _ => return Err(Error::internal("CREATE TABLE was not parsed")),
            }
            Ok((columns, has_timestamps, converter))
        })?;
        let convert = move |batch: Batch<R>| {
            let times = has_timestamps.then(|| timestamps(&batch)).transpose()?;
            let (records, kinds) = split(batch.records)?;
            let mut columns = converter.to_columns(&records)?;
            columns.extend(times.map(|times| Arc::new(times) as _));
            ChangeBatch::new(records.len(), columns)?.with_kinds(kinds)
        };
        let (updates, has_key) = (changelog != Changelog::Append, !schema.primary_key.is_empty());
        let is_hashed = |column: &Column| {
            !column.ty.is_nested() && (!has_key || schema.primary_key.contains(&column.name))
        };
        let key =
            Vec::from_iter((0..columns.len()).filter(|at| is_hashed(&columns[*at])).map(KeyColumn::Nullable));
        let has_own_watermarks = schema.watermark.is_some();
        let read = move |request: &ScanRequest| {
            let (tasks, uid) = (own_tasks(stream.env(), stream.upstreams(), updates), &request.uid);
            let sized =
                |rows: ChangeStream| if let Some(tasks) = tasks { rows.parallelism(tasks) } else { rows };
            let mut rows = sized(stream.to_changes(convert.clone()).name("To Table").uid(uid));
            if has_own_watermarks {
                let sized_too = |batches: DataStream<ChangeBatch>, part: &str| {
                    let batches = batches.uid(&format!("{uid}/{part}"));
                    if let Some(tasks) = tasks { batches.parallelism(tasks) } else { batches }
                };
                let batches = sized_too(rows.to_records(|batch| Ok(Batch::of(vec![batch]))), "batches");
                let marked =
                    sized_too(batches.assign_timestamps_and_watermarks(request.watermarks.clone()), "marks");
                rows = sized(
                    marked
                        .to_changes(|batch| ChangeBatch::concat(&batch.records))
                        .uid(&format!("{uid}/rows")),
                );
            }
            Ok(match tasks {
                _ if updates && has_key => rows.key_by(&key),
                Some(1) => rows.global(),
                Some(_) if updates => rows.key_by(&key),
                _ => rows,
            })
        };
        self.0.streams.borrow_mut().insert(path.label(), Rc::new(read));
        Ok(Table::of(self, self.step(operation, Text::new("SELECT * FROM ").sql(&path.quoted()), false)?))
    }
}
