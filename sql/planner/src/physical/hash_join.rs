//! Joins of input that ends: which side becomes the table, and how rows reach the tasks.

use flott_dataflow::api::ChangeStream;
use flott_expr::Expr;
use flott_schema::Result;
use flott_table::batch::join::{HashJoin as Spec, JoinKind};
use flott_table::state::partition_key;
use flott_types::Type;

use super::dead_letters::Senders;
use super::join::show_condition;
use super::keys::{Key, joined, projected};
use super::lower::Lowering;
use super::node::{Node, Step, joined_names};
use super::plan::Plan;
use super::runtime_filters::Link;
use super::steps::HashJoin;
use crate::exprs::{ExprExt, all_of};
use crate::logical::{Joining, Rel, Semi};

/// Every task builds a table of a broadcast side, so that must be small, and far smaller than the other.
const BROADCAST_ROWS_MAX: f64 = 1e6;
const BROADCAST_RATIO: f64 = 8.0;

impl HashJoin {
    /// Adds the node `at` of a plan to a job.
    pub fn build(
        &self,
        plan: &Plan,
        at: usize,
        inputs: &[&ChangeStream],
        name: &str,
        senders: &mut Senders,
        links: &[Link],
    ) -> Result<ChangeStream> {
        let spec = Spec { null_tested: plan.null_tested(at), ..self.spec.clone() };
        let names = joined_names(plan.nodes[at].1.iter().map(|input| &plan.nodes[*input].0));
        let test = plan.pair_test(
            at,
            self.condition.as_ref(),
            (&names, spec.types.concat()),
            Some((spec.types[0].len(), &[])),
        )?;
        let key = partition_key(spec.types[0][..spec.keys()].iter().map(Type::arrow));
        let [left, right] = [0, 1].map(|side| match self.broadcast {
            None => inputs[side].key_by(&key),
            Some(all) if all == side => inputs[side].broadcast(),
            Some(_) => inputs[side].clone(),
        });
        let filters = Vec::from_iter(
            links.iter().filter(|link| link.join == at).map(|link| (link.key, link.filter.clone())),
        );
        let (has_all, best) = (self.broadcast == Some(spec.build), plan.best_partners(at));
        Ok(senders.noting(left.env(), test.sends_letters(), || {
            left.transform_with(&[&right], name, move |ctx| {
                let (part, parts) = if has_all { (0, 1) } else { (ctx.task.subtask, ctx.task.parallelism) };
                let collectors = filters.iter().map(|(key, filter)| (*key, filter.collector(part, parts)));
                Ok(spec.operator(ctx, (test.open(ctx), best.clone()), collectors.collect()))
            })
        }))
    }
}

/// Rows that come out by themselves must be in one task only, so their side is never broadcast.
fn broadcast_side(spec: &Spec, rows: [f64; 2]) -> Option<usize> {
    let (build, probe) = (spec.build, 1 - spec.build);
    let may_copy = |side: &usize| spec.kind.alone(*side).is_none();
    if spec.kind == JoinKind::NotIn
        || partition_key(spec.types[0][..spec.keys()].iter().map(Type::arrow)).is_empty()
    {
        return [build, probe].into_iter().find(may_copy);
    }
    Some(build)
        .filter(may_copy)
        .filter(|_| rows[build] <= BROADCAST_ROWS_MAX.min(rows[probe] / BROADCAST_RATIO))
}

impl Lowering<'_> {
    pub(super) fn semi_join(&self, rel: &Rel, kind: Semi, on: &[Expr], needed: &[usize]) -> Result<Node> {
        let joining = Joining::of(&rel.inputs, on);
        let (kind, joining) = match kind {
            Semi::Matched => (JoinKind::Semi, joining),
            Semi::Unmatched => (JoinKind::Anti, joining),
            Semi::NotIn if matches!((&joining.keys[..], &joining.rest[..]), ([key], []) if !key.null_safe) => {
                (JoinKind::NotIn, joining)
            }
            // An operand is constant or not deterministic, so it is no key.
            Semi::NotIn => {
                let may_hold =
                    |one: &Expr| Expr::call("NOT", vec![Expr::call("IS FALSE", vec![one.clone()])?]);
                let rest = on.iter().map(may_hold).collect::<Result<_>>()?;
                (JoinKind::Anti, Joining { keys: Vec::new(), rest, ..joining })
            }
        };
        self.hash_join(rel, kind, &joining, needed)
    }

    pub(super) fn hash_join(
        &self,
        rel: &Rel,
        kind: JoinKind,
        joining: &Joining,
        needed: &[usize],
    ) -> Result<Node> {
        let Joining { keys, rest, .. } = joining;
        let mut layouts = [0, 1].map(|side| Vec::from_iter(keys.iter().map(|key| key.sides[side].clone())));
        let positions = self.lay_out(&rel.inputs, rest, needed, &mut layouts);
        let (left, right) =
            (self.input(&rel.inputs[0], &layouts[0])?, self.input(&rel.inputs[1], &layouts[1])?);
        let (names, types) = (joined_names([&left, &right]), [left.types.clone(), right.types.clone()]);
        let rows = [&left, &right].map(|input| input.rows.unwrap_or(f64::MAX));
        let condition = all_of(rest).map(|all| all.remap(|at| positions[at]));
        let (all_types, output) = (types.concat(), Vec::from_iter(needed.iter().map(|at| positions[*at])));
        let project = Vec::from_iter(output.iter().map(|at| Expr::column(*at, all_types[*at].clone())));
        let unique = match kind.has_pairs() {
            true => joined(
                [&left.keys, &right.keys],
                left.types.len(),
                keys.len(),
                [0, 1].map(|side| kind.alone(side).is_some()),
            ),
            false => left.keys.iter().cloned().map(Key::unordered).collect(),
        };
        let null_safe = keys.iter().map(|key| key.null_safe).collect();
        let spec = Spec {
            kind,
            null_safe,
            types,
            output,
            build: usize::from(rows[1] <= rows[0]),
            reads_build_first: false,
            null_tested: None,
        };
        let broadcast = broadcast_side(&spec, rows);
        let side = |side: usize| ["left", "right"][side];
        let detail = format!(
            "type=[{}], on=[{}], build=[{}]{}",
            if kind == JoinKind::NotIn {
                "null-aware anti".into()
            } else {
                format!("{kind:?}").to_lowercase()
            },
            show_condition(keys, &condition, &names, left.names.len()),
            side(spec.build),
            broadcast.map_or_else(String::new, |all| format!(", broadcast=[{}]", side(all))),
        );
        Ok(Node {
            names: spec.output.iter().map(|at| names[*at].clone()).collect(),
            types: project.iter().map(|column| column.ty.clone()).collect(),
            keys: projected(&unique, &project),
            ..Node::new(
                "HashJoin",
                detail,
                Step::HashJoin(HashJoin { spec, condition, broadcast }),
                vec![left, right],
            )
        })
    }
}
