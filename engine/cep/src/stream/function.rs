//! Puts the events of each key in order, and offers them to the patterns.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use flott_dataflow::batch::Record;
use flott_dataflow::element::MAX_WATERMARK;
use flott_dataflow::key::Key;
use flott_dataflow::operator::OutputTag;
use flott_dataflow::operators::broadcast::KeyedReadOnlyContext;
use flott_dataflow::operators::keyed_process::{KeyedContext, KeyedProcessFunction};
use flott_dataflow::operators::list_state::{ListStateHandle, SnapshotContext};
use flott_dataflow::operators::open::OpenContext;
use flott_dataflow::state::{KeyedScope, TimeDomain, Timer, ValueState};
use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};

use super::buffer::{Buffer, Compiled, Found, Match};
use super::condition::Condition;
use crate::engine::{Excess, Limits, Scratch};

/// The number is the version of the layout.
const STATE: &str = "cep.1";
/// Characters of a key in an error.
const KEY_CHARS_MAX: usize = 200;

/// What a pattern needs of the contexts of both kinds of keyed function.
pub(super) trait Context<T>: KeyedScope {
    fn key_text(&self) -> String;
    /// The time of the record, and the time up to which events were processed.
    fn times(&self, domain: TimeDomain) -> (Option<i64>, i64);
    fn wake_at(&mut self, domain: TimeDomain, time: i64);
    /// Sets or deletes the timer for the end of the input.
    fn wake_at_end(&mut self, is_wanted: bool);
    /// Gives further matches this time, or the earliest that is not late. Returns it.
    fn emit_at(&mut self, time: i64) -> i64;
    fn emit(&mut self, found: Match<T>);
    fn divert<S: 'static>(&mut self, tag: &OutputTag<S>, record: S);
}

macro_rules! context {
    ($context:ident) => {
        impl<K: Key, T: Record> Context<T> for $context<'_, K, Match<T>> {
            fn key_text(&self) -> String {
                serde_json::to_string(self.key()).unwrap_or_default().chars().take(KEY_CHARS_MAX).collect()
            }

            fn times(&self, domain: TimeDomain) -> (Option<i64>, i64) {
                match domain {
                    TimeDomain::Event => (self.timestamp(), self.watermark()),
                    TimeDomain::Processing => (Some(self.processing_time()), i64::MIN),
                }
            }

            fn wake_at(&mut self, domain: TimeDomain, time: i64) {
                match domain {
                    TimeDomain::Event => self.register_event_timer(time),
                    TimeDomain::Processing => self.register_processing_timer(time),
                }
            }

            fn wake_at_end(&mut self, is_wanted: bool) {
                if is_wanted {
                    self.register_event_timer(MAX_WATERMARK);
                } else {
                    self.delete_event_timer(MAX_WATERMARK);
                }
            }

            fn emit_at(&mut self, time: i64) -> i64 {
                self.retime(time)
            }

            fn emit(&mut self, found: Match<T>) {
                self.collect(found);
            }

            fn divert<S: 'static>(&mut self, tag: &OutputTag<S>, record: S) {
                self.side(tag, record);
            }
        }
    };
}

context!(KeyedContext);
context!(KeyedReadOnlyContext);

/// What one key holds.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Held<T> {
    /// Events that wait for the watermark, by their time.
    waiting: BTreeMap<i64, Vec<T>>,
    /// By the name of their pattern.
    buffers: BTreeMap<String, Buffer<T>>,
    /// The latest time so far. The clock may go back, and so may the watermark after a restore.
    time: i64,
}

/// Finds the matches of some patterns.
#[derive(Clone)]
pub(crate) struct Finder<T, C> {
    /// Sorted by name.
    pub patterns: Vec<Arc<Compiled<C>>>,
    pub domain: TimeDomain,
    pub limits: Limits,
    pub ties: Option<Arc<dyn Fn(&T, &T) -> Ordering + Send + Sync>>,
    pub late: OutputTag<T>,
    pub timed_out: Option<OutputTag<Match<T>>>,
    state: ValueState<Held<T>>,
    /// The time of the latest event, which the matches get that wait until the input ends.
    latest: i64,
    saved_latest: ListStateHandle<i64>,
}

impl<T: Record, C: Condition<T>> Finder<T, C> {
    pub fn new() -> Self {
        Finder {
            patterns: Vec::new(),
            domain: TimeDomain::Event,
            limits: Limits::default(),
            ties: None,
            late: OutputTag::new("cep.late"),
            timed_out: None,
            state: ValueState::default(),
            latest: i64::MIN,
            saved_latest: ListStateHandle::default(),
        }
    }

    pub fn add(&mut self, name: &str, pattern: &crate::Pattern<C>) -> Result<()> {
        self.patterns.push(Arc::new(Compiled::new(name, 0, pattern)?));
        Ok(())
    }

    pub(super) fn register(&mut self, ctx: &mut OpenContext<'_>) -> Result<()> {
        (self.state, self.saved_latest) = (ctx.value_state(STATE)?, ctx.union_list_state("cep.latest")?);
        self.latest = self.saved_latest.restored(ctx)?.into_iter().max().unwrap_or(i64::MIN);
        Ok(())
    }

    pub(super) fn save(&self, ctx: &mut SnapshotContext<'_>) -> Result<()> {
        self.saved_latest.set(ctx, [&self.latest])
    }

    fn load(&self, ctx: &mut impl KeyedScope) -> Held<T> {
        self.state.take(ctx).unwrap_or(Held {
            waiting: BTreeMap::new(),
            buffers: BTreeMap::new(),
            time: i64::MIN,
        })
    }

    fn store(&self, ctx: &mut impl KeyedScope, held: Held<T>) {
        if !held.waiting.is_empty() || !held.buffers.is_empty() {
            self.state.set(ctx, held);
        }
    }

    pub(super) fn on_event(&mut self, event: T, ctx: &mut impl Context<T>) -> Result<()> {
        let (Some(time), watermark) = ctx.times(self.domain) else {
            return Err(Error::user(
                "a pattern in event time has met a record without a timestamp; assign timestamps and watermarks, \
                 or use in_processing_time",
            ));
        };
        let mut held = self.load(ctx);
        self.latest = self.latest.max(time);
        match self.domain {
            TimeDomain::Processing => self.offer(&mut held, time, &[event], ctx)?,
            TimeDomain::Event if time <= watermark.max(held.time) => ctx.divert(&self.late, event),
            TimeDomain::Event => {
                let same_time = held.waiting.entry(time).or_default();
                if same_time.is_empty() {
                    ctx.wake_at(self.domain, time);
                }
                same_time.push(event);
            }
        }
        self.store(ctx, held);
        Ok(())
    }

    pub(super) fn on_time(&self, time: i64, ctx: &mut impl Context<T>) -> Result<()> {
        let mut held = self.load(ctx);
        let mut events = held.waiting.remove(&time).unwrap_or_default();
        if let Some(order) = &self.ties {
            events.sort_by(|one, other| order(one, other));
        }
        if time < MAX_WATERMARK {
            self.offer(&mut held, time, &events, ctx)?;
        } else {
            self.finish(&mut held, &events, ctx)?;
        }
        self.store(ctx, held);
        Ok(())
    }

    /// Emits the matches that still wait at the end of the input. `events` have the last of all times.
    fn finish(&self, held: &mut Held<T>, events: &[T], ctx: &mut impl Context<T>) -> Result<()> {
        let last = held.time;
        if self.domain == TimeDomain::Event {
            self.offer(held, MAX_WATERMARK, events, ctx)?;
        }
        // A drained job may be restarted.
        held.time = last;
        let time = ctx.emit_at(self.latest.max(last));
        let mut found =
            Found { matches: Vec::new(), timed_out: None, excess: None, scratch: Scratch::default() };
        for pattern in &self.patterns {
            let is_due = |buffer: &&mut Buffer<T>| buffer.version == pattern.version && buffer.has_waiting();
            if let Some(buffer) = held.buffers.get_mut(&pattern.name).filter(is_due) {
                buffer.check(pattern)?;
                buffer.finish(pattern, time, &mut found)?;
                held.buffers.remove(&pattern.name);
            }
        }
        found.matches.into_iter().for_each(|one| ctx.emit(one));
        Ok(())
    }

    /// Whether a match waits that no deadline may release before the input ends.
    fn waits_for_end(&self, held: &Held<T>) -> bool {
        held.buffers.values().any(Buffer::has_waiting)
            && (self.domain == TimeDomain::Processing
                || self.patterns.iter().any(|pattern| !pattern.automaton.has_deadlines()))
    }

    fn offer(&self, held: &mut Held<T>, time: i64, events: &[T], ctx: &mut impl Context<T>) -> Result<()> {
        held.time = held.time.max(time);
        let waited = self.waits_for_end(held);
        // An update visits no key, so each drops the partial matches of removed and replaced patterns here.
        held.buffers.retain(|name, buffer| {
            let place = self.patterns.binary_search_by(|pattern| pattern.name.cmp(name));
            place.is_ok_and(|at| self.patterns[at].version == buffer.version)
        });
        let timed_out = self.timed_out.as_ref().map(|_| Vec::new());
        let mut found = Found { matches: Vec::new(), timed_out, excess: None, scratch: Scratch::default() };
        for pattern in &self.patterns {
            let mut fresh = Buffer::new(pattern);
            let (is_stored, buffer) = match held.buffers.get_mut(&pattern.name) {
                Some(buffer) => (true, buffer),
                None => (false, &mut fresh),
            };
            buffer.check(pattern)?;
            let before = buffer.deadline(pattern);
            let result = buffer.offer(pattern, (held.time, events), &self.limits, &mut found);
            result.map_err(|error| found.excess.take().map_or(error, |excess| self.refusal(excess, ctx)))?;
            if let Some(deadline) = buffer.deadline(pattern).filter(|deadline| Some(*deadline) != before) {
                ctx.wake_at(self.domain, deadline);
            }
            match (is_stored, buffer.is_empty()) {
                (true, true) => _ = held.buffers.remove(&pattern.name),
                (false, false) => _ = held.buffers.insert(pattern.name.clone(), fresh),
                _ => {}
            }
        }
        // It is set at each event, since the snapshots of 0.1.2 lack it.
        let waits = self.waits_for_end(held);
        if time < MAX_WATERMARK && (waited || waits) {
            ctx.wake_at_end(waits);
        }
        found.matches.into_iter().for_each(|one| ctx.emit(one));
        if let Some((tag, partials)) = self.timed_out.as_ref().zip(found.timed_out) {
            partials.into_iter().for_each(|partial| ctx.divert(tag, partial));
        }
        Ok(())
    }

    fn refusal(&self, (name, excess): (String, Excess), ctx: &impl Context<T>) -> Error {
        let (limit, what, setter) = match excess {
            Excess::PartialMatches => (self.limits.partial_matches, "partial matches", "max_partial_matches"),
            Excess::Events => (self.limits.events, "events or matches", "max_events"),
        };
        Error::user(format!("pattern '{name}' holds more than {limit} {what} for the key {}", ctx.key_text()))
            .with_remedy(format!("end them with within, until or a stricter condition, or raise {setter}"))
    }
}

impl<K: Key, T: Record, C: Condition<T>> KeyedProcessFunction<K, T, Match<T>> for Finder<T, C> {
    fn open(&mut self, ctx: &mut OpenContext<'_>) -> Result<()> {
        self.register(ctx)
    }

    fn process(&mut self, event: T, ctx: &mut KeyedContext<'_, K, Match<T>>) -> Result<()> {
        self.on_event(event, ctx)
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut KeyedContext<'_, K, Match<T>>) -> Result<()> {
        self.on_time(timer.timestamp_ms, ctx)
    }

    fn snapshot(&mut self, ctx: &mut SnapshotContext<'_>) -> Result<()> {
        self.save(ctx)
    }
}
