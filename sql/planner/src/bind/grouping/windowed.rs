//! Puts an aggregate directly on its window, where it needs no copy of a row for each window.

use flott_expr::Expr;
use flott_schema::Result;
use flott_syntax::Span;

use crate::bind::binder::Binder;
use crate::bind::scope::Grouping;
use crate::exprs::{ExprExt, columns, intern};
use crate::logical::{Aggregate, Op, Rel, Window, Windowing};

impl Grouping {
    /// Inlines the projections above a window, and makes the copies for grouping sets below it.
    pub(super) fn over_slices(
        &self,
        mut rel: &Rel,
        mut calls: Vec<Aggregate>,
        binder: &mut Binder,
        span: Span,
    ) -> Result<Option<Rel>> {
        let mut keys = self.keys.clone();
        while let Op::Calc { filter, project } = &rel.op
            && filter.is_empty()
        {
            for expr in keys.iter_mut().chain(calls.iter_mut().flat_map(Aggregate::exprs_mut)) {
                if columns([&*expr]).last() >= Some(&project.len()) || !expr.can_inline(project) {
                    return Ok(None);
                }
                *expr = expr.inline(project);
            }
            rel = &rel.inputs[0];
        }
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
