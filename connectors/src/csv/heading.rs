//! Detects whether a file begins with titles, a header or a record when no field name matches.

use csv::StringRecord;

use flott_dataflow::batch::Record;

use super::row::{Row, WORDS, is_record, with_field};

/// Numbers that may be the names of columns.
const YEARS: std::ops::RangeInclusive<i64> = 1900..=2100;

/// Counts the title rows above a multi-column table: rows with a single string that are not records.
pub fn count_titles<T: Record>(rows: &[Row]) -> usize {
    let filled = |row: &Row| row.record.iter().filter(|field| !field.trim().is_empty()).count();
    let is_title = |row: &&Row| {
        filled(row) == 1
            && row.record.get(0).is_some_and(|field| !field.trim().is_empty())
            && !is_record::<T>(&row.record, None)
    };
    let count = rows.iter().take_while(is_title).count();
    match rows.get(count) {
        Some(first) if filled(first) > 1 && filled(first) == first.record.len() => count,
        _ => 0,
    }
}

/// Whether the first row is a record like the following ones, so the file has no header. `None` if
/// undecidable because all columns are text.
pub fn begins_with_record<T: Record>(rows: &[Row]) -> Option<bool> {
    let Some((first, rest)) = rows.split_first() else { return Some(false) };
    let first = &first.record;
    let model = rest.iter().map(|row| &row.record).find(|record| is_record::<T>(record, None));
    let Some(model) = model.or_else(|| Some(first).filter(|first| is_record::<T>(first, None))) else {
        return Some(false);
    };
    let takes = |column, text: &str| is_record::<T>(&with_field(model, column, text), None);
    let typed: Vec<usize> = (0..model.len()).filter(|column| !takes(*column, WORDS)).collect();
    if typed.is_empty() {
        return has_values(first, rest).then_some(true);
    }
    let is_filled = |column: &usize| first.get(*column).is_some_and(|text| !text.trim().is_empty());
    let filled: Vec<usize> = typed.iter().copied().filter(is_filled).collect();
    if filled.is_empty() {
        // A header names every column, except the row-number column that some programs write.
        return (typed != [0]).then_some(true);
    }
    let fitting: Vec<usize> = filled.into_iter().filter(|column| takes(*column, &first[*column])).collect();
    if fitting.is_empty() {
        return Some(false);
    }
    Some(!are_names(first, rest, &fitting))
}

/// Whether numbers in the first row are column names: years, or 1, 2, 3 or (1), (2) next to a string, with
/// different numbers in the rows below.
fn are_names(first: &StringRecord, rest: &[Row], columns: &[usize]) -> bool {
    let has_text = columns.len() < first.len();
    let numbers = |record: &StringRecord| -> Option<Vec<i64>> {
        columns
            .iter()
            .map(|column| record.get(*column)?.trim().trim_matches(['(', ')']).parse().ok())
            .collect()
    };
    let wanted = if columns.iter().all(|column| first[*column].trim().starts_with('(')) { 2 } else { 3 };
    let count_up = |numbers: &[i64]| {
        let are_years = numbers.iter().all(|number| YEARS.contains(number));
        let are_enough =
            if are_years { has_text || numbers.len() > 1 } else { has_text && numbers.len() >= wanted };
        are_enough && numbers.windows(2).all(|pair| pair[0].checked_add(1) == Some(pair[1]))
    };
    let names = |record: &StringRecord| numbers(record).is_some_and(|numbers| count_up(&numbers));
    names(first) && !rest.is_empty() && !rest.iter().any(|row| names(&row.record))
}

/// Whether the first row of an all-text table looks like data: a number above numbers, or a string that
/// repeats below.
fn has_values(first: &StringRecord, rest: &[Row]) -> bool {
    let is_number = |text: &str| text.trim().parse::<f64>().is_ok();
    let below = |column: usize| rest.iter().filter_map(move |row| row.record.get(column));
    let columns: Vec<usize> = (0..first.len()).filter(|column| !first[*column].trim().is_empty()).collect();
    let of_numbers: Vec<usize> = columns
        .iter()
        .copied()
        .filter(|column| {
            is_number(&first[*column]) && below(*column).next().is_some() && below(*column).all(is_number)
        })
        .collect();
    let repeats = columns.iter().any(|column| below(*column).any(|text| *text == first[*column]));
    repeats || !of_numbers.is_empty() && !are_names(first, rest, &of_numbers)
}
