//! Adds a plan to a job.
//!
//! Updates go by key, or from each task to a single one. A retraction therefore takes the same path as its row, and
//! cannot overtake it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flott_connectors::Connectors;
use flott_dataflow::api::DataStream;
use flott_dataflow::api::{ChangeStream, StreamEnv};
use flott_dataflow::batch::Batch;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_expr::{Expr, Program};
use flott_schema::{Error, Result};
use flott_table::join::{Deferral, Prefiltering};
use flott_table::stateful::{Runner, Signature, Spec};
use flott_table::upserts::Upserting;
use flott_types::Type;
use flott_types::connector::Changelog;

use super::dead_letters::Senders;
use super::delivery::Groups;
use super::filling::filling;
use super::node::{Node, Step, shorten};
use super::operator::Operator;
use super::passing;
use super::plan::Plan;
use super::scan::Scans;
use super::stateless::{Assigning, Calc};
use super::stored::novelty;
use crate::exprs::all_of;
use crate::former::Feature;
use crate::table::wall_clock_ms;

const LINEAGE_BYTES_MAX: usize = 600;

type MakeSpec = Box<dyn Fn(&OperatorContext) -> Result<Arc<dyn Spec>> + Send + Sync>;

/// What becomes of the pairs for which a join's condition fails.
#[derive(Clone, Copy, PartialEq)]
enum BadPairs {
    Fail,
    Letters,
    /// See [`passing`].
    Counted,
}

impl Plan {
    /// Returns the rows of a query, and nothing for inserts.
    pub fn build(&self, env: &StreamEnv) -> Result<Option<ChangeStream>> {
        let (links, own_scans) = (self.runtime_filters(), self.own_scans());
        let (mut streams, mut scans) = (Vec::<ChangeStream>::new(), Scans::new(self, &self.uids, &links));
        let (time_origins, copies, fills) = (self.time_origins(), self.copies(), self.fills());
        let (mut groups, mut errors, merged) = (Groups::default(), Vec::new(), self.merged_tables());
        let (mut senders, letter_scan, is_of_streams) =
            (Senders::default(), self.letter_scan(), self.is_of_streams());
        let (shortest_ttl_ms, ordered_keys) = (self.shortest_ttl_ms(), self.ordered_keys());
        let (consolidations, deferrals, mut watched) = (self.consolidations(), self.deferrals(), Vec::new());
        let mut open_windows = self.open_windows();
        for (at, ((node, inputs), (layout, lineage))) in self.nodes.iter().zip(self.signatures()).enumerate()
        {
            let (uid, time_origin) = (self.uids[at].clone(), time_origins[at].clone());
            let timed = self.timed_inputs(at, &streams, &time_origin, &mut senders);
            let (name, input, all) = (format!("{}[{at}]", node.kind), || &timed[0], Vec::from_iter(&timed));
            let keeps_order = is_of_streams || scans.keeps_order(at);
            let rows = match &node.step {
                Step::Scan(_) if letter_scan == Some(at) => {
                    self.finish(
                        env,
                        &streams,
                        (std::mem::take(&mut groups), &mut senders),
                        std::mem::take(&mut errors),
                    )?;
                    self.letters(env, &senders, &uid)
                }
                Step::Scan(_) => scans.build(env, at, &mut senders)?,
                Step::Lookup(_) => unreachable!("its join has absorbed it"),
                Step::Values(rows) => self.values(env, rows, &uid)?,
                Step::Calc { filter, project } if node.remembers => {
                    self.recall(at, [&filter[..], &project[..]], input(), &uid)?
                }
                Step::Calc { filter, project } => {
                    let program = Program::new(all_of(filter).as_ref(), project, self.settings.zone)?
                        .with_names(&self.nodes[inputs[0]].0.names)
                        .blaming_rows(self.sends_letters(at));
                    let retracts = self.nodes[inputs[0]].0.changelog == Changelog::Retract;
                    if retracts
                        && !self.settings.is_batch
                        && filter
                            .iter()
                            .chain(project)
                            .any(|expr| self.may_pass(at, expr) || self.sends_letters(at) && expr.can_fail())
                    {
                        let (rows, failures) =
                            passing::calc(input(), &name, &uid, program, self.blame(at, inputs[0]));
                        errors.push((failures, at));
                        rows
                    } else if filter.iter().chain(project).any(Expr::can_fail) {
                        let build = || self.fallible((at, inputs[0]), &name, program, input()).uid(&uid);
                        senders.noting(env, self.sends_letters(at), build)
                    } else {
                        input().transform(&name, move |ctx| Ok(Calc(ctx.clone(), program.clone()))).uid(&uid)
                    }
                }
                Step::Union => {
                    inputs[1..].iter().fold(input().clone(), |all, other| all.union(&streams[*other]))
                }
                &Step::Assign(windows) => {
                    let assigning =
                        Assigning { windows, contenders: self.contenders(at, &windows), time_origin };
                    input().transform(&name, move |_| Ok(assigning.clone())).uid(&uid)
                }
                Step::Recode(recode) => {
                    let recode = recode.clone();
                    input().transform(&name, move |_| Ok(recode.clone())).uid(&uid)
                }
                Step::LoadedLookup(table, join) => {
                    self.load_and_join(at, (table, join), input(), &name, &mut senders)?.uid(&uid)
                }
                Step::KeyLookup(table, join) => {
                    self.look_up(at, (table, join), input(), &name, &mut senders)?.uid(&uid)
                }
                Step::Prefilter(spec) => {
                    let spec = spec.clone();
                    input().transform(&name, move |ctx| Ok(Prefiltering::new(ctx, spec.clone()))).uid(&uid)
                }
                Step::Stateful { spec, keys, .. } => {
                    let key =
                        spec.routing().key(self.nodes[inputs[0]].0.types[..*keys].iter().map(Type::arrow));
                    let slots = self.slots.get(&at);
                    let edited = slots.map(|slots| slots.apply(spec, *keys, &self.nodes[inputs[0]].0.types));
                    let spec = edited.as_ref().map_or(spec, |edited| &edited.0);
                    let padded = edited
                        .as_ref()
                        .and_then(|edited| edited.1.as_ref())
                        .map(|padding| self.inserted_calc(at, "Padding", None, padding, input()));
                    let padded = padded.transpose()?;
                    let keyed = all
                        .iter()
                        .map(|&rows| self.combined(at, spec, padded.as_ref().unwrap_or(rows)).key_by(&key));
                    let keyed = Vec::from_iter(keyed);
                    let signature =
                        Signature { layout, lineage, accepts_change: self.settings.accepts_changed_query };
                    let ttl = node.ttl(&self.settings);
                    let started = self.for_start(at, spec, deferrals[at], ttl.of(0) == shortest_ttl_ms);
                    let (make, has) = self.spec_of(at, &started, &name)?;
                    let (others, inherited) = (Vec::from_iter(&keyed[1..]), self.inherited.get(&at).cloned());
                    let begins = *keys == 0 && !node.is_bounded && node.kind == "GroupAggregate";
                    let ordered_keys = ordered_keys[at].then_some(*keys);
                    // A row at the very end of a session still joins it.
                    let delay_ms =
                        i64::from(matches!(spec, Operator::Sessions(own) if !own.is_processing_time));
                    let windows = open_windows.remove(&at).unwrap_or_default();
                    let rows = senders.noting(env, has == BadPairs::Letters, || {
                        keyed[0].transform_with(&others, &name, move |ctx| {
                            let runner = Runner::new(ctx, make(ctx)?, signature.clone()).beginning(begins);
                            Ok(runner
                                .expiring(ttl)
                                .keeping_order(ordered_keys)
                                .delayed(delay_ms)
                                .trailing(windows.clone())
                                .timed_by(time_origin.clone())
                                .inheriting(inherited.clone()))
                        })
                    });
                    errors.extend((has == BadPairs::Counted).then(|| (passing::errors_of(&rows), at)));
                    let mut rows = rows.uid(&uid).keep_order(keeps_order);
                    if let Some((_, _, shown)) = &edited {
                        rows = self.inserted_calc(at, "Results", None, shown, &rows)?;
                    }
                    self.guarded(at, rows)?
                }
                Step::Stream(step) => step.build(self, &all, &name, &uid),
                Step::Batch(step) => step.build(self, at, &all, &name, &uid)?,
                Step::HashJoin(step) => step.build(self, at, &all, &name, &mut senders, &links)?.uid(&uid),
                Step::Unnest(step) => step.build(self, at, input(), &name, &mut senders)?.uid(&uid),
                Step::Upserts(spec) => {
                    let spec = spec.clone();
                    input().transform(&name, move |ctx| Ok(Upserting::new(ctx, spec.clone()))).uid(&uid)
                }
                Step::Sink(_) if merged.iter().flatten().any(|(sink, _)| *sink == at) => input().clone(),
                Step::Sink(_) if own_scans.contains_key(&at) => input().clone(),
                Step::Sink(sink) => {
                    self.add_sink((at, sink), input(), copies[at], (&mut groups, &mut senders))?;
                    input().clone()
                }
            };
            let rows = if is_of_streams { self.beside_stream(at, rows) } else { rows };
            let rows = if fills[at] { filling(&rows.keep_order(keeps_order), &uid) } else { rows };
            watched.push(rows.clone());
            let rows =
                if consolidations[at] { self.consolidated(at, &rows.keep_order(keeps_order)) } else { rows };
            // Each input of a union keeps its own choice.
            streams.push(if matches!(node.step, Step::Union) { rows } else { rows.keep_order(keeps_order) });
        }
        match letter_scan {
            Some(_) => self.add_groups(groups, "dead letters: ")?,
            None => self.finish(env, &streams, (groups, &mut senders), errors)?,
        }
        self.hold_in(env, &streams);
        self.let_watch(&watched);
        Ok(streams.pop().filter(|_| !self.columns().is_empty()))
    }

    /// Adds what needs the rows of all statements: the sinks that they share or scan, and the judge of passing errors.
    fn finish(
        &self,
        env: &StreamEnv,
        streams: &[ChangeStream],
        (mut groups, senders): (Groups, &mut Senders),
        mut errors: Vec<(DataStream<passing::Failure>, usize)>,
    ) -> Result<()> {
        let (copies, sends) = (self.copies(), self.letter_scan().is_some());
        let (merged, own_scans) = (self.merged_tables(), self.own_scans());
        for statements in &merged {
            let is_copy = statements.iter().all(|(at, _)| copies[*at]);
            for (statement, rows) in statements.iter().zip(self.merge(statements, streams)) {
                let rows = self.spooled(statement.0, &own_scans, &rows, streams);
                self.add_sink(*statement, &rows, is_copy, (&mut groups, senders))?;
            }
        }
        for (at, (node, _)) in self.nodes.iter().enumerate() {
            if let Step::Sink(sink) = &node.step
                && own_scans.contains_key(&at)
                && !merged.iter().flatten().any(|(other, _)| *other == at)
            {
                let rows = self.spooled(at, &own_scans, &streams[at], streams);
                self.add_sink((at, sink), &rows, copies[at], (&mut groups, senders))?;
            }
        }
        senders.noting(env, sends, || self.add_groups(groups, ""))?;
        errors.append(&mut senders.waiting);
        // Snapshots know the judge by the first calc, if there is one.
        errors.sort_by_key(|(_, at)| !matches!(self.nodes[*at].0.step, Step::Calc { .. }));
        let (errors, failing): (Vec<_>, Vec<usize>) = errors.into_iter().unzip();
        if let Some(first) = failing.first() {
            let is_bounded = failing.iter().all(|at| self.nodes[*at].0.is_bounded);
            senders.noting(env, sends, || {
                passing::judge(&errors, &format!("{}/errors", self.uids[*first]), is_bounded, sends)
            });
        }
        Ok(())
    }

    /// The operator of a node, with what a join learns of its readers at each start.
    fn for_start(
        &self,
        at: usize,
        operator: &Operator,
        deferral: Deferral,
        has_shortest_ttl: bool,
    ) -> Operator {
        let mut operator = operator.clone();
        if let Operator::Join { spec, .. } = &mut operator {
            (spec.deferral, spec.has_shortest_ttl) = (deferral, has_shortest_ttl);
            (spec.null_tested, spec.best) = (self.null_tested(at), self.best_partners(at).map(Box::new));
            spec.totals = self.totals(at).filter(|_| spec.best.is_none()).map(Box::new);
        } else if let Operator::TemporalJoin { spec, .. } = &mut operator {
            // Behind an operator or a union, it would depend on timing which version is dropped.
            spec.only_newer &= self.has_order_of_scan(self.nodes[at].1[1]);
        }
        operator
    }

    /// What gives each task of a stateful node its operator.
    fn spec_of(&self, at: usize, operator: &Operator, name: &str) -> Result<(MakeSpec, BadPairs)> {
        let node = &self.nodes[at].0;
        let Some((shape, condition)) = operator.joining() else {
            let extended = self.slots.get(&at).and_then(|slots| operator.extended(slots.first));
            let spec = extended.map_or_else(|| operator.spec(node, &self.settings), Ok)?;
            return Ok((Box::new(move |_| Ok(spec.clone())), BadPairs::Fail));
        };

        let (sliced, stops_early) = match operator {
            Operator::Join { spec, .. } | Operator::ClockedJoin { spec, .. } => {
                (spec.sliced_times(), spec.null_tested.is_some())
            }
            _ => (Vec::new(), false),
        };
        let without = |sliced: &[usize]| {
            self.pair_test(
                at,
                condition,
                (&node.names, shape.types.concat()),
                Some((shape.types[0].len(), sliced)),
            )
        };
        let mut test = without(&sliced)?;
        if stops_early && !test.strict.as_ref().is_some_and(|on| on.has_operands()) {
            // A row that needs one partner searches for it even by its time.
            test = without(&[])?;
        }
        let mut operator = operator.clone();
        if let Operator::Join { spec, .. } = &mut operator
            && spec.best.is_some()
            && spec.expiry.is_some()
            && !test.strict.as_ref().is_some_and(|on| on.has_operands() || on.branch_count() > 0)
        {
            (test, spec.has_time_operands) = (without(&[])?, true);
        }
        if let Some(spec) = passing::join(&operator, &test, node, name, &self.settings) {
            return Ok((Box::new(move |_| Ok(spec.clone())), BadPairs::Counted));
        }
        let (shape, sends) = (shape.clone(), test.sends_letters());
        let make = move |ctx: &OperatorContext| {
            operator.with_shape(test.shape(&shape, ctx)).ok_or_else(|| Error::internal("a join has no shape"))
        };
        Ok((Box::new(make), if sends { BadPairs::Letters } else { BadPairs::Fail }))
    }

    fn guarded(&self, at: usize, rows: ChangeStream) -> Result<ChangeStream> {
        let (Some(guard), (node, _)) = (self.guards.get(&at), &self.nodes[at]) else { return Ok(rows) };
        self.inserted_calc(at, "Filter", all_of(guard), &node.columns(), &rows)
    }

    /// A calc that serves a node whose statement was edited.
    fn inserted_calc(
        &self,
        at: usize,
        name: &str,
        filter: Option<Expr>,
        project: &[Expr],
        rows: &ChangeStream,
    ) -> Result<ChangeStream> {
        let program =
            Program::new(filter.as_ref(), project, self.settings.zone)?.with_names(&self.nodes[at].0.names);
        let rows = rows.transform(name, move |ctx| Ok(Calc(ctx.clone(), program.clone())));
        Ok(rows.uid(&format!("{}/{}", self.uids[at], name.to_lowercase())).inserted())
    }

    /// For each stateful node, the layout of its state and the lineage of its input. An operator checks them itself,
    /// for snapshots that hold no plan or that the client could not read.
    pub(super) fn signatures(&self) -> Vec<(String, String)> {
        let mut lineages = Vec::<String>::new();
        let signature = |(at, (node, inputs)): (usize, &(Node, Vec<usize>))| {
            let lineage = inputs.iter().map(|input| &*lineages[*input]).collect::<Vec<_>>().join(" and ");
            let from = if inputs.is_empty() { "" } else { " from " };
            lineages.push(match node.step {
                Step::Prefilter(_) => lineage.clone(),
                _ => shorten(format!("{}({}){from}{lineage}", node.kind, node.detail), LINEAGE_BYTES_MAX),
            });
            match &node.step {
                Step::Stateful { spec, .. } => {
                    let form =
                        if self.settings.has(Feature::StateForms) { novelty(spec) } else { String::new() };
                    // Only a client that reads the stored plan knows to filter them.
                    let stale =
                        if self.guards.contains_key(&at) { " with rows older than its filter" } else { "" };
                    let slots = self.slots.get(&at).map_or_else(String::new, |slots| {
                        format!(" in {} slots after an edit", slots.all.len())
                    });
                    (format!("{}{form}{stale}{slots}", self.layout(at)), lineage)
                }
                _ => Default::default(),
            }
        };
        self.nodes.iter().enumerate().map(signature).collect()
    }

    /// Names a scan by its table, and any other node by its sink, its kind and its number among those. Filters,
    /// projections and parallelism do not change the uids of stateful nodes. Snapshots hold them.
    pub(super) fn own_uids(&self) -> Vec<String> {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        let uid = |at: usize| {
            let (node, root) = (&self.nodes[at].0, self.roots[self.roots.partition_point(|root| *root < at)]);
            let stem = match (&node.step, &self.nodes[root].0.step) {
                (Step::Scan(source), _) => format!("{}/Scan", source.info.name),
                (Step::Assign(_), _) => "Assign".into(),
                (Step::Stream(step), _) if let Some(name) = step.name() => format!("python/{name}"),
                (_, Step::Sink(sink)) => format!("{}/{}", sink.info.name, node.kind),
                _ => node.kind.into(),
            };
            format!("{stem}-{}", counts.entry(stem.clone()).and_modify(|count| *count += 1).or_insert(1))
        };
        (0..self.nodes.len()).map(uid).collect()
    }

    /// Everything that decides how a node's state is read.
    fn layout(&self, at: usize) -> String {
        let input = |input: &usize| {
            let input = &self.nodes[*input].0;
            let columns: Vec<String> =
                input.names.iter().zip(&input.types).map(|(name, ty)| format!("{name} {ty}")).collect();
            format!("{} ({})", if input.retracts() { "changes" } else { "inserts" }, columns.join(", "))
        };
        let (node, inputs) = &self.nodes[at];
        // Window columns have the same names for any size of window.
        let (mut open, mut windows) = (BTreeSet::from_iter(inputs), String::new());
        while let Some(earlier) = open.pop_last() {
            let (earlier, inputs) = &self.nodes[*earlier];
            if matches!(earlier.kind, "Window" | "WindowAggregate") {
                windows += &format!(" after {}", earlier.detail);
            }
            open.extend(inputs);
        }
        format!(
            "{}({}) over {}{windows}",
            node.kind,
            node.detail,
            inputs.iter().map(input).collect::<Vec<_>>().join(" and ")
        )
    }

    fn values(&self, env: &StreamEnv, rows: &[Vec<Expr>], uid: &str) -> Result<ChangeStream> {
        let rows: Vec<Program> =
            rows.iter().map(|row| Program::new(None, row, self.settings.zone)).collect::<Result<_>>()?;
        // One record, so that the rows keep their order.
        Ok(env.from_collection(vec![0u8]).name("Values").uid(uid).to_changes(move |_: Batch<u8>| {
            let one = ChangeBatch::new(1, Vec::new())?;
            ChangeBatch::concat(
                &rows.iter().map(|row| row.run(&one, wall_clock_ms())).collect::<Result<Vec<_>>>()?,
            )
        }))
    }
}
