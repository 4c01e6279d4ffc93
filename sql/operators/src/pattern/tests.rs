//! The operator against a search by brute force, with disorder, long matches, restores and tiny budgets.

use std::cmp::Ordering::Greater;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flott_cep::{AfterMatch, Limits, Pattern};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::element::{MAX_WATERMARK, Signal};
use flott_schema::Result;
use flott_types::Type;

use super::{Formula, Layout, Operand, Recognize, Row, Timing, Typed};
use crate::recall::Evaluate;
use crate::state::Ttl;
use crate::testing::{BACKENDS, Driven, Random};

const WITHIN: usize = 150;

#[derive(Debug)]
struct Unchanged;

impl Evaluate for Unchanged {
    fn run(&self, batch: &ChangeBatch, _now_ms: i64) -> Result<ChangeBatch> {
        Ok(batch.clone())
    }
}

/// `A+ B` over a key, a time, and whether the row is an `A`. Gives the first and last time.
fn spec() -> Recognize {
    let time = |is_from_last| Operand::Column(Row::Of { variables: 3, is_from_last, offset: 0, back: 0 }, 0);
    let formula = |operands: &[Operand], typed| Formula {
        operands: operands.iter().map(|operand| (*operand, Type::BigInt)).collect(),
        program: Arc::new(Unchanged),
        typed,
    };
    let pattern = Pattern::begin("A").when_condition(0).one_or_more().consecutive().greedy().next("B");
    Recognize {
        keys: vec![Type::BigInt],
        stored: vec![Type::BigInt; 2],
        tried: None,
        timing: Timing::Event(1),
        order: Vec::new(),
        pattern: pattern.within(Duration::from_millis(WITHIN as u64)).after_match(AfterMatch::SkipPastLast),
        conditions: vec![(0, formula(&[], Some(Typed::Column(Layout::Integer, Row::Current, 1))))],
        aggregates: Vec::new(),
        measures: formula(&[time(false), time(true)], None),
        limits: Limits::default(),
        text: String::new(),
        show_key: None,
    }
}

#[test]
fn matches_survive_disorder_restores_and_spills() {
    for seed in 0..12 {
        let mut random = Random(seed);
        let rows =
            Vec::from_iter((0..900).map(|time| (random.below(3), time, usize::from(random.below(30) > 0))));
        let mut wanted = Vec::new();
        for &(key, end, _) in rows.iter().filter(|row| row.2 == 0) {
            let earlier = rows[..end].iter().rev().filter(|row| row.0 == key);
            let first = earlier.take_while(|row| row.2 == 1 && end - row.1 < WITHIN).last();
            wanted.extend(first.map(|first| format!("+I {key} {} {end}", first.1)));
        }
        let (mut driven, mut found) =
            (Driven::new(spec(), BACKENDS[seed as usize % 3], Ttl::default()), Vec::new());
        for (at, part) in rows.chunks(30).enumerate() {
            let mut lines =
                Vec::from_iter(part.iter().map(|(key, time, is_a)| format!("+I {key} {time} {is_a}")));
            lines.sort_by_cached_key(|_| random.below(100));
            // From the third batch on, this one is late.
            lines.extend((at > 1).then(|| "+I 0 0 0".into()));
            found.extend(driven.push(0, &lines));
            found.extend(driven.signal(Signal::Watermark((30 * at + random.below(20)) as i64)));
            match random.below(6) {
                0 => driven.restore(),
                1 => _ = driven.snapshot(),
                _ => {}
            }
        }
        found.extend(driven.signal(Signal::Watermark(10_000)));
        found.sort();
        wanted.sort();
        assert!(wanted.len() > 10);
        assert_eq!(found, wanted, "seed {seed}");
        assert_eq!(driven.stored_bytes(), 0);
    }
}

/// `A B*? C`, where `C` has a larger value than `A`.
fn rises(after_match: AfterMatch) -> Recognize {
    let (mut spec, first) = (spec(), Row::Of { variables: 1, is_from_last: false, offset: 0, back: 0 });
    let reluctant =
        Pattern::begin("A").next("B").one_or_more().optional().consecutive().next("C").when_condition(0);
    spec.pattern = reluctant.after_match(after_match);
    let both = [Row::Current, first].map(|row| Typed::Column(Layout::Integer, row, 1));
    let operands = vec![(Operand::Column(first, 1), Type::BigInt)];
    let typed = Some(Typed::Compare(Box::new(both), Greater, false));
    spec.conditions = vec![(2, Formula { operands, program: Arc::new(Unchanged), typed })];
    spec.measures.operands[1].0 =
        Operand::Column(Row::Of { variables: 4, is_from_last: true, offset: 0, back: 0 }, 0);
    spec
}

#[test]
fn the_end_of_the_input_releases_the_shortest_matches_of_every_key() {
    for seed in 0..18 {
        let (mut random, skips_past) = (Random(seed), seed % 2 == 0);
        // A hot key, keys of some rows, and keys that the table can pack.
        let key = |random: &mut Random| [0, random.below(20), random.below(300)][random.below(3)];
        let rows = Vec::from_iter((0..1500).map(|time| (key(&mut random), time, random.below(1000))));
        let (mut wanted, mut resume_at) = (Vec::new(), [0; 300]);
        for &(key, start, value) in &rows {
            let end = rows[start..].iter().find(|row| row.0 == key && row.2 > value);
            let Some(&(_, end, _)) = end.filter(|_| start >= resume_at[key]) else { continue };
            wanted.push(format!("+I {key} {start} {end}"));
            resume_at[key] = if skips_past { end + 1 } else { 0 };
        }
        let spec = rises(if skips_past { AfterMatch::SkipPastLast } else { AfterMatch::SkipToNext });
        let (mut driven, mut found) =
            (Driven::new(spec, BACKENDS[seed as usize % 3], Ttl::default()), Vec::new());
        for part in rows.chunks(50) {
            let lines = part.iter().map(|(key, time, value)| format!("+I {key} {time} {value}"));
            found.extend(driven.push(0, &Vec::from_iter(lines)));
            found.extend(driven.signal(Signal::Watermark(part[random.below(50)].1 as i64)));
            match random.below(8) {
                0 => driven.restore(),
                1 => _ = driven.snapshot(),
                _ => {}
            }
        }
        found.extend(driven.signal(Signal::Watermark(10_000)));
        assert!(found.len() + 20 < wanted.len(), "too few matches wait");
        if seed % 4 < 2 {
            driven.restore();
        }
        found.extend(driven.signal(Signal::Watermark(MAX_WATERMARK)));
        driven.restore();
        found.extend(driven.signal(Signal::Watermark(MAX_WATERMARK)));
        found.sort();
        wanted.sort();
        assert_eq!(found, wanted, "seed {seed}");
    }
}

#[test]
fn the_restored_starts_of_a_hot_key_time_out_faster_than_they_began() {
    let (mut spec, rows) = (rises(AfterMatch::SkipToNext), 40_000);
    spec.pattern = spec.pattern.within(Duration::from_millis(rows));
    let (mut driven, began) = (Driven::new(spec, BACKENDS[0], Ttl::default()), Instant::now());
    // Each odd row ends the start before it, and that match waits for all earlier odd rows.
    let lines = (0..rows).map(|time| format!("+I 0 {time} {}", 2 * rows - time + 2 * (time % 2) - 2));
    Vec::from_iter(lines).chunks(1000).for_each(|lines| drop(driven.push(0, lines)));
    let mut found = driven.signal(Signal::Watermark(rows as i64 - 1)).len();
    driven.restore();
    let before = began.elapsed();
    found += driven.signal(Signal::Watermark(3 * rows as i64)).len();
    assert_eq!((found as u64, driven.stored_bytes()), (rows / 2, 0));
    assert!(began.elapsed() < 6 * before, "{:?} after {before:?}", began.elapsed());
}

#[test]
fn each_start_of_a_crowded_key_gets_its_shortest_match() {
    for seed in 0..12 {
        let (mut random, skips_past) = (Random(seed), seed % 2 == 0);
        let (within, after_match) = (
            [400, 5000][seed as usize / 2 % 2],
            if skips_past { AfterMatch::SkipPastLast } else { AfterMatch::SkipToNext },
        );
        // Until the first rows have ended, all matches wait. A later one holds them back again.
        let value = |time: usize| {
            if time.is_multiple_of(300) {
                9000 - time
            } else {
                3000 - time + random.below(40) * random.below(9)
            }
        };
        let (values, mut wanted, mut resume_at) = (Vec::from_iter((0..1500).map(value)), Vec::new(), 0);
        for (start, value) in values.iter().enumerate() {
            let end = (start + 1..values.len().min(start + within)).find(|end| values[*end] > *value);
            let Some(end) = end.filter(|_| start >= resume_at) else { continue };
            wanted.push(format!("+I 0 {start} {end}"));
            resume_at = if skips_past { end + 1 } else { 0 };
        }
        let mut spec = rises(after_match);
        spec.pattern = spec.pattern.within(Duration::from_millis(within as u64));
        spec.limits.partial_matches = 300;
        let (mut driven, mut found) =
            (Driven::new(spec, BACKENDS[seed as usize % 3], Ttl::default()), Vec::new());
        for start in (0..values.len()).step_by(30) {
            found.extend(driven.push(
                0,
                &Vec::from_iter((start..start + 30).map(|time| format!("+I 0 {time} {}", values[time]))),
            ));
            found.extend(driven.signal(Signal::Watermark((start + random.below(30)) as i64)));
            match random.below(8) {
                0 => driven.restore(),
                1 => _ = driven.snapshot(),
                _ => {}
            }
        }
        found.extend(driven.signal(Signal::Watermark(100_000)));
        assert_eq!(found, wanted, "seed {seed}");
        assert_eq!(driven.stored_bytes(), 0);
    }
}

/// `A X*? B Y*? C`. A row has a flag for `A` and one for `B`, and a value. That of `C` exceeds 0, or that of `A`.
fn funnel(compares: bool) -> Recognize {
    let row = |variable: u32| Row::Of { variables: 1 << variable, is_from_last: false, offset: 0, back: 0 };
    let mut spec = Recognize { stored: vec![Type::BigInt; 4], ..spec() };
    let any = |pattern: Pattern<usize>, name| pattern.next(name).one_or_more().optional().consecutive();
    let until_b = any(Pattern::begin("A").when_condition(0), "X").next("B").when_condition(1);
    spec.pattern = any(until_b, "Y").next("C").when_condition(2);
    let column = |row, at| Typed::Column(Layout::Integer, row, at);
    let formula = |operands, typed| Formula { operands, program: Arc::new(Unchanged), typed: Some(typed) };
    let last = match compares {
        true => formula(
            vec![(Operand::Column(row(0), 3), Type::BigInt)],
            Typed::Compare(Box::new([column(Row::Current, 3), column(row(0), 3)]), Greater, false),
        ),
        false => formula(Vec::new(), column(Row::Current, 3)),
    };
    let flag = |at| formula(Vec::new(), column(Row::Current, at));
    spec.conditions = vec![(0, flag(1)), (2, flag(2)), (4, last)];
    spec.measures.operands = [0, 2, 4].map(|at| (Operand::Column(row(at), 0), Type::BigInt)).into();
    spec
}

#[test]
fn each_start_of_a_funnel_gets_its_first_end_with_the_last_step_before_it() {
    for seed in 0..32 {
        let (mut random, skips_past, compares) = (Random(seed), seed % 2 == 0, seed % 4 < 2);
        let (within, b_part, values) =
            ([170, 5000][random.below(2)], 2 + random.below(30), [3, 150][random.below(2)]);
        let mut row = |_| {
            let is_a = random.below(2);
            let value = match compares {
                true if is_a == 1 || random.below(60) == 0 => random.below(values) * (2 - is_a),
                true => 0,
                false => usize::from(random.below(200) == 0),
            };
            [is_a, usize::from(random.below(b_part) == 0), value]
        };
        let (rows, mut wanted, mut resume_at) = (Vec::from_iter((0..900).map(&mut row)), Vec::new(), 0);
        for (a, [_, _, value]) in rows.iter().enumerate().filter(|(_, row)| row[0] == 1) {
            let (end, is_b) = (rows.len().min(a + within), |at: &usize| rows[*at][1] == 1);
            let is_c = |at: &usize| rows[*at][2] > if compares { *value } else { 0 };
            let c = (a + 1..end).find(is_b).and_then(|first_b| (first_b + 1..end).find(is_c));
            let Some(c) = c.filter(|_| a >= resume_at) else { continue };
            wanted.push(format!("+I 0 {a} {} {c}", (a + 1..c).rfind(is_b).unwrap()));
            resume_at = if skips_past { c + 1 } else { 0 };
        }
        let mut spec = funnel(compares);
        let after_match = if skips_past { AfterMatch::SkipPastLast } else { AfterMatch::SkipToNext };
        spec.pattern = spec.pattern.within(Duration::from_millis(within as u64)).after_match(after_match);
        spec.limits.events = 2000;
        let (mut driven, mut found) =
            (Driven::new(spec, BACKENDS[seed as usize % 3], Ttl::default()), Vec::new());
        for start in (0..rows.len()).step_by(30) {
            let line =
                |time: usize| format!("+I 0 {time} {}", rows[time].map(|one| one.to_string()).join(" "));
            found.extend(driven.push(0, &Vec::from_iter((start..start + 30).map(line))));
            found.extend(driven.signal(Signal::Watermark((start + random.below(30)) as i64)));
            if random.below(6) == 0 {
                driven.restore();
            }
        }
        found.extend(driven.signal(Signal::Watermark(100_000)));
        assert_eq!(found, wanted, "seed {seed}");
    }
}
