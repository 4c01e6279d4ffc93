//! What connectors share, so that each is mostly its protocol.
//!
//! [`options`] reads the `WITH` clause. [`columns`] and [`json`] convert between values and columns. [`scan`] is the
//! source for bounded reads, and [`write`](mod@write) the sink for appends and upserts. [`typed`] offers any table to
//! DataStream programs. `mirror` is the target of a pipeline.
//!
//! Clients block, each on a thread of its own: [`net`] has their sockets, [`http`] their agent, and [`feed`] their queue to a task.
//! The kind of an error decides what follows. `Io` is retried ([`retry`]), `BadInput` is a bad row, and all others fail the task.
//!
//! Callers: connectors. No protocol and no SQL syntax belongs here.

pub mod columns;
pub mod feed;
pub mod http;
pub mod json;
#[doc(hidden)]
pub mod mirror;
pub mod net;
pub mod options;
pub mod scan;
pub mod typed;
pub mod write;

pub use flott_types::retry;
