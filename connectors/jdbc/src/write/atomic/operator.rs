//! The one task of a database's sinks. Barriers pass while a transaction runs: its rows stay in state until it commits.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Context;
use std::time::Instant;

use flott_connector_base::write::fence::task_id;
use flott_dataflow::batch::DataBatch;
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::{Barrier, Signal};
use flott_dataflow::snapshot::{CheckpointListener, ListMode};
use flott_dataflow::stage::Flow;
use flott_schema::{Error, Result};
use flott_types::held::{Cursor, Held, HeldTable, JointInput};

use super::link::{Link, Report, Share, Work};
use super::session::{self, Plan};
use crate::write::marker::Committed;
use crate::write::options::TableWrite;

/// While a transaction runs, the task takes so much input, and half of what the transaction has written. Barriers then
/// keep moving, and the next transaction is no larger.
const CREDIT_BYTES: usize = 16 << 20;
/// The list in snapshots. While changes are due, its item names the marker under which they may be committed.
const MARKER: &str = "jdbc-marker.1";
/// The list whose item is a [`Committed`].
const COMMITTED: &str = "jdbc-commits.1";
/// The vertex's name lists no more tables.
const NAMED_MAX: usize = 8;

pub fn build(inputs: Vec<JointInput>, uid: &str, others: Vec<String>) -> Result<()> {
    let own = |input: &JointInput| input.member.downcast_ref::<TableWrite>().cloned();
    let writes = inputs.iter().map(own).collect::<Option<Vec<_>>>();
    let streams = Vec::from_iter(inputs.iter().map(|input| input.rows.global()));
    let (Some(writes), Some((first, rest))) = (writes, streams.split_first()) else {
        return Err(Error::internal("a group of 'jdbc' has no sink, or a foreign one"));
    };
    writes.iter().try_for_each(|write| write.on_bad_row.check())?;
    // The marker keeps late requests out.
    let tables =
        Vec::from_iter(inputs.into_iter().map(|input| HeldTable { needs_repair: false, ..input.table }));
    let mut names = Vec::from_iter(tables.iter().take(NAMED_MAX).map(|table| &*table.name)).join(", ");
    if tables.len() > NAMED_MAX {
        names += &format!(" and {} more", tables.len() - NAMED_MAX);
    }
    let members = Arc::new(Members { writes, tables, others });
    let make = move |ctx: &OperatorContext| {
        Ok(Committing { ctx: ctx.clone(), members: members.clone(), core: None })
    };
    let _ = first
        .transform_with_all(&Vec::from_iter(rest), &format!("Sink: {names}"), make)
        .uid(uid)
        .single_task()
        .inserted();
    Ok(())
}

struct Members {
    writes: Vec<TableWrite>,
    tables: Vec<HeldTable>,
    others: Vec<String>,
}

struct Committing {
    ctx: OperatorContext,
    members: Arc<Members>,
    core: Option<Rc<RefCell<Core>>>,
}

/// As a listener it goes on while its task stops.
struct Core {
    ctx: OperatorContext,
    members: Arc<Members>,
    held: Held,
    /// The marker of the job that took the restored snapshot.
    predecessor: Option<u128>,
    committed: Committed,
    /// Set by the first poll: an operator is also opened only to list its state.
    link: Option<Arc<Link>>,
    is_connected: bool,
    cursor: Cursor,
    /// The bytes of input that may still come during this transaction.
    credit: isize,
    blocked_since: Option<Instant>,
    /// Whether a signal waits for the thread.
    is_awaited: bool,
    /// No checkpoint may complete after an error.
    error: Option<Error>,
}

impl Core {
    fn drive(&mut self, cx: &mut Context<'_>) -> Result<()> {
        let link = match &self.link {
            Some(link) => link.clone(),
            None => {
                let link = self.link.insert(Arc::default()).clone();
                session::spawn(
                    Plan::new(
                        &self.ctx,
                        self.members.writes.clone(),
                        self.predecessor,
                        self.committed.clone(),
                    ),
                    link.clone(),
                )?;
                link
            }
        };
        for report in link.take_reports(cx.waker()) {
            match report {
                Report::Connected(are_constrained) => {
                    let constrained =
                        are_constrained.iter().enumerate().filter(|(_, is_constrained)| **is_constrained);
                    constrained.for_each(|(table, _)| self.held.forbid_filling(table));
                    self.is_connected = true;
                }
                Report::Read { table, is_first } => {
                    if is_first {
                        self.cursor = Cursor::default();
                    }
                    let rows = self.held.read(table, &mut self.cursor)?;
                    self.credit += rows.as_ref().map_or(0, |rows| rows.weight_bytes() / 2) as isize;
                    link.answer(rows);
                }
                Report::Committed(committed) => {
                    self.committed = committed.unwrap_or_default();
                    self.held.finish()?
                }
                Report::Failed(error) => return Err(error),
            }
        }
        if !self.ctx.task.snapshots.last_commit_waits() && !self.held.is_writing() {
            self.held.release_all();
        }
        if let Some(checkpoint) = self.held.begin()? {
            let shares =
                (0..self.members.tables.len()).map(|table| self.share(table)).collect::<Result<_>>()?;
            link.start(Work { checkpoint, shares });
            self.credit = CREDIT_BYTES as isize;
        }
        self.follow_credit();
        Ok(())
    }

    fn share(&self, table: usize) -> Result<Share> {
        let ((has_rows, has_deletes, is_spilled), mut cursor) = (self.held.share(table), Cursor::default());
        let batches = std::iter::from_fn(|| self.held.read(table, &mut cursor).transpose());
        Ok(Share { has_rows, has_deletes, batches: (!is_spilled).then(|| batches.collect()).transpose()? })
    }

    fn follow_credit(&mut self) {
        let is_blocked = !self.is_connected || self.held.is_writing() && self.credit <= 0;
        self.set_blocked(is_blocked);
    }

    fn set_blocked(&mut self, is_blocked: bool) {
        let (congestion, now) = (&self.ctx.task.congestion, Instant::now());
        match (self.blocked_since, is_blocked) {
            (None, true) => congestion.block_input(),
            (Some(_), false) => congestion.unblock_input(),
            _ => {}
        }
        if let Some(since) = std::mem::replace(&mut self.blocked_since, is_blocked.then_some(now)) {
            self.ctx.metrics.commits.waited_ns.fetch_add((now - since).as_nanos() as u64, Ordering::Relaxed);
        }
    }
}

impl CheckpointListener for Core {
    fn completed(&mut self, checkpoint: u64) -> Result<()> {
        self.held.completed(checkpoint);
        Ok(())
    }

    fn last_snapshot(&mut self, _barrier: &Barrier) -> Result<()> {
        Ok(())
    }

    fn has_uncommitted(&self) -> bool {
        false
    }

    fn is_committing(&self) -> bool {
        self.error.is_none() && self.held.has_due()
    }

    fn poll_commits(&mut self, _now_ms: i64, cx: &mut Context<'_>) -> Result<()> {
        if self.error.is_some() || self.ctx.task.snapshots.had_finished() {
            return Ok(());
        }
        self.is_awaited = false;
        self.drive(cx).inspect_err(|error| self.error = Some(error.duplicate()))
    }

    fn next_deadline_ms(&self) -> i64 {
        if self.is_awaited { i64::MIN } else { i64::MAX }
    }
}

impl Committing {
    fn core(&self) -> Result<std::cell::RefMut<'_, Core>> {
        let core =
            self.core.as_ref().ok_or_else(|| Error::internal("an operator is used before it is opened"))?;
        Ok(core.borrow_mut())
    }
}

impl ColumnarOperator for Committing {
    fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        let first = |list| {
            Ok::<_, Error>(
                ctx.state
                    .as_ref()
                    .map(|state| state.list(list))
                    .transpose()?
                    .and_then(|items| items.into_iter().next()),
            )
        };
        let predecessor = first(MARKER)?.map(|item| decode_value(&item)).transpose()?;
        let committed = first(COMMITTED)?.map(|item| decode_value(&item)).transpose()?;
        let core = self.core.insert(Rc::new(RefCell::new(Core {
            ctx: ctx.clone(),
            members: self.members.clone(),
            held: Held::open(ctx, &self.members.tables, &self.members.others)?,
            predecessor: predecessor.map(u128::from_be_bytes),
            committed: committed.unwrap_or_default(),
            link: None,
            is_connected: false,
            cursor: Cursor::default(),
            credit: 0,
            blocked_since: None,
            is_awaited: false,
            error: None,
        })));
        ctx.task.snapshots.listen(core.clone());
        Ok(())
    }

    fn process(&mut self, input: u16, batch: ChangeBatch, _out: &mut ColumnarOutput<'_>) -> Result<()> {
        let core = &mut *self.core()?;
        core.credit -= batch.weight_bytes() as isize;
        core.held.push(input.into(), batch)?;
        core.is_awaited |= !self.ctx.task.snapshots.last_commit_waits() && !core.held.is_writing();
        core.follow_credit();
        Ok(())
    }

    fn snapshot(&mut self, barrier: &Barrier) -> Result<()> {
        let (core, mut items) = (&mut *self.core()?, Vec::new());
        core.held.snapshot(barrier)?;
        if core.held.has_cuts() {
            encode_value(&task_id(&self.ctx).to_be_bytes(), items.push_mut(Vec::new()))?;
        }
        let (Some(state), mut committed) = (&self.ctx.state, Vec::new()) else { return Ok(()) };
        encode_value(&core.committed, &mut committed)?;
        state.set_list(COMMITTED, ListMode::Union, "", vec![committed])?;
        state.set_list(MARKER, ListMode::Union, "", items)
    }

    fn signal(&mut self, signal: Signal, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        let core = &mut *self.core()?;
        if signal == Signal::EndOfInput {
            core.held.release_all();
            if core.held.has_due() {
                core.is_awaited = !core.held.is_writing();
                return Ok(Flow::Again);
            }
        }
        out.signal(signal)
    }

    fn poll(&mut self, now_ms: i64, _cx: &mut Context<'_>, _out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        if self.ctx.task.snapshots.last_commit_waits() {
            self.core()?.held.poll(now_ms);
        }
        Ok(Flow::Done)
    }

    fn next_deadline_ms(&self) -> i64 {
        let core = self.core.as_ref().filter(|_| self.ctx.task.snapshots.last_commit_waits());
        core.map_or(i64::MAX, |core| core.borrow().held.next_deadline_ms())
    }

    fn close(&mut self) -> Result<()> {
        if let Ok(mut core) = self.core() {
            core.set_blocked(false);
            core.link.iter().for_each(|link| link.close());
        }
        Ok(())
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        self.link.iter().for_each(|link| link.close());
    }
}
