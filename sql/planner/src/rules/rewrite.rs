//! How a rule visits the tree, and the checks that it kept the types of columns.

use flott_expr::Expr;
use flott_types::Type;

use crate::exprs::ExprExt;
use crate::logical::{Op, Rel};
use crate::settings::PlannerSettings;

#[derive(Clone, Copy)]
pub enum Rewrite {
    /// Is called for each node, after its inputs.
    Nodes(fn(&mut Rel)),
    /// The same, with the settings.
    Planned(fn(&mut Rel, &PlannerSettings)),
    /// Is called for the root.
    Tree(fn(&mut Rel)),
    PlannedTree(fn(&mut Rel, &PlannerSettings)),
}

impl Rewrite {
    pub fn apply(self, name: &str, rel: &mut Rel, settings: &PlannerSettings) {
        let outline = |rel: &Rel| {
            (rel.updates, rel.fields.iter().map(|field| (field.ty.clone(), field.role)).collect::<Vec<_>>())
        };
        let before = cfg!(debug_assertions).then(|| outline(rel));
        self.visit(rel, settings);
        if let Some(before) = before {
            assert!(outline(rel) == before, "rule {name} changed the result's columns");
            assert!(is_typed(rel), "rule {name} left a column that its input does not have");
        }
    }

    pub fn visit(self, rel: &mut Rel, settings: &PlannerSettings) {
        if !matches!(self, Rewrite::Tree(_) | Rewrite::PlannedTree(_)) {
            rel.inputs.iter_mut().for_each(|input| self.visit(input, settings));
        }
        match self {
            Rewrite::Tree(rewrite) | Rewrite::Nodes(rewrite) => rewrite(rel),
            Rewrite::Planned(rewrite) | Rewrite::PlannedTree(rewrite) => rewrite(rel, settings),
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
