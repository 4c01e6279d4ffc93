//! The copy of the metadata in the checkpoint storage (`high-availability.storageDir`): a cluster whose coordinators have lost all their
//! disks goes on from it.
//!
//! [`Copies`] is the folder; [`Copies::keep`] has the leader write the state there soon after each change, and the programs before it;
//! [`Copies::recover`] makes a state of the newest copy and of the checkpoints that stand beside the jobs; [`Fence`] keeps a leader of
//! before from deciding. Who may call it: what starts a coordinator, and the threads that write manifests and delete files. What must
//! never happen here: a copy of an older leader that takes the place of a newer one's.
//!
//! Names: `metadata-TERM-ENTRIES`, both with 20 digits, so that the newest is the last one; `leader`, with the id and the address of who
//! wrote it; `programs/SHA-256`; `checkpoints`, of jobs that name no folder. A copy is a checksum and the state in its stored form, as a
//! record of the log.

mod fence;
mod keep;
mod recover;

use std::fmt;

use flott_schema::config::{Configuration, options};
use flott_schema::error::{Error, ErrorKind, Result};
use flott_schema::job::ProgramDigest;
use flott_schema::snapshot::SnapshotFile;
use flott_storage::Storage;

pub use fence::Fence;
pub use recover::Recovered;

/// How the name of a copy begins.
const PREFIX: &str = "metadata-";
/// The file that says who leads.
const LEADER: &str = "leader";
/// Bytes of a program that are read at once.
const PART_BYTES: u64 = 8 << 20;
/// What takes part in the checksum of a copy.
const KEY: &[u8] = b"metadata";
/// Who goes on from a copy begins with a term of the next generation: the coordinators of before may have led in terms of which there is no
/// copy. Elections are seconds apart, so they never get to the next one.
const TERMS_OF_GENERATION: u64 = 1 << 24;

/// The folder of a cluster's copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copies {
    folder: String,
}

/// The place of a copy among the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CopyId {
    term: u64,
    entries: u64,
}

impl fmt::Display for CopyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{:020}-{:020}", self.term, self.entries)
    }
}

impl CopyId {
    fn parse(name: &str) -> Option<CopyId> {
        let (term, entries) = name.strip_prefix(PREFIX)?.split_once('-')?;
        Some(CopyId { term: term.parse().ok()?, entries: entries.parse().ok()? })
    }

    /// Whether another cluster than that of `term` has written it, and has gone on from its copies.
    fn succeeds(&self, term: u64) -> bool {
        self.term / TERMS_OF_GENERATION > term / TERMS_OF_GENERATION
    }
}

impl Copies {
    /// In the folder that `configuration` names; nothing: none are wanted.
    pub fn of(configuration: &Configuration) -> Result<Option<Self>> {
        let Some(folder) = configuration.get(&options::HIGH_AVAILABILITY_STORAGE_DIR)? else {
            return Ok(None);
        };
        let cluster = configuration.get(&options::HIGH_AVAILABILITY_CLUSTER_ID)?;
        let folder = format!("{}/{}", folder.trim_end_matches('/'), cluster.trim_matches('/'));
        // What is no folder is said at the start.
        let storage = Storage::open(&folder);
        let storage = storage.map_err(|error| error.at(options::HIGH_AVAILABILITY_STORAGE_DIR.key()))?;
        Ok(Some(Copies { folder: storage.uri().to_string() }))
    }

    /// Where jobs that name no folder have their checkpoints: they must not be lost with the coordinators.
    pub fn checkpoints(&self) -> String {
        format!("{}/checkpoints", self.folder)
    }

    fn programs(&self) -> Result<Storage> {
        Storage::open(&format!("{}/programs", self.folder))
    }

    /// A program, part by part; nothing: it is not there. May block.
    pub(crate) fn program(
        &self,
        digest: ProgramDigest,
    ) -> Result<Option<impl Iterator<Item = Result<Vec<u8>>> + use<>>> {
        let (shelf, name) = (self.programs()?, digest.to_string());
        let Some(entry) = entries_of(&shelf)?.into_iter().find(|entry| entry.name == name) else {
            return Ok(None);
        };
        // Its name says what it is: who takes it compares that.
        let file = SnapshotFile { path: name.clone(), name, size: entry.size, crc32c: 0 };
        let part = move |offset| {
            let length = PART_BYTES.min(file.size - offset);
            shelf.read_at(&file, offset, length as usize)
        };
        Ok(Some((0..entry.size).step_by(PART_BYTES as usize).map(part)))
    }

    /// Whether there is a copy. May block.
    pub(crate) fn are_there(&self) -> Result<bool> {
        self.list().map(|places| !places.is_empty())
    }

    /// Whether another cluster has gone on from the copies since `term`. May block.
    pub(crate) fn have_successor(&self, term: u64) -> Result<bool> {
        self.list().map(|places| places.last().is_some_and(|newest| newest.succeeds(term)))
    }

    /// Id and address of the coordinator that has led last, as far as it could say so. May block.
    pub(crate) fn leader(&self) -> Result<Option<(u64, String)>> {
        let folder = Storage::open(&self.folder)?;
        if !folder.exists(LEADER)? {
            return Ok(None);
        }
        let text = String::from_utf8(folder.get(LEADER)?).unwrap_or_default();
        let parts = text.trim().split_once(' ');
        Ok(parts.and_then(|(id, address)| Some((u64::from_str_radix(id, 16).ok()?, address.to_string()))))
    }

    fn note_leader(&self, id: u64, address: &str) -> Result<()> {
        let text = format!("{id:x} {address}\n");
        Storage::open(&self.folder)?.put_atomic(LEADER, text.as_bytes()).map(drop)
    }

    /// The cluster has ended for good: nobody is to go on from it. Checkpoints stay, as the jobs have wanted it. May block.
    pub(crate) fn remove(&self) -> Result<()> {
        let folder = Storage::open(&self.folder)?;
        let copies: Vec<String> = self.list()?.iter().map(CopyId::to_string).collect();
        let names: Vec<&str> = copies.iter().map(String::as_str).chain([LEADER]).collect();
        if let Some((_, error)) = folder.delete_all(&names) {
            return Err(error);
        }
        self.programs()?.delete_tree()?;
        match folder.delete_if_empty() {
            Err(error) if !is_missing(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// The copies that are there, the newest last.
    fn list(&self) -> Result<Vec<CopyId>> {
        let entries = entries_of(&Storage::open(&self.folder)?)?;
        let mut places: Vec<CopyId> = entries.iter().filter_map(|entry| CopyId::parse(&entry.name)).collect();
        places.sort_unstable();
        Ok(places)
    }
}

/// What stands in a folder, which need not be there.
pub(crate) fn entries_of(folder: &Storage) -> Result<Vec<flott_storage::Entry>> {
    match folder.list() {
        Err(error) if is_missing(&error) => Ok(Vec::new()),
        listed => listed,
    }
}

/// Whether an error says that there is nothing.
fn is_missing(error: &Error) -> bool {
    let cause = error.source().and_then(|cause| cause.downcast_ref::<std::io::Error>());
    error.kind() == ErrorKind::Io && cause.is_some_and(|cause| cause.kind() == std::io::ErrorKind::NotFound)
}

#[cfg(test)]
mod tests;
