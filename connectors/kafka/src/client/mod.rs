//! Shared by source and sink: client settings, error explanations, direct protocol requests (`wire`),
//! blocking calls, and process exit with live clients.

mod alive;
mod calls;
mod complaints;
mod errors;
mod java_names;
mod login;
mod properties;
pub(crate) mod wire;

pub(crate) use alive::{Alive, start};
pub(crate) use calls::Call;
pub(crate) use complaints::Complaints;
pub use errors::{Doing, explain, failed_connection, is_lasting, remedy};
pub use properties::Properties;
pub(crate) use properties::number;
pub(crate) use properties::refused as refused_setting;
