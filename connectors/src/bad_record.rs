//! What to do with input that cannot be decoded.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Serialize;

use flott_dataflow::context::{OperatorMetrics, count};
use flott_dataflow::dead_letters::{self, Letter, TABLE_PATH};
use flott_schema::encoding::hex;
use flott_schema::{Error, ErrorCode, ErrorKind, Result};

/// Maximum characters of a bad record shown in an error.
const EXCERPT_CHARS: usize = 200;

/// How to handle a record that cannot be decoded. No policy drops it silently.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum OnBadRecord {
    /// Fail the job with an error that includes the location.
    #[default]
    Fail,
    /// Skip it, and count it in `undecodable_records`.
    SkipAndCount,
    /// Count it, and append it to this file as one line of JSON: `file`, `line`, `offset`, `error`, `text`; for text that
    /// is not UTF-8 also `hex`. All tasks may share the file. After a restart from a checkpoint a record may be in it
    /// twice.
    DeadLetter(PathBuf),
}

impl OnBadRecord {
    /// Rejects an unwritable dead-letter file.
    pub fn check(&self) -> Result<()> {
        let OnBadRecord::DeadLetter(path) = self else { return Ok(()) };
        if path.to_string_lossy().contains("://") {
            return Err(Error::configuration(format!("dead-letter file '{}' is not local", path.display()))
                .with_remedy("in SQL, SET 'table.exec.dead-letter.table' to a table of any connector"));
        }
        if path.is_dir() {
            return Err(Error::configuration(format!("dead-letter file '{}' is a folder", path.display()))
                .with_remedy("specify a file in it"));
        }
        let parent = match path.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => parent,
            _ => Path::new("."),
        };
        match parent.is_dir() {
            true => Ok(()),
            false => Err(Error::configuration(format!(
                "dead-letter file '{}' cannot be written: there is no folder '{}'",
                path.display(),
                parent.display()
            ))
            .with_remedy("create it")),
        }
    }
}

/// Where a record came from.
#[derive(Clone, Copy, Debug)]
pub struct Place<'a> {
    /// A path, address or operator name.
    pub origin: &'a str,
    /// The 1-based line number, if known.
    pub line: Option<u64>,
    /// The record's byte offset in the (decompressed) input, if known.
    pub offset: Option<u64>,
}

impl Place<'_> {
    /// An error about the record at this location.
    pub fn error(&self, what: &str) -> Error {
        Error::bad_input(what).with_code(ErrorCode::BadRecord).about(self.origin).at(self.text())
    }

    fn text(&self) -> String {
        match (self.line, self.offset) {
            (Some(line), Some(offset)) => format!("{}: line {line} (byte {offset})", self.origin),
            (Some(line), None) => format!("{}: line {line}", self.origin),
            (None, Some(offset)) => format!("{}: byte {offset}", self.origin),
            (None, None) => self.origin.to_string(),
        }
    }
}

/// Why a record could not be decoded: lower case, with the column or field where it is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undecodable(pub String);

impl Undecodable {
    /// The error for invalid UTF-8.
    pub fn not_utf8(error: std::str::Utf8Error) -> Self {
        Undecodable(format!("column {}: not valid UTF-8", error.valid_up_to() + 1))
    }
}

/// Applies [`OnBadRecord`] in one task.
pub struct BadRecords {
    policy: OnBadRecord,
    metrics: Arc<OperatorMetrics>,
    file: Option<File>,
    /// Whole lines for the dead-letter file; written once per batch.
    lines: Vec<u8>,
    skipped: usize,
}

#[derive(Serialize)]
struct DeadLetter<'a> {
    file: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    offset: Option<u64>,
    error: &'a str,
    text: std::borrow::Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hex: Option<String>,
}

impl BadRecords {
    /// Creates a handler that counts in `metrics`.
    pub fn new(policy: OnBadRecord, metrics: Arc<OperatorMetrics>) -> Self {
        BadRecords { policy, metrics, file: None, lines: Vec::new(), skipped: 0 }
    }

    /// Whether a bad record is an error.
    pub fn fails(&self) -> bool {
        self.policy == OnBadRecord::Fail
    }

    /// Handles one bad record, or fails.
    #[cold]
    pub fn reject(&mut self, place: Place<'_>, why: &Undecodable, raw: &[u8]) -> Result<()> {
        match self.policy {
            OnBadRecord::Fail => return Err(place.error(&format!("{}: {}", why.0, excerpt(raw)))),
            OnBadRecord::SkipAndCount => {}
            OnBadRecord::DeadLetter(ref path) if path == Path::new(TABLE_PATH) => {
                let data = std::str::from_utf8(raw).map_or_else(|_| format!("x'{}'", hex(raw)), String::from);
                let letter = Letter { place: place.text(), reason: why.0.clone(), data, ..Letter::default() };
                dead_letters::send(&self.metrics, letter)?;
            }
            OnBadRecord::DeadLetter(_) => {
                let text = String::from_utf8_lossy(raw);
                let hex = matches!(text, std::borrow::Cow::Owned(_)).then(|| hex(raw));
                let (line, offset) = (place.line, place.offset);
                let letter = DeadLetter { file: place.origin, line, offset, error: &why.0, text, hex };
                serde_json::to_writer(&mut self.lines, &letter)
                    .map_err(|error| Error::internal(format!("a dead letter cannot be written: {error}")))?;
                self.lines.push(b'\n');
            }
        }
        self.skipped += 1;
        Ok(())
    }

    /// Counts records that were lost along with the last rejected one.
    pub(crate) fn count_more(&mut self, records: usize) {
        self.skipped += records;
    }

    /// Writes and counts the rejected records; called once per batch.
    #[inline]
    pub fn flush(&mut self) -> Result<()> {
        if self.skipped == 0 { Ok(()) } else { self.write_out() }
    }

    #[cold]
    fn write_out(&mut self) -> Result<()> {
        if let OnBadRecord::DeadLetter(path) = &self.policy
            && !self.lines.is_empty()
        {
            let failed = |error| {
                Error::io(format!("dead-letter file '{}'", path.display()), error).with_kind(ErrorKind::Io)
            };
            let file = match &mut self.file {
                Some(file) => file,
                None => {
                    let opened = OpenOptions::new().create(true).append(true).open(path).map_err(failed)?;
                    self.file.insert(opened)
                }
            };
            // Write whole lines in one call, so that appends from several tasks do not interleave.
            file.write_all(&self.lines).map_err(failed)?;
            self.lines.clear();
        }
        count(&self.metrics.undecodable_records, self.skipped);
        self.skipped = 0;
        Ok(())
    }
}

/// The start of a record for display: quoted, on one line.
pub fn excerpt(raw: &[u8]) -> String {
    // A character has at most four bytes; an invalid one becomes one replacement character or more.
    let head = String::from_utf8_lossy(&raw[..raw.len().min(EXCERPT_CHARS * 4)]);
    let text: String = head.chars().take(EXCERPT_CHARS).collect();
    let cut = if text.len() < raw.len() { " (cut)" } else { "" };
    format!("{text:?}{cut}")
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use super::*;

    const PLACE: Place<'static> = Place { origin: "in.csv", line: Some(7), offset: Some(120) };

    fn why() -> Undecodable {
        Undecodable("column 3: no number".into())
    }

    #[test]
    fn the_default_is_to_fail_naming_place_reason_and_the_beginning_of_the_text() {
        let mut bad = BadRecords::new(OnBadRecord::default(), Arc::default());
        let error = bad.reject(PLACE, &why(), "ä".repeat(300).as_bytes()).unwrap_err();
        let shown = format!("\"{}\" (cut)", "ä".repeat(200));
        assert_eq!(error.to_string(), format!("in.csv: line 7 (byte 120): column 3: no number: {shown}"));
        assert_eq!(error.kind(), ErrorKind::BadInput);
    }

    #[test]
    fn skipped_records_are_counted() {
        let metrics: Arc<OperatorMetrics> = Arc::default();
        let mut bad = BadRecords::new(OnBadRecord::SkipAndCount, metrics.clone());
        bad.reject(PLACE, &why(), b"x").unwrap();
        bad.reject(PLACE, &why(), b"y").unwrap();
        bad.flush().unwrap();
        assert_eq!(metrics.undecodable_records.load(Ordering::Relaxed), 2);
    }

    #[test]
    fn dead_letters_are_appended_as_json_and_keep_bytes_that_are_no_text() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("dead.jsonl");
        for raw in [&b"a \"b\""[..], b"\xff\x00"] {
            // Another task, or the same after a restart.
            let mut bad = BadRecords::new(OnBadRecord::DeadLetter(path.clone()), Arc::default());
            bad.reject(PLACE, &why(), raw).unwrap();
            bad.flush().unwrap();
        }
        let written = std::fs::read_to_string(&path).unwrap();
        let common = r#""file":"in.csv","line":7,"offset":120,"error":"column 3: no number""#;
        let expected = format!(
            "{{{common},\"text\":\"a \\\"b\\\"\"}}\n{{{common},\"text\":\"\u{fffd}\\u0000\",\"hex\":\"ff00\"}}\n"
        );
        assert_eq!(written, expected);
    }

    #[test]
    fn a_dead_letter_file_that_cannot_be_written_is_refused_beforehand() {
        let folder = tempfile::tempdir().unwrap();
        let nowhere = folder.path().join("none/dead.jsonl");
        let error = OnBadRecord::DeadLetter(nowhere).check().unwrap_err().to_string();
        assert!(error.contains("none/dead.jsonl") && error.contains("create it"), "{error}");
        let error = OnBadRecord::DeadLetter(folder.path().into()).check().unwrap_err().to_string();
        assert!(error.contains("is a folder"), "{error}");
        OnBadRecord::DeadLetter(folder.path().join("dead.jsonl")).check().unwrap();
    }
}
