//! HTTP with a cluster: `cluster` has its addresses and credentials, `client` the failover, and `fault`
//! says which errors are worth a retry.

mod client;
mod cluster;
mod fault;

pub use client::{Answer, Client, OPAQUE_ID, Request, path_segment};
pub use cluster::Cluster;
pub use fault::Fault;
