//! Offers rows to the partial matches of their keys.

use std::cell::RefCell;
use std::cmp::Ordering;
use std::collections::BTreeMap;

use arrow_array::cast::AsArray;

use flott_cep::engine::{Automaton, Excess, Host, Node, Parking, Scratch, Terms, Verdict};
use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_schema::{Error, Result};

use super::keys::KeyState;
use super::log::{Log, Trail, View};
use super::loops::Loop;
use super::operands::Operands;
use super::spec::{Operand, Recognize, Row};
use super::typed::TRUE;
use crate::row::Output;
use crate::row::token::put_int;

/// Characters of a key in an error.
const KEY_CHARS_MAX: usize = 200;

/// The batches that are being collected.
struct Batches {
    conditions: Vec<Operands>,
    keys: Output,
    measures: Operands,
    now_ms: i64,
}

impl Batches {
    fn flush(&mut self, out: &mut ColumnarOutput<'_>) -> Result<()> {
        if self.measures.is_empty() {
            return Ok(());
        }
        let (mut columns, measures) = (self.keys.finish()?, self.measures.run(self.now_ms)?);
        columns.extend_from_slice(measures.columns());
        out.push(ChangeBatch::new(measures.len(), columns)?)
    }

    /// Whether a condition holds for each partial match in its batch.
    fn test(&mut self, condition: usize) -> Result<Vec<bool>> {
        let results = self.conditions[condition].run(self.now_ms)?;
        Ok(results.columns()[0].as_boolean().iter().map(|truth| truth == Some(true)).collect())
    }
}

pub struct Matcher {
    pub spec: Recognize,
    pub automaton: Automaton,
    loops: BTreeMap<usize, Loop>,
    batches: Batches,
    scratch: Scratch<Trail>,
    buffer: RefCell<Vec<u8>>,
}

impl Matcher {
    pub fn new(spec: &Recognize) -> Result<Self> {
        let automaton = Automaton::compile_for_sql(&spec.pattern)?;
        let operands = |formula| Operands::new(spec, formula, automaton.names());
        let batches = Batches {
            conditions: spec
                .conditions
                .iter()
                .map(|(_, formula)| operands(formula))
                .collect::<Result<_>>()?,
            keys: Output::new(&spec.keys),
            measures: operands(&spec.measures)?,
            now_ms: 0,
        };
        Ok(Matcher {
            spec: spec.clone(),
            loops: Loop::all(spec, &automaton),
            automaton,
            batches,
            scratch: Scratch::default(),
            buffer: RefCell::default(),
        })
    }

    /// Sets the processing time that expressions see.
    pub fn set_clock(&mut self, now_ms: i64) {
        self.batches.now_ms = now_ms;
    }

    pub fn flush(&mut self, out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.batches.flush(out)
    }

    /// Times out the partial matches that are due.
    #[inline]
    pub fn advance(
        &mut self,
        key: &[u8],
        state: &mut KeyState,
        time: i64,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<()> {
        let Matcher { spec, automaton, loops, batches, scratch, buffer } = self;
        let mut host =
            Key { spec, automaton, loops, key, log: &state.log, answers: &[], batches, buffer, out };
        state.run.advance(automaton, &mut host, time, scratch)
    }

    /// Ends all partial matches, and emits the matches that waited for them.
    pub fn finish(
        &mut self,
        key: &[u8],
        state: &mut KeyState,
        time: i64,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<()> {
        let Matcher { spec, automaton, loops, batches, buffer, .. } = self;
        let mut host =
            Key { spec, automaton, loops, key, log: &state.log, answers: &[], batches, buffer, out };
        state.run.finish(automaton, &mut host, time)
    }

    /// Wakes the partial matches that the last row of the log may move.
    #[inline]
    pub fn wake(&mut self, key: &[u8], state: &mut KeyState, out: &mut ColumnarOutput<'_>) {
        let Matcher { spec, automaton, loops, batches, buffer, .. } = self;
        let mut host =
            Key { spec, automaton, loops, key, log: &state.log, answers: &[], batches, buffer, out };
        state.run.wake(automaton, &mut host, &spec.limits);
    }

    /// Offers the last row of the log.
    #[inline]
    pub fn step(
        &mut self,
        key: &[u8],
        state: &mut KeyState,
        time: i64,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<()> {
        let Matcher { spec, automaton, loops, batches, scratch, buffer } = self;
        let mut host = Key {
            spec,
            automaton,
            loops,
            key,
            log: &state.log,
            answers: &state.answers,
            batches,
            buffer,
            out,
        };
        state.run.step(automaton, &mut host, (state.log.end() - 1, time), &spec.limits, scratch)?;
        match state.run.first_position() {
            Some(first) if state.log.end() - first > spec.limits.events as u64 => {
                Err(host.refuse(Excess::Events))
            }
            _ => Ok(()),
        }
    }

    /// Computes the conditions that are not typed, for the next step of all these keys together. A partial match asks for
    /// one at a time, since its answer decides whether another may be computed at all.
    pub fn prepare(&mut self, keys: &mut [(u32, KeyState)]) -> Result<()> {
        let Matcher { spec, automaton, batches, scratch, buffer, .. } = self;
        keys.iter_mut().for_each(|(_, state)| state.answers.clear());
        loop {
            let mut askers = vec![Vec::new(); spec.conditions.len()];
            for (at, (_, KeyState { run, log, answers, .. })) in keys.iter().enumerate() {
                let mut asking = None;
                run.rehearse(automaton, scratch, |condition, trail, partial| {
                    let tried_as = 1 << spec.conditions[condition].0;
                    let view = View { spec, log, trail, position: log.end() - 1, tried_as, buffer };
                    if asking == Some(partial) {
                        return Ok(false);
                    } else if let Some(holds) = known(&view, condition, answers.get(partial)) {
                        return Ok(holds);
                    }
                    asking = Some(partial);
                    askers[condition].push((at, partial));
                    batches.conditions[condition].push(&view, 0, batches.now_ms).map(|()| false)
                })?;
            }
            if askers.iter().all(Vec::is_empty) {
                return Ok(());
            }
            for (condition, askers) in askers.iter().enumerate().filter(|(_, askers)| !askers.is_empty()) {
                for (&(at, partial), holds) in askers.iter().zip(batches.test(condition)?) {
                    let answers = &mut keys[at].1.answers;
                    answers.resize(answers.len().max(partial + 1), (0, 0));
                    answers[partial].0 |= 1 << condition;
                    answers[partial].1 |= u64::from(holds) << condition;
                }
            }
        }
    }
}

/// Whether a condition holds, if that takes no program.
#[inline]
fn known(view: &View, condition: usize, answers: Option<&(u64, u64)>) -> Option<bool> {
    match answers {
        Some((computed, held)) if computed >> condition & 1 != 0 => Some(held >> condition & 1 != 0),
        _ => Some(view.spec.conditions[condition].1.typed.as_ref()?.value(view)? == TRUE),
    }
}

/// One key, for the engine.
struct Key<'a, 'b> {
    spec: &'a Recognize,
    automaton: &'a Automaton,
    loops: &'a BTreeMap<usize, Loop>,
    key: &'a [u8],
    log: &'a Log,
    answers: &'a [(u64, u64)],
    batches: &'a mut Batches,
    buffer: &'a RefCell<Vec<u8>>,
    out: &'a mut ColumnarOutput<'b>,
}

impl<'a> Key<'a, '_> {
    #[inline]
    fn view<'t>(&self, trail: &'t Trail, tried_as: u64) -> View<'t>
    where
        'a: 't,
    {
        View {
            spec: self.spec,
            log: self.log,
            trail,
            position: self.log.end() - 1,
            tried_as,
            buffer: self.buffer,
        }
    }

    /// The pattern and the key, for errors.
    fn subject(&self) -> String {
        let shown = self.spec.show_key.as_ref().and_then(|show| {
            let mut key = Output::new(&self.spec.keys);
            key.push(RowKind::Insert, &[self.key]);
            let text = show.run(&ChangeBatch::new(1, key.finish().ok()?).ok()?, 0).ok()?;
            Some(
                text.columns()[0]
                    .as_string_view_opt()?
                    .value(0)
                    .chars()
                    .take(KEY_CHARS_MAX)
                    .collect::<String>(),
            )
        });
        let key = shown.map_or_else(String::new, |shown| format!(" for the key {shown}"));
        format!("MATCH_RECOGNIZE with PATTERN ({}){key}", self.spec.text)
    }
}

impl Host for Key<'_, '_> {
    type Trail = Trail;

    #[inline]
    fn holds(&mut self, condition: usize, trail: &Trail, partial: usize) -> Result<bool> {
        let view = self.view(trail, 1 << self.spec.conditions[condition].0);
        if let Some(holds) = known(&view, condition, self.answers.get(partial)) {
            return Ok(holds);
        }
        // Most likely an error, which the program can explain.
        self.batches.conditions[condition].push(&view, 0, self.batches.now_ms)?;
        Ok(self.batches.test(condition)?[0])
    }

    #[inline]
    fn take(&mut self, trail: &mut Trail, step: usize) -> Result<()> {
        for (at, folded) in self.spec.aggregates.iter().enumerate() {
            if let Some(cell) = folded.cell.filter(|_| folded.variables >> step & 1 != 0) {
                let new = self.view(trail, 1 << step).fold(at)?;
                while trail.cells.len() <= cell {
                    trail.cells.push(Default::default());
                }
                trail.cells[cell] = new;
            }
        }
        trail.end = self.log.end();
        while trail.starts.len() <= step {
            trail.starts.push(trail.end - 1);
        }
        Ok(())
    }

    fn skip_target(&mut self, trail: &Trail, step: Option<(usize, bool)>) -> Result<Option<u64>> {
        let Some((step, is_from_last)) = step else { return Ok(Some(trail.end - 1)) };
        let target =
            self.view(trail, 0).locate(Row::Of { variables: 1 << step, is_from_last, offset: 0, back: 0 });
        let name = &self.automaton.names()[step];
        let reason = match target {
            None => format!("a match has no row of {name}"),
            Some(first) if first == trail.starts[0] => {
                "that is the first row of the match, which would repeat".into()
            }
            Some(_) => return Ok(target),
        };
        Err(Error::user(format!(
            "{} cannot skip to {name}: {reason}; skip to another variable, TO NEXT ROW or PAST LAST ROW",
            self.subject()
        )))
    }

    fn emit(&mut self, trail: &Trail, time: i64) -> Result<()> {
        let view = self.view(trail, 0);
        self.batches.keys.push(RowKind::Insert, &[self.key]);
        self.batches.measures.push(&view, time, self.batches.now_ms)?;
        if self.batches.measures.is_full() { self.batches.flush(self.out) } else { Ok(()) }
    }

    fn summarize(&mut self, trail: &Trail, summary: &mut Vec<u8>) -> bool {
        let view = self.view(trail, 0);
        for (operand, _) in self.spec.conditions.iter().flat_map(|(_, formula)| &formula.operands) {
            match *operand {
                Operand::Column(row @ Row::Of { variables, is_from_last, offset, back }, column) => {
                    let rows: u64 = view.ranges(variables).map(|range| range.end - range.start).sum();
                    put_int(rows.min(offset + 1) as i64, summary);
                    summary.extend_from_slice(view.column(row, column));
                    // Further rows move these to the offset.
                    for offset in 0..if is_from_last { offset.min(rows) } else { 0 } {
                        summary.extend_from_slice(
                            view.column(Row::Of { variables, is_from_last, offset, back }, column),
                        );
                    }
                }
                Operand::Aggregate(at) => {
                    let Some(cell) = self.spec.aggregates[at].cell else { return false };
                    let cell = trail.cells.get(cell).copied().unwrap_or_default();
                    put_int(cell.0, summary);
                    summary.extend(cell.1.to_le_bytes());
                }
                Operand::Column(Row::Current, _) | Operand::Classifier | Operand::Time => {}
            }
        }
        true
    }

    fn catch_up(&mut self, trail: &mut Trail, _since: u64, leader: &Trail) {
        trail.starts.extend_from_slice_copy(&leader.starts[trail.starts.len()..]);
        trail.cells.clone_from(&leader.cells);
        trail.end = leader.end;
    }

    fn refuse(&mut self, excess: Excess) -> Error {
        let (limit, what, option) = match excess {
            Excess::PartialMatches => {
                (self.spec.limits.partial_matches, "partial matches", "max-partial-matches")
            }
            Excess::Events => (self.spec.limits.events, "rows or partial matches", "max-rows"),
        };
        Error::user(format!("{} holds more than {limit} {what}", self.subject())).with_remedy(format!(
            "end them with WITHIN or a stricter DEFINE, or raise 'table.exec.pattern.{option}'"
        ))
    }

    fn parking(&self) -> Option<&dyn Parking<Trail>> {
        Some(self)
    }
}

impl Parking<Trail> for Key<'_, '_> {
    /// Of those that end together, the one whose earlier variables have more rows, as Flink usually chooses.
    fn rank(&self, one: &Trail, other: &Trail) -> Ordering {
        let ends =
            |trail: &Trail, variable: usize| trail.starts.get(variable + 1).copied().unwrap_or(trail.end);
        let by_variable = (0..self.automaton.names().len()).map(|at| ends(other, at).cmp(&ends(one, at)));
        by_variable.fold(one.end.cmp(&other.end), Ordering::then)
    }

    fn terms(&self, state: usize, trail: &Trail) -> Option<Terms> {
        self.loops.get(&state)?.terms(&self.view(trail, 0))
    }

    fn verdict(&self, condition: usize, node: &Node) -> Verdict {
        let (none, tried_as) = (Trail::default(), 1 << self.spec.conditions[condition].0);
        let found = self
            .loops
            .get(&node.state)
            .and_then(|it| it.verdict(&self.view(&none, tried_as), condition, node));
        found.unwrap_or(Verdict::Unknown)
    }

    fn extend(&self, trail: &mut Trail, end: u64) {
        trail.extend(end);
    }
}
