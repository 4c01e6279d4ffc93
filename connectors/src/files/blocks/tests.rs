use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

use proptest::prelude::*;

use flott_dataflow::source::{Boundedness, Source};
use flott_schema::{Error, ErrorKind, Result};

use super::{BlockDecoder, BlockFile, BlockFiles, BlockFormat, BlockProgress, Rejects, without_panic};
use crate::bad_record::{OnBadRecord, Undecodable};
use crate::test_kit::{Driver, Turn, check_runs, drain, read_by, runs};

/// A minimal format: `TOY1`, then blocks, each with a count, its numbers and a marker.
#[derive(Clone, Debug, Default)]
struct Toy {
    bytes: Vec<u8>,
    at: usize,
    row: usize,
}

const HEAD: &[u8] = b"TOY1";
const MARK: [u8; 4] = [0xff; 4];
/// A number that decodes as a bad record.
const BAD: u32 = 0xeeeeee;

impl BlockFormat for Toy {
    type Record = u32;
    type Decoder = Toy;

    fn decoder(&self) -> Result<Toy> {
        Ok(self.clone())
    }
}

impl Toy {
    fn number(&self, index: usize) -> u32 {
        let start = self.at + index * 4;
        u32::from_le_bytes(self.bytes[start..start + 4].try_into().unwrap())
    }
}

impl BlockDecoder for Toy {
    type Record = u32;

    fn open(&mut self, file: BlockFile) -> Result<()> {
        self.bytes.clear();
        file.file.take(file.length).read_to_end(&mut self.bytes).unwrap();
        if self.bytes.starts_with(HEAD) { Ok(()) } else { Err(Error::bad_input("this is no toy")) }
    }

    fn go_to(&mut self, offset: u64, skip: u64) -> Result<Option<u64>> {
        let from = (offset as usize).max(HEAD.len());
        let marks = self.bytes.windows(4).skip(from - 4).position(|bytes| bytes == MARK);
        let found = if from == HEAD.len() { Some(from) } else { marks.map(|mark| from + mark) };
        (self.at, self.row) = (found.unwrap_or(0), skip as usize);
        Ok(found.filter(|at| *at < self.bytes.len()).map(|at| at as u64))
    }

    fn read(
        &mut self,
        max: usize,
        records: &mut Vec<u32>,
        rejects: &mut Rejects<'_>,
    ) -> Result<BlockProgress> {
        let count = self.number(0) as usize;
        let end = count.min(self.row + max);
        for row in self.row..end {
            match self.number(row + 1) {
                BAD => rejects.reject(None, &Undecodable("too bad".into()), b"eeeeee")?,
                number => records.push(number),
            }
        }
        self.row = end;
        if end < count {
            return Ok(BlockProgress::At(end as u64));
        }
        Ok(BlockProgress::Ended((self.at + count * 4 + 8) as u64))
    }
}

fn toy(blocks: &[Vec<u32>]) -> Vec<u8> {
    let mut bytes = HEAD.to_vec();
    for block in blocks {
        bytes.extend((block.len() as u32).to_le_bytes());
        bytes.extend(block.iter().flat_map(|number| number.to_le_bytes()));
        bytes.extend(MARK);
    }
    bytes
}

fn write(folder: &Path, name: &str, blocks: &[Vec<u32>]) -> PathBuf {
    let path = folder.join(name);
    fs::write(&path, toy(blocks)).unwrap();
    path
}

fn source(path: impl Into<PathBuf>) -> BlockFiles<Toy> {
    BlockFiles::with_format(path, Toy::default())
}

fn numbers(source: &BlockFiles<Toy>) -> Vec<u32> {
    drain(source, 10).into_iter().map(|(number, _)| number).collect()
}

fn blocks() -> impl Strategy<Value = Vec<Vec<u32>>> {
    prop::collection::vec(prop::collection::vec(0..1000u32, 0..30), 0..8)
}

proptest! {
    #[test]
    fn however_a_file_is_split_every_record_is_read_once(
        blocks in blocks(),
        split_bytes in 1u64..300,
        readers in 1u32..5,
        max in 1usize..40,
    ) {
        let folder = tempfile::tempdir().unwrap();
        let path = write(folder.path(), "f", &blocks);
        let mut read = read_by(&source(path).split_bytes(split_bytes), readers, max).concat();
        let mut all = blocks.concat();
        if readers > 1 {
            read.sort();
            all.sort();
        }
        prop_assert_eq!(read, all);
    }

    #[test]
    fn every_record_of_a_folder_is_read_once_over_restarts(
        files in prop::collection::vec(blocks(), 1..4),
        split_bytes in 1u64..300,
        runs in runs(),
    ) {
        let folder = tempfile::tempdir().unwrap();
        for (index, blocks) in files.iter().enumerate() {
            write(folder.path(), &format!("f{index}.gz"), blocks);
        }
        check_runs(&source(folder.path()).split_bytes(split_bytes), &runs)?;
    }
}

#[test]
fn a_bad_record_is_dealt_with_as_configured_and_a_damaged_file_fails() {
    let folder = tempfile::tempdir().unwrap();
    let path = write(folder.path(), "f", &[vec![1, BAD, 3], vec![BAD]]);
    let error = Driver::new(&source(&path), 1).try_drain(10).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::BadInput);
    assert_eq!(error.to_string(), format!("{}: byte 4: too bad: \"eeeeee\"", path.display()));

    let skipping = source(&path).on_bad_record(OnBadRecord::SkipAndCount);
    let mut driver = Driver::new(&skipping, 1);
    assert_eq!(driver.try_drain(10).unwrap().len(), 2);
    assert_eq!(driver.contexts[0].metrics.undecodable_records.load(Ordering::Relaxed), 2);

    let dead = folder.path().join("_dead.jsonl");
    assert_eq!(numbers(&source(&path).on_bad_record(OnBadRecord::DeadLetter(dead.clone()))), [1, 3]);
    let letters = fs::read_to_string(dead).unwrap();
    assert!(letters.contains("\"offset\":4,\"error\":\"too bad\",\"text\":\"eeeeee\""), "{letters}");

    fs::write(&path, "no toy").unwrap();
    let error = Driver::new(&skipping, 1).try_drain(10).unwrap_err().to_string();
    assert_eq!(error, format!("{}: this is no toy", path.display()));
}

#[test]
fn a_panic_of_a_library_is_bad_input() {
    let error = without_panic(|| -> Result<()> { panic!("index {} out of range", 7) }).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::BadInput);
    assert_eq!(error.to_string(), "the file is damaged: index 7 out of range");
}

#[test]
fn an_empty_file_is_refused_before_the_job_runs() {
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), "a", &[vec![1]]);
    source(folder.path()).check().unwrap();
    fs::write(folder.path().join("b"), "").unwrap();
    let error = source(folder.path()).check().unwrap_err().to_string();
    assert!(error.contains("/b' is empty; was it written completely?"), "{error}");
    source(folder.path()).monitor_continuously(Duration::from_secs(1)).check().unwrap();
}

#[test]
fn a_file_that_was_replaced_while_it_was_read_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let path = write(folder.path(), "f", &[vec![1], vec![2, 3, 4]]);
    let source = source(&path);
    let mut driver = Driver::new(&source, 1);
    let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
    for _ in 0..3 {
        driver.turn(0, 1, &mut cx).unwrap();
    }
    write(folder.path(), "f", &[vec![1, 2, 3, 4], vec![]]);
    driver.restart(&source, 0);
    let error = driver.try_drain(10).unwrap_err().to_string();
    assert!(error.contains("no block at byte 16") && error.contains("replaced?"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_watched_folder_gives_new_files() {
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), "a", &[vec![1]]);
    let source = source(folder.path()).monitor_continuously(Duration::from_secs(10));
    assert_eq!(source.boundedness(), Boundedness::Unbounded);
    let mut driver = Driver::new(&source, 1);
    let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
    let mut found = Vec::new();
    for name in ["b", "c"] {
        loop {
            match driver.turn(0, 10, &mut cx).unwrap() {
                Turn::Batch(batch) => found.extend(batch.into_iter().map(|(number, _)| number)),
                Turn::Later(_) => break,
                _ => {}
            }
        }
        write(folder.path(), name, &[vec![2], vec![3]]);
        tokio::time::advance(Duration::from_secs(10)).await;
    }
    assert_eq!(found, [1, 2, 3]);
}
