//! Computes `NOW()` or `RAND()` in the `ON` of an outer join of changes as a column of an input, so that a retraction finds
//! the partners that its row had. An inner join needs no rule: a calc behind it remembers the pairs that it has passed.

use flott_expr::{Expr, ExprKind};

use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, columns, predicate};
use crate::logical::{Field, Op, Rel};

pub const RULE: Rewrite = Rewrite::Nodes(rewrite);

/// The right rows that a left row meets.
#[derive(Clone, Copy, PartialEq)]
enum Partners {
    /// Also those that come later.
    Stored,
    One,
    Several,
}

fn if_not_less(compared: [Expr; 2], [then, otherwise]: [Expr; 2]) -> Expr {
    let ty = then.ty.clone();
    Expr { kind: ExprKind::Call("CASE", vec![predicate(">=", compared.into()), then, otherwise]), ty }
}

/// The new columns. The condition first numbers them behind those of the join.
struct Added {
    width: usize,
    left_width: usize,
    partners: Partners,
    /// The side of each, and its value there.
    columns: Vec<(usize, Expr)>,
}

impl Added {
    fn column(&mut self, side: usize, value: Expr) -> Expr {
        let known = self.columns.iter().position(|one| value.is_clock() && (one.0, &one.1) == (side, &value));
        let column = Expr::column(self.width + known.unwrap_or(self.columns.len()), value.ty.clone());
        self.columns.extend(known.is_none().then_some((side, value)));
        column
    }

    /// What stands for a call that is not deterministic by itself. Without one, lowering refuses the join or remembers its pairs.
    fn replacement(&mut self, call: &Expr) -> Option<Expr> {
        (!call.is_deterministic() && call.children().iter().all(Expr::is_deterministic)).then_some(())?;
        let is_symmetric = self.partners == Partners::Stored;
        match &columns([call])[..] {
            [] if call.is_clock() && is_symmetric => self.of_later_row(call),
            [] if is_symmetric => self.of_pair(call).or_else(|| Some(self.column(0, call.clone()))),
            // All partners of a row would get one draw.
            [] if !call.is_clock() && self.partners == Partners::Several => None,
            [] => Some(self.column(0, call.clone())),
            // It would also be computed for rows without a partner.
            _ if call.can_fail() => None,
            [.., last] if *last < self.left_width => Some(self.column(0, call.clone())),
            [first, ..] if *first >= self.left_width && is_symmetric => {
                Some(self.column(1, call.remap(|at| at - self.left_width)))
            }
            _ => None,
        }
    }

    fn both(&mut self, call: &Expr) -> [Expr; 2] {
        [0, 1].map(|side| self.column(side, call.clone()))
    }

    /// The later of two rows makes their pair.
    fn of_later_row(&mut self, clock: &Expr) -> Option<Expr> {
        let times = self.both(&Expr::call("CURRENT_TIMESTAMP", Vec::new()).ok()?);
        Some(if_not_less(times, self.both(clock)))
    }

    /// The difference of two draws, modulo their bound, is as random for each pair.
    fn of_pair(&mut self, call: &Expr) -> Option<Expr> {
        let bound = match call.as_call()? {
            ("RAND", _) => Expr::bigint(1),
            ("RAND_INTEGER", [.., bound]) if bound.is_deterministic() => bound.clone(),
            _ => return None,
        };
        let (bound, draws) = (bound.cast(&call.ty).ok()?, self.both(call));
        let of_draws = |name, operands| Expr { kind: ExprKind::Call(name, operands), ty: call.ty.clone() };
        let difference = of_draws("-", draws.to_vec());
        Some(if_not_less(draws, [difference.clone(), of_draws("+", vec![difference, bound])]))
    }

    fn of_side(&self, side: usize) -> Vec<Expr> {
        self.columns.iter().filter(|one| one.0 == side).map(|one| one.1.clone()).collect()
    }

    /// Where a column is once each input ends with its new ones.
    fn position(&self, at: usize) -> usize {
        let count = |side, end| self.columns[..end].iter().filter(|one| one.0 == side).count();
        let of_left = count(0, self.columns.len());
        match at.checked_sub(self.width) {
            None if at < self.left_width => at,
            None => at + of_left,
            Some(new) if self.columns[new].0 == 0 => self.left_width + count(0, new),
            Some(new) => self.width + of_left + count(1, new),
        }
    }
}

fn rewrite(rel: &mut Rel) {
    let (width, of_join) =
        (rel.width(), if rel.is_regular_join() { Partners::Stored } else { Partners::Several });
    let (on, partners) = match &mut rel.op {
        Op::Join { outer, on } if *outer != [false; 2] => (on, of_join),
        Op::Temporal(join) if join.is_outer => (&mut join.on, Partners::One),
        Op::Unnest(unnest) => (&mut unnest.on, Partners::Several),
        _ => return,
    };
    let sides = 1 + usize::from(partners == Partners::Stored);
    if !rel.inputs[..sides].iter().any(|input| input.updates) {
        return;
    }
    let mut added = Added { width, left_width: rel.inputs[0].width(), partners, columns: Vec::new() };
    let replaced = Vec::from_iter(on.iter().map(|one| one.replace(&mut |part| added.replacement(part))));
    if added.columns.is_empty() {
        return;
    }
    *on = replaced.iter().map(|one| one.remap(|at| added.position(at))).collect();
    for side in (0..sides).rev() {
        let (values, end) = (added.of_side(side), [added.left_width, width][side]);
        rel.fields.splice(end..end, values.iter().map(|value| Field::plain("", value.ty.clone())));
        let input = rel.inputs[side].take();
        let project = [input.columns(), values].concat();
        rel.inputs[side] = input.project(project);
    }
    let own = (0..width).map(|at| rel.column(added.position(at))).collect();
    *rel = rel.take().project(own);
}
