//! Joins whose reader needs only the best partners of each row.

use super::*;
use crate::join::{Best, Ties};
use crate::row::SortKey;

/// The partner has a smaller number, perhaps a larger value, and passes a test that no index knows. It counts the pairs.
#[derive(Debug)]
pub struct Earlier {
    pub best: Best,
    /// How many of the two inequalities it has.
    inequalities: usize,
    pub tested: AtomicUsize,
}

impl Earlier {
    /// Each order is a column, and whether it descends.
    pub fn new(side: usize, inequalities: usize, orders: &[(usize, bool)], limit: usize) -> Arc<Self> {
        Self::with_ties(side, inequalities, orders, (limit, Ties::Any))
    }

    fn with_ties(
        side: usize,
        inequalities: usize,
        orders: &[(usize, bool)],
        (limit, ties): (usize, Ties),
    ) -> Arc<Self> {
        let order =
            |&(column, descending): &(usize, bool)| vec![SortKey { column, descending, nulls_first: false }];
        let best = Best { side, values: None, orders: orders.iter().map(order).collect(), limit, ties };
        Arc::new(Earlier { best, inequalities, tested: 0.into() })
    }

    pub fn random(seed: u64) -> Arc<Self> {
        let random = &mut Random(seed);
        let orders =
            Vec::from_iter((0..=random.below(4) / 3).map(|_| (1 + random.below(2), random.below(2) == 0)));
        let ties = [Ties::Any, Ties::Any, Ties::All][random.below(3)];
        Self::with_ties(random.below(2), random.below(3), &orders, ([1, 1, 2, 5][random.below(4)], ties))
    }

    fn holds(&self, own: &Row, partner: &Row) -> bool {
        [partner[1] < own[1], partner[2] > own[2]][..self.inequalities].iter().all(|holds| *holds)
            && (own[1] + partner[2]) % 3 > 0
    }

    /// Each row of the seeking side is unique. `emitted` has pairs, whose partner may be missing.
    pub fn check(&self, sides: &[Vec<Row>; 2], is_outer: bool, emitted: &Table) {
        let Best { side, orders, limit, ties, .. } = &self.best;
        let mut left_over = emitted.0.clone();
        for own in &sides[1 - side] {
            let mut take = |partner: String| {
                let mut pair = [show(own), partner];
                pair.rotate_left(1 - side);
                left_over.remove(&pair.join(" ")).unwrap_or(0)
            };
            let all = Vec::from_iter(
                sides[*side].iter().filter(|row| own[0] >= 0 && row[0] == own[0] && self.holds(own, row)),
            );
            assert_eq!(
                take("null null null".into()),
                usize::from(is_outer && all.is_empty()),
                "{own:?} {self:?}"
            );
            let copies = Vec::from_iter(all.iter().map(|row| take(show(row))));
            assert!(copies.iter().all(|copies| *copies <= orders.len()), "{own:?} {self:?}");
            for key in orders.iter().flatten() {
                let first = |least_copies: usize| {
                    let rows = all.iter().zip(&copies).filter(|(_, copies)| **copies >= least_copies);
                    let mut values = Vec::from_iter(
                        rows.map(|(row, _)| if key.descending { -row[key.column] } else { row[key.column] }),
                    );
                    values.sort();
                    let last = values.get(limit - 1).copied().filter(|_| *ties == Ties::All);
                    values
                        .truncate(last.map_or(*limit, |last| values.partition_point(|value| *value <= last)));
                    values
                };
                assert_eq!(first(1), first(0), "{own:?} {self:?}");
            }
        }
        assert_eq!(left_over, Default::default(), "{self:?}");
    }
}

impl Condition for Earlier {
    fn reads(&self, column: usize) -> bool {
        !column.is_multiple_of(3)
    }

    fn test(&self, pairs: &ChangeBatch, _now_ms: i64) -> Result<BooleanBuffer> {
        self.tested.fetch_add(pairs.len(), Ordering::Relaxed);
        let [own, partner] = [1 - self.best.side, self.best.side]
            .map(|side| [1, 2].map(|at| integers(&pairs.columns()[3 * side + at])));
        Ok((0..pairs.len())
            .map(|at| self.holds(&[0, own[0][at], own[1][at]], &[0, partner[0][at], partner[1][at]]))
            .collect())
    }

    fn has_operands(&self) -> bool {
        self.inequalities > 0
    }

    fn operands(&self, _side: usize, rows: &ChangeBatch) -> [Option<ArrayRef>; 2] {
        let mut operands = [0, 1].map(|at| (at < self.inequalities).then(|| rows.columns()[1 + at].clone()));
        operands.rotate_left(self.best.side);
        operands
    }
}

fn pruned(on: &Arc<Earlier>, is_outer: bool) -> StreamingJoin {
    let mut spec = join([0, 1].map(|side| is_outer && side != on.best.side), [false; 2], None);
    (spec.shape.condition, spec.best) = (Some(on.clone() as _), Some(on.best.clone().into()));
    spec
}

fn inserts(rows: &[Row]) -> Vec<String> {
    rows.iter().map(|row| format!("+I {}", show(row))).collect()
}

/// Rows that differ, in the order of their numbers or not.
pub fn random_rows(random: &mut Random, count: usize) -> Vec<Row> {
    let (step, values) = ([1, 7919][random.below(2)], [4, 1000][random.below(2)]);
    (0..count)
        .map(|at| [skewed_key(random), (at * step % count) as i64, random.below(values) as i64])
        .collect()
}

#[test]
fn each_row_gets_its_best_partners_in_any_order_of_arrival() {
    for seed in 0..120 {
        let (random, on, is_outer) = (&mut Random(seed), Earlier::random(!seed), seed % 2 == 0);
        let ttl = Ttl([0; 2].map(|_| [0, 0, 0, 900][random.below(4)]));
        let mut driven = Driven::new(pruned(&on, is_outer), BACKENDS[seed as usize % 3], ttl);
        let (all, lefts) = ([(); 2].map(|()| random_rows(random, 120)), 1 + random.below(7));
        let (mut live, mut table) = ([Vec::new(), Vec::new()], Table::default());
        while live != all {
            let side = usize::from(random.below(8) >= lefts);
            let rest = &all[side][live[side].len()..];
            let batch = &rest[..rest.len().min([1, 3, 12, 50][random.below(4)])];
            if !batch.is_empty() {
                table.apply(&driven.push(side, &inserts(batch)));
                live[side].extend(batch);
            }
            if random.below(30) == 0 || live == all {
                table.apply(&driven.signal(Signal::Watermark(MAX_WATERMARK)));
                on.check(&live, is_outer, &table);
                driven.restore();
            }
        }
    }
}

#[test]
fn late_partners_of_many_rows_wait_for_each_other() {
    let on = Earlier::new(1, 1, &[(1, true)], 1);
    let mut driven = Driven::new(pruned(&on, false), BACKENDS[0], Ttl::default());
    let sides = [1000..2200, 0..40].map(|numbers| Vec::from_iter(numbers.map(|at| [1, at, at])));
    let (mut table, mut emitted) = (Table::default(), driven.push(0, &inserts(&sides[0])));
    sides[1].chunks(1).for_each(|row| emitted.extend(driven.push(1, &inserts(row))));
    emitted.extend(driven.signal(Signal::Watermark(MAX_WATERMARK)));
    table.apply(&emitted);
    on.check(&sides, false, &table);
    assert!(emitted.len() < 5 * sides[0].len(), "{}", emitted.len());
}

#[test]
fn a_row_of_a_hot_key_meets_few_partners() {
    let rows = Vec::from_iter((0..1500).map(|at| [1, at, at * 7919 % 1499]));
    let cases = [((1, true), 0), ((1, true), 1), ((2, true), 0), ((2, false), 1)];
    // The second has room for a few dozen rows.
    for ((order, first), backend) in
        cases.into_iter().flat_map(|case| [(case, BACKENDS[0]), (case, BACKENDS[1])])
    {
        let on = Earlier::new(1, 2, &[order], 1);
        let mut driven = Driven::new(pruned(&on, true), backend, Ttl::default());
        rows.chunks(100).for_each(|rows| {
            [first, 1 - first].into_iter().for_each(|side| drop(driven.push(side, &inserts(rows))))
        });
        let tested = on.tested.load(Ordering::Relaxed);
        assert!(tested < 30 * rows.len(), "{order:?} {first} {tested}");
    }
}

#[test]
fn rows_whose_partners_are_not_kept_wait_for_each_other() {
    let on = Earlier::new(1, 1, &[(1, true)], 1);
    // Partners that expire are not kept.
    let mut driven = Driven::new(pruned(&on, false), BACKENDS[0], Ttl([900; 2]));
    let sides = [2000..2040, 0..1200].map(|numbers| Vec::from_iter(numbers.map(|at| [1, at, at])));
    let (mut table, mut emitted) = (Table::default(), driven.push(1, &inserts(&sides[1])));
    sides[0].chunks(1).for_each(|row| emitted.extend(driven.push(0, &inserts(row))));
    emitted.extend(driven.signal(Signal::Watermark(MAX_WATERMARK)));
    table.apply(&emitted);
    on.check(&sides, false, &table);
    assert!(emitted.len() < 10 * sides[1].len(), "{}", emitted.len());
}

#[test]
fn the_best_partners_are_found_on_disk() {
    for seed in 0..60 {
        let (random, on) = (&mut Random(seed), Earlier::random(!seed));
        let mut driven = Driven::new(pruned(&on, true), BACKENDS[1], Ttl::default());
        let (mut all, mut table) = ([(); 2].map(|()| random_rows(random, 300)), Table::default());
        all[1 - on.best.side].truncate(100);
        // A key is read whole for the first rows that seek, and gets further partners later.
        for third in 0..3 {
            for side in [on.best.side, 1 - on.best.side] {
                for rows in all[side].chunks(all[side].len().div_ceil(3)).nth(third).unwrap().chunks(20) {
                    table.apply(&driven.push(side, &inserts(rows)));
                }
            }
        }
        table.apply(&driven.signal(Signal::Watermark(MAX_WATERMARK)));
        on.check(&all, true, &table);
    }
}

#[test]
fn an_interval_join_holds_no_row_past_a_watermark_or_idleness() {
    for signal in [Signal::Watermark(0), Signal::Idle(true)] {
        let on = Earlier::new(1, 1, &[(1, true)], 1);
        let mut driven = Driven::new(
            StreamingJoin { expiry: interval([false; 2], is_near).expiry, ..pruned(&on, false) },
            BACKENDS[0],
            Ttl::default(),
        );
        let sides =
            [2000..2040, 0..1200].map(|numbers| Vec::from_iter(numbers.map(|at| [1, at, 5 + at % 2])));
        let (mut table, mut emitted) = (Table::default(), driven.push(1, &inserts(&sides[1])));
        sides[0].chunks(1).for_each(|row| emitted.extend(driven.push(0, &inserts(row))));
        emitted.extend(driven.signal(signal));
        table.apply(&emitted);
        on.check(&sides, false, &table);
        assert!(emitted.len() < 10 * sides[1].len(), "{}", emitted.len());
    }
}
