//! Plans as bytes: `{"version": 1, "deep": [..], "plan": ..}` in JSON, in one frame of Zstandard.
//!
//! JSON readers limit nesting, and types nest more deeply. What lies too deep moves to the list `deep`, and
//! `{"$deep": position}` takes its place.

use std::io::{Read, Write};

use flott_schema::{Error, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Rises when a plan would be misread by the version before. A field with a default needs no new version.
const VERSION: u64 = 1;
const JSON_BYTES_MAX: u64 = 256 << 20;
const LEVEL: i32 = 9;
/// A plan repeats a long list megabytes later. Every decoder accepts this window.
const WINDOW_LOG: u32 = 27;
const DEEP: &str = "$deep";
/// The levels of one piece of JSON, and of all together.
const PIECE_DEPTH_MAX: usize = 100;
const DEPTH_MAX: usize = 20_000;

pub fn damaged(why: impl std::fmt::Display) -> Error {
    Error::bad_input(format!("the stored plan is damaged: {why}")).with_remedy("use another snapshot")
}

fn children(value: &mut Value) -> Vec<&mut Value> {
    match value {
        Value::Array(items) => items.iter_mut().collect(),
        Value::Object(fields) => fields.values_mut().collect(),
        _ => Vec::new(),
    }
}

fn cut(value: &mut Value, depth: usize, deep: &mut Vec<Value>) {
    if depth < PIECE_DEPTH_MAX {
        return children(value).into_iter().for_each(|child| cut(child, depth + 1, deep));
    }
    cut(value, 0, deep);
    deep.push(std::mem::replace(value, json!({ DEEP: deep.len() })));
}

fn join(value: &mut Value, depth: usize, deep: &mut [Value]) -> Result<()> {
    if let Some(at) = value.get(DEEP) {
        let piece = at.as_u64().and_then(|at| deep.get_mut(at as usize)).filter(|_| depth < DEPTH_MAX);
        *value = piece.ok_or_else(|| damaged("a part is missing"))?.take();
    }
    children(value).into_iter().try_for_each(|child| join(child, depth + 1, deep))
}

pub fn compress(json: &[u8]) -> Result<Vec<u8>> {
    let write = || {
        let mut encoder = zstd::Encoder::new(Vec::new(), LEVEL)?;
        encoder.window_log(WINDOW_LOG)?;
        encoder.long_distance_matching(true)?;
        encoder.include_checksum(true)?;
        encoder.set_pledged_src_size(Some(json.len() as u64))?;
        encoder.write_all(json)?;
        encoder.finish()
    };
    write().map_err(|error| Error::io("compressing the plan", error))
}

pub fn encode(plan: &impl Serialize) -> Result<Vec<u8>> {
    let (mut plan, mut deep) = (serde_json::to_value(plan)?, Vec::new());
    cut(&mut plan, 0, &mut deep);
    let mut whole = json!({ "version": VERSION });
    (whole["deep"], whole["plan"]) = (deep.into(), plan);
    match serde_json::to_vec(&whole)? {
        json if json.len() as u64 <= JSON_BYTES_MAX => compress(&json),
        _ => Err(Error::user(format!("the plan takes more than {} MiB", JSON_BYTES_MAX >> 20))
            .with_remedy("split the job")),
    }
}

pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let mut json = Vec::new();
    let decoder = zstd::Decoder::new(bytes).map_err(damaged)?;
    decoder.take(JSON_BYTES_MAX).read_to_end(&mut json).map_err(damaged)?;
    let mut whole: serde_json::Map<String, Value> = serde_json::from_slice(&json).map_err(damaged)?;
    let version = whole.get("version").and_then(Value::as_u64).ok_or_else(|| damaged("it has no version"))?;
    if version > VERSION {
        return Err(Error::configuration(format!(
            "the stored plan has version {version}, but this Flott reads versions up to {VERSION}"
        ))
        .with_remedy("use the release that wrote it, or a later one"));
    }
    let (Some(mut plan), Some(Value::Array(mut deep))) = (whole.remove("plan"), whole.remove("deep")) else {
        return Err(damaged("a part is missing"));
    };
    join(&mut plan, 0, &mut deep)?;
    serde_json::from_value(plan).map_err(|error| {
        Error::bad_input(format!(
            "the stored plan cannot be read: {error}; if a later release of Flott wrote it, use that one"
        ))
    })
}

#[cfg(test)]
mod tests {
    use flott_types::{Column, Type};

    use super::*;

    #[test]
    fn the_deepest_types_come_back() {
        let deep = (0..150).fold(Type::Int, |ty, _| Type::Row(vec![Column::new(DEEP, ty)]));
        assert_eq!(decode::<Type>(&encode(&deep).unwrap()).unwrap(), deep);
    }

    #[test]
    fn every_damaged_or_missing_byte_is_noticed() {
        let plan = vec![Type::Decimal(10, 2), Type::Array(Box::new(Type::String))];
        let bytes = encode(&plan).unwrap();
        for at in 0..bytes.len() {
            assert!(decode::<Vec<Type>>(&bytes[..at]).unwrap_err().to_string().contains("damaged"));
            for bit in 0..8 {
                let mut changed = bytes.clone();
                changed[at] ^= 1 << bit;
                assert!(decode::<Vec<Type>>(&changed).map_or(true, |read| read == plan), "{at} {bit}");
            }
        }
    }

    #[test]
    fn a_later_plan_and_a_circle_of_parts_are_refused() {
        let refusal =
            |json: &str| decode::<Type>(&compress(json.as_bytes()).unwrap()).unwrap_err().to_string();
        assert!(refusal(r#"{"version":2}"#).contains("has version 2, but this Flott reads versions up to 1"));
        assert!(refusal(r#"{"version":1,"deep":[],"plan":"Variant"}"#).contains("a later release"));
        let circle = r#"{"version":1,"deep":[{"Array":{"$deep":0}}],"plan":{"$deep":0}}"#;
        assert!(refusal(circle).contains("cannot be read"));
    }
}
