//! Error messages and suggested fixes for a mismatched header.

use csv::StringRecord;

use flott_dataflow::batch::Record;
use flott_dataflow::notices::printable;
use flott_schema::nearest::nearest;

use super::row::{Row, is_record};
use crate::bad_record::Undecodable;
use crate::files::{Line, MAGIC_BYTES, Misfit, no_text, not_text};

/// Limits on the column names shown, and on the characters of each.
const NAMES_MAX: usize = 20;
const NAME_CHARS_MAX: usize = 40;

/// The beginning of a file with a header must be text.
pub fn check_text(lines: &[Line<'_>], begin: usize) -> Result<(), Misfit> {
    let mut head = Vec::new();
    for line in lines {
        head.extend_from_slice(&line.bytes[..line.bytes.len().min(MAGIC_BYTES)]);
        head.extend_from_slice(line.terminator);
        if head.len() >= MAGIC_BYTES {
            break;
        }
    }
    if let Some(what) = no_text(&head) {
        return Err((0, Undecodable(format!("the file is not text: it is {what}"))));
    }
    let Some(index) = (begin..lines.len()).find(|index| !lines[*index].bytes.is_empty()) else {
        return Ok(());
    };
    match std::str::from_utf8(lines[index].bytes) {
        Ok(_) => Ok(()),
        Err(error) => Err((index, Undecodable(format!("header: {}", not_text(error).0)))),
    }
}

/// Lists the file's column names and the expected ones.
fn compare(header: &StringRecord, fields: &[&str]) -> String {
    let mut names: Vec<String> = header.iter().take(NAMES_MAX).map(shown).collect();
    if header.len() > NAMES_MAX {
        names.push(format!("and {} more", header.len() - NAMES_MAX));
    }
    format!("the header names {}, the records expect {}", names.join(", "), fields.join(", "))
}

/// Formats text from a file for display.
pub fn shown(text: &str) -> String {
    let cut = text.char_indices().nth(NAME_CHARS_MAX).map(|(at, _)| format!("{}…", &text[..at]));
    printable(cut.as_deref().unwrap_or(text)).replace('\n', "\\n")
}

/// The error for a file in which no row names a field. `rows` start after the known title rows.
pub fn no_header<T: Record>(rows: &[Row], fields: &[&str], is_all: bool) -> Undecodable {
    let Some(first) = rows.first().map(|row| &row.record) else {
        return Undecodable("the file has no header".into());
    };
    if first.iter().any(|name| name.contains('\0')) {
        return Undecodable(
            "no field is named, and the file is not text; save it as CSV, or exclude it from the input"
                .into(),
        );
    }
    let is_table = rows.iter().any(|row| row.record.len() > 1);
    if fields.len() > 1 && !is_table {
        let further = if is_all { "" } else { ", if the table begins further down, use skip_lines(COUNT)" };
        return Undecodable(format!(
            "no field is named, and there is no table of {}: the file begins with '{}'; if it is not CSV, exclude it from the input{further}",
            fields.join(", "),
            shown(first.get(0).unwrap_or_default()),
        ));
    }
    let advice = match is_record::<T>(first, None) {
        true => "if there is no header, use has_header(false)".to_string(),
        false if is_all => renaming(first, fields, fields),
        false => {
            format!(
                "{}; if the header is further down, use skip_lines(COUNT)",
                renaming(first, fields, fields)
            )
        }
    };
    Undecodable(format!("no field is named: {}; {advice}", compare(first, fields)))
}

/// Rejects a row of units below the header: a row that does not decode, followed by one that does.
pub fn check_units<T: Record>(records: &[Row], header: &StringRecord) -> Result<(), Misfit> {
    let [units, next, ..] = records else { return Ok(()) };
    let has_digit = |row: &Row| row.record.iter().any(|text| text.contains(|c: char| c.is_ascii_digit()));
    if has_digit(units)
        || !has_digit(next)
        || is_record::<T>(&units.record, Some(header))
        || !is_record::<T>(&next.record, Some(header))
    {
        return Ok(());
    }
    let filled = units.record.iter().filter(|text| !text.trim().is_empty()).take(NAMES_MAX).map(shown);
    Err((
        units.line,
        Undecodable(format!(
            "the row below the header is not a record: {}; if these are units, remove it",
            filled.collect::<Vec<_>>().join(", "),
        )),
    ))
}

/// The message for a header that lacks a field's column. `why` is like "missing field `region`".
pub fn missing_field(why: &str, header: &StringRecord, fields: &[&str]) -> String {
    let field = why.split('`').nth(1).unwrap_or_default();
    format!("{why}: {}; {}", compare(header, fields), renaming(header, fields, &[field]))
}

/// Suggests a rename for the first field in `missing` that has a likely column under another name.
fn renaming<'a>(header: &'a StringRecord, fields: &[&str], missing: &[&'a str]) -> String {
    let is_free = |name: &&str| !name.trim().is_empty() && !fields.contains(name);
    let free: Vec<(&str, String)> =
        header.iter().filter(is_free).map(|name| (name, name.to_lowercase())).collect();
    let alike = |field: &&'a str| -> Option<(&'a str, &'a str)> {
        let wanted = field.to_lowercase();
        if let ([(name, _)], [_]) = (&free[..], missing) {
            return Some((*field, *name));
        }
        // Short names match too many columns.
        let lower = || free.iter().map(|(_, lower)| lower.as_str()).filter(|_| wanted.len() > 2);
        let found = lower().find(|name| name.contains(&wanted)).or_else(|| nearest(&wanted, lower()))?;
        free.iter().find(|(_, lower)| lower == found).map(|(name, _)| (*field, *name))
    };
    let (field, name) = missing
        .iter()
        .find_map(alike)
        .unwrap_or((missing.first().copied().unwrap_or_default(), "NAME IN THE FILE"));
    format!(
        "if a column has another name, declare it on its field: #[serde(alias = \"{}\")] {field}",
        shown(name)
    )
}
