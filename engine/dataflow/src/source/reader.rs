//! The reader of a source's splits.

use std::task::{Context, Poll};
use std::time::Duration;

use serde::Serialize;

use flott_schema::{Error, Result};

use crate::batch::Batch;
use crate::cut::Cut;
use crate::key::stable_hash;

/// A batch, the end of the splits given so far, or nothing yet (the waker is registered).
pub type ReadBatch<T> = Poll<Option<Batch<T>>>;

/// Identifies a split, also after a restore: snapshots hold its watermark under this id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SplitId(pub u64);

/// Derives a split's id from its immutable parts: `split_id(&(topic, partition))`.
pub fn split_id(name: &impl Serialize) -> SplitId {
    SplitId(stable_hash(name))
}

/// The result of a split-aware read.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SplitRead<T> {
    /// Records from the split with this id; `None` for readers whose splits have no ids.
    Batch(Option<SplitId>, Batch<T>),
    /// This split is finished: it is no longer in snapshots and does not hold back the watermark.
    SplitEnded(SplitId),
    /// All splits given so far are read.
    AllRead,
}

/// Reads splits. It implements [`read`](Self::read) or [`read_split`](Self::read_split).
pub trait SourceReader: 'static {
    /// The record type.
    type Record;
    /// A piece of work.
    type Split;

    /// Adds a split to read. If the source [assigns](super::Source::assigns_splits) splits, others may be in
    /// progress.
    fn add_split(&mut self, split: Self::Split) -> Result<()>;

    /// The next batch, of about `max_records`; `None` when all splits are read.
    fn read(&mut self, _max_records: usize, _cx: &mut Context<'_>) -> Result<ReadBatch<Self::Record>> {
        Err(Error::user("the reader of this source implements neither read() nor read_split()"))
    }

    /// Like [`read`](Self::read), but also reports the records' split.
    fn read_split(
        &mut self,
        max_records: usize,
        cx: &mut Context<'_>,
    ) -> Result<Poll<SplitRead<Self::Record>>> {
        let read = self.read(max_records, cx)?;
        Ok(read.map(|batch| batch.map_or(SplitRead::AllRead, |batch| SplitRead::Batch(None, batch))))
    }

    /// The id of a split, for per-split watermarks: each split gets a generator from the stream's strategy,
    /// and the reader's watermark is the minimum over the non-idle ones. Either all of a reader's splits have
    /// an id, or none has and the reader uses a single generator.
    ///
    /// This requires passing the strategy to [`from_source`](crate::api::StreamEnv::from_source).
    fn split_id(&self, _split: &Self::Split) -> Option<SplitId> {
        None
    }

    /// Whether the reader takes turns among its splits, and so must have them all before its first record.
    #[doc(hidden)]
    fn interleaves_splits(&self) -> bool {
        false
    }

    /// Pauses splits that are too far ahead of their alignment group, and resumes those that no longer are. A
    /// paused split yields no records but stays in snapshots. The default does nothing, so alignment holds
    /// back whole readers only.
    fn pause_splits(&mut self, _pause: &[SplitId], _resume: &[SplitId]) -> Result<()> {
        Ok(())
    }

    /// The unfinished splits, positioned after the records returned so far.
    fn snapshot(&self) -> Vec<Self::Split>;

    /// What a barrier after the records returned so far would separate.
    #[doc(hidden)]
    fn cut(&self) -> Cut {
        Cut::Whole
    }

    /// The number of available unread records, for the `pendingRecords` metric; `None` if unknown. Called
    /// once a second, even under backpressure, and must not block.
    fn pending_records(&self) -> Option<u64> {
        None
    }

    /// Whether the servers of all splits answer; `None` if unknown. While they do not, records may wait there,
    /// so no split becomes idle. It is called often, and must not block.
    fn is_connected(&self) -> Option<bool> {
        None
    }

    /// The longest time since the server of a split last answered, with records or without; `None` if unknown. A split
    /// becomes idle only after an answer that follows its timeout, since the server may hang. It must not block.
    fn silence(&self) -> Option<Duration> {
        None
    }

    /// Called when a checkpoint completes, with the splits that [`snapshot`](Self::snapshot) returned for it,
    /// whose positions may now be committed to a server. Calls are in order, but some may be skipped;
    /// savepoints always are, except one that stops the job. It runs on the task's thread and must not block:
    /// pass the commit to the client and drive it in `read`. The last call may come right before
    /// [`close`](Self::close).
    fn checkpoint_completed(&mut self, _checkpoint: u64, _splits: &[Self::Split]) -> Result<()> {
        Ok(())
    }

    /// Releases resources. It may wait for the last request to the server, but a few seconds at most, since
    /// it blocks the thread's other tasks.
    fn close(&mut self) -> Result<()> {
        Ok(())
    }
}
