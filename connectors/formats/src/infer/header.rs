//! Which record of a CSV file is its header. A row that is taken for the header or a title would be lost.

use std::collections::BTreeMap;

use flott_connectors::dates::DateOrder;
use flott_schema::{Error, Result};

use super::values::{date, plain_type};
use crate::csv::HEAD_LINES;

/// A shorter run of numbers may well be a row.
const CERTAIN_RUN: usize = 8;
const SET_HEADER_OR_DELIMITER: &str =
    "set 'csv.header' = 'true' or 'false', or for a single column 'csv.field-delimiter' to another character";

pub type Record = Vec<String>;

/// The width that occurs most often, and how often.
pub fn commonest(widths: impl Iterator<Item = usize>) -> (usize, usize) {
    let mut counts = BTreeMap::new();
    widths.for_each(|width| *counts.entry(width).or_insert(0) += 1);
    counts.into_iter().max_by_key(|(_, count)| *count).unwrap_or_default()
}

/// Without the empty fields at its end.
pub fn used_width(record: &Record) -> usize {
    record.iter().rposition(|field| !field.trim().is_empty()).map_or(0, |last| last + 1)
}

pub fn column(records: &[Record], at: usize) -> impl Iterator<Item = &str> {
    records.iter().filter_map(move |record| Some(record.get(at)?.trim())).filter(|text| !text.is_empty())
}

pub fn is_word(text: &str) -> bool {
    !text.contains(|c: char| c.is_ascii_digit()) && plain_type(&[text]).is_none()
        || text.contains(char::is_alphabetic) && plain_type(&[text]).is_none() && !is_date(text)
}

/// The position of the header. Titles above it are narrower than the table. What may as well be a row is never skipped.
pub fn header(records: &[Record], is_promised: bool, may_have_titles: bool) -> Result<Option<usize>> {
    let (width, _) = commonest(records.iter().map(used_width));
    let is_full = |record: &Record| used_width(record) >= width;
    let has_words = |record: &Record| record.iter().all(|field| is_word(field.trim()));
    let full = records.iter().take(HEAD_LINES).position(is_full).filter(|_| may_have_titles).unwrap_or(0);
    // A header may lack its last name. But then no other line of names follows it.
    let is_nearly_full = |record: &Record| used_width(record) >= width.max(3) - 1 && has_words(record);
    let Some((candidate, below)) = records[full..].split_first() else { return Ok(None) };
    let standing = candidate.iter().enumerate().filter(|&(at, name)| {
        !name.trim().is_empty()
            && !is_missing(name)
            && is_word(name.trim())
            && column(below, at).next().is_some()
            && !column(below, at).any(is_word)
    });
    let standing = Vec::from_iter(standing.map(|(_, name)| name.trim()));
    let stands_out = !standing.is_empty();
    let earlier = records[..full].iter().position(is_nearly_full).filter(|_| !stands_out);
    let may_be_title = |record: &Record| {
        Error::bad_input(format!(
            "the line that begins with '{:.40}' may be a title, the header or a row",
            record[0]
        ))
        .with_remedy(
            "set 'csv.skip-lines' to the number of lines above the header, or 'csv.header' = 'false'",
        )
    };
    let doubt = || {
        // 'csv.header' would not settle the lines above.
        if let Some(record) = records[..full].iter().find(|record| used_width(record) > 1) {
            return may_be_title(record);
        }
        let remedy = match records[..full].iter().any(|title| title.len() == 1) {
            true => SET_HEADER_OR_DELIMITER,
            false => "set 'csv.header' = 'true' or 'false'",
        };
        let problem = format!("the line that begins with '{:.40}' may be the header or a row", candidate[0]);
        Error::bad_input(problem).with_remedy(remedy)
    };
    let is_header =
        earlier.is_some() || is_promised || judge(candidate, below, &standing).ok_or_else(doubt)?;
    let found = earlier.or(is_header.then_some(full));
    // Words above numbers are no row, even if they name only some columns.
    let names_numbers = |record: &&Record| {
        let is_name = |(at, name): (usize, &String)| {
            let values = || column(&records[full..], at);
            !name.trim().is_empty()
                && !is_missing(name)
                && values().next().is_some()
                && !values().any(is_word)
        };
        used_width(record) > 1 && has_words(record) && record.iter().enumerate().any(is_name)
    };
    if let Some(record) = records[..full].iter().find(names_numbers).filter(|_| found.is_none()) {
        return Err(may_be_title(record));
    }
    let may_be_row =
        |record: &Record| used_width(record) > 1 || !is_word(record[0].trim()) && record.len() > 1;
    // A row has numbers or dates where the rows below have them. A title has none, or has them in other places.
    let is_like_rows = |record: &Record| {
        let fits = |(at, field): (usize, &String)| {
            field.trim().is_empty() || is_word(field.trim()) == column(below, at).any(is_word)
        };
        record.iter().enumerate().all(fits)
    };
    // Titles with a column of numbers are a table of their own.
    let titles = &records[..found.unwrap_or(0)];
    let has_numbers = |at: usize| {
        column(titles, at).count() > 2 && column(&titles[1..], at).all(|text| text.parse::<f64>().is_ok())
    };
    let is_table = (0..width).any(has_numbers);
    match titles.iter().find(|record| may_be_row(record) && (!stands_out || is_table || is_like_rows(record)))
    {
        Some(record) => Err(may_be_title(record)),
        None => Ok(found),
    }
}

/// Whether the first of these records has no value, and has words above all columns of numbers or dates, as units do.
pub fn begins_with_labels(body: &[Record]) -> bool {
    let Some((first, below)) = body.split_first() else { return false };
    let is_typed = |at: &usize| column(below, *at).count() > 1 && !column(below, *at).any(is_word);
    let is_label = |at: usize| !first[at].trim().is_empty() && !is_missing(&first[at]);
    first.iter().all(|field| is_word(field.trim())) && (0..first.len()).filter(is_typed).any(is_label)
}

fn is_missing(text: &str) -> bool {
    ["na", "n/a", "#n/a", "null", "none", "\\n", "-", "?"].contains(&&*text.trim().to_lowercase())
}

fn is_date(text: &str) -> bool {
    date(&[text], DateOrder::DayFirst).or(date(&[text], DateOrder::MonthFirst)).is_some()
}

fn is_year(text: &str) -> bool {
    text.len() == 4 && text.parse().is_ok_and(|year: u16| (1800..=2100).contains(&year))
}

fn is_run(texts: &[&str]) -> bool {
    let numbers: Option<Vec<i32>> = texts.iter().map(|text| text.parse().ok()).collect();
    numbers
        .is_some_and(|all| all.len() > 1 && all.windows(2).all(|two| two[0].checked_add(1) == Some(two[1])))
}

/// Whether a record is the header. `standing` are its words above columns of numbers or dates. `None` if it may be either.
fn judge(candidate: &Record, below: &[Record], standing: &[&str]) -> Option<bool> {
    let field = |at: usize| candidate[at].trim();
    let places =
        Vec::from_iter((0..candidate.len()).filter(|at| !field(*at).is_empty() && !is_word(field(*at))));
    if places.is_empty() {
        let recurs = |row: &Record| {
            row != candidate
                && row.iter().zip(candidate).any(|(value, name)| value == name && !name.trim().is_empty())
        };
        let lacks_value = |at: usize| is_missing(field(at)) && column(below, at).any(|text| !is_word(text));
        return (!standing.is_empty() || !below.iter().any(recurs) && !(0..candidate.len()).any(lacks_value))
            .then_some(true);
    }
    let values = Vec::from_iter(places.iter().map(|at| field(*at)));
    // Years, dates or a run of numbers are names if no row has the like in their places.
    let are_names = |test: &dyn Fn(&[&str]) -> bool| {
        let is_alike = |row: &Record| {
            test(&Vec::from_iter(places.iter().map(|at| row.get(*at).map_or("", |text| text.trim()))))
        };
        test(&values)
            && places.iter().any(|at| column(below, *at).next().is_some())
            && !below.iter().any(is_alike)
    };
    let are_times = are_names(&|texts| texts.iter().all(|text| is_year(text)))
        || are_names(&|texts| texts.iter().all(|text| is_date(text)));
    let is_numbered = are_names(&is_run);
    if !standing.is_empty() {
        let plain_words = standing.iter().filter(|name| !name.contains(|c: char| c.is_ascii_digit())).count();
        return (are_times || is_numbered || plain_words >= values.len()).then_some(true);
    }
    let has_label = places.len() < used_width(candidate) || values[0] == "0";
    let are_years = |texts: &[&str]| texts.iter().all(|text| is_year(text));
    let row_has_years = |row: &Record| {
        are_years(&Vec::from_iter(places.iter().map(|at| row.get(*at).map_or("", |text| text.trim()))))
    };
    let may_be_years =
        has_label && are_years(&values) && values.is_sorted() && !below.iter().all(row_has_years);
    match values.len() {
        2.. if !are_times && may_be_years => None,
        2.. if !are_times && has_label && is_numbered && are_years(&values) => None,
        1 if are_times => None,
        _ if are_times => Some(true),
        CERTAIN_RUN.. if is_numbered => Some(true),
        3.. if is_numbered && has_label => None,
        _ => Some(false),
    }
}

/// The number of comment lines above the table. `# of items,price` may be the header.
pub fn comment_lines(text: &str) -> usize {
    let is_comment = |line: &&str| {
        line.trim_end() == "#" || line.starts_with("# ") || line.starts_with("##") || line.trim().is_empty()
    };
    let head = Vec::from_iter(text.lines().take_while(is_comment));
    head.iter().rposition(|line| line.starts_with('#')).map_or(0, |last| last + 1)
}
