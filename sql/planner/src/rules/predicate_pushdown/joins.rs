//! Moves conditions into a join and through it, with what they imply for each input.

use flott_expr::Expr;

use super::implied::{known, restriction, weaken};
use super::{Moving, distinct, place};
use crate::exprs::{ExprExt, columns, conjuncts, is_exact, is_safe};
use crate::logical::{Op, Rel, Semi, of_one_side};

/// The conditions for each input, over its own columns.
struct Sides {
    left_width: usize,
    moved: [Vec<Moving>; 2],
}

impl Sides {
    fn add(&mut self, side: usize, condition: &Expr, is_implied: bool) {
        let expr = condition.remap(|at| at - side * self.left_width);
        self.moved[side].push(Moving { expr, is_implied });
    }

    /// Passes a condition to the open sides. Returns whether that is all of it, and not just what it implies.
    fn offer(&mut self, condition: &Expr, is_implied: bool, is_open: [bool; 2]) -> bool {
        let (width, read, mut is_taken) = (self.left_width, columns([condition]), false);
        for side in (0..2).filter(|side| is_open[*side]) {
            let is_own = |at: usize| usize::from(at >= width) == side;
            if is_safe(condition) && read.iter().all(|at| is_own(*at)) {
                self.add(side, condition, is_implied);
                is_taken = true;
            } else if let Some(weaker) = weaken(condition, &is_own) {
                conjuncts(&weaker).iter().for_each(|part| self.add(side, part, true));
            }
        }
        is_taken
    }

    /// What restricts one operand of an equality restricts the other.
    fn copy_across(&mut self, condition: &Expr, inputs: &[Rel], is_open: [bool; 2]) -> Option<()> {
        let ("=", [one, other]) = condition.as_call()? else { return None };
        let [one, other] = [of_one_side(one, self.left_width)?, of_one_side(other, self.left_width)?];
        (one.0 != other.0 && one.1.ty == other.1.ty && is_exact(&one.1.ty) && is_safe(condition))
            .then_some(())?;
        let restrictions = [&one, &other].map(|(side, operand)| {
            let mut found = Vec::new();
            if let Some(at) = operand.as_column() {
                known(&inputs[*side], at, &mut found);
                found.extend(self.moved[*side].iter().filter_map(|one| restriction(&one.expr, at)));
            }
            distinct(found)
        });
        for (at, (side, operand)) in [one, other].into_iter().enumerate().filter(|(_, to)| is_open[to.0]) {
            let new = restrictions[1 - at].iter().filter(|one| !restrictions[at].contains(one));
            let copies = new.map(|one| one.inline(std::slice::from_ref(&operand)));
            self.moved[side].extend(copies.filter(is_safe).map(Moving::implied));
        }
        Some(())
    }
}

/// Returns the conditions that must stay above the join.
pub(super) fn push(rel: &mut Rel, mut arriving: Vec<Moving>) -> Vec<Moving> {
    let (is_regular, looks_up) = (rel.is_regular_join(), rel.inputs[1].is_lookup());
    // The sides that a condition may enter from above, and from the join itself.
    let (on, from_above, from_within) = match &mut rel.op {
        Op::Join { outer, on } => {
            (on, [!outer[1], !outer[0] && !looks_up], outer.map(|is_kept| is_regular && !is_kept))
        }
        Op::SemiJoin { kind, on } => (on, [true, false], [*kind == Semi::Matched, *kind != Semi::NotIn]),
        _ => return arriving,
    };
    let mut sides = Sides { left_width: rel.inputs[0].width(), moved: Default::default() };
    on.retain(|one| !sides.offer(one, false, from_within));
    arriving.retain(|one| !sides.offer(&one.expr, one.is_implied, from_above) && !one.is_implied);
    if is_regular && from_within == [true; 2] {
        *on = distinct(on.drain(..).chain(arriving.drain(..).map(|one| one.expr)));
    }
    for condition in on.iter() {
        sides.copy_across(condition, &rel.inputs, from_within);
    }
    rel.inputs.iter_mut().zip(sides.moved).for_each(|(input, moved)| place(input, moved));
    if is_regular {
        rel.keep_regular();
    }
    arriving
}
