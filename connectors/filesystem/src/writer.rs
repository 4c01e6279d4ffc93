//! The writer of a sink that commits with each checkpoint: its files, those that wait for more, and its partitions.

use std::collections::BTreeMap;
use std::thread::JoinHandle;

use flott_connectors::file_sink::FileWriter;
use flott_dataflow::batch::Batch;
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::{OperatorContext, count};
use flott_dataflow::element::Signal;
use flott_dataflow::notices;
use flott_dataflow::operator::{Collector, Operator};
use flott_dataflow::sink::{Sink, SinkWriter};
use flott_dataflow::snapshot::Background;
use flott_dataflow::stage::Flow;
use flott_schema::Result;
use flott_schema::snapshot::SnapshotKind;
use flott_types::connector::Changelog;
use serde::{Deserialize, Serialize};

use crate::commit::Prepared;
use crate::compaction::Written;
use crate::encode::{Part, PartEncoder};
use crate::writing::Writing;

#[derive(Clone, Serialize, Deserialize)]
pub enum Input {
    Rows(ChangeBatch),
    Watermark(i64),
    Idle(bool),
    /// The next barrier is a savepoint's, after which the job may never run again.
    Savepoint,
}

/// Turns signals into records, since writers get none.
pub struct TellSignals {
    pub tells_time: bool,
}

impl Operator for TellSignals {
    type In = Input;
    type Out = Input;

    fn process(&mut self, batch: Batch<Input>, out: &mut Collector<Input>) -> Result<()> {
        out.push_batch(batch)
    }

    fn signal(&mut self, signal: Signal, out: &mut Collector<Input>) -> Result<Flow> {
        let input = match signal {
            Signal::Watermark(ms) if self.tells_time => Input::Watermark(ms),
            Signal::Idle(is_idle) if self.tells_time => Input::Idle(is_idle),
            Signal::Barrier(barrier) if barrier.kind != SnapshotKind::Checkpoint => {
                out.push_batch(Batch::of(vec![Input::Savepoint]))?;
                return out.signal(signal);
            }
            _ => return out.signal(signal),
        };
        out.push_batch(Batch::of(vec![input])).map(|()| Flow::Done)
    }
}

/// A writer's state: that of its files, and its pending partitions with their due times.
type State = (Vec<Vec<u8>>, Vec<(String, i64)>);

/// Begins an item of state that lists held files. The last byte is its version; no `State` begins so.
const HELD: &[u8] = b"\xff\xff\xff\xffheld\x01";

struct Pending {
    due_ms: i64,
    /// Whether the committer was told since the last row.
    is_reported: bool,
    /// Whether the warehouse is being asked, and no row has come since.
    is_asked: bool,
}

impl Pending {
    fn new(due_ms: i64) -> Self {
        Pending { due_ms, is_reported: false, is_asked: false }
    }
}

pub struct Writer {
    sink: Writing,
    ctx: OperatorContext,
    files: FileWriter<Part, PartEncoder>,
    /// Complete files that wait for more of their partition.
    held: BTreeMap<String, Vec<Written>>,
    /// The period of `compaction.max-delay` at the last checkpoint.
    period: Option<i64>,
    /// Whether the held files go with the next checkpoint.
    is_urgent: bool,
    pending: BTreeMap<String, Pending>,
    /// Finds the partitions that the warehouse has.
    asking: Option<JoinHandle<Vec<String>>>,
    watermark_ms: i64,
    is_idle: bool,
}

impl Writer {
    pub fn new(sink: &Writing, ctx: &OperatorContext, state: Vec<Vec<u8>>) -> Result<Self> {
        let (mut of_files, mut pending) = (Vec::new(), BTreeMap::new());
        let mut held = BTreeMap::<_, Vec<_>>::new();
        for item in state {
            if let Some(item) = item.strip_prefix(HELD) {
                for file in decode_value::<Vec<Written>>(item)? {
                    let folder = sink.target.folder_of(&file.file.in_progress);
                    held.entry(folder).or_default().push(Written { may_be_gone: true, ..file });
                }
                continue;
            }
            let (files, partitions): State = decode_value(&item)?;
            of_files.extend(files);
            pending.extend(partitions.into_iter().map(|(folder, due_ms)| (folder, Pending::new(due_ms))));
        }
        let is_listed = sink.target.warehouse.is_some();
        if is_listed && ctx.task.subtask == 0 && !ctx.task.snapshots.last_commit_waits() {
            let name = &sink.node.name;
            notices::say(&format!(
                "table '{name}': rows appear only when the job ends; SET 'execution.checkpointing.interval' to see them sooner"
            ));
        }
        let mut files = match &ctx.state {
            None if is_listed || sink.is_bounded && sink.compaction.is_some() => {
                sink.files.deferring_writer(ctx)?
            }
            _ if of_files.is_empty() => sink.files.writer(ctx)?,
            _ => sink.files.restore_writer(ctx, of_files)?,
        };
        if sink.changelog != Changelog::Append {
            files.name_in_order();
        }
        let (sink, ctx) = (sink.clone(), ctx.clone());
        Ok(Writer {
            sink,
            ctx,
            files,
            is_urgent: !held.is_empty(),
            held,
            period: None,
            pending,
            asking: None,
            watermark_ms: i64::MIN,
            is_idle: false,
        })
    }

    fn write_rows(&mut self, batch: &ChangeBatch) -> Result<()> {
        count(&self.ctx.metrics.records_in, batch.len());
        let parts = self.sink.target.partitions.split(batch)?;
        if let Some(policy) = &self.sink.policy {
            for (folder, _) in &parts {
                let due_ms = match self.pending.get(folder) {
                    Some(pending) => pending.due_ms,
                    None => policy.due_ms(&self.sink.target.partitions, folder, self.ctx.task.now_ms())?,
                };
                self.pending.insert(folder.clone(), Pending::new(due_ms));
            }
        }
        self.files.write(Batch::of(parts))
    }

    /// The files to commit now. Periods follow the clock, so that all writers end theirs with the same checkpoint.
    fn release(&mut self, end_of_input: bool) -> Result<Vec<Prepared>> {
        let files = self.files.prepare_with_sizes()?;
        let Some(compaction) = self.sink.compaction else {
            let held = std::mem::take(&mut self.held).into_values().flatten().map(|held| held.file);
            return Ok(held.chain(files.into_iter().map(|(file, _)| file)).map(Prepared::File).collect());
        };
        for (file, bytes) in files {
            let folder = self.sink.target.folder_of(&file.in_progress);
            self.held.entry(folder).or_default().push(self.sink.written(file, bytes));
        }
        let period = self.ctx.task.now_ms().checked_div(compaction.delay_ms);
        let is_new = std::mem::replace(&mut self.period, period).is_some_and(|last| Some(last) != period);
        let is_over = std::mem::take(&mut self.is_urgent) || is_new || period.is_none() || end_of_input;
        let by_watermark = self.sink.policy.as_ref().is_some_and(|policy| policy.by_watermark);
        let released = self.held.extract_if(.., |folder, files| {
            let bytes: u64 = files.iter().map(|file| file.bytes).sum();
            // Other writers may commit the partition once this one's watermark has passed it.
            let is_due = |pending: &Pending| self.is_idle || pending.due_ms <= self.watermark_ms;
            is_over
                || bytes.saturating_mul(self.ctx.task.parallelism.into()) >= compaction.file_bytes
                || by_watermark && self.pending.get(folder).is_none_or(is_due)
        });
        Ok(released.flat_map(|(_, files)| files).map(Prepared::Written).collect())
    }

    /// Forgets the reported partitions that are committed.
    fn settle(&mut self) -> Result<()> {
        let target = &self.sink.target;
        if target.warehouse.is_none() {
            for (folder, pending) in std::mem::take(&mut self.pending) {
                if !pending.is_reported || !target.is_settled(&folder)? {
                    self.pending.insert(folder, pending);
                }
            }
            return Ok(());
        }
        if self.asking.as_ref().is_some_and(|asking| !asking.is_finished()) {
            return Ok(());
        }
        for folder in self.asking.take().and_then(|asking| asking.join().ok()).unwrap_or_default() {
            if self.pending.get(&folder).is_some_and(|pending| pending.is_asked) {
                self.pending.remove(&folder);
            }
        }
        let mut folders = Vec::new();
        for (folder, pending) in self.pending.iter_mut().filter(|(_, pending)| pending.is_reported) {
            pending.is_asked = true;
            folders.push(folder.clone());
        }
        if !folders.is_empty() {
            // After an error a partition stays pending, and the committer reports the cause.
            let target = target.clone();
            let ask = move || {
                let answers =
                    folders.into_iter().map_while(|folder| Some((target.is_settled(&folder).ok()?, folder)));
                answers.filter_map(|(is_settled, folder)| is_settled.then_some(folder)).collect()
            };
            self.asking = std::thread::Builder::new().name("flott-partitions".into()).spawn(ask).ok();
        }
        Ok(())
    }
}

impl SinkWriter<Input> for Writer {
    type Committable = Prepared;

    fn write(&mut self, inputs: Batch<Input>) -> Result<()> {
        // Rows are counted instead; counters wrap.
        count(&self.ctx.metrics.records_in, inputs.len().wrapping_neg());
        for input in inputs.records {
            match input {
                Input::Rows(batch) => self.write_rows(&batch)?,
                Input::Watermark(ms) => self.watermark_ms = ms,
                Input::Idle(is_idle) => self.is_idle = is_idle,
                Input::Savepoint => self.is_urgent = true,
            }
        }
        Ok(())
    }

    fn next_deadline_ms(&self) -> i64 {
        self.files.next_deadline_ms()
    }

    fn on_deadline(&mut self, now_ms: i64) -> Result<()> {
        self.files.on_deadline(now_ms)
    }

    fn prepare_commit(&mut self, end_of_input: bool) -> Result<Vec<Prepared>> {
        let mut prepared = self.release(end_of_input)?;
        let Some(policy) = &self.sink.policy else { return Ok(prepared) };
        let clock_ms = match (end_of_input, policy.by_watermark) {
            (true, _) => i64::MAX,
            (false, true) => self.watermark_ms,
            (false, false) => self.ctx.task.now_ms(),
        };
        self.settle()?;
        let mut due = Vec::new();
        for (folder, pending) in &mut self.pending {
            // The others' clocks decide for an idle writer.
            if (pending.due_ms <= clock_ms || self.is_idle) && !self.held.contains_key(folder) {
                pending.is_reported = true;
                due.push((folder.clone(), pending.due_ms));
            }
        }
        prepared.push(Prepared::Progress {
            subtask: self.ctx.task.subtask,
            clock_ms,
            is_idle: self.is_idle,
            due,
        });
        Ok(prepared)
    }

    fn unfinished(&mut self) -> Option<Background> {
        self.files.unfinished()
    }

    fn snapshot(&mut self, checkpoint: u64) -> Result<Vec<Vec<u8>>> {
        let pending = self.pending.iter().map(|(folder, pending)| (folder.clone(), pending.due_ms));
        let (state, mut bytes): (State, _) =
            ((self.files.snapshot(checkpoint)?, pending.collect()), Vec::new());
        encode_value(&state, &mut bytes)?;
        if self.held.is_empty() {
            return Ok(vec![bytes]);
        }
        let mut held = HELD.to_vec();
        encode_value(&self.held.values().flatten().collect::<Vec<_>>(), &mut held)?;
        Ok(vec![bytes, held])
    }

    fn close(&mut self) -> Result<()> {
        self.files.close()
    }
}
