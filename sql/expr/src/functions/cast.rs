//! CAST and TRY_CAST.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, new_null_array};
use flott_schema::{ErrorCode, Result};
use flott_types::Type;
use flott_types::text::*;

use super::collections::{self, Items};
use super::decimals::{self, power};
use super::overflow::{self, IN_CAST, largest};
use super::times::{Clock, OUT_OF_RANGE};
use super::{Function, function};
use crate::Expr;
use crate::columns::valid_rows;
use crate::kernel::{Call, Output};
use crate::typing::{is_float, is_interval, is_time_point, is_timestamp, parts, scale, whole_digits};
use crate::views::check_length;

const INVALID: &str = "the value is not valid for the type; TRY_CAST gives NULL instead";
const INVALID_PART: &str =
    "a part of the value is not valid or does not fit its type; TRY_CAST gives NULL instead";

pub(super) const FUNCTIONS: &[Function] = &[
    function("CAST", "value AS type", cast).fails_if(|args, to| can_fail(&args[0].ty, to)),
    function("TRY_CAST", "value AS type", |call| {
        cast(&Call { is_lenient: can_fail(&call.args[0].ty, call.ty), ..call.clone() })
    }),
    // Of a time that is only compared. Beyond the range of its type, it is the first or last value.
    function("$SATURATING_CAST", "value AS type", |call| match call.columns[0].data_type().is_null() {
        true => cast(call),
        false => cast_time(call, true),
    }),
    function("$BINARY", "BYTES, INTEGER -> BYTES", |call| resize(call, true)).fallible(),
    function("$VARBINARY", "BYTES, INTEGER -> BYTES", |call| resize(call, false)),
];

fn is_possible(from: &Type, to: &Type) -> bool {
    use Type::*;
    match (from, to) {
        (Null, _) | (_, String) => true,
        (String, _) => !to.is_nested() && !is_interval(to) && *to != Null,
        (Date, Time(_)) | (Time(_), Date) => false,
        (IntervalDayTime, BigInt)
        | (Int | BigInt, IntervalDayTime)
        | (IntervalYearMonth, Int | BigInt)
        | (Int, IntervalYearMonth) => true,
        (_, Boolean) => from.is_numeric() || *from == Boolean,
        _ if to.is_numeric() => from.is_numeric() || *from == Boolean,
        _ if is_time_point(to) => is_time_point(from),
        _ => parts(from, to).map_or(from == to, |parts| parts.iter().all(|(from, to)| is_possible(from, to))),
    }
}

pub(crate) fn check(from: &Type, to: &Type) -> Result<()> {
    let remedy = match to {
        _ if is_possible(from, to) => return Ok(()),
        _ if from.is_numeric() && is_timestamp(to) => "use TO_TIMESTAMP_LTZ(number, precision)",
        _ if to.is_variant() => "use PARSE_JSON(text)",
        _ if is_timestamp(from) && to.is_numeric() => "use UNIX_TIMESTAMP(CAST(value AS STRING))",

        _ => "",
    };
    Err(ErrorCode::TypeMismatch.error(format!("cannot cast {from} to {to}")).with_remedy(remedy))
}

fn can_fail(from: &Type, to: &Type) -> bool {
    match (from, to) {
        _ if from == to || *from == Type::Null => false,
        (Type::String, _) => *to != Type::Bytes,
        (Type::Float | Type::Double, Type::Decimal(..)) | (Type::Double, Type::Float) => true,
        // Rounding may carry into one more digit.
        (_, Type::Decimal(..)) => whole_digits(from) + u8::from(scale(to) < scale(from)) > whole_digits(to),
        (Type::Decimal(..), _) if to.is_integer() => whole_digits(from) >= whole_digits(to),
        _ if to.is_integer() => is_float(from) || largest(from) > largest(to),
        // Milliseconds in 64 bits reach further than days in 32.
        (_, Type::Date) => scale(from) <= 3,
        (Type::Map(from, _), Type::Map(to, _)) if from != to => true,
        _ if is_timestamp(to) => scale(to) > 6 || units_per_second(scale(to)) > units_per_second(scale(from)),
        _ => parts(from, to).is_some_and(|parts| parts.iter().any(|(from, to)| can_fail(from, to))),
    }
}

fn cast(call: &Call) -> Output {
    let (column, from, to) = (&call.columns[0], &call.args[0].ty, call.ty);
    let mut text = String::new();
    match (from, to) {
        _ if column.data_type().is_null() => Ok(new_null_array(&to.arrow(), call.rows)),
        _ if from == to => Ok(column.clone()),
        (_, Type::String) if from.is_integer() => {
            let value = call.number(0);
            call.texts(|row, out| {
                write_integer(value(row), out);
                Ok(Some(()))
            })
        }
        (_, Type::String) => call.texts(|row, out| {
            write_value(&**column, from, row, call.zone, out);
            Ok(Some(()))
        }),
        (Type::String, _) => parse(call),
        _ if to.is_nested() => cast_parts(call),
        _ if is_time_point(to) => cast_time(call, false),
        (Type::Float | Type::Double, Type::Boolean) => {
            let value = call.number::<f64>(0);
            call.booleans(|row| Ok(Some(value(row) != 0.0)))
        }
        (_, Type::Boolean) => {
            let value = call.number::<i128>(0);
            call.booleans(|row| Ok(Some(value(row) != 0)))
        }
        (Type::Float | Type::Double, &Type::Decimal(precision, scale)) => {
            let value = call.number::<f64>(0);
            call.numbers(|row| {
                flott_types::text::decimal_of_double(value(row), precision, scale, &mut text)
                    .ok_or(IN_CAST)
                    .map(Some)
            })
        }
        (_, Type::Decimal(..)) => decimals::rescale(call),
        (&Type::Decimal(precision, scale), Type::Float | Type::Double) => {
            let (value, divisor) = (call.number::<i128>(0), power(scale) as f64);
            call.numbers(|row| {
                // Flink divides up to 18 digits. Beyond them, dividing is right only if both operands are exact.
                if precision <= 18 || scale <= 22 && value(row).unsigned_abs() < 1 << 53 {
                    return Ok(Some(value(row) as i64 as f64 / divisor));
                }
                text.clear();
                write_decimal(value(row), scale, &mut text);
                Ok(parse_double(&text))
            })
        }
        (&Type::Decimal(_, scale), _) => {
            let (fits, divisor) = (decimals::fits(to), power(scale));
            call.map_checked(IN_CAST, |value: i128| {
                let whole = value / divisor;
                (whole as i64, !fits(&whole))
            })
        }
        (Type::Double, Type::Float) => {
            call.map_checked(IN_CAST, |value: f64| (value, value.is_finite() & (value as f32).is_infinite()))
        }
        (Type::BigInt, Type::Float) => call.map(|value: i64| f64::from(value as f32)),
        _ if is_float(to) => call.map(|value: f64| value),
        _ if is_float(from) => call.map_checked(IN_CAST, overflow::truncate(to)),
        _ if can_fail(from, to) => {
            let narrow = overflow::narrow(to);
            call.map_checked(IN_CAST, |value: i64| narrow((value, false)))
        }
        _ => call.map(|value: i64| value),
    }
}

fn cast_time(call: &Call, saturates: bool) -> Output {
    let (from, to) = (&call.args[0].ty, call.ty);
    // Between instants the zone plays no part: a repeated hour would not survive the round trip.
    let zone = if std::mem::discriminant(from) == std::mem::discriminant(to) {
        flott_types::ZoneId::UTC
    } else {
        call.zone
    };
    if zone == flott_types::ZoneId::UTC && from.arrow() == to.arrow() && scale(from) <= scale(to) {
        return Ok(call.columns[0].clone());
    }
    let (value, from, to) = (call.number(0), Clock::new(from, zone), Clock::new(to, zone));
    let most = if *call.ty == Type::Date { i32::MAX.into() } else { i64::MAX };
    let end = |value: i64| saturates.then_some(if value < 0 { -most - 1 } else { most });
    call.numbers(|row| {
        to.write(from.read(value(row))).or_else(|| end(value(row))).ok_or(OUT_OF_RANGE).map(Some)
    })
}

fn parse(call: &Call) -> Output {
    let raw = call.text(0);
    let text = |row| raw(row).trim_matches(' ');
    let float = |row: usize, value: Option<f64>| match value {
        Some(value) if value.is_infinite() && raw(row).bytes().any(|byte| byte.is_ascii_digit()) => {
            Err(IN_CAST)
        }
        _ => value.ok_or(INVALID).map(Some),
    };
    match *call.ty {
        Type::Bytes => Ok(Arc::new(call.columns[0].as_string_view().clone().to_binary_view())),
        Type::Boolean => call.booleans(|row| {
            let is_among = |words: [&str; 5]| words.iter().any(|word| word.eq_ignore_ascii_case(raw(row)));
            let is_true = is_among(["true", "t", "yes", "y", "1"]);
            if is_true || is_among(["false", "f", "no", "n", "0"]) { Ok(Some(is_true)) } else { Err(INVALID) }
        }),
        Type::Float => call.numbers(|row| float(row, parse_float(raw(row)).map(f64::from))),
        Type::Double => call.numbers(|row| float(row, parse_double(raw(row)))),
        Type::Decimal(precision, scale) => call.numbers(|row| {
            let text = raw(row).trim_ascii();
            match parse_decimal(text, precision, scale) {
                None if !text.parse().is_ok_and(f64::is_finite) => Err(INVALID),
                value => value.ok_or(IN_CAST).map(Some),
            }
        }),
        Type::Date => call.numbers(|row| parse_loose_date(raw(row)).ok_or(INVALID).map(Some)),
        Type::Time(precision) => {
            call.numbers(|row| parse_loose_time(text(row), precision).ok_or(INVALID).map(Some))
        }
        Type::Timestamp(precision) => {
            call.numbers(|row| parse_timestamp(text(row), precision).ok_or(INVALID).map(Some))
        }
        Type::TimestampLtz(precision) => call.numbers(|row| {
            let local = split_timestamp(parse_timestamp(text(row), precision).ok_or(INVALID)?, precision);
            Clock::Timestamp(precision, call.zone).write(local).ok_or(OUT_OF_RANGE).map(Some)
        }),
        _ => {
            let max = largest(call.ty);
            call.numbers(|row| {
                let value = parse_integer(text(row)).ok_or(INVALID)?;
                if (!max..=max).contains(&value) { Ok(Some(value)) } else { Err(IN_CAST) }
            })
        }
    }
}

/// Drops a fraction.
fn parse_integer(text: &str) -> Option<i64> {
    text.parse().ok().or_else(|| match text.split_once('.')? {
        (_, fraction) if !fraction.bytes().all(|byte| byte.is_ascii_digit()) => None,
        ("" | "-" | "+", fraction) => (!fraction.is_empty()).then_some(0),
        (whole, _) => whole.parse().ok(),
    })
}

/// Also reads an hour alone.
fn parse_loose_time(text: &str, precision: u8) -> Option<i64> {
    let hour = || text.parse::<i64>().ok().filter(|hour| (0..24).contains(hour));
    parse_time(text, precision).map(i64::from).or_else(|| Some(hour()? * 3_600_000))
}

/// Ignores what follows a space; the month and the day are optional. A shorter year than `0014` may be a day.
pub(super) fn parse_loose_date(text: &str) -> Option<i64> {
    text.trim_ascii()
        .trim_start_matches('+')
        .get(..4)
        .filter(|year| year.bytes().all(|byte| byte.is_ascii_digit()))?;
    let mut parts = text.trim_ascii().split(' ').next()?.splitn(3, '-');
    let mut next = || parts.next().map_or(Some(1), |part| part.parse::<u32>().ok());
    let (year, month, day) = (next()?.into(), next()?, next()?);
    (year <= 9999 && (1..=12).contains(&month) && (1..=days_in_month(year, month)).contains(&day))
        .then(|| join_date(year, month, day))
}

/// Casts all items leniently, since some belong to skipped rows; then fails the rows that lost a value.
fn cast_parts(call: &Call) -> Output {
    let column = &call.columns[0];
    let items = column.as_struct_opt().is_none().then(|| Items::of(column));
    let sources = items.as_ref().map_or_else(|| column.as_struct().columns(), |items| items.columns);
    let (mut results, mut losses) = (Vec::<ArrayRef>::new(), Vec::new());
    for (source, (from, ty)) in sources.iter().zip(parts(&call.args[0].ty, call.ty).unwrap_or_default()) {
        let (args, columns, rows) =
            (&[Expr::column(0, from.clone())], std::slice::from_ref(source), source.len());
        let is_lenient = can_fail(from, ty) || matches!(call.ty, Type::Map(..)) && results.is_empty();
        let result = cast(&Call {
            args,
            columns,
            ty,
            rows,
            nulls: source.logical_nulls(),
            is_lenient,
            ..call.clone()
        })?;
        if is_lenient && result.logical_null_count() > source.logical_null_count() {
            losses.push(&valid_rows(source, rows) ^ &valid_rows(&result, rows));
        }
        results.push(result);
    }
    let check =
        |at: usize| if losses.iter().any(|lost| lost.value(at)) { Err(INVALID_PART) } else { Ok(Some(())) };
    let Some(items) = items else {
        return collections::rows_of(call.ty, results, call.rows, call.collect(check)?.1);
    };
    let sources: Vec<&[ArrayRef]> = results.iter().map(std::slice::from_ref).collect();
    collections::gather(call, &sources, |row, picks| {
        items.range(row).try_for_each(|at| check(at).map(drop))?;
        picks.extend(items.range(row).map(|at| (0, at)));
        Ok(Some(()))
    })
}

fn resize(call: &Call, is_padded: bool) -> Output {
    let (bytes, length) = (call.bytes(0), call.number::<i64>(1));
    call.binaries(|row, out| {
        let (start, length) = (out.len(), length(row) as usize);
        out.extend(bytes(row).iter().take(length));
        if is_padded {
            check_length(length)?;
            out.resize(start + length, 0);
        }
        Ok(Some(()))
    })
}
