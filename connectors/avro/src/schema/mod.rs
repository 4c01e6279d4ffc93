//! Schemas.
//!
//! `graph`: the types of a schema. `parse`: parses JSON into the graph. `inline`: inlines referenced schemas.
//! `canonical`: the fingerprint. `normal`: the text that Java writes.

mod canonical;
pub mod graph;
mod inline;
mod normal;
mod parse;
#[cfg(test)]
mod tests;

use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

use flott_registry::Registered;
use flott_schema::{Error, Result};
use serde_json::Value as Json;

use graph::Graph;

/// An Avro schema.
///
/// ```
/// use flott_avro::Schema;
/// let schema: Schema = r#"{"type":"record","name":"Click","namespace":"com.acme","fields":[{"name":"user","type":"string"}]}"#.parse()?;
/// assert_eq!(schema.name(), "com.acme.Click");
/// # Ok::<(), flott_schema::Error>(())
/// ```
#[derive(Clone)]
pub struct Schema(Arc<ParsedSchema>);

struct ParsedSchema {
    text: String,
    graph: Graph,
    fingerprint: [u8; 8],
}

impl Schema {
    /// Parses a schema that uses names defined in `references`.
    pub fn with_references(text: &str, references: &[&str]) -> Result<Schema> {
        Schema::read(text, references).map_err(|why| Error::configuration(format!("Avro schema: {why}")))
    }

    /// Reads a schema file, usually `.avsc`.
    pub fn from_file(path: impl AsRef<Path>) -> Result<Schema> {
        let path = path.as_ref();
        let text = std::fs::read_to_string(path)
            .map_err(|error| Error::io(format!("schema '{}'", path.display()), error))?;
        text.parse::<Schema>().map_err(|error| error.at(path.display().to_string()))
    }

    /// Parses a schema from a registry.
    pub(crate) fn registered(schema: &Registered) -> Result<Schema, String> {
        if schema.kind != flott_registry::Kind::Avro {
            return Err(format!("it is in {}, not Avro; choose that format", schema.kind));
        }
        let references: Vec<&str> = schema.references.iter().map(|other| other.text.as_str()).collect();
        Schema::read(&schema.text, &references)
    }

    fn read(text: &str, references: &[&str]) -> Result<Schema, String> {
        let json = read_json(text)?;
        let references: Vec<Json> =
            references.iter().map(|text| read_json(text)).collect::<Result<_, _>>()?;
        let graph = parse::parse(&json, &references)?;
        let text = match references.is_empty() {
            true if text.starts_with(['{', '[', '"']) => text.to_string(),
            true => json.to_string(),
            false => inline::inline(&json, &references).to_string(),
        };
        let fingerprint = canonical::fingerprint(&graph);
        Ok(Schema(Arc::new(ParsedSchema { text, graph, fingerprint })))
    }

    /// The schema as JSON, with all references inlined.
    pub fn text(&self) -> &str {
        &self.0.text
    }

    /// The same schema with the text that Avro's Java library writes. Some registries give each text its own
    /// id, and the id is part of a message's key.
    pub fn normalized(&self) -> Result<Schema> {
        let text = normal::text(self.text());
        text.map_err(|error| Error::configuration(format!("Avro schema: {error}")))?.parse()
    }

    /// The full name of the root record, or else the root type's name.
    pub fn name(&self) -> &str {
        let shape = self.0.graph.shape(self.0.graph.root);
        shape.name().map_or(shape.kind(), |name| &name.full)
    }

    /// Avro's 64-bit fingerprint, used in the single-object prefix.
    pub fn fingerprint(&self) -> [u8; 8] {
        self.0.fingerprint
    }

    #[doc(hidden)]
    pub fn graph(&self) -> &Graph {
        &self.0.graph
    }
}

/// Also accepts a bare unquoted name such as `string`, which some registries return.
fn read_json(text: &str) -> Result<Json, String> {
    let is_word = !text.is_empty()
        && text.trim().bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._".contains(&byte));
    if is_word {
        return Ok(Json::String(text.trim().into()));
    }
    serde_json::from_str(text).map_err(|error| format!("it is not JSON: {error}"))
}

impl FromStr for Schema {
    type Err = Error;

    fn from_str(text: &str) -> Result<Schema> {
        Schema::with_references(text, &[])
    }
}

impl fmt::Debug for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Schema").field(&self.0.text).finish()
    }
}

impl PartialEq for Schema {
    fn eq(&self, other: &Self) -> bool {
        self.0.text == other.0.text
    }
}
