//! In-process channels: bounded by credit, with batches passed by move.
//!
//! All channels into a task share one queue, so that its gate waits in one place. A channel has credit for a
//! number of batches; signals need none. When out of credit, it blocks the sending task's [`Congestion`]
//! until half of the credit is returned.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};
use std::time::Instant;

use flott_dataflow::batch::ErasedBatch;
use flott_dataflow::cut::Cut;
use flott_dataflow::element::{Barrier, Element, Signal};
use flott_dataflow::exchange::ChannelWriter;
use flott_schema::sync::lock;
use flott_schema::{Error, Result};

use crate::exchange::remote_frame::RemoteFrame;
use crate::frame;
use crate::metrics::{Traffic, add};
use crate::queue_meter::QueueMeter;

pub use crate::credit::Credit;

/// An element of a channel.
pub enum Item {
    /// A batch, moved.
    Batch(Box<dyn ErasedBatch>),
    /// The remainder of a partly consumed batch, whose credit was already returned.
    Rest(Box<dyn ErasedBatch>),
    /// A batch in wire form.
    Frame(Vec<u8>),
    /// A batch as received from another executor.
    Remote(RemoteFrame),
    /// A signal.
    Signal(Signal),
    /// Precedes the barrier of this checkpoint, unless that is a whole cut.
    Cut(u64, Cut),
    /// The sender has failed.
    Failed(Error),
}

/// The receiving end of all channels into one task.
#[derive(Default)]
pub struct GateQueue {
    inner: Mutex<ChannelQueue>,
    pub(crate) meter: Arc<QueueMeter>,
}

#[derive(Default)]
struct ChannelQueue {
    items: VecDeque<(u32, Item)>,
    waker: Option<Waker>,
    /// The receiver is gone: further items are dropped.
    closed: bool,
}

impl GateQueue {
    pub(crate) fn metered(meter: QueueMeter) -> Self {
        GateQueue { inner: Mutex::default(), meter: Arc::new(meter) }
    }

    pub(crate) fn push(&self, channel: u32, item: Item) {
        let mut inner = lock(&self.inner);
        if inner.closed {
            return;
        }
        // Coalesce consecutive watermarks to one per channel, so that signals cannot pile up before a stalled
        // task.
        if let Item::Signal(Signal::Watermark(new)) = item {
            for (other, item) in inner.items.iter_mut().rev() {
                let Item::Signal(Signal::Watermark(old)) = item else { break };
                if *other == channel {
                    *old = new;
                    return;
                }
            }
        }
        match &item {
            Item::Batch(_) | Item::Frame(_) => self.meter.arrived(channel, None, Instant::now()),
            Item::Remote(frame) => self.meter.arrived(channel, Some(frame.credit_share()), Instant::now()),
            Item::Rest(_) | Item::Signal(_) | Item::Cut(..) | Item::Failed(_) => {}
        }
        inner.items.push_back((channel, item));
        if let Some(waker) = inner.waker.take() {
            drop(inner);
            waker.wake();
        }
    }

    /// Moves all queued items into `items` (which must be empty), or registers the waker if there are none.
    pub fn take(&self, items: &mut VecDeque<(u32, Item)>, cx: &mut Context<'_>) -> bool {
        let mut inner = lock(&self.inner);
        if inner.items.is_empty() {
            inner.waker = Some(cx.waker().clone());
            return false;
        }
        std::mem::swap(&mut inner.items, items);
        true
    }

    /// Appends all queued items to `items` and registers the waker.
    pub fn append_to(&self, items: &mut VecDeque<(u32, Item)>, cx: &mut Context<'_>) {
        let mut inner = lock(&self.inner);
        inner.waker = Some(cx.waker().clone());
        items.append(&mut inner.items);
    }

    /// Marks the receiver as gone.
    pub fn close(&self) {
        let mut inner = lock(&self.inner);
        inner.closed = true;
        inner.items.clear();
        inner.waker = None;
    }
}

/// The sending end of a channel to a task in this process.
pub struct LocalWriter {
    queue: Arc<GateQueue>,
    channel: u32,
    credit: Arc<Credit>,
    traffic: Arc<Traffic>,
    /// Encodes every batch, as a channel to another process would.
    encoded: bool,
}

impl LocalWriter {
    /// A writer into channel `channel` of `queue`.
    pub fn new(
        queue: Arc<GateQueue>,
        channel: u32,
        credit: Arc<Credit>,
        traffic: Arc<Traffic>,
        encoded: bool,
    ) -> Self {
        LocalWriter { queue, channel, credit, traffic, encoded }
    }
}

impl ChannelWriter for LocalWriter {
    fn batch_limit(&self) -> usize {
        self.credit.batch_limit()
    }

    fn send_barrier(&mut self, barrier: Barrier, cut: Cut) -> Result<()> {
        if cut != Cut::Whole {
            self.queue.push(self.channel, Item::Cut(barrier.checkpoint, cut));
        }
        self.send(Element::Signal(Signal::Barrier(barrier)))
    }

    fn send(&mut self, element: Element) -> Result<()> {
        let item = match element {
            Element::Batch(batch) => {
                self.credit.spend(1);
                self.credit.spend_records(batch.record_count(), &self.traffic);
                add(&self.traffic.batches_out, 1);
                if self.encoded { Item::Frame(frame::encode(&*batch)?) } else { Item::Batch(batch) }
            }
            Element::Signal(signal) => Item::Signal(signal),
        };
        self.queue.push(self.channel, item);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use flott_dataflow::batch::Batch;
    use flott_dataflow::context::Congestion;

    use super::*;

    fn writer(capacity: usize) -> (Arc<GateQueue>, Arc<Congestion>, Arc<Credit>, LocalWriter) {
        let (queue, congestion, credit) =
            (Arc::<GateQueue>::default(), Arc::<Congestion>::default(), Credit::new(capacity));
        credit.connect(congestion.clone());
        let credit = Arc::new(credit);
        let writer = LocalWriter::new(queue.clone(), 0, credit.clone(), Arc::default(), false);
        (queue, congestion, credit, writer)
    }

    fn batch() -> Element {
        Element::Batch(Box::new(Batch::of(vec![1u8])))
    }

    #[test]
    fn a_channel_without_credit_blocks_the_sender_until_half_is_back() {
        let (_queue, congestion, credit, mut writer) = writer(4);
        for _ in 0..3 {
            writer.send(batch()).unwrap();
        }
        assert!(!congestion.is_congested());
        writer.send(batch()).unwrap();
        assert!(congestion.is_congested());
        credit.give_back(1);
        assert!(congestion.is_congested());
        credit.give_back(1);
        assert!(!congestion.is_congested());
    }

    #[test]
    fn watermarks_in_a_row_take_one_place_and_never_overtake_data() {
        let (queue, _congestion, _credit, mut writer) = writer(4);
        for watermark in [1, 2] {
            writer.send(Element::Signal(Signal::Watermark(watermark))).unwrap();
        }
        writer.send(batch()).unwrap();
        writer.send(Element::Signal(Signal::Watermark(3))).unwrap();
        let mut items = VecDeque::new();
        assert!(queue.take(&mut items, &mut Context::from_waker(Waker::noop())));
        let seen: Vec<Option<Signal>> = items
            .into_iter()
            .map(|(_, item)| match item {
                Item::Signal(signal) => Some(signal),
                _ => None,
            })
            .collect();
        assert_eq!(seen, [Some(Signal::Watermark(2)), None, Some(Signal::Watermark(3))]);
    }
}
