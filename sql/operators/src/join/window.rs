//! Joins the rows of a window when it closes: a hash join, built on the smaller side.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;
use serde::{Deserialize, Serialize};

use super::hashed::{HashBuilder, Hashed};
use super::pairs::{Probe, Shape};
use crate::row::token::{pairs, put_bytes, take_bytes};
use crate::row::{BATCH_ROWS, Encoder, Output};
use crate::state::{Clock, Emit, Keys, TimeLog, Ttl};
use crate::stateful::{Spec, Stateful};

/// Windows and key groups are joined together until their rows have this size.
const TOGETHER_BYTES: usize = 64 << 10;

/// Both inputs are insert-only. With [`Emit::AtEnd`] the whole input is one window.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WindowJoin {
    pub shape: Shape,
    pub emit: Emit,
}

struct Joining {
    ctx: OperatorContext,
    spec: WindowJoin,
    rows: [TimeLog; 2],
    clock: Clock,
    firing: Option<Firing>,
}

struct Firing {
    group: u16,
    time: i64,
    built: Hashed,
    /// Pages of the larger side that were read to compare sizes. The earliest is the last.
    pages: Vec<Vec<u8>>,
    /// The page being probed, and how many of its bytes are done.
    page: (Vec<u8>, usize),
    rows: Output,
    probe: Option<Probe>,
}

impl Spec for WindowJoin {
    fn open(&self, ctx: &OperatorContext, _ttl: Ttl) -> Result<Box<dyn Stateful>> {
        let rows = [TimeLog::bundling(ctx, "left")?, TimeLog::bundling(ctx, "right")?];
        Ok(Box::new(Joining {
            ctx: ctx.clone(),
            spec: self.clone(),
            rows,
            clock: Clock::open(ctx)?,
            firing: None,
        }))
    }
}

impl Joining {
    fn begin(&mut self, watermark: i64) -> Result<Option<Firing>> {
        let due_of = |rows: &[TimeLog; 2], group| {
            let first = rows.iter().filter_map(|log| log.first(group)).min();
            first.filter(|time| *time <= watermark).map(|time| Reverse((time, group)))
        };
        let mut due =
            BinaryHeap::from_iter(self.clock.groups().filter_map(|group| due_of(&self.rows, group)));
        let Some(Reverse((mut time, mut group))) = due.pop() else { return Ok(None) };
        // The key includes the window, so small windows are joined together. Padded rows come last, so
        // an outer join takes only one window of each key group.
        let may_mix = self.spec.shape.outer == [false; 2] || self.spec.emit.routing().has_all_keys();
        let mut firsts = [Vec::new(), Vec::new()];
        loop {
            for (log, page) in self.rows.iter_mut().zip(&mut firsts) {
                log.take_into(group, time, page)?;
            }
            let next = due_of(&self.rows, group);
            if next == Some(Reverse((time, group))) || firsts[0].len() + firsts[1].len() >= TOGETHER_BYTES {
                break;
            }
            due.extend(next.filter(|_| may_mix));
            let Some(Reverse(next)) = due.pop() else { break };
            (time, group) = next;
        }
        let mut bytes = firsts.each_ref().map(Vec::len);
        let mut pages = firsts.map(|page| Vec::from_iter(Some(page).filter(|page| !page.is_empty())));
        let smaller = loop {
            let side = usize::from(bytes[1] <= bytes[0]);
            let page = self.rows[side].take(group, time)?;
            if page.is_empty() {
                break side;
            }
            bytes[side] += page.len();
            pages[side].push(page);
        };
        let mut builder = HashBuilder::default();
        pages[smaller].drain(..).for_each(|page| pairs(&page).for_each(|(key, rest)| builder.add(key, rest)));
        let built = builder.finish(&self.spec.shape, smaller)?;
        pages[1 - smaller].reverse();
        let (pages, rows) =
            (std::mem::take(&mut pages[1 - smaller]), Output::new(&self.spec.shape.types[1 - smaller]));
        Ok(Some(Firing { group, time, built, pages, page: Default::default(), rows, probe: None }))
    }
}

impl Stateful for Joining {
    fn process(&mut self, input: usize, batch: ChangeBatch, _out: &mut ColumnarOutput<'_>) -> Result<()> {
        let count = self.spec.shape.keys();
        let (batch, deadlines) = self.spec.emit.admit(batch, count, &self.clock)?;
        let (keys, rest) = (
            Keys::routed(&batch, (count, self.spec.emit.routing()), &self.ctx)?,
            Encoder::of_values(&batch.columns()[count..]),
        );
        let mut buffer = Vec::new();
        deadlines.into_iter().flatten().enumerate().try_for_each(|(row, deadline)| {
            self.rows[input].push(keys.group(row), deadline, |chunk| {
                put_bytes(keys.encoder.row(row, &mut buffer), chunk);
                put_bytes(rest.row(row, &mut buffer), chunk);
            })
        })
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let Some(Firing { group, time, built, pages, page: (page, done), rows, probe }) = &mut self.firing
        else {
            self.clock.advance(watermark);
            self.firing = self.begin(watermark)?;
            return Ok(self.firing.is_some());
        };
        let (shape, side) = (&self.spec.shape, 1 - built.side);
        if let Some(current) = probe
            && current.step(shape, &mut built.stored, self.ctx.task.now_ms(), out)?
        {
            return Ok(true);
        }
        if *done == page.len() {
            (*page, *done) = (pages.pop().map_or_else(|| self.rows[side].take(*group, *time), Ok)?, 0);
        }
        if page.is_empty() {
            built.pad_unmatched(shape, out)?;
            self.firing = None;
            return Ok(true);
        }
        let (mut unread, mut candidates, mut last_key, mut others) = (&page[*done..], Vec::new(), None, 0..0);
        while !unread.is_empty() && candidates.len() < BATCH_ROWS {
            let (key, rest) = (take_bytes(&mut unread), take_bytes(&mut unread));
            if last_key.replace(key) != Some(key) {
                others = built.rows_of(key);
            }
            if shape.outer[side] || !others.is_empty() {
                rows.push(RowKind::Insert, &[key, rest]);
                candidates.push(others.clone());
            }
        }
        *done = page.len() - unread.len();
        *probe = Some(built.probe_with(shape, ChangeBatch::new(rows.rows(), rows.finish()?)?, candidates));
        Ok(true)
    }

    fn freeze(&mut self) -> Result<()> {
        self.rows.iter_mut().try_for_each(TimeLog::freeze)?;
        self.clock.freeze()
    }
}
