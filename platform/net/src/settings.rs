//! A client's TLS settings.

use std::path::PathBuf;

/// From the weakest to the strongest, with PostgreSQL's names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsMode {
    Disable,
    /// Encrypts if the server can.
    #[default]
    Prefer,
    Require,
    /// Also checks who signed the server's certificate.
    VerifyCa,
    /// Also checks its host name.
    VerifyFull,
}

/// Whom a client trusts, and its own certificate. Files are PEM, DER or PKCS#12.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Tls {
    pub mode: TlsMode,
    /// Replaces the system's authorities.
    pub authorities: Option<PathBuf>,
    pub authorities_password: Option<String>,
    pub certificate: Option<PathBuf>,
    /// Without it, the key is in `certificate`.
    pub key: Option<PathBuf>,
    pub key_password: Option<String>,
}
