//! Jobs on two in-process executors with real connections, and executors connected to a mock peer.

mod alignment;
mod answers;
mod assigned;
mod encrypted;
mod failures;
mod harness;
mod peer;
mod pressure;
mod programs;
mod snapshots;
