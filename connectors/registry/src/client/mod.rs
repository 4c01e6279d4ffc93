//! The registry client.
//!
//! `registry`: the public handle. `settings`: user configuration. `service`: the request thread and its
//! futures. `requests`: the operations; `confluent`, `apicurio`: their implementation per API; `fetch`: what
//! both share. `http`: one request, retried while the registry is unavailable. `answers`: response handling,
//! without I/O. `cache`: fetched schemas.

mod answers;
mod apicurio;
mod cache;
mod confluent;
mod fetch;
mod http;
mod registry;
mod requests;
mod service;
mod settings;

pub use registry::Registry;
pub use requests::Lookup;
pub use service::Call;
