//! Request errors and how to handle them.

use flott_schema::{Error, ErrorCode, ErrorKind};
use thiserror::Error as ThisError;

const START: &str =
    "scripts/start-cluster.sh starts a cluster, -m HOST:PORT or FLOTT_COORDINATOR names another";
const RETRY: &str = "try again in a moment";

/// A failed request.
#[derive(Debug, ThisError)]
pub enum ClientError {
    /// No coordinator was reachable.
    #[error("no coordinator answers at {addresses} ({reason}); {START}")]
    Unreachable {
        /// The addresses tried.
        addresses: String,
        /// Why the last attempt failed.
        reason: String,
    },
    /// A coordinator responded, but there is no leader.
    #[error("the cluster at {address} cannot answer now: {message}; {RETRY}")]
    Unavailable {
        /// The responding coordinator.
        address: String,
        /// Its error message.
        message: String,
    },
    /// The request was rejected.
    #[error("{message}{}", advice(*status))]
    Refused {
        /// HTTP status.
        status: u16,
        /// The coordinator's error message.
        message: String,
    },
    /// The response does not match this API.
    #[error("{address} did not respond like a Flott coordinator to {path}: {reason}")]
    Strange {
        /// The responding server.
        address: String,
        /// The requested path.
        path: String,
        /// What is wrong with the response.
        reason: String,
    },
}

fn advice(status: u16) -> &'static str {
    match status {
        401 => {
            "; the cluster asks for a token: set security.token or security.token-file with -D, or in the environment \
             (FLOTT_CONF_SECURITY_TOKEN_FILE)"
        }
        413 => "; rest.server.max-content-length of the coordinator sets the limit",
        _ => "",
    }
}

impl ClientError {
    /// Whether a retry may succeed.
    pub fn is_transient(&self) -> bool {
        matches!(self, ClientError::Unreachable { .. } | ClientError::Unavailable { .. })
    }

    /// Whether the requested resource does not exist.
    pub fn is_not_found(&self) -> bool {
        matches!(self, ClientError::Refused { status: 404, .. })
    }

    /// The error as job authors and the command line see it.
    pub fn into_error(self) -> Error {
        let remedy = match &self {
            ClientError::Unreachable { .. } => Some(START),
            ClientError::Unavailable { .. } => Some(RETRY),
            ClientError::Refused { status, .. } => advice(*status).strip_prefix("; "),
            ClientError::Strange { .. } => None,
        };
        let error = |kind| Error::new(kind, self.to_string()).with_label("remedy", remedy);
        match &self {
            ClientError::Unreachable { addresses: address, .. }
            | ClientError::Unavailable { address, .. } => {
                error(ErrorKind::Io).with_code(ErrorCode::ClusterUnavailable).about(address)
            }
            ClientError::Strange { .. } => error(ErrorKind::Io),
            ClientError::Refused { status: 401 | 403, .. } => {
                error(ErrorKind::Configuration).with_code(ErrorCode::AccessDenied)
            }
            ClientError::Refused { status: 404, .. } => {
                error(ErrorKind::BadInput).with_code(ErrorCode::NotFound)
            }
            ClientError::Refused { status: 500.., .. } => error(ErrorKind::Internal),
            ClientError::Refused { .. } => error(ErrorKind::BadInput),
        }
    }
}
