//! The receiving ends of remote channels, and frames that arrive before those are open.
//!
//! Every channel knows its task's job epoch. Frames of an older epoch are dropped and counted. Frames of a
//! newer one are buffered, within their sender's credit, until the task is deployed.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use flott_dataflow::element::Signal;
use flott_schema::ids::{AttemptId, WorkerId};
use flott_schema::sync::lock;
use tracing::warn;

use super::header::{ABANDONED, ChannelId, RECEIVED};
use super::peer::Peer;
use crate::channel::{GateQueue, Item};
use crate::debloat::FIRST_WINDOW;

pub use super::remote_frame::RemoteFrame;

/// Describes a receiving end to open.
pub struct InputPlan {
    /// The channel.
    pub channel: ChannelId,
    /// The receiving task.
    pub attempt: AttemptId,
    /// The sender's worker.
    pub from: WorkerId,
    /// The channel's index in the gate.
    pub number: u32,
    /// The queue of the gate.
    pub queue: Arc<GateQueue>,
}

/// All receiving ends of an executor.
#[derive(Default)]
pub(super) struct Inbox {
    channels: Mutex<HashMap<ChannelId, InboxEntry>>,
    stale_frames: AtomicU64,
    stale_logged: AtomicBool,
}

#[derive(Default)]
struct InboxEntry {
    current: Option<CurrentAttempt>,
    /// Items that arrived before their deployment.
    early: Option<(u32, VecDeque<Item>)>,
}

struct CurrentAttempt {
    attempt: AttemptId,
    from: WorkerId,
    number: u32,
    /// `None` once the receiver is gone.
    queue: Option<Arc<GateQueue>>,
    /// The sender, known after the first frame.
    peer: Option<Arc<Peer>>,
    ended: bool,
}

impl CurrentAttempt {
    fn deliver(&mut self, channel: ChannelId, item: Item) {
        self.ended |= matches!(item, Item::Signal(Signal::EndOfInput));
        if let Item::Remote(frame) = &item
            && self.peer.as_ref().is_none_or(|peer| !Arc::ptr_eq(peer, &frame.peer))
        {
            self.peer = Some(frame.peer.clone());
        }
        match &self.queue {
            Some(queue) => queue.push(self.number, item),
            None => {
                if let Item::Remote(frame) = item {
                    // The sender must not wait for a task that is gone. A header is never too long.
                    let _ = frame.peer.give_back(self.attempt.job_epoch, channel, ABANDONED);
                }
            }
        }
    }
}

impl Inbox {
    /// Frames dropped because they belonged to an older job epoch.
    pub fn stale_frames(&self) -> u64 {
        self.stale_frames.load(Ordering::Relaxed)
    }

    fn drop_stale(&self, count: usize, channel: ChannelId, epoch: u32) {
        self.stale_frames.fetch_add(count as u64, Ordering::Relaxed);
        if count > 0 && !self.stale_logged.swap(true, Ordering::Relaxed) {
            warn!(
                ?channel,
                epoch, "frames of an older deployment are dropped; further ones are only counted"
            );
        }
    }

    /// Delivers an item to its task, or buffers it until the task exists. Never waits.
    pub fn deliver(&self, channel: ChannelId, epoch: u32, item: Item) {
        let mut channels = lock(&self.channels);
        let entry = channels.entry(channel).or_default();
        if let Some(current) = &mut entry.current {
            let known = current.attempt.job_epoch;
            if known == epoch {
                return current.deliver(channel, item);
            }
            if known > epoch {
                return self.drop_stale(1, channel, epoch);
            }
        }
        let early = entry.early.get_or_insert_with(|| (epoch, VecDeque::new()));
        if early.0 > epoch {
            return self.drop_stale(1, channel, epoch);
        }
        if early.0 < epoch {
            self.drop_stale(early.1.len(), channel, early.0);
            *early = (epoch, VecDeque::new());
        }
        early.1.push_back(item);
    }

    /// Opens a receiving end and delivers buffered items first.
    pub fn open(self: &Arc<Self>, plan: InputPlan) -> RemoteInput {
        let epoch = plan.attempt.job_epoch;
        let mut current = CurrentAttempt {
            attempt: plan.attempt,
            from: plan.from,
            number: plan.number,
            queue: Some(plan.queue),
            peer: None,
            ended: false,
        };
        let mut channels = lock(&self.channels);
        let entry = channels.entry(plan.channel).or_default();
        match entry.early.take() {
            Some((early, items)) if early == epoch => {
                items.into_iter().for_each(|item| current.deliver(plan.channel, item));
            }
            Some((early, items)) if early < epoch => self.drop_stale(items.len(), plan.channel, early),
            newer => entry.early = newer,
        }
        entry.current = Some(current);
        drop(channels);
        RemoteInput {
            inbox: self.clone(),
            channel: plan.channel,
            epoch,
            pending_bytes: 0,
            peer: None,
            pending_records: 0,
            window: FIRST_WINDOW,
        }
    }

    /// Notifies the sender that the receiver is gone, unless the channel has ended. If no frame has arrived
    /// yet, the first one triggers the notification.
    fn close(&self, channel: ChannelId, epoch: u32) {
        let mut channels = lock(&self.channels);
        let current = channels.get_mut(&channel).and_then(|entry| entry.current.as_mut());
        let Some(current) = current.filter(|current| current.attempt.job_epoch == epoch) else { return };
        current.queue = None;
        let peer = current.peer.take();
        if !std::mem::replace(&mut current.ended, true)
            && let Some(peer) = peer
        {
            let _ = peer.give_back(epoch, channel, ABANDONED);
        }
    }

    /// The tasks that still read from a worker.
    pub fn readers_from(&self, worker: WorkerId) -> Vec<AttemptId> {
        let channels = lock(&self.channels);
        let current = channels.values().filter_map(|entry| entry.current.as_ref());
        current
            .filter(|current| current.from == worker && !current.ended)
            .map(|current| current.attempt)
            .collect()
    }
}

/// The receiving end of one channel, owned by its gate. Returns credit, and closes the channel when dropped.
pub struct RemoteInput {
    inbox: Arc<Inbox>,
    channel: ChannelId,
    epoch: u32,
    pending_bytes: u32,
    /// The sender, known after the first frame.
    peer: Option<Arc<Peer>>,
    pending_records: usize,
    /// The window that the sender was last told.
    window: usize,
}

impl RemoteInput {
    /// Returns the credit of a dequeued frame, batched into quarters of the window. The sender waits for only
    /// half the window, so the batching never stalls it.
    pub(crate) fn give_back(&mut self, frame: &RemoteFrame) {
        self.peer.get_or_insert_with(|| frame.peer.clone());
        self.pending_bytes = self.pending_bytes.saturating_add(frame.wire_bytes());
        if self.pending_bytes >= frame.peer.window_bytes / 4 {
            let bytes = std::mem::take(&mut self.pending_bytes).min(RECEIVED - 1);
            let _ = frame.peer.give_back(self.epoch, self.channel, bytes);
        }
    }

    /// Returns records in the same way, and at once if the window has another size.
    pub(crate) fn give_back_records(&mut self, records: usize, window: usize) {
        // Records restored from a checkpoint come before any frame, and were not spent.
        let Some(peer) = &self.peer else { return };
        self.pending_records += records;
        if std::mem::replace(&mut self.window, window) != window || self.pending_records >= window / 4 {
            let records = std::mem::take(&mut self.pending_records) as u32;
            let _ = peer.give_back_records(self.epoch, self.channel, records, window as u32);
        }
    }
}

impl Drop for RemoteInput {
    fn drop(&mut self) {
        self.inbox.close(self.channel, self.epoch);
    }
}

#[cfg(test)]
mod tests {
    use flott_schema::ids::{TaskId, VertexId};

    use super::*;
    use crate::exchange::header::Kind;
    use crate::exchange::header::{FrameHeader, HEADER_BYTES};

    #[tokio::test]
    async fn a_receiver_that_goes_before_it_took_anything_says_so_to_who_has_sent() {
        let (inbox, peer) = (Arc::<Inbox>::default(), Peer::new(WorkerId(2), String::new(), 1 << 20));
        let channel = ChannelId { edge: 0, source: 3, target: 4 };
        let task = TaskId { vertex: VertexId(1), subtask: 4 };
        let attempt = AttemptId { task, job_epoch: 5, attempt: 0 };
        let queue = Arc::<GateQueue>::default();
        let input = inbox.open(InputPlan { channel, attempt, from: peer.worker, number: 0, queue });
        let header = FrameHeader::new(Kind::Batch, channel, 5, 1);
        inbox.deliver(channel, 5, Item::Remote(RemoteFrame::new(&header, vec![0], peer.clone())));
        drop(input);
        let mut frames = VecDeque::new();
        let waited = tokio::time::timeout(std::time::Duration::from_secs(60), peer.outbox.take(&mut frames));
        assert!(waited.await.expect("the sender is told nothing"));
        let told = FrameHeader::read(frames[0][..HEADER_BYTES].try_into().unwrap()).unwrap();
        assert_eq!((told.kind, told.channel, told.detail), (Kind::Credit, channel, ABANDONED));
        assert_eq!(frames.len(), 1);
        assert_eq!(inbox.readers_from(peer.worker), []);
    }
}
