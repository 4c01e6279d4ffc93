//! The sending side of an edge between tasks: partitions records over channels and fills batches.

use std::borrow::Borrow;
use std::rc::Rc;
use std::task::Context;

use flott_schema::Result;
use flott_schema::graph::Partitioning;
use flott_schema::key_group::{key_group_of, owner_of};

use crate::batch::{Batch, DataBatch, Record, Timestamps};
use crate::context::{TaskContext, count};
use crate::cut::Cut;
use crate::element::{Barrier, Element, Signal};
use crate::function::Prototype;
use crate::key::{KeySelector, stable_hash};
use crate::stage::{Flow, Stage, StageBox};

/// A channel to one task. `send` never waits: a channel over its credit blocks the task's
/// [`Congestion`](crate::context::Congestion), and the task takes no further input until that clears.
pub trait ChannelWriter: Send {
    /// Appends an element.
    fn send(&mut self, element: Element) -> Result<()>;

    /// Appends a barrier, with what it separates.
    #[doc(hidden)]
    fn send_barrier(&mut self, barrier: Barrier, _cut: Cut) -> Result<()> {
        self.send(Element::Signal(Signal::Barrier(barrier)))
    }

    /// The records at which the next batch should be sent. It is small while the receiver is slow.
    fn batch_limit(&self) -> usize {
        usize::MAX
    }

    /// Called on the first channel of a keyed edge for each batch, so that hot keys can be found. `key_of` gives the key of
    /// one of the `records`, as JSON.
    fn sample_keys(&mut self, _records: usize, _key_of: &dyn Fn(usize) -> String) {}
}

/// Partitions the records of a batch over channels.
pub trait Partitioner<T> {
    /// Puts each record into its channel.
    fn spread(&mut self, batch: Batch<T>, channels: &mut Channels<T>) -> Result<()>;
}

/// The channels of one edge, each with the batch being filled for it.
pub struct Channels<T> {
    channels: Vec<Channel<T>>,
    limit: usize,
    held: usize,
}

struct Channel<T> {
    writer: Box<dyn ChannelWriter>,
    partial: Batch<T>,
    /// The batch size, or the writer's limit if that is lower.
    limit: usize,
}

impl<T: Record> Channel<T> {
    fn send(&mut self, batch: Batch<T>, batch_size: usize) -> Result<()> {
        self.limit = batch_size.min(self.writer.batch_limit());
        self.writer.send(Element::Batch(Box::new(batch)))
    }
}

impl<T: Record> Channels<T> {
    /// Number of channels.
    #[inline]
    pub fn count(&self) -> usize {
        self.channels.len()
    }

    /// Adds a record to the batch of a channel.
    #[inline]
    pub fn push(&mut self, channel: usize, record: T, timestamp: i64) -> Result<()> {
        let Channel { partial, limit, .. } = &mut self.channels[channel];
        partial.push(record, timestamp);
        if partial.len() == 1 {
            self.held += 1;
        } else if partial.len() >= *limit {
            return self.send_partial(channel);
        }
        Ok(())
    }

    /// Sends a batch as is if it is well filled and nothing is buffered ahead of it; otherwise appends its
    /// records.
    pub fn push_batch(&mut self, channel: usize, mut batch: Batch<T>) -> Result<()> {
        let Channel { partial, limit, .. } = &mut self.channels[channel];
        if partial.is_empty() && batch.len() * 2 > *limit {
            return self.channels[channel].send(batch, self.limit);
        }
        if partial.is_empty() {
            self.held += usize::from(!batch.is_empty());
            *partial = batch;
            return Ok(());
        }
        let uniform = match (&partial.timestamps, &batch.timestamps) {
            (Timestamps::Same(a), Timestamps::Same(b)) => a == b,
            _ => false,
        };
        if uniform {
            partial.records.append(&mut batch.records);
        } else {
            batch.into_iter().for_each(|(record, timestamp)| partial.push(record, timestamp));
        }
        if partial.len() >= *limit { self.send_partial(channel) } else { Ok(()) }
    }

    fn send_partial(&mut self, channel: usize) -> Result<()> {
        let channel = &mut self.channels[channel];
        // Sized by the channel's last batch, so that a channel flushed early does not allocate full batches.
        let capacity = channel.partial.len().next_power_of_two().min(self.limit);
        let batch = channel.partial.take(capacity);
        self.held -= 1;
        channel.send(batch, self.limit)
    }

    fn send_partials(&mut self) -> Result<()> {
        if self.held == 0 {
            return Ok(());
        }
        for channel in 0..self.channels.len() {
            if !self.channels[channel].partial.is_empty() {
                self.send_partial(channel)?;
            }
        }
        Ok(())
    }
}

/// The channels of an edge with their partial batches, for one kind of batch.
pub trait EdgeBuffers {
    /// What the edge carries.
    type Batch: DataBatch;
    /// Adds each record to its channel, and sends the batches that are full.
    fn spread(&mut self, batch: Self::Batch) -> Result<()>;
    /// Whether no partial batch is buffered.
    fn is_empty(&self) -> bool;
    /// Sends the partial batches.
    fn flush(&mut self) -> Result<()>;
    /// Sends a signal on every channel; called after `flush`.
    fn signal(&mut self, signal: Signal) -> Result<()>;
    /// The same for a barrier, with what it separates.
    #[doc(hidden)]
    fn barrier(&mut self, barrier: Barrier, _cut: Cut) -> Result<()> {
        self.signal(Signal::Barrier(barrier))
    }
}

/// The buffers of an edge with typed records.
pub struct RowBuffers<T, P> {
    partitioner: P,
    channels: Channels<T>,
}

impl<T: Record, P: Partitioner<T>> EdgeBuffers for RowBuffers<T, P> {
    type Batch = Batch<T>;

    fn spread(&mut self, batch: Batch<T>) -> Result<()> {
        self.partitioner.spread(batch, &mut self.channels)
    }

    fn is_empty(&self) -> bool {
        self.channels.held == 0
    }

    fn flush(&mut self) -> Result<()> {
        self.channels.send_partials()
    }

    fn signal(&mut self, signal: Signal) -> Result<()> {
        self.channels.channels.iter_mut().try_for_each(|channel| channel.writer.send(Element::Signal(signal)))
    }

    fn barrier(&mut self, barrier: Barrier, cut: Cut) -> Result<()> {
        self.channels.channels.iter_mut().try_for_each(|channel| channel.writer.send_barrier(barrier, cut))
    }
}

/// The last stage of a task for an edge with typed records.
pub type EdgeOutput<T, P> = EdgeStage<RowBuffers<T, P>>;

impl<T: Record, P: Partitioner<T>> EdgeOutput<T, P> {
    /// An output over `writers`, in target order.
    pub fn new(
        partitioner: P,
        writers: Vec<Box<dyn ChannelWriter>>,
        task: Rc<TaskContext>,
        buffer_timeout_ms: Option<i64>,
    ) -> Self {
        let limit = task.settings.batch_size;
        let channels = writers.into_iter().map(|writer| Channel {
            limit: limit.min(writer.batch_limit()),
            writer,
            partial: Batch::default(),
        });
        let channels = Channels { channels: channels.collect(), limit, held: 0 };
        EdgeStage::over(RowBuffers { partitioner, channels }, task, buffer_timeout_ms)
    }
}

/// The last stage of a task for one edge: decides when partial batches and signals are sent.
pub struct EdgeStage<B> {
    buffers: B,
    task: Rc<TaskContext>,
    timeout_ms: i64,
    /// When the oldest partial batch must be sent.
    due_ms: i64,
}

impl<B: EdgeBuffers> EdgeStage<B> {
    /// The buffer timeout defaults to the job's.
    pub fn over(buffers: B, task: Rc<TaskContext>, buffer_timeout_ms: Option<i64>) -> Self {
        let timeout_ms = buffer_timeout_ms.unwrap_or(task.settings.buffer_timeout_ms);
        EdgeStage { buffers, task, timeout_ms, due_ms: i64::MAX }
    }

    fn note_partials(&mut self) -> Result<()> {
        if self.buffers.is_empty() {
            self.due_ms = i64::MAX;
        } else if self.timeout_ms == 0 {
            return self.buffers.flush();
        } else if self.timeout_ms > 0 && self.due_ms == i64::MAX {
            self.due_ms = self.task.now_ms().saturating_add(self.timeout_ms);
        }
        Ok(())
    }
}

impl<B: EdgeBuffers> Stage<B::Batch> for EdgeStage<B> {
    fn open(&mut self) -> Result<()> {
        Ok(())
    }

    fn push(&mut self, batch: B::Batch) -> Result<()> {
        count(&self.task.records_sent, batch.record_count());
        self.buffers.spread(batch)?;
        self.note_partials()
    }

    fn signal(&mut self, signal: Signal) -> Result<Flow> {
        if self.task.congestion.is_congested() && !matches!(signal, Signal::Barrier(_) | Signal::Idle(_)) {
            return Ok(Flow::Again);
        }
        self.flush()?;
        match signal {
            Signal::Barrier(barrier) => self.buffers.barrier(barrier, self.task.snapshots.cut())?,
            _ => self.buffers.signal(signal)?,
        }
        Ok(Flow::Done)
    }

    fn flush(&mut self) -> Result<()> {
        self.due_ms = i64::MAX;
        self.buffers.flush()
    }

    fn poll(&mut self, now_ms: i64, _cx: &mut Context<'_>) -> Result<Flow> {
        if now_ms >= self.due_ms {
            self.flush()?;
        }
        Ok(Flow::Done)
    }

    fn next_deadline_ms(&self) -> i64 {
        self.due_ms
    }

    fn close(&mut self) -> Result<()> {
        Ok(())
    }
}

/// One target: forward, global, or any partitioning with a single downstream task.
pub struct ToFirst;

impl<T: Record> Partitioner<T> for ToFirst {
    fn spread(&mut self, batch: Batch<T>, channels: &mut Channels<T>) -> Result<()> {
        channels.push_batch(0, batch)
    }
}

/// Partitions by the key group of the record's key.
pub struct ByKeyGroup<S> {
    selector: S,
    max_parallelism: u32,
    /// Key group to channel.
    owners: Vec<u16>,
}

impl<S> ByKeyGroup<S> {
    /// Spreads `max_parallelism` key groups over `targets` tasks.
    pub fn new(selector: S, max_parallelism: u32, targets: u32) -> Self {
        let owners =
            (0..max_parallelism).map(|group| owner_of(group, max_parallelism, targets) as u16).collect();
        ByKeyGroup { selector, max_parallelism, owners }
    }
}

impl<T: Record, S: KeySelector<T>> Partitioner<T> for ByKeyGroup<S> {
    fn spread(&mut self, batch: Batch<T>, channels: &mut Channels<T>) -> Result<()> {
        channels.channels[0].writer.sample_keys(batch.len(), &|row| {
            serde_json::to_string::<S::Key>(self.selector.key(&batch.records[row]).borrow())
                .unwrap_or_default()
        });
        if channels.count() == 1 {
            return channels.push_batch(0, batch);
        }
        for (record, timestamp) in batch {
            let hash = stable_hash(self.selector.key(&record).borrow());
            let group = key_group_of(hash, self.max_parallelism);
            channels.push(usize::from(self.owners[group as usize]), record, timestamp)?;
        }
        Ok(())
    }
}

/// Splits each batch evenly, starting one channel further each time.
pub struct RoundRobin {
    next: usize,
}

impl RoundRobin {
    /// Starts at a channel that differs between the sending tasks.
    pub fn new(subtask: u32) -> Self {
        RoundRobin { next: subtask as usize }
    }
}

impl<T: Record> Partitioner<T> for RoundRobin {
    fn spread(&mut self, batch: Batch<T>, channels: &mut Channels<T>) -> Result<()> {
        let count = channels.count();
        let share = batch.len().div_ceil(count);
        for (index, (record, timestamp)) in batch.into_iter().enumerate() {
            if index % share == 0 {
                self.next = (self.next + 1) % count;
            }
            channels.push(self.next, record, timestamp)?;
        }
        Ok(())
    }
}

/// Sends each record to a random channel.
pub struct AtRandom {
    state: u64,
}

impl AtRandom {
    /// A generator seeded by the sending task: repeatable for one graph.
    pub fn new(subtask: u32) -> Self {
        AtRandom { state: u64::from(subtask) + 1 }
    }

    /// SplitMix64 (Steele, Lea, Flood: Fast splittable pseudorandom number generators, 2014).
    fn next(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.state;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

impl<T: Record> Partitioner<T> for AtRandom {
    fn spread(&mut self, batch: Batch<T>, channels: &mut Channels<T>) -> Result<()> {
        let count = channels.count() as u64;
        for (record, timestamp) in batch {
            let channel = (self.next() % count) as usize;
            channels.push(channel, record, timestamp)?;
        }
        Ok(())
    }
}

/// Sends every record to every channel.
pub struct ToAll;

impl<T: Record> Partitioner<T> for ToAll {
    fn spread(&mut self, batch: Batch<T>, channels: &mut Channels<T>) -> Result<()> {
        for channel in 1..channels.count() {
            channels.push_batch(channel, batch.clone())?;
        }
        channels.push_batch(0, batch)
    }
}

/// Partitions by a user function: `(record, number of targets) -> target`.
pub struct ByFunction<F>(pub F);

impl<T: Record, F: FnMut(&T, usize) -> usize> Partitioner<T> for ByFunction<F> {
    fn spread(&mut self, batch: Batch<T>, channels: &mut Channels<T>) -> Result<()> {
        let count = channels.count();
        for (record, timestamp) in batch {
            let channel = (self.0)(&record, count);
            if channel >= count {
                return Err(flott_schema::Error::user(format!(
                    "the custom partitioner chose channel {channel}, there are {count} (0 to {})",
                    count - 1
                )));
            }
            channels.push(channel, record, timestamp)?;
        }
        Ok(())
    }
}

/// Builds the output of one edge inside each sending task.
pub trait OutputFactory: Send + Sync {
    /// Builds the output over `writers`. `targets` is the receiving vertex's parallelism; pointwise edges
    /// reach only some of its tasks.
    fn build(
        &self,
        task: Rc<TaskContext>,
        writers: Vec<Box<dyn ChannelWriter>>,
        max_parallelism: u32,
        buffer_timeout_ms: Option<i64>,
    ) -> Result<StageBox>;
}

/// Outputs that need nothing from the job but the type of its records.
pub struct PlainOutput<T> {
    partitioning: Partitioning,
    record: std::marker::PhantomData<fn() -> T>,
}

impl<T> PlainOutput<T> {
    /// An output with this partitioning. Key-group and custom partitioning need a function and have their own
    /// factories.
    pub fn new(partitioning: Partitioning) -> Self {
        PlainOutput { partitioning, record: std::marker::PhantomData }
    }
}

fn boxed<T: Record, P: Partitioner<T> + 'static>(
    partitioner: P,
    writers: Vec<Box<dyn ChannelWriter>>,
    task: Rc<TaskContext>,
    buffer_timeout_ms: Option<i64>,
) -> StageBox {
    StageBox::new::<Batch<T>>(Box::new(EdgeOutput::new(partitioner, writers, task, buffer_timeout_ms)))
}

impl<T: Record> OutputFactory for PlainOutput<T> {
    fn build(
        &self,
        task: Rc<TaskContext>,
        writers: Vec<Box<dyn ChannelWriter>>,
        _max_parallelism: u32,
        timeout: Option<i64>,
    ) -> Result<StageBox> {
        let subtask = task.subtask;
        if writers.len() == 1 {
            return Ok(boxed::<T, _>(ToFirst, writers, task, timeout));
        }
        Ok(match self.partitioning {
            Partitioning::Global => boxed::<T, _>(ToFirst, writers, task, timeout),
            Partitioning::Broadcast => boxed::<T, _>(ToAll, writers, task, timeout),
            Partitioning::Shuffle => boxed::<T, _>(AtRandom::new(subtask), writers, task, timeout),
            _ => boxed::<T, _>(RoundRobin::new(subtask), writers, task, timeout),
        })
    }
}

/// Outputs partitioned by key group.
pub struct KeyedOutput<T, S> {
    selector: Prototype<S>,
    record: std::marker::PhantomData<fn() -> T>,
}

impl<T, S: Clone> KeyedOutput<T, S> {
    /// An output that partitions by the key that `selector` extracts.
    pub fn new(selector: S) -> Self {
        KeyedOutput { selector: Prototype::new(selector), record: std::marker::PhantomData }
    }
}

impl<T: Record, S: KeySelector<T>> OutputFactory for KeyedOutput<T, S> {
    fn build(
        &self,
        task: Rc<TaskContext>,
        writers: Vec<Box<dyn ChannelWriter>>,
        max_parallelism: u32,
        timeout: Option<i64>,
    ) -> Result<StageBox> {
        let partitioner = ByKeyGroup::new(self.selector.get(), max_parallelism, writers.len() as u32);
        Ok(boxed::<T, _>(partitioner, writers, task, timeout))
    }
}

/// Outputs partitioned by a user function.
pub struct CustomOutput<T, F> {
    function: Prototype<F>,
    record: std::marker::PhantomData<fn() -> T>,
}

impl<T, F: Clone> CustomOutput<T, F> {
    /// An output that calls `function` for each record's target.
    pub fn new(function: F) -> Self {
        CustomOutput { function: Prototype::new(function), record: std::marker::PhantomData }
    }
}

impl<T: Record, F: FnMut(&T, usize) -> usize + Clone + Send + 'static> OutputFactory for CustomOutput<T, F> {
    fn build(
        &self,
        task: Rc<TaskContext>,
        writers: Vec<Box<dyn ChannelWriter>>,
        _max_parallelism: u32,
        timeout: Option<i64>,
    ) -> Result<StageBox> {
        Ok(boxed::<T, _>(ByFunction(self.function.get()), writers, task, timeout))
    }
}
