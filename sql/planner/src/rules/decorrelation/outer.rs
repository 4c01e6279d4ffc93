//! The outer query as one subquery sees it: its parameters, and the table of their values.

use std::cell::Cell;
use std::collections::BTreeMap;

use flott_expr::{Expr, ExprKind};
use flott_schema::Result;
use flott_syntax::Span;
use flott_table::changelog::Recode;
use flott_types::Type;

use crate::exprs::{ExprExt, columns, conjuncts, intern, is_time, only_overflows, predicate};
use crate::logical::{NULL_SAFE, Op, Rel, as_parameter, has_parameter, of_one_side};
use crate::rules::or_factoring::factor;
use crate::rules::properties::may_differ;
use crate::settings::{PlannerSettings, Revision};

pub const SATURATING_CAST: &str = "$SATURATING_CAST";

#[derive(Clone, Copy)]
pub struct Outer<'a> {
    pub scope: usize,
    pub values: &'a [Expr],
    /// At least the rows that the subquery runs for.
    pub rows: &'a Rel,
    /// Empty if endless streams may be joined without an equality.
    pub span: Span,
    pub settings: &'a PlannerSettings,
    /// Is set when a copy of `rows` is read that may differ from them.
    pub needs_reuse: &'a Cell<bool>,
}

/// A part of a subquery: `columns` of those rows of `rel` for which `conditions` hold. `rel` reads no parameter.
#[derive(Clone)]
pub struct Lifted {
    pub rel: Rel,
    /// Each is a column of `rel`, or reads parameters.
    pub columns: Vec<Expr>,
    /// Each reads parameters.
    pub conditions: Vec<Expr>,
}

/// An equality of a value of the subquery's row with one of its parameters alone.
pub struct Key {
    pub name: &'static str,
    pub inner: Expr,
    pub outer: Expr,
}

/// Conditions that are keys, and one comparison of a value of the row with one of the parameters alone.
pub struct Comparison {
    pub keys: Vec<Key>,
    /// Of `inner` with `outer`.
    pub name: &'static str,
    pub inner: Expr,
    pub outer: Expr,
    /// Whether the query has `outer` first.
    is_mirrored: bool,
}

impl Comparison {
    /// The conditions of its keys, and another comparison of its inner value.
    pub fn with(&self, name: &'static str, outer: &Expr) -> Vec<Expr> {
        let keys = self.keys.iter().map(|key| equal(key.name, key.inner.clone(), key.outer.clone()));
        keys.chain([equal(name, self.inner.clone(), outer.clone())]).collect()
    }

    /// As it was written, with another value in the place of `inner`.
    pub fn of(&self, value: Expr) -> Expr {
        match self.is_mirrored {
            true => equal(mirrored(self.name), self.outer.clone(), value),
            false => equal(self.name, value, self.outer.clone()),
        }
    }
}

pub fn mirrored(name: &'static str) -> &'static str {
    match name {
        "<" => ">",
        "<=" => ">=",
        ">" => "<",
        ">=" => "<=",
        symmetric => symmetric,
    }
}

/// A cast of a time fails only some 290,000 years from now, but so may not be computed for all rows. This one compares alike.
pub fn saturating(value: &Expr) -> Expr {
    match (value.as_call(), &value.ty) {
        (Some(("CAST", [time])), Type::Date | Type::Timestamp(..=6) | Type::TimestampLtz(..=6))
            if is_time(&time.ty) && value.can_fail() =>
        {
            Expr { kind: ExprKind::Call(SATURATING_CAST, vec![saturating(time)]), ty: value.ty.clone() }
        }
        _ => value.clone(),
    }
}

/// By position.
pub type Parameters = BTreeMap<usize, Expr>;

/// The operands have one type, which may be one that users cannot compare.
pub fn equal(name: &'static str, one: Expr, other: Expr) -> Expr {
    predicate(name, vec![one, other])
}

pub fn shifted(exprs: &[Expr], by: usize) -> Vec<Expr> {
    exprs.iter().map(|expr| expr.remap(|at| at + by)).collect()
}

/// Whether a condition is the same for all rows of the subquery.
pub fn is_outer_only(condition: &Expr) -> bool {
    condition.is_deterministic() && columns([condition]).is_empty()
}

/// Appends those expressions that are no columns yet, and replaces them by their columns.
pub fn computed<'a>(rel: Rel, exprs: impl IntoIterator<Item = &'a mut Expr>) -> Rel {
    let mut project = rel.columns();
    for expr in exprs {
        let at = match expr.is_deterministic() {
            true => intern(&mut project, expr.clone()),
            false => (project.len(), project.push(expr.clone())).0,
        };
        *expr = Expr::column(at, expr.ty.clone());
    }
    rel.project(project)
}

/// Whether two readers of a relation may see different rows: ties are broken at will.
fn is_arbitrary(rel: &Rel) -> bool {
    let is_itself = match &rel.op {
        Op::Reuse { .. } => return false,
        Op::Rank { .. } | Op::Over(_) => true,
        Op::Calc { filter, .. } => !filter.iter().all(Expr::is_deterministic),
        _ => false,
    };
    is_itself || rel.inputs.iter().any(is_arbitrary)
}

/// At least these values of the rows, from below any arbitrary choice of rows where that is possible. With `keeps_limit`
/// not from below a limit on all rows, where there may be far more.
fn all_values(rel: &Rel, values: Vec<Expr>, keeps_limit: bool) -> Rel {
    let of_side = |side: usize| -> Option<(usize, Vec<Expr>)> {
        let one = |value: &Expr| match columns([value]).is_empty() {
            true => Some(value.clone()),
            false => of_one_side(value, rel.inputs[0].width()).filter(|it| it.0 == side).map(|it| it.1),
        };
        Some((side, values.iter().map(one).collect::<Option<_>>()?))
    };
    let below = match &rel.op {
        _ if !is_arbitrary(rel) => None,
        Op::Rank { partition, limit: Some(_), .. } if keeps_limit && partition.is_empty() => None,
        Op::Calc { project, .. } if values.iter().all(|value| value.can_inline(project)) => {
            Some((0, values.iter().map(|value| value.inline(project)).collect()))
        }
        Op::Rank { .. } | Op::Over(_) | Op::Unnest(_) | Op::SemiJoin { .. } => of_side(0),
        Op::Join { outer, .. } => {
            (0..2).filter(|side| !outer[1 - side] && !rel.inputs[*side].is_lookup()).find_map(of_side)
        }
        _ => None,
    };
    match below.filter(|(_, values)| !values.iter().any(Expr::can_fail)) {
        Some((side, values)) => all_values(&rel.inputs[side], values, keeps_limit),
        None => rel.clone().project(values),
    }
}

/// Whether it updates only because better rows take the places within a limit.
fn is_top_of_inserts(rel: &Rel) -> bool {
    match &rel.op {
        Op::Calc { .. } | Op::Reuse { .. } => is_top_of_inserts(&rel.inputs[0]),
        Op::Rank { partition, limit: Some(_), .. } => {
            partition.is_empty() && rel.updates && !rel.inputs[0].updates
        }
        _ => false,
    }
}

impl Outer<'_> {
    /// Whether it or a part reads a query further out.
    pub fn is_nested(&self, part: &Lifted) -> bool {
        self.values.iter().any(has_parameter)
            || [self.rows, &part.rel].iter().any(|rel| rel.has_expr(&has_parameter))
    }

    fn position(&self, expr: &Expr) -> Option<usize> {
        as_parameter(expr).filter(|(scope, _)| *scope == self.scope).map(|(_, at)| at)
    }

    /// Parameters of enclosing subqueries do not count: here they are constants.
    pub fn is_read_by(&self, expr: &Expr) -> bool {
        self.position(expr).is_some() || expr.children().iter().any(|child| self.is_read_by(child))
    }

    pub fn is_correlated(&self, rel: &Rel) -> bool {
        rel.has_expr(&|expr| self.is_read_by(expr))
    }

    pub fn parameters<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>) -> Parameters {
        let (mut found, mut open) = (Parameters::new(), Vec::from_iter(exprs));
        while let Some(expr) = open.pop() {
            match self.position(expr) {
                Some(at) => _ = found.insert(at, expr.clone()),
                None => open.extend(expr.children()),
            }
        }
        found
    }

    /// The value of a parameter, over the outer row.
    pub fn value_of(&self, expr: &Expr) -> Option<Expr> {
        self.position(expr).map(|at| self.values[at].clone())
    }

    /// Expressions of the subquery, over a row of `left` that is followed by one of the subquery.
    pub fn beside(&self, left: &Rel, exprs: &[Expr]) -> Vec<Expr> {
        shifted(exprs, left.width())
            .iter()
            .map(|expr| expr.replace(&mut |part| self.value_of(part)))
            .collect()
    }

    pub fn key(&self, condition: &Expr) -> Option<Key> {
        let (name @ ("=" | NULL_SAFE), [one, other]) = condition.as_call()? else { return None };
        let is_inner =
            |expr| !self.is_read_by(expr) && !columns([expr]).is_empty() && expr.is_deterministic();
        let fits =
            |(inner, outer): &(_, &Expr)| is_inner(*inner) && is_outer_only(outer) && inner.ty == outer.ty;
        let (inner, outer) = [(one, other), (other, one)].into_iter().find(fits)?;
        Some(Key { name, inner: inner.clone(), outer: outer.clone() })
    }

    pub fn only_comparison(&self, conditions: &[Expr]) -> Option<Comparison> {
        let [other] = Vec::from_iter(conditions.iter().filter(|one| self.key(one).is_none()))[..] else {
            return None;
        };
        let (name @ ("<" | "<=" | ">" | ">=" | "<>"), [one, another]) = other.as_call()? else { return None };
        let is_mirrored = self.is_read_by(one);
        let (name, inner, outer) =
            if is_mirrored { (mirrored(name), another, one) } else { (name, one, another) };
        let saturates = name != "<>" && self.settings.sorts_cast_values();
        let [inner, outer] = [inner, outer].map(|one| if saturates { saturating(one) } else { one.clone() });
        let is_plain = !has_parameter(&inner) && inner.is_deterministic() && only_overflows(&inner);
        (is_plain && is_outer_only(&outer) && !inner.ty.is_nested() && inner.ty != Type::Null).then(|| {
            let keys = conditions.iter().filter_map(|one| self.key(one)).collect();
            Comparison { keys, name, inner, outer, is_mirrored }
        })
    }

    /// Replaces each parameter that the conditions equate with a value of the row.
    pub fn substituted(&self, expr: &Expr, conditions: &[Expr]) -> Expr {
        expr.replace(&mut |part| {
            self.position(part)?;
            conditions
                .iter()
                .filter_map(|one| self.key(one))
                .find(|key| key.outer == *part)
                .map(|key| key.inner)
        })
    }

    /// The conditions without parameters, and the others. Two values that equal one parameter equal each other.
    pub fn sorted(&self, conditions: Vec<Expr>) -> (Vec<Expr>, Vec<Expr>) {
        let (mut local, mut correlated) = (Vec::new(), Vec::<Expr>::new());
        for condition in conditions.iter().flat_map(conjuncts) {
            for one in if self.is_read_by(&condition) { factor(condition) } else { vec![condition] } {
                let twins = self.key(&one).and_then(|key| {
                    let mut earlier = correlated.iter().filter_map(|other| self.key(other));
                    Some((earlier.find(|other| other.outer == key.outer)?, key))
                });
                match twins {
                    _ if !self.is_read_by(&one) => local.push(one),
                    Some((earlier, key)) => local.push(equal(key.name, earlier.inner, key.inner)),
                    None => correlated.push(one),
                }
            }
        }
        (local, correlated)
    }

    /// Adds conditions over the part's `columns`.
    pub fn restricted(&self, part: Lifted, conditions: &[Expr]) -> Lifted {
        let more = conditions.iter().map(|one| one.inline(&part.columns));
        let (local, conditions) = self.sorted(part.conditions.iter().cloned().chain(more).collect());
        Lifted { rel: part.rel.filter(local), conditions, ..part }
    }

    /// One row, of no columns, for each value of these parameters.
    pub fn domain(&self, parameters: &Parameters) -> Lifted {
        let values = parameters.keys().map(|at| self.values[*at].clone()).collect();
        let keeps_limit =
            self.settings.reuses_outer_rows() && self.settings.revision >= Revision::LIMITS_DOMAINS;
        let mut rel = all_values(self.rows, values, keeps_limit);
        rel.mark_copies();
        self.needs_reuse.set(self.needs_reuse.get() || may_differ(&rel, &rel.columns()));
        if keeps_limit && is_top_of_inserts(&rel) && !rel.has_expr(&has_parameter) {
            // A value that left the top would run the subquery again each time that it returns.
            let width = rel.width();
            rel = rel.recode(Recode::ToColumn(Default::default())).truncate(width);
        }
        let rel = rel.key_set();
        let pairs = rel.columns().into_iter().zip(parameters.values().cloned());
        let conditions = pairs.map(|(column, parameter)| equal(NULL_SAFE, column, parameter)).collect();
        Lifted { rel, columns: Vec::new(), conditions }
    }

    /// The same part with a column for each parameter that it reads or that is `wanted`. Its conditions are then the
    /// null-safe equalities of those, in the order of the parameters.
    pub fn bound(&self, part: Lifted, mut wanted: Parameters) -> Result<Lifted> {
        let Lifted { rel, mut columns, conditions } = part;
        wanted.extend(self.parameters(columns.iter().chain(&conditions)));
        let substituted = |exprs: &[Expr], by: &[Expr]| -> Vec<Expr> {
            exprs.iter().map(|expr| self.substituted(expr, by)).collect()
        };
        let parameters: Vec<Expr> = wanted.values().cloned().collect();
        let (rel, equalities) =
            if substituted(&parameters, &conditions).iter().any(|one| self.is_read_by(one)) {
                let domain = self.domain(&wanted);
                let equalities = shifted(&domain.conditions, rel.width());
                let on = substituted(&conditions, &equalities);
                (Rel::join([rel, domain.rel], [false; 2], on).at(self.span), equalities)
            } else {
                let mut filter = Vec::new();
                for condition in substituted(&conditions, &conditions) {
                    match condition.as_call() {
                        Some((NULL_SAFE, [one, other])) if one == other => {}
                        Some(("=", [one, other])) if one == other => {
                            filter.push(Expr::call("IS NOT NULL", vec![one.clone()])?)
                        }
                        _ => filter.push(condition),
                    }
                }
                (rel.filter(filter), conditions)
            };
        let mut values = substituted(&parameters, &equalities);
        columns = substituted(&columns, &equalities);
        let rel = computed(rel, columns.iter_mut().chain(&mut values));
        let pairs = values.into_iter().zip(parameters);
        Ok(Lifted {
            rel,
            columns,
            conditions: pairs.map(|(value, of)| equal(NULL_SAFE, value, of)).collect(),
        })
    }

    /// The same part with plain columns, which an outer join can pad.
    pub fn plain(&self, part: Lifted) -> Result<Lifted> {
        match part.columns.iter().any(|column| self.is_read_by(column)) {
            true => self.bound(part, Parameters::new()),
            false => Ok(part),
        }
    }

    /// The parameters that expressions over the part's `columns` read.
    pub fn needs<'e>(&self, part: &Lifted, exprs: impl IntoIterator<Item = &'e Expr>) -> Parameters {
        self.parameters(&exprs.into_iter().map(|expr| expr.inline(&part.columns)).collect::<Vec<_>>())
    }

    /// An expression over the part's `columns`, as one over its `rel`. The part is bound, if that reads parameters.
    pub fn local(&self, part: &Lifted, expr: &Expr) -> Expr {
        self.substituted(&expr.inline(&part.columns), &part.conditions)
    }

    /// The same part, with conditions that keep or drop whole groups of the keys. Also returns the keys, and the
    /// conditions that are none.
    pub fn keyed(&self, mut part: Lifted, wanted: Parameters) -> Result<(Lifted, Vec<Key>, Vec<Expr>)> {
        if !wanted.is_empty() || part.conditions.iter().any(|one| self.is_residual(one)) {
            part = self.bound(part, wanted)?;
        }
        let keys = part.conditions.iter().filter_map(|one| self.key(one)).collect();
        let rest = part.conditions.iter().filter(|one| self.key(one).is_none()).cloned().collect();
        Ok((part, keys, rest))
    }

    /// Whether a condition has to be tested for pairs of rows.
    pub fn is_residual(&self, condition: &Expr) -> bool {
        self.key(condition).is_none() && !is_outer_only(condition)
    }
}
