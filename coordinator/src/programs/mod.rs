//! Job programs: files named by their SHA-256, stored by every coordinator of the group.
//!
//! [`Programs`] is this coordinator's store: an [`Upload`] streams a file in, [`Programs::replicate`] copies
//! it to the peers, and [`Programs::read`] serves it in parts. A program counts as stored only once an event
//! records it; [`Library`] stores, replicates, then commits. Callers: the REST API, the control port and
//! group members. Must never run a program, or keep a file whose content does not match its name.

mod error;
mod files;
mod library;
mod peers;
mod replicate;
mod sweep;

pub use error::ProgramError;
pub use files::{Programs, StoredProgram, Upload};
pub use library::Library;
pub use peers::ProgramPeers;
#[cfg(test)]
pub(crate) use sweep::shed;

#[cfg(test)]
mod tests;
