//! Compresses and decompresses the records of a batch.

use std::io::{self, Read, Write};

use bytes::Bytes;
use lz4_flex::frame::{BlockMode, BlockSize, FrameInfo};

/// The maximum decompressed batch size. By default, brokers accept 1 MiB compressed.
const UNPACKED_MAX_BYTES: u64 = 1 << 30;
/// The header that Java's Snappy library writes before its blocks.
const SNAPPY_BLOCKS: &[u8] = &[0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];
/// The block size of the Java library.
const SNAPPY_BLOCK_BYTES: usize = 32 << 10;

/// The compression of batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compression {
    #[default]
    None,
    Gzip(u32),
    Snappy,
    Lz4,
    Zstd(i32),
}

impl Compression {
    /// Parses the client's codec name; a negative level means the default.
    pub fn of(name: &str, level: i32) -> Option<Self> {
        Some(match name {
            "none" | "inherit" => Compression::None,
            "gzip" => Compression::Gzip(u32::try_from(level).map_or(6, |level| level.min(9))),
            "snappy" => Compression::Snappy,
            "lz4" => Compression::Lz4,
            "zstd" => Compression::Zstd(if level < 0 { zstd::DEFAULT_COMPRESSION_LEVEL } else { level }),
            _ => return None,
        })
    }

    /// The codec's number in the protocol.
    pub fn number(&self) -> u8 {
        match self {
            Compression::None => 0,
            Compression::Gzip(_) => 1,
            Compression::Snappy => 2,
            Compression::Lz4 => 3,
            Compression::Zstd(_) => 4,
        }
    }

    /// The compressed bytes, after `room` reserved bytes; `None` if they stay uncompressed.
    pub fn pack(&self, bytes: &[u8], room: usize) -> io::Result<Option<Vec<u8>>> {
        let mut packed = vec![0; room];
        match self {
            Compression::None => return Ok(None),
            Compression::Gzip(level) => {
                let mut encoder = flate2::write::GzEncoder::new(packed, flate2::Compression::new(*level));
                encoder.write_all(bytes)?;
                packed = encoder.finish()?;
            }
            Compression::Snappy => {
                packed.extend_from_slice(SNAPPY_BLOCKS);
                // The version, and the oldest compatible version.
                packed.extend_from_slice(&[0, 0, 0, 1, 0, 0, 0, 1]);
                let mut encoder = snap::raw::Encoder::new();
                for block in bytes.chunks(SNAPPY_BLOCK_BYTES) {
                    let block = encoder.compress_vec(block).map_err(|error| invalid(error.to_string()))?;
                    packed.extend_from_slice(&(block.len() as u32).to_be_bytes());
                    packed.extend_from_slice(&block);
                }
            }
            Compression::Lz4 => {
                let mut encoder = lz4_flex::frame::FrameEncoder::new(packed);
                encoder.write_all(bytes)?;
                packed = encoder.finish().map_err(|error| invalid(error.to_string()))?;
            }
            Compression::Zstd(level) => {
                let mut encoder = zstd::stream::write::Encoder::new(packed, *level)?;
                encoder.write_all(bytes)?;
                packed = encoder.finish()?;
            }
        }
        Ok(Some(packed))
    }
}

/// `how` is the codec's number in the protocol.
pub fn unpack(how: u8, bytes: Bytes) -> io::Result<Bytes> {
    match how {
        0 => Ok(bytes),
        1 => read(flate2::read::MultiGzDecoder::new(&*bytes)),
        2 => snappy(&bytes).map(Bytes::from),
        3 => read(lz4_flex::frame::FrameDecoder::new(&*bytes)),
        4 => read(zstd::stream::read::Decoder::with_buffer(&*bytes)?),
        _ => Err(invalid(format!("its compression, {how}, is not known"))),
    }
}

/// Before 0.10, Kafka computed the checksum of an LZ4 frame's header wrongly, so the header is written anew.
/// The message's own checksum covers it.
pub fn unpack_early_lz4(bytes: &[u8]) -> io::Result<Bytes> {
    /// Magic number, flags, block size and checksum.
    const HEADER: usize = 7;
    let [0x04, 0x22, 0x4d, 0x18, flags, ..] = *bytes else {
        return Err(invalid("it is no LZ4 frame".into()));
    };
    let has = |bit: u8| flags & (1 << bit) != 0;
    // The size of the content may precede the checksum.
    let blocks = bytes.get(HEADER + if has(3) { 8 } else { 0 }..);
    let blocks = blocks.ok_or_else(|| invalid("it is truncated".into()))?;
    let size = match bytes[5] >> 4 {
        4 => BlockSize::Max64KB,
        5 => BlockSize::Max256KB,
        6 => BlockSize::Max1MB,
        _ => BlockSize::Max4MB,
    };
    let info = FrameInfo::new()
        .block_size(size)
        .block_mode(if has(5) { BlockMode::Independent } else { BlockMode::Linked })
        .block_checksums(has(4))
        .content_checksum(has(2));
    let empty = lz4_flex::frame::FrameEncoder::with_frame_info(info, Vec::new()).finish()?;
    read(lz4_flex::frame::FrameDecoder::new(empty.as_slice().take(HEADER as u64).chain(blocks)))
}

fn read(unpacked: impl Read) -> io::Result<Bytes> {
    let mut all = Vec::new();
    unpacked.take(UNPACKED_MAX_BYTES + 1).read_to_end(&mut all)?;
    check(all.len() as u64)?;
    Ok(all.into())
}

fn check(length: u64) -> io::Result<()> {
    match length > UNPACKED_MAX_BYTES {
        true => Err(invalid(format!("it holds more than {UNPACKED_MAX_BYTES} bytes"))),
        false => Ok(()),
    }
}

fn snappy(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut decoder = snap::raw::Decoder::new();
    let mut unpack = |packed: &[u8], all: &mut Vec<u8>| {
        let length = snap::raw::decompress_len(packed).map_err(|error| invalid(error.to_string()))?;
        check((all.len() + length) as u64)?;
        // Snappy's longest copy gives 64 bytes for 3.
        if length / 22 > packed.len() {
            return Err(invalid(format!("{} bytes cannot hold the {length} that they claim", packed.len())));
        }
        let begin = all.len();
        all.resize(begin + length, 0);
        let unpacked = decoder.decompress(packed, &mut all[begin..]);
        unpacked.map(drop).map_err(|error| invalid(error.to_string()))
    };
    let mut all = Vec::new();
    let Some(blocks) = bytes.strip_prefix(SNAPPY_BLOCKS) else {
        unpack(bytes, &mut all)?;
        return Ok(all);
    };
    // Two versions, then length-prefixed blocks.
    let mut rest = blocks.get(8..).ok_or_else(|| invalid("it is truncated".into()))?;
    while let Some((length, behind)) = rest.split_first_chunk::<4>() {
        let length = u32::from_be_bytes(*length) as usize;
        let (block, behind) =
            behind.split_at_checked(length).ok_or_else(|| invalid("it is truncated".into()))?;
        unpack(block, &mut all)?;
        rest = behind;
    }
    Ok(all)
}

fn invalid(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}
