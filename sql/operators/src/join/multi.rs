//! The inner join of several insert-only inputs on one key. It stores each input once, and no intermediate result.

use std::ops::Range;

use arrow_array::Array;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_schema::{Error, Result};
use flott_types::Type;
use serde::{Deserialize, Serialize};

use super::pairs::part_rows;
use super::partners::Partners;
use super::side::{Found, Layout, Place, Side};
use crate::row::{BATCH_ROWS, Encoder};
use crate::state::{Budget, Keys, RowsByKey, Ttl};
use crate::stateful::{Spec, Stateful};

/// Emits the columns of all inputs. A key with a NULL matches nothing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MultiJoin {
    pub keys: usize,
    pub types: Vec<Vec<Type>>,
}

struct Input {
    rows: Side,
    partners: Partners,
    part_rows: usize,
}

struct MultiJoining {
    ctx: OperatorContext,
    keys: usize,
    inputs: Vec<Input>,
    /// Rows that are not yet probed, with their input.
    waiting: Option<(usize, ChangeBatch)>,
    products: Products,
    hot: Vec<HotKey>,
}

/// A key of a batch that has pages in another input. Each combination of their chunks is a product.
struct HotKey {
    key: Vec<u8>,
    own: usize,
    rows: ChangeBatch,
    found: Vec<Found>,
    /// For each input, where its chunk starts; `None` for its first one.
    chunks: Vec<Option<Place>>,
}

/// For each matched key, the product of one range of rows per input.
#[derive(Default)]
struct Products {
    factors: Vec<ChangeBatch>,
    /// By key, then by input; none is empty. Emitted from the end.
    ranges: Vec<Range<u32>>,
    /// The next combination, as an offset into each range of the last key.
    offsets: Vec<u32>,
}

impl Products {
    fn emit(&mut self, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let mut picks: Vec<Vec<u32>> = self.factors.iter().map(|_| Vec::with_capacity(BATCH_ROWS)).collect();
        while picks[0].len() < BATCH_ROWS && !self.ranges.is_empty() {
            let (first, mut carries) = (self.ranges.len() - picks.len(), true);
            for ((range, offset), picks) in self.ranges[first..].iter().zip(&mut self.offsets).zip(&mut picks)
            {
                picks.push(range.start + *offset);
                *offset += u32::from(carries);
                carries = range.start + *offset == range.end;
                if carries {
                    *offset = 0;
                }
            }
            if carries {
                self.ranges.truncate(first);
            }
        }
        let (rows, mut columns) = (picks[0].len(), Vec::new());
        for (factor, picks) in self.factors.iter().zip(picks) {
            columns.extend_from_slice(factor.take(picks)?.columns());
        }
        out.push(ChangeBatch::new(rows, columns)?)
    }
}

impl Spec for MultiJoin {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        let budget = Budget::default();
        let input = |(at, types): (usize, &Vec<Type>)| {
            let rows = Side::open(ctx, &format!("input-{at}"), &budget, ttl.of(at), Layout::Log)?;
            Ok(Input { rows, partners: Partners::new(types, false, false), part_rows: 64 })
        };
        let inputs = self.types.iter().enumerate().map(input).collect::<Result<_>>()?;
        Ok(Box::new(MultiJoining {
            ctx: ctx.clone(),
            keys: self.keys,
            inputs,
            waiting: None,
            products: Products::default(),
            hot: Vec::new(),
        }))
    }
}

impl MultiJoining {
    fn store(&mut self, own: usize, batch: &ChangeBatch) -> Result<RowsByKey> {
        let side = &mut self.inputs[own].rows;
        let slots = side.touch(&Keys::of(batch, self.keys, &self.ctx)?)?;
        let rows = RowsByKey::new(&slots, side.keys().slots().len());
        side.append_all(&rows, &Encoder::of_values(&batch.columns()[self.keys..]), |_| true)?;
        Ok(rows)
    }

    /// The slots of the batch's keys that all inputs have, and for each the rows of every input.
    fn probe(&mut self, own: usize) -> Result<(Vec<u32>, Vec<Found>)> {
        let (count, mut slots) = (self.inputs.len(), Vec::from_iter(self.inputs[own].rows.keys().slots()));
        let mut all = vec![Found::default(); count * slots.len()];
        for at in 0..count {
            let Ok([input, other]) = self.inputs.get_disjoint_mut([own, at]) else { continue };
            let (found, mut kept) = (other.rows.find(input.rows.keys(), &slots)?, 0);
            for (key, found) in found.into_iter().enumerate().filter(|(_, found)| !found.is_empty()) {
                all[key * count + at] = found;
                all.copy_within(key * count..(key + 1) * count, kept * count);
                slots[kept] = slots[key];
                kept += 1;
            }
            slots.truncate(kept);
        }
        Ok((slots, all))
    }

    fn products(&mut self, own: usize, rows: ChangeBatch, ranges: Vec<Range<u32>>) -> Result<Products> {
        let factor = |Input { partners, .. }: &mut Input| {
            ChangeBatch::new(partners.rows() as usize, partners.finish()?.columns)
        };
        let mut factors: Vec<ChangeBatch> = self.inputs.iter_mut().map(factor).collect::<Result<_>>()?;
        factors[own] = rows;
        Ok(Products { offsets: vec![0; factors.len()], factors, ranges })
    }

    fn join(&mut self, own: usize, batch: &ChangeBatch) -> Result<Products> {
        let (rows, count) = (self.store(own, batch)?, self.inputs.len());
        let ((slots, found), mut ranges, mut own_rows) = (self.probe(own)?, Vec::new(), Vec::new());
        let mut key = Vec::new();
        for (slot, found) in slots.into_iter().zip(found.chunks(count)) {
            self.inputs[own].rows.keys().get(slot).1.clone_into(&mut key);
            if found.iter().any(|found| found.pages.is_some()) {
                let (key, rows) = (key.clone(), batch.take(rows.of(slot).to_vec())?);
                self.hot.push(HotKey { key, own, rows, found: found.to_vec(), chunks: vec![None; count] });
                continue;
            }
            for (at, Input { rows: side, partners, .. }) in self.inputs.iter_mut().enumerate() {
                if at == own {
                    let start = own_rows.len() as u32;
                    own_rows.extend_from_slice(rows.of(slot));
                    ranges.push(start..own_rows.len() as u32);
                    continue;
                }
                let (start, mut places) = (partners.rows(), found[at].at_hand.into_iter().flatten());
                places.try_for_each(|place| partners.add(side, &key, place).map(drop))?;
                ranges.push(start..partners.rows());
            }
        }
        let bytes = self.inputs.iter().map(|input| input.partners.bytes).sum();
        self.inputs[own].part_rows =
            part_rows(batch.len(), self.inputs[own].rows.keys().slots().len(), bytes);
        self.products(own, batch.take(own_rows)?, ranges)
    }

    /// The product of a hot key's next combination of chunks.
    fn join_hot(&mut self, mut hot: HotKey) -> Result<Products> {
        let (mut ranges, mut carries) = (Vec::new(), true);
        for ((input, found), chunk) in self.inputs.iter_mut().zip(&hot.found).zip(&mut hot.chunks) {
            let Input { rows, partners, .. } = input;
            for place in found.at_hand.into_iter().flatten().filter(|_| chunk.is_none()) {
                partners.add(rows, &hot.key, place)?;
            }
            let next =
                chunk.or(found.pages).map_or(Ok(None), |place| partners.fill(rows, &hot.key, place))?;
            if carries {
                (*chunk, carries) = (next, next.is_none());
            }
            ranges.push(0..partners.rows());
        }
        ranges[hot.own] = 0..hot.rows.len() as u32;
        // Pages may expire while the output waits.
        if ranges.iter().any(Range::is_empty) {
            ranges.clear();
        }
        let products = self.products(hot.own, hot.rows.clone(), ranges);
        self.hot.extend((!carries).then_some(hot));
        products
    }

    fn has_work(&self) -> bool {
        self.waiting.is_some() || !self.products.ranges.is_empty() || !self.hot.is_empty()
    }
}

impl Stateful for MultiJoining {
    fn process(&mut self, input: usize, mut batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        for key in 0..self.keys {
            if let Some(nulls) = batch.columns()[key].logical_nulls().filter(|nulls| nulls.null_count() > 0) {
                batch = batch.take(nulls.valid_indices().map(|row| row as u32).collect())?;
            }
        }
        self.waiting = (!batch.is_empty()).then_some((input, batch));
        self.resume(out).map(drop)
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if self.products.ranges.is_empty()
            && let Some(hot) = self.hot.pop()
        {
            self.products = self.join_hot(hot)?;
        } else if let Some((input, batch)) = self.waiting.take_if(|_| self.products.ranges.is_empty()) {
            let rows = batch.len().min(self.inputs[input].part_rows);
            self.waiting = (rows < batch.len()).then(|| (input, batch.slice(rows, batch.len() - rows)));
            self.products = self.join(input, &batch.slice(0, rows))?;
        }
        if !self.products.ranges.is_empty() {
            self.products.emit(out)?;
        }
        Ok(self.has_work())
    }

    fn next_deadline_ms(&self) -> i64 {
        if self.has_work() { i64::MIN } else { i64::MAX }
    }

    fn fire(&mut self, _watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        self.resume(out)
    }

    fn freeze(&mut self) -> Result<()> {
        if self.has_work() {
            return Err(Error::internal("a barrier overtook a batch that is being joined"));
        }
        self.inputs.iter_mut().try_for_each(|input| input.rows.freeze())
    }
}
