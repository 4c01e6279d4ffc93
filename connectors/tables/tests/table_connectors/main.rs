//! The table connectors, through their contract and in real jobs.

#[path = "../../../kafka/tests/support/mod.rs"]
mod broker;
mod files;
mod formats;
mod generated;
mod kafka;
mod kit;
#[path = "../../../registry/tests/server/mod.rs"]
mod registry;
