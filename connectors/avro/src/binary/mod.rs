//! Avro's binary encoding: the layer below schemas and records.
//!
//! `input`: a message cursor with decoding limits. `meaning`: logical type conversions.

mod input;
pub mod meaning;

pub use flott_registry::Fault;
pub use input::{DEPTH_MAX, Input, ROOM_MAX};
