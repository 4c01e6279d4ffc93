//! Local state for the executor at the other end of a connection: the send queue, channel credit and pending
//! requests.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock};

use flott_schema::ids::{AttemptId, WorkerId};
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorKind, Result};

use super::header::{ABANDONED, ChannelId, FrameHeader, Kind, RECEIVED, frame_of};
use super::outbox::Outbox;
use crate::credit::Credit;
use crate::enumerator::Reply;

/// One connection, created on first use; it may not be established yet.
pub(super) struct Peer {
    /// The worker of the executor.
    pub worker: WorkerId,
    /// The peer's address, for messages.
    pub address: String,
    /// The send queue.
    pub outbox: Outbox,
    /// Initial credit of each channel on the connection, in bytes.
    pub window_bytes: u32,
    senders: Mutex<HashMap<(u32, ChannelId), Sender>>,
    /// By job epoch, vertex and reader.
    questions: Mutex<HashMap<(u32, u16, u32), Reply>>,
    /// Why the connection ended.
    broken: OnceLock<String>,
}

/// The sending end of a channel, or of a spooled result.
struct Sender {
    credit: Arc<Credit>,
    /// The sending task; `None` for a spooled result.
    attempt: Option<AttemptId>,
}

impl Peer {
    pub fn new(worker: WorkerId, address: String, window_bytes: u32) -> Arc<Self> {
        Arc::new(Peer {
            worker,
            address,
            outbox: Outbox::default(),
            window_bytes: window_bytes.max(1),
            senders: Mutex::default(),
            questions: Mutex::default(),
            broken: OnceLock::new(),
        })
    }

    /// The peer's identity and address, for messages.
    pub fn place(&self) -> String {
        format!("the executor of worker {} at {}", self.worker.0, self.address)
    }

    /// Fails if the connection is lost.
    pub fn check(&self) -> Result<()> {
        self.broken.get().map_or(Ok(()), |reason| Err(Error::new(ErrorKind::Io, reason.clone())))
    }

    /// Opens the sending end of a channel.
    pub fn open(&self, epoch: u32, channel: ChannelId, credit: Arc<Credit>, attempt: Option<AttemptId>) {
        lock(&self.senders).insert((epoch, channel), Sender { credit, attempt });
    }

    /// Removes the sending end of a channel.
    pub fn close(&self, epoch: u32, channel: ChannelId) {
        lock(&self.senders).remove(&(epoch, channel));
    }

    /// Whether a channel is open.
    pub fn is_open(&self, epoch: u32, channel: ChannelId) -> bool {
        lock(&self.senders).contains_key(&(epoch, channel))
    }

    /// Handles a credit frame: the peer returns credit, acknowledges the end of input, or abandons the
    /// channel. Ignored if the channel is closed locally.
    pub fn credit(&self, epoch: u32, channel: ChannelId, detail: u32) {
        if let Some(sender) = lock(&self.senders).get(&(epoch, channel)) {
            match detail {
                ABANDONED => sender.credit.abandon(),
                RECEIVED => sender.credit.let_go(),
                bytes => sender.credit.give_back(bytes as usize),
            }
        }
    }

    /// Handles a window frame.
    pub fn window(&self, epoch: u32, channel: ChannelId, records: u32, size: u32) {
        if let Some(sender) = lock(&self.senders).get(&(epoch, channel)) {
            sender.credit.give_back_records(records as usize, size as usize);
        }
    }

    /// Returns records to the peer's window, and resizes it.
    pub fn give_back_records(&self, epoch: u32, channel: ChannelId, records: u32, size: u32) -> Result<()> {
        let frame = frame_of(FrameHeader::new(Kind::Window, channel, epoch, records), &size.to_le_bytes())?;
        self.outbox.push(epoch, channel, frame);
        Ok(())
    }

    /// Returns credit to the peer.
    pub fn give_back(&self, epoch: u32, channel: ChannelId, detail: u32) -> Result<()> {
        let frame = frame_of(FrameHeader::new(Kind::Credit, channel, epoch, detail), &[])?;
        self.outbox.push(epoch, channel, frame);
        Ok(())
    }

    /// Registers the callback for a request's response: one per source and reader.
    pub fn ask(&self, epoch: u32, vertex: u16, subtask: u32, reply: Reply) {
        lock(&self.questions).insert((epoch, vertex, subtask), reply);
        if let Err(error) = self.check()
            && let Some(reply) = self.answered(epoch, vertex, subtask)
        {
            reply(Err(error));
        }
    }

    /// Takes the callback for a response that has arrived.
    pub fn answered(&self, epoch: u32, vertex: u16, subtask: u32) -> Option<Reply> {
        lock(&self.questions).remove(&(epoch, vertex, subtask))
    }

    /// Marks the connection as lost and returns its sending tasks. They stay blocked until notified, because
    /// an unblocked task could finish.
    pub fn break_off(&self, reason: &str) -> Vec<AttemptId> {
        self.broken.get_or_init(|| reason.into());
        self.outbox.close();
        let senders: Vec<Sender> = lock(&self.senders).drain().map(|(_, sender)| sender).collect();
        let questions: Vec<Reply> = lock(&self.questions).drain().map(|(_, reply)| reply).collect();
        senders.iter().filter(|sender| sender.attempt.is_none()).for_each(|sender| sender.credit.abandon());
        for reply in questions {
            reply(Err(Error::new(ErrorKind::Io, reason)));
        }
        senders.into_iter().filter_map(|sender| sender.attempt).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sender_that_notices_the_loss_first_has_its_reason() {
        let peer = Peer::new(WorkerId(2), "host:1".into(), 1);
        peer.break_off("it refuses");
        assert_eq!(peer.check().unwrap_err().to_string(), "it refuses");
    }
}
