//! The serde deserializer for column values.

use arrow_schema::TimeUnit;
use flott_dataflow::deserializer_methods;
use serde::de::value::SeqDeserializer;
use serde::de::{DeserializeSeed, Deserializer, IntoDeserializer, MapAccess, SeqAccess, Visitor};

use super::column::{Column, FieldColumn, Values};
use super::error::ValueError;
use super::text;

/// The error for a time that cannot be formatted.
const BEYOND: &str = "is a time outside the calendar range";

/// The value of a column in one row.
#[derive(Clone, Copy)]
pub struct At<'c, 'a> {
    pub column: &'c Column<'a>,
    pub row: usize,
}

impl<'c, 'a> At<'c, 'a> {
    #[inline]
    fn values(self) -> Result<&'c Values<'a>, ValueError> {
        if self.column.is_null(self.row) {
            return Err(ValueError::record("is null; make the field an Option"));
        }
        Ok(&self.column.values)
    }

    /// Visits the value without conversion.
    fn plain<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        let row = self.row;
        match self.values()? {
            Values::Null => visitor.visit_unit(),
            Values::Bool(values) => visitor.visit_bool(values.value(row)),
            Values::I8(values) => visitor.visit_i8(values[row]),
            Values::I16(values) => visitor.visit_i16(values[row]),
            Values::I32(values) => visitor.visit_i32(values[row]),
            Values::I64(values) => visitor.visit_i64(values[row]),
            Values::U8(values) => visitor.visit_u8(values[row]),
            Values::U16(values) => visitor.visit_u16(values[row]),
            Values::U32(values) => visitor.visit_u32(values[row]),
            Values::U64(values) => visitor.visit_u64(values[row]),
            Values::F16(values) => visitor.visit_f32(values.value(row).to_f32()),
            Values::F32(values) => visitor.visit_f32(values[row]),
            Values::F64(values) => visitor.visit_f64(values[row]),
            Values::Text(values) => visitor.visit_str(values.value(row)),
            Values::TextView(values) => visitor.visit_str(values.value(row)),
            Values::Bytes(values) => visitor.visit_bytes(values.value(row)),
            Values::BytesView(values) => visitor.visit_bytes(values.value(row)),
            Values::FixedBytes(values) => visitor.visit_bytes(values.value(row)),
            Values::List { offsets, items } => visitor.visit_seq(Items::new(offsets, items, row)),
            Values::Map { offsets, keys, values } => {
                visitor.visit_map(Entries { keys, items: Items::new(offsets, values, row) })
            }
            Values::Struct { fields, .. } => visitor.visit_map(Fields { fields, row, next: 0 }),
            Values::Date(_)
            | Values::TimeMs(_)
            | Values::TimeUs(_)
            | Values::TimeNs(_)
            | Values::Timestamp(..)
            | Values::Decimal(..)
            | Values::LargeDecimal(..) => visitor.visit_string(self.text()?),
        }
    }

    /// A date, time or decimal as text.
    fn text(self) -> Result<String, ValueError> {
        let row = self.row;
        let text = match self.values()? {
            Values::Date(days) => text::date_text(days[row]),
            Values::TimeMs(times) => text::time_text(i64::from(times[row]) * 1_000_000),
            Values::TimeUs(times) => times[row].checked_mul(1000).and_then(text::time_text),
            Values::TimeNs(times) => text::time_text(times[row]),
            Values::Timestamp(times, unit, is_utc) => text::timestamp_text(times[row], *unit, *is_utc),
            Values::Decimal(values, scale) => Some(text::decimal_text(&values[row].to_string(), *scale)),
            Values::LargeDecimal(values, scale) => Some(text::decimal_text(&values[row].to_string(), *scale)),
            _ => None,
        };
        text.ok_or_else(|| ValueError::record(BEYOND))
    }

    /// Visits an integer: milliseconds for times, days for dates.
    #[inline]
    fn integer<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        let row = self.row;
        let millis =
            |time: i64, unit: TimeUnit| text::millis(time, unit).ok_or_else(|| ValueError::record(BEYOND));
        match self.values()? {
            Values::I64(values) => visitor.visit_i64(values[row]),
            Values::Timestamp(times, unit, _) => visitor.visit_i64(millis(times[row], *unit)?),
            Values::Date(days) => visitor.visit_i32(days[row]),
            Values::TimeMs(times) => visitor.visit_i32(times[row]),
            Values::TimeUs(times) => visitor.visit_i64(millis(times[row], TimeUnit::Microsecond)?),
            Values::TimeNs(times) => visitor.visit_i64(millis(times[row], TimeUnit::Nanosecond)?),
            Values::Decimal(values, scale) => {
                let value = text::decimal_integer(values[row], *scale).ok_or_else(|| {
                    let text = text::decimal_text(&values[row].to_string(), *scale);
                    ValueError::record(format!("is {text}, but the record expects an integer"))
                })?;
                match i64::try_from(value) {
                    Ok(value) => visitor.visit_i64(value),
                    Err(_) => visitor.visit_i128(value),
                }
            }
            _ => self.plain(visitor),
        }
    }

    #[inline]
    fn float<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        match self.values()? {
            Values::F64(values) => visitor.visit_f64(values[self.row]),
            Values::Decimal(values, scale) => {
                visitor.visit_f64(text::decimal_float(values[self.row], *scale))
            }
            Values::LargeDecimal(values, scale) => {
                visitor.visit_f64(text::large_decimal_float(values[self.row], *scale))
            }
            _ => self.plain(visitor),
        }
    }

    /// Visits valid UTF-8 as a string: some writers do not annotate string columns.
    fn bytes_as_text<'de, V: Visitor<'de>>(bytes: &[u8], visitor: V) -> Result<V::Value, ValueError> {
        match std::str::from_utf8(bytes) {
            Ok(text) => visitor.visit_str(text),
            Err(error) => {
                Err(ValueError::record(format!("is not text: byte {} is not UTF-8", error.valid_up_to())))
            }
        }
    }
}

impl<'de> Deserializer<'de> for At<'_, '_> {
    type Error = ValueError;

    deserializer_methods! {
        'de, self, visitor;
        deserialize_bool | deserialize_bytes | deserialize_byte_buf | deserialize_map => self.plain(visitor),
        deserialize_i8 | deserialize_i16 | deserialize_i32 | deserialize_i64 | deserialize_i128
        | deserialize_u8 | deserialize_u16 | deserialize_u32 | deserialize_u64 | deserialize_u128 =>
            self.integer(visitor),
        deserialize_f32 | deserialize_f64 => self.float(visitor),
        deserialize_string | deserialize_char | deserialize_identifier => self.deserialize_str(visitor),
        deserialize_unit => self.deserialize_any(visitor),
        deserialize_any =>
            if self.column.is_null(self.row) { visitor.visit_unit() } else { self.plain(visitor) },
        deserialize_option =>
            if self.column.is_null(self.row) { visitor.visit_none() } else { visitor.visit_some(self) },
        deserialize_unit_struct(_) | deserialize_ignored_any => visitor.visit_unit(),
        deserialize_newtype_struct(_) => visitor.visit_newtype_struct(self),
        deserialize_tuple_struct(_, count) => self.deserialize_tuple(count, visitor),
    }

    #[inline]
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        match self.values()? {
            Values::Text(values) => visitor.visit_str(values.value(self.row)),
            Values::Bytes(values) => Self::bytes_as_text(values.value(self.row), visitor),
            Values::BytesView(values) => Self::bytes_as_text(values.value(self.row), visitor),
            Values::FixedBytes(values) if let Ok(id) = uuid::Uuid::from_slice(values.value(self.row)) => {
                visitor.visit_string(id.to_string())
            }
            _ => self.plain(visitor),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        let bytes = match self.values()? {
            Values::Bytes(values) => values.value(self.row),
            Values::BytesView(values) => values.value(self.row),
            Values::FixedBytes(values) => values.value(self.row),
            _ => return self.plain(visitor),
        };
        visitor.visit_seq(SeqDeserializer::new(bytes.iter().copied()))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value, ValueError> {
        match self.values()? {
            Values::Struct { fields, .. } if fields.len() < count => Err(ValueError::column_type(format!(
                "there are {} columns, but the record expects {count}",
                fields.len()
            ))),
            Values::Struct { fields, .. } => visitor.visit_seq(Fields { fields, row: self.row, next: 0 }),
            _ => self.deserialize_seq(visitor),
        }
    }

    #[inline]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ValueError> {
        match self.values()? {
            // If `names` includes aliases, its order is meaningless.
            Values::Struct { fields, is_complete: true } if fields.len() == names.len() => {
                visitor.visit_seq(Fields { fields, row: self.row, next: 0 })
            }
            _ => self.plain(visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ValueError> {
        let variant = match self.values()? {
            Values::Text(values) => values.value(self.row),
            Values::TextView(values) => values.value(self.row),
            Values::Bytes(values) => std::str::from_utf8(values.value(self.row)).unwrap_or_default(),
            _ => return Err(ValueError::column_type("an enum is read from text")),
        };
        visitor.visit_enum(variant.into_deserializer())
    }
}

/// Iterates over a struct's fields.
struct Fields<'c, 'a> {
    fields: &'c [FieldColumn<'a>],
    row: usize,
    next: usize,
}

impl Fields<'_, '_> {
    #[inline]
    fn read<'de, S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, ValueError> {
        let Some(field) = self.fields.get(self.next) else { return Ok(None) };
        self.next += 1;
        let value = seed.deserialize(At { column: &field.column, row: self.row });
        value.map(Some).map_err(|error| error.in_column(field.name, field.data_type))
    }
}

impl<'de> SeqAccess<'de> for Fields<'_, '_> {
    type Error = ValueError;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, ValueError> {
        self.read(seed)
    }
}

impl<'de> MapAccess<'de> for Fields<'_, '_> {
    type Error = ValueError;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, ValueError> {
        self.fields.get(self.next).map(|field| seed.deserialize(field.key.into_deserializer())).transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, ValueError> {
        self.read(seed)?.ok_or_else(|| ValueError::record("a value was requested without its key"))
    }
}

/// Iterates over a list's elements.
struct Items<'c, 'a> {
    items: &'c Column<'a>,
    next: usize,
    end: usize,
}

impl<'c, 'a> Items<'c, 'a> {
    fn new(offsets: &[i32], items: &'c Column<'a>, row: usize) -> Self {
        Items { items, next: offsets[row] as usize, end: offsets[row + 1] as usize }
    }
}

impl<'de> SeqAccess<'de> for Items<'_, '_> {
    type Error = ValueError;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, ValueError> {
        if self.next >= self.end {
            return Ok(None);
        }
        let item = At { column: self.items, row: self.next };
        self.next += 1;
        seed.deserialize(item).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.end - self.next)
    }
}

/// Iterates over a map's entries.
struct Entries<'c, 'a> {
    keys: &'c Column<'a>,
    items: Items<'c, 'a>,
}

impl<'de> MapAccess<'de> for Entries<'_, '_> {
    type Error = ValueError;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, ValueError> {
        let Items { next, end, .. } = self.items;
        (next < end).then(|| seed.deserialize(At { column: self.keys, row: next })).transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, ValueError> {
        let value = self.items.next_element_seed(seed)?;
        value.ok_or_else(|| ValueError::record("a value was requested without its key"))
    }

    fn size_hint(&self) -> Option<usize> {
        self.items.size_hint()
    }
}
