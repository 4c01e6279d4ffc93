//! Logs against a map, through bundles, spills and restores.

use std::rc::Rc;

use flott_dataflow::context::{Settings, TaskContext};
use flott_dataflow::harness::memory::{MemorySnapshot, MemoryState};
use flott_dataflow::snapshot::Snapshots;

use super::*;
use crate::testing::{BACKENDS, Random};

pub(super) fn open(state: &Rc<MemoryState>) -> TimeLog {
    open_with(Snapshots::new(state.clone(), false))
}

fn open_with(snapshots: Snapshots) -> TimeLog {
    let mut task = TaskContext::new("test", "tested", 0, 1, 128, Settings::default());
    task.snapshots = snapshots;
    TimeLog::bundling(&OperatorContext::new(Rc::new(task), "tested", "tested"), "log").unwrap()
}

pub(super) fn snapshot(log: &mut TimeLog, state: &MemoryState, checkpoint: u64) -> MemorySnapshot {
    state.begin(checkpoint);
    log.freeze().unwrap();
    state.snapshot(checkpoint).unwrap()
}

/// The table, key and value of each row.
fn rows(snapshot: MemorySnapshot) -> Vec<(String, Vec<u8>, Vec<u8>)> {
    let mut all = Vec::new();
    for (name, table) in snapshot.operators.into_values().flat_map(|operator| operator.tables) {
        all.extend(table.rows.into_iter().map(|((_, key), value)| (name.clone(), key, value)));
    }
    all
}

#[test]
fn items_come_in_the_order_of_their_times_and_then_of_their_arrival() {
    for seed in 0..24 {
        let (mut random, kind) = (Random(seed), BACKENDS[seed as usize % 3]);
        let (mut state, mut model) =
            (MemoryState::new(kind, 0, 1, 128), BTreeMap::<(u16, i64), Vec<u8>>::new());
        let sizes = (1 + random.below(900), 500 + random.below(9000), [0, 400, 2000][random.below(3)]);
        let open = |state: &Rc<MemoryState>| {
            let snapshots = Snapshots::new(state.clone(), false);
            let mut log = open_with(if seed % 2 == 0 { snapshots } else { snapshots.on_demand() });
            (log.page_bytes, log.memory_bytes_max, log.bundle_bytes_max) = sizes;
            log
        };
        let (mut log, mut now, horizon) = (open(&state), -50, [5, 60, 2000][random.below(3)]);
        for checkpoint in 1..400 {
            let (group, time) = (random.below(3) as u16, now + random.below(horizon) as i64 / 4);
            let within = |times: RangeInclusive<i64>| (group, *times.start())..=(group, *times.end());
            match random.below(20) {
                0..10 => {
                    for _ in 0..random.below(40) {
                        let time = if random.below(99) == 0 {
                            i64::MAX
                        } else {
                            now - 2 + random.below(horizon) as i64
                        };
                        let bytes = if random.below(99) == 0 { CHUNK_BYTES / 2 } else { 1 + random.below(9) };
                        let item = vec![random.below(256) as u8; bytes];
                        log.push(group, time, |chunk| chunk.extend(&item)).unwrap();
                        model.entry((group, time)).or_default().extend(item);
                    }
                }
                10..13 => {
                    let mut found = Vec::new();
                    while log.take_into(group, time, &mut found).unwrap() > 0 {}
                    let wanted = Vec::from_iter(
                        model.extract_if(within(i64::MIN..=time), |_, _| true).flat_map(|it| it.1),
                    );
                    assert!(found == wanted, "seed {seed}");
                    now += random.below(9) as i64;
                }
                13..17 => {
                    let (times, mut found) =
                        ([i64::MIN, time, now][random.below(3)]..=time, Vec::<u8>::new());
                    let remove = [None, Some(now), Some(time)][random.below(3)];
                    let visit = |chunk: &[u8]| {
                        found.extend(chunk);
                        Ok(true)
                    };
                    log.read(group, times.clone(), remove, visit).unwrap();
                    assert!(
                        found.iter().eq(model.range(within(times.clone())).flat_map(|it| it.1)),
                        "seed {seed}"
                    );
                    model.extract_if(within(times), |(_, time), _| Some(*time) <= remove).for_each(drop);
                }
                17 => _ = snapshot(&mut log, &state, checkpoint),
                18 if checkpoint % 8 == 0 => {
                    log.rewrite(|chunk, to| to.extend(chunk.iter().map(|byte| !byte))).unwrap();
                    model.values_mut().flatten().for_each(|byte| *byte = !*byte);
                }
                _ => {
                    state = MemoryState::restored_from(
                        &[snapshot(&mut log, &state, checkpoint)],
                        kind,
                        0,
                        1,
                        128,
                    );
                    log = open(&state);
                }
            }
            let first = model.range(within(i64::MIN..=i64::MAX)).next().map(|((_, time), _)| *time);
            assert_eq!(log.first(group), first, "seed {seed}");
            let memory = log.lanes.iter().flat_map(|lane| lane.memory.values());
            assert_eq!(log.memory_bytes, memory.map(|chunk| chunk.len() + OVERHEAD_BYTES).sum::<usize>());
        }
        while let Some(group) = log.due_group(i64::MAX) {
            log.take(group, i64::MAX).unwrap();
        }
        assert_eq!(rows(snapshot(&mut log, &state, 400)), [], "seed {seed}");
    }
}

/// Times in order, and at random.
#[test]
fn many_small_chunks_cost_the_backend_few_rows() {
    for stride in [1, 7919] {
        let (state, count) = (MemoryState::new(BACKENDS[2], 0, 1, 128), 80_000);
        let mut log = open(&state);
        (0..count)
            .for_each(|at| log.push((at % 128) as u16, at * stride % count, |chunk| chunk.push(1)).unwrap());
        snapshot(&mut log, &state, 1);
        for time in (0..=count).step_by(100) {
            while let Some(group) = log.due_group(time) {
                log.take(group, time).unwrap();
            }
        }
        assert_eq!(rows(snapshot(&mut log, &state, 2)), []);
        let written = state.fetched_and_written().1 + state.frozen_rows();
        assert!(written < count as usize / 2, "{written} rows for a stride of {stride}");
    }
}

#[test]
fn pages_start_after_removed_chunks() {
    let mut log = open(&MemoryState::new(BACKENDS[0], 0, 1, 128));
    log.page_bytes = 1;
    (1..=3).for_each(|byte| log.push(0, 5, |to| to.extend([byte; CHUNK_BYTES])).unwrap());
    assert_eq!(log.take(0, 9).unwrap().pop(), Some(1));
    // Stands for a tombstone, which the next page must not visit.
    log.chunks.insert(0, ((5, 0), vec![0])).unwrap();
    assert_eq!(log.take(0, 9).unwrap().pop(), Some(2));
}

#[test]
fn the_format_is_frozen() {
    let state = MemoryState::new(BACKENDS[0], 0, 1, 128);
    let mut log = open(&state);
    for (group, time) in [(1, 300), (1, 301), (1, 303), (1, 600), (2, 300)] {
        log.push(group, time, |chunk| chunk.push(7)).unwrap();
    }
    let bundle = [
        &[0x10, 0x11, 1, 0x41, 7][..],
        &[0x11, 1, 0x11, 1, 0x41, 7],
        &[0x11, 3, 0x11, 1, 0x41, 7],
        &[0x12, 1, 44, 0x11, 1, 0x41, 7],
    ];
    assert_eq!(
        rows(snapshot(&mut log, &state, 1)),
        [
            ("log".into(), vec![0x12, 1, 44, 0x11, 1, 0, 2], vec![7]),
            ("log.bundles".into(), vec![0x12, 1, 44, 0x11, 2, 0, 1], bundle.concat())
        ]
    );
}
