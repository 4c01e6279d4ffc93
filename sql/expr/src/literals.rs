//! The values and types of literals.

use arrow_array::types::BinaryViewType;
use flott_schema::encoding::read_hex;
use flott_schema::{Error, ErrorCode, Result};
use flott_syntax::{ast, to_type};
use flott_types::Type;
use flott_types::text::{parse_date, parse_decimal, parse_time, parse_timestamp};

use crate::Expr;
use crate::columns::single;
use crate::functions::times::{Unit, unit_name};
use crate::typing::DIGITS_MAX;

pub(crate) fn value(value: &ast::Value) -> Result<Expr> {
    use ast::Value::*;
    match value {
        Null => Ok(Expr::null(Type::Null)),
        Boolean(value) => Ok(Expr::boolean(*value)),
        Number(text, false) => number(text),
        SingleQuotedString(text)
        | UnicodeStringLiteral(text)
        | EscapedStringLiteral(text)
        | NationalStringLiteral(text) => Ok(Expr::string(text)),
        HexStringLiteral(text) => {
            let mut bytes = Vec::new();
            read_hex(text.as_bytes(), &mut bytes)
                .ok_or_else(|| Error::user(format!("{value} needs two hexadecimal digits for each byte")))?;
            Ok(Expr::literal(single::<BinaryViewType>(&bytes), Type::Bytes))
        }
        _ => Err(ErrorCode::Unsupported
            .error(format!("the literal {value} is not supported"))
            .with_remedy("write strings in single quotes and names in backticks")),
    }
}

pub(crate) fn number(text: &str) -> Result<Expr> {
    let bad = || {
        Error::user(format!(
            "the number {text} is out of range; a DECIMAL has up to {DIGITS_MAX} digits and a DOUBLE reaches 1.7E308"
        ))
    };
    if let Ok(value) = text.trim_end_matches('.').parse::<i64>() {
        return Ok(Expr::number(value, if i32::try_from(value).is_ok() { Type::Int } else { Type::BigInt }));
    }
    if text.contains(['e', 'E']) {
        return Ok(Expr::number(
            text.parse::<f64>().ok().filter(|value| value.is_finite()).ok_or_else(bad)?,
            Type::Double,
        ));
    }
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let precision = whole.trim_start_matches('-').len() + fraction.len();
    if fraction.len() > DIGITS_MAX.into() {
        return Err(bad());
    }
    let (precision, scale) = (precision.min(DIGITS_MAX.into()) as u8, fraction.len() as u8);
    Ok(Expr::number(parse_decimal(text, precision, scale).ok_or_else(bad)?, Type::Decimal(precision, scale)))
}

/// `DATE '..'`, `TIME '..'` or `TIMESTAMP '..'`. The text decides the precision.
pub(crate) fn typed(literal: &ast::TypedString) -> Result<Expr> {
    let text = literal.value.value.clone().into_string().unwrap_or_default();
    let digits = text.split_once('.').map_or(0, |(_, fraction)| fraction.len().min(9) as u8);
    let (value, ty, form) = match to_type(&literal.data_type)? {
        Type::Date => (parse_date(&text).map(i64::from), Type::Date, "'2024-12-31'"),
        Type::Time(_) => {
            (parse_time(&text, digits).map(i64::from), Type::Time(digits.min(3)), "'23:59:59.999'")
        }
        Type::Timestamp(_) => {
            (parse_timestamp(&text, digits), Type::Timestamp(digits), "'2024-12-31 23:59:59.999'")
        }
        Type::TimestampLtz(_) => {
            let local =
                parse_timestamp(&text, digits).map(|value| Expr::number(value, Type::Timestamp(digits)));
            let local = local.ok_or_else(|| {
                Error::user(format!("'{text}' is not a valid TIMESTAMP_LTZ"))
                    .with_remedy("write it like '2024-12-31 23:59:59.999'")
            })?;
            return local.cast(&Type::TimestampLtz(digits));
        }
        other => {
            return Err(ErrorCode::TypeMismatch
                .error(format!("{other} has no literals of this form"))
                .with_remedy(format!("use CAST('{text}' AS {other})")));
        }
    };
    let value = value.ok_or_else(|| {
        Error::user(format!("'{text}' is not a valid {ty}")).with_remedy(format!("write it like {form}"))
    })?;
    Ok(Expr::number(value, ty))
}

pub(crate) fn interval(interval: &ast::Interval) -> Result<Expr> {
    read_interval(interval).ok_or_else(|| {
        Error::user(format!("{interval} is not a valid interval"))
            .with_remedy("write it like INTERVAL '10' SECOND or INTERVAL '1 02:30' DAY TO MINUTE")
    })
}

fn read_interval(interval: &ast::Interval) -> Option<Expr> {
    let (value, is_negated) = match &*interval.value {
        ast::Expr::UnaryOp { op: ast::UnaryOperator::Minus, expr } => (&**expr, true),
        value => (value, false),
    };
    let ast::Expr::Value(literal) = value else { return None };
    let (ast::Value::SingleQuotedString(text) | ast::Value::Number(text, _)) = &literal.value else {
        return None;
    };
    let first = unit_name(&interval.leading_field.as_ref()?.to_string());
    let last = interval.last_field.as_ref().map_or(first.clone(), |last| unit_name(&last.to_string()));
    let text = text.trim();
    let mut rest = text.strip_prefix(['-', '+']).unwrap_or(text);
    let (mut name, mut total, mut limit) = (first.as_str(), 0, i128::MAX);
    loop {
        let (separator, next) = match name {
            _ if name == last => (None, ""),
            "YEAR" => (Some('-'), "MONTH"),
            "DAY" => (Some(' '), "HOUR"),
            "HOUR" => (Some(':'), "MINUTE"),
            "MINUTE" => (Some(':'), "SECOND"),
            _ => return None,
        };
        let (part, after) = separator.map_or(Some((rest, "")), |separator| rest.split_once(separator))?;
        let (size, ty) = Unit::named(name)?.as_interval();
        let (whole, fraction) = part.split_once('.').filter(|_| name == "SECOND").unwrap_or((part, "0"));
        let amount = i128::from(whole.parse::<u64>().ok()?) * i128::from(size)
            + i128::from(parse_time(&format!("0:0:0.{fraction}"), 3)?);
        total += Some(amount).filter(|amount| *amount < limit)?;
        if separator.is_none() {
            let total =
                i64::try_from(if text.starts_with('-') != is_negated { -total } else { total }).ok()?;
            return (ty == Type::IntervalDayTime || i32::try_from(total).is_ok())
                .then(|| Expr::number(total, ty));
        }
        (name, rest, limit) = (next, after, size.into());
    }
}
