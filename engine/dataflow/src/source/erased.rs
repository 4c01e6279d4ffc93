//! Type-erased enumerators, as the worker calls them, with encoded splits.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use flott_schema::{Error, Result};

use super::{Assigned, Assignment, ErasedDiscovery, Found, ReaderInfo, SplitEnumerator};
use crate::codec::{decode_value, encode_value};

/// A reader's split request to the enumerator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SplitQuestion {
    /// Whether the reader has finished all its splits.
    pub is_idle: bool,
    /// The reader's restored splits. The enumerator owns them once it responds with [`GivenSplits`].
    pub returned: Vec<Vec<u8>>,
    /// The watermark of the records so far, if the tasks share it.
    pub watermark: Option<i64>,
}

/// The response of an enumerator that assigns splits, sent instead of a single split.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GivenSplits {
    /// The splits assigned to the reader.
    pub splits: Vec<Vec<u8>>,
    /// Whether no more splits will follow.
    pub no_more: bool,
    /// Whether the enumerator was consulted, which happens only once it knows the existing splits.
    pub is_settled: bool,
}

/// A type-erased [`SplitEnumerator`], with encoded splits.
pub trait ErasedEnumerator: Send {
    /// The next split for reader `subtask`.
    fn next_split(&mut self, subtask: u32, question: &SplitQuestion) -> Result<Assignment<Vec<u8>>>;
    /// See [`SplitEnumerator::snapshot`].
    fn snapshot(&self) -> Result<Vec<u8>>;
    /// See [`SplitEnumerator::restore`].
    fn restore(&mut self, state: &[u8]) -> Result<()>;
    /// Whether it assigns splits. Only then are the methods below called, instead of `next_split`.
    fn assigns(&self) -> bool {
        false
    }
    /// See [`SplitEnumerator::assign`].
    fn assign(&mut self, _reader: &ReaderInfo<'_>) -> Result<Assigned<Vec<u8>>> {
        Err(on_demand())
    }
    /// See [`SplitEnumerator::take_back`].
    fn take_back(&mut self, _splits: &[Vec<u8>]) -> Result<()> {
        Err(on_demand())
    }
    /// See [`SplitEnumerator::discovery`].
    fn discovery(&mut self) -> Option<ErasedDiscovery> {
        None
    }
    /// See [`SplitEnumerator::discovered`].
    fn discovered(&mut self, _found: Found) -> Result<()> {
        Err(on_demand())
    }
}

fn on_demand() -> Error {
    Error::internal("a split enumerator that gives splits on demand was asked to assign them")
}

/// Erases the types of an enumerator that gives splits on demand.
pub struct EnumeratorBox<E>(pub E);

impl<E: SplitEnumerator> ErasedEnumerator for EnumeratorBox<E>
where
    E::Split: Serialize,
{
    fn next_split(&mut self, subtask: u32, _: &SplitQuestion) -> Result<Assignment<Vec<u8>>> {
        Ok(match self.0.next_split(subtask)? {
            Assignment::Split(split) => Assignment::Split(encoded(&split)?),
            Assignment::Later(ms) => Assignment::Later(ms),
            Assignment::NoMore => Assignment::NoMore,
        })
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        self.0.snapshot()
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        self.0.restore(state)
    }
}

/// Erases the types of an enumerator that assigns splits.
pub struct AssigningEnumerator<E>(pub E);

impl<E: SplitEnumerator> ErasedEnumerator for AssigningEnumerator<E>
where
    E::Split: Serialize + DeserializeOwned + Send + 'static,
{
    fn next_split(&mut self, _subtask: u32, _: &SplitQuestion) -> Result<Assignment<Vec<u8>>> {
        Err(Error::internal("a split enumerator that assigns splits was asked for the next one"))
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        self.0.snapshot()
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        self.0.restore(state)
    }

    fn assigns(&self) -> bool {
        true
    }

    fn assign(&mut self, reader: &ReaderInfo<'_>) -> Result<Assigned<Vec<u8>>> {
        let Assigned { splits, no_more } = self.0.assign(reader)?;
        Ok(Assigned { splits: splits.iter().map(encoded).collect::<Result<_>>()?, no_more })
    }

    fn take_back(&mut self, splits: &[Vec<u8>]) -> Result<()> {
        self.0.take_back(splits.iter().map(|split| decode_value(split)).collect::<Result<_>>()?)
    }

    fn discovery(&mut self) -> Option<ErasedDiscovery> {
        self.0.discovery().map(ErasedDiscovery::from)
    }

    fn discovered(&mut self, found: Found) -> Result<()> {
        let found = found.downcast::<Vec<E::Split>>();
        self.0.discovered(*found.map_err(|_| Error::internal("splits of another type were discovered"))?)
    }
}

pub(super) fn encoded(split: &impl Serialize) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    encode_value(split, &mut bytes)?;
    Ok(bytes)
}
