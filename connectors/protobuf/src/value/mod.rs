//! Values in the Protobuf wire format.
//!
//! `wire`: tags and lengths. `plan`: the fields of messages. `special`: well-known types for times, numbers
//! and dynamic values.

mod plan;
mod read;
mod special;
mod wire;
mod write;

pub(crate) use plan::Plan;
