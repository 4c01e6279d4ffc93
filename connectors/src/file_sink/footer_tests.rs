//! Formats with a footer: each file is complete, and nothing is appended after the footer.

use std::fs;
use std::path::Path;

use flott_dataflow::batch::Batch;
use flott_dataflow::sink::{Committer, Sink, SinkWriter};
use flott_schema::Result;

use super::{Buckets, Encoder, FileCommittable, FileSink, SingleFile};
use crate::files::Compression;
use crate::test_kit::{check_frozen, context};

/// Blocks of three numbers in brackets, and their count at the end.
#[derive(Clone, Default)]
struct Blocks {
    held: Vec<u64>,
    blocks: usize,
}

impl Encoder<u64> for Blocks {
    fn encode(&mut self, records: &[u64], _first_of_file: bool, bytes: &mut Vec<u8>) -> Result<()> {
        for record in records {
            self.held.push(*record);
            if self.held.len() == 3 {
                self.end_block(bytes)?;
            }
        }
        Ok(())
    }

    fn has_footer(&self) -> bool {
        true
    }

    fn held_bytes(&self) -> usize {
        self.held.len() << 20
    }

    fn end_block(&mut self, bytes: &mut Vec<u8>) -> Result<()> {
        bytes.extend(format!("{:?}", self.held).bytes());
        self.held.clear();
        self.blocks += 1;
        Ok(())
    }

    fn end_file(&mut self, bytes: &mut Vec<u8>) -> Result<()> {
        if !self.held.is_empty() {
            self.end_block(bytes)?;
        }
        bytes.extend(format!("={}", self.blocks).bytes());
        Ok(())
    }
}

/// The content of all visible files, in order of their paths.
fn visible(folder: &Path) -> Vec<String> {
    let mut files = crate::files::list_files(folder).unwrap();
    files.sort();
    files.iter().map(|file| fs::read_to_string(&file.path).unwrap()).collect()
}

fn commit(sink: &FileSink<u64, Blocks>, writer: &mut <FileSink<u64, Blocks> as Sink<u64>>::Writer) {
    let committables = writer.prepare_commit(false).unwrap();
    sink.committer(&context(0, 1)).unwrap().commit(committables).unwrap();
}

#[test]
fn each_file_has_its_footer_at_every_commit_and_when_it_rolls() {
    let folder = tempfile::tempdir().unwrap();
    let sink = FileSink::<u64, _>::new(folder.path(), Blocks::default(), "");
    let mut writer = sink.writer(&context(0, 1)).unwrap();
    for records in [vec![1, 2, 3, 4], vec![5]] {
        writer.write(Batch::of(records)).unwrap();
        commit(&sink, &mut writer);
    }
    assert_eq!(visible(folder.path()), ["[1, 2, 3][4]=2", "[5]=1"]);

    let folder = tempfile::tempdir().unwrap();
    // The encoder's buffer counts, so the second record rolls the file.
    let sink = FileSink::<u64, _>::new(folder.path(), Blocks::default(), "").roll_at_bytes(2 << 20);
    let mut writer = sink.writer(&context(0, 1)).unwrap();
    (1..=3).for_each(|number| writer.write(Batch::of(vec![number])).unwrap());
    assert_eq!(visible(folder.path()), ["[1, 2]=1"]);
}

#[test]
fn files_that_are_open_together_do_not_mix_and_hold_bounded_memory() {
    let folder = tempfile::tempdir().unwrap();
    let buckets = Buckets::by(|number: &u64| format!("b{:03}", number % 200));
    let sink = FileSink::<u64, _>::new(folder.path(), Blocks::default(), "").buckets(buckets);
    let mut writer = sink.writer(&context(0, 1)).unwrap();
    writer.write(Batch::of((0..600).collect())).unwrap();
    commit(&sink, &mut writer);
    let files = visible(folder.path());
    assert_eq!(files.len(), 200);
    // Two records each would buffer 400 MiB; the limit is 256, so some files have flushed a block by then.
    let early = files.iter().filter(|text| text.ends_with("=2")).count();
    assert!((50..200).contains(&early), "{early}");
    for (number, file) in files.into_iter().enumerate() {
        let (second, third) = (number + 200, number + 400);
        let whole = format!("[{number}, {second}, {third}]=1");
        let cut = format!("[{number}, {second}][{third}]=2");
        assert!(file == whole || file == cut, "{file}");
    }
}

#[test]
fn a_single_file_is_whole_too_also_without_records() {
    let folder = tempfile::tempdir().unwrap();
    for (records, expected) in [(vec![], "=0"), (vec![1u64, 2, 3, 4], "[1, 2, 3][4]=2")] {
        let sink = SingleFile::new(folder.path().join("all"), Blocks::default());
        let mut writer = Sink::<u64>::writer(&sink, &context(0, 1)).unwrap();
        writer.write(Batch::of(records)).unwrap();
        let committables = SinkWriter::<u64>::prepare_commit(&mut writer, true).unwrap();
        Sink::<u64>::committer(&sink, &context(0, 1)).unwrap().commit(committables).unwrap();
        assert_eq!(visible(folder.path()), [expected]);
    }
}

#[test]
fn such_a_file_is_not_compressed_from_outside() {
    let sink = FileSink::<u64, _>::new("out", Blocks::default(), "").compression(Compression::Gzip);
    let error = Sink::<u64>::check(&sink).unwrap_err().to_string();
    assert!(error.contains("set the compression of its encoder"), "{error}");
    let error = Sink::<u64>::check(&SingleFile::new("all.gz", Blocks::default())).unwrap_err().to_string();
    assert!(error.contains("set the compression of its encoder"), "{error}");
}

#[test]
fn the_form_of_files_to_commit_is_frozen() {
    let part = FileCommittable {
        in_progress: "out/.part-0-aa-7.inprogress.00ff".into(),
        finished: "out/part-0-aa-7.parquet".into(),
        replace: false,
        superseded: Vec::new(),
    };
    check_frozen("part file to commit", &part);
    let single = FileCommittable {
        in_progress: "out/.all.inprogress.00ff.1".into(),
        finished: "out/all".into(),
        replace: true,
        superseded: vec!["out/.all.inprogress.00ff.0".into()],
    };
    check_frozen("single file to commit", &single);
}
