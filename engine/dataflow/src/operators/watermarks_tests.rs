//! Tests of per-split watermarks.

use std::time::Duration;

use super::*;
use crate::harness::Harness;
use crate::source::SplitId;

const A: SplitId = SplitId(1);
const B: SplitId = SplitId(2);

/// For a reader with two splits, which go idle after 100 ms and may be 50 ms ahead.
fn behind_two() -> Harness<u64, (), u64> {
    let strategy = WatermarkStrategy::monotonous().with_idleness(Duration::from_millis(100)).with_alignment(
        "group",
        Duration::from_millis(50),
        Duration::from_millis(10),
    );
    let harness =
        Harness::one_input(|ctx| Ok(AssignWatermarks::new(&strategy, ctx).behind_source(&strategy)));
    let harness = harness.unwrap();
    [A, B].into_iter().for_each(|split| harness.context().task.splits.add(split));
    harness
}

/// Pushes a record of a split with timestamp `at_ms`; returns the signals emitted within 10 ms.
fn read(harness: &mut Harness<u64, (), u64>, split: SplitId, at_ms: i64) -> Vec<Signal> {
    harness.context().task.splits.set_current(Some(split));
    harness.push(0, at_ms).unwrap();
    signals(harness, 10)
}

fn signals(harness: &mut Harness<u64, (), u64>, wait_ms: i64) -> Vec<Signal> {
    let now_ms = harness.context().task.now_ms();
    harness.task().flush().unwrap();
    harness.set_time(now_ms + wait_ms).unwrap();
    harness.take_signals()
}

#[test]
fn the_lowest_split_counts_until_it_is_idle_or_has_ended() {
    let mut both = behind_two();
    assert_eq!(read(&mut both, A, 1000), []);
    assert_eq!(read(&mut both, B, 990), [Signal::Watermark(989)]);
    assert_eq!(read(&mut both, A, 1020), []);
    assert_eq!(read(&mut both, B, 1010), [Signal::Watermark(1009)]);
    both.context().task.splits.remove(B);
    assert_eq!(signals(&mut both, 1), [Signal::Watermark(1019)]);
    // A new split may start at any timestamp, so it holds back the watermark until it is idle.
    both.context().task.splits.add(B);
    assert_eq!(read(&mut both, A, 1030), []);
    assert_eq!(signals(&mut both, 60), []);
    assert_eq!(read(&mut both, A, 1040), []);
    assert_eq!(signals(&mut both, 30), [Signal::Watermark(1039)]);
    assert_eq!(signals(&mut both, 100), [Signal::Idle(true)]);
    assert_eq!(read(&mut both, B, 1035), [Signal::Idle(false)]);
}

#[test]
fn splits_that_go_idle_together_leave_their_highest_watermark() {
    let mut both = behind_two();
    assert_eq!(read(&mut both, A, 1000), []);
    assert_eq!(read(&mut both, B, 990), [Signal::Watermark(989)]);
    assert_eq!(signals(&mut both, 200), [Signal::Watermark(999), Signal::Idle(true)]);
}

#[test]
fn the_first_split_that_wakes_does_not_make_the_next_one_late() {
    let mut both = behind_two();
    assert_eq!(signals(&mut both, 0), []);
    assert_eq!(signals(&mut both, 200), [Signal::Idle(true)]);
    assert_eq!(read(&mut both, A, 1000), [Signal::Idle(false)]);
    let later = Vec::from_iter((0..20).flat_map(|_| read(&mut both, B, 990)));
    assert_eq!(later, [Signal::Watermark(989)]);
}

#[test]
fn a_split_that_is_ahead_of_the_group_is_paused_and_the_reader_goes_on() {
    let mut both = behind_two();
    read(&mut both, B, 1000);
    read(&mut both, A, 1051);
    let paused = |harness: &Harness<_, _, _>| harness.context().task.splits.take_changes();
    assert_eq!(paused(&both), Some((vec![A], vec![])));
    assert!(!both.context().task.congestion.is_input_blocked());
    read(&mut both, B, 1001);
    assert_eq!(paused(&both), Some((vec![], vec![A])));
    // Another source of the group is behind both.
    both.context().task.alignment.report("group", 7, Some(900));
    signals(&mut both, 10);
    assert_eq!(paused(&both), Some((vec![A, B], vec![])));
    assert!(both.context().task.congestion.is_input_blocked());
}

#[test]
fn records_of_no_split_are_refused_where_splits_have_ids() {
    let mut both = behind_two();
    let error = both.push(0, 1000).unwrap_err();
    assert!(error.to_string().contains("implement read_split()"), "{error}");
}

#[test]
fn a_reader_without_splits_holds_nobody_back() {
    let strategy = WatermarkStrategy::monotonous();
    let mut one =
        Harness::one_input(|ctx| Ok(AssignWatermarks::new(&strategy, ctx).behind_source(&strategy))).unwrap();
    let task = one.context().task.clone();
    task.splits.set_resting(true);
    assert_eq!(signals(&mut one, 0), [Signal::Idle(true)]);
    task.splits.add(A);
    task.splits.set_resting(false);
    assert_eq!(signals(&mut one, 1), [Signal::Idle(false)]);
    task.splits.set_current(Some(A));
    one.push(0, 1000).unwrap();
    task.splits.clear();
    task.splits.set_resting(true);
    assert_eq!(signals(&mut one, 1), []);
    assert_eq!(signals(&mut one, 199), [Signal::Watermark(999), Signal::Idle(true)]);
    assert_eq!(signals(&mut one, 1000), []);
}

#[test]
fn no_split_becomes_idle_during_an_outage_or_right_after_it() {
    let mut both = behind_two();
    read(&mut both, A, 1000);
    read(&mut both, B, 990);
    both.context().task.splits.is_connected.set(Some(false));
    assert_eq!(signals(&mut both, 1000), []);
    both.context().task.splits.is_connected.set(Some(true));
    assert_eq!([signals(&mut both, 20), signals(&mut both, 85)], [[], []]);
    assert_eq!(signals(&mut both, 100), [Signal::Watermark(999), Signal::Idle(true)]);
}

#[test]
fn restored_splits_overtake_an_idle_one_only_if_the_reader_is_known_to_be_connected() {
    let mut before = behind_two();
    read(&mut before, A, 1000);
    read(&mut before, B, 990);
    before.context().task.splits.progress.replace(Some(Vec::new()));
    assert_eq!(before.task().signal(Signal::Barrier(Barrier::of_checkpoint(1))).unwrap(), Flow::Done);
    let progress = before.context().task.splits.progress.take();
    for (is_connected, overtakes) in [(None, false), (Some(false), false), (Some(true), true)] {
        let mut both = behind_two();
        both.context().task.splits.progress.replace(progress.clone());
        both.context().task.splits.is_connected.set(is_connected);
        both.task().open().unwrap();
        assert_eq!(signals(&mut both, 1), [Signal::Watermark(989)]);
        assert_eq!(signals(&mut both, 200).contains(&Signal::Watermark(999)), overtakes);
    }
}
