//! Orders inner joins along their equalities, and places the semi and left joins among them.
//!
//! In batch mode the order is the cheapest by the estimates. On streams it stays as written, unless that makes a cross
//! join. Interval, window, lookup, full and hinted joins stay where they are.

mod assemble;
mod cost;
mod flatten;
mod graph;
mod search;

use super::reads;
use super::rewrite::Rewrite;
use crate::logical::Rel;
use cost::Costs;
use flatten::Region;
use graph::Graph;

pub const RULE: Rewrite = Rewrite::Tree(|rel| visit(rel, &vec![true; rel.width()]));

/// Members of a region, one bit each.
type Set = u128;

fn members_of(mut set: Set) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let first = (set != 0).then(|| set.trailing_zeros() as usize);
        set &= set.wrapping_sub(1);
        first
    })
}

fn is_within(part: Set, all: Set) -> bool {
    part & !all == 0
}

pub(super) fn visit(rel: &mut Rel, read: &[bool]) {
    if !flatten::is_open(rel, &[], 1) {
        let reads = reads::of_inputs(rel, read);
        return rel.inputs.iter_mut().zip(reads).for_each(|(input, read)| visit(input, &read));
    }
    let is_batch = rel.is_batch;
    let (mut region, project) = Region::of(rel);
    let shown =
        region.read_by(project.iter().zip(read).filter(|(_, is_read)| **is_read).map(|(expr, _)| expr));
    let tested = region.read_by(region.tests());
    for member in &mut region.members {
        let read: Vec<bool> = member.columns().map(|at| shown[at] || tested[at]).collect();
        visit(member.rel, &read);
    }
    if region.members.len() < 3 || !is_batch && region.cross_joins == 0 {
        return;
    }
    let Some(graph) = Graph::of(&region) else { return };
    let costs = Costs::new(&region, &graph, &shown);
    let order = if is_batch { search::cheapest(&graph, &costs) } else { search::as_written(&graph, &costs) };
    if is_batch || order.suits_streams(&region) {
        let (joined, project) = assemble::joins(region, &graph, &costs, &order, &project);
        rel.replace_by(joined, project);
    }
}

#[cfg(test)]
mod tests {
    use super::RULE;
    use crate::rules::testing::{apply, batch, check, outline, stream};

    #[test]
    fn selective_joins_come_first_in_batch() {
        let cases = [
            (
                "SELECT 1 FROM a, b, c WHERE a2 = b1 AND b2 = c1 AND c2 = 1",
                "(a join[a2 = b1] (b join[b2 = c1] c[c2 = 1]))",
            ),
            (
                "SELECT e3 FROM a LEFT JOIN e ON a2 = e1 JOIN c ON a3 = c1 WHERE c2 = 1",
                "((a join[a3 = c1] c[c2 = 1]) left[a2 = e1] e)",
            ),
            (
                "SELECT 1 FROM a, b WHERE a2 = b1 AND b2 IN (SELECT c1 FROM c WHERE c2 = 1)",
                "(a join[a2 = b1] (b Matched[b2 = c1] c[c2 = 1]))",
            ),
            // The division stays after the join that may remove its zeros. A copy that cannot fail comes early.
            (
                "SELECT 1 FROM a, b, c WHERE a2 = b1 AND b2 = c1 AND c2 = 1 AND b3 / c3 > 1",
                "(a join[a2 = b1 AND b3 / c3 > 1] (b join[b2 = c1 AND NOT (TRY_DIVIDE(b3, c3) > 1) IS FALSE] c[c2 = 1]))",
            ),
        ];
        check(&[RULE], batch, &cases);
    }

    #[test]
    fn streams_change_their_order_only_to_avoid_a_cross_join() {
        let cases = [
            ("SELECT 1 FROM a, b, c WHERE a2 = b1 AND b2 = c1 AND c2 = 1", ""),
            ("SELECT 1 FROM a, b, c WHERE a3 = c1 AND b2 = c2", "((a join[a3 = c1] c) join[c2 = b2] b)"),
            (
                "SELECT 1 FROM a, b, c WHERE a3 = c1 AND b2 = c2 AND `at` = ct",
                "((a join[a3 = c1 AND at = ct] c) join[c2 = b2] b)",
            ),
            (
                "SELECT 1 FROM a, b, c WHERE a3 = c1 AND b2 + 1 = c2",
                "((a join[a3 = c1] c) join[c2 = TRY_ADD(b2, 1) AND b2 + 1 = c2] b)",
            ),
            ("SELECT 1 FROM a, b, c WHERE a3 = c1", ""),
            ("SELECT /*+ STATE_TTL('c' = '1h') */ 1 FROM a, b, c WHERE a3 = c1 AND b2 = c2", ""),
        ];
        check(&[RULE], stream, &cases);
    }

    #[test]
    fn a_key_that_fails_for_bad_input_still_fails_and_keeps_its_guards() {
        let cases = [
            (
                "SELECT 1 FROM a, b, c WHERE a3 = c1 AND 10 / b2 = c2",
                "((a join[a3 = c1] c) join[10 / b2 = c2] b)",
            ),
            // The join with e may remove the zeros of b.
            (
                "SELECT 1 FROM a, b, e, c WHERE a3 = c1 AND b1 = e1 AND 10 / b2 = c2",
                "((a join[a3 = c1] c) join[10 / b2 = c2] (b join[b1 = e1] e))",
            ),
            (
                "SELECT 1 FROM a, b, c WHERE a3 = c1 AND 10 / b2 = c2 AND 10 / b3 = c3",
                "((a join[a3 = c1] c) join[NOT (TRY_DIVIDE(10, b3) = c3) IS FALSE AND 10 / b2 = c2] b)[10 / b3 = c3]",
            ),
            // So may the comparison with c, which no key can wait for.
            ("SELECT 1 FROM a, b, c WHERE a3 = c1 AND b2 > c3 AND 10 / b2 = c2", ""),
        ];
        check(&[RULE], stream, &cases);
        for (query, _) in cases {
            let mut rel = batch(query);
            apply(RULE, &mut rel);
            assert!(!outline(&rel).contains("= TRY_") && !outline(&rel).contains("[TRY_"), "{query}");
        }
    }

    #[test]
    fn any_number_of_tables_is_joined_by_keys() {
        for count in [10, 11, 100] {
            // No two neighbours in FROM have a condition.
            let tables = (0..count).step_by(2).chain((1..count).step_by(2)).map(|at| format!("b t{at}"));
            let keys = (1..count).map(|at| format!("t{}.b2 = t{at}.b1", at - 1));
            let [tables, keys] =
                [tables.collect::<Vec<_>>().join(", "), keys.collect::<Vec<_>>().join(" AND ")];
            for bind in [batch, stream] {
                let mut rel = bind(&format!("SELECT t0.b3 FROM {tables} WHERE {keys}"));
                apply(RULE, &mut rel);
                assert_eq!(outline(&rel).matches("join[").count(), count - 1);
            }
        }
    }
}
