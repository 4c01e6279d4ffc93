//! Aligned windows, built from slices.
//!
//! A record is added to the table of one slice, however many windows share it. When a window fires, its last
//! slices move into `live`, which holds each key's slices of the window; a key's result then takes amortised
//! constant time (see `panes`). Non-overlapping windows fire straight from the table of their only slice. A
//! record within the allowed lateness updates slices already moved, and refires the affected windows.
//!
//! If the backend can fetch rows, the tables and `live` are caches: over budget they evict rows (`room`), a
//! run of records fetches its misses together, and a firing reads evicted rows a page at a time.

mod adding;
mod drop;
mod fire;
mod late;
mod places;
mod room;
mod saved;
mod tables;

use std::collections::BTreeMap;
use std::task::Context;

use flott_schema::Result;

use self::adding::Pile;
use self::fire::Emission;
use self::places::{Places, SliceTarget};
use self::room::Room;
use self::saved::Ahead;
use self::tables::{SliceRows, Tables};
use super::assigner::Slices;
use super::beyond::{Groups, Scan};
use super::final_watermark::FinalWatermark;
use super::logic::SlicedLogic;
use super::marked::MarkedTable;
use super::pause::Pause;
use super::saving::Outgoing;
use super::slices::{SliceLayout, check_timestamp};
use super::trigger::Clocks;
use super::{LateRule, Window};
use crate::batch::{Batch, Record, Timestamps};
use crate::context::OperatorContext;
use crate::element::{Barrier, MAX_WATERMARK, Signal};
use crate::key::{KeySelector, hash_keys};
use crate::operator::{Collector, Operator};
use crate::stage::Flow;
use crate::state::TimeDomain;

/// The operator. `clock_ms` below is the watermark, or in processing time the last fully elapsed millisecond.
pub(crate) struct SlicingWindows<S: KeySelector<T>, T, W, L: SlicedLogic<S::Key, T, W>> {
    selector: S,
    logic: L,
    layout: SliceLayout,
    window: fn(i64, i64) -> W,
    domain: TimeDomain,
    late: LateRule<T>,
    ctx: OperatorContext,
    hashes: Vec<u64>,
    /// Scratch: entries of a chunk of a batch, or of a slice.
    found: Vec<u32>,
    tables: Tables<S::Key, L::State>,
    /// The rows of the tables in snapshots.
    rows: SliceRows<S::Key, L::State>,
    /// Slices that no window has fired with, by end.
    open: BTreeMap<i64, u32>,
    /// Slices that windows have fired with, kept for late records, by end.
    past: BTreeMap<i64, u32>,
    /// The slices of the next window to fire that are no longer open; unused if windows do not overlap.
    live: MarkedTable<S::Key, L::Panes>,
    live_rows: Outgoing<(), S::Key, L::Panes>,
    /// Key groups with evicted `live` rows.
    live_stored: Groups,
    room: Room,
    /// An expired slice whose rows are being deleted from the backend.
    dropping: Option<Scan>,
    ahead: Ahead<S::Key>,
    /// Whether the function's states have yet to be copied out for a snapshot.
    function_drains: bool,
    places: Places,
    clock_ms: i64,
    watermark_ms: i64,
    /// End of the last window that has fired, or would have if it held anything.
    fired_end: i64,
    emission: Option<Emission<S::Key, L::State, L::Panes>>,
    pause: Pause,
    final_watermark: FinalWatermark,
    /// Whether the last batch was out of order.
    scattered: bool,
    piles: Vec<Pile<T>>,
}

impl<S, T, W, L> SlicingWindows<S, T, W, L>
where
    S: KeySelector<T>,
    T: Record,
    W: Window,
    L: SlicedLogic<S::Key, T, W>,
{
    pub(crate) fn new(
        selector: S,
        logic: L,
        slices: Slices<W>,
        domain: TimeDomain,
        late: LateRule<T>,
        ctx: &OperatorContext,
    ) -> Self {
        // Nothing is late in processing time.
        let lateness_ms = if domain == TimeDomain::Event { late.lateness_ms } else { 0 };
        SlicingWindows {
            selector,
            logic,
            layout: slices.layout,
            window: slices.window,
            domain,
            late: LateRule { lateness_ms, ..late },
            ctx: ctx.clone(),
            hashes: Vec::new(),
            found: Vec::new(),
            tables: Tables::default(),
            rows: SliceRows::default(),
            open: BTreeMap::new(),
            past: BTreeMap::new(),
            live: MarkedTable::default(),
            live_rows: Outgoing::default(),
            live_stored: Groups::default(),
            room: Room::default(),
            dropping: None,
            ahead: Ahead::default(),
            function_drains: false,
            places: Places::default(),
            clock_ms: i64::MIN,
            watermark_ms: i64::MIN,
            fired_end: i64::MIN,
            emission: None,
            pause: Pause::default(),
            final_watermark: FinalWatermark::default(),
            scattered: false,
            piles: Vec::new(),
        }
    }

    fn clocks(&self) -> Clocks {
        Clocks { watermark_ms: self.watermark_ms, now_ms: self.ctx.task.now_ms() }
    }

    /// When `poll` next has something to do.
    fn due_ms(&self) -> i64 {
        match self.domain {
            TimeDomain::Event => i64::MAX,
            TimeDomain::Processing if self.dropping.is_some() => i64::MIN,
            TimeDomain::Processing => self.next_window_end().unwrap_or(i64::MAX),
        }
    }

    /// Finds where records with this timestamp go.
    #[inline]
    fn find_place(&mut self, time_ms: i64) -> Result<SliceTarget> {
        check_timestamp(time_ms)?;
        let slice = self.layout.slice_of(time_ms);
        if let Some(place) = self.places.get(&slice) {
            return Ok(place);
        }
        let place = match slice.last_window_end {
            None => SliceTarget::gap(&slice),
            Some(last) if self.late.is_over(last - 1, self.clock_ms) => SliceTarget::too_late(&slice),
            Some(last) if slice.end <= self.fired_end => SliceTarget::behind(&slice, last),
            Some(_) => {
                let tables = &mut self.tables;
                let table = *self.open.entry(slice.end).or_insert_with(|| tables.add(slice.end));
                SliceTarget::open(&slice, table)
            }
        };
        self.places.put(&slice, place);
        Ok(place)
    }
}

impl<S, T, W, L> Operator for SlicingWindows<S, T, W, L>
where
    S: KeySelector<T>,
    T: Record,
    W: Window,
    L: SlicedLogic<S::Key, T, W>,
{
    type In = T;
    type Out = L::Out;

    fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        self.logic.open(ctx, false)?;
        self.open_state(ctx)
    }

    fn snapshot(&mut self, _barrier: &Barrier) -> Result<()> {
        self.freeze()
    }

    fn process(&mut self, batch: Batch<T>, out: &mut Collector<L::Out>) -> Result<()> {
        self.final_watermark.stop_holding();
        hash_keys(&self.selector, &batch.records, &mut self.hashes);
        let Batch { records, timestamps } = batch;
        let count = records.len();
        match self.domain {
            TimeDomain::Event => self.add_batch(records, &timestamps, out)?,
            TimeDomain::Processing => {
                // Setting the clock back must not reopen windows.
                let now_ms = self.ctx.task.now_ms().max(self.clock_ms.saturating_add(1));
                self.add_batch(records, &Timestamps::Same(now_ms), out)?;
            }
        }
        self.keep_within_budget(count)
    }

    fn signal(&mut self, signal: Signal, out: &mut Collector<L::Out>) -> Result<Flow> {
        if signal == Signal::EndOfInput {
            self.drain(usize::MAX);
        }
        let clock_ms = match (signal, self.domain) {
            (Signal::Watermark(watermark_ms), domain) => {
                self.watermark_ms = self.watermark_ms.max(watermark_ms);
                (domain == TimeDomain::Event).then_some(watermark_ms)
            }
            // Fire the last windows, although they have not ended.
            (Signal::EndOfInput, TimeDomain::Processing) => Some(MAX_WATERMARK),
            _ => None,
        };
        if let Some(clock_ms) = clock_ms
            && self.advance(clock_ms, out)? == Flow::Again
        {
            return Ok(Flow::Again);
        }
        self.final_watermark.forward(signal, self.due_ms() < i64::MAX, out)
    }

    fn poll(&mut self, now_ms: i64, _cx: &mut Context<'_>, out: &mut Collector<L::Out>) -> Result<Flow> {
        self.drain_some();
        if self.final_watermark.release(out)? == Flow::Again {
            return Ok(Flow::Again);
        } else if now_ms < self.due_ms() {
            return Ok(Flow::Done);
        }
        let flow = self.advance(now_ms.saturating_sub(1), out)?;
        if flow == Flow::Done && self.due_ms() == i64::MAX {
            self.final_watermark.stop_holding();
        }
        Ok(flow)
    }

    fn next_deadline_ms(&self) -> i64 {
        match self.is_draining() {
            true => i64::MIN,
            false => self.final_watermark.deadline_ms(self.pause.deadline_ms(self.due_ms())),
        }
    }

    fn close(&mut self) -> Result<()> {
        self.logic.close()
    }
}
