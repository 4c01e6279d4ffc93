//! Finds the windows of which only a top is read. That changes neither tables nor state, so it is no node, and stored plans do
//! not have it.

use flott_table::rank::Contenders;
use flott_table::row::SortKey;
use flott_table::window::Assign;
use flott_types::connector::Changelog;

use super::node::Step;
use super::operator::Operator;
use super::plan::Plan;
use super::steps::Batch;
use crate::exprs::ExprExt;

/// With fewer windows for each row, copying it costs about as much as sorting its batch.
const COPIES_MIN: i64 = 10;

/// Of a top-N: the number of its keys, its order, whether the later of two equal rows wins, and its limit.
pub(super) fn top_of(step: &Step) -> Option<(usize, &[SortKey], bool, usize)> {
    match step {
        Step::Stateful { spec: Operator::Rank(rank), .. } if rank.limit < usize::MAX => {
            Some((rank.keys, &rank.order, rank.later_wins, rank.limit))
        }
        Step::Batch(Batch::Sort(sort)) => Some((sort.keys, &sort.order, sort.later_wins, sort.limit?)),
        _ => None,
    }
}

impl Plan {
    pub(super) fn only_reader(&self, at: usize) -> Option<usize> {
        let mut readers = (at..self.nodes.len()).filter(|reader| self.nodes[*reader].1.contains(&at));
        readers.next().filter(|_| readers.next().is_none() && !self.roots.contains(&at))
    }

    /// The rows that the readers of a node that assigns windows need, if that is a top of each window.
    pub(super) fn contenders(&self, at: usize, Assign { grid, .. }: &Assign) -> Option<Contenders> {
        let (node, inputs) = &self.nodes[at];
        let is_fit = node.changelog == Changelog::Append && !self.settings.without_rewrites;
        (is_fit && grid.size / grid.step >= COPIES_MIN).then_some(())?;
        // For each column of the reader's input, the node's column that it is.
        let mut origins = Vec::from_iter((0..node.types.len()).map(Some));
        let mut reader = self.only_reader(at)?;
        while let Step::Calc { filter, project } = &self.nodes[reader].0.step {
            (filter.is_empty() && !project.iter().any(|expr| expr.can_fail())).then_some(())?;
            origins = project.iter().map(|expr| origins[expr.as_column()?]).collect();
            reader = self.only_reader(reader)?;
        }
        let (keys, order, later_wins, limit) = top_of(&self.nodes[reader].0.step)?;
        // The window's columns follow those of the input, and tell no rows of one window apart.
        let is_own = |column: &usize| *column < self.nodes[inputs[0]].0.types.len();
        let keys: Option<Vec<usize>> = origins[..keys].iter().copied().collect();
        let order: Option<Vec<SortKey>> =
            order.iter().map(|key| Some(SortKey { column: origins[key.column]?, ..*key })).collect();
        Some(Contenders {
            keys: keys?.into_iter().filter(is_own).collect(),
            order: order?.into_iter().filter(|key| is_own(&key.column)).collect(),
            later_wins,
            limit,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::testing::with_planner;

    #[test]
    fn only_a_top_by_plain_columns_drops_rows() {
        let top = |over: &str| {
            format!(
                "SELECT d1 FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end{over}) n FROM w) WHERE n <= 3"
            )
        };
        for (query, expected) in [
            (top(" ORDER BY d3"), Some(0)),
            (top(", d2 ORDER BY d3, window_end"), Some(1)),
            (top(" ORDER BY d3 + HOUR(window_end)"), None),
            (top(" ORDER BY d3").replace("FROM w", "FROM w WHERE d2 > HOUR(window_end)"), None),
        ] {
            let query = format!(
                "WITH w AS (SELECT * FROM HOP(TABLE d, DESCRIPTOR(dt), INTERVAL '1' HOUR, INTERVAL '1' DAY)) {query}"
            );
            for is_batch in [false, true] {
                let plan = with_planner(&query, is_batch, |planner, query| planner.query(query).unwrap());
                let found = plan.nodes.iter().enumerate().find_map(|(at, (node, _))| match &node.step {
                    Step::Assign(windows) => plan.contenders(at, windows),
                    _ => None,
                });
                assert_eq!(found.map(|top| top.keys.len()), expected, "{query}");
            }
        }
    }
}
