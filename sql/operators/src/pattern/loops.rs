//! Divides the conditions of a repeated variable into what its partial matches share, and what each has of its own.
//!
//! In `A B*? C` with `C.price > A.price * 2`, all partial matches see the same `C.price`. `A.price * 2` is a *term*: it
//! stays the same for a partial match while `B` repeats. The engine parks partial matches by their terms.

use std::collections::{BTreeMap, BTreeSet};

use flott_cep::engine::{Automaton, Node, Term, Terms, Verdict};

use super::log::{Trail, View};
use super::spec::{Recognize, Row};
use super::typed::{Typed, Value};
use crate::row::Values;

/// What a part of a condition reads.
#[derive(Clone, Copy, Default)]
struct Reads {
    shared: bool,
    own: bool,
}

/// A state in which a variable repeats.
pub(super) struct Loop {
    variable: usize,
    /// After so many rows of the variable, further ones change no term.
    rows_min: u64,
    terms: Vec<Typed>,
    /// By their numbers, with [`Typed::Term`] in place of the terms.
    conditions: BTreeMap<usize, Typed>,
}

impl Loop {
    /// The loops in which partial matches can be parked, by their states.
    pub fn all(spec: &Recognize, automaton: &Automaton) -> BTreeMap<usize, Loop> {
        automaton
            .loops()
            .filter_map(|(state, variable, conditions)| Some((state, Loop::new(spec, variable, conditions)?)))
            .collect()
    }

    fn new(spec: &Recognize, variable: usize, conditions: BTreeSet<usize>) -> Option<Self> {
        // Each row would change the trail.
        if spec.aggregates.iter().any(|folded| folded.cell.is_some() && folded.variables >> variable & 1 != 0)
        {
            return None;
        }
        let mut new = Loop { variable, rows_min: 1, terms: Vec::new(), conditions: BTreeMap::new() };
        for condition in conditions {
            let (defined, formula) = &spec.conditions[condition];
            let mut typed = formula.typed.clone()?;
            let reads = new.divide(spec, &mut typed, 1 << defined)?;
            new.extract(&mut typed, reads);
            new.conditions.insert(condition, typed);
        }
        Some(new)
    }

    /// Extracts the largest parts below this one that are terms.
    fn divide(&mut self, spec: &Recognize, part: &mut Typed, tried_as: u64) -> Option<Reads> {
        match *part {
            Typed::Column(_, row, _) | Typed::Tried(_, row, _) => {
                return self.is_shared(row, tried_as).map(|shared| Reads { shared, own: !shared });
            }
            Typed::Aggregate(_, at) => {
                return (spec.aggregates[at].variables & tried_as == 0)
                    .then_some(Reads { shared: false, own: true });
            }
            _ => {}
        }
        let mut operands = part.operands_mut();
        let each = operands
            .iter_mut()
            .map(|operand| self.divide(spec, operand, tried_as))
            .collect::<Option<Vec<_>>>()?;
        let all = Reads { shared: each.iter().any(|it| it.shared), own: each.iter().any(|it| it.own) };
        if all.shared {
            operands.into_iter().zip(each).for_each(|(operand, reads)| self.extract(operand, reads));
        }
        Some(all)
    }

    fn extract(&mut self, part: &mut Typed, reads: Reads) {
        if reads.own && !reads.shared {
            let at = self.terms.iter().position(|term| term == part).unwrap_or(self.terms.len());
            let term = std::mem::replace(part, Typed::Term(at));
            self.terms.extend((at == self.terms.len()).then_some(term));
        }
    }

    /// Whether all partial matches read the same row, or else each a fixed one. `None` if neither is certain.
    fn is_shared(&mut self, row: Row, tried_as: u64) -> Option<bool> {
        let Row::Of { variables, is_from_last, offset, .. } = row else { return Some(true) };
        let (has_loop, has_current) = (variables >> self.variable & 1 != 0, variables & tried_as != 0);
        if has_loop {
            self.rows_min = self.rows_min.max(offset + 1);
            Some(is_from_last)
        } else if variables & ((1 << self.variable) - 1) == 0 || has_current && is_from_last && offset == 0 {
            Some(true)
        } else {
            (!has_current).then_some(false)
        }
    }

    /// Those of a trail, which no row is tried for.
    pub fn terms(&self, view: &View) -> Option<Terms> {
        let Trail { starts, end, .. } = view.trail;
        if starts.len() != self.variable + 1 || end - starts[self.variable] < self.rows_min {
            return None;
        }
        let term = |typed: &Typed| match typed.value(view)? {
            Value::Null => Some(Term::Null),
            Value::Exact(number) => Some(Term::Exact(number)),
            Value::Float(number) => (!number.is_nan()).then(|| Term::Float(Values::of_float(number))),
            Value::Bytes(bytes) => Some(Term::Bytes(bytes.into())),
        };
        self.terms.iter().map(term).collect()
    }

    /// Whether the current row of a view meets a condition, for the partial matches of a node.
    pub fn verdict(&self, view: &View, condition: usize, node: &Node) -> Option<Verdict> {
        // The rows that they all end with.
        let starts = std::iter::repeat_n(view.position - self.rows_min, self.variable + 1).collect();
        let trail = Trail { starts, end: view.position, ..Trail::default() };
        let holds = self.conditions.get(&condition)?.bounds(&View { trail: &trail, ..*view }, node)?.is(true);
        Some(holds.map_or(Verdict::Mixed, Verdict::Is))
    }
}
