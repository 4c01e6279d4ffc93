//! Aggregates of the rows up to a value of the outer row, such as a running total, or of a `band` around that value.
//!
//! A join would give each outer row all those rows. Here the outer values are *probes*, which are sorted among the rows
//! of their key. A window function then passes over both once.

use flott_expr::Expr;
use flott_table::aggregate::Function;
use flott_table::over::Extent;
use flott_types::Type;

use super::outer::{Comparison, Lifted, Outer, SATURATING_CAST, computed, equal, saturating};
use crate::exprs::{ExprExt, intern, is_safe, predicate, widens};
use crate::logical::{Aggregate, Analytic, NULL_SAFE, Op, Order, Over, Rel, Role, narrowed};
use crate::settings::Revision;

const WIDE: Type = Type::Decimal(38, 0);

/// What is sorted among the rows.
#[derive(Clone, Copy, PartialEq)]
pub enum Probes {
    /// The distinct values of the parameters. The result is a part of the subquery.
    Values,
    /// The outer rows, so that no join follows. The result has their columns first, and no conditions.
    Rows { is_outer: bool },
}

/// Which results a row decides. On a stream it costs as much.
#[derive(Clone, Copy, PartialEq)]
pub enum Reach {
    /// Those up to the next few rows.
    NextRows,
    /// All later ones. That is cheap near the end of the order, as for an event time. If each row is a probe too, its pairs cost no less.
    End,
}

/// Rows and probes in one relation.
pub struct Merged {
    rel: Rel,
    pub over: Over,
    is_probe: Expr,
    /// The columns of the values that rows have, and probes lack.
    pub values: Vec<Expr>,
    /// Those of a probe's parameters.
    pub conditions: Vec<Expr>,
    /// Those of an outer row, if that is the probe.
    carried: Option<Vec<Expr>>,
}

impl Merged {
    /// The probes, and the results of functions over their frames.
    pub fn probes(&self, calls: Vec<(Extent, Analytic)>) -> (Rel, Vec<Expr>) {
        let over = Over { calls, ..self.over.clone() };
        let rel = self.rel.clone().analyze(over).filter(vec![self.is_probe.clone()]);
        let results = rel.columns().split_off(self.rel.width());
        (rel, results)
    }

    /// Sorts rows and probes with equal values by a second comparison, of a value of the row and one of the probe.
    fn break_ties(&mut self, name: &str, [inner, outer]: [Expr; 2]) -> Option<()> {
        let (marker, is_probe) = (self.over.order.pop()?, self.is_probe.clone());
        // A NULL passes no comparison, so such a probe comes first and such a row last.
        let is_last = [predicate("NOT", vec![is_probe.clone()]), predicate("IS NULL", vec![inner.clone()])];
        let value = Expr::call("CASE", vec![is_probe, outer, inner]).ok()?;
        self.over.order.extend([
            Order { expr: predicate("AND", is_last.into()), descending: false, nulls_first: true },
            Order { expr: value, descending: name.starts_with('>'), nulls_first: true },
            Order { nulls_first: !name.ends_with('='), ..marker },
        ]);
        Some(())
    }

    pub fn finished(self, rel: Rel, mut columns: Vec<Expr>) -> Lifted {
        let rel = computed(rel, &mut columns);
        match self.carried {
            Some(carried) => Lifted { rel, columns: [carried, columns].concat(), conditions: Vec::new() },
            None => Lifted { rel, columns, conditions: self.conditions },
        }
    }
}

/// Whether it is a standard deviation or a variance whose type has room. It is also computed where no probe asks for it.
fn is_spread(call: &Aggregate) -> bool {
    let (Function::Other(definition), Some(argument), false) =
        (call.function, &call.argument, call.is_distinct)
    else {
        return false;
    };
    let power = match definition.id {
        "StddevPop" | "StddevSamp" => 1,
        "VarPop" | "VarSamp" => 2,
        _ => return false,
    };
    match (&argument.ty, &call.ty) {
        (Type::Decimal(digits, scale), Type::Decimal(room, own)) => power * (digits - scale) < room - own,
        (ty, _) => power == 1 || !ty.is_integer(),
    }
}

impl Outer<'_> {
    /// Whether the rows of a part below the operator `rel` may be sorted by a comparison.
    pub fn may_sort(&self, rel: &Rel, part: &Lifted, comparison: &Comparison, reach: Reach) -> bool {
        let Comparison { keys, name, inner, outer, .. } = comparison;
        let is_cheap = match part.rel.role_of(inner) {
            Role::ProcessingTime => false,
            role if role.is_row_time() && !part.rel.updates => true,
            _ => {
                self.settings.spares_changing_pairs()
                    && (reach == Reach::NextRows || self.has_all_rows_of(part, comparison))
            }
        };
        let is_allowed = self.settings.accumulates_subqueries()
            && rel.ttl_ms == [None; 2]
            && (rel.is_batch || rel.updates && is_cheap && self.settings.state_ttl.is_zero())
            // Otherwise the join is refused, and with a reason.
            && (!keys.is_empty() || part.rel.is_bounded && self.rows.is_bounded);
        let are_plain = keys
            .iter()
            .flat_map(|key| [&key.inner, &key.outer])
            .chain([inner, outer])
            .all(|one| self.is_sortable(one));
        is_allowed && are_plain && *name != "<>" && inner.ty == outer.ty
    }

    /// Whether an expression over the part's columns is the compared value. The part may have computed a copy of that.
    pub fn is_compared(&self, part: &Lifted, value: &Expr, compared: &Expr) -> bool {
        let (mut both, mut rel) = ([self.local(part, value), compared.clone()], &part.rel);
        let are_equal = |[value, compared]: &[Expr; 2]| {
            value == compared || self.settings.sorts_cast_values() && saturating(value) == *compared
        };
        while let Op::Calc { project, .. } = &rel.op
            && !are_equal(&both)
            && self.settings.spares_more_pairs()
            && both.iter().all(|value| value.can_inline(project))
        {
            (both, rel) = (both.map(|value| value.inline(project)), &rel.inputs[0]);
        }
        are_equal(&both) && both[0].is_deterministic()
    }

    /// The same, but the compared value may also be a cast of it that keeps its order, and perhaps makes ties.
    pub fn orders_compared(&self, part: &Lifted, value: &Expr, compared: &Expr) -> bool {
        let keeps_order = |from: &Type, to: &Type| match (from, to) {
            (Type::Timestamp(_), Type::Date | Type::Timestamp(_)) | (Type::Date, Type::TimestampLtz(_)) => {
                true
            }
            _ => widens(from, to),
        };
        self.is_compared(part, value, compared)
            || matches!(compared.as_call(), Some(("CAST" | SATURATING_CAST, [uncast]))
                if self.settings.sorts_cast_values()
                    && keeps_order(&uncast.ty, &compared.ty)
                    && self.orders_compared(part, value, uncast))
    }

    pub fn merged(&self, part: &Lifted, comparison: &Comparison, values: Vec<Expr>, kind: Probes) -> Merged {
        let Comparison { keys, name, inner, outer, .. } = comparison;
        let domain = match kind {
            Probes::Values => self.domain(&self.parameters(&part.conditions)),
            Probes::Rows { .. } => {
                Lifted { rel: self.rows.clone(), columns: self.rows.columns(), conditions: Vec::new() }
            }
        };
        let of_domain =
            |expr: &Expr| self.substituted(expr, &domain.conditions).replace(&mut |part| self.value_of(part));
        let mut probes = Vec::from_iter(keys.iter().map(|key| &key.outer).chain([outer]).map(of_domain));
        let mut rows = Vec::from_iter(keys.iter().map(|key| &key.inner).chain([inner]).cloned());
        probes.push(Expr::null(Type::Boolean));
        rows.push(Expr::boolean(true));
        let mut conditions = Vec::new();
        for parameter in self.parameters(&part.conditions).into_values() {
            let column = Expr::column(intern(&mut probes, of_domain(&parameter)), parameter.ty.clone());
            conditions.push(equal(NULL_SAFE, column, parameter));
        }
        let carry = |column: &Expr| Expr::column(intern(&mut probes, column.clone()), column.ty.clone());
        let carried = (kind != Probes::Values).then(|| domain.columns.iter().map(carry).collect());
        rows.extend(probes[rows.len()..].iter().map(|probe| Expr::null(probe.ty.clone())));
        let first_value = probes.len();
        probes.extend(values.iter().map(|value| Expr::null(value.ty.clone())));
        rows.extend(values);
        let compared = keys.iter().filter(|key| key.name == "=").map(|key| &key.inner).chain([inner]);
        let known = compared.map(|value| predicate("IS NOT NULL", vec![value.clone()])).collect();
        let mut rel =
            Rel::union(vec![part.rel.clone().filter(known).project(rows), domain.rel.project(probes)]);
        // No row is late for a subquery.
        rel.fields.iter_mut().for_each(|field| field.role = Role::Plain);
        let (mut partition, marker) = (rel.columns(), rel.column(keys.len() + 1));
        let values = partition.split_off(first_value);
        partition.truncate(keys.len());
        // A probe comes before its ties if they do not count. One that is NULL comes before all rows.
        let order = vec![
            Order { expr: rel.column(keys.len()), descending: name.starts_with('>'), nulls_first: true },
            Order { expr: marker.clone(), descending: false, nulls_first: !name.ends_with('=') },
        ];
        let is_probe = predicate("IS NULL", vec![marker]);
        let over = Over { partition, order, calls: Vec::new() };
        Merged { rel, over, is_probe, values, conditions, carried }
    }

    /// The aggregates of `rel`, which has no keys, for each value of the parameters.
    pub fn running(&self, rel: &Rel, part: &Lifted, calls: &[Aggregate], kind: Probes) -> Option<Lifted> {
        self.others(rel, part, calls, kind)
            .or_else(|| self.one_pass(rel, part, calls, kind))
            .or_else(|| self.between(rel, part, calls, kind))
            .or_else(|| self.spanning(rel, part, calls, kind))
            .or_else(|| self.except(rel, part, calls, kind))
            .or_else(|| self.nearest_other_value(rel, part, calls, kind))
    }

    pub fn one_pass(&self, rel: &Rel, part: &Lifted, calls: &[Aggregate], kind: Probes) -> Option<Lifted> {
        let pass = |part: &Lifted| self.plain_pass(rel, part, calls, kind);
        self.with_period_as_key(part).and_then(|part| pass(&part)).or_else(|| pass(part))
    }

    fn plain_pass(&self, rel: &Rel, part: &Lifted, calls: &[Aggregate], kind: Probes) -> Option<Lifted> {
        let takes_more = self.settings.avoids_pairs()
            && (self.settings.uses_batch_operators()
                || !rel.is_batch && self.settings.revision >= Revision::SLIDES_BANDS);
        // On a stream, a row then costs as much as its frame holds. Its pairs cost that only if each row is a probe too.
        let may_grow =
            |comparison: &Comparison| takes_more && (rel.is_batch || self.has_all_rows_of(part, comparison));
        let (first, tie) = self.tie_broken(&part.conditions).map(|[first, tie]| (first, tie)).unzip();
        let prefix = first.or_else(|| self.only_comparison(&part.conditions)).filter(|found| {
            let is_ascending = found.name.starts_with('<');
            let is_nearest = |call: &Aggregate| {
                call.function == if is_ascending { Function::Max } else { Function::Min }
                    && call.filter.is_none()
                    && call
                        .argument
                        .as_ref()
                        .is_some_and(|value| self.orders_compared(part, value, &found.inner))
            };
            let reach = if calls.iter().all(is_nearest) { Reach::NextRows } else { Reach::End };
            // Otherwise a new row would change the results of all earlier rows, and not only those of the probes.
            let may_descend = self.settings.spares_changing_pairs()
                && (reach == Reach::NextRows || self.has_all_rows_of(part, found));
            (rel.is_batch || is_ascending || may_descend) && self.may_sort(rel, part, found, reach)
        });
        let may_slide = |comparison: &Comparison| {
            may_grow(comparison) && self.may_sort(rel, part, comparison, Reach::End)
        };
        let (comparison, mut framed) =
            self.frames(part, calls).filter(|found| may_slide(&found.0)).or_else(|| {
                let band = || self.band(&part.conditions).filter(|found| may_slide(&found.0));
                let (comparison, frame) = prefix.map(|prefix| (prefix, Extent::RUNNING)).or_else(band)?;
                Some((comparison, calls.iter().map(|call| (frame, call.clone())).collect()))
            })?;
        let mut values = Vec::new();
        for (_, call) in &mut framed {
            use Function::{Avg, Count, Max, Min, Sum};
            let is_fit = match call.function {
                Count | Sum | Avg | Min | Max => !call.is_distinct || may_grow(&comparison),
                _ => takes_more && is_spread(call),
            };
            is_fit.then_some(())?;
            // A result that no probe asks for must not overflow.
            if call.ty.is_integer() && (call.function == Sum || is_spread(call)) {
                let ty = if call.function == Sum { WIDE } else { Type::BigInt };
                (call.argument, call.ty) = (Some(call.argument.take()?.cast(&ty).ok()?), ty);
            }
            call.filter.get_or_insert(Expr::boolean(true));
            for expr in call.exprs_mut() {
                let value =
                    Some(self.local(part, expr)).filter(|value| !self.is_read_by(value) && is_safe(value))?;
                *expr = Expr::column(intern(&mut values, value), expr.ty.clone());
            }
        }
        let tie = tie.map(|tie| (intern(&mut values, tie.inner.clone()), tie));
        let mut merged = self.merged(part, &comparison, values, kind);
        if framed.iter().any(|(frame, _)| *frame != Extent::RUNNING) {
            merged.over.order.truncate(1);
        } else if let Some((at, tie)) = tie {
            let outer = self.substituted(&tie.outer, &merged.conditions);
            merged.break_ties(tie.name, [merged.values[at].clone(), outer])?;
        }
        let analytic = |(frame, mut call): (Extent, Aggregate)| {
            call.exprs_mut().for_each(|expr| *expr = expr.inline(&merged.values));
            (frame, Analytic::Aggregate(call))
        };
        let (rel, results) = merged.probes(framed.into_iter().map(analytic).collect());
        let results = results
            .into_iter()
            .zip(calls)
            .map(|(result, call)| narrowed(call.function, result, &call.ty).ok());
        Some(merged.finished(rel, results.collect::<Option<_>>()?))
    }
}
