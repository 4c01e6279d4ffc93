//! The window of a call: named windows, the order and the frame.

use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Float64Type};
use flott_expr::{Expr, ExprKind};
use flott_schema::Result;
use flott_syntax::Span;
use flott_syntax::ast::{self, NamedWindowExpr, Spanned, WindowFrameBound, WindowFrameUnits};
use flott_table::over::{Extent, Offset, Unit};
use flott_types::Type;

use crate::bind::errors::{error, unknown, unsupported_aggregate};
use crate::bind::scope::{Clause, order};
use crate::exprs::scale_of;
use crate::logical::Order;

pub struct Window {
    pub partition: Vec<Expr>,
    pub order: Vec<Order>,
    pub span: Span,
}

/// What to call a frame that reaches beyond the current row.
pub fn describe_following(spec: &ast::WindowSpec) -> String {
    if spec.window_frame.is_some() { "a frame with FOLLOWING" } else { "OVER without ORDER BY" }.into()
}

/// The definition of a name among the windows before it.
fn named(name: &ast::Ident, all: &[ast::NamedWindowDefinition]) -> Result<ast::WindowSpec> {
    let at = all.iter().position(|window| window.0.value == name.value);
    let at =
        at.ok_or_else(|| unknown(name.span, "window", &name.value, all.iter().map(|one| &*one.0.value)))?;
    if all[at + 1..].iter().any(|other| other.0.value == name.value) {
        return Err(error(name.span, format!("window '{}' is defined twice; rename one", name.value)));
    }
    match &all[at].1 {
        NamedWindowExpr::NamedWindow(other) => named(other, &all[..at]),
        NamedWindowExpr::WindowSpec(spec) => completed(spec, &all[..at]),
    }
}

/// A window with what it takes from the one that it names.
fn completed(spec: &ast::WindowSpec, all: &[ast::NamedWindowDefinition]) -> Result<ast::WindowSpec> {
    let Some(name) = &spec.window_name else { return Ok(spec.clone()) };
    let mut base = named(name, all)?;
    if !spec.partition_by.is_empty()
        || !spec.order_by.is_empty() && !base.order_by.is_empty()
        || spec.window_frame.is_some() && base.window_frame.is_some()
    {
        let message = format!("this window may only add an ORDER BY or a frame that '{}' lacks", name.value);
        return Err(error(name.span, message));
    }
    base.order_by.extend_from_slice(&spec.order_by);
    Ok(ast::WindowSpec { window_frame: spec.window_frame.clone().or(base.window_frame), ..base })
}

/// The unit of a `RANGE` with these offsets. It may cast the key, so that they are whole steps of it.
fn unit_of(key: &mut Expr, offsets: &[&Expr], span: Span) -> Result<Unit> {
    let is_time = matches!(key.ty, Type::Date | Type::Time(_) | Type::Timestamp(_) | Type::TimestampLtz(_));
    for offset in offsets {
        match offset.ty {
            Type::IntervalYearMonth => return Err(unsupported_aggregate(span, "a RANGE of months or years")),
            Type::IntervalDayTime if is_time => {}
            _ if offset.ty.is_numeric() && key.ty.is_numeric() => {}
            _ => {
                let message = format!(
                    "a RANGE over {} cannot have an offset of {}; use an INTERVAL for times, a number for numbers, or ROWS",
                    key.ty, offset.ty
                );
                return Err(error(span, message));
            }
        }
    }
    let is_float = |ty: &Type| matches!(ty, Type::Float | Type::Double);
    let scale = offsets.iter().map(|offset| scale_of(&offset.ty)).max().unwrap_or(0);
    let wanted = match key.ty {
        Type::Date => Type::Timestamp(3),
        _ if is_float(&key.ty) => return Ok(Unit::Floats),
        _ if offsets.iter().any(|offset| is_float(&offset.ty)) => Type::Double,
        _ if scale > scale_of(&key.ty) => Type::Decimal(38, scale),
        _ => key.ty.clone(),
    };
    *key = key.clone().cast(&wanted)?;
    Ok(match wanted {
        Type::Double => Unit::Floats,
        Type::Decimal(..) => Unit::Decimals,
        _ => Unit::Integers,
    })
}

/// A constant that is not negative, in steps of the key.
fn steps(offset: &Expr, key: &Type, sign: i8) -> Option<Offset> {
    let constant = |ty: Type| match offset.clone().cast(&ty).ok().filter(|cast| !cast.is_null())?.kind {
        ExprKind::Literal(value) => Some(value.array().clone()),
        _ => None,
    };
    let steps = match key {
        Type::Float | Type::Double => {
            let distance = constant(Type::Double)?.as_primitive_opt::<Float64Type>()?.value(0);
            let is_valid = distance >= 0.0 && distance.is_finite();
            return is_valid.then(|| Offset::of_float(distance * f64::from(sign)));
        }
        _ if key.is_numeric() => {
            constant(Type::Decimal(38, scale_of(key)))?.as_primitive_opt::<Decimal128Type>()?.value(0)
        }
        Type::Timestamp(7..) | Type::TimestampLtz(7..) => i128::from(offset.as_i64()?) * 1_000_000,
        Type::Timestamp(4..) | Type::TimestampLtz(4..) => i128::from(offset.as_i64()?) * 1000,
        _ => offset.as_i64()?.into(),
    };
    (steps >= 0).then(|| Offset(steps * i128::from(sign)))
}

impl Clause<'_, '_> {
    pub(super) fn window_spec(&self, over: &ast::WindowType) -> Result<ast::WindowSpec> {
        match over {
            ast::WindowType::NamedWindow(name) => named(name, &self.windows),
            ast::WindowType::WindowSpec(spec) => completed(spec, &self.windows),
        }
    }

    pub(super) fn bind_window(&mut self, spec: &ast::WindowSpec, span: Span) -> Result<Window> {
        let partition =
            spec.partition_by.iter().map(|key| flott_expr::bind(key, self)).collect::<Result<_>>()?;
        let key = |key: &ast::OrderByExpr| order(flott_expr::bind(&key.expr, self)?, key);
        Ok(Window { partition, order: spec.order_by.iter().map(key).collect::<Result<_>>()?, span })
    }

    pub(super) fn extent(&mut self, spec: &ast::WindowSpec, window: &mut Window) -> Result<Extent> {
        let (frame, span) = (spec.window_frame.clone().unwrap_or_default(), window.span);
        let bounds = [&frame.start_bound, frame.end_bound.as_ref().unwrap_or(&WindowFrameBound::CurrentRow)];
        let mut values = [None, None];
        for (value, bound) in values.iter_mut().zip(bounds) {
            if let WindowFrameBound::Preceding(Some(offset)) | WindowFrameBound::Following(Some(offset)) =
                bound
            {
                *value = Some((self.scalar(offset)?, offset.span()));
            }
        }
        let given: Vec<&Expr> = values.iter().flatten().map(|(value, _)| value).collect();
        let (unit, ty) = match (frame.units, &mut window.order[..]) {
            (WindowFrameUnits::Groups, _) => return Err(unsupported_aggregate(span, "a frame of GROUPS")),
            (WindowFrameUnits::Rows, _) if given.iter().all(|value| value.ty.is_integer()) => {
                (Unit::Rows, Type::BigInt)
            }
            (WindowFrameUnits::Rows, _) => {
                return Err(error(span, "ROWS counts rows; write a whole number, or use RANGE"));
            }
            (_, _) if given.is_empty() => (Unit::Peers, Type::Null),
            (_, [key]) => (unit_of(&mut key.expr, &given, span)?, key.expr.ty.clone()),
            _ => return Err(error(span, "a RANGE with an offset needs ORDER BY with exactly one column")),
        };
        let offset = |at: usize| match (&values[at], bounds[at]) {
            (None, WindowFrameBound::CurrentRow) => Ok(Offset::CURRENT),
            (None, _) => Ok(None),
            (Some((value, span)), bound) => {
                let sign = if matches!(bound, WindowFrameBound::Preceding(_)) { -1 } else { 1 };
                let message = "the offset of a frame must be a constant that is not negative";
                steps(value, &ty, sign).map(Some).ok_or_else(|| error(*span, message))
            }
        };
        let (start, end) = (offset(0)?, offset(1)?);
        if matches!(bounds, [WindowFrameBound::Following(None), _] | [_, WindowFrameBound::Preceding(None)])
            || start.zip(end).is_some_and(|(start, end)| start > end)
        {
            return Err(error(span, "the frame starts after its end; swap its bounds"));
        }
        let is_all = unit == Unit::Peers && window.order.is_empty() || (start, end) == (None, None);
        Ok(if is_all { Extent::ALL } else { Extent { unit, start, end } })
    }
}
