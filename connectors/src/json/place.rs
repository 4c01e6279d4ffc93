//! Finds the invalid field in a JSON value. Used only after an error, since it parses the value again.

use std::cell::RefCell;
use std::fmt;

use flott_dataflow::deserializer_methods;
use serde::de::value::BorrowedStrDeserializer;
use serde::de::{DeserializeOwned, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::forward_to_deserialize_any;
use serde_json::{Error, Value};

use crate::dates::{DateOrder, iso_date};

/// The part of a value that a type rejects.
#[derive(Debug)]
pub struct Refused {
    /// The field, as `items[2].price`; empty for the value as a whole.
    pub field: String,
    /// The field's value, if it is a string.
    pub text: Option<String>,
    /// What is wrong.
    pub why: String,
}

/// Limit on the values that are normalized to find an error after them.
const MEANT_MAX: usize = 100;

/// What `T` rejects in a value, ignoring dates and numbers in other formats; `None` if nothing.
pub fn refused<T: DeserializeOwned>(mut value: Value) -> Option<Refused> {
    let mut last: Option<Refused> = None;
    for _ in 0..MEANT_MAX {
        let way = RefCell::new(Way::default());
        let Err(error) = T::deserialize(Traced { value: &value, way: &way }).map(drop) else { break };
        let Way { steps, text } = way.into_inner();
        let field: String = steps.iter().rev().map(Step::to_string).collect();
        let field = field.trim_start_matches('.').to_string();
        if last.as_ref().is_some_and(|last| last.field == field) {
            break;
        }
        let refused = Refused { field, text, why: error.to_string() };
        let place = steps.iter().rev().try_fold(&mut value, |value, step| match step {
            Step::Name(name) => value.get_mut(name),
            Step::Index(index) => value.get_mut(index),
        });
        let Some((place, meant)) = place.and_then(|place| meant(place).map(|meant| (place, meant))) else {
            return Some(refused);
        };
        *place = meant;
        last = Some(refused);
    }
    last
}

/// Normalizes a string or number that is not in its type's format.
fn meant(value: &Value) -> Option<Value> {
    let number = match value {
        Value::String(text) => {
            if let Some(date) = iso_date(text, DateOrder::Unknown).filter(|date| date != text) {
                return Some(date.into());
            }
            if let Ok(whole) = text.trim().parse::<u64>() {
                return Some(whole.into());
            }
            text.trim().parse::<f64>().ok()?
        }
        Value::Number(number) if number.is_f64() => number.as_f64().filter(|number| number.fract() == 0.0)?,
        _ => return None,
    };
    // Any number can stand in for a non-finite one.
    Some(if number.fract() == 0.0 {
        (number as i64).into()
    } else {
        Value::from(if number.is_finite() { number } else { 0.5 })
    })
}

/// The path to an error, innermost first.
#[derive(Default)]
struct Way {
    steps: Vec<Step>,
    /// The innermost value.
    text: Option<String>,
}

enum Step {
    Name(String),
    Index(usize),
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Name(name) => write!(f, ".{name}"),
            Step::Index(index) => write!(f, "[{index}]"),
        }
    }
}

impl Way {
    fn note(&mut self, step: Step, value: &Value) {
        if self.steps.is_empty() {
            self.text = value.as_str().map(String::from);
        }
        self.steps.push(step);
    }
}

/// The field that a serializer was writing when it stopped: the one still open at the end of `text`.
pub fn open_field(text: &[u8]) -> Option<String> {
    /// An object with the name of its field, or a list with the index of its element.
    enum Open {
        Object(Option<String>),
        List(usize),
    }
    let (mut open, mut at) = (Vec::new(), 0);
    while let Some(byte) = text.get(at) {
        at += 1;
        match byte {
            b'{' => open.push(Open::Object(None)),
            b'[' => open.push(Open::List(0)),
            b'}' | b']' => drop(open.pop()),
            b',' => match open.last_mut() {
                Some(Open::Object(name)) => *name = None,
                Some(Open::List(index)) => *index += 1,
                None => {}
            },
            b'"' => {
                let start = at;
                while text.get(at).is_some_and(|byte| *byte != b'"') {
                    at += 1 + usize::from(text[at] == b'\\');
                }
                let read = text.get(start..at).unwrap_or_default();
                if let Some(Open::Object(name @ None)) = open.last_mut() {
                    *name = Some(String::from_utf8_lossy(read).into_owned());
                }
                at += 1;
            }
            _ => {}
        }
    }
    let steps = open.into_iter().map(|open| match open {
        Open::Object(name) => name.map_or(String::new(), |name| format!(".{name}")),
        Open::List(index) => format!("[{index}]"),
    });
    let path: String = steps.collect();
    (!path.is_empty()).then(|| path.trim_start_matches('.').to_string())
}

/// A value that records the path to an error inside it. Data-driven types (maps, enums, flattened structs)
/// are left to `serde_json` and rejected as a whole.
#[derive(Clone, Copy)]
struct Traced<'a> {
    value: &'a Value,
    way: &'a RefCell<Way>,
}

impl<'a> Traced<'a> {
    fn at(self, value: &'a Value) -> Self {
        Traced { value, ..self }
    }

    fn list<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.value {
            Value::Array(elements) => visitor.visit_seq(Elements { whole: self, elements, next: 0 }),
            other => other.deserialize_any(visitor),
        }
    }
}

impl<'a> Deserializer<'a> for Traced<'a> {
    type Error = Error;

    deserializer_methods! {
        'a, self, visitor;
        deserialize_seq | deserialize_tuple(_) | deserialize_tuple_struct(_, _) => self.list(visitor),
        deserialize_newtype_struct(_) => visitor.visit_newtype_struct(self),
        deserialize_any => self.value.deserialize_any(visitor),
        deserialize_option =>
            if self.value.is_null() { visitor.visit_none() } else { visitor.visit_some(self) },
        deserialize_enum(name, variants) => self.value.deserialize_enum(name, variants, visitor),
        deserialize_map => self.value.deserialize_map(visitor),
    }

    fn deserialize_struct<V: Visitor<'a>>(
        self,
        _name: &'static str,
        _fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.value {
            Value::Object(fields) => {
                visitor.visit_map(Fields { whole: self, fields: fields.iter(), current: None })
            }
            _ => self.list(visitor),
        }
    }

    forward_to_deserialize_any! {
        <V: Visitor<'a>>
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct identifier
        ignored_any
    }
}

struct Elements<'a> {
    whole: Traced<'a>,
    elements: &'a [Value],
    next: usize,
}

impl<'a> SeqAccess<'a> for Elements<'a> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let Some(value) = self.elements.get(self.next) else { return Ok(None) };
        let index = self.next;
        self.next += 1;
        let read = seed.deserialize(self.whole.at(value));
        read.map(Some).inspect_err(|_| self.whole.way.borrow_mut().note(Step::Index(index), value))
    }
}

struct Fields<'a> {
    whole: Traced<'a>,
    fields: serde_json::map::Iter<'a>,
    current: Option<(&'a String, &'a Value)>,
}

impl<'a> MapAccess<'a> for Fields<'a> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.current = self.fields.next();
        self.current.map(|(name, _)| seed.deserialize(BorrowedStrDeserializer::new(name))).transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<S::Value, Error> {
        let Some((name, value)) = self.current else {
            return Err(serde::de::Error::custom("a value was requested before its name"));
        };
        let read = seed.deserialize(self.whole.at(value));
        read.inspect_err(|_| self.whole.way.borrow_mut().note(Step::Name(name.clone()), value))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize)]
    #[allow(dead_code)]
    struct Order {
        id: u8,
        items: Option<Vec<Item>>,
        #[serde(default)]
        notes: HashMap<u8, u8>,
    }

    #[derive(Debug, Deserialize)]
    #[allow(dead_code)]
    struct Item {
        price: f64,
    }

    #[test]
    fn the_refused_field_is_found() {
        for (text, expected) in [
            (r#"{"id":1,"items":[{"price":1},{"price":"x"}]}"#, Some("items[1].price")),
            (r#"{"items":[{}],"id":1}"#, Some("items[0]")),
            (r#"{"id":256}"#, Some("id")),
            (r#"{"id":"7","items":[{"price":"NaN"},{"price":"1.5"},{"price":[]}]}"#, Some("items[2].price")),
            (r#"{"notes":{"1":"x"},"id":1}"#, Some("notes")),
            (r#"{"notes":{"1":2},"id":null}"#, Some("id")),
            ("{}", None),
            ("[1,2]", Some("[1]")),
            ("7", None),
            ("{", None),
        ] {
            let refused = serde_json::from_str(text).ok().and_then(refused::<Order>);
            let field = refused.as_ref().map(|refused| refused.field.as_str());
            assert_eq!(field.filter(|field| !field.is_empty()), expected, "{text}");
            let shows_text = refused.is_some_and(|refused| refused.text.is_some());
            assert_eq!(shows_text, text.contains("price\":\"x"), "{text}");
        }
    }

    #[test]
    fn the_field_that_is_being_written_is_found() {
        for (text, expected) in [
            (r#"{"a":{"b":1,"c\"}":[[1],{"d":"#, Some(r#"a.c\"}[1].d"#)),
            (r#"{"a":{"b":1},"c":"x"#, Some("c")),
            (r#"[{"a":1},"#, Some("[1]")),
            (r#"{"a":"\"#, Some("a")),
            ("", None),
            ("{", None),
        ] {
            assert_eq!(open_field(text.as_bytes()).as_deref(), expected, "{text}");
        }
    }
}
