//! A column prepared for reading row by row, without a downcast per value.

use std::ops::Range;

use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Float64Type, Int64Type};
use arrow_array::{Array, ArrayRef, BinaryViewArray, StringViewArray};
use arrow_buffer::{NullBuffer, ScalarBuffer};
use arrow_cast::cast;
use arrow_schema::DataType;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flott_connectors::names::Names;
use flott_schema::{Error, Result};
use flott_types::{Column, Type, text};

/// A copy of a fixed size needs no call.
pub(crate) const LABEL_BYTES: usize = 32;

#[derive(Clone)]
pub struct Cells {
    pub ty: Type,
    /// The fields of a row, the items of an array, or the keys and values of a map.
    pub children: Vec<Cells>,
    /// The names of a row's fields.
    pub names: Names,
    /// For each name [`LABEL_BYTES`], which begin with `"name":` if that fits and needs no escape.
    pub(crate) labels: String,
    nulls: Option<NullBuffer>,
    data: Data,
    /// The second of the last timestamp written, and its text.
    second: (i64, String),
}

#[derive(Clone)]
enum Data {
    None,
    Words(ScalarBuffer<i64>),
    Floats(ScalarBuffer<f64>),
    Decimals(ScalarBuffer<i128>),
    Texts(StringViewArray),
    Bytes(BinaryViewArray),
    Offsets(ScalarBuffer<i32>),
}

impl Cells {
    /// The columns as the fields of a row.
    pub fn of_columns(columns: &[Column], arrays: &[ArrayRef]) -> Result<Cells> {
        let children = columns.iter().zip(arrays).map(|(column, array)| Cells::new(&column.ty, array));
        let row = Cells::with(Type::Row(Vec::new()), Data::None, children.collect::<Result<_>>()?);
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b" _-.".contains(&byte);
        let mut labels = String::with_capacity(columns.len() * LABEL_BYTES);
        for Column { name, .. } in columns {
            let end = labels.len() + LABEL_BYTES;
            if name.len() + 3 <= LABEL_BYTES && name.bytes().all(is_plain) {
                labels.extend(["\"", name, "\":"]);
            }
            labels.extend(std::iter::repeat_n(' ', end - labels.len()));
        }
        Ok(Cells { names: Names::new(columns.iter().map(|column| &*column.name)), labels, ..row })
    }

    fn with(ty: Type, data: Data, children: Vec<Cells>) -> Cells {
        Cells {
            ty,
            children,
            names: Names::new([""; 0]),
            labels: String::new(),
            nulls: None,
            data,
            second: (i64::MIN, String::new()),
        }
    }

    pub fn new(ty: &Type, array: &ArrayRef) -> Result<Cells> {
        let plain = |data| Cells::with(ty.clone(), data, Vec::new());
        let cells = match (ty, array.data_type()) {
            (_, DataType::Null) => plain(Data::None),
            (Type::Row(fields), DataType::Struct(_)) => {
                Cells { ty: ty.clone(), ..Cells::of_columns(fields, array.as_struct().columns())? }
            }
            (Type::Array(item), DataType::List(_)) => {
                let list = array.as_list::<i32>();
                Cells::with(
                    ty.clone(),
                    Data::Offsets(list.offsets().inner().clone()),
                    vec![Cells::new(item, list.values())?],
                )
            }
            (Type::Map(key, value), DataType::Map(..)) => {
                let map = array.as_map();
                let children = vec![Cells::new(key, map.keys())?, Cells::new(value, map.values())?];
                Cells::with(ty.clone(), Data::Offsets(map.offsets().inner().clone()), children)
            }
            (_, found) if *found != ty.arrow() => {
                return Err(Error::internal(format!("a column of {ty} arrived as {found}")));
            }
            (Type::String, _) => plain(Data::Texts(array.as_string_view().clone())),
            (Type::Bytes, _) => plain(Data::Bytes(array.as_binary_view().clone())),
            (Type::Decimal(..), _) => {
                plain(Data::Decimals(array.as_primitive::<Decimal128Type>().values().clone()))
            }
            (Type::Float | Type::Double, _) => plain(Data::Floats(
                cast(array, &DataType::Float64)?.as_primitive::<Float64Type>().values().clone(),
            )),
            _ => plain(Data::Words(
                cast(array, &DataType::Int64)?.as_primitive::<Int64Type>().values().clone(),
            )),
        };
        Ok(Cells { nulls: array.logical_nulls().filter(|nulls| nulls.null_count() > 0), ..cells })
    }

    #[inline]
    pub fn is_null(&self, row: usize) -> bool {
        self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row))
    }

    /// The stored form of a boolean, integer, date or time.
    #[inline]
    pub fn word(&self, row: usize) -> i64 {
        if let Data::Words(words) = &self.data { words[row] } else { 0 }
    }

    pub fn float(&self, row: usize) -> f64 {
        if let Data::Floats(floats) = &self.data { floats[row] } else { 0.0 }
    }

    pub fn decimal(&self, row: usize) -> i128 {
        if let Data::Decimals(decimals) = &self.data { decimals[row] } else { 0 }
    }

    #[inline]
    pub fn text(&self, row: usize) -> &str {
        if let Data::Texts(texts) = &self.data { texts.value(row) } else { "" }
    }

    /// Of bytes or a string.
    pub fn bytes(&self, row: usize) -> &[u8] {
        if let Data::Bytes(bytes) = &self.data { bytes.value(row) } else { self.text(row).as_bytes() }
    }

    /// The rows of a collection's children.
    pub fn items(&self, row: usize) -> Range<usize> {
        if let Data::Offsets(offsets) = &self.data {
            offsets[row] as usize..offsets[row + 1] as usize
        } else {
            0..0
        }
    }

    /// Whether two rows hold the same key. The column is not nested.
    #[inline]
    pub fn are_equal(&self, one: usize, other: usize) -> bool {
        match &self.data {
            _ if self.is_null(one) || self.is_null(other) => self.is_null(one) == self.is_null(other),
            Data::Words(words) => words[one] == words[other],
            Data::Floats(floats) => {
                floats[one] == floats[other] || floats[one].is_nan() && floats[other].is_nan()
            }
            Data::Decimals(decimals) => decimals[one] == decimals[other],
            _ => self.bytes(one) == self.bytes(other),
        }
    }

    /// Appends bytes that identify a key, unless it is null. The column is not nested.
    #[doc(hidden)]
    #[inline]
    pub fn write_identity(&self, row: usize, out: &mut Vec<u8>) {
        match &self.data {
            _ if self.is_null(row) => {}
            Data::Words(words) => out.extend(words[row].to_le_bytes()),
            Data::Floats(floats) => out.extend((floats[row] + 0.0).to_le_bytes()),
            Data::Decimals(decimals) => out.extend(decimals[row].to_le_bytes()),
            _ => {
                out.extend(self.bytes(row).len().to_le_bytes());
                out.extend(self.bytes(row));
            }
        }
    }

    /// True only if the value equals the one in the row before.
    #[inline]
    pub fn repeats(&self, row: usize) -> bool {
        self.is_null(row) == self.is_null(row - 1)
            && match &self.data {
                Data::Words(words) => words[row] == words[row - 1],
                Data::Texts(texts) => {
                    texts.views()[row] == texts.views()[row - 1] || texts.value(row) == texts.value(row - 1)
                }
                _ => false,
            }
    }

    /// Appends a value that is neither null nor nested, as JSON and CSV spell it. `separator` follows the date in
    /// a timestamp, and must not change.
    #[inline]
    pub fn write(&mut self, row: usize, separator: char, out: &mut String) {
        match self.ty {
            Type::String => out.push_str(self.text(row)),
            Type::Bytes => STANDARD.encode_string(self.bytes(row), out),
            Type::Boolean => out.push_str(if self.word(row) != 0 { "true" } else { "false" }),
            Type::Float => text::write_float(self.float(row) as f32, out),
            Type::Double => text::write_double(self.float(row), out),
            Type::Decimal(_, scale) => text::write_decimal(self.decimal(row), scale, out),
            Type::Date => text::write_date(self.word(row) as i32, out),
            Type::Time(_) => {
                text::write_time(self.word(row) as i32, 0, out);
                write_fraction(self.word(row) as u32 % 1000 * 1_000_000, out);
            }
            Type::Timestamp(precision) | Type::TimestampLtz(precision) => {
                let (second, nanos) = text::split_timestamp(self.word(row), precision);
                if std::mem::replace(&mut self.second.0, second) != second {
                    self.second.1.clear();
                    text::write_timestamp(second.saturating_mul(1000), 0, separator, &mut self.second.1);
                }
                out.push_str(&self.second.1);
                write_fraction(nanos, out);
                if matches!(self.ty, Type::TimestampLtz(_)) {
                    out.push('Z');
                }
            }
            _ => text::write_integer(self.word(row), out),
        }
    }
}

/// Without trailing zeros.
#[inline]
fn write_fraction(mut nanos: u32, out: &mut String) {
    if nanos > 0 {
        out.push('.');
    }
    while nanos > 0 {
        out.push(char::from(b'0' + (nanos / 100_000_000) as u8));
        nanos = nanos % 100_000_000 * 10;
    }
}
