//! Asynchronous commits, which run while their task keeps processing.

use std::pin::Pin;
use std::rc::Rc;

use flott_schema::{Error, Result};

use super::{CommitId, Committer, GlobalCommitter};
use crate::context::OperatorContext;

/// Makes committables visible while its task keeps processing. One object serves all commits of a task, on
/// its slot's thread, so nothing may block and mutable state belongs in a `Cell`. Tokio sockets and timers
/// are available. For a blocking client, use [`BlockingCommitter`](super::BlockingCommitter).
///
/// Commits must be idempotent. One may be retried at any time: after [`NotCommitted::AgainLater`], a timeout
/// or a restart, and even while an abandoned attempt is still taking effect.
///
/// A sink declares it as `type Committer = Async<Ending>`:
///
/// ```
/// use std::rc::Rc;
/// use flott_dataflow::sink::{AsyncCommitter, Commit, CommitResult, Committed, NotCommitted};
/// # mod server {
/// #     pub enum Answer { Ended, Unknown(String) }
/// #     pub async fn end(_transaction: u64) -> std::io::Result<Answer> { Ok(Answer::Ended) }
/// # }
///
/// struct Ending;
///
/// impl AsyncCommitter for Ending {
///     type Committable = u64;
///
///     async fn commit(self: Rc<Self>, commit: Commit<u64>) -> CommitResult {
///         match server::end(commit.committable).await? {
///             server::Answer::Ended => Ok(Committed::Done),
///             // It forgets transactions that have ended.
///             server::Answer::Unknown(_) if commit.restored || commit.attempt > 1 => Ok(Committed::AlreadyDone),
///             server::Answer::Unknown(why) => Err(NotCommitted::for_good(flott_schema::Error::user(why))),
///         }
///     }
/// }
/// ```
pub trait AsyncCommitter: 'static {
    /// See [`Sink::Committable`](super::Sink::Committable). For a global committer, a `Vec` of all
    /// committables of one checkpoint.
    type Committable;
    /// Called first, when the task opens. Connections are made in `commit`, which may wait.
    fn open(&mut self, _ctx: &OperatorContext) -> Result<()> {
        Ok(())
    }
    /// Commits. The future is dropped when `worker.committer.timeout` has passed, which counts as [`NotCommitted::AgainLater`], and when the task ends.
    fn commit(
        self: Rc<Self>,
        commit: Commit<Self::Committable>,
    ) -> impl Future<Output = CommitResult> + 'static;
    /// Maximum concurrent commits of one checkpoint. Commits within a checkpoint are unordered.
    fn at_once(&self) -> usize {
        1
    }
    /// Whether all restored committables must be committed before the writer is created and takes records and
    /// barriers. For writers that clean up after earlier runs. If false, a new writer must not touch anything
    /// that restored committables refer to.
    fn restored_first(&self) -> bool {
        false
    }
    /// Describes a committable in errors, without its secrets. With `None`, the start of its JSON form is
    /// shown.
    fn describe(&self, _committable: &Self::Committable) -> Option<String> {
        None
    }
}

/// A commit request.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Commit<C> {
    /// The prepared output.
    pub committable: C,
    /// The job and checkpoint it was prepared for, the same in every attempt. [`CommitId::NO_CHECKPOINT`] if
    /// a task's committer restored it from a snapshot of a version that did not store the id.
    pub id: CommitId,
    /// Counts from 1; resets when the task restarts.
    pub attempt: u32,
    /// Whether it was restored from a snapshot, and so may have been committed long ago.
    pub restored: bool,
}

impl<C> Commit<C> {
    /// The first attempt for a committable prepared by this run of the job.
    pub fn new(id: CommitId, committable: C) -> Self {
        Commit { committable, id, attempt: 1, restored: false }
    }
}

/// The outcome of a commit.
pub type CommitResult = std::result::Result<Committed, NotCommitted>;

/// The committable is visible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Committed {
    /// Committed by this attempt.
    Done,
    /// Committed by an earlier attempt whose result was lost.
    AlreadyDone,
}

/// The commit failed, or its outcome is unknown. `?` converts any error to [`NotCommitted::AgainLater`]; mark
/// permanent errors with `.map_err(NotCommitted::for_good)`.
#[derive(Debug)]
#[non_exhaustive]
pub enum NotCommitted {
    /// Retried after a delay, at most `sink.committer.retries` times.
    AgainLater(Error),
    /// A permanent failure; the task fails with this error.
    ForGood(Error),
}

impl NotCommitted {
    /// A failure to retry after a delay.
    pub fn again_later(error: impl Into<Error>) -> Self {
        NotCommitted::AgainLater(error.into())
    }

    /// A permanent failure, never retried.
    pub fn for_good(error: impl Into<Error>) -> Self {
        NotCommitted::ForGood(error.into())
    }

    /// The underlying error, retryable or not.
    pub fn into_error(self) -> Error {
        match self {
            NotCommitted::AgainLater(error) | NotCommitted::ForGood(error) => error,
        }
    }
}

impl<E: Into<Error>> From<E> for NotCommitted {
    fn from(error: E) -> Self {
        NotCommitted::AgainLater(error.into())
    }
}

/// Adapts an [`AsyncCommitter`] to [`Committer`] or [`GlobalCommitter`].
pub struct Async<C>(Option<C>);

impl<C> Async<C> {
    /// Wraps `committer`.
    pub fn new(committer: C) -> Self {
        Async(Some(committer))
    }
}

fn called_directly() -> Error {
    Error::internal("an asynchronous committer was called as one that blocks")
        .with_remedy("call what `asynchronous` gives")
}

impl<C: AsyncCommitter> Committer for Async<C> {
    type Committable = C::Committable;

    fn commit(&mut self, _committables: Vec<C::Committable>) -> Result<()> {
        Err(called_directly())
    }

    fn asynchronous(&mut self) -> Option<BoxedCommitter<C::Committable>> {
        self.0.take().map(BoxedCommitter::new)
    }
}

impl<C: AsyncCommitter<Committable = Vec<T>>, T: 'static> GlobalCommitter for Async<C> {
    type Committable = T;

    fn commit(&mut self, _id: CommitId, _committables: Vec<T>) -> Result<()> {
        Err(called_directly())
    }

    fn asynchronous(&mut self) -> Option<BoxedCommitter<Vec<T>>> {
        self.0.take().map(BoxedCommitter::new)
    }
}

/// A type-erased [`AsyncCommitter`].
pub struct BoxedCommitter<C>(Box<dyn Erased<C>>);

impl<C: 'static> BoxedCommitter<C> {
    /// Erases the type of `committer`.
    pub fn new(committer: impl AsyncCommitter<Committable = C>) -> Self {
        BoxedCommitter(Box::new(Rc::new(committer)))
    }

    pub(crate) fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        self.0.open(ctx)
    }

    pub(crate) fn erased(&self) -> &dyn Erased<C> {
        &*self.0
    }
}

/// The object-safe form of [`AsyncCommitter`].
pub(crate) trait Erased<C> {
    fn open(&mut self, ctx: &OperatorContext) -> Result<()>;
    fn commit(&self, commit: Commit<C>) -> Pin<Box<dyn Future<Output = CommitResult>>>;
    fn at_once(&self) -> usize;
    fn restored_first(&self) -> bool;
    fn describe(&self, committable: &C) -> Option<String>;
}

impl<A: AsyncCommitter> Erased<A::Committable> for Rc<A> {
    fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        // The `Rc` is not shared before the first commit.
        Rc::get_mut(self).map_or(Ok(()), |committer| committer.open(ctx))
    }

    fn commit(&self, commit: Commit<A::Committable>) -> Pin<Box<dyn Future<Output = CommitResult>>> {
        Box::pin(A::commit(self.clone(), commit))
    }

    fn at_once(&self) -> usize {
        A::at_once(self).max(1)
    }

    fn restored_first(&self) -> bool {
        A::restored_first(self)
    }

    fn describe(&self, committable: &A::Committable) -> Option<String> {
        A::describe(self, committable)
    }
}
