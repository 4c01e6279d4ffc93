//! Compressed files.

use std::io::{self, Read};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::gzip::GzipReader;
use crate::fs::InputFile;

/// Compressed bytes that are read at once.
const BUFFER_BYTES: usize = 32 << 10;

/// How a file is compressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Compression {
    /// Not at all.
    #[default]
    None,
    /// gzip, of one member or more, which may be padded with zeros.
    Gzip,
    /// Zstandard, of one frame or more.
    Zstd,
}

impl Compression {
    /// By the end of the file's name: `.gz`, `.gzip`, `.zst`, `.zstd`.
    pub fn of_path(path: &Path) -> Self {
        let extension = path.extension().map(|extension| extension.to_ascii_lowercase());
        match extension.as_ref().and_then(|extension| extension.to_str()) {
            Some("gz" | "gzip") => Compression::Gzip,
            Some("zst" | "zstd") => Compression::Zstd,
            _ => Compression::None,
        }
    }

    /// The usual end of a file's name, with the dot.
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
    /// As it is.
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
