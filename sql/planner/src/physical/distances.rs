//! What a limit on a difference, a sum or a distance implies for two values, such as `ABS(a.x - b.x) < 5` for `a.x` and `b.x`.

use flott_expr::Expr;
use flott_types::Type;

use crate::exprs::{ExprExt, fixed_unit_ms, inequalities, is_exact, scale_of, widens, without_casts};

/// The square of a smaller double may be zero.
const ROOT_MIN: f64 = 1e-150;

/// How much larger one value can be than another, as a function of a limit. Times count in milliseconds.
#[derive(Clone, Copy)]
pub struct Slack {
    sign: f64,
    /// What the limited value is divided by, and how much that division may round away.
    divisor: f64,
    rounding: f64,
    power: f64,
    scale: f64,
    offset: f64,
}

impl Slack {
    const LIMIT: Slack =
        Slack { sign: 1.0, divisor: 1.0, rounding: 0.0, power: 1.0, scale: 1.0, offset: 0.0 };

    pub fn of(self, limit: f64) -> f64 {
        let limit = (self.sign * limit + self.rounding) * self.divisor;
        (if self.power == 1.0 { limit } else { limit.max(0.0).powf(self.power) }) * self.scale + self.offset
    }
}

/// The first value exceeds the second by no more than the slack.
type Excess = ([Expr; 2], Slack);

fn swapped(([one, other], slack): Excess) -> Excess {
    ([other, one], slack)
}

/// The slack covers the rounding of a cast to a double.
fn before_casts(value: &Expr) -> &Expr {
    let value = without_casts(value, |from, to| widens(from, to) || from.is_numeric() && *to == Type::Double);
    match value.as_call() {
        Some(("$RESCALE", [value])) => before_casts(value),
        _ => value,
    }
}

/// Whether a sum or a difference of numbers loses no more than the slack covers.
fn is_precise(ty: &Type, one: &Expr, other: &Expr) -> bool {
    let is_rounded = match ty {
        Type::Decimal(..) => scale_of(ty) < scale_of(&one.ty).max(scale_of(&other.ty)),
        _ => *ty == Type::Float && one.ty != other.ty,
    };
    one.ty.is_numeric() && other.ty.is_numeric() && !is_rounded
}

/// For a value that is at most the slack.
fn difference(value: &Expr, slack: Slack) -> Option<Excess> {
    let value = before_casts(value);
    match value.as_call()? {
        ("-", [one, other]) if is_precise(&value.ty, one, other) => {
            Some(([one.clone(), other.clone()], slack))
        }
        ("+", [one, other]) if is_precise(&value.ty, one, other) => {
            let negated = Expr::call("-", vec![other.clone().cast(&Type::Double).ok()?]).ok()?;
            Some(([one.clone(), negated], slack))
        }
        ("TIMESTAMPDIFF", [unit, from, to]) => {
            let unit_ms = fixed_unit_ms(unit)?;
            let times = [to, from].map(|time| match time.ty {
                Type::Date => time.clone().cast(&Type::Timestamp(3)).ok(),
                _ => Some(time.clone()),
            });
            let [Some(to), Some(from)] = times else { return None };
            let are_alike = matches!(
                (&to.ty, &from.ty),
                (Type::Timestamp(_), Type::Timestamp(_)) | (Type::TimestampLtz(_), Type::TimestampLtz(_))
            );
            // It counts whole units.
            are_alike.then_some(([to, from], Slack { scale: unit_ms, offset: unit_ms, ..slack }))
        }
        _ => None,
    }
}

/// The same for a value that is never negative, such as a sum of squares. `None` for any other.
fn magnitudes(value: &Expr, slack: Slack, number: &dyn Fn(&Expr) -> Option<f64>) -> Option<Vec<Excess>> {
    let (value, root) = (before_casts(value), Slack { power: slack.power / 2.0, offset: ROOT_MIN, ..slack });
    let absolute = |value, slack| {
        Vec::from_iter(difference(value, slack).into_iter().flat_map(|one| [one.clone(), swapped(one)]))
    };
    let keeps_digits = |factor: &Expr| match value.ty {
        Type::Decimal(..) => scale_of(&value.ty) == 2 * scale_of(&factor.ty),
        _ => value.ty != Type::Float,
    };
    match value.as_call()? {
        ("ABS", [value]) => Some(absolute(value, slack)),
        ("POWER", [value, exponent]) if number(exponent) == Some(2.0) => Some(absolute(value, root)),
        ("*", [one, other]) if one == other && keeps_digits(one) => Some(absolute(one, root)),
        ("SQRT", [value]) => magnitudes(value, Slack { power: 2.0 * slack.power, ..slack }, number),
        ("+", [one, other]) if is_precise(&value.ty, one, other) => {
            Some([magnitudes(one, slack, number)?, magnitudes(other, slack, number)?].concat())
        }
        _ => None,
    }
}

/// A limit on `seconds / 60` is one on `seconds`.
fn undivided<'a>(value: &'a Expr, slack: Slack, number: &dyn Fn(&Expr) -> Option<f64>) -> (&'a Expr, Slack) {
    let quotient = before_casts(value);
    match quotient.as_call() {
        Some(("/", [dividend, by]))
            if let Some(divisor) = number(by).filter(|by| (1e-9..1e18).contains(by)) =>
        {
            let rounding = if is_exact(&quotient.ty) {
                0.1_f64.powi(scale_of(&quotient.ty).into())
            } else {
                f32::MIN_POSITIVE.into()
            };
            (dividend, Slack { divisor, rounding, ..slack })
        }
        _ => (value, slack),
    }
}

/// What a comparison implies, each with the number that is its limit. `number` evaluates a constant.
pub fn excesses<'a>(condition: &'a Expr, number: &dyn Fn(&Expr) -> Option<f64>) -> Vec<(Excess, &'a Expr)> {
    let mut all = Vec::new();
    for (small, large, _) in inequalities(condition).into_iter().filter(|(small, ..)| small.ty.is_numeric()) {
        let (value, slack) = undivided(small, Slack::LIMIT, number);
        let below =
            magnitudes(value, slack, number).unwrap_or_else(|| Vec::from_iter(difference(value, slack)));
        all.extend(below.into_iter().map(|one| (one, large)));
        let (value, slack) = undivided(large, Slack { sign: -1.0, ..Slack::LIMIT }, number);
        all.extend(difference(value, slack).map(|one| (swapped(one), small)));
    }
    all
}
