//! In which order the constraints of a group's tables allow their changes. It asks no server.

use std::collections::BTreeSet;

use crate::driver::{Constraints, ServerColumn};
use crate::write::keyed::Keyed;

/// A table, and how to get its rows past its constraints.
pub struct Member {
    pub table: Keyed,
    /// Whether a foreign key refers to it. Its deletes then come last, and might cascade.
    pub is_referenced: bool,
    /// Whether a part of a consistent table might violate a constraint.
    pub is_constrained: bool,
    pub release: Release,
    /// The declared columns that refer to this table or to a later one, and can be null for the time being.
    pub forward: Vec<usize>,
}

/// How rows give up their unique values, so that other rows can take those.
#[derive(Debug, PartialEq)]
pub enum Release {
    /// There are none, or no way.
    Nothing,
    /// No other row and no undeclared column suffers.
    Delete,
    /// The assignments of an `UPDATE`.
    Update(String),
}

/// The positions of the tables, those that are referred to first. A cycle begins at its first table.
pub fn parents_first(names: &[(String, String)], constraints: &[Constraints]) -> Vec<usize> {
    let (mut order, mut left) = (Vec::new(), Vec::from_iter(0..names.len()));
    while !left.is_empty() {
        let unwritten = BTreeSet::from_iter(left.iter().map(|at| &names[*at]));
        let is_free = |at: &usize| {
            constraints[*at]
                .foreign
                .iter()
                .all(|(_, parent)| *parent == names[*at] || !unwritten.contains(parent))
        };
        let (free, waiting): (Vec<usize>, Vec<usize>) = left.iter().copied().partition(is_free);
        left = waiting;
        match free.is_empty() {
            true => order.push(left.remove(on_cycle(names, constraints, &left))),
            false => order.extend(free),
        }
    }
    order
}

/// A position in `left` whose table is on a cycle. Each of them refers to another.
fn on_cycle(names: &[(String, String)], constraints: &[Constraints], left: &[usize]) -> usize {
    let parent = |at: usize| {
        let (own, foreign) = (&names[left[at]], &constraints[left[at]].foreign);
        let is_parent =
            |other: &usize| names[*other] != *own && foreign.iter().any(|key| key.1 == names[*other]);
        left.iter().position(is_parent).unwrap_or(at)
    };
    (0..left.len()).fold(0, |at, _| parent(at))
}

impl Member {
    /// `is_later`: whether a table is this one, or is written after it. `assignment`: for a column and a value, or
    /// for a spare value if the server has one.
    pub fn new(
        table: Keyed,
        Constraints { unique, foreign, referenced, .. }: &Constraints,
        is_later: impl Fn(&(String, String)) -> bool,
        assignment: impl Fn(&ServerColumn, Option<&str>) -> Option<String>,
    ) -> Self {
        let name = |at: &usize| &table.fields[*at].column.name;
        let others = (0..table.fields.len()).filter(|at| !table.key.contains(at));
        // An index that has the whole key keeps no rows apart that the key does not.
        let unique = Vec::from_iter(
            unique.iter().filter(|index| !table.key.iter().all(|at| index.contains(name(at)))),
        );
        let is_foreign = |at: &usize| foreign.iter().any(|(column, _)| column == name(at));
        let spare = |at: usize| {
            let column = &table.fields[at].column;
            let spare = assignment(column, None).filter(|_| !is_foreign(&at));
            spare.or_else(|| assignment(column, Some("NULL")).filter(|_| column.is_nullable))
        };
        let is_movable = |at: &usize| {
            unique.iter().any(|index| index.contains(name(at))) && !referenced.contains(name(at))
        };
        let assignments = Vec::from_iter(others.clone().filter(is_movable).filter_map(spare)).join(", ");
        let release = match referenced.is_empty() && table.fields.len() == table.relation.columns.len() {
            _ if unique.is_empty() => Release::Nothing,
            true => Release::Delete,
            false if assignments.is_empty() => Release::Nothing,
            false => Release::Update(assignments),
        };
        let points_forward = |at: &usize| {
            table.fields[*at].column.is_nullable
                && foreign.iter().any(|(column, parent)| column == name(at) && is_later(parent))
        };
        Member {
            is_referenced: !referenced.is_empty(),
            is_constrained: !(unique.is_empty() && foreign.is_empty() && referenced.is_empty()),
            release,
            forward: others.filter(points_forward).collect(),
            table,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parents_come_first_and_a_cycle_before_what_refers_to_it() {
        let order = |parents: &[&[&str]]| {
            let name = |name: &str| ("s".to_string(), name.to_string());
            let names = Vec::from_iter(["a", "b", "c"].map(name));
            let constraints = parents.iter().map(|parents| Constraints {
                foreign: parents.iter().map(|parent| (String::new(), name(parent))).collect(),
                ..Constraints::default()
            });
            parents_first(&names, &Vec::from_iter(constraints))
        };
        assert_eq!(order(&[&["b"], &["c", "b"], &["other"]]), [2, 1, 0]);
        assert_eq!(order(&[&["b"], &["c"], &["b"]]), [1, 0, 2]);
    }
}
