//! Encodes rows as CSV, with quotes where Flink puts them.

use flott_connectors::csv::Marks;
use flott_schema::{Context, Error, Result};
use flott_types::Type;

use super::Csv;
use crate::columns::Cells;

/// Longer text is always quoted.
const UNQUOTED_BYTES_MAX: usize = 24;

impl Csv {
    /// Appends the first line of a file, if there is to be a header.
    pub fn header(&self, cells: &Cells, out: &mut String) -> Result<()> {
        for (at, name) in cells.names.iter().enumerate().filter(|_| self.has_header == Some(true)) {
            self.field(name, out)?;
            out.push(if at + 1 < cells.names.len() { self.delimiter.into() } else { '\n' });
        }
        Ok(())
    }

    pub fn encode(
        &self,
        cells: &mut Cells,
        row: usize,
        scratch: &mut String,
        out: &mut String,
    ) -> Result<()> {
        let start = out.len();
        // In the usual dialects, numbers and times need no look at their characters.
        let is_usual = matches!(
            (self.delimiter, self.quote, self.escape),
            (b',' | b';' | b'\t' | b'|', Some(b'"'), None | Some(b'\\'))
        ) && self.marks != Marks::Comma;
        for (at, column) in cells.children.iter_mut().enumerate() {
            let place = || format!("column `{}`", cells.names.get(at).unwrap_or_default());
            if at > 0 {
                out.push(self.delimiter.into());
            }
            match column.ty {
                _ if column.is_null(row) => out.push_str(self.null.as_deref().unwrap_or("")),
                Type::String => self.field(column.text(row), out).at(place)?,
                Type::Timestamp(_) | Type::TimestampLtz(_) if is_usual => {
                    out.push('"');
                    column.write(row, ' ', out);
                    out.push('"');
                }
                _ if is_usual && !column.ty.is_nested() => column.write(row, ' ', out),
                _ => {
                    scratch.clear();
                    self.spell(column, row, scratch).and_then(|()| self.field(scratch, out)).at(place)?;
                }
            }
        }
        // Readers skip blank lines.
        if let Some(quote) = self.quote.filter(|_| out.len() == start && self.is_typed) {
            out.extend([char::from(quote); 2]);
        }
        Ok(())
    }

    fn spell(&self, cells: &mut Cells, row: usize, out: &mut String) -> Result<()> {
        let start = out.len();
        let mut item = |number: usize, cells: &mut Cells, row| {
            out.push_str(if number > 0 { &self.item_delimiter } else { "" });
            let start = out.len();
            self.spell(cells, row, out)?;
            match out[start..].contains(&self.item_delimiter) {
                true => Err(Error::bad_input(format!(
                    "an item contains '{}'; set another '{}array-element-delimiter'",
                    self.item_delimiter, self.prefix
                ))),
                false => Ok(()),
            }
        };
        match cells.ty {
            _ if cells.is_null(row) => out.push_str(self.null.as_deref().unwrap_or("")),
            Type::Array(_) => cells
                .items(row)
                .enumerate()
                .try_for_each(|(number, at)| item(number, &mut cells.children[0], at))?,
            Type::Row(_) => cells
                .children
                .iter_mut()
                .enumerate()
                .try_for_each(|(number, field)| item(number, field, row))?,
            _ => {
                cells.write(row, ' ', out);
                if self.marks == Marks::Comma
                    && cells.ty.is_numeric()
                    && let Some(at) = out[start..].find('.')
                {
                    out.replace_range(start + at..=start + at, ",");
                }
            }
        }
        Ok(())
    }

    #[inline]
    fn field(&self, text: &str, out: &mut String) -> Result<()> {
        let Some(quote) = self.quote else { return self.unquoted_field(text, out) };
        let escape = self.escape.unwrap_or(quote);
        let highest = self.delimiter.max(quote).max(b'#');
        if text.len() <= UNQUOTED_BYTES_MAX
            && text.bytes().all(|byte| byte > highest && byte != escape)
            && self.null.as_deref() != Some(text)
        {
            out.push_str(text);
            return Ok(());
        }
        out.push(quote.into());
        let mut rest = text;
        while let Some(at) = memchr::memchr2(quote, escape, rest.as_bytes()) {
            out.push_str(&rest[..=at]);
            out.push_str(&rest[at..=at]);
            rest = &rest[at + 1..];
        }
        out.push_str(rest);
        out.push(quote.into());
        Ok(())
    }

    fn unquoted_field(&self, text: &str, out: &mut String) -> Result<()> {
        let escape = self.escape.map(char::from);
        for character in text.chars() {
            let escaped = match character {
                '\n' => 'n',
                '\r' => 'r',
                _ if character == char::from(self.delimiter) || Some(character) == escape => character,
                _ => {
                    out.push(character);
                    continue;
                }
            };
            let refused = || {
                Error::bad_input(format!(
                    "{character:?} cannot be written without quotes; set '{}escape-character'",
                    self.prefix
                ))
            };
            out.extend([escape.ok_or_else(refused)?, escaped]);
        }
        Ok(())
    }
}
