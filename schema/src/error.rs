//! The error type shared between crates, which job authors also return from their functions.

use std::collections::BTreeMap;
use std::error::Error as StdError;
use std::fmt;

use crate::config::ConfigError;
pub use crate::error_code::ErrorCode;

/// An error's data by name: `code`, and where known `subject`, `remedy`, `suggestion`, `typo`, `expected` and `table`.
pub type Labels = BTreeMap<String, String>;

/// A longer label is left out when an error leaves its process. The message still has its text.
pub(crate) const LABEL_BYTES_MAX: usize = 4 << 10;

/// Part of the REST API, and frozen: Flink's form of a refusal has only text, so clients know this one by it.
pub const NO_SAVEPOINT_DIRECTORY: &str = "no savepoint directory is configured";

/// `Result` with Flott's [`Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Who can fix an error. Determines the exit code and whether a retry can help.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub enum ErrorKind {
    /// A function of the job failed or panicked: for the job's author to fix.
    UserCode,
    /// A record or a file cannot be decoded: for the input's producer to fix.
    BadInput,
    /// A configuration value or command line is wrong, or an outside service refuses it. In a job it causes few
    /// restarts before the first checkpoint, and follows the restart strategy afterwards.
    Configuration,
    /// The job graph is not valid. It causes no restart.
    Graph,
    /// Not enough slots, memory or disk.
    Resources,
    /// Reading or writing outside the process failed; a retry may help.
    Io,
    /// The job was cancelled.
    Cancelled,
    /// A bug in Flott.
    Internal,
    /// A file of the snapshot to restore is missing or corrupt: choose another snapshot.
    Snapshot,
}

impl ErrorKind {
    /// The label printed before the message.
    pub fn word(self) -> &'static str {
        match self {
            ErrorKind::UserCode => "user code",
            ErrorKind::BadInput => "bad input",
            ErrorKind::Configuration => "configuration",
            ErrorKind::Graph => "job graph",
            ErrorKind::Resources => "resources",
            ErrorKind::Io => "input/output",
            ErrorKind::Cancelled => "cancelled",
            ErrorKind::Internal => "internal error",
            ErrorKind::Snapshot => "snapshot",
        }
    }

    /// The code of an error that has no specific one.
    pub fn code(self) -> ErrorCode {
        match self {
            ErrorKind::UserCode => ErrorCode::UserCode,
            ErrorKind::BadInput => ErrorCode::BadInput,
            ErrorKind::Configuration => ErrorCode::Configuration,
            ErrorKind::Graph => ErrorCode::JobGraph,
            ErrorKind::Resources => ErrorCode::Resources,
            ErrorKind::Io => ErrorCode::Io,
            ErrorKind::Cancelled => ErrorCode::Cancelled,
            ErrorKind::Internal => ErrorCode::Internal,
            ErrorKind::Snapshot => ErrorCode::Snapshot,
        }
    }
}

impl ErrorCode {
    /// An error with this code, of the kind [`ErrorKind::UserCode`].
    pub fn error(self, message: impl Into<String>) -> Error {
        Error::user(message).with_code(self)
    }
}

/// What happened, where, and why. Any `std::error::Error` converts into it with `?` (as
/// [`ErrorKind::UserCode`]), so functions of a job can use `?` freely; [`Context`] adds the location.
///
/// `?` also converts it into the standard library's boxed errors, so a program may return either:
///
/// ```
/// fn run() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
///     Err(flott_schema::Error::user("no such rule"))?
/// }
/// assert_eq!(run().unwrap_err().to_string(), "no such rule");
/// ```
pub struct Error(Box<Inner>);

struct Inner {
    kind: ErrorKind,
    code: Option<ErrorCode>,
    labels: Labels,
    message: String,
    places: Vec<String>,
    source: Option<Box<dyn StdError + Send + Sync>>,
    backtrace: Option<String>,
}

impl Error {
    /// An error of `kind` with `message` (lower case, without a full stop).
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Error(Box::new(Inner {
            kind,
            code: None,
            labels: Labels::new(),
            message: message.into(),
            places: Vec::new(),
            source: None,
            backtrace: None,
        }))
    }

    /// A failure in the job's own code.
    pub fn user(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::UserCode, message)
    }

    /// An undecodable record, file or argument.
    pub fn bad_input(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::BadInput, message)
    }

    /// An invalid job graph.
    pub fn graph(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Graph, message)
    }

    /// A wrong configuration value.
    pub fn configuration(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Configuration, message)
    }

    /// A configuration that asks for a feature which Flott lacks.
    pub fn unsupported(message: impl Into<String>) -> Self {
        Self::configuration(message).with_code(ErrorCode::Unsupported)
    }

    /// A bug in Flott.
    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Internal, message)
    }

    /// An I/O failure on `what` (a path, an address).
    pub fn io(what: impl fmt::Display, source: std::io::Error) -> Self {
        let mut error = Self::new(ErrorKind::Io, format!("{what}: {source}"));
        error.0.source = Some(Box::new(source));
        error
    }

    /// The same error as another kind.
    pub fn with_kind(mut self, kind: ErrorKind) -> Self {
        self.0.kind = kind;
        self
    }

    /// Adds the location of the error (outermost last).
    pub fn at(mut self, place: impl Into<String>) -> Self {
        self.0.places.push(place.into());
        self
    }

    /// The same error with the text of a backtrace.
    pub fn with_backtrace(mut self, backtrace: impl Into<String>) -> Self {
        self.0.backtrace = Some(backtrace.into());
        self
    }

    /// The same error with a specific code.
    pub fn with_code(mut self, code: ErrorCode) -> Self {
        self.0.code = Some(code).filter(|code| *code != self.0.kind.code());
        self
    }

    /// Sets the [subject](Self::subject). The message stays as it is.
    pub fn about(self, subject: impl fmt::Display) -> Self {
        self.with_label("subject", Some(subject))
    }

    /// Says what to do. The message gets it too, after a semicolon. An empty remedy is ignored.
    pub fn with_remedy(self, remedy: impl fmt::Display) -> Self {
        self.remedied("; ", remedy.to_string())
    }

    #[doc(hidden)]
    pub fn with_remedy_after_colon(self, remedy: impl fmt::Display) -> Self {
        self.remedied(": ", remedy.to_string())
    }

    fn remedied(mut self, joint: &str, remedy: String) -> Self {
        if remedy.is_empty() {
            return self;
        }
        self.0.message.extend([joint, &remedy]);
        self.with_label("remedy", Some(remedy))
    }

    /// Gives a misspelled name its remedy: the `nearest` name if there is one, and else `otherwise`.
    pub fn suggesting(self, nearest: Option<&str>, otherwise: impl fmt::Display) -> Self {
        match nearest {
            Some(name) => {
                self.with_label("suggestion", nearest).with_remedy(format!("did you mean '{name}'?"))
            }
            None => self.with_remedy(otherwise),
        }
    }

    /// Sets one of the [`Labels`] other than the code, if there is a value.
    #[doc(hidden)]
    pub fn with_label(mut self, name: &str, value: Option<impl fmt::Display>) -> Self {
        self.0.labels.extend(value.map(|value| (name.into(), value.to_string())));
        self
    }

    /// Takes over the [labels](Self::labels) of another error. An unknown code gives way to the general one.
    pub fn with_labels(mut self, mut labels: Labels) -> Self {
        let code = labels.remove("code").and_then(|name| ErrorCode::named(&name)).unwrap_or(self.code());
        self.0.labels.append(&mut labels);
        self.with_code(code)
    }

    /// An error of the same kind and labels whose whole text is `text`. A label goes when its words go, since they
    /// may have been a secret.
    pub fn reworded(&self, text: impl Into<String>) -> Self {
        let (before, mut error) = (self.to_string(), Self::new(self.kind(), text).with_code(self.code()));
        let mut labels = self.0.labels.clone();
        labels.retain(|_, value| error.message().contains(&**value) || !before.contains(&**value));
        error.0.labels = labels;
        error
    }

    /// A copy without the source and the backtrace.
    pub fn duplicate(&self) -> Self {
        self.reworded(self.to_string())
    }

    /// What went wrong. Programs should test this, not the message.
    pub fn code(&self) -> ErrorCode {
        use std::io::ErrorKind as Cause;
        let cause = self.source().and_then(|source| source.downcast_ref::<std::io::Error>());
        let is_outside = matches!(self.0.kind, ErrorKind::Io | ErrorKind::Configuration);
        self.0.code.unwrap_or(match cause.filter(|_| is_outside).map(std::io::Error::kind) {
            Some(Cause::NotFound) => ErrorCode::NotFound,
            Some(Cause::PermissionDenied) => ErrorCode::AccessDenied,
            Some(Cause::ConnectionRefused | Cause::HostUnreachable) => ErrorCode::ConnectionFailed,
            _ => self.0.kind.code(),
        })
    }

    /// What the error is about, such as the name of a column or the key of an option.
    pub fn subject(&self) -> Option<&str> {
        self.label("subject")
    }

    /// What to do about it.
    pub fn remedy(&self) -> Option<&str> {
        self.label("remedy")
    }

    /// The name that was probably meant.
    pub fn suggestion(&self) -> Option<&str> {
        self.label("suggestion")
    }

    #[doc(hidden)]
    pub fn label(&self, name: &str) -> Option<&str> {
        self.0.labels.get(name).map(String::as_str)
    }

    /// The code, subject, remedy and other data, by their names in JSON.
    pub fn labels(&self) -> Labels {
        let short = self.0.labels.clone().into_iter().filter(|(_, value)| value.len() <= LABEL_BYTES_MAX);
        short.chain([("code".into(), self.code().to_string())]).collect()
    }

    /// The kind of error.
    pub fn kind(&self) -> ErrorKind {
        self.0.kind
    }

    /// The message without locations and causes.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// The backtrace's text, if one was captured.
    pub fn backtrace(&self) -> Option<&str> {
        self.0.backtrace.as_deref()
    }

    /// The error that caused this one.
    pub fn source(&self) -> Option<&(dyn StdError + Send + Sync + 'static)> {
        self.0.source.as_deref()
    }
}

impl<E: StdError + Send + Sync + 'static> From<E> for Error {
    fn from(source: E) -> Self {
        let erased: &dyn StdError = &source;
        let mut error = match erased.downcast_ref::<ConfigError>() {
            Some(wrong) => of_setting(wrong),
            None if erased.is::<std::io::Error>() => Self::new(ErrorKind::Io, source.to_string()),
            None => Self::user(source.to_string()),
        };
        error.0.source = Some(Box::new(source));
        error
    }
}

fn of_setting(wrong: &ConfigError) -> Error {
    let error = Error::configuration(wrong.to_string());
    let (code, key, label, value): (_, &str, _, _) = match wrong {
        ConfigError::UnknownKey { key, nearest, .. } => {
            (ErrorCode::UnknownOption, key, "suggestion", nearest)
        }
        ConfigError::BadValue { bad, .. } => (ErrorCode::InvalidOption, &bad.key, "expected", &bad.expected),
        ConfigError::Missing { key, expected } => (ErrorCode::MissingOption, key, "expected", expected),
        _ => return error,
    };
    error.with_code(code).about(key).with_label(label, Some(value))
}

/// Wraps an [`Error`] as a standard error. `Error` cannot be one itself, since all standard errors convert
/// into it.
struct Standard(Error);

impl StdError for Standard {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        // The text includes the causes, but not the kind of the first one.
        self.0.source().map(|source| source as _)
    }
}

impl fmt::Display for Standard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl fmt::Debug for Standard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

impl From<Error> for Box<dyn StdError + Send + Sync> {
    fn from(error: Error) -> Self {
        Box::new(Standard(error))
    }
}

impl From<Error> for Box<dyn StdError + Send> {
    fn from(error: Error) -> Self {
        Box::new(Standard(error))
    }
}

impl From<Error> for Box<dyn StdError> {
    fn from(error: Error) -> Self {
        Box::new(Standard(error))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for place in self.0.places.iter().rev() {
            write!(f, "{place}: ")?;
        }
        f.write_str(&self.0.message)?;
        let mut cause = self.0.source.as_deref().and_then(|source| source.source());
        while let Some(error) = cause {
            write!(f, ": {error}")?;
            cause = error.source();
        }
        Ok(())
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {self}", self.0.kind.word())?;
        match &self.0.backtrace {
            Some(backtrace) => write!(f, "\n{backtrace}"),
            None => Ok(()),
        }
    }
}

/// Adds a location to an error as it propagates.
pub trait Context<T> {
    /// Adds `place` to the error, if there is one.
    fn at(self, place: impl FnOnce() -> String) -> Result<T>;
}

impl<T, E: Into<Error>> Context<T> for std::result::Result<T, E> {
    fn at(self, place: impl FnOnce() -> String) -> Result<T> {
        self.map_err(|error| error.into().at(place()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_printed_from_the_outside_in() {
        let error = Error::user("no such rule").at("line 3").at("rules.txt");
        assert_eq!(error.to_string(), "rules.txt: line 3: no such rule");
        assert_eq!(format!("{error:?}"), "user code: rules.txt: line 3: no such rule");
    }

    #[test]
    fn without_a_specific_code_the_kind_or_the_cause_decides() {
        assert_eq!(Error::user("no").duplicate().with_kind(ErrorKind::Graph).code().name(), "job-graph");
        let missing = Error::io("rules", std::io::ErrorKind::NotFound.into());
        assert_eq!(missing.duplicate().code(), ErrorCode::NotFound);
        assert_eq!(missing.with_kind(ErrorKind::Snapshot).code(), ErrorCode::Snapshot);
        let later = Error::bad_input("no").with_labels([("code".into(), "of-a-later-release".into())].into());
        assert_eq!(later.code(), ErrorCode::BadInput);
    }

    #[test]
    fn labels_outlast_a_rewording_unless_it_hides_them() {
        let error =
            ErrorCode::UnknownColumn.error("no 'pw'").about("pw").suggesting(Some("p"), "").at("view");
        assert_eq!(error.to_string(), "view: no 'pw'; did you mean 'p'?");
        assert_eq!(error.duplicate().labels(), error.labels());
        let masked = error.reworded(error.to_string().replace("pw", "**"));
        assert_eq!((masked.code(), masked.subject()), (ErrorCode::UnknownColumn, None));
        assert_eq!((masked.remedy(), masked.suggestion()), (Some("did you mean 'p'?"), Some("p")));
        assert!(!error.about("x".repeat(LABEL_BYTES_MAX + 1)).labels().contains_key("subject"));
    }

    #[test]
    fn the_manual_lists_exactly_the_codes() {
        let manual = std::fs::read_to_string("../docs/book/errors.md").unwrap();
        let rows = manual.split_once("## General codes").unwrap().1.lines().filter_map(|line| {
            let (name, rest) = line.strip_prefix("| `")?.split_once("` | ")?;
            Some((ErrorCode::named(name).expect(name), name, rest.split_once(" |")?.0))
        });
        let (listed, all) = (Vec::from_iter(rows), ErrorCode::ALL);
        all.iter().for_each(|code| assert!(listed.contains(code), "the manual lacks {code:?}"));
        assert_eq!(listed.len(), all.len());
    }

    #[test]
    fn standard_errors_convert_and_keep_their_cause() {
        fn parse() -> Result<u32> {
            Ok("x".parse::<u32>()?)
        }
        let error = parse().unwrap_err();
        assert_eq!(error.kind(), ErrorKind::UserCode);
        assert!(error.source().is_some());
        assert_eq!(error.to_string(), "invalid digit found in string");
    }

    #[test]
    fn it_ends_a_program_that_knows_the_standard_library_only() {
        fn open() -> Result<std::fs::File> {
            std::fs::File::open("/no/such/file").map_err(|error| Error::io("rules", error).at("start"))
        }
        fn send_and_sync() -> Result<(), Box<dyn StdError + Send + Sync>> {
            open()?;
            Ok(())
        }
        fn send() -> Result<(), Box<dyn StdError + Send>> {
            open()?;
            Ok(())
        }
        fn plain() -> Result<(), Box<dyn StdError>> {
            open()?;
            Ok(())
        }
        let error = send_and_sync().unwrap_err();
        let expected = open().unwrap_err();
        assert_eq!(
            (error.to_string(), format!("{error:?}")),
            (expected.to_string(), format!("{expected:?}"))
        );
        let cause = error.source().and_then(|cause| cause.downcast_ref::<std::io::Error>()).unwrap();
        assert_eq!(cause.kind(), std::io::ErrorKind::NotFound);
        assert_eq!(send().unwrap_err().to_string(), plain().unwrap_err().to_string());
    }
}
