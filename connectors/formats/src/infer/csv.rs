//! The delimiter, header and types of CSV files.

use std::collections::BTreeMap;

use flott_connectors::csv::{Dialect, Fields, Marks};
use flott_connectors::dates::DateOrder;
use flott_connectors::files::TextSample;
use flott_schema::{Error, Result};
use flott_types::{Column, Type};

use super::check_width;
use super::values::{date, number, plain_type};
use crate::csv::{HEAD_LINES, character, column_names, is_total};

/// Later ones win a tie: a comma is the likeliest to be part of a value.
const DELIMITERS: [char; 4] = [',', '|', ';', '\t'];
/// Records by which the layout is chosen.
const LAYOUT_RECORDS: usize = 200;

type Record = Vec<String>;

/// A table's options. Those of the user stand.
struct Options<'a>(&'a mut BTreeMap<String, String>);

impl Options<'_> {
    fn text(&self, name: &str) -> Option<&str> {
        self.0.get(&format!("csv.{name}")).map(String::as_str)
    }

    fn flag(&self, name: &str) -> Option<bool> {
        self.text(name).map(|text| text.eq_ignore_ascii_case("true"))
    }

    fn suggest(&mut self, name: &str, value: Option<impl ToString>) {
        if let Some(value) = value {
            self.0.entry(format!("csv.{name}")).or_insert(value.to_string());
        }
    }

    /// The records that are neither blank nor malformed. The reader reports the latter.
    fn records<'a>(&self, sample: &'a TextSample, delimiter: char) -> impl Iterator<Item = Record> + use<'a> {
        let (is_on, mark) =
            (|name| self.flag(name) == Some(true), |name| self.text(name).and_then(character));
        let quote = (!is_on("disable-quote-character")).then(|| mark("quote-character").unwrap_or('"'));
        let escape = mark("escape-character").filter(|escape| quote != Some(*escape));
        let dialect = Dialect { delimiter, quote, escape, is_spaced: is_on("trim-spaces"), is_flinks: true };
        let (mut fields, has_comments) = (Fields::default(), is_on("allow-comments"));
        let skipped = self.text("skip-lines").and_then(|lines| lines.parse().ok());
        sample.text.lines().skip(skipped.unwrap_or(hinted(sample).is_some().into())).filter_map(move |line| {
            if has_comments && !fields.is_open() && line.starts_with('#') {
                return None;
            }
            fields.add(&dialect, line, b"\n").inspect_err(|_| fields.reset()).ok()?;
            (!fields.is_open())
                .then(|| fields.iter().map(String::from).collect())
                .filter(|record| used_width(record) > 0)
        })
    }

    /// The delimiter with which the most records have one width.
    fn delimiter(&self, sample: &TextSample) -> char {
        let agreeing = |delimiter: char| {
            let (width, records) =
                commonest(self.records(sample, delimiter).take(LAYOUT_RECORDS).map(|record| record.len()));
            let divides_first =
                self.records(sample, delimiter).next().is_some_and(|first| first.len() == width);
            (width > 1).then_some(((records, divides_first), delimiter))
        };
        let found = || Some(DELIMITERS.into_iter().filter_map(agreeing).max_by_key(|(score, _)| *score)?.1);
        hinted(sample).or(self.text("field-delimiter").and_then(character)).or_else(found).unwrap_or(',')
    }
}

/// Excel's first line `sep=;`.
fn hinted(sample: &TextSample) -> Option<char> {
    sample.text.lines().next()?.strip_prefix("sep=")?.parse().ok()
}

/// The width that occurs most often, and how often.
fn commonest(widths: impl Iterator<Item = usize>) -> (usize, usize) {
    let mut counts = BTreeMap::new();
    widths.for_each(|width| *counts.entry(width).or_insert(0) += 1);
    counts.into_iter().max_by_key(|(_, count)| *count).unwrap_or_default()
}

/// Without the empty fields at its end.
fn used_width(record: &Record) -> usize {
    record.iter().rposition(|field| !field.trim().is_empty()).map_or(0, |last| last + 1)
}

fn column(records: &[Record], at: usize) -> impl Iterator<Item = &str> {
    records.iter().filter_map(move |record| Some(record.get(at)?.trim())).filter(|text| !text.is_empty())
}

fn is_word(text: &str) -> bool {
    let is_date = || date(&[text], DateOrder::DayFirst).or(date(&[text], DateOrder::MonthFirst)).is_some();
    !text.contains(|c: char| c.is_ascii_digit()) && plain_type(&[text]).is_none()
        || text.contains(char::is_alphabetic) && plain_type(&[text]).is_none() && !is_date()
}

/// The position of the header. Titles above it are narrower than the table. What may as well be a row is never skipped.
fn header(records: &[Record], is_promised: bool, may_have_titles: bool) -> Result<Option<usize>> {
    let (width, _) = commonest(records.iter().map(used_width));
    let is_full = |record: &Record| used_width(record) >= width;
    let has_words = |record: &Record| record.iter().all(|field| is_word(field.trim()));
    let full = records.iter().take(HEAD_LINES).position(is_full).filter(|_| may_have_titles).unwrap_or(0);
    // A header may lack its last name. But then no other line of names follows it.
    let is_nearly_full = |record: &Record| used_width(record) >= width.max(3) - 1 && has_words(record);
    let Some((candidate, below)) = records[full..].split_first() else { return Ok(None) };
    let stands_out = candidate.iter().enumerate().any(|(at, name)| {
        !["", "na", "n/a", "#n/a", "null", "none", "\\n", "-", "?"].contains(&&*name.trim().to_lowercase())
            && is_word(name.trim())
            && column(below, at).next().is_some()
            && !column(below, at).any(is_word)
    });
    let earlier = records[..full].iter().position(is_nearly_full).filter(|_| !stands_out);
    let found = earlier.or((is_promised || stands_out || has_words(candidate)).then_some(full));
    let may_be_row =
        |record: &Record| used_width(record) > 1 || !is_word(record[0].trim()) && record.len() > 1;
    // A row has numbers or dates where the rows below have them. A title has none, or has them in other places.
    let is_like_rows = |record: &Record| {
        let fits = |(at, field): (usize, &String)| {
            field.trim().is_empty() || is_word(field.trim()) == column(below, at).any(is_word)
        };
        record.iter().enumerate().all(fits)
    };
    match records[..found.unwrap_or(0)]
        .iter()
        .find(|record| may_be_row(record) && (!stands_out || is_like_rows(record)))
    {
        Some(record) => Err(Error::bad_input(format!(
            "the line that begins with '{:.40}' may be a title, the header or a row",
            record[0]
        ))
        .with_remedy(
            "set 'csv.skip-lines' to the number of lines above the header, or 'csv.header' = 'false'",
        )),
        None => Ok(found),
    }
}

/// `Some(true)` if some columns can only be read the first way, and none only the second way; and the reverse.
fn evidence(readings: impl Iterator<Item = [Option<Type>; 2]>) -> Option<bool> {
    let mut votes =
        readings.filter(|[one, other]| one.is_some() != other.is_some()).map(|[one, _]| one.is_some());
    votes.next().filter(|first| votes.all(|vote| vote == *first))
}

fn types(columns: &[Vec<&str>], delimiter: char, options: &mut Options<'_>) -> Vec<Type> {
    let numbers = |values: &Vec<&str>| [Marks::Comma, Marks::Point].map(|marks| number(values, marks));
    let dates =
        |values: &Vec<&str>| [DateOrder::DayFirst, DateOrder::MonthFirst].map(|order| date(values, order));
    let plain = Vec::from_iter(columns.iter().map(|values| plain_type(values)));
    let with = |ty: Option<Type>| {
        columns.iter().zip(&plain).filter(move |(_, plain)| **plain == ty).map(|(values, _)| values)
    };
    // Where semicolons separate, `1.250` may be a thousand and a quarter.
    if delimiter == ';' || with(None).any(|values| numbers(values) != [None, None]) {
        options.suggest("decimal-comma", evidence(with(None).chain(with(Some(Type::Double))).map(numbers)));
    }
    options.suggest("day-first", evidence(with(None).map(dates)));
    let (has_comma, is_day_first) = (options.flag("decimal-comma"), options.flag("day-first"));
    let of_column = |(values, plain): (&Vec<&str>, &Option<Type>)| {
        let numeric = match (plain, has_comma) {
            (None | Some(Type::Double), Some(true)) => number(values, Marks::Comma),
            (None, Some(false)) => number(values, Marks::Point),
            (Some(Type::Double), None)
                if delimiter == ';'
                    && number(values, Marks::Comma) == Some(Type::BigInt)
                    && values
                        .iter()
                        .any(|text| text.rsplit_once('.').is_some_and(|(_, end)| end.len() == 3)) =>
            {
                None
            }
            _ => plain.clone(),
        };
        let temporal = || match is_day_first {
            Some(true) => date(values, DateOrder::DayFirst),
            Some(false) => date(values, DateOrder::MonthFirst),
            None => date(values, DateOrder::Unknown).filter(|_| dates(values) != [None, None]),
        };
        numeric.or_else(temporal).unwrap_or(Type::String)
    };
    columns.iter().zip(&plain).map(of_column).collect()
}

/// The columns of the files. Adds the options that read them.
pub fn csv(samples: &[TextSample], options: &mut BTreeMap<String, String>) -> Result<Vec<Column>> {
    let (mut options, none) = (Options(options), TextSample::default());
    let first = samples.iter().find(|sample| !sample.text.trim().is_empty()).unwrap_or(&none);
    let delimiter = options.delimiter(first);
    let head = Vec::from_iter(options.records(first, delimiter).take(LAYOUT_RECORDS));
    let may_have_titles = options.text("skip-lines").is_none();
    let found = match options.flag("header") {
        Some(false) => None,
        promised => header(&head, promised.is_some(), may_have_titles)?,
    };
    let is_spaced = |record: &Record| {
        record.len() > 1 && record[1..].iter().all(|field| field.starts_with(' ') || field.ends_with(' '))
    };
    options.suggest("trim-spaces", head.get(found.unwrap_or(0)).is_some_and(is_spaced).then_some(true));
    options.suggest("field-delimiter", (delimiter != ',').then(|| delimiter.escape_default()));
    options.suggest("header", Some(found.is_some()));
    options.suggest("strict", Some(true));
    options.suggest("empty-string-as-null", Some(true));

    let mut files = Vec::from_iter(
        samples.iter().map(|sample| (sample, Vec::from_iter(options.records(sample, delimiter)))),
    );
    for (_, records) in files.iter_mut().filter(|_| options.flag("skip-totals") == Some(true)) {
        let mut places = 0..;
        records.retain(|record| places.next() <= found || !is_total(&record[0]));
    }
    let (mut names, mut columns) = (Vec::new(), Vec::new());
    let null = options.text("null-literal").map(String::from);
    for (sample, records) in files.iter().filter(|(_, records)| !records.is_empty()) {
        let at = found.map_or(Ok(None), |_| {
            header(&records[..records.len().min(LAYOUT_RECORDS)], true, may_have_titles)
        })?;
        let (table, body) = (&records[at.unwrap_or(0)..], &records[at.map_or(0, |at| at + 1)..]);
        let fields = at.map_or_else(|| commonest(table.iter().map(Vec::len)).0, |_| table[0].len());
        let width = table.iter().map(used_width).max().unwrap_or(0).min(fields);
        check_width(width)?;
        let own = column_names((0..width).map(|field| at.map_or("", |_| &table[0][field])));
        if names.is_empty() {
            (names, columns) = (own.clone(), vec![Vec::new(); width]);
        }
        for (field, name) in own.iter().enumerate() {
            let alike = || names.iter().position(|one| one.eq_ignore_ascii_case(name));
            let place = names.iter().position(|one| one == name).or_else(alike).ok_or_else(|| {
                Error::bad_input(format!(
                    "'{}' has the column `{name}`, which '{}' lacks",
                    sample.name, first.name
                ))
                .with_remedy("choose files of one kind with a pattern")
            })?;
            columns[place].extend(column(body, field).filter(|text| null.as_deref() != Some(text)));
        }
    }
    check_width(names.len())?;
    Ok(names
        .into_iter()
        .zip(types(&columns, delimiter, &mut options))
        .map(|(name, ty)| Column { name, ty })
        .collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn inferred(text: &str) -> Result<String> {
        let sample = TextSample { text: text.into(), ..TextSample::default() };
        let columns = csv(&[sample], &mut BTreeMap::new())?;
        Ok(Vec::from_iter(columns.iter().map(|Column { name, ty }| format!("{name} {ty}"))).join(", "))
    }

    #[test]
    fn what_is_ambiguous_stays_text() {
        for (text, wanted) in [
            ("zip,n\n01067,1\n20095,2", "zip STRING, n BIGINT"),
            ("d,n\n01/02/2026,1\n03/04/2026,2.0", "d STRING, n DOUBLE"),
            ("d,e\n01/02/2026,13/04/2026", "d DATE, e DATE"),
            ("d\n13/01/2026\n01/13/2026", "d STRING"),
            ("a;b\n1.250;x", "a STRING, b STRING"),
            ("a;b\n1.250;2,5", "a BIGINT, b DOUBLE"),
            ("a;b\n1.250;2.5", "a DOUBLE, b DOUBLE"),
            ("a,b\n\"1,250\",+4930123", "a STRING, b STRING"),
            ("a,b\n12345678901234567890,NA", "a STRING, b STRING"),
            ("1,NA\n2,7", "column1 BIGINT, column2 STRING"),
            ("1,x\n2,y", "column1 BIGINT, column2 STRING"),
            (",a,a,\n0,true,2026-01-01T10:00:00.5Z,", "column1 BIGINT, a BOOLEAN, a_2 TIMESTAMP_LTZ(3)"),
            (
                "Sales, by day;;\nAs of;1.2.2026;\n;;\nd;n;t\n1.2.2026;1;10:00:00\n2.2.2026;2;11:00:00",
                "d DATE, n BIGINT, t TIME(0)",
            ),
        ] {
            assert_eq!(inferred(text).unwrap(), wanted, "{text}");
        }
    }

    #[test]
    fn a_short_row_is_not_taken_for_a_title() {
        for text in ["ann,rome,1,\nbob,oslo,few,left\ncid,rome,3,x\ndan,oslo,4,y", "1,\nfew,left\n3,x\n4,y"] {
            assert!(inferred(text).unwrap_err().to_string().contains("'csv.skip-lines'"), "{text}");
        }
        let sample = [TextSample {
            text: "name,2024,\nann,1,\nbob,2,left\ncid,3,x\ndan,4,y".into(),
            ..TextSample::default()
        }];
        let mut options = BTreeMap::from([("csv.header".into(), "true".into())]);
        assert!(csv(&sample, &mut options).is_err());
        options.insert("csv.skip-lines".into(), "0".into());
        assert_eq!(csv(&sample, &mut options).unwrap()[1], Column::new("2024", Type::BigInt));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), cases: 500, ..ProptestConfig::default() })]
        #[test]
        fn any_text_has_columns_or_is_refused(text in "[0-2aé,;\"\n ./:-]{0,60}") {
            prop_assert!(inferred(&text).map_or_else(|error| ["no record", "skip-lines"].iter().any(|why| error.to_string().contains(why)), |columns| !columns.is_empty()));
        }
    }
}
