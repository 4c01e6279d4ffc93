//! Hadoop YARN: how an application gets there, and how its master asks for containers. In Rust, without Java beside it.
//!
//! What lives here: [`manager`], the ResourceManager's REST API; [`launch`], what a container is started with; [`rpc`], Hadoop's RPC with the [`messages`] it carries; [`master`], the application master. Where the parts of a cluster are,
//! and its files, is the business of `hadoop`.
//! Who may call it: the `flott` command. What must never happen here: knowledge of jobs, workers or coordinators.

pub mod launch;
pub mod manager;
pub mod master;
pub mod messages;
pub mod rpc;

pub use flott_hadoop::{credentials, hdfs, http, kerberos, site, user};
