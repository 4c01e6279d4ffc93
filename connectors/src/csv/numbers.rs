//! Numbers and other fields as people and spreadsheets write them.

use std::borrow::Cow;

use csv::StringRecord;
use serde::de::DeserializeOwned;

use crate::dates::{DateOrder, iso_date};

/// The decimal and thousands separators of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Marks {
    /// Not detected: `1.5` has its usual meaning, and `1,234` is rejected.
    #[default]
    Unknown,
    /// `1,234.5`
    Point,
    /// `1.234,5`
    Comma,
}

/// How a file formats non-text values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Spelling {
    /// Numbers.
    pub marks: Marks,
    /// Dates.
    pub dates: DateOrder,
}

impl Spelling {
    /// All known spellings.
    pub const ALL: [Spelling; 4] = [
        Spelling { marks: Marks::Point, dates: DateOrder::DayFirst },
        Spelling { marks: Marks::Point, dates: DateOrder::MonthFirst },
        Spelling { marks: Marks::Comma, dates: DateOrder::DayFirst },
        Spelling { marks: Marks::Comma, dates: DateOrder::MonthFirst },
    ];
}

const MINUS: [char; 2] = ['-', '\u{2212}'];

/// Normalizes a number for Rust's parser: a decimal point and no thousands separators. `None` if the text is
/// not a number with these separators. An integer may have a program-written zero fraction, whatever the
/// separators.
pub fn plain_number(text: &str, marks: Marks) -> Option<String> {
    marked_number(text, marks).or_else(|| marked_number(without_zeros(text)?, marks))
}

/// Turns `12.0` into `12`.
pub fn without_zeros(text: &str) -> Option<&str> {
    let text = text.trim();
    text.strip_suffix(".0").or_else(|| text.strip_suffix(".00")).filter(|whole| !whole.contains(['.', ',']))
}

fn marked_number(text: &str, marks: Marks) -> Option<String> {
    let (decimal, group) = if marks == Marks::Comma { (',', '.') } else { ('.', ',') };
    let text = text.trim();
    // A leading minus, a trailing minus (SAP), or parentheses (accounting).
    let negative = text
        .strip_prefix(MINUS)
        .or_else(|| text.strip_suffix(MINUS))
        .or_else(|| text.strip_prefix('(')?.strip_suffix(')'));
    let (sign, digits) = match negative {
        Some(digits) => ("-", digits),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let (digits, exponent) = match digits.split_once(['e', 'E']) {
        Some((digits, exponent)) => (digits, Some(exponent.parse::<i32>().ok()?)),
        None => (digits, None),
    };
    let (whole, fraction) = digits.rsplit_once(decimal).unwrap_or((digits, ""));
    let all_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if !all_digits(fraction) || whole.is_empty() && fraction.is_empty() {
        return None;
    }
    // Also spaces, non-breaking spaces and the Swiss apostrophe.
    let groups: Vec<&str> = whole.split([group, ' ', '\u{a0}', '\u{202f}', '\'', '\u{2019}']).collect();
    if let [first, rest @ ..] = &groups[..]
        && !rest.is_empty()
        && (!(1..=3).contains(&first.len())
            || first.starts_with('0')
            || rest.iter().any(|group| group.len() != 3))
    {
        return None;
    }
    if !groups.iter().all(|group| all_digits(group)) {
        return None;
    }
    if marks == Marks::Unknown && groups.len() == 2 && whole.contains(group) && fraction.is_empty() {
        return None;
    }
    let mut whole = groups.concat();
    // A number with an exponent is an integer only if all its digits are given: `1.7E+12` may have been
    // rounded.
    let shifted = exponent.and_then(|exponent| fraction.split_at_checked(usize::try_from(exponent).ok()?));
    let (fraction, exponent) = match shifted {
        Some((more, fraction)) => {
            whole.push_str(more);
            (fraction, None)
        }
        None => (fraction, exponent),
    };
    let mut plain = format!("{sign}{whole}");
    // An integer from a column with missing values has a zero fraction.
    let fraction = fraction.trim_end_matches('0');
    if !fraction.is_empty() {
        plain.push('.');
        plain.push_str(fraction);
    }
    if let Some(exponent) = exponent {
        plain.push_str(&format!("e{exponent}"));
    }
    Some(plain)
}

/// The separators that a number implies: `None` if no evidence, `Some(Unknown)` if ambiguous.
pub fn evidence(text: &str) -> Option<Marks> {
    if !text.contains(['.', ',']) {
        return None;
    }
    match (marked_number(text, Marks::Point), marked_number(text, Marks::Comma)) {
        (Some(_), Some(_)) => Some(Marks::Unknown),
        (Some(_), None) => Some(Marks::Point),
        (None, Some(_)) => Some(Marks::Comma),
        (None, None) => None,
    }
}

/// Common placeholders for a missing value.
const MISSING: [&str; 9] = ["n/a", "#n/a", "na", "null", "none", "-", "--", "\u{2013}", "\u{2014}"];

/// Converts East Asian full-width digits and punctuation to ASCII.
fn narrow(text: &str) -> Cow<'_, str> {
    let wide = '\u{ff01}'..='\u{ff5e}';
    if !text.contains(|c: char| wide.contains(&c)) {
        return Cow::Borrowed(text);
    }
    // Full-width forms are in ASCII order.
    let narrow =
        |c: char| if wide.contains(&c) { char::from_u32(u32::from(c) - 0xfee0).unwrap_or(c) } else { c };
    Cow::Owned(text.chars().map(narrow).collect())
}

/// Normalizes a field that its type rejects; `None` if there is no other reading.
fn meant(text: &str, spelling: Spelling) -> Option<String> {
    let narrow = narrow(text);
    let number = plain_number(&narrow, spelling.marks);
    let meant = number.or_else(|| iso_date(&narrow, spelling.dates)).unwrap_or_else(|| {
        let word = text.trim();
        if MISSING.iter().any(|missing| word.eq_ignore_ascii_case(missing)) {
            return String::new();
        }
        let is_truth = ["true", "false"].iter().any(|truth| word.eq_ignore_ascii_case(truth));
        if is_truth { word.to_ascii_lowercase() } else { word.to_string() }
    });
    (meant != text).then_some(meant)
}

/// Normalizes the fields in `columns`.
pub fn rewrite(record: &mut StringRecord, columns: &[usize], spelling: Spelling) {
    if columns.iter().any(|column| record.get(*column).is_some_and(|text| meant(text, spelling).is_some())) {
        let fields = record.iter().enumerate();
        *record = fields
            .map(|(index, text)| match columns.contains(&index) {
                true => meant(text, spelling).unwrap_or_else(|| text.to_string()),
                false => text.to_string(),
            })
            .collect();
    }
}

/// Decodes a record. A field is normalized and retried only if its type rejects it, so text is never mistaken
/// for a number. `columns` lists the columns already normalized; new ones are added.
pub fn read_meant<T: DeserializeOwned>(
    record: &mut StringRecord,
    header: Option<&StringRecord>,
    spelling: Spelling,
    columns: &mut Vec<usize>,
) -> Result<T, csv::Error> {
    let known = columns.len();
    loop {
        let error = match record.deserialize(header) {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        // Normalizing a field twice could change its meaning.
        let is_open = |column: &usize| {
            !columns.contains(column)
                && record.get(*column).is_some_and(|text| meant(text, spelling).is_some())
        };
        let refused: Vec<usize> = match column_of(&error) {
            Some(column) => Some(column).filter(is_open).into_iter().collect(),
            None => {
                refused_columns::<T>(record, header, spelling, (0..record.len()).filter(is_open).collect())
            }
        };
        if refused.is_empty() {
            columns.truncate(known);
            return Err(error);
        }
        rewrite(record, &refused, spelling);
        columns.extend(refused);
    }
}

/// The columns to normalize if the error names none, as with dates and other types: the `open` ones that do
/// not decode verbatim.
fn refused_columns<T: DeserializeOwned>(
    record: &StringRecord,
    header: Option<&StringRecord>,
    spelling: Spelling,
    open: Vec<usize>,
) -> Vec<usize> {
    let decodes = |columns: &[usize]| {
        let mut record = record.clone();
        rewrite(&mut record, columns, spelling);
        record.deserialize::<T>(header).is_ok()
    };
    if !decodes(&open) {
        return Vec::new();
    }
    let mut refused = open.clone();
    for column in open {
        let others: Vec<usize> = refused.iter().copied().filter(|other| *other != column).collect();
        if decodes(&others) {
            refused = others;
        }
    }
    refused
}

/// The column of the rejected field.
pub fn column_of(error: &csv::Error) -> Option<usize> {
    match error.kind() {
        csv::ErrorKind::Deserialize { err, .. } => err.field().map(|field| field as usize),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn marks_are_read_as_the_file_uses_them() {
        use Marks::{Comma, Point, Unknown};
        for (text, marks, expected) in [
            ("1,234.5", Unknown, Some("1234.5")),
            ("1.234,5", Comma, Some("1234.5")),
            ("-1 234,50", Comma, Some("-1234.5")),
            ("1\u{a0}234", Unknown, Some("1234")),
            ("12\u{2019}345.25", Point, Some("12345.25")),
            ("7.0", Unknown, Some("7")),
            (" +7 ", Unknown, Some("7")),
            ("1,5E+03", Comma, Some("1.5e3")),
            ("1.699999980483E+12", Unknown, Some("1699999980483")),
            ("4.125E+01", Unknown, Some("41.25")),
            ("1.5E-03", Point, Some("1.5e-3")),
            ("1,234", Point, Some("1234")),
            ("1,234", Unknown, None),
            ("1,234,567", Unknown, Some("1234567")),
            ("12,5", Unknown, None),
            ("12,5", Point, None),
            ("0,125", Point, None),
            ("1.2.3", Comma, None),
            ("1.2024", Comma, None),
            ("", Comma, None),
            (",", Comma, None),
            ("e5", Point, None),
            ("(1,234.5)", Unknown, Some("-1234.5")),
            ("3.25-", Unknown, Some("-3.25")),
            ("-3.25-", Unknown, None),
            ("(-3)", Unknown, None),
            ("2024-01-", Unknown, None),
            ("1.0", Comma, Some("1")),
            ("1.000", Comma, Some("1000")),
            ("n/a", Point, None),
        ] {
            assert_eq!(plain_number(text, marks).as_deref(), expected, "{text} {marks:?}");
        }
        for (text, expected) in [
            ("12.5", Some(Point)),
            ("0.125", Some(Point)),
            ("12,5", Some(Comma)),
            ("1.234", Some(Unknown)),
            ("1,234", Some(Unknown)),
            ("1234", None),
            ("v1.2.3", None),
        ] {
            assert_eq!(evidence(text), expected, "{text}");
        }
    }

    proptest! {
        #[test]
        fn a_number_means_the_same_with_any_marks(number in -1e12..1e12f64, places in 0usize..4) {
            let text = format!("{number:.places$}");
            let expected: f64 = text.parse().unwrap();
            let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
            let (sign, whole) = whole.strip_prefix('-').map_or(("", whole), |whole| ("-", whole));
            let digits: Vec<char> = whole.chars().collect();
            let groups: Vec<String> = digits.rchunks(3).rev().map(|group| group.iter().collect()).collect();
            for (marks, decimal, group) in [(Marks::Point, ".", ","), (Marks::Comma, ",", "."), (Marks::Comma, ",", " ")] {
                let fraction = if places == 0 { String::new() } else { format!("{decimal}{fraction}") };
                let written = format!("{sign}{}{fraction}", groups.join(group));
                let plain = plain_number(&written, marks);
                prop_assert_eq!(plain.and_then(|plain| plain.parse().ok()), Some(expected), "{}", written);
            }
        }
    }
}
