//! Patterns that a broadcast stream adds, replaces and removes while the job runs.

use std::sync::Arc;

use flott_dataflow::batch::Record;
use flott_dataflow::key::Key;
use flott_dataflow::operator::OutputTag;
use flott_dataflow::operators::broadcast::{
    BroadcastMap, BroadcastState, KeyedBroadcastContext, KeyedBroadcastProcessFunction, KeyedReadOnlyContext,
};
use flott_dataflow::operators::list_state::SnapshotContext;
use flott_dataflow::operators::open::OpenContext;
use flott_dataflow::state::Timer;
use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};

use super::buffer::{Compiled, Match};
use super::condition::Condition;
use super::function::Finder;
use crate::Pattern;

/// Every event is offered to every pattern.
const PATTERNS_MAX: usize = 10_000;

/// A change of the running patterns. It applies only if its version is above the last one of its id, so updates may
/// repeat or come out of order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PatternUpdate<C> {
    /// Names the pattern in its matches.
    pub id: String,
    /// Its matches carry this too.
    pub version: u64,
    /// `None` removes the pattern.
    pub pattern: Option<Pattern<C>>,
}

impl<C> PatternUpdate<C> {
    /// Adds a pattern, or replaces it and drops its partial matches.
    pub fn put(id: impl Into<String>, version: u64, pattern: Pattern<C>) -> Self {
        PatternUpdate { id: id.into(), version, pattern: Some(pattern) }
    }

    /// Removes a pattern with its partial matches.
    pub fn remove(id: impl Into<String>, version: u64) -> Self {
        PatternUpdate { id: id.into(), version, pattern: None }
    }
}

#[derive(Clone)]
pub(crate) struct Updated<T, C> {
    finder: Finder<T, C>,
    /// The last update of each id.
    pub state: BroadcastState<String, PatternUpdate<C>>,
    rejected: Option<OutputTag<String>>,
    is_first_task: bool,
    /// Whether the finder has the patterns of `state`.
    is_loaded: bool,
}

impl<T: Record, C: Condition<T> + Record> Updated<T, C> {
    pub fn new(finder: Finder<T, C>, rejected: Option<OutputTag<String>>) -> Self {
        Updated {
            finder,
            state: BroadcastState::new("cep.patterns.1"),
            rejected,
            is_first_task: false,
            is_loaded: false,
        }
    }

    fn load(&mut self, updates: &BroadcastMap<String, PatternUpdate<C>>) -> Result<()> {
        if !std::mem::replace(&mut self.is_loaded, true) {
            for (id, update) in updates.iter() {
                let compiled =
                    update.pattern.as_ref().map(|pattern| Compiled::new(id, update.version, pattern));
                self.finder.patterns.extend(compiled.transpose()?.map(Arc::new));
            }
            self.finder.patterns.sort_by(|one, other| one.name.cmp(&other.name));
        }
        Ok(())
    }
}

impl<K: Key, T: Record, C: Condition<T> + Record>
    KeyedBroadcastProcessFunction<K, T, PatternUpdate<C>, Match<T>> for Updated<T, C>
{
    fn open(&mut self, ctx: &mut OpenContext<'_>) -> Result<()> {
        self.is_first_task = ctx.task().key_groups().start == 0;
        self.finder.register(ctx)
    }

    fn spills_keyed_state(&self) -> bool {
        true
    }

    fn process(&mut self, event: T, ctx: &mut KeyedReadOnlyContext<'_, K, Match<T>>) -> Result<()> {
        self.load(ctx.broadcast_state(&self.state)?)?;
        self.finder.on_event(event, ctx)
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut KeyedReadOnlyContext<'_, K, Match<T>>) -> Result<()> {
        self.load(ctx.broadcast_state(&self.state)?)?;
        self.finder.on_time(timer.timestamp_ms, ctx)
    }

    fn snapshot(&mut self, ctx: &mut SnapshotContext<'_>) -> Result<()> {
        self.finder.save(ctx)
    }

    fn process_broadcast(
        &mut self,
        update: PatternUpdate<C>,
        ctx: &mut KeyedBroadcastContext<'_, K, Match<T>>,
    ) -> Result<()> {
        let (id, updates) = (update.id.clone(), ctx.broadcast_state(&self.state)?);
        self.load(updates)?;
        if updates.get(&id).is_some_and(|last| last.version >= update.version) {
            return Ok(());
        }
        let patterns = &mut self.finder.patterns;
        let place = patterns.binary_search_by(|pattern| pattern.name.cmp(&id));
        let compiled = update.pattern.as_ref().map(|pattern| match place {
            Err(_) if patterns.len() == PATTERNS_MAX => {
                Err(Error::user(format!("pattern '{id}' exceeds the limit of {PATTERNS_MAX} patterns"))
                    .with_remedy("remove one"))
            }
            _ => Compiled::new(&id, update.version, pattern).map(Arc::new),
        });
        match (compiled.transpose(), &self.rejected) {
            (Ok(compiled), _) => {
                patterns.splice(place.map_or_else(|at| at..at, |at| at..at + 1), compiled);
                updates.put(id, update);
            }
            (Err(error), Some(tag)) if self.is_first_task => ctx.side(tag, error.message().to_owned()),
            (Err(_), Some(_)) => {}
            (Err(error), None) => return Err(error),
        }
        Ok(())
    }
}
