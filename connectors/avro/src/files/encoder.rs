//! Encodes records into files.

use std::hash::{BuildHasher, Hasher};

use serde::Serialize;

use flott_connectors::file_sink::Encoder;
use flott_schema::{Error, Result};

use super::codec::AvroCodec;
use super::header::{Header, MARKER_BYTES, Marker, write_block};
use crate::encoder::append;
use crate::schema::Schema;

/// Uncompressed block size: enough to compress well, and little to lose to a corrupt block.
const BLOCK_BYTES: usize = 64 << 10;

/// Writes records to Avro files, for the file sink.
///
/// ```
/// use flott_avro::{AvroCodec, AvroFileEncoder, Schema};
/// use flott_connectors::file_sink::FileSink;
/// # #[derive(Clone, serde::Serialize, serde::Deserialize)] struct Order { item: String }
/// let encoder = AvroFileEncoder::new(Schema::of::<Order>("com.acme.Order")?).codec(AvroCodec::Zstandard);
/// let sink = FileSink::<Order, _>::new("out", encoder, ".avro");
/// # let _ = sink; Ok::<(), flott_schema::Error>(())
/// ```
pub struct AvroFileEncoder {
    schema: Schema,
    /// The schema and the metadata in the header.
    header: (String, Vec<(String, String)>),
    codec: AvroCodec,
    block_bytes: usize,
    marker: Option<Marker>,
    /// Records buffered for the next block.
    held: Vec<u8>,
    rows: u64,
}

impl Clone for AvroFileEncoder {
    /// The same settings, for another file.
    fn clone(&self) -> Self {
        let (schema, header) = (self.schema.clone(), self.header.clone());
        AvroFileEncoder { schema, header, marker: None, held: Vec::new(), rows: 0, ..*self }
    }
}

impl AvroFileEncoder {
    /// Creates an encoder for files with `schema`.
    pub fn new(schema: Schema) -> Self {
        AvroFileEncoder {
            header: (schema.text().into(), Vec::new()),
            schema,
            codec: AvroCodec::default(),
            block_bytes: BLOCK_BYTES,
            marker: None,
            held: Vec::new(),
            rows: 0,
        }
    }

    /// How blocks are compressed. Default: deflate.
    #[must_use]
    pub fn codec(mut self, codec: AvroCodec) -> Self {
        self.codec = codec;
        self
    }

    /// Approximate block size before compression. Default: 64 KiB.
    #[must_use]
    pub fn block_bytes(mut self, bytes: usize) -> Self {
        self.block_bytes = bytes;
        self
    }

    /// Declares another schema, which must have the same encoding, and adds metadata.
    #[doc(hidden)]
    #[must_use]
    pub fn header(mut self, schema: String, metadata: Vec<(String, String)>) -> Self {
        self.header = (schema, metadata);
        self
    }

    /// Returns the file's sync marker, writing the header first if needed.
    fn begin(&mut self, bytes: &mut Vec<u8>) -> Marker {
        if let Some(marker) = self.marker {
            return marker;
        }
        let marker = random_marker();
        Header::write(&self.header.0, self.codec, &self.header.1, &marker, bytes);
        self.marker = Some(marker);
        marker
    }

    fn write_block(&mut self, bytes: &mut Vec<u8>) -> Result<()> {
        let marker = self.begin(bytes);
        if self.rows == 0 {
            return Ok(());
        }
        let mut block = Vec::with_capacity(self.held.len() / 2);
        self.codec
            .pack(&self.held, &mut block)
            .map_err(|error| Error::io("a block of an Avro file", error))?;
        write_block(self.rows, &block, &marker, bytes);
        self.held.clear();
        self.rows = 0;
        Ok(())
    }
}

/// A sync marker that occurs in no other file and in no record.
fn random_marker() -> Marker {
    let mut marker = [0; MARKER_BYTES];
    for half in marker.chunks_mut(8) {
        // Each `RandomState` has distinct keys, seeded by the system.
        let number = std::hash::RandomState::new().build_hasher().finish();
        half.copy_from_slice(&number.to_le_bytes());
    }
    marker
}

impl<T: Serialize + 'static> Encoder<T> for AvroFileEncoder {
    fn encode(&mut self, records: &[T], _first_of_file: bool, bytes: &mut Vec<u8>) -> Result<()> {
        for record in records {
            append(&self.schema, record, &mut self.held)?;
            self.rows += 1;
            if self.held.len() >= self.block_bytes {
                self.write_block(bytes)?;
            }
        }
        Ok(())
    }

    fn has_footer(&self) -> bool {
        true
    }

    fn held_bytes(&self) -> usize {
        self.held.len()
    }

    fn end_block(&mut self, bytes: &mut Vec<u8>) -> Result<()> {
        self.write_block(bytes)
    }

    fn end_file(&mut self, bytes: &mut Vec<u8>) -> Result<()> {
        self.write_block(bytes)?;
        self.marker = None;
        Ok(())
    }
}
