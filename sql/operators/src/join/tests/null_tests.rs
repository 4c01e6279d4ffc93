//! Left joins whose readers want only NULL in the number of the right row.

use super::subqueries::random_changes;
use super::*;

/// Stands for a number that is NULL.
const NULL: i64 = -7;

fn lines(changes: Vec<String>) -> Vec<String> {
    changes.iter().map(|line| line.replace(" -7 ", " null ")).collect()
}

fn is_wanted(line: &str) -> bool {
    line.rsplit(' ').nth(1) == Some("null")
}

#[test]
fn it_gives_the_wanted_rows_of_the_left_join_before_and_after_the_first_null() {
    for seed in 0..72 {
        let (random, on) =
            (&mut Random(seed as u64), (seed % 3 > 0).then_some(is_near as fn(i64, i64) -> bool));
        let mut spec = StreamingJoin {
            null_tested: Some(1),
            cancels: true,
            ..join([true, false], [seed % 2 == 0, false], on)
        };
        spec.deferral = Deferral::Always;
        if seed % 3 == 2 {
            spec.shape.condition = Some(Arc::new(Near::default()));
        }
        let mut driven = Driven::new(spec.clone(), BACKENDS[seed / 6 % 3], Ttl::default());
        let (mut live, mut table, first_null) =
            ([Vec::new(), Vec::new()], Table::default(), random.below(40));
        let mut apply = |mut emitted: Vec<String>, live: Option<&[Vec<Row>; 2]>| {
            emitted.retain(|line| is_wanted(line));
            table.apply(&emitted);
            let Some(live) = live else { return };
            let all = expected(live, [true, false], on)
                .0
                .into_iter()
                .map(|(row, copies)| (row.replace(" -7 ", " null "), copies));
            assert_eq!(table, Table(all.filter(|(row, _)| is_wanted(row)).collect()), "seed {seed}");
        };
        for round in 0..40 {
            let side = random.below(2);
            let new = |random: &mut Random| {
                let is_null = side == 1 && round >= first_null && random.below(20) == 0;
                let key = if random.below(2) == 0 { skewed_key(random) } else { random.below(60) as i64 };
                [key, if is_null { NULL } else { random.below(2) as i64 }, random.below(900) as i64]
            };
            let changes = lines(random_changes(random, &mut live[side], spec.retracts[side], new));
            changes.chunks(1 + random.below(30)).for_each(|part| apply(driven.push(side, part), None));
            if round % 5 == 4 {
                apply(driven.signal(Signal::Watermark(MAX_WATERMARK)), Some(&live));
                // As in a version that does not know of the test, and so stores NULL without a note.
                driven.spec = Arc::new(StreamingJoin {
                    null_tested: (random.below(8) > 0).then_some(1),
                    ..spec.clone()
                });
                driven.ttl = Ttl([0; 2].map(|_| [0, 900][random.below(2)]));
                driven.restore();
            }
        }
    }
}

#[test]
fn a_hot_key_makes_no_pairs_until_a_partner_has_null() {
    for has_condition in [false, true] {
        let (near, mut spec) = (Arc::new(Near::default()), join([true, false], [false; 2], None));
        (spec.null_tested, spec.shape.condition) = (Some(1), has_condition.then(|| near.clone() as _));
        let (mut driven, mut emitted) = (Driven::new(spec, BACKENDS[0], Ttl::default()), 0);
        for rows in Vec::from_iter((0..2000).map(|at| format!("+I 1 {at} {}", at % 3))).chunks(500) {
            rows.chunks(5).for_each(|rows| (0..2).for_each(|side| emitted += driven.push(side, rows).len()));
            driven.restore();
        }
        assert_eq!(emitted, 10);
        assert!(near.0.load(Ordering::Relaxed) < 20 * 2000, "{near:?}");
        assert_eq!(driven.push(1, &["+I null null 1"]).len(), 0);
        assert_eq!(driven.push(1, &["+I 1 5 1"]).len(), 0);
        assert_eq!(driven.push(1, &["+I 1 null 1"]).len(), 2000);
    }
}
