//! A source task is idle only if it knows that no record came within its timeout.

use std::ops::Range;

use super::*;
use crate::operator::{Collector, OperatorStage, SideOutputs};
use crate::operators::watermarks::AssignWatermarks;
use crate::source::{Assignment, Backlog, BacklogEnumerator, ErasedEnumerator, SplitEnumerator};
use crate::time::WatermarkStrategy;

/// With a timeout of 500 ms, from time 0.
fn source(change: impl FnOnce(SourceTask<Ranges>) -> SourceTask<Ranges>) -> Running {
    running_as(MemoryState::new(MemoryKind::AllRows, 0, 1, 128), false, |mut task| {
        task.ctx.task.set_now_ms(0);
        let strategy = WatermarkStrategy::<u64>::monotonous().with_idleness(Duration::from_millis(500));
        let operator = AssignWatermarks::new(&strategy, &task.ctx).behind_source(&strategy);
        let out = Collector::new(task.ctx.clone(), task.next, SideOutputs::default());
        task.next = Box::new(OperatorStage::new(operator, out));
        change(task)
    })
}

/// Calls `each` every millisecond until the source is idle, and returns that time.
fn idle_at(
    source: &mut Running,
    mut times: Range<i64>,
    mut each: impl FnMut(&mut SourceTask<Ranges>, i64),
) -> Option<i64> {
    let (task, cx) = (&mut source.task, &mut Context::from_waker(Waker::noop()));
    times.find(|now_ms| {
        task.ctx.task.set_now_ms(*now_ms);
        each(task, *now_ms);
        if task.next_deadline_ms() <= *now_ms {
            assert_eq!(task.poll(*now_ms, cx).unwrap(), Flow::Done);
            assert!(task.next_deadline_ms() > *now_ms, "it spins");
        }
        source.seen.borrow().signals.contains(&Signal::Idle(true))
    })
}

#[test]
fn a_server_must_answer_after_the_timeout() {
    for has_ids in [false, true] {
        let mut source = source(|task| task);
        source.task.reader.has_ids = has_ids;
        source.task.add_split(Some(&encoded(&(0u64, 1u64)).unwrap())).unwrap();
        let idle_ms = idle_at(&mut source, 0..9000, |task, now_ms| {
            let answered_ms = if now_ms < 3000 { now_ms.min(499) } else { 3000 };
            task.reader.silence = Some(Duration::from_millis((now_ms - answered_ms) as u64));
        });
        assert!(matches!(idle_ms, Some(3100..=3200)), "{idle_ms:?}");
    }
}

#[test]
fn a_reader_without_a_server_is_idle_on_time() {
    assert_eq!(idle_at(&mut source(|task| task), 0..9000, |_, _| ()), Some(500));
}

#[test]
fn the_timeout_begins_soon_after_the_connection() {
    let idle_ms = idle_at(&mut source(|task| task), 0..9000, |task, now_ms| {
        task.reader.is_connected = Some(now_ms > 1010)
    });
    assert!(matches!(idle_ms, Some(1510..=1610)), "{idle_ms:?}");
}

/// Finds nothing, or fails to look.
struct Empty {
    current_for_ms: Option<i64>,
    interval_ms: u64,
}

impl SplitEnumerator for Empty {
    type Split = (u64, u64);

    fn next_split(&mut self, _subtask: u32) -> Result<Assignment<(u64, u64)>> {
        Ok(Assignment::Later(self.interval_ms))
    }

    fn backlog(&self) -> Backlog {
        Backlog { drains: 1, current_for_ms: self.current_for_ms, ..Backlog::ORDERED }
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }
}

/// `enumerator` gives none while a listing hangs.
fn idle_with(enumerator: impl Fn(i64) -> Option<Empty>) -> Option<i64> {
    let (mut source, mut question) = (source(|task| task.with_backlog(Boundedness::Unbounded)), None);
    idle_at(&mut source, 0..9000, |task, now_ms| {
        if task.read(&mut Context::from_waker(Waker::noop())).unwrap() == Poll::Ready(Read::NeedsSplit) {
            question = Some(task.question());
        }
        if let Some(enumerator) = enumerator(now_ms)
            && let Some(question) = question.take()
        {
            let answer = BacklogEnumerator::new(enumerator).next_split(0, &question).unwrap();
            let Assignment::Split(answer) = answer else { panic!("{answer:?}") };
            task.add_split(Some(&answer)).unwrap();
        }
    })
}

#[test]
fn a_slow_or_failed_listing_is_no_idle_time() {
    let is_out = |now_ms| (200..3000).contains(&now_ms);
    let slow =
        idle_with(|now_ms| (!is_out(now_ms)).then_some(Empty { current_for_ms: None, interval_ms: 100 }));
    let failed = idle_with(|now_ms| {
        Some(Empty { current_for_ms: is_out(now_ms).then_some(200 - now_ms), interval_ms: 100 })
    });
    assert!(matches!((slow, failed), (Some(3000..3300), Some(3000..3300))), "{slow:?}, {failed:?}");
}

#[test]
fn a_timeout_does_not_wait_for_a_listing_that_is_not_due() {
    assert_eq!(idle_with(|_| Some(Empty { current_for_ms: None, interval_ms: 60_000 })), Some(500));
}
