//! The registry client.
//!
//! `settings`: user configuration. `service`: the request thread and its futures. `requests`: the operations;
//! `confluent`, `apicurio`: their implementation per API. `http`: one request, retried while the registry is
//! unavailable. `answers`: response handling, without I/O. `cache`: fetched schemas.

mod answers;
mod apicurio;
mod cache;
mod confluent;
mod http;
mod requests;
mod service;
mod settings;

pub use requests::Lookup;
pub use service::Call;
pub use settings::Registry;
