//! A columnar batch of rows as one record.

use std::fmt;

use arrow_array::RecordBatch;
use arrow_ipc::reader::StreamReader;
use arrow_ipc::writer::StreamWriter;
use serde::de::Visitor;
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use flott_connectors::files::without_panic;
use flott_schema::{Error, Result};

/// An Arrow batch as a record, for jobs that work on columns or do not know them in advance. Serialized as an
/// Arrow IPC stream between processes and in state.
#[derive(Clone, Debug, PartialEq)]
pub struct ArrowRows(pub RecordBatch);

impl Serialize for ArrowRows {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut bytes = Vec::with_capacity(self.0.get_array_memory_size());
        let written = StreamWriter::try_new(&mut bytes, &self.0.schema())
            .and_then(|mut writer| writer.write(&self.0).and_then(|()| writer.finish()));
        written.map_err(S::Error::custom)?;
        serializer.serialize_bytes(&bytes)
    }
}

impl<'de> Deserialize<'de> for ArrowRows {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_bytes(Stream)
    }
}

struct Stream;

impl Visitor<'_> for Stream {
    type Value = ArrowRows;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an Arrow IPC stream of one batch")
    }

    fn visit_bytes<E: serde::de::Error>(self, bytes: &[u8]) -> Result<ArrowRows, E> {
        let read = || -> Result<ArrowRows> {
            let mut reader = StreamReader::try_new(bytes, None)?;
            let batch =
                reader.next().ok_or_else(|| Error::bad_input("an Arrow IPC stream without a batch"))?;
            Ok(ArrowRows(batch?))
        };
        without_panic(read).map_err(E::custom)
    }
}
