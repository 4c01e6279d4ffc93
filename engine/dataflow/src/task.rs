//! A task as the worker sees it: a whole chain, type-erased.

use std::task::{Context, Poll};

use flott_schema::{Error, Result};

use crate::batch::{Batch, DataBatch, ErasedBatch};
use crate::cut::Cut;
use crate::element::Signal;
use crate::source::SplitQuestion;
use crate::stage::{Flow, Stage, delegate_to_stage};

/// The operators of one subtask. The rules of [`Stage`] hold.
pub trait Task {
    /// Opens all operators.
    fn open(&mut self) -> Result<()>;
    /// Processes a batch of logical input `input`.
    fn push(&mut self, input: u16, batch: Box<dyn ErasedBatch>) -> Result<()>;
    /// Processes a signal, combined over all channels.
    fn signal(&mut self, signal: Signal) -> Result<Flow>;
    /// All channels of one logical input have ended; called before the combined end of input, for tasks with several.
    fn input_ended(&mut self, _input: u16) -> Result<()> {
        Ok(())
    }
    /// Called before the task goes idle.
    fn flush(&mut self) -> Result<()>;
    /// Runs the work that is due.
    fn poll(&mut self, now_ms: i64, cx: &mut Context<'_>) -> Result<Flow>;
    /// When `poll` next has something to do.
    fn next_deadline_ms(&self) -> i64;
    /// Whether barriers must stay in order with records regardless of the job's settings: for operators whose
    /// records belong to the following barrier.
    fn is_strictly_aligned(&self) -> bool {
        false
    }
    /// Closes all operators.
    fn close(&mut self) -> Result<()>;
    /// For a source: reads at most one batch and pushes it through the chain.
    fn read(&mut self, _cx: &mut Context<'_>) -> Result<Poll<Read>> {
        Err(Error::internal("a task that is not a source was asked to read"))
    }
    /// Limits the records of a source's further reads; the batch size still applies.
    #[doc(hidden)]
    fn read_at_once(&mut self, _records: usize) {}
    /// For a source: what a barrier would separate now.
    #[doc(hidden)]
    fn cut(&self) -> Cut {
        Cut::Whole
    }

    /// Passes an encoded split to a source, or `None` when there are no more.
    fn add_split(&mut self, _split: Option<&[u8]>) -> Result<()> {
        Err(Error::internal("a task that is not a source was given a split"))
    }
    /// The split request to send after [`Read::NeedsSplit`].
    #[doc(hidden)]
    fn question(&mut self) -> SplitQuestion {
        SplitQuestion::default()
    }
    /// Called when the delay of a [`Later`](crate::source::Assignment::Later) response has elapsed.
    #[doc(hidden)]
    fn ask_again(&mut self) {}
}

/// The outcome of a source read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Read {
    /// Pushed a batch.
    Batch,
    /// Needs a split: none is left, or its enumerator assigns them while others are read.
    NeedsSplit,
    /// Has read all of its splits, and there are no more.
    Ended,
}

/// A task with one input.
pub struct OneInputTask<B> {
    stage: Box<dyn Stage<B>>,
    strictly_aligned: bool,
}

impl<B> OneInputTask<B> {
    /// A task whose first operator is `stage`.
    pub fn new(stage: Box<dyn Stage<B>>) -> Self {
        OneInputTask { stage, strictly_aligned: false }
    }

    /// See [`Task::is_strictly_aligned`].
    pub fn strictly_aligned(self) -> Self {
        OneInputTask { strictly_aligned: true, ..self }
    }
}

/// Downcasts a type-erased batch.
pub fn typed_batch<B: DataBatch>(batch: Box<dyn ErasedBatch>) -> Result<B> {
    batch.into_any().downcast::<B>().map(|batch| *batch).map_err(|_| {
        Error::internal(format!(
            "a batch of another type arrived where {} was expected",
            std::any::type_name::<B>()
        ))
    })
}

impl<B: DataBatch> Task for OneInputTask<B> {
    fn push(&mut self, _input: u16, batch: Box<dyn ErasedBatch>) -> Result<()> {
        self.stage.push(typed_batch(batch)?)
    }

    fn is_strictly_aligned(&self) -> bool {
        self.strictly_aligned
    }

    delegate_to_stage!(stage);
}

/// Erases a typed batch.
pub fn erased<T: crate::batch::Record>(batch: Batch<T>) -> Box<dyn ErasedBatch> {
    Box::new(batch)
}
