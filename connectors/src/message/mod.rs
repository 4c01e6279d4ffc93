//! Message formats: the encodings of payloads in topics, queues and change streams.
//!
//! Each format lives in its own module, and connectors accept any. Callers: connectors that read or
//! write messages. Not allowed here: blocking. A decoder that lacks a schema reports that, and is
//! called again when it has it.

use std::task::{Context, Poll};

use flott_dataflow::batch::Record;
use flott_schema::Result;

use crate::bad_record::Undecodable;

mod stream;

pub use stream::{Decode, DecodeMessages};

/// How messages become records.
pub trait MessageFormat: Clone + Send + 'static {
    /// The record type.
    type Record: Record;
    /// The per-task decoder.
    type Decoder: MessageDecoder<Record = Self::Record>;

    /// Validates the settings before the job starts.
    fn check(&self) -> Result<()> {
        Ok(())
    }

    /// Creates a decoder.
    fn decoder(&self) -> Result<Self::Decoder>;
}

/// Whether a message was consumed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Taken {
    /// The message was processed.
    Yes,
    /// Something is missing, usually a schema. Nothing has changed; retry once `poll_ready` is ready.
    NotYet,
}

/// Decodes messages.
pub trait MessageDecoder: 'static {
    /// The record type.
    type Record;

    /// Appends a message's records: usually one, none or several in some formats. On error nothing is
    /// appended, and the next message starts afresh.
    fn decode(&mut self, message: &[u8], records: &mut Vec<Self::Record>) -> Result<Taken, Undecodable>;

    /// Polls until a decoder that returned [`Taken::NotYet`] is ready. An error fails the job: it says what
    /// is missing and what to do.
    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Called at the end of a batch, and before every barrier: a decoder that buffers messages to build
    /// columns flushes them.
    fn end_batch(&mut self, _records: &mut Vec<Self::Record>) -> Result<(), Undecodable> {
        Ok(())
    }
}

/// Turns records into messages. Each task has a clone.
pub trait MessageEncoder<T>: Clone + Send + 'static {
    /// Validates the settings before the job starts.
    fn check(&self) -> Result<()> {
        Ok(())
    }

    /// Appends the message of a record. An error names the field; the connector adds the location.
    fn encode(&mut self, record: &T, message: &mut Vec<u8>) -> Result<Taken>;

    /// Polls until an encoder that returned [`Taken::NotYet`] is ready.
    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }
}
