//! A file system interface to HDFS and object stores, for file sources and sinks.

use std::fs::File;
use std::io::{self, Seek};
use std::path::PathBuf;

use flott_hadoop::hdfs::Hdfs;
use flott_schema::{Error, Result};

use crate::hdfs::HdfsPath;
use crate::location::{self, Location};
use crate::objects::Bucket;

/// The largest object that S3 copies in one request, and so the largest that can be renamed. The other stores get
/// the same limit.
pub const OBJECT_BYTES_MAX: u64 = 5 << 30;

/// A parsed path or URI.
pub enum Target {
    /// A path on this host.
    Local(PathBuf),
    /// A file or folder in HDFS or an object store.
    Remote(Remote),
}

impl Target {
    /// Parses a URI; anything else is kept as a local path. No server is contacted.
    pub fn parse(text: &str) -> Result<Self> {
        // What `Path::parent` leaves of `hdfs:///name`.
        if matches!(text, "hdfs:" | "file:") {
            return Self::parse(&format!("{text}/"));
        }
        if location::scheme_of(text).is_none() {
            return Ok(Target::Local(text.into()));
        }
        Ok(match location::parse(text)? {
            Location::Local(path) => Target::Local(path),
            Location::Hdfs(place) => Target::Remote(Remote(System::Hdfs(place))),
            Location::Bucket(object) => Target::Remote(Remote(System::Objects(object.patient()))),
        })
    }
}

/// Metadata of a remote file or directory.
#[derive(Clone, Copy, Debug)]
pub struct Status {
    pub is_folder: bool,
    /// Bytes.
    pub length: u64,
    /// Milliseconds since the epoch.
    pub modified_ms: u64,
}

impl Status {
    pub(crate) const FOLDER: Status = Status { is_folder: true, length: 0, modified_ms: 0 };

    fn of(entry: &flott_hadoop::hdfs::Entry) -> Self {
        Status { is_folder: entry.is_folder(), length: entry.length, modified_ms: entry.modified_ms }
    }
}

/// A file or directory in HDFS or an object store. Calls block; error kinds match the local file system's.
///
/// Once the store has answered this process, calls wait out an outage of up to two minutes.
#[derive(Clone, Debug)]
pub struct Remote(System);

#[derive(Clone, Debug)]
enum System {
    Hdfs(HdfsPath),
    Objects(Bucket),
}

impl Remote {
    /// Whether it is in an object store, where a rename is a copy and a deletion.
    pub fn is_object(&self) -> bool {
        matches!(self.0, System::Objects(_))
    }

    /// Its kind, length and age.
    pub fn status(&self) -> io::Result<Status> {
        as_io(match &self.0 {
            System::Hdfs(place) => place.with_patience(|files, path| Ok(Status::of(&files.look(path)?))),
            System::Objects(object) => object.status(),
        })
    }

    /// The entries of the folder, by name.
    pub fn list(&self) -> io::Result<Vec<(String, Status)>> {
        as_io(match &self.0 {
            System::Hdfs(place) => place.with_patience(|files, path| {
                Ok(files.list(path)?.iter().map(|entry| (entry.name.clone(), Status::of(entry))).collect())
            }),
            System::Objects(folder) => folder.statuses(),
        })
    }

    /// Exactly `length` bytes of the file.
    pub fn read_at(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        as_io(match &self.0 {
            System::Hdfs(place) => place.with_patience(|files, path| {
                let mut bytes = vec![0; length];
                flott_hadoop::hdfs::Reader::new(files.clone(), path, u64::MAX)
                    .read_exact_at(&mut bytes, offset)?;
                Ok(bytes)
            }),
            System::Objects(object) => object.get_piece(offset, length),
        })
    }

    /// Creates the file and its parent directories, with the content of `source`. It is durable when this
    /// returns.
    pub fn upload(&self, mut source: &File) -> io::Result<()> {
        let length = source.metadata()?.len();
        source.rewind()?;
        as_io(match &self.0 {
            System::Hdfs(place) => place.above().with_patience(Hdfs::make_folders).and_then(|()| {
                place.with_patience(|files, path| {
                    files.create(path, length, &mut || {
                        source.rewind()?;
                        Ok(Box::new(source))
                    })
                })
            }),
            System::Objects(object) => object.put_from(length, source),
        })
    }

    /// Renames the file within its file system or bucket, replacing `to`.
    pub fn rename(&self, to: &Remote) -> io::Result<()> {
        as_io(match (&self.0, &to.0) {
            (System::Hdfs(from), System::Hdfs(to)) if from.is_beside(to) => {
                // A repetition of a rename that took effect finds no source, and changes nothing.
                from.with_patience(|files, path| files.rename_over(path, to.full_path()))
            }
            (System::Objects(from), System::Objects(to)) if from.is_beside(to) => {
                from.copy_to(to).and_then(|()| from.delete().map(drop))
            }
            _ => return Err(io::ErrorKind::CrossesDevices.into()),
        })
    }

    /// Creates the file atomically, unless it exists; returns whether it did.
    pub fn create_if_absent(&self, bytes: &[u8]) -> io::Result<bool> {
        as_io(match &self.0 {
            System::Hdfs(place) => place.put_new(bytes),
            System::Objects(object) => object.put_new(bytes),
        })
    }

    /// Creates the folder and its parents. An object store has no folders.
    pub fn create_folder(&self) -> io::Result<()> {
        if let System::Hdfs(place) = &self.0 {
            as_io(place.with_patience(Hdfs::make_folders))
        } else {
            Ok(())
        }
    }

    /// Removes the folder with all that it holds, if it exists. Refuses the root.
    pub fn remove_tree(&self) -> io::Result<()> {
        let removed = match &self.0 {
            System::Hdfs(place) if !place.is_root() => place.patiently(|| place.delete_tree()),
            System::Objects(folder) if !folder.is_root() => folder.delete_tree(),
            _ => return Err(io::Error::other("the root cannot be removed")),
        };
        as_io(removed.map(drop))
    }

    /// Removes the file, if it exists.
    pub fn remove(&self) -> io::Result<()> {
        let removed = match &self.0 {
            System::Hdfs(place) => place.patiently(|| place.delete()),
            System::Objects(object) => object.delete(),
        };
        as_io(removed.map(drop))
    }
}

/// Keeps the kind of the cause, and drops the path, which callers add.
fn as_io<T>(result: Result<T>) -> io::Result<T> {
    result.map_err(|error: Error| match error.source().and_then(|cause| cause.downcast_ref::<io::Error>()) {
        Some(cause) => io::Error::new(cause.kind(), cause.to_string()),
        None => io::Error::other(error.to_string()),
    })
}

#[cfg(test)]
#[path = "remote_tests.rs"]
mod tests;
