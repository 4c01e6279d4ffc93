//! Finds the scans whose rows matter only if a hash join has their key.

use flott_expr::Expr;
use flott_table::batch::join::JoinKind;
use flott_types::runtime_filter::RuntimeFilter;

use super::node::Step;
use super::plan::Plan;
use super::steps::Batch;
use crate::exprs::{ExprExt, only_overflows, widened_column};

/// A key of a join's build side, and what it filters.
pub struct Link {
    pub join: usize,
    pub key: usize,
    pub filter: RuntimeFilter,
    /// Scans, each with a column.
    pub scans: Vec<(usize, usize)>,
}

/// Whether a row can fail them by more than an overflow. Such a failure should not depend on when a filter is complete.
fn may_fail<'a>(exprs: impl IntoIterator<Item = &'a Expr>) -> bool {
    !exprs.into_iter().all(only_overflows)
}

impl Plan {
    pub(super) fn runtime_filters(&self) -> Vec<Link> {
        if !self.settings.uses_batch_operators()
            || self.settings.without_runtime_filters
            || self.letter_scan().is_some()
        {
            return Vec::new();
        }
        let mut readers = vec![0; self.nodes.len()];
        self.nodes.iter().flat_map(|(_, inputs)| inputs).chain(&self.roots).for_each(|at| readers[*at] += 1);
        let mut links = Vec::new();
        for (join, (node, inputs)) in self.nodes.iter().enumerate() {
            let Step::HashJoin(step) = &node.step else { continue };
            let (spec, probe) = (&step.spec, 1 - step.spec.build);
            if spec.kind == JoinKind::NotIn || spec.kind.alone(probe) == Some(false) {
                continue;
            }
            for key in (0..spec.keys()).filter(|key| !spec.null_safe[*key]) {
                let mut link = Link { join, key, filter: RuntimeFilter::default(), scans: Vec::new() };
                if spec.types.iter().all(|types| RuntimeFilter::supports(&types[key])) {
                    self.trace(inputs[probe], key, &readers, &mut link);
                }
                links.extend((!link.scans.is_empty()).then_some(link));
            }
        }
        links
    }

    /// Adds the scans from which a column of a node has its values.
    fn trace(&self, at: usize, column: usize, readers: &[usize], link: &mut Link) {
        let (node, inputs) = &self.nodes[at];
        let sources = match &node.step {
            _ if readers[at] > 1 || node.retracts() || !RuntimeFilter::supports(&node.types[column]) => {
                return;
            }
            Step::Scan(source) => {
                let is_stored = column < source.info.columns.len() && source.scan.is_rereadable();
                let is_used = is_stored && source.scan.with_runtime_filter(column, &link.filter).is_some();
                return link.scans.extend(is_used.then_some((at, column)));
            }
            Step::Calc { filter, project } if !may_fail(filter.iter().chain(project)) => {
                let from = widened_column(&project[column])
                    .filter(|from| from.ty.is_integer() == node.types[column].is_integer());
                Vec::from_iter(from.and_then(Expr::as_column).map(|from| (0, from)))
            }
            Step::Union => (0..inputs.len()).map(|input| (input, column)).collect(),
            Step::Batch(Batch::Aggregate(spec))
                if column < spec.keys && spec.calls.iter().all(|call| call.function.is_basic()) =>
            {
                vec![(0, column)]
            }
            Step::HashJoin(step) if !may_fail(&step.condition) => {
                let (spec, width) = (&step.spec, step.spec.types[0].len());
                let (side, own) =
                    spec.output[column].checked_sub(width).map_or((0, spec.output[column]), |own| (1, own));
                // Without its partners, a row of the other side must not come out by itself.
                let is_safe = |side: usize| spec.kind.alone(1 - side) != Some(false);
                // Its partners have the same key.
                let sides = [side].into_iter().chain((own < spec.keys()).then_some(1 - side));
                sides.take_while(|side| is_safe(*side)).map(|side| (side, own)).collect()
            }
            _ => return,
        };
        sources.into_iter().for_each(|(input, column)| self.trace(inputs[input], column, readers, link));
    }
}
