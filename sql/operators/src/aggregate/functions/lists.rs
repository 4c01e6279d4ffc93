//! Aggregates whose result has all their values.

use flott_schema::{Error, Result};
use flott_types::Type;

use super::bag::{self, Bag};
use super::words::{add_i64, i64_at, set_size, size_at};
use crate::aggregate::Aggregate;
use crate::aggregate::arguments::Packed::{self, Argument, Scalar, Text, UnlessNull};
use crate::aggregate::arguments::field;
use crate::aggregate::function::{Definition, Empty, Growth, Kept, Retraction};
use crate::row::token::{NULL, pairs, put_bytes, put_int, take_bytes, take_int};

pub const FUNCTIONS: &[Definition] = &[LISTAGG, ARRAY_AGG, COLLECT, JSON_ARRAYAGG, JSON_OBJECTAGG];

/// Of a ROW of the text and the separator before it.
const LISTAGG: Definition = Definition {
    usage: "(text) or (text, 'separator')",
    pack: |written, _| {
        let separator = match written {
            [_] => Text(","),
            [_, separator] if separator.is_string_literal => Argument(1),
            _ => return None,
        };
        (written[0].ty == Type::String)
            .then(|| UnlessNull(0, Scalar("ROW", vec![Argument(0), separator]).into()))
    },
    is_ordered: true,
    growth: Growth::Always,
    retraction: Retraction::Replay(Kept::All),
    ..Definition::new("ListAgg", &["LISTAGG"], text, |_| Ok(Box::new(Joined { is_json: false })))
};

/// Of a ROW of the item, so that an item can be NULL.
const ARRAY_AGG: Definition = Definition {
    id: "ArrayAgg",
    names: &["ARRAY_AGG"],
    usage: "",
    pack: |written, ignores_nulls| {
        let [_] = written else { return None };
        let item = Scalar("ROW", vec![Argument(0)]);
        Some(if ignores_nulls { UnlessNull(0, item.into()) } else { item })
    },
    has_null_treatment: true,
    result: |row| field(row, 0).map(|item| Type::Array(item.into())),
    open: |_| Ok(Box::new(Array)),
    ..LISTAGG
};

const COLLECT: Definition = Definition {
    empty: Empty::Map,
    is_ordered: true,
    growth: Growth::Always,
    ..Definition::new(
        "Collect",
        &["COLLECT"],
        |ty| (*ty != Type::Null).then(|| Type::Map(ty.clone().into(), Type::Int.into())),
        |_| Ok(Box::new(Collect)),
    )
};

/// Of JSON text. The parser appends an argument to both JSON functions: whether NULL values are absent.
const JSON_ARRAYAGG: Definition = Definition {
    id: "JsonArrayAgg",
    names: &["JSON_ARRAYAGG"],
    usage: "(value)",
    pack: |written, _| {
        let [_, is_absent] = written else { return None };
        Some(if is_absent.is_true { json(0) } else { json_or_null(0) })
    },
    empty: Empty::Text("[]"),
    open: |_| Ok(Box::new(Joined { is_json: true })),
    ..LISTAGG
};

/// Of a ROW of the JSON texts of key and value.
pub const JSON_OBJECTAGG: Definition = Definition {
    usage: "(KEY text VALUE value)",
    pack: |written, _| {
        let [key, _, is_absent] = written else { return None };
        let member = Scalar("ROW", vec![json(0), json_or_null(1)]);
        (key.ty == Type::String)
            .then(|| if is_absent.is_true { UnlessNull(1, member.into()) } else { member })
    },
    empty: Empty::Text("{}"),
    growth: Growth::Always,
    retraction: Retraction::Replay(Kept::All),
    ..Definition::new("JsonObjectAgg", &["JSON_OBJECTAGG"], text, |_| Ok(Box::new(JsonObject)))
};

/// The same, but its result is the message of its error. No query names it.
pub const UNCHECKED_JSON_OBJECTAGG: Definition = Definition {
    id: "UncheckedJsonObjectAgg",
    open: |_| Ok(Box::new(UncheckedJsonObject)),
    ..JSON_OBJECTAGG
};

fn text(_argument: &Type) -> Option<Type> {
    Some(Type::String)
}

fn json(argument: usize) -> Packed {
    Scalar("JSON_STRING", vec![Argument(argument)])
}

fn json_or_null(argument: usize) -> Packed {
    Scalar("COALESCE", vec![json(argument), Text("null")])
}

/// Characters of a key that an error shows.
const SHOWN_MAX: usize = 100;

/// The fields of an encoded ROW.
#[inline]
pub fn fields(mut row: &[u8]) -> &[u8] {
    take_int(&mut row);
    row
}

/// `LISTAGG` or `JSON_ARRAYAGG`. The state is the length of the first separator, then each separator and its text.
pub struct Joined {
    pub is_json: bool,
}

impl Aggregate for Joined {
    #[inline]
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        let mut value = if self.is_json { value } else { fields(value) };
        let text = take_bytes(&mut value);
        let separator = if self.is_json { b"," } else { take_bytes(&mut value) };
        if state.is_empty() {
            state.resize(4, 0);
            set_size(state, 0, separator.len());
        }
        state.extend_from_slice(separator);
        state.extend_from_slice(text);
        Ok(())
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        state.extend_from_slice(&later[4..]);
        Ok(())
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        match (!state.is_empty()).then(|| &state[4 + size_at(state, 0)..]) {
            text if self.is_json => put_bytes(&[b"[", text.unwrap_or_default(), b"]"].concat(), to),
            Some(text) => put_bytes(text, to),
            None => to.push(NULL),
        }
        Ok(())
    }
}

/// `ARRAY_AGG`. The state is a count and the items.
pub struct Array;

impl Array {
    #[inline]
    fn append(state: &mut Vec<u8>, count: i64, items: &[u8]) -> Result<()> {
        if state.is_empty() {
            state.resize(8, 0);
        }
        add_i64(state, 0, count);
        state.extend_from_slice(items);
        Ok(())
    }
}

impl Aggregate for Array {
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        Self::append(state, 1, fields(value))
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        Self::append(state, i64_at(later, 0), &later[8..])
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        if state.is_empty() {
            to.push(NULL);
        } else {
            put_int(i64_at(state, 0), to);
            to.extend_from_slice(&state[8..]);
        }
        Ok(())
    }
}

/// The state is a counted bag.
pub struct Collect;

impl Aggregate for Collect {
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        Bag::Counted.add(state, value, 1).map(drop)
    }

    fn retract(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        Bag::Counted.remove(state, value).map(drop)
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        Bag::Counted.add_all(state, later)
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        put_int(bag::distinct(state)? as i64, to);
        Bag::Counted.each(state, |value, count| {
            if count > i32::MAX.into() {
                return Err(Error::bad_input("a count of COLLECT overflows INT")
                    .with_remedy("use GROUP BY and COUNT"));
            }
            to.extend_from_slice(value);
            put_int(count, to);
            Ok(())
        })
    }
}

/// `JSON_OBJECTAGG`, whose result is sorted by key. The state is the pairs of texts.
pub struct JsonObject;

impl Aggregate for JsonObject {
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        if fields(value)[0] == NULL {
            return Err(null_key());
        }
        self.combine(state, fields(value))
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        state.extend_from_slice(later);
        Ok(())
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        let mut members = Vec::from_iter(pairs(state));
        // The closing quote is no part of a key's order.
        members.sort_unstable_by_key(|(key, _)| &key[..key.len().saturating_sub(1)]);
        if let Some(twice) = members.windows(2).find(|two| two[0].0 == two[1].0) {
            let key = String::from_utf8_lossy(twice[0].0);
            return Err(Error::bad_input(format!(
                "JSON_OBJECTAGG gets the key {key:.SHOWN_MAX$} twice in one group; deduplicate its rows first"
            )));
        }
        let mut text = Vec::with_capacity(state.len() + 2);
        text.push(b'{');
        for (at, (key, value)) in members.into_iter().enumerate() {
            text.extend((at > 0).then_some(b','));
            text.extend_from_slice(key);
            text.push(b':');
            text.extend_from_slice(value);
        }
        text.push(b'}');
        put_bytes(&text, to);
        Ok(())
    }
}

fn null_key() -> Error {
    Error::bad_input("a key of JSON_OBJECTAGG is NULL")
        .with_remedy("filter such rows out, or give the key a default with COALESCE")
}

/// A NULL key is stored as an empty one, which no JSON text is.
struct UncheckedJsonObject;

impl Aggregate for UncheckedJsonObject {
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        if fields(value)[0] != NULL {
            return JsonObject.add(state, value);
        }
        (0..2).for_each(|_| put_bytes(&[], state));
        Ok(())
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        JsonObject.combine(state, later)
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        let has_null = pairs(state).any(|(key, _)| key.is_empty());
        if let Err(error) = if has_null { Err(null_key()) } else { JsonObject.result(state, to) } {
            put_bytes(error.to_string().as_bytes(), to);
        }
        Ok(())
    }
}
