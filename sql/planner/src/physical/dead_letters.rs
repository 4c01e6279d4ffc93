//! Connects the operators that may meet bad rows to the scan of a job's dead letters, and limits their rate.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::{ArrayRef, StringViewArray, TimestampMillisecondArray};
use flott_connectors::Connectors;
use flott_dataflow::api::{ChangeStream, DataStream, StreamEnv};
use flott_dataflow::batch::Batch;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::{OperatorContext, count};
use flott_dataflow::dead_letters::Letter;
use flott_dataflow::operator::{Collector, Operator};
use flott_expr::{Expr, Program};
use flott_schema::{ErrorCode, Result};
use flott_syntax::Span;
use flott_types::Type;
use flott_types::connector::{Changelog, TableInfo};

use super::bad_pairs::PairTest;
use super::bad_rows::{Blame, Fallible, NullLetters};
use super::node::Step;
use super::passing::{self, Failure};
use super::plan::Plan;
use super::stateless::{Calc, JoinCondition, NotNull};
use crate::letter_scan;
use crate::table::Sink;

const PER_MINUTE_MAX: usize = 10_000;

/// The nodes of the job graph that send letters.
#[derive(Default)]
pub struct Senders {
    nodes: Vec<Range<usize>>,
    /// The errors of sinks whose letters wait for a retraction, with the sink's node.
    pub waiting: Vec<(DataStream<Failure>, usize)>,
}

impl Senders {
    /// Notes the nodes that `build` adds, if they send.
    pub fn noting<T>(&mut self, env: &StreamEnv, sends: bool, build: impl FnOnce() -> T) -> T {
        let (first, built) = (env.next_node(), build());
        self.nodes.extend(sends.then(|| first..env.next_node()));
        built
    }
}

impl Plan {
    /// Makes errors name the place of their statement, which `line_of` spells.
    pub fn locate(&mut self, line_of: impl Fn(Span) -> String) {
        self.lines = self.sinks().map(|sink| line_of(sink.span)).collect();
    }

    /// The position of the scan of dead letters. The nodes of their statement follow it, and all others precede it.
    pub(super) fn letter_scan(&self) -> Option<usize> {
        self.settings.dead_letter_table.as_ref()?;
        self.nodes.iter().rposition(
            |(node, _)| matches!(&node.step, Step::Scan(source) if source.info.name == letter_scan::NAME),
        )
    }

    pub(super) fn sends_letters(&self, at: usize) -> bool {
        self.letter_scan().is_some_and(|scan| at < scan)
    }

    /// The warning for each sink whose refused rows fail the job in spite of the dead-letter table.
    pub(super) fn sinks_without_letters(&self) -> impl Iterator<Item = String> {
        let sinks =
            self.nodes[..self.letter_scan().unwrap_or(0)].iter().filter_map(|(node, _)| match &node.step {
                Step::Sink(sink) => Some(&sink.info),
                _ => None,
            });
        let has_rule = |key: &String| key.starts_with("sink.dead-letter") || key == "sink.skip-bad-rows";
        let lacks = move |info: &&TableInfo| {
            info.options.get("connector").is_some_and(|name| name == "jdbc")
                && !info.options.keys().any(has_rule)
        };
        sinks.filter(lacks).map(|info| format!(
            "a row that the server of table '{}' refuses fails the job; for a dead letter instead, declare a PRIMARY KEY, or \
             set 'sink.delivery-guarantee' = 'at-least-once'",
            info.name
        ))
    }

    /// Where the script has the first statement that needs a node.
    pub(super) fn line_of(&self, at: usize) -> String {
        self.lines.get(self.roots.partition_point(|root| *root < at)).cloned().unwrap_or_default()
    }

    /// For an operator of the node `at` that reads the rows of the node `input`.
    pub(super) fn blame(&self, at: usize, input: usize) -> Blame {
        let input = &self.nodes[input].0;
        Blame {
            line: self.line_of(at),
            names: input.names.clone(),
            types: input.types.clone(),
            zone: self.settings.zone,
            varying: input.drift.varying(),
            has_old_rows: self.is_edited,
            is_at_source: matches!(input.step, Step::Scan(_)) && !input.retracts(),
            sends_letters: self.sends_letters(at),
        }
    }

    /// For a condition of the node `at` over pairs with these columns. A join's `search` has the width
    /// of its left side, and the columns that it does not search by.
    pub(super) fn pair_test(
        &self,
        at: usize,
        condition: Option<&Expr>,
        (names, types): (&[String], Vec<Type>),
        search: Option<(usize, &[usize])>,
    ) -> Result<PairTest> {
        let Some(expr) = condition else { return Ok(PairTest { strict: None, blame: None }) };
        // A retraction that fails although its row has not would leave that row behind.
        let (zone, sends_letters) = (self.settings.zone, self.sends_letters(at) && !self.nodes[at].0.retests);
        let mut compiled = JoinCondition::new(expr.clone(), names, zone)?.blaming_rows(sends_letters);
        if let Some((left_width, sliced)) = search {
            compiled = compiled.with_bounds(left_width, sliced, zone)?;
        }
        let (mut varying, mut offset) = (Vec::new(), 0);
        for (input, _) in self.nodes[at].1.iter().map(|input| &self.nodes[*input]) {
            varying.extend(input.drift.varying().into_iter().map(|column| offset + column));
            offset += input.types.len();
        }
        let blame = Blame {
            names: names.into(),
            types,
            varying,
            is_at_source: false,
            sends_letters,
            ..self.blame(at, at)
        };
        Ok(PairTest { strict: Some(Arc::new(compiled)), blame: expr.can_fail().then(|| blame.into()) })
    }

    /// A calc that can fail, or with `at == input` the check of a scan's watermark.
    pub(super) fn fallible(
        &self,
        (at, input): (usize, usize),
        name: &str,
        program: Program,
        rows: &ChangeStream,
    ) -> ChangeStream {
        let (blame, only_checks) = (Arc::new(self.blame(at, input)), at == input);
        rows.transform(name, move |ctx| {
            Ok(Fallible { calc: Calc(ctx.clone(), program.clone()), blame: blame.clone(), only_checks })
        })
    }

    /// The rows of a sink, without those that have a NULL which it refuses.
    pub(super) fn without_nulls(
        &self,
        (at, sink): (usize, &Sink),
        check: &NotNull,
        rows: &ChangeStream,
        senders: &mut Senders,
    ) -> ChangeStream {
        let names =
            sink.info.columns.iter().chain(&sink.info.metadata).map(|column| column.name.clone()).collect();
        let (blame, check, key) =
            (Arc::new(Blame { names, ..self.blame(at, at) }), check.clone(), sink.info.primary_key.clone());
        let changelog = self.nodes[self.nodes[at].1[0]].0.changelog;
        let is_upsert = changelog == Changelog::Upsert;
        let may_pass = changelog == Changelog::Retract && key.is_empty() && !self.settings.is_batch;
        let make = move |ctx: &OperatorContext| {
            let (ctx, check, key, blame) = (ctx.clone(), check.clone(), key.clone(), blame.clone());
            Ok(NullLetters { ctx, check, key, blame, is_upsert, may_pass })
        };
        let build = || rows.transform("NotNull", make).uid(&format!("{}/nulls", self.uids[at])).inserted();
        let rows = senders.noting(rows.env(), true, build);
        senders.waiting.extend(may_pass.then(|| (passing::errors_of(&rows), at)));
        rows
    }

    /// The rows of the scan of dead letters.
    pub(super) fn letters(&self, env: &StreamEnv, senders: &Senders, uid: &str) -> ChangeStream {
        let letters = DataStream::<Letter>::of_dead_letters(env, senders.nodes.iter().cloned().flatten());
        let letters = letters.unwrap_or_else(|| {
            env.from_collection(Vec::new()).name("NoDeadLetters").uid(&format!("{uid}/none"))
        });
        let max = self.settings.max_dead_letters.unwrap_or(PER_MINUTE_MAX);
        let make = move |ctx: &OperatorContext| {
            Ok(Limit { ctx: ctx.clone(), max, seconds: VecDeque::new(), first_ms: None, number: 0 })
        };
        let rows = letters.global().transform("DeadLetters", make).uid(uid).single_task();
        env.with_node(rows.upstreams()[0].node, |node| node.is_inserted = true);
        rows.to_changes(columns).uid(&format!("{uid}/rows")).parallelism(1)
    }
}

/// A letter's id, and the id and name of its job.
type Row = ([String; 3], Letter);

fn columns(rows: Batch<Row>) -> Result<ChangeBatch> {
    let rows = &rows.records;
    let text = |of: fn(&Row) -> &String| {
        Arc::new(StringViewArray::from_iter_values(rows.iter().map(of))) as ArrayRef
    };
    let times = TimestampMillisecondArray::from_iter_values(rows.iter().map(|(_, letter)| letter.time_ms));
    let columns = vec![
        text(|row| &row.0[0]),
        Arc::new(times.with_data_type(Type::TimestampLtz(3).arrow())),
        text(|row| &row.0[1]),
        text(|row| &row.0[2]),
        text(|row| &row.1.operator),
        text(|row| &row.1.place),
        text(|row| &row.1.reason),
        text(|row| &row.1.data),
    ];
    ChangeBatch::new(rows.len(), columns)
}

/// Numbers the letters, and fails the job if there are too many.
struct Limit {
    ctx: OperatorContext,
    max: usize,
    /// The letters of each of the last 60 seconds that had any.
    seconds: VecDeque<(i64, usize)>,
    first_ms: Option<i64>,
    number: u64,
}

impl Operator for Limit {
    type In = Letter;
    type Out = Row;

    fn process(&mut self, batch: Batch<Letter>, out: &mut Collector<Row>) -> Result<()> {
        let (task, now_ms) = (&self.ctx.task, self.ctx.task.now_ms());
        self.seconds.retain(|(second, _)| *second > now_ms / 1000 - 60);
        match self.seconds.back_mut() {
            Some((second, letters)) if *second == now_ms / 1000 => *letters += batch.len(),
            _ => self.seconds.push_back((now_ms / 1000, batch.len())),
        }
        if let Some(last) = batch
            .records
            .last()
            .filter(|_| self.seconds.iter().map(|(_, letters)| letters).sum::<usize>() > self.max)
        {
            let message = format!(
                "more than {} rows were bad within a minute; the last: {}: {}",
                self.max, last.place, last.reason
            );
            return Err(ErrorCode::BadRecord
                .error(message)
                .with_remedy("correct the query, or raise 'table.exec.dead-letter.max-per-minute'"));
        }
        count(&self.ctx.counter("numDeadLetters"), batch.len());
        // The time tells the attempts of a job apart.
        let first_ms = *self.first_ms.get_or_insert(now_ms);
        for letter in batch.records {
            self.number += 1;
            out.collect((
                [
                    format!("{}-{first_ms}-{}", task.job, self.number),
                    task.job.to_string(),
                    task.job_name.clone(),
                ],
                letter,
            ));
        }
        Ok(())
    }
}
