//! A split being read.

use encoding_rs::Encoding;

use flott_dataflow::origins::Origins;
use flott_schema::{Error, Result};

use super::compression::Compression;
use super::encoding::Transcoder;
use super::format::{Decoded, Head, LineDecoder, Preamble};
use super::line_buffer::Line;
use super::line_reader::LineReader;
use super::split::{FileSplit, Position};
use crate::bad_record::{BadRecords, Place, Undecodable};

/// Limit on the head passed to a decoder, unless the first few lines exceed it.
const HEAD_BYTES: u64 = 64 << 10;
/// Lines passed to the decoder regardless of their length.
const HEAD_LINES: usize = 3;

/// The `end` of a split whose lines the file's first split reads.
const PASSED_OVER: u64 = 0;

/// How files are read.
#[derive(Clone, Copy)]
pub struct Reading {
    /// A longer line or record is an error.
    pub max_line_bytes: usize,
    /// The encoding of files that do not declare one.
    pub encoding: Option<&'static Encoding>,
    /// Whether a bad record fails the job.
    pub is_strict: bool,
}

/// The lines of one split, and the read position.
pub struct OpenSplit {
    split: FileSplit,
    /// Where reading ends: at the end of the split, unless the file is read as a whole.
    end: u64,
    lines: LineReader,
    transcoder: Option<Transcoder>,
    /// Where the next record begins.
    record: Position,
    /// Lines read since the beginning of the split.
    line_count: u64,
    /// When resuming a compressed file, the offset to skip to.
    skip_to: u64,
    /// The start of a multi-line record.
    unfinished: Vec<u8>,
    max_record_bytes: usize,
}

/// How a call of [`OpenSplit::fill`] ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// There is more to read.
    More,
    /// The split is finished.
    Ended,
}

impl OpenSplit {
    /// Opens the file and goes to the split's position.
    pub fn open<D: LineDecoder>(split: FileSplit, reading: Reading, decoder: &mut D) -> Result<Self> {
        let lines = LineReader::open(&split, reading.max_line_bytes, reading.encoding)?;
        let mut open = OpenSplit {
            end: split.end,
            split,
            transcoder: lines.transcoder(),
            lines,
            record: Position { offset: 0, lines: 0 },
            line_count: 0,
            skip_to: 0,
            unfinished: Vec::new(),
            max_record_bytes: reading.max_line_bytes,
        };
        let shows_preamble = decoder.begin_file();
        let first_record = match decoder.head_lines() {
            0 if shows_preamble && open.read_preamble(decoder)? => {
                Position { offset: open.lines.offset(), lines: open.line_count }
            }
            0 => Position { offset: 0, lines: 0 },
            wanted => open.read_head(decoder, wanted, reading.is_strict)?,
        };
        open.go_to_start(first_record, reading)?;
        Ok(open)
    }

    /// Passes the first lines to the decoder together; returns the position of the first record.
    fn read_head<D: LineDecoder>(
        &mut self,
        decoder: &mut D,
        wanted: usize,
        is_strict: bool,
    ) -> Result<Position> {
        let mut held: Vec<(u64, Vec<u8>, &[u8])> = Vec::new();
        let mut is_all = false;
        while held.len() < wanted && (held.len() < HEAD_LINES || self.lines.offset() < HEAD_BYTES) {
            // Ignore data appended since the listing: another task may not have seen it.
            let is_new =
                self.split.compression == Compression::None && self.lines.offset() >= self.split.length;
            let Some(span) = (if is_new { None } else { self.lines.next_span()? }) else {
                is_all = true;
                break;
            };
            let raw = self.lines.line(span);
            let line = match &mut self.transcoder {
                Some(transcoder) => {
                    transcoder.decode(raw).unwrap_or(Line { bytes: b"\xff", terminator: b"\n" })
                }
                None => raw,
            };
            let terminator: &[u8] = match line.terminator {
                b"\r\n" => b"\r\n",
                b"\r" => b"\r",
                b"" => b"",
                _ => b"\n",
            };
            held.push((span.offset, line.bytes.to_vec(), terminator));
        }
        self.line_count = held.len() as u64;
        let lines: Vec<Line<'_>> =
            held.iter().map(|(_, bytes, terminator)| Line { bytes, terminator }).collect();
        let examined =
            decoder.examine(Head { lines: &lines, is_all, is_strict }).map_err(|(line, why)| {
                let offset = held.get(line).map(|(offset, ..)| *offset);
                Place { origin: self.lines.name(), line: Some(line as u64 + 1), offset }.error(&why.0)
            })?;
        if examined.is_whole && self.split.compression == Compression::None {
            // The first split reads the whole file. A split started by an earlier version is read to its own
            // end.
            self.end = match (self.split.start, self.split.position) {
                (0, _) => self.split.length,
                (_, None) => PASSED_OVER,
                (_, Some(_)) => self.split.end,
            };
        }
        let offset = held.get(examined.lines_before).map_or(self.lines.offset(), |(offset, ..)| *offset);
        Ok(Position { offset, lines: examined.lines_before as u64 })
    }

    /// Passes the first lines to the decoder; true if they are a header and skipped.
    fn read_preamble<D: LineDecoder>(&mut self, decoder: &mut D) -> Result<bool> {
        while let Some(span) = self.lines.next_span()? {
            self.line_count += 1;
            let place =
                Place { origin: self.lines.name(), line: Some(self.line_count), offset: Some(span.offset) };
            let raw = self.lines.line(span);
            let line = match &mut self.transcoder {
                Some(transcoder) => transcoder.decode(raw),
                None => Ok(raw),
            };
            let preamble = line.and_then(|line| decoder.preamble(line));
            match preamble.map_err(|why| place.error(&format!("header: {}", why.0)))? {
                Preamble::More => {}
                Preamble::Header => return Ok(true),
                Preamble::Records => return Ok(false),
            }
        }
        Ok(true)
    }

    fn go_to_start(&mut self, first_record: Position, reading: Reading) -> Result<()> {
        let start = match self.split.position {
            // The header has been completed by an append.
            Some(position) if position.offset < first_record.offset && self.split.start > 0 => first_record,
            Some(position) => self.check_appended(position).map(|()| position)?,
            None if self.end == PASSED_OVER => return Ok(()),
            None if self.split.start > 0 => return self.align(first_record),
            None => first_record,
        };
        self.record = start;
        if self.lines.offset() == start.offset || self.lines.seek(start.offset)? {
            self.line_count = start.lines;
        } else if self.lines.offset() < start.offset {
            self.skip_to = start.offset;
        } else {
            // A compressed file cannot seek backwards: reopen it and skip the inspected lines.
            self.lines = LineReader::open(&self.split, reading.max_line_bytes, reading.encoding)?;
            (self.line_count, self.skip_to) = (0, start.offset);
        }
        Ok(())
    }

    /// A file that has only been appended to still has a line that begins at the position.
    fn check_appended(&mut self, Position { offset, lines }: Position) -> Result<()> {
        let is_within = lines > 0 && offset < self.split.length;
        if !self.lines.has_grown || self.split.compression != Compression::None || !is_within {
            return Ok(());
        }
        self.lines.seek_line(offset)?;
        if self.lines.offset() == offset {
            return Ok(());
        }
        Err(Error::bad_input(format!(
            "'{}' was replaced while it was read, at byte {offset}",
            self.lines.name()
        ))
        .with_remedy("put the former file back, or start without the snapshot"))
    }

    /// Skips the rest of a line that began before the split, and lines before the file's first record.
    fn align(&mut self, first_record: Position) -> Result<()> {
        self.lines.seek_line(self.split.start)?;
        if self.lines.offset() < first_record.offset {
            self.lines.seek(first_record.offset)?;
        }
        self.line_count = 0;
        self.record = Position { offset: self.lines.offset(), lines: 0 };
        Ok(())
    }

    /// The split with its position.
    pub fn snapshot(&self) -> FileSplit {
        let position = if self.end == PASSED_OVER { self.split.position } else { Some(self.record) };
        FileSplit { position, ..self.split.clone() }
    }

    /// Reads until `records` holds `max`, `line_budget` is used up, or the split ends.
    pub fn fill<D: LineDecoder>(
        &mut self,
        decoder: &mut D,
        bad: &mut BadRecords,
        (records, origins): (&mut Vec<D::Record>, &mut Origins),
        max: usize,
        line_budget: &mut usize,
    ) -> Result<Progress> {
        if self.lines.offset() < self.skip_to && self.skip(line_budget)? == Progress::More {
            return Ok(Progress::More);
        }
        // Lines are counted from the beginning of the split.
        let has_lines = self.split.start == 0;
        origins.begin(format!("{}: {}", self.lines.name(), if has_lines { "line" } else { "byte" }));
        let last_offset = self.record.offset.saturating_add(decoder.read_bytes_max());
        while records.len() < max && *line_budget > 0 && self.record.offset < last_offset {
            let lines = self.decode_block(decoder, records, origins, (max - records.len()).min(*line_budget));
            *line_budget -= lines.max(1);
            if lines > 0 {
                continue;
            }
            if self.record.offset >= self.end {
                if self.end >= self.split.length {
                    self.end_file(decoder, bad)?;
                }
                return Ok(Progress::Ended);
            }
            let Some(span) = self.lines.next_span()? else {
                self.end_file(decoder, bad)?;
                return Ok(Progress::Ended);
            };
            self.line_count += 1;
            let raw = self.lines.line(span);
            let (line, decoded) = match &mut self.transcoder {
                None => (raw, decoder.decode(raw)),
                Some(transcoder) => match transcoder.decode(raw) {
                    Ok(line) => (line, decoder.decode(line)),
                    Err(why) => {
                        // Reset the decoder, so that the next line begins a record.
                        decoder.unfinished();
                        (raw, Err(why))
                    }
                },
            };
            match decoded {
                Ok(Decoded::Record(record)) => {
                    records.push(record);
                    origins.push(if has_lines { self.record.lines + 1 } else { self.record.offset });
                }
                Ok(Decoded::Nothing) => {}
                Ok(Decoded::Incomplete) => {
                    self.unfinished.extend_from_slice(line.bytes);
                    self.unfinished.extend_from_slice(line.terminator);
                    if self.unfinished.len() > self.max_record_bytes {
                        return Err(self.record_too_long());
                    }
                    continue;
                }
                Err(why) if self.unfinished.is_empty() => {
                    bad.reject(place(&self.split, &self.lines, self.record), &why, line.bytes)?;
                }
                Err(why) => {
                    let mut raw = std::mem::take(&mut self.unfinished);
                    raw.extend_from_slice(line.bytes);
                    bad.reject(place(&self.split, &self.lines, self.record), &why, &raw)?;
                }
            }
            self.unfinished.clear();
            self.record = Position { offset: self.lines.offset(), lines: self.line_count };
        }
        Ok(Progress::More)
    }

    /// Offers the decoder the buffered lines that end within the split. Returns how many it took.
    #[inline]
    fn decode_block<D: LineDecoder>(
        &mut self,
        decoder: &mut D,
        records: &mut Vec<D::Record>,
        origins: &mut Origins,
        max: usize,
    ) -> usize {
        if !self.unfinished.is_empty() {
            return 0;
        }
        let start = self.record.offset;
        let max_bytes = self.end.saturating_sub(start).min(self.max_record_bytes as u64) as usize;
        let ends = decoder.decode_block(self.lines.block(max_bytes), max, records);
        let Some((last, others)) = ends.split_last() else { return 0 };
        if self.split.start == 0 {
            origins.push_run(self.record.lines + 1, ends.len());
        } else {
            [0].iter().chain(others).for_each(|at| origins.push(start + u64::from(*at)));
        }
        self.lines.consume((*last).into());
        self.line_count += ends.len() as u64;
        self.record = Position { offset: self.lines.offset(), lines: self.line_count };
        ends.len()
    }

    /// Skips input that was already read; returns `Ended` when done.
    fn skip(&mut self, line_budget: &mut usize) -> Result<Progress> {
        while self.lines.offset() < self.skip_to {
            if *line_budget == 0 {
                return Ok(Progress::More);
            }
            *line_budget -= 1;
            self.line_count += 1;
            if self.lines.next_span()?.is_none() {
                return Err(Error::bad_input(format!(
                    "'{}' ends before byte {}, its saved read position; has it been replaced?",
                    self.lines.name(),
                    self.skip_to
                )));
            }
        }
        Ok(Progress::Ended)
    }

    #[cold]
    fn end_file<D: LineDecoder>(&mut self, decoder: &mut D, bad: &mut BadRecords) -> Result<()> {
        if self.unfinished.is_empty() {
            return decoder.end_file().or_else(|why| match bad.fails() {
                true => Err(self.place().error(&why.0)),
                false => bad.reject(self.place(), &why, &[]),
            });
        }
        let why: Undecodable = decoder.unfinished();
        let raw = std::mem::take(&mut self.unfinished);
        bad.reject(self.place(), &why, &raw)?;
        // The lines after an open quote were probably records.
        bad.count_more((self.line_count - self.record.lines).saturating_sub(1) as usize);
        Ok(())
    }

    fn place(&self) -> Place<'_> {
        place(&self.split, &self.lines, self.record)
    }

    #[cold]
    fn record_too_long(&self) -> Error {
        self.place().error(&format!(
            "the record is longer than {} bytes; {}",
            self.max_record_bytes,
            super::advice::LONG_RECORD
        ))
    }
}

fn place<'a>(split: &FileSplit, lines: &'a LineReader, record: Position) -> Place<'a> {
    // Lines are counted from the beginning of the split.
    let line = (split.start == 0).then_some(record.lines + 1);
    Place { origin: lines.name(), line, offset: Some(record.offset) }
}
