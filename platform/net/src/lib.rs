//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! How clients reach servers: [`tcp`] connects, and [`Backoff`] spaces the attempts. [`Tls`] has a connector's settings.
//! The feature `tls` adds `trust` and `http`, on rustls. The feature `openssl` adds `ssl`, `socket` and `dialer`.
//!
//! Callers: every crate that opens connections. Not allowed here: a server's protocol, or the name of an option.

mod backoff;
#[cfg(feature = "openssl")]
pub mod dialer;
#[cfg(feature = "tls")]
pub mod http;
mod settings;
#[cfg(feature = "openssl")]
pub mod socket;
#[cfg(feature = "openssl")]
pub mod ssl;
pub mod tcp;
#[cfg(feature = "tls")]
pub mod trust;

pub use backoff::Backoff;
pub use settings::{Tls, TlsMode};
