//! The inequalities between the sides of a join, by which it finds partners in order.

use flott_expr::Expr;

use crate::exprs::{ExprExt, columns, implied_inequalities, inequalities};

pub struct Inequality {
    /// Each over the columns of its own side.
    pub operands: [Expr; 2],
    pub is_left_greater: bool,
    pub is_strict: bool,
}

impl Inequality {
    /// Those that a comparison of a left with a right value implies. An equality gives two.
    pub fn of(condition: &Expr, left_width: usize) -> impl Iterator<Item = Self> {
        Self::among(inequalities(condition), condition, left_width)
    }

    /// The same for any condition, which may ask for more.
    pub fn implied_by(condition: &Expr, left_width: usize) -> impl Iterator<Item = Self> {
        Self::among(implied_inequalities(condition), condition, left_width)
    }

    /// What an `OR` that implies this one asks of its ties, as the `c < d` in `a < b OR a = b AND c < d`.
    pub fn tie_breaker(&self, condition: &Expr, left_width: usize) -> Option<Self> {
        let ("OR", branches) = condition.as_call()? else { return None };
        let is_same =
            |one: &Self| one.operands == self.operands && one.is_left_greater == self.is_left_greater;
        let has_ties =
            |branch: &&Expr| !Self::implied_by(branch, left_width).any(|one| is_same(&one) && one.is_strict);
        let [tied] = Vec::from_iter(branches.iter().filter(has_ties))[..] else { return None };
        Self::implied_by(tied, left_width).find(|one| one.operands != self.operands)
    }

    fn among(
        all: Vec<(&Expr, &Expr, bool)>,
        condition: &Expr,
        left_width: usize,
    ) -> impl Iterator<Item = Self> {
        let is_of = move |expr: &Expr, is_left: bool| {
            columns([expr]).iter().map(|at| (*at < left_width) == is_left).min() == Some(true)
        };
        all.into_iter().filter_map(move |(small, large, is_strict)| {
            let is_left_greater = is_of(large, true);
            let [left, right] = if is_left_greater { [large, small] } else { [small, large] };
            let fits = left.ty == right.ty && !left.ty.is_nested() && condition.is_deterministic();
            (fits && is_of(left, true) && is_of(right, false)).then(|| Inequality {
                operands: [left.clone(), right.remap(|at| at - left_width)],
                is_left_greater,
                is_strict,
            })
        })
    }
}
