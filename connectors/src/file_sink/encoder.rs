//! Records to bytes.

use std::fmt::Display;
use std::io::Write;

use flott_dataflow::function::Function;
use flott_schema::{Error, Result};

/// Turns records into the bytes of a file.
pub trait Encoder<T>: Clone + Send + 'static {
    /// Appends `records` to `bytes`. If `first_of_file`, the file is still empty, so a header may go first,
    /// and there is at least one record.
    fn encode(&mut self, records: &[T], first_of_file: bool, bytes: &mut Vec<u8>) -> Result<()>;

    /// Validates the settings before the job runs.
    fn check(&self) -> Result<()> {
        Ok(())
    }

    /// Whether a file ends in a footer, as in block formats. If so, each file has a clone of the encoder,
    /// which may buffer records until they fill a block; [`end_file`](Self::end_file) completes the file, and
    /// nothing is appended after that.
    fn has_footer(&self) -> bool {
        false
    }

    /// Bytes of memory used by buffered records that are not in `bytes` yet.
    fn held_bytes(&self) -> usize {
        0
    }

    /// Flushes buffered records as a possibly small block, under memory pressure.
    fn end_block(&mut self, _bytes: &mut Vec<u8>) -> Result<()> {
        Ok(())
    }

    /// Appends buffered records and the footer. The file may have no records.
    fn end_file(&mut self, _bytes: &mut Vec<u8>) -> Result<()> {
        Ok(())
    }
}

/// One line per record, formatted with `Display`.
#[derive(Clone, Copy, Debug, Default)]
pub struct LineEncoder;

impl<T: Display> Encoder<T> for LineEncoder {
    fn encode(&mut self, records: &[T], _first_of_file: bool, bytes: &mut Vec<u8>) -> Result<()> {
        for record in records {
            writeln!(bytes, "{record}").map_err(|_| Error::user("a record's Display returned an error"))?;
        }
        Ok(())
    }
}

/// A user function that appends one record, including any line terminator.
#[derive(Clone, Copy, Debug)]
pub struct EncodeWith<F>(pub F);

impl<T, F: FnMut(&T, &mut Vec<u8>) -> Result<()> + Function> Encoder<T> for EncodeWith<F> {
    fn encode(&mut self, records: &[T], _first_of_file: bool, bytes: &mut Vec<u8>) -> Result<()> {
        records.iter().try_for_each(|record| (self.0)(record, bytes))
    }
}
