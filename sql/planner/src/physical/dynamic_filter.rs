//! Plans a join that only compares rows with one value of their key.

use flott_expr::Expr;
use flott_schema::Result;
use flott_table::join::DynamicFilter;
use flott_types::Type;
use flott_types::connector::Changelog;

use super::inequality::Inequality;
use super::join::show_condition;
use super::keys::{Key, injected_column};
use super::lower::Lowering;
use super::node::{Node, State, Step, joined_names};
use super::operator::Operator;
use super::prefilter::Candidate;
use crate::exprs::{ExprExt, columns, intern, is_exact, is_plain_key, only_overflows};
use crate::logical::{JoinKey, Joining, Method, Op, Rel};
use crate::settings::Revision;

/// Whether it has one row at most for each value of these expressions, and one task updates that row.
fn is_scalar(rel: &Rel, by: &[Expr], with_ranks: bool) -> bool {
    let has_column = |at: usize| by.iter().any(|key| injected_column(key) == Some(at));
    match &rel.op {
        Op::Calc { project, .. } => {
            is_scalar(&rel.inputs[0], &Vec::from_iter(by.iter().map(|key| key.inline(project))), with_ranks)
        }
        Op::Group { keys, .. } => rel.updates && (0..keys.len()).all(has_column),
        Op::Rank { partition, limit: Some(1), .. } => {
            let is_fixed = |key: &Expr| {
                is_plain_key(key) && (by.contains(key) || key.as_column().is_some_and(has_column))
            };
            with_ranks && rel.updates && partition.iter().all(is_fixed)
        }
        _ => false,
    }
}

/// Whether a column is always TRUE, as the one by which `EXISTS` tells a partner from padding.
fn is_marker(rel: &Rel, at: usize) -> bool {
    matches!(&rel.op, Op::Calc { project, .. } if project[at] == Expr::boolean(true))
}

impl Lowering<'_> {
    /// A [dynamic filter](Self::dynamic_filter) for an inequality that can overflow, which the rules leave above its join.
    pub(super) fn filtered_join(&self, rel: &Rel, filter: &[Expr], project: &[Expr]) -> Result<Option<Node>> {
        let (Op::Join { outer: outer @ [false, false], on }, [_]) = (&rel.op, filter) else {
            return Ok(None);
        };
        if self.closing_join(rel, *outer, on).is_some() {
            return Ok(None);
        }
        let (on, needed) = ([on, filter].concat(), columns(project));
        let node = self.dynamic_filter(rel, (*outer, &on), &Joining::of(&rel.inputs, &on), &needed)?;
        let remap = |expr: &Expr| expr.remap(|at| needed.partition_point(|other| *other < at));
        Ok(node.map(|node| node.calc(Vec::new(), project.iter().map(remap).collect())))
    }

    /// For a regular join on streams whose other side is read by one inequality alone.
    pub(super) fn dynamic_filter(
        &self,
        rel: &Rel,
        (outer, on): ([bool; 2], &[Expr]),
        Joining { keys, rest, method }: &Joining,
        needed: &[usize],
    ) -> Result<Option<Node>> {
        let width = rel.inputs[0].width();
        let ([condition], Method::Regular) = (&rest[..], method) else { return Ok(None) };
        let Ok([comparison]) = <[_; 1]>::try_from(Vec::from_iter(Inequality::of(condition, width))) else {
            return Ok(None);
        };
        let keys_of = |side: usize| Vec::from_iter(keys.iter().map(|key| key.sides[side].clone()));
        let place = |at: usize| if at < width { (0, at) } else { (1, at - width) };
        let by_first_rows = self.settings.revision >= Revision::FILTERS_BY_FIRST_ROWS;
        // The join key that is a column of the scalar. A row that passes has the same value.
        let key_at = |of: usize, at: usize| {
            let column = rel.inputs[of].column(at);
            let is_same = |key: &JoinKey| key.sides[of] == column && key.sides[1 - of].ty == column.ty;
            keys.iter().position(is_same).filter(|_| by_first_rows && is_exact(&column.ty))
        };
        let is_filtered = |&side: &usize| {
            let is_known = |(of, at): (usize, usize)| {
                of == side || is_marker(&rel.inputs[of], at) || key_at(of, at).is_some()
            };
            // Operands are computed without a partner too. An aggregate that overflows then is rare enough.
            let has_partner = keys.is_empty() && !outer[side];
            !outer[1 - side]
                && (has_partner || !comparison.operands[side].can_fail())
                && is_scalar(&rel.inputs[1 - side], &keys_of(1 - side), by_first_rows)
                && needed.iter().all(|at| is_known(place(*at)))
        };
        let expires =
            rel.ttl_ms.iter().any(|hint| hint.map_or(!self.settings.state_ttl.is_zero(), |ms| ms > 0));
        // A padded row that has expired must not be retracted.
        let is_allowed = self.settings.orders_inequalities()
            && !rel.is_batch
            && comparison.operands.iter().all(only_overflows)
            && (outer == [false; 2] || !expires);
        let Some(side) = (0..2).find(is_filtered).filter(|_| is_allowed) else { return Ok(None) };
        let mut layout = keys_of(side);
        let own = |at: &usize| {
            let (of, at) = place(*at);
            (of == side).then(|| self.add_column(&mut layout, rel.inputs[side].column(at)))
        };
        let positions = Vec::from_iter(needed.iter().map(own));
        let value = intern(&mut layout, comparison.operands[side].clone());
        let mut rows = self.input(&rel.inputs[side], &layout)?;
        if !outer[side] && !self.settings.without_chaining {
            rows = Candidate { join: rel, side, on, keys, layout: &layout }.apply(rows);
        }
        let compared = [keys_of(1 - side), vec![comparison.operands[1 - side].clone()]].concat();
        let scalar = self.input(&rel.inputs[1 - side], &compared)?;
        let spec = DynamicFilter {
            null_safe: keys.iter().map(|key| key.null_safe).collect(),
            types: rows.types.clone(),
            value,
            keeps_greater: comparison.is_left_greater == (side == 0),
            is_strict: comparison.is_strict,
            marks: outer[side],
        };
        let sign = [["<=", "<"], [">=", ">"]][usize::from(spec.keeps_greater)][usize::from(spec.is_strict)];
        let both = joined_names([&rows, &scalar]);
        let detail = format!(
            "on=[{}], {}=[{} {sign} {}]",
            show_condition(keys, &None, &both, layout.len()),
            if spec.marks { "mark" } else { "where" },
            both[value],
            both[layout.len() + keys.len()]
        );
        let (mut names, mut types, mut mark) = (rows.names.clone(), rows.types.clone(), Expr::boolean(true));
        if spec.marks {
            mark = Expr::column(types.len(), Type::Boolean);
            names.push("$passes".into());
            types.push(Type::Boolean);
        }
        let column = |(position, at): (&Option<usize>, &usize)| {
            let own = |at: usize| Expr::column(at, types[at].clone());
            let (of, at) = place(*at);
            match (position, key_at(of, at).filter(|_| !is_marker(&rel.inputs[of], at)).map(own)) {
                (Some(position), _) => Ok(own(*position)),
                (None, Some(key)) if spec.marks => {
                    let padding = Expr::null(key.ty.clone());
                    Expr::call("CASE", vec![mark.clone(), key, padding])
                }
                (None, key) => Ok(key.unwrap_or_else(|| mark.clone())),
            }
        };
        let project = positions.iter().zip(needed).map(column).collect::<Result<_>>()?;
        let (unique, state) = (
            rows.keys.iter().cloned().map(Key::unordered).collect(),
            State::new("all rows of the first input", false),
        );
        let step = Step::Stateful { spec: Operator::DynamicFilter(spec), keys: keys.len(), state };
        let node = Node::new("DynamicFilter", detail, step, vec![rows, scalar]);
        // A time to live may be set at a restore, and a threshold tells the mark with which each row was emitted.
        let ttl = [rel.ttl_ms[side], if outer[side] { Some(0) } else { rel.ttl_ms[1 - side] }];
        Ok(Some(
            Node { names, types, keys: unique, changelog: Changelog::Retract, ttl, ..node }
                .calc(Vec::new(), project),
        ))
    }
}
