//! The parts shared by all windows of an operator: assigner, trigger, logic, lateness, clocks.

use std::marker::PhantomData;

use derive_where::derive_where;
use serde::{Deserialize, Serialize};

use flott_schema::Result;

use super::FiredTimer;
use super::timers::{OwnTimers, TriggerTimers};
use crate::batch::Record;
use crate::operator::Collector;
use crate::state::TimeDomain;
use crate::window::function::Firing;
use crate::window::logic::WindowLogic;
use crate::window::trigger::{Clocks, TimerRequest, Trigger, TriggerContext, TriggerResult};
use crate::window::{LateRule, Window, WindowAssigner};

/// Assigner, trigger and logic, with their shared state.
pub(crate) struct Rules<T, A, Tr, L> {
    pub(super) assigner: A,
    trigger: Tr,
    pub(super) logic: L,
    pub(super) late: LateRule<T>,
    /// The time domain of the windows.
    pub(super) domain: TimeDomain,
    /// Whether the engine keeps one timer per window for the trigger, at the window's end.
    pub(super) shares_end_timer: bool,
    pub(super) watermark_ms: i64,
    pub(super) now_ms: i64,
    /// The last fully elapsed millisecond of processing time.
    pub(super) passed_ms: i64,
    pub(super) timers: TriggerTimers,
    pub(super) requests: Vec<TimerRequest>,
    record: PhantomData<fn(T)>,
}

/// The state of a key and window. Serialized as is in snapshots.
#[derive(Clone, Serialize, Deserialize)]
#[derive_where(Default)]
pub(crate) struct Kept<S, TS> {
    /// The logic's state; none after a purge.
    pub(super) contents: Option<S>,
    /// The trigger's state.
    pub(super) trigger: Option<TS>,
    /// The trigger's timers, except one that the engine keeps for the whole window.
    pub(super) timers: OwnTimers,
}

impl<T, A, Tr, L> Rules<T, A, Tr, L>
where
    T: Record,
    A: WindowAssigner<T>,
    Tr: Trigger<T, A::Window>,
{
    pub(crate) fn new(assigner: A, trigger: Tr, logic: L, late: LateRule<T>) -> Self {
        let domain = assigner.domain();
        // Nothing is late in processing time.
        let lateness_ms = if domain == TimeDomain::Event { late.lateness_ms } else { 0 };
        Rules {
            shares_end_timer: trigger.only_timer_is_window_end() == Some(domain),
            assigner,
            trigger,
            logic,
            late: LateRule { lateness_ms, ..late },
            domain,
            watermark_ms: i64::MIN,
            now_ms: 0,
            passed_ms: i64::MIN,
            timers: TriggerTimers::default(),
            requests: Vec::new(),
            record: PhantomData,
        }
    }

    fn clocks(&self) -> Clocks {
        Clocks { watermark_ms: self.watermark_ms, now_ms: self.now_ms }
    }

    /// The window clock: the current time in the windows' time domain.
    #[inline]
    pub(super) fn clock_ms(&self) -> i64 {
        match self.domain {
            TimeDomain::Event => self.watermark_ms,
            TimeDomain::Processing => self.passed_ms,
        }
    }

    /// The time of a record on the window clock.
    #[inline]
    pub(super) fn time_of(&self, timestamp_ms: i64) -> i64 {
        match self.domain {
            TimeDomain::Event => timestamp_ms,
            // Setting the clock back must not reopen windows.
            TimeDomain::Processing => self.now_ms.max(self.passed_ms.saturating_add(1)),
        }
    }

    /// Whether the allowed lateness after `time_ms` has passed.
    #[inline]
    pub(super) fn is_over(&self, time_ms: i64) -> bool {
        self.late.is_over(time_ms, self.clock_ms())
    }

    /// When a window is to be dropped; `None` for never.
    pub(super) fn drop_ms(&self, window: &A::Window) -> Option<i64> {
        let time_ms = window.max_timestamp().saturating_add(self.late.lateness_ms);
        (time_ms < i64::MAX).then_some(time_ms)
    }

    /// Calls the trigger for a window, and collects its timer requests in `requests`.
    #[inline]
    pub(super) fn ask<R>(
        &mut self,
        window: &A::Window,
        state: &mut Option<Tr::State>,
        question: impl FnOnce(&mut Tr, &mut TriggerContext<'_, Tr::State>) -> R,
    ) -> R {
        let clocks = self.clocks();
        let shared = self.shares_end_timer.then(|| (self.domain, window.max_timestamp()));
        question(&mut self.trigger, &mut TriggerContext::new(state, &mut self.requests, shared, clocks))
    }

    /// Notifies the trigger that one of its timers has fired.
    pub(super) fn ask_on_timer(
        &mut self,
        window: &A::Window,
        state: &mut Option<Tr::State>,
        timer: FiredTimer,
    ) -> TriggerResult {
        self.ask(window, state, |trigger, ctx| match timer.domain {
            TimeDomain::Event => trigger.on_event_time(timer.time_ms, window, ctx),
            TimeDomain::Processing => trigger.on_processing_time(timer.time_ms, window, ctx),
        })
    }

    /// Notifies the trigger that the clock has reached the end of the window.
    pub(super) fn ask_at_end(&mut self, window: &A::Window, state: &mut Option<Tr::State>) -> TriggerResult {
        let timer = FiredTimer { domain: self.domain, time_ms: window.max_timestamp(), slot: 0 };
        self.ask_on_timer(window, state, timer)
    }

    /// Adds a record to the state of its key and window.
    #[inline]
    pub(super) fn add<K>(&mut self, contents: &mut Option<L::State>, record: T, timestamp_ms: i64)
    where
        L: WindowLogic<K, T, A::Window>,
    {
        match contents {
            Some(state) => self.logic.add(state, record, timestamp_ms),
            None => *contents = Some(self.logic.start(record, timestamp_ms)),
        }
    }

    /// Applies the trigger's result. `last`: the window is dropped after this.
    pub(super) fn settle<K>(
        &mut self,
        result: TriggerResult,
        key: &K,
        window: &A::Window,
        contents: &mut Option<L::State>,
        last: bool,
        out: &mut Collector<L::Out>,
    ) -> Result<()>
    where
        L: WindowLogic<K, T, A::Window>,
    {
        if result.fires() {
            out.set_timestamp(window.max_timestamp());
            let firing = Firing { key, window, clocks: self.clocks() };
            if last || result.purges() {
                if let Some(state) = contents.take() {
                    self.logic.emit_last(firing, state, out)?;
                }
            } else if let Some(state) = contents {
                self.logic.emit(firing, state, out)?;
            }
        }
        if result.purges() {
            *contents = None;
        }
        Ok(())
    }

    /// Notifies the logic that windows have been dropped up to the current time.
    pub(super) fn expire<K>(&mut self) -> Result<()>
    where
        L: WindowLogic<K, T, A::Window>,
    {
        let until_ms = self.clock_ms().saturating_sub(self.late.lateness_ms);
        let clocks = self.clocks();
        self.logic.expire(until_ms, clocks)
    }
}
