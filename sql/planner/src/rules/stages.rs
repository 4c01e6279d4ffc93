//! The rules in their order. Each passes over the tree once, so planning ends without a fixed point.
//!
//! A rule keeps the fields of every node that it replaces, its time attributes, its hints and whether it updates:
//! the binder has checked the query against them. No rule computes an expression that can fail for a new row,
//! except that a join's key is computed even if the other side turns out empty.

use flott_expr::Expr;
use flott_schema::Result;
use flott_types::Type;

use super::{
    anti_joins, constants, disjunctions, filters, join_order, outer_joins, restrict, subqueries, unused,
};
use crate::exprs::ExprExt;
use crate::former::Feature;
use crate::logical::{Op, Rel};
use crate::settings::PlannerSettings;

#[derive(Clone, Copy)]
enum Applies {
    Always,
    InBatch,
    /// It makes semi joins.
    WithBatchOperators,
}

#[derive(Clone, Copy)]
pub enum Rewrite {
    /// Is called for each node, after its inputs.
    Nodes(fn(&mut Rel)),
    /// Is called for the root.
    Tree(fn(&mut Rel)),
}

const RULES: [(&str, Applies, Rewrite); 8] = [
    ("disjunctions", Applies::Always, disjunctions::RULE),
    ("outer_joins", Applies::Always, outer_joins::RULE),
    ("filters", Applies::Always, filters::RULE),
    ("constants", Applies::InBatch, constants::RULE),
    ("anti_joins", Applies::WithBatchOperators, anti_joins::RULE),
    ("unused", Applies::InBatch, unused::RULE),
    ("join_order", Applies::Always, join_order::RULE),
    ("restrict", Applies::WithBatchOperators, restrict::RULE),
];

impl Rewrite {
    pub fn apply(self, name: &str, rel: &mut Rel) {
        let outline = |rel: &Rel| {
            (rel.updates, rel.fields.iter().map(|field| (field.ty.clone(), field.role)).collect::<Vec<_>>())
        };
        let before = cfg!(debug_assertions).then(|| outline(rel));
        self.visit(rel);
        if let Some(before) = before {
            assert!(outline(rel) == before, "rule {name} changed the result's columns");
            assert!(is_typed(rel), "rule {name} left a column that its input does not have");
        }
    }

    fn visit(self, rel: &mut Rel) {
        match self {
            Rewrite::Tree(rewrite) => rewrite(rel),
            Rewrite::Nodes(rewrite) => {
                rel.inputs.iter_mut().for_each(|input| self.visit(input));
                rewrite(rel)
            }
        }
    }
}

/// Whether each node agrees with its inputs on the types of columns.
fn is_typed(rel: &Rel) -> bool {
    fn fits(expr: &Expr, types: &[&Type]) -> bool {
        expr.as_column().is_none_or(|at| types.get(at) == Some(&&expr.ty))
            && expr.children().iter().all(|child| fits(child, types))
    }
    let below: Vec<_> = rel.inputs.iter().flat_map(|input| &input.fields).map(|field| &field.ty).collect();
    let mut own = rel.fields.iter().map(|field| &field.ty);
    let is_right = match &rel.op {
        Op::Calc { filter, project } => {
            filter.iter().chain(project).all(|expr| fits(expr, &below))
                && own.eq(project.iter().map(|expr| &expr.ty))
        }
        Op::Join { on, .. } | Op::SemiJoin { on, .. } => {
            on.iter().all(|expr| fits(expr, &below))
                && below.iter().take(rel.width()).all(|ty| own.next() == Some(ty))
        }
        Op::Group { keys, .. } => keys.iter().all(|expr| fits(expr, &below)),
        _ => true,
    };
    is_right && rel.inputs.iter().all(is_typed)
}

pub fn optimize(rel: Rel, settings: &PlannerSettings) -> Result<Rel> {
    let mut rel = subqueries::remove(rel, settings)?;
    if !settings.has(Feature::Optimizer) || settings.without_rewrites {
        return Ok(rel);
    }
    for (name, applies, rewrite) in RULES {
        let is_on = match applies {
            Applies::Always => true,
            Applies::InBatch => settings.is_batch,
            Applies::WithBatchOperators => settings.uses_batch_operators(),
        };
        if is_on {
            rewrite.apply(name, &mut rel);
        }
    }
    Ok(rel)
}
