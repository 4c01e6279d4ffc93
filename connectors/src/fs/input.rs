//! A local or remote file that is open for reading.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use flott_storage::remote::{Remote, Target};

use super::read_ahead::ReadAhead;

/// A file that is open for reading: on this host, in HDFS or in an object store.
pub struct InputFile {
    content: Content,
    position: u64,
}

enum Content {
    Local(File),
    Remote { file: Remote, length: u64, cache: Mutex<ReadAhead> },
}

impl std::fmt::Debug for InputFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.content {
            Content::Local(file) => file.fmt(f),
            Content::Remote { file, .. } => file.fmt(f),
        }
    }
}

/// Reads from the start of the file.
impl From<File> for InputFile {
    fn from(file: File) -> Self {
        InputFile { content: Content::Local(file), position: 0 }
    }
}

impl InputFile {
    /// Opens a path or URI.
    pub fn open(path: &Path) -> io::Result<Self> {
        let content = match super::target(path)? {
            Target::Local(path) => Content::Local(File::open(path)?),
            Target::Remote(file) => {
                Content::Remote { length: file.status()?.length, file, cache: Mutex::default() }
            }
        };
        Ok(InputFile { content, position: 0 })
    }

    /// The length in bytes: current for a local file, as of opening for a remote one.
    pub fn length(&self) -> io::Result<u64> {
        match &self.content {
            Content::Local(file) => Ok(file.metadata()?.len()),
            Content::Remote { length, .. } => Ok(*length),
        }
    }

    /// The file itself, or a temporary copy of a remote one.
    pub(crate) fn into_local(mut self) -> io::Result<File> {
        if let Content::Local(file) = self.content {
            return Ok(file);
        }
        let mut copy = tempfile::tempfile()?;
        io::copy(&mut self, &mut copy)?;
        copy.rewind()?;
        Ok(copy)
    }

    /// Fills `buffer` from `offset` on, without moving the position.
    pub fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        flott_host::read_exact_with(buffer, offset, |buffer, offset| self.read_at(buffer, offset))
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        match &self.content {
            Content::Local(file) => flott_host::read_at(file, buffer, offset),
            Content::Remote { file, length, cache } => {
                let mut cache = cache.lock().unwrap_or_else(PoisonError::into_inner);
                cache.read_at(buffer, offset, *length, |offset, count| file.read_at(offset, count))
            }
        }
    }
}

impl Read for InputFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.read_at(buffer, self.position)?;
        self.position += count as u64;
        Ok(count)
    }
}

impl Seek for InputFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::End(offset) => self.length()?.checked_add_signed(offset),
            SeekFrom::Current(offset) => self.position.checked_add_signed(offset),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }
}
