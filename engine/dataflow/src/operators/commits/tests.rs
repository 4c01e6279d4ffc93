//! Tests of sinks that commit to a server that is down, loses state, responds late or never, or rejects
//! commits.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::task::{Context, Waker};

use proptest::prelude::*;

use flott_schema::ids::JobId;
use flott_schema::{Error, Result};

use super::*;
use crate::batch::Batch;
use crate::context::{Settings, TaskContext};
use crate::element::{Barrier, Signal};
use crate::harness::memory::{MemoryKind, MemorySnapshot, MemoryState};
use crate::operators::sink::{MakeWriter, SinkStage};
use crate::sink::{Async, AsyncCommitter, Commit, CommitResult, Committed, NotCommitted, SinkWriter};
use crate::snapshot::Snapshots;
use crate::stage::{Flow, Stage};

/// The mock server shared by all clients.
#[derive(Default)]
struct Server {
    visible: BTreeSet<u64>,
    /// Commits in order, as (writer, checkpoint, record).
    log: Vec<(u32, u64, u64)>,
    down: bool,
    /// Applies commits without responding.
    silent: bool,
    refuses: Option<u64>,
    restored: usize,
}

type World = Rc<RefCell<Server>>;

struct Client {
    world: World,
    subtask: u32,
    restored_first: bool,
}

impl AsyncCommitter for Client {
    type Committable = u64;

    async fn commit(self: Rc<Self>, commit: Commit<u64>) -> CommitResult {
        let silent = {
            let server = &mut *self.world.borrow_mut();
            if server.down {
                return Err(Error::user("connection refused").into());
            }
            if server.refuses == Some(commit.committable) {
                return Err(NotCommitted::for_good(Error::user("transaction was aborted")));
            }
            server.restored += usize::from(commit.restored);
            if !server.visible.insert(commit.committable) {
                return Ok(Committed::AlreadyDone);
            }
            server.log.push((self.subtask, commit.id.checkpoint, commit.committable));
            server.silent
        };
        if silent {
            std::future::pending::<()>().await;
        }
        Ok(Committed::Done)
    }

    fn at_once(&self) -> usize {
        2
    }

    fn restored_first(&self) -> bool {
        self.restored_first
    }

    fn describe(&self, committable: &u64) -> Option<String> {
        (*committable == 13).then(|| "transaction thirteen".into())
    }
}

/// Each record is a committable.
struct Writing(Vec<u64>);

impl SinkWriter<u64> for Writing {
    type Committable = u64;

    fn write(&mut self, batch: Batch<u64>) -> Result<()> {
        self.0.extend(batch.records);
        Ok(())
    }

    fn prepare_commit(&mut self, _end_of_input: bool) -> Result<Vec<u64>> {
        Ok(std::mem::take(&mut self.0))
    }
}

struct Sinking {
    stage: SinkStage<Writing, Async<Client>>,
    ctx: OperatorContext,
    state: Rc<MemoryState>,
    now_ms: Cell<i64>,
}

fn start(world: &World, state: Rc<MemoryState>, restored_first: bool) -> Sinking {
    let (subtask, parallelism, max_parallelism) = state.place();
    let mut task =
        TaskContext::new("job", "vertex", subtask, parallelism, max_parallelism, Settings::default());
    task.job = JobId(1);
    task.snapshots = Snapshots::new(state.clone(), false);
    (task.commits.retries, task.commits.max_checkpoints) = (3, 2);
    let ctx = OperatorContext::new(Rc::new(task), "orders", "sink");
    let make: MakeWriter<Writing> = Box::new(|_, _| Ok(Writing(Vec::new())));
    let committer = Async::new(Client { world: world.clone(), subtask, restored_first });
    let mut stage = SinkStage::new(make, committer, ctx.clone());
    stage.open().unwrap();
    Sinking { stage, ctx, state, now_ms: Cell::new(0) }
}

fn fresh(world: &World) -> Sinking {
    start(world, MemoryState::new(MemoryKind::AllRows, 0, 1, 128), false)
}

fn restored(world: &World, parts: &[MemorySnapshot], subtask: u32, parallelism: u32) -> Sinking {
    start(world, MemoryState::restored_from(parts, MemoryKind::AllRows, subtask, parallelism, 128), false)
}

impl Sinking {
    fn push(&mut self, record: u64) {
        self.stage.push(Batch::of(vec![record])).unwrap();
    }

    fn signal(&mut self, signal: Signal) -> Flow {
        Stage::<Batch<u64>>::signal(&mut self.stage, signal).unwrap()
    }

    fn barrier(&mut self, checkpoint: u64) -> MemorySnapshot {
        self.state.begin(checkpoint);
        assert_eq!(self.signal(Signal::Barrier(Barrier::of_checkpoint(checkpoint))), Flow::Done);
        self.state.snapshot(checkpoint).unwrap()
    }

    fn completed(&self, checkpoint: u64) -> Result<()> {
        self.ctx.task.snapshots.completed(checkpoint)?;
        self.poll()
    }

    fn poll(&self) -> Result<()> {
        self.ctx.task.snapshots.poll_commits(self.now_ms.get(), &mut Context::from_waker(Waker::noop()))
    }

    /// Advances to the next deadline and polls.
    fn wait(&self) -> Result<()> {
        let due_ms = self.ctx.task.snapshots.next_deadline_ms();
        assert!(due_ms > self.now_ms.get() && due_ms < i64::MAX, "{due_ms}");
        self.now_ms.set(due_ms);
        self.poll()
    }

    fn is_committing(&self) -> bool {
        self.ctx.task.snapshots.is_committing()
    }

    /// Committable counts: total, successful, already committed, retried, failed, pending.
    fn counts(&self) -> [u64; 6] {
        let metrics = &self.ctx.metrics.commits;
        let counters = [
            &metrics.total,
            &metrics.successful,
            &metrics.already_committed,
            &metrics.retried,
            &metrics.failed,
            &metrics.pending,
        ];
        counters.map(|counter| counter.load(std::sync::atomic::Ordering::Relaxed))
    }
}

fn visible(world: &World) -> Vec<u64> {
    world.borrow().visible.iter().copied().collect()
}

#[test]
fn an_outage_that_ends_delays_commits_and_nothing_else() {
    let world = World::default();
    let mut sink = fresh(&world);
    sink.push(1);
    sink.barrier(1);
    world.borrow_mut().down = true;
    sink.completed(1).unwrap();
    sink.wait().unwrap();
    // Records and barriers keep flowing.
    sink.push(2);
    let snapshot = sink.barrier(2);
    assert_eq!(snapshot.operators.values().next().unwrap().lists[UNCOMMITTED].items.len(), 2);
    sink.completed(2).unwrap();
    assert!(sink.is_committing() && visible(&world).is_empty());
    assert_eq!(sink.counts(), [2, 0, 0, 2, 0, 2]);
    world.borrow_mut().down = false;
    sink.wait().unwrap();
    assert_eq!((visible(&world), sink.is_committing()), (vec![1, 2], false));
    assert_eq!(sink.counts(), [2, 2, 0, 2, 0, 0]);
    assert!(!sink.ctx.task.snapshots.has_uncommitted());
}

#[test]
fn an_outage_that_does_not_end_fails_the_task_with_its_reason() {
    let world = World::default();
    let mut sink = fresh(&world);
    sink.push(5);
    sink.barrier(1);
    world.borrow_mut().down = true;
    sink.completed(1).unwrap();
    (0..2).for_each(|_| sink.wait().unwrap());
    let error = sink.wait().unwrap_err().to_string();
    let expected = "sink 'orders' could not commit 5 of checkpoint 1 in 4 attempts: connection refused";
    assert_eq!(error, expected);
    // The task fails without waiting for this commit.
    assert!(!sink.is_committing() && sink.ctx.task.snapshots.has_uncommitted());
    assert_eq!(sink.ctx.task.snapshots.next_deadline_ms(), i64::MAX);
}

#[test]
fn a_commit_whose_answer_is_lost_is_found_to_be_done() {
    let world = World::default();
    let mut sink = fresh(&world);
    sink.push(1);
    sink.barrier(1);
    world.borrow_mut().silent = true;
    sink.completed(1).unwrap();
    assert!(sink.is_committing());
    assert_eq!(sink.ctx.task.snapshots.next_deadline_ms(), sink.ctx.task.commits.timeout_ms);
    sink.wait().unwrap();
    sink.wait().unwrap();
    assert_eq!((visible(&world), sink.is_committing()), (vec![1], false));
    assert_eq!(sink.counts(), [1, 0, 1, 1, 0, 0]);
}

#[test]
fn a_committable_that_is_refused_is_named() {
    for (refused, name) in [(13, "transaction thirteen"), (14, "14")] {
        let world = World::default();
        let mut sink = fresh(&world);
        sink.push(12);
        sink.push(refused);
        let snapshot = sink.barrier(1);
        world.borrow_mut().refuses = Some(refused);
        let error = sink.completed(1).unwrap_err().to_string();
        assert_eq!(
            error,
            format!("sink 'orders' cannot commit {name} of checkpoint 1: transaction was aborted")
        );
        assert_eq!(sink.counts()[4], 1);
        // Every restore from this snapshot hits the same commit until the server accepts it.
        let again = restored(&world, std::slice::from_ref(&snapshot), 0, 1);
        assert!(again.poll().unwrap_err().to_string().contains(name));
        world.borrow_mut().refuses = None;
        restored(&world, &[snapshot], 0, 1).poll().unwrap();
        assert_eq!(visible(&world), [12, refused]);
    }
}

#[test]
fn what_was_open_is_committed_first_after_a_restart_with_other_tasks() {
    let world = World::default();
    world.borrow_mut().down = true;
    let parts: Vec<MemorySnapshot> = (0..2)
        .map(|subtask| {
            let mut sink = start(&world, MemoryState::new(MemoryKind::AllRows, subtask, 2, 128), false);
            for checkpoint in 1..=3 {
                sink.push(checkpoint * 10 + u64::from(subtask));
                sink.barrier(checkpoint);
                sink.completed(checkpoint).unwrap();
            }
            sink.barrier(4)
        })
        .collect();
    assert!(visible(&world).is_empty());
    for parallelism in [1, 3] {
        let world = World::default();
        let mut sinks: Vec<Sinking> =
            (0..parallelism).map(|subtask| restored(&world, &parts, subtask, parallelism)).collect();
        for sink in &mut sinks {
            sink.push(100 + u64::from(sink.ctx.task.subtask));
            sink.barrier(5);
            sink.completed(5).unwrap();
        }
        let mut expected = vec![10, 11, 20, 21, 30, 31];
        expected.extend((0..u64::from(parallelism)).map(|subtask| 100 + subtask));
        assert_eq!((visible(&world), world.borrow().restored), (expected, 6));
        assert!(in_order(&world), "{:?}", world.borrow().log);
    }
}

/// Whether each task committed its checkpoints in order.
fn in_order(world: &World) -> bool {
    let log = &world.borrow().log;
    let of_task =
        |subtask| log.iter().filter(move |(by, ..)| *by == subtask).map(|(_, checkpoint, _)| *checkpoint);
    (0..4).all(|subtask| of_task(subtask).is_sorted())
}

#[test]
fn committables_of_a_version_that_did_not_store_their_checkpoints_are_committed() {
    let world = World::default();
    let before = MemoryState::new(MemoryKind::AllRows, 0, 1, 128);
    let mut task = TaskContext::new("job", "vertex", 0, 1, 128, Settings::default());
    task.snapshots = Snapshots::new(before.clone(), false);
    let ctx = OperatorContext::new(Rc::new(task), "sink", "sink");
    before.begin(1);
    // 300 and 7 in postcard's format.
    let (items, item_type) = (vec![vec![0xac, 0x02], vec![7]], Shape::of::<u64>().canonical_text());
    ctx.state.as_ref().unwrap().set_list(COMMITTABLES, ListMode::Split, &item_type, items).unwrap();
    let sink = restored(&world, &[before.snapshot(1).unwrap()], 0, 1);
    sink.poll().unwrap();
    assert_eq!(visible(&world), [7, 300]);
}

#[test]
fn a_sink_with_too_many_open_checkpoints_takes_no_input_until_one_is_through() {
    let world = World::default();
    let mut sink = fresh(&world);
    world.borrow_mut().down = true;
    for checkpoint in 1..=3 {
        assert!(!sink.ctx.task.congestion.is_input_blocked());
        sink.push(checkpoint);
        sink.barrier(checkpoint);
        sink.completed(checkpoint).unwrap();
    }
    assert!(sink.ctx.task.congestion.is_input_blocked());
    world.borrow_mut().down = false;
    sink.wait().unwrap();
    assert!(!sink.ctx.task.congestion.is_input_blocked());
}

#[test]
fn a_writer_that_cleans_up_waits_for_what_comes_out_of_the_snapshot() {
    let world = World::default();
    let mut sink = fresh(&world);
    sink.push(1);
    let snapshot = sink.barrier(1);
    world.borrow_mut().down = true;
    let state = MemoryState::restored_from(&[snapshot], MemoryKind::AllRows, 0, 1, 128);
    let mut sink = start(&world, state, true);
    let mut cx = Context::from_waker(Waker::noop());
    sink.poll().unwrap();
    assert!(sink.ctx.task.congestion.is_input_blocked());
    // An upstream operator emits anyway.
    sink.push(2);
    assert_eq!(sink.signal(Signal::Barrier(Barrier::of_checkpoint(2))), Flow::Again);
    world.borrow_mut().down = false;
    sink.wait().unwrap();
    assert_eq!(Stage::<Batch<u64>>::poll(&mut sink.stage, 0, &mut cx).unwrap(), Flow::Done);
    assert!(!sink.ctx.task.congestion.is_input_blocked());
    sink.barrier(2);
    sink.completed(2).unwrap();
    assert_eq!(visible(&world), [1, 2]);
}

#[test]
fn the_end_of_the_input_waits_for_open_commits_without_snapshots() {
    let world = World::default();
    let task = Rc::new(TaskContext::new("job", "vertex", 0, 1, 128, Settings::default()));
    let ctx = OperatorContext::new(task.clone(), "sink", "sink");
    let client = Client { world: world.clone(), subtask: 0, restored_first: false };
    let mut stage = SinkStage::new(Box::new(|_, _| Ok(Writing(Vec::new()))), Async::new(client), ctx);
    stage.open().unwrap();
    stage.push(Batch::of(vec![7, 8])).unwrap();
    world.borrow_mut().down = true;
    assert_eq!(Stage::<Batch<u64>>::signal(&mut stage, Signal::EndOfInput).unwrap(), Flow::Done);
    let mut cx = Context::from_waker(Waker::noop());
    task.snapshots.poll_commits(0, &mut cx).unwrap();
    assert!(task.snapshots.is_committing() && !task.snapshots.awaits_snapshot());
    world.borrow_mut().down = false;
    task.snapshots.poll_commits(task.snapshots.next_deadline_ms(), &mut cx).unwrap();
    assert!(!task.snapshots.is_committing());
    assert_eq!(visible(&world), [7, 8]);
}

/// These names are stored in savepoints; `global_commits_tests.rs` checks the item format.
#[test]
fn the_names_of_lists_never_change() {
    assert_eq!([UNCOMMITTED, COMMITTABLES, WRITER], ["uncommitted", "committables", "writer"]);
}

#[derive(Clone, Debug)]
enum Step {
    Record,
    Barrier,
    /// The last snapshot completes; only tasks whose bit is set are notified.
    Complete(u8),
    /// Sets whether the server is up and whether it responds.
    Server {
        down: bool,
        silent: bool,
    },
    /// Time passes for all tasks.
    Wait,
    /// All tasks crash and restore the last completed snapshot at this parallelism.
    Crash(u32),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        6 => Just(Step::Record),
        3 => Just(Step::Barrier),
        3 => any::<u8>().prop_map(Step::Complete),
        2 => any::<(bool, bool)>().prop_map(|(down, silent)| Step::Server { down, silent }),
        2 => Just(Step::Wait),
        1 => (1..4u32).prop_map(Step::Crash),
    ];
    prop::collection::vec(step, 0..80)
}

proptest! {
    #[test]
    fn each_record_is_committed_once_in_order_whatever_the_server_does(steps in steps()) {
        let world = World::default();
        let start = |parts: &[MemorySnapshot], parallelism: u32| -> Vec<Sinking> {
            world.borrow_mut().log.clear();
            (0..parallelism).map(|subtask| match parts.is_empty() {
                true => start(&world, MemoryState::new(MemoryKind::AllRows, subtask, parallelism, 128), false),
                false => restored(&world, parts, subtask, parallelism),
            }).collect()
        };
        let mut sinks = start(&[], 2);
        let (mut next, mut checkpoint) = (0u64, 0u64);
        let mut taken: Option<(u64, Vec<MemorySnapshot>)> = None;
        let mut complete: (u64, Vec<MemorySnapshot>) = (0, Vec::new());
        let recovers = [Step::Server { down: false, silent: false }, Step::Wait, Step::Wait, Step::Wait];
        for step in steps.into_iter().chain(recovers) {
            let mut failed = false;
            let mut parallelism = sinks.len() as u32;
            match step {
                Step::Record => {
                    let task = next as usize % sinks.len();
                    sinks[task].push(next);
                    next += 1;
                }
                Step::Barrier => {
                    checkpoint += 1;
                    taken = Some((next, sinks.iter_mut().map(|sink| sink.barrier(checkpoint)).collect()));
                }
                Step::Complete(heard) => {
                    let Some(now) = taken.take() else { continue };
                    complete = now;
                    let heard = sinks.iter().enumerate().filter(|(task, _)| heard & (1 << task) != 0);
                    failed = heard.fold(false, |failed, (_, sink)| sink.completed(checkpoint).is_err() | failed);
                }
                Step::Server { down, silent } => {
                    (world.borrow_mut().down, world.borrow_mut().silent) = (down, silent);
                }
                Step::Wait => {
                    for sink in &sinks {
                        sink.now_ms.set(sink.now_ms.get() + 70_000);
                        failed |= sink.poll().is_err();
                    }
                }
                Step::Crash(tasks) => (failed, parallelism) = (true, tasks),
            }
            if failed {
                taken = None;
                next = complete.0;
                sinks = start(&complete.1, parallelism);
            }
            prop_assert!(visible(&world).iter().all(|record| *record < complete.0), "nothing is visible too early");
            prop_assert!(in_order(&world), "{:?}", world.borrow().log);
        }
        for sink in &mut sinks {
            prop_assert_eq!(sink.signal(Signal::EndOfInput), Flow::Done);
            sink.state.begin(checkpoint + 1);
            sink.ctx.task.snapshots.last_snapshot(&Barrier::of_checkpoint(checkpoint + 1)).unwrap();
            sink.completed(checkpoint + 1).unwrap();
            // A poll yields after some commits, and nobody hears its waker here.
            (0..next).for_each(|_| sink.poll().unwrap());
            prop_assert!(!sink.ctx.task.snapshots.has_uncommitted());
        }
        prop_assert_eq!(visible(&world), (0..next).collect::<Vec<_>>());
    }
}
