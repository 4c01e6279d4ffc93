//! Lowers `OVER`.

use std::sync::Arc;

use flott_expr::Expr;
use flott_schema::{Error, ErrorCode, Result};
use flott_syntax::located;
use flott_table::over::{self as spec, Extent, Frame, Offset, Pace, Pick, Unit};
use flott_table::stateful::Spec;
use flott_types::connector::Changelog;

use super::lower::{Lowering, materialize};
use super::node::{Node, State, Step, shorten};
use super::operator::{Operator, OverPlan};
use super::rank::{describe_order, kept_keys, sort_keys};
use crate::exprs::{intern, is_exact};
use crate::logical::{Analytic, Over, Rel, Role, limit_in};
use crate::settings::PlannerSettings;

const NAME_BYTES_MAX: usize = 120;

impl OverPlan {
    pub fn spec(&self, _node: &Node, _settings: &PlannerSettings) -> Result<Arc<dyn Spec>> {
        Ok(Arc::new(self.spec.clone()))
    }
}

fn describe_extent(Extent { unit, start, end }: Extent) -> String {
    let bound = |offset: Option<Offset>| match offset {
        None => String::new(),
        Some(offset) if unit == Unit::Floats => offset.as_float().to_string(),
        Some(Offset(steps)) => steps.to_string(),
    };
    format!("{} {}..{}", if unit == Unit::Rows { "ROWS" } else { "RANGE" }, bound(start), bound(end))
}

/// Also sets the text of an aggregate.
fn describe_function(function: &mut spec::Analytic, names: &[String]) -> String {
    match function {
        spec::Analytic::Aggregate(call) => {
            let (distinct, argument) =
                (if call.is_distinct { "DISTINCT " } else { "" }, call.argument.map_or("*", |at| &names[at]));
            let filter = call.filter.map_or_else(String::new, |at| format!(" FILTER (WHERE {})", names[at]));
            call.text = format!("{}({distinct}{argument}){filter}", call.function.name());
            call.text.clone()
        }
        spec::Analytic::Rank { is_dense } => if *is_dense { "DENSE_RANK()" } else { "RANK()" }.into(),
        spec::Analytic::Value { pick, column, filter, skips_nulls } => {
            let call = match pick {
                Pick::Last => format!("LAST_VALUE({})", names[*column]),
                Pick::Nth(1) => format!("FIRST_VALUE({})", names[*column]),
                Pick::Nth(n) => format!("NTH_VALUE({}, {n})", names[*column]),
                Pick::Recent(n) => format!("LAST_VALUES({}, {n})", names[*column]),
            };
            let filter = filter.map_or_else(String::new, |at| format!(" FILTER (WHERE {})", names[at]));
            format!("{call}{}{filter}", if *skips_nulls { "" } else { " RESPECT NULLS" })
        }
    }
}

/// Adds what a call reads to the layout.
fn function_of(call: &Analytic, has_peers: bool, layout: &mut Vec<Expr>) -> Result<spec::Analytic> {
    Ok(match call {
        Analytic::Aggregate(call) => {
            // The filter also guards an argument that can fail, such as a division.
            let argument = match (call.argument.clone(), &call.filter) {
                (Some(value), Some(filter)) if value.can_fail() => {
                    Some(Expr::call("CASE", vec![filter.clone(), value.clone(), Expr::null(value.ty)])?)
                }
                (argument, _) => argument,
            };
            spec::Analytic::Aggregate(flott_table::aggregate::Call {
                function: call.function,
                argument_type: argument
                    .as_ref()
                    .map_or(flott_types::Type::Null, |argument| argument.ty.clone()),
                argument: argument.map(|argument| intern(layout, argument)),
                is_distinct: call.is_distinct,
                filter: call.filter.clone().map(|filter| intern(layout, filter)),
                text: String::new(),
            })
        }
        &Analytic::Rank { is_dense } if has_peers => spec::Analytic::Rank { is_dense },
        Analytic::RowNumber | Analytic::Rank { .. } => function_of(&Analytic::rows(), has_peers, layout)?,
        Analytic::Value { pick, value, filter, skips_nulls } => spec::Analytic::Value {
            pick: *pick,
            column: intern(layout, value.clone()),
            filter: filter.clone().map(|filter| intern(layout, filter)),
            skips_nulls: *skips_nulls,
        },
    })
}

/// Checks an order by processing time that is not simply that of arrival, and returns whether it is one.
fn is_by_arrival(rel: &Rel, over: &Over, pace: Pace) -> Result<bool> {
    let from = &rel.inputs[0];
    let is_by_clock = over.order.first().is_some_and(|key| from.role_of(&key.expr) == Role::ProcessingTime);
    let has_range = over.calls.iter().any(|(extent, _)| extent.unit == Unit::Integers);
    let what = match pace {
        Pace::Arrival => return Ok(true),
        _ if !is_by_clock => return Ok(false),
        _ if from.updates => "OVER an updating table by processing time",
        _ if !from.is_arrival_order(&over.order) => "OVER by processing time with DESC or further columns",
        _ if has_range => "a RANGE of processing time beside rows that follow",
        _ => return Ok(true),
    };
    Err(located(
        rel.span,
        ErrorCode::Unsupported
            .error(format!("{what} is not supported"))
            .with_remedy("order by a column of the table"),
    ))
}

fn state_of(spec: &spec::Over) -> State {
    let grows = |frame: &Frame| {
        let grows = |function: &spec::Analytic| matches!(function, spec::Analytic::Aggregate(call) if call.is_distinct || call.function.grows());
        frame.extent.start.is_none() && frame.functions.iter().any(grows)
    };
    match spec.pace {
        _ if spec.closes.is_some() => State::new("the rows of open windows", true),
        _ if spec.limit.is_some() && !spec.retracts => State::new("the top rows of each key", false),
        Pace::AtEnd | Pace::Changes => State::new("all rows", false),
        _ if spec.span_ms().is_some() => State::new("the rows within the range", true),
        _ if spec.frames.iter().any(grows) => State::new("the values of each key", false),
        _ if spec.keys == 0 => State::constant("the frames"),
        _ => State::new("the frames of each key", false),
    }
}

impl Lowering<'_> {
    /// The reader's `filter` may give a rank its limit.
    pub(super) fn over(&self, rel: &Rel, over: &Over, needed: &[usize], filter: &[Expr]) -> Result<Node> {
        let (from, pace) = (&rel.inputs[0], over.pace(&rel.inputs[0]));
        let is_limited = matches!(over.calls[..], [(Extent::RUNNING, Analytic::Rank { .. })])
            && pace == Pace::Changes
            && self.settings.limits_ranks();
        let limit = filter.iter().filter_map(|one| limit_in(one, from.width())).min().filter(|_| is_limited);
        let (passed, wanted) = needed.split_at(needed.partition_point(|at| *at < from.width()));
        let input = |layout: &[Expr]| {
            self.input(from, layout).map(|node| if pace == Pace::AtEnd { materialize(node) } else { node })
        };
        if wanted.is_empty() {
            return input(&Vec::from_iter(passed.iter().map(|at| from.column(*at))));
        }
        let (keys, mut layout) = (over.partition.len(), over.partition.clone());
        // A key has lost the sign of a zero.
        let position = |at: &usize| match from.column(*at) {
            column if is_exact(&column.ty) => intern(&mut layout, column),
            column => (layout.len(), layout.push(column)).0,
        };
        let mut positions: Vec<usize> = passed.iter().map(position).collect();
        let (width, has_peers) = (layout.len(), !is_by_arrival(rel, over, pace)?);
        let order = sort_keys(if has_peers { &over.order } else { &[] }, &mut layout);

        let (mut frames, mut extents, mut places) = (Vec::<Frame>::new(), Vec::new(), Vec::new());
        for (extent, call) in wanted.iter().map(|at| &over.calls[at - from.width()]) {
            let unit = if extent.unit == Unit::Peers && !has_peers { Unit::Rows } else { extent.unit };
            let at = intern(&mut extents, Extent { unit, ..*extent });
            frames.extend((at == frames.len()).then(|| Frame { extent: extents[at], functions: Vec::new() }));
            let function = function_of(call, has_peers, &mut layout)?;
            places.push((at, intern(&mut frames[at].functions, function), call.ty()));
        }
        let input = input(&layout)?;
        let (mut names, mut calls) = (input.names[..width].to_vec(), Vec::new());
        for Frame { extent, functions } in &mut frames {
            for function in functions {
                calls.push(format!(
                    "{} OVER {}",
                    describe_function(function, &input.names),
                    describe_extent(*extent)
                ));
            }
        }
        let timing = match pace {
            Pace::Arrival => "arrival",
            Pace::EventTime => "watermark",
            Pace::Changes => "changes",
            Pace::AtEnd => "end of input",
        };
        let window = format!("key=[{}], {}", names[..keys].join(", "), describe_order(&order, &input.names));
        let most = limit.map_or_else(String::new, |limit| format!(", limit=[{limit}]"));
        let closes = self.closing_key(from, &over.partition).filter(|_| pace == Pace::Changes);
        let until = if closes.is_some() { ", until=[window end]" } else { "" };
        let detail = format!("{window}, select=[{}]{most}, emit=[{timing}]{until}", calls.join(", "));
        for mut name in calls.into_iter().map(|call| shorten(call, NAME_BYTES_MAX)) {
            // The same call may be over another window below.
            while names.contains(&name) {
                name.push('\'');
            }
            names.push(name);
        }
        let mut types = input.types[..width].to_vec();
        types.resize(names.len(), flott_types::Type::Null);
        for (frame, at, ty) in places {
            let at = width + at + frames[..frame].iter().map(|frame| frame.functions.len()).sum::<usize>();
            positions.push(at);
            types[at] = ty;
        }
        let spec = spec::Over {
            keys,
            width,
            order,
            frames,
            pace,
            retracts: input.retracts(),
            limit,
            closes,
            input: input.types.clone(),
            output: types.clone(),
        };
        if spec.retracts && pace != Pace::Changes {
            return Err(Error::internal("OVER gets updates that its plan does not expect"));
        }
        let changelog = if pace == Pace::Changes { Changelog::Retract } else { Changelog::Append };
        let (unique, state) = (kept_keys(&input, width), state_of(&spec));
        let step = Step::Stateful { spec: Operator::Over(OverPlan { spec }), keys, state };
        let node = Node::new("Over", detail, step, vec![input]);
        Ok(Node { names, types, changelog, keys: unique, ttl: rel.ttl_ms, ..node }.select(positions))
    }
}
