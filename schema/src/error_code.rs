//! The codes by which programs tell errors apart. `docs/book/errors.md` lists them.

use std::fmt;

macro_rules! codes {
    ($($variant:ident $name:literal $meaning:literal)+) => {
        /// What went wrong, for programs. A message may be reworded, but a code keeps its name and meaning.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum ErrorCode {
            $(#[doc = $meaning] $variant,)+
        }

        impl ErrorCode {
            /// Each code with its name and meaning.
            #[doc(hidden)]
            pub const ALL: &[(ErrorCode, &str, &str)] = &[$((ErrorCode::$variant, $name, $meaning),)+];
        }
    };
}

codes! {
    UserCode "user-code" "A function of the job failed, or a statement is wrong."
    BadInput "bad-input" "A record, a file or an argument cannot be used."
    Configuration "configuration" "A setting or an option is wrong, or a server refuses it."
    JobGraph "job-graph" "The job graph is not valid."
    Resources "resources" "There are not enough slots, memory or disk space."
    Io "io" "Reading or writing failed. A retry may help."
    Cancelled "cancelled" "The job or statement was cancelled."
    Internal "internal" "A bug in Flott."
    Snapshot "snapshot" "A file of the checkpoint or savepoint is missing or corrupt."
    SyntaxError "syntax-error" "The text is not SQL."
    InvalidStatement "invalid-statement" "The statement breaks a rule that has no code of its own."
    Unsupported "unsupported" "Flott lacks this feature."
    UnknownCatalog "unknown-catalog" "No catalog has this name."
    UnknownDatabase "unknown-database" "No database has this name."
    UnknownTable "unknown-table" "No table or view has this name."
    UnknownAlias "unknown-alias" "The `t` of `t.column` is no table of the `FROM` clause."
    UnknownColumn "unknown-column" "No column has this name."
    UnknownFunction "unknown-function" "No function has this name."
    UnknownTableFunction "unknown-table-function" "No table function has this name."
    UnknownConnector "unknown-connector" "No connector has this name."
    UnknownName "unknown-name" "Another name is unknown, such as that of a type, field or window."
    AmbiguousColumn "ambiguous-column" "Several columns have this name."
    AlreadyExists "already-exists" "An object with this name exists."
    TypeMismatch "type-mismatch" "A value has the wrong type for its place."
    InvalidArguments "invalid-arguments" "A function or clause has the wrong number or form of arguments."
    SinkColumnCount "sink-column-count" "The query of an `INSERT` has too many or too few columns."
    SinkColumnType "sink-column-type" "A column of an `INSERT` does not fit the table's column."
    UnsetVariable "unset-variable" "A `${name}` in the script has no value."
    UnknownOption "unknown-option" "No option or setting has this key."
    MissingOption "missing-option" "A required option or setting is not set."
    InvalidOption "invalid-option" "An option or setting has a wrong value."
    MissingSecret "missing-secret" "The variable or file that an option refers to cannot be read."
    UnknownMetadata "unknown-metadata" "The connector does not offer this metadata column here."
    MetadataType "metadata-type" "A metadata column has the wrong type."
    WrongDirection "wrong-direction" "The table can only be read, or only be written."
    InvalidLookup "invalid-lookup" "The table does not allow this lookup join, or allows only lookup joins."
    BadRecord "bad-record" "A source cannot decode a record."
    RefusedRow "refused-row" "The server of a sink refuses a row."
    InvalidValue "invalid-value" "An expression fails for a value, as in a `CAST` or an overflow."
    NullValue "null-value" "A `NOT NULL` column gets a `NULL`."
    BadEventTime "bad-event-time" "An event time is `NULL` or out of range."
    Panic "panic" "Code in a task panicked."
    IncompatibleState "incompatible-state" "The job cannot take over the state of the checkpoint or savepoint."
    NotFound "not-found" "A file is missing, or something on a server, such as a table."
    AccessDenied "access-denied" "A login is refused, or a permission is missing."
    ConnectionFailed "connection-failed" "A server cannot be reached."
    TlsFailed "tls-failed" "The TLS handshake failed, or a certificate is refused."
    ClusterUnavailable "cluster-unavailable" "No coordinator answers, or there is no leader."
    UnknownJob "unknown-job" "The cluster has no such job."
    Timeout "timeout" "A statement or command took longer than its limit."
    NoSavepointDirectory "no-savepoint-directory" "Neither the command nor the job names a folder for savepoints."
    NoEffect "no-effect" "A statement, option or setting is accepted and ignored."
    UnboundedState "unbounded-state" "The state of a query can grow without end."
    Caution "caution" "Any other warning or note."
    StorageUnavailable "storage-unavailable" "An object store or HDFS is away or overloaded now. A retry may help."
}

impl ErrorCode {
    /// Its name in JSON, such as `unknown-column`.
    pub fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }

    /// The code with this name. A later release may send one that this release lacks.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().find(|entry| entry.1 == name).map(|entry| entry.0)
    }

    /// Whether a statement uses a name that is not defined.
    pub fn is_unknown_name(self) -> bool {
        use ErrorCode::*;
        matches!(self, UnknownCatalog | UnknownDatabase | UnknownTable | UnknownAlias | UnknownColumn)
            || matches!(self, UnknownFunction | UnknownTableFunction | UnknownConnector | UnknownName)
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
