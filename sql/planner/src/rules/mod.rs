//! The optimizer. Each rule is one file, and `stages` lists them in order.

mod aggregate_pushdown;
mod array_join;
mod as_of_join;
mod calendar_keys;
mod conditional_aggregates;
pub(crate) mod decorrelation;
mod distance_join;
mod false_filter_elimination;
mod hidden_equality;
mod join_elimination;
mod join_reordering;
mod null_safe_equality;
mod or_expansion;
mod or_factoring;
mod outer_join_simplification;
mod outer_to_anti_join;
mod partner_limit;
mod predicate_pushdown;
mod properties;
mod reads;
mod reuse_filters;
mod rewrite;
mod semi_join_reduction;
mod stages;
#[cfg(test)]
pub(crate) mod testing;
mod volatile_conditions;

pub use stages::optimize;
