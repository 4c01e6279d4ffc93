//! Each function against a naive one, and in the operators.

use flott_dataflow::element::{MAX_WATERMARK, Signal};
use flott_types::{Column, Type};

use super::hash::xxh64;
use super::open;
use crate::aggregate::paged::tests::pages;
use crate::aggregate::stored::with_entries;
use crate::aggregate::{Accumulators, Call, Function, Group, OpenCalls};
use crate::row::token::{NULL, put_bytes, put_int, take_int};
use crate::row::{Values, float_of};
use crate::state::{Emit, Ttl};
use crate::testing::{BACKENDS, Driven, Random, Table};
use crate::window::{Grid, Sessions, Shift, Sliced};

fn named(name: &str) -> Function {
    Function::named(name).unwrap()
}

fn call(function: Function, argument_type: Type) -> Call {
    Call { function, argument: Some(1), argument_type, is_distinct: false, filter: None, text: String::new() }
}

fn encoded(numbers: &[i64]) -> Vec<u8> {
    let mut bytes = Vec::new();
    numbers.iter().for_each(|number| put_int(*number, &mut bytes));
    bytes
}

fn row_of(types: &[Type]) -> Type {
    Type::Row(types.iter().map(|ty| Column::new("", ty.clone())).collect())
}

fn variance(values: &[i64]) -> i64 {
    let (count, sum) = (values.len() as i64, values.iter().sum::<i64>());
    (count * values.iter().map(|value| value * value).sum::<i64>() - sum * sum) / (count * count)
}

#[test]
fn random_additions_retractions_and_merges_give_the_naive_results() {
    type Case = (Call, fn(i64) -> Vec<u8>, fn(&[i64]) -> Vec<u8>);
    fn sorted(all: &[i64], is_distinct: bool) -> Vec<i64> {
        let mut all = all.to_vec();
        all.sort_unstable();
        all.dedup_by(|one, other| is_distinct && one == other);
        all
    }
    let plain = |value| encoded(&[value]);
    let of = |function| call(function, Type::BigInt);
    let cases: [Case; 7] = [
        (of(named("FIRST_VALUE")), plain, |all| encoded(&all[..1])),
        (of(named("LAST_VALUE")), plain, |all| encoded(&all[all.len() - 1..])),
        (of(named("VAR_POP")), plain, |all| encoded(&[variance(all)])),
        (of(Function::Min), plain, |all| encoded(&sorted(all, false)[..1])),
        (Call { is_distinct: true, ..of(Function::Sum) }, plain, |all| {
            encoded(&[sorted(all, true).iter().sum()])
        }),
        (
            call(named("ARRAY_AGG"), row_of(&[Type::BigInt])),
            |value| encoded(&[1, value]),
            |all| encoded(&[&[all.len() as i64], all].concat()),
        ),
        (
            call(named("PERCENTILE"), row_of(&[Type::Double, Type::BigInt, Type::Double])),
            |value| encoded(&[1, Values::of_float(value as f64), 1, Values::of_float(0.5)]),
            |all| {
                let all = sorted(all, false);
                encoded(&[Values::of_float((all[(all.len() - 1) / 2] + all[all.len() / 2]) as f64 / 2.0)])
            },
        ),
    ];
    for (seed, (call, encode, naive)) in (0..6).flat_map(|seed| cases.iter().map(move |case| (seed, case))) {
        let (random, plain, pages) = (&mut Random(seed), open(call, true).unwrap(), pages());
        let (is_paged, aggregate) = match plain.with_pages(&pages) {
            Some(paged) if seed >= 3 => (true, paged),
            _ => (false, plain),
        };
        let (mut state, mut live, values) = (Vec::new(), Vec::new(), [3, 40, 9000][seed as usize % 3]);
        for step in 0..900 {
            let mut value = random.below(values) as i64;
            if !live.is_empty() && random.below(10) < if step < 400 { 2 } else { 9 } {
                value = live[random.below(live.len())];
                live.remove(live.iter().position(|other| *other == value).unwrap());
                aggregate.retract(&mut state, &encode(value)).unwrap();
            } else if step % 9 == 0 {
                let mut later = Vec::new();
                aggregate.add_all(&mut later, &[&encode(value), &encode(1)]).unwrap();
                if is_paged && step % 2 == 1 {
                    pages.adopt(&mut later, 64, (0, &[])).unwrap();
                }
                aggregate.merge(&mut state, &later).unwrap();
                live.extend([value, 1]);
            } else {
                aggregate.add(&mut state, &encode(value)).unwrap();
                live.push(value);
            }
            let mut result = Vec::new();
            aggregate.result(&state, &mut result).unwrap();
            let wanted = if live.is_empty() { vec![NULL] } else { naive(&live) };
            assert_eq!(result, wanted, "{:?}, seed {seed}, step {step}", call.function);
            assert!(!live.is_empty() || state.is_empty());
        }
    }
}

#[test]
fn a_percentile_of_shared_states_copies_none_and_equals_that_of_merged_ones() {
    let call = call(named("PERCENTILE"), row_of(&[Type::Double, Type::BigInt, Type::Double]));
    let (aggregate, accumulators) = (open(&call, false).unwrap(), Accumulators::merging(&[call]));
    for seed in 0..20 {
        let (random, mut calls) =
            (&mut Random(seed), [(); 2].map(|()| OpenCalls::merging(&accumulators).unwrap()));
        calls.iter_mut().for_each(|calls| calls.resize(4));
        for _ in 0..30 {
            // The first state of a group decides its percentage.
            let percentage = Values::of_float(random.below(11) as f64 / 10.0);
            let (group, mut state, mut entry) = (random.below(4), Vec::new(), Vec::new());
            for _ in 0..random.below(200) {
                let value = Values::of_float(random.below(9000) as f64);
                aggregate
                    .add(&mut state, &encoded(&[1, value, 1 + random.below(3) as i64, percentage]))
                    .unwrap();
            }
            [&[][..], &state].into_iter().for_each(|bytes| put_bytes(bytes, &mut entry));
            let part = bytes::Bytes::from(with_entries(&[], &entry));
            calls[0].merge(group, &part, None).unwrap();
            calls[1].merge(group, &part, Some(&part)).unwrap();
        }
        let [merged, shared] = &mut calls;
        let bytes = |calls: &OpenCalls| (0..4).map(|group| calls.bytes(group)).sum::<usize>();
        assert!(3 * bytes(shared) < bytes(merged), "seed {seed}");
        assert_eq!(shared.results(4).unwrap(), merged.results(4).unwrap(), "seed {seed}");
        shared.merge_shared().unwrap();
        assert_eq!(shared.results(4).unwrap(), merged.results(4).unwrap(), "seed {seed}");
    }
}

#[test]
fn a_retracted_outlier_leaves_no_trace_in_a_variance() {
    let (aggregate, mut state) = (open(&call(named("VAR_SAMP"), Type::Double), true).unwrap(), Vec::new());
    let (encode, mut result) = (|value| encoded(&[Values::of_float(value)]), Vec::new());
    for value in [1e9 + 1.0, 1.234_567e30, f64::NAN, 1e9 + 2.0, 1e9 + 3.0] {
        aggregate.add(&mut state, &encode(value)).unwrap();
    }
    [1.234_567e30, f64::NAN]
        .into_iter()
        .for_each(|value| aggregate.retract(&mut state, &encode(value)).unwrap());
    aggregate.result(&state, &mut result).unwrap();
    assert_eq!(float_of(take_int(&mut &result[..])), 1.0);
}

#[test]
fn estimates_are_within_three_percent() {
    assert_eq!(xxh64(b"", 0), 0xef46_db37_51d8_e999);
    let aggregate = open(&call(named("APPROX_COUNT_DISTINCT"), Type::BigInt), false).unwrap();
    let mut state = Vec::new();
    for count in 1..=100_000 {
        aggregate.add(&mut state, &encoded(&[count])).unwrap();
        if [10, 2000, 15_000, 40_000, 100_000].contains(&count) {
            let mut result = Vec::new();
            aggregate.result(&state, &mut result).unwrap();
            assert!((take_int(&mut &result[..]) - count).abs() <= count * 3 / 100, "{count}");
        }
    }
}

fn ends() -> Vec<Call> {
    [named("FIRST_VALUE"), named("LAST_VALUE")].map(|function| call(function, Type::BigInt)).into()
}

#[test]
fn groups_keep_their_ends_across_retractions_evictions_and_restores() {
    for (seed, kind) in (0..).zip(BACKENDS) {
        let (emit, output) = (Emit::Changes { with_before: true }, vec![Type::BigInt; 3]);
        let spec = Group { keys: 1, calls: ends(), retracts: true, emit, output };
        let (mut driven, random) = (Driven::new(spec, kind, Ttl::default()), &mut Random(seed));
        let (mut live, mut table) = (Vec::<(usize, usize)>::new(), Table::default());
        for round in 0..40 {
            let change = |_| {
                if live.is_empty() || random.below(10) >= if round % 20 < 10 { 1 } else { 10 } {
                    live.push((random.below(12).saturating_sub(8), random.below(200)));
                    return format!("+I {} {}", live[live.len() - 1].0, live[live.len() - 1].1);
                }
                let row = live[random.below(live.len())];
                live.remove(live.iter().position(|other| *other == row).unwrap());
                format!("-D {} {}", row.0, row.1)
            };
            table.apply(&driven.push(0, &Vec::from_iter((0..40).map(change))));
            let mut wanted = Table::default();
            for key in 0..4 {
                let own = Vec::from_iter(live.iter().filter(|row| row.0 == key));
                if let (Some(first), Some(last)) = (own.first(), own.last()) {
                    wanted.add(format!("{key} {} {}", first.1, last.1));
                }
            }
            assert_eq!(table, wanted, "seed {seed}, round {round}");
            if round % 7 == 3 {
                driven.restore();
            }
        }
    }
}

fn with_distinct_count() -> Vec<Call> {
    [ends(), vec![Call { is_distinct: true, ..call(Function::Count, Type::BigInt) }]].concat()
}

fn sessions(is_processing_time: bool) -> Sessions {
    let (calls, output) = (Some(with_distinct_count()), vec![Type::BigInt; 7]);
    Sessions { keys: 1, calls, gap_ms: 10, time: 2, shift: Shift::NONE, output, is_processing_time }
}

#[test]
fn a_row_merges_the_sessions_around_it_after_a_restore() {
    for kind in BACKENDS {
        let mut driven = Driven::new(sessions(false), kind, Ttl::default());
        driven.push(0, &Vec::from_iter((1..=200).map(|value| format!("+I 1 {value} 100"))));
        driven.push(0, &["+I 1 7 120", "+I 1 900 140", "+I 1 5 300"]);
        driven.restore();
        driven.push(0, &["+I 1 8 130", "+I 1 901 110"]);
        assert_eq!(driven.signal(Signal::Watermark(149)), ["+I 1 1 901 202 100 150 149"]);
        driven.push(0, &["+I 1 6 100"]);
        assert_eq!(driven.signal(Signal::Watermark(MAX_WATERMARK)), ["+I 1 5 5 1 300 310 309"]);
    }
}

#[test]
fn processing_time_closes_sessions_and_slices_with_distinct_values() {
    let (grid, output) = (Grid { size: 15, step: 15, offset: 1000, cumulates: false }, vec![Type::BigInt; 7]);
    let sliced =
        Sliced { keys: 1, calls: with_distinct_count(), grid, time: None, shift: Shift::NONE, output };
    for kind in BACKENDS {
        for mut driven in [
            Driven::new(sessions(true), kind, Ttl::default()),
            Driven::new(sliced.clone(), kind, Ttl::default()),
        ] {
            driven.push(0, &["+I 1 4", "+I 1 5"]);
            driven.restore();
            driven.wait(5);
            assert!(driven.push(0, &["+I 1 6", "+I 1 5"]).is_empty());
            driven.wait(10);
            assert_eq!(driven.push(0, &["+I 2 0"]), ["+I 1 4 5 3 1000 1015 1014"]);
        }
    }
}
