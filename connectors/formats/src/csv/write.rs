//! Encodes rows as CSV, with quotes where Flink puts them.

use flott_connectors::csv::{Dialect, Marks};
use flott_schema::{Context, Error, Result};
use flott_types::Type;

use super::Csv;
use crate::columns::Cells;

/// Longer text is always quoted. Java counts UTF-16 units.
const UNQUOTED_MAX: usize = 24;

/// Whether a spreadsheet may evaluate this text. A `'` before it prevents that.
pub fn is_formula(text: &str) -> bool {
    text.starts_with(['\t', '\r', '\n'])
        || text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
}

impl Csv {
    /// Appends the first line of a file, if there is to be a header.
    pub fn header(&self, cells: &Cells, out: &mut String) -> Result<()> {
        for (at, name) in cells.names.iter().enumerate().filter(|_| self.has_header == Some(true)) {
            self.text(name, out)?;
            out.push(if at + 1 < cells.names.len() { self.dialect.delimiter } else { '\n' });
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
            self.dialect,
            Dialect { delimiter: ',' | ';' | '\t' | '|', quote: Some('"'), escape: None | Some('\\'), .. }
        ) && self.marks != Marks::Comma;
        // Text is quoted if it has a character below the delimiter.
        let quotes_dates = is_usual && !self.is_legacy && self.dialect.delimiter > '-';
        for (at, column) in cells.children.iter_mut().enumerate() {
            let place = || format!("column `{}`", cells.names.get(at).unwrap_or_default());
            if at > 0 {
                out.push(self.dialect.delimiter);
            }
            match column.ty {
                _ if column.is_null(row) => out.push_str(self.null.as_deref().unwrap_or("")),
                Type::String => self.text(column.text(row), out).at(place)?,
                Type::Timestamp(_) | Type::TimestampLtz(_) if is_usual => quoted_time(column, row, out),
                Type::Date | Type::Time(_) if quotes_dates => quoted_time(column, row, out),
                _ if is_usual
                    && !column.ty.is_nested()
                    && (self.is_legacy || !matches!(column.ty, Type::Bytes)) =>
                {
                    self.numbers.write(column, row, ' ', out)
                }
                _ => {
                    scratch.clear();
                    self.spell(column, row, scratch).at(place)?;
                    if self.is_bare(&column.ty, scratch) {
                        out.push_str(scratch);
                    } else if !column.ty.is_numeric() {
                        self.text(scratch, out).at(place)?;
                    } else {
                        self.field(scratch, out).at(place)?;
                    }
                }
            }
        }
        // Readers skip blank lines.
        if let Some(quote) = self.dialect.quote.filter(|_| out.len() == start && self.is_typed) {
            out.extend([quote; 2]);
        }
        Ok(())
    }

    /// Numbers and booleans have no quotes unless they could not be read back.
    fn is_bare(&self, ty: &Type, text: &str) -> bool {
        let Dialect { delimiter, quote, escape, .. } = self.dialect;
        (ty.is_numeric() || *ty == Type::Boolean)
            && !self.is_legacy
            && self.marks != Marks::Comma
            && !text.contains([delimiter, quote.unwrap_or(delimiter), escape.unwrap_or(delimiter)])
    }

    fn spell(&self, cells: &mut Cells, row: usize, out: &mut String) -> Result<()> {
        let start = out.len();
        let mut item = |number: usize, cells: &mut Cells, row| {
            out.push_str(if number > 0 { &self.item_delimiter } else { "" });
            let start = out.len();
            self.spell(cells, row, out)?;
            match out[start..].contains(&self.item_delimiter) {
                true => Err(Error::bad_input(format!("an item contains '{}'", self.item_delimiter))
                    .with_remedy(format!("set another '{}array-element-delimiter'", self.prefix))),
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
                self.numbers.write(cells, row, ' ', out);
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
    fn text(&self, text: &str, out: &mut String) -> Result<()> {
        match self.escapes_formulas && is_formula(text) {
            true => self.field(&format!("'{text}"), out),
            false => self.field(text, out),
        }
    }

    #[inline]
    fn field(&self, text: &str, out: &mut String) -> Result<()> {
        let Some(quote) = self.dialect.quote else { return self.unquoted_field(text, out) };
        let escape = self.dialect.escape.unwrap_or(quote);
        let lowest = if self.is_legacy || self.has_comments { '#' } else { '\r' };
        let highest = self.dialect.delimiter.max(quote).max(lowest);
        let shunned = self.dialect.escape.unwrap_or(if self.is_legacy { quote } else { '\\' });
        let is_ascii = highest.max(escape).is_ascii();
        let is_short = text.len() <= UNQUOTED_MAX
            || text.len() <= 3 * UNQUOTED_MAX
                && !self.is_legacy
                && !text.is_ascii()
                && text.encode_utf16().count() <= UNQUOTED_MAX;
        let is_plain = || match is_ascii {
            true => text.bytes().all(|byte| byte > highest as u8 && byte != shunned as u8),
            false => text.chars().all(|one| one > highest && one != shunned),
        };
        if is_short && is_plain() && self.null.as_deref() != Some(text) {
            out.push_str(text);
            return Ok(());
        }
        out.push(quote);
        let special = |rest: &str| match is_ascii {
            true => memchr::memchr2(quote as u8, escape as u8, rest.as_bytes()),
            false => rest.find([quote, escape]),
        };
        let mut rest = text;
        while let Some(at) = special(rest) {
            let mut after = rest[at..].chars();
            out.push_str(&rest[..at]);
            out.extend(after.next().into_iter().flat_map(|doubled| [doubled; 2]));
            rest = after.as_str();
        }
        out.push_str(rest);
        out.push(quote);
        Ok(())
    }

    fn unquoted_field(&self, text: &str, out: &mut String) -> Result<()> {
        let escape = self.dialect.escape;
        for character in text.chars() {
            let escaped = match character {
                '\n' => 'n',
                '\r' => 'r',
                _ if character == self.dialect.delimiter || Some(character) == escape => character,
                _ => {
                    out.push(character);
                    continue;
                }
            };
            let refused = || {
                Error::bad_input(format!("{character:?} cannot be written without quotes"))
                    .with_remedy(format!("set '{}escape-character'", self.prefix))
            };
            out.extend([escape.ok_or_else(refused)?, escaped]);
        }
        Ok(())
    }
}

#[inline]
fn quoted_time(column: &mut Cells, row: usize, out: &mut String) {
    out.push('"');
    column.write(row, ' ', out);
    out.push('"');
}
