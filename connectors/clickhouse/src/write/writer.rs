//! The writer of a task. Its thread encodes rows, and either inserts them or holds them for the next checkpoint.

use std::rc::Rc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use flott_connector_base::columns::size_bytes;
use flott_connector_base::retry::Stop;
use flott_connector_base::write::{self, Destination, Refused, UpsertSink, WriteClient};
use flott_connectors::OnBadRecord;
use flott_dataflow::batch::Batch;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::{OperatorContext, TaskContext};
use flott_dataflow::notices;
use flott_dataflow::sink::{Sink, SinkWriter};
use flott_schema::{Error, ErrorKind, Result};

use super::block::{Block, Layout, Staged, fresh_token};
use super::options::{Guarantee, Strategy};
use super::plan::{Plan, Role};
use super::rows::{Encoded, Memory, WAIT_FOR_INSERT, encode};
use super::target::{JUST_NOW, Target};
use super::version::{Scale, Versions};
use super::{TableWrite, dedup};

/// A release with long support that reads `RowBinaryWithDefaults`.
const DEFAULTS_SINCE: (u32, u32) = (24, 3);
/// Before a row is called bad, an older definition of the table is read again: an enum may have grown.
const RECENT: Duration = Duration::from_secs(1);

/// What a task shares with its thread, across connections.
struct Run {
    write: TableWrite,
    has_checkpoints: bool,
    tasks: u32,
    /// One task speaks for all.
    warns: bool,
    stop: Stop,
    held_bytes: Arc<AtomicUsize>,
    /// The thread locks it for a whole request, and the task only while there is none.
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    memory: Memory,
    blocks: Vec<Block>,
    /// A request without an answer, with its token. Its retry must not differ.
    unanswered: Option<(Layout, Encoded, String)>,
    parts_before: Option<u64>,
    warnings: Vec<String>,
}

impl Run {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn warn(&self, state: &mut State, warning: String) {
        if self.warns && !state.warnings.contains(&warning) {
            notices::say(&warning);
            state.warnings.push(warning);
        }
    }

    /// While a request is repeated, the row that a delete waits for may be behind it.
    fn check_deletes(&self, state: &State) -> Result<()> {
        let wait = WAIT_FOR_INSERT + self.write.buffering.interval;
        if state.unanswered.is_some() { Ok(()) } else { state.memory.check_deletes(wait) }
    }

    fn plan(&self, target: &Target) -> Result<Plan> {
        Plan::new(&self.write, &target.table, target.client.version >= DEFAULTS_SINCE)
    }

    /// Whether rows wait for their checkpoint.
    fn holds(&self, target: &Target, plan: &Plan) -> Result<bool> {
        let (write, what) = (&self.write, self.write.address.describe());
        if plan.replaces || write.guarantee == Guarantee::AtLeastOnce {
            return Ok(false);
        }
        let is_demanded = write.guarantee == Guarantee::ExactlyOnce;
        if is_demanded && !write.key.is_empty() {
            return Err(Error::configuration(format!(
                "{what} is no ReplacingMergeTree, which 'exactly-once' needs for a primary key"
            ))
            .with_remedy("remove the key"));
        }
        let flaw = dedup::flaw(&target.client, &target.table, &plan.layout, self.tasks)?;
        let holds = flaw.is_none() && self.has_checkpoints;
        match flaw.map_or_else(
            || dedup::lesser_flaw(&target.client, &target.table, &plan.layout, self.tasks),
            |why| Ok(Some(why)),
        )? {
            // A sign that is written twice is never cancelled.
            Some(why) if is_demanded || write.strategy == Strategy::Collapse => {
                return Err(Error::configuration(format!("{what} cannot be written exactly once: {why}")));
            }
            Some(why) => self.warn(&mut self.state(), format!("a failure may repeat rows of {what}: {why}")),
            None => {}
        }
        Ok(holds)
    }
}

struct Connector(Arc<Run>);

impl Destination for Connector {
    fn describe(&self) -> String {
        self.0.write.address.describe()
    }

    fn connect(&self) -> Result<Box<dyn WriteClient>> {
        let (run, target) = (self.0.clone(), Target::connect(&self.0.write.address)?);
        let plan = run.plan(&target)?;
        let holds = run.holds(&target, &plan)?;
        plan.warnings.iter().for_each(|warning| run.warn(&mut run.state(), warning.clone()));
        Ok(Box::new(Client { run, target, plan, holds }))
    }
}

struct Client {
    run: Arc<Run>,
    target: Target,
    plan: Plan,
    holds: bool,
}

impl WriteClient for Client {
    fn write(&mut self, rows: &ChangeBatch) -> Result<Vec<Refused>> {
        let run = self.run.clone();
        let state = &mut *run.state();
        let (layout, encoded, token) = match state.unanswered.take() {
            Some(request) => request,
            None => {
                let encoded = self.encode(state, rows)?;
                let fails = encoded.refused.iter().any(|refused| {
                    run.write.on_bad_row == OnBadRecord::Fail || refused.error.kind() != ErrorKind::BadInput
                });
                if fails || encoded.rows == 0 {
                    return Ok(encoded.refused);
                }
                if self.holds {
                    return self.hold(state, &encoded).map(|()| encoded.refused);
                }
                (self.plan.layout.clone(), encoded, fresh_token())
            }
        };
        match self.target.insert(&layout, &encoded.bytes, &token, &run.stop) {
            Err(error) if error.kind() == ErrorKind::Io => {
                state.unanswered = Some((layout, encoded, token));
                Err(error)
            }
            other => other.map(|()| encoded.refused),
        }
    }
}

impl Client {
    fn replan(&mut self, age: Duration) -> Result<bool> {
        let is_new = self.target.refresh(age)?;
        if is_new {
            self.plan = self.run.plan(&self.target)?;
        }
        Ok(is_new)
    }

    fn encode(&mut self, state: &mut State, rows: &ChangeBatch) -> Result<Encoded> {
        match self.holds {
            true if state.blocks.is_empty() => _ = self.replan(RECENT)?,
            false if !self.target.checks_types(&self.plan.layout) => _ = self.replan(JUST_NOW)?,
            _ => {}
        }
        self.advance_versions(&mut state.memory, rows)?;
        let mut encoded = encode(&self.run.write, &self.plan, &mut state.memory, rows)?;
        if !encoded.refused.is_empty() && self.replan(RECENT)? {
            encoded = encode(&self.run.write, &self.plan, &mut state.memory, rows)?;
        }
        self.run.check_deletes(state).map(|()| encoded)
    }

    fn advance_versions(&self, memory: &mut Memory, rows: &ChangeBatch) -> Result<()> {
        let Some(at) = self.plan.slots.iter().position(|slot| slot.role == Role::Version) else {
            return Ok(());
        };
        let slot = &self.plan.slots[at];
        let is_needed = slot.column.is_none_or(|column| rows.columns()[column].logical_null_count() > 0);
        if let Some(scale) = Scale::of(&slot.kind).filter(|_| is_needed && memory.versions.is_none()) {
            let greatest = self.target.greatest(&self.plan.layout.columns[at].0, &slot.kind, scale)?;
            memory.versions = Some(Versions::after(scale, greatest));
        }
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        memory.versions.iter_mut().for_each(|versions| versions.advance(now.as_nanos() as i128));
        Ok(())
    }

    fn hold(&self, state: &mut State, encoded: &Encoded) -> Result<()> {
        let fits = |block: &Block| {
            block.layout == self.plan.layout && block.has_room(encoded.rows, encoded.bytes.len())
        };
        if !state.blocks.last().is_some_and(fits) {
            // This question also holds back the input while the server is away.
            let (client, engine) = (&self.target.client, self.target.table.storage());
            let parts = dedup::parts_so_far(client, engine)?;
            if self.run.warns
                && let Some((now, before)) = parts.zip(state.parts_before)
            {
                let window = dedup::window(client, engine)?;
                if now.saturating_sub(before) > window / 2 {
                    let (what, remedy) = (self.target.address.describe(), dedup::remedy(engine, window));
                    self.run.warn(
                        state,
                        format!("{what} may forget inserts before a restart repeats them; run {remedy}"),
                    );
                }
            }
            state.parts_before = parts;
            let (table, layout) = (self.target.table.engine.table.clone(), self.plan.layout.clone());
            state.blocks.push(Block::new(table, layout, parts, &self.run.held_bytes));
        }
        state.blocks.last_mut().into_iter().for_each(|block| block.push(encoded.rows, &encoded.bytes));
        Ok(())
    }
}

/// How long a task pauses after so many bytes. Between commits it cannot stop, since the barrier that ends the holding
/// is behind its input. So above the limit it takes 4 MiB a second, and half of that with each further quarter.
fn pause_ms(held: usize, limit: usize, bytes: usize) -> i64 {
    let Some(excess) = held.checked_sub(limit) else { return 0 };
    (bytes * 1000).div_ceil((4 << 20) >> (excess / limit.div_ceil(4)).min(6)) as i64
}

pub struct Writer {
    inner: write::Writer,
    run: Arc<Run>,
    task: Rc<TaskContext>,
    resumes_at_ms: Option<i64>,
    has_paused: bool,
}

impl Writer {
    pub fn new(write: &TableWrite, ctx: &OperatorContext) -> Result<Self> {
        let (task, what) = (ctx.task.clone(), write.address.describe());
        let has_checkpoints = task.snapshots.last_commit_waits();
        if !has_checkpoints && write.key.is_empty() {
            if write.guarantee == Guarantee::ExactlyOnce {
                return Err(Error::configuration(
                    "'exactly-once' needs checkpoints; SET 'execution.checkpointing.interval' in streaming mode",
                ));
            }
            if task.attempt > 0 && task.subtask == 0 && write.guarantee != Guarantee::AtLeastOnce {
                notices::say(&format!(
                    "the job has no checkpoints, so its restart may repeat rows of {what}"
                ));
            }
        }
        let (write, tasks, warns) = (write.clone(), task.parallelism, task.subtask == 0);
        let (stop, held_bytes, state) = Default::default();
        let run = Arc::new(Run { write, has_checkpoints, tasks, warns, stop, held_bytes, state });
        // Without the key: only the server's engine says whether a later row replaces an earlier one.
        let sink = UpsertSink {
            buffering: run.write.buffering,
            retry: run.write.retry,
            on_bad_row: run.write.on_bad_row.clone(),
            ..UpsertSink::new(Arc::new(Connector(run.clone())), run.write.columns.clone(), Vec::new())
        };
        Ok(Writer {
            inner: sink.fenced(flott_types::connector::Write::delivery(&run.write)).writer(ctx)?,
            run,
            task,
            resumes_at_ms: None,
            has_paused: false,
        })
    }
}

impl SinkWriter<ChangeBatch> for Writer {
    type Committable = Staged;

    fn write(&mut self, batch: Batch<ChangeBatch>) -> Result<()> {
        let (held, limit) = (self.run.held_bytes.load(Relaxed), self.run.write.held_bytes_max);
        if held >= limit {
            let pause = pause_ms(held, limit, batch.records.iter().map(size_bytes).sum());
            self.resumes_at_ms = Some(self.resumes_at_ms.unwrap_or(self.task.now_ms()) + pause);
            if !std::mem::replace(&mut self.has_paused, true) {
                notices::say(&format!(
                    "rows for {} fill 'sink.max-held-bytes' and slow the job down; raise that, or checkpoint more often",
                    self.run.write.address.describe()
                ));
            }
        }
        self.inner.write(batch)
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Result<Poll<()>> {
        // A commit ends without a barrier, so it is safe to wait for. The inner writer's deadline polls again.
        let write = &self.run.write;
        let is_full =
            self.run.held_bytes.load(Relaxed) >= write.held_bytes_max && write.committing.is_under_way();
        Ok(if self.inner.poll_ready(cx)?.is_ready() && self.resumes_at_ms.is_none() && !is_full {
            Poll::Ready(())
        } else {
            Poll::Pending
        })
    }

    fn next_deadline_ms(&self) -> i64 {
        self.inner.next_deadline_ms().min(self.resumes_at_ms.unwrap_or(i64::MAX))
    }

    fn on_deadline(&mut self, now_ms: i64) -> Result<()> {
        self.resumes_at_ms.take_if(|at_ms| *at_ms <= now_ms);
        self.inner.on_deadline(now_ms)?;
        // No further row may come to trigger this check.
        self.run.state.try_lock().map_or(Ok(()), |state| self.run.check_deletes(&state))
    }

    fn poll_prepare(&mut self, end_of_input: bool, cx: &mut Context<'_>) -> Result<Poll<()>> {
        self.inner.poll_prepare(end_of_input, cx)
    }

    fn prepare_commit(&mut self, end_of_input: bool) -> Result<Vec<Staged>> {
        self.inner.prepare_commit(end_of_input)?;
        let mut state = self.run.state();
        state.memory.check_deletes(Duration::ZERO)?;
        Ok(state.blocks.drain(..).map(Staged::V1).collect())
    }

    fn close(&mut self) -> Result<()> {
        self.run.stop.set();
        self.inner.close()
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.run.stop.set();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_with_what_is_held_and_always_end() {
        let pauses = [99, 100, 125, 150, usize::MAX].map(|held| pause_ms(held, 100, 1 << 20));
        assert_eq!(pauses, [0, 250, 500, 1000, 16_000]);
    }
}
