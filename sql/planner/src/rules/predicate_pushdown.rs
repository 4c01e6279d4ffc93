//! Moves conditions towards the sources, through whatever commutes with them.
//!
//! Only those move that cannot fail. The others stay in their order, and see no more rows than before.

mod implied;
mod joins;

use flott_expr::Expr;

pub(super) use self::implied::{partner, weaken};
use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, columns, intern, is_exact, is_safe};
use crate::logical::{Op, Over, Rel, Window, Windowing};

pub const RULE: Rewrite = Rewrite::Tree(|rel| place(rel, Vec::new()));

/// A condition on its way down.
#[derive(Clone)]
struct Moving {
    expr: Expr,
    /// Another condition that stays above says as much, so this one may be dropped.
    is_implied: bool,
}

impl Moving {
    fn required(expr: Expr) -> Self {
        Moving { expr, is_implied: false }
    }

    fn implied(expr: Expr) -> Self {
        Moving { expr, is_implied: true }
    }
}

fn distinct(conditions: impl IntoIterator<Item = Expr>) -> Vec<Expr> {
    let mut all = Vec::new();
    for condition in conditions {
        if condition.is_deterministic() {
            intern(&mut all, condition);
        } else {
            all.push(condition);
        }
    }
    all
}

/// Applies conditions in a node, or else above it.
fn place(rel: &mut Rel, conditions: Vec<Moving>) {
    let kept = push(rel, conditions);
    if !kept.is_empty() {
        *rel = rel.take().filter_here(distinct(kept.into_iter().map(|one| one.expr)));
    }
}

/// Removes the conditions that `translate` can state over an input, and returns them so.
fn split(conditions: &mut Vec<Moving>, translate: impl Fn(&Expr) -> Option<Expr>) -> Vec<Moving> {
    let mut moved = Vec::new();
    conditions.retain(|one| translate(&one.expr).map(|expr| moved.push(Moving { expr, ..*one })).is_none());
    moved
}

fn inlined(condition: &Expr, exprs: &[Expr]) -> Option<Expr> {
    condition.can_inline(exprs).then(|| condition.inline(exprs)).filter(is_safe)
}

fn passes_window(window: &Rel, condition: &Expr) -> bool {
    matches!(window.op, Op::Window(Window { windowing: Windowing::Aligned(_), .. }))
        && columns([condition]).iter().all(|at| *at < window.inputs[0].width())
}

/// Returns the conditions that must stay above the node.
fn push(rel: &mut Rel, mut arriving: Vec<Moving>) -> Vec<Moving> {
    if rel.is_lookup() {
        return arriving;
    }
    let moved = match &rel.op {
        Op::Calc { .. } => return through_calc(rel, arriving),
        Op::Join { .. } | Op::SemiJoin { .. } => return joins::push(rel, arriving),
        Op::Union | Op::Sort(_) => std::mem::take(&mut arriving),
        Op::Window(_) => split(&mut arriving, |one| passes_window(rel, one).then(|| one.clone())),
        // Without keys there is a row even for empty input.
        Op::Group { keys, .. } if !keys.is_empty() => split(&mut arriving, |one| {
            let reads_keys =
                columns([one]).iter().all(|at| keys.get(*at).is_some_and(|key| is_exact(&key.ty)));
            // A grouping and its window are one operator, so nothing may come between them.
            let input = &rel.inputs[0];
            let below = reads_keys.then(|| inlined(one, keys))?;
            below.filter(|below| !matches!(input.op, Op::Window(_)) || passes_window(input, below))
        }),
        Op::Rank { partition, .. } | Op::First { partition, .. } | Op::Over(Over { partition, .. }) => {
            split(&mut arriving, |one| {
                let is_key = |at: &usize| {
                    partition.iter().any(|key| key.as_column() == Some(*at) && is_exact(&key.ty))
                };
                columns([one]).iter().all(is_key).then(|| one.clone())
            })
        }
        _ => Vec::new(),
    };
    rel.inputs.iter_mut().for_each(|input| place(input, moved.clone()));
    arriving
}

fn through_calc(rel: &mut Rel, mut arriving: Vec<Moving>) -> Vec<Moving> {
    let (Op::Calc { filter, project }, [input]) = (&mut rel.op, &mut rel.inputs[..]) else { return arriving };
    let mut moved: Vec<Moving> = filter.extract_if(.., |one| is_safe(one)).map(Moving::required).collect();
    moved.extend(split(&mut arriving, |one| inlined(one, project)));
    if matches!(input.op, Op::Join { .. } | Op::SemiJoin { .. }) {
        moved.extend(filter.iter().filter_map(|one| weaken(one, &|_| true)).map(Moving::implied));
    }
    let kept = push(input, moved).into_iter().map(|one| one.expr);
    *filter = distinct(kept.chain(filter.drain(..)));
    arriving
}

#[cfg(test)]
mod tests {
    use super::RULE;
    use crate::rules::testing::{batch, check, stream};

    #[test]
    fn conditions_pass_what_they_commute_with() {
        let cases = [
            ("SELECT a2 FROM a GROUP BY a2 HAVING a2 > 1 AND COUNT(*) > 2", "group(a[a2 > 1])[ > 2]"),
            ("SELECT COUNT(*) FROM a HAVING 1 = 0", ""),
            (
                "SELECT 1 FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY a2 ORDER BY a1) n FROM a) WHERE n = 1 AND a2 = 5 AND a3 = 6",
                "rank(a[a2 = 5])[a3 = 6]",
            ),
            ("SELECT 1 FROM (SELECT a1 FROM a LIMIT 5) WHERE a1 = 1", ""),
            ("SELECT 1 FROM a WHERE RAND() < 0.5 AND RAND() < 0.5", ""),
        ];
        check(&[RULE], batch, &cases);
    }

    #[test]
    fn joins_pass_on_what_conditions_imply() {
        let cases = [
            (
                "SELECT 1 FROM a, b, e WHERE a2 = b1 AND b1 = e1 AND a2 < 9",
                "((a[a2 < 9] join[a2 = b1] b[b1 < 9]) join[b1 = e1] e[e1 < 9])",
            ),
            ("SELECT 1 FROM a LEFT JOIN b ON a2 = b1 WHERE a2 = 9", "(a[a2 = 9] left[a2 = b1] b[b1 = 9])"),
            ("SELECT 1 FROM a LEFT JOIN b ON a2 = b1 AND b1 = 9", ""),
            ("SELECT 1 FROM a FULL JOIN (SELECT * FROM b WHERE b1 = 9) ON a2 = b1", ""),
            (
                "SELECT 1 FROM a, b WHERE a3 = 1 AND b2 = 2 OR a3 = 3 AND b2 = 4",
                "(a[a3 = 1 OR a3 = 3] join[a3 = 1 AND b2 = 2 OR a3 = 3 AND b2 = 4] b[b2 = 2 OR b2 = 4])",
            ),
            (
                "SELECT 1 FROM a, b WHERE a2 = b1 AND 10 / b2 > 1",
                "(a join[a2 = b1 AND 10 / b2 > 1] b[NOT (TRY_DIVIDE(10, b2) > 1) IS FALSE])",
            ),
        ];
        check(&[RULE], stream, &cases);
    }

    #[test]
    fn nothing_comes_between_a_window_and_its_aggregate() {
        let query = "SELECT 1 FROM TABLE(TUMBLE(TABLE a, DESCRIPTOR(`at`), INTERVAL '1' HOUR))
            GROUP BY a2, window_start, window_end HAVING a2 = 1 AND window_start <> window_end";
        check(&[RULE], stream, &[(query, "group(window(a[a2 = 1]))[window_start <> window_end]")]);
    }
}
