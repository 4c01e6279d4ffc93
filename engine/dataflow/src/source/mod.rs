//! Sources: a split enumerator that hands out work, and readers that read it.
//!
//! The design follows Flink's FLIP-27: one enumerator per job, and a reader in every source task. Read
//! positions are stored in the splits, so that checkpoints include them.
//!
//! Contents: the source traits and their types, and the task that runs a reader. Callers:
//! connectors, and job authors with a custom source; the worker calls the type-erased forms. What must never
//! happen here: threads, clocks.
//!
//! Splits are handed out in one of two ways:
//!
//! * **on demand**: a reader requests one when it has none ([`SplitEnumerator::next_split`]). For known,
//!   bounded input such as files.
//! * **assigned** ([`Source::assigns_splits`]): the enumerator assigns splits to readers at any time
//!   ([`SplitEnumerator::assign`]). For unbounded splits whose number may grow, such as the partitions of a
//!   log.

mod asking;
mod backlog;
mod discovery;
mod enumerator;
mod erased;
mod reader;
mod task;

#[doc(hidden)]
pub use backlog::Backlog;
pub(crate) use backlog::BacklogEnumerator;
pub use discovery::Discovery;
#[doc(hidden)]
pub use discovery::{ErasedDiscovery, Found};
pub use enumerator::{Assigned, Assignment, ReaderInfo, SplitEnumerator};
#[doc(hidden)]
pub use erased::{AssigningEnumerator, EnumeratorBox, ErasedEnumerator, GivenSplits, SplitQuestion};
pub use reader::{ReadBatch, SourceReader, SplitId, SplitRead, split_id};
#[doc(hidden)]
pub use task::{SourceTask, declare};

use serde::Serialize;
use serde::de::DeserializeOwned;

use flott_schema::Result;

use crate::batch::Record;
use crate::context::OperatorContext;

/// Whether a source ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Boundedness {
    /// The source ends by itself.
    Bounded,
    /// The source runs until the job is stopped.
    Unbounded,
}

/// A source of records.
pub trait Source: Clone + Send + 'static {
    /// The record type.
    type Record: Record;
    /// A piece of work for one reader, with the position inside it.
    type Split: Clone + Send + Serialize + DeserializeOwned + 'static;
    /// Hands out splits.
    type Enumerator: SplitEnumerator<Split = Self::Split>;
    /// Reads splits.
    type Reader: SourceReader<Record = Self::Record, Split = Self::Split>;

    /// Whether the source ends.
    fn boundedness(&self) -> Boundedness;
    /// Rejects unreadable input before the job runs.
    fn check(&self) -> Result<()> {
        Ok(())
    }
    /// Whether the enumerator assigns splits to readers, even while they read ([`SplitEnumerator::assign`]).
    /// By default each reader requests one when it has none ([`SplitEnumerator::next_split`]).
    fn assigns_splits(&self) -> bool {
        false
    }
    /// The enumerator for `parallelism` readers.
    fn enumerator(&self, parallelism: u32) -> Result<Self::Enumerator>;
    /// A reader.
    fn reader(&self, ctx: &OperatorContext) -> Result<Self::Reader>;
}
