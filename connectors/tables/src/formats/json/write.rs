//! Encodes rows as JSON.

use std::fmt::Write;

use flott_types::Type;

use super::Json;
use crate::columns::Cells;

impl Json {
    pub fn encode(&self, cells: &mut Cells, row: usize, out: &mut String) {
        match cells.ty {
            _ if cells.is_null(row) => out.push_str("null"),
            Type::Row(_) => {
                out.push('{');
                for (name, field) in cells.names.iter().zip(&mut cells.children) {
                    if !(self.omits_nulls && field.is_null(row)) {
                        string(name, out);
                        out.push(':');
                        self.encode(field, row, out);
                        out.push(',');
                    }
                }
                close('}', out);
            }
            Type::Array(_) => {
                out.push('[');
                for at in cells.items(row) {
                    self.encode(&mut cells.children[0], at, out);
                    out.push(',');
                }
                close(']', out);
            }
            Type::Map(..) => {
                out.push('{');
                for at in cells.items(row) {
                    self.quoted(&mut cells.children[0], at, out);
                    out.push(':');
                    self.encode(&mut cells.children[1], at, out);
                    out.push(',');
                }
                close('}', out);
            }
            Type::String
            | Type::Bytes
            | Type::Date
            | Type::Time(_)
            | Type::Timestamp(_)
            | Type::TimestampLtz(_) => self.quoted(cells, row, out),
            Type::Float | Type::Double if !cells.float(row).is_finite() => self.quoted(cells, row, out),
            _ => cells.write(row, self.separator, out),
        }
    }

    fn quoted(&self, cells: &mut Cells, row: usize, out: &mut String) {
        if matches!(cells.ty, Type::String) {
            return string(cells.text(row), out);
        }
        out.push('"');
        cells.write(row, self.separator, out);
        out.push('"');
    }
}

fn close(bracket: char, out: &mut String) {
    if out.ends_with(',') {
        out.pop();
    }
    out.push(bracket);
}

fn string(text: &str, out: &mut String) {
    out.push('"');
    // Without an early exit, the check is vectorised.
    if text.bytes().fold(false, |found, byte| found | (byte < b' ') | (byte == b'"') | (byte == b'\\')) {
        for character in text.chars() {
            match character {
                '"' | '\\' => out.extend(['\\', character]),
                '\n' => out.push_str("\\n"),
                '\r' => out.push_str("\\r"),
                '\t' => out.push_str("\\t"),
                ..' ' => _ = write!(out, "\\u{:04X}", u32::from(character)),
                _ => out.push(character),
            }
        }
    } else {
        out.push_str(text);
    }
    out.push('"');
}
