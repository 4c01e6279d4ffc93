//! Errors of rows that may only be passing states, such as a sum that is zero between the halves of an update.
//!
//! A calc or a join over retractions leaves such a row or pair out, and counts it in one task of the job. Its retraction fails in the same
//! way, and is counted off. An error that is still counted at a whole cut fails the job, before that checkpoint is
//! complete. After an edit, so does the retraction of a row that was never counted, since the earlier query has written it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Context;

use arrow_buffer::BooleanBuffer;
use serde::{Deserialize, Serialize};

use flott_dataflow::api::{ChangeStream, DataStream};
use flott_dataflow::batch::Batch;
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::cut::Cut;
use flott_dataflow::dead_letters::{self, Letter};
use flott_dataflow::element::{Barrier, Signal};
use flott_dataflow::operator::{Collector, Operator, OutputTag};
use flott_dataflow::snapshot::ListMode;
use flott_dataflow::stage::Flow;
use flott_expr::{Expr, Program};
use flott_schema::error::Labels;
use flott_schema::{Error, ErrorCode, Result};
use flott_table::join::{Condition, Shape};
use flott_table::stateful::Spec;

use super::bad_pairs::{PairTest, test_each};
use super::bad_rows::{Blame, in_parts};
use super::node::{Node, Step};
use super::operator::Operator as PlannedOperator;
use super::plan::Plan;
use super::stateless::Calc;
use crate::exprs::{may_fail_in_passing, refuses_values};
use crate::not_null::as_null_error;
use crate::settings::PlannerSettings;

/// The list in snapshots. Its items are [`Failure`]s.
const LIST: &str = "errors.1";
/// Further messages are counted together.
const MESSAGES_MAX: usize = 1000;
/// With a dead-letter table each row is a message of its own, and the job fails beyond this number.
const LETTERS_MAX: usize = 100_000;
/// In such a message, it precedes the place and the row.
const SEPARATOR: char = '\0';
/// In any other of an edited statement, it precedes the row's hash. Without that, the retraction of an old row would count off a new one.
const BEFORE_HASH: char = '\x01';
const HASH_DIGITS: usize = 16;
/// How long an error lasts before it asks for a checkpoint, or without checkpoints fails the job.
const PATIENCE_MS: i64 = 1000;

/// So many rows have come with an error, or have gone if it is negative.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Failure {
    rows: i64,
    message: String,
    labels: Labels,
}

impl Failure {
    fn new(
        operator: &str,
        blame: &Blame,
        (batch, row): (&ChangeBatch, usize),
        error: &Error,
        comes: bool,
    ) -> Self {
        let mut message = format!("operator '{operator}': {error}");
        let labels = as_null_error(error).as_ref().unwrap_or(error).labels();
        if blame.sends_letters {
            message += &format!("{SEPARATOR}{}{SEPARATOR}{}", blame.line, blame.data(batch, row));
        } else if blame.has_old_rows {
            message += &format!("{BEFORE_HASH}{:0HASH_DIGITS$x}", blame.identity(batch, row));
        }
        Failure { rows: if comes { 1 } else { -1 }, message, labels }
    }

    fn without_hash(&self) -> &str {
        let parts = self.message.rsplit_once(BEFORE_HASH).filter(|(_, hash)| hash.len() == HASH_DIGITS);
        parts.map_or(&self.message, |(message, _)| message)
    }

    fn error(&self) -> Error {
        let message = self.without_hash().split(SEPARATOR).next().unwrap_or_default();
        // Leaving out the retraction of a row that has gone on would keep that row.
        let origin = if self.rows < 0 {
            "; that is an old row, perhaps from before the query was edited, so change the query to accept it"
        } else {
            ""
        };
        ErrorCode::InvalidValue.error(format!("{message}{origin}")).with_labels(self.labels.clone())
    }
}

impl Plan {
    /// Whether an expression of the calc `at` may fail for a row that is retracted a moment later.
    pub(super) fn may_pass(&self, at: usize, expr: &Expr) -> bool {
        may_fail_in_passing(expr)
            || self.settings.awaits_invalid_values() && refuses_values(expr) && !self.has_rows_of_scans(at)
    }

    /// An invalid value that a source has sent is no passing state.
    fn has_rows_of_scans(&self, at: usize) -> bool {
        let (node, inputs) = &self.nodes[at];
        let relays = match &node.step {
            Step::Stateful { spec, .. } => matches!(
                spec,
                PlannedOperator::Convert { .. } | PlannedOperator::Rank(_) | PlannedOperator::FirstRow(_)
            ),
            step => matches!(step, Step::Scan(_) | Step::Calc { .. } | Step::Union | Step::Unnest(_)),
        };
        relays && inputs.iter().all(|input| self.has_rows_of_scans(*input))
    }
}

fn tag() -> OutputTag<Failure> {
    OutputTag::new("errors")
}

/// The rows that a program computes, and its errors.
pub fn calc(
    rows: &ChangeStream,
    name: &str,
    uid: &str,
    program: Program,
    blame: Blame,
) -> (ChangeStream, DataStream<Failure>) {
    let blame = Arc::new(blame);
    let make = move |ctx: &OperatorContext| Ok(Lenient(Calc(ctx.clone(), program.clone()), blame.clone()));
    let rows = rows.transform(name, make).uid(uid);
    (rows.clone(), rows.side_output(&tag()))
}

/// Adds the task that judges the errors of calcs and joins. Where all input ends, only those that are left then count.
pub fn judge(errors: &[DataStream<Failure>], uid: &str, is_bounded: bool, sends_letters: bool) {
    let Some((first, others)) = errors.split_first() else { return };
    let make = move |ctx: &OperatorContext| {
        Ok(Judge {
            ctx: ctx.clone(),
            is_bounded,
            sends_letters,
            counts: BTreeMap::new(),
            others: None,
            due_ms: i64::MAX,
        })
    };
    let judged =
        first.union(&Vec::from_iter(others)).global().transform("Errors", make).uid(uid).single_task();
    judged.env().with_node(judged.upstreams()[0].node, |node| node.is_inserted = true);
}

/// For a join over retractions whose condition may fail in passing: its operator, which sends such errors aside.
pub fn join(
    operator: &PlannedOperator,
    test: &PairTest,
    node: &Node,
    name: &str,
    settings: &PlannerSettings,
) -> Option<Arc<dyn Spec>> {
    let PlannedOperator::Join { spec, condition: Some(expr) } = operator else { return None };
    if settings.is_batch || spec.retracts == [false; 2] || node.retests || !may_fail_in_passing(expr) {
        return None;
    }
    let condition =
        LenientCondition { strict: test.strict.clone()?, name: name.into(), blame: test.blame.clone()? };
    operator.with_shape(Shape { condition: Some(Arc::new(condition)), ..spec.shape.clone() })
}

/// The errors of such a join, or of another operator that reports them.
pub fn errors_of(rows: &ChangeStream) -> DataStream<Failure> {
    rows.side_output(&tag())
}

/// The condition of the join with this name. A pair for which it fails is no match.
///
/// It offers no operands: a search could skip the retraction of a pair whose error was counted.
struct LenientCondition {
    strict: Arc<dyn Condition>,
    name: String,
    blame: Arc<Blame>,
}

impl std::fmt::Debug for LenientCondition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.strict.fmt(f)
    }
}

impl Condition for LenientCondition {
    fn reads(&self, column: usize) -> bool {
        self.strict.reads(column)
    }

    fn test(&self, pairs: &ChangeBatch, now_ms: i64) -> Result<BooleanBuffer> {
        self.strict.test(pairs, now_ms)
    }

    fn test_changes(
        &self,
        pairs: &ChangeBatch,
        comes: &dyn Fn(usize) -> bool,
        now_ms: i64,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<BooleanBuffer> {
        test_each(&*self.strict, pairs, now_ms, |pair, error| {
            out.side(&tag(), Failure::new(&self.name, &self.blame, (pairs, pair), &error, comes(pair)));
            Ok(())
        })
    }
}

/// Counts the error of a row, or counts it off for a retraction.
pub fn report(
    ctx: &OperatorContext,
    blame: &Blame,
    (batch, row): (&ChangeBatch, usize),
    error: &Error,
    out: &mut ColumnarOutput<'_>,
) {
    let comes = matches!(batch.kinds().get(row), RowKind::Insert | RowKind::UpdateAfter);
    out.side(&tag(), Failure::new(&ctx.name, blame, (batch, row), error, comes));
}

struct Lenient(Calc, Arc<Blame>);

impl ColumnarOperator for Lenient {
    fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        self.0.open(ctx)
    }

    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let Calc(ctx, program) = &self.0;
        in_parts(
            &batch,
            |rows| program.run(rows, ctx.task.now_ms()),
            |part| match part {
                Ok(rows) => out.push(rows),
                Err((row, error)) => {
                    report(ctx, &self.1, (&batch, row), &error, out);
                    Ok(())
                }
            },
        )
    }

    fn signal(&mut self, signal: Signal, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        self.0.signal(signal, out)
    }

    fn close(&mut self) -> Result<()> {
        self.0.close()
    }
}

struct Judge {
    ctx: OperatorContext,
    is_bounded: bool,
    sends_letters: bool,
    /// By message. None has zero rows.
    counts: BTreeMap<String, Failure>,
    /// Stands for the messages that found no room.
    others: Option<Failure>,
    due_ms: i64,
}

impl Judge {
    fn count(&mut self, mut failure: Failure) {
        // Before the edit, errors were counted by their message alone.
        if failure.rows < 0
            && !self.counts.contains_key(&failure.message)
            && self.counts.contains_key(failure.without_hash())
        {
            failure.message = failure.without_hash().into();
        }
        // While others are counted, a new message may belong to one of them.
        let has_room = self.others.is_none()
            && self.counts.len() < if self.sends_letters { LETTERS_MAX } else { MESSAGES_MAX };
        match (self.counts.get_mut(&failure.message), &mut self.others) {
            (Some(known), _) if known.rows + failure.rows == 0 => _ = self.counts.remove(&failure.message),
            (Some(known), _) => known.rows += failure.rows,
            (None, _) if has_room => _ = self.counts.insert(failure.message.clone(), failure),
            (None, Some(others)) => others.rows += failure.rows,
            (None, others) => *others = Some(failure),
        }
        self.others.take_if(|others| others.rows == 0);
        let is_timed = !self.is_bounded && self.all().next().is_some();
        self.due_ms = if is_timed { self.due_ms.min(self.ctx.task.now_ms() + PATIENCE_MS) } else { i64::MAX };
    }

    fn is_of_old_row(&self, failure: &Failure) -> bool {
        let keys = [&failure.message, failure.without_hash()];
        failure.rows < 0
            && keys[0] != keys[1]
            && self.others.is_none()
            && !keys.iter().any(|key| self.counts.contains_key(*key))
    }

    fn all(&self) -> impl Iterator<Item = &Failure> {
        self.counts.values().chain(&self.others)
    }

    fn verdict(&mut self) -> Result<()> {
        // A row that was sent is forgotten, and so is its retraction later.
        let sends = self.sends_letters && self.others.is_none();
        for (text, Failure { rows, .. }) in
            self.counts.extract_if(.., |text, _| sends && text.contains(SEPARATOR))
        {
            let mut parts = text.rsplitn(3, SEPARATOR).map(String::from);
            let [data, place, reason] = [(); 3].map(|()| parts.next().unwrap_or_default());
            let letter = Letter { place, reason, data, ..Letter::default() };
            (0..rows).try_for_each(|_| dead_letters::send(&self.ctx.metrics, letter.clone()))?;
        }
        self.due_ms = i64::MAX;
        self.all().next().map(Failure::error).map_or(Ok(()), Err)
    }
}

impl Operator for Judge {
    type In = Failure;
    type Out = ();

    fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        let items = ctx.state.as_ref().map_or(Ok(Vec::new()), |state| state.list(LIST))?;
        // The last item stands for the others.
        let mut failures =
            items.iter().map(|item| decode_value::<Option<Failure>>(item)).collect::<Result<Vec<_>>>()?;
        let others = failures.pop().flatten();
        failures.into_iter().flatten().for_each(|failure| self.count(failure));
        self.others = others;
        Ok(())
    }

    fn process(&mut self, batch: Batch<Failure>, _out: &mut Collector<()>) -> Result<()> {
        for failure in batch.records {
            // The new half of an update must not count off the old one.
            if self.is_of_old_row(&failure) {
                return Err(failure.error());
            }
            self.count(failure);
        }
        Ok(())
    }

    fn before_snapshot(&mut self, _out: &mut Collector<()>) -> Result<()> {
        if self.ctx.task.snapshots.cut() == Cut::Whole && !self.is_bounded { self.verdict() } else { Ok(()) }
    }

    fn snapshot(&mut self, _barrier: &Barrier) -> Result<()> {
        let Some(state) = self.ctx.state.as_ref().filter(|_| self.all().next().is_some()) else {
            return Ok(());
        };
        let mut items = Vec::new();
        for failure in self.counts.values().map(Some).chain([self.others.as_ref()]) {
            encode_value(&failure, items.push_mut(Vec::new()))?;
        }
        state.set_list(LIST, ListMode::Split, "", items)
    }

    fn signal(&mut self, signal: Signal, out: &mut Collector<()>) -> Result<Flow> {
        if signal == Signal::EndOfInput {
            self.verdict()?;
        }
        out.signal(signal)
    }

    fn poll(&mut self, now_ms: i64, _cx: &mut Context<'_>, _out: &mut Collector<()>) -> Result<Flow> {
        if self.due_ms <= now_ms {
            if !self.ctx.task.snapshots.last_commit_waits() {
                self.verdict()?;
            }
            self.ctx.task.snapshots.request();
            self.due_ms = if self.all().next().is_some() { now_ms + PATIENCE_MS } else { i64::MAX };
        }
        Ok(Flow::Done)
    }

    fn next_deadline_ms(&self) -> i64 {
        self.due_ms
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use flott_dataflow::context::{Settings, TaskContext};

    use super::*;

    /// An item of `errors.1`, as versions without hashes wrote it: one row with the message `zero`.
    const FROZEN: &[u8] = b"\x01\x02\x04zero\x01\x04code\x0dinvalid-value";

    #[test]
    fn an_error_from_before_an_edit_is_counted_off_after_it() {
        let task = Rc::new(TaskContext::new("job", "errors", 0, 1, 128, Settings::default()));
        let (ctx, counts) = (OperatorContext::new(task, "errors", "errors"), BTreeMap::new());
        let mut judge =
            Judge { ctx, is_bounded: true, sends_letters: false, counts, others: None, due_ms: 0 };
        let stored = decode_value::<Option<Failure>>(FROZEN).unwrap().unwrap();
        judge.count(stored.clone());
        assert_eq!(judge.verdict().unwrap_err().message(), "zero");
        let retraction = Failure { rows: -1, message: format!("zero{BEFORE_HASH}{:016x}", 7), ..stored };
        assert!(!judge.is_of_old_row(&retraction));
        judge.count(retraction.clone());
        judge.verdict().unwrap();
        assert!(judge.is_of_old_row(&retraction));
    }
}
