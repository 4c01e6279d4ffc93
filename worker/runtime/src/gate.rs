//! The input gate of a task: merges its channels into one ordered input.
//!
//! Combines watermarks (the minimum over channels that are neither idle nor ended), aligns barriers (a
//! channel is blocked after its barrier until all have arrived), and tracks the end of inputs.

mod cuts;
mod time;
mod window;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use flott_dataflow::batch::{BatchDecoder, ErasedBatch};
use flott_dataflow::element::{Barrier, Signal};
use flott_schema::Result;
use flott_schema::snapshot::{Alignment, SnapshotTimes};

use crate::channel::{GateQueue, Item};
use crate::clock::Clock;
use crate::credit::Credit;
use crate::exchange::inbox::RemoteInput;
use crate::exchange::spooled::RemoteSpool;
use crate::frame;
use crate::metrics::{Traffic, add};
use crate::overtaking::{Announced, Recording, frames};
use crate::spool::SpoolReader;

/// How many aborted snapshot ids are remembered: their barriers may still be in flight.
const GIVEN_UP_KEPT: usize = 64;
/// How many incomplete, non-blocking barriers are tracked.
const TRACKED_KEPT: usize = 64;

/// An element that the gate delivers to the task.
pub enum Input {
    /// A batch of a logical input.
    Batch(u16, Box<dyn ErasedBatch>),
    /// A signal, combined over all channels.
    Signal(Signal),
    /// All channels of a logical input have ended (only for tasks with several).
    InputEnded(u16),
}

/// Where a channel comes from.
pub enum Origin {
    /// A task in this process; consuming a batch returns this credit.
    Local(Arc<Credit>),
    /// A task in another executor.
    Remote(RemoteInput),
    /// A result spooled in this process.
    Spool(SpoolReader),
    /// A result spooled in another executor.
    RemoteSpool(RemoteInput, RemoteSpool),
}

/// How a channel returns credit.
enum Returns {
    Local(Arc<Credit>),
    Remote(RemoteInput),
    Nothing,
}

/// A spooled result, read in sequence with the others.
enum Spooled {
    Here(SpoolReader),
    There(RemoteSpool),
}

/// One channel into the gate.
struct Channel {
    input: u16,
    decoder: BatchDecoder,
    returns: Returns,
    watermark: i64,
    idle: bool,
    ended: bool,
    /// The channel's barrier has arrived; later items are parked without returning credit.
    aligned: bool,
    /// The last barrier received.
    barrier: u64,
    parked: VecDeque<Item>,
}

/// A barrier that has arrived on some of the channels.
struct Aligning {
    barrier: Barrier,
    since: Instant,
    /// Bytes processed during alignment.
    processed_bytes: u64,
}

/// The receiving side of all edges into one task.
pub struct InputGate {
    queue: Arc<GateQueue>,
    ready: VecDeque<(u32, Item)>,
    channels: Vec<Channel>,
    spools: VecDeque<(u32, Spooled)>,
    /// Pending output, as one item can produce several: an input's end, then the combined end.
    out: VecDeque<Input>,
    watermark: i64,
    idle: bool,
    aligning: Option<Aligning>,
    /// Non-blocking barriers that have arrived on some of the channels.
    tracked: BTreeMap<u64, Aligning>,
    /// The last barrier emitted or aborted.
    last_barrier: u64,
    /// Recently aborted snapshots.
    given_up: BTreeSet<u64>,
    pub(crate) cuts: cuts::Cuts,
    /// Statistics of the last alignment.
    alignment: SnapshotTimes,
    /// Align every barrier, regardless of its alignment mode.
    strict: bool,
    /// Barriers may overtake, so items are inspected before they are consumed.
    overtaking: bool,
    /// A barrier queued in `ready` that may overtake the items before it.
    announced: Option<Announced>,
    /// Records that the last barrier has overtaken.
    recording: Option<Recording>,
    /// Maximum records delivered at once; larger batches are split.
    piece: usize,
    windows: Option<window::Windows>,
    inputs: u16,
    /// Until this input ends, items of the others are parked.
    first: Option<u16>,
    traffic: Arc<Traffic>,
    clock: Clock,
}

impl InputGate {
    /// Creates a gate over `queue` with no channels. Input is counted in `traffic`.
    pub fn new(queue: Arc<GateQueue>, traffic: Arc<Traffic>) -> Self {
        traffic.queues.get_or_init(|| queue.meter.clone());
        InputGate {
            queue,
            ready: VecDeque::new(),
            channels: Vec::new(),
            spools: VecDeque::new(),
            out: VecDeque::new(),
            watermark: i64::MIN,
            idle: false,
            aligning: None,
            tracked: BTreeMap::new(),
            last_barrier: 0,
            given_up: BTreeSet::new(),
            cuts: cuts::Cuts::default(),
            alignment: SnapshotTimes::default(),
            strict: false,
            overtaking: false,
            announced: None,
            recording: None,
            piece: usize::MAX,
            windows: None,
            inputs: 0,
            first: None,
            traffic,
            clock: Clock::default(),
        }
    }

    /// Sets the source of wall-clock time.
    pub fn set_clock(&mut self, clock: Clock) {
        self.clock = clock;
    }

    /// Barriers neither overtake records nor are overtaken by any.
    pub fn align_strictly(&mut self) {
        self.strict = true;
    }

    /// Whether barriers are aligned strictly.
    pub fn is_strict(&self) -> bool {
        self.strict
    }

    /// Delivers all of one input before the others, until a barrier arrives. Spools keep their order.
    pub fn read_first(&mut self, input: u16) {
        let is_open = self.channels.iter().any(|channel| channel.input == input && !channel.ended);
        let may_wait = self.spools.is_empty() && !self.overtaking && self.aligning.is_none();
        self.first = (is_open && may_wait).then_some(input);
    }

    fn read_all(&mut self) {
        if self.first.take().is_some() {
            self.go_on();
        }
    }

    /// Adds the next channel.
    pub fn add(&mut self, input: u16, decoder: BatchDecoder, origin: Origin) {
        let number = self.channels.len() as u32;
        let (returns, spool) = match origin {
            Origin::Local(credit) => (Returns::Local(credit), None),
            Origin::Remote(input) => (Returns::Remote(input), None),
            Origin::Spool(reader) => (Returns::Nothing, Some(Spooled::Here(reader))),
            Origin::RemoteSpool(input, spool) => (Returns::Remote(input), Some(Spooled::There(spool))),
        };
        self.inputs = self.inputs.max(input + 1);
        self.channels.push(Channel {
            input,
            decoder,
            returns,
            watermark: i64::MIN,
            idle: false,
            ended: false,
            aligned: false,
            barrier: 0,
            parked: VecDeque::new(),
        });
        self.spools.extend(spool.map(|spool| (number, spool)));
    }

    /// The next input.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Input>> {
        loop {
            if let Some(input) = self.out.pop_front() {
                return Poll::Ready(Ok(input));
            }
            let (channel, item) = match self.ready.pop_front() {
                Some(next) => next,
                None if self.take(cx)? => continue,
                None => match self.poll_spools(cx) {
                    Poll::Ready(Ok(next)) => next,
                    Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                    Poll::Pending => {
                        self.end_batch();
                        return Poll::Pending;
                    }
                },
            };
            match self.accept(channel, item) {
                Ok(Some(input)) => return Poll::Ready(Ok(input)),
                Ok(None) => {}
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    /// Takes newly arrived items; `false` if there are none. If barriers may overtake, every item must be
    /// inspected first.
    fn take(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        if !self.overtaking {
            return Ok(self.queue.take(&mut self.ready, cx));
        }
        self.look_ahead(cx)?;
        Ok(!self.ready.is_empty() || !self.out.is_empty())
    }

    /// Spooled channels are read one after the other, each once it is complete.
    fn poll_spools(&mut self, cx: &mut Context<'_>) -> Poll<Result<(u32, Item)>> {
        while let Some((channel, spool)) = self.spools.front_mut() {
            match spool {
                Spooled::Here(spool) => match spool.poll_next(cx) {
                    Poll::Ready(Ok(Some(item))) => return Poll::Ready(Ok((*channel, item))),
                    Poll::Ready(Ok(None)) => {}
                    Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                    Poll::Pending => return Poll::Pending,
                },
                Spooled::There(spool) => {
                    if !self.channels[*channel as usize].ended {
                        // The response arrives through the queue, which wakes the task.
                        spool.request_once()?;
                        return Poll::Pending;
                    }
                }
            }
            self.spools.pop_front();
        }
        Poll::Pending
    }

    /// Processes an item: returns its batch, or pushes a signal's effects to `out`.
    fn accept(&mut self, number: u32, item: Item) -> Result<Option<Input>> {
        let channel = &mut self.channels[number as usize];
        let waits =
            self.first.is_some_and(|first| first != channel.input) && !matches!(item, Item::Failed(_));
        if channel.aligned || waits {
            channel.parked.push_back(item);
            return Ok(None);
        }
        match (&mut channel.returns, &item) {
            (Returns::Local(credit), Item::Batch(_) | Item::Frame(_)) => credit.give_back(1),
            (Returns::Remote(input), Item::Remote(frame)) => {
                add(&self.traffic.bytes_in, frame.wire_bytes() as usize);
                input.give_back(frame);
            }
            _ => {}
        }
        let is_new = matches!(item, Item::Batch(_) | Item::Frame(_) | Item::Remote(_));
        if is_new {
            add(&self.traffic.batches_in, 1);
            self.queue.meter.taken(number, Instant::now());
        }
        let input = channel.input;
        let mut batch = match item {
            Item::Batch(batch) | Item::Rest(batch) => batch,
            Item::Frame(bytes) => frame::decode(&bytes, channel.decoder)?,
            Item::Remote(frame) => frame.decode(channel.decoder)?,
            Item::Failed(error) => return Err(error),
            Item::Cut(checkpoint, cut) => {
                self.cuts.note(checkpoint, cut);
                return Ok(None);
            }
            Item::Signal(signal) => {
                self.accept_signal(number as usize, signal);
                return Ok(None);
            }
        };
        if is_new {
            self.begin_batch(number, batch.record_count());
        }
        let piece = batch.split_point(self.piece);
        if batch.record_count() > piece {
            let rest = batch.split_off(piece);
            self.ready.push_front((number, Item::Rest(rest)));
        }
        if let Some(aligning) = &mut self.aligning {
            aligning.processed_bytes += batch.weight_bytes() as u64;
        }
        for tracked in self.tracked.values_mut() {
            tracked.processed_bytes += batch.weight_bytes() as u64;
        }
        Ok(Some(Input::Batch(input, batch)))
    }

    /// Limits a slow task to `records` at a time, at least one. The rest of a batch precedes later barriers,
    /// like any other in-flight record.
    pub fn take_at_once(&mut self, records: usize) {
        self.piece = records.max(1);
    }

    fn accept_signal(&mut self, number: usize, signal: Signal) {
        let channel = &mut self.channels[number];
        match signal {
            Signal::Watermark(watermark) => {
                channel.watermark = channel.watermark.max(watermark);
                self.combine_time();
            }
            Signal::Idle(idle) => {
                channel.idle = idle;
                self.combine_time();
            }
            Signal::Barrier(barrier) => self.accept_barrier(number, barrier),
            Signal::EndOfInput => {
                channel.ended = true;
                let input = channel.input;
                let mut of_input = self.channels.iter().filter(|channel| channel.input == input);
                if self.inputs > 1 && of_input.all(|channel| channel.ended) {
                    self.out.push_back(Input::InputEnded(input));
                    self.read_all();
                }
                // An ended channel no longer holds back watermarks or barriers.
                self.combine_time();
                self.align();
                if self.channels.iter().all(|channel| channel.ended) {
                    self.out.push_back(Input::Signal(Signal::EndOfInput));
                }
            }
        }
    }

    fn accept_barrier(&mut self, number: usize, barrier: Barrier) {
        self.read_all();
        if self.is_over(&barrier) {
            return;
        }
        self.announce(barrier, Instant::now());
        // A newer barrier during alignment means that the older snapshot was aborted.
        if self.aligning.as_ref().is_some_and(|aligning| aligning.barrier.checkpoint < barrier.checkpoint) {
            self.last_barrier = barrier.checkpoint - 1;
            self.aligning = None;
            self.go_on();
        }
        if !self.strict && barrier.alignment == Alignment::None {
            let channel = &mut self.channels[number];
            channel.barrier = channel.barrier.max(barrier.checkpoint);
            let waits = Aligning { barrier, since: Instant::now(), processed_bytes: 0 };
            self.tracked.entry(barrier.checkpoint).or_insert(waits);
            while self.tracked.len() > TRACKED_KEPT {
                self.tracked.pop_first();
            }
            return self.align();
        }
        if self.aligning.as_ref().is_some_and(|aligning| aligning.barrier.checkpoint > barrier.checkpoint) {
            return;
        }
        self.aligning.get_or_insert_with(|| Aligning { barrier, since: Instant::now(), processed_bytes: 0 });
        let channel = &mut self.channels[number];
        channel.barrier = barrier.checkpoint;
        channel.aligned = true;
        self.align();
    }

    /// Records a barrier that may overtake the items before it.
    fn announce(&mut self, barrier: Barrier, now: Instant) {
        if let Some(announced) = Announced::of(barrier, now, self.clock.at_ms(now))
            && self.announced.is_none_or(|known| known.barrier.checkpoint < barrier.checkpoint)
        {
            self.announced = Some(announced);
        }
    }

    /// Whether a barrier is obsolete: its snapshot has passed or was aborted.
    fn is_over(&self, barrier: &Barrier) -> bool {
        barrier.checkpoint <= self.last_barrier || self.given_up.contains(&barrier.checkpoint)
    }

    /// Unblocks the channels. Parked items go first, in order per channel.
    fn go_on(&mut self) {
        for (number, channel) in self.channels.iter_mut().enumerate().rev() {
            channel.aligned = false;
            for item in channel.parked.drain(..).rev() {
                self.ready.push_front((number as u32, item));
            }
        }
    }

    /// Emits barriers that all live channels have sent.
    fn align(&mut self) {
        while let Some(first) = self.tracked.first_entry() {
            let checkpoint = *first.key();
            // A channel that has sent a later barrier will never send this one.
            if self.channels.iter().any(|channel| channel.barrier < checkpoint && !channel.ended) {
                break;
            }
            let tracked = first.remove();
            self.put_out(tracked);
        }
        let Some(aligning) = &self.aligning else { return };
        let checkpoint = aligning.barrier.checkpoint;
        if self.channels.iter().any(|channel| channel.barrier != checkpoint && !channel.ended) {
            return;
        }
        let Some(aligned) = self.aligning.take() else { return };
        self.go_on();
        self.put_out(aligned);
    }

    fn put_out(&mut self, Aligning { barrier, since, processed_bytes }: Aligning) {
        let alignment_ms = since.elapsed().as_millis() as u64;
        self.alignment = SnapshotTimes { alignment_ms, processed_bytes, ..SnapshotTimes::default() };
        self.last_barrier = self.last_barrier.max(barrier.checkpoint);
        self.out.push_back(Input::Signal(Signal::Barrier(barrier)));
    }

    /// Whether an earlier savepoint barrier, which must not be overtaken, is still pending.
    fn is_behind_savepoint(&self, checkpoint: u64) -> bool {
        let holds = |barrier: &Barrier| {
            barrier.kind.is_savepoint() && barrier.checkpoint < checkpoint && !self.is_over(barrier)
        };
        let is_it = |item: &Item| matches!(item, Item::Signal(Signal::Barrier(barrier)) if holds(barrier));
        self.aligning.as_ref().is_some_and(|aligning| holds(&aligning.barrier))
            || self.ready.iter().any(|(_, item)| is_it(item))
            || self.channels.iter().any(|channel| channel.parked.iter().any(is_it))
    }

    /// Inspects new items even if the task takes no input, and lets a barrier overtake once its deadline
    /// passes. Returns that deadline; further items wake the task.
    pub fn look_ahead(&mut self, cx: &mut Context<'_>) -> Result<Option<Instant>> {
        self.overtaking = true;
        self.read_all();
        let seen = self.ready.len();
        self.queue.append_to(&mut self.ready, cx);
        let now = Instant::now();
        let mut kept = VecDeque::with_capacity(self.ready.len() - seen);
        for (number, mut item) in self.ready.drain(seen..) {
            if let Some(recording) = &mut self.recording
                && !recording.look_at(number, &mut item, self.channels[number as usize].decoder)?
            {
                self.channels[number as usize].barrier = recording.checkpoint;
                continue;
            }
            kept.push_back((number, item));
        }
        let seen = kept.iter().filter_map(|(_, item)| match item {
            Item::Signal(Signal::Barrier(barrier)) if !self.is_over(barrier) => Some(*barrier),
            _ => None,
        });
        let seen: Vec<Barrier> = seen.collect();
        seen.into_iter().for_each(|barrier| self.announce(barrier, now));
        self.ready.append(&mut kept);
        match self.announced {
            Some(announced) if announced.barrier.checkpoint <= self.last_barrier => self.announced = None,
            Some(announced)
                if announced.due <= now && !self.is_behind_savepoint(announced.barrier.checkpoint) =>
            {
                self.overtake(announced.barrier)?;
            }
            _ => {}
        }
        Ok(self.announced.map(|announced| announced.due))
    }

    /// Emits the barrier now, and records the data sent before it on any channel.
    fn overtake(&mut self, barrier: Barrier) -> Result<()> {
        let checkpoint = barrier.checkpoint;
        self.announced = None;
        let (mut since, mut processed_bytes) = (None, 0);
        match self.aligning.take() {
            Some(aligning) if aligning.barrier.checkpoint == checkpoint => {
                (since, processed_bytes) = (Some(aligning.since), aligning.processed_bytes);
            }
            // An aborted snapshot: unblock its channels.
            Some(_) => self.go_on(),
            None => {}
        }
        let waits = |channel: &Channel| !channel.ended && channel.barrier != checkpoint;
        let open = (0..).zip(&self.channels).filter(|(_, channel)| waits(channel)).map(|(number, _)| number);
        let mut recording = Recording::new(checkpoint, open.collect());
        for (number, mut item) in std::mem::take(&mut self.ready) {
            let channel = &mut self.channels[number as usize];
            match recording.look_at(number, &mut item, channel.decoder)? {
                true => self.ready.push_back((number, item)),
                false => channel.barrier = checkpoint,
            }
        }
        self.last_barrier = checkpoint;
        self.recording = Some(recording);
        // Items parked after the barrier go first, which is harmless: they belong to other channels.
        self.go_on();
        self.alignment = SnapshotTimes {
            alignment_ms: since.map_or(0, |since| since.elapsed().as_millis() as u64),
            processed_bytes,
            unaligned: true,
            ..SnapshotTimes::default()
        };
        self.out.push_back(Input::Signal(Signal::Barrier(barrier)));
        Ok(())
    }

    /// Takes the next input if it is a barrier that may pass while the task takes no records.
    pub fn next_overtaking(&mut self) -> Option<Barrier> {
        match self.out.front() {
            Some(Input::Signal(Signal::Barrier(barrier))) if self.alignment.unaligned => {
                let barrier = *barrier;
                self.out.pop_front();
                Some(barrier)
            }
            _ => None,
        }
    }

    /// The records that a barrier has overtaken, once all have arrived.
    pub fn take_recording(&mut self) -> Option<Recording> {
        if self.recording.take_if(|recording| recording.is_broken()).is_some() {
            return None;
        }
        self.recording.take_if(|recording| recording.is_complete())
    }

    /// Aborts a snapshot: stops recording for it, unblocks its channels, and ignores its late barriers.
    pub fn give_up(&mut self, checkpoint: u64) {
        self.recording.take_if(|recording| recording.checkpoint == checkpoint);
        self.announced.take_if(|announced| announced.barrier.checkpoint == checkpoint);
        self.tracked.remove(&checkpoint);
        self.given_up.insert(checkpoint);
        while self.given_up.len() > GIVEN_UP_KEPT {
            self.given_up.pop_first();
        }
        if self.aligning.take_if(|aligning| aligning.barrier.checkpoint == checkpoint).is_some() {
            self.go_on();
        }
    }

    /// Queues a channel's recorded frames ahead of new input.
    pub fn restore(&mut self, number: u32, recorded: &[u8]) -> Result<()> {
        let frames = frames(recorded)?;
        frames.iter().for_each(|_| self.queue.meter.arrived(number, Some(0.0), Instant::now()));
        self.ready.extend(frames.into_iter().map(|frame| (number, Item::Frame(frame))));
        Ok(())
    }

    /// Takes the alignment statistics of the last barrier.
    pub fn take_alignment(&mut self) -> SnapshotTimes {
        std::mem::take(&mut self.alignment)
    }
}

impl Drop for InputGate {
    fn drop(&mut self) {
        self.queue.close();
        // Release senders that wait for credit from this task; a remote input notifies its sender when
        // dropped.
        for channel in &self.channels {
            if let Returns::Local(credit) = &channel.returns {
                credit.abandon();
            }
        }
    }
}

#[cfg(test)]
#[path = "gate_tests.rs"]
mod tests;
