//! Encodes rows as JSON, with Flink's bytes: Kafka partitions and compacts by the bytes of a key.

use flott_schema::json::{needs_escape, plain_ascii_end};
use flott_types::Type;

use super::Json;
use crate::columns::{Cells, LABEL_BYTES};

impl Json {
    pub fn encode(&self, cells: &mut Cells, row: usize, out: &mut String) {
        self.any(cells, row, out)
    }

    /// The commonest types take no call.
    #[inline(always)]
    fn any(&self, cells: &mut Cells, row: usize, out: &mut String) {
        match cells.ty {
            _ if cells.is_null(row) => out.push_str("null"),
            Type::String => self.string(cells.text(row), out),
            Type::Int | Type::BigInt => out.push_str(itoa::Buffer::new().format(cells.word(row))),
            Type::Row(_) if !cells.ty.is_variant() => self.object(cells, row, out),
            _ => self.other(cells, row, out),
        }
    }

    #[inline(never)]
    fn object(&self, cells: &mut Cells, row: usize, out: &mut String) {
        out.push('{');
        for (at, (name, field)) in cells.names.iter().zip(&mut cells.children).enumerate() {
            if self.settings.omits_nulls && field.is_null(row) {
                continue;
            }
            let label = &cells.labels[at * LABEL_BYTES..][..LABEL_BYTES];
            if label.starts_with('"') {
                let end = out.len() + name.len() + 3;
                out.push_str(label);
                out.truncate(end);
            } else {
                self.escaped(name, out);
                out.push(':');
            }
            self.any(field, row, out);
            out.push(',');
        }
        close('}', out);
    }

    #[inline(never)]
    fn other(&self, cells: &mut Cells, row: usize, out: &mut String) {
        match cells.ty {
            Type::Row(_) => out.push_str(cells.children[0].text(row)),
            Type::Array(_) => {
                out.push('[');
                for at in cells.items(row) {
                    self.any(&mut cells.children[0], at, out);
                    out.push(',');
                }
                close(']', out);
            }
            Type::Map(..) => {
                out.push('{');
                for at in cells.items(row) {
                    self.quoted(&mut cells.children[0], at, out);
                    out.push(':');
                    self.any(&mut cells.children[1], at, out);
                    out.push(',');
                }
                close('}', out);
            }
            Type::Bytes | Type::Date | Type::Time(_) | Type::Timestamp(_) | Type::TimestampLtz(_) => {
                self.quoted(cells, row, out)
            }
            Type::Float | Type::Double if !cells.float(row).is_finite() => self.quoted(cells, row, out),
            _ => self.settings.numbers.write(cells, row, self.settings.separator, out),
        }
    }

    fn quoted(&self, cells: &mut Cells, row: usize, out: &mut String) {
        if matches!(cells.ty, Type::String) {
            return self.string(cells.text(row), out);
        }
        out.push('"');
        cells.write(row, self.settings.separator, out);
        out.push('"');
    }

    #[inline(always)]
    fn string(&self, text: &str, out: &mut String) {
        if plain_ascii_end(text.as_bytes(), 0) < text.len() {
            return self.escaped(text, out);
        }
        out.push('"');
        out.push_str(text);
        out.push('"');
    }

    #[inline(never)]
    fn escaped(&self, text: &str, out: &mut String) {
        let (bytes, mut start, mut at) = (text.as_bytes(), 0, 0);
        out.push('"');
        loop {
            at = plain_ascii_end(bytes, at);
            // Only characters of four bytes have one from 0xf0 on. The others stay as they are.
            at += bytes[at..].iter().take_while(|byte| (0x80..0xf0).contains(*byte)).count();
            match bytes.get(at) {
                None => break,
                Some(byte) if byte.is_ascii() && !needs_escape(*byte) => continue,
                Some(_) => out.push_str(&text[start..at]),
            }
            let Some(character) = text[at..].chars().next() else { break };
            self.character(character, out);
            at += character.len_utf8();
            start = at;
        }
        out.push_str(&text[start..]);
        out.push('"');
    }

    #[inline]
    fn character(&self, character: char, out: &mut String) {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\x08' if !self.settings.is_legacy => out.push_str("\\b"),
            '\x0c' if !self.settings.is_legacy => out.push_str("\\f"),
            '\u{10000}'.. if self.settings.is_legacy => out.push(character),
            _ => {
                for unit in character.encode_utf16(&mut [0; 2]) {
                    let digit =
                        |shift: u16| char::from(b"0123456789ABCDEF"[usize::from(*unit >> shift) & 15]);
                    out.push_str("\\u");
                    [12, 8, 4, 0].into_iter().for_each(|shift| out.push(digit(shift)));
                }
            }
        }
    }
}

#[inline]
fn close(bracket: char, out: &mut String) {
    if out.ends_with(',') {
        out.pop();
    }
    out.push(bracket);
}
