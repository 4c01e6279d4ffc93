//! The traits that a line format implements.

use flott_dataflow::batch::Record;
use flott_schema::Result;

use super::following::Layout;
use super::line_buffer::Line;
use crate::bad_record::Undecodable;

/// How lines become records.
pub trait LineFormat: Clone + Send + 'static {
    /// The record type.
    type Record: Record;
    /// The per-task decoder.
    type Decoder: LineDecoder<Record = Self::Record>;

    /// Validates the settings.
    fn check(&self) -> Result<()> {
        Ok(())
    }

    /// Whether reading may begin at any line.
    fn is_splittable(&self) -> bool {
        true
    }

    /// Where the records of a growing file end.
    #[doc(hidden)]
    fn layout(&self) -> Layout {
        Layout::Lines { quote: None }
    }

    /// Creates a decoder.
    fn decoder(&self) -> Self::Decoder;
}

/// The result of decoding a line.
#[derive(Debug, PartialEq, Eq)]
pub enum Decoded<T> {
    /// A record.
    Record(T),
    /// No record and no error: a blank line.
    Nothing,
    /// The record continues on the next line.
    Incomplete,
}

/// How a decoder classifies the first lines of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preamble {
    /// The decoder needs another line.
    More,
    /// The lines are a header.
    Header,
    /// The lines are records; the decoder only inspected them.
    Records,
}

/// The first lines of a file.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Head<'a> {
    /// As many as the decoder asked for, if the file has them and they are not very long.
    pub lines: &'a [Line<'a>],
    /// Whether the file has no more lines.
    pub is_all: bool,
    /// Whether a record that cannot be decoded fails the job.
    pub is_strict: bool,
}

/// What a decoder found in the first lines of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Examined {
    /// The number of lines before the first record.
    pub lines_before: usize,
    /// Whether reading must start at the first record, so that one task reads the whole file.
    pub is_whole: bool,
}

/// An invalid line in the head of a file: its 0-based number and the error.
pub type Misfit = (usize, Undecodable);

/// Decodes lines.
pub trait LineDecoder: 'static {
    /// The record type.
    type Record;

    /// A read ends early after about so many bytes of a file.
    #[doc(hidden)]
    fn read_bytes_max(&self) -> u64 {
        u64::MAX
    }

    /// Resets the decoder for a new file. Returns whether it needs the file's first lines, wherever reading
    /// begins.
    fn begin_file(&mut self) -> bool {
        false
    }

    /// How many of a file's first lines the decoder needs together, wherever reading begins. If nonzero,
    /// [`LineDecoder::examine`] is called instead of [`LineDecoder::preamble`].
    fn head_lines(&self) -> usize {
        0
    }

    /// Inspects the first lines of a file. The result must depend only on them, so that all tasks agree.
    fn examine(&mut self, _head: Head<'_>) -> Result<Examined, Misfit> {
        Ok(Examined::default())
    }

    /// Inspects the first line of a file, or the next one after returning [`Preamble::More`].
    fn preamble(&mut self, _line: Line<'_>) -> Result<Preamble, Undecodable> {
        Ok(Preamble::Records)
    }

    /// Decodes a line. After an error the next line begins a new record.
    fn decode(&mut self, line: Line<'_>) -> Result<Decoded<Self::Record>, Undecodable>;

    /// Decodes up to `max` of the first lines of `block` together, as [`LineDecoder::decode`] would one by one. Each must end
    /// in a line feed and be one record. The block may end within a line. Returns the position after each decoded line.
    #[doc(hidden)]
    fn decode_block(&mut self, _block: &[u8], _max: usize, _records: &mut Vec<Self::Record>) -> &[u32] {
        &[]
    }

    /// Returns the error for a file that ends inside a record.
    fn unfinished(&mut self) -> Undecodable {
        Undecodable("the file ends inside a record".into())
    }

    /// Checks a file that has ended after a whole record, such as for a closing bracket.
    fn end_file(&mut self) -> Result<(), Undecodable> {
        Ok(())
    }
}
