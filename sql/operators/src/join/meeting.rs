//! Compares the changes of a batch with stored rows, and emits the changes of the join.

use std::ops::Range;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, Kinds, RowKind};
use flott_schema::Result;
use serde::{Deserialize, Serialize};

use super::best::Pruning;
use super::changes::{Change, Run, Shared};
use super::pairs::{PADDING, Shape, Stored, gather};
use super::totals::Totals;
use crate::aggregate::with_partials;
use crate::row::{BATCH_ROWS, Output, is_added};

/// Which left rows a semi join emits. It emits each once, padded.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Semi {
    Matched,
    Unmatched,
}

pub struct Meeting {
    pub side: usize,
    pub batch: ChangeBatch,
    /// The matches so far of each row.
    pub matches: Vec<u64>,
    /// Whether unmatched rows of this side and of the stored side are padded right away.
    pads: [bool; 2],
    semi: Option<Semi>,
    runs: Vec<Run>,
    next: usize,
    /// Its pairs come before those of the runs.
    pub pruning: Option<Pruning>,
    /// The candidates that are yet to be [totaled](Self::step_totals), before the runs.
    pub totaled: Vec<Shared>,
}

#[derive(Default)]
struct Emitted {
    pairs: Vec<[u32; 2]>,
    kinds: Vec<RowKind>,
}

impl Emitted {
    #[inline]
    fn push(&mut self, kind: RowKind, pair: [u32; 2]) {
        self.pairs.push(pair);
        self.kinds.push(kind);
    }
}

impl Meeting {
    pub fn new(side: usize, batch: ChangeBatch, pads: [bool; 2], semi: Option<Semi>) -> Self {
        Meeting {
            side,
            matches: vec![0; batch.len()],
            batch,
            pads,
            semi,
            runs: Vec::new(),
            next: 0,
            pruning: None,
            totaled: Vec::new(),
        }
    }

    /// Whether it is a left row of a semi join that has its match.
    pub fn is_decided(&self, row: usize) -> bool {
        self.semi.is_some() && self.side == 0 && self.matches[row] > 0
    }

    pub fn start(&mut self, runs: Vec<Run>) {
        (self.runs, self.next) = (runs, 0);
    }

    /// The next pairs, with an old row before its new one, and the candidates that each run has given.
    fn next_pairs(&mut self) -> (Vec<[u32; 2]>, Vec<Range<u32>>) {
        let (mut pairs, mut spans) =
            (Vec::with_capacity(self.batch.len()), Vec::with_capacity(self.runs.len()));
        while let Some(Run { change, candidates, .. }) = self.runs.get_mut(self.next) {
            let is_update = change.old != PADDING && change.new != PADDING;
            let room = (BATCH_ROWS - pairs.len()) >> u8::from(is_update);
            let span = candidates.start..candidates.end.min(candidates.start + room as u32);
            if is_update {
                span.clone().for_each(|other| pairs.extend([[change.old, other], [change.new, other]]));
            } else {
                pairs.extend(span.clone().map(|other| [change.row() as u32, other]));
            }
            candidates.start = span.end;
            spans.push(span);
            if candidates.start < candidates.end {
                break;
            }
            self.next += 1;
        }
        (pairs, spans)
    }

    /// Emits the next pairs, and returns whether more are left.
    pub fn step(
        &mut self,
        shape: &Shape,
        stored: &mut Stored,
        now_ms: i64,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<bool> {
        let (Some(pruning), Some(condition)) = (&mut self.pruning, &shape.condition) else {
            return self.step_runs(shape, stored, now_ms, out);
        };
        let reads = |column| condition.reads(column);
        let pairs = pruning
            .step(|pairs| condition.test(&gather(self.side, &self.batch, stored, pairs, reads)?, now_ms))?;
        self.pruning.take_if(|pruning| pruning.is_done());
        let later = std::mem::replace(&mut self.runs, pairs.into_iter().map(Run::of_pair).collect());
        while self.step_runs(shape, stored, now_ms, out)? {}
        self.start(later);
        Ok(true)
    }

    /// Emits the next rows with the totals of their partners. What has none goes back to the runs.
    pub fn step_totals(
        &mut self,
        totals: &Totals,
        stored: &mut Stored,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<()> {
        let (has_partners, mut found) = (self.side == totals.side, Vec::new());
        while let Some((new, candidates)) = self.totaled.pop_if(|_| found.len() < BATCH_ROWS) {
            let mut both =
                [(self.batch.columns(), new.clone()), (&stored.columns[..], candidates.clone().collect())];
            both.rotate_left(usize::from(has_partners));
            let [own, partners] = both;
            match totals.of(own, partners) {
                Some(more) => found.extend(more),
                None => self.runs.extend(new.into_iter().map(|row| Run::of_new(row, candidates.clone()))),
            }
        }
        let matches = if has_partners { &mut stored.matches } else { &mut self.matches };
        for total in &found {
            // An interval join only asks whether there was a match.
            matches.get_mut(total.row as usize).into_iter().for_each(|count| *count += 1);
        }
        for some in found.chunks(BATCH_ROWS) {
            let pairs = some
                .iter()
                .map(|one| if has_partners { [one.partner, one.row] } else { [one.row, one.partner] });
            let pairs = gather(self.side, &self.batch, stored, &Vec::from_iter(pairs), |_| true)?;
            out.push(with_partials(&pairs, some.iter().map(|total| Some(&total.accumulators)))?)?;
        }
        Ok(())
    }

    fn step_runs(
        &mut self,
        shape: &Shape,
        stored: &mut Stored,
        now_ms: i64,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<bool> {
        let (first, (mut pairs, spans)) = (self.next, self.next_pairs());
        let mut holds = None;
        if let Some(condition) = shape.condition.as_ref().filter(|_| !pairs.is_empty()) {
            let read = gather(self.side, &self.batch, stored, &pairs, |column| condition.reads(column))?;
            let comes = |pair: usize| is_added(self.batch.kinds().get(pairs[pair][0] as usize));
            holds = Some(condition.test_changes(&read, &comes, now_ms, out)?);
        }
        let mut kinds = Kinds::Same(RowKind::Insert);
        // An inner join of inserts needs no match counts.
        if shape.outer != [false; 2] || !matches!(self.batch.kinds(), Kinds::Same(RowKind::Insert)) {
            let mut emitted = Emitted::default();
            let mut tested = (0..).map(|at| holds.as_ref().is_none_or(|holds| holds.value(at)));
            for (at, span) in (first..).zip(spans) {
                self.meet(at, span, &mut stored.matches, &mut tested, &mut emitted);
            }
            (pairs, kinds) = (emitted.pairs, Output::kinds_of(&emitted.kinds));
        } else if let Some(holds) = holds {
            pairs = holds.set_indices().map(|at| pairs[at]).collect();
        }
        if !pairs.is_empty() {
            out.push(gather(self.side, &self.batch, stored, &pairs, |_| true)?.with_kinds(kinds)?)?;
        }
        Ok(self.next < self.runs.len())
    }

    #[inline]
    fn meet(
        &mut self,
        run: usize,
        span: Range<u32>,
        counts: &mut [u64],
        tested: &mut impl Iterator<Item = bool>,
        emitted: &mut Emitted,
    ) {
        let (Run { change: Change { old, new }, is_last, .. }, start) =
            (&self.runs[run], emitted.pairs.len());
        let (old, new) = (*old, *new);
        let halves = match old != PADDING && self.batch.kinds().get(old as usize) == RowKind::UpdateBefore {
            true => [RowKind::UpdateBefore, RowKind::UpdateAfter],
            false => [RowKind::Delete, RowKind::Insert],
        };
        let (mut found, shows_matched) = ([0; 2], self.semi == Some(Semi::Matched));
        for other in span {
            let [had, has] = [old, new].map(|row| row != PADDING && tested.next() == Some(true));
            let count = counts.get_mut(other as usize);
            let before = count.as_deref().copied();
            // A row without matches was not joined with the old row, which had expired when it came.
            let had = had && before != Some(0);
            count.into_iter().for_each(|count| *count = *count + u64::from(has) - u64::from(had));
            found = [found[0] + u64::from(had), found[1] + u64::from(has)];
            if self.semi.is_some() {
                // A stored left row gets its first match.
                if self.pads[1] && has && before == Some(0) {
                    let kind = if shows_matched { RowKind::Insert } else { RowKind::Delete };
                    emitted.push(kind, [PADDING, other]);
                }
            } else if had && has {
                emitted.push(halves[0], [old, other]);
                emitted.push(halves[1], [new, other]);
            } else if had {
                emitted.push(RowKind::Delete, [old, other]);
                if self.pads[1] && before == Some(1) {
                    emitted.push(RowKind::Insert, [PADDING, other]);
                }
            } else if has {
                if self.pads[1] && before == Some(0) {
                    emitted.push(RowKind::Delete, [PADDING, other]);
                }
                emitted.push(RowKind::Insert, [new, other]);
            }
        }
        let is_padded = self.pads[0] && *is_last && run < self.next;
        let is_shown = [(old, found[0]), (new, found[1])].map(|(row, found)| {
            self.matches.get_mut(row as usize).is_some_and(|matches| {
                *matches += found;
                is_padded && (*matches > 0) == shows_matched
            })
        });
        match is_shown {
            [true, true] => {
                emitted.push(halves[0], [old, PADDING]);
                emitted.push(halves[1], [new, PADDING]);
            }
            [true, false] => {
                emitted.pairs.insert(start, [old, PADDING]);
                emitted.kinds.insert(start, RowKind::Delete);
            }
            [false, true] => emitted.push(RowKind::Insert, [new, PADDING]),
            [false, false] => {}
        }
    }
}
