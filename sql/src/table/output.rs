//! A table as a DataStream: a plan whose sink converts the rows.

use std::cell::RefCell;
use std::rc::Rc;

use arrow_array::cast::AsArray;
use arrow_array::types::TimestampMillisecondType;
use flott_dataflow::api::{ChangeStream, DataStream};
use flott_dataflow::batch::{Batch, NO_TIMESTAMP, Record, Timestamps};
use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput, Kinds};
use flott_dataflow::element::{MAX_WATERMARK, Signal};
use flott_dataflow::stage::Flow;
use flott_planner::{Outlet, Planner};
use flott_schema::{Error, Result};
use flott_types::connector::{Changelog, Write};

use super::operations::{Table, position};
use super::plans;
use super::records::{ChangeRow, Converter, Direction, Fields};
use crate::catalog::{Resolver, quoted};

/// Hands the rows of the sink back.
struct Tap(Changelog, Rc<RefCell<Option<(ChangeStream, String)>>>);

impl Write for Tap {
    fn changelog(&self) -> Changelog {
        self.0
    }

    fn build(&self, input: ChangeStream, uid: &str) -> Result<()> {
        self.1.replace(Some((input, uid.into())));
        Ok(())
    }
}

/// Passes no watermark but the last, since all rows come just before that.
struct LastWatermark;

impl ColumnarOperator for LastWatermark {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        out.push(batch)
    }

    fn signal(&mut self, signal: Signal, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        match signal {
            Signal::Watermark(watermark) if watermark < MAX_WATERMARK => Ok(Flow::Done),
            _ => out.signal(signal),
        }
    }
}

/// The event time follows the columns of the record, if the table has one.
fn timestamps(batch: &ChangeBatch, width: usize) -> Timestamps {
    match batch.columns().get(width).and_then(|times| times.as_primitive_opt::<TimestampMillisecondType>()) {
        Some(times) => Timestamps::Each(times.iter().map(|time| time.unwrap_or(NO_TIMESTAMP)).collect()),
        None => Timestamps::default(),
    }
}

fn changes<T>(rows: Vec<T>, kinds: &Kinds) -> Vec<ChangeRow<T>> {
    rows.into_iter().enumerate().map(|(at, row)| ChangeRow { kind: kinds.get(at), row }).collect()
}

impl Table {
    /// Names the operators that compute this table for a stream, and so their state in snapshots. Call it just before
    /// the conversion. By default the conversions of a program are numbered, so adding one can rename others.
    pub fn uid(&self, uid: &str) -> Table {
        Table { uid: Some(uid.into()), ..self.clone() }
    }

    /// The rows of a table that only grows. The fields of a struct match columns by name, and those of a tuple by
    /// position. The table's event time and watermarks become those of the stream.
    pub fn to_data_stream<T: Record>(&self) -> Result<DataStream<T>> {
        self.output("to_data_stream", Changelog::Append, &[], |rows, _| rows)
    }

    /// The changes of any table. Each update first retracts the old row.
    pub fn to_changelog_stream<T: Record>(&self) -> Result<DataStream<ChangeRow<T>>> {
        self.output("to_changelog_stream", Changelog::Retract, &[], changes)
    }

    /// The changes of a table as upserts and deletes by these columns, which the record must have.
    pub fn to_upsert_stream<T: Record>(&self, key: &[&str]) -> Result<DataStream<ChangeRow<T>>> {
        if key.is_empty() {
            return Err(
                Error::user("to_upsert_stream: there is no key").with_remedy("name at least one column")
            );
        }
        self.output("to_upsert_stream", Changelog::Upsert, key, changes)
    }

    /// For each field, the position of its column.
    fn matched<T>(&self, fields: &Fields) -> Result<Vec<usize>> {
        let (names, record) = (self.names(), std::any::type_name::<T>());
        if fields.are_named {
            let found = fields.all.iter().map(|(name, _)| position(&names, name));
            return found.collect::<Result<_>>().map_err(|error| error.at(format!("the fields of {record}")));
        }
        match fields.all.len() {
            width if width == names.len() => Ok((0..width).collect()),
            width => Err(Error::user(format!(
                "{record} takes {width} columns, but the table has {}: {}",
                names.len(),
                names.join(", ")
            ))),
        }
    }

    fn output<T: Record, R: Record>(
        &self,
        operation: &str,
        changelog: Changelog,
        key: &[&str],
        wrap: fn(Vec<T>, &Kinds) -> Vec<R>,
    ) -> Result<DataStream<R>> {
        let (fields, shared, tap) = (Fields::of::<T>(), &self.tables.0, Rc::default());
        let (width, schema) = (fields.all.len(), self.schema());
        let (converter, sorts_at_end) = self.tables.work(operation, |session, settings| {
            let columns = self.matched::<T>(&fields)?;
            let read = Vec::from_iter(columns.iter().map(|at| schema[*at].clone()));
            let names = Vec::from_iter(read.iter().map(|column| column.name.clone()));
            let key: Vec<usize> = key.iter().map(|name| position(&names, name)).collect::<Result<_>>()?;
            let converter = Converter::new::<T>(fields, &read, Direction::ToRecords, settings.planner.zone)?;
            let name = self.uid.clone().unwrap_or_else(|| format!("output-{}", shared.outputs.get() + 1));
            let (query, resolver) = (self.step.query(session)?, &Resolver::new(&session.catalogs));
            let bind = |planner: &Planner<'_>| {
                let (name, columns, key) = (name.clone(), columns.clone(), key.clone());
                let write = Box::new(Tap(changelog, Rc::clone(&tap)));
                planner.bind_outlet(&query, Outlet { name, columns, key, write })
            };
            let text = format!("{operation} {} {columns:?} {key:?} {}", quoted(&name), self.step.sql());
            let plan = plans::to_run(&shared.env, (session, &settings, resolver), &text, bind, |_| true)?;
            let sorts_at_end = plan.sorts_at_end();
            self.tables.attach(session, plan)?;
            shared.outputs.set(shared.outputs.get() + usize::from(self.uid.is_none()));
            Ok((converter, sorts_at_end))
        })?;
        let (mut rows, uid) = tap.take().ok_or_else(|| Error::internal("the plan has no sink"))?;
        if sorts_at_end {
            rows = rows.transform("Last Watermark", |_| Ok(LastWatermark)).uid(&format!("{uid}/watermark"));
        }
        let convert = move |batch: ChangeBatch| {
            let records = wrap(converter.to_records(&batch)?, batch.kinds());
            Ok(Batch { records, timestamps: timestamps(&batch, width) })
        };
        Ok(rows.to_records(convert).name("To Stream").uid(&uid))
    }
}
