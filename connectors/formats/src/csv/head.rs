//! What precedes the records of a file: Excel's `sep=` line, titles and a header.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;

use flott_connectors::bad_record::{Undecodable, excerpt};
use flott_connectors::csv::Fields;
use flott_connectors::files::{Head, Misfit};

use super::{Csv, CsvDecoder};
use crate::columns::Rows;

/// Lines searched for a header.
pub const HEAD_LINES: usize = 20;
/// Lines after it that must be records.
const CHECKED_LINES: usize = 3;

impl CsvDecoder {
    pub fn head_lines(&self) -> usize {
        self.csv.skipped_lines + HEAD_LINES + self.csv.header_lines - 1
    }

    /// Begins a file, and returns the number of lines before its first record.
    pub fn examine(&mut self, declared: &Csv, head: Head<'_>) -> Result<usize, Misfit> {
        let mut rows = Rows::new(&declared.columns);
        let begin = self.find_header(declared, &rows.row.names, head).map_err(|why| (0, Undecodable(why)))?;
        let has_header = self.has_detected_header || declared.has_header == Some(true);
        let below =
            head.lines.iter().enumerate().skip(begin).filter(|(_, line)| !line.bytes.trim_ascii().is_empty());
        let labels = below.take(if has_header { declared.header_lines - 1 } else { 0 });
        let begin = labels.last().map_or(begin, |(at, _)| at + 1);
        // With all columns: a query that reads only strings would take an unknown header for a record.
        for (at, line) in
            head.lines.iter().enumerate().skip(begin).take(CHECKED_LINES).filter(|_| head.is_strict)
        {
            let Ok(text) = std::str::from_utf8(line.bytes) else { break };
            if let Err(mut why) = self.line(text, line.terminator, &mut rows) {
                if !self.has_detected_header && (at == begin || !text.contains(|c: char| c.is_ascii_digit()))
                {
                    let prefix = &declared.prefix;
                    why += "; if this line is a header or title, set ";
                    if declared.has_header != Some(true) {
                        why += &format!("'{prefix}header' = 'true' or ");
                    }
                    why += &format!("'{prefix}skip-lines'");
                    if at == begin && !text.contains(declared.dialect.delimiter) {
                        why += &format!(", or for a single column another '{prefix}field-delimiter'");
                    }
                }
                return Err((at, Undecodable(format!("{why}: {}", excerpt(line.bytes)))));
            }
        }
        self.unfinished();
        Ok(begin)
    }

    fn find_header(&mut self, declared: &Csv, names: &[String], head: Head<'_>) -> Result<usize, String> {
        *self = CsvDecoder::new(declared.clone(), names.len());
        let (csv, prefix) = (&mut self.csv, &declared.prefix);
        if csv.skipped_lines >= head.lines.len() && !head.is_all {
            return Err(format!("'{prefix}skip-lines' may skip at most 64 KiB"));
        }
        let mut begin = csv.skipped_lines.min(head.lines.len());
        let hint =
            head.lines.get(begin).and_then(|line| std::str::from_utf8(line.bytes).ok()?.strip_prefix("sep="));
        if let Some(Ok(delimiter)) = hint.map(str::parse) {
            (csv.dialect.delimiter, begin) = (delimiter, begin + 1);
            csv.dialect.is_spaced = csv.trims && delimiter != ' ';
        }
        if csv.has_header == Some(false) {
            return Ok(begin);
        }
        if csv.is_strict && csv.has_header == Some(true) {
            return self.require_header(names, head, begin);
        }
        let mut fields = Fields::default();
        let mut first = None;
        for (at, line) in head.lines.iter().enumerate().skip(begin) {
            let text = String::from_utf8_lossy(line.bytes);
            if !fields.is_open() && (text.trim().is_empty() || csv.has_comments && text.starts_with('#')) {
                continue;
            }
            if fields.add(&csv.dialect, &text, b"\n").is_err() {
                break;
            }
            if fields.is_open() {
                continue;
            }
            let (found, own) =
                (find(names, &fields), Vec::from_iter(fields.iter().map(|name| name.trim().to_owned())));
            let is_distinct = HashSet::<_>::from_iter(&found).len() == found.len();
            if let Some(positions) = found.iter().copied().collect::<Option<Vec<_>>>().filter(|_| is_distinct)
            {
                // A record of strings may well equal names of one letter.
                if csv.has_header.is_none() && !declared.is_typed && names.iter().all(|name| name.len() < 2) {
                    break;
                }
                csv.headers.add(&own, Some(&positions), names)?;
                (self.positions, self.width) = (positions, fields.count());
                self.has_detected_header = csv.has_header.is_none();
                return Ok(at + 1);
            }
            let is_moved =
                found.iter().enumerate().any(|(column, field)| field.is_some_and(|field| field != column));
            // Any other type would refuse the header as a record.
            let named = found.iter().zip(names).filter(|(field, name)| field.is_some() && name.len() > 1);
            if csv.has_header.is_none()
                && !declared.is_typed
                && first.is_none()
                && 2 * named.count() >= names.len()
            {
                csv.headers.warn(&format!(
                    "a CSV file begins with {}, which is read as a row; if it is a header, set '{prefix}header' = 'true'",
                    excerpt(line.bytes)
                ));
            }
            first.get_or_insert((at + 1, found.iter().position(Option::is_none).filter(|_| is_moved), own));
            // A title has one value; spreadsheets pad it with empty fields.
            if names.len() == 1 || fields.iter().filter(|field| !field.trim().is_empty()).count() > 1 {
                break;
            }
        }
        match first.filter(|_| csv.has_header == Some(true)) {
            Some((_, Some(missing), _)) => Err(format!(
                "the header has no column `{}`, and others are in another order; name the columns as the file does, or read by position with '{prefix}skip-lines' instead of '{prefix}header'",
                names[missing]
            )),
            Some((end, None, own)) => csv.headers.add(&own, None, names).map(|()| end),
            None => Ok(begin),
        }
    }

    /// Finds the first record that has all names.
    fn require_header(&mut self, names: &[String], head: Head<'_>, begin: usize) -> Result<usize, String> {
        let (mut fields, mut fewest) = (Fields::default(), None::<Vec<&String>>);
        let mut is_malformed = false;
        for (at, line) in head.lines.iter().enumerate().skip(begin) {
            if fields.add(&self.csv.dialect, &String::from_utf8_lossy(line.bytes), b"\n").is_err() {
                fields.reset();
                is_malformed = true;
                continue;
            }
            let filled = fields.iter().enumerate().filter(|(_, field)| !field.trim().is_empty());
            let Some((last, _)) = filled.last().filter(|_| !fields.is_open()) else { continue };
            let own = column_names(fields.iter());
            let exact = first_places(own.iter());
            let caseless = first_places(own.iter().map(|one| one.to_ascii_lowercase()));
            let place =
                |name: &String| exact.get(name).or_else(|| caseless.get(&name.to_ascii_lowercase())).copied();
            if let Some(positions) = names.iter().map(place).collect::<Option<Vec<_>>>() {
                self.width = positions.iter().copied().fold(last, usize::max) + 1;
                (self.positions, self.has_detected_header) = (positions, true);
                return Ok(at + 1);
            }
            let missing = names.iter().filter(|name| place(name).is_none()).collect();
            fewest = fewest.into_iter().chain([missing]).min_by_key(Vec::len);
        }
        match fewest.iter().flatten().next() {
            Some(name) => {
                Err(format!("the header has no column `{name}`; all files of a table need its columns"))
            }
            None if head.is_all && !is_malformed && !fields.is_open() => Ok(head.lines.len()),
            None => Err(format!(
                "no header in the first {HEAD_LINES} lines; check its quotes, or set '{}skip-lines'",
                self.csv.prefix
            )),
        }
    }
}

/// The columns of a header. An empty name becomes `column3`, and a repeated one `name_2`.
pub fn column_names<'a>(header: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut taken = HashSet::new();
    let name = |(at, field): (usize, &str)| {
        let words = Vec::from_iter(field.split_whitespace()).join(" ");
        let stem = if words.is_empty() { format!("column{}", at + 1) } else { words };
        let mut names = std::iter::once(stem.clone()).chain((2..).map(|number| format!("{stem}_{number}")));
        names.find(|name| taken.insert(name.clone())).unwrap_or_default()
    };
    header.enumerate().map(name).collect()
}

fn first_places<T: Eq + Hash>(all: impl Iterator<Item = T>) -> HashMap<T, usize> {
    let mut places = HashMap::new();
    all.enumerate().for_each(|(at, one)| _ = places.entry(one).or_insert(at));
    places
}

pub(super) fn letters(name: &str) -> String {
    name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_uppercase).collect()
}

/// The field with each name; without an exact match, the only one that differs in case, spaces and punctuation.
fn find(names: &[String], header: &Fields) -> Vec<Option<usize>> {
    let (exact, mut alike) = (first_places(header.iter()), HashMap::new());
    for (at, field) in header.iter().enumerate() {
        alike.entry(letters(field)).and_modify(|only| *only = None).or_insert(Some(at));
    }
    names.iter().map(|name| exact.get(&**name).copied().or_else(|| *alike.get(&letters(name))?)).collect()
}
