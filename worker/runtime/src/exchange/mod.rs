//! Record exchange between executors, over TCP.
//!
//! Modules:
//! * [`handshake`]: connection setup; [`header`]: the frame header; `body`: signals, responses, compression
//! * [`service`]: the exchange of one executor: its thread and the lifecycle of its connections
//! * `connection`: reads and writes the frames of one connection, `line` its bytes; `outbox`: the send queue
//! * `peer`: the executor at the other end, and the credit of the channels to it
//! * [`writer`]: the sending end of a channel; [`inbox`]: the receiving ends, and frames that arrive early
//! * [`spooled`]: requests and serves results of blocking edges; `splits`: the same for splits; `route`:
//!   frame dispatch
//!
//! Callers are the task runtime and the executor; the supervisor reads handshakes. This module must never
//! make decisions about a job, depend on actors, or block a reader on a full channel, which would let one
//! slow task stall others.
//!
//! Frames are encoded on the sending task's thread and decoded on the receiving task's. The exchange thread
//! moves bytes and verifies checksums, and never inspects records. Credit bounds the data in flight on a
//! channel; frames that arrive before their task is deployed are buffered within that credit.

mod body;
mod connection;
pub mod handshake;
pub mod header;
pub mod inbox;
mod line;
mod outbox;
mod peer;
pub(crate) mod remote_frame;
mod route;
pub mod service;
mod splits;
pub mod spooled;
pub mod writer;

pub use handshake::{Handshake, HandshakeReply};
pub use header::Compression;
pub use inbox::InputPlan;
#[allow(deprecated)]
pub use service::Options;
pub use service::{Event, Exchange, ExchangeOptions, Handle, Incoming};

#[cfg(test)]
mod tests;
