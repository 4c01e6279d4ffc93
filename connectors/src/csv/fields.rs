//! Splits lines into fields.

use csv::StringRecord;
use csv_core::{ReadRecordResult, Reader, ReaderBuilder, Terminator};

use crate::bad_record::Undecodable;
use crate::files::{Line, not_text};

/// Fields of the current record.
pub struct Fields {
    core: Reader,
    delimiter: u8,
    quote: u8,
    /// The line without spaces after delimiters, if those are skipped.
    squeezed: Option<Vec<u8>>,
    /// The unquoted fields, concatenated.
    text: Vec<u8>,
    text_len: usize,
    /// Where each field ends in `text`.
    ends: Vec<usize>,
    ends_len: usize,
    /// Bytes in `text` that `core` did not write.
    inserted: usize,
    unfinished: bool,
}

impl Fields {
    /// Splits lines at `delimiter`. If `spaced`, skips the spaces after it.
    pub fn new(delimiter: u8, quote: u8, spaced: bool) -> Self {
        // Lines come without terminators, so a `\r` within a line is data.
        let core =
            ReaderBuilder::new().delimiter(delimiter).quote(quote).terminator(Terminator::Any(b'\n')).build();
        Fields {
            core,
            delimiter,
            quote,
            squeezed: spaced.then(Vec::new),
            text: vec![0; 1024],
            text_len: 0,
            ends: vec![0; 64],
            ends_len: 0,
            inserted: 0,
            unfinished: false,
        }
    }

    /// Discards the current record.
    pub fn reset(&mut self) {
        self.core.reset();
        (self.text_len, self.ends_len, self.inserted, self.unfinished) = (0, 0, 0, false);
    }

    /// Whether the record continues on the next line.
    #[inline]
    pub fn is_unfinished(&self) -> bool {
        self.unfinished
    }

    /// Adds a line; true if it ends the record.
    pub fn add(&mut self, line: Line<'_>) -> bool {
        if !self.unfinished {
            self.reset();
        }
        match self.squeezed.take() {
            None => self.feed(line.bytes),
            Some(mut squeezed) => {
                squeeze(line.bytes, self.delimiter, self.quote, self.unfinished, &mut squeezed);
                let whole = self.feed(&squeezed);
                self.squeezed = Some(squeezed);
                whole
            }
        };
        let whole = self.feed(b"\n");
        self.unfinished = !whole;
        if self.unfinished && !matches!(line.terminator, b"\n" | b"") {
            // The line terminator is inside quotes: preserve it.
            self.text_len -= 1;
            let end = self.text_len + line.terminator.len();
            self.grow_text(line.terminator.len());
            self.text[self.text_len..end].copy_from_slice(line.terminator);
            self.text_len = end;
            self.inserted += line.terminator.len() - 1;
        }
        whole
    }

    /// Feeds input; true if it ends the record. `core` would treat empty input as end of file.
    fn feed(&mut self, mut input: &[u8]) -> bool {
        while !input.is_empty() {
            let text = &mut self.text[self.text_len..];
            let (result, read, written, ended) =
                self.core.read_record(input, text, &mut self.ends[self.ends_len..]);
            input = &input[read..];
            self.text_len += written;
            if self.inserted > 0 {
                let new = &mut self.ends[self.ends_len..self.ends_len + ended];
                new.iter_mut().for_each(|end| *end += self.inserted);
            }
            self.ends_len += ended;
            match result {
                ReadRecordResult::InputEmpty => {}
                ReadRecordResult::OutputFull => self.grow_text(self.text.len()),
                ReadRecordResult::OutputEndsFull => self.ends.resize(self.ends.len() * 2, 0),
                ReadRecordResult::Record | ReadRecordResult::End => return true,
            }
        }
        false
    }

    fn grow_text(&mut self, more: usize) {
        if self.text.len() < self.text_len + more {
            self.text.resize(self.text_len + more, 0);
        }
    }

    /// Puts the fields of a whole record into `record`.
    pub fn take(&self, record: &mut StringRecord) -> Result<(), Undecodable> {
        record.clear();
        let text = std::str::from_utf8(&self.text[..self.text_len]).map_err(not_text)?;
        let mut start = 0;
        for end in &self.ends[..self.ends_len] {
            let field = text.get(start..*end).ok_or_else(|| Undecodable("not valid UTF-8".into()))?;
            record.push_field(field);
            start = *end;
        }
        Ok(())
    }
}

/// Copies a line without its fields' leading spaces; `quoted` if it begins inside quotes.
fn squeeze(line: &[u8], delimiter: u8, quote: u8, mut quoted: bool, out: &mut Vec<u8>) {
    out.clear();
    let (mut begins_field, mut previous) = (!quoted, None);
    for byte in line.iter().copied() {
        if begins_field && byte == b' ' {
            continue;
        }
        if byte == quote {
            // A doubled quote is a literal quote.
            quoted = !quoted && (begins_field || previous == Some(quote));
        }
        begins_field = byte == delimiter && !quoted;
        previous = Some(byte);
        out.push(byte);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blanks_behind_delimiters_are_left_out_and_others_stay() {
        let line = br#" 7, "a, ""b"", c", d e ,  "", x"#;
        let mut out = Vec::new();
        squeeze(line, b',', b'"', false, &mut out);
        assert_eq!(std::str::from_utf8(&out).unwrap(), r#"7,"a, ""b"", c",d e ,"",x"#);
        squeeze(br#" still, text", a"#, b',', b'"', true, &mut out);
        assert_eq!(std::str::from_utf8(&out).unwrap(), r#" still, text",a"#);
    }
}
