//! Random aggregations against the streaming operator.

use std::sync::Arc;

use arrow_array::{Decimal128Array, Int64Array};

use flott_dataflow::columnar::{ChangeBatch, Kinds, RowKind};
use flott_dataflow::context::{OperatorContext, Settings, TaskContext};
use flott_schema::Result;
use flott_types::Type;

use super::spilling::{Progress, Spilling};
use super::{Aggregating, HashAggregate, Materializing, PartialAggregating};
use crate::aggregate::{Call, Function, Group};
use crate::batch::keys::testing::{Random, batched, rows_of, sorted_rows_of, streamed};
use crate::state::Emit;

const AMPLE: usize = 1 << 30;

fn call(function: Function, argument: usize, ty: &Type) -> Call {
    let (argument_type, text) = (ty.clone(), format!("{}(${argument})", function.name()));
    Call { function, argument: Some(argument), argument_type, is_distinct: false, filter: None, text }
}

fn random_spec(random: &mut Random) -> HashAggregate {
    let keys = random.below(3);
    let mut input: Vec<Type> = (0..keys + 2).map(|_| random.ty()).collect();
    input.extend([Type::Boolean, Type::Boolean]);
    let mut calls = Vec::new();
    for _ in 0..random.below(9) {
        let (function, argument) = (random.pick(&Function::ALL), random.below(keys + 2));
        let filter = random.pick(&[None, None, Some(keys + 2), Some(keys + 3)]);
        calls.push(match function.result(&input[argument]) {
            Some(_) => Call {
                is_distinct: random.below(3) == 0,
                filter,
                ..call(function, argument, &input[argument])
            },
            None => Call { argument: None, filter, ..call(Function::Count, 0, &Type::Null) },
        });
    }
    HashAggregate { keys, calls, input }
}

fn expected(spec: &HashAggregate, input: &[ChangeBatch]) -> Result<Vec<ChangeBatch>> {
    let results = spec.calls.iter().filter_map(|call| call.function.result(&call.argument_type));
    let output = spec.input[..spec.keys].iter().cloned().chain(results).collect();
    streamed(
        input,
        Group { keys: spec.keys, calls: spec.calls.clone(), retracts: false, emit: Emit::AtEnd, output },
    )
}

fn aggregate(spec: &HashAggregate, input: &[ChangeBatch], bytes: usize) -> Result<(Vec<ChangeBatch>, bool)> {
    let spec = spec.clone();
    batched(input, bytes, 1, move |ctx| Aggregating::open(ctx, &spec))
}

fn partial(spec: &HashAggregate, input: &[ChangeBatch], tasks: u32) -> Vec<ChangeBatch> {
    let spec = spec.clone();
    batched(input, AMPLE, tasks, move |ctx| PartialAggregating::open(ctx, &spec)).unwrap().0
}

#[test]
fn results_are_those_of_the_streaming_operator_with_any_memory_and_in_two_phases() {
    let mut spills = 0;
    for seed in 0..50 {
        let mut random = Random(seed);
        let (spec, values, rows) =
            (random_spec(&mut random), random.pick(&[3, 40, 3000]), random.pick(&[0, 300, 1500, 1500]));
        let input = random.batches(&spec.input, values, rows);
        let wanted = expected(&spec, &input).unwrap();
        let halves = input.chunks(input.len() / 2 + 1);
        let partials: Vec<_> = halves.flat_map(|half| partial(&spec, half, 2)).collect();
        for (input, bytes) in [(&input, AMPLE), (&input, 0), (&partials, 0)] {
            let (found, has_spilled) = aggregate(&spec, input, bytes).unwrap();
            assert!(
                sorted_rows_of(&found) == sorted_rows_of(&wanted),
                "seed {seed}, {bytes} bytes: {spec:?}"
            );
            for (found, wanted) in found.iter().zip(&wanted) {
                assert_eq!(found.slice(0, 0).columns(), wanted.slice(0, 0).columns(), "seed {seed}");
            }
            assert!(!has_spilled || bytes == 0);
            spills += usize::from(has_spilled);
        }
    }
    assert!(spills > 15, "{spills}");
}

#[test]
fn only_a_result_that_does_not_fit_is_an_overflow() {
    let (ty, large) = (Type::Decimal(38, 0), 10i128.pow(38) - 1);
    let of_decimals =
        |values: Vec<i128>| Arc::new(Decimal128Array::from(values).with_data_type(ty.arrow())) as _;
    let cases = [
        (Type::BigInt, Arc::new(Int64Array::from(vec![i64::MAX, 1, -1])) as _, true),
        (Type::BigInt, Arc::new(Int64Array::from(vec![i64::MAX, 1, 0])) as _, false),
        (ty.clone(), of_decimals(vec![large, 1, -1]), true),
        (ty.clone(), of_decimals(vec![large, 1, 0]), false),
        (ty.clone(), of_decimals(vec![large, large, large]), false),
    ];
    for (ty, column, fits) in cases {
        let spec = HashAggregate { keys: 0, calls: vec![call(Function::Sum, 0, &ty)], input: vec![ty] };
        let input = [ChangeBatch::new(3, vec![column]).unwrap()];
        let [found, wanted] =
            [aggregate(&spec, &input, AMPLE).map(|(rows, _)| rows), expected(&spec, &input)]
                .map(|result| result.map(|rows| rows_of(&rows)).map_err(|error| error.to_string()));
        assert_eq!((found.is_ok(), found), (fits, wanted));
    }
}

fn numbered(key: impl Fn(i64) -> i64) -> (HashAggregate, Vec<ChangeBatch>) {
    let column = |batch: i64| Int64Array::from_iter_values((0..50).map(|row| key(50 * batch + row)));
    let batches = (0..100).map(|batch| ChangeBatch::new(50, vec![Arc::new(column(batch))]).unwrap());
    let calls = vec![call(Function::Sum, 0, &Type::BigInt)];
    (HashAggregate { keys: 1, calls, input: vec![Type::BigInt] }, batches.collect())
}

#[test]
fn the_partial_phase_absorbs_a_hot_key_and_steps_aside_for_unique_ones() {
    let (spec, hot) = numbered(|row| row * (row % 2));
    assert_eq!(partial(&spec, &hot, 1), hot);
    assert_eq!(partial(&spec, &hot, 2).iter().map(ChangeBatch::len).sum::<usize>(), 2501);
    let passed = partial(&spec, &numbered(|row| row).1, 2);
    assert!(passed.iter().filter(|batch| batch.columns().len() == 1).count() > 90);
}

#[test]
fn a_table_gives_its_groups_up_when_its_memory_is_claimed() {
    let (directory, (mut spec, _)) = (tempfile::tempdir().unwrap(), numbered(|row| row));
    (spec.input, spec.calls) =
        (vec![Type::BigInt, Type::String], vec![call(Function::Max, 1, &Type::String)]);
    let settings = Settings { scratch: directory.path().into(), ..Settings::default() };
    let ctx =
        OperatorContext::new(TaskContext::new("job", "task", 0, 1, 128, settings).into(), "table", "table");
    let pool = flott_dataflow::memory::MemoryPool::new(AMPLE);
    let (mut table, rival) = (Spilling::new(&ctx, pool.lease(), spec.layouts(None).remove(0)), pool.lease());
    let (input, mut found) = (Random(1).batches(&spec.input, 3000, 6000), Vec::new());
    for (at, batch) in input.iter().enumerate() {
        pool.resize(if at < input.len() / 2 { AMPLE } else { 100 << 10 });
        table.add(batch.clone()).unwrap();
    }
    assert!(rival.hold(0) > 30 << 10);
    loop {
        match table.step().unwrap() {
            Progress::Results(results) => found.push(results),
            Progress::Busy => {}
            Progress::Done => break,
        }
    }
    assert!(sorted_rows_of(&found) == sorted_rows_of(&expected(&spec, &input).unwrap()));
}

#[test]
fn materializing_keeps_copies_and_ignores_retractions_of_absent_rows() {
    for seed in 0..12 {
        let mut random = Random(seed);
        let (types, values) = (vec![random.ty(), Type::BigInt], random.pick(&[1, 30, 2000]));
        let (mut input, mut live) = (Vec::new(), std::collections::BTreeMap::<Vec<u8>, usize>::new());
        for batch in random.batches(&types, values, if values == 1 { 20_000 } else { 2000 }) {
            let all = [RowKind::Insert, RowKind::UpdateAfter, RowKind::Delete];
            let kinds: Vec<RowKind> = (0..batch.len()).map(|_| random.pick(&all)).collect();
            for (row, kind) in rows_of(std::slice::from_ref(&batch)).into_iter().zip(&kinds) {
                let count = live.entry(row).or_default();
                *count = if *kind == RowKind::Delete { count.saturating_sub(1) } else { *count + 1 };
            }
            input.push(batch.with_kinds(Kinds::Each(kinds.into())).unwrap());
        }
        let (found, _) = batched(&input, 0, 1, move |ctx| Materializing::open(ctx, &types)).unwrap();
        let wanted = live.into_iter().flat_map(|(row, count)| vec![row; count]);
        assert!(sorted_rows_of(&found) == wanted.collect::<Vec<_>>(), "seed {seed}");
    }
}
