//! Checks the OpenAPI schemas against all samples in `testdata/rest`, which other tests compare with real
//! responses. `UPDATE=1` rewrites the schemas; run the test again afterwards.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::{Map, Value, json};

use crate::rest::entry::Entry;
use crate::rest::openapi;
use crate::rest::path::segments;
use crate::rest::table::ENTRIES;

/// The entry that matches a request such as `GET /jobs/overview?a=b`.
fn entry_of(request: &str) -> Option<&'static Entry> {
    let (method, path) = request.split_once(' ')?;
    let parts = segments(path.split('?').next()?, "/").ok()??;
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    ENTRIES.iter().find(|entry| entry.method == method && entry.fits(&parts))
}

/// Samples of successful responses, by entry.
fn samples() -> BTreeMap<String, Vec<Value>> {
    let folder = PathBuf::from(flott_testing::crate_folder()).join("testdata/rest");
    let mut samples: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for file in std::fs::read_dir(folder).unwrap() {
        let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
        let mut sample: Value = serde_json::from_str(&text).unwrap();
        if sample["status"].as_u64().unwrap() < 300 {
            let request = sample["request"].as_str().unwrap();
            let entry = entry_of(request).unwrap_or_else(|| panic!("no entry for {request}"));
            let known = samples.entry(format!("{} {}", entry.method, entry.path)).or_default();
            known.push(sample["answer"].take());
        }
    }
    samples
}

fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// Whether a name is data: an id, or the key of a setting.
fn is_data(name: &str) -> bool {
    name.contains('.') || (name.len() == 32 && name.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// The schema that these values have in common.
fn shape(values: &[&Value]) -> Value {
    let mut kinds: Vec<&str> = values.iter().map(|value| kind(value)).collect();
    kinds.sort_unstable();
    kinds.dedup();
    if kinds.contains(&"number") {
        kinds.retain(|kind| *kind != "integer");
    }
    let mut schema = Map::new();
    match kinds.as_slice() {
        [] => return json!({}),
        [one] => schema.insert("type".into(), json!(one)),
        several => schema.insert("type".into(), json!(several)),
    };
    let items: Vec<&Value> = values.iter().filter_map(|value| value.as_array()).flatten().collect();
    if !items.is_empty() {
        schema.insert("items".into(), shape(&items));
    }
    let mut fields: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
    for (name, value) in values.iter().filter_map(|value| value.as_object()).flatten() {
        fields.entry(name).or_default().push(value);
    }
    if fields.keys().any(|name| is_data(name)) {
        let all: Vec<&Value> = fields.into_values().flatten().collect();
        schema.insert("additionalProperties".into(), shape(&all));
    } else if !fields.is_empty() {
        let fields = fields.into_iter().map(|(name, values)| (name.to_owned(), shape(&values)));
        schema.insert("properties".into(), fields.collect::<Map<_, _>>().into());
    }
    Value::Object(schema)
}

/// Describes where a value violates a schema.
fn unfit(schema: &Value, value: &Value, place: &str) -> Option<String> {
    let is_kind = |known: &Value| known == kind(value) || (known == "number" && value.is_number());
    let fits = match &schema["type"] {
        Value::Null => true,
        Value::Array(kinds) => kinds.iter().any(is_kind),
        one => is_kind(one),
    };
    if !fits {
        return Some(format!("{place} is {value}, not {}", schema["type"]));
    }
    match value {
        Value::Array(items) => {
            items.iter().find_map(|item| unfit(&schema["items"], item, &format!("{place}[]")))
        }
        Value::Object(fields) => fields.iter().find_map(|(name, value)| {
            let place = format!("{place}.{name}");
            let known = schema["properties"].get(name).or(schema.get("additionalProperties"));
            known.map_or_else(
                || Some(format!("{place} is not described")),
                |known| unfit(known, value, &place),
            )
        }),
        _ => None,
    }
}

/// Checks a response against the served description.
pub(super) fn conforms(request: &str, answer: &Value) {
    let document: Value = serde_json::from_slice(&openapi::document().0).unwrap();
    let Some(entry) = entry_of(request) else { panic!("{request} is in no table") };
    let path = entry
        .path
        .split('/')
        .map(|part| part.strip_prefix(':').map_or(part.into(), |it| format!("{{{it}}}")));
    let operation = &document["paths"][path.collect::<Vec<_>>().join("/")][entry.method.to_lowercase()];
    let schema = &operation["responses"]["2XX"]["content"]["application/json"]["schema"];
    assert!(schema.is_object(), "{request} is not described");
    if let Some(wrong) = unfit(schema, answer, "answer") {
        panic!(
            "/openapi.json does not describe the answer to {request}: {wrong}; UPDATE=1 writes its shapes"
        );
    }
}

#[test]
fn the_shapes_are_those_of_the_samples_and_no_path_is_without() {
    let samples = samples();
    let shapes: Map<String, Value> = samples
        .iter()
        .map(|(entry, values)| (entry.clone(), shape(&values.iter().collect::<Vec<_>>())))
        .collect();
    let found = serde_json::to_string(&shapes).unwrap().replace("},\"", "},\n\"") + "\n";
    let path = PathBuf::from(flott_testing::crate_folder()).join("src/rest/shapes.json");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &found).unwrap();
    }
    let known = std::fs::read_to_string(&path).unwrap();
    assert!(known == found, "{} is not what the samples give; UPDATE=1 writes it", path.display());
    let told =
        ENTRIES.iter().filter(|entry| !entry.is_text && !entry.is_absent && entry.path != "/openapi.json");
    let names = told.map(|entry| format!("{} {}", entry.method, entry.path));
    let missing: Vec<String> = names.filter(|name| !samples.contains_key(name)).collect();
    assert!(missing.is_empty(), "paths without a sample of their answer: {missing:#?}");
}

#[test]
fn no_entry_hides_another() {
    let filled = |part: &str| match part {
        ":checkpointid" | ":subtaskindex" | ":attempt" | ":token" => "1".into(),
        ":jarid" => "1".repeat(64),
        id if id.starts_with(':') => "1".repeat(32),
        word => word.to_owned(),
    };
    for entry in ENTRIES {
        let parts: Vec<String> = entry.path.split('/').skip(1).map(filled).collect();
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let found = ENTRIES.iter().find(|other| other.method == entry.method && other.fits(&parts)).unwrap();
        assert_eq!(found.path, entry.path, "{}", entry.method);
        let read = entry.read(&parts);
        assert!(read.is_ok() != entry.is_absent, "{} {}: {read:?}", entry.method, entry.path);
    }
}
