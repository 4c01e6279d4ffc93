//! Holds on to the files that a database has at a barrier, which compaction would delete.
//!
//! A file is linked once, however many snapshots name it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use flott_schema::{Error, Result};

use super::database::Database;

/// A compaction may delete a file between its listing and its link. The next listing has the same rows.
const ATTEMPTS: usize = 64;

/// A link to an SST file, removed with the last reference.
#[derive(Debug)]
pub(super) struct Pin {
    pub(super) path: PathBuf,
    pub(super) size: u64,
}

impl Drop for Pin {
    fn drop(&mut self) {
        // What is left goes with the task's working files.
        let _ = fs::remove_file(&self.path);
    }
}

/// The files of a database at one moment.
#[derive(Debug)]
pub(super) struct Pinned {
    pub(super) sorted: BTreeMap<String, Arc<Pin>>,
    pub(super) manifest_name: String,
    pub(super) manifest: Vec<u8>,
}

/// The links of one database.
#[derive(Debug)]
pub(super) struct Pins {
    folder: PathBuf,
    links: BTreeMap<String, Weak<Pin>>,
    /// Numbers the links: an old one may be on its way out on another thread.
    count: u64,
    /// The last checkpoint's files, most of which the next one names too.
    last: Option<Arc<Pinned>>,
}

impl Pins {
    pub(super) fn new(folder: PathBuf) -> Self {
        Pins { folder, links: BTreeMap::new(), count: 0, last: None }
    }

    /// Pins the current files. Nothing may write to the database meanwhile. With `recurs`, they stay until the
    /// next such call.
    pub(super) fn pin(&mut self, database: &Database, recurs: bool) -> Result<Arc<Pinned>> {
        let mut attempt = 1;
        let pinned = loop {
            let (names, manifest_bytes) = database.live_files()?;
            match self.link(database.directory(), names, manifest_bytes) {
                Ok(pinned) => break Arc::new(pinned),
                Err(error) if error.kind() == io::ErrorKind::NotFound && attempt < ATTEMPTS => attempt += 1,
                Err(error) => return Err(Error::io(database.directory().display(), error)),
            }
        };
        if recurs {
            self.last = Some(pinned.clone());
        }
        self.links.retain(|_, link| link.strong_count() > 0);
        Ok(pinned)
    }

    fn link(&mut self, directory: &Path, names: Vec<String>, manifest_bytes: u64) -> io::Result<Pinned> {
        let mut pinned =
            Pinned { sorted: BTreeMap::new(), manifest_name: String::new(), manifest: Vec::new() };
        for name in names {
            if name.starts_with("MANIFEST-") {
                pinned.manifest.reserve(manifest_bytes as usize);
                File::open(directory.join(&name))?.take(manifest_bytes).read_to_end(&mut pinned.manifest)?;
                pinned.manifest_name = name;
            } else if name.ends_with(".sst") {
                let pin = match self.links.get(&name).and_then(Weak::upgrade) {
                    Some(pin) => pin,
                    None => self.link_new(directory, &name)?,
                };
                pinned.sorted.insert(name, pin);
            }
        }
        match pinned.manifest.len() as u64 == manifest_bytes && manifest_bytes > 0 {
            true => Ok(pinned),
            false => Err(io::Error::other("its MANIFEST is shorter than what was written")),
        }
    }

    fn link_new(&mut self, directory: &Path, name: &str) -> io::Result<Arc<Pin>> {
        if self.count == 0 {
            fs::create_dir_all(&self.folder)?;
        }
        self.count += 1;
        let (source, path) = (directory.join(name), self.folder.join(format!("{}-{name}", self.count)));
        // Some file systems have no links.
        let size = match fs::hard_link(&source, &path) {
            Ok(()) => fs::metadata(&path)?.len(),
            Err(_) => fs::copy(&source, &path)?,
        };
        let pin = Arc::new(Pin { path, size });
        self.links.insert(name.into(), Arc::downgrade(&pin));
        Ok(pin)
    }
}
