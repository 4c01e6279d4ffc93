//! Adds the scans of a plan to a job: alone, or together with those that share their source.

use std::collections::{BTreeMap, BTreeSet};

use flott_dataflow::api::{ChangeStream, StreamEnv};
use flott_expr::{Expr, Program};
use flott_schema::{Error, Result};
use flott_table::aggregate::Call;
use flott_types::connector::{Changelog, ScanRequest, SharedScan};

use super::dead_letters::Senders;
use super::node::{Node, Step};
use super::operator::Operator;
use super::plan::Plan;
use super::remember::key_columns;
use super::runtime_filters::Link;
use crate::exprs::{columns, paths};
use crate::letter_scan::is_sender;
use crate::settings::Revision;
use crate::table::Source;

const TIME_ORIGINS_MAX: usize = 8;

pub struct Scans<'a> {
    plan: &'a Plan,
    uids: &'a [String],
    /// These are by position in the plan.
    sources: BTreeMap<usize, &'a Source>,
    /// Those that are pruned, filtered by joins, read in order, or only copied.
    adapted: BTreeMap<usize, Source>,
    journals: Vec<bool>,
    orders: Vec<bool>,
    /// Streams that were built together with an earlier scan.
    built: BTreeMap<usize, ChangeStream>,
}

impl<'a> Scans<'a> {
    pub fn new(plan: &'a Plan, uids: &'a [String], links: &[Link]) -> Self {
        let (mut sources, mut adapted, journals) =
            (BTreeMap::new(), BTreeMap::<_, Source>::new(), plan.journals());
        let is_at_once = plan.shows_captures_at_once();
        for (at, (node, _)) in plan.nodes.iter().enumerate() {
            let Step::Scan(source) = &node.step else { continue };
            let filters = plan.readers(at).map(|(_, reader)| reader.filter());
            let pruned = source.pruned(filters, &plan.settings);
            let ordered = journals[at].then(|| pruned.as_ref().unwrap_or(source).scan.in_order()).flatten();
            let ordered = ordered.or_else(|| source.scan.copied_by_key().filter(|_| plan.only_copies(at)));
            let at_once = is_at_once.then(|| ordered.as_deref().unwrap_or(&*source.scan).written_at_once());
            let ordered = at_once.flatten().or(ordered);
            let ordered =
                ordered.or_else(|| source.scan.deleting_by_key().filter(|_| plan.takes_any_key(at)));
            adapted.extend(ordered.map(|scan| source.with_scan(scan)).or(pruned).map(|source| (at, source)));
            sources.insert(at, &**source);
        }
        for link in links {
            for (at, column) in &link.scans {
                let source = adapted.get(at).unwrap_or(sources[at]);
                let joined = source
                    .scan
                    .with_runtime_filter(*column, &link.filter)
                    .map(|scan| (*at, source.with_scan(scan)));
                adapted.extend(joined);
            }
        }
        Scans { plan, uids, sources, adapted, journals, orders: plan.orders(), built: BTreeMap::new() }
    }

    /// Whether the rows of a node must stay in their order: they are changes, or a result depends on it.
    pub fn keeps_order(&self, at: usize) -> bool {
        self.plan.nodes[at].0.changelog != Changelog::Append || self.journals[at] || self.orders[at]
    }

    fn source(&self, at: usize) -> &Source {
        self.adapted.get(&at).unwrap_or(self.sources[&at])
    }

    fn request(&self, at: usize) -> ScanRequest {
        let (source, uid) = (self.source(at), self.uids[at].clone());
        let mut needed = self.plan.with_remembered(at, self.plan.needed(at, source));
        if source.scan.is_single_task() {
            let key = &source.info.primary_key;
            needed.retain(|path| !key.contains(&path[0]));
            needed.extend(key.iter().map(|at| vec![*at]));
            needed.sort();
        }
        ScanRequest { uid, needed, watermarks: source.strategy.clone() }
    }

    fn build_group(&mut self, env: &StreamEnv, first: &SharedScan) -> Result<()> {
        let member = |at: &usize| {
            let shared = self.source(*at).scan.shared().filter(|shared| shared.group == first.group)?;
            Some((*at, (shared.member, self.request(*at))))
        };
        let (positions, members): (Vec<usize>, Vec<_>) = self.sources.keys().filter_map(member).unzip();
        // Only the capture's own task knows when its snapshot ends, which the watermarks wait for.
        if positions.iter().any(|at| self.source(*at).watermark.is_some()) {
            self.plan.chain_watermarks(env);
        }
        let streams = (first.build)(env, members)?;
        self.built.extend(positions.into_iter().zip(streams));
        Ok(())
    }

    fn read(&mut self, env: &StreamEnv, at: usize) -> Result<ChangeStream> {
        Ok(match self.source(at).scan.shared() {
            None => {
                let (source, request) = (self.source(at), self.request(at));
                let stream = self.plan.streams.as_ref().and_then(|streams| streams(&source.info, &request));
                stream.unwrap_or_else(|| source.scan.build(env, request))?
            }
            Some(shared) => {
                if !self.built.contains_key(&at) {
                    self.build_group(env, &shared)?;
                }
                self.built
                    .remove(&at)
                    .ok_or_else(|| Error::internal("a shared source lacks a table's stream"))?
            }
        })
    }

    pub fn build(&mut self, env: &StreamEnv, at: usize, senders: &mut Senders) -> Result<ChangeStream> {
        // A shared source also reads for the other scans of its group.
        let is_shared = self.source(at).scan.shared().is_some();
        let sends =
            if is_shared { self.plan.sends_letters(at) } else { is_sender(&self.source(at).info, "scan") };
        let mut rows = senders.noting(env, sends, || self.read(env, at))?;
        let (plan, source) = (self.plan, self.source(at));
        let node = &plan.nodes[at].0;
        // Several tasks would each read a range of the table's key.
        let has_parts = source.scan.is_bounded() && source.scan.shared().is_none() && !source.keeps_order();
        if self.journals[at] && has_parts && plan.streams.is_none() {
            rows = rows.parallelism(1);
        }
        rows = rows.keep_order(self.keeps_order(at));
        // From one task to many, only a key can spread the rows.
        if source.scan.is_single_task() {
            rows = match &source.info.primary_key[..] {
                [] => rows.global(),
                key => rows.key_by(&key_columns(key, &node.types)),
            };
        } else if self.journals[at] && source.info.options.contains_key("scan.parallelism") {
            rows = rows.global();
        }
        if let Some(watermark) = source.watermark.clone().filter(Expr::can_fail) {
            let program = Program::new(None, &[watermark], plan.settings.zone)?.with_names(&node.names);
            rows = senders
                .noting(env, plan.sends_letters(at), || plan.fallible((at, at), "Watermark", program, &rows));
        }
        Ok(plan.repair(at, source, &self.request(at).needed, rows, &self.uids[at]))
    }
}

impl Node {
    /// The conditions of a calc.
    pub fn filter(&self) -> &[Expr] {
        if let Step::Calc { filter, .. } = &self.step { filter } else { &[] }
    }
}

impl Plan {
    pub(super) fn readers(&self, of: usize) -> impl Iterator<Item = (usize, &Node)> {
        let readers = self.nodes.iter().enumerate().filter(move |(_, (_, inputs))| inputs.contains(&of));
        readers.map(|(at, (node, _))| (at, node))
    }

    /// Whether the rows of a node come in the order of one table.
    pub(super) fn has_order_of_scan(&self, at: usize) -> bool {
        let (node, inputs) = &self.nodes[at];
        match &node.step {
            Step::Scan(_) => true,
            Step::Calc { .. } | Step::Unnest(_) => self.has_order_of_scan(inputs[0]),
            Step::KeyLookup(_, join) | Step::LoadedLookup(_, join) => {
                !join.shuffles && self.has_order_of_scan(inputs[0])
            }
            _ => false,
        }
    }

    /// For each node, whether a later result depends on the order of its rows.
    fn orders(&self) -> Vec<bool> {
        let mut orders = vec![false; self.nodes.len()];
        for (at, (node, inputs)) in self.nodes.iter().enumerate().rev() {
            let is_ordered = |calls: &[Call]| calls.iter().any(|call| call.function.is_ordered());
            let depends = match &node.step {
                Step::Sink(sink) => !sink.info.primary_key.is_empty(),
                Step::Stateful { spec: Operator::Group { spec, .. }, .. } => is_ordered(&spec.calls),
                Step::Stateful {
                    spec: Operator::Sliced(spec) | Operator::CountingDistinct(spec), ..
                } => is_ordered(&spec.calls),
                Step::Stateful {
                    spec:
                        Operator::Join { .. }
                        | Operator::MultiJoin(_)
                        | Operator::WindowJoin { .. }
                        | Operator::DynamicFilter(_),
                    ..
                } => false,
                step => matches!(step, Step::Stateful { .. }),
            };
            let keeps = depends || orders[at] && !matches!(node.step, Step::Batch(_) | Step::HashJoin(_));
            inputs.iter().for_each(|input| orders[*input] |= keeps);
        }
        orders
    }

    /// For watermarks that a later operator makes. They wait for their source only in its task.
    pub(super) fn chain_watermarks(&self, env: &StreamEnv) {
        if self.settings.revision >= Revision::CHAINS_WATERMARKS {
            env.configure(|options| options.chaining = true);
        }
    }

    /// For each node, the columns and tables that the watermarks below it are computed from.
    pub(super) fn time_origins(&self) -> Vec<String> {
        let mut origins = Vec::<BTreeSet<String>>::new();
        for (node, inputs) in &self.nodes {
            origins.push(match &node.step {
                Step::Scan(source) => {
                    let named =
                        |at: usize| format!("column '{}' of table '{}'", node.names[at], source.info.name);
                    columns(&source.watermark).into_iter().map(named).collect()
                }
                _ => {
                    inputs.iter().flat_map(|input| &origins[*input]).take(TIME_ORIGINS_MAX).cloned().collect()
                }
            });
        }
        origins.into_iter().map(|all| Vec::from_iter(all).join(" or ")).collect()
    }

    /// What the readers of a scan use of it.
    fn needed(&self, scan: usize, source: &Source) -> Vec<Vec<usize>> {
        let all = || (0..self.nodes[scan].0.types.len()).map(|column| vec![column]).collect();
        let mut read: Vec<&Expr> = source.watermark.iter().collect();
        for (_, reader) in self.readers(scan) {
            let Step::Calc { filter, project } = &reader.step else { return all() };
            read.extend(filter.iter().chain(project));
        }
        if self.roots.contains(&scan) || self.settings.without_rules {
            all()
        } else {
            paths(read).into_iter().collect()
        }
    }
}
