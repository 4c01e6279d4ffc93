//! A message, and the files that define it.
//!
//! `compile`: `.proto` files to descriptors. `known`: files built into registries.

mod compile;
mod known;

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use flott_registry::{Draft, Import, Kind, Registered};
use flott_schema::{Error, Result};
use prost_reflect::{DescriptorPool, MessageDescriptor};

pub(crate) use compile::{Compiled, Source};

/// A Protobuf message type and its dependencies.
///
/// ```
/// use flott_protobuf::Schema;
/// let schema = Schema::from_text(r#"syntax = "proto3"; package acme; message Click { string user = 1; }"#, "acme.Click")?;
/// assert_eq!(schema.name(), "acme.Click");
/// # Ok::<(), flott_schema::Error>(())
/// ```
#[derive(Clone)]
pub struct Schema(Arc<CompiledSchema>);

struct CompiledSchema {
    message: MessageDescriptor,
    /// The message's file comes last. Empty for a descriptor set.
    sources: Vec<Source>,
}

impl Schema {
    /// Loads a message from a `.proto` file, with imports resolved next to it. `message` is the full name,
    /// such as `acme.Order`, or the short name.
    pub fn from_file(path: impl AsRef<Path>, message: &str) -> Result<Schema> {
        let path = path.as_ref();
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        Schema::from_file_in(path, [folder], message)
    }

    /// Like `from_file`, with include directories for imports.
    pub fn from_file_in<P: AsRef<Path>>(
        path: impl AsRef<Path>,
        folders: impl IntoIterator<Item = P>,
        message: &str,
    ) -> Result<Schema> {
        let path = path.as_ref();
        let compiled = compile::file(path, folders)
            .map_err(|why| Error::configuration(format!("Protobuf schema: {why}")));
        Schema::find(compiled?, message)
    }

    /// Loads a message from `.proto` source that imports only Google's and Confluent's built-in types.
    pub fn from_text(text: &str, message: &str) -> Result<Schema> {
        let compiled = compile::text(text, &[])
            .map_err(|why| Error::configuration(format!("Protobuf schema: {why}")))?;
        Schema::find(compiled, message)
    }

    /// Loads a message from a descriptor set, as written by `protoc --include_imports --descriptor_set_out`.
    /// Such a schema cannot be registered.
    pub fn from_descriptor_set(set: &[u8], message: &str) -> Result<Schema> {
        let pool = DescriptorPool::decode(set).map_err(|error| {
            Error::configuration(format!(
                "Protobuf descriptor set: {error}; was it written with --include_imports?"
            ))
        })?;
        Schema::find(Compiled { pool, file: None, sources: Vec::new() }, message)
    }

    fn find(compiled: Compiled, name: &str) -> Result<Schema> {
        let named: Vec<MessageDescriptor> =
            compiled.pool.all_messages().filter(|message| message.name() == name).collect();
        let message = compiled.pool.get_message_by_name(name).or_else(|| match &named[..] {
            [only] => Some(only.clone()),
            _ => None,
        });
        let Some(message) = message else {
            let own = compiled.pool.all_messages().filter(|message| {
                !message.is_map_entry() && !message.full_name().starts_with("google.protobuf.")
            });
            let own: Vec<String> = own.take(20).map(|message| message.full_name().to_string()).collect();
            return Err(Error::configuration(format!(
                "Protobuf schema: there is no message '{name}'; there are: {}",
                own.join(", ")
            )));
        };
        Ok(Schema(Arc::new(CompiledSchema { message, sources: compiled.sources })))
    }

    /// The full name of the message.
    pub fn name(&self) -> &str {
        self.0.message.full_name()
    }

    pub(crate) fn message(&self) -> &MessageDescriptor {
        &self.0.message
    }

    /// The draft to register: the file and its imports, each under its name.
    pub(crate) fn draft(&self) -> Result<Draft> {
        let Some((own, imports)) = self.0.sources.split_last() else {
            return Err(Error::configuration(format!(
                "{}: a registry needs the text of a .proto file, and this schema is from a descriptor set",
                self.name()
            ))
            .with_remedy("use Schema::from_file"));
        };
        let draft = |source: &Source| {
            let needed = imports.iter().filter(|other| source.imports.contains(&other.name));
            (source.text.clone(), needed.map(|other| other.name.clone()).collect::<Vec<_>>())
        };
        // Each file follows its dependencies.
        let mut drafts: Vec<(String, Draft)> = Vec::new();
        for source in imports.iter().chain([own]) {
            let (text, needs) = draft(source);
            let needed = drafts.iter().filter(|(name, _)| needs.contains(name));
            let needed: Vec<Import> =
                needed.map(|(name, draft)| Import::new(name, name, draft.clone())).collect();
            drafts.push((source.name.clone(), Draft::new(Kind::Protobuf, text).importing(needed)));
        }
        drafts.pop().map(|(_, draft)| draft).ok_or_else(|| Error::internal("a schema without a file"))
    }
}

/// All messages of a schema in a registry.
pub(crate) fn registered(schema: &Registered) -> Result<Compiled, String> {
    if schema.kind != Kind::Protobuf {
        return Err(format!("it is in {}, not Protobuf; choose that format", schema.kind));
    }
    let imports: Vec<(&str, &str)> =
        schema.references.iter().map(|other| (other.name.as_str(), other.text.as_str())).collect();
    compile::text(&schema.text, &imports)
}

impl fmt::Debug for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Schema").field(&self.name()).finish()
    }
}
