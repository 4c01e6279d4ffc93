//! One table of keys per window. `paging` keeps the tables within the memory budget, and `timers` maps trigger
//! timers to entries.

mod paging;
mod timers;

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use derive_where::derive_where;
use serde::{Deserialize, Serialize};

use flott_schema::Result;

use self::paging::Paging;
use self::timers::{EntryTimers, NO_SLOT};
use super::rules::Kept;
use super::{Adding, FiredTimer, Holder, Rules};
use crate::batch::Record;
use crate::context::OperatorContext;
use crate::key::{Key, KeySelector, key_of, stable_hash};
use crate::operator::Collector;
use crate::operators::bounded::ending::Pace;
use crate::state::{KeyTable, TimeDomain};
use crate::window::beyond::{Groups, Scan};
use crate::window::clocks::SavedClocks;
use crate::window::logic::WindowLogic;
use crate::window::marked::{MarkedTable, Victims};
use crate::window::saving::{OfWindow, Outgoing};
use crate::window::trigger::{Trigger, TriggerResult};
use crate::window::{Window, WindowAssigner};

/// Name of the table in snapshots; frozen.
const TABLE: &str = "windows";

type Rows<K, W, S, TS> = Outgoing<OfWindow<W>, K, Entry<S, TS>>;

fn no_slot() -> u32 {
    NO_SLOT
}

/// Windows with their keys. `S` is the logic's state per key and window, `TS` the trigger's.
#[derive_where(Default; W: Ord)]
pub(crate) struct ByWindow<K, W, S, TS> {
    rows: Rows<K, W, S, TS>,
    paging: Paging,
    windows: Vec<Option<WindowTable<K, W, S, TS>>>,
    free: Vec<u32>,
    numbers: BTreeMap<W, u32>,
    /// The window of the last record, which is most likely that of the next one.
    latest: Option<(W, u32)>,
    /// When windows fire (if all their keys fire at once) and when they are dropped.
    due: BTreeSet<(i64, W)>,
    sweep: Option<Sweep>,
    timers: EntryTimers<K, W>,
}

/// A pass over all keys of a window, which may pause: first those in memory, then the backend's, a page at a time.
struct Sweep {
    time_ms: i64,
    number: u32,
    fires: bool,
    drops: bool,
    /// Entries in memory at the start, which stay there: if they were evicted, the scan would find them
    /// again.
    resident: usize,
    /// Entries in memory that have yet to fire.
    page: Range<usize>,
    scan: Scan,
}

struct WindowTable<K, W, S, TS> {
    window: OfWindow<W>,
    keys: MarkedTable<K, Entry<S, TS>>,
    /// Key groups with evicted entries.
    stored: Groups,
    /// Evicted keys with `has_fired` set, which is not in their rows.
    fired: KeyTable<K, ()>,
    /// The clock has passed the end, and the trigger was notified.
    ended: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Entry<S, TS> {
    kept: Kept<S, TS>,
    /// The slot of this entry's timers.
    #[serde(skip, default = "no_slot")]
    slot: u32,
    /// The window has fired for this key but not for others: the entry was restored from a task that was
    /// ahead.
    #[serde(skip)]
    has_fired: bool,
    /// The entry was found too large to evict, and has not fired or been purged since.
    #[serde(skip)]
    is_large: bool,
}

impl<S, TS> Default for Entry<S, TS> {
    fn default() -> Self {
        Entry { kept: Kept::default(), slot: NO_SLOT, has_fired: false, is_large: false }
    }
}

impl<K: Key, W: Window, S: Record, TS: Record + Default> ByWindow<K, W, S, TS> {
    fn table(&mut self, number: u32) -> &mut WindowTable<K, W, S, TS> {
        self.windows[number as usize].as_mut().expect("the number of a window that is open")
    }

    /// Returns a window's number, creating the window if needed.
    #[inline]
    fn number_of<T, A, Tr, L>(&mut self, rules: &Rules<T, A, Tr, L>, window: &W) -> u32
    where
        T: Record,
        A: WindowAssigner<T, Window = W>,
        Tr: Trigger<T, W, State = TS>,
    {
        if let Some((latest, number)) = &self.latest
            && latest == window
        {
            return *number;
        }
        let number = match self.numbers.get(window) {
            Some(number) => *number,
            None => self.add_window(rules, window),
        };
        self.latest = Some((window.clone(), number));
        number
    }

    fn add_window<T, A, Tr, L>(&mut self, rules: &Rules<T, A, Tr, L>, window: &W) -> u32
    where
        T: Record,
        A: WindowAssigner<T, Window = W>,
        Tr: Trigger<T, W, State = TS>,
    {
        let ended = window.max_timestamp() <= rules.clock_ms();
        if rules.shares_end_timer && !ended {
            self.due.insert((window.max_timestamp(), window.clone()));
        }
        if let Some(drop_ms) = rules.drop_ms(window) {
            self.due.insert((drop_ms, window.clone()));
        }
        let table = WindowTable {
            window: OfWindow(window.clone()),
            keys: MarkedTable::default(),
            stored: Groups::default(),
            fired: KeyTable::default(),
            ended,
        };
        let number = self.free.pop().unwrap_or_else(|| {
            self.windows.push(None);
            self.windows.len() as u32 - 1
        });
        self.windows[number as usize] = Some(table);
        self.numbers.insert(window.clone(), number);
        number
    }

    /// Begins to fire or drop the next window that is due.
    fn begin_sweep<T, A, Tr, L>(&mut self, rules: &Rules<T, A, Tr, L>) -> Result<()>
    where
        T: Record,
        A: WindowAssigner<T, Window = W>,
        Tr: Trigger<T, W, State = TS>,
    {
        let Some((time_ms, window)) = self.due.pop_first() else { return Ok(()) };
        let Some(number) = self.numbers.get(&window).copied() else { return Ok(()) };
        let table = self.table(number);
        let fires = rules.shares_end_timer && !table.ended;
        let drops = !fires || rules.drop_ms(&window) == Some(time_ms);
        table.ended |= fires;
        let (page, scan) = (0..table.keys.len(), Scan::of(table.stored.clone(), &table.window)?);
        self.sweep = Some(Sweep {
            time_ms,
            number,
            fires,
            drops,
            resident: if drops { 0 } else { page.end },
            page,
            scan,
        });
        Ok(())
    }

    /// Adds an entry from the restored snapshot.
    fn restore<T, A, Tr, L>(
        &mut self,
        rules: &mut Rules<T, A, Tr, L>,
        saved: &SavedClocks,
        rows: &Rows<K, W, S, TS>,
        (window, key, mut entry): (OfWindow<W>, K, Entry<S, TS>),
    ) where
        T: Record,
        A: WindowAssigner<T, Window = W>,
        Tr: Trigger<T, W, State = TS>,
    {
        let number = self.number_of(rules, &window.0);
        let table = self.windows[number as usize].as_mut().expect("the window was just added");
        let hash = stable_hash(&key);
        let was_at_ms = saved.of_group(rows.group_of(hash).into()).clock_ms;
        entry.has_fired = !table.ended && window.0.max_timestamp() <= was_at_ms;
        entry.slot = self.timers.load(&mut rules.timers, &key, &window.0, &entry.kept.timers);
        table.keys.insert_restored(hash, key, entry, rows);
    }

    /// Drops the entries of a window that are in memory.
    fn drop_entries<T, A, Tr, L>(&mut self, rules: &mut Rules<T, A, Tr, L>, number: u32)
    where
        T: Record,
        A: WindowAssigner<T, Window = W>,
        Tr: Trigger<T, W, State = TS>,
    {
        let Some(table) = &mut self.windows[number as usize] else { return };
        let window = &table.window.0;
        for (_, entry) in table.keys.take_entries(&table.window, &mut self.rows) {
            let Entry { mut kept, slot, .. } = entry;
            rules.ask(window, &mut kept.trigger, |trigger, ctx| trigger.clear(window, ctx));
            // All timers go, whether or not the trigger deletes them.
            rules.requests.clear();
            self.timers.remove(&mut rules.timers, slot, &kept.timers);
        }
    }

    /// Applies the trigger's result to a key whose entry is marked dirty, and removes the key if no state is
    /// left.
    fn settle<T, A, Tr, L>(
        &mut self,
        rules: &mut Rules<T, A, Tr, L>,
        number: u32,
        index: usize,
        result: TriggerResult,
        out: &mut Collector<L::Out>,
    ) -> Result<()>
    where
        T: Record,
        A: WindowAssigner<T, Window = W>,
        Tr: Trigger<T, W, State = TS>,
        L: WindowLogic<K, T, W, State = S>,
    {
        let table = self.windows[number as usize].as_mut().expect("the window of the key is open");
        let (key, entry) = table.keys.unchanged_mut(index);
        let window = &table.window.0;
        for request in rules.requests.drain(..) {
            self.timers.apply(
                &mut rules.timers,
                request,
                (key, window),
                &mut entry.slot,
                &mut entry.kept.timers,
            );
        }
        if result == TriggerResult::Continue {
            return Ok(());
        }
        entry.is_large = false;
        let last = table.ended && rules.is_over(window.max_timestamp());
        rules.settle(result, key, window, &mut entry.kept.contents, last, out)?;
        let bare = entry.kept.contents.is_none() && entry.kept.trigger.is_none();
        // Removing moves another key, which a window in the middle of firing might then miss.
        if bare && entry.kept.timers.is_empty() && self.sweep.is_none() {
            self.timers.remove(&mut rules.timers, entry.slot, &entry.kept.timers);
            let key = key.clone();
            table.keys.remove(stable_hash(&key), &key, &table.window, &mut self.rows);
        }
        Ok(())
    }
}

impl<K, T, A, Tr, L> Holder<K, T, A, Tr, L> for ByWindow<K, A::Window, L::State, Tr::State>
where
    K: Key,
    T: Record,
    A: WindowAssigner<T>,
    Tr: Trigger<T, A::Window>,
    L: WindowLogic<K, T, A::Window>,
{
    fn add<Se: KeySelector<T, Key = K>>(
        &mut self,
        rules: &mut Rules<T, A, Tr, L>,
        adding: Adding<'_, Se, T, A::Window>,
        out: &mut Collector<L::Out>,
    ) -> Result<Option<T>> {
        let Adding { selector, hashes, index, record, timestamp_ms, window } = adding;
        if rules.is_over(window.max_timestamp()) {
            return Ok(Some(record));
        }
        let number = self.number_of(rules, &window);
        let ByWindow { windows, rows, .. } = self;
        let table = windows[number as usize].as_mut().expect("the number of a window that is open");
        let keys = &mut table.keys;
        keys.keys().prefetch_ahead(hashes, index);
        let found = keys.keys().find(hashes[index], selector.key(&record).borrow());
        let entry = found.unwrap_or_else(|| {
            keys.insert_new(hashes[index], key_of(selector, &record), Entry::default(), rows)
        });
        let kept = &mut keys.value_mut(entry, &table.window, rows).kept;
        let result = rules.ask(&window, &mut kept.trigger, |trigger, ctx| {
            trigger.on_element(&record, timestamp_ms, &window, ctx)
        });
        rules.add::<K>(&mut kept.contents, record, timestamp_ms);
        if result != TriggerResult::Continue || !rules.requests.is_empty() {
            self.settle(rules, number, entry, result, out)?;
        }
        Ok(None)
    }

    fn fetches_by_window(&self) -> bool {
        self.paging.is_partial
    }

    fn begin<Se: KeySelector<T, Key = K>>(
        &mut self,
        rules: &mut Rules<T, A, Tr, L>,
        selector: &Se,
        hashes: &[u64],
        records: &[T],
        assigned: &[(usize, A::Window)],
    ) -> Result<()> {
        self.fetch_batch(&mut rules.timers, selector, hashes, records, assigned)
    }

    fn end(&mut self, rules: &mut Rules<T, A, Tr, L>, added: usize) -> Result<()> {
        self.keep_within_budget(&mut rules.timers, added)
    }

    fn bring(&mut self, rules: &mut Rules<T, A, Tr, L>, domain: TimeDomain, until_ms: i64) -> Result<bool> {
        self.timers.bound_buffer()?;
        if !self.paging.is_partial {
            return Ok(false);
        }
        // A window that is due earlier comes first, and may take its timers with it.
        let due_ms = Holder::<K, T, A, Tr, L>::next_due_ms(self).filter(|_| domain == rules.domain);
        self.fetch_due(&mut rules.timers, domain, until_ms.min(due_ms.unwrap_or(i64::MAX)))
    }

    fn next_timer_ms(&self, domain: TimeDomain) -> i64 {
        self.timers.next_evicted_ms(domain).unwrap_or(i64::MAX)
    }

    fn next_due_ms(&self) -> Option<i64> {
        let first = self.due.first().map(|(due_ms, _)| *due_ms);
        self.sweep.as_ref().map(|sweep| sweep.time_ms).or(first)
    }

    fn on_due(
        &mut self,
        rules: &mut Rules<T, A, Tr, L>,
        _due_ms: i64,
        pace: &mut Pace,
        out: &mut Collector<L::Out>,
    ) -> Result<()> {
        if self.sweep.is_none() {
            self.begin_sweep(rules)?;
        }
        while let Some(sweep) = &mut self.sweep {
            let Sweep { number, fires, drops, .. } = *sweep;
            if fires && !sweep.page.is_empty() {
                if pace.must_pause(1, out) {
                    return Ok(());
                }
                let index = sweep.page.start;
                sweep.page.start += 1;
                let table = self.windows[number as usize].as_mut().expect("the window that fires is open");
                let entry = table.keys.value_mut(index, &table.window, &mut self.rows);
                if !std::mem::take(&mut entry.has_fired) {
                    let result = rules.ask_at_end(&table.window.0, &mut entry.kept.trigger);
                    self.settle(rules, number, index, result, out)?;
                }
                continue;
            }
            let Some(mut sweep) = self.sweep.take() else { break };
            if drops {
                self.drop_entries(rules, number);
            } else if !sweep.scan.is_done() {
                self.evict(&mut rules.timers, number, Victims::From(sweep.resident))?;
            }
            if !sweep.scan.is_done() {
                let read = self.load_page(&mut rules.timers, number, &mut sweep.scan)?;
                let page = sweep.resident..self.table(number).keys.len();
                self.sweep = Some(Sweep { page, ..sweep });
                if pace.must_pause(read, out) {
                    return Ok(());
                }
            } else if drops && let Some(table) = self.windows[number as usize].take() {
                self.numbers.remove(&table.window.0);
                self.latest = None;
                self.free.push(number);
            } else {
                self.keep_within_budget(&mut rules.timers, sweep.page.end)?;
            }
        }
        Ok(())
    }

    fn on_timer(
        &mut self,
        rules: &mut Rules<T, A, Tr, L>,
        timer: FiredTimer,
        out: &mut Collector<L::Out>,
    ) -> Result<()> {
        let Some((key, window)) = self.timers.owner(timer.slot).cloned() else { return Ok(()) };
        let Some(number) = self.numbers.get(&window).copied() else { return Ok(()) };
        self.timers.update_index(&key, &window, (timer.domain, timer.time_ms), false);
        let ByWindow { windows, rows, .. } = &mut *self;
        let table = windows[number as usize].as_mut().expect("a window with a number is open");
        let Some(entry) = table.keys.keys().find(stable_hash(&key), &key) else { return Ok(()) };
        let kept = &mut table.keys.value_mut(entry, &table.window, rows).kept;
        kept.timers.remove(timer.domain, timer.time_ms);
        let result = rules.ask_on_timer(&window, &mut kept.trigger, timer);
        self.settle(rules, number, entry, result, out)
    }

    fn open(
        &mut self,
        rules: &mut Rules<T, A, Tr, L>,
        ctx: &OperatorContext,
        saved: &SavedClocks,
    ) -> Result<()> {
        let mut rows = std::mem::take(&mut self.rows);
        let Some(state) = ctx.state.as_ref().filter(|state| state.can_fetch()) else {
            rows.open(ctx, TABLE, |rows, window, key, entry| {
                self.restore(rules, saved, rows, (window, key, entry));
                Ok(())
            })?;
            self.rows = rows;
            self.timers.open(ctx)?;
            return Ok(());
        };
        self.rows.register(ctx, TABLE)?;
        let is_index_complete = self.timers.open(ctx)?;
        // Every row is read, for its window and its timers.
        let mut scan = Scan::of_all(ctx.task.key_groups());
        while state.is_restored() && !scan.is_done() {
            let (mut rows, mut count) = (std::mem::take(&mut self.rows), 0);
            rows.page(&mut scan, |rows, window, key, entry| {
                if !is_index_complete {
                    self.timers.add_to_index(&key, &window.0, &entry.kept.timers);
                }
                self.restore(rules, saved, rows, (window, key, entry));
                count += 1;
                true
            })?;
            self.rows = rows;
            self.keep_within_budget(&mut rules.timers, count)?;
        }
        Ok(())
    }

    fn freeze(&mut self) -> Result<()> {
        self.rows.freeze();
        self.windows.iter_mut().flatten().for_each(|table| table.keys.begin_drain());
        self.timers.freeze()
    }

    fn is_draining(&self) -> bool {
        self.rows.is_draining()
    }

    fn drain(&mut self, mut budget: usize) {
        let ByWindow { windows, rows, .. } = self;
        if rows.is_draining()
            && windows.iter_mut().flatten().all(|table| table.keys.drain(&table.window, rows, &mut budget))
        {
            rows.finish();
        }
    }
}
