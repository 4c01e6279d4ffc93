//! The fields and types of JSON objects.

use std::collections::BTreeMap;

use flott_connectors::files::TextSample;
use flott_connectors::json::Parser;
use flott_schema::{Error, Result};
use flott_types::{Column, Type};

use super::values::{iso_time, plain_type};
use super::{COLUMNS_MAX, DEPTH_MAX, check_width};
use crate::JsonRecords;

/// An inner object with more names is likely to have data as its keys.
const FIELDS_MAX: usize = 200;

/// What has been seen at one place.
enum Seen {
    Nothing,
    Literals(Vec<String>),
    Strings(Vec<String>),
    Arrays(Box<Seen>),
    Objects(Vec<(String, Seen)>),
    /// Read as JSON text.
    Mixed,
}

impl Seen {
    fn add(&mut self, parser: &mut Parser<'_>, depth: usize) -> Result<(), String> {
        let scratch = &mut String::new();
        let kind = match parser.peek() {
            Some(b'n') => return parser.skip(scratch).map(drop),
            _ if depth > DEPTH_MAX => Seen::Mixed,
            Some(b'{') => Seen::Objects(Vec::new()),
            Some(b'[') => Seen::Arrays(Box::new(Seen::Nothing)),
            Some(b'"') => Seen::Strings(Vec::new()),
            _ => Seen::Literals(Vec::new()),
        };
        if std::mem::discriminant(self) != std::mem::discriminant(&kind) {
            *self = if matches!(self, Seen::Nothing) { kind } else { Seen::Mixed };
        }
        match self {
            Seen::Nothing | Seen::Mixed => parser.skip(scratch).map(drop),
            Seen::Literals(texts) => parser.literal().map(|text| texts.push(text.into())),
            Seen::Strings(texts) => parser.string(scratch).map(|text| texts.push(text.into())),
            Seen::Arrays(item) => parser.each(*b"[]", |parser| item.add(parser, depth + 1)),
            Seen::Objects(fields) => add_fields(fields, parser, depth),
        }
    }

    /// Timestamps get at least so many fractional `digits`.
    fn ty(&self, digits: usize) -> Type {
        match self {
            Seen::Literals(texts) => plain_type(&Vec::from_iter(texts.iter().map(String::as_str))),
            Seen::Strings(texts) => iso_time(texts, digits),
            Seen::Arrays(item) => Some(Type::Array(item.ty(digits).into())),
            Seen::Objects(fields) if (1..=FIELDS_MAX).contains(&fields.len()) => {
                Some(Type::Row(columns(fields, digits)))
            }
            _ => None,
        }
        .unwrap_or(Type::String)
    }
}

fn add_fields(fields: &mut Vec<(String, Seen)>, parser: &mut Parser<'_>, depth: usize) -> Result<(), String> {
    let mut scratch = String::new();
    parser.each(*b"{}", |parser| {
        let name = parser.name(&mut scratch)?;
        let at = fields.iter().position(|(known, _)| known == name).unwrap_or(fields.len());
        if at == fields.len() && at <= COLUMNS_MAX {
            fields.push((name.into(), Seen::Nothing));
        }
        fields.get_mut(at).map_or(&mut Seen::Mixed, |(_, seen)| seen).add(parser, depth + 1)
    })
}

fn columns(fields: &[(String, Seen)], digits: usize) -> Vec<Column> {
    fields.iter().map(|(name, seen)| Column::new(name, seen.ty(digits))).collect()
}

/// The fields of all objects, in the order in which they first appear. If `is_lenient`, bad lines are skipped.
pub fn json(samples: &[TextSample], is_lenient: bool) -> Result<Vec<Column>> {
    let options = [("json.ignore-parse-errors", is_lenient), ("json.multiline", false)];
    json_with_options(samples, &mut options.map(|(name, is_set)| (name.into(), is_set.to_string())).into())
}

/// Like [`json`], also for objects that span lines. Adds the options that read the files.
pub fn json_with_options(
    samples: &[TextSample],
    options: &mut BTreeMap<String, String>,
) -> Result<Vec<Column>> {
    let flag =
        |name: &str| options.get(&format!("json.{name}")).map(|text| text.eq_ignore_ascii_case("true"));
    let spans_lines = |sample: &TextSample| {
        let first = sample.text.lines().find(|line| !line.trim().is_empty());
        first.is_some_and(|line| {
            line.trim_start().starts_with(['{', '[']) && add_objects(&mut Vec::new(), line).is_err()
        })
    };
    let is_lenient = flag("ignore-parse-errors") == Some(true);
    // A lenient reader takes the first line for a bad one, unless it is only a bracket.
    let is_bracket =
        |sample: &TextSample| matches!(sample.text.lines().next().map(str::trim), Some("[" | "{" | "[{"));
    let is_multiline = flag("multiline").unwrap_or_else(|| {
        samples.iter().any(|sample| if is_lenient { is_bracket(sample) } else { spans_lines(sample) })
    });
    let mut fields = Vec::new();
    for TextSample { name, text, is_all } in samples {
        let (mut records, mut first) = (JsonRecords::default(), 1);
        let refusal = |number, why| {
            let advice =
                if is_multiline { "" } else { "; if objects span lines, set 'json.multiline' = 'true'" };
            Error::bad_input(format!("'{name}', line {number}: {why}{advice}"))
        };
        for (number, line) in (1..).zip(text.lines()) {
            first = if records.is_open() { first } else { number };
            let objects = if is_multiline { records.line(line) } else { Ok(Some(line)) };
            if let (Err(why), false) =
                (objects.and_then(|text| add_objects(&mut fields, text.unwrap_or_default())), is_lenient)
            {
                return Err(refusal(first, why));
            }
        }
        if records.is_open() && !is_lenient && (*is_all || fields.is_empty()) {
            let why = if *is_all {
                records.unfinished()
            } else {
                "an object has more than 16 MiB; write a line for each row, as `jq -c '.FIELD[]'` does with an array in it".into()
            };
            return Err(refusal(first, why));
        }
    }
    check_width(fields.len())?;
    options.entry("json.strict".into()).or_insert("true".into());
    if is_multiline {
        options.insert("json.multiline".into(), "true".into());
    }
    // Leave room for longer fractions after the sample.
    Ok(columns(&fields, if samples.iter().all(|sample| sample.is_all) { 0 } else { 6 }))
}

fn add_objects(fields: &mut Vec<(String, Seen)>, text: &str) -> Result<(), String> {
    let (mut parser, mut row) = (Parser::new(text), |parser: &mut Parser<'_>| add_fields(fields, parser, 0));
    while let Some(first) = parser.peek() {
        if first == b'[' { parser.each(*b"[]", &mut row)? } else { row(&mut parser)? }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_line_is_skipped_only_if_lenient() {
        let samples = [TextSample { name: "a".into(), text: "{\"n\": 1}\nbad\n".into(), is_all: true }];
        assert_eq!(json(&samples, true).unwrap()[0].name, "n");
        assert!(json(&samples, false).unwrap_err().to_string().contains("'a', line 2"));
    }
}
