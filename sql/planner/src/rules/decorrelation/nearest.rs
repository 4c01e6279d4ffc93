//! The nearest rows before or after a value of the outer row, such as the last price before a trade. They are the last
//! values of a window function over [rows and probes](super::running).
//!
//! Beside `b.country <> a.country`, the answer is the nearest row, or else the one before that row's *run* of equal countries.

use flott_expr::Expr;
use flott_table::over::{Extent, Offset, Pick, Unit};
use flott_table::unnest::Collection;
use flott_types::Type;

use super::outer::{Comparison, Lifted, Outer};
use super::running::{Probes, Reach};
use crate::exprs::{is_safe, predicate};
use crate::logical::{Aggregate, Analytic, Order, Over, Rel, Role, Unequal, Unnest, has_parameter};
use crate::settings::Revision;

/// Each of n nearest rows is taken from a copy of all n, so the cost is quadratic in this.
const NEAREST_MAX: usize = 32;
const PREVIOUS: Extent = Extent { unit: Unit::Rows, start: Some(Offset(-1)), end: Some(Offset(-1)) };

/// The rows, each with these values of the row before it. `ties` continue the order of the comparison.
fn with_previous(rows: Rel, comparison: &Comparison, ties: &[Order], values: &[Expr]) -> Rel {
    let Comparison { keys, name, inner, .. } = comparison;
    let mut rows = rows.filter_here(vec![predicate("IS NOT NULL", vec![inner.clone()])]);
    // No row is late for a subquery.
    rows.fields.iter_mut().for_each(|field| field.role = Role::Plain);
    let first = Order { expr: inner.clone(), descending: name.starts_with('>'), nulls_first: true };
    let previous = |value: &Expr| {
        (
            PREVIOUS,
            Analytic::Value { pick: Pick::Last, value: value.clone(), filter: None, skips_nulls: false },
        )
    };
    rows.analyze(Over {
        partition: keys.iter().map(|key| key.inner.clone()).collect(),
        order: [&[first], ties].concat(),
        calls: values.iter().map(previous).collect(),
    })
}

/// Of the values of the nearest row, and then of the row before its run, those of the one that differs from `outer`.
/// Each row has its compared value first.
fn of_other_row(both: &[Expr], unequal: &Unequal, outer: &Expr) -> Option<Vec<Expr>> {
    let (nearest, earlier) = both.split_at(both.len() / 2);
    let differs = [nearest, earlier].map(|row| unequal.differs(&row[0], outer));
    let chosen = |(nearest, earlier): (&Expr, &Expr)| {
        let none = Expr::null(nearest.ty.clone());
        Expr::call(
            "CASE",
            vec![differs[0].clone(), nearest.clone(), differs[1].clone(), earlier.clone(), none],
        )
        .ok()
    };
    nearest.iter().zip(earlier).skip(1).map(chosen).collect()
}

impl Outer<'_> {
    /// The comparison in the direction that `first` orders, and a limit on the distance, if there is one.
    fn prefix_within(
        &self,
        rel: &Rel,
        part: &Lifted,
        first: &Order,
    ) -> Option<(Comparison, Option<Comparison>)> {
        let may_sort = |comparison: &Comparison| self.may_sort(rel, part, comparison, Reach::NextRows);
        if let Some(prefix) = self.only_comparison(&part.conditions).filter(may_sort) {
            return Some((prefix, None));
        }
        let [low, high] = self.both_ends(&part.conditions).filter(|_| self.settings.avoids_pairs())?;
        let (near, far) = if first.descending { (high, low) } else { (low, high) };
        let is_safe = is_safe(&far.outer) || self.is_sortable(&far.outer);
        (near.inner == far.inner && is_safe && may_sort(&near)).then_some((near, Some(far)))
    }

    /// The `MAX` of the earlier values, or the `MIN` of the later ones, beside a `<>`.
    pub fn nearest_other_value(
        &self,
        rel: &Rel,
        part: &Lifted,
        calls: &[Aggregate],
        kind: Probes,
    ) -> Option<Lifted> {
        let order = Aggregate::only_extreme(calls)?;
        self.without_unequal(part)?;
        let value = self.local(part, &order.expr);
        let order = [Order { expr: Expr::column(0, value.ty.clone()), ..order }];
        let mut found =
            self.nearest(rel, &Lifted { columns: vec![value], ..part.clone() }, (&order, 1), kind)?;
        found.columns.pop();
        Some(found)
    }

    /// The first rows of a rank whose order starts at the outer value, with their numbers.
    pub fn nearest(
        &self,
        rel: &Rel,
        part: &Lifted,
        (order, limit): (&[Order], usize),
        kind: Probes,
    ) -> Option<Lifted> {
        let takes_several =
            self.settings.avoids_pairs() && self.settings.revision >= Revision::SEVERAL_NEAREST;
        let pick = match limit {
            1 => Pick::Last,
            2..=NEAREST_MAX if takes_several => Pick::Recent(limit as i64),
            _ => return None,
        };
        // An enclosing subquery would restore the event time, and the first pass would then drop late rows.
        let skips = limit == 1
            && self.settings.skips_equal_rows()
            && (rel.is_batch || !part.rel.has_expr(&has_parameter));
        let (known, unequal) = self.without_unequal(part).filter(|_| skips).unzip();
        let (first, ties) = order.split_first()?;
        let (comparison, far) = self.prefix_within(rel, known.as_ref().unwrap_or(part), first)?;
        let ties = if self.is_compared(part, &first.expr, &comparison.inner) { ties } else { order };
        let reversed = |key: &Order| Order {
            expr: self.local(part, &key.expr),
            descending: !key.descending,
            nulls_first: !key.nulls_first,
        };
        let mut ties = Vec::from_iter(ties.iter().map(reversed));
        let compared = unequal.iter().map(|unequal| unequal.sides[0].clone());
        // Both window functions must see the same runs.
        ties.extend(compared.clone().map(|expr| Order { expr, descending: false, nulls_first: true }));
        let read =
            compared.chain(part.columns.iter().cloned()).chain(far.iter().map(|far| far.inner.clone()));
        let read = Vec::from_iter(read.chain([Expr::boolean(true)]));
        let mut values = Vec::from_iter(ties.iter().map(|key| &key.expr).chain(&read).cloned());
        if !self.orders_compared(part, &first.expr, &comparison.inner)
            || first.descending != comparison.name.starts_with('<')
            || !values.iter().all(|value| !self.is_read_by(value) && is_safe(value))
        {
            return None;
        }
        let mut part = part.clone();
        if let Some(Lifted { rel: rows, .. }) = known {
            let width = rows.width();
            part.rel = with_previous(rows, &comparison, &ties, &read);
            values.extend(part.rel.columns().split_off(width));
        }
        let mut merged = self.merged(&part, &comparison, values, kind);
        let previous = merged.values.split_off(ties.len() + read.len());
        let read = merged.values.split_off(ties.len());
        merged.over.order.extend(merged.values.drain(..).zip(ties).map(|(expr, key)| Order { expr, ..key }));
        let last = |value: &Expr, filter: &Expr| {
            let (value, filter) = (value.clone(), Some(filter.clone()));
            (Extent::RUNNING, Analytic::Value { pick, value, filter, skips_nulls: false })
        };
        let is_row = read.last()?;
        let mut calls = Vec::from_iter(read.iter().map(|value| last(value, is_row)));
        if let Some(unequal) = &unequal {
            let starts_run = unequal.differs(&read[0], &previous[0]);
            calls.extend(previous.iter().map(|value| last(value, &starts_run)));
        }
        let (mut rel, mut columns) = merged.probes(calls);
        if let Some(unequal) = &unequal {
            columns =
                of_other_row(&columns, unequal, &self.substituted(&unequal.sides[1], &merged.conditions))?;
        }
        let (mut is_found, is_outer) = (columns.pop()?, kind == Probes::Rows { is_outer: true });
        let is_near = |far: &Comparison, value| self.substituted(&far.of(value), &merged.conditions);
        if pick != Pick::Last {
            // An array for each column lets the lowering prune those that nobody reads.
            let number = Expr::column(rel.width() + 1, Type::Int);
            let item = |array| Expr::call("$ITEM", vec![array, number.clone()]).ok();
            columns = columns.into_iter().map(item).collect::<Option<_>>()?;
            let on = Vec::from_iter(far.iter().filter_map(|far| Some(is_near(far, columns.pop()?))));
            rel = rel.unnest(Unnest {
                with_ordinality: true,
                is_outer,
                on,
                ..Unnest::new(is_found, Collection::Array)
            });
            columns.push(number.cast(&Type::BigInt).ok()?);
            return Some(merged.finished(rel, columns));
        }
        if let Some(far) = &far {
            // If the nearest row is too far, all are.
            is_found = is_near(far, columns.pop()?);
        }
        if !is_outer {
            rel = rel.filter(vec![is_found]);
        } else if far.is_some() {
            let if_found = |value: Expr| {
                Expr::call("CASE", vec![is_found.clone(), value.clone(), Expr::null(value.ty)]).ok()
            };
            columns = columns.into_iter().map(if_found).collect::<Option<_>>()?;
        }
        columns.push(Expr::bigint(1));
        Some(merged.finished(rel, columns))
    }
}
