//! The file header: schema, codec, and the sync marker that follows every block.

use std::io::Read;

use crate::binary::meaning::put_varint;
use crate::schema::Schema;

use super::codec::AvroCodec;

const MAGIC: &[u8; 4] = b"Obj\x01";
pub const MARKER_BYTES: usize = 16;
/// Maximum header size; most of a header is the schema.
const HEADER_BYTES_MAX: usize = 16 << 20;
/// Maximum number of header entries.
const ENTRIES_MAX: u64 = 10_000;

pub type Marker = [u8; MARKER_BYTES];

pub struct Header {
    pub schema: Schema,
    pub codec: AvroCodec,
    pub marker: Marker,
    /// Where the first block begins.
    pub length: u64,
}

/// Reads bytes and counts them.
struct Counted<R> {
    reader: R,
    read: usize,
}

impl<R: Read> Counted<R> {
    fn bytes(&mut self, len: u64) -> Result<Vec<u8>, String> {
        if self.read as u64 + len > HEADER_BYTES_MAX as u64 {
            return Err(format!("its header has more than {HEADER_BYTES_MAX} bytes"));
        }
        let mut bytes = Vec::new();
        let read =
            self.reader.by_ref().take(len).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
        self.read += read;
        if read as u64 == len { Ok(bytes) } else { Err("it ends inside its header".into()) }
    }

    fn number(&mut self) -> Result<i64, String> {
        let mut number = 0u64;
        for at in 0..10 {
            let byte = self.bytes(1)?[0];
            number |= u64::from(byte & 0x7f) << (7 * at);
            if byte < 0x80 {
                return Ok((number >> 1) as i64 ^ -((number & 1) as i64));
            }
        }
        Err("its header contains an unterminated number".into())
    }

    fn delimited(&mut self) -> Result<Vec<u8>, String> {
        let len = self.number()?;
        self.bytes(u64::try_from(len).map_err(|_| "its header contains a negative length")?)
    }
}

impl Header {
    pub fn read(reader: impl Read) -> Result<Header, String> {
        let mut input = Counted { reader, read: 0 };
        let magic = input.bytes(MAGIC.len() as u64).ok();
        if magic.as_deref() != Some(MAGIC) {
            return Err("it is not an Avro file, which begins with 'Obj' and a byte 1; messages without a header are read with AvroMessages".into());
        }
        let (mut schema, mut codec, mut entries) = (None, AvroCodec::Null, 0);
        loop {
            let count = input.number()?;
            if count < 0 {
                input.number()?;
            }
            if count == 0 {
                break;
            }
            entries += count.unsigned_abs();
            if entries > ENTRIES_MAX {
                return Err(format!("its header has more than {ENTRIES_MAX} entries"));
            }
            for _ in 0..count.unsigned_abs() {
                let (key, value) = (input.delimited()?, input.delimited()?);
                match &key[..] {
                    b"avro.schema" => schema = Some(value),
                    b"avro.codec" => codec = AvroCodec::from_name(&value)?,
                    _ => {}
                }
            }
        }
        let schema = schema.ok_or("its header has no schema")?;
        let schema = std::str::from_utf8(&schema).map_err(|_| "its schema is not UTF-8")?;
        let schema = schema.parse::<Schema>().map_err(|error| error.to_string())?;
        let marker = input.bytes(MARKER_BYTES as u64)?;
        let marker = Marker::try_from(marker).map_err(|_| "its marker has the wrong length")?;
        Ok(Header { schema, codec, marker, length: input.read as u64 })
    }

    pub fn write(schema: &Schema, codec: AvroCodec, marker: &Marker, file: &mut Vec<u8>) {
        file.extend(MAGIC);
        put_varint(2, file);
        for (key, value) in [("avro.schema", schema.text()), ("avro.codec", codec.name())] {
            for part in [key, value] {
                put_varint(part.len() as i64, file);
                file.extend(part.as_bytes());
            }
        }
        file.push(0);
        file.extend(marker);
    }
}
