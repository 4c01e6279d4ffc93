//! Chooses operators from the top down, so that each computes and stores only the columns that are read.

use std::rc::Rc;

use flott_expr::Expr;
use flott_schema::{Error, Result};
use flott_table::convert::{Conversion, Convert};
use flott_table::state::Emit;
use flott_types::connector::Changelog;

use super::drift::{Drift, Varies};
use super::keys::Key;
use super::node::{Node, State, Step, shorten};
use super::operator::Operator;
use super::reuse::ReusedColumns;
use crate::exprs::{ExprExt, columns, intern, may_fail_in_passing, refuses_values};
use crate::former::Feature;
use crate::logical::{Chain, Op, Rel};
use crate::settings::{PlannerSettings, Revision};
use crate::table::Source;

pub struct Lowering<'a> {
    pub settings: &'a PlannerSettings,
    pub reused: ReusedColumns,
}

pub fn describe(emit: Emit) -> &'static str {
    match emit {
        Emit::Changes { .. } => "emit=[changes]",
        Emit::AtWatermark { .. } => "emit=[window end]",
        Emit::AtEnd => "emit=[end of input]",
    }
}

fn leaf(rel: &Rel, kind: &'static str, detail: String, step: Step) -> Node {
    let (names, types) = rel.fields.iter().map(|field| (field.name.clone(), field.ty.clone())).unzip();
    Node { names, types, is_bounded: rel.is_bounded, ..Node::new(kind, detail, step, Vec::new()) }
}

/// As `Plan::may_pass` asks of the nodes.
fn is_of_scan(rel: &Rel) -> bool {
    match rel.op {
        Op::Calc { .. } | Op::Rank { .. } | Op::Union | Op::Unnest(_) => rel.inputs.iter().all(is_of_scan),
        _ => matches!(rel.op, Op::Scan(_)),
    }
}

impl Lowering<'_> {
    /// Computes expressions over a relation. Without `with_before`, updates may omit their old rows.
    pub fn compute(&self, rel: &Rel, filter: &[Expr], project: &[Expr], with_before: bool) -> Result<Node> {
        if let Some(node) = self.filtered_join(rel, filter, project)? {
            return Ok(node);
        }
        let needed = columns(filter.iter().chain(project));
        let remap = |exprs: &[Expr]| {
            exprs.iter().map(|expr| expr.remap(|at| needed.partition_point(|other| *other < at))).collect()
        };
        // Only its retraction tells that a row which has failed is gone.
        let may_fail =
            self.settings.guards_changes() && filter.iter().chain(project).any(may_fail_in_passing);
        let may_fail = may_fail
            || self.settings.awaits_invalid_values()
                && !is_of_scan(rel)
                && filter.iter().chain(project).any(refuses_values);
        // The row before one that is set aside must go too.
        let may_fail = may_fail
            || self.settings.dead_letter_table.is_some() && filter.iter().chain(project).any(Expr::can_fail);
        let input = self.lower(rel, &needed, filter, with_before || may_fail && !self.settings.is_batch)?;
        let rows = input.rows;
        Ok(Node { rows, ..input.calc(remap(filter), remap(project)) })
    }

    /// The same, with retractions that equal their rows.
    pub fn input(&self, rel: &Rel, project: &[Expr]) -> Result<Node> {
        let mut node = self.compute(rel, &[], project, true)?;
        node.pin();
        Ok(node)
    }

    /// When a keyed operator emits, and the changelog that results.
    pub fn emission(&self, rel: &Rel, keys: &[Expr], with_before: bool) -> (Emit, Changelog) {
        match rel.inputs[0].window_in(keys).or_else(|| self.closing_key(&rel.inputs[0], keys)) {
            Some(end) => (self.at_window_end(&rel.inputs[0], keys, end), Changelog::Append),
            None if rel.is_batch => (Emit::AtEnd, Changelog::Append),
            None if !rel.updates => (Emit::Changes { with_before }, Changelog::Append),
            None => (
                Emit::Changes { with_before },
                if with_before { Changelog::Retract } else { Changelog::Upsert },
            ),
        }
    }

    /// A node with exactly the needed columns. It may lack rows that do not pass the reader's `filter`.
    fn lower(&self, rel: &Rel, needed: &[usize], filter: &[Expr], with_before: bool) -> Result<Node> {
        let mut node = self.operator(rel, needed, filter, with_before)?;
        node.place = node.place.or(Some(rel.span).filter(|span| span.start.line > 0));
        if self.settings.is_batch && self.settings.has(Feature::RowEstimates) {
            node.estimate(rel.rows());
        }
        Ok(node)
    }

    fn operator(&self, rel: &Rel, needed: &[usize], filter: &[Expr], with_before: bool) -> Result<Node> {
        let pick = |exprs: &[Expr]| -> Vec<Expr> { needed.iter().map(|at| exprs[*at].clone()).collect() };
        let leaf = |kind, detail, step| leaf(rel, kind, detail, step);
        match &rel.op {
            Op::Scan(source) => Ok(self.scan(rel, source, needed, with_before)),
            Op::Lookup(table) => {
                Ok(leaf("Lookup", format!("table=[{}]", table.info.name), Step::Lookup(table.clone()))
                    .select(needed.iter().copied()))
            }
            Op::Values(rows) => {
                let values: Vec<String> = rows.iter().flatten().map(|value| value.show(&[])).collect();
                Ok(leaf("Values", shorten(values.join(", "), 80), Step::Values(rows.clone()))
                    .select(needed.iter().copied()))
            }
            Op::Calc { filter, project } => self.compute(&rel.inputs[0], filter, &pick(project), with_before),
            Op::Union => {
                let inputs: Vec<Node> = rel
                    .inputs
                    .iter()
                    .map(|input| self.lower(input, needed, &[], true))
                    .collect::<Result<_>>()?;
                Ok(Node {
                    names: inputs[0].names.clone(),
                    types: inputs[0].types.clone(),
                    drift: Drift::of_union(&inputs),
                    ..Node::new("Union", String::new(), Step::Union, inputs)
                })
            }
            Op::Window(window) => self.window(rel, window, needed),
            Op::Group { keys, calls } => self.group(rel, keys, calls, needed, with_before),
            Op::Join { .. }
                if self.settings.uses_multi_join
                    && let Some(chain) = Chain::of(rel) =>
            {
                self.multi_join(rel, chain, needed)
            }
            Op::Join { outer, on } => self.join(rel, (*outer, on), needed, filter),
            Op::SemiJoin { kind, on } if !rel.is_batch => self.streaming_semi_join(rel, *kind, on, needed),
            Op::SemiJoin { kind, on } => self.semi_join(rel, *kind, on, needed),
            Op::Temporal(join) => self.temporal_join(rel, join, needed),
            Op::Unnest(unnest) => self.unnest(rel, unnest, needed),
            Op::Rank { partition, order, limit } => {
                self.rank(rel, partition, order, *limit, needed, with_before)
            }
            Op::First { partition, time } => self.first(&rel.inputs[0], partition, *time, needed),
            Op::Sort(order) => self.sort(&rel.inputs[0], order, pick(&rel.columns())),
            Op::Over(over) => self.over(rel, over, needed, filter),
            Op::Recode(recode) => self.recode(rel, recode, needed),
            Op::Stream(step) => self.stream(rel, step, needed),
            Op::Reuse { id, .. } => self.reuse(rel, id, needed),
            Op::Match(pattern) => self.pattern(rel, pattern, needed, with_before),
            _ => Err(Error::internal("a subquery is left after the optimizer")),
        }
    }

    /// All columns, with the source's own changelog.
    pub(super) fn bare_scan(&self, rel: &Rel, source: &Rc<Source>, needed: &[usize]) -> Node {
        let mut node = leaf(rel, "Scan", format!("table=[{}]", source.info.name), Step::Scan(source.clone()));
        node.changelog = source.scan.changelog();
        if node.retracts() && self.settings.normalizes_changelogs && !source.is_exact() {
            node.changelog = Changelog::Upsert;
        }
        let (info, has_old_rows) = (&source.info, node.changelog == Changelog::Retract);
        if !info.primary_key.is_empty() {
            // Nothing keeps inserts from repeating a key.
            node.keys = vec![Key { columns: source.key(), is_ordered: node.retracts() }];
            node.remembers = has_old_rows && !self.settings.trusts_whole_rows && !source.is_exact();
        }
        let shards = source.scan.shard_metadata();
        if source.is_exact() && !shards.is_empty() && !node.keys.is_empty() && self.settings.guards_changes()
        {
            // A row that moves is in two shards for a time, so only with its shard does a key have one row.
            let declared = |name: &&str| info.metadata.iter().position(|column| column.name == *name);
            let shard = shards
                .iter()
                .map(|name| Some(info.columns.len() + declared(name)?))
                .collect::<Option<Vec<_>>>();
            let key = node.keys.remove(0);
            node.keys.extend(shard.map(|shard| key.with(shard)).into_iter().chain([key.unordered()]));
        }
        if source.is_exact() {
            let varies =
                |at| if source.varies(at) && needed.contains(&at) { Varies::WithData } else { Varies::Never };
            node.drift.columns = (0..node.types.len()).map(varies).collect();
        } else if has_old_rows && !node.remembers {
            // A retraction has the metadata of its own message.
            node.drift.columns = vec![Varies::Never; info.columns.len()];
            node.drift.columns.resize(node.types.len(), Varies::Alone);
        }
        node
    }

    fn scan(&self, rel: &Rel, source: &Rc<Source>, needed: &[usize], with_before: bool) -> Node {
        let node = self.bare_scan(rel, source, needed);
        let is_found_by_values =
            !node.remembers && !source.is_exact() && self.settings.revision >= Revision::SORTS_MAPS;
        let node = match node.changelog {
            Changelog::Retract if is_found_by_values => node.select_sorted(needed),
            Changelog::Upsert if with_before => {
                convert(node, Conversion::UpsertToRetract, &source.key(), needed)
            }
            _ => node.select(needed.iter().copied()),
        };
        if self.settings.is_batch { materialize(node) } else { node }
    }
}

impl Node {
    /// Notes the rows of this node, and of the one below if this one only projects it.
    fn estimate(&mut self, rows: f64) {
        self.rows = Some(rows);
        if matches!(&self.step, Step::Calc { filter, .. } if filter.is_empty()) {
            self.inputs[0].rows.get_or_insert(rows);
        }
    }
}

/// The final rows of a bounded changelog.
pub fn materialize(node: Node) -> Node {
    let all = Vec::from_iter(0..node.types.len());
    if node.retracts() { convert(node, Conversion::RetractToAppend, &all, &all) } else { node }
}

/// Selects `key`, then the other needed columns. Returns the positions of the needed ones too.
pub fn keys_first(node: Node, key: &[usize], needed: &[usize]) -> (Node, Vec<usize>) {
    let mut layout = key.to_vec();
    let positions = needed.iter().map(|at| intern(&mut layout, *at)).collect();
    (node.select(layout), positions)
}

pub fn convert(node: Node, conversion: Conversion, key: &[usize], needed: &[usize]) -> Node {
    let (keys, (mut input, positions)) = (key.len(), keys_first(node, key, needed));
    let (own, waits) = (Key::ordered(0..keys), conversion == Conversion::RetractToAppend);
    input.make_matchable(keys);
    let is_by_key = !waits && input.keys.iter().any(|key| key.is_ordered && key.is_within(&own.columns));
    if is_by_key {
        input.retract_only(&own.columns);
    }
    let varying = input.drift.varying();
    let (kind, changelog) = match conversion {
        Conversion::UpsertToRetract => ("Normalize", Changelog::Retract),
        Conversion::RetractToUpsert => ("Upsert", Changelog::Upsert),
        Conversion::RetractByKey => ("Upsert", Changelog::Retract),
        Conversion::RetractToAppend => ("Materialize", Changelog::Append),
    };
    let spec = Convert { keys, conversion, is_by_key, varying, output: input.types.clone() };
    let repeats = match conversion {
        Conversion::UpsertToRetract => input.is_captured(),
        Conversion::RetractToUpsert => input.reads_changes(),
        Conversion::RetractByKey | Conversion::RetractToAppend => false,
    };
    let spec = Operator::Convert { spec, repeats };
    let step = Step::Stateful { spec, keys, state: State::new("the live rows of each key", false) };
    Node {
        changelog,
        keys: if waits { input.keys.clone() } else { vec![own] },
        ..Node::new(kind, format!("key=[{}]", input.names[..keys].join(", ")), step, vec![input])
    }
    .select(positions)
}
