//! The rows of a `SELECT` on a cluster: the sink in the executor, and the decoder in the client.
//!
//! A result is a series of frames, each a length and an encoded batch. The first frame is empty, and says that
//! the job runs. Both sides are the same binary, so the format is free to change.

use std::task::{Context, Poll};
use std::time::Instant;

use flott::internal::worker::executor::result::ResultBuffer;
use flott_dataflow::batch::{Batch, DataBatch};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::sink::{NothingToCommit, Sink, SinkWriter};
use flott_schema::control::LAST_SNAPSHOT;
use flott_schema::sync::lock;
use flott_schema::{Error, Result};

use crate::output::{Heading, SharedOutput};

/// How often the sink checks that it still has a client.
const CHECK_INTERVAL_MS: i64 = 1000;

/// Passes the rows in the pieces of a result to `output`. A piece may end within a frame.
pub fn decoder(heading: Heading, output: &SharedOutput) -> impl FnMut(&[u8]) -> Result<()> + Send {
    let (mut heading, mut held) = (Some(heading), Vec::new());
    move |piece| {
        held.extend_from_slice(piece);
        let mut unread = &held[..];
        while let Some((length, rest)) = unread.split_first_chunk()
            && let Some((frame, rest)) = rest.split_at_checked(usize::from_le_bytes(*length))
        {
            match heading.take() {
                Some(heading) => lock(output).begin(heading)?,
                None => lock(output).rows(&ChangeBatch::decode(frame)?)?,
            }
            unread = rest;
        }
        held.drain(..held.len() - unread.len());
        Ok(())
    }
}

#[derive(Clone)]
pub struct RemoteSink;

impl Sink<ChangeBatch> for RemoteSink {
    type Committable = ();
    type Writer = Writer;
    type Committer = NothingToCommit;

    fn writer(&self, ctx: &OperatorContext) -> Result<Writer> {
        if ctx.task.attempt > 0 || ctx.task.parallelism > 1 {
            return Err(Error::user("the job was restarted or rescaled, which would lose or repeat rows")
                .with_remedy("run the query again"));
        }
        let writer = Writer { buffer: ResultBuffer::open(), check_ms: 0, is_ending: false };
        writer.frame(&[]);
        Ok(writer)
    }

    fn committer(&self, _: &OperatorContext) -> Result<NothingToCommit> {
        Ok(NothingToCommit)
    }
}

pub struct Writer {
    buffer: ResultBuffer,
    check_ms: i64,
    is_ending: bool,
}

impl Writer {
    fn frame(&self, bytes: &[u8]) {
        self.buffer.write(&bytes.len().to_le_bytes());
        self.buffer.write(bytes);
    }
}

impl SinkWriter<ChangeBatch> for Writer {
    type Committable = ();

    fn write(&mut self, batches: Batch<ChangeBatch>) -> Result<()> {
        for batch in &batches.records {
            let mut bytes = Vec::new();
            batch.encode(&mut bytes)?;
            self.frame(&bytes);
        }
        Ok(())
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Result<Poll<()>> {
        Ok(self.buffer.poll_room(cx))
    }

    fn next_deadline_ms(&self) -> i64 {
        self.check_ms
    }

    fn on_deadline(&mut self, now_ms: i64) -> Result<()> {
        self.check_ms = now_ms + CHECK_INTERVAL_MS;
        self.buffer.check_client(Instant::now())
    }

    fn poll_prepare(&mut self, end_of_input: bool, cx: &mut Context<'_>) -> Result<Poll<()>> {
        Ok(if end_of_input { self.buffer.poll_end(cx) } else { Poll::Ready(()) })
    }

    fn prepare_commit(&mut self, end_of_input: bool) -> Result<Vec<()>> {
        self.is_ending = end_of_input;
        Ok(Vec::new())
    }

    fn snapshot(&mut self, checkpoint: u64) -> Result<Vec<Vec<u8>>> {
        // Until here, `flott stop --drain` looks like the end of the input.
        match self.is_ending && checkpoint != LAST_SNAPSHOT {
            true => Err(Error::user("the job was stopped").with_remedy("run the query again")),
            false => Ok(Vec::new()),
        }
    }
}
