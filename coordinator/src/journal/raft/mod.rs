//! The replicated journal: a group of coordinators that agree on their events by Raft (openraft).
//!
//! [`RaftJournal`] is the journal of one member. Its log and snapshots are in its own database; the other
//! members are called over the control port. Callers: coordinator startup. What must never happen
//! here: applying an event before a majority has it on disk; blocking the thread that serves workers on the
//! disk.
//!
//! * [`RaftOptions`], [`RaftJournal`], [`JournalError`]
//! * [`Group`]: membership queries and changes; `changes`: their validation (pure); `identity`: this member's
//!   id
//! * [`Member`]: serves calls from peers; [`connect_peers`]: makes calls to them; [`Network`]: queues
//!   openraft's calls
//! * `election`: when to campaign, and the handover
//! * `store`, `record`, [`disk`], `rocks`, `flusher`: the database;
//!   `log_store`, `state_machine`: openraft's view of it and of the state
//! * `types`, `codec`: openraft's types and their encoding

mod calls;
mod changes;
mod codec;
pub mod disk;
mod election;
mod error;
mod flusher;
mod group;
mod identity;
mod journal;
mod log_store;
mod network;
mod options;
mod peers;
mod record;
mod rocks;
mod server;
mod state_machine;
mod status;
mod store;
mod types;

pub use changes::{ChangeError, MemberView};
pub use error::JournalError;
pub use group::{Group, Joining};
pub use journal::RaftJournal;
pub use network::Network;
pub use options::RaftOptions;
pub use peers::{PeerOptions, connect_peers, dial_peers};
pub(crate) use record::{open as open_record, seal};
pub use server::Member;
pub use status::{PeerRole, PeerStatus};

#[cfg(test)]
mod tests;

/// The numbers after `+r` in the versions of the first coordinators that read these events.
pub const SCALING_REVISION: u32 = 2;
pub const UPGRADES_REVISION: u32 = 3;
