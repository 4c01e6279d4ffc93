//! Top-N over retractions, or with a long top. Each key's rows are a sorted bag, which reports how its top changes.
//!
//! An item is the order, for inserts the number of their arrival, the row, and the row's length.

use std::ops::Range;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::changelog::Changelog;
use super::{Orders, Rank};
use crate::row::token::{pairs, put_int};
use crate::row::{BATCH_ROWS, Encoder, is_added};
use crate::state::sorted::{FormerBags, SortedBags, Top, sort};
use crate::state::{Budget, Clock, Deadlines, Emit, KeyList, Keys, Maxima, RecordTable, RowsByKey};
use crate::stateful::Stateful;

/// A step ends with the key at which so many items have moved.
const STEP_ITEMS: usize = if cfg!(test) { 16 } else { 4 * BATCH_ROWS };

pub struct LongTops {
    ctx: OperatorContext,
    spec: Rank,
    bags: SortedBags,
    /// The tops as earlier releases stored them. Without retractions each is converted when its key is next used.
    former_tops: RecordTable,
    former_bags: FormerBags,
    arrived: [i64; 1],
    saved: Maxima,
    deadlines: Deadlines,
    clock: Clock,
    changelog: Changelog,
    items: Items,
    /// The slots of the batch that are left, last first, with their items.
    waiting: Vec<(u32, Range<usize>)>,
}

#[derive(Default)]
struct Items {
    bytes: Vec<u8>,
    /// With the change of each one's count.
    all: Vec<(Range<usize>, i64)>,
}

impl Items {
    #[inline]
    fn push(&mut self, order: &[u8], arrival: Option<i64>, count: i64, put_row: impl FnOnce(&mut Vec<u8>)) {
        let start = self.bytes.len();
        put_item(order, arrival, put_row, &mut self.bytes);
        self.all.push((start..self.bytes.len(), count));
    }
}

#[inline]
fn put_item(order: &[u8], arrival: Option<i64>, put_row: impl FnOnce(&mut Vec<u8>), to: &mut Vec<u8>) {
    to.extend_from_slice(order);
    arrival.into_iter().for_each(|arrival| put_int(arrival, to));
    let start = to.len();
    put_row(to);
    let len = to.len() - start;
    if len >= u8::MAX.into() {
        to.extend_from_slice(&(len as u32).to_le_bytes());
    }
    to.push(len.min(u8::MAX.into()) as u8);
}

pub(super) fn row_of(item: &[u8]) -> &[u8] {
    let (rest, len) = match item {
        [rest @ .., a, b, c, d, u8::MAX] => (rest, u32::from_le_bytes([*a, *b, *c, *d]) as usize),
        [rest @ .., len] => (rest, usize::from(*len)),
        [] => (item, 0),
    };
    &rest[rest.len() - len..]
}

impl LongTops {
    pub fn open(ctx: &OperatorContext, spec: &Rank, ttl_ms: Option<i64>) -> Result<Self> {
        let (budget, mut arrived) = (Budget::default(), [0]);
        let changelog = Changelog::new(spec);
        let is_numbered = changelog.is_by_position() && matches!(spec.emit, Emit::Changes { .. });
        let top = Top { limit: spec.limit, is_numbered, keeps_rest: spec.retracts };
        let mut tops = LongTops {
            ctx: ctx.clone(),
            spec: spec.clone(),
            bags: SortedBags::open(ctx, "rows", top, &budget, ttl_ms)?,
            former_tops: RecordTable::open(ctx, "tops", &budget.expiring(ttl_ms))?,
            former_bags: FormerBags::open(ctx, "rows")?,
            saved: Maxima::open(ctx, "rows.arrived".into(), &mut arrived)?,
            arrived,
            deadlines: Deadlines::of_results(ctx, "tops", spec.emit)?,
            clock: Clock::open(ctx)?,
            changelog,
            items: Items::default(),
            waiting: Vec::new(),
        };
        let item =
            |order: &[u8], row: &[u8], to: &mut Vec<u8>| put_item(order, None, |to| to.extend(row), to);
        while tops.former_bags.convert(&spec.output[..spec.keys], &mut tops.bags, item)? {
            tops.take_former_tops(|_| true)?;
        }
        Ok(tops)
    }

    /// Removes the former tops of the current keys whose root is wanted, and returns them by slot.
    fn take_former_tops(&mut self, is_wanted: impl Fn(&[u8]) -> bool) -> Result<Vec<(u32, Vec<u8>)>> {
        let (roots, tops) = (self.bags.roots(), &mut self.former_tops);
        tops.begin()?;
        let probe = |slot| {
            let (group, key, root) = roots.get(slot);
            Some((slot, is_wanted(root).then(|| tops.probe(group, key))??))
        };
        let mut slots: Vec<(u32, u32)> = roots.slots().filter_map(probe).collect();
        tops.fetch()?;
        slots.retain(|(_, former)| !tops.get(*former).2.is_empty());
        Ok(slots.into_iter().map(|(slot, former)| (slot, std::mem::take(tops.value_mut(former)))).collect())
    }

    /// The number that orders the next of equal rows.
    fn next_arrival(&mut self) -> i64 {
        self.arrived[0] += 1;
        if self.spec.later_wins { !self.arrived[0] } else { self.arrived[0] }
    }

    fn load(&mut self, keys: &KeyList) -> Result<Vec<u32>> {
        let slots = self.bags.load(keys)?;
        if self.spec.retracts || !self.ctx.state.as_ref().is_some_and(|state| state.is_restored()) {
            return Ok(slots);
        }
        for (slot, top) in self.take_former_tops(<[u8]>::is_empty)? {
            let (mut rows, mut items) = (Vec::from_iter(pairs(&top)), Items::default());
            if self.spec.later_wins {
                rows.reverse();
            }
            for (order, row) in rows {
                items.push(order, Some(self.next_arrival()), 1, |to| to.extend(row));
            }
            let change = |(item, _): &(Range<usize>, i64)| self.bags.change(&items.bytes[item.clone()], 1);
            let mut changes: Vec<_> = items.all.iter().map(change).collect();
            sort(&mut changes);
            self.bags.apply(slot, &changes, &mut |_, _, _| Ok(()))?;
        }
        Ok(slots)
    }
}

impl Stateful for LongTops {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let (batch, deadlines) = self.spec.emit.admit(batch, self.spec.keys, &self.clock)?;
        let keys = Keys::routed(&batch, (self.spec.keys, self.spec.emit.routing()), &self.ctx)?;
        let slots = keys.for_rows(&self.load(&keys.list())?);
        self.deadlines.set_for_new(self.bags.roots(), &slots, deadlines.as_deref())?;
        let (rows, orders) =
            (RowsByKey::new(&slots, self.bags.roots().slots().len()), Orders::new(&batch, &self.spec.order));
        let encoder = Encoder::of_values(&batch.columns()[self.spec.keys..self.spec.width]);
        let mut last = Vec::new();
        self.items.bytes.clear();
        self.items.all.clear();
        for slot in self.bags.roots().slots() {
            let is_full = !self.spec.retracts && self.bags.last_if_full(slot, &mut last)?;
            let start = self.items.all.len();
            for row in rows.of(slot) {
                let order = orders.of(*row);
                // No order is the start of another.
                if is_full && !self.spec.beats(order, &last[..order.len().min(last.len())]) {
                    continue;
                }
                let arrival = (!self.spec.retracts).then(|| self.next_arrival());
                let count = if is_added(batch.kinds().get(*row as usize)) { 1 } else { -1 };
                self.items.push(order, arrival, count, |to| encoder.put(*row as usize, to));
            }
            if start < self.items.all.len() {
                self.waiting.push((slot, start..self.items.all.len()));
            }
        }
        self.waiting.reverse();
        self.resume(out).map(drop)
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let (mut changes, mut moved) = (Vec::new(), 0);
        let emits = matches!(self.spec.emit, Emit::Changes { .. });
        while moved < STEP_ITEMS
            && let Some((slot, items)) = self.waiting.pop()
        {
            let items = self.items.all[items].iter();
            changes.clear();
            changes
                .extend(items.map(|(item, count)| self.bags.change(&self.items.bytes[item.clone()], *count)));
            sort(&mut changes);
            self.changelog.begin(self.bags.roots().get(slot).1);
            self.bags.apply(slot, &changes, &mut |item, was, is| {
                moved += 1;
                if emits { self.changelog.moved(row_of(item), was, is, out) } else { Ok(()) }
            })?;
            self.changelog.end(out)?;
        }
        self.changelog.flush(out).map(|()| !self.waiting.is_empty())
    }

    fn next_deadline_ms(&self) -> i64 {
        if self.waiting.is_empty() { i64::MAX } else { i64::MIN }
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let Some(keys) = self.deadlines.take_due(watermark)? else {
            self.clock.advance(watermark);
            return self.changelog.flush(out).map(|()| false);
        };
        self.load(&keys)?;
        for slot in self.bags.roots().slots() {
            self.changelog.begin(self.bags.roots().get(slot).1);
            self.bags.drain(slot, &mut |item, _, places| self.changelog.added(row_of(item), places, out))?;
        }
        Ok(true)
    }

    fn freeze(&mut self) -> Result<()> {
        self.former_bags.freeze();
        self.former_tops.freeze()?;
        self.bags.freeze()?;
        self.saved.save(&self.arrived)?;
        self.deadlines.freeze()?;
        self.clock.freeze()
    }
}
