//! A serializer that writes the same bytes as `serde_json`, with field names as compile-time constants.

use std::fmt::Display;
use std::mem::MaybeUninit;

use flott_dataflow::serializer_methods;
use serde::ser::{self, Serialize, Serializer};

use flott_schema::json::{Result, Unusual, needs_escape, plain_ascii_end};

pub struct Writer<'a>(pub &'a mut Vec<u8>);

/// An open array or object. Each member is followed by a comma, and closing removes the last one.
pub struct Members<'a>(&'a mut Vec<u8>);

impl<'a> Writer<'a> {
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn token(self, token: &str) -> Result<()> {
        append(self.0, token.as_bytes());
        Ok(())
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn open(self, bracket: u8) -> Result<Members<'a>> {
        self.0.push(bracket);
        Ok(Members(self.0))
    }

    /// Writes `{"variant":`.
    #[inline]
    fn variant(self, variant: &'static str) -> Result<Self> {
        let mut object = self.open(b'{')?;
        object.name(variant)?;
        Ok(Writer(object.0))
    }
}

/// Like `extend_from_slice`, but copies short slices without calling `memcpy`.
#[cfg_attr(not(debug_assertions), inline(always))]
fn append(to: &mut Vec<u8>, bytes: &[u8]) {
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn both_ends<const N: usize>(to: &mut [MaybeUninit<u8>], bytes: &[u8]) {
        let last = bytes.len() - N;
        to[..N].write_copy_of_slice(&bytes[..N]);
        to[last..][..N].write_copy_of_slice(&bytes[last..][..N]);
    }
    to.reserve(bytes.len());
    let end = to.len() + bytes.len();
    let spare = &mut to.spare_capacity_mut()[..bytes.len()];
    match bytes.len() {
        1 => both_ends::<1>(spare, bytes),
        2..4 => both_ends::<2>(spare, bytes),
        4..8 => both_ends::<4>(spare, bytes),
        8..16 => both_ends::<8>(spare, bytes),
        16..=32 => both_ends::<16>(spare, bytes),
        _ => _ = spare.write_copy_of_slice(bytes),
    }
    // SAFETY: each arm initializes all of `spare`, since the two ends meet or overlap.
    unsafe { to.set_len(end) };
}

impl Members<'_> {
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn name(&mut self, name: &'static str) -> Result<()> {
        // Evaluated at compile time for derived types.
        if name.bytes().fold(false, |found, byte| found | needs_escape(byte)) {
            return Err(Unusual);
        }
        let (len, end) = (name.len(), self.0.len() + name.len() + 3);
        self.0.reserve(len + 3);
        let spare = &mut self.0.spare_capacity_mut()[..len + 3];
        spare[0].write(b'"');
        spare[1..=len].write_copy_of_slice(name.as_bytes());
        spare[len + 1..].write_copy_of_slice(b"\":");
        // SAFETY: the three writes cover `spare`.
        unsafe { self.0.set_len(end) };
        Ok(())
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        value.serialize(Writer(self.0))?;
        self.0.push(b',');
        Ok(())
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn close(self, brackets: &[u8]) -> Result<()> {
        self.0.pop_if(|last| *last == b',');
        self.0.extend_from_slice(brackets);
        Ok(())
    }
}

macro_rules! integers {
    ($($method:ident: $type:ty),*) => {
        $(#[inline]
        fn $method(self, value: $type) -> Result<()> {
            self.token(itoa::Buffer::new().format(value))
        })*
    };
}

impl<'a> Serializer for Writer<'a> {
    type Ok = ();
    type Error = Unusual;
    type SerializeSeq = Members<'a>;
    type SerializeTuple = Members<'a>;
    type SerializeTupleStruct = Members<'a>;
    type SerializeTupleVariant = Members<'a>;
    type SerializeMap = Members<'a>;
    type SerializeStruct = Members<'a>;
    type SerializeStructVariant = Members<'a>;

    integers! {
        serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64, serialize_i128: i128,
        serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64, serialize_u128: u128
    }

    #[inline]
    fn serialize_bool(self, value: bool) -> Result<()> {
        self.token(if value { "true" } else { "false" })
    }

    #[inline]
    fn serialize_f32(self, value: f32) -> Result<()> {
        if value.is_finite() { self.token(zmij::Buffer::new().format_finite(value)) } else { Err(Unusual) }
    }

    #[inline]
    fn serialize_f64(self, value: f64) -> Result<()> {
        if value.is_finite() { self.token(zmij::Buffer::new().format_finite(value)) } else { Err(Unusual) }
    }

    fn serialize_char(self, value: char) -> Result<()> {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Result<()> {
        if plain_ascii_end(text.as_bytes(), 0) < text.len() {
            return serde_json::to_writer(self.0, text).map_err(|_| Unusual);
        }
        self.0.push(b'"');
        append(self.0, text.as_bytes());
        self.0.push(b'"');
        Ok(())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<()> {
        self.collect_seq(bytes)
    }

    // The default allocates a string.
    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result<()> {
        serde_json::Serializer::new(self.0).collect_str(value).map_err(|_| Unusual)
    }

    serializer_methods! {
        self;
        serialize_none | serialize_unit | serialize_unit_struct(_) => self.token("null"),
        serialize_some(value) | serialize_newtype_struct(_, value) => value.serialize(self),
        serialize_unit_variant(_, _, variant) => self.serialize_str(variant),
        serialize_seq(_) | serialize_tuple(_) | serialize_tuple_struct(_, _) => self.open(b'['),
        serialize_tuple_variant(_, _, variant, _) => self.variant(variant)?.open(b'['),
        serialize_map(_) => self.open(b'{'),
        serialize_struct_variant(_, _, variant, _) => self.variant(variant)?.open(b'{'),
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<()> {
        value.serialize(Writer(self.0).variant(variant)?)?;
        self.token("}")
    }

    #[inline]
    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Members<'a>> {
        // `serde_json` passes raw values and arbitrary-precision numbers as structs with such names.
        if name.starts_with('$') { Err(Unusual) } else { self.open(b'{') }
    }
}

macro_rules! members {
    ($($kind:ident::$method:ident($($name:ident)?) $brackets:literal,)*) => {
        $(impl ser::$kind for Members<'_> {
            type Ok = ();
            type Error = Unusual;

            #[cfg_attr(not(debug_assertions), inline(always))]
            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result<()> {
                $(self.name($name)?;)?
                self.value(value)
            }

            #[inline]
            fn end(self) -> Result<()> {
                self.close($brackets)
            }
        })*
    };
}

members! {
    SerializeSeq::serialize_element() b"]",
    SerializeTuple::serialize_element() b"]",
    SerializeTupleStruct::serialize_field() b"]",
    SerializeTupleVariant::serialize_field() b"]}",
    SerializeStruct::serialize_field(name) b"}",
    SerializeStructVariant::serialize_field(name) b"}}",
}

impl ser::SerializeMap for Members<'_> {
    type Ok = ();
    type Error = Unusual;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        let start = self.0.len();
        key.serialize(Writer(self.0))?;
        match self.0.get(start) {
            Some(b'"') => {}
            Some(b'-' | b'0'..=b'9') => {
                self.0.insert(start, b'"');
                self.0.push(b'"');
            }
            _ => return Err(Unusual),
        }
        self.0.push(b':');
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.value(value)
    }

    fn end(self) -> Result<()> {
        self.close(b"}")
    }
}
