//! Takes a tree of joins and calcs apart, into its inputs and its conditions.

use std::ops::Range;

use flott_expr::Expr;

use super::{Set, members_of};
use crate::exprs::{ExprExt, INLINED_NODES_MAX, columns, conjuncts};
use crate::logical::{Joining, Method, Op, Rel, Semi};

/// How the right input of a left or semi join meets the others: once all members that it `needs` are joined.
#[derive(Clone)]
pub struct Attachment {
    /// `None` for a left join.
    pub kind: Option<Semi>,
    pub on: Vec<Expr>,
    /// Never empty.
    pub needs: Set,
}

pub struct Member<'a> {
    pub rel: &'a mut Rel,
    /// The number of its first column in the region.
    pub offset: usize,
    pub attachment: Option<Attachment>,
}

impl Member<'_> {
    pub fn columns(&self) -> Range<usize> {
        self.offset..self.offset + self.rel.width()
    }
}

#[derive(Clone)]
pub struct Condition {
    pub expr: Expr,
    /// It is tested as soon as these are joined. One that can fail needs all that were joined before it.
    pub needs: Set,
}

/// Expressions are over the columns of all members, in the order written.
#[derive(Default)]
pub struct Region<'a> {
    pub members: Vec<Member<'a>>,
    /// In the order in which the tree tests them.
    pub conditions: Vec<Condition>,
    /// Inner joins without a key, of inputs with several rows.
    pub cross_joins: usize,
    /// The member of each column.
    pub owners: Vec<usize>,
    /// The joins taken apart so far.
    joins: usize,
}

fn growth_of(project: &[Expr]) -> usize {
    project.iter().map(|expr| expr.nodes(&|_| 1)).max().unwrap_or(1)
}

/// Whether a node can be taken apart. Conditions above it read the columns `tested`, and calcs above it may multiply the
/// size of its expressions by `growth`.
pub fn is_open(rel: &Rel, tested: &[usize], growth: usize) -> bool {
    match &rel.op {
        _ if rel.ttl_ms != [None; 2] => false,
        Op::Calc { filter, project } => {
            let growth = growth.saturating_mul(growth_of(project));
            // A key that can fail would be no key any more.
            growth <= INLINED_NODES_MAX
                && tested.iter().all(|at| !project[*at].can_fail())
                && filter.iter().chain(project).all(Expr::is_deterministic)
                && is_open(&rel.inputs[0], &tested_below(filter, project, tested), growth)
        }
        Op::SemiJoin { on, .. } => on.iter().all(Expr::is_deterministic),
        Op::Join { outer, on } if *outer != [true; 2] && on.iter().all(Expr::is_deterministic) => {
            let Joining { keys, method, .. } = Joining::of(&rel.inputs, on);
            // A key that can fail is computed for exactly the rows of its input.
            let is_bound = *outer == [false; 2] && keys.iter().flat_map(|key| &key.sides).any(Expr::can_fail);
            method == Method::Regular && (!is_bound || rel.lacks_join_key())
        }
        _ => false,
    }
}

fn tested_below(filter: &[Expr], project: &[Expr], tested: &[usize]) -> Vec<usize> {
    columns(tested.iter().map(|at| &project[*at]).chain(filter))
}

impl<'a> Region<'a> {
    /// Also returns the columns of `rel`.
    pub fn of(rel: &'a mut Rel) -> (Self, Vec<Expr>) {
        let mut region = Region::default();
        let (columns, _) = region.add(rel, &[], 1);
        (region, columns)
    }

    pub fn tests(&self) -> impl Iterator<Item = &Expr> {
        let attached = self.members.iter().flat_map(|member| &member.attachment).flat_map(|one| &one.on);
        self.conditions.iter().map(|condition| &condition.expr).chain(attached)
    }

    pub fn read_by<'e>(&self, exprs: impl Iterator<Item = &'e Expr>) -> Vec<bool> {
        let mut read = vec![false; self.owners.len()];
        columns(exprs).into_iter().for_each(|at| read[at] = true);
        read
    }

    /// The members that must be joined before an expression has a value.
    pub fn needs<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>) -> Set {
        let read = columns(exprs).into_iter().fold(0, |set, at| set | 1 << self.owners[at]);
        members_of(read).flat_map(|at| &self.members[at].attachment).fold(read, |set, one| set | one.needs)
    }

    fn add_member(&mut self, rel: &'a mut Rel) -> (Vec<Expr>, Set) {
        let (at, offset) = (self.members.len(), self.owners.len());
        let columns =
            rel.fields.iter().enumerate().map(|(at, field)| Expr::column(offset + at, field.ty.clone()));
        let columns = columns.collect();
        self.owners.resize(offset + rel.width(), at);
        self.members.push(Member { rel, offset, attachment: None });
        (columns, 1 << at)
    }

    fn add_conditions(&mut self, conditions: &[Expr], columns: &[Expr], joined: Set) {
        for expr in conditions.iter().flat_map(|one| conjuncts(&one.inline(columns))) {
            let needs = Some(self.needs([&expr])).filter(|needs| *needs != 0 && !expr.can_fail());
            self.conditions.push(Condition { expr, needs: needs.unwrap_or(joined) });
        }
    }

    /// Returns the node's columns and its members.
    fn add(&mut self, rel: &'a mut Rel, tested: &[usize], growth: usize) -> (Vec<Expr>, Set) {
        if self.joins + 1 == Set::BITS as usize || !is_open(rel, tested, growth) {
            return self.add_member(rel);
        }
        let Rel { op, inputs, .. } = rel;
        let (on, kind, outer) = match &*op {
            Op::Join { outer, on } => (on, None, *outer),
            Op::SemiJoin { kind, on } => (on, Some(*kind), [true, false]),
            Op::Calc { filter, project } => {
                let tested = tested_below(filter, project, tested);
                let (below, joined) = self.add(&mut inputs[0], &tested, growth * growth_of(project));
                self.add_conditions(filter, &below, joined);
                return (project.iter().map(|expr| expr.inline(&below)).collect(), joined);
            }
            _ => unreachable!("only joins and calcs are open"),
        };
        self.joins += 1;
        let is_cross =
            !inputs.iter().any(Rel::has_one_row_at_most) && Joining::of(inputs, on).keys.is_empty();
        self.cross_joins += usize::from(outer == [false; 2] && is_cross);
        let (width, read) = (inputs[0].width(), [tested, &columns(on)].concat());
        let tested = |side: usize| {
            let own = read.iter().filter(|at| usize::from(**at >= width) == side);
            own.map(|at| at - side * width).collect::<Vec<_>>()
        };
        let (left, right) = inputs.split_at_mut(1);
        let (first, second) =
            if outer[1] { (&mut right[0], &mut left[0]) } else { (&mut left[0], &mut right[0]) };
        let (first, before) = self.add(first, &tested(usize::from(outer[1])), growth);
        let (second, own) =
            if outer == [false; 2] { self.add(second, &tested(1), growth) } else { self.add_member(second) };
        let mut both = if outer[1] { [second, first] } else { [first, second] }.concat();
        if outer == [false; 2] {
            self.add_conditions(on, &both, before | own);
        } else {
            let on: Vec<Expr> = on.iter().map(|one| one.inline(&both)).collect();
            let needs = match self.needs(&on) & !own {
                _ if on.iter().any(Expr::can_fail) => before,
                0 => 1 << before.trailing_zeros(),
                needs => needs,
            };
            self.members[own.trailing_zeros() as usize].attachment = Some(Attachment { kind, on, needs });
        }
        both.truncate(if kind.is_some() { width } else { both.len() });
        (both, before | own)
    }
}
