//! Derives a schema from a Rust type.
//!
//! `readable`: the type as human-readable formats see it. `text`: its deserialization shape as a schema.

mod readable;
#[cfg(test)]
mod tests;
mod text;

use flott_dataflow::batch::Record;
use flott_dataflow::types::Shape;
use flott_schema::{Error, Result};

use crate::schema::Schema;

impl Schema {
    /// Derives a type's schema: a record with the type's fields under their serde names. `name` is the full
    /// name, such as `com.acme.Order`.
    ///
    /// Options are nullable and default to null. Enums without payloads become Avro enums, others become
    /// unions of records. Types that serde writes as strings in human-readable formats, such as dates,
    /// addresses and UUIDs, become strings. Types with no clear counterpart, such as tuples and flattened
    /// fields, are rejected with a reason.
    ///
    /// ```
    /// use flott_avro::Schema;
    /// #[derive(Clone, serde::Serialize, serde::Deserialize)]
    /// struct Click { user: String, at: i64, page: Option<String> }
    /// let schema = Schema::of::<Click>("com.acme.Click")?;
    /// assert_eq!(schema.text(), concat!(
    ///     r#"{"type":"record","name":"Click","namespace":"com.acme","fields":[{"name":"user","type":"string"},"#,
    ///     r#"{"name":"at","type":"long"},{"name":"page","type":["null","string"],"default":null}]}"#,
    /// ));
    /// # Ok::<(), flott_schema::Error>(())
    /// ```
    pub fn of<T: Record>(name: &str) -> Result<Schema> {
        let text = text::text(&Shape::of::<readable::Readable<T>>(), name);
        let text = text.map_err(|why| {
            Error::configuration(format!("{}: {why}; write its schema by hand", std::any::type_name::<T>()))
        })?;
        text.parse()
    }
}
