//! The SHA-256 that names a program.
//!
//! Client, coordinator and worker each hash the whole executable. On a CPU without SHA instructions, `ring` does that twice
//! as fast as `sha2`.

use std::fmt;
use std::fs::File;
use std::io::{self, BufReader, Write};
use std::path::Path;

use flott_schema::job::ProgramDigest;
use ring::digest::{Context, SHA256};

const BUFFER_BYTES: usize = 256 << 10;

/// Hashes a program part by part.
pub struct ProgramHasher(Context);

impl ProgramHasher {
    /// The digest and the size of a file.
    pub fn of_file(path: &Path) -> io::Result<(ProgramDigest, u64)> {
        let mut hasher = Self::default();
        let size = io::copy(&mut BufReader::with_capacity(BUFFER_BYTES, File::open(path)?), &mut hasher)?;
        Ok((hasher.digest(), size))
    }

    /// Adds the next part.
    pub fn update(&mut self, part: &[u8]) {
        self.0.update(part);
    }

    /// The digest of the parts so far.
    pub fn digest(&self) -> ProgramDigest {
        let mut digest = ProgramDigest([0; 32]);
        digest.0.copy_from_slice(self.0.clone().finish().as_ref());
        digest
    }
}

impl Default for ProgramHasher {
    fn default() -> Self {
        ProgramHasher(Context::new(&SHA256))
    }
}

impl fmt::Debug for ProgramHasher {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("ProgramHasher")
    }
}

impl Write for ProgramHasher {
    fn write(&mut self, part: &[u8]) -> io::Result<usize> {
        self.update(part);
        Ok(part.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
