//! Clusters on Hadoop YARN, for the command line.
//!
//! What lives here, for clients: [`session`], the command that starts a cluster; [`application`], a cluster for one program; `deploy`, what
//! both do; `flags`, Flink's way of writing them. For the processes in containers: [`container`], what they were handed; [`master`], the
//! coordinator's part as application master; `launcher`, workers in containers; `meeting`, the place in HDFS where they find each other.
//! What must never happen here: Hadoop's protocols, which are in `flott-yarn`.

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
