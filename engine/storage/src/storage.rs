//! A directory in any supported storage.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Component, Path};
use std::sync::atomic::AtomicBool;

use flott_schema::error::ErrorKind;
use flott_schema::snapshot::SnapshotFile;
use flott_schema::{Error, ErrorCode, Result};

use crate::entry::Entry;
use crate::local;
use crate::location::{self, Location};
use crate::sum::Sum;

/// An invariant of paths under a directory.
const BELOW: &str = "what is below a folder is in the same storage";

/// A packed file is read into memory.
const PACKED_BYTES_MAX: u64 = 256 << 20;

/// A directory at a path or URI. Names are relative paths separated by `/`. Cheap to clone; calls block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Storage {
    uri: String,
    location: Location,
}

impl fmt::Display for Storage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.uri)
    }
}

impl Storage {
    /// The directory at a path or URI, which need not exist: `/data/a`, `file:///data/a`,
    /// `hdfs://namenode:8020/a`, `s3://bucket/a`. Relative paths resolve against the working directory.
    pub fn open(uri: &str) -> Result<Self> {
        Ok(Self::at(location::parse(uri)?))
    }

    fn at(location: Location) -> Self {
        Storage { uri: uri_of(&location), location }
    }

    /// The canonical URI (`file:///data/a`).
    pub fn uri(&self) -> &str {
        &self.uri
    }

    /// The path, if the directory is local.
    pub fn local_path(&self) -> Option<&Path> {
        match &self.location {
            Location::Local(path) => Some(path),
            Location::Hdfs(_) | Location::Bucket(_) => None,
        }
    }

    /// The directory at a relative path, which may contain `..`.
    pub fn folder(&self, path: &str) -> Result<Storage> {
        self.place(path).map(Self::at)
    }

    /// This directory with symlinks resolved; fails if it does not exist. Remote storage has no symlinks.
    pub fn resolved(&self) -> Result<Storage> {
        match &self.location {
            Location::Local(root) => {
                let path = local::resolved(root)?;
                let path = path.ok_or_else(|| Error::bad_input(format!("there is no folder '{self}'")))?;
                Ok(Self::at(Location::Local(path)))
            }
            Location::Hdfs(_) | Location::Bucket(_) => Ok(self.clone()),
        }
    }

    /// Whether `name` is this directory's own file, rather than a symlink or a path through one. Missing
    /// files count as its own. Call on a [`resolved`](Self::resolved) directory.
    pub fn is_own(&self, name: &str) -> Result<bool> {
        match self.below(name)? {
            Location::Local(path) => Ok(local::resolved(&path)?.is_none_or(|resolved| resolved == path)),
            Location::Hdfs(_) | Location::Bucket(_) => Ok(true),
        }
    }

    /// Creates the directory and any missing parents. A no-op in a bucket.
    pub fn create(&self) -> Result<()> {
        match &self.location {
            Location::Local(root) => local::create(root),
            Location::Hdfs(root) => root.create(),
            Location::Bucket(_) => Ok(()),
        }
    }

    /// Writes a file atomically and durably, replacing any existing one. This directory must exist;
    /// subdirectories in `name` are created.
    pub fn put_atomic(&self, name: &str, bytes: &[u8]) -> Result<SnapshotFile> {
        match (&self.location, self.below(name)?) {
            (Location::Local(root), Location::Local(path)) => local::write(root, &path, bytes)?,
            (Location::Hdfs(root), Location::Hdfs(file)) => file.put(root, bytes)?,
            (Location::Bucket(_), Location::Bucket(object)) => object.put(bytes)?,
            _ => unreachable!("{BELOW}"),
        }
        Ok(snapshot_file(name, Sum::of(bytes)))
    }

    /// Like `put_atomic`, from a local file. The source may be hard-linked, so it must not change afterwards.
    pub fn put_file(&self, name: &str, source: &Path) -> Result<SnapshotFile> {
        let sum = match (&self.location, self.below(name)?) {
            (Location::Local(root), Location::Local(path)) => local::link(root, source, &path)?,
            (Location::Hdfs(root), Location::Hdfs(file)) => file.put_file(root, source)?,
            (Location::Bucket(_), Location::Bucket(object)) => object.put_file(source)?,
            _ => unreachable!("{BELOW}"),
        };
        Ok(snapshot_file(name, sum))
    }

    /// Has the server copy a file of the snapshot in `from`. `None` unless both are in one bucket, and the file is a whole object.
    /// Only the copy's length is checked: it is trusted like a file that a checkpoint reuses.
    pub fn copy_on_server(
        &self,
        name: &str,
        from: &Storage,
        file: &SnapshotFile,
    ) -> Result<Option<SnapshotFile>> {
        let place = self.below(name)?;
        let (Location::Bucket(source), Location::Bucket(copy)) = (from.place(&file.path)?, &place) else {
            return Ok(None);
        };
        if !source.is_beside(copy) || file.offset().is_some() {
            return Ok(None);
        }
        source.copy_to(copy)?;
        let sum = Sum { size: copy.status()?.length, crc32c: file.crc32c };
        self.check(&place, file, sum).map(|()| Some(snapshot_file(name, sum)))
    }

    /// Reads a whole file without verifying it; for files with their own checksum.
    pub fn get(&self, name: &str) -> Result<Vec<u8>> {
        match self.place(name)? {
            Location::Local(path) => local::read(&path),
            place => bytes_of(&place, None),
        }
    }

    /// Reads and verifies a whole snapshot file. The error names a missing or corrupt file.
    pub fn read(&self, file: &SnapshotFile) -> Result<Vec<u8>> {
        let place = self.place(&file.path)?;
        let bytes = match (&place, file.offset()) {
            (_, Some(_)) if file.size > PACKED_BYTES_MAX => {
                let text =
                    format!("{self}: '{}' is too large for a pack; the snapshot is damaged", file.name);
                return Err(Error::bad_input(text));
            }
            (_, Some(offset)) => self.read_at(file, offset, file.size as usize)?,
            (Location::Local(path), None) => local::read(path).map_err(|error| self.damaged(error))?,
            (place, None) => bytes_of(place, Some(file.size)).map_err(|error| self.damaged(error))?,
        };
        self.check(&place, file, Sum::of(&bytes))?;
        Ok(bytes)
    }

    /// Reads `length` bytes of the object at a file's path, checking only the length.
    pub fn read_at(&self, file: &SnapshotFile, offset: u64, length: usize) -> Result<Vec<u8>> {
        let piece = match self.place(&file.path)? {
            Location::Local(path) => local::read_at(&path, offset, length),
            Location::Hdfs(place) => place.get_piece(offset, length),
            Location::Bucket(object) => object.get_piece(offset, length),
        };
        piece.map_err(|error| self.damaged(error))
    }

    /// Verifies a snapshot file without keeping its contents.
    pub fn verify(&self, file: &SnapshotFile) -> Result<()> {
        if file.offset().is_some() {
            return self.read(file).map(drop);
        }
        let place = self.place(&file.path)?;
        let sum = match &place {
            Location::Local(path) => {
                let read = local::open(path).and_then(|file| local::sum(&file));
                read.map_err(|error| local::failed(path, error))
            }
            place => {
                let mut sum = Sum::default();
                let mut add = |bytes: &[u8]| {
                    sum.add(bytes);
                    Ok(())
                };
                fetch(place, Some(file.size), &mut add).map(|()| sum)
            }
        };
        self.check(&place, file, sum.map_err(|error| self.damaged(error))?)
    }

    /// Copies a snapshot file to a local path and verifies it; a corrupt copy never becomes visible. The
    /// parent of `target` must exist. The copy is a working file, and is not synced. Fails soon after `cancelled`
    /// is set.
    pub fn get_file(&self, file: &SnapshotFile, target: &Path, cancelled: &AtomicBool) -> Result<()> {
        let place = self.place(&file.path)?;
        let folder = target.parent().unwrap_or(target);
        let check = |sum| self.check(&place, file, sum);
        let got = match &place {
            _ if file.offset().is_some() => {
                local::receive(folder, target, cancelled, |take| take(&self.read(file)?), check)
            }
            Location::Local(path) => local::copy_checked(folder, path, target, cancelled, check),
            place => {
                local::receive(folder, target, cancelled, |take| fetch(place, Some(file.size), take), check)
            }
        };
        got.map_err(|error| self.damaged(error))
    }

    /// Fetches an immutable snapshot file with block checksums to `target`. If it can be hard-linked, checks
    /// only its length and returns `false`; the caller must [`verify`](Self::verify) it soon. Otherwise
    /// copies and verifies it, and returns `true`. The parent of `target` must exist. A copy fails soon after
    /// `cancelled` is set.
    pub fn link_file(&self, file: &SnapshotFile, target: &Path, cancelled: &AtomicBool) -> Result<bool> {
        let place = self.place(&file.path)?;
        let linked = match &place {
            _ if file.offset().is_some() => None,
            Location::Local(path) => local::link_unread(path, target).map_err(|error| self.damaged(error))?,
            Location::Hdfs(_) | Location::Bucket(_) => None,
        };
        match linked {
            Some(size) => {
                let known = self.check(&place, file, Sum { size, crc32c: file.crc32c });
                if known.is_err() {
                    // Do not leave a corrupt file visible.
                    let _ = local::delete(target);
                }
                known.map(|()| false)
            }
            None => self.get_file(file, target, cancelled).map(|()| true),
        }
    }

    /// Lists the directory, sorted by name. A missing directory is an error, except in a bucket, which has no
    /// empty directories and returns an empty list.
    pub fn list(&self) -> Result<Vec<Entry>> {
        match &self.location {
            Location::Local(root) => local::list(root),
            Location::Hdfs(folder) => folder.list(),
            Location::Bucket(folder) => folder.list(),
        }
    }

    /// The sizes of those of these files that exist. Remote storage is asked once for each directory.
    pub fn sizes<'a>(&self, names: impl IntoIterator<Item = &'a str>) -> Result<BTreeMap<&'a str, u64>> {
        let mut listed: BTreeMap<&str, BTreeMap<String, u64>> = BTreeMap::new();
        let mut sizes = BTreeMap::new();
        for name in names {
            let size = match self.place(name)? {
                // A listing may be stale on NFS.
                Location::Local(path) => local::size(&path)?,
                _ => {
                    let (folder, file) = name.rsplit_once('/').unwrap_or((".", name));
                    if !listed.contains_key(folder) {
                        let entries = match self.folder(folder)?.list() {
                            Err(error) if error.code() == ErrorCode::NotFound => Vec::new(),
                            entries => entries?,
                        };
                        listed.insert(folder, entries.into_iter().map(|one| (one.name, one.size)).collect());
                    }
                    listed[folder].get(file).copied()
                }
            };
            sizes.extend(size.map(|size| (name, size)));
        }
        Ok(sizes)
    }

    /// Whether a file or directory with this name exists; in a bucket, only files count.
    pub fn exists(&self, name: &str) -> Result<bool> {
        match self.place(name)? {
            Location::Local(path) => path.try_exists().map_err(|error| local::failed(&path, error)),
            Location::Hdfs(place) => place.exists(),
            Location::Bucket(object) => object.exists(),
        }
    }

    /// Deletes a file; returns whether it existed.
    pub fn delete(&self, name: &str) -> Result<bool> {
        flott_faults::point("storage.delete");
        match self.below(name)? {
            Location::Local(path) => local::delete(&path),
            Location::Hdfs(file) => file.delete(),
            Location::Bucket(object) => object.delete(),
        }
    }

    /// Deletes files, ignoring missing ones. Returns those that may remain, with the first error.
    pub fn delete_all<'a>(&self, names: &[&'a str]) -> Option<(Vec<&'a str>, Error)> {
        let mut kept: Option<(Vec<&str>, Error)> = None;
        let mut keep = |names: &[&'a str], error| {
            kept.get_or_insert_with(|| (Vec::new(), error)).0.extend(names);
        };
        let mut objects = Vec::new();
        for name in names {
            match self.below(name) {
                Ok(Location::Bucket(_)) => objects.push(*name),
                Ok(_) => {
                    if let Err(error) = self.delete(name) {
                        keep(&[*name], error);
                    }
                }
                Err(error) => keep(&[*name], error),
            }
        }
        if let Location::Bucket(folder) = &self.location
            && let Some((names, error)) = folder.delete_all(&objects)
        {
            keep(&names, error);
        }
        kept
    }

    /// Deletes the directory recursively; returns whether it existed.
    pub fn delete_tree(&self) -> Result<bool> {
        let whole = |what: &str| Error::bad_input(format!("'{self}' is the whole {what}; it is not deleted"));
        match &self.location {
            Location::Local(root) if root.parent().is_none() => Err(whole("file system")),
            Location::Local(root) => local::delete_tree(root),
            Location::Hdfs(root) if root.is_root() => Err(whole("file system")),
            Location::Hdfs(root) => root.delete_tree(),
            Location::Bucket(folder) if folder.is_root() => Err(whole("bucket")),
            Location::Bucket(folder) => folder.delete_tree(),
        }
    }

    /// Deletes the directory if it is empty; returns whether it is gone.
    pub fn delete_if_empty(&self) -> Result<bool> {
        match self.list() {
            Ok(entries) if entries.is_empty() => match self.location {
                Location::Local(_) | Location::Hdfs(_) => self.delete_tree(),
                Location::Bucket(_) => Ok(true),
            },
            Ok(_) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Resolves a name, which may contain `..`: shared files are stored next to the snapshot directories.
    fn place(&self, name: &str) -> Result<Location> {
        let wrong = || Error::bad_input(format!("'{name}' is not a path from the folder '{self}'"));
        let relative = Path::new(name);
        if relative.is_absolute() {
            return Err(wrong());
        }
        match &self.location {
            Location::Local(root) => Ok(Location::Local(location::plain(&root.join(relative)))),
            Location::Hdfs(root) => root.at(name).map(Location::Hdfs).ok_or_else(wrong),
            Location::Bucket(folder) => folder.folder(name).map(Location::Bucket).ok_or_else(wrong),
        }
    }

    /// Resolves a name that must stay inside the directory.
    fn below(&self, name: &str) -> Result<Location> {
        let is_plain = |component| matches!(component, Component::Normal(_));
        if name.is_empty() || !Path::new(name).components().all(is_plain) {
            return Err(Error::bad_input(format!(
                "'{name}' is not a valid file name below the folder '{self}'"
            )));
        }
        self.place(name)
    }

    fn check(&self, place: &Location, file: &SnapshotFile, sum: Sum) -> Result<()> {
        let reason = if sum.size != file.size {
            format!("it has {} bytes where {} were written", sum.size, file.size)
        } else if sum.crc32c != file.crc32c {
            "its checksum does not match what was written".to_string()
        } else {
            return Ok(());
        };
        let place = match place {
            Location::Local(path) => path.display().to_string(),
            place => uri_of(place),
        };
        let text = format!("file {place} of the snapshot is damaged: {reason}");
        Err(Error::new(ErrorKind::BadInput, text))
    }

    /// A missing file is not a retryable failure.
    fn damaged(&self, error: Error) -> Error {
        let cause = error.source().and_then(|source| source.downcast_ref::<std::io::Error>());
        match cause.map(std::io::Error::kind) {
            Some(std::io::ErrorKind::NotFound | std::io::ErrorKind::UnexpectedEof) => {
                let text = format!("a file of the snapshot is missing or cut short: {error}");
                Error::new(ErrorKind::BadInput, text)
            }
            _ => error,
        }
    }
}

fn uri_of(location: &Location) -> String {
    match location {
        Location::Local(path) => format!("file://{}", path.display()),
        Location::Hdfs(place) => place.uri(),
        Location::Bucket(bucket) => bucket.uri(),
    }
}

/// Streams a remote file's bytes in order; `size` is the expected size, if known.
fn fetch(place: &Location, size: Option<u64>, take: &mut dyn FnMut(&[u8]) -> Result<()>) -> Result<()> {
    match place {
        Location::Local(path) => local::read(path).and_then(|bytes| take(&bytes)),
        Location::Hdfs(file) => file.get(take),
        Location::Bucket(object) => object.get(size, take),
    }
}

/// Fetches a whole file.
fn bytes_of(place: &Location, size: Option<u64>) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut take = |piece: &[u8]| {
        bytes.extend_from_slice(piece);
        Ok(())
    };
    fetch(place, size, &mut take)?;
    Ok(bytes)
}

fn snapshot_file(name: &str, sum: Sum) -> SnapshotFile {
    SnapshotFile { name: name.into(), path: name.into(), size: sum.size, crc32c: sum.crc32c }
}

#[cfg(test)]
#[path = "storage_tests.rs"]
mod tests;
