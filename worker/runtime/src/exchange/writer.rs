//! The sending end of a channel to a task in another executor.

use std::sync::Arc;

use flott_dataflow::context::Congestion;
use flott_dataflow::cut::Cut;
use flott_dataflow::element::{Barrier, Element, Signal};
use flott_dataflow::exchange::ChannelWriter;
use flott_schema::Result;
use flott_schema::ids::AttemptId;

use super::body::{barrier_frame, batch_frame, signal_frame};
use super::header::{ChannelId, Compression};
use super::peer::Peer;
use crate::credit::Credit;
use crate::metrics::{Traffic, add};

/// Encodes on the sending task's thread and queues the frame on the connection. Never waits: an exhausted
/// window backpressures the task until half of it is returned.
pub struct RemoteWriter {
    peer: Arc<Peer>,
    channel: ChannelId,
    epoch: u32,
    credit: Arc<Credit>,
    traffic: Arc<Traffic>,
    compression: Compression,
    /// Length of the last frame, used to preallocate the next.
    last_bytes: usize,
}

impl RemoteWriter {
    pub(super) fn new(
        peer: Arc<Peer>,
        channel: ChannelId,
        attempt: AttemptId,
        congestion: Arc<Congestion>,
        traffic: Arc<Traffic>,
        compression: Compression,
        has_window: bool,
    ) -> Self {
        let credit = Arc::new(Credit::new(peer.window_bytes as usize).with_window(has_window));
        credit.connect(congestion);
        peer.open(attempt.job_epoch, channel, credit.clone(), Some(attempt));
        RemoteWriter { peer, channel, epoch: attempt.job_epoch, credit, traffic, compression, last_bytes: 0 }
    }
}

impl ChannelWriter for RemoteWriter {
    fn batch_limit(&self) -> usize {
        self.credit.batch_limit()
    }

    fn send_barrier(&mut self, barrier: Barrier, cut: Cut) -> Result<()> {
        self.peer.outbox.push(
            self.epoch,
            self.channel,
            barrier_frame(barrier, cut, self.channel, self.epoch)?,
        );
        Ok(())
    }

    fn send(&mut self, element: Element) -> Result<()> {
        self.peer.check()?;
        if self.credit.is_abandoned() {
            return Ok(());
        }
        match element {
            Element::Batch(batch) => {
                let expected = self.last_bytes + self.last_bytes / 8;
                let frame = batch_frame(&*batch, self.channel, self.epoch, self.compression, expected)?;
                self.last_bytes = frame.len();
                self.credit.spend(frame.len());
                self.credit.spend_records(batch.record_count(), &self.traffic);
                add(&self.traffic.batches_out, 1);
                add(&self.traffic.bytes_out, frame.len());
                self.peer.outbox.push(self.epoch, self.channel, frame);
            }
            Element::Signal(signal) => {
                let frame = signal_frame(signal, self.channel, self.epoch)?;
                if signal == Signal::EndOfInput {
                    // Keep the task alive until the peer has everything, so that a lost connection still
                    // fails it.
                    self.credit.hold();
                }
                match signal {
                    Signal::Watermark(_) => self.peer.outbox.push_watermark(self.epoch, self.channel, frame),
                    _ => self.peer.outbox.push(self.epoch, self.channel, frame),
                }
            }
        }
        Ok(())
    }
}

impl Drop for RemoteWriter {
    fn drop(&mut self) {
        self.peer.close(self.epoch, self.channel);
    }
}
