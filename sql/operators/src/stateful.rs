//! Runs a stateful operator: paces its output, and refuses state that another query wrote.

use std::sync::Arc;
use std::task::Context;

use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::cut::Cut;
use flott_dataflow::element::{Barrier, MAX_WATERMARK, Signal};
use flott_dataflow::snapshot::ListMode;
use flott_dataflow::stage::Flow;
use flott_schema::{Error, ErrorCode, Result};
use serde::{Deserialize, Serialize};

use crate::row::with_time_origin;
use crate::state::{Ttl, runs};
use crate::window::Assign;

/// The list state that holds a [`Signature`].
pub const LIST: &str = "query";
/// Steps before other tasks get the thread.
const STEPS_MAX: usize = 16;
/// Without checkpoints nothing tells that the input so far is empty, but this much time.
const BEGINS_AFTER_MS: i64 = 1000;

/// An operator with keyed state. Long work comes in steps, which return whether more may be left.
pub trait Stateful {
    fn process(&mut self, input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()>;

    /// Asks it to answer the rows of a batch one by one. If it cannot, it gets batches that have each key once.
    fn answer_in_turn(&mut self) -> bool {
        false
    }

    /// A step of what `process` left, or of what processing time made due. Input and signals wait for it.
    fn resume(&mut self, _out: &mut ColumnarOutput<'_>) -> Result<bool> {
        Ok(false)
    }

    /// Starts on the input that `process` has held back, since a barrier has come or the input is idle. Returns whether `resume` has such work.
    fn release(&mut self) -> Result<bool> {
        Ok(false)
    }

    /// When `resume` next has work.
    fn next_deadline_ms(&self) -> i64 {
        i64::MAX
    }

    /// A step of what a watermark made due.
    fn fire(&mut self, _watermark: i64, _out: &mut ColumnarOutput<'_>) -> Result<bool> {
        Ok(false)
    }

    /// How far the output's watermark trails the input's.
    fn lag_ms(&self) -> i64 {
        0
    }

    /// Emits the result for no rows, if none have come. Called once if the input is endless.
    fn begin(&mut self, _out: &mut ColumnarOutput<'_>) -> Result<()> {
        Ok(())
    }

    fn freeze(&mut self) -> Result<()>;
}

/// The plan of a stateful operator.
pub trait Spec: std::fmt::Debug + Send + Sync {
    /// Operators whose state is bounded by time ignore `ttl`.
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>>;

    /// Whether a job may go on from a snapshot that lacks this operator.
    fn may_start_empty(&self) -> bool {
        false
    }
}

/// An operator that emits the row of each key that a batch touches, or its delete, even if nothing has changed.
///
/// After a failure, a sink without transactions holds rows from beyond the snapshot. Changes that cancel within one
/// batch of the replay would otherwise leave them there. The state is that of the plain operator.
#[derive(Debug)]
pub struct Repeating<S>(pub S);

/// What the state of an operator means.
#[derive(Clone, Debug)]
pub struct Signature {
    /// Its keys, types and functions. State of another layout cannot be read.
    pub layout: String,
    /// The steps that compute its input. After a change, results would mix two queries.
    pub lineage: String,
    pub accepts_change: bool,
}

/// What the planner found for an operator in the snapshot from which its job starts, and judged fit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Inherited {
    Nothing,
    State { layout: String, lineage: String },
}

impl Signature {
    /// The layout and the lineage in an item of [`LIST`].
    pub fn read(item: &[u8]) -> Result<(String, String)> {
        decode_value(item)
    }

    pub(crate) fn save(&self, ctx: &OperatorContext) -> Result<()> {
        let Some(state) = &ctx.state else { return Ok(()) };
        let mut item = Vec::new();
        encode_value(&(&self.layout, &self.lineage), &mut item)?;
        state.set_list(LIST, ListMode::Union, "", vec![item])
    }

    pub(crate) fn check(&self, ctx: &OperatorContext, may_start_empty: bool) -> Result<()> {
        self.check_heir(ctx, may_start_empty, None)
    }

    fn check_heir(
        &self,
        ctx: &OperatorContext,
        may_start_empty: bool,
        inherited: Option<&Inherited>,
    ) -> Result<()> {
        if let Some(state) = ctx.state.as_ref().filter(|state| !state.is_restored()) {
            // Declares the layout to those who compare the job with a snapshot before it starts.
            state.list_as(LIST, &self.layout)?;
        }
        let restored =
            ctx.state.as_ref().filter(|state| state.is_restored() && !ctx.task.snapshots.had_finished());
        let Some(state) = restored else { return Ok(()) };
        let saved = state.list(LIST)?.first().map(|item| Self::read(item)).transpose()?;
        let found = saved
            .clone()
            .map_or(Inherited::Nothing, |(layout, lineage)| Inherited::State { layout, lineage });
        if inherited == Some(&found) {
            return Ok(());
        }
        let (change, remedy) = match saved {
            Some((layout, _)) if layout != self.layout => (
                format!("its state is of {layout}, but the query needs {}", self.layout),
                "start without the snapshot",
            ),
            Some((_, lineage)) if lineage == self.lineage => return Ok(()),
            None if may_start_empty => return Ok(()),
            _ if self.accepts_change => return Ok(()),
            Some((_, lineage)) => (
                format!("the input was {lineage} and is now {}", self.lineage),
                "SET 'table.exec.accept-changed-query' = 'true' to mix the results of both",
            ),
            None => (
                format!("it has no state for {}", self.layout),
                "SET 'table.exec.accept-changed-query' = 'true' to start that part empty",
            ),
        };
        Err(Error::configuration(format!("the query has changed since the snapshot: {change}"))
            .with_code(ErrorCode::IncompatibleState)
            .with_remedy(format!("run the original query, or {remedy}")))
    }
}

pub struct Runner {
    ctx: OperatorContext,
    spec: Arc<dyn Spec>,
    signature: Option<Signature>,
    inherited: Option<Inherited>,
    ttl: Ttl,
    time_origin: String,
    /// The number of key columns, if the changes of different keys must leave in the order of their causes.
    ordered_keys: Option<usize>,
    /// It is subtracted from each watermark.
    delay_ms: i64,
    /// The output's watermark stays before the start of those of these windows that are open.
    windows: Vec<Assign>,
    operator: Option<Box<dyn Stateful>>,
    pause: Pause,
    /// When [`Stateful::begin`] is due, unless a whole cut comes first.
    begins_ms: Option<i64>,
    /// A signal was forwarded and waits downstream, so nothing may be emitted.
    is_forwarding: bool,
}

#[derive(PartialEq)]
enum Pause {
    None,
    Yielded,
    Congested,
}

impl Runner {
    pub fn new(ctx: &OperatorContext, spec: Arc<dyn Spec>, signature: Signature) -> Self {
        Runner { signature: Some(signature), ..Runner::stateless(ctx, spec) }
    }

    /// For an operator that only needs its output paced. It leaves nothing in snapshots.
    pub fn stateless(ctx: &OperatorContext, spec: Arc<dyn Spec>) -> Self {
        Runner {
            ctx: ctx.clone(),
            spec,
            signature: None,
            inherited: None,
            ttl: Ttl::default(),
            time_origin: String::new(),
            ordered_keys: None,
            delay_ms: 0,
            windows: Vec::new(),
            operator: None,
            pause: Pause::None,
            begins_ms: None,
            is_forwarding: false,
        }
    }

    pub fn expiring(self, ttl: Ttl) -> Self {
        Runner { ttl, ..self }
    }

    /// Names the columns and tables of its event times, for errors.
    pub fn timed_by(self, time_origin: String) -> Self {
        Runner { time_origin, ..self }
    }

    /// Between several tasks there is no order to keep.
    pub fn keeping_order(self, keys: Option<usize>) -> Self {
        Runner { ordered_keys: keys.filter(|_| self.ctx.task.parallelism == 1), ..self }
    }

    /// For an operator that must not fire before the watermark is so much past its time.
    pub fn delayed(self, delay_ms: i64) -> Self {
        Runner { delay_ms, ..self }
    }

    /// For an operator that emits rows when their windows close, to a reader that goes by their own times.
    pub fn trailing(self, windows: Vec<Assign>) -> Self {
        Runner { windows, ..self }
    }

    pub fn inheriting(self, inherited: Option<Inherited>) -> Self {
        Runner { inherited, ..self }
    }

    /// Gives the operator a result while its endless input is empty.
    pub fn beginning(self, begins: bool) -> Self {
        let task = &self.ctx.task;
        let begins_ms =
            if task.snapshots.last_commit_waits() { i64::MAX } else { task.now_ms() + BEGINS_AFTER_MS };
        Runner { begins_ms: begins.then_some(begins_ms), ..self }
    }

    fn begin(&mut self, out: &mut ColumnarOutput<'_>) -> Result<()> {
        match self.begins_ms.take() {
            Some(_) if !self.ctx.task.snapshots.had_finished() => self.operator()?.begin(out),
            _ => Ok(()),
        }
    }

    fn operator(&mut self) -> Result<&mut Box<dyn Stateful>> {
        self.operator.as_mut().ok_or_else(|| Error::internal("an operator is used before it is opened"))
    }

    fn run(
        &mut self,
        out: &mut ColumnarOutput<'_>,
        step: impl Fn(&mut dyn Stateful, &mut ColumnarOutput<'_>) -> Result<bool>,
    ) -> Result<Flow> {
        self.pause = Pause::None;
        for _ in 0..STEPS_MAX {
            if self.is_forwarding || !step(self.operator()?.as_mut(), out)? {
                return Ok(Flow::Done);
            }
            if out.is_congested() {
                self.pause = Pause::Congested;
                return Ok(Flow::Again);
            }
        }
        self.pause = Pause::Yielded;
        Ok(Flow::Again)
    }
}

impl ColumnarOperator for Runner {
    fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        if let Some(signature) = &self.signature {
            signature.check_heir(ctx, self.spec.may_start_empty(), self.inherited.as_ref())?;
        }
        let operator = self.operator.insert(self.spec.open(ctx, self.ttl)?);
        self.ordered_keys = self.ordered_keys.filter(|_| !operator.answer_in_turn());
        Ok(())
    }

    fn process(&mut self, input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let runs = self.ordered_keys.map(|keys| runs(&batch, keys));
        let mut take = |batch| {
            let operator = self.operator()?;
            while operator.resume(out)? {}
            operator
                .process(input.into(), batch, out)
                .map_err(|error| with_time_origin(error, &self.time_origin))
        };
        match runs {
            Some(runs) => runs.into_iter().try_for_each(take),
            None => take(batch),
        }
    }

    fn poll(&mut self, now_ms: i64, _cx: &mut Context<'_>, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        if self.begins_ms.is_some_and(|begins_ms| begins_ms <= now_ms) && !self.is_forwarding {
            self.begin(out)?;
        }
        self.run(out, |operator, out| operator.resume(out))
    }

    fn next_deadline_ms(&self) -> i64 {
        match (&self.pause, &self.operator) {
            (Pause::Yielded, _) => i64::MIN,
            (Pause::None, Some(operator)) if !self.is_forwarding => {
                operator.next_deadline_ms().min(self.begins_ms.unwrap_or(i64::MAX))
            }
            _ => i64::MAX,
        }
    }

    fn signal(&mut self, mut signal: Signal, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        // While this task is idle, others may advance the watermark past the rows that it holds.
        if matches!(signal, Signal::Idle(_)) && self.release(out)? == Flow::Again {
            return Ok(Flow::Again);
        }
        if let Signal::Watermark(watermark) = &mut signal
            && *watermark < MAX_WATERMARK
        {
            *watermark = watermark.saturating_sub(self.delay_ms);
        }
        let due = match signal {
            Signal::Watermark(watermark) => Some(watermark),
            Signal::EndOfInput => Some(MAX_WATERMARK),
            Signal::Idle(_) | Signal::Barrier(_) => None,
        };
        if let Some(watermark) = due
            && self.run(out, |operator, out| operator.fire(watermark, out))? == Flow::Again
        {
            return Ok(Flow::Again);
        }
        if let Signal::Watermark(watermark) = &mut signal
            && *watermark < MAX_WATERMARK
        {
            let own = watermark.saturating_sub(self.operator()?.lag_ms());
            *watermark = self.windows.iter().map(|window| window.before_open(own)).fold(own, i64::min);
        }
        let flow = out.signal(signal)?;
        self.is_forwarding = flow == Flow::Again;
        Ok(flow)
    }

    fn release(&mut self, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        self.run(out, |operator, out| Ok(operator.release()? && operator.resume(out)?))
    }

    fn before_snapshot(&mut self, out: &mut ColumnarOutput<'_>) -> Result<()> {
        // In a chain, the barrier may have flushed a batch out of the operator before this one.
        while self.signature.is_none() && self.operator()?.resume(out)? {}
        if self.ctx.task.snapshots.cut() == Cut::Whole { self.begin(out) } else { Ok(()) }
    }

    fn snapshot(&mut self, _barrier: &Barrier) -> Result<()> {
        self.signature.iter().try_for_each(|signature| signature.save(&self.ctx))?;
        self.operator()?.freeze()
    }
}
