//! The dependent join, which stands for a subquery until `rules::decorrelation` removes it.

use flott_expr::{Expr, ExprKind};
use flott_types::Type;

use super::op::{Aggregate, Apply, Dependent, Op, Window, Windowing};
use super::rel::{Field, Rel, Role};
use crate::exprs::ExprExt;

/// Reads a parameter. It is no column, so that filters and joins treat it as the constant that it is to them.
const PARAMETER: &str = "$OUTER";

/// The hint of a [key set](Rel::key_set) that the join above may store in its place, and then let expire.
pub const JOINED_KEYS: [Option<i64>; 2] = [Some(0); 2];

pub fn parameter(scope: usize, at: usize, ty: Type) -> Expr {
    let place = [scope, at].map(|number| Expr::bigint(number as i64));
    Expr { kind: ExprKind::Call(PARAMETER, place.into()), ty }
}

/// The scope and position of a parameter.
pub fn as_parameter(expr: &Expr) -> Option<(usize, usize)> {
    let (PARAMETER, [scope, at]) = expr.as_call()? else { return None };
    Some((scope.as_i64()? as usize, at.as_i64()? as usize))
}

/// Whether an expression reads a parameter of any scope.
pub fn has_parameter(expr: &Expr) -> bool {
    as_parameter(expr).is_some() || expr.children().iter().any(has_parameter)
}

impl Rel {
    /// Claims updates and no time attributes: only the joins that replace it can promise more.
    pub fn apply(self, subquery: Rel, apply: Apply) -> Rel {
        let appended = match &apply.kind {
            Dependent::Filter(..) => Vec::new(),
            Dependent::Mark(_) | Dependent::Found(_) => vec![Field::plain("", Type::Boolean)],
            Dependent::Scalar => subquery.fields[..1].to_vec(),
            Dependent::Lateral { .. } => subquery.fields.clone(),
        };
        let fields = self.fields.iter().cloned().chain(appended);
        let fields = fields.map(|field| Field { role: Role::Plain, ..field }).collect();
        Rel { updates: !self.is_batch, ..Rel::over(Op::Apply(apply), vec![self, subquery], fields) }
    }

    pub fn semi_join(inputs: [Rel; 2], kind: super::Semi, on: Vec<Expr>) -> Rel {
        let plain = |field: &Field| Field { role: Role::Plain, ..field.clone() };
        let fields = inputs[0].fields.iter().map(plain).collect();
        let mut rel = Rel::over(Op::SemiJoin { kind, on }, inputs.into(), fields);
        rel.updates |= !rel.is_batch && kind != super::Semi::Matched;
        rel
    }

    /// The distinct keys of a subquery, which never expire. The join above would lose a key that is still in use, since it
    /// comes only once; and a key that came twice would repeat the outer rows.
    pub fn key_set(self) -> Rel {
        Rel { ttl_ms: [(!self.is_batch).then_some(0), None], ..self.distinct() }
    }

    pub fn has_one_row_at_most(&self) -> bool {
        match &self.op {
            Op::Values(rows) => rows.len() <= 1,
            Op::Group { keys, .. } if keys.is_empty() => true,
            Op::Rank { partition, limit: Some(0 | 1), .. } if partition.is_empty() => true,
            Op::Calc { .. } | Op::Group { .. } | Op::Rank { .. } | Op::SemiJoin { .. } | Op::Reuse { .. } => {
                self.inputs[0].has_one_row_at_most()
            }
            Op::Join { outer, .. } => *outer != [true; 2] && self.inputs.iter().all(Rel::has_one_row_at_most),
            _ => false,
        }
    }

    /// Whether some expression of a tree without dependent joins passes a test.
    pub fn has_expr(&self, test: &dyn Fn(&Expr) -> bool) -> bool {
        self.has_own_expr(test) || self.inputs.iter().any(|input| input.has_expr(test))
    }

    pub fn has_own_expr(&self, test: &dyn Fn(&Expr) -> bool) -> bool {
        match &self.op {
            Op::Scan(_) | Op::Lookup(_) | Op::Union | Op::Apply(_) => false,
            Op::Recode(_) | Op::Stream(_) | Op::Reuse { .. } => false,
            Op::Values(rows) => rows.iter().flatten().any(test),
            Op::Calc { filter, project } => filter.iter().chain(project).any(test),
            Op::Window(Window { windowing: Windowing::Session { partition, .. }, time, .. }) => {
                partition.iter().chain([time]).any(test)
            }
            Op::Window(window) => test(&window.time),
            Op::Group { keys, calls } => keys.iter().chain(calls.iter().flat_map(Aggregate::exprs)).any(test),
            Op::Join { on, .. } | Op::SemiJoin { on, .. } => on.iter().any(test),
            Op::Temporal(join) => join.on.iter().any(test),
            Op::Unnest(unnest) => unnest.on.iter().chain([&unnest.value]).any(test),
            Op::Rank { partition, order, .. } => {
                partition.iter().chain(order.iter().map(|key| &key.expr)).any(test)
            }
            Op::First { partition, .. } => partition.iter().any(test),
            Op::Sort(order) => order.iter().any(|key| test(&key.expr)),
            Op::Over(over) => over.exprs().into_iter().any(test),
            Op::Match(pattern) => pattern.exprs().into_iter().any(test),
        }
    }

    pub fn has_cross_join(&self) -> bool {
        super::join::has_cross_join(self)
    }

    pub fn has_subquery(&self) -> bool {
        matches!(self.op, Op::Apply(_)) || self.inputs.iter().any(Rel::has_subquery)
    }
}
