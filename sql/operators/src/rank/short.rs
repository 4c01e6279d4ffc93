//! Deduplication and short tops of inserts. A key's value is its top rows as (order, row) pairs.

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::{Orders, Rank};
use crate::row::short::same;
use crate::row::token::{pairs, put_bytes, put_int};
use crate::row::{Encoder, Output};
use crate::state::sorted::FormerBags;
use crate::state::{Budget, Clock, Deadlines, Emit, Keys, RecordTable, RowsByKey, pieces};
use crate::stateful::Stateful;

pub struct ShortTops {
    ctx: OperatorContext,
    spec: Rank,
    tops: RecordTable,
    /// Empty, but part of all snapshots.
    former_bags: FormerBags,
    /// Whether a winner is emitted even if it equals the row before. That renews the state that it has downstream.
    repeats: bool,
    answers_in_turn: bool,
    deadlines: Deadlines,
    clock: Clock,
    output: Output,
    number: Vec<u8>,
}

impl ShortTops {
    pub fn open(ctx: &OperatorContext, spec: &Rank, ttl_ms: Option<i64>) -> Result<Self> {
        Ok(ShortTops {
            ctx: ctx.clone(),
            spec: spec.clone(),
            tops: RecordTable::open(ctx, "tops", &Budget::default().expiring(ttl_ms))?,
            former_bags: FormerBags::open(ctx, "rows")?,
            repeats: ttl_ms.is_some() && spec.limit == 1,
            answers_in_turn: false,
            deadlines: Deadlines::of_results(ctx, "tops", spec.emit)?,
            clock: Clock::open(ctx)?,
            output: Output::new(&spec.output),
            number: Vec::new(),
        })
    }

    /// Selects the rows of a batch that may enter a key's top, best first.
    fn candidates(&self, top: &[u8], rows: &[u32], orders: &Orders, best: &mut Vec<u32>) {
        let Rank { limit, later_wins, .. } = self.spec;
        let worst = pairs(top).nth(limit.saturating_sub(1));
        best.clear();
        best.extend(
            rows.iter().filter(|row| worst.is_none_or(|(worst, _)| self.spec.beats(orders.of(**row), worst))),
        );
        let rank = |row: &u32| (orders.of(*row), if later_wins { !*row } else { *row });
        if best.len() > limit {
            best.select_nth_unstable_by_key(limit.saturating_sub(1), rank);
            best.truncate(limit);
        }
        best.sort_unstable_by_key(rank);
    }

    /// Emits the difference between the stored top of a key and a new one.
    fn emit(&mut self, slot: u32, new: &[u8], with_before: bool, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let (_, key, old) = self.tops.get(slot);
        let (mut olds, mut news) = (pairs(old), pairs(new));
        let (mut next_old, mut next_new) = (olds.next(), news.next());
        let by_position = self.spec.with_number || self.spec.limit == 1;
        for number in 1.. {
            let (old, new) = match (next_old, next_new) {
                (None, None) => break,
                (Some(one), Some(other))
                    if !(by_position || same(one.0, other.0) && same(one.1, other.1)) =>
                {
                    if one < other {
                        (next_old, None)
                    } else {
                        (None, next_new)
                    }
                }
                both => both,
            };
            next_old = if old.is_some() { olds.next() } else { next_old };
            next_new = if new.is_some() { news.next() } else { next_new };
            self.number.clear();
            if self.spec.with_number {
                put_int(number, &mut self.number);
            }
            let (ends, old, new) = ([key, &self.number], old.map(|old| old.1), new.map(|new| new.1));
            match new {
                Some(new) if old.is_some_and(|old| same(old, new)) => {
                    if self.repeats {
                        self.output.repeat(ends, new, with_before, out)?
                    }
                }
                _ => self.output.change(ends, old, new, with_before, out)?,
            }
        }
        Ok(())
    }

    /// Top-1 without stored rows: winners pass through as columns.
    fn pass_winners(
        &mut self,
        batch: &ChangeBatch,
        (rows, slots): (&RowsByKey, &[u32]),
        orders: &Orders,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<()> {
        let (mut best, mut winners, mut kinds, mut top) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for (slot, rows) in rows.turns(slots) {
            self.candidates(self.tops.get(slot).2, rows, orders, &mut best);
            let Some(winner) = best.pop() else { continue };
            kinds.push(if self.tops.get(slot).2.is_empty() { RowKind::Insert } else { RowKind::UpdateAfter });
            winners.push(winner);
            top.clear();
            [orders.of(winner), &[]].into_iter().for_each(|part| put_bytes(part, &mut top));
            self.tops.set(slot, &top);
        }
        let mut columns = batch.take(winners)?.columns()[..self.spec.width].to_vec();
        if self.spec.with_number {
            columns.push(std::sync::Arc::new(arrow_array::Int64Array::from_value(1, kinds.len())));
        }
        out.push(ChangeBatch::new(kinds.len(), columns)?.with_kinds(Output::kinds_of(&kinds))?)
    }

    fn take(&mut self, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let (batch, deadlines) = self.spec.emit.admit(batch, self.spec.keys, &self.clock)?;
        let slots = Keys::routed(&batch, (self.spec.keys, self.spec.emit.routing()), &self.ctx)?
            .slots(&mut self.tops)?;
        self.tops.fetch()?;
        self.deadlines.set_for_new(&self.tops, &slots, deadlines.as_deref())?;
        let rows = match self.answers_in_turn {
            true => RowsByKey::one_by_one(slots.len()),
            false => RowsByKey::new(&slots, self.tops.slots().len()),
        };
        let orders = Orders::new(&batch, &self.spec.order);
        if !self.spec.stores_rows() {
            return self.pass_winners(&batch, (&rows, &slots), &orders, out);
        }
        let encoder = Encoder::of_values(&batch.columns()[self.spec.keys..self.spec.width]);
        let (mut best, mut new, mut buffer) = (Vec::new(), Vec::new(), Vec::new());
        for (slot, rows) in rows.turns(&slots) {
            let old = self.tops.get(slot).2;
            new.clear();
            let mut keep = |order: &[u8], row: &[u8]| {
                [order, row].into_iter().for_each(|part| put_bytes(part, &mut new))
            };
            if self.spec.sorts_when_due() {
                rows.iter().for_each(|row| keep(orders.of(*row), encoder.row(*row as usize, &mut buffer)));
                self.tops.value_mut(slot).append(&mut new);
                continue;
            } else {
                self.candidates(old, rows, &orders, &mut best);
                if best.is_empty() {
                    continue;
                }
                best.iter().for_each(|row| encoder.prefetch(*row));
                let (mut old, mut best) = (pairs(old).peekable(), best.iter().copied().peekable());
                for _ in 0..self.spec.limit {
                    match best
                        .next_if(|row| old.peek().is_none_or(|old| self.spec.beats(orders.of(*row), old.0)))
                    {
                        Some(row) => keep(orders.of(row), encoder.row(row as usize, &mut buffer)),
                        None if let Some((order, row)) = old.next() => keep(order, row),
                        None => break,
                    }
                }
            }
            if let Emit::Changes { with_before } = self.spec.emit {
                self.emit(slot, &new, with_before, out)?;
            }
            self.tops.set(slot, &new);
        }
        Ok(())
    }
}

impl Stateful for ShortTops {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        pieces(batch, self.spec.keys, &self.tops).into_iter().try_for_each(|piece| self.take(piece, out))?;
        self.output.flush(out)
    }

    fn answer_in_turn(&mut self) -> bool {
        self.answers_in_turn = true;
        true
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if !self.deadlines.load_due(&mut self.tops, watermark)? {
            self.clock.advance(watermark);
            return self.output.flush(out).map(|()| false);
        }
        for slot in self.tops.slots() {
            let mut top = std::mem::take(self.tops.value_mut(slot));
            if self.spec.sorts_when_due() {
                let all = std::mem::take(&mut top);
                let mut rows: Vec<_> = pairs(&all).collect();
                if self.spec.later_wins {
                    rows.reverse();
                }
                rows.sort_by_key(|(order, _)| *order);
                rows.into_iter()
                    .take(self.spec.limit)
                    .flat_map(<[_; 2]>::from)
                    .for_each(|part| put_bytes(part, &mut top));
            }
            self.emit(slot, &top, false, out)?;
        }
        Ok(true)
    }

    fn freeze(&mut self) -> Result<()> {
        self.former_bags.freeze();
        self.tops.freeze()?;
        self.deadlines.freeze()?;
        self.clock.freeze()
    }
}
