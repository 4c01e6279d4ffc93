//! The split enumerator of a source.

use flott_schema::{Error, Result};

use super::{Backlog, Discovery};

/// An enumerator's response to a split request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Assignment<S> {
    /// A split to read.
    Split(S),
    /// No split yet: ask again after this many milliseconds.
    Later(u64),
    /// No more splits for this reader; others may still get some.
    NoMore,
}

/// Hands out splits; one per job.
///
/// Implement [`next_split`](Self::next_split) or, for a source that [assigns](super::Source::assigns_splits)
/// splits, [`assign`](Self::assign) and [`take_back`](Self::take_back). For the latter the call order is:
/// `restore`, if the job starts from a snapshot; `discovery`; `take_back` with the readers' restored splits;
/// `discovered` with the first poll's result; then `assign`, `discovered` and `snapshot` in any order. Calls
/// never overlap, and run off the task threads.
pub trait SplitEnumerator: Send + 'static {
    /// A piece of work for one reader.
    type Split;

    /// The next split for reader `subtask`, which has none. Runs off the task threads, so it may do short
    /// blocking I/O (list a folder).
    fn next_split(&mut self, _subtask: u32) -> Result<Assignment<Self::Split>> {
        Err(missing("next_split()"))
    }

    /// Whether readers finish one split before the next, so that watermarks depend on the [`backlog`](Self::backlog).
    #[doc(hidden)]
    fn reports_backlog() -> bool
    where
        Self: Sized,
    {
        false
    }

    /// With the default, there is no watermark before the end.
    #[doc(hidden)]
    fn backlog(&self) -> Backlog {
        Backlog::default()
    }

    /// Assigns any number of splits to a reader, even while it reads others. Must be quick: it is called when
    /// the reader starts, when it finishes its splits, and otherwise about ten times a second, until it
    /// reports no more splits. Assigned splits belong to the reader and must not be in the next `snapshot`.
    fn assign(&mut self, _reader: &ReaderInfo<'_>) -> Result<Assigned<Self::Split>> {
        Err(missing("assign()"))
    }

    /// Takes back the readers' restored splits, with their positions, for reassignment, since the number of
    /// readers may have changed. The enumerator owns them, and includes them in its `snapshot`, until they
    /// are assigned.
    fn take_back(&mut self, _splits: Vec<Self::Split>) -> Result<()> {
        Err(missing("take_back()"))
    }

    /// The optional split discovery, for sources that assign splits.
    fn discovery(&mut self) -> Option<Discovery<Self::Split>> {
        None
    }

    /// Receives a poll's result: all existing splits, including known ones. Track the splits already seen in
    /// the state.
    fn discovered(&mut self, _splits: Vec<Self::Split>) -> Result<()> {
        Err(missing("discovered()"))
    }

    /// The state needed to resume, in the enumerator's own format: the unassigned splits and those already
    /// seen.
    fn snapshot(&self) -> Result<Vec<u8>> {
        Err(no_snapshots())
    }

    /// Restores a snapshot; called before anything else. The number of readers may have changed. Assigned
    /// splits stay with the readers or return through [`take_back`](Self::take_back).
    fn restore(&mut self, _state: &[u8]) -> Result<()> {
        Err(no_snapshots())
    }
}

fn missing(what: &str) -> Error {
    Error::user(format!("the split enumerator of this source does not implement {what}"))
}

fn no_snapshots() -> Error {
    Error::user(
        "this source cannot take part in checkpoints: its split enumerator does not implement snapshot() and restore()",
    )
}

/// A reader that splits may be assigned to.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ReaderInfo<'a> {
    /// Its subtask index.
    pub subtask: u32,
    /// Whether it has read all splits it was given.
    pub is_idle: bool,
    /// The readers that can still get splits (all not yet sent "no more"), in ascending order.
    pub readers: &'a [u32],
}

impl<'a> ReaderInfo<'a> {
    /// A reader among `readers`.
    pub fn new(subtask: u32, is_idle: bool, readers: &'a [u32]) -> Self {
        ReaderInfo { subtask, is_idle, readers }
    }

    /// Whether the split with this number belongs to this reader. The mapping is even and independent of
    /// request order.
    ///
    /// ```
    /// use flott_dataflow::source::ReaderInfo;
    ///
    /// let readers = [0, 2];
    /// let owned = readers.map(|subtask| {
    ///     let reader = ReaderInfo::new(subtask, true, &readers);
    ///     (0..5).filter(|partition| reader.owns(*partition)).collect::<Vec<_>>()
    /// });
    /// assert_eq!(owned, [vec![0, 2, 4], vec![1, 3]]);
    /// ```
    pub fn owns(&self, number: u64) -> bool {
        let position = number.checked_rem(self.readers.len() as u64);
        position.is_some_and(|position| self.readers[position as usize] == self.subtask)
    }
}

/// The result of [`SplitEnumerator::assign`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[must_use]
pub struct Assigned<S> {
    /// Additional splits for the reader.
    pub splits: Vec<S>,
    /// Whether this reader gets no more splits, and so ends after its current ones.
    pub no_more: bool,
}

impl<S> Assigned<S> {
    /// Assigns these splits; empty means none for now.
    pub fn splits(splits: Vec<S>) -> Self {
        Assigned { splits, no_more: false }
    }

    /// Signals that there are no more splits.
    pub fn no_more() -> Self {
        Assigned { splits: Vec::new(), no_more: true }
    }

    /// Marks these splits as the last.
    pub fn and_no_more(self) -> Self {
        Assigned { no_more: true, ..self }
    }
}
