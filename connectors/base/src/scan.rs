//! The source for bounded reads. A connector lists the parts of its query, and reads one part at a time.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::task::{Context, Poll};
use std::time::Duration;

use flott_connectors::OnBadRecord;
use flott_connectors::bad_record::BadRecords;
use flott_dataflow::batch::Batch;
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::{OperatorContext, OperatorMetrics};
use flott_dataflow::source::{Assignment, Boundedness, ReadBatch, Source, SourceReader, SplitEnumerator};
use flott_schema::{Error, Result};
use flott_types::connector::Lookup;
use flott_types::statistics::Statistics;

use crate::feed::Feed;
use crate::options::OptionSpec;
use crate::retry::{Backoff, Retry, Stop};

/// For [`Options::on_bad_row`](crate::options::Options::on_bad_row).
pub const BAD_ROW_OPTIONS: &[OptionSpec] = &[
    OptionSpec::new("scan.skip-bad-rows", "Skips and counts rows with a value that does not fit its column.")
        .default("false"),
    OptionSpec::new("scan.dead-letter.path", "Appends such rows to this file instead."),
];

/// Batches that a reader's thread may be ahead of its task.
const BATCHES_AHEAD: usize = 4;
/// How long a plan waits for the statistics of a table.
const STATISTICS_TIME_MAX: Duration = Duration::from_secs(2);

/// The statistics that `ask` gets from a server, unless that is slow. It then ends on its own thread.
pub fn in_time(ask: impl FnOnce() -> Option<Statistics> + Send + 'static) -> Option<Statistics> {
    let (sender, receiver) = sync_channel(1);
    std::thread::Builder::new().name("statistics".into()).spawn(move || _ = sender.send(ask())).ok()?;
    receiver.recv_timeout(STATISTICS_TIME_MAX).ok()?
}

const LOAD_BATCH_ROWS: usize = 4096;

/// Rows that are still to be read, in the connector's own encoding. Snapshots hold it, so it needs a version.
pub type Part = Vec<u8>;

/// A bounded read.
pub trait Query: Send + Sync + 'static {
    /// Divides the rows. Called once for a job, and again after a transient error.
    fn parts(&self, readers: u32) -> Result<Vec<Part>>;

    /// Called on a reader's thread, and again after an error.
    fn connect(&self) -> Result<Box<dyn PartReader>>;
}

/// One connection. Calls block, with a deadline.
pub trait PartReader {
    /// Reads a part to its end. After a transient error, the rest that was pushed last is read on a new connection.
    fn read(&mut self, part: &[u8], output: &mut Output<'_>) -> Result<()>;
}

/// Takes the rows of a part.
pub struct Output<'a> {
    /// The most rows in a batch. A batch should also end at about [`BATCH_BYTES`](crate::columns::BATCH_BYTES).
    pub batch_rows: usize,
    pub bad_rows: &'a mut BadRecords,
    take: &'a mut dyn FnMut(ChangeBatch, Part) -> Result<()>,
    rest: &'a mut Part,
    backoff: &'a mut Backoff,
}

impl Output<'_> {
    /// `rest` is the part without the rows so far. Waits under backpressure, and fails once the task has ended.
    pub fn push(&mut self, batch: ChangeBatch, rest: Part) -> Result<()> {
        self.bad_rows.flush()?;
        self.backoff.reset();
        self.rest.clone_from(&rest);
        (self.take)(batch, rest)
    }
}

enum Item {
    Rows(ChangeBatch, Part),
    PartEnded,
}

/// Reads a [`Query`] in parallel, and resumes it after failures.
#[derive(Clone)]
pub struct QuerySource {
    pub query: Arc<dyn Query>,
    pub retry: Retry,
    pub on_bad_row: OnBadRecord,
}

impl Source for QuerySource {
    type Record = ChangeBatch;
    type Split = Part;
    type Enumerator = Parts;
    type Reader = Reader;

    fn boundedness(&self) -> Boundedness {
        Boundedness::Bounded
    }

    fn check(&self) -> Result<()> {
        self.on_bad_row.check()
    }

    fn enumerator(&self, readers: u32) -> Result<Parts> {
        Ok(Parts { query: self.query.clone(), readers, backoff: Backoff::new(self.retry), unassigned: None })
    }

    fn reader(&self, ctx: &OperatorContext) -> Result<Reader> {
        let (feed, (orders, ordered)) = (Feed::new(BATCHES_AHEAD), sync_channel::<Part>(1));
        let (source, batch_rows, metrics) = (self.clone(), ctx.task.settings.batch_size, ctx.metrics.clone());
        feed.spawn("flott-scan", move |feeder| {
            let mut reading = Reading::new(&source, batch_rows, metrics);
            ordered.into_iter().try_for_each(|part| {
                reading.read(part, feeder.stop(), &mut |batch, rest| feeder.send(Item::Rows(batch, rest)))?;
                feeder.send(Item::PartEnded)
            })
        })?;
        Ok(Reader { feed, orders, parts: VecDeque::new(), is_reading: false })
    }
}

impl QuerySource {
    /// Reads a part on this thread. `take` gets each batch, and the rest of the part.
    #[doc(hidden)]
    pub fn read_part(
        &self,
        part: Part,
        stop: &Stop,
        take: &mut dyn FnMut(ChangeBatch, Part) -> Result<()>,
    ) -> Result<()> {
        Reading::new(self, LOAD_BATCH_ROWS, Arc::default()).read(part, stop, take)
    }
}

/// The whole table, for a lookup join with a full cache.
impl Lookup for QuerySource {
    fn load(&self, batch: &mut dyn FnMut(ChangeBatch) -> Result<()>) -> Result<()> {
        let (mut reading, stop) = (Reading::new(self, LOAD_BATCH_ROWS, Arc::default()), Stop::default());
        let mut take = |rows: ChangeBatch, _| if rows.is_empty() { Ok(()) } else { batch(rows) };
        let parts = self.retry.run(&stop, || self.query.parts(1))?;
        parts.into_iter().try_for_each(|part| reading.read(part, &stop, &mut take))
    }
}

/// Reads parts on one connection, and on a new one after an error.
struct Reading<'a> {
    source: &'a QuerySource,
    batch_rows: usize,
    bad_rows: BadRecords,
    connection: Option<Box<dyn PartReader>>,
}

impl<'a> Reading<'a> {
    fn new(source: &'a QuerySource, batch_rows: usize, metrics: Arc<OperatorMetrics>) -> Self {
        Reading {
            source,
            batch_rows,
            bad_rows: BadRecords::new(source.on_bad_row.clone(), metrics),
            connection: None,
        }
    }

    fn read(
        &mut self,
        mut rest: Part,
        stop: &Stop,
        take: &mut dyn FnMut(ChangeBatch, Part) -> Result<()>,
    ) -> Result<()> {
        let (backoff, batch_rows) = (&mut Backoff::new(self.source.retry), self.batch_rows);
        loop {
            let part = rest.clone();
            let mut output =
                Output { batch_rows, bad_rows: &mut self.bad_rows, take, rest: &mut rest, backoff };
            let connected = self.connection.take().map_or_else(|| self.source.query.connect(), Ok);
            match connected.and_then(|mut reader| reader.read(&part, &mut output).map(|()| reader)) {
                Ok(reader) => {
                    self.connection = Some(reader);
                    return self.bad_rows.flush();
                }
                Err(error) => backoff.wait(error, stop)?,
            }
        }
    }
}

/// Hands out the parts of a query.
pub struct Parts {
    query: Arc<dyn Query>,
    readers: u32,
    backoff: Backoff,
    /// `None` until they are listed.
    unassigned: Option<VecDeque<Part>>,
}

impl SplitEnumerator for Parts {
    type Split = Part;

    fn next_split(&mut self, _subtask: u32) -> Result<Assignment<Part>> {
        let parts = match &mut self.unassigned {
            Some(parts) => parts,
            None => match self.query.parts(self.readers) {
                Ok(parts) => self.unassigned.insert(parts.into()),
                Err(error) => return Ok(Assignment::Later(self.backoff.next(error)?.as_millis() as u64)),
            },
        };
        Ok(parts.pop_front().map_or(Assignment::NoMore, Assignment::Split))
    }

    fn reports_backlog() -> bool {
        true
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        encode_value(&self.unassigned, &mut bytes).map(|()| bytes)
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        decode_value(state).map(|unassigned| self.unassigned = unassigned)
    }
}

/// Passes on what its thread reads.
pub struct Reader {
    feed: Feed<Item>,
    orders: SyncSender<Part>,
    /// The first is being read.
    parts: VecDeque<Part>,
    is_reading: bool,
}

impl SourceReader for Reader {
    type Record = ChangeBatch;
    type Split = Part;

    fn add_split(&mut self, part: Part) -> Result<()> {
        self.parts.push_back(part);
        Ok(())
    }

    fn read(&mut self, _max_records: usize, cx: &mut Context<'_>) -> Result<ReadBatch<ChangeBatch>> {
        while let Some(part) = self.parts.front_mut() {
            if !std::mem::replace(&mut self.is_reading, true) {
                self.orders
                    .try_send(part.clone())
                    .map_err(|_| Error::internal("the thread of a scan has ended"))?;
            }
            match self.feed.poll(cx)? {
                Poll::Pending => return Ok(Poll::Pending),
                Poll::Ready(Item::Rows(batch, rest)) => {
                    *part = rest;
                    if !batch.is_empty() {
                        return Ok(Poll::Ready(Some(Batch::of(vec![batch]))));
                    }
                }
                Poll::Ready(Item::PartEnded) => {
                    self.parts.pop_front();
                    self.is_reading = false;
                }
            }
        }
        Ok(Poll::Ready(None))
    }

    fn snapshot(&self) -> Vec<Part> {
        self.parts.iter().cloned().collect()
    }
}
