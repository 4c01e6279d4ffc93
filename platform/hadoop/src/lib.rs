//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! A Hadoop client in Rust, without Java: service addresses, requests and files.
//!
//! * [`site`]: the properties that locate a cluster's services
//! * [`http`]: REST calls; [`user`]: the calling user; [`kerberos`] and [`credentials`]: tickets and tokens
//!   for authentication
//! * [`hdfs`]: files in HDFS
//!
//! Callers: `storage`, for files; `yarn`; connectors. Not allowed here: a wait without a deadline; knowledge of snapshots,
//! jobs or containers.

pub mod credentials;
pub mod hdfs;
pub mod http;
pub mod kerberos;
pub mod site;
mod user;

pub use user::user;
