//! Has a join store the distinct keys of an input itself, which saves an operator.
//!
//! A time to live needs that. A `DISTINCT` emits a key only once, so if the two expired apart, the join would lose a key that is
//! in use, or get it twice.

use flott_table::aggregate::Group;
use flott_table::state::Emit;

use super::keys::projected;
use super::node::{Node, Step};
use super::operator::Operator;
use crate::exprs::{is_exact, is_safe};
use crate::logical::JOINED_KEYS;
use crate::settings::PlannerSettings;

/// An aggregate that emits its changes.
fn group_of(node: &Node) -> Option<&Group> {
    let Step::Stateful { spec: Operator::Group { spec, .. }, .. } = &node.step else { return None };
    matches!(spec.emit, Emit::Changes { .. }).then_some(spec)
}

/// The `DISTINCT` below the calcs of a node, if those may run for each duplicate.
fn distinct_below(node: &Node) -> Option<&Node> {
    match &node.step {
        Step::Calc { filter, project }
            if filter.iter().chain(project).all(is_safe) && node.reuse.is_none() =>
        {
            distinct_below(&node.inputs[0])
        }
        _ => group_of(node)
            .filter(|group| group.calls.is_empty() && group.keys > 0 && group.output.iter().all(is_exact))
            .map(|_| node),
    }
}

fn remove_distinct(node: &mut Node) {
    if let Step::Calc { project, .. } = &node.step {
        remove_distinct(&mut node.inputs[0]);
        node.keys = projected(&node.inputs[0].keys, project);
    } else {
        *node = node.inputs.remove(0);
    }
}

fn has_node(node: &Node, test: fn(&Node) -> bool) -> bool {
    test(node) || node.inputs.iter().any(|input| has_node(input, test))
}

/// Whether its rows may outlive the usual time without being emitted again.
fn hides_renewals(node: &Node) -> bool {
    match &node.step {
        // Its hint is for the subquery, and it emits the outer rows.
        Step::Stateful { spec: Operator::Join { spec, .. }, .. }
            if spec.semi.is_some() || spec.set.is_some() =>
        {
            false
        }
        // A row stays in a top while others renew it.
        Step::Stateful { spec: Operator::Rank(spec), .. }
            if spec.limit > 1 && matches!(spec.emit, Emit::Changes { .. }) =>
        {
            true
        }
        // A fixed list beside a stream.
        Step::Union => !node.is_bounded && node.inputs.iter().any(|input| input.is_bounded),
        _ => {
            node.ttl != [None; 2]
                || group_of(node).is_some_and(|group| group.calls.is_empty() && !group.retracts)
        }
    }
}

/// Whether a join has to keep the rows of a subquery, since they would not come again while they are in use.
fn must_last(subquery: &Node, outer: &Node) -> bool {
    let reads_table = has_node(subquery, |node| matches!(node.step, Step::Scan(_)));
    subquery.is_bounded && !(outer.is_bounded && reads_table) || has_node(subquery, hides_renewals)
}

/// Whether its rows are pairs of a join that end with a row of the usual time to live, however long the other row lasts.
fn has_expiring_pairs(node: &Node, settings: &PlannerSettings) -> bool {
    let spec = match &node.step {
        Step::Calc { .. } => return has_expiring_pairs(&node.inputs[0], settings),
        Step::Stateful { spec: Operator::Join { spec, .. }, .. } => spec,
        _ => return false,
    };
    node.inputs.iter().enumerate().any(|(side, input)| {
        let is_kept = node.ttl[side].is_some_and(|ms| ms == 0 || ms as u128 > settings.state_ttl.as_millis());
        let expires =
            !input.is_bounded && !has_node(input, hides_renewals) || has_expiring_pairs(input, settings);
        expires && !(is_kept || spec.shape.outer[1 - side] || spec.set == Some(side))
    })
}

pub(super) fn rewrite(mut node: Node, settings: &PlannerSettings) -> Node {
    let Step::Stateful { spec: Operator::Join { spec, .. }, keys, .. } = &mut node.step else { return node };
    if !(settings.expires_subqueries() || settings.has_semi_joins()) || spec.expiry.is_some() {
        return node;
    }
    if spec.semi.is_some() {
        let (outer, rows) = (&node.inputs[0], &node.inputs[1]);
        node.ttl[1] = (must_last(rows, outer) && !has_expiring_pairs(rows, settings)).then_some(0);
        return node;
    }
    let keys = Vec::from_iter(0..*keys);
    let is_unique = |input: &Node| input.keys.iter().any(|key| key.is_within(&keys));
    let candidate = |side: usize| {
        let distinct = distinct_below(&node.inputs[side])?;
        let is_subquery = distinct.ttl == JOINED_KEYS;
        // One that updates repeats its rows, which renews later state too.
        let is_plain = settings.expires_subqueries()
            && [distinct.ttl, node.ttl] == [[None; 2]; 2]
            && !distinct.retracts();
        let fits = !spec.shape.outer[side] && is_unique(&node.inputs[side]);
        (fits && (is_subquery || is_plain)).then_some((side, is_subquery))
    };
    let Some((side, is_subquery)) = candidate(1).or_else(|| candidate(0)) else { return node };
    spec.set = Some(side);
    node.detail += [", distinct=[left]", ", distinct=[right]"][side];
    let input = &mut node.inputs[side];
    remove_distinct(input);
    while distinct_below(input).is_some_and(|distinct| distinct.ttl == [None; 2]) {
        remove_distinct(input);
    }
    // The retraction of a row that has expired would cancel another row of its key. A set without keys never expires.
    let may_miscount = input.retracts() && !is_unique(input) && !keys.is_empty();
    if is_subquery && (may_miscount || must_last(&node.inputs[side], &node.inputs[1 - side])) {
        node.ttl[side] = Some(0);
    }
    node
}
