//! Windows and aggregates.

use flott_expr::Expr;
use flott_table::aggregate::Function;
use flott_table::window::Delay;
use flott_types::Type;

use super::op::{Aggregate, Op, Window, Windowing};
use super::rel::{Field, Rel, Role};
use crate::exprs::ExprExt;

/// Only the last watermark is so late.
const UNTIL_THE_END: Delay = Delay::of(i64::MAX / 4);

impl Aggregate {
    fn merges_cheaply(&self) -> bool {
        !self.is_distinct && !matches!(self.function, Function::User(_))
    }

    /// Its argument and its filter.
    pub fn exprs(&self) -> impl Iterator<Item = &Expr> {
        self.argument.iter().chain(&self.filter)
    }

    pub fn exprs_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        self.argument.iter_mut().chain(&mut self.filter)
    }
}

impl Window {
    /// Whether a row can be in several windows.
    pub fn overlaps(&self) -> bool {
        matches!(self.windowing, Windowing::Aligned(grid) if grid.size > grid.step)
    }
}

impl Rel {
    pub fn window(self, window: Window) -> Self {
        let holds_rows = matches!(window.windowing, Windowing::Session { .. });
        let mut fields = self.fields.clone();
        for field in fields.iter_mut().filter(|field| {
            holds_rows || !window.stays_open && !matches!(field.role, Role::RowTime | Role::ProcessingTime)
        }) {
            field.role = Role::Plain;
        }
        let roles = match window.is_processing_time || window.stays_open {
            true if window.stays_open && self.is_bounded => {
                [Role::WindowStart, Role::WindowEnd { delay: UNTIL_THE_END }, Role::Plain]
            }
            true => [Role::Plain; 3],
            false => [Role::WindowStart, Role::WindowEnd { delay: window.shift.delay() }, Role::WindowTime],
        };
        let columns = [
            ("window_start", Type::Timestamp(3)),
            ("window_end", Type::Timestamp(3)),
            ("window_time", window.time.ty.clone()),
        ];
        fields.extend(columns.into_iter().zip(roles).map(|((name, ty), role)| Field {
            name: name.into(),
            ty,
            role,
        }));
        Rel::over(Op::Window(window), vec![self], fields)
    }

    /// If keys include both bounds of a window: the position of its end, and the delay until it closes.
    pub fn window_in(&self, keys: &[Expr]) -> Option<(usize, Delay)> {
        keys.iter().find(|key| self.role_of(key) == Role::WindowStart)?;
        keys.iter().enumerate().find_map(|(at, key)| match self.role_of(key) {
            Role::WindowEnd { delay } => Some((at, delay)),
            _ => None,
        })
    }

    /// The window that a grouping can be computed with directly, without repeating or buffering rows.
    pub fn fused_window(&self, keys: &[Expr], calls: &[Aggregate]) -> Option<&Window> {
        let window = self.grouped_window(keys, calls)?;
        let needs_clock = window.is_processing_time
            && (!self.is_bounded || matches!(window.windowing, Windowing::Session { .. }));
        // Elsewhere DISTINCT values are rows of a table, and a user's function gets whole batches.
        (needs_clock || calls.iter().all(Aggregate::merges_cheaply)).then_some(window)
    }

    /// The same for windows that overlap, if some calls are distinct counts. `with_sums`: or distinct sums of exact numbers.
    pub fn counted_window(&self, keys: &[Expr], calls: &[Aggregate], with_sums: bool) -> Option<&Window> {
        let window = self.grouped_window(keys, calls)?;
        let has_deltas = |call: &Aggregate| match (call.function, &call.argument) {
            (Function::Sum | Function::Avg, Some(value)) => {
                with_sums && (value.ty.is_integer() || matches!(value.ty, Type::Decimal(..)))
            }
            (function, _) => function == Function::Count,
        };
        let counts = window.overlaps()
            && !(window.is_processing_time && self.is_bounded)
            && calls.iter().any(|call| call.is_distinct)
            && calls.iter().all(|call| call.merges_cheaply() || has_deltas(call));
        counts.then_some(window)
    }

    /// This window, if its bounds are among the keys and nothing else reads its columns.
    pub fn grouped_window(&self, keys: &[Expr], calls: &[Aggregate]) -> Option<&Window> {
        let Op::Window(window) = &self.op else { return None };
        let width = self.width() - 3;
        let own: Vec<&Expr> = keys.iter().filter(|key| key.as_column().is_none_or(|at| at < width)).collect();
        let arguments = calls.iter().flat_map(Aggregate::exprs);
        let fits = match &window.windowing {
            Windowing::Aligned(grid) => grid.size % grid.step == 0,
            Windowing::Session { partition, .. } => {
                own.iter().all(|key| partition.contains(key))
                    && partition.iter().all(|key| own.contains(&key))
            }
        };
        let fuses = fits
            && !self.updates
            && !window.stays_open
            && [width, width + 1].iter().all(|at| keys.contains(&self.column(*at)))
            && crate::exprs::columns(arguments.chain(own)).iter().all(|at| *at < width);
        fuses.then_some(window)
    }

    pub fn group(self, keys: Vec<Expr>, calls: Vec<Aggregate>) -> Self {
        let is_windowed = self.window_in(&keys).is_some() || self.fused_window(&keys, &calls).is_some();
        let of_keys = keys
            .iter()
            .map(|key| Field { role: self.role_of(key).after_state(is_windowed), ..self.field_of(key) });
        let fields = of_keys.chain(calls.iter().map(|call| Field::plain("", call.ty.clone()))).collect();
        let updates = !self.is_batch && !is_windowed && (self.updates || !calls.is_empty());
        Rel { updates, ..Rel::over(Op::Group { keys, calls }, vec![self], fields) }
    }

    pub fn distinct(self) -> Self {
        let keys = self.columns();
        self.group(keys, Vec::new())
    }
}
