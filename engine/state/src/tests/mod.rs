//! Drives stateful tasks as a job would: their snapshots form a manifest, from which other tasks restore.

mod cache;
mod cost;
mod damage;
mod fetch;
mod incremental;
mod kit;
mod later;
mod long;
mod members;
mod overlap;
mod rescale;
mod restart;
mod scan;
mod stored;
mod turns;
