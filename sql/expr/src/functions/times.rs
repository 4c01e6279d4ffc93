//! The clock, fields of times, and arithmetic on them.

use flott_schema::{Error, ErrorCode, Result};
use flott_types::text::*;
use flott_types::time_pattern::{day_of_year, weekday};
use flott_types::{Type, ZoneId};

use super::{Depends, Function, form, function, overflow};
use crate::kernel::{Call, Output, Prepared};
use crate::typing::{is_interval, is_timestamp, scale};
use crate::{Expr, ExprKind};

pub(super) const OUT_OF_RANGE: &str = "the time is out of range, which is the years 1678 to 2261 with more than 6 \
    fractional digits; CAST to fewer digits, or rule out such rows with WHERE or CASE";
pub(super) const DAY: i64 = 86_400;
const NANOS: i64 = 1_000_000_000;
const OF_TIME: &str = "DATETIME -> BIGINT | INTERVAL -> BIGINT";

pub(super) const FUNCTIONS: &[Function] = &[
    function("PROCTIME", "-> TIMESTAMP_LTZ", now).depends(Depends::Clock),
    function("CURRENT_TIMESTAMP", "-> TIMESTAMP_LTZ", now).depends(Depends::Clock),
    function("LOCALTIMESTAMP", "-> TIMESTAMP", now).depends(Depends::Clock),
    function("CURRENT_DATE", "-> DATE", now).depends(Depends::Clock),
    function("CURRENT_TIME", "-> TIME", now).depends(Depends::Clock),
    function("$UNIX_TIMESTAMP", "-> BIGINT", now).depends(Depends::Clock),
    function("EXTRACT", "UNIT, DATETIME -> BIGINT | UNIT, INTERVAL -> BIGINT", extract).prepare(check_field),
    form("YEAR", OF_TIME).rewrite(|args| field("YEAR", args)),
    form("QUARTER", OF_TIME).rewrite(|args| field("QUARTER", args)),
    form("MONTH", OF_TIME).rewrite(|args| field("MONTH", args)),
    form("WEEK", OF_TIME).rewrite(|args| field("WEEK", args)),
    form("DAYOFYEAR", OF_TIME).rewrite(|args| field("DOY", args)),
    form("DAYOFMONTH", OF_TIME).rewrite(|args| field("DAY", args)),
    form("DAYOFWEEK", OF_TIME).rewrite(|args| field("DOW", args)),
    form("HOUR", OF_TIME).rewrite(|args| field("HOUR", args)),
    form("MINUTE", OF_TIME).rewrite(|args| field("MINUTE", args)),
    form("SECOND", OF_TIME).rewrite(|args| field("SECOND", args)),
    function("$FLOOR", "UNIT, DATETIME", |call| round(call, false))
        .rule(|args| Some(args[1].ty.clone()))
        .prepare(check_unit)
        .fallible(),
    function("$CEIL", "UNIT, DATETIME", |call| round(call, true))
        .rule(|args| Some(args[1].ty.clone()))
        .prepare(check_unit)
        .fallible(),
    form("TIMESTAMPADD", "UNIT, INTEGER, DATETIME -> SAME").rewrite(add_units),
    function("TIMESTAMPDIFF", "UNIT, DATETIME, DATETIME -> INT", difference).prepare(check_unit).fallible(),
    // `(later - earlier) DAY`, as an interval.
    form("$DIFFERENCE", "UNIT, DATETIME, DATETIME -> INT").rewrite(|args| {
        let (later, earlier) = (args[1].clone(), args[2].clone());
        Ok(Some(match Unit::of(args).map_err(Error::user)? {
            Unit::Ms(_) => Expr::folded(
                "TIMESTAMPDIFF",
                vec![Expr::string("MILLISECOND"), earlier, later],
                Type::IntervalDayTime,
            ),
            Unit::Months(_) => Expr::folded(
                "TIMESTAMPDIFF",
                vec![Expr::string("MONTH"), earlier, later],
                Type::IntervalYearMonth,
            ),
        }))
    }),
];

/// A wall-clock time: seconds since 1970 and nanoseconds.
pub(super) type Local = (i64, u32);

/// Converts between the values of a date, time or timestamp type and wall-clock times.
#[derive(Clone, Copy)]
pub(super) enum Clock {
    Date,
    Time(u8),
    Timestamp(u8, ZoneId),
}

impl Clock {
    pub fn new(ty: &Type, zone: ZoneId) -> Clock {
        match ty {
            Type::Date => Clock::Date,
            Type::Time(precision) => Clock::Time(*precision.min(&3)),
            Type::TimestampLtz(precision) => Clock::Timestamp(*precision, zone),
            _ => Clock::Timestamp(scale(ty), ZoneId::UTC),
        }
    }

    #[inline]
    pub fn read(self, value: i64) -> Local {
        match self {
            Clock::Date => (value * DAY, 0),
            Clock::Time(_) => split_timestamp(value, 3),
            Clock::Timestamp(precision, zone) => {
                let (seconds, nanos) = split_timestamp(value, precision);
                (seconds + zone_offset(seconds, zone), nanos)
            }
        }
    }

    #[inline]
    pub fn write(self, (seconds, nanos): Local) -> Option<i64> {
        match self {
            Clock::Date => i32::try_from(seconds.div_euclid(DAY)).ok().map(i64::from),
            Clock::Time(precision) => join_timestamp(seconds.rem_euclid(DAY), nanos, precision),
            Clock::Timestamp(precision, ZoneId::UTC) => join_timestamp(seconds, nanos, precision),
            Clock::Timestamp(precision, zone) => {
                // `to_instant` saturates, and only nanoseconds end in years that have offsets.
                Some(to_instant(join_timestamp(seconds, nanos, precision)?, precision, zone))
                    .filter(|instant| precision <= 6 || !matches!(*instant, i64::MIN | i64::MAX))
            }
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Unit {
    Ms(i64),
    Months(i64),
}

/// In upper case and in the singular.
pub(crate) fn unit_name(written: &str) -> String {
    match written.to_uppercase().trim_start_matches("SQL_TSI_").trim_end_matches('S') {
        "DAYOFWEEK" => "DOW",
        "DAYOFYEAR" => "DOY",
        other => other,
    }
    .into()
}

impl Unit {
    pub fn named(name: &str) -> Option<Unit> {
        Some(match name {
            "MILLISECOND" => Unit::Ms(1),
            "SECOND" => Unit::Ms(1000),
            "MINUTE" => Unit::Ms(60_000),
            "HOUR" => Unit::Ms(3_600_000),
            "DAY" => Unit::Ms(DAY_MS),
            "WEEK" => Unit::Ms(7 * DAY_MS),
            "MONTH" => Unit::Months(1),
            "QUARTER" => Unit::Months(3),
            "YEAR" => Unit::Months(12),
            "DECADE" => Unit::Months(120),
            "CENTURY" => Unit::Months(1200),
            "MILLENNIUM" => Unit::Months(12_000),
            _ => return None,
        })
    }

    fn of(args: &[Expr]) -> Result<Unit, &'static str> {
        args[0]
            .as_str()
            .and_then(Unit::named)
            .ok_or("the unit must be YEAR, QUARTER, MONTH, WEEK, DAY, HOUR, MINUTE, SECOND or MILLISECOND")
    }

    pub fn as_interval(self) -> (i64, Type) {
        match self {
            Unit::Ms(ms) => (ms, Type::IntervalDayTime),
            Unit::Months(months) => (months, Type::IntervalYearMonth),
        }
    }
}

fn check_unit(args: &[Expr]) -> Result<Prepared> {
    Unit::of(args).map(|_| None).map_err(Error::user)
}

pub(super) fn with_precision(ty: &Type, precision: u8) -> Type {
    match ty {
        Type::Time(_) => Type::Time(precision),
        Type::Timestamp(_) => Type::Timestamp(precision),
        Type::TimestampLtz(_) => Type::TimestampLtz(precision),
        other => other.clone(),
    }
}

fn now(call: &Call) -> Output {
    let value = match call.ty {
        Type::TimestampLtz(_) => Some(call.now_ms),
        Type::BigInt => Some(call.now_ms.div_euclid(1000)),
        ty => Clock::new(ty, call.zone).write(Clock::Timestamp(3, call.zone).read(call.now_ms)),
    };
    call.numbers(|_| Ok(value))
}

fn field(name: &str, args: &mut Vec<Expr>) -> Result<Option<Expr>> {
    Expr::call("EXTRACT", vec![Expr::string(name), args.remove(0)]).map(Some)
}

fn check_field(args: &[Expr]) -> Result<Prepared> {
    let fields = match args[1].ty {
        Type::IntervalYearMonth => "YEAR, MONTH",
        Type::IntervalDayTime => "DAY, HOUR, MINUTE, SECOND, MILLISECOND",
        Type::Time(_) => "HOUR, MINUTE, SECOND, MILLISECOND, MICROSECOND, NANOSECOND",
        _ => {
            "MILLENNIUM, CENTURY, DECADE, YEAR, ISOYEAR, QUARTER, MONTH, WEEK, DAY, DOY, DOW, ISODOW, HOUR, MINUTE, \
              SECOND, MILLISECOND, MICROSECOND, NANOSECOND, EPOCH"
        }
    };
    match fields.split(", ").any(|name| args[0].as_str() == Some(name)) {
        true => Ok(None),
        false => Err(ErrorCode::TypeMismatch
            .error(format!("{} has no field {}", args[1].ty, args[0].show(&[])))
            .with_remedy(format!("it has {fields}"))),
    }
}

fn extract(call: &Call) -> Output {
    let (name, ty) = (call.args[0].as_str().unwrap_or_default(), &call.args[1].ty);
    let (clock, call) = (Clock::new(ty, call.zone), Call { columns: &call.columns[1..], ..call.clone() });
    if is_interval(ty) {
        let size = Unit::named(name).map_or(1, |unit| unit.as_interval().0);
        let count = match name {
            "MONTH" => 12,
            "MILLISECOND" => 1000,
            "HOUR" => 24,
            "MINUTE" | "SECOND" => 60,
            _ => i64::MAX,
        };
        return call.map(|value: i64| value / size % count);
    }
    let fraction = |size: u32| call.map(|value| i64::from(clock.read(value).1 / size));
    let of_day: fn(i64) -> i64 = match name {
        "HOUR" => return call.map(|value| clock.read(value).0.rem_euclid(DAY) / 3600),
        "MINUTE" => return call.map(|value| clock.read(value).0.rem_euclid(3600) / 60),
        "SECOND" => return call.map(|value| clock.read(value).0.rem_euclid(60)),
        "MILLISECOND" => return fraction(1_000_000),
        "MICROSECOND" => return fraction(1000),
        "NANOSECOND" => return fraction(1),
        "EPOCH" => return call.map(|value| clock.read(value).0),
        "MILLENNIUM" => |days| (split_date(days).0 + 999) / 1000,
        "CENTURY" => |days| (split_date(days).0 + 99) / 100,
        "DECADE" => |days| split_date(days).0 / 10,
        "YEAR" => |days| split_date(days).0,
        "QUARTER" => |days| split_date(days).1.div_ceil(3).into(),
        "MONTH" => |days| split_date(days).1.into(),
        // An ISO week belongs to the year of its Thursday.
        "ISOYEAR" => |days| split_date(days - weekday(days) + 3).0,
        "WEEK" => |days| (day_of_year(days - weekday(days) + 3) + 6) / 7,
        "DOY" => day_of_year,
        "DOW" => |days| weekday(days + 1) + 1,
        "ISODOW" => |days| weekday(days) + 1,
        _ => |days| split_date(days).2.into(),
    };
    // Neighbouring rows mostly share their day.
    let (value, mut last) = (call.number(0), (0, of_day(0)));
    call.numbers(|row| {
        let days = clock.read(value(row)).0.div_euclid(DAY);
        if days != last.0 {
            last = (days, of_day(days));
        }
        Ok(Some(last.1))
    })
}

/// Months since the year 0.
fn month_of(seconds: i64) -> i64 {
    let (year, month, _) = split_date(seconds.div_euclid(DAY));
    year * 12 + i64::from(month) - 1
}

/// The start of a day of such a month, or of its last day.
fn day_in(month: i64, day: u32) -> i64 {
    let (year, month) = (month.div_euclid(12), month.rem_euclid(12) as u32 + 1);
    join_date(year, month, day.min(days_in_month(year, month))) * DAY
}

fn add_months((seconds, nanos): Local, months: i64) -> Local {
    (
        day_in(month_of(seconds) + months, split_date(seconds.div_euclid(DAY)).2) + seconds.rem_euclid(DAY),
        nanos,
    )
}

fn add_ms((seconds, nanos): Local, ms: i64) -> Local {
    let nanos = i64::from(nanos) + ms.rem_euclid(1000) * 1_000_000;
    (seconds + ms.div_euclid(1000) + nanos / NANOS, (nanos % NANOS) as u32)
}

fn round(call: &Call, is_up: bool) -> Output {
    let (unit, value, clock) = (Unit::of(call.args), call.number(1), Clock::new(call.ty, call.zone));
    call.numbers(|row| {
        let time @ (seconds, nanos) = clock.read(value(row));
        let floor = match unit? {
            Unit::Ms(1) => (seconds, nanos - nanos % 1_000_000),
            // Weeks start on Sunday, as 1970-01-04 was.
            Unit::Ms(ms) => (seconds - (seconds - 3 * DAY).rem_euclid(ms / 1000), 0),
            // Centuries start with their year 1.
            Unit::Months(months @ 1200..) => {
                (day_in((month_of(seconds) - 12).div_euclid(months) * months + 12, 1), 0)
            }
            Unit::Months(months) => (day_in(month_of(seconds).div_euclid(months) * months, 1), 0),
        };
        let rounded = match unit? {
            _ if !is_up || floor == time => floor,
            Unit::Ms(ms) => add_ms(floor, ms),
            Unit::Months(months) => add_months(floor, months),
        };
        let result = match (clock, unit?) {
            // Keeping the offset tells the two passes of a repeated hour apart.
            (Clock::Timestamp(precision, _), Unit::Ms(..DAY_MS)) => join_timestamp(
                rounded.0 - seconds + split_timestamp(value(row), precision).0,
                rounded.1,
                precision,
            ),
            _ => clock.write(rounded),
        };
        result.ok_or(OUT_OF_RANGE).map(Some)
    })
}

fn is_plain_sum(args: &[Expr], ty: &Type) -> bool {
    is_timestamp(ty)
        && args[1].ty == Type::IntervalDayTime
        && (scale(ty) == 3 || scale(ty) < 3 && args[1].as_i64().is_some_and(|ms| ms % 1000 == 0))
}

/// A millisecond timestamp plus or minus a constant below 35,000 years.
pub(crate) fn is_small_shift(expr: &Expr) -> bool {
    let ExprKind::Call("+" | "-", args) = &expr.kind else { return false };
    is_plain_sum(args, &expr.ty) && args[1].as_i64().is_some_and(|ms| ms.unsigned_abs() < 1 << 50)
}

/// Adds or subtracts an interval. As in Flink, an instant moves in UTC and a date by whole days.
pub(super) fn shift(call: &Call, sign: i64) -> Output {
    if is_plain_sum(call.args, call.ty) {
        let reason = overflow::reason(call.ty);
        return if sign > 0 {
            call.zip_checked(reason, overflow::sum)
        } else {
            call.zip_checked(reason, overflow::difference)
        };
    }
    let (value, amount, clock) = (call.number(0), call.number::<i64>(1), Clock::new(call.ty, ZoneId::UTC));
    let is_months = call.args[1].ty == Type::IntervalYearMonth;
    call.numbers(|row| {
        // A time of day goes round the clock.
        let amount = if matches!(clock, Clock::Time(_)) { amount(row) % DAY_MS } else { amount(row) };
        let (time, amount) = (clock.read(value(row)), amount.checked_mul(sign).ok_or(OUT_OF_RANGE)?);
        let moved = match clock {
            _ if is_months => add_months(time, amount),
            Clock::Date => add_ms(time, amount - amount % DAY_MS),
            _ => add_ms(time, amount),
        };
        clock.write(moved).ok_or(OUT_OF_RANGE).map(Some)
    })
}

fn add_units(args: &mut Vec<Expr>) -> Result<Option<Expr>> {
    let unit = Unit::of(args).map_err(Error::user)?;
    let (time, count, (size, interval)) = (args.remove(2), args.remove(1), unit.as_interval());
    let ty = match (unit, &time.ty) {
        (Unit::Ms(..DAY_MS), Type::Date) => Type::Timestamp(6),
        (Unit::Ms(1), ty) => with_precision(ty, scale(ty).max(3)),
        (_, ty) => ty.clone(),
    };
    Expr::call("+", vec![time.cast(&ty)?, Expr::call("*", vec![Expr::number(size, interval), count])?])
        .map(Some)
}

fn difference(call: &Call) -> Output {
    const TOO_FAR: &str =
        "the result does not fit INT; use a larger unit, or subtract values of EXTRACT(EPOCH FROM time)";
    let are_instants = call.args[1..].iter().all(|arg| matches!(arg.ty, Type::TimestampLtz(_)));
    let [from, to] = [1, 2].map(|at| {
        let (value, clock) = (
            call.number(at),
            Clock::new(&call.args[at].ty, if are_instants { ZoneId::UTC } else { call.zone }),
        );
        move |row| clock.read(value(row))
    });
    let unit = Unit::of(call.args);
    let ms = |(seconds, nanos): Local| i128::from(seconds) * 1000 + i128::from(nanos / 1_000_000);
    call.numbers(|row| {
        let (from, to) = (from(row), to(row));
        let count = match unit? {
            Unit::Ms(size) => i64::try_from(ms(to) - ms(from)).map_err(|_| TOO_FAR)? / size,
            Unit::Months(size) => {
                let (early, late) = (from.min(to), from.max(to));
                let months = month_of(late.0) - month_of(early.0);
                (months - i64::from(add_months(early, months) > late)) / if from > to { -size } else { size }
            }
        };
        if *call.ty == Type::IntervalDayTime || i32::try_from(count).is_ok() {
            Ok(Some(count))
        } else {
            Err(TOO_FAR)
        }
    })
}
