//! Buffers the fields of a row for a message.

use std::ops::Range;

use serde::ser::Serialize;

use super::Rules;
use super::refused::Refused;
use super::write_field::{FieldWriter, Kind};

/// The fields of the row that is being written.
#[derive(Debug, Default)]
pub struct Cells {
    /// The field texts in record order, quoted where needed.
    text: Vec<u8>,
    /// Each field's column and range in `text`.
    cells: Vec<(usize, Range<usize>)>,
}

impl Cells {
    /// Starts a new row.
    pub fn clear(&mut self) {
        self.text.clear();
        self.cells.clear();
    }

    /// Appends the row.
    pub fn append_to(&self, message: &mut Vec<u8>, rules: &Rules) {
        let start = message.len();
        let width = if rules.columns.is_empty() { self.cells.len() } else { rules.columns.len() };
        for column in 0..width {
            if column > 0 {
                message.push(rules.delimiter);
            }
            // Fields are usually in column order.
            let is_here = |cell: &&(usize, Range<usize>)| cell.0 == column;
            let cell = self.cells.get(column).filter(is_here).or_else(|| self.cells.iter().find(is_here));
            match cell {
                Some((_, place)) => message.extend_from_slice(&self.text[place.clone()]),
                None => message.extend_from_slice(rules.null.as_bytes()),
            }
        }
        if let (true, Some(quote)) = (message.len() == start, rules.quote) {
            // An empty line would not be read as a record.
            message.extend([quote, quote]);
        }
    }

    /// Adds a field, by name if the columns are named.
    #[inline]
    pub fn add<T: Serialize + ?Sized>(
        &mut self,
        name: Option<&str>,
        value: &T,
        rules: &Rules,
    ) -> Result<(), Refused> {
        let index = self.cells.len();
        let column = match name {
            Some(name) if !rules.columns.is_empty() => {
                let is_next = rules.columns.get(index).is_some_and(|column| column == name);
                let found = if is_next {
                    Some(index)
                } else {
                    rules.columns.iter().position(|column| column == name)
                };
                found.ok_or_else(|| Refused(format!("field '{name}' has no column; name it in columns()")))?
            }
            _ if rules.columns.is_empty() || index < rules.columns.len() => index,
            _ => return Err(Refused(format!("it has more fields than the {index} columns that are named"))),
        };
        let start = self.text.len();
        let field = FieldWriter { text: &mut self.text, rules, is_element: false };
        let kind = value.serialize(field).map_err(|why| why.in_field(index, name))?;
        if kind == Kind::Text {
            quote(&mut self.text, start, rules).map_err(|why| why.in_field(index, name))?;
        }
        self.cells.push((column, start..self.text.len()));
        Ok(())
    }
}

/// Quotes the text from `start` on, if needed.
#[inline]
fn quote(text: &mut Vec<u8>, start: usize, rules: &Rules) -> Result<(), Refused> {
    let written = &text[start..];
    let is_special = |byte: &u8| {
        *byte == rules.delimiter
            || matches!(byte, b'\n' | b'\r')
            || Some(*byte) == rules.quote
            || Some(*byte) == rules.escape
    };
    // Some parsers misread leading or trailing spaces, comment markers and byte order marks.
    let is_plain = !written.iter().any(is_special)
        && !written.starts_with(b" ")
        && !written.ends_with(b" ")
        && !written.starts_with(b"#")
        && !written.starts_with(b"\xef\xbb\xbf");
    if is_plain {
        return Ok(());
    }
    let Some(quote) = rules.quote else {
        return match written.iter().any(is_special) {
            true => {
                Err(Refused("a text has a delimiter or a line end in it, and there are no quotes".into()))
            }
            false => Ok(()),
        };
    };
    let plain = text.split_off(start);
    text.push(quote);
    for byte in plain {
        if byte == quote || Some(byte) == rules.escape {
            text.push(rules.escape.unwrap_or(quote));
        }
        text.push(byte);
    }
    text.push(quote);
    Ok(())
}
