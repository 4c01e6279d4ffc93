//! Decides which bytes of a new or changed file to read, so that a watched folder gives each record once.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use encoding_rs::Encoding;
use serde::{Deserialize, Serialize};

use flott_dataflow::key::stable_hash;
use flott_dataflow::notices;

use super::content::{Text, checksum};
use super::listing::FileEntry;
use crate::fs::{self, InputFile};

/// A file that has not changed for so long counts as complete.
const QUIET: Duration = Duration::from_secs(1);
/// The same for one whose writer probably holds the rest of a record in its buffer.
const BUFFERED_QUIET: Duration = Duration::from_secs(60);
/// Buffers are multiples of this.
const PAGE_BYTES: u64 = 4096;
/// They tell early that a shorter file is no copy under way.
const HEAD_BYTES: [u64; 2] = [64, PAGE_BYTES];
/// What a checksum covers at each end of a file.
const END_BYTES: u64 = 32 << 20;
/// The same for a log, which is checked at each listing.
const LOG_END_BYTES: u64 = 4 << 20;
/// The same in HDFS, where reads cost more and no file is edited in place.
const REMOTE_END_BYTES: u64 = 256 << 10;

/// Whether records can be appended to the files of a format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// A line feed ends a record, unless it is within quotes.
    Lines {
        /// The character around a field that may span lines.
        quote: Option<u8>,
    },
    /// A file can only be read once it is complete.
    Whole,
}

/// The start of a file that has been assigned. Stored in snapshots; the format is frozen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Assigned {
    pub length: u64,
    /// `None` in an object store, and for the files of a snapshot that has no checksums.
    pub checksum: Option<u32>,
    pub end_bytes: u64,
    /// The checksums of its first [`HEAD_BYTES`].
    pub heads: [u32; 2],
    /// Stays the same if the file is renamed.
    pub identity: Option<u64>,
    /// Whether its writer is known to end its lines, so that an open one is probably incomplete.
    pub ends_lines: bool,
}

/// An inode's number is soon reused, so it needs its time of creation.
pub fn identity(path: &Path) -> Option<u64> {
    let file = std::fs::metadata(fs::local(path).ok()??).ok()?;
    let created = file.created().ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some(stable_hash(&(flott_host::file_identity(&file), created.as_nanos() as u64)))
}

pub enum Step {
    /// The file may be incomplete. Later files wait too, which keeps their order. The metadata replaces that of its listing.
    Wait(Duration, Option<fs::Metadata>),
    /// It is empty, so whatever it gets is new.
    Forget,
    /// Nothing is new, or the next listing has to tell.
    Skip {
        is_done: bool,
    },
    Read {
        range: Range<u64>,
        assigned: Assigned,
    },
}

/// A listed file, and what is known of it.
#[derive(Clone, Copy)]
pub struct Changed<'a> {
    pub entry: &'a FileEntry,
    pub former: Option<Assigned>,
    pub layout: Layout,
    pub encoding: Option<&'static Encoding>,
    /// Whether another listing follows.
    pub is_watched: bool,
}

impl Changed<'_> {
    pub fn step(self) -> Step {
        let is_object = fs::is_object(&self.entry.path);
        // An object appears whole, and to read each one here would take the readers' parallelism.
        match (!is_object).then(|| self.look()) {
            Some(Ok(step)) => step,
            // It has been renamed since the listing.
            Some(Err(error))
                if error.kind() == io::ErrorKind::NotFound
                    && self.is_watched
                    && (self.former.is_some() || self.age() < BUFFERED_QUIET) =>
            {
                Step::Skip { is_done: false }
            }
            Some(Err(error)) if self.former.is_some() && self.is_watched => {
                notices::say(&format!(
                    "cannot read the changes of '{}' yet: {error}",
                    self.entry.path.display()
                ));
                Step::Skip { is_done: false }
            }
            // The reader reports why it cannot read a file.
            _ => {
                self.warn_of_repeats();
                let length = self.entry.length;
                Step::Read { range: 0..length, assigned: Assigned { length, ..Assigned::default() } }
            }
        }
    }

    /// A time far ahead is from another clock, and tells nothing.
    fn age(&self) -> Duration {
        let modified = UNIX_EPOCH + Duration::from_nanos(self.entry.modified_ns.try_into().unwrap_or(0));
        match SystemTime::now().duration_since(modified) {
            Ok(age) => age,
            Err(ahead) if ahead.duration() < QUIET => Duration::ZERO,
            Err(_) => Duration::MAX,
        }
    }

    fn warn_of_repeats(&self) {
        if let Some(former) = self.former {
            let change = if former.checksum.is_some() { "was rewritten" } else { "has changed" };
            notices::say(&format!(
                "'{}' {change}, so it is read again from its beginning; the rows of its former content stay",
                self.entry.path.display()
            ));
        }
    }

    fn look(self) -> io::Result<Step> {
        let FileEntry { path, length, modified_ns } = self.entry;
        let (length, file, now) = (*length, InputFile::open(path)?, fs::metadata(path)?);
        let (age, is_unchanged) = (self.age(), (now.length, now.modified_ns) == (length, *modified_ns));
        let identity = identity(path);
        // Only a listing tells where a rotated log has gone.
        let is_other = self.former.is_some_and(|former| former.identity != identity);
        if self.is_watched
            && (now.length < length || is_other && !is_unchanged && self.layout != Layout::Whole)
        {
            return Ok(Step::Skip { is_done: false });
        }
        if length == 0 {
            // A copy over an older version begins so too.
            let is_emptied = self.former.is_none() || is_unchanged && age >= QUIET;
            return Ok(if is_emptied { Step::Forget } else { Step::Skip { is_done: false } });
        }
        let kept = self.kept(&file, now.length)?;
        if let Some(kept) = kept.filter(|kept| kept.length >= length) {
            return Ok(Step::Read { range: 0..0, assigned: Assigned { identity, ..kept } });
        }
        let text = match self.layout {
            Layout::Lines { quote } => Some(Text::new(&file, length, self.encoding, quote)?),
            Layout::Whole => None,
        };
        let (is_appended, mut is_cut, mut start) = (kept.is_some() && text.is_some(), false, 0);
        if let (Some(text), Some(kept)) = (&text, kept) {
            let next = text.next_line(kept.length, length)?;
            (is_cut, start) = (next.is_none(), next.map_or_else(|| text.line_start(kept.length), Ok)?);
        }
        let ends_lines = is_cut || kept.is_some_and(|kept| kept.ends_lines);
        let quiet = if ends_lines || length.is_multiple_of(PAGE_BYTES) { BUFFERED_QUIET } else { QUIET };
        let is_complete = !self.is_watched || is_unchanged && age >= quiet;
        let end = match &text {
            _ if is_complete => length,
            Some(text) if !self.may_be_copy(&file, now.length)? => text.last_record_end(start..length)?,
            _ => return Ok(Step::Wait(QUIET.min(quiet.saturating_sub(age)), Some(now))),
        };
        // A new file may be complete after all, so none may overtake it.
        let patience = if kept.is_none() && is_unchanged { quiet } else { QUIET };
        if end < length && age < patience {
            return Ok(Step::Wait(QUIET.min(patience - age), None));
        }
        if end <= start {
            return Ok(Step::Skip { is_done: start == length });
        }
        if is_cut {
            notices::say(&format!(
                "the line at byte {start} of '{}' has grown since it was read, and is read again; write each line at once, with its line feed",
                path.display()
            ));
        } else if !is_appended {
            self.warn_of_repeats();
        }
        let end_bytes = match fs::local(path) {
            Ok(None) => REMOTE_END_BYTES,
            _ if is_appended => LOG_END_BYTES,
            _ => END_BYTES,
        };
        let has_line_feed = text.map_or(Ok(false), |text| text.has(b'\n', length))?;
        let head = |bytes: u64| checksum(&file, end.min(bytes), bytes);
        let assigned = Assigned {
            length: end,
            checksum: Some(checksum(&file, end, end_bytes)?),
            end_bytes,
            heads: [head(HEAD_BYTES[0])?, head(HEAD_BYTES[1])?],
            identity,
            ends_lines: ends_lines || is_unchanged && end == length && has_line_feed,
        };
        Ok(Step::Read { range: start..end, assigned })
    }

    /// What was assigned, if the file still begins with it.
    fn kept(&self, file: &InputFile, length: u64) -> io::Result<Option<Assigned>> {
        let Some(former) = self.former.filter(|former| former.length <= length) else { return Ok(None) };
        let found = checksum(file, former.length, former.end_bytes)?;
        Ok((former.checksum == Some(found)).then_some(former))
    }

    /// A file that is being copied over an older version is shorter than that for a while, and begins alike.
    fn may_be_copy(&self, file: &InputFile, length: u64) -> io::Result<bool> {
        let Some(former) = self.former.filter(|former| former.length > length) else { return Ok(false) };
        let longest = HEAD_BYTES.into_iter().zip(former.heads).rfind(|(bytes, _)| *bytes <= length);
        longest.map_or(Ok(true), |(bytes, head)| Ok(checksum(file, bytes, bytes)? == head))
    }
}
