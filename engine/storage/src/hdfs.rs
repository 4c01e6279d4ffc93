//! Directories and files in HDFS. A file is written under a hidden name, synced on the DataNodes and renamed,
//! so that partial files are never visible.

use std::cell::Cell;
use std::fs::File;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io::{self, Read};
use std::path::Path;
use std::time::Instant;

use flott_hadoop::hdfs::{self, Hdfs, Reader};
use flott_schema::{Error, ErrorCode, Result};

use crate::entry::Entry;
use crate::local::UNFINISHED;
use crate::patience::{PATIENCE, PAUSE_MAX};
use crate::sum::Sum;

/// Chunk size for transfers.
const PIECE_BYTES: usize = 256 << 10;

/// A directory or file in HDFS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HdfsPath {
    /// The cluster; empty for the default in Hadoop's configuration.
    authority: String,
    /// With a leading slash and no trailing one; empty for the root.
    path: String,
}

impl HdfsPath {
    /// Parses the part of a URI after `hdfs:` or `webhdfs:`. The error says what is wrong.
    pub(crate) fn parse(scheme: &str, rest: &str) -> std::result::Result<Self, String> {
        let (authority, path) = match rest.strip_prefix("//") {
            Some(rest) => rest.split_at(rest.find('/').unwrap_or(rest.len())),
            None => ("", rest),
        };
        let is_letter = |letter: u8| letter.is_ascii_alphanumeric() || b"-._:[]".contains(&letter);
        if !authority.bytes().all(is_letter) {
            return Err(format!("'{authority}' is not a valid NameNode name; write hdfs://HOST:PORT/PATH"));
        }
        let is_web = scheme == "webhdfs";
        if is_web && authority.is_empty() {
            return Err("write webhdfs://HOST:PORT/PATH".into());
        }
        let authority = if is_web { format!("webhdfs://{authority}") } else { authority.to_string() };
        let root = HdfsPath { authority, path: String::new() };
        root.at(path).ok_or_else(|| "its path leads out of the file system".to_string())
    }

    /// Resolves a relative path, which may contain `..`. `None` if it escapes the root.
    pub(crate) fn at(&self, path: &str) -> Option<Self> {
        let mut parts: Vec<&str> = self.path.split('/').filter(|part| !part.is_empty()).collect();
        for part in path.split('/') {
            match part {
                "" | "." => {}
                ".." => drop(parts.pop()?),
                part => parts.push(part),
            }
        }
        let path = parts.iter().map(|part| format!("/{part}")).collect();
        Some(HdfsPath { authority: self.authority.clone(), path })
    }

    /// The canonical URI.
    pub(crate) fn uri(&self) -> String {
        match self.authority.contains("://") {
            true => format!("{}{}", self.authority, self.full_path()),
            false => format!("hdfs://{}{}", self.authority, self.full_path()),
        }
    }

    /// Whether this is the file system root.
    pub(crate) fn is_root(&self) -> bool {
        self.path.is_empty()
    }

    pub(crate) fn full_path(&self) -> &str {
        if self.path.is_empty() { "/" } else { &self.path }
    }

    pub(crate) fn above(&self) -> HdfsPath {
        let path = self.path.rsplit_once('/').map_or("", |(above, _)| above);
        HdfsPath { authority: self.authority.clone(), path: path.into() }
    }

    fn files(&self) -> Result<Hdfs> {
        hdfs::client(&self.authority)
    }

    fn failed(&self, error: io::Error) -> Error {
        hdfs::error_at(&self.uri(), error)
    }

    pub(crate) fn with<T>(&self, call: impl FnOnce(&Hdfs, &str) -> io::Result<T>) -> Result<T> {
        call(&self.files()?, self.full_path()).map_err(|error| self.failed(error))
    }

    /// Repeats a call through an outage of a cluster that has answered before. The call must do no harm if an
    /// attempt without a response has taken effect.
    pub(crate) fn patiently<T>(&self, mut call: impl FnMut() -> Result<T>) -> Result<T> {
        let begun = Instant::now();
        loop {
            match call() {
                Err(error)
                    if error.code() == ErrorCode::StorageUnavailable
                        && begun.elapsed() < PATIENCE
                        && self.files().is_ok_and(|files| files.has_answered()) =>
                {
                    tracing::warn!(%error, "waiting for HDFS");
                    std::thread::sleep(PAUSE_MAX);
                }
                done => return done,
            }
        }
    }

    /// Like `with`, through an outage.
    pub(crate) fn with_patience<T>(&self, mut call: impl FnMut(&Hdfs, &str) -> io::Result<T>) -> Result<T> {
        self.patiently(|| self.with(&mut call))
    }

    /// Creates the directory and any missing parents.
    pub(crate) fn create(&self) -> Result<()> {
        self.with(Hdfs::make_folders)
    }

    /// Writes this file under `root`, which must exist: a recreated root would lack its earlier contents.
    pub(crate) fn put(&self, root: &HdfsPath, bytes: &[u8]) -> Result<()> {
        self.write(root, bytes.len() as u64, &mut || Ok(Box::new(bytes)))
    }

    /// Writes this file and its parents, unless it exists; returns whether it did. Each step waits out an outage
    /// by itself: a repetition of the whole would take its own file for another writer's.
    pub(crate) fn put_new(&self, bytes: &[u8]) -> Result<bool> {
        let (files, folder) = (self.files()?, self.above());
        folder.with_patience(Hdfs::make_folders)?;
        let hidden =
            format!("{}/{UNFINISHED}{:016x}", folder.path, RandomState::new().build_hasher().finish());
        let written = self
            .with_patience(|files, _| files.create(&hidden, bytes.len() as u64, &mut || Ok(Box::new(bytes))));
        let renamed = written.and_then(|()| self.patiently(|| files.rename(&hidden, &self.path)));
        let remove = |files: &Hdfs, _: &str| files.remove(&hidden, false);
        match renamed {
            Ok(true) => Ok(true),
            Ok(false) => {
                // If it is gone, an attempt whose response was lost did the rename.
                let was_left = self.with_patience(|files, _| files.exists(&hidden))?;
                self.with_patience(remove)?;
                self.with_patience(Hdfs::look).map(|_| !was_left)
            }
            Err(error) => {
                // The first error is the one to report.
                let _ = self.with(remove);
                Err(error)
            }
        }
    }

    /// Whether both may be in one cluster. The default cluster has a name too.
    pub(crate) fn is_beside(&self, other: &HdfsPath) -> bool {
        self.authority == other.authority || self.authority.is_empty() || other.authority.is_empty()
    }

    /// Like `put`, from a local file.
    pub(crate) fn put_file(&self, root: &HdfsPath, source: &Path) -> Result<Sum> {
        let length = std::fs::metadata(source).map_err(|error| Error::io(source.display(), error))?.len();
        let sum = Cell::new(Sum::default());
        self.write(root, length, &mut || {
            let file = File::open(source)
                .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", source.display())))?;
            sum.set(Sum::default());
            Ok(Box::new(Summed { file, sum: &sum }))
        })?;
        Ok(sum.get())
    }

    fn write(&self, root: &HdfsPath, length: u64, source: &mut hdfs::Source<'_>) -> Result<()> {
        let (files, folder) = (self.files()?, self.above());
        let is_there = files.exists(folder.full_path()).map_err(|error| folder.failed(error))?;
        if !is_there {
            // Fails if the root is missing.
            root.with(Hdfs::look)?;
            folder.create()?;
        }
        let token = RandomState::new().build_hasher().finish();
        let hidden = format!("{}/{UNFINISHED}{token:016x}", folder.path);
        let written = files
            .create(&hidden, length, source)
            .and_then(|()| flott_faults::write("storage.rename"))
            .and_then(|()| match files.rename_over(&hidden, &self.path) {
                // An attempt whose response was lost did the rename: no one else knows the name.
                Err(error) if error.kind() == io::ErrorKind::NotFound && files.exists(&self.path)? => Ok(()),
                renamed => renamed,
            });
        written.map_err(|error| {
            if let Err(left) = files.remove(&hidden, false) {
                tracing::debug!(file = hidden, error = %left, "an unfinished file stays in HDFS");
            }
            self.failed(error)
        })
    }

    /// Streams the file's bytes in order.
    pub(crate) fn get(&self, take: &mut dyn FnMut(&[u8]) -> Result<()>) -> Result<()> {
        let length = self.file_length()?;
        let mut reader = Reader::new(self.files()?, &self.path, length);
        let mut piece = vec![0; PIECE_BYTES.min(length as usize)];
        loop {
            match reader.read(&mut piece).map_err(|error| self.failed(error))? {
                0 => return Ok(()),
                count => take(&piece[..count])?,
            }
        }
    }

    /// Reads a byte range; fails if the file is too short.
    pub(crate) fn get_piece(&self, offset: u64, length: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        let reader = Reader::new(self.files()?, &self.path, self.file_length()?);
        reader.read_exact_at(&mut bytes, offset).map_err(|error| self.failed(error))?;
        Ok(bytes)
    }

    fn file_length(&self) -> Result<u64> {
        let entry = self.with(Hdfs::look)?;
        match entry.is_folder() {
            true => Err(self.failed(io::ErrorKind::IsADirectory.into())),
            false => Ok(entry.length),
        }
    }

    /// Lists the directory, sorted by name.
    pub(crate) fn list(&self) -> Result<Vec<Entry>> {
        let entries = self.with(Hdfs::list)?.into_iter();
        let entries = entries.filter(|entry| !entry.name.starts_with(UNFINISHED));
        let mut entries: Vec<Entry> = entries
            .map(|entry| Entry { is_folder: entry.is_folder(), size: entry.length, name: entry.name })
            .collect();
        entries.sort();
        Ok(entries)
    }

    /// Whether the file or directory exists.
    pub(crate) fn exists(&self) -> Result<bool> {
        self.with(Hdfs::exists)
    }

    /// Deletes the file; returns whether it existed.
    pub(crate) fn delete(&self) -> Result<bool> {
        self.with(|files, path| files.remove(path, false))
    }

    /// Deletes the directory recursively; returns whether it existed.
    pub(crate) fn delete_tree(&self) -> Result<bool> {
        self.with(|files, path| files.remove(path, true))
    }
}

/// A file reader that checksums the bytes read.
struct Summed<'a> {
    file: File,
    sum: &'a Cell<Sum>,
}

impl Read for Summed<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read(buffer)?;
        let mut sum = self.sum.get();
        sum.add(&buffer[..count]);
        self.sum.set(sum);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_has_one_name() {
        let uri = |uri: &str| {
            let (scheme, rest) = uri.split_once(':').unwrap();
            HdfsPath::parse(scheme, rest).map(|place| place.uri())
        };
        for same in ["hdfs://nn:8020/a/b", "hdfs://nn:8020//a/./b/", "hdfs://nn:8020/a/c/../b"] {
            assert_eq!(uri(same).unwrap(), "hdfs://nn:8020/a/b");
        }
        assert_eq!(uri("hdfs:/a").unwrap(), "hdfs:///a");
        assert_eq!(uri("hdfs:///a").unwrap(), "hdfs:///a");
        assert_eq!(uri("hdfs://main").unwrap(), "hdfs://main/");
        assert_eq!(uri("webhdfs://nn:9870/a").unwrap(), "webhdfs://nn:9870/a");
        assert!(uri("hdfs://nn/../a").unwrap_err().contains("out of the file system"));
        assert!(uri("hdfs://ann@nn/a").unwrap_err().contains("not a valid NameNode name"));
        let checkpoint = HdfsPath::parse("hdfs", "//nn/job/chk-1").unwrap();
        assert_eq!(checkpoint.at("../shared/x").unwrap().uri(), "hdfs://nn/job/shared/x");
        assert!(checkpoint.above().above().is_root());
    }
}
