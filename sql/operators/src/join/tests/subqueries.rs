//! Semi joins, and joins with a set of keys.

use super::*;
use crate::join::{Semi, successors};
use crate::row::SortKey;

/// Some changes of one side, which are applied to its rows.
pub(super) fn random_changes(
    random: &mut Random,
    rows: &mut Vec<Row>,
    retracts: bool,
    new: impl Fn(&mut Random) -> Row,
) -> Vec<String> {
    let mut changes = Vec::new();
    for _ in 0..=random.below(20) {
        let choice = if retracts && !rows.is_empty() { random.below(3) } else { 2 };
        if choice < 2 {
            let old = rows.swap_remove(random.below(rows.len()));
            changes.push(format!("{} {}", ["-D", "-U"][choice], show(&old)));
        }
        if choice > 0 {
            let new = new(random);
            changes.push(format!("{} {}", ["+U", "+I"][choice - 1], show(&new)));
            rows.push(new);
        }
    }
    changes
}

/// Compares a join with a model, through restores that add or remove a time to live within which nothing expires.
fn follow(
    seed: usize,
    spec: StreamingJoin,
    new: impl Fn(&mut Random) -> Row,
    model: impl Fn(&[Vec<Row>; 2]) -> Table,
) {
    let (random, retracts) = (&mut Random(seed as u64), spec.retracts);
    let only_inserts =
        retracts == [false; 2] && (spec.semi == Some(Semi::Matched) || spec.shape.outer == [false; 2]);
    let spec = StreamingJoin { deferral: Deferral::Always, cancels: true, ..spec };
    let mut driven = Driven::new(spec, BACKENDS[seed % 3], Ttl([900; 2]));
    let (mut live, mut table) = ([Vec::new(), Vec::new()], Table::default());
    for round in 0..30 {
        let side = random.below(2);
        let changes = random_changes(random, &mut live[side], retracts[side], &new);
        for part in changes.chunks(1 + random.below(30)) {
            let emitted = driven.push(side, part);
            assert!(!only_inserts || emitted.iter().all(|line| line.starts_with("+I")), "seed {seed}");
            table.apply(&emitted);
        }
        if round % 5 == 4 {
            table.apply(&driven.signal(Signal::Watermark(MAX_WATERMARK)));
            assert_eq!(table, model(&live), "seed {seed}, round {round}");
            driven.ttl = Ttl([0; 2].map(|_| [0, 900][random.below(2)]));
            driven.restore();
        }
    }
}

/// Checks a semi join of values below a limit.
fn follow_semi_join(seed: usize, spec: StreamingJoin, on: fn(i64, i64) -> bool, values: usize) {
    let (semi, retracts) = ([Semi::Matched, Semi::Unmatched][seed % 2], [seed % 4 < 2, false]);
    let new = |random: &mut Random| [skewed_key(random), random.below(2) as i64, random.below(values) as i64];
    follow(seed, StreamingJoin { semi: Some(semi), retracts, ..spec }, new, |live| kept_rows(live, on, semi));
}

fn kept_rows([lefts, rights]: &[Vec<Row>; 2], on: fn(i64, i64) -> bool, semi: Semi) -> Table {
    let mut table = Table::default();
    for left in lefts {
        let matches = |right: &Row| left[0] >= 0 && left[0] == right[0] && on(left[2], right[2]);
        if rights.iter().any(matches) == (semi == Semi::Matched) {
            table.add(format!("{} null null null", show(left)));
        }
    }
    table
}

fn semi_join(on: fn(i64, i64) -> bool, descending: &[bool]) -> StreamingJoin {
    let order = |&descending: &bool| SortKey { column: 2, descending, nulls_first: false };
    let extremes = descending.iter().map(order).collect();
    StreamingJoin { semi: Some(Semi::Matched), extremes, ..join([true, false], [false; 2], Some(on)) }
}

/// A condition that implies `left < right`, and counts the pairs. It may claim to send dead letters.
#[derive(Debug)]
struct Above(On, AtomicUsize, bool);

impl Condition for Above {
    fn reads(&self, column: usize) -> bool {
        self.0.reads(column)
    }

    fn test(&self, pairs: &ChangeBatch, now_ms: i64) -> Result<BooleanBuffer> {
        self.1.fetch_add(pairs.len(), Ordering::Relaxed);
        self.0.test(pairs, now_ms)
    }

    fn has_operands(&self) -> bool {
        true
    }

    fn sends_letters(&self) -> bool {
        self.2
    }

    fn operands(&self, side: usize, rows: &ChangeBatch) -> [Option<ArrayRef>; 2] {
        let values = rows.columns()[2].clone();
        [Some(if side == 0 { successors(values) } else { values }), None]
    }
}

#[test]
fn a_semi_join_has_each_left_row_with_a_partner_once() {
    // Most rows that a search finds for it are no partners.
    let seldom = |left, right| left < right && (left + right) % 37 == 0;
    for seed in 0..24 {
        follow_semi_join(seed, semi_join(is_near, &[]), is_near, 400);
        let near: (Arc<dyn Condition>, fn(i64, i64) -> bool) = (Arc::new(Near(0.into(), Some(7))), is_near);
        let either = (Arc::new(Either(0.into(), Some(7))) as _, shares_a_digit as _);
        for (condition, on) in [near, either, (Arc::new(Above(On(seldom), 0.into(), false)), seldom)] {
            let mut spec = semi_join(on, &[]);
            spec.shape.condition = Some(condition);
            follow_semi_join(seed, spec, on, 400);
        }
    }
}

#[test]
fn the_extremes_of_a_key_decide_one_comparison() {
    for seed in 0..12 {
        let (less, more, other) = (|a, b| a < b, |a, b| a >= b, |a, b| a != b);
        follow_semi_join(seed, semi_join(less, &[true]), less, 400);
        follow_semi_join(seed, semi_join(more, &[false]), more, 400);
        follow_semi_join(seed, semi_join(other, &[false, true]), other, 2);
    }
}

#[test]
fn a_row_of_a_hot_key_meets_few_of_its_many_partners() {
    for (retracts, descending) in [(false, &[][..]), (true, &[]), (true, &[true])] {
        // Values that rise, fall, jump, and repeat.
        for (step, values) in [(1, 2000), (1999, 2000), (7919, 2000), (1, 3)] {
            let on = |left, right| left < right;
            let (above, mut spec) = (Arc::new(Above(On(on), 0.into(), false)), semi_join(on, descending));
            (spec.retracts[0], spec.shape.condition) = (retracts, Some(above.clone() as _));
            let mut driven = Driven::new(spec, BACKENDS[0], Ttl([900; 2]));
            let rows = Vec::from_iter((0..2000).map(|at| format!("+I 1 {at} {}", at * step % values)));
            rows.chunks(5).for_each(|rows| (0..2).for_each(|side| drop(driven.push(side, rows))));
            let compared = above.1.load(Ordering::Relaxed);
            assert!(compared < 20 * 2000, "{retracts} {descending:?} {step} {values}: {compared}");
        }
    }
}

#[test]
fn a_waiting_row_meets_few_of_the_partners_that_come_together() {
    let on = |left, right| left < right;
    let (above, mut spec) = (Arc::new(Above(On(on), 0.into(), false)), semi_join(on, &[]));
    spec.shape.condition = Some(above.clone());
    let mut driven = Driven::new(spec, BACKENDS[0], Ttl::default());
    let rows = Vec::from_iter((0..2000).map(|at| format!("+I 1 0 {at}")));
    driven.push(0, &rows);
    assert_eq!(rows.chunks(100).map(|rows| driven.push(1, rows).len()).sum::<usize>(), 1999);
    assert!(above.1.load(Ordering::Relaxed) < 20 * 2000, "{above:?}");
}

#[test]
fn a_pair_that_may_become_a_dead_letter_is_tested_once() {
    for first in 0..2 {
        let (above, mut spec) = (Arc::new(Above(On(|_, _| false), 0.into(), true)), semi_join(is_near, &[]));
        spec.shape.condition = Some(above.clone());
        let mut driven = Driven::new(spec, BACKENDS[0], Ttl([900; 2]));
        for side in [first, 1 - first] {
            driven.push(side, &Vec::from_iter((0..50).map(|at| format!("+I 1 {at} {side}"))));
        }
        assert_eq!(above.1.load(Ordering::Relaxed), 50 * 50);
    }
}

#[test]
fn a_semi_join_of_inserts_neither_stores_nor_compares_a_row_after_its_match() {
    let (near, mut spec) = (Arc::new(Near(0.into(), Some(7))), join([true, false], [false; 2], None));
    spec.semi = Some(Semi::Matched);
    spec.shape.condition = Some(near.clone());
    let (mut driven, rows) = (Driven::new(spec, BACKENDS[0], Ttl([900; 2])), ["+I 1 0 7"; 1000]);
    driven.push(1, &rows);
    let bytes = driven.stored_bytes();
    assert_eq!(driven.push(0, &rows).len(), 1000);
    assert!(near.0.load(Ordering::Relaxed) < 50 * 1000 && driven.stored_bytes() == bytes);
    driven.push(0, &["+I 2 0 7"; 1000]);
    assert_eq!(driven.push(1, &["+I 2 0 7"]).len(), 1000);
    assert!(driven.stored_bytes() < bytes + 50);
}

#[test]
fn a_semi_join_on_one_comparison_stores_only_the_extremes_of_a_key() {
    let [few, many] = [1, 300].map(|batches| {
        let spec = semi_join(|left, right| left != right, &[false, true]);
        let mut driven = Driven::new(spec, BACKENDS[0], Ttl([900; 2]));
        for _ in 0..batches {
            driven.push(1, &["+I 1 0 null", "+I 1 0 5", "+I 2 0 5", "+I 1 0 3", "+I 1 0 4"]);
        }
        let found = driven.push(0, &["+I 1 0 3", "+I 2 0 4", "+I 2 0 5", "+I 1 0 5"]);
        assert_eq!(found, ["1 0 3", "2 0 4", "1 0 5"].map(|row| format!("+I {row} null null null")));
        driven.stored_bytes()
    });
    assert_eq!(few, many);
}

#[test]
fn an_extreme_lives_while_its_key_has_rows() {
    for kind in BACKENDS {
        let mut driven = Driven::new(semi_join(|left, right| left < right, &[true]), kind, Ttl([100; 2]));
        for value in (0..5).rev() {
            driven.push(1, &[format!("+I 1 0 {value}")]);
            driven.wait(99);
            driven.restore();
            assert_eq!(driven.push(0, &["+I 1 0 3"]).len(), 1);
        }
        driven.wait(1);
        assert_eq!(driven.push(0, &["+I 1 0 3"]), [""; 0]);
    }
}

#[test]
fn the_stored_rows_of_a_semi_join_become_its_extremes() {
    for (kind, ttl) in BACKENDS.into_iter().flat_map(|kind| [(kind, Ttl([900; 2])), (kind, Ttl::default())]) {
        let on = |left, right| left < right;
        let mut driven = Driven::new(semi_join(on, &[]), kind, ttl);
        driven.push(1, &Vec::from_iter((0..100).map(|at| format!("+I 1 0 {}", at * 7 % 100))));
        driven.spec = Arc::new(semi_join(on, &[true]));
        for _ in 0..2 {
            driven.restore();
            assert_eq!(driven.push(0, &["+I 1 0 98", "+I 1 0 99"]), ["+I 1 0 98 null null null"]);
            assert_eq!(driven.push(1, &["+I 1 0 5"]), [""; 0]);
        }
        assert_eq!(driven.push(1, &["+I 1 0 100"]).len(), 2);
    }
}

#[test]
fn a_semi_join_retracts_what_it_emitted_although_the_partner_has_expired() {
    let (old, new) = ("1 0 7 null null null", "1 1 7 null null null");
    for (semi, wanted) in [(Semi::Matched, format!("-D {old}")), (Semi::Unmatched, format!("+I {new}"))] {
        let spec = StreamingJoin { semi: Some(semi), ..join([true, false], [true, false], Some(is_near)) };
        let mut driven = Driven::new(spec, BACKENDS[0], Ttl([100; 2]));
        driven.push(1, &["+I 1 0 7"]);
        driven.wait(90);
        driven.push(0, &["+I 1 0 7"]);
        driven.wait(20);
        assert_eq!(driven.push(0, &["-U 1 0 7", "+U 1 1 7"]), [wanted]);
    }
}

/// The left rows that have no right one up to so much later.
fn interval_anti_join(on: fn(i64, i64) -> bool, delay_ms: i64) -> (StreamingJoin, Arc<Above>) {
    let (above, mut spec) = (Arc::new(Above(On(on), 0.into(), false)), semi_join(on, &[]));
    spec.expiry = Some([delay_ms, 0].map(|delay_ms| Expiry { time: 2, delay_ms, is_only_time: true }));
    (spec.semi, spec.shape.condition) = (Some(Semi::Unmatched), Some(above.clone() as _));
    (spec, above)
}

#[test]
fn an_interval_anti_join_emits_only_the_rows_that_expire_without_a_partner() {
    let on = |left, right| (left + 1..left + 40).contains(&right) && (left + right) % 11 == 0;
    for seed in 0..24 {
        let random = &mut Random(seed as u64);
        let mut driven = Driven::new(interval_anti_join(on, 40).0, BACKENDS[seed % 3], Ttl::default());
        let (mut live, mut table) = ([Vec::new(), Vec::new()], Table::default());
        for watermark in (0..30).map(|round| round * 5) {
            let (side, spread) = (random.below(2), [10, 100][seed % 2]);
            let row = |at| [skewed_key(random), at, watermark + 1 + random.below(spread) as i64];
            let rows = Vec::from_iter((0..[40, 1 + seed as i64][side]).map(row));
            assert!(
                driven
                    .push(side, &Vec::from_iter(rows.iter().map(|row| format!("+I {}", show(row)))))
                    .is_empty()
            );
            live[side].extend(rows);
            table.apply(&driven.signal(Signal::Watermark(watermark + 5)));
            if random.below(8) == 0 {
                driven.restore();
            }
        }
        table.apply(&driven.signal(Signal::Watermark(1000)));
        assert_eq!((table, driven.stored_bytes()), (kept_rows(&live, on, Semi::Unmatched), 0), "seed {seed}");
    }
}

#[test]
fn a_row_of_an_interval_anti_join_meets_few_rows_of_a_hot_key() {
    let (spec, above) = interval_anti_join(|left, right| left < right, 100_000);
    let mut driven = Driven::new(spec, BACKENDS[0], Ttl::default());
    let rows = Vec::from_iter((0..2000).map(|time| format!("+I 1 0 {time}")));
    rows.chunks(5).for_each(|rows| (0..2).for_each(|side| drop(driven.push(side, rows))));
    assert!(above.1.load(Ordering::Relaxed) < 30 * 2000, "{above:?}");
    assert_eq!(driven.signal(Signal::Watermark(MAX_WATERMARK)), ["+I 1 0 1999 null null null"]);
}

#[test]
fn a_set_joins_each_of_its_keys_once() {
    for seed in 0..48 {
        let (set, is_outer) = (seed % 2, seed / 2 % 2 == 0);
        let outer = [0, 1].map(|side| is_outer && side != set);
        let spec = StreamingJoin { set: Some(set), ..join(outer, OUTERS[seed / 4 % 4], None) };
        let new = |random: &mut Random| {
            let key = if random.below(2) == 0 { skewed_key(random) } else { random.below(60) as i64 };
            [key, 1, 2 * key]
        };
        follow(seed, spec, new, |live| {
            let mut live = live.clone();
            live[set].sort_unstable();
            live[set].dedup();
            expected(&live, outer, None)
        });
    }
}

#[test]
fn a_key_of_a_set_lives_while_either_side_has_rows_of_it() {
    for kind in BACKENDS {
        let spec = StreamingJoin { set: Some(1), ..join([false; 2], [false; 2], None) };
        let mut driven = Driven::new(spec, kind, Ttl([100, 50]));
        driven.push(1, &["+I 1 0 0"]);
        for number in 0..5 {
            driven.wait(99);
            assert_eq!(driven.push(0, &[format!("+I 1 {number} 0")]), [format!("+I 1 {number} 0 1 0 0")]);
            driven.restore();
        }
        for _ in 0..5 {
            driven.wait(99);
            assert_eq!(driven.push(1, &["+I 1 0 0"]), [""; 0]);
        }
        assert_eq!(driven.push(0, &["+I 1 5 0"]), ["+I 1 5 0 1 0 0"]);
        driven.wait(100);
        assert_eq!(driven.push(0, &["+I 1 6 0"]), [""; 0]);
        assert_eq!(driven.push(1, &["+I 1 0 0"]), ["+I 1 6 0 1 0 0"]);
    }
}

#[test]
fn the_state_of_sets_and_semi_joins_stays_level_with_a_time_to_live() {
    let set = StreamingJoin { set: Some(1), ..join([false; 2], [false; 2], None) };
    let semi = StreamingJoin { semi: Some(Semi::Matched), ..join([true, false], [false; 2], Some(is_near)) };
    for spec in [set, semi] {
        let mut driven = Driven::new(spec, BACKENDS[0], Ttl([100; 2]));
        let [early, late] = [1000..1200, 1200..3000].map(|keys| {
            for key in keys {
                driven.wait(1);
                assert_eq!([0, 1].map(|side| driven.push(side, &[format!("+I {key} 0 0")]).len()), [0, 1]);
            }
            driven.stored_bytes()
        });
        assert_eq!(early, late);
        assert!(driven.has_table("subquery"), "earlier versions must refuse the snapshot");
    }
}
