//! How a type deserializes its fields: by name or by position.

use std::fmt;

use serde::de::{DeserializeOwned, Deserializer};
use serde::forward_to_deserialize_any;

use crate::deserializer_methods;

/// The form in which a type expects its fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// By these names, including aliases.
    Names(&'static [&'static str]),
    /// A fixed number, by position.
    Row,
    /// Any number: a list, a map, a flattened struct.
    Any,
}

impl Wanted {
    /// The field names; empty unless fields are read by name.
    pub fn names(self) -> &'static [&'static str] {
        if let Wanted::Names(names) = self { names } else { &[] }
    }
}

/// Finds how `T` expects its fields, by recording what it requests from a deserializer.
pub fn wanted<T: DeserializeOwned>() -> Wanted {
    match T::deserialize(Question) {
        Err(Asked(Wanted::Names([]))) | Ok(_) => Wanted::Any,
        Err(Asked(wanted)) => wanted,
    }
}

struct Question;

#[derive(Debug, thiserror::Error)]
#[error("asked")]
struct Asked(Wanted);

impl serde::de::Error for Asked {
    fn custom<M: fmt::Display>(_message: M) -> Self {
        Asked(Wanted::Any)
    }
}

impl<'de> Deserializer<'de> for Question {
    type Error = Asked;

    deserializer_methods! {
        'de, self, visitor;
        deserialize_any => Err(Asked(Wanted::Any)),
        deserialize_struct(_, fields) => Err(Asked(Wanted::Names(fields))),
        deserialize_newtype_struct(_) => visitor.visit_newtype_struct(self),
        deserialize_tuple(_) | deserialize_tuple_struct(_, _) => Err(Asked(Wanted::Row)),
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct seq map
        enum identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use serde::Deserialize;

    use super::*;

    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Order {
        id: u32,
        #[serde(rename = "unitPrice", alias = "price")]
        unit_price: f64,
    }

    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Wrapped(Order);

    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Flat {
        #[serde(flatten)]
        rest: HashMap<String, String>,
    }

    #[test]
    fn a_type_says_what_it_wants() {
        let Wanted::Names(fields) = wanted::<Order>() else { panic!("a struct has names") };
        assert!(
            fields.contains(&"id") && fields.contains(&"unitPrice") && fields.contains(&"price"),
            "{fields:?}"
        );
        assert_eq!(wanted::<Wrapped>(), wanted::<Order>());
        assert_eq!(wanted::<(u8, String)>(), Wanted::Row);
        assert_eq!(wanted::<Flat>(), Wanted::Any);
        assert_eq!(wanted::<Vec<String>>(), Wanted::Any);
    }
}
