//! Aggregates by all keys first, so that grouping sets copy groups instead of rows.

use flott_schema::Result;
use flott_syntax::Span;
use flott_table::aggregate::Function;
use flott_types::Type;

use crate::bind::binder::Binder;
use crate::bind::scope::{Grouping, set_number};
use crate::exprs::intern;
use crate::logical::{Aggregate, Rel};

/// The sums of the finest groups are results too, so they may overflow.
fn parts(call: &Aggregate) -> Option<Vec<Aggregate>> {
    let is_own_part = call.function == Function::Sum && !call.is_distinct && call.ty != Type::Float;
    if is_own_part { Some(vec![call.clone()]) } else { call.parts() }
}

impl Grouping {
    /// Applies if one set has all keys, as in `ROLLUP` and `CUBE`. Other sets could have far fewer groups than that.
    pub(super) fn over_finest(
        &mut self,
        rel: &Rel,
        calls: &[Aggregate],
        binder: &mut Binder,
        span: Span,
    ) -> Result<Option<Rel>> {
        let keys = self.keys.len();
        let has_finest = keys > 0 && self.sets.iter().any(|set| (0..keys).all(|key| set.contains(&key)));
        let applies = has_finest && binder.planner.settings.uses_batch_operators();
        let Some(parts) = calls.iter().map(parts).collect::<Option<Vec<_>>>().filter(|_| applies) else {
            return Ok(None);
        };
        let mut first = Vec::new();
        let places: Vec<Vec<usize>> = parts
            .into_iter()
            .map(|parts| parts.into_iter().map(|part| intern(&mut first, part)).collect())
            .collect();
        let finest = rel.clone().group(self.keys.clone(), first.clone()).at(span);
        let merging = first.iter().enumerate().map(|(at, call)| call.merging(finest.column(keys + at)));
        let (merging, own) = (merging.collect(), finest.columns()[..keys].to_vec());
        let merged = Grouping { keys: own, sets: self.sets.clone() }
            .over_copies(finest, merging, binder, span)?
            .at(span);
        let mut project = merged.columns()[..=keys].to_vec();
        for (call, places) in calls.iter().zip(places) {
            project
                .push(call.combined(&Vec::from_iter(places.iter().map(|at| merged.column(keys + 1 + at))))?);
        }
        self.keys.push(set_number());
        Ok(Some(merged.project(project)))
    }
}
