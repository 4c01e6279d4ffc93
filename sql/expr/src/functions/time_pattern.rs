//! Java's patterns for dates and times, with English names.

use flott_types::text::{days_in_month, join_date, split_date, write_padded};

use super::times::{DAY, Local, day_of_year, weekday};
use crate::Expr;
use crate::kernel::Pattern;

const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
const DAYS: [&str; 7] = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];

enum Piece {
    Text(char),
    /// A letter and how often it is repeated.
    Field(char, usize),
}

/// With `IS_LEGACY`, follows `SimpleDateFormat`: `S` counts milliseconds, and reading accepts any number of
/// digits, fields beyond their range and trailing text. Otherwise follows `DateTimeFormatter`.
pub(super) struct TimePattern<const IS_LEGACY: bool>(Vec<Piece>);

/// A pattern without the letters that are only written.
pub(super) struct Readable<const IS_LEGACY: bool>(pub TimePattern<IS_LEGACY>);

impl<const IS_LEGACY: bool> Pattern for TimePattern<IS_LEGACY> {
    const DEFAULT: &'static str = "yyyy-MM-dd HH:mm:ss";

    fn compile(text: &str, _: &[Expr]) -> Result<Self, String> {
        let (mut chars, mut pieces, mut is_quoted) = (text.chars().peekable(), Vec::new(), false);
        while let Some(one) = chars.next() {
            if one == '\'' && chars.next_if_eq(&one).is_none() {
                is_quoted = !is_quoted;
            } else if is_quoted || !(one.is_ascii_alphabetic() || !IS_LEGACY && "[]{}#".contains(one)) {
                pieces.push(Piece::Text(one));
            } else {
                let count = 1 + std::iter::from_fn(|| chars.next_if_eq(&one)).count();
                let most = match one {
                    'S' => 9,
                    'y' | 'Y' | 'M' | 'E' => 4,
                    'u' if !IS_LEGACY => 4,
                    'D' | 'X' | 'Z' => 3,
                    'd' | 'H' | 'h' | 'k' | 'K' | 'm' | 's' | 'w' | 'Q' => 2,
                    'a' => 1,
                    _ => 0,
                };
                if count > most {
                    let field = one.to_string().repeat(count);
                    return Err(format!(
                        "'{field}' is not supported; use the letters y Y Q M w d D E a H h k K m s S X Z, \
                         and quote other text"
                    ));
                }
                pieces.push(Piece::Field(one, count));
            }
        }
        if is_quoted { Err("a quote is not closed".into()) } else { Ok(TimePattern(pieces)) }
    }
}

impl<const IS_LEGACY: bool> TimePattern<IS_LEGACY> {
    /// The seconds of the finest unit, during which the text stays the same; 0 for fractions.
    pub fn period(&self) -> i64 {
        let period = |piece: &Piece| match piece {
            Piece::Field('S', _) => 0,
            Piece::Field('s', _) => 1,
            Piece::Field('m', _) => 60,
            Piece::Field('H' | 'h' | 'k' | 'K' | 'a', _) => 3600,
            _ => DAY,
        };
        self.0.iter().map(period).min().unwrap_or(DAY)
    }

    /// `offset` is the zone's, in seconds.
    pub fn write(&self, (seconds, nanos): Local, offset: i64, out: &mut String) {
        let (days, hour) = (seconds.div_euclid(DAY), seconds.rem_euclid(DAY) / 3600);
        let (year, month, day) = split_date(days);
        // In the United States, a week belongs to the year of its Saturday.
        let saturday = days - weekday(days + 1) + 6;
        let name = |name: &'static str, count| if count < 4 { &name[..3] } else { name };
        for piece in &self.0 {
            match *piece {
                Piece::Text(one) => out.push(one),
                Piece::Field('M', count @ 3..) => out.push_str(name(MONTHS[month as usize - 1], count)),
                Piece::Field('E', count) => out.push_str(name(DAYS[weekday(days) as usize], count)),
                Piece::Field('a', _) => out.push_str(if hour < 12 { "AM" } else { "PM" }),
                Piece::Field('X', _) if offset == 0 => out.push('Z'),
                Piece::Field(letter @ ('X' | 'Z'), count) => {
                    out.push(if offset < 0 { '-' } else { '+' });
                    write_padded(offset.unsigned_abs() / 3600, 2, out);
                    out.push_str(if (letter, count) == ('X', 3) { ":" } else { "" });
                    if (letter, count) != ('X', 1) || !IS_LEGACY && offset % 3600 != 0 {
                        write_padded(offset.unsigned_abs() / 60 % 60, 2, out);
                    }
                }
                Piece::Field(letter, count) => {
                    let value = match letter {
                        'y' if year < 1 => 1 - year,
                        'y' | 'u' => year,
                        'Y' => split_date(saturday).0,
                        'Q' => month.div_ceil(3).into(),
                        'M' => month.into(),
                        'w' => (day_of_year(saturday) + 6) / 7,
                        'd' => day.into(),
                        'D' => day_of_year(days),
                        'H' => hour,
                        'h' => (hour + 11) % 12 + 1,
                        'k' => (hour + 23) % 24 + 1,
                        'K' => hour % 12,
                        'm' => seconds.rem_euclid(3600) / 60,
                        's' => seconds.rem_euclid(60),
                        _ => (nanos / 10u32.pow(if IS_LEGACY { 6 } else { 9 - count as u32 })).into(),
                    };
                    let is_short_year = count == 2 && matches!(letter, 'y' | 'u' | 'Y');
                    write_padded(if is_short_year { value % 100 } else { value }.unsigned_abs(), count, out);
                }
            }
        }
    }
}

impl<const IS_LEGACY: bool> Pattern for Readable<IS_LEGACY> {
    const DEFAULT: &'static str = TimePattern::<IS_LEGACY>::DEFAULT;

    fn compile(text: &str, args: &[Expr]) -> Result<Self, String> {
        let pattern = TimePattern::compile(text, args)?;
        match pattern.0.iter().any(|piece| matches!(piece, Piece::Field('Y' | 'w' | 'Q' | 'D', _))) {
            true => {
                Err("Y, w, Q and D cannot be read; the year is yyyy and the day of the month is dd".into())
            }
            false => Ok(Readable(pattern)),
        }
    }
}

impl<const IS_LEGACY: bool> Readable<IS_LEGACY> {
    /// The wall-clock time, and the offset if the text has one.
    pub fn read(&self, mut text: &str) -> Option<(Local, Option<i64>)> {
        let (mut year, mut month, mut day, mut seconds, mut nanos) = (1970, 1, 1, 0, 0);
        let (mut half_day_hour, mut half_day, mut offset) = (None, IS_LEGACY.then_some(0), None);
        let (pieces, rest) = (&self.0.0, &mut text);
        for (at, piece) in pieces.iter().enumerate() {
            match *piece {
                Piece::Text(one) => *rest = rest.strip_prefix(one)?,
                Piece::Field('M', count @ 3..) => month = Self::name(rest, &MONTHS, count)? + 1,
                Piece::Field('E', count) => _ = Self::name(rest, &DAYS, count)?,
                Piece::Field('a', _) => half_day = Some(Self::name(rest, &["AM", "PM"], 4)?),
                Piece::Field('X' | 'Z', _) => offset = Some(read_offset(rest)?),
                Piece::Field(letter, count) => {
                    let is_adjacent =
                        matches!(pieces.get(at + 1), Some(Piece::Field(next, _)) if !"aEXZ".contains(*next));
                    let is_fixed = is_adjacent || !IS_LEGACY && (count > 1 || letter == 'S');
                    let value = read_number(
                        rest,
                        if IS_LEGACY { 1 } else { count },
                        if is_fixed { count } else { 9 },
                    )?;
                    let within = |low, high| (IS_LEGACY || (low..=high).contains(&value)).then_some(value);
                    match letter {
                        'y' | 'u' if count == 2 && value < 100 => {
                            year = value + if IS_LEGACY && value >= 50 { 1900 } else { 2000 }
                        }
                        'y' | 'u' => year = value,
                        'M' => month = within(1, 12)?,
                        'd' => day = within(1, 31)?,
                        'H' => seconds += within(0, 24)? * 3600,
                        'k' => seconds += within(1, 24)? % 24 * 3600,
                        'h' | 'K' => half_day_hour = Some(if within(0, 12)? == 12 { 0 } else { value }),
                        'm' => seconds += within(0, 59)? * 60,
                        's' => seconds += within(0, 59)?,
                        _ => nanos = value * 10i64.pow(if IS_LEGACY { 6 } else { 9 - count as u32 }),
                    }
                }
            }
        }
        if let Some(hour) = half_day_hour {
            seconds += (half_day.unwrap_or(0) * 12 + hour) * 3600;
        }
        let (year, month) = (year + (month - 1).div_euclid(12), (month - 1).rem_euclid(12) as u32 + 1);
        if !IS_LEGACY {
            (rest.is_empty() && (seconds, nanos) <= (DAY, 0)).then_some(())?;
            day = day.min(days_in_month(year, month).into());
        }
        seconds += (join_date(year, month, 1) + day - 1) * DAY + nanos / 1_000_000_000;
        Some(((seconds, (nanos % 1_000_000_000) as u32), offset))
    }

    fn name(rest: &mut &str, names: &[&str], count: usize) -> Option<i64> {
        names.iter().zip(0..).find_map(|(name, at)| {
            let name = if count < 4 { &name[..3] } else { name };
            let (head, after) = rest.split_at_checked(name.len())?;
            (head == name || IS_LEGACY && head.eq_ignore_ascii_case(name)).then(|| *rest = after).map(|()| at)
        })
    }
}

fn read_number(rest: &mut &str, least: usize, most: usize) -> Option<i64> {
    let digits;
    (digits, *rest) = rest.split_at(rest.bytes().take(most).take_while(u8::is_ascii_digit).count());
    digits.parse().ok().filter(|_| digits.len() >= least)
}

/// Reads `Z`, `+08`, `+0800` or `+08:00` as seconds.
pub(super) fn read_offset(rest: &mut &str) -> Option<i64> {
    let sign;
    (sign, *rest) = rest.split_at_checked(1)?;
    let sign = match sign {
        "Z" => return Some(0),
        "+" => 1,
        "-" => -1,
        _ => return None,
    };
    let hours = read_number(rest, 1, 2)?;
    *rest = rest.strip_prefix(':').unwrap_or(rest);
    let minutes = read_number(rest, 1, 2).unwrap_or(0);
    (hours < 24 && minutes < 60).then_some(sign * (hours * 3600 + minutes * 60))
}
