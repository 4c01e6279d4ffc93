//! Compressed files.

use std::io::{self, Read};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::codecs::{Codec, explained};
use super::gzip::GzipReader;
use crate::fs::InputFile;

/// Size of the read buffer for compressed input.
const BUFFER_BYTES: usize = 32 << 10;

/// How a file is compressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Compression {
    /// Uncompressed.
    #[default]
    None,
    /// gzip, with one or more members, optionally zero-padded.
    Gzip,
    /// Zstandard, with one or more frames.
    Zstd,
}

impl Compression {
    /// Detects compression from the file extension: `.gz`, `.gzip`, `.zst`, `.zstd`.
    pub fn of_path(path: &Path) -> Self {
        let extension = path.extension().map(|extension| extension.to_ascii_lowercase());
        match extension.as_ref().and_then(|extension| extension.to_str()) {
            Some("gz" | "gzip") => Compression::Gzip,
            Some("zst" | "zstd") => Compression::Zstd,
            _ => Compression::None,
        }
    }

    /// Like [`Self::of_path`], for a file that is read. `.deflate`, `.bz2`, `.snappy` and `.lz4` give `Gzip`, since
    /// such a file is read from its start too. The reader takes the codec from the name.
    #[doc(hidden)]
    pub fn of_input(path: &Path) -> Self {
        Codec::of_path(path).map_or_else(|| Self::of_path(path), |_| Compression::Gzip)
    }

    /// The usual file extension, with the dot.
    pub fn suffix(self) -> &'static str {
        match self {
            Compression::None => "",
            Compression::Gzip => ".gz",
            Compression::Zstd => ".zst",
        }
    }
}

/// A file's content, decompressed.
pub enum Input {
    /// Uncompressed.
    Plain(InputFile),
    /// gzip.
    Gzip(Box<GzipReader<io::BufReader<InputFile>>>),
    /// Zstandard.
    Zstd(Box<zstd::stream::read::Decoder<'static, io::BufReader<InputFile>>>),
    /// By a [`Codec`].
    Other(Box<dyn Read + Send + Sync>),
}

impl Input {
    /// The content of `file`, from its beginning.
    pub fn new(file: InputFile, path: &Path, compression: Compression) -> io::Result<Self> {
        Ok(match compression {
            Compression::None => Input::Plain(file),
            Compression::Gzip if let Some(codec) = Codec::of_path(path) => {
                Input::Other(codec.reader(io::BufReader::with_capacity(BUFFER_BYTES, file))?)
            }
            Compression::Gzip => {
                Input::Gzip(Box::new(GzipReader::new(io::BufReader::with_capacity(BUFFER_BYTES, file))))
            }
            Compression::Zstd => Input::Zstd(Box::new(zstd::stream::read::Decoder::new(file)?)),
        })
    }
}

impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Input::Plain(file) => file.read(buffer),
            Input::Gzip(decoder) => decoder.read(buffer),
            Input::Zstd(decoder) => decoder.read(buffer),
            Input::Other(decoder) => decoder.read(buffer).map_err(explained),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compression_follows_from_the_name() {
        for (name, expected) in [
            ("a.gz", Compression::Gzip),
            ("a.csv.GZ", Compression::Gzip),
            ("a.zst", Compression::Zstd),
            ("a.txt", Compression::None),
            ("gz", Compression::None),
        ] {
            assert_eq!(Compression::of_path(Path::new(name)), expected, "{name}");
        }
    }
}
