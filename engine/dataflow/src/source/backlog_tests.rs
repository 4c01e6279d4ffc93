//! Real tasks read overlapping splits in a random schedule, through rescales.

use std::collections::VecDeque;

use proptest::prelude::*;

use super::*;
use crate::operator::{Collector, OperatorStage, SideOutputs};
use crate::operators::watermarks::AssignWatermarks;
use crate::source::{Assignment, Backlog, BacklogEnumerator, ErasedEnumerator, SplitEnumerator};
use crate::time::WatermarkStrategy;

/// Finds one listing after another. Each begins after the end of the last.
#[derive(Clone)]
struct Listings {
    known: VecDeque<VecDeque<(u64, u64)>>,
    backlog: Backlog,
}

impl SplitEnumerator for Listings {
    type Split = (u64, u64);

    fn next_split(&mut self, _subtask: u32) -> Result<Assignment<(u64, u64)>> {
        if self.known.front().is_none_or(VecDeque::is_empty) {
            self.backlog.drains += 1;
            self.known.pop_front();
        }
        Ok(self
            .known
            .front_mut()
            .and_then(VecDeque::pop_front)
            .map_or(Assignment::Later(1 << 40), Assignment::Split))
    }

    fn backlog(&self) -> Backlog {
        self.backlog
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        encode_value(&self.known, &mut bytes).map(|()| bytes)
    }
}

fn timed(mut task: SourceTask<Ranges>) -> SourceTask<Ranges> {
    let strategy = WatermarkStrategy::monotonous().with_timestamp(|time: &u64| *time as i64);
    let operator = AssignWatermarks::new(&strategy, &task.ctx).behind_source(&strategy);
    let out = Collector::new(task.ctx.clone(), task.next, SideOutputs::default());
    task.next = Box::new(OperatorStage::new(operator, out));
    task.with_backlog(Boundedness::Unbounded)
}

fn watermark(source: &Running) -> i64 {
    let of = |signal: &Signal| if let Signal::Watermark(time) = signal { *time } else { i64::MIN };
    source.seen.borrow().signals.iter().map(of).fold(i64::MIN, i64::max)
}

fn step(source: &mut Running, enumerator: &mut dyn ErasedEnumerator, now_ms: i64) -> Vec<u64> {
    let (task, cx) = (&mut source.task, &mut Context::from_waker(Waker::noop()));
    task.ctx.task.set_now_ms(now_ms);
    if task.next_deadline_ms() <= now_ms {
        assert_eq!(task.poll(now_ms, cx).unwrap(), Flow::Done);
    }
    if task.read(cx).unwrap() == Poll::Ready(Read::NeedsSplit) {
        task.flush().unwrap();
        let answer = enumerator.next_split(task.ctx.task.subtask, &task.question()).unwrap();
        let Assignment::Split(answer) = answer else { panic!("{answer:?}") };
        task.add_split(Some(&answer)).unwrap();
    }
    std::mem::take(&mut source.seen.borrow_mut().records)
}

#[test]
fn a_watermark_under_backpressure_is_repeated_before_that_of_the_next_drain() {
    let known = VecDeque::from([(0, 3), (10, 13)].map(|split| VecDeque::from([split])));
    let mut enumerator = BacklogEnumerator::new(Listings { known, backlog: Backlog::default() });
    let mut source = running_as(MemoryState::new(MemoryKind::AllRows, 0, 1, 128), false, timed);
    (0..3).for_each(|_| drop(step(&mut source, &mut enumerator, 0)));
    source.seen.borrow_mut().again = 1;
    let cx = &mut Context::from_waker(Waker::noop());
    assert_eq!(source.task.poll(0, cx).unwrap(), Flow::Again);
    source.task.ctx.task.splits.set_drained(crate::time::Drained { count: 2, watermark: 9 });
    assert_eq!(source.task.poll(0, cx).unwrap(), Flow::Done);
    assert_eq!(source.seen.borrow().signals, [1, 9].map(Signal::Watermark));
}

proptest! {
    #[test]
    fn no_record_is_late_and_the_watermark_reaches_the_last(
        listings in prop::collection::vec(prop::collection::vec((0..40u64, 1..20u64), 1..6), 1..4),
        is_ordered: bool,
        runs in prop::collection::vec((1..5u32, prop::collection::vec(0..12usize, 0..40)), 1..4),
    ) {
        let known = VecDeque::from_iter(listings.iter().zip(0..).map(|(splits, listing)| {
            VecDeque::from_iter(splits.iter().zip(0..).map(|((start, length), at)| {
                let start = listing * 100 + if is_ordered { at * 20 } else { *start };
                (start, start + length)
            }))
        }));
        let mut left: u64 = known.iter().flatten().map(|(start, end)| end - start).sum();
        let mut listings = Listings { known, backlog: Backlog { is_ordered, ..Backlog::default() } };
        let (mut snapshots, mut combined, mut latest) = (Vec::new(), i64::MIN, i64::MIN);
        for (run, (tasks, turns)) in runs.iter().enumerate() {
            let mut sources = Vec::from_iter((0..*tasks).map(|subtask| {
                let state = match run {
                    0 => MemoryState::new(MemoryKind::AllRows, subtask, *tasks, 128),
                    _ => MemoryState::restored_from(&snapshots, MemoryKind::AllRows, subtask, *tasks, 128),
                };
                running_as(state, false, timed)
            }));
            let mut enumerator = BacklogEnumerator::new(listings.clone());
            let is_last = run + 1 == runs.len();
            for (turn, tick) in turns.iter().copied().chain(0..if is_last { 600 } else { 0 }).zip(0..) {
                let times = step(&mut sources[turn % *tasks as usize], &mut enumerator, tick * 150);
                combined = combined.max(sources.iter().map(watermark).min().unwrap());
                for time in times {
                    prop_assert!(time as i64 > combined, "{time} is behind {combined}");
                    (left, latest) = (left - 1, latest.max(time as i64 - 1));
                }
            }
            prop_assert!(!is_last || left == 0 && combined >= latest, "{left} are left at {combined} of {latest}");
            snapshots = Vec::from_iter(sources.iter_mut().map(|source| source.barrier(run as u64 + 1)));
            listings.known = decode_value(&enumerator.snapshot().unwrap()).unwrap();
        }
    }
}
