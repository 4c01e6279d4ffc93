//! `json`: one object per row, or an array of them.

mod parser;
mod read;
mod write;

use flott_schema::Result;
pub use parser::Parser;

use super::Declared;

#[derive(Clone)]
pub struct Json {
    pub is_lenient: bool,
    needs_all_fields: bool,
    omits_nulls: bool,
    /// Between date and time.
    separator: char,
    /// Holds a string with escapes while it is decoded.
    scratch: String,
}

impl Json {
    pub fn new(format: &Declared<'_>) -> Result<Self> {
        let options = format.options;
        format.check_map_keys()?;
        // Keys are never null here, decimals are always plain, and there is one parser.
        options.choice(&format.key("map-null-key.mode"), &[("FAIL", ()), ("DROP", ()), ("LITERAL", ())])?;
        options.text(&format.key("map-null-key.literal"));
        format.flag("encode.decimal-as-plain-number")?;
        format.flag("decode.json-parser.enabled")?;
        let standard =
            options.choice(&format.key("timestamp-format.standard"), &[("SQL", ' '), ("ISO-8601", 'T')])?;
        let json = Json {
            is_lenient: format.flag("ignore-parse-errors")?,
            needs_all_fields: format.name == "json" && format.flag("fail-on-missing-field")?,
            omits_nulls: format.flag("encode.ignore-null-fields")?,
            separator: standard.unwrap_or(' '),
            scratch: String::new(),
        };
        if json.is_lenient && json.needs_all_fields {
            return Err(options
                .invalid(&format.key("fail-on-missing-field"), "'false' while parse errors are ignored"));
        }
        Ok(json)
    }
}
