//! Shared code for file sources: line-based here, block-based in `blocks`.
//!
//! Contents: listing a path, splitting files, fast line reading, resuming inside a split, assigning
//! new files of a watched folder. A format (text, CSV, JSON) decodes lines into records: [`LineFormat`].
//!
//! Callers: the format modules; job authors see [`Files`] under the formats' names. Reads block, a
//! few hundred kilobytes at a time; slow remote storage stalls the task.
//!
//! Not allowed here: knowledge of a format, a system call per line, a line lost or read twice at a
//! split boundary.

#[doc(hidden)]
pub mod advice;
mod blocks;
mod codecs;
mod compression;
mod content;
mod encoding;
mod enumerator;
mod following;
#[cfg(test)]
mod following_tests;
mod format;
mod gzip;
mod line_buffer;
mod line_reader;
mod listing;
mod open_split;
mod reader;
mod sample;
mod seen;
mod source;
mod split;
#[cfg(test)]
mod tests;

pub use crate::fs::InputFile;
pub use blocks::{
    BlockDecoder, BlockFile, BlockFiles, BlockFormat, BlockProgress, BlockReader, Rejects, without_panic,
};
pub use compression::Compression;
pub(crate) use compression::Input;
pub(crate) use encoding::not_text;
#[doc(hidden)]
pub use encoding::{MAGIC_BYTES, no_text};
pub use enumerator::FileEnumerator;
#[doc(hidden)]
pub use following::Layout;
pub use format::{Decoded, Examined, Head, LineDecoder, LineFormat, Misfit, Preamble};
pub use line_buffer::{Line, LineBuffer, LineSpan, LineTooLong, Units};
#[doc(hidden)]
pub use listing::is_data;
pub use listing::{FileEntry, FolderFilter, check_readable, list_files};
pub use reader::FileReader;
#[doc(hidden)]
pub use sample::{TextSample, first_bytes};
pub use source::Files;
#[doc(hidden)]
pub use split::SplitCutter;
pub use split::{FileSplit, Position};
