//! Event time for splits that a task reads one after another, such as files.
//!
//! A split that waits may have older records than the one that is being read. So watermarks wait until the enumerator is
//! *drained*: it has handed out all the splits that it knows. A task that has read its share of them then takes the highest
//! watermark of all tasks, even if it got no split. Those that still read hold back their own channels.

use std::time::Instant;

use serde::{Deserialize, Serialize};

use flott_schema::Result;

use super::{Assignment, ErasedEnumerator, SplitEnumerator, SplitQuestion};
use crate::codec::{encode_value, take_value};
use crate::time::{Drained, Order, Splits, millis};

/// How often a waiting task asks for the watermark of the others.
const SHARE_EVERY_MS: i64 = 100;

/// What an enumerator knows of the splits that it has yet to hand out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backlog {
    /// Whether each split continues the one before, as the pieces of one file do.
    pub is_ordered: bool,
    /// Grows whenever a request finds no known split, before the enumerator looks for new ones.
    pub drains: u64,
    /// How long its last complete listing stays current. Negative if the next is overdue.
    pub current_for_ms: Option<i64>,
}

impl Backlog {
    /// Of an input that is one sequence.
    pub const ORDERED: Self = Backlog { is_ordered: true, drains: 0, current_for_ms: None };

    /// `end` is one monitor interval after the start of the last complete listing.
    pub fn current_until(self, end: Instant, now: Instant) -> Self {
        Backlog {
            current_for_ms: Some(millis(end.duration_since(now)) - millis(now.duration_since(end))),
            ..self
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Answer {
    backlog: Backlog,
    /// The highest watermark of all tasks at the last drain.
    watermark: i64,
    next: Next,
}

#[derive(Serialize, Deserialize)]
enum Next {
    /// It follows the answer.
    Split,
    Later(u64),
    NotAsked,
}

/// Erases the types of an enumerator that reports its backlog, and adds that to each answer.
pub struct BacklogEnumerator<E> {
    enumerator: E,
    highest: i64,
    drained: Drained,
}

impl<E> BacklogEnumerator<E> {
    pub fn new(enumerator: E) -> Self {
        BacklogEnumerator { enumerator, highest: i64::MIN, drained: Drained::default() }
    }
}

impl<E: SplitEnumerator> ErasedEnumerator for BacklogEnumerator<E>
where
    E::Split: Serialize,
{
    fn next_split(&mut self, subtask: u32, question: &SplitQuestion) -> Result<Assignment<Vec<u8>>> {
        self.highest = self.highest.max(question.watermark.unwrap_or(i64::MIN));
        let (next, split) = match question.is_idle.then(|| self.enumerator.next_split(subtask)).transpose()? {
            Some(Assignment::Split(split)) => (Next::Split, Some(split)),
            Some(Assignment::Later(ms)) => (Next::Later(ms), None),
            Some(Assignment::NoMore) => return Ok(Assignment::NoMore),
            None => (Next::NotAsked, None),
        };
        let backlog = self.enumerator.backlog();
        if backlog.drains != self.drained.count {
            self.drained = Drained { count: backlog.drains, watermark: self.highest };
        }
        let mut bytes = Vec::new();
        encode_value(&Answer { backlog, watermark: self.drained.watermark, next }, &mut bytes)?;
        split.iter().try_for_each(|split| encode_value(split, &mut bytes))?;
        Ok(Assignment::Split(bytes))
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        self.enumerator.snapshot()
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        self.enumerator.restore(state)
    }
}

/// A task's side of a [`BacklogEnumerator`].
pub(super) struct BacklogReader {
    /// The enumerator has no split before this time.
    split_due_ms: i64,
}

impl BacklogReader {
    pub fn new() -> Self {
        BacklogReader { split_due_ms: i64::MIN }
    }

    /// After a scale-down a task restores the splits of several, in any order.
    pub fn restored(count: usize, splits: &Splits) {
        splits.set_order(if count > 1 { Order::Unordered } else { Order::WithinSplits });
    }

    pub fn question(&self, is_idle: bool, now_ms: i64, splits: &Splits) -> SplitQuestion {
        let is_idle = is_idle && now_ms >= self.split_due_ms;
        if is_idle {
            splits.idle_clock.await_listing(now_ms);
        }
        SplitQuestion { is_idle, returned: Vec::new(), watermark: splits.shared() }
    }

    /// Returns the answer's split, and when the task should ask again if it has none.
    pub fn answered<'a>(
        &mut self,
        mut answer: &'a [u8],
        was_idle: bool,
        now_ms: i64,
        splits: &Splits,
    ) -> Result<(Option<&'a [u8]>, i64)> {
        let Answer { backlog, watermark, next } = take_value(&mut answer)?;
        if was_idle && backlog.drains != splits.drained().count {
            splits.set_drained(Drained { count: backlog.drains, watermark });
            splits.set_order(Order::Ordered);
        }
        let order = if backlog.is_ordered { Order::Ordered } else { Order::WithinSplits };
        match next {
            Next::Split => splits.set_order(order),
            Next::NotAsked if !was_idle && splits.order() == Order::WithinSplits => splits.set_order(order),
            Next::NotAsked => {}
            Next::Later(ms) => {
                self.split_due_ms = now_ms.saturating_add_unsigned(ms.max(1));
                let due_ms = backlog.current_for_ms.map_or(self.split_due_ms, |ms| now_ms.saturating_add(ms));
                splits.idle_clock.set_next_listing(due_ms);
            }
        }
        let shares_ms = splits.shared().map_or(i64::MAX, |_| now_ms.saturating_add(SHARE_EVERY_MS));
        Ok((matches!(next, Next::Split).then_some(answer), self.split_due_ms.min(shares_ms)))
    }
}
