//! The fields and types of JSON lines.

use flott_connectors::files::TextSample;
use flott_connectors::json::Parser;
use flott_schema::{Error, Result};
use flott_types::{Column, Type};

use super::values::{iso_time, plain_type};
use super::{COLUMNS_MAX, DEPTH_MAX, check_width};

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
    let mut fields = Vec::new();
    let mut add_line = |line: &str| {
        let (mut parser, mut row) =
            (Parser::new(line), |parser: &mut Parser<'_>| add_fields(&mut fields, parser, 0));
        while let Some(first) = parser.peek() {
            if first == b'[' { parser.each(*b"[]", &mut row)? } else { row(&mut parser)? }
        }
        Ok::<_, String>(())
    };
    for TextSample { name, text, .. } in samples {
        for (number, line) in (1..).zip(text.lines()) {
            if let (Err(why), false) = (add_line(line), is_lenient) {
                return Err(Error::bad_input(format!(
                    "'{name}', line {number}: {why}; each line must hold whole objects, as `jq -c` writes them"
                )));
            }
        }
    }
    check_width(fields.len())?;
    // The reader cuts longer fractions, so leave room for those after the sample.
    Ok(columns(&fields, if samples.iter().all(|sample| sample.is_all) { 0 } else { 6 }))
}
