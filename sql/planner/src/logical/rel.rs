//! A node of the logical plan. Its constructor derives its fields and whether it updates.

use flott_expr::Expr;
use flott_syntax::Span;
use flott_table::changelog::Recode;
use flott_table::window::Delay;
use flott_types::Type;

use super::op::{Op, Order};
use crate::exprs::ExprExt;

/// What a column says about time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Plain,
    /// Watermarks refer to it.
    RowTime,
    ProcessingTime,
    WindowStart,
    /// The window closes when the watermark reaches the value plus the delay.
    WindowEnd {
        delay: Delay,
    },
    /// The last millisecond of the window; a row time.
    WindowTime,
}

impl Role {
    pub fn is_row_time(self) -> bool {
        matches!(self, Role::RowTime | Role::WindowTime)
    }

    /// The role after an operator that holds rows until their window closes, or else indefinitely.
    pub fn after_state(self, is_windowed: bool) -> Role {
        if is_windowed && !matches!(self, Role::RowTime | Role::ProcessingTime) { self } else { Role::Plain }
    }
}

#[derive(Clone, Debug)]
pub struct Field {
    pub name: String,
    pub ty: Type,
    pub role: Role,
}

impl Field {
    pub fn plain(name: impl Into<String>, ty: Type) -> Self {
        Field { name: name.into(), ty, role: Role::Plain }
    }
}

#[derive(Clone)]
pub struct Rel {
    pub op: Op,
    pub inputs: Vec<Rel>,
    pub fields: Vec<Field>,
    /// Whether it has retractions.
    pub updates: bool,
    pub is_bounded: bool,
    pub is_batch: bool,
    /// For errors.
    pub span: Span,
    /// From a `STATE_TTL` hint: how long a join keeps the rows of each input, or another operator its state.
    pub ttl_ms: [Option<i64>; 2],
}

impl Rel {
    pub fn leaf(op: Op, fields: Vec<Field>, is_batch: bool) -> Self {
        Rel {
            op,
            inputs: Vec::new(),
            fields,
            updates: false,
            is_bounded: true,
            is_batch,
            span: Span::empty(),
            ttl_ms: [None; 2],
        }
    }

    /// A node that updates if an input does.
    pub fn over(op: Op, inputs: Vec<Rel>, fields: Vec<Field>) -> Self {
        let (updates, is_bounded) =
            (inputs.iter().any(|input| input.updates), inputs.iter().all(|input| input.is_bounded));
        Rel {
            op,
            fields,
            updates,
            is_bounded,
            is_batch: inputs[0].is_batch,
            span: Span::empty(),
            ttl_ms: [None; 2],
            inputs,
        }
    }

    pub fn at(self, span: Span) -> Self {
        Rel { span, ..self }
    }

    pub fn width(&self) -> usize {
        self.fields.len()
    }

    pub fn nodes(&self) -> usize {
        1 + self.inputs.iter().map(Rel::nodes).sum::<usize>()
    }

    pub fn column(&self, at: usize) -> Expr {
        Expr::column(at, self.fields[at].ty.clone())
    }

    pub fn columns(&self) -> Vec<Expr> {
        (0..self.width()).map(|at| self.column(at)).collect()
    }

    pub fn role_of(&self, expr: &Expr) -> Role {
        match expr.as_call() {
            Some(("PROCTIME", _)) => Role::ProcessingTime,
            _ => expr.as_column().map_or(Role::Plain, |at| self.fields[at].role),
        }
    }

    pub(super) fn field_of(&self, expr: &Expr) -> Field {
        let name = expr.as_column().map_or_else(String::new, |at| self.fields[at].name.clone());
        Field { name, ty: expr.ty.clone(), role: self.role_of(expr) }
    }

    pub fn named(mut self, names: impl IntoIterator<Item = String>) -> Self {
        self.fields.iter_mut().zip(names).for_each(|(field, name)| field.name = name);
        self
    }

    pub fn project(self, project: Vec<Expr>) -> Self {
        if project == self.columns() {
            return self;
        }
        let fields = project.iter().map(|expr| self.field_of(expr)).collect();
        Rel::over(Op::Calc { filter: Vec::new(), project }, vec![self], fields)
    }

    /// Keeps the first columns.
    pub fn truncate(self, width: usize) -> Self {
        let columns = self.columns()[..width].to_vec();
        self.project(columns)
    }

    /// The inputs have the same types.
    pub fn union(inputs: Vec<Rel>) -> Self {
        let mut fields = inputs[0].fields.clone();
        for (at, field) in fields.iter_mut().enumerate() {
            if inputs.iter().any(|input| input.fields[at].role != field.role) {
                field.role = Role::Plain;
            }
        }
        Rel::over(Op::Union, inputs, fields)
    }

    /// Whether an order is that of arrival, so that a row's rank never changes.
    pub fn is_arrival_order(&self, order: &[Order]) -> bool {
        order.iter().all(|key| !key.descending && self.role_of(&key.expr) == Role::ProcessingTime)
    }

    pub fn rank(self, partition: Vec<Expr>, order: Vec<Order>, limit: Option<usize>) -> Self {
        let is_windowed = self.window_in(&partition).is_some();
        let passes = !is_windowed && !self.updates && self.is_arrival_order(&order);
        let mut fields = self.fields.clone();
        fields
            .iter_mut()
            .filter(|_| !passes)
            .for_each(|field| field.role = field.role.after_state(is_windowed));
        fields.push(Field::plain("", Type::BigInt));
        Rel {
            updates: !self.is_batch && !is_windowed && !passes,
            ..Rel::over(Op::Rank { partition, order, limit }, vec![self], fields)
        }
    }

    pub fn sort(self, order: Vec<Order>) -> Self {
        let fields = self.fields.clone();
        Rel { updates: false, ..Rel::over(Op::Sort(order), vec![self], fields) }
    }

    pub fn recode(self, recode: Recode) -> Self {
        let (mut fields, updates) = (self.fields.clone(), matches!(recode, Recode::FromColumn(_)));
        match updates {
            true => _ = fields.pop(),
            false => fields.push(Field::plain("op", Type::String)),
        }
        Rel { updates, ..Rel::over(Op::Recode(recode), vec![self], fields) }
    }

    /// The same operator over other inputs with the same columns, derived again.
    pub fn over_others(self, mut inputs: Vec<Rel>) -> Self {
        let names: Vec<String> = self.fields.iter().map(|field| field.name.clone()).collect();
        let mut next = || inputs.remove(0);
        let rel = match self.op {
            Op::Calc { filter, project } => return next().filter(filter).project(project).named(names),
            Op::Union => Rel::union(inputs),
            Op::Window(window) => next().window(window),
            Op::Group { keys, calls } => next().group(keys, calls),
            Op::Join { outer, on } => Rel::join([next(), next()], outer, on),
            Op::SemiJoin { kind, on } => Rel::semi_join([next(), next()], kind, on),
            Op::Temporal(join) => Rel::temporal_join([next(), next()], join),
            Op::Unnest(unnest) => next().unnest(unnest),
            Op::Apply(apply) => next().apply(next(), apply),
            Op::Rank { partition, order, limit } => {
                next().rank(partition, order, limit).with_times_of(&self.fields)
            }
            Op::Recode(recode) => next().recode(recode),
            Op::Sort(order) => next().sort(order),
            Op::Reuse { id, is_copy } => next().reuse(id, is_copy),
            Op::Over(over) => next().analyze(over),
            Op::Match(pattern) => next().recognize(pattern),
            Op::Scan(_) | Op::Lookup(_) | Op::Values(_) | Op::First { .. } | Op::Stream(_) => {
                Rel { inputs, ..self }
            }
        };
        Rel { span: self.span, ttl_ms: self.ttl_ms, ..rel }.named(names)
    }

    /// Whether captured changes reach this node.
    pub fn is_captured(&self) -> bool {
        matches!(&self.op, Op::Scan(source) if source.is_captured())
            || self.inputs.iter().any(Rel::is_captured)
    }

    pub fn is_lookup(&self) -> bool {
        matches!(self.op, Op::Lookup(..)) || matches!(self.op, Op::Calc { .. }) && self.inputs[0].is_lookup()
    }
}
