//! Puts an aggregate directly on its window, where it needs no copy of a row for each window.

use flott_expr::Expr;
use flott_schema::Result;
use flott_syntax::Span;
use flott_table::aggregate::Function;
use flott_types::Type;

use crate::bind::binder::Binder;
use crate::bind::scope::Grouping;
use crate::exprs::{ExprExt, columns, intern, is_safe};
use crate::logical::{Aggregate, Op, Rel, Window, Windowing};

/// Whether it may be computed for windows that a condition refuses. A wide sum is taken not to overflow.
fn is_harmless(call: &Aggregate) -> bool {
    let never_fails = match call.function {
        Function::Count | Function::Avg | Function::Min | Function::Max => true,
        Function::Sum => call.ty == Type::BigInt || !call.ty.is_integer(),
        Function::Other(_) | Function::User(_) => false,
    };
    never_fails && call.exprs().all(is_safe)
}

impl Grouping {
    /// Inlines the projections above a window. What reads only the window's columns is computed after the aggregate.
    pub(super) fn over_slices(
        &self,
        mut rel: &Rel,
        mut calls: Vec<Aggregate>,
        binder: &mut Binder,
        span: Span,
    ) -> Result<Option<Rel>> {
        let (mut keys, mut conditions) = (self.keys.clone(), Vec::new());
        while let Op::Calc { filter, project } = &rel.op {
            let arguments = calls.iter_mut().flat_map(Aggregate::exprs_mut);
            for expr in keys.iter_mut().chain(&mut conditions).chain(arguments) {
                if columns([&*expr]).last() >= Some(&project.len()) || !expr.can_inline(project) {
                    return Ok(None);
                }
                *expr = expr.inline(project);
            }
            conditions.splice(..0, filter.iter().cloned());
            rel = &rel.inputs[0];
        }
        if conditions.is_empty() && rel.grouped_window(&keys, &calls).is_some() {
            return self.on_window(rel, keys, calls, binder, span);
        } else if !matches!(rel.op, Op::Window(_)) || !binder.planner.settings.slices_below_bounds() {
            return Ok(None);
        }
        let start = rel.width() - 3;
        let place =
            |column: usize| keys.iter().position(|key| column >= start && key.as_column() == Some(column));
        let after = |expr: &Expr| {
            let read = columns([expr]);
            (expr.is_deterministic() && !read.is_empty() && read.iter().all(|at| place(*at).is_some()))
                .then(|| expr.remap(|at| place(at).unwrap_or_default()))
        };
        let computed =
            Vec::from_iter(keys.iter().map(|key| after(key).filter(|_| key.as_column().is_none())));
        // A repeated bound keeps the place of such a key.
        let own = keys
            .iter()
            .zip(&computed)
            .map(|(key, later)| later.as_ref().map_or(key.clone(), |_| rel.column(start)));
        let own = Vec::from_iter(own);
        let Some(later) = conditions.iter().map(after).collect::<Option<Vec<_>>>() else { return Ok(None) };
        let is_sliced = rel.fused_window(&own, &calls).or(rel.counted_window(&own, &calls, true)).is_some();
        let may_filter = is_sliced && own.iter().all(is_safe) && calls.iter().all(is_harmless);
        if place(start).is_none()
            || rel.grouped_window(&own, &calls).is_none()
            || !(later.is_empty() || may_filter)
        {
            return Ok(None);
        }
        let grouped = match later.is_empty() && self.sets.len() == 1 {
            true => Some(rel.clone().group(own, calls)),
            false => self.on_window(rel, own, calls, binder, span)?,
        };
        Ok(grouped.map(|grouped| {
            let mut project = grouped.columns();
            project
                .iter_mut()
                .zip(computed)
                .for_each(|(column, key)| *column = key.unwrap_or(column.clone()));
            grouped.at(span).filter_here(later).project(project)
        }))
    }

    /// Makes the copies for grouping sets below the window.
    fn on_window(
        &self,
        rel: &Rel,
        mut keys: Vec<Expr>,
        mut calls: Vec<Aggregate>,
        binder: &mut Binder,
        span: Span,
    ) -> Result<Option<Rel>> {
        let Some(window) = rel.grouped_window(&keys, &calls) else { return Ok(None) };
        let is_by_clock = window.is_processing_time && matches!(window.windowing, Windowing::Aligned(_));
        if !binder.planner.settings.slices_all_windows() || !(window.overlaps() || is_by_clock) {
            return Ok(None);
        } else if self.sets.len() == 1 {
            return Ok(Some(rel.clone().group(keys, calls)));
        }
        let from = &rel.inputs[0];
        // The position of each key that is a column of the window, and which of them it is.
        let bound = |(at, key): (usize, &Expr)| Some((at, key.as_column()?.checked_sub(from.width())?));
        let bounds = Vec::from_iter(keys.iter().enumerate().filter_map(bound));
        if !bounds.iter().all(|(at, _)| self.sets.iter().all(|set| set.contains(at))) {
            return Ok(None);
        }
        bounds.iter().for_each(|(at, _)| keys[*at] = Expr::boolean(true));
        let (mut time, mut values, first) = (window.time.clone(), Vec::new(), keys.len() + 1);
        for expr in calls.iter_mut().flat_map(Aggregate::exprs_mut).chain([&mut time]) {
            *expr = expr.replace(&mut |part| {
                part.as_column()
                    .map(|_| Expr::column(first + intern(&mut values, part.clone()), part.ty.clone()))
            });
        }
        let copies =
            Grouping { keys, sets: self.sets.clone() }.expanded(from.clone(), &values, binder, span)?;
        let windowed = copies.window(Window { time, ..window.clone() }).at(rel.span);
        let mut keys = windowed.columns()[..first].to_vec();
        bounds.iter().for_each(|(at, bound)| keys[*at] = windowed.column(first + values.len() + bound));
        Ok(Some(windowed.group(keys, calls)))
    }
}
