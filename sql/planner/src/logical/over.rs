//! Window functions: `OVER`.

use flott_expr::Expr;
use flott_table::aggregate::Function;
use flott_table::over::{Pace, Pick};
use flott_types::Type;

use super::op::{Aggregate, Analytic, Op, Order, Over};
use super::rel::{Field, Rel, Role};
use crate::exprs::ExprExt;

impl Analytic {
    /// `COUNT(*)`.
    pub fn rows() -> Self {
        Analytic::Aggregate(Aggregate {
            function: Function::Count,
            argument: None,
            is_distinct: false,
            filter: None,
            ty: Type::BigInt,
        })
    }

    pub fn ty(&self) -> Type {
        match self {
            Analytic::Aggregate(call) => call.ty.clone(),
            Analytic::RowNumber | Analytic::Rank { .. } => Type::BigInt,
            Analytic::Value { pick: Pick::Recent(_), value, .. } => Type::Array(value.ty.clone().into()),
            Analytic::Value { value, .. } => value.ty.clone(),
        }
    }
}

impl Over {
    /// All its expressions.
    pub fn exprs(&self) -> Vec<&Expr> {
        let arguments = self.calls.iter().flat_map(|(_, call)| match call {
            Analytic::Aggregate(call) => [call.argument.as_ref(), call.filter.as_ref()],
            Analytic::Value { value, filter, .. } => [Some(value), filter.as_ref()],
            Analytic::RowNumber | Analytic::Rank { .. } => [None, None],
        });
        self.partition
            .iter()
            .chain(self.order.iter().map(|key| &key.expr))
            .chain(arguments.flatten())
            .collect()
    }

    pub fn exprs_mut(&mut self) -> Vec<&mut Expr> {
        let arguments = self.calls.iter_mut().flat_map(|(_, call)| match call {
            Analytic::Aggregate(call) => [call.argument.as_mut(), call.filter.as_mut()],
            Analytic::Value { value, filter, .. } => [Some(value), filter.as_mut()],
            Analytic::RowNumber | Analytic::Rank { .. } => [None, None],
        });
        let order = self.order.iter_mut().map(|key| &mut key.expr);
        self.partition.iter_mut().chain(order).chain(arguments.flatten()).collect()
    }

    /// Whether a limit on its result makes it a Top-N.
    pub fn is_row_number(&self) -> bool {
        matches!(self.calls[..], [(_, Analytic::RowNumber)])
    }

    pub fn follows(&self) -> bool {
        self.calls.iter().any(|(extent, _)| extent.follows())
    }

    pub fn pace(&self, input: &Rel) -> Pace {
        let is_by_time = |key: &Order| !key.descending && input.role_of(&key.expr).is_row_time();
        match (self.follows(), input.is_bounded) {
            (false, _) if !input.updates && input.is_arrival_order(&self.order) => Pace::Arrival,
            _ if input.is_batch => Pace::AtEnd,
            (true, true) => Pace::AtEnd,
            (false, _) if !input.updates && self.order.first().is_some_and(is_by_time) => Pace::EventTime,
            _ => Pace::Changes,
        }
    }
}

impl Rel {
    pub fn analyze(self, over: Over) -> Rel {
        let (pace, mut fields) = (over.pace(&self), self.fields.clone());
        let time = over.order.first().and_then(|key| key.expr.as_column());
        let is_by_window = time.is_some_and(|at| self.fields[at].role == Role::WindowTime);
        for (at, field) in fields.iter_mut().enumerate().filter(|_| !self.is_batch) {
            // Rows wait for one time, so they may be late by another.
            let is_kept = match (pace, field.role) {
                (Pace::Arrival, _) | (Pace::EventTime, Role::ProcessingTime) => true,
                (Pace::EventTime, Role::RowTime | Role::WindowTime) => time == Some(at),
                (Pace::EventTime, _) => is_by_window,
                _ => false,
            };
            field.role = if is_kept { field.role } else { Role::Plain };
        }
        fields.extend(over.calls.iter().map(|(_, call)| Field::plain("", call.ty())));
        Rel { updates: pace == Pace::Changes, ..Rel::over(Op::Over(over), vec![self], fields) }
    }

    /// Appends `ROW_NUMBER()`. Where a Top-N without a limit would update or be refused, it is a window function, until a
    /// filter gives it a limit.
    pub fn number(self, over: Over) -> Rel {
        let is_window_function = self.window_in(&over.partition).is_none()
            && !self.is_batch
            && (!self.is_bounded || over.pace(&self) == Pace::EventTime);
        if is_window_function { self.analyze(over) } else { self.rank(over.partition, over.order, None) }
    }
}
