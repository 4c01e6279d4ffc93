//! Fetches records from partitions.
//!
//! One thread per leader broker sends fetches (`threads`); the pure `state` module plans requests and handles
//! responses. Records stay in the response buffer until a format reads them (`crate::records`). This costs a
//! fraction of librdkafka's consumer, which allocates an object per message.
//!
//! Used by the reader, through [`Fetcher`]. Must never block the reader's thread or skip a record.

mod state;
mod threads;

pub(super) use state::{Lost, News};
pub(super) use threads::Fetcher;
