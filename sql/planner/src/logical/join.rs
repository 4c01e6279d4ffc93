//! Analyzes join conditions.

use flott_expr::{Expr, ExprKind};
use flott_table::join::Expiry;
use flott_table::window::Delay;
use flott_types::Type;

use super::apply::has_parameter;
use super::op::Op;
use super::rel::{Field, Rel, Role};
use crate::exprs::{ExprExt, all_of, columns, inequalities, may_fail_in_passing, rejects_nulls};

/// Larger offsets from a row time bound nothing, and could overflow.
const OFFSET_MAX_MS: i64 = 1 << 50;

pub struct JoinKey {
    /// Each over its own input.
    pub sides: [Expr; 2],
    pub null_safe: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Method {
    Lookup,
    /// The key that is the window's end, and its delay.
    Window(usize, Delay),
    /// Times are columns of the inputs.
    Interval([Expiry; 2]),
    /// The same by processing time.
    Clocked([Expiry; 2]),
    Regular,
}

/// How a join runs.
pub struct Joining {
    pub keys: Vec<JoinKey>,
    /// Over the columns of both inputs.
    pub rest: Vec<Expr>,
    pub method: Method,
}

/// The one side that an expression reads, and the expression over that side's columns.
pub fn of_one_side(expr: &Expr, left_width: usize) -> Option<(usize, Expr)> {
    let read = columns([expr]);
    let side = usize::from(*read.first()? >= left_width);
    let fits = expr.is_deterministic() && usize::from(*read.last()? >= left_width) == side;
    fits.then(|| (side, expr.remap(|at| at - side * left_width)))
}

/// A time column plus a constant.
pub fn shifted_column(expr: &Expr) -> Option<(usize, i64)> {
    match expr.as_call() {
        Some((sign @ ("+" | "-"), [time, interval])) if interval.ty == Type::IntervalDayTime => {
            let (column, offset) = shifted_column(time)?;
            let more = interval.as_i64().filter(|ms| (-OFFSET_MAX_MS..OFFSET_MAX_MS).contains(ms))?;
            Some((column, if sign == "+" { offset + more } else { offset - more }))
        }
        Some(("CAST", [time])) => match (&time.ty, &expr.ty) {
            (Type::Timestamp(from), Type::Timestamp(to))
            | (Type::TimestampLtz(from), Type::TimestampLtz(to))
                if from <= to =>
            {
                shifted_column(time)
            }
            _ => None,
        },
        _ => Some((expr.as_column()?, 0)),
    }
}

/// How long the rows of a side can match, if a condition bounds the other side's time by theirs.
fn expiry(inputs: &[Rel], on: &[Expr], side: usize, is_time: fn(Role) -> bool) -> Option<Expiry> {
    let time_of = |expr: &Expr, wanted: usize| {
        let (column, offset) =
            shifted_column(&of_one_side(expr, inputs[0].width()).filter(|found| found.0 == wanted)?.1)?;
        is_time(inputs[wanted].fields[column].role).then_some((column, offset))
    };
    let is_only_time = inputs[side].fields.iter().filter(|field| is_time(field.role)).count() == 1;
    let bounds = on.iter().flat_map(inequalities).filter_map(|(small, large, _)| {
        let ((_, of_other), (time, of_own)) = (time_of(small, 1 - side)?, time_of(large, side)?);
        // A row at exactly the watermark still finds its partners.
        Some(Expiry { time, delay_ms: of_own - of_other + 1, is_only_time })
    });
    bounds.min_by_key(|expiry| expiry.delay_ms)
}

/// Whether rules may find further keys in a condition, which no search would. They do so only for the plain join.
fn may_hide_key(condition: &Expr) -> bool {
    fn has_key(branch: &Expr) -> bool {
        match branch.as_call() {
            Some(("AND", parts)) => parts.iter().any(has_key),
            Some(("<" | "<=" | ">" | ">=" | "<>", parts)) => columns(parts).len() < 2,
            _ => true,
        }
    }
    match condition.as_call() {
        Some(("OR", branches)) => branches.iter().all(has_key),
        call => matches!(call, Some(("CASE" | "ARRAY_CONTAINS", _))),
    }
}

impl Joining {
    pub fn of(inputs: &[Rel], on: &[Expr]) -> Self {
        let key = |condition: &Expr| {
            let (name @ ("=" | "IS NOT DISTINCT FROM"), [one, other]) = condition.as_call()? else {
                return None;
            };
            match (of_one_side(one, inputs[0].width())?, of_one_side(other, inputs[0].width())?) {
                ((0, left), (1, right)) | ((1, right), (0, left)) if left.ty.arrow() == right.ty.arrow() => {
                    Some(JoinKey { sides: [left, right], null_safe: name != "=" })
                }
                _ => None,
            }
        };
        // Keys are computed for all rows, so one that can fail is a last resort, guarded by its side's conditions.
        let has_safe_key = on.iter().any(|condition| !condition.can_fail() && key(condition).is_some());
        let key = |condition: &Expr| key(condition).filter(|_| !has_safe_key || !condition.can_fail());
        let mut keys: Vec<JoinKey> = on.iter().filter_map(key).collect();
        for (side, value) in keys.iter_mut().flat_map(|key| key.sides.iter_mut().enumerate()) {
            let guards =
                on.iter().filter_map(|one| of_one_side(one, inputs[0].width())).filter(|one| one.0 == side);
            if let Some(guard) =
                all_of(&guards.map(|one| one.1).collect::<Vec<_>>()).filter(|_| value.can_fail())
            {
                value.kind = ExprKind::Call("CASE", vec![guard, value.clone(), Expr::null(value.ty.clone())]);
            }
        }
        let rest = on.iter().filter(|condition| key(condition).is_none()).cloned().collect();
        let window = |side: usize| {
            inputs[side].window_in(&keys.iter().map(|key| key.sides[side].clone()).collect::<Vec<_>>())
        };
        let bounds = |is_time| expiry(inputs, on, 0, is_time).zip(expiry(inputs, on, 1, is_time));
        // The join sets these times, so they cannot choose its task.
        let has_own_times = |(left, _): &(Expiry, Expiry)| {
            keys.iter().all(|key| !columns([&key.sides[0]]).contains(&left.time))
        };
        let clocked = bounds(|role| role == Role::ProcessingTime).filter(has_own_times);
        let method = match (window(0), bounds(Role::is_row_time), clocked) {
            _ if inputs[1].is_lookup() => Method::Lookup,
            _ if inputs.iter().any(|input| input.updates) => Method::Regular,
            (Some((key, delay)), ..) if window(0) == window(1) => Method::Window(key, delay),
            (_, Some(both), _) if !inputs[0].is_batch => Method::Interval(both.into()),
            (.., Some(both)) if !inputs[0].is_batch => Method::Clocked(both.into()),
            _ => Method::Regular,
        };
        Joining { keys, rest, method }
    }

    /// Whether a semi join of streams gives the same rows as a join, and no rule has a better plan.
    pub fn suits_semi_join(&self, left_width: usize) -> bool {
        let mut all = self.keys.iter().flat_map(|key| &key.sides).chain(&self.rest);
        !matches!(self.method, Method::Lookup | Method::Window(..))
            && all.all(|one| one.is_deterministic() && !has_parameter(one) && !may_fail_in_passing(one))
            && !self.rest.iter().any(|one| of_one_side(one, left_width).is_none() && may_hide_key(one))
    }
}

pub(super) fn has_cross_join(rel: &Rel) -> bool {
    match &rel.op {
        Op::Join { on, .. } => {
            Joining::of(&rel.inputs, on).keys.is_empty() || rel.inputs.iter().any(has_cross_join)
        }
        Op::SemiJoin { .. } | Op::Unnest(_) => has_cross_join(&rel.inputs[0]),
        _ => false,
    }
}

impl Rel {
    pub fn join(inputs: [Rel; 2], outer: [bool; 2], on: Vec<Expr>) -> Self {
        Self::filtered_join(inputs, outer, on, Vec::new()).0
    }

    /// A join that stores all rows, and has exactly these conditions.
    pub fn regular_join(inputs: [Rel; 2], outer: [bool; 2], on: Vec<Expr>) -> Self {
        let plain = |field: &Field| Field { role: Role::Plain, ..field.clone() };
        let fields = inputs.iter().flat_map(|input| &input.fields).map(plain).collect();
        let mut rel = Rel::over(Op::Join { outer, on }, inputs.into(), fields);
        rel.updates |= !rel.is_batch && outer != [false; 2];
        rel.keep_regular();
        rel
    }

    /// Whether it is a join that does not depend on time.
    pub fn is_regular_join(&self) -> bool {
        matches!(&self.op, Op::Join { on, .. } if Joining::of(&self.inputs, on).method == Method::Regular)
    }

    /// Whether a condition above a left or right join passes only padded rows, since no pair has NULL in its column.
    pub fn passes_only_padded(&self, condition: &Expr) -> bool {
        let Op::Join { outer: outer @ ([true, false] | [false, true]), on } = &self.op else { return false };
        let Some(("IS NULL", [operand])) = condition.as_call() else { return false };
        operand.as_column().is_some_and(|column| {
            outer[usize::from(column < self.inputs[0].width())]
                && on.iter().any(|one| rejects_nulls(one, &|at| at == column))
        })
    }

    /// Keeps new conditions from making an interval or window join, which would drop late rows.
    pub fn keep_regular(&mut self) {
        if matches!(self.op, Op::Join { .. }) && !self.is_regular_join() {
            let fields = self.inputs.iter_mut().flat_map(|input| &mut input.fields);
            fields.for_each(|field| field.role = Role::Plain);
        }
    }

    /// Whether it ends in joins of which one has no key.
    pub fn lacks_join_key(&self) -> bool {
        has_cross_join(self)
    }

    /// Also returns the conditions of `filter` that must stay above the join.
    pub(super) fn filtered_join(
        [left, right]: [Rel; 2],
        mut outer: [bool; 2],
        mut on: Vec<Expr>,
        mut filter: Vec<Expr>,
    ) -> (Self, Vec<Expr>) {
        let width = left.width();
        // A condition that no null passes removes the padded rows.
        for (name, operands) in filter.iter().filter_map(Expr::as_call) {
            if matches!(name, "=" | "<>" | "<" | "<=" | ">" | ">=" | "IS NOT NULL") {
                operands
                    .iter()
                    .filter_map(Expr::as_column)
                    .for_each(|at| outer[usize::from(at < width)] = false);
            }
        }
        if outer == [false; 2] {
            on.extend(filter.extract_if(.., |condition| condition.is_deterministic()));
        }
        let mut pushed = [Vec::new(), Vec::new()];
        let mut stays = |condition: &Expr, is_blocked: [bool; 2]| {
            // Below the join it would see rows that have no partner. Only a missing key is worth that risk.
            let movable = of_one_side(condition, width).filter(|(side, _)| {
                !is_blocked[*side] && (!condition.can_fail() || has_cross_join([&left, &right][*side]))
            });
            movable.map(|(side, condition)| pushed[side].push(condition)).is_none()
        };
        on.retain(|condition| stays(condition, outer));
        filter.retain(|condition| stays(condition, [outer[1], outer[0]]));
        let inputs: Vec<Rel> = [left, right]
            .into_iter()
            .zip(pushed)
            .map(|(input, conditions)| input.filter(conditions))
            .collect();
        let method = Joining::of(&inputs, &on).method;
        let mut fields = Vec::new();
        for (side, input) in inputs.iter().enumerate() {
            for (at, mut field) in input.fields.iter().cloned().enumerate() {
                field.role = match method {
                    _ if outer[1 - side] => Role::Plain,
                    Method::Lookup if side == 0 => field.role,
                    Method::Interval(both) if both[side].time == at => Role::RowTime,
                    Method::Clocked(both) if both[side].time == at && outer == [false; 2] => field.role,
                    _ => field.role.after_state(matches!(method, Method::Window(..))),
                };
                fields.push(field);
            }
        }
        let mut rel = Rel::over(Op::Join { outer, on }, inputs, fields);
        rel.updates |= method == Method::Regular && !rel.is_batch && outer != [false; 2];
        (rel, filter)
    }
}
