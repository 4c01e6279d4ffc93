//! Tests of a watched folder whose files grow, or are touched, renamed or rewritten.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::task::{Context, Waker};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use proptest::prelude::*;

use flott_dataflow::source::{Assignment, Source, SplitEnumerator};

use super::content::Text;
use super::following::{Assigned, Changed, Layout, Step};
use super::{InputFile, list_files};
use crate::csv::CsvFiles;
use crate::test_kit::{Driver, SourceSnapshot, Turn, check_frozen};
use crate::text::TextFiles;

const INTERVAL: Duration = Duration::from_secs(600);

/// Each reading is that of a restored job.
struct Folder {
    root: tempfile::TempDir,
    snapshot: Option<SourceSnapshot>,
    /// The time of the last write, long ago.
    seconds: u64,
}

impl Folder {
    fn new() -> Self {
        Folder { root: tempfile::tempdir().unwrap(), snapshot: None, seconds: 0 }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn append(&mut self, name: &str, bytes: impl AsRef<[u8]>) -> &mut Self {
        let mut file = File::options().create(true).append(true).open(self.path(name)).unwrap();
        file.write_all(bytes.as_ref()).unwrap();
        self.seconds += 1;
        file.set_modified(UNIX_EPOCH + Duration::from_secs(self.seconds)).unwrap();
        self
    }

    fn write(&mut self, name: &str, bytes: impl AsRef<[u8]>) -> &mut Self {
        fs::write(self.path(name), "").unwrap();
        self.append(name, bytes)
    }

    fn rename(&mut self, from: &str, to: &str) -> &mut Self {
        fs::rename(self.path(from), self.path(to)).unwrap();
        self
    }

    fn read<S: Source>(&mut self, source: &S) -> Vec<S::Record> {
        let mut driver = match &self.snapshot {
            Some(snapshot) => Driver::restored(source, 1, snapshot),
            None => Driver::new(source, 1),
        };
        let mut found = Vec::new();
        loop {
            match driver.turn(0, 10, &mut Context::from_waker(Waker::noop())).unwrap() {
                Turn::Batch(batch) => found.extend(batch.into_iter().map(|(record, _)| record)),
                Turn::Later(2..) | Turn::Ended => break,
                _ => {}
            }
        }
        self.snapshot = Some(driver.snapshot());
        found
    }

    fn text(&self) -> TextFiles {
        TextFiles::new(self.root.path()).split_bytes(4).follow_appends()
    }

    fn lines(&mut self) -> String {
        self.read(&self.text().monitor_continuously(INTERVAL)).join("|")
    }
}

#[test]
fn only_appended_lines_are_read() {
    let mut folder = Folder::new();
    assert_eq!(folder.write("a", "1\n2\n").lines(), "1|2");
    assert_eq!(folder.append("a", "3\n\n4").lines(), "3||4");
    assert_eq!(folder.append("a", "").lines(), "", "it was touched");
    assert_eq!(folder.append("a", "\r\n").lines(), "");
    assert_eq!(folder.append("a", "5").lines(), "5");
    assert_eq!(folder.append("a", "\n6\n").lines(), "6");
    assert_eq!(folder.write("a", "1\n2\n3\n\n4\r\n5\n6\n7\n").lines(), "7");
    folder.append("a", "8\n").write("b", "9");
    let bounded = folder.text();
    assert_eq!(folder.read(&bounded), ["8", "9"]);
}

#[test]
fn a_rewritten_file_and_a_line_that_has_grown_are_read_again() {
    let mut folder = Folder::new();
    assert_eq!(folder.write("a", "1\n2\n3\n").lines(), "1|2|3");
    assert_eq!(folder.write("a", "1\n0\n3\n").lines(), "1|0|3");
    assert_eq!(folder.write("a", "1\n2\n3\n4\n").lines(), "1|2|3|4");
    assert_eq!(folder.write("a", "1\n2").lines(), "1|2");
    assert_eq!(folder.append("a", "5\n6\n").lines(), "25|6");
    assert_eq!(folder.write("a", "").lines(), "");
    assert_eq!(folder.append("a", "1\n25\n6\n").lines(), "1|25|6");
}

#[test]
fn a_renamed_file_goes_on_before_its_successor() {
    let mut folder = Folder::new();
    assert_eq!(folder.write("log", "1\n").write("up.part", "x\n").lines(), "1|x");
    folder.append("log", "2\n").rename("log", "log.1").write("log", "1\n3\n");
    assert_eq!(folder.append("up.part", "y\n").rename("up.part", "up").lines(), "2|y|1|3");
    folder.rename("log.1", "log.2").rename("log", "log.1").write("log", "4\n");
    assert_eq!(folder.lines(), "4");
    assert_eq!(folder.write("copy", "4\n").rename("copy", "log").lines(), "");
    assert_eq!(folder.rename("log", "log.0").lines(), "");
    folder.rename("log.0", "log");
    // It may get the inode of the deleted one.
    fs::remove_file(folder.path("log")).unwrap();
    assert_eq!(folder.write("other", "4\n").lines(), "4");
}

#[test]
fn a_restore_refuses_a_half_read_file_that_was_renamed() {
    let mut folder = Folder::new();
    let source = folder.write("log", "1\n").text().monitor_continuously(INTERVAL);
    let mut first = source.enumerator(1).unwrap();
    assert!(matches!(first.next_split(0), Ok(Assignment::Split(_))));
    let open = first.snapshot().unwrap();
    assert!(matches!(first.next_split(0), Ok(Assignment::Later(_))));
    folder.rename("log", "log.1").write("log", "2\n");
    let restored = |state: &[u8]| source.enumerator(1).unwrap().restore(state);
    assert!(restored(&open).unwrap_err().to_string().contains("log.1' while it was read"));
    restored(&first.snapshot().unwrap()).unwrap();
}

#[test]
fn no_file_overtakes_one_that_cannot_be_read_in_parts() {
    let mut folder = Folder::new();
    let source = folder.write("0", "0\n").write("1.gz", "x").write("2", "2\n").text();
    let mut files = source.monitor_continuously(INTERVAL).enumerator(1).unwrap();
    assert!(matches!(files.next_split(0), Ok(Assignment::Split(_))));
    folder.append("1.gz", "y");
    assert!(matches!(files.next_split(0), Ok(Assignment::Later(_))));
    let next = std::iter::repeat_with(|| files.next_split(0).unwrap())
        .find(|next| !matches!(next, Assignment::Later(_)));
    assert!(
        matches!(next, Some(Assignment::Split(split)) if split.length == 2 && split.path.ends_with("1.gz"))
    );
}

#[test]
fn appended_rows_keep_their_header_and_encoding() {
    let utf16 = |text: &str| Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    let mut folder = Folder::new();
    let source =
        CsvFiles::<(String, u32)>::new(folder.root.path()).monitor_continuously(INTERVAL).follow_appends();
    let row = |name: &str, n| (name.to_string(), n);
    folder.write("a.csv", utf16("\u{feff}name;n\r\n\"a\nb\";1"));
    assert_eq!(folder.read(&source), [row("a\nb", 1)]);
    folder.append("a.csv", utf16("\r\n\"c\u{a0a}\nd\";2\r\n"));
    assert_eq!(folder.read(&source), [row("c\u{a0a}\nd", 2)]);
}

#[test]
fn later_files_wait_for_one_that_ends_with_a_full_buffer() {
    let mut folder = Folder::new();
    fs::write(folder.path("a"), "1\n".repeat(2047) + "23").unwrap();
    let file = File::options().append(true).open(folder.path("a")).unwrap();
    file.set_modified(SystemTime::now() - Duration::from_secs(2)).unwrap();
    assert_eq!(folder.write("b", "b\n").lines(), "");
    assert_eq!(folder.append("a", "4\n").lines(), "1|".repeat(2047) + "b|234");
}

#[test]
fn the_files_of_a_snapshot_without_checksums_are_read_again_only_if_they_change() {
    let mut folder = Folder::new();
    let former = TextFiles::new(folder.root.path()).monitor_continuously(INTERVAL);
    assert_eq!(folder.write("a", "1\n").write("b", "x\n").read(&former), ["1", "x"]);
    assert_eq!(folder.append("a", "2\n").lines(), "1|2");
    assert_eq!(folder.append("a", "3\n").lines(), "3");
    assert_eq!(folder.write("c", "y\n").read(&former), ["y"]);
}

#[test]
fn the_form_in_snapshots_is_frozen() {
    let file = Assigned {
        length: 300,
        checksum: Some(7),
        end_bytes: 4096,
        heads: [4, 5],
        identity: Some(9),
        ends_lines: true,
    };
    check_frozen("assigned starts of files", &(vec![Some(file), None], vec![PathBuf::from("a")]));
}

/// The range that is read of a file which goes on growing after its listing.
fn read_while_growing(path: &Path, layout: Layout, former: &mut Option<Assigned>) -> std::ops::Range<usize> {
    let mut entry = list_files(path).unwrap().remove(0);
    entry.modified_ns = 1;
    match (Changed { entry: &entry, former: *former, layout, encoding: None, is_watched: true }).step() {
        Step::Read { range, assigned } => {
            *former = Some(assigned);
            range.start as usize..range.end as usize
        }
        _ => 0..0,
    }
}

#[test]
fn a_line_may_begin_far_before_its_cut() {
    let mut folder = Folder::new();
    folder.write("a", "1\n".to_string() + &"x".repeat(600_000));
    let file = InputFile::open(&folder.path("a")).unwrap();
    assert_eq!(Text::new(&file, 600_002, None, None).unwrap().line_start(600_002).unwrap(), 2);
}

proptest! {
    #[test]
    fn a_file_that_is_being_written_is_read_in_whole_records(
        records in prop::collection::vec("[a-c]{0,3}(5 ?\"x)?,\"([a,\n]|\"\"){0,4}\"\r?\n", 1..12),
        writes in prop::collection::vec(1..9usize, 120),
    ) {
        let (mut folder, all) = (Folder::new(), records.concat());
        let ends = Vec::from_iter(records.iter().scan(0, |end, record| { *end += record.len(); Some(*end) }));
        let (mut written, mut read, mut former) = (0, 0, None);
        for bytes in writes {
            let end = all.len().min(written + bytes);
            folder.append("a", &all[std::mem::replace(&mut written, end)..end]);
            prop_assert_eq!(read_while_growing(&folder.path("a"), Layout::Whole, &mut None), 0..0);
            let range = read_while_growing(&folder.path("a"), Layout::Lines { quote: Some(b'"') }, &mut former);
            if !range.is_empty() {
                prop_assert_eq!(std::mem::replace(&mut read, range.end), range.start);
            }
            prop_assert_eq!(read, ends.iter().copied().rfind(|end| *end <= written).unwrap_or(0));
        }
    }
}
