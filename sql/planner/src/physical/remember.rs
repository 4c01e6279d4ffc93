//! Builds the scans and calcs that remember rows.
//!
//! They stay the same nodes of the plan. Uids and signatures of other operators therefore do not depend on them, and
//! snapshots without their state restore.

use std::sync::Arc;

use flott_dataflow::api::ChangeStream;
use flott_dataflow::columnar::KeyColumn;
use flott_expr::{Expr, Program};
use flott_schema::Result;
use flott_table::bare::NoBareDeletes;
use flott_table::recall::Recall;
use flott_table::repair::{Gaps, MarkGaps, Repair};
use flott_table::restamp::Restamp;
use flott_table::state::{Ttl, partition_key};
use flott_table::stateful::{Runner, Signature, Spec};
use flott_types::Type;
use flott_types::connector::Changelog;

use super::node::{Node, Step};
use super::operator::Operator;
use super::plan::Plan;
use super::stateless::{Calc, Evaluator, NoGaps};
use crate::exprs::{ExprExt, columns, intern};
use crate::table::Source;

/// Some columns of a node, of which the first are keys.
struct Layout<'a> {
    node: &'a Node,
    columns: Vec<usize>,
    keys: usize,
}

impl<'a> Layout<'a> {
    fn new(node: &'a Node, key: &[usize], others: impl IntoIterator<Item = usize>) -> Self {
        let mut columns = key.to_vec();
        others.into_iter().for_each(|at| _ = intern(&mut columns, at));
        Layout { node, columns, keys: key.len() }
    }

    fn types(&self) -> Vec<Type> {
        self.columns.iter().map(|at| self.node.types[*at].clone()).collect()
    }

    fn position(&self, column: usize) -> Option<usize> {
        self.columns.iter().rposition(|at| *at == column)
    }

    fn describe(&self) -> String {
        let typed = |at: &usize| format!("{} {}", self.node.names[*at], self.node.types[*at]);
        let typed: Vec<String> = self.columns.iter().map(typed).collect();
        format!("key=[{}], stored=[{}]", typed[..self.keys].join(", "), typed[self.keys..].join(", "))
    }

    /// Adds an operator over rows with this layout.
    fn add(
        &self,
        rows: &ChangeStream,
        name: &str,
        layout: String,
        spec: Arc<dyn Spec>,
        ttl: Ttl,
    ) -> ChangeStream {
        let signature = Signature { layout, lineage: String::new(), accepts_change: false };
        rows.key_by(&partition_key(self.types()[..self.keys].iter().map(Type::arrow)))
            .transform(name, move |ctx| Ok(Runner::new(ctx, spec.clone(), signature.clone()).expiring(ttl)))
            .inserted()
    }
}

/// Chooses the task by these columns, as [`partition_key`] does by the first ones.
pub fn key_columns(key: &[usize], types: &[Type]) -> Vec<KeyColumn> {
    let hashed = key.iter().filter(|at| !types[**at].is_nested() && types[**at] != Type::Null);
    hashed.map(|at| KeyColumn::Nullable(*at)).collect()
}

/// What tells the rows of a table apart: its primary key, or else all physical columns.
fn identity(source: &Source) -> Vec<usize> {
    match &source.info.primary_key[..] {
        [] => (0..source.info.columns.len()).collect(),
        key => key.to_vec(),
    }
}

/// The columns by which a calc remembers the rows of its input, and the others that it reads.
fn recalled<'a>(input: &'a Node, filter: &[Expr], project: &[Expr]) -> Layout<'a> {
    let read = columns(filter.iter().chain(project));
    // An ordered key stays ordered only if it chooses the task.
    let key = input.keys.iter().find(|key| key.is_ordered).or(input.keys.first());
    Layout::new(input, key.map_or(&read, |key| &key.columns), read.iter().copied())
}

impl Plan {
    /// Extends the paths that are read of a scan by those that are remembered. These are whole columns.
    pub(super) fn with_remembered(&self, scan: usize, paths: Vec<Vec<usize>>) -> Vec<Vec<usize>> {
        let node = &self.nodes[scan].0;
        let is_recalled =
            self.nodes.iter().any(|(reader, inputs)| reader.remembers && inputs.contains(&scan));
        if !node.remembers && !is_recalled {
            return paths;
        }
        let mut keys: Vec<usize> = node.keys.iter().flat_map(|key| key.columns.iter().copied()).collect();
        if let Step::Scan(source) = &node.step
            && source.is_exact()
            && node.remembers
        {
            keys = identity(source);
            keys.extend((source.info.columns.len()..node.types.len()).filter(|at| !source.varies(*at)));
        }
        let whole: std::collections::BTreeSet<usize> = paths.iter().map(|path| path[0]).chain(keys).collect();
        whole.into_iter().map(|at| vec![at]).collect()
    }

    /// Whether the changes of a node reach a result through no state, and whether they reach state.
    fn destinations(&self, from: usize) -> (bool, bool) {
        let (mut reached, mut is_accumulated) = (vec![false; self.nodes.len()], false);
        reached[from] = true;
        for (at, (node, inputs)) in self.nodes.iter().enumerate().skip(from + 1) {
            let is_reader = inputs.iter().any(|input| reached[*input]);
            let has_state = matches!(node.step, Step::Stateful { .. } | Step::Batch(_) | Step::HashJoin(_));
            reached[at] = is_reader && !has_state;
            is_accumulated |= is_reader && has_state;
        }
        (self.roots.iter().any(|root| reached[*root]), is_accumulated)
    }

    /// Whether a scan may emit a delete with only its key, also of a row that the job has never read.
    pub(super) fn takes_any_key(&self, scan: usize) -> bool {
        let node = &self.nodes[scan].0;
        match node.remembers {
            true => self.destinations(scan).1 && node.ttl(&self.settings).of(0).is_none(),
            false => {
                node.changelog == Changelog::Upsert
                    || !self.settings.trusts_whole_rows && self.is_stored_by_key(scan)
            }
        }
    }

    /// Whether the rows of a node only go to operators that find them by their key.
    fn is_stored_by_key(&self, at: usize) -> bool {
        let finds = |(at, reader): (usize, &Node)| match &reader.step {
            Step::Calc { .. } => self.is_stored_by_key(at),
            Step::Stateful { spec: Operator::Convert { spec, .. }, .. } => spec.is_by_key,
            _ => false,
        };
        !self.roots.contains(&at) && self.readers(at).all(finds)
    }

    /// Completes the retractions of a scan, of which the `needed` paths are read.
    pub(super) fn repair(
        &self,
        scan: usize,
        source: &Source,
        needed: &[Vec<usize>],
        rows: ChangeStream,
        uid: &str,
    ) -> ChangeStream {
        let (node, info) = (&self.nodes[scan].0, &source.info);
        if source.is_exact() {
            return if node.remembers { self.restamp(scan, source, needed, &rows, uid) } else { rows };
        }
        let may_be_bare = node.changelog == Changelog::Retract && !self.settings.trusts_whole_rows;
        if may_be_bare && info.primary_key.is_empty() && self.destinations(scan).1 {
            let (table, columns) = (info.name.clone(), node.names[..info.columns.len()].to_vec());
            return rows
                .transform("WholeRows", move |ctx| NoBareDeletes::new(ctx, &table, &columns))
                .uid(&format!("{uid}/nulls"))
                .inserted();
        }
        if !node.remembers {
            let is_keyed = node.changelog == Changelog::Retract && !info.primary_key.is_empty();
            if !is_keyed || !self.settings.trusts_whole_rows {
                return rows;
            }
            let check = NoGaps(info.name.clone(), Gaps::new(Vec::new()));
            return rows
                .transform("WholeRows", move |_| Ok(check.clone()))
                .uid(&format!("{uid}/gaps"))
                .inserted();
        }
        let mut layout = Layout::new(node, &source.key(), needed.iter().map(|path| path[0]));
        layout.columns.extend(source.key().iter().filter(|at| self.settings.copies_key(&node.types[**at])));
        let mut values: Vec<usize> =
            (0..info.columns.len()).filter(|at| !info.primary_key.contains(at)).collect();
        if values.iter().any(|at| layout.position(*at).is_none()) {
            values.clear();
        }
        let mark = MarkGaps { columns: layout.columns.clone(), gaps: Gaps::new(values) };
        let rows = rows.transform("Gaps", move |_| Ok(mark.clone())).uid(&format!("{uid}/gaps")).inserted();
        let (is_relayed, is_accumulated) = self.destinations(scan);
        let spec = Arc::new(Repair {
            table: info.name.clone(),
            keys: layout.keys,
            types: layout.types(),
            output: (0..node.types.len()).map(|at| layout.position(at)).collect(),
            is_relayed,
            is_accumulated,
        });
        let described = format!("Repair(table=[{}], {})", info.name, layout.describe());
        layout
            .add(&rows, &format!("Repair[{scan}]"), described, spec, node.ttl(&self.settings))
            .uid(&format!("{uid}/repair"))
    }

    /// Retracts the rows of an exact scan with their own metadata.
    fn restamp(
        &self,
        scan: usize,
        source: &Source,
        needed: &[Vec<usize>],
        rows: &ChangeStream,
        uid: &str,
    ) -> ChangeStream {
        let (node, key) = (&self.nodes[scan].0, identity(source));
        let metadata = needed.iter().map(|path| path[0]).filter(|at| *at >= source.info.columns.len());
        let (varying, stable): (Vec<usize>, Vec<usize>) = metadata.partition(|at| source.varies(*at));
        let stored = Layout::new(node, &key, stable.iter().chain(&varying).copied()).describe();
        let layout = format!("Restamp(table=[{}], {stored})", source.info.name);
        let signature = Signature { layout, lineage: String::new(), accepts_change: false };
        let rows = rows.key_by(&key_columns(&key, &node.types));
        let typed =
            |columns: Vec<usize>| columns.into_iter().map(|at| (at, node.types[at].clone())).collect();
        let (stable, varying, ttl) = (typed(stable), typed(varying), node.ttl(&self.settings));
        let spec: Arc<dyn Spec> = Arc::new(Restamp { key, stable, varying });
        rows.transform(&format!("Restamp[{scan}]"), move |ctx| {
            Ok(Runner::new(ctx, spec.clone(), signature.clone()).expiring(ttl))
        })
        .inserted()
        .uid(&format!("{uid}/restamp"))
    }

    /// A calc that retracts rows with the results that they got.
    pub(super) fn recall(
        &self,
        calc: usize,
        [filter, project]: [&[Expr]; 2],
        rows: &ChangeStream,
        uid: &str,
    ) -> Result<ChangeStream> {
        let (node, inputs) = &self.nodes[calc];
        let input = &self.nodes[inputs[0]].0;
        let layout = recalled(input, filter, project);
        let picked: Vec<Expr> =
            layout.columns.iter().map(|at| Expr::column(*at, input.types[*at].clone())).collect();
        let pick = Program::new(None, &picked, self.settings.zone)?;
        let rows = rows.transform("Keys", move |ctx| Ok(Calc(ctx.clone(), pick.clone()))).uid(uid);
        let moved = |exprs: &[Expr]| -> Vec<Expr> {
            exprs.iter().map(|expr| expr.remap(|at| layout.position(at).unwrap_or_default())).collect()
        };
        let numbered = [moved(project), vec![Expr::column(picked.len(), Type::BigInt)]].concat();
        let names: Vec<String> =
            layout.columns.iter().map(|at| input.names[*at].clone()).chain([String::new()]).collect();
        let program = Arc::new(Evaluator::new(&moved(filter), numbered, &names, &self.settings)?);
        let spec = Arc::new(Recall {
            keys: layout.keys,
            input: layout.types(),
            program,
            output: node.types.clone(),
        });
        let results = Layout::new(node, &[], 0..node.types.len());
        let described = format!("Calc({}) with results ({})", layout.describe(), results.describe());
        Ok(layout
            .add(&rows, &format!("Calc[{calc}]"), described, spec, node.ttl(&self.settings))
            .uid(&format!("{uid}/results")))
    }
}
