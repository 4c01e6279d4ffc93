//! Split requests between executors. A source's enumerator runs with its subtask 0; remote readers request
//! splits over the exchange.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use flott_dataflow::codec::decode_value;
use flott_dataflow::source::SplitQuestion;
use flott_schema::control::LAST_SNAPSHOT;
use flott_schema::{Error, Result};
use tracing::warn;

use super::body::{Answer, value_frame};
use super::header::{ChannelId, FrameHeader, Kind, corrupt};
use super::peer::Peer;
use crate::enumerator::{AskSplit, Question};

/// The enumerators of this executor, by the position of their vertex in the graph.
#[derive(Default)]
pub(super) struct Splits {
    sources: Mutex<HashMap<u16, Source>>,
}

#[derive(Default)]
struct Source {
    /// The enumerator and its job epoch.
    enumerator: Option<(u32, AskSplit)>,
    /// Requests that arrived before the enumerator: job epoch, reader, request, connection. At most one per
    /// reader.
    waiting: Vec<(u32, u32, Question, Arc<Peer>)>,
}

fn channel(vertex: u16, subtask: u32) -> ChannelId {
    ChannelId { edge: vertex, source: subtask, target: 0 }
}

/// Returns a reader's client for an enumerator in another executor.
pub(super) fn ask_remote(peer: Arc<Peer>, vertex: u16, epoch: u32) -> AskSplit {
    Box::new(move |subtask, question, reply| {
        let channel = channel(vertex, subtask);
        let header = FrameHeader::new(Kind::SplitRequest, channel, epoch, detail_of(question.epoch));
        match value_frame(header, &question.told) {
            Ok(frame) => {
                peer.ask(epoch, vertex, subtask, reply);
                peer.outbox.push(epoch, channel, frame);
            }
            Err(error) => reply(Err(error)),
        }
    })
}

/// Encodes a reader's last barrier for the request header. 32 bits last 136 years at one checkpoint per
/// second.
fn detail_of(barrier: u64) -> u32 {
    if barrier == LAST_SNAPSHOT { u32::MAX } else { barrier.min(u64::from(u32::MAX - 1)) as u32 }
}

fn barrier_of(detail: u32) -> u64 {
    if detail == u32::MAX { LAST_SNAPSHOT } else { u64::from(detail) }
}

impl Splits {
    /// Registers a local enumerator, which first answers any buffered requests.
    pub fn serve(&self, vertex: u16, epoch: u32, ask: AskSplit) {
        let mut sources = self.sources.lock().unwrap_or_else(PoisonError::into_inner);
        let source = sources.entry(vertex).or_default();
        source.waiting.retain(|(asked, subtask, question, peer)| {
            if *asked == epoch {
                put(&ask, vertex, epoch, *subtask, question.clone(), peer.clone());
            }
            *asked > epoch
        });
        source.enumerator = Some((epoch, ask));
    }

    /// Handles a request from a remote reader.
    pub fn request(&self, header: &FrameHeader, body: &[u8], peer: &Arc<Peer>) -> Result<()> {
        let (vertex, subtask, epoch) = (header.channel.edge, header.channel.source, header.job_epoch);
        let told: SplitQuestion = decode_value(body).map_err(|error| corrupt(&error.to_string()))?;
        let question = Question { epoch: barrier_of(header.detail), told };
        let mut sources = self.sources.lock().unwrap_or_else(PoisonError::into_inner);
        let source = sources.entry(vertex).or_default();
        match &source.enumerator {
            Some((made, ask)) if *made == epoch => put(ask, vertex, epoch, subtask, question, peer.clone()),
            // A reader that is gone.
            Some((made, _)) if *made > epoch => {}
            _ => {
                source.waiting.retain(|(asked, reader, ..)| *reader != subtask || *asked > epoch);
                source.waiting.push((epoch, subtask, question, peer.clone()));
            }
        }
        Ok(())
    }

    /// Delivers a response to a local reader.
    pub fn answer(&self, header: &FrameHeader, answer: Answer, peer: &Peer) {
        if let Some(reply) = peer.answered(header.job_epoch, header.channel.edge, header.channel.source) {
            reply(answer.into());
        }
    }
}

fn put(ask: &AskSplit, vertex: u16, epoch: u32, subtask: u32, question: Question, peer: Arc<Peer>) {
    let reply = move |answer: Result<_>| {
        let channel = channel(vertex, subtask);
        let header = FrameHeader::new(Kind::SplitAnswer, channel, epoch, 0);
        match frame_or_why_not(answer.into(), |answer| value_frame(header, answer)) {
            Ok(frame) => peer.outbox.push(epoch, channel, frame),
            Err(error) => warn!(%error, vertex, subtask, "an answer about splits cannot be sent"),
        }
    };
    ask(subtask, question, Box::new(reply));
}

/// Encodes a response as a frame. An oversized response is replaced by an error, because the reader and its
/// barriers are waiting for it.
fn frame_or_why_not(answer: Answer, frame: impl Fn(&Answer) -> Result<Vec<u8>>) -> Result<Vec<u8>> {
    frame(&answer).or_else(|error| {
        let why =
            format!("splits cannot be sent to their reader; assign fewer at once, or smaller ones: {error}");
        frame(&Answer::from(Err(Error::new(error.kind(), why))))
    })
}

#[cfg(test)]
mod tests {
    use flott_dataflow::source::Assignment;

    use super::*;
    use crate::exchange::header::HEADER_BYTES;

    #[test]
    fn a_reader_hears_that_its_splits_are_too_large_to_be_sent() {
        let header = FrameHeader::new(Kind::SplitAnswer, channel(1, 2), 3, 0);
        let frame = |answer: &Answer| match answer {
            Answer::Split(split) if split.len() > 4 => Err(Error::bad_input("more than 4 bytes")),
            _ => value_frame(header, answer),
        };
        let read = |split: &[u8]| {
            let frame = frame_or_why_not(Answer::Split(split.to_vec()), frame).unwrap();
            Result::<Assignment<_>>::from(decode_value::<Answer>(&frame[HEADER_BYTES..]).unwrap())
        };
        assert_eq!(read(&[7; 4]).unwrap(), Assignment::Split(vec![7; 4]));
        assert!(read(&[7; 5]).unwrap_err().to_string().contains("more than 4 bytes"));
    }

    #[test]
    fn the_barrier_of_a_reader_crosses_the_wire_and_so_does_that_it_had_finished() {
        for barrier in [0, 7, u64::from(u32::MAX) - 1, LAST_SNAPSHOT] {
            assert_eq!(barrier_of(detail_of(barrier)), barrier);
        }
        assert_ne!(barrier_of(detail_of(u64::from(u32::MAX))), LAST_SNAPSHOT);
    }
}
