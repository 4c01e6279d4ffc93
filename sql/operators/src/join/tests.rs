//! Streaming joins against nested loops. Rows have a key, a number and a value.

pub(crate) mod best;
mod null_tests;
mod subqueries;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow_array::{ArrayRef, Int64Array};
use arrow_buffer::BooleanBuffer;

use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::element::{Barrier, MAX_WATERMARK, Signal};
use flott_schema::Result;
use flott_types::Type;

use super::{Branch, Condition, Deferral, Expiry, MultiJoin, Shape, StreamingJoin};
use crate::row::integers;
use crate::state::Ttl;
use crate::testing::{BACKENDS, Driven, Random, Table};

/// A negative key stands for NULL.
type Row = [i64; 3];
const OUTERS: [[bool; 2]; 4] = [[false, false], [true, false], [false, true], [true, true]];

/// A condition on the values.
#[derive(Debug)]
struct On(fn(i64, i64) -> bool);

impl Condition for On {
    fn reads(&self, column: usize) -> bool {
        column % 3 == 2
    }

    fn test(&self, pairs: &ChangeBatch, _now_ms: i64) -> Result<BooleanBuffer> {
        let [left, right] = [2, 5].map(|at| integers(&pairs.columns()[at]));
        Ok(left.iter().zip(right.iter()).map(|(left, right)| self.0(*left, *right)).collect())
    }
}

/// [`is_near`], with its inequalities. It counts the pairs, and has no operands for a batch with this value.
#[derive(Debug, Default)]
struct Near(AtomicUsize, Option<i64>);

impl Condition for Near {
    fn reads(&self, column: usize) -> bool {
        column % 3 == 2
    }

    fn test(&self, pairs: &ChangeBatch, now_ms: i64) -> Result<BooleanBuffer> {
        self.0.fetch_add(pairs.len(), Ordering::Relaxed);
        On(is_near).test(pairs, now_ms)
    }

    fn has_operands(&self) -> bool {
        true
    }

    fn operands(&self, side: usize, rows: &ChangeBatch) -> [Option<ArrayRef>; 2] {
        let values = integers(&rows.columns()[2]);
        let shifted = |by| Arc::new(Int64Array::from_iter_values(values.iter().map(|value| value + by))) as _;
        [[-3, 8], [0, 0]][side].map(|by| self.1.is_none_or(|bad| !values.contains(&bad)).then(|| shifted(by)))
    }
}

fn shares_a_digit(left: i64, right: i64) -> bool {
    left % 100 == right % 100 || left / 100 == right / 100 && left >= 100 || right == 3
}

/// [`shares_a_digit`], with its branches. It counts the pairs, and has no first branch for a batch with this value.
#[derive(Debug, Default)]
struct Either(AtomicUsize, Option<i64>);

impl Condition for Either {
    fn reads(&self, column: usize) -> bool {
        column % 3 == 2
    }

    fn test(&self, pairs: &ChangeBatch, now_ms: i64) -> Result<BooleanBuffer> {
        self.0.fetch_add(pairs.len(), Ordering::Relaxed);
        On(shares_a_digit).test(pairs, now_ms)
    }

    fn branch_count(&self) -> usize {
        3
    }

    fn branch(&self, number: usize, side: usize, rows: &ChangeBatch) -> Option<Branch> {
        let values = integers(&rows.columns()[2]);
        let passes = |value: &i64| [true, side == 1 || *value >= 100, side == 0 || *value == 3][number];
        let keys = values.iter().map(|value| [value % 100, value / 100, 0][number]);
        let keys = Vec::from_iter((number < 2).then(|| Arc::new(Int64Array::from_iter_values(keys)) as _));
        let fails = number == 0 && self.1.is_some_and(|bad| values.contains(&bad));
        (!fails).then(|| Branch { passes: values.iter().map(passes).collect(), keys, containment: None })
    }
}

fn is_near_with_a_digit(left: i64, right: i64) -> bool {
    is_near(left, right) && shares_a_digit(left, right)
}

/// Both conditions, with the inequalities of one and the branches of the other. The first counts the pairs.
#[derive(Debug, Default)]
struct Both(Near, Either);

impl Condition for Both {
    fn reads(&self, column: usize) -> bool {
        self.0.reads(column)
    }

    fn test(&self, pairs: &ChangeBatch, now_ms: i64) -> Result<BooleanBuffer> {
        Ok(&self.0.test(pairs, now_ms)? & &self.1.test(pairs, now_ms)?)
    }

    fn has_operands(&self) -> bool {
        true
    }

    fn operands(&self, side: usize, rows: &ChangeBatch) -> [Option<ArrayRef>; 2] {
        self.0.operands(side, rows)
    }

    fn branch_count(&self) -> usize {
        self.1.branch_count()
    }

    fn branch(&self, number: usize, side: usize, rows: &ChangeBatch) -> Option<Branch> {
        self.1.branch(number, side, rows)
    }
}

fn join(outer: [bool; 2], retracts: [bool; 2], on: Option<fn(i64, i64) -> bool>) -> StreamingJoin {
    let (types, condition) =
        ([vec![Type::BigInt; 3], vec![Type::BigInt; 3]], on.map(|on| Arc::new(On(on)) as _));
    StreamingJoin::new(
        Shape { null_safe: vec![false], types, outer, condition },
        retracts,
        Default::default(),
        None,
    )
}

fn show([key, number, value]: &Row) -> String {
    if *key < 0 { format!("null {number} {value}") } else { format!("{key} {number} {value}") }
}

fn expected(live: &[Vec<Row>; 2], outer: [bool; 2], on: Option<fn(i64, i64) -> bool>) -> Table {
    let matches = |left: &Row, right: &Row| {
        left[0] >= 0 && left[0] == right[0] && on.is_none_or(|on| on(left[2], right[2]))
    };
    let mut table = Table::default();
    for left in &live[0] {
        let partners = || live[1].iter().filter(|right| matches(left, right));
        partners().for_each(|right| table.add(format!("{} {}", show(left), show(right))));
        if outer[0] && partners().next().is_none() {
            table.add(format!("{} null null null", show(left)));
        }
    }
    for right in live[1].iter().filter(|right| outer[1] && !live[0].iter().any(|left| matches(left, right))) {
        table.add(format!("null null null {}", show(right)));
    }
    table
}

fn skewed_key(random: &mut Random) -> i64 {
    [0, 0, 0, 0, 0, 1, 1, 2, 3, -1][random.below(10)]
}

#[test]
fn any_changes_give_the_join_of_the_live_rows() {
    for seed in 0..144 {
        let random = &mut Random(seed as u64);
        let (outer, retracts) = (OUTERS[seed % 4], [0; 2].map(|_| random.below(4) > 0));
        let on =
            (random.below(2) == 0).then_some((|left, right| (left + right) % 7 == 0) as fn(i64, i64) -> bool);
        let mut spec = join(outer, retracts, on);
        // Rows that differ only in a varying column can stand for each other, so their numbers are unique.
        let (varies, mut number) = (seed % 9 == 8 && on.is_none(), 0);
        spec.varying = retracts.map(|retracts| Vec::from_iter((varies && retracts).then_some(2)));
        if seed >= 72 {
            (spec.deferral, spec.cancels) = (Deferral::Always, true);
        }
        let mut driven = Driven::new(spec.clone(), BACKENDS[seed % 3], Ttl::default());
        let (mut live, mut table) = ([Vec::<Row>::new(), Vec::new()], Table::default());
        for round in 0..24 {
            let (side, mut changes) = (random.below(2), Vec::new());
            for _ in 0..=random.below(12) {
                let (rows, choice) = (&mut live[side], random.below(if round < 14 { 8 } else { 4 }));
                number += 1;
                let mut new =
                    [skewed_key(random), if varies { number } else { number % 5 }, 1 << random.below(12)];
                new[0] = new[0].max(if varies { 0 } else { -1 });
                let retracts = retracts[side] && !rows.is_empty() && choice < 4;
                if retracts {
                    let old =
                        rows.swap_remove(if choice == 0 { rows.len() - 1 } else { random.below(rows.len()) });
                    let sent = if varies { [old[0], old[1], 77] } else { old };
                    changes.push(format!("{} {}", if choice % 2 == 0 { "-D" } else { "-U" }, show(&sent)));
                    new = [new, old, [old[0], old[1], new[2]], [old[0], new[1], new[2]]][random.below(4)];
                }
                if !retracts || choice % 2 == 1 {
                    changes.push(format!("{} {}", if retracts { "+U" } else { "+I" }, show(&new)));
                    rows.push(new);
                }
            }
            changes.chunks(1 + random.below(30)).for_each(|part| table.apply(&driven.push(side, part)));
            driven.wait(round % 3);
            if round % 6 == 5 {
                table.apply(&driven.signal(Signal::Watermark(MAX_WATERMARK)));
                assert_eq!(table, expected(&live, outer, on), "seed {seed}, round {round}");
                // None of these may change a result. The key need not even be unique.
                spec.unique = [0; 2].map(|_| Vec::from_iter((random.below(2) == 0).then_some(1)));
                spec.cancels = random.below(2) == 0;
                (driven.spec, driven.ttl) =
                    (Arc::new(spec.clone()), Ttl([0; 2].map(|_| [0, 0, 900][random.below(3)])));
                driven.restore();
            }
        }
    }
}

#[test]
fn a_search_finds_the_partners_of_any_changes() {
    for seed in 0..72 {
        let (random, outer) = (&mut Random(seed as u64), OUTERS[seed % 4]);
        let (condition, on): (Arc<dyn Condition>, fn(i64, i64) -> bool) = match seed {
            ..32 => (Arc::new(Near(0.into(), Some(7))), is_near),
            32..52 => {
                (Arc::new(Both(Near(0.into(), Some(7)), Either(0.into(), Some(9)))), is_near_with_a_digit)
            }
            _ => (Arc::new(Either(0.into(), Some(7))), shares_a_digit),
        };
        let (retracts, values) = ([0; 2].map(|_| random.below(3) > 0), [20, 300, 3000][random.below(3)]);
        let mut spec = join(outer, retracts, None);
        spec.shape.condition = Some(condition);
        spec.unique = [0; 2].map(|_| Vec::from_iter((random.below(2) == 0).then_some(1)));
        let ttl = Ttl([0; 2].map(|_| [0, 0, 900][random.below(3)]));
        let mut driven = Driven::new(spec, BACKENDS[seed % 3], ttl);
        let (mut live, mut table) = ([Vec::<Row>::new(), Vec::new()], Table::default());
        for round in 0..40 {
            let (side, mut changes) = (random.below(2), Vec::new());
            for number in 0..=random.below(30) as i64 {
                let (rows, choice) = (&mut live[side], random.below(if round < 28 { 12 } else { 4 }));
                let mut new = [skewed_key(random), number, random.below(values) as i64];
                if retracts[side] && !rows.is_empty() && choice < 4 {
                    let old =
                        rows.swap_remove(if choice == 0 { rows.len() - 1 } else { random.below(rows.len()) });
                    changes.push(format!("-D {}", show(&old)));
                    if choice < 3 {
                        continue;
                    }
                    new = [old[0], old[1], new[2]];
                }
                changes.push(format!("+I {}", show(&new)));
                rows.push(new);
            }
            changes.chunks(1 + random.below(30)).for_each(|part| table.apply(&driven.push(side, part)));
            if round % 10 == 9 {
                assert_eq!(table, expected(&live, outer, Some(on)), "seed {seed}, round {round}");
            }
            if random.below(20) == 0 {
                driven.restore();
            }
        }
    }
}

#[test]
fn a_change_of_a_hot_key_meets_only_the_blocks_that_inequalities_allow() {
    // The pool of the second backend is too small for an entry of each row.
    for (kind, step) in [(BACKENDS[0], 7919), (BACKENDS[1], 1), (BACKENDS[1], 7919)] {
        for (outer, retracts) in [([false; 2], [false; 2]), ([true; 2], [true, false])] {
            let (near, mut spec) = (Arc::new(Near::default()), join(outer, retracts, None));
            spec.shape.condition = Some(near.clone());
            let mut driven = Driven::new(spec, kind, Ttl::default());
            let rows = Vec::from_iter((0..1500).map(|at| format!("+I 1 0 {}", 10 * (at * step % 1500))));
            rows.chunks(50).for_each(|rows| (0..2).for_each(|side| drop(driven.push(side, rows))));
            let compared = near.0.load(Ordering::Relaxed);
            assert!(compared < 1500 * 1500 / 20, "{kind:?} {outer:?} {compared}");
        }
    }
}

#[test]
fn a_change_meets_only_the_rows_that_share_the_keys_of_a_branch() {
    for (kind, retracts) in [(BACKENDS[0], true), (BACKENDS[1], false)] {
        let (either, mut spec) = (Arc::new(Either::default()), join([true, false], [retracts; 2], None));
        spec.shape.condition = Some(either.clone());
        let mut driven = Driven::new(spec, kind, Ttl::default());
        let rows = Vec::from_iter((0..1000).map(|at| format!("+I 1 0 {}", 101 * at)));
        rows.chunks(50).for_each(|rows| (0..2).for_each(|side| drop(driven.push(side, rows))));
        let compared = either.0.load(Ordering::Relaxed);
        assert!(compared < 1000 * 1000 / 20, "{kind:?} {compared}");
    }
}

#[test]
fn a_change_takes_the_narrower_of_an_inequality_and_the_branches() {
    // All values share their last digits, or no operands can be computed.
    for (step, bad) in [(100, None), (101, Some(0))] {
        let both = Arc::new(Both(Near(0.into(), bad), Either::default()));
        let mut spec = join([true, false], [false; 2], None);
        spec.shape.condition = Some(both.clone());
        let mut driven = Driven::new(spec, BACKENDS[0], Ttl::default());
        let rows = Vec::from_iter((0..1000).map(|at| format!("+I 1 0 {}", step * at)));
        rows.chunks(50).for_each(|rows| (0..2).for_each(|side| drop(driven.push(side, rows))));
        let compared = both.0.0.load(Ordering::Relaxed);
        assert!(compared < 1000 * 1000 / 20, "{step} {compared}");
    }
}

#[test]
fn an_update_stays_one_update() {
    let spec = StreamingJoin { cancels: true, ..join([true, false], [true; 2], None) };
    let mut driven = Driven::new(spec, BACKENDS[0], Ttl::default());
    driven.push(0, &["+I 1 1 10", "+I 2 2 20"]);
    driven.push(1, &["+I 1 7 70"]);
    assert_eq!(driven.push(1, &["-U 1 7 70", "+U 1 7 71"]), ["-U 1 1 10 1 7 70", "+U 1 1 10 1 7 71"]);
    assert_eq!(
        driven.push(0, &["-U 1 1 10", "+U 1 1 11", "-U 2 2 20", "+U 2 2 21", "-U 1 1 11", "+U 1 1 12"]),
        ["-U 2 2 20 null null null", "+U 2 2 21 null null null", "-U 1 1 10 1 7 71", "+U 1 1 12 1 7 71"]
    );
    assert_eq!(driven.push(1, &["-U 1 7 71", "+U 1 7 71", "+I 2 8 80", "-D 2 8 80"]), [""; 0]);
}

#[test]
fn updates_with_many_partners_wait_and_become_one() {
    let spec = StreamingJoin {
        cancels: true,
        deferral: Deferral::Always,
        ..join([true, false], [false, true], None)
    };
    let mut driven = Driven::new(spec, BACKENDS[0], Ttl::default());
    driven.push(0, &Vec::from_iter((0..51).map(|at| format!("+I {} {at} 0", at / 50))));
    assert_eq!(driven.push(1, &["+I 0 7 0", "+I 1 7 0"]).len(), 102);
    let update = |driven: &mut Driven, key: i64, old: i64| {
        driven.push(1, &[format!("-U {key} 7 {old}"), format!("+U {key} 7 {}", old + 1)])
    };
    for old in 0..30 {
        assert_eq!(update(&mut driven, 0, old), [""; 0]);
        assert_eq!(update(&mut driven, 1, old).len(), 2);
        assert_eq!(driven.signal(Signal::Watermark(old)), [""; 0]);
        driven.wait(1);
    }
    assert_eq!(driven.rig.task.next_deadline_ms(), 1050);
    driven.rig.set_time(1050);
    let changes = driven.rig.take();
    assert_eq!(
        (changes.len(), &changes[..2]),
        (100, &["-U 0 0 0 0 7 0".into(), "+U 0 0 0 0 7 30".into()][..])
    );
    update(&mut driven, 0, 30);
    driven.rig.state.begin(1);
    assert_eq!(driven.signal(Signal::Barrier(Barrier::of_checkpoint(1))).len(), 100);
}

#[test]
fn a_change_of_a_hot_key_reads_and_writes_a_few_small_rows() {
    let mut driven = Driven::new(join([true, false], [true; 2], None), BACKENDS[2], Ttl::default());
    // Half of the rows are copies of one.
    driven.push(0, &Vec::from_iter((0..3000).map(|at| format!("+I 1 {} 0", at * (at % 2)))));
    driven.restore();
    assert_eq!(driven.push(0, &["-D 1 1501 0", "-D 1 0 0", "+I 1 5000 0"]).len(), 3);
    let tables = driven.snapshot().operators.into_values().flat_map(|operator| operator.tables.into_values());
    assert!(tables.flat_map(|table| table.rows).all(|(_, value)| value.len() < 512));
    assert!(driven.rig.state.fetched_and_written().0 < 16 && driven.rig.state.frozen_rows() < 16);
    assert_eq!(driven.push(1, &["+I 1 0 0"]).len(), 2 * 2999);
}

#[test]
fn past_the_budget_the_changes_of_a_key_share_their_reads() {
    for (kind, retracts) in [("+I", false), ("-D", true)] {
        let mut driven = Driven::new(join([true, false], [retracts; 2], None), BACKENDS[1], Ttl::default());
        let rows = |kind: &str, count: usize| {
            Vec::from_iter((0..count).map(|at| format!("{kind} {} {} 0", at % 60, at / 60)))
        };
        driven.push(0, &rows("+I", 1200));
        let before = driven.rig.state.fetched_and_written().0;
        assert_eq!(driven.push(0, &rows(kind, 1200)).len(), 1200);
        // In the order of their arrival, each would read a page, and a retraction also a bucket.
        let fetched = driven.rig.state.fetched_and_written().0 - before;
        assert!(fetched < if retracts { 1500 } else { 400 }, "{kind} {fetched}");
    }
}

#[test]
fn each_row_expires_by_the_time_to_live_of_its_side() {
    for (kind, retracts) in BACKENDS.into_iter().flat_map(|kind| [(kind, false), (kind, true)]) {
        let mut driven = Driven::new(join([false; 2], [retracts; 2], None), kind, Ttl([100, 0]));
        let mut sizes = Vec::new();
        for step in 0..120 {
            driven.wait(10);
            // One key stays hot. The others are long lists that nothing touches again.
            driven.push(
                0,
                &Vec::from_iter(
                    (0..90).map(|at| format!("+I {} {step} {at}", (at % 30).min(1) * (step + 1))),
                ),
            );
            if step % 40 == 39 {
                sizes.push(driven.stored_bytes());
                driven.restore();
            }
        }
        assert!(sizes[2] < sizes[0] * 5 / 4, "{sizes:?}");
        let joined = driven.push(1, &["+I 0 0 0", "+I 110 0 0"]);
        assert_eq!((joined.len(), &*joined[0]), (30, "+I 0 110 0 0 0 0"));
        driven.wait(1000);
        assert_eq!(driven.push(0, &["+I 0 1 1"]), ["+I 0 1 1 0 0 0"]);
    }
}

#[test]
fn a_time_to_live_can_be_added_shortened_and_removed() {
    for (kind, retracts) in BACKENDS.into_iter().flat_map(|kind| [(kind, false), (kind, true)]) {
        let mut driven = Driven::new(join([false; 2], [retracts, true], None), kind, Ttl::default());
        let add =
            |driven: &mut Driven| driven.push(0, &Vec::from_iter((0..25).map(|at| format!("+I 1 {at} 0"))));
        let count = |driven: &mut Driven| driven.push(1, &["+I 1 0 0", "-D 1 0 0"]).len() / 2;
        for (ttl_ms, wait_ms, rows) in
            [(1000, 600, 25), (1000, 600, 25), (1000, 300, 50), (100, 0, 0), (0, 5000, 25)]
        {
            add(&mut driven);
            driven.ttl = Ttl([ttl_ms, 0]);
            driven.wait(if ttl_ms == 100 { 100 } else { 0 });
            driven.restore();
            driven.wait(wait_ms);
            assert_eq!(count(&mut driven), rows, "{kind:?} {retracts} {ttl_ms} {wait_ms}");
        }
    }
}

#[test]
fn an_expired_partner_takes_no_padding_with_it() {
    let mut driven = Driven::new(join([true, false], [true; 2], None), BACKENDS[1], Ttl([0, 100]));
    driven.push(1, &["+I 1 7 70"]);
    driven.push(0, &["+I 1 1 10"]);
    driven.wait(100);
    assert_eq!(driven.push(0, &["+I 1 2 20"]), ["+I 1 2 20 null null null"]);
    assert_eq!(
        driven.push(1, &["-U 1 7 70", "+U 1 7 71"]),
        ["-U 1 1 10 1 7 70", "+U 1 1 10 1 7 71", "-D 1 2 20 null null null", "+I 1 2 20 1 7 71"]
    );
}

fn interval(outer: [bool; 2], on: fn(i64, i64) -> bool) -> StreamingJoin {
    let expiry = [9, 4].map(|delay_ms| Expiry { time: 2, delay_ms, is_only_time: false });
    StreamingJoin { expiry: Some(expiry), ..join(outer, [false; 2], Some(on)) }
}

fn is_near(left: i64, right: i64) -> bool {
    (left - 3..=left + 8).contains(&right)
}

#[test]
fn an_interval_join_with_hot_keys_finds_all_pairs_and_forgets_all_rows() {
    for seed in 0..48 {
        let (random, outer) = (&mut Random(seed as u64), OUTERS[seed % 4]);
        let mut spec = interval(outer, is_near);
        if seed >= 24 {
            spec.shape.condition = Some(Arc::new(Near(0.into(), Some(7))));
        }
        let mut driven = Driven::new(spec, BACKENDS[seed % 3], Ttl([1; 2]));
        let (mut live, mut table, spread) =
            ([Vec::new(), Vec::new()], Table::default(), [3, 30, 300][seed / 8 % 3]);
        for watermark in (0..12).map(|round| round * 5 - 20) {
            let side = random.below(2);
            let rows = Vec::from_iter(
                (0..=random.below(60))
                    .map(|at| [skewed_key(random), at as i64, watermark + random.below(spread) as i64]),
            );
            table.apply(
                &driven.push(side, &Vec::from_iter(rows.iter().map(|row| format!("+I {}", show(row))))),
            );
            live[side].extend(rows);
            table.apply(&driven.signal(Signal::Watermark(watermark + 5)));
            driven.wait(10);
            if random.below(4) == 0 {
                driven.restore();
            }
        }
        table.apply(&driven.signal(Signal::Watermark(1000)));
        assert_eq!((table, driven.stored_bytes()), (expected(&live, outer, Some(is_near)), 0), "seed {seed}");
    }
}

#[test]
fn an_interval_join_compares_a_row_only_with_those_near_it() {
    thread_local!(static COMPARED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) });
    let counted = |left, right| {
        COMPARED.set(COMPARED.get() + 1);
        is_near(left, right)
    };
    let mut driven = Driven::new(interval([false; 2], counted), BACKENDS[0], Ttl::default());
    let rows = Vec::from_iter((0..1000).map(|time| format!("+I 1 0 {time}")));
    let pairs = driven.push(0, &rows).len() + driven.push(1, &rows).len();
    assert!(pairs > 11_900 && COMPARED.get() < 3 * pairs, "{pairs} {}", COMPARED.get());
    COMPARED.set(0);
    assert!(driven.push(1, &["+I 1 0 -50", "+I 1 0 2000"]).is_empty());
    assert_eq!(COMPARED.get(), 0, "the first rows of a key are in no slice");
}

#[test]
fn a_multi_join_multiplies_the_chunks_of_hot_keys() {
    for seed in 0..6 {
        let (random, spec) =
            (&mut Random(seed as u64), MultiJoin { keys: 1, types: vec![vec![Type::BigInt; 3]; 3] });
        let mut driven = Driven::new(spec, BACKENDS[seed % 3], Ttl::default());
        let (mut live, mut table, mut wanted) =
            (vec![Vec::<Row>::new(); 3], Table::default(), Table::default());
        for round in 0..12 {
            let rows = Vec::from_iter((0..10).map(|at| [skewed_key(random), round << 40, at << 40]));
            let side = round as usize % 3;
            table.apply(
                &driven.push(side, &Vec::from_iter(rows.iter().map(|row| format!("+I {}", show(row))))),
            );
            live[side].extend(rows);
            if round == 5 {
                driven.ttl = Ttl([900 * (seed as i64 % 2); 2]);
                driven.restore();
            }
        }
        for a in live[0].iter().filter(|a| a[0] >= 0) {
            for b in live[1].iter().filter(|b| b[0] == a[0]) {
                let thirds = live[2].iter().filter(|c| c[0] == a[0]);
                thirds.for_each(|c| wanted.add([a, b, c].map(show).join(" ")));
            }
        }
        assert!(table == wanted, "seed {seed}");
    }
}

#[test]
fn an_update_that_changes_nothing_renews_its_row_and_seldom_repeats_its_pairs() {
    let spec = StreamingJoin {
        deferral: Deferral::Always,
        cancels: true,
        has_shortest_ttl: true,
        ..join([false; 2], [false, true], None)
    };
    let (mut driven, same) = (Driven::new(spec, BACKENDS[0], Ttl([1600; 2])), ["-U 1 0 7", "+U 1 0 7"]);
    driven.push(1, &["+I 1 0 7"]);
    assert_eq!(driven.push(0, &["+I 1 0 1", "+I 1 0 2", "+I 1 0 3"]).len(), 3);
    let after = |driven: &mut Driven, ms: i64, changes: &[&str]| {
        driven.wait(ms);
        driven.push(1, changes).len()
    };
    assert_eq!([0, 0, 99, 1, 50].map(|ms| after(&mut driven, ms, &same)), [6, 0, 0, 6, 0]);
    // Only the last of those updates has kept the row.
    driven.wait(1590);
    assert_eq!(driven.push(0, &["+I 1 0 4", "+I 1 0 5"]).len(), 2);
    assert!(after(&mut driven, 0, &same) > 0);
    assert!(after(&mut driven, 0, &["-U 1 0 7", "+U 1 0 8"]) + driven.signal(Signal::EndOfInput).len() >= 4);
}

#[test]
fn a_renewal_that_waits_still_repeats_its_pairs() {
    let spec = StreamingJoin {
        deferral: Deferral::Always,
        cancels: true,
        has_shortest_ttl: true,
        ..join([false; 2], [false, true], None)
    };
    let mut driven = Driven::new(spec, BACKENDS[0], Ttl([1600; 2]));
    driven.push(1, &["+I 1 0 7"]);
    driven.push(0, &Vec::from_iter((0..10).map(|value| format!("+I 1 0 {value}"))));
    assert!(driven.push(1, &["-U 1 0 7", "+U 1 0 7"]).is_empty());
    assert_eq!(driven.signal(Signal::EndOfInput).len(), 20);
}
