//! Gives each appended row an ObjectId before it is buffered, so that a repeated request inserts nothing twice.

use std::task::{Context, Poll};

use flott_connector_base::columns::Builder;
use flott_connector_base::write::{UpsertSink, Writer};
use flott_dataflow::batch::Batch;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::sink::{NothingToCommit, Sink, SinkWriter};
use flott_schema::Result;
use flott_schema::encoding::write_hex;
use flott_types::Type;
use mongodb::bson::oid::ObjectId;

/// A sink whose last column is the id, in hexadecimal.
#[derive(Clone)]
pub struct WithIds(pub UpsertSink);

impl Sink<ChangeBatch> for WithIds {
    type Committable = ();
    type Writer = IdWriter;
    type Committer = NothingToCommit;

    fn check(&self) -> Result<()> {
        self.0.check()
    }

    fn writer(&self, ctx: &OperatorContext) -> Result<IdWriter> {
        self.0.writer(ctx).map(IdWriter)
    }

    fn committer(&self, ctx: &OperatorContext) -> Result<NothingToCommit> {
        self.0.committer(ctx)
    }
}

pub struct IdWriter(Writer);

fn with_ids(rows: &ChangeBatch) -> Result<ChangeBatch> {
    let (mut ids, mut text) = (Builder::new(&Type::String), String::new());
    for _ in 0..rows.len() {
        text.clear();
        write_hex(&ObjectId::new().bytes(), &mut text);
        ids.text(&text);
    }
    ChangeBatch::new(rows.len(), rows.columns().iter().cloned().chain([ids.finish()?]).collect())
}

impl SinkWriter<ChangeBatch> for IdWriter {
    type Committable = ();

    fn write(&mut self, batch: Batch<ChangeBatch>) -> Result<()> {
        self.0.write(Batch::of(batch.records.iter().map(with_ids).collect::<Result<_>>()?))
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Result<Poll<()>> {
        self.0.poll_ready(cx)
    }

    fn next_deadline_ms(&self) -> i64 {
        self.0.next_deadline_ms()
    }

    fn on_deadline(&mut self, now_ms: i64) -> Result<()> {
        self.0.on_deadline(now_ms)
    }

    fn poll_prepare(&mut self, end_of_input: bool, cx: &mut Context<'_>) -> Result<Poll<()>> {
        self.0.poll_prepare(end_of_input, cx)
    }

    fn prepare_commit(&mut self, end_of_input: bool) -> Result<Vec<()>> {
        self.0.prepare_commit(end_of_input)
    }

    fn close(&mut self) -> Result<()> {
        self.0.close()
    }
}
