//! Appends each row's id, and its index if that varies, as columns.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::SystemTime;

use flott_connector_base::columns::{Builder, Cells};
use flott_connector_base::write::collisions::{Act, Collisions};
use flott_connector_base::write::{UpsertSink, Writer, is_delete};
use flott_connectors::bad_record::excerpt;
use flott_dataflow::batch::Batch;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::notices;
use flott_dataflow::sink::{NothingToCommit, Sink, SinkWriter};
use flott_schema::{Error, Result};
use flott_types::{Column, Type};

use super::index_name::IndexName;
use crate::id::{FreshIds, write_id};

/// How a row finds its document.
pub struct Addressing {
    pub table: String,
    pub key: Vec<usize>,
    pub delimiter: String,
    pub index: IndexName,
    pub collisions: Collisions,
}

/// A sink whose columns end in the address.
#[derive(Clone)]
pub struct Addressed {
    pub sink: UpsertSink,
    pub addressing: Arc<Addressing>,
}

impl Sink<ChangeBatch> for Addressed {
    type Committable = ();
    type Writer = AddressingWriter;
    type Committer = NothingToCommit;

    fn check(&self) -> Result<()> {
        self.sink.check()
    }

    fn writer(&self, ctx: &OperatorContext) -> Result<AddressingWriter> {
        let (columns, addressing) = (self.sink.columns.clone(), self.addressing.clone());
        let texts = addressing.key.iter().filter(|at| columns[**at].ty == Type::String).count();
        let (writer, fresh) = (self.sink.writer_routed_by(&addressing.key, ctx)?, FreshIds::new()?);
        Ok(AddressingWriter {
            writer,
            columns,
            addressing,
            fresh,
            watches_delimiter: texts > 1,
            has_warned: false,
        })
    }

    fn committer(&self, ctx: &OperatorContext) -> Result<NothingToCommit> {
        self.sink.committer(ctx)
    }
}

pub struct AddressingWriter {
    writer: Writer,
    columns: Vec<Column>,
    addressing: Arc<Addressing>,
    fresh: FreshIds,
    /// Two texts can trade a delimiter, and so give two keys one id.
    watches_delimiter: bool,
    has_warned: bool,
}

impl AddressingWriter {
    fn addressed(&mut self, rows: &ChangeBatch) -> Result<ChangeBatch> {
        let Addressing { key, delimiter, index, .. } = &*self.addressing;
        let cells = |at: usize| Cells::new(&self.columns[at].ty, &rows.columns()[at]);
        let mut key = key.iter().copied().map(cells).collect::<Result<Vec<_>>>()?;
        let (mut columns, mut built, mut text) =
            (rows.columns().to_vec(), Builder::new(&Type::String), String::new());
        for row in 0..rows.len() {
            if key.iter().any(|column| column.is_null(row)) {
                built.null();
                continue;
            }
            text.clear();
            match &mut key[..] {
                [] => self.fresh.write_next(&mut text),
                key => write_id(key, row, delimiter, &mut text),
            }
            built.text(&text);
        }
        columns.push(built.finish()?);
        if index.is_dynamic() {
            let mut parts = index.columns().map(cells).collect::<Result<Vec<_>>>()?;
            let now_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64;
            for row in 0..rows.len() {
                text.clear();
                index.write(&mut parts, row, now_ms, &mut text);
                built.text(&text);
            }
            columns.push(built.finish()?);
        }
        let own = rows.columns().len();
        let rows = ChangeBatch::new(rows.len(), columns)?.with_kinds(rows.kinds().clone())?;
        if self.watches_delimiter { self.without_collisions(rows, &key, own) } else { Ok(rows) }
    }

    /// Leaves out the deletes of documents that other keys have written. The address follows the `own` columns.
    fn without_collisions(&mut self, rows: ChangeBatch, key: &[Cells], own: usize) -> Result<ChangeBatch> {
        let Addressing { table, delimiter, collisions, .. } = &*self.addressing;
        let is_ambiguous = |row: usize| {
            key.iter().all(|part| !part.is_null(row))
                && key.iter().any(|part| part.text(row).contains(delimiter))
        };
        if !(0..rows.len()).any(is_ambiguous) {
            return Ok(rows);
        }
        let remedy = "set 'document-id.key-delimiter' to a text that no key contains";
        if !std::mem::replace(&mut self.has_warned, true) {
            notices::say(&format!(
                "a key of table '{table}' contains the delimiter '{delimiter}', so different keys may share a document \
                 id and overwrite one another; {remedy}"
            ));
        }
        let Some(mut recent) = collisions.recent() else { return Ok(rows) };
        let address = rows.columns()[own..].iter().map(|texts| Cells::new(&Type::String, texts));
        let (address, mut kept) = (address.collect::<Result<Vec<_>>>()?, Vec::new());
        let mut identities = Vec::new();
        for row in 0..rows.len() {
            let act = if is_delete(rows.kinds().get(row)) { Act::Delete } else { Act::Upsert };
            let mut is_admitted = || {
                identities.clear();
                address.iter().for_each(|part| part.write_identity(row, &mut identities));
                let stored = identities.len();
                key.iter().for_each(|part| part.write_identity(row, &mut identities));
                recent.admit(&identities[..stored], &identities[stored..], act)
            };
            if !is_ambiguous(row) || is_admitted() {
                kept.push(row as u32);
            } else if act == Act::Upsert {
                let id = excerpt(address[0].bytes(row));
                return Err(Error::configuration(format!(
                    "two keys of table '{table}' have the document id {id}"
                ))
                .with_remedy(format!("{remedy}, and fill a new index")));
            }
        }
        if kept.len() == rows.len() { Ok(rows) } else { rows.take(kept) }
    }
}

impl SinkWriter<ChangeBatch> for AddressingWriter {
    type Committable = ();

    fn write(&mut self, batch: Batch<ChangeBatch>) -> Result<()> {
        let addressed = batch.records.iter().map(|rows| self.addressed(rows)).collect::<Result<_>>()?;
        self.writer.write(Batch::of(addressed))
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Result<Poll<()>> {
        self.writer.poll_ready(cx)
    }

    fn next_deadline_ms(&self) -> i64 {
        self.writer.next_deadline_ms()
    }

    fn on_deadline(&mut self, now_ms: i64) -> Result<()> {
        self.writer.on_deadline(now_ms)
    }

    fn poll_prepare(&mut self, end_of_input: bool, cx: &mut Context<'_>) -> Result<Poll<()>> {
        self.writer.poll_prepare(end_of_input, cx)
    }

    fn prepare_commit(&mut self, end_of_input: bool) -> Result<Vec<()>> {
        self.writer.prepare_commit(end_of_input)
    }

    fn snapshot(&mut self, checkpoint: u64) -> Result<Vec<Vec<u8>>> {
        self.writer.snapshot(checkpoint)
    }

    fn close(&mut self) -> Result<()> {
        self.writer.close()
    }
}
