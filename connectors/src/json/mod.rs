//! JSON: each record is a value on its own line (<https://jsonlines.org>) or in a message.
//!
//! Used by job authors. Must not duplicate what [`crate::files`] does for all formats.

use std::marker::PhantomData;

use derive_where::derive_where;
use flott_dataflow::batch::Record;
use flott_schema::Result;

use crate::bad_record::Undecodable;
use crate::files::{Decoded, Files, Line, LineDecoder, LineFormat, not_text};

mod encoder;
mod message;
#[cfg(test)]
mod message_tests;
mod numbers;
mod parse;
mod place;
mod quick;

pub use encoder::JsonEncoder;
#[doc(hidden)]
pub use flott_schema::json::{Parser, compact, whole_number};
pub use message::JsonMessages;
pub(crate) use message::{without_mark, without_place, write as write_json};
pub(crate) use numbers::Lenient;
pub use parse::{ParseJson, Rejected};

/// Reads JSON Lines files, skipping blank lines. Numbers keep all digits that their types can hold, and may
/// be quoted; a float may be `NaN`, `Infinity` or `-Infinity`. Dates may use a format other than their
/// type's, such as `2024-01-31 09:05`.
///
/// ```
/// use flott_connectors::OnBadRecord;
/// use flott_connectors::json::JsonLines;
/// let clicks = JsonLines::<(u64, String)>::new("clicks.jsonl.gz").on_bad_record(OnBadRecord::SkipAndCount);
/// ```
pub type JsonLines<T> = Files<JsonFormat<T>>;

impl<T: Record> JsonLines<T> {
    /// The records of a file, or of all files under a folder.
    pub fn new(path: impl Into<std::path::PathBuf>) -> Self {
        Files::with_format(path, JsonFormat(PhantomData))
    }
}

/// One JSON value per line.
#[derive_where(Clone)]
pub struct JsonFormat<T>(PhantomData<fn() -> T>);

impl<T: Record> LineFormat for JsonFormat<T> {
    type Record = T;
    type Decoder = JsonFormat<T>;

    fn decoder(&self) -> JsonFormat<T> {
        self.clone()
    }
}

impl<T: Record> LineDecoder for JsonFormat<T> {
    type Record = T;

    #[inline]
    fn decode(&mut self, line: Line<'_>) -> Result<Decoded<T>, Undecodable> {
        if line.bytes.iter().all(u8::is_ascii_whitespace) {
            return Ok(Decoded::Nothing);
        }
        parse::parse(line.bytes).map(Decoded::Record).map_err(|why| match std::str::from_utf8(line.bytes) {
            Ok(_) => why,
            Err(error) => not_text(error),
        })
    }
}

#[cfg(test)]
mod tests;
