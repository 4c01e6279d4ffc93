//! The OpenAPI description, generated from the route table. Response schemas are derived from the test
//! samples (`shapes.json`, which a test checks and writes).

use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use super::body::Body;
use super::entry::Entry;
use super::table::ENTRIES;

/// Keyed by method and path, as in the route table.
const SHAPES: &str = include_str!("shapes.json");

static DOCUMENT: LazyLock<Body> = LazyLock::new(|| Body::of(&make()));

/// `/openapi.json`.
pub(super) fn document() -> &'static Body {
    &DOCUMENT
}

fn make() -> Value {
    let shapes: Map<String, Value> = serde_json::from_str(SHAPES).expect("a test has written it");
    let mut paths = Map::new();
    for entry in ENTRIES.iter().filter(|entry| !entry.is_absent) {
        let shape = shapes.get(&format!("{} {}", entry.method, entry.path));
        let path = paths.entry(template(entry.path)).or_insert_with(|| json!({}));
        path[entry.method.to_lowercase()] = operation(entry, shape);
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Flott",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Flink's REST API v1, as far as it is there, and what is Flott's own. Each path also answers below /v1.",
        },
        "servers": [{ "url": "." }],
        "paths": paths,
        "components": {
            "schemas": {
                "Errors": {
                    "type": "object",
                    "properties": { "errors": { "type": "array", "items": { "type": "string" } } },
                },
            },
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
        },
        "security": [{}, { "token": [] }],
    })
}

/// `/jobs/{jobid}`.
fn template(path: &str) -> String {
    let part =
        |part: &str| part.strip_prefix(':').map_or_else(|| part.to_owned(), |name| format!("{{{name}}}"));
    path.split('/').map(part).collect::<Vec<_>>().join("/")
}

fn operation(entry: &Entry, shape: Option<&Value>) -> Value {
    let text = json!({ "type": "string" });
    let names = entry.path.split('/').filter_map(|part| part.strip_prefix(':'));
    let in_path = names.map(|name| json!({ "name": name, "in": "path", "required": true, "schema": text }));
    let in_query = entry.parameters.iter().map(|name| json!({ "name": name, "in": "query", "schema": text }));
    let content = match entry.is_text {
        true => json!({ "text/plain": { "schema": text } }),
        false => json!({ "application/json": { "schema": shape.unwrap_or(&json!({})) } }),
    };
    let errors = json!({ "application/json": { "schema": { "$ref": "#/components/schemas/Errors" } } });
    let mut operation = json!({
        "summary": entry.what,
        "tags": [entry.path.split('/').nth(1)],
        "parameters": in_path.chain(in_query).collect::<Vec<_>>(),
        "responses": {
            "2XX": { "description": "The answer", "content": content },
            "default": { "description": "Why there is none", "content": errors },
        },
    });
    if !entry.fields.is_empty() {
        let fields: Map<String, Value> =
            entry.fields.iter().map(|name| ((*name).to_owned(), json!({}))).collect();
        let body = json!({ "type": "object", "properties": fields });
        operation["requestBody"] = json!({ "content": { "application/json": { "schema": body } } });
    }
    operation
}
