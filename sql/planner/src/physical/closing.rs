//! Finds the keys that get no row after a watermark, since they have a bound of a window's results.
//!
//! A query often keeps one bound, as in `PARTITION BY window_end`. To the binder its result updates, as it does in Flink. But the
//! results of a window are never late, so an operator can emit such a key once and drop its state.

use std::rc::Rc;

use flott_expr::Expr;
use flott_table::state::{Emit, Routing};
use flott_table::window::Delay;
use flott_types::Type;

use super::lower::Lowering;
use crate::exprs::{ExprExt, columns};
use crate::logical::{
    JoinKey, Joining, Method, Op, Rel, Role, Window, Windowing, of_one_side, shifted_column,
};
use crate::table::Source;

/// The columns that tell when a row's window closes. All tell the same time.
#[derive(Default)]
struct Bounds {
    columns: Vec<(usize, Delay)>,
    /// Whether the rows are inserts that come just before that watermark.
    are_results: bool,
}

impl Bounds {
    fn of_window(window: &Window, width: usize) -> Self {
        let (end, mut columns) = (window.shift.delay(), Vec::new());
        if !window.is_processing_time && !window.stays_open {
            columns.push((width + 1, end));
            if let Windowing::Aligned(grid) = window.windowing
                && !grid.cumulates
            {
                columns.push((width, end.plus(grid.size)));
            }
            columns.extend(window.shift.changing_zone().is_none().then_some((width + 2, Delay::of(0))));
        }
        Bounds { columns, are_results: false }
    }

    fn delay(&self, value: &Expr) -> Option<Delay> {
        let (column, offset) = shifted_column(value)?;
        let fits = value.ty == Type::Timestamp(3) || value.ty == Type::TimestampLtz(3) && offset == 0;
        self.columns.iter().find(|(at, _)| fits && *at == column).map(|(_, delay)| delay.plus(-offset))
    }

    fn among(&self, values: &[Expr]) -> Vec<(usize, Delay)> {
        values.iter().enumerate().filter_map(|(at, value)| Some((at, self.delay(value)?))).collect()
    }

    fn closing(&self, keys: &[Expr]) -> Option<(usize, Delay)> {
        self.among(keys).first().copied().filter(|_| self.are_results)
    }
}

/// The tables whose watermarks reach a node. `None` if a step assigns its own, or holds them back.
fn sources(rel: &Rel) -> Option<Vec<&Rc<Source>>> {
    match &rel.op {
        Op::Scan(source) => Some(vec![source]),
        Op::Stream(_) => None,
        Op::Join { on, .. } if matches!(Joining::of(&rel.inputs, on).method, Method::Interval(_)) => None,
        _ => rel.inputs.iter().map(sources).collect::<Option<Vec<_>>>().map(|all| all.concat()),
    }
}

/// Then no input's windows close long before another's.
fn has_one_source(rel: &Rel) -> bool {
    sources(rel).is_some_and(|all| all.windows(2).all(|pair| Rc::ptr_eq(pair[0], pair[1])))
}

impl Lowering<'_> {
    /// The key that is a bound of a window's results, and its delay.
    pub(super) fn closing_key(&self, input: &Rel, keys: &[Expr]) -> Option<(usize, Delay)> {
        self.closes_keys(input).then(|| self.bounds(input).closing(keys)).flatten()
    }

    /// A table may keep only the newest window of a key. That one must come last, so the keys of a window choose no task.
    pub(super) fn at_window_end(&self, input: &Rel, keys: &[Expr], (column, delay): (usize, Delay)) -> Emit {
        let bounds = self.bounds(input).columns;
        let is_bound = |at: &usize| {
            matches!(input.fields[*at].role, Role::WindowStart | Role::WindowEnd { .. } | Role::WindowTime)
                || bounds.iter().any(|(own, _)| own == at)
        };
        let is_of_window = |at: &usize| *at == column || columns([&keys[*at]]).iter().all(is_bound);
        let in_order = !input.is_batch && self.settings.orders_windows();
        let routing = Routing::without((0..keys.len()).filter(|at| in_order && is_of_window(at)));
        Emit::AtWatermark { column, delay, routing }
    }

    /// A regular join as a window join, if that gives each row as early.
    pub(super) fn closing_join(&self, rel: &Rel, outer: [bool; 2], on: &[Expr]) -> Option<Joining> {
        let sides = self.closes_keys(rel).then(|| [0, 1].map(|side| self.bounds(&rel.inputs[side])))?;
        self.of_results(rel, outer, on, &sides)
    }

    fn closes_keys(&self, rel: &Rel) -> bool {
        !rel.is_batch && self.settings.closes_keys()
    }

    fn of_results(&self, rel: &Rel, outer: [bool; 2], on: &[Expr], sides: &[Bounds; 2]) -> Option<Joining> {
        (sides.iter().all(|side| side.are_results) && !self.settings.uses_multi_join).then_some(())?;
        let Joining { mut keys, mut rest, method: Method::Regular } = Joining::of(&rel.inputs, on) else {
            return None;
        };
        let delays = |key: &JoinKey| Some([sides[0].delay(&key.sides[0])?, sides[1].delay(&key.sides[1])?]);
        // A bound plus an interval could overflow, so it is no key yet.
        let as_key = |condition: &Expr| {
            let ("=", [one, other]) = condition.as_call()? else { return None };
            let width = rel.inputs[0].width();
            let (((0, left), (1, right)) | ((1, right), (0, left))) =
                (of_one_side(one, width)?, of_one_side(other, width)?)
            else {
                return None;
            };
            Some(JoinKey { sides: [left, right], null_safe: false }).filter(|key| delays(key).is_some())
        };
        keys.extend(rest.iter().filter_map(as_key));
        rest.retain(|condition| as_key(condition).is_none());
        let (key, both) = keys.iter().enumerate().find_map(|(at, key)| Some((at, delays(key)?)))?;
        let delay = both[0].later(both[1])?;
        // A padded row must not wait for another table, or for a later window.
        let is_timely = has_one_source(rel) && (0..2).all(|side| !outer[side] || both[side] == delay);
        // The results of an idle table may come after the other's watermark.
        let is_complete =
            || sources(rel).is_some_and(|all| !all.iter().any(|one| one.may_idle(self.settings)));
        (is_timely || outer == [false; 2] && both[0] == both[1] && is_complete()).then_some(Joining {
            keys,
            rest,
            method: Method::Window(key, delay),
        })
    }

    fn bounds(&self, rel: &Rel) -> Bounds {
        let input = || self.bounds(&rel.inputs[0]);
        let closes = |input: &Bounds, keys| input.closing(keys).or(rel.inputs[0].window_in(keys)).is_some();
        let results = |columns| Bounds { columns, are_results: true };
        match &rel.op {
            Op::Window(window) => Bounds::of_window(window, rel.inputs[0].width()),
            Op::Calc { project, .. } => {
                let input = input();
                Bounds { columns: input.among(project), ..input }
            }
            Op::Unnest(_) | Op::Reuse { .. } => input(),
            Op::Join { .. } if rel.inputs[1].is_lookup() => input(),
            Op::Group { keys, .. } => Some(input())
                .filter(|input| closes(input, keys))
                .map(|input| results(input.among(keys)))
                .unwrap_or_default(),
            Op::Rank { partition, .. } => Some(input())
                .filter(|input| closes(input, partition))
                .map(|input| results(input.columns))
                .unwrap_or_default(),
            Op::Join { outer, on } => self.joined_bounds(rel, *outer, on).map(results).unwrap_or_default(),
            Op::Union => {
                let both = |mut all: Bounds, next: Bounds| {
                    all.columns.retain(|column| next.columns.contains(column));
                    Bounds { are_results: all.are_results && next.are_results, ..all }
                };
                let all = rel.inputs.iter().map(|input| self.bounds(input)).reduce(both).unwrap_or_default();
                Bounds { are_results: all.are_results && has_one_source(rel), ..all }
            }
            _ => Bounds::default(),
        }
    }

    /// Those of the sides that are not padded, and whose windows close with the join's.
    fn joined_bounds(&self, rel: &Rel, outer: [bool; 2], on: &[Expr]) -> Option<Vec<(usize, Delay)>> {
        let left = Some(self.bounds(&rel.inputs[0])).filter(|left| !left.columns.is_empty())?;
        let sides = [left, self.bounds(&rel.inputs[1])];
        let joining = self.of_results(rel, outer, on, &sides).unwrap_or_else(|| Joining::of(&rel.inputs, on));
        let Method::Window(key, delay) = joining.method else { return None };
        let is_kept = |side: &usize| {
            !outer[1 - side] && sides[*side].delay(&joining.keys[key].sides[*side]) == Some(delay)
        };
        let moved = |side: usize| {
            sides[side].columns.iter().map(move |(at, delay)| (at + side * rel.inputs[0].width(), *delay))
        };
        Some((0..2).filter(is_kept).flat_map(moved).collect())
    }
}
