//! The rules in their order. Each passes over the tree once, so planning ends without a fixed point.
//!
//! A rule keeps the fields of every node that it replaces, its time attributes, its hints and whether it updates: the
//! binder has checked the query against them. Only the input of a rank or grouping that updates may start to. No rule computes an
//! expression that can fail for a new row, except that a join's key is computed even if the other side turns out empty.

use flott_schema::Result;

use super::rewrite::Rewrite;
use super::{
    aggregate_pushdown, array_join, as_of_join, calendar_keys, conditional_aggregates, decorrelation,
    distance_join, false_filter_elimination, hidden_equality, join_elimination, join_reordering,
    null_safe_equality, or_expansion, or_factoring, outer_join_simplification, outer_to_anti_join,
    partner_limit, predicate_pushdown, reuse_filters, semi_join_reduction, volatile_conditions,
};
use crate::former::Feature;
use crate::logical::Rel;
use crate::settings::{PlannerSettings, Revision};

#[derive(Clone, Copy)]
enum Applies {
    Always,
    InBatch,
    /// It makes semi joins.
    WithBatchOperators,
    /// It makes several joins of one.
    Expanding,
    ExpandingWithBatchOperators,
    /// It changes how often an expression is computed, and which keys are unique.
    AvoidingPairs,
    SparingMorePairs,
    WithSemiJoinsOfStreams,
}

const RULES: [(&str, Applies, Rewrite); 19] = [
    ("or_factoring", Applies::Always, or_factoring::RULE),
    ("outer_join_simplification", Applies::Always, outer_join_simplification::RULE),
    ("predicate_pushdown", Applies::Always, predicate_pushdown::RULE),
    ("reuse_filters", Applies::Always, reuse_filters::RULE),
    ("false_filter_elimination", Applies::InBatch, false_filter_elimination::RULE),
    ("outer_to_anti_join", Applies::WithBatchOperators, outer_to_anti_join::RULE),
    ("outer_to_anti_join", Applies::WithSemiJoinsOfStreams, outer_to_anti_join::ON_OTHER_STREAMS),
    ("join_elimination", Applies::InBatch, join_elimination::RULE),
    ("join_reordering", Applies::Always, join_reordering::RULE),
    ("calendar_keys", Applies::SparingMorePairs, calendar_keys::RULE),
    ("as_of_join", Applies::AvoidingPairs, as_of_join::RULE),
    ("distance_join", Applies::AvoidingPairs, distance_join::RULE),
    ("partner_limit", Applies::AvoidingPairs, partner_limit::RULE),
    ("conditional_aggregates", Applies::AvoidingPairs, conditional_aggregates::RULE),
    ("aggregate_pushdown", Applies::AvoidingPairs, aggregate_pushdown::RULE),
    ("array_join", Applies::AvoidingPairs, array_join::RULE),
    ("or_expansion", Applies::ExpandingWithBatchOperators, or_expansion::OUTER),
    ("or_expansion", Applies::Expanding, or_expansion::RULE),
    ("semi_join_reduction", Applies::WithBatchOperators, semi_join_reduction::RULE),
];

pub fn optimize(mut rel: Rel, settings: &PlannerSettings) -> Result<Rel> {
    if settings.simplifies_conditions() && !settings.without_rewrites {
        if settings.revision >= Revision::SKIPS_EQUAL_ROWS {
            hidden_equality::RULE.apply("hidden_equality", &mut rel, settings);
        }
        null_safe_equality::RULE.apply("null_safe_equality", &mut rel, settings);
    }
    let keeps_all = !settings.is_batch && settings.state_ttl.is_zero();
    if keeps_all && settings.accumulates_subqueries() && !settings.without_rewrites {
        outer_to_anti_join::ON_STREAMS.apply("outer_to_anti_join", &mut rel, settings);
    }
    let mut rel = decorrelation::remove(rel, settings)?;
    reuse_filters::AS_WRITTEN.apply("reuse_filters", &mut rel, settings);
    let optimizes = settings.has(Feature::Optimizer) && !settings.without_rewrites;
    for (name, applies, rewrite) in RULES.into_iter().filter(|_| optimizes) {
        let is_on = match applies {
            Applies::Always => true,
            Applies::InBatch => settings.is_batch,
            Applies::WithBatchOperators => settings.uses_batch_operators(),
            Applies::AvoidingPairs => settings.avoids_pairs(),
            Applies::SparingMorePairs => settings.spares_more_pairs(),
            Applies::WithSemiJoinsOfStreams => settings.has_semi_joins(),
            Applies::Expanding => settings.expands_disjunctions(),
            Applies::ExpandingWithBatchOperators => {
                settings.expands_disjunctions() && settings.uses_batch_operators()
            }
        };
        if is_on {
            rewrite.apply(name, &mut rel, settings);
        }
    }
    if settings.pins_outer_conditions() {
        volatile_conditions::RULE.apply("volatile_conditions", &mut rel, settings);
    }
    Ok(rel)
}
