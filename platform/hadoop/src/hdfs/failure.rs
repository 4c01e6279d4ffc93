//! Error messages that say what to do. Error kinds match the local file system's, so that callers need not
//! know the difference.

use std::fmt;
use std::io::{self, ErrorKind};

use flott_schema::{Error, ErrorCode};

use crate::http::Answer;

const SAFE_MODE: &str = "is in safe mode, and rejects writes: wait for it to finish starting, or run `hdfs dfsadmin -safemode leave`";

/// What a NameNode says while its DataNodes are away, or have not registered since its start.
const NO_DATA_NODE: [&str; 2] = ["Failed to find datanode", "There are 0 datanode(s) running"];

/// The message of an error that passes when the cluster is back.
#[derive(Debug)]
struct Outage(String);

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Outage {}

/// Whether the cluster is away or takes no such requests now, so that the same call may succeed later.
pub fn is_outage(error: &io::Error) -> bool {
    use ErrorKind::*;
    error.get_ref().is_some_and(|cause| cause.is::<Outage>())
        || matches!(error.kind(), ConnectionRefused | ConnectionReset | ConnectionAborted | BrokenPipe)
        || matches!(error.kind(), TimedOut | HostUnreachable | NetworkUnreachable | NetworkDown)
}

/// The error at `uri` as the type shared between crates. An outage gets its code.
pub fn error_at(uri: &str, error: io::Error) -> Error {
    match is_outage(&error) {
        true => Error::io(uri, error).with_code(ErrorCode::StorageUnavailable),
        false => Error::io(uri, error),
    }
}

/// Describes an unreachable NameNode.
pub(super) fn away(address: &str, error: &Error) -> String {
    let cause = error.source().map_or_else(|| error.message().to_string(), |source| source.to_string());
    format!("{address}: {cause}")
}

/// Why a NameNode that has answered takes no requests now. It has then done nothing, so another may be asked.
pub(super) fn not_serving(address: &str, answer: &Answer) -> Option<String> {
    if answer.status < 400 {
        return None;
    }
    let class = answer.exception().map(|exception| exception.class);
    // With token authentication, the NameNode wraps the exception in another. Other messages quote paths.
    let is = |name: &str| match class.as_deref() {
        None | Some("SecurityException" | "InvalidToken" | "IOException" | "RemoteException") => {
            answer.text.contains(name)
        }
        Some(class) => class == name,
    };
    let is_starting = is("RetriableException") || class.is_none() && answer.status == 503;
    let state = match is_starting {
        _ if is("StandbyException") || is("ObserverRetryOnActiveException") => "is on standby".into(),
        true if answer.text.contains("safe mode") => SAFE_MODE.into(),
        true => format!("is not ready: {}", answer.complaint()),
        false => return None,
    };
    Some(format!("the NameNode at {address} {state}"))
}

/// The error when no NameNode responds.
pub(super) fn no_name_node(authority: &str, reasons: &[String]) -> io::Error {
    match reasons {
        [] => io::Error::other("no NameNode is named in hdfs-site.xml"),
        _ => io::Error::other(Outage(format!(
            "HDFS does not answer ({}); is the NameNode of {authority} running, and is that its web address? HADOOP_CONF_DIR names the folder \
             with hdfs-site.xml, where dfs.namenode.http-address sets it",
            reasons.join("; ")
        ))),
    }
}

/// Whether the delegation token has expired or was cancelled.
pub(super) fn is_token_rejected(answer: &Answer) -> bool {
    answer.status >= 400 && answer.text.contains("InvalidToken")
}

/// The error for a rejected request: the server's message, then the remedy.
pub(super) fn refused(authority: &str, answer: &Answer) -> io::Error {
    let said = answer.complaint();
    let class = answer.exception().map(|exception| exception.class).unwrap_or_default();
    if said.contains("safe mode") {
        return io::Error::other(Outage(format!("HDFS ({authority}) {SAFE_MODE}")));
    }
    let (kind, remedy) = match class.as_str() {
        _ if is_token_rejected(answer) => (
            ErrorKind::PermissionDenied,
            "; set security.kerberos.login.keytab, so that Flott gets new delegation tokens itself",
        ),
        "FileNotFoundException" => (ErrorKind::NotFound, ""),
        "FileAlreadyExistsException" | "AlreadyBeingCreatedException" => (ErrorKind::AlreadyExists, ""),
        "ParentNotDirectoryException" => (ErrorKind::NotADirectory, ""),
        "PathIsNotEmptyDirectoryException" => (ErrorKind::DirectoryNotEmpty, ""),
        "AccessControlException" => (
            ErrorKind::PermissionDenied,
            "; have its owner allow it (`hdfs dfs -chmod`, `-chown`), or set the user with HADOOP_USER_NAME",
        ),
        "SecurityException" => (ErrorKind::PermissionDenied, ""),
        "DSQuotaExceededException" | "NSQuotaExceededException" | "QuotaExceededException" => (
            ErrorKind::QuotaExceeded,
            "; delete what is not needed, or have the quota raised (`hdfs dfsadmin -setSpaceQuota`, `-setQuota`)",
        ),
        // From a DataNode that misses its NameNode.
        "ConnectException"
        | "ConnectTimeoutException"
        | "SocketTimeoutException"
        | "StandbyException"
        | "RetriableException" => return io::Error::other(Outage(said)),
        _ if answer.status >= 500
            || answer.status == 429
            || NO_DATA_NODE.iter().any(|it| said.contains(it)) =>
        {
            return io::Error::other(Outage(said));
        }
        _ => (ErrorKind::Other, ""),
    };
    io::Error::new(kind, format!("{said}{remedy}"))
}

/// Converts a broken DataNode connection to an I/O error.
pub(super) fn broken(error: &Error) -> io::Error {
    let cause = error.source().and_then(|source| source.downcast_ref::<io::Error>());
    let kind = cause.map_or(ErrorKind::Other, io::Error::kind);
    // A failed name lookup has no kind of its own.
    let is_lookup = ["lookup", "host not found"].iter().any(|word| error.message().contains(word));
    match is_lookup || error.code() == ErrorCode::ConnectionFailed {
        true => io::Error::new(kind, Outage(error.message().into())),
        false => io::Error::new(kind, error.message()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(class: &str, message: &str) -> io::Error {
        let text = format!(r#"{{"RemoteException":{{"exception":"{class}","message":"{message}"}}}}"#);
        refused("nn:8020", &Answer { status: 403, location: None, text })
    }

    #[test]
    fn only_a_name_node_that_cannot_serve_is_passed_over() {
        let reason = |status, class: &str, message: &str| {
            let text = format!(r#"{{"RemoteException":{{"exception":"{class}","message":"{message}"}}}}"#);
            not_serving("nn", &Answer { status, location: None, text }).unwrap_or_default()
        };
        for (class, message, wanted) in [
            (
                "RetriableException",
                "Namenode is in startup mode",
                "is not ready: Namenode is in startup mode",
            ),
            ("RetriableException", "x.SafeModeException: Name node is in safe mode.", "-safemode leave"),
            (
                "SecurityException",
                "Failed to obtain user group information: x.RetriableException: y",
                "not ready",
            ),
            ("SecurityException", "x.SecretManager$InvalidToken: StandbyException", "on standby"),
            ("ObserverRetryOnActiveException", "", "on standby"),
        ] {
            assert!(reason(403, class, message).contains(wanted), "{class}: {message}");
        }
        assert_eq!(reason(404, "FileNotFoundException", "File does not exist: /StandbyException"), "");
        assert_eq!(reason(403, "SafeModeException", "Name node is in safe mode."), "");
        assert!(not_serving("nn", &Answer { status: 503, location: None, text: "<html>".into() }).is_some());
    }

    #[test]
    fn only_what_passes_is_an_outage() {
        let code = |error| error_at("hdfs:///a", error).code();
        for outage in [
            no_name_node("nn", &["nn:9870: refused".into()]),
            error("SafeModeException", "Name node is in safe mode."),
            error("IOException", "Failed to find datanode, suggest to check cluster health."),
            refused("nn", &Answer { status: 502, location: None, text: "<html>".into() }),
            broken(&Error::io("dn", ErrorKind::ConnectionReset.into())),
        ] {
            assert_eq!(code(outage), ErrorCode::StorageUnavailable);
        }
        assert_eq!(code(no_name_node("nn", &[])), ErrorCode::Io);
        assert_eq!(code(error("DSQuotaExceededException", "exceeded")), ErrorCode::Io);
        assert_eq!(code(error("AccessControlException", "denied")), ErrorCode::AccessDenied);
        assert_eq!(code(error("FileNotFoundException", "missing")), ErrorCode::NotFound);
    }

    #[test]
    fn what_hdfs_refuses_is_said_with_the_remedy() {
        let denied = error("AccessControlException", "Permission denied: user=ann, access=WRITE");
        assert_eq!(denied.kind(), ErrorKind::PermissionDenied);
        assert!(denied.to_string().starts_with("Permission denied: user=ann, access=WRITE; have its owner"));
        let full = error("DSQuotaExceededException", "The DiskSpace quota of /a is exceeded");
        assert_eq!(full.kind(), ErrorKind::QuotaExceeded);
        assert!(full.to_string().contains("-setSpaceQuota"));
        let safe = error("RetriableException", "x.SafeModeException: Name node is in safe mode.");
        assert!(safe.to_string().contains("nn:8020") && safe.to_string().contains("-safemode leave"));
        assert_eq!(error("FileNotFoundException", "File does not exist: /a").kind(), ErrorKind::NotFound);
    }
}
