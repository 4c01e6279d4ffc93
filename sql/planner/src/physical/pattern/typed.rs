//! Finds the conditions and aggregates of a pattern that need no column kernels.

use std::cmp::Ordering::{self, Equal, Greater, Less};

use flott_expr::{Expr, ExprKind};
use flott_table::aggregate::Function;
use flott_table::pattern::{Arithmetic, Layout, Operand, Row, Typed};
use flott_types::Type;

use crate::exprs::{ExprExt, columns, fixed_unit_ms, predicate, rejects_nulls};
use crate::physical::operator::{AggregatePlan, FormulaPlan, MatchPlan};
use crate::settings::Revision;

/// Up to this power of ten, a `DOUBLE` is exact.
const EXACT_POWER_MAX: u8 = 22;

/// Whether an expression over one row is NULL if there is no such row.
pub fn is_null_without_row(expr: &Expr) -> bool {
    rejects_nulls(&predicate("IS NOT NULL", vec![expr.clone()]), &|_| true)
}

/// The scale and the range of an exact number.
fn exact(ty: &Type) -> Option<(u8, (i128, i128))> {
    let bits = match *ty {
        Type::Decimal(precision, scale) => {
            return power(precision).map(|limit| (scale, (1 - limit, limit - 1)));
        }
        Type::TinyInt => 7,
        Type::SmallInt => 15,
        Type::Int => 31,
        Type::BigInt => 63,
        _ => return None,
    };
    Some((0, (-1 << bits, (1 << bits) - 1)))
}

fn power(exponent: u8) -> Option<i128> {
    10i128.checked_pow(exponent.into())
}

fn comparison(name: &str) -> Option<(Ordering, bool)> {
    let all = [
        ("=", Equal, false),
        ("<>", Equal, true),
        ("<", Less, false),
        (">=", Less, true),
        (">", Greater, false),
        ("<=", Greater, true),
    ];
    all.into_iter().find(|(other, ..)| *other == name).map(|(_, order, is_negated)| (order, is_negated))
}

fn constant(value: &Expr) -> Option<Typed> {
    let ExprKind::Literal(literal) = &value.kind else { return None };
    Some(Typed::constant(literal.array(), &value.ty))
}

/// `name` applied to two numbers of these types.
fn arithmetic(name: &str, [left, right]: [(Typed, &Type); 2], ty: &Type) -> Option<Typed> {
    let (operation, sign) = match name {
        "+" => (Arithmetic::Sum, 1),
        "-" => (Arithmetic::Sum, -1),
        "*" => (Arithmetic::Product, 1),
        "/" if matches!(ty, Type::Decimal(..)) => (Arithmetic::RoundedQuotient, 1),
        "/" => (Arithmetic::Quotient, 1),
        "MOD" if left.1.is_integer() && right.1.is_integer() => (Arithmetic::Remainder, 1),
        _ => return None,
    };
    let ((one, other, dropped), range) = if [left.1, right.1, ty] == [&Type::Double; 3] {
        ((0, 0, 0), (0, 0))
    } else {
        let ((one, _), (other, _), (scale, range)) = (exact(left.1)?, exact(right.1)?, exact(ty)?);
        let exponents = match operation {
            Arithmetic::Sum => {
                (other.saturating_sub(one), one.saturating_sub(other), one.max(other).checked_sub(scale)?)
            }
            Arithmetic::Product => (0, 0, (one + other).checked_sub(scale)?),
            _ => ((scale + other).checked_sub(one)?, 0, 0),
        };
        (exponents, range)
    };
    let operands = Box::new([(left.0, power(one)?), (right.0, sign * power(other)?)]);
    Some(Typed::Compute { operation, operands, divisor: power(dropped)?, range })
}

fn cast(value: Typed, from: &Type, to: &Type) -> Option<Typed> {
    match (from, to) {
        (Type::Float, Type::Double) => Some(value),
        (Type::Timestamp(one), Type::Timestamp(other)) if one <= other && from.arrow() == to.arrow() => {
            Some(value)
        }
        (_, Type::Double) => {
            let scale = Some(exact(from)?.0).filter(|scale| *scale <= EXACT_POWER_MAX)?;
            Some(Typed::Double(Box::new(value), power(scale)? as f64))
        }
        _ => {
            let (scale, range) = exact(to)?;
            let factor = power(scale.checked_sub(exact(from)?.0)?)?;
            let operands = Box::new([(value, factor), (constant(&Expr::bigint(0))?, 1)]);
            Some(Typed::Compute { operation: Arithmetic::Sum, operands, divisor: 1, range })
        }
    }
}

/// `TIMESTAMPDIFF` of a fixed unit, for two times of one kind in milliseconds.
fn difference(args: &[Expr], [_, from, to]: [Typed; 3], ty: &Type) -> Option<Typed> {
    let ((Type::Timestamp(..=3), Type::Timestamp(..=3))
    | (Type::TimestampLtz(..=3), Type::TimestampLtz(..=3))) = (&args[1].ty, &args[2].ty)
    else {
        return None;
    };
    let unit = constant(&Expr::bigint(fixed_unit_ms(&args[0])? as i64))?;
    let ms = arithmetic("-", [(to, &Type::BigInt), (from, &Type::BigInt)], &Type::BigInt)?;
    let ty = if *ty == Type::IntervalDayTime { &Type::BigInt } else { ty };
    arithmetic("/", [(ms, &Type::BigInt), (unit, &Type::BigInt)], ty)
}

pub struct Compiler<'a> {
    plan: &'a MatchPlan,
    pub tried: Vec<Expr>,
    /// Whether the plan is being made, so that more values can be tried.
    may_try: bool,
    has_differences: bool,
}

impl<'a> Compiler<'a> {
    pub fn new(plan: &'a MatchPlan) -> Self {
        Compiler { plan, tried: plan.tried.clone(), may_try: false, has_differences: true }
    }

    /// For a plan that is being made. The revision decides which values it stores.
    pub fn planning(plan: &'a MatchPlan, revision: Revision) -> Self {
        Compiler {
            may_try: true,
            has_differences: revision >= Revision::TYPES_DIFFERENCES,
            ..Self::new(plan)
        }
    }

    pub fn condition(&mut self, formula: &FormulaPlan) -> Option<Typed> {
        let operands: Vec<Operand> = formula.operands.iter().map(|(operand, _)| *operand).collect();
        self.compile(&formula.exprs[0], &operands).filter(|_| self.plan.is_typed)
    }

    /// The argument of an aggregate that can be folded without columns.
    pub fn argument(&mut self, AggregatePlan { call, arguments, .. }: &AggregatePlan) -> Option<Typed> {
        let is_fixed = !matches!(Layout::of(&call.argument_type), Layout::Bytes | Layout::Nested);
        let folds = match call.function {
            Function::Count => true,
            Function::Sum | Function::Avg => {
                call.argument_type == Type::Double || exact(&call.argument_type).is_some()
            }
            Function::Min | Function::Max => is_fixed,
            _ => false,
        };
        let operands =
            Vec::from_iter((0..self.plan.stored.len()).map(|at| Operand::Column(Row::Current, at)));
        match call.argument {
            _ if !folds || call.is_distinct || call.filter.is_some() || !self.plan.is_typed => None,
            Some(at) => self.compile(&arguments[at], &operands),
            None => constant(&Expr::bigint(1)),
        }
    }

    fn compile(&mut self, expr: &Expr, operands: &[Operand]) -> Option<Typed> {
        let before = self.tried.len();
        self.operation(expr, operands).or_else(|| {
            self.tried.truncate(before);
            self.try_on_arrival(expr, operands)
        })
    }

    /// A part that reads one row can be computed on columns when that row arrives.
    fn try_on_arrival(&mut self, expr: &Expr, operands: &[Operand]) -> Option<Typed> {
        let place = |at: usize| {
            if let Operand::Column(row, column) = operands[at] { Some((row, column)) } else { None }
        };
        let places: Vec<(Row, usize)> = columns([expr]).into_iter().map(place).collect::<Option<_>>()?;
        let row = places.first().map_or(Row::Current, |(row, _)| *row);
        let is_same = row == Row::Current || expr.is_deterministic() && is_null_without_row(expr);
        if !self.plan.is_typed || !is_same || places.iter().any(|(other, _)| *other != row) {
            return None;
        }
        let over_stored = expr.remap(|at| place(at).map_or(at, |(_, column)| column));
        if self.may_try && !self.tried.contains(&over_stored) {
            self.tried.push(over_stored.clone());
        }
        Some(Typed::Tried(
            Layout::of(&expr.ty),
            row,
            self.tried.iter().position(|other| *other == over_stored)?,
        ))
    }

    fn operation(&mut self, expr: &Expr, operands: &[Operand]) -> Option<Typed> {
        let layout = Layout::of(&expr.ty);
        let Some((name, args)) = expr.as_call() else {
            return match expr.as_column().map(|at| operands[at]) {
                Some(Operand::Column(row, column)) => Some(Typed::Column(layout, row, column)),
                Some(Operand::Aggregate(at)) => {
                    self.plan.aggregates[at].cell.map(|_| Typed::Aggregate(layout, at))
                }
                Some(_) => None,
                None => constant(expr),
            };
        };
        let mut all = args.iter().map(|arg| self.compile(arg, operands)).collect::<Option<Vec<Typed>>>()?;
        let mut last = || all.pop().map(Box::new);
        Some(match (name, args) {
            ("AND" | "OR", _) => Typed::Connect(all, name == "OR"),
            ("CASE", _) if args.len() % 2 == 1 => Typed::Case(all),
            ("COALESCE", _) => Typed::Coalesce(all),
            ("NOT", [_]) => Typed::Not(last()?),
            ("IS NULL", [_]) => Typed::Is(last()?, None),
            ("IS NOT NULL", [_]) => Typed::Not(Box::new(Typed::Is(last()?, None))),
            ("IS TRUE" | "IS FALSE", [_]) => Typed::Is(last()?, Some(name == "IS TRUE")),
            ("ABS", [arg]) if arg.ty == expr.ty && layout == Layout::Float => Typed::Absolute(last()?, 0),
            ("ABS", [arg]) if arg.ty == expr.ty => Typed::Absolute(last()?, exact(&expr.ty)?.1.1),
            ("CAST", [arg]) => cast(*last()?, &arg.ty, &expr.ty)?,
            ("TIMESTAMPDIFF", _) if self.has_differences => difference(args, all.try_into().ok()?, &expr.ty)?,
            (_, [left, right]) => {
                let [one, other]: [Typed; 2] = all.try_into().ok()?;
                match comparison(name) {
                    Some((order, is_negated)) if left.ty == right.ty && !left.ty.is_nested() => {
                        Typed::Compare(Box::new([one, other]), order, is_negated)
                    }
                    _ => arithmetic(name, [(one, &left.ty), (other, &right.ty)], &expr.ty)?,
                }
            }
            _ => return None,
        })
    }
}
