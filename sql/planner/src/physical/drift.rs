//! Where the retractions of a node differ from the rows that they retract, because `NOW()` or `UUID()` is evaluated again.
//!
//! Joins and keyed sinks store their rows, and find the right one by its other columns. For any other reader the
//! calc is *pinned*: it stores its results.

use flott_expr::Expr;
use serde::{Deserialize, Serialize};

use super::node::{Node, Step};
use crate::exprs::columns;

/// How a column differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Varies {
    Never,
    /// It says nothing else about the row, so rows that differ only here can stand for each other.
    Alone,
    /// It also depends on data, so only a key tells which row is meant.
    WithData,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Drift {
    /// Missing columns never vary.
    pub columns: Vec<Varies>,
    /// Whether a filter may pass only one of a row and its retraction.
    pub of_rows: bool,
}

impl Drift {
    pub fn of(&self, column: usize) -> Varies {
        self.columns.get(column).copied().unwrap_or(Varies::Never)
    }

    pub fn varying(&self) -> Vec<usize> {
        (0..self.columns.len()).filter(|at| self.of(*at) != Varies::Never).collect()
    }

    pub fn of_calc(input: &Node, filter: &[Expr], project: &[Expr]) -> Self {
        if input.retracts() { input.drift.through(filter, project) } else { Drift::default() }
    }

    pub fn through(&self, filter: &[Expr], project: &[Expr]) -> Self {
        let varies = |expr: &Expr| {
            let read: Vec<Varies> = columns([expr]).into_iter().map(|at| self.of(at)).collect();
            let all = |wanted: Varies| read.iter().all(|one| *one == wanted);
            if expr.is_deterministic() && all(Varies::Never) {
                Varies::Never
            } else if all(Varies::Alone) {
                Varies::Alone
            } else {
                Varies::WithData
            }
        };
        Drift {
            columns: project.iter().map(varies).collect(),
            of_rows: self.of_rows || filter.iter().any(|one| varies(one) != Varies::Never),
        }
    }

    pub fn of_union(inputs: &[Node]) -> Self {
        Self::of_any(&Vec::from_iter(inputs.iter().map(|input| input.drift.clone())), inputs[0].types.len())
    }

    pub fn of_any(all: &[Drift], width: usize) -> Self {
        let varies = |at: usize| {
            let first = all[0].of(at);
            if all.iter().all(|one| one.of(at) == first) { first } else { Varies::WithData }
        };
        Drift { columns: (0..width).map(varies).collect(), of_rows: all.iter().any(|one| one.of_rows) }
    }
}

impl Node {
    /// Makes each retraction equal its row. Call it after the last [`Node::calc`], which may replace the calc below.
    pub fn pin(&mut self) {
        let drift = std::mem::take(&mut self.drift);
        if !drift.of_rows && drift.varying().is_empty() {
            return;
        }
        self.inputs.iter_mut().for_each(Node::pin);
        self.remembers |= match &self.step {
            Step::Calc { filter, project } => !filter.iter().chain(project).all(Expr::is_deterministic),
            Step::Scan(source) => source.is_exact(),
            Step::KeyLookup(..) => true,
            _ => false,
        };
    }

    /// Pins the node, unless a reader that stores rows by the first `keys` columns can find the retracted one.
    pub fn make_matchable(&mut self, keys: usize) {
        let is_ambiguous = self.keys.is_empty() && self.drift.columns.contains(&Varies::WithData);
        if self.drift.of_rows || is_ambiguous || (0..keys).any(|at| self.drift.of(at) != Varies::Never) {
            self.pin();
        }
    }

    /// Declares that the reader uses only these columns of retractions. If a primary key gives them, its scan need not
    /// remember rows.
    pub fn retract_only(&mut self, used: &[usize]) {
        match &self.step {
            Step::Calc { filter, project } if !self.remembers && self.reuse.is_none() => {
                let computed =
                    project.iter().enumerate().filter(|(at, one)| used.contains(at) || one.can_fail());
                let read = columns(filter.iter().chain(computed.map(|(_, one)| one)));
                self.inputs[0].retract_only(&read);
            }
            Step::Scan(source) if !source.is_exact() => {
                self.remembers &= !used.iter().all(|at| source.key().contains(at))
            }
            _ => {}
        }
    }
}
