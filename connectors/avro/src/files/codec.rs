//! How the blocks of a file are compressed.

use std::io::{Read, Write};

use flate2::Compression;

/// Maximum block size, compressed or not. Typical Avro blocks are tens of kilobytes.
pub const BLOCK_BYTES_MAX: usize = 256 << 20;
/// Upper bound on snappy's compression ratio.
const SNAPPY_RATIO_MAX: usize = 64;

/// How the blocks of a file are compressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum AvroCodec {
    /// No compression.
    Null,
    /// Supported by every reader.
    #[default]
    Deflate,
    /// Fast, with modest compression.
    Snappy,
    /// Fast and compact; not supported by older readers.
    Zstandard,
    /// Compact, but slow to read.
    Bzip2,
}

const ALL: [AvroCodec; 5] =
    [AvroCodec::Null, AvroCodec::Deflate, AvroCodec::Snappy, AvroCodec::Zstandard, AvroCodec::Bzip2];

impl AvroCodec {
    /// The codec's name in file headers.
    pub fn name(self) -> &'static str {
        match self {
            AvroCodec::Null => "null",
            AvroCodec::Deflate => "deflate",
            AvroCodec::Snappy => "snappy",
            AvroCodec::Zstandard => "zstandard",
            AvroCodec::Bzip2 => "bzip2",
        }
    }

    /// Parses a codec name.
    pub fn from_name(name: &[u8]) -> Result<AvroCodec, String> {
        ALL.into_iter().find(|codec| codec.name().as_bytes() == name).ok_or_else(|| {
            let names = ALL.map(AvroCodec::name).join(", ");
            format!(
                "its blocks are compressed with '{}', which is not supported; supported codecs: {names}",
                String::from_utf8_lossy(name)
            )
        })
    }

    /// Decompresses `block` into `content`.
    pub fn unpack(self, block: &[u8], content: &mut Vec<u8>) -> Result<(), String> {
        content.clear();
        match self {
            AvroCodec::Null => content.extend(block),
            AvroCodec::Deflate => unpack(flate2::read::DeflateDecoder::new(block), content)?,
            AvroCodec::Zstandard => {
                unpack(zstd::Decoder::new(block).map_err(|error| error.to_string())?, content)?
            }
            AvroCodec::Bzip2 => unpack(bzip2::read::BzDecoder::new(block), content)?,
            AvroCodec::Snappy => {
                // A checksum of the uncompressed data follows the block.
                let (block, sum) = block.split_last_chunk().ok_or("a block without its checksum")?;
                let len = snap::raw::decompress_len(block).map_err(|error| error.to_string())?;
                if len > BLOCK_BYTES_MAX.min(block.len().saturating_mul(SNAPPY_RATIO_MAX)) {
                    return Err(format!("a block of {} bytes claims to hold {len}", block.len()));
                }
                content.resize(len, 0);
                snap::raw::Decoder::new().decompress(block, content).map_err(|error| error.to_string())?;
                if crc32fast::hash(content) != u32::from_be_bytes(*sum) {
                    return Err("its checksum does not match its content".into());
                }
            }
        }
        Ok(())
    }

    /// Compresses `content` and appends it to `block`.
    pub fn pack(self, content: &[u8], block: &mut Vec<u8>) -> std::io::Result<()> {
        match self {
            AvroCodec::Null => block.extend(content),
            AvroCodec::Deflate => {
                let mut encoder = flate2::write::DeflateEncoder::new(block, Compression::default());
                encoder.write_all(content)?;
                encoder.finish()?;
            }
            AvroCodec::Zstandard => {
                let mut encoder = zstd::Encoder::new(block, zstd::DEFAULT_COMPRESSION_LEVEL)?;
                encoder.write_all(content)?;
                encoder.finish()?;
            }
            AvroCodec::Bzip2 => {
                let mut encoder = bzip2::write::BzEncoder::new(block, bzip2::Compression::default());
                encoder.write_all(content)?;
                encoder.finish()?;
            }
            AvroCodec::Snappy => {
                block.extend(snap::raw::Encoder::new().compress_vec(content)?);
                block.extend(crc32fast::hash(content).to_be_bytes());
            }
        }
        Ok(())
    }
}

/// Reads to the end, up to the size limit.
fn unpack(reader: impl Read, content: &mut Vec<u8>) -> Result<(), String> {
    let read =
        reader.take(BLOCK_BYTES_MAX as u64 + 1).read_to_end(content).map_err(|error| error.to_string())?;
    if read > BLOCK_BYTES_MAX { Err(format!("a block of more than {BLOCK_BYTES_MAX} bytes")) } else { Ok(()) }
}
