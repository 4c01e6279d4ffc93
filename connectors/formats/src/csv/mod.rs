//! `csv`: fields by position, or by name in a file whose header names all columns.

mod block;
mod cut;
mod head;
mod headers;
mod read;
mod separators;
mod write;

use flott_connectors::OnBadRecord;
use flott_connectors::csv::{Dialect, Marks};
use flott_connectors::dates::DateOrder;
use flott_schema::Result;
use flott_types::{Column, Type};
pub(crate) use head::{HEAD_LINES, column_names};
pub use read::CsvDecoder;
pub use write::is_formula;

use super::Declared;
use super::json::Numbers;

#[derive(Clone)]
pub struct Csv {
    pub is_lenient: bool,
    /// Whether bad records do not fail the job.
    is_skipping: bool,
    /// Whether quoted fields in files may hold line ends.
    pub is_multiline: bool,
    /// The prefix of the options, for messages.
    prefix: String,
    /// Whether any column is not a string.
    is_typed: bool,
    /// As declared, whether they are read or not.
    columns: Vec<Column>,
    dialect: Dialect,
    item_delimiter: String,
    null: Option<String>,
    has_comments: bool,
    has_header: Option<bool>,
    headers: headers::Headers,
    skipped_lines: usize,
    /// With the lines of units or further names below the header.
    header_lines: usize,
    trims: bool,
    empty_is_null: bool,
    ignores_extra_fields: bool,
    /// Whether a header must name all columns, and a value may lose no digit.
    is_strict: bool,
    escapes_formulas: bool,
    /// Whether a row of totals is skipped or read. If neither is chosen, it is an error.
    skips_totals: Option<bool>,
    /// Whether to write what earlier releases wrote, rather than Flink's bytes.
    is_legacy: bool,
    numbers: Numbers,
    marks: Marks,
    dates: DateOrder,
}

impl Csv {
    /// The character around a field that may span lines, if it is ASCII.
    pub fn multiline_quote(&self) -> Option<u8> {
        self.dialect.quote.filter(|quote| self.is_multiline && quote.is_ascii()).map(|quote| quote as u8)
    }

    pub fn new(format: &Declared<'_>) -> Result<Self> {
        format.check_types("use the format 'json'", |ty| match ty {
            Type::Array(item) => !item.is_nested(),
            Type::Row(fields) => !fields.iter().any(|field| field.ty.is_nested()),
            ty => !ty.is_nested(),
        })?;
        let (options, key) = (format.options, |name| format.key(name));
        let character = |name| options.parsed(&key(name), "one character, such as ';' or '\\t'", character);
        let not_empty = |text: &str| (!text.is_empty()).then(|| text.to_string());
        let is_legacy = format.flag("encode.legacy")?;
        // Flink's manual says that this is on by default, but it is not.
        let is_scientific = format.flag("write-bigdecimal-in-scientific-notation")?;
        let delimiter = character("field-delimiter")?.unwrap_or(',');
        let quote = (!format.flag("disable-quote-character")?)
            .then_some(character("quote-character")?.unwrap_or('"'));
        let escape = character("escape-character")?.filter(|escape| quote != Some(*escape));
        if [quote, escape].contains(&Some(delimiter)) {
            return Err(
                options.invalid(&key("field-delimiter"), "another character than the quote and the escape")
            );
        }
        let trims = format.flag("trim-spaces")?;
        Ok(Csv {
            is_lenient: format.flag("ignore-parse-errors")?,
            is_skipping: format.on_bad_record()? != OnBadRecord::Fail,
            is_multiline: options.boolean(&key("multiline"))?.unwrap_or(true),
            prefix: key(""),
            columns: format.columns.clone(),
            is_typed: format.columns.iter().any(|column| column.ty != Type::String),
            dialect: Dialect {
                delimiter,
                quote,
                escape,
                is_spaced: trims && delimiter != ' ',
                is_flinks: true,
            },
            item_delimiter: options
                .parsed(&key("array-element-delimiter"), "at least one character", not_empty)?
                .unwrap_or(";".into()),
            null: options.text(&key("null-literal")).map(String::from),
            has_comments: format.flag("allow-comments")?,
            has_header: options.boolean(&key("header"))?,
            headers: headers::Headers::default(),
            skipped_lines: options.number(&key("skip-lines"), 0, 1000)?.unwrap_or(0),
            header_lines: options.number(&key("header-lines"), 1, 10)?.unwrap_or(1),
            trims,
            empty_is_null: format.flag("empty-string-as-null")?,
            ignores_extra_fields: format.flag("ignore-trailing-unmappable")?,
            is_strict: format.flag("strict")?,
            skips_totals: options
                .boolean(&key("skip-totals"))?
                .or((!format.flag("strict")?).then_some(false)),
            escapes_formulas: format.flag("escape-formulas")?,
            is_legacy,
            numbers: Numbers { has_plain_decimals: is_legacy || !is_scientific, is_legacy },
            marks: options
                .choice(&key("decimal-comma"), &[("true", Marks::Comma), ("false", Marks::Point)])?
                .unwrap_or_default(),
            dates: options
                .choice(
                    &key("day-first"),
                    &[("true", DateOrder::DayFirst), ("false", DateOrder::MonthFirst)],
                )?
                .unwrap_or_default(),
        })
    }
}

/// Whether a first field marks a row of totals, which a sum would count again.
pub(crate) fn is_total(field: &str) -> bool {
    const LABELS: [&str; 9] =
        ["total", "totals", "subtotal", "grand total", "sum", "summe", "gesamt", "totale", "totaal"];
    let word = field.trim_matches(['"', ' ', ':']);
    LABELS.iter().any(|label| label.eq_ignore_ascii_case(word))
}

/// A character, or its escape sequence in Java.
pub(crate) fn character(text: &str) -> Option<char> {
    let code = |digits: &str, radix| char::from_u32(u32::from_str_radix(digits, radix).ok()?);
    let character = match text.strip_prefix('\\') {
        None | Some("") => text.parse().ok()?,
        Some("t") => '\t',
        Some("b") => '\x08',
        Some("f") => '\x0c',
        Some("n" | "r") => return None,
        Some(octal) if octal.starts_with(|first: char| first.is_digit(8)) => {
            code(octal, 8).filter(|one| *one <= 'ÿ')?
        }
        Some(other) => match other.strip_prefix('u') {
            Some(hex) => code(hex, 16)?,
            None => other.parse().ok().filter(|one: &char| !one.is_alphanumeric())?,
        },
    };
    (!matches!(character, '\r' | '\n')).then_some(character)
}
