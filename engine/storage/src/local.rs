//! The local file system. A file is written under a temporary name, synced and renamed, so that partial files
//! are never visible. Directories are synced too. Downloads are working files, and are not synced.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use flott_schema::{Error, Result};
use tempfile::TempPath;

use crate::entry::Entry;
use crate::sum::{CopyError, Sum, copy};

/// Name prefix of incomplete files, which listings omit.
pub(crate) const UNFINISHED: &str = ".unfinished-";
/// Length of the random suffix. Process ids are not unique across containers that share a directory.
const RANDOM_LETTERS: usize = 16;

/// An I/O error at `path`.
pub(crate) fn failed(path: &Path, error: io::Error) -> Error {
    Error::io(path.display(), error)
}

/// Creates and syncs the directory and its parents.
pub(crate) fn create(folder: &Path) -> Result<()> {
    if folder.is_dir() {
        return Ok(());
    }
    if let Some(above) = folder.parent() {
        create(above)?;
    }
    create_one(folder)
}

/// Creates a directory whose parent exists.
fn create_one(folder: &Path) -> Result<()> {
    match fs::create_dir(folder) {
        Ok(()) => folder.parent().map_or(Ok(()), sync_folder),
        Err(error) if error.kind() == ErrorKind::AlreadyExists && folder.is_dir() => Ok(()),
        Err(error) => Err(failed(folder, error)),
    }
}

/// Creates the directories between `root` and the file. `root` must exist: a recreated root would lack its
/// earlier contents.
fn create_between(root: &Path, file: &Path) -> Result<()> {
    let Some(folder) = file.parent().filter(|folder| *folder != root && !folder.is_dir()) else {
        return Ok(());
    };
    create_between(root, folder)?;
    create_one(folder)
}

fn sync_folder(folder: &Path) -> Result<()> {
    flott_host::sync_folder(folder).map_err(|error| failed(folder, error))
}

/// A file being written. Deleted on drop unless finished.
struct Unfinished<'a> {
    /// Removed on drop. A rename leaves nothing under this name, unless both names were links to one file.
    path: TempPath,
    target: &'a Path,
}

impl<'a> Unfinished<'a> {
    /// Calls `make` to create a uniquely named file next to `target`; `make` must fail if the file exists.
    fn beside<F>(target: &'a Path, make: impl FnMut(&Path) -> io::Result<F>) -> io::Result<(F, Self)> {
        let folder = target.parent().unwrap_or(target);
        let mut names = tempfile::Builder::new();
        let made = names.prefix(UNFINISHED).rand_bytes(RANDOM_LETTERS).make_in(folder, make)?;
        let (file, path) = made.into_parts();
        Ok((file, Unfinished { path, target }))
    }

    /// An empty file.
    fn new(target: &'a Path) -> io::Result<(File, Self)> {
        Self::beside(target, |path| File::create_new(path))
    }

    /// Syncs the file and renames it to its final name.
    fn finish(self, file: &File) -> Result<()> {
        file.sync_all().map_err(|error| failed(self.target, error))?;
        flott_faults::write("storage.rename").map_err(|error| failed(self.target, error))?;
        fs::rename(&self.path, self.target).map_err(|error| failed(self.target, error))?;
        flott_faults::point("storage.renamed");
        self.target.parent().map_or(Ok(()), sync_folder)
    }

    fn finish_unsynced(self) -> Result<()> {
        fs::rename(&self.path, self.target).map_err(|error| failed(self.target, error))
    }
}

/// Writes a file, replacing any existing one.
pub(crate) fn write(root: &Path, target: &Path, bytes: &[u8]) -> Result<()> {
    create_between(root, target)?;
    let (file, unfinished) = create_with(target, bytes).map_err(|error| failed(target, error))?;
    unfinished.finish(&file)
}

fn create_with<'a>(target: &'a Path, bytes: &[u8]) -> io::Result<(File, Unfinished<'a>)> {
    flott_faults::write("storage.create")?;
    let (mut file, unfinished) = Unfinished::new(target)?;
    let (first, rest) = flott_faults::halves(bytes);
    file.write_all(first)?;
    flott_faults::write("storage.half")?;
    file.write_all(rest)?;
    Ok((file, unfinished))
}

/// Hard-links `source` to `target`, or copies it if linking is not possible.
pub(crate) fn link(root: &Path, source: &Path, target: &Path) -> Result<Sum> {
    create_between(root, target)?;
    flott_faults::write("storage.link").map_err(|error| failed(target, error))?;
    let Ok(((), unfinished)) = Unfinished::beside(target, |path| fs::hard_link(source, path)) else {
        // Another file system, most likely, or one without links.
        let (file, unfinished, sum) = copy_file(source, target, &AtomicBool::new(false))?;
        return unfinished.finish(&file).map(|()| sum);
    };
    let file = File::open(&unfinished.path).map_err(|error| failed(source, error))?;
    let sum = sum(&file).map_err(|error| failed(source, error))?;
    unfinished.finish(&file)?;
    Ok(sum)
}

/// Hard-links `source` to `target` without reading it, and returns its length; `None` if linking is not
/// possible. Does not sync: the link need not survive a machine crash.
pub(crate) fn link_unread(source: &Path, target: &Path) -> Result<Option<u64>> {
    match fs::hard_link(source, target) {
        Ok(()) => {
            let metadata = fs::metadata(target).map_err(|error| failed(source, error))?;
            Ok(Some(metadata.len()))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Err(failed(source, error)),
        Err(_) => Ok(None),
    }
}

/// Creates a file from the output of `fill`, which must pass `check` before the file becomes visible. Fails
/// soon after `cancelled` is set.
pub(crate) fn receive(
    root: &Path,
    target: &Path,
    cancelled: &AtomicBool,
    fill: impl FnOnce(&mut dyn FnMut(&[u8]) -> Result<()>) -> Result<()>,
    check: impl FnOnce(Sum) -> Result<()>,
) -> Result<()> {
    create_between(root, target)?;
    let (mut file, unfinished) = Unfinished::new(target).map_err(|error| failed(target, error))?;
    let mut sum = Sum::default();
    fill(&mut |bytes| {
        if cancelled.load(Ordering::Acquire) {
            return Err(failed(target, unwanted()));
        }
        sum.add(bytes);
        file.write_all(bytes).map_err(|error| failed(target, error))
    })?;
    check(sum)?;
    unfinished.finish_unsynced()
}

/// Copies a file. The copy must pass `check` before it becomes visible.
pub(crate) fn copy_checked(
    root: &Path,
    source: &Path,
    target: &Path,
    cancelled: &AtomicBool,
    check: impl FnOnce(Sum) -> Result<()>,
) -> Result<()> {
    create_between(root, target)?;
    let (_, unfinished, sum) = copy_file(source, target, cancelled)?;
    check(sum)?;
    unfinished.finish_unsynced()
}

/// A file reader that stops when cancelled.
struct Watched<'a> {
    file: &'a File,
    cancelled: &'a AtomicBool,
}

impl Read for Watched<'_> {
    fn read(&mut self, piece: &mut [u8]) -> io::Result<usize> {
        if self.cancelled.load(Ordering::Acquire) {
            return Err(unwanted());
        }
        self.file.read(piece)
    }
}

fn unwanted() -> io::Error {
    io::Error::other("the operation was abandoned")
}

fn copy_file<'a>(
    source: &Path,
    target: &'a Path,
    cancelled: &AtomicBool,
) -> Result<(File, Unfinished<'a>, Sum)> {
    let from = open(source).map_err(|error| failed(source, error))?;
    let (to, unfinished) = Unfinished::new(target).map_err(|error| failed(target, error))?;
    let sum = copy(Watched { file: &from, cancelled }, &to).map_err(|error| match error {
        CopyError::Source(error) => failed(source, error),
        CopyError::Target(error) => failed(target, error),
    })?;
    Ok((to, unfinished, sum))
}

/// The size of a file; `None` if it does not exist.
pub(crate) fn size(path: &Path) -> Result<Option<u64>> {
    match fs::metadata(path) {
        Ok(metadata) => Ok(Some(metadata.len())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed(path, error)),
    }
}

/// Size and checksum of a file.
pub(crate) fn sum(file: &File) -> io::Result<Sum> {
    copy(file, io::sink()).map_err(|error| match error {
        CopyError::Source(error) | CopyError::Target(error) => error,
    })
}

/// Opens a regular file for reading. Rejects other kinds: opening a pipe would wait for a writer, and a
/// device may be endless.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    match fs::metadata(path)? {
        metadata if metadata.is_file() => File::open(path),
        metadata if metadata.is_dir() => Err(ErrorKind::IsADirectory.into()),
        _ => Err(io::Error::new(ErrorKind::InvalidInput, "it is not a regular file, and is not read")),
    }
}

/// Reads a whole file.
pub(crate) fn read(path: &Path) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let read = open(path).and_then(|mut file| file.read_to_end(&mut bytes));
    read.map_err(|error| failed(path, error))?;
    Ok(bytes)
}

/// The path with symlinks resolved; `None` if it does not exist.
pub(crate) fn resolved(path: &Path) -> Result<Option<PathBuf>> {
    match fs::canonicalize(path) {
        Ok(path) => Ok(Some(path)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed(path, error)),
    }
}

/// Reads a byte range; fails if the file is too short.
pub(crate) fn read_at(path: &Path, offset: u64, length: usize) -> Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    let read = open(path).and_then(|file| flott_host::read_exact_at(&file, &mut bytes, offset));
    read.map_err(|error| failed(path, error))?;
    Ok(bytes)
}

/// Lists a directory, sorted by name.
pub(crate) fn list(folder: &Path) -> Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(folder).map_err(|error| failed(folder, error))? {
        let entry = entry.map_err(|error| failed(folder, error))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with(UNFINISHED) {
            continue;
        }
        match entry.metadata() {
            Ok(metadata) => {
                let is_folder = metadata.is_dir();
                entries.push(Entry { name, size: if is_folder { 0 } else { metadata.len() }, is_folder });
            }
            // Deleted concurrently.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(failed(&entry.path(), error)),
        }
    }
    entries.sort();
    Ok(entries)
}

/// Returns whether the file existed; a missing one is not an error.
pub(crate) fn delete(file: &Path) -> Result<bool> {
    gone(file, fs::remove_file(file))
}

/// Returns whether the directory existed; a missing one is not an error.
pub(crate) fn delete_tree(folder: &Path) -> Result<bool> {
    gone(folder, fs::remove_dir_all(folder))
}

fn gone(path: &Path, removed: io::Result<()>) -> Result<bool> {
    match removed {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(failed(path, error)),
    }
}
