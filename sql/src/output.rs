//! Where the rows of a statement go.

use std::sync::{Arc, Mutex};

use arrow_array::Array;
use flott_dataflow::batch::Batch;
use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::sink::{NothingToCommit, Sink, SinkWriter};
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorKind, Result};
use flott_types::text::write_value;
use flott_types::{Column, ZoneId};

/// The most memory that an [`Outcome`] takes.
const MAX_OUTCOME_BYTES: usize = 1 << 30;

/// The result of a statement. Definitions and inserts have no columns.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outcome {
    pub columns: Vec<Column>,
    /// The changes in order, with values as `CAST(.. AS STRING)` spells them.
    pub rows: Vec<(RowKind, Vec<Option<String>>)>,
}

#[derive(Clone, Default)]
pub struct Heading {
    pub columns: Vec<Column>,
    pub zone: ZoneId,
    /// Rows are wanted as they arrive.
    pub is_stream: bool,
    /// Rows may be retracted.
    pub is_updating: bool,
    /// The user asked to see each change.
    pub shows_changes: bool,
    /// One value of many lines, such as a plan.
    pub is_document: bool,
}

pub trait Output: Send {
    fn begin(&mut self, heading: Heading) -> Result<()>;
    fn rows(&mut self, batch: &ChangeBatch) -> Result<()>;
    /// Also called without `begin`, if the job did not start.
    fn end(&mut self, is_complete: bool) -> Result<()>;
}

pub type SharedOutput = Arc<Mutex<dyn Output>>;

pub fn is_null(values: &dyn Array, row: usize) -> bool {
    values.is_null(row) || values.data_type().is_null()
}

#[derive(Default)]
pub struct Collector {
    pub outcome: Outcome,
    zone: ZoneId,
    bytes: usize,
}

impl Output for Collector {
    fn begin(&mut self, heading: Heading) -> Result<()> {
        (self.outcome.columns, self.zone) = (heading.columns, heading.zone);
        Ok(())
    }

    fn rows(&mut self, batch: &ChangeBatch) -> Result<()> {
        for row in 0..batch.len() {
            let cells = batch.columns().iter().zip(&self.outcome.columns).map(|(values, column)| {
                let mut text = String::new();
                write_value(values, &column.ty, row, self.zone, &mut text);
                self.bytes += size_of::<String>() + text.capacity();
                (!is_null(values, row)).then_some(text)
            });
            let change = (batch.kinds().get(row), cells.collect());
            self.bytes += size_of_val(&change);
            if self.bytes > MAX_OUTCOME_BYTES {
                return Err(Error::new(
                    ErrorKind::Resources,
                    "the result is larger than 1 GiB: INSERT it into a table",
                ));
            }
            self.outcome.rows.push(change);
        }
        Ok(())
    }

    fn end(&mut self, _: bool) -> Result<()> {
        Ok(())
    }
}

/// Writes on the task's thread, so a slow reader slows the job and nothing piles up.
#[derive(Clone)]
pub struct ResultSink {
    /// Written when the job runs; from then on, Ctrl-C cancels it.
    heading: Arc<Mutex<Option<Heading>>>,
    output: SharedOutput,
}

impl ResultSink {
    pub fn new(heading: Heading, output: SharedOutput) -> Self {
        ResultSink { heading: Arc::new(Mutex::new(Some(heading))), output }
    }
}

impl Sink<ChangeBatch> for ResultSink {
    type Committable = ();
    type Writer = Self;
    type Committer = NothingToCommit;

    fn is_in_memory(&self) -> bool {
        true
    }

    fn writer(&self, _: &OperatorContext) -> Result<Self> {
        if let Some(heading) = lock(&self.heading).take() {
            lock(&self.output).begin(heading)?;
        }
        Ok(self.clone())
    }

    fn committer(&self, _: &OperatorContext) -> Result<NothingToCommit> {
        Ok(NothingToCommit)
    }
}

impl SinkWriter<ChangeBatch> for ResultSink {
    type Committable = ();

    fn write(&mut self, batches: Batch<ChangeBatch>) -> Result<()> {
        batches.records.iter().try_for_each(|batch| lock(&self.output).rows(batch))
    }

    fn prepare_commit(&mut self, _: bool) -> Result<Vec<()>> {
        Ok(Vec::new())
    }
}
