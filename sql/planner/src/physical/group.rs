//! Aggregates and windows.

use flott_expr::Expr;
use flott_schema::{Error, ErrorCode, Result};
use flott_syntax::located;
use flott_table::aggregate::{Call, Group};
use flott_table::state::Emit;
use flott_table::window::{Assign, Grid, Sessions, Sliced};
use flott_types::Type;
use flott_types::connector::Changelog;

use super::keys::Key;
use super::lower::{Lowering, describe};
use super::node::{Node, State, Step};
use super::operator::Operator;
use crate::exprs::{ExprExt, intern};
use crate::logical::{Aggregate, Op, Rel, Role, Window, Windowing};
use crate::settings::Revision;

/// Without slices a row is copied for each of its windows.
const COPIES_MAX: i64 = 1440;
const WINDOW_NAMES: [&str; 3] = ["window_start", "window_end", "window_time"];

fn describe_window(window: &Window, time: &str) -> String {
    let shape = match window.windowing {
        Windowing::Session { gap_ms, .. } => format!("SESSION, gap {gap_ms} ms"),
        Windowing::Aligned(Grid { size, step, offset, cumulates }) => {
            let kind = if cumulates {
                "CUMULATE"
            } else if size == step {
                "TUMBLE"
            } else {
                "HOP"
            };
            format!("{kind}, size {size} ms, step {step} ms, offset {offset} ms")
        }
    };
    let zone = window.shift.changing_zone().map_or_else(String::new, |zone| format!(", zone {zone}"));
    format!("window=[{shape}{zone}], time=[{time}]")
}

fn add_window_columns(window: &Window, names: &mut Vec<String>, types: &mut Vec<Type>) {
    names.extend(WINDOW_NAMES.map(String::from));
    types.extend([Type::Timestamp(3), Type::Timestamp(3), window.time.ty.clone()]);
}

/// A filter that is pushed down later may turn an interval join into a window join, which holds rows back.
fn check_time(rel: &Rel, window: &Window) -> Result<()> {
    let is_lost =
        crate::exprs::columns([&window.time]).iter().any(|at| rel.inputs[0].fields[*at].role == Role::Plain);
    match is_lost && !rel.is_batch && !window.stays_open {
        true => Err(located(
            rel.span,
            Error::user("the window's column is no longer a time attribute after the join")
                .with_remedy("use window_time"),
        )),
        false => Ok(()),
    }
}

impl Lowering<'_> {
    /// A window function whose rows are emitted.
    pub(super) fn window(&self, rel: &Rel, window: &Window, needed: &[usize]) -> Result<Node> {
        check_time(rel, window)?;
        let (from, shift) = (&rel.inputs[0], window.shift);
        let mut layout = if let Windowing::Session { partition, .. } = &window.windowing {
            partition.clone()
        } else {
            Vec::new()
        };
        let (keys, time) = (layout.len(), intern(&mut layout, window.time.clone()));
        // `needed` ascends, so the layout is complete before the first window column.
        let position = |at: &usize| match at.checked_sub(from.width()) {
            Some(bound) => layout.len() + bound,
            None => intern(&mut layout, from.column(*at)),
        };
        let positions: Vec<usize> = needed.iter().map(position).collect();
        let input = self.input(from, &layout)?;
        let (mut names, mut types) = (input.names.clone(), input.types.clone());
        add_window_columns(window, &mut names, &mut types);
        let step = match window.windowing {
            Windowing::Aligned(grid) if grid.size / grid.step > COPIES_MAX => {
                let cause = if from.updates { " of this updating table" } else { "" };
                let message = format!(
                    "each row{cause} would be copied for more than {COPIES_MAX} windows; use a longer step, or see docs/book/sql-aggregates.md for the aggregates that need no copies"
                );
                return Err(located(rel.span, Error::user(message)));
            }
            Windowing::Aligned(grid) => Step::Assign(Assign { grid, time, shift }),
            Windowing::Session { .. } if window.is_processing_time => {
                return Err(located(
                    rel.span,
                    ErrorCode::Unsupported.error(
                        "SESSION by processing time is not supported without GROUP BY its partition, \
                     window_start and window_end",
                    ),
                ));
            }
            Windowing::Session { gap_ms, .. } => Step::Stateful {
                spec: Operator::Sessions(Sessions {
                    keys,
                    calls: None,
                    gap_ms,
                    time,
                    shift,
                    output: types.clone(),
                    is_processing_time: false,
                }),
                keys,
                state: State::new("the rows of open sessions", true),
            },
        };
        let detail = format!("key=[{}], {}", names[..keys].join(", "), describe_window(window, &names[time]));
        let bounds = input.types.len()..input.types.len() + 2;
        let keys = input.keys.iter().map(|key| key.with(bounds.clone())).collect();
        Ok(Node { names, types, keys, ..Node::new("Window", detail, step, vec![input]) }.select(positions))
    }

    pub(super) fn group(
        &self,
        rel: &Rel,
        all_keys: &[Expr],
        all_calls: &[Aggregate],
        needed: &[usize],
        with_before: bool,
    ) -> Result<Node> {
        let with_sums = self.settings.revision >= Revision::SLICES_DISTINCT_SUMS;
        let counted = rel.inputs[0]
            .counted_window(all_keys, all_calls, with_sums)
            .filter(|_| self.settings.slices_all_windows());
        let fused = counted
            .or(rel.inputs[0].fused_window(all_keys, all_calls))
            .filter(|window| window.is_processing_time || !self.settings.without_rules);
        if fused.is_none()
            && !rel.is_bounded
            && matches!(&rel.inputs[0].op, Op::Window(window) if window.is_processing_time)
        {
            let message = "a processing-time window must be grouped by window_start and window_end, and its size must be a multiple of its step; use event time otherwise";
            return Err(located(rel.inputs[0].span, Error::user(message)));
        }
        let from = if fused.is_some() { &rel.inputs[0].inputs[0] } else { &rel.inputs[0] };
        let bound_of = |key: &Expr| key.as_column()?.checked_sub(from.width());
        let mut layout: Vec<Expr> = all_keys.iter().filter(|key| bound_of(key).is_none()).cloned().collect();
        let used: Vec<&Aggregate> =
            needed.iter().filter_map(|at| all_calls.get(at.checked_sub(all_keys.len())?)).collect();
        let keys = layout.len();
        let mut results = keys..;
        let position = |at: &usize| match all_keys.get(*at) {
            Some(key) => bound_of(key)
                .map_or_else(|| intern(&mut layout, key.clone()), |bound| keys + used.len() + bound),
            None => results.next().unwrap_or_default(),
        };
        let positions: Vec<usize> = needed.iter().map(position).collect();
        let mut calls = Vec::new();
        for Aggregate { function, argument, is_distinct, filter, .. } in used.iter().copied().cloned() {
            // The filter also guards an argument that can fail, such as a division.
            let argument = match (argument, &filter) {
                (Some(value), Some(filter)) if value.can_fail() => {
                    Some(Expr::call("CASE", vec![filter.clone(), value.clone(), Expr::null(value.ty)])?)
                }
                (argument, _) => argument,
            };
            // The last retraction of a distinct value must equal its first addition.
            let argument = match argument {
                Some(value) if is_distinct && from.updates && self.settings.copies_key(&value.ty) => {
                    Some(Expr::call("$POSITIVE_ZEROS", vec![value])?)
                }
                argument => argument,
            };
            let argument_type = argument.as_ref().map_or(Type::Null, |argument| argument.ty.clone());
            let [argument, filter] =
                [argument, filter].map(|expr| expr.map(|expr| intern(&mut layout, expr)));
            calls.push(Call { function, argument, argument_type, is_distinct, filter, text: String::new() });
        }
        let time = fused
            .filter(|window| !window.is_processing_time)
            .map(|window| intern(&mut layout, window.time.clone()));
        let input = self.input(from, &layout)?;
        if let Some(call) = calls.iter().find(|call| input.retracts() && !call.function.retracts()) {
            let name = call.function.name();
            let message =
                format!("{name} cannot retract rows, but its input updates; give it a retract method");
            return Err(located(rel.span, Error::user(message)));
        }
        let mut sums = "";
        for call in &mut calls {
            let is_guarded = input.retracts() && self.settings.guards_changes();
            if let Some(exact) = call.function.exact_for(&call.argument_type).filter(|_| is_guarded) {
                (call.function, sums) = (exact, ", sums=[exact]");
            }
            let (distinct, argument) = (
                if call.is_distinct { "DISTINCT " } else { "" },
                call.argument.map_or("*", |at| &input.names[at]),
            );
            let filter =
                call.filter.map_or_else(String::new, |at| format!(" FILTER (WHERE {})", input.names[at]));
            call.text = format!("{}({distinct}{argument}){filter}", call.function.name());
        }
        let mut names: Vec<String> =
            input.names[..keys].iter().cloned().chain(calls.iter().map(|call| call.text.clone())).collect();
        let mut types: Vec<Type> =
            input.types[..keys].iter().cloned().chain(used.iter().map(|call| call.ty.clone())).collect();
        let detail =
            format!("key=[{}], select=[{}]{sums}", names[..keys].join(", "), names[keys..].join(", "));
        let (emit, changelog) = self.emission(rel, all_keys, with_before);
        let (kind, timing, spec, state) = if let Some(window) = fused {
            check_time(&rel.inputs[0], window)?;
            add_window_columns(window, &mut names, &mut types);
            let (shift, output) = (window.shift, types.clone());
            let spec = match window.windowing {
                Windowing::Aligned(grid) if counted.is_some() => {
                    Operator::CountingDistinct(Sliced { keys, calls, grid, time, shift, output })
                }
                Windowing::Aligned(grid) => {
                    Operator::Sliced(Sliced { keys, calls, grid, time, shift, output })
                }
                Windowing::Session { gap_ms, .. } => Operator::Sessions(Sessions {
                    keys,
                    calls: Some(calls),
                    gap_ms,
                    time: time.unwrap_or_default(),
                    shift,
                    output,
                    is_processing_time: window.is_processing_time,
                }),
            };
            let timing = describe_window(window, time.map_or("PROCTIME()", |at| &input.names[at]));
            ("WindowAggregate", timing, spec, State::new("accumulators of open windows", true))
        } else {
            let has_values = calls.iter().any(|call| {
                call.is_distinct
                    || call.function.grows()
                    || input.retracts() && call.function.retracts_by_values()
            });
            let expires = matches!(emit, Emit::AtWatermark { .. });
            let state = match (has_values, keys) {
                (true, _) => State::new("accumulators and distinct values of each key", expires),
                (false, 0) => State::constant("accumulators"),
                (false, _) => State::new("accumulators of each key", expires),
            };
            let spec = Group { keys, calls, retracts: input.retracts(), emit, output: types.clone() };
            let repeats = changelog == Changelog::Upsert && input.is_captured();
            let spec = Operator::Group { spec, repeats };
            ("GroupAggregate", describe(emit).into(), spec, state)
        };
        let own: Vec<usize> = (0..keys).filter(|at| !input.is_constant(*at)).collect();
        let node =
            Node::new(kind, format!("{detail}, {timing}"), Step::Stateful { spec, keys, state }, vec![input]);
        let bounds = (keys + used.len()..).take(if fused.is_some() { 2 } else { 0 });
        let keys = vec![Key::ordered(own.into_iter().chain(bounds))];
        Ok(Node { names, types, changelog, keys, ttl: rel.ttl_ms, ..node }.select(positions))
    }
}
