//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! Access control: certificates, TLS connections, user tokens.
//!
//! * [`Files`]: paths of a process's certificate, key and trusted CAs
//! * [`Tls`]: client and server side of connections; reloads these files when they change
//! * [`Stream`]: a TLS or plaintext connection
//! * [`issue`]: a private CA and the certificates it issues
//! * [`people`]: user tokens and roles
//! * [`ProgramHasher`]: the SHA-256 that names a program
//! * internal: `pem` reads files, `credentials` caches their contents, `verify` has the rustls callbacks,
//!   `words` explains errors
//!
//! Used by all cluster processes, clients and the command line. Messages must never contain a key or a token.

mod credentials;
mod digest;
mod files;
pub mod issue;
mod pem;
pub mod people;
mod stream;
mod tls;
mod verify;
mod words;

pub use digest::ProgramHasher;
pub use files::Files;
pub use people::{People, Person, Role};
pub use stream::{Dialer, Dialing, Encrypted, Reader, Stream, Writer};
pub use tls::{Accepted, Tls, called_name};
pub use words::{Blame, Failure, explain};

#[cfg(test)]
mod tests;
