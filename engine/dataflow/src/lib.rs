//! The programming model, without the runtime.
//!
//! Contents: batches, time, windows, keyed state, the operator, source and sink traits, the built-in
//! typed operators, and the DataStream builder that turns a program into a job graph plus task factories. Who
//! may call it: job authors (through the facade), connectors, the worker. Not allowed here:
//! threads (except those a sink's committer requests), sockets, actors, knowledge of a worker or coordinator.

pub mod api;
pub mod batch;
#[doc(hidden)]
pub mod cleanups;
pub mod codec;
pub mod columnar;
pub mod context;
#[doc(hidden)]
pub mod cut;
#[doc(hidden)]
pub mod dead_letters;
pub mod declared;
mod deserializers;
pub mod element;
pub mod exchange;
pub mod function;
pub mod harness;
pub mod key;
#[doc(hidden)]
pub mod lease;
pub mod memory;
pub mod notices;
pub mod operator;
pub mod operators;
#[doc(hidden)]
pub mod origins;
pub mod program;
mod serializers;
pub mod sink;
pub mod snapshot;
pub mod source;
pub mod stage;
pub mod state;
#[doc(hidden)]
pub mod table_status;
pub mod task;
pub mod time;
pub mod two_input;
pub mod types;
pub mod window;
