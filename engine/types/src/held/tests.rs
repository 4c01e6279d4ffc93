//! Held changes against a model, through spills, failed checkpoints, restores and rescales.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Int64Array, StringViewArray};

use flott_dataflow::columnar::{ChangeBatch, Kinds, RowKind, key_hashes};
use flott_dataflow::context::{OperatorContext, Settings, TaskContext};
use flott_dataflow::cut::Cut;
use flott_dataflow::element::Barrier;
use flott_dataflow::harness::memory::{MemoryKind, MemorySnapshot, MemoryState};
use flott_dataflow::snapshot::{AfterBarrier, Snapshots};
use flott_schema::key_group::key_group_of;

use super::chunk::Format;
use super::{Cursor, Held, HeldTable};
use crate::connector::{Changelog, TableInfo};
use crate::{Column, Type};

/// The last change of each key; `None` is a delete.
type Changes = BTreeMap<String, Option<i64>>;

fn table() -> HeldTable {
    let columns = vec![Column::new("k", Type::String), Column::new("v", Type::BigInt)];
    let info = TableInfo { name: "t".into(), columns, primary_key: vec![0], ..TableInfo::default() };
    HeldTable::new("t/Sink-1", &info, Changelog::Upsert)
}

fn batch(rows: &[(String, Option<i64>)]) -> ChangeBatch {
    let keys = StringViewArray::from_iter_values(rows.iter().map(|row| &row.0));
    let values = Int64Array::from_iter(rows.iter().map(|row| row.1));
    let kinds = rows.iter().map(|row| row.1.map_or(RowKind::UpdateBefore, |_| RowKind::UpdateAfter));
    let batch = ChangeBatch::new(rows.len(), vec![Arc::new(keys), Arc::new(values)]).unwrap();
    batch.with_kinds(Kinds::Each(kinds.collect())).unwrap()
}

struct Task {
    state: Rc<MemoryState>,
    context: Rc<TaskContext>,
    held: Held,
}

impl Task {
    fn start(table: HeldTable, from: &[MemorySnapshot], kind: MemoryKind, place: [u32; 3]) -> Self {
        let [subtask, tasks, groups] = place;
        let state = match from {
            [] => MemoryState::new(kind, subtask, tasks, groups),
            _ => MemoryState::restored_from(from, kind, subtask, tasks, groups),
        };
        let mut context = TaskContext::new("job", "hold", subtask, tasks, groups, Settings::default());
        context.snapshots = Snapshots::new(state.clone(), false);
        let context = Rc::new(context);
        let held = Held::open(&OperatorContext::new(context.clone(), "hold", "hold"), &[table], &[]).unwrap();
        Task { state, context, held }
    }

    fn push_own(&mut self, rows: &ChangeBatch) {
        let mut hashes = Vec::new();
        key_hashes(rows, &table().hashed_key(), &mut hashes).unwrap();
        let is_own = |row: &u32| {
            self.context
                .key_groups()
                .contains(key_group_of(hashes[*row as usize], self.context.max_parallelism))
        };
        let own = rows.take((0..rows.len() as u32).filter(is_own).collect()).unwrap();
        self.held.push(0, own).unwrap();
    }

    fn snapshot(&mut self, checkpoint: u64, cut: Cut) -> MemorySnapshot {
        self.snapshot_before(AfterBarrier::GoOn, checkpoint, cut)
    }

    fn snapshot_before(&mut self, after: AfterBarrier, checkpoint: u64, cut: Cut) -> MemorySnapshot {
        self.state.begin(checkpoint);
        self.context.snapshots.set_cut(cut);
        self.held.snapshot(&Barrier { after, ..Barrier::of_checkpoint(checkpoint) }).unwrap();
        self.state.snapshot(checkpoint).unwrap()
    }

    /// All that is due at this time, as the operator writes it.
    fn write(&mut self, now_ms: i64) -> Changes {
        let mut all = Changes::new();
        self.held.poll(now_ms);
        while self.held.begin().unwrap().is_some() {
            let (mut cursor, mut changes) = (Cursor::default(), Changes::new());
            self.read(&mut changes);
            while let Some(rows) = self.held.read(0, &mut cursor).unwrap() {
                self.held.record_sent(&rows).unwrap();
            }
            self.held.finish().unwrap();
            self.held.poll(now_ms);
            all.extend(changes);
        }
        all
    }

    /// Fails if a key comes twice.
    fn read(&self, into: &mut Changes) {
        let mut cursor = Cursor::default();
        while let Some(rows) = self.held.read(0, &mut cursor).unwrap() {
            for row in 0..rows.len() {
                let value = rows.columns()[1].as_primitive::<Int64Type>().value(row);
                let change = (rows.kinds().get(row) != RowKind::Delete).then_some(value);
                assert!(into.insert(rows.columns()[0].as_string_view().value(row).into(), change).is_none());
            }
        }
    }
}

struct Random(u64);

impl Random {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % end
    }

    fn rows(&mut self) -> Vec<(String, Option<i64>)> {
        let (count, keys) = (if self.below(4) == 0 { 300 } else { 3 }, [5, 1000][self.below(2) as usize]);
        let mut row = |_| {
            let key = format!("a rather long key {}", self.below(keys));
            (key, Some(self.below(1000) as i64).filter(|value| value % 4 > 0))
        };
        (0..count).map(&mut row).collect()
    }
}

#[test]
fn a_write_has_the_last_change_of_each_key_up_to_a_complete_cut() {
    for seed in 0..12 {
        let (mut random, groups) = (Random(seed), if seed % 3 == 0 { 1 } else { 8 });
        let kind = MemoryKind::Fetching { budget_bytes: [4 << 10, 1 << 20][seed as usize % 2] };
        let start = |from: &[MemorySnapshot], count: u32| {
            Vec::from_iter((0..count).map(|task| Task::start(table(), from, kind, [task, count, groups])))
        };
        let mut tasks = start(&[], 1);
        // What is being written, what lies before the last whole cut, and what after it.
        let (mut writing, mut sealed, mut open, mut writes) = (None, Changes::new(), Changes::new(), 0);
        for checkpoint in 1..60 {
            for _ in 0..random.below(4) {
                let rows = random.rows();
                tasks.iter_mut().for_each(|task| task.push_own(&batch(&rows)));
                open.extend(rows);
            }
            let cut = [Cut::Whole, Cut::Whole, Cut::Snapshotting, Cut::Partial][random.below(4) as usize];
            let parts = Vec::from_iter(tasks.iter_mut().map(|task| task.snapshot(checkpoint, cut)));
            if cut == Cut::Whole {
                sealed.append(&mut open);
            }
            match (random.below(8), writing.take()) {
                (0, unfinished) => {
                    tasks = start(&parts, (1 + random.below(3) as u32).min(groups));
                    let all = unfinished.into_iter().flatten().chain(std::mem::take(&mut sealed));
                    open = all.chain(open).collect();
                }
                (1, unfinished) => writing = unfinished,
                (_, Some(wanted)) => {
                    let mut found = Changes::new();
                    tasks.iter().for_each(|task| task.read(&mut found));
                    assert_eq!(found, wanted, "seed {seed}, checkpoint {checkpoint}");
                    tasks.iter_mut().for_each(|task| task.held.finish().unwrap());
                    writes += usize::from(!found.is_empty());
                }
                (_, None) => {
                    for Task { held, .. } in &mut tasks {
                        held.completed(checkpoint);
                        held.begin().unwrap();
                    }
                    writing = Some(std::mem::take(&mut sealed));
                }
            }
        }
        assert!(writes > 3, "seed {seed} has only {writes} writes");
        for mut task in tasks {
            task.held.finish().unwrap();
            task.held.release_all();
            task.held.begin().unwrap();
            task.held.finish().unwrap();
            assert_eq!(task.snapshot(100, Cut::Whole).row_count("held-chunks.1"), 0, "seed {seed}");
        }
    }
}

#[test]
fn only_a_copy_is_written_while_a_snapshot_is_incomplete() {
    for (is_copy, cut, is_due) in
        [(true, Cut::Snapshotting, true), (false, Cut::Snapshotting, false), (true, Cut::Partial, false)]
    {
        let kind = MemoryKind::Fetching { budget_bytes: 1 << 20 };
        let mut task = Task::start(HeldTable { is_copy, ..table() }, &[], kind, [0, 1, 1]);
        task.push_own(&batch(&[("a".into(), Some(1))]));
        task.snapshot(1, cut);
        assert!(!task.held.has_due());
        task.held.completed(1);
        assert_eq!(task.held.has_due(), is_due);
    }
}

#[test]
fn waiting_changes_request_a_checkpoint_until_one_is_complete() {
    let mut task = Task::start(table(), &[], MemoryKind::Fetching { budget_bytes: 1 << 20 }, [0, 1, 1]);
    let requests = |task: &mut Task, now_ms| {
        task.context.set_now_ms(now_ms);
        task.held.poll(now_ms);
        task.context.snapshots.take_request()
    };
    assert!(requests(&mut task, 0));
    task.snapshot(1, Cut::Whole);
    task.held.completed(1);
    assert!(!requests(&mut task, 5_000));
    task.push_own(&batch(&[("a".into(), Some(1))]));
    assert_eq!([5_000, 5_001, 6_000].map(|now_ms| requests(&mut task, now_ms)), [true, false, true]);
    task.snapshot(2, Cut::Whole);
    task.held.completed(2);
    assert!(!requests(&mut task, 60_000));
}

#[test]
fn a_transactional_sink_gets_a_checkpoint_after_its_write() {
    let table = HeldTable { is_transactional: true, ..table() };
    let mut task = Task::start(table, &[], MemoryKind::Fetching { budget_bytes: 1 << 20 }, [0, 1, 1]);
    task.push_own(&batch(&[("a".into(), Some(1))]));
    task.snapshot(1, Cut::Whole);
    // This barrier comes before the write.
    task.snapshot(2, Cut::Whole);
    task.held.completed(1);
    assert_eq!(task.write(0).len(), 1);
    task.held.completed(2);
    assert!(task.held.next_deadline_ms() < i64::MAX, "it goes on requesting one");
    task.snapshot(3, Cut::Whole);
    task.held.completed(3);
    assert_eq!(task.held.next_deadline_ms(), i64::MAX);
}

#[test]
fn what_a_killed_task_sends_late_is_repaired() {
    let table = || HeldTable { needs_repair: true, ..table() };
    let mut overwritten = 0;
    for seed in 0..24 {
        let (mut random, groups) = (Random(seed), if seed % 3 == 0 { 1 } else { 8 });
        let kind = MemoryKind::Fetching { budget_bytes: [4 << 10, 1 << 20][seed as usize % 2] };
        let start = |from: &[MemorySnapshot], count: u32| {
            Vec::from_iter((0..count).map(|task| Task::start(table(), from, kind, [task, count, groups])))
        };
        let (mut tasks, mut sink, mut wanted) = (start(&[], 1), Changes::new(), Changes::new());
        let mut late = Vec::<Changes>::new();
        for checkpoint in 1..30 {
            let rows = random.rows();
            tasks.iter_mut().for_each(|task| task.push_own(&batch(&rows)));
            wanted.extend(rows);
            // The job is rescaled, or fails inside a transaction. Either may come before it has written anything.
            if checkpoint == 11 + seed % 5 {
                let (after, cut) = [(AfterBarrier::Suspend, Cut::Whole), (AfterBarrier::GoOn, Cut::Partial)]
                    [seed as usize % 2];
                let parts =
                    Vec::from_iter(tasks.iter_mut().map(|task| task.snapshot_before(after, checkpoint, cut)));
                tasks = start(&parts, (1 + random.below(3) as u32).min(groups));
                continue;
            }
            let parts = Vec::from_iter(tasks.iter_mut().map(|task| task.snapshot(checkpoint, Cut::Whole)));
            tasks.iter_mut().for_each(|task| task.held.completed(checkpoint));
            let sent =
                Changes::from_iter(tasks.iter_mut().flat_map(|task| task.write(checkpoint as i64 * 1000)));
            if checkpoint == 10 || checkpoint == 20 && seed % 4 == 0 {
                tasks = start(&parts, (1 + random.below(3) as u32).min(groups));
                late.insert(0, sent);
            } else {
                sink.extend(sent);
                assert_eq!(sink, wanted, "seed {seed}: a repeat has outdated rows");
            }
        }
        sink.extend(late.into_iter().flatten());
        overwritten += usize::from(sink != wanted);
        for task in &mut tasks {
            // The end of the input brings the last repeat forward.
            if seed % 3 == 1 {
                task.held.release_all();
            }
            sink.extend(task.write(if seed % 3 == 1 { 30_000 } else { 700_000 }));
            assert!(task.write(i64::MAX / 2).is_empty());
            let parts = task.snapshot(100, Cut::Whole);
            assert_eq!(parts.row_count("held-chunks.1"), 0, "seed {seed}");
            assert!(
                parts.operators.values().flat_map(|one| one.lists.values()).all(|list| list.items.is_empty())
            );
        }
        assert_eq!(sink, wanted, "seed {seed}");
    }
    assert!(overwritten > 10, "only {overwritten} seeds needed a repair");
}

/// Also the stored form of a repair.
#[test]
fn a_key_with_one_change_is_not_repeated() {
    let (table, kind) =
        (HeldTable { needs_repair: true, ..table() }, MemoryKind::Fetching { budget_bytes: 1 << 20 });
    let mut task = Task::start(table.clone(), &[], kind, [0, 1, 1]);
    task.push_own(&batch(&[("a".into(), Some(1)), ("b".into(), Some(1))]));
    let mut task = Task::start(table, &[task.snapshot(1, Cut::Whole)], kind, [0, 1, 1]);
    task.push_own(&batch(&[("a".into(), Some(2)), ("c".into(), Some(2))]));
    task.snapshot(2, Cut::Whole);
    task.held.completed(2);
    assert_eq!(task.write(0).len(), 3);
    task.push_own(&batch(&[("c".into(), Some(3))]));
    assert_eq!(stored(task.snapshot(3, Cut::Whole)), include_str!("frozen-repair.txt"));
    let mut idle = Task::start(self::table(), &[task.snapshot(4, Cut::Partial)], kind, [0, 1, 1]);
    assert!((0..9).all(|second| idle.write(second * 1000).is_empty()), "a table that needs no repair");
    let repeats = Vec::from_iter((0..2000).flat_map(|second| task.write(second * 1000)));
    assert_eq!(repeats, vec![("a".to_string(), Some(2)); 6]);
}

#[test]
fn restarts_without_new_suspects_do_not_prolong_a_repair() {
    let (table, kind) =
        (HeldTable { needs_repair: true, ..table() }, MemoryKind::Fetching { budget_bytes: 1 << 20 });
    let mut task = Task::start(table.clone(), &[], kind, [0, 1, 1]);
    task.push_own(&batch(&[("a".into(), Some(1))]));
    let mut task = Task::start(table.clone(), &[task.snapshot(1, Cut::Whole)], kind, [0, 1, 1]);
    task.push_own(&batch(&[("a".into(), Some(2))]));
    task.snapshot(2, Cut::Whole);
    task.held.completed(2);
    task.write(0);
    let wider = [table.columns.clone(), vec![Column::new("new", Type::Int)]].concat();
    let mut edited = Task::start(
        HeldTable { columns: wider, ..table.clone() },
        &[task.snapshot(3, Cut::Whole)],
        kind,
        [0, 1, 1],
    );
    assert!((0..9).all(|second| edited.write(second * 1000).is_empty()), "the kept row lacks a column");
    let repeats = |minute: i64| {
        let part = task.snapshot_before(AfterBarrier::Suspend, 4, Cut::Whole);
        task = Task::start(table.clone(), &[part], kind, [0, 1, 1]);
        (0..2).map(|_| task.write(minute * 60_000).len()).sum::<usize>()
    };
    assert_eq!([5, 9, 11, 15].map(repeats), [1, 1, 1, 0]);
}

#[test]
fn held_rows_follow_new_columns_but_no_new_key() {
    let chunk = Format::new(&table()).unwrap().encode(&batch(&[("a".into(), Some(7))])).unwrap();
    let decode = |table: HeldTable| Format::new(&table).unwrap().decode(&table, &chunk);
    let [key, value] = <[Column; 2]>::try_from(table().columns).unwrap();
    let columns = vec![Column::new("new", Type::Int), value, key];
    let rows = decode(HeldTable { columns, key: vec![2], ..table() }).unwrap();
    assert_eq!(
        (rows.columns()[0].null_count(), rows.columns()[1].as_primitive::<Int64Type>().value(0)),
        (1, 7)
    );
    let refusal = decode(HeldTable { key: vec![1], ..table() }).unwrap_err();
    assert!(refusal.message().contains("its key has changed"), "{refusal}");
}

/// One change is in the list, and the others are spilled.
#[test]
fn the_stored_form_is_frozen() {
    let mut task = Task::start(table(), &[], MemoryKind::Fetching { budget_bytes: 1 << 20 }, [0, 1, 2]);
    task.push_own(&batch(&[("a".into(), Some(1)), ("b".into(), None), ("c".repeat(700), Some(3))]));
    task.snapshot(1, Cut::Partial);
    task.push_own(&batch(&[("a".into(), Some(2))]));
    assert_eq!(stored(task.snapshot(2, Cut::Partial)), include_str!("frozen.txt"));
}

fn stored(mut snapshot: MemorySnapshot) -> String {
    let operator = snapshot.operators.pop_first().unwrap().1;
    let hex = |bytes: &[u8]| String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")));
    let mut lines = String::new();
    for (name, list) in &operator.lists {
        lines.extend(
            list.items.iter().map(|item| format!("{name} {}", hex(item)).trim_end().to_string() + "\n"),
        );
    }
    for (name, table) in &operator.tables {
        lines.extend(
            table.rows.iter().map(|((_, key), value)| format!("{name} {} {}\n", hex(key), hex(value))),
        );
    }
    lines
}
