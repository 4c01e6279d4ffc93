//! Lines of one open file.

use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};
use memchr::memchr;

use flott_schema::{Error, ErrorKind, Result};

use super::compression::{Compression, Input};
use super::encoding::{Transcoder, encoding_of, units_of};
use super::line_buffer::{Line, LineBuffer, LineSpan, LineTooLong, Units};
use super::listing::{open_listed, unreadable};
use super::split::FileSplit;

/// Read size, large enough to amortize the system call.
const READ_BYTES: usize = 512 << 10;
/// Read size for the head of a file whose split starts later.
const HEAD_BYTES: usize = 64 << 10;
/// Bytes needed to detect the encoding, unless the file is shorter.
const MARK_BYTES: usize = 256;

/// Bytes sampled to detect whether line feeds end lines or are quoted.
const ENDS_BYTES: usize = 64 << 10;

/// Reads the lines of a file in order.
pub struct LineReader {
    name: String,
    input: Input,
    buffer: LineBuffer,
    ended: bool,
    /// The current read size.
    read_bytes: usize,
    encoding: &'static Encoding,
    units: Units,
    /// Length of the byte order mark.
    mark_bytes: usize,
    /// Whether `\r` ends its lines.
    has_old_ends: bool,
    /// Whether the file is longer than when it was listed.
    pub has_grown: bool,
}

/// Strips trailing line terminators.
fn without_ends(text: &[u8]) -> &[u8] {
    let ends = |byte: &u8| !matches!(byte, 0 | b'\n' | b'\r');
    &text[..text.iter().rposition(ends).map_or(0, |last| last + 1)]
}

/// Whether `\r` ends lines, as on old Macs, with line feeds only within quotes or at the end of the file.
/// `head` extends past `looked_at` if the file does.
pub(super) fn has_old_ends(head: &[u8], looked_at: usize, units: Units) -> bool {
    let text = head.get(..looked_at).unwrap_or_else(|| without_ends(head));
    let (mut is_quoted, mut has_returns) = (false, false);
    for unit in text.chunks_exact(units.byte_count()) {
        match unit {
            [b'"'] | [b'"', 0] | [0, b'"'] => is_quoted = !is_quoted,
            [b'\n'] | [b'\n', 0] | [0, b'\n'] if !is_quoted => return false,
            [b'\r'] | [b'\r', 0] | [0, b'\r'] => has_returns |= !is_quoted,
            _ => {}
        }
    }
    // An unclosed quote is an ordinary character.
    has_returns && !is_quoted
}

impl LineReader {
    /// Opens the file of `split` at its first line. The line terminator, and any encoding other than `named`,
    /// are detected from the start of the file, so all splits agree.
    pub fn open(split: &FileSplit, max_line_bytes: usize, named: Option<&'static Encoding>) -> Result<Self> {
        let path = &split.path;
        let (file, now) = open_listed(path, split.length)?;
        let input = Input::new(file, path, split.compression).map_err(|error| unreadable(path, error))?;
        let is_plain = split.compression == Compression::None;
        // A small file of known length takes two reads: one for its content, one for EOF.
        let expected = if is_plain { now as usize + 1 } else { READ_BYTES };
        let mut reader = LineReader {
            name: path.display().to_string(),
            input,
            buffer: LineBuffer::new(b'\n', expected.min(READ_BYTES), max_line_bytes),
            ended: false,
            read_bytes: if is_plain && split.start > 0 { HEAD_BYTES } else { READ_BYTES },
            encoding: UTF_8,
            units: Units::Bytes,
            mark_bytes: 0,
            has_old_ends: false,
            has_grown: now > split.length,
        };
        reader.look_at_head(named)?;
        Ok(reader)
    }

    fn look_at_head(&mut self, named: Option<&'static Encoding>) -> Result<()> {
        while self.buffer.held().len() < MARK_BYTES && !self.ended && self.fill()? {}
        (self.encoding, self.mark_bytes) = encoding_of(self.buffer.held(), named);
        self.units = units_of(self.encoding);
        self.buffer.set_line_end(b'\n', self.units);
        let first_end = loop {
            match self.buffer.next_span() {
                Ok(Some(_)) => break Some(self.buffer.offset() as usize),
                // Treat an overlong line as terminated.
                Err(_) => break Some(0),
                Ok(None) if !self.ended && self.fill()? => {}
                Ok(None) => break None,
            }
        };
        self.buffer.go_to(0);
        self.has_old_ends = match first_end {
            None => memchr(b'\r', self.buffer.held()).is_some(),
            Some(end) if memchr(b'\r', without_ends(&self.buffer.held()[..end])).is_none() => false,
            Some(end) => {
                let looked_at = end.max(ENDS_BYTES);
                while self.buffer.held().len() <= looked_at && !self.ended && self.fill()? {}
                // A newer program may have put a line feed at the end.
                self.buffer.held().len() == end || has_old_ends(self.buffer.held(), looked_at, self.units)
            }
        };
        if self.has_old_ends {
            self.buffer.set_line_end(b'\r', self.units);
        }
        Ok(())
    }

    /// The path, for display.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// A transcoder to UTF-8, if one is needed.
    pub fn transcoder(&self) -> Option<Transcoder> {
        Transcoder::new(self.encoding)
    }

    /// Offset of the next line in the (decompressed) content.
    #[inline]
    pub fn offset(&self) -> u64 {
        self.buffer.offset()
    }

    /// Seeks to an offset; returns false if the file is compressed and cannot seek.
    pub fn seek(&mut self, offset: u64) -> Result<bool> {
        self.read_bytes = READ_BYTES;
        if self.buffer.go_to(offset) {
            return Ok(true);
        }
        let Input::Plain(file) = &mut self.input else { return Ok(false) };
        file.seek(SeekFrom::Start(offset)).map_err(|error| unreadable(Path::new(&self.name), error))?;
        self.buffer.reset(offset);
        self.ended = false;
        Ok(true)
    }

    /// Seeks to the first line that begins at or after `offset`, which must not be 0.
    pub fn seek_line(&mut self, offset: u64) -> Result<()> {
        let unit = self.units.byte_count() as u64;
        // If the preceding unit ends a line, only that unit is skipped.
        self.seek(offset.next_multiple_of(unit) - unit)?;
        self.next_span().map(drop)
    }

    /// The next line; `None` at the end.
    #[inline]
    pub fn next_span(&mut self) -> Result<Option<LineSpan>> {
        loop {
            match self.buffer.next_span() {
                Ok(Some(span)) => return Ok(Some(span)),
                Ok(None) if self.ended && self.has_old_ends && self.is_line_feed() => return Ok(None),
                Ok(None) if self.ended => {
                    return self.buffer.last_span().map_err(|error| self.too_long(error));
                }
                Ok(None) => {
                    if !self.fill()? {
                        return Err(self.too_long(self.buffer.too_long()));
                    }
                }
                Err(error) => return Err(self.too_long(error)),
            }
        }
    }

    /// Up to `max_bytes` of buffered input, if its lines need no other care than to be split at line feeds.
    #[inline]
    pub fn block(&self, max_bytes: usize) -> &[u8] {
        let is_plain = self.encoding == UTF_8 && !self.has_old_ends && self.offset() > 0;
        let held = if is_plain { self.buffer.held() } else { &[] };
        &held[..held.len().min(max_bytes)]
    }

    /// Passes over whole lines of [`Self::block`].
    #[inline]
    pub fn consume(&mut self, bytes: u64) {
        self.buffer.go_to(self.offset() + bytes);
    }

    /// Whether nothing is left but a line feed.
    fn is_line_feed(&self) -> bool {
        matches!(self.buffer.held(), [b'\n'] | [b'\n', 0] | [0, b'\n'])
    }

    /// The line at `span`, without the byte order mark that a file may begin with.
    #[inline]
    pub fn line(&self, span: LineSpan) -> Line<'_> {
        let mut line = self.buffer.line(span);
        if span.offset == 0 {
            line.bytes = line.bytes.get(self.mark_bytes..).unwrap_or_default();
        }
        if self.has_old_ends && self.units.ends_in(line.bytes, b'\n') {
            line.bytes = &line.bytes[..line.bytes.len() - self.units.byte_count()];
        }
        line
    }

    /// Reads more input; returns false if a line reaches the length limit without ending.
    #[cold]
    fn fill(&mut self) -> Result<bool> {
        let Ok(room) = self.buffer.room() else { return Ok(false) };
        let wanted = room.len().min(self.read_bytes);
        let count = loop {
            match self.input.read(&mut room[..wanted]) {
                Ok(count) => break count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(self.failed(error)),
            }
        };
        self.buffer.filled(count);
        self.ended = count == 0;
        Ok(true)
    }

    fn too_long(&self, error: LineTooLong) -> Error {
        Error::bad_input(error.to_string()).at(&self.name)
    }

    fn failed(&self, error: io::Error) -> Error {
        let corrupt = !matches!(self.input, Input::Plain(_)) && error.raw_os_error().is_none();
        let failed = unreadable(Path::new(&self.name), error);
        if corrupt { failed.with_kind(ErrorKind::BadInput).at("corrupt compressed file") } else { failed }
    }
}
