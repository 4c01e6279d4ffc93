//! Subqueries over the rows up to a value of the outer row: a running total, or the last price before a trade.
//!
//! A join would give each outer row all those rows. Here the outer values are *probes*, which are sorted among the rows
//! of their key. A window function then passes over both once.

use flott_expr::Expr;
use flott_table::aggregate::Function;
use flott_table::over::{Extent, Pick};

use super::outer::{Comparison, Lifted, NULL_SAFE, Outer, computed, equal};
use crate::exprs::{intern, is_exact, only_overflows, predicate};
use crate::logical::{Aggregate, Analytic, Order, Over, Rel, Role};

/// Rows and probes in one relation.
struct Merged {
    rel: Rel,
    over: Over,
    is_probe: Expr,
    /// The columns of the values that rows have, and probes lack.
    values: Vec<Expr>,
    /// Those of a probe's parameters.
    conditions: Vec<Expr>,
}

impl Merged {
    /// The probes, with the results of functions over the rows before them.
    fn probes(self, calls: Vec<Analytic>) -> Lifted {
        let (width, calls) = (self.rel.width(), calls.into_iter().map(|call| (Extent::RUNNING, call)));
        let rel = self.rel.analyze(Over { calls: calls.collect(), ..self.over }).filter(vec![self.is_probe]);
        Lifted { columns: rel.columns().split_off(width), rel, conditions: self.conditions }
    }
}

impl Outer<'_> {
    /// The comparison of a part below the operator `rel`, if its rows may be sorted by it.
    fn prefix(&self, rel: &Rel, part: &Lifted) -> Option<Comparison> {
        let comparison = self.only_comparison(&part.conditions)?;
        let Comparison { keys, name, inner, outer, .. } = &comparison;
        let is_allowed = self.settings.accumulates_subqueries()
            && rel.ttl_ms == [None; 2]
            && (rel.is_batch || rel.updates && self.settings.state_ttl.is_zero())
            // Otherwise the join is refused, and with a reason.
            && (!keys.is_empty() || part.rel.is_bounded && self.rows.is_bounded);
        let is_plain = |one: &Expr| only_overflows(one) && is_exact(&one.ty);
        let are_plain =
            keys.iter().flat_map(|key| [&key.inner, &key.outer]).chain([inner, outer]).all(is_plain);
        (is_allowed && are_plain && *name != "<>" && inner.ty == outer.ty).then_some(comparison)
    }

    fn merged(&self, part: &Lifted, comparison: &Comparison, values: Vec<Expr>) -> Merged {
        let Comparison { keys, name, inner, outer, .. } = comparison;
        let domain = self.domain(&self.parameters(&part.conditions));
        let of_domain = |expr: &Expr| self.substituted(expr, &domain.conditions);
        let mut probes = Vec::from_iter(keys.iter().map(|key| &key.outer).chain([outer]).map(of_domain));
        let mut rows = Vec::from_iter(keys.iter().map(|key| &key.inner).chain([inner]).cloned());
        probes.push(Expr::boolean(true));
        rows.push(Expr::boolean(false));
        let mut conditions = Vec::new();
        for parameter in self.parameters(&part.conditions).into_values() {
            let column = Expr::column(intern(&mut probes, of_domain(&parameter)), parameter.ty.clone());
            conditions.push(equal(NULL_SAFE, column, parameter));
        }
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
        let (mut partition, is_probe) = (rel.columns(), rel.column(keys.len() + 1));
        let values = partition.split_off(first_value);
        partition.truncate(keys.len());
        // A probe comes before its ties if they do not count. One that is NULL comes before all rows.
        let order =
            [(rel.column(keys.len()), name.starts_with('>')), (is_probe.clone(), !name.ends_with('='))];
        let order = order.map(|(expr, descending)| Order { expr, descending, nulls_first: true }).into();
        Merged { rel, over: Over { partition, order, calls: Vec::new() }, is_probe, values, conditions }
    }

    /// The aggregates of `rel`, which has no keys, for each value of the parameters.
    pub fn running(&self, rel: &Rel, part: &Lifted, calls: &[Aggregate]) -> Option<Lifted> {
        let comparison = self.prefix(rel, part)?;
        let mut values = Vec::new();
        let mut column = |expr: &Expr| {
            let value = self.local(part, expr);
            (!self.is_read_by(&value) && value.is_deterministic()).then(|| intern(&mut values, value))
        };
        let places = |call: &Aggregate| {
            use Function::{Avg, Count, Max, Min, Sum};
            // A filter may keep its argument from overflowing.
            let may_compute =
                |value: &Expr| !value.can_fail() || only_overflows(value) && call.filter.is_none();
            let is_cheap = matches!(call.function, Count | Sum | Avg | Min | Max) && !call.is_distinct;
            (is_cheap && call.argument.iter().chain(&call.filter).all(may_compute)).then_some(())?;
            let argument = call.argument.as_ref().map_or(Some(None), |value| column(value).map(Some))?;
            Some((argument, column(call.filter.as_ref().unwrap_or(&Expr::boolean(true)))?))
        };
        let places: Vec<_> = calls.iter().map(places).collect::<Option<_>>()?;
        let merged = self.merged(part, &comparison, values);
        let analytic = |(call, (argument, filter)): (&Aggregate, (Option<usize>, usize))| {
            let [argument, filter] =
                [argument, Some(filter)].map(|at| at.map(|at| merged.values[at].clone()));
            Analytic::Aggregate(Aggregate { argument, filter, ..call.clone() })
        };
        let calls = calls.iter().zip(places).map(analytic).collect();
        Some(merged.probes(calls))
    }

    /// The first row of a rank whose order starts at the outer value, with its number.
    pub fn nearest(&self, rel: &Rel, part: &Lifted, order: &[Order]) -> Option<Lifted> {
        let (Some(comparison), [first, ties @ ..]) = (self.prefix(rel, part), order) else { return None };
        let ties = Vec::from_iter(ties.iter().map(|key| (self.local(part, &key.expr), key)));
        let values = ties.iter().map(|(value, _)| value).chain(&part.columns).cloned();
        let values = Vec::from_iter(values.chain([Expr::boolean(true)]));
        let is_plain =
            |value: &Expr| !self.is_read_by(value) && value.is_deterministic() && !value.can_fail();
        if self.local(part, &first.expr) != comparison.inner
            || first.descending != comparison.name.starts_with('<')
            || !values.iter().all(is_plain)
        {
            return None;
        }
        let mut merged = self.merged(part, &comparison, values);
        let read = merged.values.split_off(ties.len());
        let reversed = |(expr, (_, key)): (Expr, (Expr, &Order))| Order {
            expr,
            descending: !key.descending,
            nulls_first: !key.nulls_first,
        };
        merged.over.order.extend(merged.values.drain(..).zip(ties).map(reversed));
        let is_row = read.last().cloned();
        let last =
            |value| Analytic::Value { pick: Pick::Last, value, filter: is_row.clone(), skips_nulls: false };
        let Lifted { rel, mut columns, conditions } = merged.probes(read.into_iter().map(last).collect());
        let rel = rel.filter(Vec::from_iter(columns.pop()));
        columns.push(Expr::bigint(1));
        Some(Lifted { rel: computed(rel, &mut columns), columns, conditions })
    }
}
