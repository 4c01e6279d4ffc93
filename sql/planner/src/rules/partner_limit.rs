//! Keeps only the first rows of each key in one input of a join, where its reader has no use for further partners.
//!
//! - A rank with a limit of `n` needs `n` partners of a row, if it orders them without looking at that row.
//! - Distinct aggregates that read only the key of a partner need one. Under an inequality it is the one that passes
//!   if any does, as in a funnel: `COUNT(DISTINCT b.visitor) .. ON a.visitor = b.visitor AND b.ts > a.ts`.

use flott_expr::Expr;

use super::properties::{is_by_window, join_below, keeps_all, may_multiply, replace_join_below};
use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, columns, inequalities, is_plain_key, widened_column};
use crate::logical::{Aggregate, Joining, Op, Order, Rel, Role, of_one_side};
use crate::settings::PlannerSettings;

pub const RULE: Rewrite = Rewrite::Planned(|rel, settings| _ = rewrite(rel, settings));

/// A larger limit seldom drops a row.
const LIMIT_MAX: usize = 100;

/// What the reader of a join does with its pairs. The expressions are over the join.
struct Reader {
    /// Pairs that differ here cannot stand for each other.
    distinct: Vec<Expr>,
    /// Only a rank has one.
    order: Option<Vec<Order>>,
    limit: usize,
    has_calls: bool,
}

impl Reader {
    fn of(rel: &Rel) -> Option<Self> {
        match &rel.op {
            Op::Rank { partition, order, limit: Some(limit @ 1..=LIMIT_MAX) } => Some(Reader {
                distinct: partition.clone(),
                order: Some(order.clone()),
                limit: *limit,
                has_calls: false,
            }),
            Op::Group { keys, calls } => {
                let is_fit = |call: &Aggregate| call.ignores_copies() && call.function.is_basic();
                let read = calls.iter().flat_map(Aggregate::exprs);
                let distinct = read.chain(keys).cloned().collect();
                calls.iter().all(is_fit).then_some(Reader {
                    distinct,
                    order: None,
                    limit: 1,
                    has_calls: !calls.is_empty(),
                })
            }
            _ => None,
        }
    }

    /// The first rows of each key of an input.
    fn limited(&self, join: &Rel, side: usize) -> Option<Rel> {
        let Op::Join { outer, on } = &join.op else { return None };
        let (input, width) = (&join.inputs[side], join.inputs[0].width());
        let own_columns = |exprs: &[Expr]| {
            let own = columns(exprs).into_iter().filter(|at| usize::from(*at >= width) == side);
            Vec::from_iter(own.map(|at| at - side * width))
        };
        let own = |expr: &Expr| of_one_side(expr, width).filter(|it| it.0 == side).map(|it| it.1);
        let reads_own = |expr: &Expr| !own_columns(std::slice::from_ref(expr)).is_empty();
        let Joining { keys, mut rest, .. } = Joining::of(&join.inputs, on);
        let keys = Vec::from_iter(keys.iter().map(|key| key.sides[side].clone()));
        let is_key =
            |at: &usize| keys.iter().any(|key| widened_column(key).and_then(Expr::as_column) == Some(*at));
        own_columns(&self.distinct).iter().all(is_key).then_some(())?;
        rest.retain(reads_own);
        let order = match (&self.order, &rest[..]) {
            (Some(order), []) => {
                let key = |key: &Order| Some(Order { expr: own(&key.expr)?, ..*key });
                order.iter().filter(|key| reads_own(&key.expr)).map(key).collect::<Option<_>>()?
            }
            // Otherwise `aggregate_pushdown` groups such an input.
            (None, []) if self.has_calls && !join.is_batch => Vec::new(),
            // A row that fails would have been padded.
            (None, [only]) if !outer[side] => {
                let [(small, large, _)] = inequalities(only)[..] else { return None };
                let descending = reads_own(large);
                let (expr, other) = if descending { (own(large)?, small) } else { (own(small)?, large) };
                (!reads_own(other)).then(|| vec![Order { expr, descending, nulls_first: false }])?
            }
            _ => return None,
        };
        // Over updates the reader stores all its pairs, which would be several for each row.
        (self.limit == 1 || order.is_empty() || join.is_batch || join.updates).then_some(())?;
        let are_plain = keys.iter().chain(order.iter().map(|key| &key.expr)).all(is_plain_key);
        (are_plain && !keys.is_empty() && !is_by_window(input, &keys)).then_some(())?;
        // No row is late for a regular join.
        let mut rows = input.clone();
        rows.fields.iter_mut().for_each(|field| field.role = Role::Plain);
        let first = rows.rank(keys, order, Some(self.limit)).at(join.span);
        Some(Rel { ttl_ms: [lifetime(join), None], ..first }.truncate(input.width()))
    }
}

/// As distinct keys do, the first rows outlast a time to live that is set at a restore. They come only once.
fn lifetime(join: &Rel) -> Option<i64> {
    (!join.is_batch).then_some(0)
}

fn rewrite(rel: &mut Rel, settings: &PlannerSettings) -> Option<()> {
    (settings.uses_batch_operators()
        || rel.updates && keeps_all(rel, settings) && settings.reduces_streams())
    .then_some(())?;
    let mut reader = Reader::of(rel)?;
    let order = reader.order.iter_mut().flatten().map(|key| &mut key.expr);
    let join = join_below(rel, &mut Vec::from_iter(reader.distinct.iter_mut().chain(order)))?;
    let Op::Join { outer, on } = &join.op else { return None };
    let (side, limited) = [1, 0].into_iter().find_map(|side| Some((side, reader.limited(join, side)?)))?;
    (join.ttl_ms == [None; 2] && may_multiply(&join.inputs, on)).then_some(())?;
    let mut inputs = [join.inputs[0].clone(), join.inputs[1].clone()];
    inputs[side] = limited;
    let mut joined = Rel::regular_join(inputs, *outer, on.clone()).at(join.span);
    joined.ttl_ms[side] = lifetime(join);
    replace_join_below(rel, joined);
    Some(())
}

#[cfg(test)]
mod tests {
    use super::RULE;
    use crate::rules::testing::{batch, check, stream};

    #[test]
    fn partners_stay_if_the_reader_can_tell_them_apart() {
        let ranked = |over: &str, on: &str| {
            format!(
                "SELECT * FROM (SELECT a1, d1, ROW_NUMBER() OVER ({over}) n FROM a JOIN d ON a2 = d2 {on}) WHERE n <= 2"
            )
        };
        let cases = [
            ranked("PARTITION BY a1, d3 ORDER BY dt", ""),
            ranked("PARTITION BY a1 ORDER BY a3 * d3", ""),
            ranked("PARTITION BY a1 ORDER BY dt", "AND a3 < d3"),
            "SELECT COUNT(DISTINCT a3), COUNT(DISTINCT d1) FROM a JOIN d ON a2 = d2 AND a3 < d3".into(),
            "SELECT COUNT(DISTINCT d2), COUNT(*) FROM a JOIN d ON a2 = d2 AND a3 < d3".into(),
            "SELECT COUNT(DISTINCT d2) FROM a FULL JOIN d ON a2 = d2 AND a3 < d3".into(),
            "SELECT COUNT(DISTINCT d2) FROM a JOIN d ON a2 = d2 AND a3 < d3 AND a1 > d1".into(),
        ];
        for bind in [batch, stream] {
            check(&[RULE], bind, &cases.each_ref().map(|query| (&**query, "")));
        }
    }
}
