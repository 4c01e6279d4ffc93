//! Lenient decoding: quoted numbers, NaN and infinities (quoted or bare), integers with a zero fraction, and
//! dates in other formats.
//!
//! Used only when strict decoding fails, so ordinary input pays nothing.

use std::fmt;
use std::marker::PhantomData;

use flott_dataflow::deserializer_methods;
use serde::de::{
    Deserialize, DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess,
    VariantAccess, Visitor,
};

use crate::dates::{century_error, check_century, lacks_century};
use crate::respelled::{Texts, read_respelled};

/// The words that other programs write for non-finite numbers.
const WORDS: [&str; 6] = ["-Infinity", "Infinity", "NaN", "-inf", "inf", "nan"];

/// Decodes a value; `None` if lenient decoding fails too.
pub fn parse_numbers<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let quoted = quote_words(bytes);
    // A data-driven type, such as a flattened struct, does not declare which values are numbers.
    [Rule::Typed, Rule::Any].into_iter().find_map(|rule| {
        read_respelled(|texts| {
            let mut json = serde_json::Deserializer::from_slice(&quoted);
            let value = T::deserialize(Meant(&mut json, rule, texts))?;
            json.end().map(|()| value)
        })
    })
}

/// Decodes a `T` leniently, only to see whether that fails. Dates must have a century.
pub struct Lenient<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Lenient<T> {
    fn deserialize<D: Deserializer<'de>>(value: D) -> Result<Self, D::Error> {
        T::deserialize(Meant(value, Rule::Typed, &Texts::default())).map(|_| Lenient(PhantomData))
    }
}

/// The error for a date without a century that `serde_json` would hand to its type.
pub fn short_year<T: DeserializeOwned>(bytes: &[u8]) -> Option<String> {
    memchr::memchr_iter(b'"', bytes).find(|at| lacks_century(&bytes[at + 1..]))?;
    century_error(&serde_json::from_slice::<Lenient<T>>(bytes).err()?)
}

/// Quotes bare non-finite numbers.
pub fn quote_words(bytes: &[u8]) -> Vec<u8> {
    let mut quoted = Vec::with_capacity(bytes.len() + 16);
    let (mut rest, mut in_text) = (bytes, false);
    while let [byte, behind @ ..] = rest {
        let word = WORDS.iter().find(|word| !in_text && rest.starts_with(word.as_bytes()));
        if let Some(word) = word {
            quoted.extend([b"\"", word.as_bytes(), b"\""].concat());
            rest = &rest[word.len()..];
            continue;
        }
        quoted.push(*byte);
        rest = behind;
        match byte {
            b'"' => in_text = !in_text,
            b'\\' if in_text => {
                if let [escaped, behind @ ..] = rest {
                    quoted.push(*escaped);
                    rest = behind;
                }
            }
            _ => {}
        }
    }
    quoted
}

/// Parses a string as a non-finite number.
fn not_finite(text: &str) -> Option<f64> {
    text.trim().parse().ok().filter(|number: &f64| !number.is_finite())
}

/// The expected kind of value.
#[derive(Clone, Copy, PartialEq)]
enum Rule {
    /// Whatever its type requests.
    Typed,
    /// The same, but a number if the type requests nothing specific.
    Any,
    /// A float.
    Float,
    /// An integer.
    Integer,
}

impl Rule {
    /// The expectation for nested values.
    fn within(self) -> Rule {
        if self == Rule::Any { Rule::Any } else { Rule::Typed }
    }
}

/// Wraps a deserializer, or one of its helpers, to read numbers leniently.
struct Meant<'t, D>(D, Rule, &'t Texts);

macro_rules! forward {
    ($($method:ident($($name:ident: $type:ty),*))*) => {
        $(fn $method<V: Visitor<'de>>(self, $($name: $type,)* visitor: V) -> Result<V::Value, D::Error> {
            self.0.$method($($name,)* Meant(visitor, self.1, self.2))
        })*
    };
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Meant<'_, D> {
    type Error = D::Error;

    deserializer_methods! {
        'de, self, visitor;
        deserialize_f32 | deserialize_f64 => self.0.deserialize_any(Meant(visitor, Rule::Float, self.2)),
        deserialize_i8 | deserialize_i16 | deserialize_i32 | deserialize_i64 | deserialize_u8
        | deserialize_u16 | deserialize_u32 | deserialize_u64 =>
            self.0.deserialize_any(Meant(visitor, Rule::Integer, self.2)),
    }

    forward! {
        deserialize_any() deserialize_bool() deserialize_i128() deserialize_u128() deserialize_char() deserialize_str()
        deserialize_string() deserialize_bytes() deserialize_byte_buf() deserialize_option() deserialize_unit()
        deserialize_unit_struct(name: &'static str) deserialize_newtype_struct(name: &'static str) deserialize_seq()
        deserialize_tuple(len: usize) deserialize_tuple_struct(name: &'static str, len: usize) deserialize_map()
        deserialize_struct(name: &'static str, fields: &'static [&'static str])
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
        deserialize_identifier() deserialize_ignored_any()
    }

    fn is_human_readable(&self) -> bool {
        self.0.is_human_readable()
    }
}

macro_rules! visit {
    ($($method:ident: $type:ty),*) => {
        $(fn $method<E: serde::de::Error>(self, value: $type) -> Result<V::Value, E> {
            self.0.$method(value)
        })*
    };
}

/// A string may represent a number, or a date in another format.
macro_rules! visit_text {
    ($($method:ident: $type:ty),*) => {
        $(fn $method<E: serde::de::Error>(self, text: $type) -> Result<V::Value, E> {
            match (self.1, not_finite(&text)) {
                (Rule::Any | Rule::Float, Some(number)) => return self.0.visit_f64(number),
                (Rule::Float | Rule::Integer, None) => {
                    if let Ok(number) = text.trim().parse() {
                        return self.0.visit_i64(number);
                    }
                    if let Ok(number) = text.trim().parse() {
                        return self.0.visit_u64(number);
                    }
                    if let Ok(number) = text.trim().parse() {
                        return self.visit_f64(number);
                    }
                }
                _ => {}
            }
            check_century(&text, &self.0).map_err(E::custom)?;
            match self.2.next(&text) {
                Some(respelled) => self.0.visit_string(respelled),
                None => self.0.$method(text),
            }
        })*
    };
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Meant<'_, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    visit! {
        visit_bool: bool, visit_i64: i64, visit_i128: i128, visit_u64: u64, visit_u128: u128, visit_char: char,
        visit_bytes: &[u8], visit_borrowed_bytes: &'de [u8], visit_byte_buf: Vec<u8>
    }

    visit_text! { visit_str: &str, visit_borrowed_str: &'de str, visit_string: String }

    fn visit_f64<E: serde::de::Error>(self, value: f64) -> Result<V::Value, E> {
        // Beyond this, a float cannot represent every integer.
        let exact = (1u64 << f64::MANTISSA_DIGITS) as f64;
        if self.1 == Rule::Integer && value.fract() == 0.0 && value.abs() < exact {
            return self.0.visit_i64(value as i64);
        }
        self.0.visit_f64(value)
    }

    fn visit_none<E: serde::de::Error>(self) -> Result<V::Value, E> {
        self.0.visit_none()
    }

    fn visit_unit<E: serde::de::Error>(self) -> Result<V::Value, E> {
        self.0.visit_unit()
    }

    fn visit_some<D: Deserializer<'de>>(self, value: D) -> Result<V::Value, D::Error> {
        self.0.visit_some(Meant(value, self.1.within(), self.2))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, value: D) -> Result<V::Value, D::Error> {
        self.0.visit_newtype_struct(Meant(value, self.1.within(), self.2))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, elements: A) -> Result<V::Value, A::Error> {
        self.0.visit_seq(Meant(elements, self.1.within(), self.2))
    }

    fn visit_map<A: MapAccess<'de>>(self, entries: A) -> Result<V::Value, A::Error> {
        self.0.visit_map(Meant(entries, self.1.within(), self.2))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, variant: A) -> Result<V::Value, A::Error> {
        self.0.visit_enum(Meant(variant, self.1.within(), self.2))
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Meant<'_, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, value: D) -> Result<S::Value, D::Error> {
        self.0.deserialize(Meant(value, self.1, self.2))
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Meant<'_, A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.0.next_element_seed(Meant(seed, self.1, self.2))
    }

    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Meant<'_, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.0.next_key_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.0.next_value_seed(Meant(seed, self.1, self.2))
    }

    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

impl<'de, 't, A: EnumAccess<'de>> EnumAccess<'de> for Meant<'t, A> {
    type Error = A::Error;
    type Variant = Meant<'t, A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), A::Error> {
        let (value, variant) = self.0.variant_seed(seed)?;
        Ok((value, Meant(variant, self.1, self.2)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Meant<'_, A> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.0.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.0.newtype_variant_seed(Meant(seed, self.1, self.2))
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, A::Error> {
        self.0.tuple_variant(len, Meant(visitor, self.1, self.2))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.0.struct_variant(fields, Meant(visitor, self.1, self.2))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;

    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(tag = "type")]
    enum Event {
        Reading { name: String, value: f64, count: u8 },
    }

    #[test]
    fn words_and_strings_are_numbers_where_numbers_are_wanted() {
        let read = parse_numbers::<(String, Vec<Option<f32>>, BTreeMap<String, f64>)>(
            br#"["NaN inf \" NaN", ["NaN", NaN, null, -Infinity, 1.5, 7], {"Infinity": "Infinity", "b": "-inf"}]"#,
        );
        let (name, floats, map) = read.unwrap();
        assert_eq!(name, "NaN inf \" NaN");
        assert!(floats[0].unwrap().is_nan() && floats[1].unwrap().is_nan());
        assert_eq!(floats[2..], [None, Some(f32::NEG_INFINITY), Some(1.5), Some(7.0)]);
        assert_eq!((map["Infinity"], map["b"]), (f64::INFINITY, f64::NEG_INFINITY));
        assert_eq!(parse_numbers::<String>(b"NaN 1"), None);
    }

    #[test]
    fn numbers_may_stand_in_quotes_where_numbers_are_wanted() {
        let read = parse_numbers(br#"["1.5", " 7 ", "12.0", "18446744073709551615", "-3", "7"]"#);
        assert_eq!(read, Some((1.5, 7.0f32, 12u8, u64::MAX, Some(-3i64), "7".to_string())));
        assert_eq!(parse_numbers::<u8>(b"\"256\""), None);
        assert_eq!(parse_numbers::<f64>(b"\"1,5\""), None);
        assert_eq!(parse_numbers::<f64>(b"\"\""), None);
    }

    #[test]
    fn a_type_that_decides_by_the_data_gets_numbers_too() {
        let read = parse_numbers(br#"{"value": "Infinity", "name": "a", "count": 7, "type": "Reading"}"#);
        assert_eq!(read, Some(Event::Reading { name: "a".into(), value: f64::INFINITY, count: 7 }));
    }

    #[test]
    fn a_whole_number_may_have_a_fraction_of_zero() {
        assert_eq!(parse_numbers(b"[7.0, -3.0, 1e3]"), Some((7u8, -3i64, 1000u32)));
        assert_eq!(parse_numbers::<u8>(b"7.5"), None);
        assert_eq!(parse_numbers::<u8>(b"256.0"), None);
        assert_eq!(parse_numbers::<u64>(b"18446744073709551615"), Some(u64::MAX));
        for text in ["1e17", "9007199254740993.0"] {
            assert_eq!(
                parse_numbers::<i64>(text.as_bytes()),
                None,
                "a float does not know all of its digits"
            );
        }
    }
}
