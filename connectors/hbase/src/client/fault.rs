//! What an exception of the server means.

use std::sync::Arc;

use flott_schema::{Error, ErrorCode, ErrorKind};

use super::messages::Exception;

/// Of a server's own text.
const TEXT_CHARS_MAX: usize = 300;

/// An error that many rows can share.
#[derive(Clone, Debug)]
pub struct Fault {
    pub kind: ErrorKind,
    error: Arc<Error>,
    /// The server has the region, and wants the call later.
    pub is_busy: bool,
}

impl Fault {
    pub(super) fn of(exception: &Exception, server: &str) -> Self {
        use ErrorKind::{BadInput, Configuration, Io};
        let class = exception.class.rsplit(['.', '$']).next().unwrap_or_default();
        let trace = String::from_utf8_lossy(&exception.trace);
        let line = trace.lines().next().unwrap_or_default();
        let line = line.trim_start_matches(&format!("{}: ", exception.class));
        // The whole definition of the table would follow.
        let line = line.split(" in table '").next().unwrap_or(line);
        let is_busy = BUSY.contains(&class);
        let (kind, remedy) = match class {
            _ if is_busy => (Io, "the server is overloaded: add regions or servers, or raise its quota"),
            "NoSuchColumnFamilyException" => (
                Configuration,
                "add the family with `alter` in HBase's shell, or give the ROW column the name of a family",
            ),
            "AccessDeniedException" if line.contains("Authentication is required") => (
                Configuration,
                "set 'properties.hbase.security.authentication' = 'kerberos', or HBASE_CONF_DIR",
            ),
            "AccessDeniedException" => (Configuration, "`grant` the right in HBase's shell"),
            "SaslException" | "BadAuthException" | "FatalConnectionException" => {
                (Configuration, "compare the security settings with the server's hbase-site.xml")
            }
            "DoNotRetryIOException" if line.contains("exceeds limit") => {
                (BadInput, "raise hbase.server.keyvalue.maxsize on the servers")
            }
            "RequestTooBigException" => (BadInput, "raise hbase.ipc.max.request.size on the servers"),
            "RowTooBigException" => (Configuration, "raise hbase.table.max.rowsize on the servers"),
            "FailedSanityCheckException" | "ConstraintException" => (BadInput, "see the server's log"),
            "DoNotRetryIOException" | "SpaceLimitingException" => {
                (Configuration, "check the table's settings and quota")
            }
            "UnknownScannerException" | "LeaseException" => {
                (Io, "the scan has paused for longer than its lease")
            }
            _ => (Io, "check the table's regions on the master's page"),
        };
        let text: String = line.chars().take(TEXT_CHARS_MAX).collect();
        let code = match class {
            "AccessDeniedException" | "SaslException" | "BadAuthException" => ErrorCode::AccessDenied,
            "NoSuchColumnFamilyException" => ErrorCode::NotFound,
            _ => kind.code(),
        };
        let error = Error::new(kind, format!("HBase at {server} says {class}: {text}"));
        Fault { is_busy, ..error.with_code(code).about(server).with_remedy(remedy).into() }
    }

    pub(super) fn malformed(server: &str) -> Self {
        let error = Error::new(ErrorKind::Io, format!("the answer of {server} is malformed"));
        error.about(server).with_remedy("check that it is a region server of HBase").into()
    }

    pub fn error(&self) -> Error {
        self.error.reworded(self.error.message()).with_kind(self.kind)
    }
}

const BUSY: [&str; 7] = [
    "RegionTooBusyException",
    "CallQueueTooBigException",
    "CallDroppedException",
    "RpcThrottlingException",
    "ThrottlingException",
    "QuotaExceededException",
    "MultiActionResultTooLarge",
];

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        Fault { kind: error.kind(), error: error.into(), is_busy: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_and_moves_are_transient_and_a_stack_trace_is_not_shown() {
        for (class, text, kind, is_busy) in [
            ("CallQueueTooBigException", "Call queue is full", ErrorKind::Io, true),
            ("RegionTooBusyException", "Over memstore limit", ErrorKind::Io, true),
            ("exceptions.RegionMovedException", "Region moved to", ErrorKind::Io, false),
            (
                "DoNotRetryIOException",
                "Cell with size 9 exceeds limit of 8 bytes",
                ErrorKind::BadInput,
                false,
            ),
            ("DoNotRetryIOException", "region is read only", ErrorKind::Configuration, false),
        ] {
            let class = format!("org.apache.hadoop.hbase.{class}");
            let trace = format!("{class}: {text}\n\tat org.apache").into();
            let fault = Fault::of(&Exception { class, trace }, "rs:1");
            assert_eq!((fault.kind, fault.is_busy), (kind, is_busy));
            let error = fault.error();
            assert!(error.message().contains(text) && !error.message().contains("org.apache"), "{fault:?}");
        }
    }

    #[test]
    fn a_missing_right_has_its_code_subject_and_remedy() {
        let exception = Exception { class: "AccessDeniedException".into(), trace: String::new().into() };
        let error = Fault::of(&exception, "rs:1").error();
        assert_eq!((error.code(), error.subject()), (ErrorCode::AccessDenied, Some("rs:1")));
        assert_eq!(error.remedy(), Some("`grant` the right in HBase's shell"));
    }
}
