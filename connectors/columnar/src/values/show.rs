//! Human-readable rows for errors and dead letters.

use std::fmt::{self, Write};

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};

use super::column::Column;
use super::read::At;

/// Enough bytes to identify a row.
const TEXT_BYTES_MAX: usize = 2000;

/// The row as text: `{id: 7, name: "x"}`.
#[cold]
pub fn shown(column: &Column<'_>, row: usize) -> String {
    Shown::deserialize(At { column, row }).map_or_else(|error| error.to_string(), |shown| shown.0)
}

struct Shown(String);

impl<'de> Deserialize<'de> for Shown {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Show)
    }
}

struct Show;

fn text<E>(value: impl fmt::Display) -> Result<Shown, E> {
    Ok(Shown(value.to_string()))
}

macro_rules! as_they_are {
    ($($method:ident: $type:ty),*) => {
        $(fn $method<E>(self, value: $type) -> Result<Shown, E> {
            text(value)
        })*
    };
}

impl<'de> Visitor<'de> for Show {
    type Value = Shown;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    as_they_are! { visit_bool: bool, visit_i64: i64, visit_i128: i128, visit_u64: u64, visit_f64: f64 }

    fn visit_unit<E>(self) -> Result<Shown, E> {
        text("null")
    }

    fn visit_str<E>(self, value: &str) -> Result<Shown, E> {
        let head: String = value.chars().take(100).collect();
        text(format!("{head:?}{}", if head.len() < value.len() { ".." } else { "" }))
    }

    fn visit_bytes<E>(self, value: &[u8]) -> Result<Shown, E> {
        text(format!("{} bytes", value.len()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Shown, A::Error> {
        let mut all = String::from("[");
        while all.len() < TEXT_BYTES_MAX
            && let Some(Shown(item)) = items.next_element()?
        {
            let comma = if all.len() > 1 { ", " } else { "" };
            // Writing to a string cannot fail.
            let _ = write!(all, "{comma}{item}");
        }
        Ok(Shown(all + "]"))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Shown, A::Error> {
        let mut all = String::from("{");
        while all.len() < TEXT_BYTES_MAX
            && let Some(Shown(key)) = entries.next_key()?
        {
            let Shown(value) = entries.next_value()?;
            let comma = if all.len() > 1 { ", " } else { "" };
            let _ = write!(all, "{comma}{}: {value}", key.trim_matches('"'));
        }
        Ok(Shown(all + "}"))
    }
}
