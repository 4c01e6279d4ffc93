//! The interface of columnar formats, and detection of other file types.

use std::io;
use std::sync::Arc;

use arrow_array::{ArrayRef, RecordBatch};
use arrow_schema::SchemaRef;

use flott_connectors::bad_record::excerpt;
use flott_connectors::files::InputFile;
use flott_schema::{Error, Result};

use crate::filter::Value;
use crate::query::Bounds;
use crate::values::Binding;

/// Batches of a block.
pub type Batches = Box<dyn Iterator<Item = Result<RecordBatch>>>;

/// A column's minimum and maximum in a block.
pub type Extremes = (Value<Vec<u8>>, Value<Vec<u8>>);

/// A columnar format.
pub trait Kind: Clone + Send + 'static {
    /// An open file.
    type Opened: Opened;

    /// Opens a file and reads its block and column layout.
    fn open(&self, file: InputFile, length: u64) -> Result<Self::Opened>;
}

/// A file whose blocks and columns are known.
pub trait Opened: 'static {
    /// All columns.
    fn schema(&self) -> &SchemaRef;

    /// Gives nanoseconds to the times in these columns whose unit the file leaves open. They have microseconds
    /// otherwise, which reach beyond the years 1678 to 2261.
    fn keep_nanos(&mut self, columns: Vec<usize>) -> Result<()>;

    /// All blocks, in file order.
    fn blocks(&self) -> Vec<Block>;

    /// Restricts reads to the columns in `binding` and `others`. Returns the projected schema.
    fn choose(&mut self, binding: &Binding, others: &[usize]) -> SchemaRef;

    /// A column's minimum and maximum in a block, if known.
    fn extremes(&self, block: usize, column: usize) -> Option<Extremes>;

    /// Reads a block's rows after the first `skip`, in batches of `batch_rows`.
    fn batches(&mut self, block: usize, skip: u64, batch_rows: usize) -> Result<Batches>;

    /// A column's statistics for all blocks.
    fn bounds(&self, column: usize) -> Option<Bounds>;

    /// A column's statistics for the pages of a block.
    fn page_bounds(&self, _block: usize, _column: usize) -> Option<Bounds> {
        None
    }

    /// The distinct values of a column in a block.
    fn distinct(&self, _block: usize, _column: usize) -> Option<u64> {
        None
    }

    /// A reader of one column of a block. Its strings and bytes are views.
    fn column(&self, _block: usize, _column: usize, _batch_rows: usize) -> Option<Box<dyn ColumnReader>> {
        None
    }
}

/// Reads a column of a block forwards.
pub trait ColumnReader {
    /// The `len` rows from `start`, or those of them at the ascending positions `chosen`. `None` if it cannot decode them.
    fn read(&mut self, start: u64, len: usize, chosen: Option<&[u32]>) -> Option<ArrayRef>;
}

/// A row group or stripe.
#[derive(Clone, Copy, Debug)]
pub struct Block {
    /// Start offset.
    pub offset: u64,
    /// Row count.
    pub rows: u64,
    /// Size of the block's columns, uncompressed where known.
    pub bytes: u64,
}

/// Random-access reads of a file.
#[derive(Clone, Debug)]
pub struct Pieces {
    file: Arc<InputFile>,
    /// Bytes past this length are ignored.
    pub length: u64,
}

impl Pieces {
    /// Wraps the first `length` bytes of `file`.
    pub fn new(file: InputFile, length: u64) -> Self {
        Pieces { file: Arc::new(file), length }
    }

    /// Reads exactly `length` bytes; fails if the file is too short.
    pub fn read(&self, offset: u64, length: u64) -> io::Result<Vec<u8>> {
        let end = offset.checked_add(length).filter(|end| *end <= self.length);
        let (Some(_), Ok(length)) = (end, usize::try_from(length)) else {
            let text = format!("{length} bytes at byte {offset} extend past the end of the file");
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, text));
        };
        let mut bytes = vec![0; length];
        self.file.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }

    /// Reads up to `length` bytes.
    pub fn read_up_to(&self, offset: u64, length: u64) -> io::Result<Vec<u8>> {
        self.read(offset, length.min(self.length.saturating_sub(offset)))
    }
}

/// A sequential reader that starts at an offset.
pub struct ReadOn {
    pieces: Pieces,
    offset: u64,
    held: Vec<u8>,
    used: usize,
}

/// Bytes per read: more than a page header.
const READ_ON_BYTES: u64 = 8 << 10;

impl ReadOn {
    /// Starts at `offset`; `held` is the data already read from there.
    pub fn new(pieces: Pieces, offset: u64, held: Vec<u8>) -> Self {
        ReadOn { pieces, offset: offset + held.len() as u64, held, used: 0 }
    }
}

impl io::Read for ReadOn {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.used == self.held.len() {
            self.held = self.pieces.read_up_to(self.offset, READ_ON_BYTES)?;
            (self.offset, self.used) = (self.offset + self.held.len() as u64, 0);
        }
        let count = buffer.len().min(self.held.len() - self.used);
        buffer[..count].copy_from_slice(&self.held[self.used..self.used + count]);
        self.used += count;
        Ok(count)
    }
}

#[cold]
pub fn beyond_nanos(column: &str) -> Error {
    Error::bad_input(format!(
        "column '{column}' has a time outside the years 1678 to 2261, which nanoseconds cannot hold"
    ))
    .with_remedy("read it with at most six fractional digits")
}

fn is_text(head: &[u8]) -> bool {
    // The last character may be truncated.
    let is_utf8 = std::str::from_utf8(head).map_or_else(|error| error.error_len().is_none(), |_| true);
    is_utf8 && !head.contains(&0)
}

/// An error that names the actual type of a file not in format `wanted`.
#[cold]
pub fn not_a(wanted: &str, head: &[u8]) -> Error {
    let known: [(&[u8], &str); 8] = [
        (b"PAR1", "a Parquet file"),
        (b"ORC", "an ORC file"),
        (b"Obj\x01", "an Avro file"),
        (b"ARROW1", "an Arrow (Feather) file"),
        (b"\x1f\x8b", "compressed with gzip; unpack it, since such files are compressed internally"),
        (b"\x28\xb5\x2f\xfd", "compressed with zstd; unpack it, since such files are compressed internally"),
        (b"PK\x03\x04", "a zip archive or a workbook"),
        (b"SQLite", "an SQLite database"),
    ];
    let what = match known.iter().find(|(magic, _)| head.starts_with(magic)) {
        Some((_, what)) => format!("it is {what}"),
        None => match is_text(head) {
            true => {
                let line = head.split(|byte| *byte == b'\n').next().unwrap_or_default();
                format!(
                    "it is text, and begins with {}; is it CSV or JSON?",
                    excerpt(&line[..line.len().min(60)])
                )
            }
            false => "its format is not recognized".to_string(),
        },
    };
    Error::bad_input(format!("this is not a valid {wanted} file: {what}"))
}
