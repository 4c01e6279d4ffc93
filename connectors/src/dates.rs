//! Dates as people and spreadsheets write them.

use std::fmt::Display;

use serde::de::Expected;

use flott_schema::calendar::date_text;

use crate::bad_record::excerpt;

/// The order of day and month in dates with slashes or dashes; with dots the day comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DateOrder {
    /// Not detected: `31/1/2024` is accepted, and `2/1/2024` is rejected.
    #[default]
    Unknown,
    /// `31/1/2024`
    DayFirst,
    /// `1/31/2024`
    MonthFirst,
}

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// Converts a date and optional time to ISO 8601; `None` if the text is not a date in this order, or has no
/// century.
pub fn iso_date(text: &str, order: DateOrder) -> Option<String> {
    let (date, time) = cut_time(text.trim());
    let date = match parts(date)?[..] {
        [year, month, day] if year.len() == 4 => iso(year, number(month)?, day),
        [day, month, year] if date.contains('.') => iso(year, number(month)?, day),
        [one, other, year] => match (month_named(one), month_named(other)) {
            (Some(month), None) => iso(year, month, other),
            (None, Some(month)) => iso(year, month, one),
            _ => {
                let (one_number, other_number) = (number(one)?, number(other)?);
                let is_day_first = match order {
                    DateOrder::DayFirst => true,
                    DateOrder::MonthFirst => false,
                    DateOrder::Unknown if one_number == other_number => true,
                    DateOrder::Unknown => shown_order(one_number, other_number)? == DateOrder::DayFirst,
                };
                if is_day_first { iso(year, other_number, one) } else { iso(year, one_number, other) }
            }
        },
        _ => None,
    }?;
    match time {
        Some(time) => Some(format!("{date}T{}", iso_time(time)?)),
        None => Some(date),
    }
}

/// What is wrong with a date like `14-03-25`.
pub const NO_CENTURY: &str = "write the year with four digits, as in 2014-03-25";

/// Whether a text begins like `14-03-25`, which may be any of three days and is never in the year 14.
#[inline]
pub fn lacks_century(text: &[u8]) -> bool {
    #[cold]
    fn has_short_parts(text: &[u8]) -> bool {
        let len = text.iter().take_while(|byte| byte.is_ascii_digit() || **byte == b'-').count();
        let mut parts = text[..len].split(|byte| *byte == b'-');
        parts.clone().count() == 3 && parts.all(|part| matches!(part.len(), 1 | 2))
    }
    let text = text.trim_ascii_start();
    matches!(text, [_, b'-', ..] | [_, _, b'-', ..]) && has_short_parts(text)
}

/// The start of the refusal. Serde passes on only text, in which [`century_error`] finds it again.
const THE_DATE: &str = "the date";

/// Refuses a date without a century for chrono's types, which would read a year of the first one. Serde tells
/// them from other types only by what they say they expect.
#[inline]
pub(crate) fn check_century(text: &str, visitor: &dyn Expected) -> Result<(), String> {
    match lacks_century(text.as_bytes()) && visitor.to_string().contains(" formatted date ") {
        true => Err(format!("{THE_DATE} {} has no century; {NO_CENTURY}", excerpt(text.as_bytes()))),
        false => Ok(()),
    }
}

/// The refusal of [`check_century`], if it caused this error.
pub(crate) fn century_error(error: &dyn Display) -> Option<String> {
    let text = error.to_string();
    text.get(text.find(THE_DATE)?..text.find(NO_CENTURY)? + NO_CENTURY.len()).map(String::from)
}

/// The order that a date implies.
pub fn order_shown_by(text: &str) -> Option<DateOrder> {
    let (date, _) = cut_time(text.trim());
    match parts(date)?[..] {
        [one, other, year] if year.len() == 4 && !date.contains('.') => {
            shown_order(number(one)?, number(other)?)
        }
        _ => None,
    }
}

fn shown_order(one: u32, other: u32) -> Option<DateOrder> {
    match (one > 12, other > 12) {
        (true, false) => Some(DateOrder::DayFirst),
        (false, true) => Some(DateOrder::MonthFirst),
        _ => None,
    }
}

/// The time follows a `T`, or follows a space and has a colon.
fn cut_time(text: &str) -> (&str, Option<&str>) {
    let colon = text.find(':').unwrap_or(text.len());
    match text[..colon].rfind(['T', ' ']) {
        Some(at) if colon < text.len() => (text[..at].trim_end_matches([',', ' ']), Some(&text[at + 1..])),
        _ => (text, None),
    }
}

/// The three parts of a date.
fn parts(date: &str) -> Option<[&str; 3]> {
    let mut parts = date.split(['-', '/', '.', ' ', ',']).filter(|part| !part.is_empty());
    let three = [parts.next()?, parts.next()?, parts.next()?];
    parts.next().is_none().then_some(three)
}

fn number(text: &str) -> Option<u32> {
    ((1..=2).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit()))
        .then(|| text.parse().ok())?
}

fn month_named(name: &str) -> Option<u32> {
    let name = name.to_ascii_lowercase();
    let index = MONTHS.iter().position(|month| name.len() > 2 && month.starts_with(&name))?;
    Some(index as u32 + 1)
}

fn iso(year: &str, month: u32, day: &str) -> Option<String> {
    let is_year = year.len() == 4 && year.bytes().all(|byte| byte.is_ascii_digit());
    let day = number(day)?;
    (is_year && (1..=12).contains(&month) && (1..=31).contains(&day))
        .then(|| format!("{year}-{month:02}-{day:02}"))
}

/// Describes both readings of an ambiguous date like `2/1/2024`, and how to write them.
pub fn doubt(text: &str) -> Option<String> {
    let read = |order| iso_date(text, order);
    match (read(DateOrder::Unknown), read(DateOrder::DayFirst)?, read(DateOrder::MonthFirst)?) {
        (None, one, other) => Some(format!("it may be {one} or {other}; write dates like these")),
        _ => None,
    }
}

/// Converts a spreadsheet serial date; a fraction is the time. `None` if it is far from today.
pub fn counted_date(text: &str) -> Option<String> {
    const YEARS_1927_TO_2173: std::ops::Range<f64> = 10_000.0..100_000.0;
    // Serial dates count from 1899-12-30.
    const TO_1970: i64 = 25_569;
    let days = text.trim().parse::<f64>().ok().filter(|days| YEARS_1927_TO_2173.contains(days))?;
    let seconds = (days * 86_400.0).round() as i64;
    let (date, seconds) = (date_text(seconds / 86_400 - TO_1970), seconds % 86_400);
    Some(match seconds {
        0 => date,
        _ => format!("{date}T{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60),
    })
}

/// Converts `9:05 PM` to `21:05:00`, keeping any fraction and zone.
fn iso_time(time: &str) -> Option<String> {
    let time = time.trim();
    let half = ["AM", "PM"].iter().position(|half| {
        time.len() > 2
            && time.is_char_boundary(time.len() - 2)
            && time[time.len() - 2..].eq_ignore_ascii_case(half)
    });
    let time = if half.is_some() { time[..time.len() - 2].trim_end() } else { time };
    let (hour, rest) = time.split_once(':')?;
    let hour = match (number(hour)?, half) {
        (hour, None) => hour,
        (0 | 13.., _) => return None,
        (hour, Some(half)) => hour % 12 + 12 * half as u32,
    };
    let minute = rest.get(..2).filter(|minute| number(minute).is_some())?;
    let (behind, zone) = rest[2..].split_at(rest[2..].find(['+', '-', ' ', 'Z']).unwrap_or(rest.len() - 2));
    let seconds = if behind.is_empty() { ":00" } else { behind };
    (hour < 24).then(|| format!("{hour:02}:{minute}{seconds}{}", iso_zone(zone.trim())))
}

/// `+0100` as `+01:00`, and `UTC` as `Z`.
fn iso_zone(zone: &str) -> String {
    match zone.as_bytes() {
        b"UTC" | b"GMT" => "Z".into(),
        [b'+' | b'-', digits @ ..] if digits.len() == 4 && digits.iter().all(u8::is_ascii_digit) => {
            format!("{}:{}", &zone[..3], &zone[3..])
        }
        _ => zone.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_read_as_the_file_has_them() {
        use DateOrder::{DayFirst, MonthFirst, Unknown};
        for (text, order, expected) in [
            ("31.01.2024", Unknown, Some("2024-01-31")),
            ("2.1.2024", MonthFirst, Some("2024-01-02")),
            ("2024/1/31", Unknown, Some("2024-01-31")),
            ("31/1/2024", Unknown, Some("2024-01-31")),
            ("1-31-2024", Unknown, Some("2024-01-31")),
            ("2/1/2024", Unknown, None),
            ("2/2/2024", Unknown, Some("2024-02-02")),
            ("2/1/2024", DayFirst, Some("2024-01-02")),
            ("2/1/2024", MonthFirst, Some("2024-02-01")),
            ("31/1/2024", MonthFirst, None),
            ("31 Jan 2024", Unknown, Some("2024-01-31")),
            ("January 31, 2024", Unknown, Some("2024-01-31")),
            ("31-JAN-2024", Unknown, Some("2024-01-31")),
            ("31.01.24", Unknown, None),
            ("2024-01-31 09:05:07.5", Unknown, Some("2024-01-31T09:05:07.5")),
            ("2024-01-31 09:05:07+01:00", Unknown, Some("2024-01-31T09:05:07+01:00")),
            ("2024-01-31T09:05:07+0100", Unknown, Some("2024-01-31T09:05:07+01:00")),
            ("2024-01-31 09:05:07.5 -0330", Unknown, Some("2024-01-31T09:05:07.5-03:30")),
            ("2024-01-31 09:05 UTC", Unknown, Some("2024-01-31T09:05:00Z")),
            ("31.1.2024 9:05", Unknown, Some("2024-01-31T09:05:00")),
            ("1/31/2024, 9:05 PM", Unknown, Some("2024-01-31T21:05:00")),
            ("1/31/2024 12:05:01 am", Unknown, Some("2024-01-31T00:05:01")),
            ("1/31/2024 13:05 PM", Unknown, None),
            ("40.1.2024", Unknown, None),
            ("1.13.2024", Unknown, None),
            ("1.2.3.2024", Unknown, None),
            ("12:30", Unknown, None),
            ("a:b T ü", Unknown, None),
            ("1.5", Unknown, None),
            ("", Unknown, None),
        ] {
            assert_eq!(iso_date(text, order).as_deref(), expected, "{text} {order:?}");
        }
        assert_eq!(order_shown_by("31/1/2024 10:00"), Some(DayFirst));
        assert_eq!(order_shown_by("1/31/2024"), Some(MonthFirst));
        assert_eq!(order_shown_by("31.1.2024"), None);
        assert!(doubt("2/1/2024").unwrap().starts_with("it may be 2024-01-02 or 2024-02-01;"));
        assert_eq!([doubt("31/1/2024"), doubt("2.1.2024"), doubt("soon")], [None, None, None]);
    }

    #[test]
    fn spreadsheets_count_days() {
        assert_eq!(counted_date("45322").as_deref(), Some("2024-01-31"));
        assert_eq!(counted_date("45322.3785532407").as_deref(), Some("2024-01-31T09:05:07"));
        assert_eq!(
            [counted_date("7"), counted_date("1e300"), counted_date("NaN"), counted_date("a")],
            [None, None, None, None]
        );
    }
}
