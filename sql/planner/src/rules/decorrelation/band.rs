//! Comparisons that keep a value of the subquery within constant distances of an outer one, as the frame of a `RANGE`.

use flott_expr::{Expr, ExprKind};
use flott_table::over::{Extent, Offset, Unit};
use flott_types::Type;

use super::outer::{Comparison, Lifted, Outer, mirrored};
use crate::exprs::{ExprExt, all_of, conjuncts, fixed_unit_ms, predicate, widens, without_casts};
use crate::logical::{Aggregate, Op, Rel, of_one_side};
use crate::settings::Revision;
use crate::steps::in_steps;

/// A limit on a `TIMESTAMPDIFF` or its `ABS`, as comparisons of the two times.
fn of_times(condition: &Expr) -> Option<Vec<Expr>> {
    let (name @ ("<" | "<=" | ">" | ">="), [one, other]) = condition.as_call()? else { return None };
    let (name, value, limit) = match other.as_i64() {
        Some(limit) => (name, one, limit),
        None => (mirrored(name), other, one.as_i64()?),
    };
    // The difference is below this, or else it is not.
    let (is_below, limit) =
        (name.starts_with('<'), i128::from(limit) + i128::from(matches!(name, "<=" | ">")));
    let (difference, ends) = match without_casts(value, widens).as_call()? {
        ("ABS", [difference]) if is_below => (difference, vec![(true, limit), (false, 1 - limit)]),
        _ => (without_casts(value, widens), vec![(is_below, limit)]),
    };
    let ("TIMESTAMPDIFF", [unit, from, to]) = difference.as_call()? else { return None };
    let has_ms = from.ty == to.ty && matches!(to.ty, Type::Timestamp(..=3) | Type::TimestampLtz(..=3));
    let unit_ms = fixed_unit_ms(unit).filter(|_| has_ms)? as i128;
    let end = |(is_below, limit): (bool, i128)| {
        // Whole units count, towards zero.
        let ([below, not_below], units) =
            if limit > 0 { (["<", ">="], limit) } else { (["<=", ">"], limit - 1) };
        let distance = Expr::interval_ms(i64::try_from(units * unit_ms).ok()?);
        let moved = Expr { kind: ExprKind::Call("+", vec![from.clone(), distance]), ty: from.ty.clone() };
        Some(predicate(if is_below { below } else { not_below }, vec![to.clone(), moved]))
    };
    ends.into_iter().map(end).collect()
}

/// The table that these values come from, and the values over its columns. With `needs_all`, no row may be dropped on the way.
fn origin(rel: &Rel, values: Vec<Expr>, needs_all: bool) -> Option<(&str, Vec<Expr>)> {
    let below = match &rel.op {
        Op::Scan(source) => return Some((&source.info.name, values)),
        Op::Calc { filter, project } if filter.is_empty() || !needs_all => {
            values.iter().map(|value| value.can_inline(project).then(|| value.inline(project))).collect()
        }
        // Such as the join of an earlier subquery.
        Op::Join { outer: [true, false], .. } if needs_all => {
            let of_left = |value| of_one_side(value, rel.inputs[0].width()).filter(|(side, _)| *side == 0);
            values.iter().map(|value| Some(of_left(value)?.1)).collect()
        }
        _ => None,
    };
    let below = below?;
    origin(&rel.inputs[0], below, needs_all)
}

impl Outer<'_> {
    /// Whether each row of the part is an outer row too, with the same keys and the same compared value.
    pub fn has_all_rows_of(&self, part: &Lifted, Comparison { keys, inner, outer, .. }: &Comparison) -> bool {
        let of_rows = |expr: &Expr| expr.replace(&mut |part| self.value_of(part));
        let probes = keys.iter().map(|key| &key.outer).chain([outer]).map(of_rows).collect();
        let rows = keys.iter().map(|key| &key.inner).chain([inner]).cloned().collect();
        origin(self.rows, probes, true).is_some_and(|probes| origin(&part.rel, rows, false) == Some(probes))
    }

    /// The conditions other than keys, if all are comparisons. Each has the keys.
    fn comparisons(&self, conditions: &[Expr]) -> Option<Vec<Comparison>> {
        let (keys, others): (Vec<_>, Vec<_>) =
            conditions.iter().cloned().partition(|one| self.key(one).is_some());
        others
            .iter()
            .map(|other| self.only_comparison(&[&keys[..], std::slice::from_ref(other)].concat()))
            .collect()
    }

    /// Conditions that are keys, a lower limit and an upper one.
    pub fn both_ends(&self, conditions: &[Expr]) -> Option<[Comparison; 2]> {
        let mut both = <[Comparison; 2]>::try_from(self.comparisons(conditions)?).ok()?;
        both.sort_by_key(|comparison| comparison.name.starts_with('<'));
        matches!(both.each_ref().map(|comparison| comparison.name), [">" | ">=", "<" | "<="]).then_some(both)
    }

    /// The upper comparison without its constants, which gives the ascending order, and the frame.
    pub fn band(&self, conditions: &[Expr]) -> Option<(Comparison, Extent)> {
        self.frame(conditions).filter(|(_, frame)| frame.start.is_some())
    }

    /// The frame of each call, if the filters of some narrow that of the part. Those conditions leave the calls.
    pub fn frames(
        &self,
        part: &Lifted,
        calls: &[Aggregate],
    ) -> Option<(Comparison, Vec<(Extent, Aggregate)>)> {
        let is_range = |one: &Expr| self.is_read_by(&self.local(part, one));
        let tests = |call: &Aggregate| Vec::from_iter(call.filter.iter().flat_map(conjuncts));
        (self.settings.narrows_frames() && calls.iter().flat_map(tests).any(|one| is_range(&one)))
            .then_some(())?;
        let (whole, _) = self.frame(&part.conditions)?;
        let framed = |call: &Aggregate| {
            let (range, own): (Vec<_>, Vec<_>) = tests(call).into_iter().partition(is_range);
            let range = Vec::from_iter(range.iter().map(|one| self.local(part, one)));
            let (comparison, frame) = self.frame(&[&part.conditions[..], &range].concat())?;
            // A further key would need another partition.
            (comparison.keys.len() == whole.keys.len())
                .then(|| (frame, Aggregate { filter: all_of(&own), ..call.clone() }))
        };
        let framed = calls.iter().map(framed).collect::<Option<_>>()?;
        Some((whole, framed))
    }

    /// Like [`band`](Self::band), but it may have no start.
    fn frame(&self, conditions: &[Expr]) -> Option<(Comparison, Extent)> {
        let plain = conditions.iter().flat_map(|one| of_times(one).unwrap_or_else(|| vec![one.clone()]));
        let limits = self.comparisons(&Vec::from_iter(plain))?;
        (limits.len() == 2 || self.settings.revision >= Revision::NARROWS_BANDS).then_some(())?;
        let (mut values, mut starts, mut ends) = (None, Vec::new(), Vec::new());
        for Comparison { name, inner, outer, .. } in &limits {
            let ((inner, own), (outer, other)) = (in_steps(inner), in_steps(outer));
            (*values.get_or_insert([inner, outer]) == [inner, outer]).then_some(())?;
            match *name {
                ">" | ">=" => starts.push(other - own + i128::from(*name == ">")),
                "<" | "<=" => ends.push(other - own - i128::from(*name == "<")),
                _ => return None,
            }
        }
        let (start, end, values) =
            (starts.into_iter().max(), ends.into_iter().min()?, values?.map(Expr::clone));
        let ty = &values[0].ty;
        let has_steps =
            ty.is_integer() || matches!(ty, Type::Date | Type::Timestamp(_) | Type::TimestampLtz(_));
        (has_steps && start <= Some(end)).then_some(())?;
        let mut comparison = limits.into_iter().find(|limit| limit.name.starts_with('<'))?;
        [comparison.inner, comparison.outer] = values;
        Some((comparison, Extent { unit: Unit::Integers, start: start.map(Offset), end: Some(Offset(end)) }))
    }
}
