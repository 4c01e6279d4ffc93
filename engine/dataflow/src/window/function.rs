//! Functions over the records of a window, with per-key and per-window state.

use flott_schema::{Error, Result};

use super::Window;
use super::elements::Elements;
use super::trigger::Clocks;
use crate::context::{OperatorContext, TaskContext};
use crate::function::Function;
use crate::key::{Key, stable_hash};
use crate::operator::Collector;
use crate::operators::open::OpenContext;
use crate::state::{KeyedState, StateStore, TimeDomain};

/// Emits any number of results for the records of a key and window (Flink's `ProcessWindowFunction`). Results
/// carry the window's max timestamp; use `out.side(..)` for side outputs.
pub trait ProcessWindowFunction<K, I, O, W>: Function {
    /// Called once before the first window: registers states.
    fn open(&mut self, _ctx: &mut WindowOpenContext<'_>) -> Result<()> {
        Ok(())
    }

    /// Called when a window fires. After a reduce or aggregate, `elements` holds only its result.
    fn process(
        &mut self,
        key: &K,
        ctx: &mut WindowContext<'_, K, W>,
        elements: Elements<'_, I>,
        out: &mut Collector<O>,
    ) -> Result<()>;

    /// Called when the window is dropped, for keys that used per-window state. Clear that state here.
    fn clear(&mut self, _key: &K, _ctx: &mut WindowContext<'_, K, W>) -> Result<()> {
        Ok(())
    }

    /// Called once at the end, even after a failure.
    fn close(&mut self) -> Result<()> {
        Ok(())
    }
}

/// Where a window function registers its states.
pub struct WindowOpenContext<'a> {
    operator: &'a OperatorContext,
    global: &'a mut StateStore,
    window: Option<&'a mut StateStore>,
}

impl WindowOpenContext<'_> {
    /// The task: subtask, parallelism, settings.
    pub fn task(&self) -> &TaskContext {
        &self.operator.task
    }

    /// For states that all windows of a key share.
    pub fn global(&mut self) -> OpenContext<'_> {
        OpenContext::keyed(self.operator, self.global)
    }

    /// For per-window states of a key. Merging windows cannot have any.
    pub fn window(&mut self) -> Result<OpenContext<'_>> {
        let operator = self.operator;
        let store = self.window.as_deref_mut().ok_or_else(|| {
            Error::user(format!("operator '{}': windows that merge have no per-window state", operator.name))
                .with_remedy("use the state of the key")
        })?;
        Ok(OpenContext::keyed(operator, store))
    }
}

/// A window function's view of the window that fired.
pub struct WindowContext<'a, K, W> {
    key: &'a K,
    window: &'a W,
    clocks: Clocks,
    states: &'a mut WindowStates<K, W>,
}

impl<K: Key, W: Window> WindowContext<'_, K, W> {
    /// The window.
    pub fn window(&self) -> &W {
        self.window
    }

    /// The watermark, epoch milliseconds; `i64::MIN` before the first.
    pub fn watermark(&self) -> i64 {
        self.clocks.watermark_ms
    }

    /// Processing time, epoch milliseconds.
    pub fn processing_time(&self) -> i64 {
        self.clocks.now_ms
    }

    /// The per-key states; pass them to handles registered with [`WindowOpenContext::global`].
    pub fn global_state(&mut self) -> &mut StateStore {
        self.states.enter_key(self.key, self.clocks.now_ms)
    }

    /// The states of the key and window; pass them to handles registered with [`WindowOpenContext::window`].
    ///
    /// # Panics
    /// If the windows merge; then no handle can have been registered.
    pub fn window_state(&mut self) -> &mut StateStore {
        self.states.enter_window(self.key, self.window, self.clocks.now_ms)
    }
}

/// Keys are looked up when a function first asks for their state, so that functions without state pay nothing.
struct WindowStates<K, W> {
    global: KeyedState<K>,
    global_slot: Option<u32>,
    /// `None` if windows merge. Each entry has a timer at the end of its window, which calls `clear`.
    window: Option<KeyedState<(K, W)>>,
    window_slot: Option<u32>,
    left: usize,
}

/// Name prefixes of per-key and per-window states in snapshots; frozen.
const KEY_STATES: &str = "key/";
const WINDOW_STATES: &str = "window/";

/// The states of a function, for snapshots.
pub(crate) trait FunctionStates {
    /// Freezes the current state for the snapshot at a barrier.
    fn freeze(&mut self);
    /// Copies out about `rows` rows; returns whether none remain.
    fn drain(&mut self, rows: usize) -> bool;
}

impl<K: Key, W: Window> FunctionStates for WindowStates<K, W> {
    fn freeze(&mut self) {
        self.global.freeze();
        self.window.iter_mut().for_each(KeyedState::freeze);
    }

    fn drain(&mut self, rows: usize) -> bool {
        let global = !self.global.is_draining() || self.global.drain(rows);
        let window = self.window.iter_mut().all(|states| !states.is_draining() || states.drain(rows));
        global && window
    }
}

/// How often to sweep for keys with no state left.
const SWEEP_EVERY: usize = 256;

/// The last timestamp of a window that ends.
fn end_of(window: &impl Window) -> Option<i64> {
    Some(window.max_timestamp()).filter(|end_ms| *end_ms < i64::MAX)
}

impl<K: Key, W: Window> WindowStates<K, W> {
    fn new(merges: bool) -> Self {
        WindowStates {
            global: KeyedState::default(),
            global_slot: None,
            window: (!merges).then(KeyedState::default),
            window_slot: None,
            left: 0,
        }
    }

    /// Includes the states in snapshots; called before they are registered.
    fn attach(&mut self, ctx: &OperatorContext) -> Result<()> {
        self.global.attach(ctx, KEY_STATES)?;
        self.global.fetch_keys();
        match &mut self.window {
            // The key alone determines the key group.
            Some(states) => states
                .attach_by(ctx, WINDOW_STATES, |(key, _)| stable_hash(key))
                .map(|()| states.fetch_keys()),
            None => Ok(()),
        }
    }

    fn restore(&mut self) -> Result<()> {
        self.global.restore()?;
        let Some(states) = &mut self.window else { return Ok(()) };
        states.restore()?;
        // Snapshots of the first release have no timers for their per-window state.
        if states.next_event_ms() == i64::MAX {
            states.add_timers_to_restored(|(_, window)| end_of(window))?;
        }
        Ok(())
    }

    /// Fetches the states that the function may ask for.
    fn load(&mut self, key: &K, window: &W, now_ms: i64) -> Result<()> {
        if let Some(states) = self.window.as_mut().filter(|states| states.has_states()) {
            states.load_one(&(key.clone(), window.clone()), now_ms)?;
        }
        self.global.load_one(key, now_ms)
    }

    fn enter_key(&mut self, key: &K, now_ms: i64) -> &mut StateStore {
        if self.global_slot.is_none() {
            self.global.begin(now_ms);
            self.global_slot = Some(self.global.enter(stable_hash(key), key));
        }
        self.global.store()
    }

    fn enter_window(&mut self, key: &K, window: &W, now_ms: i64) -> &mut StateStore {
        let states = self.window.as_mut().expect("windows that merge have no per-window state");
        if self.window_slot.is_none() {
            let both = (key.clone(), window.clone());
            states.begin(now_ms);
            let slot = states.enter(stable_hash(&both), &both);
            self.window_slot = Some(slot);
            if let Some(end_ms) = end_of(window) {
                states.register_timer(TimeDomain::Event, end_ms, slot);
            }
        }
        states.store()
    }

    fn leave(&mut self) {
        let (global, window) = (self.global_slot.take(), self.window_slot.take());
        if global.is_none() && window.is_none() {
            return;
        }
        if let Some(slot) = global {
            self.global.leave(slot);
        }
        if let (Some(states), Some(slot)) = (&mut self.window, window) {
            states.leave(slot);
        }
        self.left += 1;
        if self.left.is_multiple_of(SWEEP_EVERY) {
            self.global.end();
            self.window.iter_mut().for_each(KeyedState::end);
        }
    }
}

/// Calls a [`ProcessWindowFunction`], keeping its states.
pub(crate) struct Runner<K, W, F> {
    function: F,
    states: WindowStates<K, W>,
}

impl<K: Key, W: Window, F> Runner<K, W, F> {
    pub(crate) fn new(function: F) -> Self {
        Runner { function, states: WindowStates::new(false) }
    }

    pub(super) fn open<I, O>(&mut self, ctx: &OperatorContext, merges: bool) -> Result<()>
    where
        F: ProcessWindowFunction<K, I, O, W>,
    {
        self.states = WindowStates::new(merges);
        self.states.attach(ctx)?;
        self.function.open(&mut WindowOpenContext {
            operator: ctx,
            global: self.states.global.store(),
            window: self.states.window.as_mut().map(KeyedState::store),
        })?;
        self.states.restore()
    }

    pub(super) fn states(&mut self) -> &mut dyn FunctionStates {
        &mut self.states
    }

    pub(super) fn process<I, O>(
        &mut self,
        firing: Firing<'_, K, W>,
        elements: Elements<'_, I>,
        out: &mut Collector<O>,
    ) -> Result<()>
    where
        F: ProcessWindowFunction<K, I, O, W>,
    {
        let Firing { key, window, clocks } = firing;
        self.states.load(key, window, clocks.now_ms)?;
        let ctx = &mut WindowContext { key, window, clocks, states: &mut self.states };
        self.function.process(key, ctx, elements, out)?;
        self.states.leave();
        Ok(())
    }

    /// Windows with a max timestamp up to `until_ms` have been dropped.
    pub(super) fn expire<I, O>(&mut self, until_ms: i64, clocks: Clocks) -> Result<()>
    where
        F: ProcessWindowFunction<K, I, O, W>,
    {
        while let Some(states) = &mut self.states.window
            && let Some((_, slot)) = states.pop_timer(TimeDomain::Event, until_ms)?
        {
            states.begin(clocks.now_ms);
            states.load_due(slot, TimeDomain::Event, until_ms)?;
            let both = states.key(slot).clone();
            let (key, window) = &both;
            // Loading may evict, so the slot is looked up again. Entering here keeps `clear` from setting a timer.
            self.states.load(key, window, clocks.now_ms)?;
            self.states.window_slot =
                self.states.window.as_mut().map(|states| states.enter(stable_hash(&both), &both));
            self.function.clear(key, &mut WindowContext { key, window, clocks, states: &mut self.states })?;
            self.states.leave();
        }
        Ok(())
    }

    pub(super) fn close<I, O>(&mut self) -> Result<()>
    where
        F: ProcessWindowFunction<K, I, O, W>,
    {
        self.function.close()
    }
}

/// A key and window that fire.
#[derive(Debug)]
pub(crate) struct Firing<'a, K, W> {
    pub(super) key: &'a K,
    pub(super) window: &'a W,
    pub(super) clocks: Clocks,
}

impl<K, W> Firing<'_, K, W> {
    pub(crate) fn key(&self) -> &K {
        self.key
    }

    pub(crate) fn window(&self) -> &W {
        self.window
    }
}

/// A window function that is a closure `(key, window, elements, out)`.
#[derive(Clone)]
pub(crate) struct Apply<F>(pub(crate) F);

impl<K: Key, I, O, W: Window, F> ProcessWindowFunction<K, I, O, W> for Apply<F>
where
    F: FnMut(&K, &W, Elements<'_, I>, &mut Collector<O>) + Function,
{
    fn process(
        &mut self,
        key: &K,
        ctx: &mut WindowContext<'_, K, W>,
        elements: Elements<'_, I>,
        out: &mut Collector<O>,
    ) -> Result<()> {
        (self.0)(key, ctx.window(), elements, out);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::*;
    use crate::context::Settings;
    use crate::harness::memory::{MemoryKind, MemoryState};
    use crate::snapshot::Snapshots;
    use crate::state::ValueState;
    use crate::window::TimeWindow;

    #[derive(Clone, Default)]
    struct Clearing {
        value: ValueState<u32>,
        cleared: Vec<u32>,
    }

    impl ProcessWindowFunction<u32, (), (), TimeWindow> for Clearing {
        fn open(&mut self, ctx: &mut WindowOpenContext<'_>) -> Result<()> {
            ctx.window()?.value_state("value").map(|value| self.value = value)
        }

        fn process(
            &mut self,
            _: &u32,
            _: &mut WindowContext<'_, u32, TimeWindow>,
            _: Elements<'_, ()>,
            _: &mut Collector<()>,
        ) -> Result<()> {
            Ok(())
        }

        fn clear(&mut self, _: &u32, ctx: &mut WindowContext<'_, u32, TimeWindow>) -> Result<()> {
            self.cleared.push(self.value.take(ctx.window_state()).unwrap());
            Ok(())
        }
    }

    fn open(state: &Rc<MemoryState>) -> Runner<u32, TimeWindow, Clearing> {
        let mut task = TaskContext::new("job", "vertex", 0, 1, 128, Settings::default());
        task.snapshots = Snapshots::new(state.clone(), false);
        let mut runner = Runner::new(Clearing::default());
        runner.open(&OperatorContext::new(Rc::new(task), "operator", "uid"), false).unwrap();
        runner
    }

    #[test]
    fn per_window_state_spills_and_is_cleared_once_also_from_snapshots_without_timers() {
        let small = MemoryKind::Fetching { budget_bytes: 20_000 };
        let state = MemoryState::new(small, 0, 1, 128);
        let Runner { function, mut states } = open(&state);
        for key in 0..2_000 {
            let window = TimeWindow::new(0, 10 + i64::from(key / 1_000));
            states.load(&key, &window, 0).unwrap();
            function.value.set(states.enter_window(&key, &window, 0), key);
            states.leave();
        }
        assert!(states.window.as_ref().unwrap().key_count() < 200);
        state.begin(1);
        states.freeze();
        while !states.drain(usize::MAX) {}
        let taken = state.snapshot(1).unwrap();
        for (kind, has_timers) in
            [(small, true), (small, false), (MemoryKind::AllRows, true), (MemoryKind::AllRows, false)]
        {
            let mut snapshot = taken.clone();
            for operator in snapshot.operators.values_mut().filter(|_| !has_timers) {
                operator.tables.get_mut("window/event-timers").unwrap().rows.clear();
            }
            let mut runner = open(&MemoryState::restored_from(&[snapshot], kind, 0, 1, 128));
            for (until_ms, count) in [(8, 0), (9, 1_000), (i64::MAX, 2_000)] {
                runner.expire(until_ms, Clocks { watermark_ms: until_ms, now_ms: 0 }).unwrap();
                runner.function.cleared.sort_unstable();
                assert_eq!(runner.function.cleared, Vec::from_iter(0..count));
                assert!(kind != small || runner.states.window.as_ref().unwrap().key_count() < 200);
            }
        }
    }
}
