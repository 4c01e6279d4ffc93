//! What the driver's errors mean, and their remedies.

use flott_schema::{Error, ErrorCode, ErrorKind};
use mongodb::error::ErrorKind as Driver;

/// The topology in the driver's messages is longer.
const MESSAGE_CHARS_MAX: usize = 600;

/// An error with the server's code, or 0.
pub struct Fault {
    pub code: i32,
    pub error: Error,
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        Fault { code: 0, error }
    }
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Self {
        fault.error
    }
}

/// Whether the server's code stands for a failover, a lost cursor, a conflict, overload or a timeout.
pub fn is_transient(code: i32) -> bool {
    const NETWORK: &[i32] = &[6, 7, 89, 133, 202, 384, 9001];
    const FAILOVER: &[i32] = &[91, 94, 134, 189, 211, 10058, 10107, 11600, 11602, 13435, 13436];
    const CURSOR: &[i32] = &[43, 175, 234, 237, 11601];
    const BUSY: &[i32] = &[24, 46, 50, 64, 112, 117, 262, 365, 402, 433, 449, 450, 462, 16500];
    const ROUTING: &[i32] = &[63, 82, 83, 150, 249, 250, 13388];
    [NETWORK, FAILOVER, CURSOR, BUSY, ROUTING].iter().any(|codes| codes.contains(&code))
}

/// For an answer that is not as the protocol says.
pub fn malformed(error: mongodb::bson::error::Error) -> Error {
    Error::internal(format!("MongoDB's answer or a command is malformed: {error}"))
}

impl Fault {
    /// `place` is like `collection 'shop.orders' at db:27017`.
    pub fn of(error: &mongodb::error::Error, place: &str) -> Self {
        let fault = |kind: ErrorKind, what: String| {
            let code = match *error.kind {
                Driver::Authentication { .. } => ErrorCode::AccessDenied,
                Driver::ServerSelection { .. } if kind == ErrorKind::Configuration => ErrorCode::TlsFailed,
                Driver::ServerSelection { .. } | Driver::Io(_) | Driver::DnsResolve { .. } => {
                    ErrorCode::ConnectionFailed
                }
                _ => kind.code(),
            };
            Fault::from(Error::new(kind, format!("{place}: {what}")).with_code(code))
        };
        match &*error.kind {
            Driver::Command(command) => {
                let fault = Fault::of_code(command.code, &command.message, place);
                let labels = ["ResumableChangeStreamError", "RetryableWriteError", "SystemOverloadedError"];
                match labels.iter().any(|label| error.contains_label(label)) {
                    true => Fault { error: fault.error.with_kind(ErrorKind::Io), ..fault },
                    false => fault,
                }
            }
            Driver::Authentication { message, .. } => fault(
                ErrorKind::Configuration,
                format!("the login is refused ({message}); check the user, the password and 'authSource'"),
            ),
            Driver::ServerSelection { message, .. } if message.contains("certificate verify failed") => fault(
                ErrorKind::Configuration,
                "the server's certificate is not trusted for this host; name its authority with 'tlsCAFile'"
                    .into(),
            ),
            Driver::ServerSelection { message, .. } => {
                let cause = message.split_once("Error: Kind: ").map_or(&**message, |parts| parts.1);
                let cause = cause.split(", labels: ").next().unwrap_or_default();
                let what = format!(
                    "no server is available ({cause:.MESSAGE_CHARS_MAX$}); check the hosts, 'replicaSet' and 'tls'"
                );
                fault(ErrorKind::Io, what)
            }
            kind @ (Driver::Io(_) | Driver::ConnectionPoolCleared { .. } | Driver::DnsResolve { .. }) => {
                fault(ErrorKind::Io, format!("the connection failed ({kind})"))
            }
            kind => fault(ErrorKind::Configuration, kind.to_string()),
        }
    }

    pub fn of_code(code: i32, message: &str, place: &str) -> Self {
        let remedy = match code {
            13 => "log in as a user with the role 'read' to read or capture, or 'readWrite' to write",
            79 | 100 => "correct 'w' in the connection string",
            136 | 260 | 280 | 286 => {
                "the oplog no longer holds the job's position, so changes are lost: empty the job's sinks and start it \
                 without its state, and keep the oplog longer with 'minRetentionHours'"
            }
            10334 => "a change exceeds 16 MB: upgrade to MongoDB 7.0, which splits it",
            40573 => "change streams need a replica set: start mongod with --replSet, and run rs.initiate()",
            _ => "",
        };
        let kind = if is_transient(code) { ErrorKind::Io } else { ErrorKind::Configuration };
        let text = format!("{place}: {message:.MESSAGE_CHARS_MAX$} (code {code})");
        let specific = if code == 13 { ErrorCode::AccessDenied } else { kind.code() };
        Fault { code, error: Error::new(kind, text).with_code(specific).with_remedy(remedy) }
    }
}
