//! Schemas as a registry stores them.

use std::fmt;

/// The language of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// Avro, in JSON.
    Avro,
    /// Protobuf: the text of a .proto file.
    Protobuf,
    /// JSON Schema.
    Json,
}

impl Kind {
    /// The name that registries use.
    pub fn word(self) -> &'static str {
        match self {
            Kind::Avro => "AVRO",
            Kind::Protobuf => "PROTOBUF",
            Kind::Json => "JSON",
        }
    }

    /// Parses a registry's schema type, which defaults to Avro.
    pub(crate) fn from_word(word: Option<&str>) -> Option<Kind> {
        match word {
            None | Some("") => Some(Kind::Avro),
            Some(word) => [Kind::Avro, Kind::Protobuf, Kind::Json]
                .into_iter()
                .find(|kind| kind.word().eq_ignore_ascii_case(word)),
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Kind::Avro => "Avro",
            Kind::Protobuf => "Protobuf",
            Kind::Json => "JSON Schema",
        })
    }
}

/// A registered schema.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Registered {
    /// The id used in messages.
    pub id: u64,
    /// The schema language.
    pub kind: Kind,
    /// The schema text.
    pub text: String,
    /// The transitive references, dependencies first.
    pub references: Vec<Referenced>,
}

/// A schema that another one refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Referenced {
    /// The reference name: a full name in Avro, an imported file in Protobuf.
    pub name: String,
    /// The schema text.
    pub text: String,
}

/// The registry location of a referenced schema.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub struct Reference {
    /// The name used by the referring schema.
    pub name: String,
    /// The subject under which it is registered.
    pub subject: String,
    /// The version within the subject.
    pub version: i32,
}

/// A schema to register.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Draft {
    /// The schema language.
    pub kind: Kind,
    /// The schema text.
    pub text: String,
    /// References that are already registered.
    pub references: Vec<Reference>,
    /// References that must be registered first.
    pub imports: Vec<Import>,
}

/// A referenced schema supplied with the schema that imports it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Import {
    /// The name used by the importing schema.
    pub name: String,
    /// The subject under which it is registered.
    pub subject: String,
    /// The schema.
    pub draft: Draft,
}

impl Import {
    /// A schema imported as `name`.
    pub fn new(name: impl Into<String>, subject: impl Into<String>, draft: Draft) -> Self {
        Import { name: name.into(), subject: subject.into(), draft }
    }
}

impl Draft {
    /// A draft without references.
    pub fn new(kind: Kind, text: impl Into<String>) -> Self {
        Draft { kind, text: text.into(), references: Vec::new(), imports: Vec::new() }
    }

    /// Adds imported schemas.
    #[must_use]
    pub fn importing(mut self, imports: impl IntoIterator<Item = Import>) -> Self {
        self.imports.extend(imports);
        self
    }

    /// Adds references to registered schemas.
    #[must_use]
    pub fn referring_to(mut self, references: impl IntoIterator<Item = Reference>) -> Self {
        self.references.extend(references);
        self
    }
}
