//! A local or remote file that is open for writing.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flott_storage::remote::{OBJECT_BYTES_MAX, Remote, Target};

/// A new file. A remote one is staged in a temporary file until [`OutputFile::sync`], so writes never wait for the network.
pub struct OutputFile {
    file: File,
    remote: Option<Remote>,
    bytes: u64,
    is_created: Arc<AtomicBool>,
}

impl OutputFile {
    /// The folder of a local file must exist.
    pub fn create(path: &Path) -> io::Result<Self> {
        let (file, remote) = match super::target(path)? {
            Target::Local(path) => (File::create_new(path)?, None),
            Target::Remote(remote) => (tempfile::tempfile().map_err(staging)?, Some(remote)),
        };
        Ok(OutputFile { file, bytes: 0, is_created: Arc::new(remote.is_none().into()), remote })
    }

    /// Bytes written.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Bytes in the temporary file.
    pub fn staged_bytes(&self) -> u64 {
        if self.remote.is_some() { self.bytes } else { 0 }
    }

    /// Becomes true when something may exist under the file's path.
    pub fn is_created(&self) -> Arc<AtomicBool> {
        self.is_created.clone()
    }

    /// A second handle of a local file, to sync it on another thread while writing continues.
    pub fn try_clone(&self) -> io::Result<Self> {
        if self.remote.is_some() {
            return Err(io::Error::other("a remote file cannot be appended to"));
        }
        Ok(OutputFile {
            file: self.file.try_clone()?,
            remote: None,
            bytes: self.bytes,
            is_created: self.is_created(),
        })
    }

    /// Makes the content durable.
    pub fn sync(self) -> io::Result<()> {
        self.is_created.store(true, Ordering::Relaxed);
        match &self.remote {
            None => self.file.sync_all(),
            Some(remote) => remote.upload(&self.file),
        }
    }
}

impl Write for OutputFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = match &self.remote {
            None => self.file.write(bytes)?,
            Some(remote) if remote.is_object() && self.bytes + bytes.len() as u64 > OBJECT_BYTES_MAX => {
                return Err(io::Error::other(
                    "a file in an object store is limited to 5 GiB; write smaller part files (FileSink::roll_at_bytes)",
                ));
            }
            Some(_) => self.file.write(bytes).map_err(staging)?,
        };
        self.bytes += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

fn staging(error: io::Error) -> io::Error {
    io::Error::new(
        error.kind(),
        format!("staging it in {} (TMPDIR) failed: {error}", std::env::temp_dir().display()),
    )
}
