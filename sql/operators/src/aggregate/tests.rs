//! Groups over retractions against a model, their time to live, and aggregation before the exchange.

use std::collections::BTreeSet;

use flott_dataflow::element::{Barrier, MAX_WATERMARK, Signal};
use flott_dataflow::harness::memory::MemoryKind;
use flott_dataflow::stage::Flow;
use flott_types::Type;

use super::{Call, Combining, Function, Group, Local};
use crate::rank::driver::{Driver, KINDS, NO_MEMORY, Random};
use crate::state::{Emit, Ttl};
use crate::stateful::Spec;
use crate::testing::{BACKENDS, Driven, batch};
use crate::window::{Grid, Shift, Sliced};

/// `MIN`, `MAX` and `COUNT(DISTINCT)` of the column after the keys.
fn group(keys: usize, retracts: bool) -> Group {
    let call = |function| Call {
        function,
        argument: Some(keys),
        argument_type: Type::BigInt,
        is_distinct: function == Function::Count,
        filter: None,
        text: String::new(),
    };
    let calls = [Function::Min, Function::Max, Function::Count].map(call).into();
    Group {
        keys,
        calls,
        retracts,
        emit: Emit::Changes { with_before: true },
        output: vec![Type::BigInt; keys + 3],
    }
}

fn show(value: Option<impl ToString>) -> String {
    value.map_or("null".into(), |value| value.to_string())
}

#[test]
fn random_changes_give_the_extremes_of_the_model() {
    for seed in 0..24 {
        let (random, mut live) = (&mut Random(seed), Vec::<(usize, Option<i64>)>::new());
        let mut driver = Driver::new(group(1, true), KINDS[seed as usize % 3], seed as i64 % 2 * 400);
        let values = [6, 300, 1 << 30][random.below(3)];
        for round in 0..30 {
            let change = |_| {
                let is_added = live.is_empty() || random.below(10) >= if round % 15 < 9 { 2 } else { 9 };
                if is_added {
                    let value = (random.below(9) > 0).then(|| random.below(values) as i64 - 3);
                    live.push((random.below(7) / 5, value));
                }
                let (key, value) =
                    if is_added { live[live.len() - 1] } else { live.remove(random.below(live.len())) };
                format!("{} {key} {}", if is_added { "+U" } else { "-U" }, show(value))
            };
            driver.push(&Vec::from_iter((0..[3, 90][round % 2]).map(change)));
            driver.wait(10);
            let result = |key: usize| {
                let all: BTreeSet<i64> =
                    live.iter().filter(|row| row.0 == key).filter_map(|row| row.1).collect();
                format!("{key} {} {} {}", show(all.first()), show(all.last()), all.len())
            };
            let keys = BTreeSet::from_iter(live.iter().map(|row| row.0));
            assert_eq!(
                driver.rows(),
                Vec::from_iter(keys.into_iter().map(result)),
                "seed {seed}, round {round}"
            );
            if random.below(8) == 0 {
                driver.restore(random.below(2) as i64 * 400);
            }
        }
    }
}

#[test]
fn an_expired_group_meets_none_of_its_old_values() {
    for (kind, retracts) in KINDS.into_iter().flat_map(|kind| [(kind, false), (kind, true)]) {
        let mut driver = Driver::new(group(1, retracts), kind, 100);
        driver.push(&Vec::from_iter((0..200).map(|value| format!("+I 1 {value}"))));
        driver.wait(99);
        assert_eq!(driver.push(&["+I 1 7"]), ["-U 1 0 199 200", "+U 1 0 199 200"]);
        driver.wait(100);
        assert_eq!(driver.push(&["+I 1 7"]), ["+I 1 7 7 1"]);
    }
}

#[test]
fn rows_without_a_value_keep_the_extremes_of_their_group_alive() {
    let mut driver = Driver::new(group(1, true), NO_MEMORY, 100);
    driver.push(&Vec::from_iter((0..200).map(|value| format!("+I 1 {value}"))));
    for _ in 0..5 {
        driver.wait(90);
        driver.push(&["+I 1 null"]);
    }
    assert_eq!(driver.push(&["+I 1 500", "-D 1 3"])[1], "+U 1 0 500 201");
    // The values between have expired.
    assert_eq!(driver.push(&["-D 1 0"])[1], "+U 1 500 500 201");
}

#[test]
fn the_retraction_of_an_expired_row_leaves_nothing_behind() {
    let mut driver = Driver::new(group(1, true), NO_MEMORY, 100);
    driver.push(&["+I 1 5", "+I 1 6"]);
    driver.wait(100);
    assert_eq!(driver.push(&["-D 1 5", "+I 1 9"]), ["+I 1 9 9 1"]);
    assert_eq!(driver.push(&["-D 1 6"]), ["-D 1 9 9 1"]);
    assert_eq!(driver.push(&["+I 1 9", "+I 1 8"]), ["+I 1 8 9 2"]);
    assert_eq!(driver.push(&["-D 1 9"])[1], "+U 1 8 8 1");
}

#[test]
fn an_expired_total_is_not_followed_by_that_of_no_rows() {
    let mut driver = Driver::new(group(0, false), NO_MEMORY, 100);
    driver.push(&["+I 5"]);
    driver.wait(100);
    driver.restore(100);
    driver.signal(Signal::Watermark(MAX_WATERMARK));
    assert_eq!(driver.rows(), ["5 5 1"]);
}

/// Rows of a key, a value and a time, half of them of one key. Returns the share of rows that cross the exchange.
fn compare_combined(spec: impl Spec + Clone + 'static, local: Local) -> f64 {
    let (mut random, combining, mut sent) = (Random(7), Combining::among(2, local), 0);
    let mut drivers = [(); 2].map(|()| Driver::new(spec.clone(), NO_MEMORY, 0));
    for round in 0..20 {
        let row = |_| {
            let (key, value) = (random.below(2) * random.below(90), random.below(6).checked_sub(1));
            format!("+I {} {} {}", show(key.checked_sub(1)), show(value), round * 10 + random.below(35))
        };
        let rows = batch(&Vec::from_iter((0..200).map(row)));
        let combined = combining.combine(&rows).unwrap();
        sent += combined.len();
        for (driver, rows) in drivers.iter_mut().zip([rows, combined]) {
            driver.push_batch(rows);
            driver.signal(Signal::Watermark(round as i64 * 10 + 29));
        }
        assert_eq!(drivers[0].rows(), drivers[1].rows());
        assert_eq!(drivers[0].late_rows(), drivers[1].late_rows());
    }
    assert!(!drivers[0].rows().is_empty());
    sent as f64 / 4000.0
}

#[test]
fn combined_rows_give_the_same_results_and_are_late_together() {
    let mut spec = group(1, false);
    spec.calls[0].function = Function::Avg;
    spec.calls[1].function = Function::Sum;
    assert!(compare_combined(spec.clone(), Local::of_group(&spec).unwrap()) < 0.6);
    spec.calls[2] = Call { argument: None, is_distinct: false, ..spec.calls[2].clone() };
    let grid = Grid { size: 20, step: 10, offset: 0, cumulates: false };
    let output = vec![Type::BigInt; 7];
    let spec = Sliced { keys: 1, calls: spec.calls, grid, time: Some(2), shift: Shift::NONE, output };
    assert!(compare_combined(spec.clone(), Local::of_window(&spec).unwrap()) < 0.6);
}

#[test]
fn rare_keys_retractions_and_float_sums_are_not_combined() {
    let combining = Combining::among(2, Local::of_group(&group(1, false)).unwrap());
    assert!(
        combining.combine(&batch(&Vec::from_iter((0..99).map(|row| format!("+I {} 0", row / 3))))).is_none()
    );
    assert!(Local::of_group(&group(1, true)).is_none());
    let mut floats = group(1, false);
    (floats.calls[0].function, floats.calls[0].argument_type) = (Function::Sum, Type::Double);
    assert!(Local::of_group(&floats).is_none());
}

#[test]
fn batches_with_many_keys_of_a_large_table_lose_no_row() {
    let mut driver = Driver::new(group(1, false), MemoryKind::AllRows, 0);
    for round in 0..4 {
        driver.push(&Vec::from_iter((0..103).map(|row| format!("+I {} {}", row % 50, round * 3 + row / 50))));
    }
    let result = |key| format!("{key} 0 {}", if key < 3 { "11 12" } else { "10 8" });
    assert_eq!(driver.rows(), Vec::from_iter(BTreeSet::from_iter((0..50).map(result))));
}

#[test]
fn batches_that_would_each_read_a_large_state_wait_but_not_beyond_a_barrier() {
    let mut spec = Group { output: vec![Type::BigInt; 2], ..group(1, false) };
    let function = Function::named("BITMAP_BUILD_CARDINALITY_AGG").unwrap();
    spec.calls = vec![Call { function, argument_type: Type::Int, ..spec.calls[0].clone() }];
    let (mut driven, mut values) = (Driven::new(spec, BACKENDS[0], Ttl::default()), 0);
    let mut push = |driven: &mut Driven, count: i64| {
        values += count;
        driven
            .push(0, &Vec::from_iter((values - count..values).map(|value| format!("+I 1 {}", value * 5000))))
    };
    assert_eq!(push(&mut driven, 199_999), ["+I 1 199999"]);
    assert_eq!(push(&mut driven, 1), ["-U 1 199999", "+U 1 200000"]);
    assert!(push(&mut driven, 1).is_empty() && push(&mut driven, 1).is_empty());
    driven.rig.state.begin(1);
    assert_eq!(driven.signal(Signal::Barrier(Barrier::of_checkpoint(1))), ["-U 1 200000", "+U 1 200002"]);

    assert!(push(&mut driven, 1).is_empty());
    driven.wait(1000);
    assert_eq!(driven.rig.poll().unwrap(), Flow::Done);
    assert_eq!(driven.rig.take(), ["-U 1 200002", "+U 1 200003"]);

    assert!(push(&mut driven, 1).is_empty());
    assert_eq!(driven.signal(Signal::EndOfInput), ["-U 1 200003", "+U 1 200004"]);
}
