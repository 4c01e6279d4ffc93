//! The codecs that are read, but not written: those of Hadoop besides gzip and Zstandard. A file's extension names them.

use std::io::{self, BufRead, ErrorKind, Read};
use std::path::Path;

use flate2::{Decompress, FlushDecompress, Status};

/// Hadoop's blocks have 256 KiB, unless one row is larger.
const BLOCK_BYTES_MAX: usize = 64 << 20;

const CUT: &str = "it ends too early; was it written completely?";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Codec {
    Deflate,
    Bzip2,
    Snappy,
    Lz4,
}

impl Codec {
    pub fn of_path(path: &Path) -> Option<Self> {
        match path.extension()?.to_ascii_lowercase().to_str()? {
            "deflate" => Some(Codec::Deflate),
            "bz2" => Some(Codec::Bzip2),
            "snappy" => Some(Codec::Snappy),
            "lz4" => Some(Codec::Lz4),
            _ => None,
        }
    }

    /// Snappy and LZ4 come in Hadoop's blocks, or in their own frames.
    pub fn reader(
        self,
        mut file: impl BufRead + Send + Sync + 'static,
    ) -> io::Result<Box<dyn Read + Send + Sync>> {
        Ok(match (self, file.fill_buf()?) {
            // The extension of such a file names the codec inside it.
            (_, [] | [b'P', b'A', b'R', b'1', ..] | [b'O', b'R', b'C', ..] | [b'O', b'b', b'j', 1, ..]) => {
                Box::new(file)
            }
            (_, [0x1f, 0x8b, ..]) => Box::new(super::gzip::GzipReader::new(file)),
            (Codec::Deflate, _) => Box::new(Zlib { file, stream: None }),
            (Codec::Bzip2, _) => Box::new(bzip2::bufread::MultiBzDecoder::new(file)),
            (Codec::Snappy, [0xff, 6, 0, 0, ..]) => Box::new(snap::read::FrameDecoder::new(file)),
            (Codec::Lz4, [4, 0x22, 0x4d, 0x18, ..]) => Box::new(Lz4Frames {
                decoder: lz4_flex::frame::FrameDecoder::new(Unfinished(file)),
                is_in_frame: false,
            }),
            (codec, _) => Box::new(Blocks { file, codec, left: 0, chunk: io::Cursor::default() }),
        })
    }
}

/// The libraries have no words for a file that is cut.
pub fn explained(error: io::Error) -> io::Error {
    if error.kind() == ErrorKind::UnexpectedEof { corrupt(CUT) } else { error }
}

fn corrupt(why: impl ToString) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why.to_string())
}

/// Streams of zlib, one after the other.
struct Zlib<R> {
    file: R,
    stream: Option<Decompress>,
}

impl<R: BufRead> Read for Zlib<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            let input = self.file.fill_buf()?;
            if into.is_empty() || input.is_empty() && self.stream.is_none() {
                return Ok(0);
            }
            let stream = self.stream.get_or_insert_with(|| Decompress::new(true));
            let before = (stream.total_in(), stream.total_out());
            let status = stream.decompress(input, into, FlushDecompress::None).map_err(corrupt)?;
            let (used, made) = (stream.total_in() - before.0, stream.total_out() - before.1);
            self.file.consume(used as usize);
            match status {
                Status::StreamEnd => self.stream = None,
                _ if used + made == 0 => return Err(corrupt(CUT)),
                _ => {}
            }
            if made > 0 {
                return Ok(made as usize);
            }
        }
    }
}

/// The decoder alone stops after each frame, and takes the end of the file for the end of one.
struct Lz4Frames<R: Read> {
    decoder: lz4_flex::frame::FrameDecoder<Unfinished<R>>,
    is_in_frame: bool,
}

/// Input that must not end.
struct Unfinished<R>(R);

impl<R: Read> Read for Unfinished<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self.0.read(into)? {
            0 if !into.is_empty() => Err(corrupt(CUT)),
            count => Ok(count),
        }
    }
}

impl<R: BufRead> Read for Lz4Frames<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while !into.is_empty() && (self.is_in_frame || !self.decoder.get_mut().0.fill_buf()?.is_empty()) {
            let count = self.decoder.read(into)?;
            self.is_in_frame = count > 0;
            if count > 0 {
                return Ok(count);
            }
        }
        Ok(0)
    }
}

/// A block is its plain length, and chunks that add up to it. A chunk is its own length and its bytes. Lengths are big-endian.
struct Blocks<R> {
    file: R,
    codec: Codec,
    /// Of the block's plain bytes, after this chunk.
    left: usize,
    chunk: io::Cursor<Vec<u8>>,
}

impl<R: BufRead> Blocks<R> {
    fn length(&mut self) -> io::Result<usize> {
        let mut bytes = [0; 4];
        self.file.read_exact(&mut bytes)?;
        match u32::from_be_bytes(bytes) as usize {
            length @ ..=BLOCK_BYTES_MAX => Ok(length),
            _ => Err(corrupt("a block has more than 64 MiB, or the file is not in Hadoop's format")),
        }
    }

    fn next_chunk(&mut self) -> io::Result<()> {
        let mut packed = vec![0; self.length()?];
        self.file.read_exact(&mut packed)?;
        let mut plain = vec![0; self.left];
        let length = match self.codec {
            Codec::Snappy => snap::raw::Decoder::new().decompress(&packed, &mut plain).map_err(corrupt)?,
            _ => lz4_flex::block::decompress_into(&packed, &mut plain).map_err(corrupt)?,
        };
        plain.truncate(length);
        (self.left, self.chunk) = (self.left - length, io::Cursor::new(plain));
        Ok(())
    }
}

impl<R: BufRead> Read for Blocks<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.chunk.fill_buf()?.is_empty() {
            match self.left {
                0 if self.file.fill_buf()?.is_empty() => return Ok(0),
                0 => self.left = self.length()?,
                _ => self.next_chunk()?,
            }
        }
        self.chunk.read(into)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use proptest::prelude::*;

    use super::*;

    const CODECS: [&str; 4] = ["deflate", "bz2", "snappy", "lz4"];

    fn read(extension: &str, bytes: &[u8]) -> io::Result<Vec<u8>> {
        let (codec, mut plain) =
            (Codec::of_path(&Path::new("a").with_extension(extension)).unwrap(), Vec::new());
        codec.reader(io::Cursor::new(bytes.to_vec()))?.read_to_end(&mut plain).map(|_| plain)
    }

    /// `Make.java` beside them says what they hold.
    fn of_hadoop(extension: &str) -> Vec<u8> {
        std::fs::read(format!("testdata/hadoop.{extension}")).unwrap()
    }

    #[test]
    fn files_of_hadoop_are_read_alone_and_joined_and_not_in_part() {
        let text = String::from_iter(
            (0..300).map(|row| format!("{row},{}\n", "x".repeat(if row == 200 { 9000 } else { 20 }))),
        );
        for extension in CODECS {
            let bytes = of_hadoop(extension);
            assert!(read(extension, &bytes).unwrap() == text.as_bytes(), "{extension}");
            assert!(read(extension, &bytes.repeat(2)).unwrap() == text.repeat(2).as_bytes(), "{extension}");
            assert!(read(extension, &bytes[..bytes.len() - 5]).is_err(), "{extension}");
        }
    }

    #[test]
    fn frames_are_read_too() {
        let (mut snappy, mut lz4) =
            (snap::write::FrameEncoder::new(Vec::new()), lz4_flex::frame::FrameEncoder::new(Vec::new()));
        snappy.write_all(b"a\n").and_then(|()| lz4.write_all(b"a\n")).unwrap();
        assert_eq!(read("snappy", &snappy.into_inner().unwrap().repeat(2)).unwrap(), b"a\na\n");
        assert_eq!(read("lz4", &lz4.finish().unwrap().repeat(2)).unwrap(), b"a\na\n");
    }

    #[test]
    fn a_frame_of_lz4_is_refused_wherever_it_is_cut() {
        let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
        (0..3).try_for_each(|_| encoder.write_all(b"a block\n").and_then(|()| encoder.flush())).unwrap();
        let bytes = encoder.finish().unwrap();
        assert_eq!(read("lz4", &bytes).unwrap(), b"a block\n".repeat(3));
        (1..bytes.len()).for_each(|length| assert!(read("lz4", &bytes[..length]).is_err(), "{length} bytes"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn damage_gives_an_error_or_a_bounded_result(codec in 0..4usize, at: prop::sample::Index, byte: u8) {
            let mut bytes = of_hadoop(CODECS[codec]);
            *at.get_mut(&mut bytes) = byte;
            prop_assert!(read(CODECS[codec], &bytes).map_or(true, |plain| plain.len() < 1 << 20));
        }
    }
}
