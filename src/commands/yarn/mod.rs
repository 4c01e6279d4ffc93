//! Clusters on Hadoop YARN, for the command line.
//!
//! Client side: [`session`] starts a cluster; [`application`] starts one for a single program; `deploy` is
//! shared by both; `flags` handles Flink's flag syntax. Container side: [`container`] holds the data from the
//! client; [`master`] is the coordinator's application master role; `launcher` starts workers; `meeting` is
//! discovery through HDFS. Hadoop's protocols belong in `flott-yarn`, never here.

pub mod application;
pub mod container;
mod deploy;
pub mod flags;
mod interrupt;
mod kerberos;
mod launcher;
pub mod master;
mod meeting;
pub mod session;
