//! `GROUP BY`: one change per key and batch, or one final row per key. Batches that would each rewrite long lists are taken together.
//!
//! With a time to live a group expires after its last row. Its distinct values were written no later, so they are gone too.

use arrow_buffer::BooleanBuffer;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::MAX_WATERMARK;
use flott_schema::Result;
use flott_types::Type;
use serde::{Deserialize, Serialize};

use super::accumulators::Accumulators;
use super::distinct::Distinct;
use super::extension::{Extended, Extension, StoredCalls};
use super::extremes::{Extremes, Touched};
use super::function::Call;
use super::stored::OpenCalls;
use super::stored::Stored;
use crate::rounds::Rounds;
use crate::row::token::{NULL, items, put_bytes, put_int};
use crate::row::{Output, is_added};
use crate::state::{Budget, Clock, Deadlines, Emit, Keys, Maxima, RecordTable, RowsByKey, Ttl, pieces, runs};
use crate::stateful::{Repeating, Spec, Stateful};
use crate::view::View;

/// A result that reads so much state costs about as much as a row.
const ROW_BYTES: usize = 16;

/// Emits the keys, then the results.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Group {
    pub keys: usize,
    pub calls: Vec<Call>,
    /// Whether the input has retractions.
    pub retracts: bool,
    pub emit: Emit,
    pub output: Vec<Type>,
}

struct Grouping {
    ctx: OperatorContext,
    spec: Group,
    repeats: bool,
    accumulators: Accumulators,
    groups: RecordTable,
    stored_calls: StoredCalls,
    distinct: Vec<Distinct>,
    extremes: Vec<Extremes>,
    states: Option<Stored>,
    rounds: Rounds,
    /// Whether the last results have read large states.
    is_costly: bool,
    answers_in_turn: bool,
    ttl_ms: Option<i64>,
    /// Counts the groups begun with a time to live.
    generation: [i64; 1],
    saved: Maxima,
    deadlines: Deadlines,
    clock: Clock,
    output: Output,
    /// Without keys there is a result even for no input. This is its key group, in the task that owns it.
    global: Option<u16>,
}

impl Spec for Group {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        self.start(ctx, false, None, ttl)
    }
}

/// Only upserts are repeated.
impl Spec for Repeating<Group> {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        self.0.start(ctx, self.0.emit == Emit::Changes { with_before: false }, None, ttl)
    }
}

impl Spec for Extended<Group> {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        let repeats = self.repeats && self.spec.emit == Emit::Changes { with_before: false };
        self.spec.start(ctx, repeats, Some(self.first_calls), ttl)
    }
}

impl Group {
    /// Each group with its results so far.
    pub fn view(&self) -> View {
        let (accumulators, retracts) = (Accumulators::new(&self.calls, self.retracts), self.retracts);
        View::new(self.keys, self.output.clone(), move |group, emit| {
            let open = OpenCalls::of_groups(&accumulators, retracts)?;
            group.records("groups", &mut |key, value| {
                emit(&[key, &open.results_of(&accumulators, group, (key, value))?])
            })
        })
    }

    fn start(
        &self,
        ctx: &OperatorContext,
        repeats: bool,
        first_calls: Option<usize>,
        ttl: Ttl,
    ) -> Result<Box<dyn Stateful>> {
        let (distinct, ttl_ms, mut generation) = (Distinct::plan(&self.calls), self.emit.ttl_ms(ttl), [0]);
        let budget = Budget::default().expiring(ttl_ms);
        let accumulators = Accumulators::new(&self.calls, self.retracts);
        let stored_calls = StoredCalls::open(ctx, first_calls, self.calls.len())?;
        let mut groups = RecordTable::open(ctx, "groups", &budget)?;
        if let Some(fewer) = stored_calls.fewer {
            let (old, open) = (
                Accumulators::new(&self.calls[..fewer], self.retracts),
                OpenCalls::of_groups(&accumulators, self.retracts)?,
            );
            let extension = Extension::new(old, &accumulators, open)?;
            groups.rewrite(ctx, |value, to| extension.apply(value, to))?;
        }
        Ok(Box::new(Grouping {
            stored_calls,
            ctx: ctx.clone(),
            spec: self.clone(),
            repeats,
            groups,
            distinct: distinct
                .into_iter()
                .map(|one| Distinct::open(ctx, one, self.retracts, self.emit, &budget))
                .collect::<Result<_>>()?,
            extremes: Extremes::open_all(ctx, self, &budget, ttl_ms)?,
            states: Stored::open(ctx, OpenCalls::of_groups(&accumulators, self.retracts)?, &budget)?,
            rounds: Rounds::default(),
            is_costly: false,
            answers_in_turn: false,
            accumulators,
            ttl_ms,
            saved: Maxima::open(ctx, "groups.generation".into(), &mut generation)?,
            generation,
            deadlines: Deadlines::of_results(ctx, "groups", self.emit)?,
            clock: Clock::open(ctx)?,
            output: Output::new(&self.output),
            global: match Keys::global_group(ctx) {
                Some(group) if self.keys == 0 && !Clock::had_finished(ctx, group)? => Some(group),
                _ => None,
            },
        }))
    }
}

impl Grouping {
    fn sweep(&mut self) -> Result<()> {
        let Some(states) = &mut self.states else { return Ok(()) };
        states.sweep((&mut self.groups, &self.accumulators), self.ctx.task.now_ms(), self.ttl_ms)
    }

    /// Drops retractions from empty groups, as Flink does: a changelog may start in the middle.
    fn without_strays(
        &self,
        batch: ChangeBatch,
        slots: &mut Vec<u32>,
        deadlines: &mut Option<Vec<i64>>,
    ) -> Result<ChangeBatch> {
        let mut counts: Vec<i64> =
            self.groups.slots().map(|slot| Accumulators::rows(self.groups.get(slot).2)).collect();
        let is_kept = |row: &u32| {
            let count = &mut counts[slots[*row as usize] as usize];
            let new = *count + if is_added(batch.kinds().get(*row as usize)) { 1 } else { -1 };
            *count = new.max(0);
            new >= 0
        };
        let kept: Vec<u32> = (0..batch.len() as u32).filter(is_kept).collect();
        if kept.len() == batch.len() {
            return Ok(batch);
        }
        *slots = kept.iter().map(|row| slots[*row as usize]).collect();
        *deadlines = deadlines.take().map(|all| kept.iter().map(|row| all[*row as usize]).collect());
        batch.take(kept)
    }

    /// After a retraction of a row that has expired, a group can end before its distinct values do.
    fn begin_generations(&mut self) {
        for slot in self.groups.slots() {
            if self.groups.get(slot).2.is_empty() {
                self.generation[0] += 1;
                if self.spec.retracts && !self.distinct.is_empty() {
                    let value = self.groups.value_mut(slot);
                    value.extend_from_slice(self.accumulators.empty());
                    put_int(self.generation[0], value);
                }
            }
        }
    }

    fn accumulate(&mut self, batch: &ChangeBatch, slots: &[u32], deadlines: Option<&[i64]>) -> Result<()> {
        let mut masks = self.accumulators.masks(batch);
        let touched = (!self.extremes.is_empty()).then(|| Touched::of(&self.groups));
        if self.ttl_ms.is_some() {
            self.begin_generations();
        }
        for distinct in &mut self.distinct {
            distinct.narrow((&self.groups, &self.accumulators), slots, batch, deadlines, &mut masks)?;
        }
        let take_mask =
            |one: &Extremes| std::mem::replace(&mut masks[one.call], BooleanBuffer::new_unset(batch.len()));
        let extreme_masks: Vec<BooleanBuffer> = self.extremes.iter().map(take_mask).collect();
        if let Some(states) = &mut self.states {
            states.load(&self.groups, &self.accumulators)?;
            states.calls.update(slots, batch, &masks)?;
        }
        self.accumulators.add(&mut self.groups, slots, batch, &masks)?;
        for slot in self.groups.slots().take_while(|_| self.spec.retracts && self.spec.keys > 0) {
            if Accumulators::rows(self.groups.get(slot).2) == 0 {
                self.groups.value_mut(slot).clear();
            }
        }
        if let Some(states) = &mut self.states {
            states.store(
                &mut self.groups,
                &self.accumulators,
                matches!(self.spec.emit, Emit::Changes { .. }),
            )?;
        }
        let Some(touched) = touched else { return Ok(()) };
        let rows = RowsByKey::new(slots, self.groups.slots().len());
        self.extremes.iter_mut().zip(&extreme_masks).try_for_each(|(extremes, mask)| {
            extremes.update((&mut self.groups, &self.accumulators), (&touched, &rows), batch, mask)
        })
    }

    /// For results that every row changes, which need no comparison with the old ones.
    fn upsert_all(&mut self, batch: &ChangeBatch, slots: &[u32], out: &mut ColumnarOutput<'_>) -> Result<()> {
        let kind =
            |slot| if self.groups.get(slot).2.is_empty() { RowKind::Insert } else { RowKind::UpdateAfter };
        let (kinds, mut row): (Vec<RowKind>, _) = (self.groups.slots().map(kind).collect(), Vec::new());
        self.accumulate(batch, slots, None)?;
        for (slot, kind) in self.groups.slots().zip(kinds) {
            let (_, key, value) = self.groups.get(slot);
            if let Some(row) = self.results(value, &mut row)? {
                self.output.emit(kind, &[key, row], out)?;
            }
        }
        Ok(())
    }

    fn take(&mut self, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let (mut batch, mut deadlines) = self.spec.emit.admit(batch, self.spec.keys, &self.clock)?;
        let mut slots = Keys::routed(&batch, (self.spec.keys, self.spec.emit.routing()), &self.ctx)?
            .slots(&mut self.groups)?;
        self.groups.fetch()?;
        self.deadlines.set_for_new(&self.groups, &slots, deadlines.as_deref())?;
        if self.spec.retracts {
            batch = self.without_strays(batch, &mut slots, &mut deadlines)?;
        }
        let Emit::Changes { with_before } = self.spec.emit else {
            return self.accumulate(
                &batch,
                &slots,
                deadlines.as_deref().filter(|_| self.spec.emit != Emit::AtEnd),
            );
        };
        if !with_before && !self.spec.retracts && self.accumulators.shows_rows() {
            return self.upsert_all(&batch, &slots, out);
        }
        let mut before = Vec::new();
        self.groups.slots().for_each(|slot| put_bytes(self.groups.get(slot).2, &mut before));
        self.accumulate(&batch, &slots, None)?;
        let (mut old, mut new) = (Vec::new(), Vec::new());
        // As in Flink, so that state downstream lives as long as the group. The plain DISTINCT of inserts cannot update.
        let renews = self.ttl_ms.is_some() && (self.spec.retracts || !self.spec.calls.is_empty());
        for (slot, before) in self.groups.slots().zip(items(&before)) {
            let (_, key, value) = self.groups.get(slot);
            let (old, new) = (self.results(before, &mut old)?, self.results(value, &mut new)?);
            match new {
                Some(new) if renews && old == Some(new) => {
                    self.output.repeat([key, &[]], new, with_before, out)?
                }
                _ if !self.repeats || old != new => {
                    self.output.change([key, &[]], old, new, with_before, out)?
                }
                Some(new) => self.output.emit(RowKind::UpdateAfter, &[key, new], out)?,
                None => self.output.emit(RowKind::Delete, &[key, &vec![NULL; self.spec.calls.len()]], out)?,
            }
        }
        Ok(())
    }

    fn take_all(&mut self, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        // Changes stay together, since they may cancel.
        match self.spec.retracts || self.is_costly {
            _ if self.answers_in_turn => {
                runs(&batch, self.spec.keys).into_iter().try_for_each(|run| self.take(run, out))?
            }
            true => self.take(batch, out)?,
            false => pieces(batch, self.spec.keys, &self.groups)
                .into_iter()
                .try_for_each(|piece| self.take(piece, out))?,
        }
        self.output.flush(out)
    }

    fn take_round(&mut self, out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.sweep()?;
        let mut batches = self.rounds.begin(self.ctx.task.now_ms());
        // Batches with dictionaries cannot be concatenated.
        if let Some(Ok(all)) = (batches.len() > 1).then(|| ChangeBatch::concat(&batches)) {
            batches = vec![all];
        }
        batches.into_iter().try_for_each(|batch| self.take_all(batch, out))?;
        let read_bytes = self.states.as_mut().map_or(0, |states| std::mem::take(&mut states.read_bytes));
        (self.rounds.evaluated, self.is_costly) = (read_bytes / ROW_BYTES, read_bytes > 0);
        self.rounds.end(self.ctx.task.now_ms());
        Ok(())
    }

    /// Adds the row of an aggregate without keys that has had no input.
    fn push_empty_global(&mut self) -> Result<()> {
        let Some(group) = self.global.take() else { return Ok(()) };
        self.groups.begin()?;
        let slot = self.groups.touch(group, &[]);
        self.groups.fetch()?;
        // A group that has expired has had its row.
        if self.groups.get(slot).2.is_empty() && self.generation == [0] {
            self.groups.value_mut(slot).extend_from_slice(self.accumulators.empty());
            if let Some(states) = &mut self.states {
                states.finish(&mut self.groups, &self.accumulators)?;
            }
            let mut row = Vec::new();
            self.accumulators.results(self.groups.get(slot).2, &mut row)?;
            self.output.push(RowKind::Insert, &[&row]);
        }
        Ok(())
    }

    /// The encoded results of a group that exists.
    fn results<'a>(&self, value: &[u8], buffer: &'a mut Vec<u8>) -> Result<Option<&'a [u8]>> {
        buffer.clear();
        if value.is_empty() {
            return Ok(None);
        }
        self.accumulators.results(value, buffer)?;
        Ok(Some(buffer))
    }
}

impl Stateful for Grouping {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        if self.states.is_none() {
            self.take_all(batch, out)
        } else if self.rounds.hold(batch, &self.ctx) {
            self.take_round(out)
        } else {
            Ok(())
        }
    }

    fn answer_in_turn(&mut self) -> bool {
        self.answers_in_turn = true;
        true
    }

    fn release(&mut self) -> Result<bool> {
        Ok(self.rounds.hasten())
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if self.next_deadline_ms() <= self.ctx.task.now_ms() {
            self.take_round(out)?;
        }
        Ok(false)
    }

    fn next_deadline_ms(&self) -> i64 {
        self.rounds.due_ms().unwrap_or(i64::MAX)
    }

    fn begin(&mut self, out: &mut ColumnarOutput<'_>) -> Result<()> {
        // The row would expire unseen, and the next one would not retract it.
        if self.ttl_ms.is_none() && matches!(self.spec.emit, Emit::Changes { .. }) {
            self.push_empty_global()?;
        }
        self.output.flush(out)
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let mut row = Vec::new();
        // No result that waits has an event time.
        if watermark == MAX_WATERMARK {
            self.release()?;
            self.resume(out)?;
            self.push_empty_global()?;
        }
        if self.deadlines.load_due(&mut self.groups, watermark)? {
            if !self.extremes.is_empty() {
                let touched = Touched::of(&self.groups);
                self.extremes.iter_mut().try_for_each(|extremes| extremes.clear(&touched))?;
            }
            if let Some(states) = &mut self.states {
                states.finish(&mut self.groups, &self.accumulators)?;
            }
            for slot in self.groups.slots() {
                let (_, key, value) = self.groups.get(slot);
                if let Some(row) = self.results(value, &mut row)? {
                    self.output.emit(RowKind::Insert, &[key, row], out)?;
                }
                // The global group stays, as the record that its row was emitted.
                if self.spec.keys > 0 {
                    self.groups.value_mut(slot).clear();
                }
            }
            return Ok(true);
        }
        self.clock.advance(watermark);
        self.output.flush(out)?;
        self.distinct.iter_mut().try_fold(false, |more, distinct| Ok(more | distinct.expire(watermark)?))
    }

    fn freeze(&mut self) -> Result<()> {
        self.rounds.check_empty()?;
        self.sweep()?;
        if self.generation != [0] {
            self.saved.save(&self.generation)?;
        }
        self.extremes.iter_mut().try_for_each(Extremes::freeze)?;
        self.distinct.iter_mut().try_for_each(Distinct::freeze)?;
        self.states.iter_mut().try_for_each(Stored::freeze)?;
        self.groups.freeze()?;
        self.stored_calls.freeze()?;
        self.deadlines.freeze()?;
        self.clock.freeze()
    }
}
