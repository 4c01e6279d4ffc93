//! Window assigners: which windows a record belongs to.

use derive_where::derive_where;
use flott_schema::Result;

use super::Window;
use super::slices::SliceLayout;
use super::trigger::Trigger;
use crate::function::Function;
use crate::state::TimeDomain;

/// Assigns records to windows.
pub trait WindowAssigner<T>: Function {
    /// The kind of window.
    type Window: Window;
    /// The type of the default trigger.
    type Trigger: Trigger<T, Self::Window>;

    /// Whether windows can merge; if so, [`Self::merge`] decides which.
    const MERGES: bool = false;
    /// Whether [`Self::slices`] returns `Some`.
    const SLICED: bool = false;

    /// The time domain of the windows.
    fn domain(&self) -> TimeDomain;

    /// The trigger used when the job sets none.
    fn default_trigger(&self) -> Self::Trigger;

    /// Appends the windows of a record. The timestamp is the record's in event time, else the processing
    /// time.
    fn assign(&mut self, record: &T, timestamp_ms: i64, windows: &mut Vec<Self::Window>) -> Result<()>;

    /// The result of merging two windows of a key, if they merge.
    fn merge(&self, _one: &Self::Window, _other: &Self::Window) -> Option<Self::Window> {
        None
    }

    /// The slice layout, for aligned windows whose default trigger fires once at their end.
    fn slices(&self) -> Option<Slices<Self::Window>> {
        None
    }

    /// Rejects invalid parameters.
    fn check(&self) -> Result<()> {
        Ok(())
    }

    /// A human-readable description.
    fn describe(&self) -> String;
}

/// An assigner's slice layout and window constructor.
#[derive(Debug)]
#[derive_where(Clone, Copy)]
pub struct Slices<W> {
    pub(super) layout: SliceLayout,
    /// Builds a window from its start and end.
    pub(super) window: fn(i64, i64) -> W,
}
