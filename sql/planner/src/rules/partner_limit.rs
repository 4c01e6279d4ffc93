//! Keeps only the first rows of each key in one input of a join, where its reader has no use for further partners.
//!
//! - A rank with a limit of `n` needs `n` partners of a row, if it orders them without looking at that row.
//!   Beside a `<>` it needs twice as many, and on streams so does a `MIN` or `MAX`.
//! - Distinct aggregates that read only the key of a partner need one. Under an inequality it is the one that passes
//!   if any does, as in a funnel: `COUNT(DISTINCT b.visitor) .. ON a.visitor = b.visitor AND b.ts > a.ts`.
//! - In a funnel of more steps, each join is such a reader of the join below it.

use flott_expr::Expr;

use super::decorrelation::first_of_others;
use super::properties::{is_by_window, join_below, keeps_all, may_multiply, replace_join_below};
use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, columns, inequalities, is_plain_key, rejects_nulls, widened_column};
use crate::logical::{Aggregate, Joining, Op, Order, Rel, Role, Unequal, of_one_side};
use crate::settings::{PlannerSettings, Revision};

pub const RULE: Rewrite = Rewrite::Planned(|rel, settings| _ = rewrite(rel, settings));

/// A larger limit seldom drops a row.
const LIMIT_MAX: usize = 100;

/// What the reader of a join does with its pairs. The expressions are over the join.
struct Reader {
    /// Pairs that differ here cannot stand for each other.
    distinct: Vec<Expr>,
    /// The same, except that a pair with NULL in such a column adds nothing to one with a value, as for `COUNT`.
    counted: Vec<Expr>,
    /// Only a rank has one.
    order: Option<Vec<Order>>,
    limit: usize,
    has_calls: bool,
    /// Whether the rules for chains of joins apply: not for a rank, nor in plans of an earlier revision.
    follows_steps: bool,
    /// Whether its order serves a join of keys alone, and one with a `<>`.
    ranks_keys: bool,
    ranks_others: bool,
}

/// Where the values of a column come from. Columns that a join equates have the same origin.
fn origin(rel: &Rel, at: usize) -> (*const Rel, usize) {
    let column = |expr| widened_column(expr).and_then(Expr::as_column);
    match &rel.op {
        Op::Calc { project, .. } if let Some(below) = column(&project[at]) => origin(&rel.inputs[0], below),
        Op::Join { on, .. } => {
            let Some(right) = at.checked_sub(rel.inputs[0].width()) else {
                return origin(&rel.inputs[0], at);
            };
            let keys = Joining::of(&rel.inputs, on).keys;
            let equated = keys.iter().find(|key| column(&key.sides[1]) == Some(right));
            match equated.and_then(|key| column(&key.sides[0])) {
                Some(left) => origin(&rel.inputs[0], left),
                None => origin(&rel.inputs[1], right),
            }
        }
        _ => (rel, at),
    }
}

/// The columns of one input of a join that these expressions read.
fn columns_of<'a>(join: &Rel, side: usize, exprs: impl IntoIterator<Item = &'a Expr>) -> Vec<usize> {
    let width = join.inputs[0].width();
    let own = columns(exprs).into_iter().filter(|at| usize::from(*at >= width) == side);
    own.map(|at| at - side * width).collect()
}

impl Reader {
    fn of(rel: &Rel, settings: &PlannerSettings) -> Option<Self> {
        match &rel.op {
            Op::Rank { partition, order, limit: Some(limit @ 1..=LIMIT_MAX) } => Some(Reader {
                order: Some(order.clone()),
                limit: *limit,
                follows_steps: false,
                ranks_keys: true,
                ranks_others: settings.skips_equal_rows(),
                ..Reader::of_set(partition.clone(), Vec::new())
            }),
            Op::Group { keys, calls } => {
                let is_fit = |call: &Aggregate| call.ignores_copies() && call.function.is_basic();
                let distinct =
                    calls.iter().filter_map(|call| call.filter.as_ref()).chain(keys).cloned().collect();
                calls.iter().all(is_fit).then(|| Reader {
                    has_calls: !calls.is_empty(),
                    follows_steps: settings.revision >= Revision::LIMITS_STEPS,
                    ..Reader::of_set(
                        distinct,
                        calls.iter().filter_map(|call| call.argument.clone()).collect(),
                    )
                })
            }
            _ => None,
        }
    }

    /// A `MIN` or `MAX` as the rank of its value. In batch mode, `aggregate_pushdown` spares its pairs.
    fn of_extreme(rel: &Rel, settings: &PlannerSettings) -> Option<Self> {
        let Op::Group { keys, calls } = &rel.op else { return None };
        let order = Aggregate::only_extreme(calls)?;
        (!rel.is_batch && settings.skips_equal_rows()).then(|| Reader {
            order: Some(vec![order]),
            follows_steps: false,
            ranks_others: true,
            ..Reader::of_set(keys.clone(), Vec::new())
        })
    }

    /// A reader that ignores copies.
    fn of_set(distinct: Vec<Expr>, counted: Vec<Expr>) -> Self {
        let (order, has_calls, ranks_keys, ranks_others) = Default::default();
        Reader {
            distinct,
            counted,
            order,
            limit: 1,
            has_calls,
            follows_steps: true,
            ranks_keys,
            ranks_others,
        }
    }

    /// What it needs even where that is NULL.
    fn exact(&self) -> impl Iterator<Item = &Expr> {
        self.distinct.iter().chain(self.counted.iter().filter(|expr| expr.as_column().is_none()))
    }

    /// Whether a padded row of this input adds nothing to the pair of an equal row.
    fn ignores_padded(&self, join: &Rel, side: usize) -> bool {
        self.follows_steps && columns_of(join, 1 - side, self.exact()).is_empty()
    }

    /// What a join and this reader together do with an input that the join does not pad.
    fn of_input(&self, join: &Rel, side: usize) -> Option<Self> {
        let Op::Join { outer, on } = &join.op else { return None };
        (self.follows_steps && !outer[1 - side]).then_some(())?;
        let (input, start) = (&join.inputs[side], side * join.inputs[0].width());
        let ignores_unmatched = !outer[side] || self.ignores_padded(join, side);
        let is_needed_as_null = |at: &usize| {
            !ignores_unmatched || !on.iter().any(|one| rejects_nulls(one, &|column| column == start + at))
        };
        let compared = columns_of(join, side, on).into_iter().filter(is_needed_as_null);
        let distinct = columns_of(join, side, self.exact()).into_iter().chain(compared);
        let counted = columns_of(join, side, self.counted.iter().chain(on)).into_iter();
        let column = |at| input.column(at);
        Some(Reader::of_set(distinct.map(column).collect(), counted.map(column).collect()))
    }

    /// Rows that serve this reader as well, if a join among them can make fewer pairs.
    fn reduced(&self, rel: &Rel) -> Option<Rel> {
        let (outer, on) = match &rel.op {
            Op::Calc { filter, project } if filter.iter().chain(project).all(Expr::is_deterministic) => {
                let inline = |exprs: &[Expr]| -> Option<Vec<Expr>> {
                    exprs.iter().map(|expr| expr.can_inline(project).then(|| expr.inline(project))).collect()
                };
                let below = Reader::of_set(
                    [inline(&self.distinct)?, filter.clone()].concat(),
                    inline(&self.counted)?,
                );
                let input = below.reduced(&rel.inputs[0])?;
                return Some(Rel::over(rel.op.clone(), vec![input], rel.fields.clone()).at(rel.span));
            }
            Op::Join { outer, on } if rel.is_regular_join() && rel.ttl_ms == [None; 2] => (outer, on),
            _ => return None,
        };
        on.iter().all(Expr::is_deterministic).then_some(())?;
        let with_input = |join: &Rel, (side, rows): (usize, Rel)| {
            let (mut inputs, mut ttl_ms) = ([join.inputs[0].clone(), join.inputs[1].clone()], join.ttl_ms);
            (inputs[side], ttl_ms[side]) = (rows, lifetime(rel));
            Rel { ttl_ms, ..Rel::regular_join(inputs, *outer, on.clone()).at(rel.span) }
        };
        let step =
            (0..2).find_map(|side| Some((side, self.of_input(rel, side)?.reduced(&rel.inputs[side])?)));
        let rebuilt = step.map(|input| with_input(rel, input));
        let join = rebuilt.as_ref().unwrap_or(rel);
        let limited = [1, 0].into_iter().find_map(|side| Some((side, self.limited(join, side)?)));
        limited.filter(|_| may_multiply(&rel.inputs, on)).map(|input| with_input(join, input)).or(rebuilt)
    }

    /// The first rows of each key of an input.
    fn limited(&self, join: &Rel, side: usize) -> Option<Rel> {
        let Op::Join { outer, on } = &join.op else { return None };
        let (input, width) = (&join.inputs[side], join.inputs[0].width());
        let own = |expr: &Expr| of_one_side(expr, width).filter(|it| it.0 == side).map(|it| it.1);
        let reads_own = |expr: &Expr| !columns_of(join, side, [expr]).is_empty();
        let Joining { keys, mut rest, .. } = Joining::of(&join.inputs, on);
        let mut keys = Vec::from_iter(keys.iter().map(|key| key.sides[side].clone()));
        let key_columns = Vec::from_iter(keys.iter().filter_map(|key| widened_column(key)?.as_column()));
        rest.retain(reads_own);
        for at in columns_of(join, side, self.distinct.iter().chain(&self.counted)) {
            if !key_columns.contains(&at) {
                // The key of an earlier step splits the rows of a key no further, unless one of the two is NULL.
                let is_equated = key_columns.iter().any(|key| origin(input, *key) == origin(input, at));
                (self.follows_steps && is_equated && !rest.is_empty()).then_some(())?;
                keys.push(input.column(at));
            }
        }
        let unequal = match &rest[..] {
            [only] if self.ranks_others && !outer[side] => Unequal::between(only, width),
            _ => None,
        };
        let order = match (&self.order, &rest[..]) {
            (Some(order), _) if unequal.is_some() || rest.is_empty() && self.ranks_keys => {
                let key = |key: &Order| Some(Order { expr: own(&key.expr)?, ..*key });
                order.iter().filter(|key| reads_own(&key.expr)).map(key).collect::<Option<_>>()?
            }
            // Otherwise `aggregate_pushdown` groups such an input.
            (None, []) if self.has_calls && !join.is_batch => Vec::new(),
            // A row that fails would have been padded.
            (None, [only]) if !outer[side] || self.ignores_padded(join, side) => {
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
        if let Some(unequal) = &unequal {
            return Some(first_of_others(input.clone(), &keys, (unequal, side), &order, self.limit));
        }
        // No row is late for a regular join.
        let mut rows = input.clone();
        rows.fields.iter_mut().for_each(|field| field.role = Role::Plain);
        let first = rows.rank(keys, order, Some(self.limit)).at(join.span);
        Some(Rel { ttl_ms: [lifetime(join), None], ..first }.truncate(input.width()))
    }
}

/// As distinct keys do, the first rows outlast a time to live that is set at a restore. They come only once, and so
/// do their pairs.
fn lifetime(join: &Rel) -> Option<i64> {
    (!join.is_batch).then_some(0)
}

fn rewrite(rel: &mut Rel, settings: &PlannerSettings) -> Option<()> {
    (settings.uses_batch_operators()
        || rel.updates && keeps_all(rel, settings) && settings.reduces_streams())
    .then_some(())?;
    let reduced = |mut reader: Reader| {
        let order = reader.order.iter_mut().flatten().map(|key| &mut key.expr);
        let exprs = reader.distinct.iter_mut().chain(&mut reader.counted).chain(order);
        let join = join_below(rel, &mut Vec::from_iter(exprs))?;
        reader.reduced(join)
    };
    let joined =
        Reader::of(rel, settings).into_iter().chain(Reader::of_extreme(rel, settings)).find_map(reduced)?;
    replace_join_below(rel, joined);
    Some(())
}

#[cfg(test)]
mod tests {
    use super::RULE;
    use crate::PlannerSettings;
    use crate::logical::{Op, Rel};
    use crate::rules::testing::{batch, check, stream};

    #[test]
    fn every_join_above_the_first_rows_keeps_them_beyond_a_later_time_to_live() {
        fn lifetimes(rel: &Rel) -> Vec<[Option<i64>; 2]> {
            let own = matches!(rel.op, Op::Join { .. }).then_some(rel.ttl_ms);
            own.into_iter().chain(rel.inputs.iter().flat_map(lifetimes)).collect()
        }
        let mut rel = stream(
            "SELECT e3, MAX(dt) FROM a LEFT JOIN d ON a2 = d2 AND a3 < d3 JOIN e ON e2 = a2 GROUP BY e3",
        );
        RULE.apply("", &mut rel, &PlannerSettings::default());
        assert_eq!(lifetimes(&rel), [[Some(0), None]; 2]);
    }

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
            "SELECT COUNT(DISTINCT d2) FROM a FULL JOIN d ON a2 = d2 AND a3 < d3 GROUP BY a2, d2".into(),
            "SELECT COUNT(DISTINCT COALESCE(d1, a2)) FROM a LEFT JOIN d ON a2 = d2 AND a3 < d3".into(),
            "SELECT MAX(e1), MAX(a2) FROM a LEFT JOIN d ON a2 = d2 AND a3 < d3 LEFT JOIN e ON COALESCE(d1, 0) = e2"
                .into(),
            "SELECT COUNT(DISTINCT d2) FROM a JOIN d ON a2 = d2 AND a3 < d3 AND a1 > d1".into(),
        ];
        for bind in [batch, stream] {
            check(&[RULE], bind, &cases.each_ref().map(|query| (&**query, "")));
        }
    }
}
