//! Writes and reads columnar files as tasks do.

mod kit;
mod legacy;
mod orc;
mod parquet;
mod positions;
