//! Deduplication by event time as inserts, for the readers that cannot take updates.
//!
//! The first row of a key is final once the watermark reaches it. Other readers get it earlier, and then updates.

use flott_expr::Expr;

use super::op::Op;
use super::rel::{Field, Rel, Role};
use crate::exprs::ExprExt;

impl Rel {
    /// The same table without updates, if only such deduplications cause them.
    pub fn as_inserts(&self) -> Option<Rel> {
        if !self.updates {
            return Some(self.clone());
        }
        if let Op::Temporal(join) = &self.op {
            let inputs = [self.inputs[0].as_inserts()?, self.inputs[1].clone()];
            return Some(Rel {
                updates: false,
                inputs: inputs.into(),
                op: Op::Temporal(join.clone()),
                ..self.clone()
            });
        }
        let mut inputs: Vec<Rel> = self.inputs.iter().map(Rel::as_inserts).collect::<Option<_>>()?;
        let rel = match &self.op {
            Op::Calc { project, .. } => {
                let field = |expr: &Expr| Field {
                    role: inputs[0].role_of(expr),
                    ..Field::plain("", expr.ty.clone())
                };
                let fields = project.iter().map(field).collect();
                Rel::over(self.op.clone(), inputs, fields)
            }
            Op::Union => Rel::union(inputs),
            Op::Over(over) => inputs.remove(0).analyze(over.clone()),
            Op::Unnest(unnest) => inputs.remove(0).unnest(unnest.clone()),
            Op::Join { outer, on } => Rel::join([inputs.remove(0), inputs.remove(0)], *outer, on.clone()),
            Op::SemiJoin { kind, on } => {
                Rel::semi_join([inputs.remove(0), inputs.remove(0)], *kind, on.clone())
            }
            Op::Rank { partition, order, limit: Some(1) } => {
                let [key] = &order[..] else { return None };
                let (time, role) = (key.expr.as_column()?, inputs[0].role_of(&key.expr));
                if key.descending || !role.is_row_time() {
                    return None;
                }
                let mut fields = self.fields.clone();
                fields[time].role = role;
                Rel::over(Op::First { partition: partition.clone(), time }, inputs, fields)
            }
            _ => return None,
        };
        let rel = Rel { ttl_ms: self.ttl_ms, ..rel };
        (!rel.updates).then(|| rel.at(self.span).named(self.fields.iter().map(|field| field.name.clone())))
    }

    /// The same table with a column as its event time, if only deduplications took that away. It has no updates if
    /// they all keep the first row.
    pub fn with_event_time(&self, column: usize) -> Option<Rel> {
        let has_time = |rel: &Rel| rel.fields[column].role.is_row_time();
        let own = Some(self).filter(|rel| has_time(rel)).cloned();
        own.or_else(|| self.as_inserts().filter(has_time)).or_else(|| self.with_updated_time(column))
    }

    /// A deduplication emits each row as it comes, or holds the watermark back for its window. A retraction may be late.
    fn with_updated_time(&self, column: usize) -> Option<Rel> {
        let below = match &self.op {
            Op::Calc { project, .. } => project[column].as_column()?,
            Op::Rank { order, limit: Some(1), .. }
                if let [by] = &order[..]
                    && (self.inputs[0].was_processing_time(&by.expr)
                        || self.inputs[0].role_of(&by.expr).is_row_time()) =>
            {
                column
            }
            Op::Union | Op::Unnest(_) => column,
            Op::Join { .. } if self.inputs[1].is_lookup() => column,
            _ => return None,
        };
        let mut rel = self.clone();
        for input in rel.inputs.iter_mut().filter(|input| !input.is_lookup()) {
            if !input.fields.get(below)?.role.is_row_time() {
                *input = input.with_updated_time(below)?;
            }
        }
        rel.fields[column].role = Role::RowTime;
        Some(rel)
    }

    /// For a rank that was derived again. It keeps the event times that [`Self::with_event_time`] gave it in `former`.
    pub(super) fn with_times_of(mut self, former: &[Field]) -> Rel {
        for ((own, former), input) in self.fields.iter_mut().zip(former).zip(&self.inputs[0].fields) {
            if former.role == Role::RowTime && input.role.is_row_time() {
                own.role = Role::RowTime;
            }
        }
        self
    }

    /// Whether a column was an event time before an operator held its rows back.
    pub fn was_row_time(&self, column: usize) -> bool {
        self.had_role(column, Role::is_row_time)
    }

    /// Whether it is a processing time, or was one before a join, an aggregate or a rank.
    pub fn was_processing_time(&self, time: &Expr) -> bool {
        self.role_of(time) == Role::ProcessingTime
            || time.as_column().is_some_and(|at| self.had_role(at, |role| role == Role::ProcessingTime))
    }

    fn had_role(&self, column: usize, is_wanted: fn(Role) -> bool) -> bool {
        let through = |expr: &Expr| {
            is_wanted(self.inputs[0].role_of(expr))
                || expr.as_column().is_some_and(|at| self.inputs[0].had_role(at, is_wanted))
        };
        is_wanted(self.fields[column].role)
            || match &self.op {
                Op::Calc { project: exprs, .. } | Op::Group { keys: exprs, .. } => {
                    exprs.get(column).is_some_and(through)
                }
                Op::Rank { .. }
                | Op::First { .. }
                | Op::Window(_)
                | Op::Over(_)
                | Op::Unnest(_)
                | Op::Temporal(_) => {
                    column < self.inputs[0].width() && self.inputs[0].had_role(column, is_wanted)
                }
                Op::Join { .. } => match column.checked_sub(self.inputs[0].width()) {
                    None => self.inputs[0].had_role(column, is_wanted),
                    Some(at) => self.inputs[1].had_role(at, is_wanted),
                },
                Op::SemiJoin { .. } => self.inputs[0].had_role(column, is_wanted),
                Op::Union => self.inputs.iter().all(|input| input.had_role(column, is_wanted)),
                _ => false,
            }
    }
}
