//! Ordered scans across buffered and stored rows.

use std::ops::ControlFlow;

use proptest::prelude::*;

use flott_dataflow::snapshot::{ScanPlace, ScanRange};
use flott_schema::key_group::KeyGroupRange;
use flott_schema::snapshot::SnapshotKind;

use super::kit::*;
use crate::Backend;

#[derive(Clone, Debug)]
enum Step {
    Set(u32, Option<u8>),
    /// Writes to the buffer, and possibly on to the database.
    Write,
    /// A snapshot of the changes, which may end later.
    Snapshot,
    /// Flushes everything that can be flushed.
    Drain,
    /// Key groups, key range (end exclusive), rows per page.
    Scan(u32, u32, u32, Option<u32>, usize),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let key = || prop_oneof![0u32..40, 256u32..260, Just(0xffff_ffff)];
    let step = prop_oneof![
        8 => (key(), prop::option::weighted(0.7, any::<u8>())).prop_map(|(key, value)| Step::Set(key, value)),
        3 => Just(Step::Write),
        1 => Just(Step::Snapshot),
        2 => Just(Step::Drain),
        4 => (0u32..KEY_GROUPS, 1u32..=KEY_GROUPS, key(), prop::option::of(key()), 1usize..9)
            .prop_map(|(start, groups, from, below, page)| Step::Scan(start, groups, from, below, page)),
    ];
    prop::collection::vec(step, 1..60)
}

type Row = (u16, Vec<u8>, String);

/// All rows of a range, in pages.
fn pages(table: &Table, range: &ScanRange, page: usize) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    let mut after: Option<ScanPlace> = None;
    loop {
        let until = rows.len() + page;
        let place = table.state.scan(table.id, range, after.as_ref(), &mut |group, key, value| {
            rows.push((group, key.to_vec(), String::from_utf8(value.to_vec()).unwrap()));
            Ok(if rows.len() < until { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        });
        after = place.unwrap();
        if after.is_none() {
            return rows;
        }
        assert_eq!(rows.len(), until, "it goes on until it is stopped");
    }
}

fn expected(table: &Table, range: &ScanRange) -> Vec<Row> {
    let rows = table.rows.iter().map(|(key, value)| (group_of(*key), key.to_be_bytes().to_vec(), value));
    let wanted = rows.filter(|(group, key, _)| {
        range.key_groups.contains(u32::from(*group)) && *key >= range.from && range.is_below(key)
    });
    let mut rows: Vec<Row> = wanted.map(|(group, key, value)| (group, key, value.clone())).collect();
    rows.sort();
    rows
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]
    #[test]
    fn a_scan_gives_what_a_map_would(steps in steps()) {
        // A small buffer forces early flushes.
        let mut cluster = Cluster::with(Backend::RocksDb, |options| options.buffer_bytes = 600);
        let mut tasks = cluster.tasks(1, None);
        let mut open: Option<u64> = None;
        for (step, number) in steps.into_iter().zip(0u32..) {
            match step {
                Step::Set(key, value) => {
                    let value = value.map(|value| format!("{number} {value}"));
                    tasks[0].first.set(key, value.as_deref());
                    tasks[0].second.set(key, Some("of another table"));
                }
                Step::Write => {
                    tasks[0].first.write_out();
                    tasks[0].second.write_out();
                }
                Step::Snapshot => {
                    if let Some(checkpoint) = open.take() {
                        cluster.store(&tasks, checkpoint, SnapshotKind::Checkpoint).unwrap();
                    }
                    let checkpoint = cluster.begin(&mut tasks, SnapshotKind::Checkpoint);
                    tasks[0].hand_in(checkpoint);
                    open = Some(checkpoint);
                }
                Step::Drain => tasks[0].backend.state_of(keyed_operator()).drain(),
                Step::Scan(start, groups, from, below, page) => {
                    tasks[0].first.write_out();
                    let key_groups = KeyGroupRange { start, end: (start + groups).min(KEY_GROUPS) };
                    let below = below.map(|below| below.to_be_bytes().to_vec());
                    let range = ScanRange { key_groups, from: from.to_be_bytes().to_vec(), below };
                    let found = pages(&tasks[0].first, &range, page);
                    prop_assert_eq!(found, expected(&tasks[0].first, &range), "{:?}", range);
                }
            }
        }
        tasks[0].first.write_out();
        let range = ScanRange::all(KeyGroupRange { start: 0, end: KEY_GROUPS });
        prop_assert_eq!(pages(&tasks[0].first, &range, 5), expected(&tasks[0].first, &range));
    }
}

#[test]
fn what_is_written_behind_the_place_of_a_scan_is_found_by_it() {
    let mut cluster = Cluster::new(Backend::RocksDb);
    let mut tasks = cluster.tasks(1, None);
    let table = &mut tasks[0].first;
    (0..100).for_each(|key| table.set(key, Some("early")));
    table.write_out();
    let range = ScanRange::all(KeyGroupRange { start: 0, end: KEY_GROUPS });
    let mut first = None;
    let stop = &mut |group: u16, key: &[u8], _: &[u8]| {
        first = Some((group, key.to_vec()));
        Ok(ControlFlow::Break(()))
    };
    let place = table.state.scan(table.id, &range, None, stop).unwrap().unwrap();
    assert_eq!(first, Some((place.key_group, place.key.clone())));
    (0..200).for_each(|key| table.set(key, Some("late")));
    table.write_out();
    let mut late = 0;
    let end = table.state.scan(table.id, &range, Some(&place), &mut |_, _, value| {
        assert_eq!(value, b"late");
        late += 1;
        Ok(ControlFlow::Continue(()))
    });
    assert!(end.unwrap().is_none());
    let passed =
        (0..200u32).filter(|key| (group_of(*key), &key.to_be_bytes()[..]) <= (place.key_group, &place.key));
    assert_eq!(late, 200 - passed.count());
}

#[test]
fn the_range_of_a_prefix_holds_what_begins_with_it() {
    let groups = KeyGroupRange { start: 0, end: 1 };
    let range = ScanRange::of_prefix(groups, vec![1, 255, 255]);
    assert_eq!(range.below, Some(vec![2]));
    assert!(range.is_below(&[1, 255, 255, 255, 9]) && !range.is_below(&[2]));
    assert_eq!(ScanRange::of_prefix(groups, vec![255, 255]).below, None);
    assert_eq!(ScanRange::of_prefix(groups, Vec::new()), ScanRange::all(groups));
    assert_eq!(ScanRange::of_prefix(groups, vec![0, 7]).below, Some(vec![0, 8]));
}

#[test]
fn the_parts_of_a_value_are_found_without_reading_other_files() {
    use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};

    use crate::rocks::{Database, TableRows, Tuning};

    const KEYS: u32 = 40_000;
    const FILES: u32 = 10;
    let folder = tempfile::tempdir().unwrap();
    let tuning = Tuning::new(&crate::options::StateOptions::new(folder.path()));
    let database = Database::open(folder.path(), tuning.options_for(true)).unwrap();
    // Each key has two parts, and each file several filter partitions. Rows that are no parts lie between them.
    for file in 0..FILES {
        let mut keys = (0..KEYS).filter(|key| key % 5 == file % 5).flat_map(|key| {
            let part = [&(2 * key).to_be_bytes()[..], &(file as u64).to_be_bytes(), &[0, 0]].concat();
            [part, [&(2 * key + 1).to_be_bytes()[..], &[1; ScanRange::PART_BYTES]].concat()]
        });
        database
            .write(|row| {
                keys.try_for_each(|key| {
                    row(crate::rows::RowRef { key_group: 0, table: 0, key: &key, value: Some(b"part") })
                })
            })
            .unwrap();
    }
    let count = |stored: &mut TableRows, range: ScanRange| {
        let mut rows = 0;
        stored.restart();
        crate::scan::scan(stored, &[], 0, &range, None, &mut |_, _, _| {
            rows += 1;
            Ok(ControlFlow::Continue(()))
        })
        .unwrap();
        rows
    };
    // One cursor finds them in any order, and also after keys that are missing.
    let find_all = || {
        let mut stored = database.parts_of(0);
        for key in (0..KEYS + 10).chain((0..KEYS).rev().step_by(7)) {
            let found = count(&mut stored, ScanRange::of_parts(0, &(2 * key).to_be_bytes()));
            assert_eq!(found, if key < KEYS { 2 } else { 0 }, "{key}");
        }
    };
    set_perf_stats(PerfStatsLevel::EnableCount);
    find_all();
    assert!(PerfContext::default().metric(PerfMetric::BloomSstMissCount) > u64::from(KEYS * (FILES - 3)));
    // Other scans must not consult the filters.
    let all = ScanRange { from: vec![0; 12], ..ScanRange::all(KeyGroupRange { start: 0, end: 1 }) };
    assert_eq!(count(&mut database.rows_of(0, &all), all), 3 * KEYS);
    // As after a rescale, and with the files merged.
    database.keep(KeyGroupRange { start: 0, end: 1 }).unwrap();
    for _ in 0..2 {
        find_all();
        database.compact();
    }
}

#[test]
fn deferred_compaction_keeps_more_files_until_it_resumes() {
    use crate::rocks::{Database, Tuning};

    let folder = tempfile::tempdir().unwrap();
    let tuning = Tuning::new(&crate::options::StateOptions::new(folder.path()));
    let database = Database::open(folder.path(), tuning.options_for(true)).unwrap();
    database.set_urgency(crate::rocks::Urgency::Deferred, &tuning).unwrap();
    for file in 0..80 {
        let keys = [[0, file], [1, file]];
        let rows =
            keys.iter().map(|key| crate::rows::RowRef { key_group: 0, table: 0, key, value: Some(b"v") });
        database.write(|row| rows.clone().try_for_each(row)).unwrap();
    }
    database.settle();
    assert_eq!(database.files(), 80);
    database.set_urgency(crate::rocks::Urgency::Prompt, &tuning).unwrap();
    database.settle();
    assert!(database.files() < 32, "{}", database.files());
}
