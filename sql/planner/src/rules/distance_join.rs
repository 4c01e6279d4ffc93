//! Finds the nearest row in either direction without pairing all, where a query keeps the first pair by `ABS(a.ts - b.ts)`.
//!
//! A row has three *candidates*: the last partner up to its value, the first one after it, and one at the distance NULL.
//! The rank above chooses among those.

use flott_expr::Expr;
use flott_table::unnest::Collection;
use flott_types::Type;

use super::decorrelation::{first_of_others, may_have_many_pairs, nearest_partners};
use super::properties::{join_below, may_differ, replace_join_below};
use super::rewrite::Rewrite;
use crate::exprs::{ExprExt, columns, fixed_unit_ms, is_exact, is_safe, predicate, scale_of};
use crate::logical::{JoinKey, Joining, Op, Order, Rel, Role, Unequal, Unnest, of_one_side};
use crate::settings::PlannerSettings;

pub const RULE: Rewrite = Rewrite::Planned(|rel, settings| _ = rewrite(rel, settings));

/// The two values of a distance, and whether it grows with each step of either.
fn distance(expr: &Expr) -> Option<([&Expr; 2], bool)> {
    let ("ABS", [difference]) = expr.as_call()? else { return None };
    match difference.as_call()? {
        ("-", [one, other]) if [one, other].iter().all(|it| it.ty.is_numeric() && is_exact(&it.ty)) => {
            Some(([one, other], scale_of(&difference.ty) >= scale_of(&one.ty).max(scale_of(&other.ty))))
        }
        ("TIMESTAMPDIFF", [unit, one, other]) if one.ty == other.ty => {
            let step_ms = match one.ty {
                Type::Date => 864e5,
                Type::Timestamp(digits) | Type::TimestampLtz(digits) => 10_f64.powi(3 - i32::from(digits)),
                _ => return None,
            };
            Some(([one, other], fixed_unit_ms(unit)? <= step_ms))
        }
        _ => None,
    }
}

fn rewrite(rel: &mut Rel, settings: &PlannerSettings) -> Option<()> {
    let Op::Rank { partition, order, limit: Some(1) } = &rel.op else { return None };
    let (mut partition, mut order) = (partition.clone(), order.clone());
    let exprs = partition.iter_mut().chain(order.iter_mut().map(|key| &mut key.expr));
    let join = join_below(rel, &mut Vec::from_iter(exprs)).filter(|_| settings.finds_nearest_partners())?;
    let (Op::Join { outer, on }, width) = (&join.op, join.inputs[0].width()) else { return None };
    let (first, rest) = order.split_first().filter(|(first, _)| !first.descending)?;
    let ([one, other], is_strict) = distance(&first.expr)?;
    let mut values = [of_one_side(one, width)?, of_one_side(other, width)?];
    values.sort_by_key(|(side, _)| *side);
    let [(0, left), (1, right)] = values else { return None };
    let reads = |side: usize, expr: &Expr| columns([expr]).iter().any(|at| usize::from(*at >= width) == side);
    let side =
        [1, 0].into_iter().find(|side| !outer[*side] && !partition.iter().any(|key| reads(*side, key)))?;
    let own = |key: &Order| {
        let (_, expr) = of_one_side(&key.expr, width).filter(|(_, expr)| is_safe(expr))?;
        Some(Order { expr, ..*key })
    };
    let ties = rest.iter().filter(|key| reads(side, &key.expr)).map(own).collect::<Option<Vec<_>>>()?;
    let (Joining { mut keys, rest, .. }, partners) = (Joining::of(&join.inputs, on), &join.inputs[side]);
    let mut unequal = match &rest[..] {
        [only] if settings.skips_equal_rows() => Unequal::between(only, width),
        _ => None,
    };
    // A limit on the distance already spares the pairs. At a rounded distance, a tie-breaker may prefer a further row.
    let is_fit = (rest.is_empty() || unequal.is_some())
        && (is_strict || ties.is_empty())
        && join.ttl_ms == [None; 2]
        && may_have_many_pairs(join, settings)
        && !may_differ(partners, &partners.columns());
    is_fit.then_some(())?;
    let mut values = [left, right];
    values.rotate_left(1 - side);
    keys.iter_mut().for_each(|key| key.sides.rotate_left(1 - side));
    unequal.iter_mut().for_each(|unequal| unequal.sides.rotate_left(1 - side));
    let rows = &join.inputs[1 - side];
    let search = Search { partners, keys, values, unequal, ties };
    let candidates = search.candidates(rel, rows, outer[1 - side], settings)?;
    let mut shown = candidates.columns();
    shown.rotate_left(rows.width() * (1 - side));
    replace_join_below(rel, candidates.project(shown));
    Some(())
}

/// In each pair of expressions, the first is over a row and the second over a partner.
struct Search<'a> {
    partners: &'a Rel,
    keys: Vec<JoinKey>,
    values: [Expr; 2],
    /// As where a row must not be its own neighbour.
    unequal: Option<Unequal>,
    ties: Vec<Order>,
}

impl Search<'_> {
    /// Each row beside each of its candidates. `reader` is the rank.
    fn candidates(
        &self,
        reader: &Rel,
        rows: &Rel,
        is_outer: bool,
        settings: &PlannerSettings,
    ) -> Option<Rel> {
        let marked = self.marked(true);
        let width = marked.width();
        let mut all = rows.clone();
        for (name, descending) in [("<=", true), (">", false)] {
            let [own, other] = self.values.clone();
            let comparison = Expr::call(name, vec![other.remap(|at| at + all.width()), own]).ok()?;
            let order = [&[Order { expr: other, descending, nulls_first: false }], &self.ties[..]].concat();
            let join = self.left_join(all, marked.clone(), comparison);
            all = nearest_partners(reader, &join, 1, (&order, 1), settings)?;
        }
        let is_null = predicate("IS NULL", vec![self.values[0].clone()]);
        let fits = predicate("=", vec![is_null, Expr::column(all.width() + width - 1, Type::Boolean)]);
        let all = self.left_join(all, self.without_distance(), fits);

        let (number, columns) = (Expr::column(all.width(), Type::BigInt), all.columns());
        let chosen = |at: usize| {
            let of = |candidate: usize| {
                let is_it = predicate("=", vec![number.clone(), Expr::bigint(candidate as i64)]);
                [is_it, columns[rows.width() + candidate * width + at].clone()]
            };
            let otherwise = Expr::null(marked.fields[at].ty.clone());
            Expr::call("CASE", (0..3).flat_map(of).chain([otherwise]).collect()).ok()
        };
        let mut partner = (0..width).map(chosen).collect::<Option<Vec<_>>>()?;
        let on = vec![predicate("IS NOT NULL", vec![partner.pop()?])];
        let numbers = Expr::call("ARRAY", (0..3).map(Expr::bigint).collect()).ok()?;
        let all = all.unnest(Unnest { is_outer, on, ..Unnest::new(numbers, Collection::Array) });
        Some(all.project([rows.columns(), partner].concat()))
    }

    /// The partners with a further column, which is NULL only where one is missing.
    fn marked(&self, mark: bool) -> Rel {
        let mut rel =
            self.partners.clone().project([self.partners.columns(), vec![Expr::boolean(mark)]].concat());
        // No row is late for a join.
        rel.fields.iter_mut().for_each(|field| field.role = Role::Plain);
        rel
    }

    /// For each key, the best partner of a row without a value, marked TRUE, and the best one that has none itself.
    fn without_distance(&self) -> Rel {
        let lacking =
            self.marked(false).filter_here(vec![predicate("IS NULL", vec![self.values[1].clone()])]);
        let both = Rel::union(vec![self.marked(true), lacking]);
        let (width, keys) = (both.width(), self.keys.iter().map(|key| key.sides[1].clone()));
        let partition = Vec::from_iter(keys.chain([both.column(width - 1)]));
        match &self.unequal {
            // A row may then have its candidates twice, which the rank above does not mind.
            Some(unequal) => first_of_others(both, &partition, (unequal, 1), &self.ties, 1),
            None => both.rank(partition, self.ties.clone(), Some(1)).truncate(width),
        }
    }

    fn left_join(&self, rows: Rel, partners: Rel, more: Expr) -> Rel {
        let equality = |JoinKey { sides: [own, other], null_safe }: &JoinKey| {
            let name = if *null_safe { "IS NOT DISTINCT FROM" } else { "=" };
            predicate(name, vec![own.clone(), other.remap(|at| at + rows.width())])
        };
        let differs = |unequal: &Unequal| {
            unequal.differs(&unequal.sides[0], &unequal.sides[1].remap(|at| at + rows.width()))
        };
        let on =
            self.keys.iter().map(equality).chain([more]).chain(self.unequal.iter().map(differs)).collect();
        Rel::regular_join([rows, partners], [true, false], on)
    }
}
