//! Java's patterns for dates and times, with English names, and how they are written.

pub mod zone_names;

use std::iter::Peekable;
use std::str::Chars;

use flott_schema::{Error, ErrorCode, Result};

use crate::ZoneId;
use crate::text::{join_date, split_date, write_padded};

const DAY: i64 = 86_400;
pub const MONTHS: [&str; 12] = [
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
pub const DAYS: [&str; 7] = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
const QUARTERS: [&str; 4] = ["1st quarter", "2nd quarter", "3rd quarter", "4th quarter"];
const ZONE_LETTERS: &str = "XxZzOV";
/// As in Java.
const LETTERS_MAX: usize = 19;
const DEPTH_MAX: usize = 16;

pub enum Piece {
    Text(char),
    /// A letter and how often it is repeated.
    Field(char, usize),
    /// A field with blanks before it, up to a width.
    Padded(usize, Box<Piece>),
    Optional(Vec<Piece>),
}

impl Piece {
    /// Whether a field within has one of these letters.
    pub fn has(&self, letters: &str) -> bool {
        match self {
            Piece::Text(_) => false,
            Piece::Field(letter, _) => letters.contains(*letter),
            Piece::Padded(_, piece) => piece.has(letters),
            Piece::Optional(pieces) => pieces.iter().any(|piece| piece.has(letters)),
        }
    }
}

/// With `IS_LEGACY`, follows `SimpleDateFormat`, where `S` counts milliseconds and `u` is the day of the week.
/// Otherwise follows `DateTimeFormatter`.
pub struct TimePattern<const IS_LEGACY: bool>(pub Vec<Piece>);

/// Monday is 0.
#[inline]
pub fn weekday(days: i64) -> i64 {
    (days + 3).rem_euclid(7)
}

/// From 1.
#[inline]
pub fn day_of_year(days: i64) -> i64 {
    days - join_date(split_date(days).0, 1, 1) + 1
}

/// What a pattern writes.
struct Moment {
    epoch_seconds: i64,
    zone: ZoneId,
    offset: i64,
    days: i64,
    date: (i64, u32, u32),
    second_of_day: i64,
    nanos: i64,
}

impl<const IS_LEGACY: bool> TimePattern<IS_LEGACY> {
    /// The error says what is wrong with the pattern.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::new(text).map_err(|error| error.to_string())
    }

    /// Like [`Self::parse`], with an error that has a code.
    pub fn new(text: &str) -> Result<Self> {
        Self::section(&mut text.chars().peekable(), 0).map(TimePattern)
    }

    fn section(chars: &mut Peekable<Chars>, depth: usize) -> Result<Vec<Piece>> {
        let (mut pieces, mut is_quoted) = (Vec::new(), false);
        while let Some(one) = chars.next() {
            match one {
                '\'' if chars.next_if_eq(&one).is_none() => is_quoted = !is_quoted,
                _ if is_quoted || !(one.is_ascii_alphabetic() || !IS_LEGACY && "[]{}#".contains(one)) => {
                    pieces.push(Piece::Text(one))
                }
                '[' if depth == DEPTH_MAX => {
                    return Err(Error::user(format!("more than {DEPTH_MAX} brackets are open")));
                }
                '[' => pieces.push(Piece::Optional(Self::section(chars, depth + 1)?)),
                ']' if depth == 0 => return Err(Error::user("']' closes no '['; quote it if it is text")),
                ']' => break,
                'p' if !IS_LEGACY => {
                    let width = 1 + std::iter::from_fn(|| chars.next_if_eq(&one)).count();
                    let letter = chars
                        .next_if(char::is_ascii_alphabetic)
                        .ok_or_else(|| Error::user("'p' must precede a letter"))?;
                    pieces.push(Piece::Padded(width, Box::new(Self::field(letter, chars)?)));
                }
                _ => pieces.push(Self::field(one, chars)?),
            }
        }
        if is_quoted { Err(Error::user("a quote is not closed")) } else { Ok(pieces) }
    }

    fn field(letter: char, chars: &mut Peekable<Chars>) -> Result<Piece> {
        let count = 1 + std::iter::from_fn(|| chars.next_if_eq(&letter)).count();
        let is_valid = match letter {
            'Q' if IS_LEGACY => count <= 2,
            'X' if IS_LEGACY => count <= 3,
            _ if IS_LEGACY => "GyYMLwWDdFEuaHkKhmsSzZ".contains(letter),
            'y' | 'u' | 'Y' | 'A' | 'n' | 'N' => true,
            'S' => count <= 9,
            'G' | 'M' | 'L' | 'Q' | 'q' | 'E' | 'e' | 'X' | 'x' | 'Z' => count <= 5,
            'c' => matches!(count, 1 | 3..=5),
            'z' => count <= 4,
            'O' => matches!(count, 1 | 4),
            'D' => count <= 3,
            'V' => count == 2,
            'd' | 'H' | 'h' | 'k' | 'K' | 'm' | 's' | 'w' => count <= 2,
            'a' | 'W' => count == 1,
            _ => false,
        };
        if is_valid && count <= LETTERS_MAX {
            return Ok(Piece::Field(letter, count));
        }
        let letters = match IS_LEGACY {
            true => "G y Y Q M L w W D d F E u a H k K h m s S z Z X",
            false => "G y u Y Q q M L w W D d E e c a H k K h m s S A n N V z O Z X x p",
        };
        let field = letter.to_string().repeat(count);
        Err(ErrorCode::Unsupported
            .error(format!("'{field}' is not supported"))
            .with_remedy(format!("use the letters {letters}, and quote other text")))
    }

    /// The part of a name that so many letters stand for.
    pub fn name(name: &'static str, count: usize) -> &'static str {
        match count {
            ..=3 => &name[..name.len().min(3)],
            5 if !IS_LEGACY => &name[..1],
            _ => name,
        }
    }

    /// Before the year 1, and since.
    pub fn eras(count: usize) -> &'static [&'static str] {
        if count == 4 && !IS_LEGACY { &["Before Christ", "Anno Domini"] } else { &["BC", "AD"] }
    }

    /// The seconds of the finest unit, during which the text stays the same; 0 for fractions.
    pub fn period(&self) -> i64 {
        let periods = [("SAnN", 0), ("s", 1), ("m", 60), ("HhkKa", 3600)];
        let finest = periods.iter().find(|(letters, _)| self.0.iter().any(|piece| piece.has(letters)));
        finest.map_or(DAY, |(_, period)| *period)
    }

    pub fn write(&self, epoch_seconds: i64, nanos: u32, zone: ZoneId, out: &mut String) {
        let offset = zone.offset(epoch_seconds);
        let (days, second_of_day) =
            ((epoch_seconds + offset).div_euclid(DAY), (epoch_seconds + offset).rem_euclid(DAY));
        let (date, nanos) = (split_date(days), nanos.into());
        Self::write_all(
            &self.0,
            &Moment { epoch_seconds, zone, offset, days, date, second_of_day, nanos },
            out,
        );
    }

    fn write_all(pieces: &[Piece], at: &Moment, out: &mut String) {
        for piece in pieces {
            match piece {
                Piece::Text(one) => out.push(*one),
                Piece::Field(letter, count) => Self::write_field(*letter, *count, at, out),
                Piece::Padded(width, piece) => {
                    let start = out.len();
                    Self::write_all(std::slice::from_ref(piece), at, out);
                    (out.len() - start..*width).for_each(|_| out.insert(start, ' '));
                }
                // Flink formats a time without a zone, so it leaves out a part that needs one.
                Piece::Optional(pieces) => {
                    if !pieces
                        .iter()
                        .any(|piece| !matches!(piece, Piece::Optional(_)) && piece.has(ZONE_LETTERS))
                    {
                        Self::write_all(pieces, at, out);
                    }
                }
            }
        }
    }

    #[inline]
    fn write_field(letter: char, count: usize, at: &Moment, out: &mut String) {
        let Moment { days, date: (year, month, day), second_of_day, nanos, .. } = *at;
        let (hour, quarter) = (second_of_day / 3600, month.div_ceil(3));
        // In the United States, a week starts on Sunday and belongs to the year of its Saturday.
        let to_saturday = || 6 - weekday(days + 1);
        let value = match (letter, count) {
            ('M' | 'L', 3..) => return out.push_str(Self::name(MONTHS[month as usize - 1], count)),
            ('E', _) | ('e' | 'c', 3..) => {
                return out.push_str(Self::name(DAYS[weekday(days) as usize], count));
            }
            ('a', _) => return out.push_str(if hour < 12 { "AM" } else { "PM" }),
            ('G', _) => return out.push_str(Self::name(Self::eras(count)[usize::from(year > 0)], count)),
            ('Q' | 'q', 3) => return out.extend(['Q', char::from(b'0' + quarter as u8)]),
            ('Q' | 'q', 4..) => return out.push_str(Self::name(QUARTERS[quarter as usize - 1], count)),
            ('X' | 'x' | 'Z' | 'z' | 'O' | 'V', _) => return Self::write_zone(letter, count, at, out),
            ('u', _) if IS_LEGACY => return write_padded(weekday(days) as u64 + 1, count, out),
            ('y', _) if year < 1 => 1 - year,
            ('y' | 'u', _) => year,
            ('Y', _) => split_date(days + to_saturday()).0,
            ('Q' | 'q', _) => quarter.into(),
            ('M' | 'L', _) => month.into(),
            ('w', _) => (day_of_year(days + to_saturday()) + 6) / 7,
            ('W', _) => (i64::from(day) + to_saturday() + 6) / 7,
            ('F', _) => day.div_ceil(7).into(),
            ('e' | 'c', _) => weekday(days + 1) + 1,
            ('d', _) => day.into(),
            ('D', _) => day_of_year(days),
            ('H', _) => hour,
            ('h', _) => (hour + 11) % 12 + 1,
            ('k', _) => (hour + 23) % 24 + 1,
            ('K', _) => hour % 12,
            ('m', _) => second_of_day / 60 % 60,
            ('s', _) => second_of_day % 60,
            ('A', _) => second_of_day * 1000 + nanos / 1_000_000,
            ('N', _) => second_of_day * 1_000_000_000 + nanos,
            ('n', _) => nanos,
            _ => nanos / 10i64.pow(if IS_LEGACY { 6 } else { 9 - count as u32 }),
        };
        let is_short_year = count == 2 && matches!(letter, 'y' | 'u' | 'Y');
        write_padded(if is_short_year { value % 100 } else { value }.unsigned_abs(), count, out);
    }

    fn write_zone(letter: char, count: usize, at: &Moment, out: &mut String) {
        let (hours, minutes, seconds) =
            (at.offset.abs() / 3600, at.offset.abs() / 60 % 60, at.offset.abs() % 60);
        let (letter, count) = match (letter, count) {
            ('V', _) => return out.push_str(&at.zone.to_string()),
            ('z', _) => match zone_names::of(at.zone, at.epoch_seconds, count >= 4) {
                Some(name) => return out.push_str(&name),
                None => ('O', 4),
            },
            ('Z', 4) if !IS_LEGACY => ('O', 4),
            ('Z', 5) if !IS_LEGACY => ('X', 5),
            ('Z', _) => ('x', 2),
            other => other,
        };
        out.push_str(if letter == 'O' { "GMT" } else { "" });
        if at.offset == 0 && letter != 'x' {
            return out.push_str(if letter == 'X' { "Z" } else { "" });
        }
        out.push(if at.offset < 0 { '-' } else { '+' });
        write_padded(hours as u64, if (letter, count) == ('O', 1) { 1 } else { 2 }, out);
        let has_seconds = seconds != 0 && (letter == 'O' || count > 3);
        let has_minutes = count > 1 || has_seconds || !IS_LEGACY && minutes != 0;
        for (part, _) in [(minutes, has_minutes), (seconds, has_seconds)].into_iter().filter(|part| part.1) {
            out.push_str(if letter == 'O' || matches!(count, 3 | 5) { ":" } else { "" });
            write_padded(part as u64, 2, out);
        }
    }
}
