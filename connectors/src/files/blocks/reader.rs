//! Reads the blocks of splits into batches.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::task::{Context, Poll};

use flott_dataflow::batch::Batch;
use flott_dataflow::source::{ReadBatch, SourceReader};
use flott_schema::{Error, Result};

use super::format::{BlockDecoder, BlockFile, BlockProgress, Rejects};
use crate::bad_record::BadRecords;
use crate::files::listing::open_listed;
use crate::files::split::{FileSplit, Position};

/// Decoder reads per call, so that long stretches without records do not stall the task.
const READS_PER_CALL: usize = 8;
/// Files that one call may open.
const OPENS_PER_CALL: usize = 16;

/// A reader of block-based files.
pub struct BlockReader<D: BlockDecoder> {
    decoder: D,
    bad: BadRecords,
    /// The decoder's open file: consecutive splits may share it.
    open: Option<OpenFile>,
    current: Option<CurrentSplit>,
    waiting: VecDeque<FileSplit>,
}

struct OpenFile {
    path: PathBuf,
    length: u64,
    name: String,
}

/// The split that is being read.
struct CurrentSplit {
    split: FileSplit,
    /// The block and the rows consumed in it.
    position: Position,
    is_in_block: bool,
}

impl CurrentSplit {
    fn new(split: FileSplit) -> Self {
        let position = split.position.unwrap_or(Position { offset: split.start, lines: 0 });
        CurrentSplit { split, position, is_in_block: false }
    }

    /// A split owns the blocks that begin in it; a file's last split owns all remaining ones.
    fn has(&self, block: u64) -> bool {
        block < self.split.end || self.split.end >= self.split.length
    }
}

impl<D: BlockDecoder> BlockReader<D> {
    /// A reader without splits.
    pub(super) fn new(decoder: D, bad: BadRecords) -> Self {
        BlockReader { decoder, bad, open: None, current: None, waiting: VecDeque::new() }
    }

    fn is_idle(&self) -> bool {
        self.current.is_none() && self.waiting.is_empty()
    }

    fn fill(&mut self, records: &mut Vec<D::Record>, max: usize) -> Result<()> {
        let (mut reads, mut opens) = (READS_PER_CALL, OPENS_PER_CALL);
        while records.len() < max && reads > 0 {
            if self.current.is_none() {
                if opens == 0 {
                    return Ok(());
                }
                let Some(split) = self.waiting.pop_front() else { return Ok(()) };
                opens -= 1;
                // From here on snapshots include the split, even after an error.
                self.current = Some(CurrentSplit::new(split));
            }
            let Some(current) = &mut self.current else { return Ok(()) };
            let open = open_file(&mut self.open, &mut self.decoder, &current.split)?;
            let at = |error: Error| error.at(&open.name);
            if !current.is_in_block && !enter_block(&mut self.decoder, current).map_err(at)? {
                self.current = None;
                continue;
            }
            reads -= 1;
            let mut rejects = Rejects::new(&mut self.bad, &open.name, current.position.offset);
            match self.decoder.read(max - records.len(), records, &mut rejects).map_err(at)? {
                BlockProgress::At(rows) => current.position.lines = rows,
                BlockProgress::Ended(next) => {
                    current.position = Position { offset: next, lines: 0 };
                    current.is_in_block = false;
                }
            }
        }
        Ok(())
    }
}

/// Opens the file of `split` in the decoder, unless it is already open.
fn open_file<'a, D: BlockDecoder>(
    open: &'a mut Option<OpenFile>,
    decoder: &mut D,
    split: &FileSplit,
) -> Result<&'a OpenFile> {
    let is_open = open.as_ref().is_some_and(|open| open.path == split.path && open.length == split.length);
    if !is_open {
        *open = None;
        let (file, _) = open_listed(&split.path, split.length)?;
        let name = split.path.display().to_string();
        let file = BlockFile { file, length: split.length, path: split.path.clone() };
        decoder.open_input(file).map_err(|error| error.at(&name))?;
        *open = Some(OpenFile { path: split.path.clone(), length: split.length, name });
    }
    open.as_ref().ok_or_else(|| Error::internal("a file was opened and is not there"))
}

/// Goes to the next block of the split; false if there is none.
fn enter_block<D: BlockDecoder>(decoder: &mut D, current: &mut CurrentSplit) -> Result<bool> {
    let Position { offset, lines: skip } = current.position;
    let found = decoder.go_to(offset, skip)?.filter(|block| current.has(*block));
    if skip > 0 && found != Some(offset) {
        return Err(Error::bad_input(format!(
            "there is no block at byte {offset}, which was read in part before; has the file been replaced?"
        )));
    }
    let Some(block) = found else { return Ok(false) };
    current.position.offset = block;
    current.is_in_block = true;
    Ok(true)
}

impl<D: BlockDecoder> SourceReader for BlockReader<D> {
    type Record = D::Record;
    type Split = FileSplit;

    fn add_split(&mut self, split: FileSplit) -> Result<()> {
        self.waiting.push_back(split);
        Ok(())
    }

    fn read(&mut self, max_records: usize, cx: &mut Context<'_>) -> Result<ReadBatch<D::Record>> {
        if self.is_idle() {
            return Ok(Poll::Ready(None));
        }
        let max = max_records.min(self.decoder.batch_records_max()).max(1);
        let mut records = Vec::with_capacity(max);
        let filled = self.fill(&mut records, max);
        self.bad.flush()?;
        filled?;
        if !records.is_empty() {
            return Ok(Poll::Ready(Some(Batch::of(records))));
        }
        if self.is_idle() {
            return Ok(Poll::Ready(None));
        }
        // Many reads produced no records: yield to other tasks.
        cx.waker().wake_by_ref();
        Ok(Poll::Pending)
    }

    fn snapshot(&self) -> Vec<FileSplit> {
        let current = self.current.iter();
        let current =
            current.map(|current| FileSplit { position: Some(current.position), ..current.split.clone() });
        current.chain(self.waiting.iter().cloned()).collect()
    }

    fn close(&mut self) -> Result<()> {
        self.current = None;
        self.waiting.clear();
        Ok(())
    }
}
