//! Pushes filters towards the sources, into join conditions and into the limits of ranks.

use flott_expr::Expr;

use super::rel::{Op, Rel, Window, Windowing};
use crate::exprs::{ExprExt, columns, inequalities};

impl Rel {
    /// Keeps the rows for which all conditions hold.
    pub fn filter(mut self, conditions: Vec<Expr>) -> Self {
        if conditions.is_empty() {
            return self;
        }
        let (fields, span) = (self.fields.clone(), self.span);
        let split = |moves: &dyn Fn(&Expr) -> bool| -> (Vec<Expr>, Vec<Expr>) {
            conditions.iter().cloned().partition(|one| one.is_deterministic() && moves(one))
        };
        let (rel, kept) = match self.op {
            // The projection over a scan declares the time attributes, so it stays where it is.
            Op::Calc { filter, project } if !self.inputs[0].inputs.is_empty() => {
                let (pushed, kept) = split(&|one| one.can_inline(&project));
                let all = filter.into_iter().chain(pushed.iter().map(|one| one.inline(&project)));
                (self.inputs.remove(0).filter(all.collect()).project(project), kept)
            }
            Op::Union => (
                Rel::union(self.inputs.into_iter().map(|input| input.filter(conditions.clone())).collect()),
                Vec::new(),
            ),
            Op::Window(window @ Window { windowing: Windowing::Aligned(_), .. }) => {
                let (pushed, kept) = split(&|one| columns([one]).iter().all(|at| *at < fields.len() - 3));
                (self.inputs.remove(0).filter(pushed).window(window), kept)
            }
            Op::Rank { partition, order, mut limit } => {
                let is_number = |expr: &Expr| expr.as_column() == Some(fields.len() - 1);
                let bound = |one: &Expr| {
                    let upper = inequalities(one).into_iter().find(|(small, ..)| is_number(small));
                    upper.and_then(|(_, large, is_strict)| {
                        Some((large.as_i64()?.max(0) as usize).saturating_sub(is_strict.into()))
                    })
                };
                limit = conditions.iter().filter_map(bound).chain(limit).min();
                let is_equality = |one: &Expr| matches!(one.as_call(), Some(("=", _)));
                let (_, kept) = split(&|one| bound(one).is_some_and(|bound| bound <= 1 || !is_equality(one)));
                (self.inputs.remove(0).rank(partition, order, limit), kept)
            }
            Op::Join { outer, on } => {
                let (right, left) = (self.inputs.remove(1), self.inputs.remove(0));
                Rel::filtered_join([left, right], outer, on, conditions)
            }
            _ => (self, conditions),
        };
        let rel = rel.at(span).named(fields.into_iter().map(|field| field.name));
        if kept.is_empty() {
            return rel;
        }
        let (project, fields) = (rel.columns(), rel.fields.clone());
        Rel::over(Op::Calc { filter: kept, project }, vec![rel], fields)
    }
}
