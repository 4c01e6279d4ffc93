//! Extends stored accumulators by those of aggregates that an edit has added.

use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::accumulators::Accumulators;
use super::stored::OpenCalls;
use crate::state::Maxima;

/// An aggregate operator whose later calls may be missing from a snapshot.
#[derive(Debug)]
pub struct Extended<S> {
    pub spec: S,
    /// How many calls it had before its first edit. Its snapshots from then do not say so.
    pub first_calls: usize,
    /// As [`Repeating`](crate::stateful::Repeating).
    pub repeats: bool,
}

/// How many calls the stored values have.
#[derive(Default)]
pub(crate) struct StoredCalls {
    saved: Maxima,
    now: usize,
    /// Set if that is fewer than now.
    pub fewer: Option<usize>,
}

impl StoredCalls {
    pub fn open(ctx: &OperatorContext, first_calls: Option<usize>, now: usize) -> Result<Self> {
        let Some(first_calls) = first_calls else { return Ok(Self::default()) };
        let mut stored = [first_calls as i64];
        let saved = Maxima::open(ctx, "calls".into(), &mut stored)?;
        let is_restored = ctx.state.as_ref().is_some_and(|state| state.is_restored());
        Ok(StoredCalls {
            saved,
            now,
            fewer: Some(stored[0] as usize).filter(|stored| is_restored && *stored < now),
        })
    }

    pub fn freeze(&self) -> Result<()> {
        self.saved.save(&[self.now as i64])
    }
}

/// Turns a value of the first calls into one of all.
pub(crate) struct Extension<'a> {
    old: Accumulators,
    new: &'a Accumulators,
    /// The results and states of the added open calls, for no rows.
    added: Vec<u8>,
}

impl<'a> Extension<'a> {
    /// `open` are the open calls of `new`.
    pub fn new(old: Accumulators, new: &'a Accumulators, open: OpenCalls) -> Result<Self> {
        let added = open.empty_entries(old.open_calls().count())?;
        Ok(Extension { old, new, added })
    }

    pub fn apply(&self, value: &[u8], to: &mut Vec<u8>) {
        self.new.extend(&self.old, value, to);
        if !self.added.is_empty() {
            self.new.set_open_part(to, &super::stored::with_entries(self.old.open_part(value), &self.added));
        }
    }
}
