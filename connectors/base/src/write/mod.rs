//! The sink for appends and upserts. A connector sends one request; all else is here.
//!
//! `buffer` decides what a request holds and when it is due. `sender` has retries and bad rows, and `writer` the thread.
//! `fence` keeps earlier attempts out, and `repair` undoes what a retried request overwrites late.
//! `collisions` is about two keys that a table takes for one, as by its `rounding`.
//! A key goes to one task, which has one request in flight. A barrier waits until all earlier rows are written.

mod buffer;
#[doc(hidden)]
pub mod collisions;
#[doc(hidden)]
pub mod fence;
mod repair;
mod repair_state;
mod rounding;
mod sender;
#[cfg(test)]
mod tests;
mod writer;

use std::sync::Arc;
use std::time::Duration;

use flott_connectors::OnBadRecord;
use flott_dataflow::api::{ChangeStream, StreamSink};
use flott_dataflow::columnar::{ChangeBatch, KeyColumn, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::sink::{NothingToCommit, Sink};
use flott_schema::{Error, Result};
use flott_types::Column;
use flott_types::connector::{Delivery, TableInfo};
pub use sender::reject;
pub use writer::Writer;

use self::repair_state::{RepairState, SharedRepair};
use crate::options::{OptionSpec, Options};
use crate::retry::Retry;

/// For [`Options::on_bad_row`](crate::options::Options::on_bad_row).
pub const BAD_ROW_OPTIONS: &[OptionSpec] = &[
    OptionSpec::new("sink.skip-bad-rows", "Skips and counts rows that the server refuses.").default("false"),
    OptionSpec::new("sink.dead-letter.path", "Appends such rows to this file instead."),
];

/// A table, index or collection to write to.
pub trait Destination: Send + Sync + 'static {
    /// For messages, such as `table 'orders' at db:5432`.
    fn describe(&self) -> String;

    /// Called on a writer's thread when it starts, and again after an error.
    fn connect(&self) -> Result<Box<dyn WriteClient>>;

    /// See [`UpsertSink::fenced`].
    #[doc(hidden)]
    fn is_fenced(&self) -> bool {
        false
    }

    /// If the server may accept a request after its retry: the columns that identify a row. `key` is that of the sink.
    #[doc(hidden)]
    fn repair_key(&self, _key: &[usize]) -> Option<Vec<usize>> {
        None
    }

    /// For a fenced sink: a destination whose clients shut out the earlier attempts of this task.
    #[doc(hidden)]
    fn of_task(&self, _ctx: &OperatorContext) -> Option<Arc<dyn Destination>> {
        None
    }
}

/// One connection. Calls block, with a deadline.
pub trait WriteClient {
    /// Writes rows durably. With a key, each key occurs once, and a row is either an upsert or [a delete](is_delete).
    ///
    /// A server that judges rows one by one returns those that it refused. An error refuses the request: with the kind
    /// `Io` it is sent again. With `BadInput` nothing must have been written, and halves are sent to find the row.
    fn write(&mut self, rows: &ChangeBatch) -> Result<Vec<Refused>>;

    /// Whether a refused row is sure not to be written later.
    #[doc(hidden)]
    fn refusals_are_final(&self) -> bool {
        true
    }
}

/// A row that was not written. It is sent again if the error has the kind `Io`, and is a bad row with `BadInput`.
pub struct Refused {
    pub row: u32,
    pub error: Error,
}

/// Whether a row of a request removes its key. Its other columns may be null.
pub fn is_delete(kind: RowKind) -> bool {
    matches!(kind, RowKind::Delete | RowKind::UpdateBefore)
}

/// Reads `sink.delivery-guarantee`, for a store without transactions.
#[doc(hidden)]
pub fn delivery(table: &TableInfo, options: &Options<'_>) -> Result<Delivery> {
    let (key, has_key) = ("sink.delivery-guarantee", !table.primary_key.is_empty());
    let Some(guarantee) = options.given(key) else {
        return Ok(if has_key { Delivery::AfterCheckpointIfPossible } else { Delivery::Unstated });
    };
    match &*guarantee.trim().to_ascii_lowercase().replace('_', "-") {
        "exactly-once" if has_key => Ok(Delivery::AfterCheckpoint),
        "exactly-once" => Err(options.invalid(
            key,
            "'at-least-once' unless the table has a PRIMARY KEY, which makes repeats harmless",
        )),
        "none" | "at-least-once" => Ok(if has_key { Delivery::Immediate } else { Delivery::Unstated }),
        _ => Err(options.invalid(key, "'none', 'at-least-once' or 'exactly-once'")),
    }
}

/// When a request is sent.
#[derive(Clone, Copy, Debug)]
pub struct Buffering {
    pub max_rows: usize,
    pub max_bytes: usize,
    /// How long a row waits for others while no request is in flight.
    pub interval: Duration,
}

impl Default for Buffering {
    /// Requests are small at low rates, and grow with the rate.
    fn default() -> Self {
        Buffering { max_rows: 10_000, max_bytes: 8 << 20, interval: Duration::from_millis(5) }
    }
}

/// Writes changes at least once. Upserts and deletes may be repeated without harm.
#[derive(Clone)]
pub struct UpsertSink {
    pub destination: Arc<dyn Destination>,
    /// Those of the batches.
    pub columns: Vec<Column>,
    /// The columns that identify a row in the destination. Without any, rows are appended.
    pub key: Vec<usize>,
    pub buffering: Buffering,
    pub retry: Retry,
    pub on_bad_row: OnBadRecord,
}

impl UpsertSink {
    /// With the default buffering and retries. A bad row fails the job.
    pub fn new(destination: Arc<dyn Destination>, columns: Vec<Column>, key: Vec<usize>) -> Self {
        let (buffering, retry, on_bad_row) = Default::default();
        UpsertSink { destination, columns, key, buffering, retry, on_bad_row }
    }

    /// If changes are held until their checkpoint, an attempt that was replaced writes no more.
    #[doc(hidden)]
    #[must_use]
    pub fn fenced(self, delivery: Delivery) -> Self {
        match delivery.is_held() {
            true => UpsertSink { destination: Arc::new(fence::Fenced(self.destination)), ..self },
            false => self,
        }
    }

    /// Adds the sink to a job, behind an exchange by its key.
    pub fn attach(self, input: &ChangeStream, name: &str) -> StreamSink {
        match self.key_columns() {
            key if key.is_empty() => input.sink_to(self, name),
            key => input.key_by(&key).sink_to(self, name),
        }
    }

    /// The writer of a task that gets the rows of its key groups of these columns.
    #[doc(hidden)]
    pub fn writer_routed_by(&self, columns: &[usize], ctx: &OperatorContext) -> Result<Writer> {
        let is_fenced = self.destination.is_fenced() && ctx.task.snapshots.last_commit_waits();
        let own = is_fenced.then(|| self.destination.of_task(ctx)).flatten();
        let sink =
            UpsertSink { destination: own.unwrap_or_else(|| self.destination.clone()), ..self.clone() };
        let repair = SharedRepair::of(&sink);
        let state =
            repair.clone().map(|repair| RepairState::open(repair, &sink, columns, ctx)).transpose()?;
        let mut writer = Writer::start(sink, (is_fenced, repair), ctx.metrics.clone())?;
        writer.repair = state.flatten();
        Ok(writer)
    }

    fn key_columns(&self) -> Vec<KeyColumn> {
        self.key.iter().map(|at| KeyColumn::Nullable(*at)).collect()
    }
}

impl Sink<ChangeBatch> for UpsertSink {
    type Committable = ();
    type Writer = Writer;
    type Committer = NothingToCommit;

    fn check(&self) -> Result<()> {
        self.on_bad_row.check()
    }

    fn writer(&self, ctx: &OperatorContext) -> Result<Writer> {
        self.writer_routed_by(&self.destination.repair_key(&self.key).unwrap_or_default(), ctx)
    }

    fn committer(&self, _ctx: &OperatorContext) -> Result<NothingToCommit> {
        Ok(NothingToCommit)
    }
}
