//! Inlines referenced schemas into one document.

use std::collections::HashMap;

use serde_json::{Map, Value as Json};

use super::parse::{full_name, plain};

type Definitions = HashMap<String, Json>;

/// Returns `schema` with each definition from `before` inlined at its first use.
pub fn inline(schema: &Json, before: &[Json]) -> Json {
    let mut definitions = Definitions::new();
    for other in before {
        flatten(other, "", &mut definitions);
    }
    let mut schema = flatten(schema, "", &mut definitions);
    expand(&mut schema, &mut definitions);
    schema
}

fn is_definition(object: &Map<String, Json>) -> bool {
    matches!(object.get("type").and_then(Json::as_str), Some("record" | "error" | "enum" | "fixed"))
}

/// Visits the types nested in a type.
fn each_part(object: &mut Map<String, Json>, mut change: impl FnMut(&mut Json)) {
    for key in ["type", "items", "values"] {
        let is_keyword = |part: &Json| {
            matches!(part.as_str(), Some("record" | "error" | "enum" | "fixed" | "array" | "map"))
        };
        if let Some(part) = object.get_mut(key).filter(|part| key != "type" || !is_keyword(part)) {
            change(part);
        }
    }
    let fields = object.get_mut("fields").and_then(Json::as_array_mut).into_iter().flatten();
    fields.filter_map(|field| field.get_mut("type")).for_each(change);
}

/// Extracts a schema's definitions, replacing them with their full names.
fn flatten(schema: &Json, space: &str, definitions: &mut Definitions) -> Json {
    match schema {
        Json::String(name) if plain(name).is_none() => Json::String(full_name(name, space)),
        Json::Array(branches) => branches.iter().map(|branch| flatten(branch, space, definitions)).collect(),
        Json::Object(object) => {
            let mut object = object.clone();
            let name = object.get("name").and_then(Json::as_str).filter(|_| is_definition(&object));
            let full = name
                .map(|name| full_name(name, object.get("namespace").and_then(Json::as_str).unwrap_or(space)));
            let inner = full
                .as_deref()
                .map_or(space, |full| full.rsplit_once('.').map_or("", |(space, _)| space))
                .to_string();
            each_part(&mut object, |part| *part = flatten(part, &inner, definitions));
            let Some(full) = full else { return Json::Object(object) };
            object.insert("name".into(), Json::String(full.rsplit('.').next().unwrap_or(&full).into()));
            object.insert("namespace".into(), Json::String(inner));
            definitions.insert(full.clone(), Json::Object(object));
            Json::String(full)
        }
        other => other.clone(),
    }
}

/// Inlines each definition at the first use of its name.
fn expand(schema: &mut Json, definitions: &mut Definitions) {
    if let Json::String(name) = schema
        && let Some(definition) = definitions.remove(name.as_str())
    {
        *schema = definition;
    }
    match schema {
        Json::Array(branches) => branches.iter_mut().for_each(|branch| expand(branch, definitions)),
        Json::Object(object) => each_part(object, |part| expand(part, definitions)),
        _ => {}
    }
}
