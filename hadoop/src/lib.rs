//! Hadoop clusters: where their parts are, how they are asked, and their files. In Rust, without Java beside it.
//!
//! * [`site`]: the properties that say where the parts of a cluster are
//! * [`http`]: calls of its REST APIs; [`user`]: who calls; [`kerberos`] and [`credentials`]: tickets and tokens that prove it
//! * [`hdfs`]: files in HDFS
//!
//! Who may call it: `storage`, for files; `yarn`. What must never happen here: a wait without a deadline; knowledge of snapshots, jobs or
//! containers.

pub mod credentials;
pub mod hdfs;
pub mod http;
pub mod kerberos;
pub mod site;
mod trust;
mod user;

pub use user::user;
