//! Assigns file splits, once or continuously.

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use encoding_rs::Encoding;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use flott_dataflow::codec::{decode_value, encode_value, take_value};
use flott_dataflow::notices;
use flott_dataflow::source::{Assignment, Backlog, SplitEnumerator};
use flott_schema::{Error, Result};

use super::compression::Compression;
use super::following::{Assigned, Changed, Layout, Step, identity};
use super::listing::{FileEntry, FolderFilter, list, sort};
use super::seen::{Known, Seen};
use super::split::{FileSplit, Position, SplitCutter};

/// Checkpoints wait for a call, so it ends after so long with files that give nothing.
const CALL_MAX: Duration = Duration::from_secs(1);
/// A longer wait for a file is reported.
const SILENT_WAIT_MAX: Duration = Duration::from_secs(3);

/// The enumerator of files under one path.
pub struct FileEnumerator {
    root: PathBuf,
    folders: FolderFilter,
    /// `None` detects it from each file name.
    compression: Option<Compression>,
    /// `None` disables splitting.
    split_bytes: Option<u64>,
    files: std::vec::IntoIter<FileEntry>,
    /// Set if only the new records of a changed file are read.
    following: Option<(Layout, Option<&'static Encoding>)>,
    /// Set while the first of `files` is given time to become complete.
    waiting: Option<Waiting>,
    /// The file that each task may still be reading.
    open: BTreeMap<u32, PathBuf>,
    cutter: Option<SplitCutter>,
    watch: Option<Watch>,
    seen: Seen,
    backlog: Backlog,
    /// Whether skipped files have been reported.
    has_told: bool,
}

struct Waiting {
    until: Instant,
    /// When the user is told of it, unless that is done.
    tells_at: Option<Instant>,
}

/// A folder that is listed periodically.
struct Watch {
    interval: Duration,
    due: Instant,
}

impl FileEnumerator {
    /// Lists `root`. With an interval, lists it periodically and assigns new or changed files.
    pub fn new(
        root: PathBuf,
        compression: Option<Compression>,
        split_bytes: Option<u64>,
        interval: Option<Duration>,
    ) -> Result<Self> {
        Self::in_folders(root, FolderFilter::default(), compression, split_bytes, interval)
    }

    pub(super) fn in_folders(
        root: PathBuf,
        folders: FolderFilter,
        compression: Option<Compression>,
        split_bytes: Option<u64>,
        interval: Option<Duration>,
    ) -> Result<Self> {
        let watch = interval
            .map(|interval| Watch { interval: interval.max(Duration::from_millis(1)), due: Instant::now() });
        let files = Vec::new().into_iter();
        let mut enumerator = FileEnumerator {
            root,
            folders,
            compression,
            split_bytes,
            files,
            following: None,
            waiting: None,
            open: BTreeMap::new(),
            cutter: None,
            watch,
            seen: Seen::default(),
            backlog: Backlog::default(),
            has_told: false,
        };
        if enumerator.watch.is_none() {
            let files = enumerator.list()?;
            enumerator.begin(files);
        }
        Ok(enumerator)
    }

    /// Reads each record of a watched folder once, even if its file grows, or is touched or renamed.
    #[doc(hidden)]
    pub fn follow(&mut self, layout: Layout, encoding: Option<&'static Encoding>) {
        self.following = Some((layout, encoding));
    }

    fn begin(&mut self, files: Vec<FileEntry>) {
        self.backlog.is_ordered = with_content(&files) <= 1;
        self.files = files.into_iter();
    }

    fn new_files(&mut self) -> Result<Vec<FileEntry>> {
        let listed = self.list()?;
        Ok(self.seen.new_files(listed, &self.root, &self.folders))
    }

    /// Lists the current files. Reports skipped files once.
    fn list(&mut self) -> Result<Vec<FileEntry>> {
        let is_missing = |error: &flott_schema::Error| {
            let cause = error.source().and_then(|cause| cause.downcast_ref::<std::io::Error>());
            cause.is_some_and(|cause| cause.kind() == std::io::ErrorKind::NotFound)
        };
        let listing = match list(&self.root, &self.folders) {
            // An object store has no empty folders, and a watched one may well be empty.
            Err(error) if self.watch.is_some() && crate::fs::is_object(&self.root) && is_missing(&error) => {
                return Ok(Vec::new());
            }
            listed => listed?,
        };
        if let Some(notice) = listing.notice(&self.root).filter(|_| !self.has_told) {
            self.has_told = true;
            notices::say(&notice);
        }
        Ok(listing.files)
    }

    /// The state in [`SplitEnumerator::snapshot`]; the format is frozen.
    fn state(&self) -> FileEnumeratorState {
        let is_marked = self.seen.0.is_empty() && (self.watch.is_some() || self.cutter.is_some());
        let marker = is_marked.then(|| FileEnumeratorState::marker(self.watch.is_some()));
        let seen = self.seen.0.iter().map(|(path, known)| FileEntry {
            path: path.clone(),
            length: known.stamp.0,
            modified_ns: known.stamp.1,
        });
        FileEnumeratorState {
            cutter: self.cutter.clone(),
            files: self.files.as_slice().to_vec(),
            seen: seen.chain(marker).collect(),
        }
    }

    fn next(&mut self) -> Result<Assignment<FileSplit>> {
        if let Some(next) = self.next_known() {
            return Ok(next);
        }
        let Some(due) = self.watch.as_ref().map(|watch| watch.due) else { return Ok(Assignment::NoMore) };
        self.backlog.drains += 1;
        let now = Instant::now();
        if now >= due {
            let files = self.new_files()?;
            self.begin(files);
            self.watch.iter_mut().for_each(|watch| watch.due = now + watch.interval);
            if let Some(next) = self.next_known() {
                return Ok(next);
            }
        }
        let due = self.watch.as_ref().map_or(now, |watch| watch.due);
        Ok(later(due.duration_since(now)))
    }

    /// A restored split would read the file that has its path now.
    fn check_open(&mut self, path: &Path) -> Result<()> {
        let known = self.seen.0.get(path).and_then(|known| known.assigned?.identity);
        if known.is_none() || identity(path) == known {
            return Ok(());
        }
        let Some(renamed) = self.list()?.into_iter().find(|file| identity(&file.path) == known) else {
            return Ok(());
        };
        Err(Error::bad_input(format!(
            "'{}' was renamed to '{}' while it was read",
            path.display(),
            renamed.path.display()
        ))
        .with_remedy("give it its former name until the job has read it, or start without the snapshot"))
    }

    /// `None` once all listed files are assigned.
    fn next_known(&mut self) -> Option<Assignment<FileSplit>> {
        let began = Instant::now();
        loop {
            if let Some(split) = self.cutter.as_mut().and_then(Iterator::next) {
                return Some(Assignment::Split(split));
            }
            let (entry, now) = (self.files.as_slice().first()?.clone(), Instant::now());
            let wait =
                self.waiting.as_ref().map_or(Duration::ZERO, |waiting| waiting.until.duration_since(now));
            if !wait.is_zero() || now - began > CALL_MAX {
                return Some(later(wait));
            }
            let compression = self.compression.unwrap_or_else(|| Compression::of_input(&entry.path));
            let range = match self.unread(&entry, compression) {
                Ok(range) => range,
                Err(wait) => {
                    let mut tells_at =
                        self.waiting.take().map_or(Some(now + SILENT_WAIT_MAX), |waiting| waiting.tells_at);
                    if tells_at.take_if(|time| *time <= now).is_some() {
                        notices::say(&format!(
                            "'{}' may be incomplete, so it and later files wait until it stops changing",
                            entry.path.display()
                        ));
                    }
                    self.waiting = Some(Waiting { until: now + wait, tells_at });
                    return Some(later(wait));
                }
            };
            self.files.next();
            self.waiting = None;
            let entry = FileEntry { length: range.end, ..entry };
            if range.start == 0 {
                self.cutter = Some(SplitCutter::new(entry, compression, self.split_bytes));
            } else if let Some(whole) = SplitCutter::new(entry, compression, None).next() {
                // With a position, also a format that cannot begin at any line begins there.
                let position = Some(Position { offset: range.start, lines: 0 });
                return Some(Assignment::Split(FileSplit { start: range.start, position, ..whole }));
            }
        }
    }

    /// The bytes of a listed file to read now, or else how long to wait for it.
    fn unread(&mut self, entry: &FileEntry, compression: Compression) -> Result<Range<u64>, Duration> {
        let (Some((layout, encoding)), Some(known)) = (self.following, self.seen.0.get_mut(&entry.path))
        else {
            return Ok(0..entry.length);
        };
        let layout = if compression == Compression::None { layout } else { Layout::Whole };
        let changed =
            Changed { entry, former: known.assigned, layout, encoding, is_watched: self.watch.is_some() };
        let (range, is_done) = match changed.step() {
            Step::Wait(wait, now) => {
                if let (Some(now), [first, ..]) = (now, self.files.as_mut_slice()) {
                    known.stamp = (now.length, now.modified_ns);
                    (first.length, first.modified_ns) = known.stamp;
                }
                return Err(wait);
            }
            Step::Forget => {
                known.assigned = None;
                (0..0, true)
            }
            Step::Skip { is_done } => (0..0, is_done),
            Step::Read { range, assigned } => {
                known.assigned = Some(assigned);
                (range, assigned.length == entry.length)
            }
        };
        if !is_done {
            // The next listing takes it for changed.
            known.stamp.1 = u128::MAX;
        }
        Ok(range)
    }
}

fn later(wait: Duration) -> Assignment<FileSplit> {
    Assignment::Later(wait.as_millis().max(1) as u64)
}

fn with_content(files: &[FileEntry]) -> usize {
    files.iter().filter(|file| file.length > 0).count()
}

/// The unassigned input, and the known files of a watched folder.
#[derive(Serialize, Deserialize)]
struct FileEnumeratorState {
    /// The unassigned rest of the current file.
    cutter: Option<SplitCutter>,
    /// Files that are listed but not started.
    files: Vec<FileEntry>,
    /// Files of a watched folder that are assigned or in `files`, as they were listed, or else a [`Self::marker`].
    seen: Vec<FileEntry>,
}

impl FileEnumeratorState {
    /// Tells a watched folder without files from one that is listed once.
    fn marker(is_watched: bool) -> FileEntry {
        FileEntry { path: PathBuf::new(), length: u64::from(!is_watched), modified_ns: 0 }
    }
}

impl SplitEnumerator for FileEnumerator {
    type Split = FileSplit;

    fn next_split(&mut self, subtask: u32) -> Result<Assignment<FileSplit>> {
        let next = self.next()?;
        match &next {
            Assignment::Split(split) => self.open.insert(subtask, split.path.clone()),
            _ => self.open.remove(&subtask),
        };
        Ok(next)
    }

    fn reports_backlog() -> bool {
        true
    }

    fn backlog(&self) -> Backlog {
        self.watch
            .as_ref()
            .map_or(self.backlog, |watch| self.backlog.current_until(watch.due.into(), Instant::now().into()))
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        encode_value(&self.state(), &mut bytes)?;
        if self.following.is_some() && !self.seen.0.is_empty() {
            // In the order of `seen`. Versions that do not follow appends ignore it.
            let assigned = Vec::from_iter(self.seen.0.values().map(|known| known.assigned));
            encode_value(&(assigned, Vec::from_iter(self.open.values())), &mut bytes)?;
        }
        Ok(bytes)
    }

    fn restore(&mut self, mut state: &[u8]) -> Result<()> {
        let FileEnumeratorState { cutter, mut files, mut seen } = take_value(&mut state)?;
        let was_listed_once = seen == [FileEnumeratorState::marker(false)];
        let was_watched = !was_listed_once && !seen.is_empty();
        seen.retain(|entry| !entry.path.as_os_str().is_empty());
        if !was_watched && self.watch.is_some() {
            // Earlier versions wrote no marker. Then a file that was begun and is not seen has been deleted.
            if let Some(cutter) = &cutter
                && (was_listed_once || !files.is_empty() || self.list()?.contains(cutter.entry()))
            {
                return Err(Error::configuration(format!(
                    "in the snapshot, '{}' is not monitored, so its files would be read again",
                    self.root.display()
                ))
                .with_remedy("remove 'source.monitor-interval', or start without the snapshot"));
            }
            files.clear();
        }
        let (assigned, open): (Vec<Option<Assigned>>, Vec<PathBuf>) = if state.is_empty() {
            // Older snapshots have them in the order of their bytes.
            sort(&mut files);
            let waiting = HashSet::<_>::from_iter(files.iter().map(|file| &file.path));
            let is_read = |file: &FileEntry| file.length > 0 && !waiting.contains(&file.path);
            let assigned = |file: &FileEntry| {
                is_read(file).then(|| Assigned { length: file.length, ..Assigned::default() })
            };
            (seen.iter().map(assigned).collect(), Vec::new())
        } else {
            decode_value(state)?
        };
        let is_one_file =
            if self.watch.is_some() { with_content(&seen) <= 1 } else { self.backlog.is_ordered };
        let known = |(file, assigned): (FileEntry, _)| {
            (file.path, Known { stamp: (file.length, file.modified_ns), assigned, was_absent: false })
        };
        self.seen = Seen(seen.into_iter().zip(assigned).map(known).collect());
        let rest = cutter.clone().and_then(|mut cutter| cutter.next()).map(|split| split.path);
        open.iter().chain(&rest).try_for_each(|path| self.check_open(path))?;
        if was_watched && self.watch.is_none() {
            // The scan must not end without the files that have come since.
            files.extend(self.new_files()?);
            if self.following.is_none() {
                self.seen = Seen::default();
            }
        }
        self.backlog.is_ordered = is_one_file && with_content(&files) + usize::from(cutter.is_some()) <= 1;
        (self.cutter, self.files) = (cutter, files.into_iter());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_kit::check_frozen;

    fn names(enumerator: &mut FileEnumerator) -> Vec<String> {
        let root = enumerator.root.clone();
        let next = || match enumerator.next_split(0).unwrap() {
            Assignment::Split(split) => Some(split.path.strip_prefix(&root).unwrap().display().to_string()),
            _ => None,
        };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn the_files_of_a_snapshot_in_byte_order_are_read_once_in_numeric_order() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["c-1", "c-10", "c-11", "c-2", "c-3"] {
            std::fs::write(folder.path().join(name), "x").unwrap();
        }
        let mut seen = crate::files::list_files(folder.path()).unwrap();
        seen.sort();
        let mut state = Vec::new();
        encode_value(&FileEnumeratorState { cutter: None, files: seen[2..].to_vec(), seen }, &mut state)
            .unwrap();
        for interval in [None, Some(Duration::from_secs(600))] {
            let mut enumerator = FileEnumerator::new(folder.path().into(), None, None, interval).unwrap();
            enumerator.restore(&state).unwrap();
            assert_eq!(names(&mut enumerator), ["c-2", "c-3", "c-11"]);
        }
    }

    #[test]
    fn a_watched_file_is_read_once_whichever_folders_each_run_wants() {
        let (folder, mut state) = (tempfile::tempdir().unwrap(), None::<Vec<u8>>);
        for name in ["a", "b", "c"] {
            std::fs::create_dir(folder.path().join(name)).unwrap();
            std::fs::write(folder.path().join(name).join("f"), "x").unwrap();
        }
        for (wanted, new) in [("a", "a/f"), ("b", "b/f"), ("abc", "c/f")] {
            let folders = FolderFilter::new(move |folder| wanted.contains(folder.to_str().unwrap()));
            let interval = Some(Duration::from_secs(600));
            let mut enumerator =
                FileEnumerator::in_folders(folder.path().into(), folders, None, None, interval).unwrap();
            state.iter().for_each(|state| enumerator.restore(state).unwrap());
            assert_eq!(names(&mut enumerator), [new]);
            state = Some(enumerator.snapshot().unwrap());
        }
    }

    /// Restores a state, and returns the files that are then read. The state moves on.
    fn resume(root: &std::path::Path, is_watched: bool, state: &mut Vec<u8>) -> Result<String> {
        let interval = is_watched.then_some(Duration::from_secs(600));
        let mut enumerator = FileEnumerator::new(root.into(), None, None, interval)?;
        if !state.is_empty() {
            enumerator.restore(state)?;
        }
        let read = names(&mut enumerator).concat();
        *state = enumerator.snapshot()?;
        Ok(read)
    }

    #[test]
    fn a_restore_may_end_the_watch_but_not_begin_it() {
        let (folder, mut state) = (tempfile::tempdir().unwrap(), Vec::new());
        // A scan that ends keeps to the files of its start.
        for (is_watched, added, read) in [(true, "", ""), (false, "a", "a"), (false, "b", "")] {
            added.chars().for_each(|name| std::fs::write(folder.path().join(name.to_string()), "x").unwrap());
            assert_eq!(resume(folder.path(), is_watched, &mut state).unwrap(), read);
        }
        std::fs::write(folder.path().join("a"), "changed").unwrap();
        assert!(
            resume(folder.path(), true, &mut state).unwrap_err().to_string().contains("is not monitored")
        );
    }

    #[test]
    fn a_watched_folder_may_move_and_be_empty_for_a_while() {
        let (folder, mut state) = (tempfile::tempdir().unwrap(), Vec::new());
        let [first, second, away] = ["first", "second", "away"].map(|name| folder.path().join(name));
        std::fs::create_dir_all(first.join("day")).unwrap();
        std::fs::write(first.join("day/a"), "x").unwrap();
        assert_eq!(resume(&first, true, &mut state).unwrap(), "day/a");
        std::fs::rename(&first, &second).unwrap();
        std::fs::write(second.join("b"), "x").unwrap();
        assert_eq!(resume(&second, true, &mut state).unwrap(), "b");
        // As a volume that is not mounted.
        std::fs::rename(&second, &away).unwrap();
        std::fs::create_dir(&second).unwrap();
        assert_eq!(resume(&second, true, &mut state).unwrap(), "");
        std::fs::rename(&away, &second).unwrap();
        assert_eq!(resume(&second, true, &mut state).unwrap(), "");
    }

    #[test]
    fn the_form_in_snapshots_is_frozen() {
        let entry = |path: &str, length, modified_ns| FileEntry { path: path.into(), length, modified_ns };
        let begun = entry("logs/a.txt", 300, 1_700_000_000_000_000_000);
        let mut cutter = SplitCutter::new(begun.clone(), Compression::None, Some(150));
        assert!(cutter.next().is_some());
        let state = FileEnumeratorState {
            cutter: Some(cutter),
            files: vec![entry("logs/b.txt", 7, 0)],
            seen: vec![begun],
        };
        check_frozen("enumerator of files", &state);
    }
}
