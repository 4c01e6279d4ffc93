//! Tests of source tasks across snapshots.

#[path = "backlog_tests.rs"]
mod backlog;
#[path = "idle_tests.rs"]
mod idle;

use std::cell::RefCell;
use std::task::Waker;
use std::time::Duration;

use super::*;
use crate::codec::encode_value;
use crate::context::{Settings, TaskContext};
use crate::element::Barrier;
use crate::harness::memory::{MemoryKind, MemorySnapshot, MemoryState};
use crate::snapshot::Snapshots;
use crate::source::{ReadBatch, SplitId};

/// Reads ranges of numbers, three at a time.
#[derive(Default)]
struct Ranges {
    left: Vec<(u64, u64)>,
    /// Whether splits have ids (the ends of their ranges).
    has_ids: bool,
    is_connected: Option<bool>,
    silence: Option<Duration>,
    committed: Rc<RefCell<Vec<(u64, Vec<(u64, u64)>)>>>,
}

impl SourceReader for Ranges {
    type Record = u64;
    type Split = (u64, u64);

    fn add_split(&mut self, split: (u64, u64)) -> Result<()> {
        self.left.push(split);
        Ok(())
    }

    fn split_id(&self, (_, end): &(u64, u64)) -> Option<SplitId> {
        self.has_ids.then_some(SplitId(*end))
    }

    fn read(&mut self, _max_records: usize, _cx: &mut Context<'_>) -> Result<ReadBatch<u64>> {
        let Some((next, end)) = self.left.first_mut() else { return Ok(Poll::Ready(None)) };
        let upto = (*next + 3).min(*end);
        let batch = Batch::of((*next..upto).collect());
        *next = upto;
        if upto == *end {
            self.left.remove(0);
        }
        Ok(Poll::Ready(Some(batch)))
    }

    fn snapshot(&self) -> Vec<(u64, u64)> {
        self.left.clone()
    }

    fn is_connected(&self) -> Option<bool> {
        self.is_connected
    }

    fn silence(&self) -> Option<Duration> {
        self.silence
    }

    fn pending_records(&self) -> Option<u64> {
        Some(self.left.iter().map(|(next, end)| end - next).sum())
    }

    fn checkpoint_completed(&mut self, checkpoint: u64, splits: &[(u64, u64)]) -> Result<()> {
        self.committed.borrow_mut().push((checkpoint, splits.to_vec()));
        Ok(())
    }
}

/// Captures its input, and can simulate backpressure.
#[derive(Default)]
struct Seen {
    records: Vec<u64>,
    signals: Vec<Signal>,
    again: usize,
}

struct Keep(Rc<RefCell<Seen>>);

impl Stage<Batch<u64>> for Keep {
    fn open(&mut self) -> Result<()> {
        Ok(())
    }

    fn push(&mut self, batch: Batch<u64>) -> Result<()> {
        self.0.borrow_mut().records.extend(batch.records);
        Ok(())
    }

    fn signal(&mut self, signal: Signal) -> Result<Flow> {
        let mut seen = self.0.borrow_mut();
        if seen.again > 0 {
            seen.again -= 1;
            return Ok(Flow::Again);
        }
        seen.signals.push(signal);
        Ok(Flow::Done)
    }

    fn flush(&mut self) -> Result<()> {
        Ok(())
    }

    fn poll(&mut self, _now_ms: i64, _cx: &mut Context<'_>) -> Result<Flow> {
        Ok(Flow::Done)
    }

    fn next_deadline_ms(&self) -> i64 {
        i64::MAX
    }

    fn close(&mut self) -> Result<()> {
        Ok(())
    }
}

struct Running {
    task: SourceTask<Ranges>,
    state: Rc<MemoryState>,
    seen: Rc<RefCell<Seen>>,
    committed: Rc<RefCell<Vec<(u64, Vec<(u64, u64)>)>>>,
}

fn running(state: Rc<MemoryState>, finished: bool) -> Running {
    running_as(state, finished, |task| task)
}

fn running_as(
    state: Rc<MemoryState>,
    finished: bool,
    change: impl FnOnce(SourceTask<Ranges>) -> SourceTask<Ranges>,
) -> Running {
    let (subtask, parallelism, max_parallelism) = state.place();
    let mut task =
        TaskContext::new("job", "vertex", subtask, parallelism, max_parallelism, Settings::default());
    task.snapshots = Snapshots::new(state.clone(), finished);
    let ctx = OperatorContext::new(Rc::new(task), "source", "source");
    let seen = Rc::<RefCell<Seen>>::default();
    let reader = Ranges::default();
    let committed = reader.committed.clone();
    let mut task = change(SourceTask::new(reader, Box::new(Keep(seen.clone())), ctx));
    task.open().unwrap();
    Running { task, state, seen, committed }
}

impl Running {
    fn read(&mut self) -> Read {
        let mut cx = Context::from_waker(Waker::noop());
        match self.task.read(&mut cx).unwrap() {
            Poll::Ready(read) => read,
            Poll::Pending => panic!("nothing to wait for"),
        }
    }

    fn add(&mut self, split: (u64, u64)) {
        let mut bytes = Vec::new();
        encode_value(&split, &mut bytes).unwrap();
        self.task.add_split(Some(&bytes)).unwrap();
    }

    fn barrier(&mut self, checkpoint: u64) -> MemorySnapshot {
        self.state.begin(checkpoint);
        let barrier = Signal::Barrier(Barrier::of_checkpoint(checkpoint));
        while self.task.signal(barrier).unwrap() == Flow::Again {}
        self.state.snapshot(checkpoint).unwrap()
    }

    fn read_all(mut self) -> Vec<u64> {
        while self.read() == Read::Batch {}
        std::mem::take(&mut self.seen.borrow_mut().records)
    }
}

#[test]
fn splits_are_handed_in_with_the_position_behind_what_was_pushed_and_dealt_out_to_more_tasks() {
    let mut source = running(MemoryState::new(MemoryKind::AllRows, 0, 1, 128), false);
    source.add((0, 7));
    source.add((100, 105));
    assert_eq!(source.read(), Read::Batch);
    source.seen.borrow_mut().again = 2;
    let snapshot = source.barrier(1);
    assert_eq!(source.seen.borrow().signals.len(), 1);
    assert_eq!(source.read(), Read::Batch);
    let part = |subtask| {
        let parts = std::slice::from_ref(&snapshot);
        running(MemoryState::restored_from(parts, MemoryKind::AllRows, subtask, 2, 128), false).read_all()
    };
    assert_eq!([part(0), part(1)], [vec![3, 4, 5, 6], vec![100, 101, 102, 103, 104]]);
}

#[test]
fn a_source_that_had_finished_reads_nothing_and_ends() {
    let mut source = running(MemoryState::new(MemoryKind::AllRows, 0, 1, 128), false);
    source.add((0, 7));
    let snapshot = source.barrier(1);
    let state = MemoryState::restored_from(&[snapshot], MemoryKind::AllRows, 0, 1, 128);
    let mut finished = running(state, true);
    assert_eq!(finished.read(), Read::Ended);
    finished.barrier(2);
    assert_eq!(finished.seen.borrow().signals.len(), 1);
    assert!(finished.seen.borrow().records.is_empty());
}

#[test]
fn a_reader_hears_of_the_newest_snapshot_that_is_complete_with_its_positions_there() {
    let mut source = running(MemoryState::new(MemoryKind::AllRows, 0, 1, 128), false);
    source.add((0, 7));
    for checkpoint in 1..4 {
        assert_eq!(source.read(), Read::Batch);
        source.barrier(checkpoint);
    }
    let mut poll = |completed: Option<u64>| {
        if let Some(checkpoint) = completed {
            source.task.ctx.task.snapshots.completed(checkpoint).unwrap();
        }
        let _ = source.task.poll(0, &mut Context::from_waker(Waker::noop())).unwrap();
        source.committed.take()
    };
    assert_eq!(poll(None), []);
    assert_eq!(poll(Some(2)), [(2, vec![(6, 7)])]);
    assert_eq!(poll(Some(2)), []);
    assert_eq!(poll(Some(3)), [(3, vec![])]);
    // The job stops with the next snapshot.
    source.barrier(4);
    source.task.ctx.task.snapshots.completed(4).unwrap();
    source.task.close().unwrap();
    assert_eq!(source.committed.take(), [(4, vec![])]);
}

#[test]
fn how_much_there_is_to_read_is_told_once_a_second_and_at_the_end() {
    let mut source = running(MemoryState::new(MemoryKind::AllRows, 0, 1, 128), false);
    let pending = |source: &Running| source.task.ctx.metrics.pending_records.0.load(Ordering::Relaxed);
    assert_eq!(pending(&source), i64::MIN);
    source.add((0, 7));
    for (now_ms, told) in [(0, 7), (999, 7), (1000, 4), (1999, 4)] {
        let _ = source.task.poll(now_ms, &mut Context::from_waker(Waker::noop())).unwrap();
        assert_eq!(pending(&source), told, "at {now_ms} ms");
        if now_ms == 0 {
            assert_eq!((source.read(), source.task.next_deadline_ms()), (Read::Batch, 1000));
        }
    }
    while source.read() == Read::Batch {}
    source.task.close().unwrap();
    assert_eq!(pending(&source), 0);
}

#[test]
fn splits_that_are_read_hold_no_watermark_back() {
    let mut source = running(MemoryState::new(MemoryKind::AllRows, 0, 1, 128), false);
    source.task.reader.has_ids = true;
    source.add((0, 2));
    let at_hand = |source: &Running| source.task.ctx.task.splits.at_hand();
    assert_eq!(at_hand(&source), [SplitId(2)].into());
    assert_eq!([source.read(), source.read()], [Read::Batch, Read::NeedsSplit]);
    assert_eq!(at_hand(&source), [].into());
    source.add((10, 12));
    assert_eq!(at_hand(&source), [SplitId(12)].into());
}

#[test]
fn splits_of_a_snapshot_are_the_readers_until_the_enumerator_has_taken_them_back() {
    let mut before = running(MemoryState::new(MemoryKind::AllRows, 0, 1, 128), false);
    before.add((0, 7));
    let snapshot = before.barrier(1);
    let state = MemoryState::restored_from(&[snapshot], MemoryKind::AllRows, 0, 1, 128);
    let mut source = running_as(state, false, SourceTask::assigned);
    let splits_in = |snapshot: MemorySnapshot| -> Vec<(u64, u64)> {
        let operator = snapshot.operators.into_values().next().unwrap();
        operator.lists[SPLITS].items.iter().map(|item| decode_value(item).unwrap()).collect()
    };
    assert_eq!(source.read(), Read::NeedsSplit);
    assert_eq!(source.task.question().returned.len(), 1);
    // The enumerator is already past the barrier that arrives now.
    assert_eq!(splits_in(source.barrier(2)), [(0, 7)]);
    source.task.ask_again();
    assert_eq!(source.read(), Read::NeedsSplit);
    assert_eq!(source.task.question().returned.len(), 1);
    let give = |splits: &[(u64, u64)], no_more| {
        let encoded = splits.iter().map(|split| {
            let mut bytes = Vec::new();
            encode_value(split, &mut bytes).unwrap();
            bytes
        });
        let mut answer = Vec::new();
        encode_value(&GivenSplits { splits: encoded.collect(), no_more, is_settled: true }, &mut answer)
            .unwrap();
        answer
    };
    let rests = |source: &Running| source.task.ctx.task.splits.is_resting();
    assert!(!rests(&source));
    source.task.add_split(Some(&give(&[], false))).unwrap();
    assert!(rests(&source), "there is nothing for it: it holds no watermark back");
    assert_eq!(splits_in(source.barrier(3)), []);
    source.task.add_split(Some(&give(&[(20, 22), (30, 31)], true))).unwrap();
    assert!(!rests(&source));
    assert_eq!(splits_in(source.barrier(4)), [(20, 22), (30, 31)]);
    assert_eq!([source.read(), source.read(), source.read()], [Read::Batch, Read::Batch, Read::Ended]);
    assert_eq!(source.seen.borrow().records, [20, 21, 30]);
}
