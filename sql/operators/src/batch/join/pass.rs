//! Joins one complete side with the other: in one table, in parts by hash, or block by block.

use std::collections::VecDeque;

use arrow_buffer::BooleanBuffer;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::memory::Lease;
use flott_schema::Result;

use super::index::positions;
use super::output::Output;
use super::probe::Probe;
use super::split::Split;
use super::store::{Pieces, ROWS_MAX, Store, slices};
use super::table::{Builder, Table, bytes_max, bytes_to_build};
use crate::batch::spill::Scratch;

/// A table may have so much, however little the lease allows.
const TABLE_BYTES_MIN: usize = if cfg!(test) { 2 << 10 } else { 1 << 20 };

/// Rows that can only match each other.
pub struct Part {
    pub sides: [Store; 2],
    /// How often they have been divided.
    pub level: u32,
    /// Whether hashing can divide them. It cannot if most have one key.
    pub is_divisible: bool,
}

impl Part {
    pub fn bytes_to_build(&self, side: usize) -> usize {
        bytes_to_build(self.sides[side].rows(), self.sides[side].bytes())
    }

    /// The memory that a table of a side may take.
    pub fn allowance(&self, side: usize, lease: &Lease) -> usize {
        let allowed = lease.hold(self.bytes_to_build(side) + self.sides[1 - side].held());
        allowed.min(bytes_max(self.sides[side].rows(), self.sides[side].bytes())).max(TABLE_BYTES_MIN)
    }
}

enum Method {
    Whole,
    Split(Split),
    /// The other side is read again for each block.
    Blocks {
        /// The number of its next batch.
        next: usize,
        /// For each of its batches, the rows that have had a partner.
        matched: Vec<BooleanBuffer>,
    },
}

#[expect(clippy::large_enum_variant, reason = "a pass has only one")]
enum Phase {
    Load(Pieces),
    Build(Builder),
    Probe(Table, Option<Probe>),
    /// Emits the rows of the table that come out by themselves, from this one on.
    Sweep(Table, usize),
}

#[derive(PartialEq)]
pub enum Progress {
    Worked,
    NeedsInput,
    Done,
}

pub struct Pass {
    part: Part,
    build: usize,
    method: Method,
    phase: Phase,
    needed: usize,
    allowed: usize,
    /// Batches that have just arrived, and those that the table is to be probed with.
    arrived: VecDeque<ChangeBatch>,
    ready: VecDeque<ChangeBatch>,
}

impl Pass {
    /// If the part is not divisible and its build side does not fit, both sides must be complete.
    pub fn new(
        mut part: Part,
        build: usize,
        allowed: usize,
        lease: &Lease,
        scratch: &Scratch,
    ) -> Result<Self> {
        let needed = part.bytes_to_build(build);
        if needed + part.sides[1 - build].held() > allowed {
            part.sides[1 - build].spill()?;
        }
        let method = if needed <= allowed {
            Method::Whole
        } else {
            part.sides[build].spill()?;
            match part.is_divisible {
                true => Method::Split(Split::new(
                    scratch,
                    part.level,
                    (build, part.sides[build].rows()),
                    needed,
                    allowed,
                )),
                false => Method::Blocks { next: 0, matched: Vec::new() },
            }
        };
        lease.hold(needed.min(allowed) + part.sides[1 - build].held());
        let (phase, arrived, ready) = (Phase::Load(Pieces::default()), VecDeque::new(), VecDeque::new());
        Ok(Pass { part, build, method, phase, needed, allowed, arrived, ready })
    }

    /// Adds rows of the probe side.
    pub fn push(&mut self, batch: ChangeBatch) {
        if batch.len() <= ROWS_MAX {
            self.arrived.push_back(batch)
        } else {
            self.arrived.extend(slices(&batch))
        }
    }

    /// `has_ended` tells that the probe side is complete.
    pub fn step(
        &mut self,
        has_ended: bool,
        lease: &Lease,
        output: &mut Output,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<Progress> {
        let is_last_block = self.part.sides[self.build].rows() == 0;
        match &mut self.phase {
            Phase::Load(_) => self.load(lease, output)?,
            Phase::Build(builder) => {
                if let Some(table) = builder.step(output)? {
                    let of_method = match &self.method {
                        Method::Whole => self.part.sides[1 - self.build].held(),
                        Method::Split(split) => split.bytes(),
                        Method::Blocks { .. } => self.part.sides[1 - self.build].rows() / 8,
                    };
                    lease.hold(table.bytes() + of_method);
                    self.phase = Phase::Probe(table, None);
                }
            }
            Phase::Probe(table, current) => {
                let Some(mut probe) = current.take() else { return self.next_probe(has_ended, output) };
                if probe.step(table, output, out)? {
                    *current = Some(probe);
                } else if let Method::Blocks { next, matched } = &mut self.method
                    && !is_last_block
                {
                    matched[*next - 1] = probe.matched_bits();
                } else {
                    probe.finish(1 - self.build, output, out)?;
                }
            }
            Phase::Sweep(table, start) => match output.spec.kind.alone(self.build) {
                Some(wanted) if *start < table.rows => {
                    let end = table.rows.min(*start + ROWS_MAX);
                    let mut rows = positions(&table.matched[*start..end], |matched| *matched == wanted);
                    rows.iter_mut().for_each(|row| *row += *start as u32);
                    output.emit_alone(self.build, (&table.columns, table.rows), rows, out)?;
                    *start = end;
                }
                _ if is_last_block => return Ok(Progress::Done),
                _ => {
                    self.phase = Phase::Load(Pieces::default());
                    self.allowed = lease.hold(self.allowed).clamp(TABLE_BYTES_MIN, self.allowed);
                    lease.hold(self.allowed);
                }
            },
        }
        Ok(Progress::Worked)
    }

    fn load(&mut self, lease: &Lease, output: &Output) -> Result<()> {
        let (Phase::Load(loaded), store) = (&mut self.phase, &mut self.part.sides[self.build]) else {
            return Ok(());
        };
        let mut batch = store.pop()?;
        if let Method::Split(split) = &mut self.method {
            let is_full = batch.map_or(Ok(true), |batch| split.push(&batch))? || store.rows() == 0;
            batch = if is_full { split.divide(&output.spec, self.build)? } else { None };
        }
        batch.map_or(Ok(()), |batch| loaded.push(&batch))?;
        let needed = bytes_to_build(loaded.rows, loaded.bytes);
        let is_full = match &mut self.method {
            Method::Split(split) if needed + split.bytes() > self.allowed => {
                split.evict(std::mem::take(loaded))?;
                false
            }
            Method::Blocks { next, .. } => {
                *next = 0;
                needed >= self.allowed
            }
            _ => false,
        };
        if is_full || store.rows() == 0 {
            let (width, spare) = (output.spec.types[self.build].len(), lease.share().min(self.allowed) / 8);
            self.phase = Phase::Build(Builder::new(self.build, std::mem::take(loaded), width, spare));
        }
        Ok(())
    }

    fn next_probe(&mut self, has_ended: bool, output: &Output) -> Result<Progress> {
        let (side, mut earlier) = (1 - self.build, None);
        let store = &mut self.part.sides[side];
        let mut unread = || self.arrived.pop_front().map_or_else(|| store.pop(), |batch| Ok(Some(batch)));
        let is_settled = match &mut self.phase {
            Phase::Probe(table, _) if table.side == 0 && !output.spec.kind.has_pairs() => {
                table.is_all_matched()
            }
            _ => false,
        };
        let batch = match &mut self.method {
            // More partners change nothing for the left rows of a semi or anti join.
            Method::Blocks { .. } if is_settled => None,
            Method::Whole => unread()?,
            Method::Split(_) if !self.ready.is_empty() => self.ready.pop_front(),
            Method::Split(split) => {
                let batch = unread()?;
                if batch.as_ref().map_or(Ok(has_ended), |batch| split.push(batch))?
                    && let Some(resident) = split.divide(&output.spec, side)?
                {
                    self.ready.extend(slices(&resident));
                }
                if batch.is_some() || !self.ready.is_empty() {
                    return Ok(Progress::Worked);
                }
                None
            }
            Method::Blocks { next, matched } => {
                let batch = store.spill()?.get(*next)?;
                if let Some(batch) = &batch {
                    if matched.len() == *next {
                        matched.push(BooleanBuffer::new_unset(batch.len()));
                    }
                    earlier = Some(&matched[*next]);
                    *next += 1;
                }
                batch
            }
        };
        if batch.is_none() && !has_ended {
            return Ok(Progress::NeedsInput);
        }
        if let Phase::Probe(mut table, _) = std::mem::replace(&mut self.phase, Phase::Load(Pieces::default()))
        {
            self.phase = match batch {
                Some(batch) => {
                    let probe = Probe::new(batch, &mut table, output, earlier)?;
                    Phase::Probe(table, Some(probe))
                }
                None => Phase::Sweep(table, 0),
            };
        }
        Ok(Progress::Worked)
    }

    /// What it has left on disk. `build_side` tells which side of a part will be its table.
    pub fn into_parts(self, scratch: &Scratch, build_side: impl Fn(&Part) -> Option<usize>) -> Vec<Part> {
        let Method::Split(split) = self.method else { return Vec::new() };
        let part = |sides| {
            let part = Part { sides, level: self.part.level + 1, is_divisible: true };
            let needed = part.bytes_to_build(build_side(&part).unwrap_or(self.build));
            Part { is_divisible: needed < self.needed - self.needed / 4, ..part }
        };
        split.into_parts(scratch).map(part).collect()
    }
}
