//! Reads gzip files of concatenated members, each optionally zero-padded as on tapes and in some archives.
//! Matches `gunzip` and Python's `gzip`.

use std::io::{self, BufRead, Read};

use flate2::bufread::GzDecoder;

/// Reads the members of a file as one stream.
pub struct GzipReader<R> {
    /// `None` after the last member, and while switching members.
    member: Option<GzDecoder<R>>,
}

impl<R: BufRead> GzipReader<R> {
    /// Reads `file` from its beginning.
    pub fn new(file: R) -> Self {
        GzipReader { member: Some(GzDecoder::new(file)) }
    }
}

impl<R: BufRead> Read for GzipReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        while let Some(member) = &mut self.member {
            let read = member.read(buffer)?;
            if read > 0 {
                return Ok(read);
            }
            if !skip_zeros(member.get_mut())? {
                self.member = None;
                break;
            }
            self.member = self.member.take().map(|ended| GzDecoder::new(ended.into_inner()));
        }
        Ok(0)
    }
}

/// Skips zero bytes; returns false at end of file.
fn skip_zeros(file: &mut impl BufRead) -> io::Result<bool> {
    loop {
        let bytes = match file.fill_buf() {
            Ok([]) => return Ok(false),
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
        let is_more = zeros < bytes.len();
        file.consume(zeros);
        if is_more {
            return Ok(true);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufReader, Write};

    use flate2::write::GzEncoder;

    use super::*;

    fn member(text: &str) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(text.as_bytes()).unwrap();
        encoder.finish().unwrap()
    }

    fn read(bytes: &[u8]) -> io::Result<String> {
        let mut text = String::new();
        // A small buffer, so that zeros and members begin anywhere in it.
        GzipReader::new(BufReader::with_capacity(7, bytes)).read_to_string(&mut text).map(|_| text)
    }

    #[test]
    fn members_may_be_padded_with_zeros() {
        let zeros = |count: usize| vec![0; count];
        assert_eq!(read(&[member("a\n"), zeros(512)].concat()).unwrap(), "a\n");
        let several =
            [member("a\n"), zeros(1), member(""), zeros(100), member("b\n"), member("c"), zeros(9_000)];
        assert_eq!(read(&several.concat()).unwrap(), "a\nb\nc");
    }

    #[test]
    fn what_is_no_gzip_or_cut_short_is_an_error() {
        assert!(read(&[0; 100]).is_err());
        assert!(read(b"plain text").is_err());
        assert!(read(&[member("a"), b"text".to_vec()].concat()).is_err());
        let whole = [member("first"), member("second")].concat();
        assert!(read(&whole[..whole.len() - 3]).is_err());
        assert!(read(&whole[..member("first").len() + 4]).is_err());
    }
}
