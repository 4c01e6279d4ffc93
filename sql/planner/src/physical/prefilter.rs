//! Recognizes a join of rows with the MAX or MIN of their own group. Only rows that lead their group can match.

use std::rc::Rc;

use flott_expr::Expr;
use flott_table::aggregate::Function;
use flott_table::join::{Closing, Prefilter};
use flott_table::window::Shift;
use flott_types::Type;

use super::node::{Node, Step};
use crate::exprs::{ExprExt, inequalities};
use crate::logical::{Aggregate, JoinKey, Op, Rel, Window, Windowing, of_one_side, shifted_column};

/// A relation as filters and projections over one that is neither.
struct Derivation<'a> {
    base: &'a Rel,
    filter: Vec<Expr>,
    columns: Vec<Expr>,
}

impl<'a> Derivation<'a> {
    fn of(rel: &'a Rel) -> Option<Self> {
        let Op::Calc { filter, project } = &rel.op else {
            return Some(Derivation { base: rel, filter: Vec::new(), columns: rel.columns() });
        };
        let below = Self::of(&rel.inputs[0])?;
        let over_base =
            |exprs: &[Expr]| exprs.iter().map(|expr| below.resolve(expr)).collect::<Option<Vec<_>>>();
        let (own, columns) = (over_base(filter)?, over_base(project)?);
        Some(Derivation { base: below.base, filter: [below.filter, own].concat(), columns })
    }

    fn resolve(&self, expr: &Expr) -> Option<Expr> {
        expr.can_inline(&self.columns).then(|| expr.inline(&self.columns))
    }

    /// Whether every row of this relation is also one of `other`.
    fn is_within(&self, other: &Self) -> bool {
        is_same(self.base, other.base)
            && other.filter.iter().all(|one| one.is_deterministic() && self.filter.contains(one))
    }
}

/// Whether two relations surely have the same rows.
fn is_same(one: &Rel, other: &Rel) -> bool {
    let has_same_op = match (&one.op, &other.op) {
        (Op::Scan(one), Op::Scan(other)) => {
            // With a parallelism of its own, a scan has an exchange for each reader. They would disagree on late rows.
            Rc::ptr_eq(one, other) && !one.info.options.contains_key("scan.parallelism")
        }
        (Op::Calc { filter, project }, Op::Calc { filter: other_filter, project: other }) => {
            (filter, project) == (other_filter, other)
                && filter.iter().chain(project).all(Expr::is_deterministic)
        }
        (Op::Window(one), Op::Window(other)) => one == other && is_aligned(one),
        (Op::Group { keys, calls }, Op::Group { keys: other_keys, calls: other }) => {
            let read = calls.iter().flat_map(Aggregate::exprs);
            (keys, calls) == (other_keys, other) && read.chain(keys).all(Expr::is_deterministic)
        }
        _ => false,
    };
    has_same_op && one.inputs.iter().zip(&other.inputs).all(|(one, other)| is_same(one, other))
}

fn is_aligned(window: &Window) -> bool {
    !window.is_processing_time && !window.stays_open && matches!(window.windowing, Windowing::Aligned(_))
}

/// A join, seen from the side whose rows may be dropped.
pub(super) struct Candidate<'a> {
    pub join: &'a Rel,
    pub side: usize,
    pub on: &'a [Expr],
    pub keys: &'a [JoinKey],
    /// The columns that the join takes from that side.
    pub layout: &'a [Expr],
}

impl Candidate<'_> {
    /// Puts a prefilter on the side's node, if one applies.
    pub fn apply(&self, input: Node) -> Node {
        let Some(spec) = self.prefilter() else { return input };
        let keys: Vec<&str> = spec.keys.iter().map(|at| &*input.names[*at]).collect();
        let (function, value) = (if spec.is_max { "MAX" } else { "MIN" }, &input.names[spec.value]);
        let detail = format!("key=[{}], keeps=[{function}({value}) so far]", keys.join(", "));
        Node {
            keys: input.keys.clone(),
            ..Node::new("Prefilter", detail, Step::Prefilter(spec), vec![input])
        }
    }

    /// The comparisons between the sides: the row's operand, the aggregate's, whether the row's is the larger one,
    /// and whether it is strictly so.
    fn comparisons(&self) -> impl Iterator<Item = (Expr, Expr, bool, bool)> {
        self.on.iter().flat_map(inequalities).filter_map(|(small, large, is_strict)| {
            let width = self.join.inputs[0].width();
            match (of_one_side(small, width)?, of_one_side(large, width)?) {
                ((one, _), (other, _)) if one == other => None,
                ((side, small), (_, large)) if side == self.side => Some((small, large, false, is_strict)),
                ((_, small), (_, large)) => Some((large, small, true, is_strict)),
            }
        })
    }

    fn prefilter(&self) -> Option<Prefilter> {
        let (rows, results) = (
            Derivation::of(&self.join.inputs[self.side])?,
            Derivation::of(&self.join.inputs[1 - self.side])?,
        );
        let Op::Group { keys, calls } = &results.base.op else { return None };
        let grouped = &results.base.inputs[0];
        // The rows have the aggregate's window as columns, or else only the time that decides it.
        let (source, window) = match (Derivation::of(grouped).filter(|all| rows.is_within(all)), &grouped.op)
        {
            (Some(source), _) => (source, None),
            (None, Op::Window(window)) if is_aligned(window) => {
                (Derivation::of(&grouped.inputs[0]).filter(|all| rows.is_within(all))?, Some(window))
            }
            _ => return None,
        };
        if rows.base.updates {
            return None;
        }
        let is_window_column =
            |expr: &Expr| crate::exprs::columns([expr]).last() >= Some(&source.columns.len());
        // Where the layout has `own`, if that is what the aggregate computes as `grouped`.
        let position = |own: &Expr, grouped: &Expr| {
            let grouped = source.resolve(Some(grouped).filter(|expr| !is_window_column(expr))?)?;
            let is_equal = grouped.is_deterministic() && rows.resolve(own)? == grouped;
            self.layout.iter().position(|expr| expr == own).filter(|_| is_equal)
        };
        let result_column = |expr: &Expr| results.resolve(expr)?.as_column();
        let (value, is_max) = self.comparisons().find_map(|(own, result, is_larger, _)| {
            let call = calls.get(result_column(&result)?.checked_sub(keys.len())?)?;
            let wanted = if is_larger { Function::Max } else { Function::Min };
            let is_ordered = !matches!(own.ty, Type::Float | Type::Double | Type::String | Type::Bytes);
            let fits = call.function == wanted && call.filter.is_none() && is_ordered;
            Some((position(&own, call.argument.as_ref().filter(|_| fits)?)?, is_larger))
        })?;
        let key_position = |at: usize| {
            let mut equal =
                self.keys.iter().filter(|key| result_column(&key.sides[1 - self.side]) == Some(at));
            equal.find_map(|key| position(&key.sides[self.side], &keys[at]))
        };
        let closing = match (window, grouped.window_in(keys)) {
            (None, None) => Closing::Never,
            (None, Some((key, delay))) => Closing::AtKey { column: key_position(key)?, delay },
            (Some(Window { windowing: Windowing::Aligned(grid), time, shift: Shift::NONE, .. }), Some(_))
                if grid.size == grid.step =>
            {
                // How far after the window's start the condition allows a row to be.
                let (mut column, mut least, mut most) = (None, i64::MIN, i64::MAX);
                for (own, result, is_larger, is_strict) in self.comparisons() {
                    let bound = || {
                        let ((own, own_offset), (result, offset)) =
                            (shifted_column(&own)?, shifted_column(&results.resolve(&result)?)?);
                        let bound = keys.get(result)?.as_column()?.checked_sub(source.columns.len())?;
                        let own = position(&self.join.inputs[self.side].column(own), time)?;
                        Some((own, [0, grid.size, grid.size - 1][bound] + offset - own_offset))
                    };
                    match bound() {
                        Some((own, after)) if is_larger => {
                            (column, least) = (Some(own), least.max(after + i64::from(is_strict)))
                        }
                        Some((_, after)) => most = most.min(after - i64::from(is_strict)),
                        None => {}
                    }
                }
                Closing::WithWindow { time: column.filter(|_| least >= 0 && most <= grid.size)?, grid: *grid }
            }
            _ => return None,
        };
        let own_keys =
            (0..keys.len()).filter(|at| keys[*at].as_column().is_none() || !is_window_column(&keys[*at]));
        Some(Prefilter { keys: own_keys.map(key_position).collect::<Option<_>>()?, value, is_max, closing })
    }
}
