//! Random joins against nested loops, and the work that hot keys and wrong estimates cause.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Context;

use arrow_array::Array;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_buffer::BooleanBuffer;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput};
use flott_dataflow::context::{OperatorContext, Settings, TaskContext};
use flott_dataflow::element::Signal;
use flott_dataflow::stage::Flow;
use flott_schema::Result;
use flott_types::Type;

use super::store::ROWS_MAX;
use super::{HashJoin, JoinKind};
use crate::join::tests::best::{Earlier, random_rows};
use crate::join::{Best, Condition};
use crate::testing::{Rig, Table};

const KINDS: [JoinKind; 7] = [
    JoinKind::Inner,
    JoinKind::Left,
    JoinKind::Right,
    JoinKind::Full,
    JoinKind::Semi,
    JoinKind::Anti,
    JoinKind::NotIn,
];

/// Up to two keys, and a value.
type Row = [Option<i64>; 3];

/// The values of a pair differ modulo 3. It counts the pairs that it tests.
#[derive(Debug, Default)]
struct Differs(AtomicUsize);

fn differs(left: Option<i64>, right: Option<i64>) -> bool {
    left.zip(right).is_some_and(|(left, right)| left % 3 != right % 3)
}

impl Condition for Differs {
    fn reads(&self, column: usize) -> bool {
        column % 3 == 2
    }

    fn test(&self, pairs: &ChangeBatch, _now_ms: i64) -> Result<BooleanBuffer> {
        assert!(pairs.len() <= ROWS_MAX);
        self.0.fetch_add(pairs.len(), Ordering::Relaxed);
        let [left, right] = [2, 5].map(|at| pairs.columns()[at].as_primitive::<Int64Type>());
        Ok(left.iter().zip(right).map(|(left, right)| differs(left, right)).collect())
    }
}

/// Gives a join two inputs: the first column is the side, and a batch without more columns ends it.
struct Tagged<Op>(Op, OperatorContext);

impl<Op: ColumnarOperator> ColumnarOperator for Tagged<Op> {
    fn open(&mut self, _ctx: &OperatorContext) -> Result<()> {
        self.0.open(&self.1)
    }

    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let side = batch.columns()[0].as_primitive::<Int64Type>().value(0) as u16;
        match &batch.columns()[1..] {
            [] => self.0.input_ended(side, out),
            columns => self.0.process(side, ChangeBatch::new(columns[0].len(), columns.to_vec())?, out),
        }
    }

    fn poll(&mut self, now_ms: i64, cx: &mut Context<'_>, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        self.0.poll(now_ms, cx, out)
    }

    fn next_deadline_ms(&self) -> i64 {
        self.0.next_deadline_ms()
    }

    fn signal(&mut self, signal: Signal, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        self.0.signal(signal, out)
    }
}

fn spec(kind: JoinKind, null_safe: Vec<bool>, build: usize) -> HashJoin {
    let (types, output) =
        ([0, 1].map(|_| vec![Type::BigInt; 3]), if kind.has_pairs() { vec![2, 0, 5, 4] } else { vec![2, 1] });
    HashJoin { kind, null_safe, types, output, build, reads_build_first: false, null_tested: None }
}

fn rig(spec: &HashJoin, condition: Option<Arc<dyn Condition>>, settings: Settings) -> Rig {
    rig_reading(spec, (condition, None), settings)
}

fn rig_reading(
    spec: &HashJoin,
    condition: (Option<Arc<dyn Condition>>, Option<Best>),
    settings: Settings,
) -> Rig {
    let spec = spec.clone();
    Rig::new(move |_| {
        let ctx = OperatorContext::new(
            Rc::new(TaskContext::new("job", "join", 0, 1, 128, settings.clone())),
            "join",
            "join",
        );
        Tagged(spec.operator(&ctx, condition.clone(), Vec::new()), ctx)
    })
}

fn line(start: String, values: impl Iterator<Item = Option<i64>>) -> String {
    values.fold(start, |line, value| {
        value.map_or_else(|| format!("{line} null"), |value| format!("{line} {value}"))
    })
}

/// No rows end the side.
fn push(rig: &mut Rig, side: usize, rows: &[Row]) {
    let lines = Vec::from_iter(rows.iter().map(|row| line(format!("+I {side}"), row.iter().copied())));
    rig.push(&if rows.is_empty() { vec![format!("+I {side}")] } else { lines });
}

fn rows_of(mut rig: Rig) -> Vec<String> {
    let mut rows = rig.drain().unwrap();
    assert_eq!(rows.pop(), Some(format!("watermark {}", i64::MAX)));
    rows.sort();
    rows
}

fn nested_loops(spec: &HashJoin, has_condition: bool, [left, right]: &[Vec<Row>; 2]) -> Vec<String> {
    let matches = |left: &Row, right: &Row| {
        let is_equal = |(at, is_safe): (usize, &bool)| match (left[at], right[at]) {
            (None, _) | (_, None) if spec.kind == JoinKind::NotIn => true,
            (left, right) => left == right && (*is_safe || left.is_some()),
        };
        spec.null_safe.iter().enumerate().all(is_equal) && (!has_condition || differs(left[2], right[2]))
    };
    let mut rows = Vec::new();
    let mut emit =
        |pair: [Row; 2]| rows.push(line("+I".into(), spec.output.iter().map(|at| pair[at / 3][at % 3])));
    let mut is_matched = vec![false; right.len()];
    for row in left {
        let partners = Vec::from_iter((0..right.len()).filter(|at| matches(row, &right[*at])));
        for at in partners.iter().filter(|_| spec.kind.has_pairs()) {
            is_matched[*at] = true;
            emit([*row, right[*at]]);
        }
        let is_alone = match spec.kind {
            JoinKind::Inner | JoinKind::Right => false,
            JoinKind::Semi => !partners.is_empty(),
            _ => partners.is_empty(),
        };
        if is_alone {
            emit([*row, [None; 3]]);
        }
    }
    let pads = matches!(spec.kind, JoinKind::Right | JoinKind::Full);
    (0..right.len()).filter(|at| pads && !is_matched[*at]).for_each(|at| emit([[None; 3], right[at]]));
    rows.sort();
    rows
}

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % end
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    /// Keys that are unique, repeated or hot, and close together or far apart.
    fn side(&mut self, count: usize, stride: i64) -> Vec<Row> {
        let (shape, nulls) = (self.below(4), self.pick(&[usize::MAX, usize::MAX, 40, 3]));
        let row = |row: usize| {
            let key = match shape {
                0 => row,
                1 => count - row,
                2 if self.below(5) == 0 => 7,
                _ => self.below(200),
            };
            [(key as i64 - 20).wrapping_mul(stride), key as i64 % 2, row as i64]
                .map(|value| (self.below(nulls) > 0).then_some(value))
        };
        (0..count).map(row).collect()
    }
}

#[test]
fn random_joins_give_the_rows_of_nested_loops() {
    for seed in 0..280 {
        let (mut random, kind) = (Random(seed), KINDS[seed as usize % KINDS.len()]);
        let is_plain = kind == JoinKind::NotIn;
        let keys = if is_plain { 1 } else { random.pick(&[0, 1, 1, 1, 2, 2]) };
        let null_safe = (0..keys).map(|_| !is_plain && random.below(4) == 0).collect();
        let (spec, has_condition) =
            (spec(kind, null_safe, random.below(2)), !is_plain && random.below(2) == 0);
        let stride = random.pick(&[1, 3, 1000, i64::MAX / 7]);
        let sides = [(); 2].map(|()| {
            let count = random.pick(if keys == 0 { &[0, 1, 30, 70, 70] } else { &[0, 1, 40, 150, 330] });
            random.side(count, stride)
        });
        let operator_memory_bytes = random.pick(&[0, 6000, 20_000, 1 << 20]);
        let mut rig = rig(
            &spec,
            has_condition.then(|| Arc::new(Differs::default()) as _),
            Settings { operator_memory_bytes, ..Settings::default() },
        );
        let (mut unread, lefts) = (sides.each_ref().map(|rows| Some(&rows[..])), random.pick(&[0, 1, 2]));
        while unread != [None; 2] {
            let side = usize::from(unread[0].is_none() || unread[1].is_some() && random.below(2) >= lefts);
            let rows = unread[side].unwrap();
            let (batch, rest) = rows.split_at(rows.len().min(random.pick(&[1, 5, 30, 100])));
            push(&mut rig, side, batch);
            unread[side] = (!batch.is_empty()).then_some(rest);
            while rig.poll().unwrap() == Flow::Again && seed % 2 == 0 {}
        }
        assert_eq!(rows_of(rig), nested_loops(&spec, has_condition, &sides), "seed {seed}: {spec:?}");
    }
}

fn one_key(count: i64) -> Vec<Row> {
    (0..count).map(|value| [Some(1), None, Some(value)]).collect()
}

#[test]
fn a_semi_join_on_a_hot_key_stops_at_the_first_partner() {
    for build in 0..2 {
        let condition = Arc::new(Differs::default());
        let mut rig =
            rig(&spec(JoinKind::Semi, vec![false], build), Some(condition.clone()), Settings::default());
        for side in [build, 1 - build] {
            push(&mut rig, side, &one_key(2000));
            push(&mut rig, side, &[]);
        }
        assert_eq!(rows_of(rig).len(), 2000);
        let tested = condition.0.load(Ordering::Relaxed);
        assert!(tested < 20_000, "{tested} pairs");
    }
}

#[test]
fn a_hot_key_is_emitted_in_steps() {
    let mut rig = rig(&spec(JoinKind::Inner, vec![false], 1), None, Settings::default());
    for (side, count) in [(1, 200), (1, 0), (0, 50)] {
        push(&mut rig, side, &one_key(count));
    }
    let mut counts = Vec::new();
    while counts.iter().sum::<usize>() < 200 * 50 {
        _ = rig.poll().unwrap();
        counts.push(rig.take().len());
        assert!(counts.len() < 100 && counts.iter().all(|count| *count <= 16 * ROWS_MAX), "{counts:?}");
    }
}

#[test]
fn the_probe_side_is_not_stored() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let settings = Settings {
        operator_memory_bytes: 8000,
        scratch: file.path().join("unusable"),
        ..Settings::default()
    };
    let mut rig = rig(&spec(JoinKind::Left, vec![false], 1), None, settings);
    push(&mut rig, 1, &one_key(1));
    push(&mut rig, 1, &[]);
    (0..50).for_each(|_| push(&mut rig, 0, &one_key(60)));
    assert_eq!(rows_of(rig).len(), 3000);
}

#[test]
fn the_sides_are_swapped_if_the_estimate_was_wrong() {
    let mut rig = rig(&spec(JoinKind::Inner, vec![false], 1), None, Settings::default());
    for (side, count) in [(1, 1000), (1, 0), (0, 2), (0, 0)] {
        push(&mut rig, side, &one_key(count));
    }
    // Pairs come in the order of the probe side.
    assert_eq!(rig.drain().unwrap()[..3], ["+I 0 1 0 null", "+I 1 1 0 null", "+I 0 1 1 null"]);
}

/// Joins rows whose negative keys are NULL, and returns the pairs.
fn best_pairs(
    on: &Arc<Earlier>,
    kind: JoinKind,
    sides: &[Vec<[i64; 3]>; 2],
    (build, bytes): (usize, usize),
) -> Table {
    let spec = HashJoin { output: (0..6).collect(), ..spec(kind, vec![false], build) };
    let mut rig = rig_reading(
        &spec,
        (Some(on.clone()), Some(on.best.clone())),
        Settings { operator_memory_bytes: bytes, ..Settings::default() },
    );
    for side in [build, 1 - build] {
        let rows =
            Vec::from_iter(sides[side].iter().map(|row| row.map(|value| (value >= 0).then_some(value))));
        rows.chunks(100).chain([&[][..]]).for_each(|rows| push(&mut rig, side, rows));
    }
    let mut table = Table::default();
    table.apply(&rows_of(rig));
    table
}

#[test]
fn each_row_gets_its_best_partners() {
    for seed in 0..120 {
        let (random, on, is_outer) =
            (&mut crate::testing::Random(seed), Earlier::random(!seed), seed % 2 == 0);
        let kind = if is_outer { [JoinKind::Right, JoinKind::Left][on.best.side] } else { JoinKind::Inner };
        let sides = [(); 2].map(|()| {
            let count = [10, 150][random.below(2)];
            random_rows(random, count)
        });
        on.check(
            &sides,
            is_outer,
            &best_pairs(&on, kind, &sides, (random.below(2), [0, 6000, 1 << 20][random.below(3)])),
        );
    }
}

#[test]
fn a_row_of_a_hot_key_meets_few_partners() {
    let rows = |count: i64| Vec::from_iter((0..count).map(|at| [1, at * 2000 / count, at * 7919 % 1999]));
    for order in [(1, true), (1, false), (2, true), (2, false)] {
        // The smaller side is no table, although the plan expects that.
        let on = Earlier::new(1, 2, &[order], 2);
        best_pairs(&on, JoinKind::Left, &[rows(250), rows(2000)], (0, 1 << 20));
        let tested = on.tested.load(Ordering::Relaxed);
        assert!(tested < 20 * 250, "{order:?} {tested}");
    }
}

#[test]
fn the_partners_of_one_key_may_exceed_memory() {
    let sides = [100, 1000]
        .map(|count| Vec::from_iter((0..count).map(|at| [1, at * 1000 / count, at * 7919 % 1999])));
    let on = Earlier::new(1, 2, &[(2, true)], 1);
    on.check(&sides, true, &best_pairs(&on, JoinKind::Left, &sides, (0, 6000)));
}
