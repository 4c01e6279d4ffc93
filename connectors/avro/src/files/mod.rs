//! Object container files: a schema, then blocks of records.
//!
//! `header`: the framing. `codec`: block compression. `decoder`: blocks to records. `encoder`: records to
//! files.

mod codec;
mod decoder;
mod encoder;
mod header;
#[cfg(test)]
mod other_programs_tests;
#[cfg(test)]
mod tests;

use std::marker::PhantomData;
use std::path::PathBuf;

use derive_where::derive_where;
use flott_connectors::files::{BlockFiles, BlockFormat};
use flott_dataflow::batch::Record;
use flott_registry::value::{Projection, Value};
use flott_schema::{Error, Result};

pub use codec::AvroCodec;
pub use decoder::ContainerDecoder;
pub use encoder::AvroFileEncoder;

use crate::format::Reader;
use crate::schema::Schema;

/// For the connectors that handle Avro files themselves.
#[doc(hidden)]
pub mod container {
    pub use flott_registry::value::{Fields, Names};

    pub use super::decoder::read_values;
    pub use super::header::{Header, read_block, write_block};
}

/// Reads one Avro file, or all under a directory. Each file embeds its schema; records are of type `T`, or
/// [`Value`]s. Blocks may be compressed with deflate, snappy, zstandard or bzip2. Large files
/// are split across tasks.
///
/// ```
/// use flott_avro::{AvroFiles, Value, avro_files};
/// let anything: AvroFiles<Value> = avro_files("orders.avro");
/// ```
pub type AvroFiles<T> = BlockFiles<AvroContainer<T>>;

/// Reads the records of a file, or of all files under a directory.
pub fn avro_files<T: Record>(path: impl Into<PathBuf>) -> AvroFiles<T> {
    BlockFiles::with_format(path, AvroContainer { reader: Reader::default(), record: PhantomData })
}

/// The Avro container file format.
#[derive(Debug)]
#[derive_where(Clone)]
pub struct AvroContainer<T> {
    reader: Reader,
    record: PhantomData<fn() -> T>,
}

impl<T> AvroContainer<T> {
    /// Sets the reader schema: records get its fields, whichever version a file was written with.
    pub fn read_as(mut self, schema: Schema) -> Self {
        self.reader.schema = Some(schema);
        self
    }
}

impl AvroContainer<Value> {
    /// Decodes only the fields of the projection, as [`AvroMessages::project`](crate::AvroMessages::project) does.
    #[must_use]
    pub fn project(mut self, projection: Projection) -> Self {
        self.reader.projection = Some(projection);
        self
    }

    /// Applies the aliases and defaults of a schema to a projection. Unlike [`Self::read_as`], it refuses and hides nothing.
    #[doc(hidden)]
    pub fn amended_by(mut self, schema: Schema) -> Self {
        self.reader.only_amends = true;
        self.read_as(schema)
    }
}

impl<T: Record> BlockFormat for AvroContainer<T> {
    type Record = T;
    type Decoder = ContainerDecoder<T>;

    fn decoder(&self) -> Result<ContainerDecoder<T>> {
        Ok(ContainerDecoder::new(self.reader.clone()))
    }
}

impl Schema {
    /// The schema in the header of an Avro file.
    pub fn of_container(file: impl std::io::Read) -> Result<Schema> {
        let header = header::Header::read(file).map_err(Error::bad_input)?;
        header.schema.parse::<Schema>().map_err(|error| Error::bad_input(error.to_string()))
    }
}
