//! `csv`: fields by position, or by name in a file whose header names all columns.

mod fields;
mod head;
mod read;
mod write;

use flott_connectors::csv::Marks;
use flott_connectors::dates::DateOrder;
use flott_schema::Result;
use flott_types::{Column, Type};
pub use read::CsvDecoder;

use super::Declared;

#[derive(Clone)]
pub struct Csv {
    pub is_lenient: bool,
    /// Whether quoted fields in files may hold line ends.
    pub is_multiline: bool,
    /// The prefix of the options, for messages.
    prefix: String,
    /// Whether any column is not a string.
    is_typed: bool,
    /// As declared, whether they are read or not.
    columns: Vec<Column>,
    delimiter: u8,
    quote: Option<u8>,
    escape: Option<u8>,
    item_delimiter: String,
    null: Option<String>,
    has_comments: bool,
    has_header: Option<bool>,
    skipped_lines: usize,
    trims: bool,
    empty_is_null: bool,
    ignores_extra_fields: bool,
    marks: Marks,
    dates: DateOrder,
}

impl Csv {
    pub fn new(format: &Declared<'_>) -> Result<Self> {
        format.check_types("use the format 'json'", |ty| match ty {
            Type::Array(item) => !item.is_nested(),
            Type::Row(fields) => !fields.iter().any(|field| field.ty.is_nested()),
            ty => !ty.is_nested(),
        })?;
        let (options, key) = (format.options, |name| format.key(name));
        let character =
            |name| options.parsed(&key(name), "one ASCII character, such as ';' or '\\t'", character);
        let not_empty = |text: &str| (!text.is_empty()).then(|| text.to_string());
        // Decimals are always plain.
        format.flag("write-bigdecimal-in-scientific-notation")?;
        let csv = Csv {
            is_lenient: format.flag("ignore-parse-errors")?,
            is_multiline: options.boolean(&key("multiline"))?.unwrap_or(true),
            prefix: key(""),
            columns: format.columns.clone(),
            is_typed: format.columns.iter().any(|column| column.ty != Type::String),
            delimiter: character("field-delimiter")?.unwrap_or(b','),
            quote: (!format.flag("disable-quote-character")?)
                .then_some(character("quote-character")?.unwrap_or(b'"')),
            escape: character("escape-character")?,
            item_delimiter: options
                .parsed(&key("array-element-delimiter"), "at least one character", not_empty)?
                .unwrap_or(";".into()),
            null: options.text(&key("null-literal")).map(String::from),
            has_comments: format.flag("allow-comments")?,
            has_header: options.boolean(&key("header"))?,
            skipped_lines: options.number(&key("skip-lines"), 0, 1000)?.unwrap_or(0),
            trims: format.flag("trim-spaces")?,
            empty_is_null: format.flag("empty-string-as-null")?,
            ignores_extra_fields: format.flag("ignore-trailing-unmappable")?,
            marks: options
                .choice(&key("decimal-comma"), &[("true", Marks::Comma), ("false", Marks::Point)])?
                .unwrap_or_default(),
            dates: options
                .choice(
                    &key("day-first"),
                    &[("true", DateOrder::DayFirst), ("false", DateOrder::MonthFirst)],
                )?
                .unwrap_or_default(),
        };
        if [csv.quote, csv.escape].contains(&Some(csv.delimiter)) {
            return Err(
                options.invalid(&key("field-delimiter"), "another character than the quote and the escape")
            );
        }
        Ok(Csv { escape: csv.escape.filter(|escape| csv.quote != Some(*escape)), ..csv })
    }
}

fn character(text: &str) -> Option<u8> {
    let byte = match text.as_bytes() {
        [byte] => *byte,
        b"\\t" => b'\t',
        _ => u8::from_str_radix(text.strip_prefix("\\u")?, 16).ok()?,
    };
    (byte.is_ascii() && !matches!(byte, b'\r' | b'\n')).then_some(byte)
}
