//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! Hadoop YARN: submitting an application, and requesting containers as its master. In Rust, without Java.
//!
//! Contains [`manager`], the ResourceManager's REST API; [`launch`], container launch settings; [`rpc`],
//! Hadoop's RPC with its [`messages`]; and [`master`], the application master. Cluster addresses and file
//! access belong to `hadoop`. Called by the `flott` command. Must never know about jobs, workers or
//! coordinators.

pub mod launch;
pub mod manager;
pub mod master;
pub mod messages;
pub mod rpc;

pub use flott_hadoop::{credentials, hdfs, http, kerberos, site, user};
