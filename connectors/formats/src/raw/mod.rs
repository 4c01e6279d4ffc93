//! `raw`: a message or line is the value of the only column.

use flott_connectors::OnBadRecord;
use flott_connectors::text::Charset;
use flott_dataflow::columnar::RowKind;
use flott_schema::{Error, Result};
use flott_types::Type;

use super::Declared;
use crate::columns::{Cells, Rows};

#[derive(Clone, Copy)]
pub struct Raw {
    is_big_endian: bool,
    charset: Charset,
    /// Whether invalid text is a bad record. Otherwise it passes, as in Flink.
    is_strict: bool,
    /// Bytes per value, unless it is a string or bytes.
    pub width: Option<usize>,
}

impl Raw {
    pub fn new(format: &Declared<'_>) -> Result<Self> {
        let [column] = &format.columns[..] else {
            return Err(Error::configuration(format!(
                "the format 'raw' takes one column, but there are {}",
                format.columns.len()
            )));
        };
        format.check_types("declare it as STRING or BYTES", |ty| {
            ty.is_integer()
                || matches!(ty, Type::String | Type::Bytes | Type::Boolean | Type::Float | Type::Double)
        })?;
        let charset = charset(format)?;
        let is_strict = format.on_bad_record()? != OnBadRecord::Fail;
        let order = format
            .options
            .choice(&format.key("endianness"), &[("big-endian", true), ("little-endian", false)])?;
        let width = if column.ty == Type::Boolean { Some(1) } else { column.ty.arrow().primitive_width() };
        Ok(Raw { is_big_endian: order.unwrap_or(true), charset, is_strict, width })
    }

    /// Appends a message and returns true, if it is the value as it is.
    #[inline]
    pub(crate) fn decode_text(&self, message: &str, rows: &mut Rows) -> bool {
        let column = &mut rows.row.children[0];
        let is_same = matches!(column.ty, Type::String) && self.charset == Charset::UTF_8;
        if is_same {
            column.text(message);
            rows.row.close_sparse();
            rows.kinds.push(RowKind::Insert);
        }
        is_same
    }

    pub fn decode(&self, message: &[u8], rows: &mut Rows) -> Result<(), String> {
        let column = &mut rows.row.children[0];
        match (&column.ty, self.width) {
            (Type::Null, _) => {}
            (Type::String, _) => {
                column.text(&self.charset.decode(message, self.is_strict).map_err(|why| why.0)?)
            }
            (_, None) => column.bytes(message),
            (ty, Some(width)) if width != message.len() => {
                return Err(format!("a raw {ty} has {width} bytes, but this one has {}", message.len()));
            }
            (ty, Some(width)) => {
                let add = |bits: u64, byte: &u8| bits << 8 | u64::from(*byte);
                let bits = if self.is_big_endian {
                    message.iter().fold(0, add)
                } else {
                    message.iter().rfold(0, add)
                };
                let unused = 64 - 8 * width;
                match ty {
                    Type::Float => column.float(f32::from_bits(bits as u32).into()),
                    Type::Double => column.float(f64::from_bits(bits)),
                    _ => column.word((bits << unused) as i64 >> unused),
                }
            }
        }
        rows.close(RowKind::Insert);
        Ok(())
    }

    pub fn encode(&self, cells: &Cells, row: usize, out: &mut Vec<u8>) -> Result<()> {
        let column = &cells.children[0];
        match (&column.ty, self.width) {
            _ if column.is_null(row) => {}
            (Type::String, _) => self.charset.encode(column.text(row), out)?,
            (_, None) => out.extend_from_slice(column.bytes(row)),
            (_, Some(width)) => self.encode_number(column, row, width, out),
        }
        Ok(())
    }

    fn encode_number(&self, column: &Cells, row: usize, width: usize, out: &mut Vec<u8>) {
        let bits = match column.ty {
            Type::Float => (column.float(row) as f32).to_bits().into(),
            Type::Double => column.float(row).to_bits(),
            _ => column.word(row) as u64,
        };
        let bytes = &bits.to_le_bytes()[..width];
        if self.is_big_endian { out.extend(bytes.iter().rev()) } else { out.extend(bytes) }
    }
}

fn charset(format: &Declared<'_>) -> Result<Charset> {
    let (options, key) = (format.options, format.key("charset"));
    let named =
        options.parsed(&key, "a character set, such as 'UTF-8', 'GBK' or 'ISO-8859-1'", Charset::named)?;
    let charset = named.unwrap_or(Charset::UTF_8);
    // Files are split into lines first, and 'encoding' converts those to UTF-8.
    if charset != Charset::UTF_8
        && options.text("connector").is_some_and(|name| name.eq_ignore_ascii_case("filesystem"))
    {
        if options.text("encoding").is_some() {
            return Err(Error::configuration(format!("set either '{key}' or 'encoding', not both")));
        }
        if charset.is_wide() {
            return Err(Error::configuration(format!("'{key}' cannot split a file in UTF-16 into lines"))
                .with_remedy("remove it, and set 'encoding' = 'utf-16le' or 'utf-16be'"));
        }
    }
    Ok(charset)
}
