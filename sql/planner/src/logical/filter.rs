//! Pushes filters towards the sources, into join conditions, the limits of ranks and the choice of partitions.

use std::sync::Arc;

use arrow_array::{ArrayRef, NullArray};
use flott_dataflow::columnar::ChangeBatch;
use flott_expr::{Expr, Program};
use flott_types::connector::Changelog;

use super::join::has_cross_join;
use super::op::{Op, Window, Windowing};
use super::rel::Rel;
use crate::exprs::{ExprExt, columns, inequalities};
use crate::settings::PlannerSettings;
use crate::table::Source;

/// The limit that a condition puts on a column of row numbers.
pub fn limit_in(condition: &Expr, column: usize) -> Option<usize> {
    let upper = inequalities(condition).into_iter().find(|(small, ..)| small.as_column() == Some(column));
    let (_, large, is_strict) = upper?;
    Some((large.as_i64()?.max(0) as usize).saturating_sub(is_strict.into()))
}

impl Rel {
    /// Moves the node out, to be replaced.
    pub fn take(&mut self) -> Rel {
        std::mem::replace(self, Rel::leaf(Op::Values(Vec::new()), Vec::new(), self.is_batch))
    }

    /// Keeps the rows for which all conditions hold.
    pub fn filter(mut self, conditions: Vec<Expr>) -> Self {
        if conditions.is_empty() {
            return self;
        }
        let (fields, span, ttl_ms) = (self.fields.clone(), self.span, self.ttl_ms);
        let split = |moves: &dyn Fn(&Expr) -> bool| -> (Vec<Expr>, Vec<Expr>) {
            conditions.iter().cloned().partition(|one| one.is_deterministic() && moves(one))
        };
        let bound = |one: &Expr| limit_in(one, fields.len().wrapping_sub(1));
        let (rel, kept) = match self.op {
            // The projection over a scan declares the time attributes, so it stays where it is.
            Op::Calc { filter, project } if !self.inputs[0].inputs.is_empty() => {
                let (pushed, kept) = split(&|one| one.can_inline(&project));
                let all = filter.into_iter().chain(pushed.iter().map(|one| one.inline(&project)));
                (self.inputs.remove(0).filter(all.collect()).project(project), kept)
            }
            Op::Union => (
                Rel::union(self.inputs.into_iter().map(|input| input.filter(conditions.clone())).collect()),
                Vec::new(),
            ),
            Op::Window(window @ Window { windowing: Windowing::Aligned(_), .. }) => {
                let (pushed, kept) = split(&|one| columns([one]).iter().all(|at| *at < fields.len() - 3));
                (self.inputs.remove(0).filter(pushed).window(window), kept)
            }
            Op::Rank { partition, order, mut limit } => {
                limit = conditions.iter().filter_map(bound).chain(limit).min();
                let is_equality = |one: &Expr| matches!(one.as_call(), Some(("=", _)));
                let (_, kept) = split(&|one| bound(one).is_some_and(|bound| bound <= 1 || !is_equality(one)));
                (self.inputs.remove(0).rank(partition, order, limit).with_times_of(&fields), kept)
            }
            Op::Over(over) if over.is_row_number() && conditions.iter().any(|one| bound(one).is_some()) => {
                let rank = self.inputs.remove(0).rank(over.partition, over.order, None).at(span);
                return rank.named(fields.into_iter().map(|field| field.name)).filter(conditions);
            }
            Op::Join { outer, on } => {
                let (right, left) = (self.inputs.remove(1), self.inputs.remove(0));
                Rel::filtered_join([left, right], outer, on, conditions)
            }
            Op::SemiJoin { kind, on } => {
                // Below it a condition would see rows that it drops. Only a missing key is worth that risk.
                let lacks_key = has_cross_join(&self.inputs[0]);
                let (pushed, kept) = split(&|one| lacks_key || !one.can_fail());
                let (right, left) = (self.inputs.remove(1), self.inputs.remove(0));
                (Rel::semi_join([left.filter(pushed), right], kind, on), kept)
            }
            Op::Unnest(_) | Op::Temporal(_) => self.filter_first_input(conditions),
            _ => (self, conditions),
        };
        // A calc may have become its input, which has its own hints.
        let ttl_ms = [0, 1].map(|side| ttl_ms[side].or(rel.ttl_ms[side]));
        let rel = Rel { ttl_ms, ..rel }.at(span).named(fields.into_iter().map(|field| field.name));
        rel.filter_here(kept)
    }

    /// A filter directly above this node.
    pub fn filter_here(self, filter: Vec<Expr>) -> Self {
        if filter.is_empty() {
            return self;
        }
        let (project, fields) = (self.columns(), self.fields.clone());
        Rel::over(Op::Calc { filter, project }, vec![self], fields)
    }

    /// Puts a projection of `input` in this node's place. What readers derived from the node stays valid.
    pub fn replace_by(&mut self, input: Rel, project: Vec<Expr>) {
        (self.op, self.inputs) = (Op::Calc { filter: Vec::new(), project }, vec![input]);
        self.ttl_ms = [None; 2];
    }
}

/// What a filter demands of the partition columns.
enum Demand {
    All(Vec<Demand>),
    Any(Vec<Demand>),
    /// A condition, and the columns that it reads.
    Holds(Program, Vec<usize>),
}

impl Demand {
    fn new(condition: &Expr, partitioned_by: &[usize], settings: &PlannerSettings) -> Demand {
        let parts =
            |parts: &[Expr]| parts.iter().map(|one| Demand::new(one, partitioned_by, settings)).collect();
        match condition.as_call() {
            Some(("AND", all)) => Demand::All(parts(all)),
            Some(("OR", any)) => Demand::Any(parts(any)),
            _ => {
                let place = |column: usize| partitioned_by.iter().position(|own| *own == column);
                let read: Option<Vec<usize>> = columns([condition]).into_iter().map(place).collect();
                let holds = read.filter(|_| condition.is_deterministic()).and_then(|read| {
                    let condition = condition.remap(|column| place(column).unwrap_or_default());
                    Some(Demand::Holds(Program::new(Some(&condition), &[], settings.zone).ok()?, read))
                });
                holds.unwrap_or(Demand::All(Vec::new()))
            }
        }
    }

    /// A condition that fails rules nothing out: the query reports that for a row, if one gets so far.
    fn may_hold(&self, values: &[Option<ArrayRef>]) -> bool {
        match self {
            Demand::All(all) => all.iter().all(|one| one.may_hold(values)),
            Demand::Any(any) => any.iter().any(|one| one.may_hold(values)),
            Demand::Holds(_, read) if read.iter().any(|at| values[*at].is_none()) => true,
            Demand::Holds(program, _) => {
                let row =
                    values.iter().map(|value| value.clone().unwrap_or_else(|| Arc::new(NullArray::new(1))));
                let kept = ChangeBatch::new(1, row.collect()).and_then(|row| program.run(&row, 0));
                !kept.is_ok_and(|kept| kept.is_empty())
            }
        }
    }
}

impl Source {
    /// The source with only the partitions that its readers need, each of which has such a filter.
    pub fn pruned<'a>(
        &self,
        filters: impl Iterator<Item = &'a [Expr]>,
        settings: &PlannerSettings,
    ) -> Option<Source> {
        let partitioned_by = &self.info.partitioned_by;
        // Rows of other partitions advance the watermark, without which an endless job's last windows stay open.
        let needs_all = self.watermark.is_some() && !self.scan.is_bounded();
        // The changes of a key may lie in several partitions.
        let is_keyed = self.scan.changelog() != Changelog::Append && !self.info.primary_key.is_empty();
        if partitioned_by.is_empty() || needs_all || is_keyed || settings.without_rules {
            return None;
        }
        let all =
            |filter: &[Expr]| filter.iter().map(|one| Demand::new(one, partitioned_by, settings)).collect();
        let readers: Vec<Demand> = filters.map(|filter| Demand::All(all(filter))).collect();
        let readers = (!readers.is_empty()).then_some(Demand::Any(readers))?;
        self.scan.pruned(Arc::new(move |values| readers.may_hold(values))).map(|scan| self.with_scan(scan))
    }
}
