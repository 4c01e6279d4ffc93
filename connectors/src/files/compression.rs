//! Compressed files.

use std::io::{self, Read};
use std::path::Path;

use serde::{Deserialize, Serialize};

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
}

impl Input {
    /// The content of `file`, from its beginning.
    pub fn new(file: InputFile, compression: Compression) -> io::Result<Self> {
        Ok(match compression {
            Compression::None => Input::Plain(file),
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
