//! One thing that a check has to say.

use flott_schema::{Error, ErrorKind};
use serde::Serialize;

use crate::secrets;

/// The JSON report has these names, so they are frozen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    SyntaxError,
    UnknownName,
    TypeError,
    MissingFeature,
    BadOption,
    InvalidStatement,
    UnreadableFile,
    UnboundedState,
    Ignored,
    UnusedTable,
    Environment,
    Caution,
    NotChecked,
    Sequel,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    Obstacle,
    Warning,
    Note,
}

impl Kind {
    /// `otherwise` is what the stage that found the error says of it.
    pub fn of(error: &Error, otherwise: Kind) -> Kind {
        use flott_schema::ErrorCode::*;
        match error.code() {
            Unsupported => Kind::MissingFeature,
            UnboundedState => Kind::UnboundedState,
            NoEffect => Kind::Ignored,
            _ if otherwise == Kind::BadOption || error.kind() == ErrorKind::Configuration => Kind::BadOption,
            code if code.is_unknown_name() || code == AmbiguousColumn => Kind::UnknownName,
            UnknownOption | MissingOption | InvalidOption | MissingSecret => Kind::BadOption,
            TypeMismatch | InvalidArguments | SinkColumnType => Kind::TypeError,
            _ => otherwise,
        }
    }

    pub fn severity(self) -> Severity {
        match self {
            Kind::NotChecked | Kind::Sequel => Severity::Note,
            Kind::UnboundedState | Kind::Ignored | Kind::UnusedTable | Kind::Environment | Kind::Caution => {
                Severity::Warning
            }
            _ => Severity::Obstacle,
        }
    }

    /// Its name for people, and the remedy of a message that has none.
    pub fn words(self) -> (&'static str, &'static str) {
        match self {
            Kind::SyntaxError => ("syntax error", "correct the statement at or just before this place"),
            Kind::UnknownName => ("unknown name", "correct the name, or define it first"),
            Kind::TypeError => ("type error", "CAST the value to the type that is needed"),
            Kind::MissingFeature => ("missing Flink feature", "docs/book/sql-flink.md lists what Flott has"),
            Kind::BadOption => ("bad option", "correct or remove the option"),
            Kind::InvalidStatement => ("invalid statement", "change the statement; see docs/book/sql.md"),
            Kind::UnreadableFile => ("unreadable file", "check the path and the permissions"),
            Kind::UnboundedState => ("state without bounds", "SET 'table.exec.state.ttl'"),
            Kind::Ignored => ("ignored", "it can be removed"),
            Kind::UnusedTable => ("in an unused table", "correct it before a statement uses the table"),
            Kind::Environment => ("environment", "provide it where the script runs"),
            Kind::Caution => ("caution", "see docs/book/sql.md"),
            Kind::NotChecked => ("not checked", "EXPLAIN the statement to check it against the server"),
            Kind::Sequel => ("sequel", ""),
        }
    }
}

#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    pub file: String,
    pub line: usize,
    pub column: usize,
    pub kind: Kind,
    pub code: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suggestion: Option<String>,
    pub message: String,
    pub remedy: String,
    /// Its line with a mark, for people.
    #[serde(skip)]
    pub excerpt: Option<String>,
}

/// For an error without a remedy as data, such as that of a user's connector. By convention a message ends with what
/// to do, after a semicolon outside quotes and brackets.
fn split_remedy(text: &str) -> Option<(&str, &str)> {
    let is_outside = |at: usize| {
        let count = |c: char| text[..at].matches(c).count();
        count('\'') % 2 == 0 && count('(') <= count(')')
    };
    let at =
        text.match_indices("; ").map(|(at, _)| at).find(|at| is_outside(*at)).or_else(|| text.rfind("; "))?;
    Some((&text[..at], &text[at + 2..]))
}

impl Finding {
    pub fn new(kind: Kind, error: &Error, (file, line, column): (&str, usize, usize)) -> Self {
        // A message may quote a URL or a condition.
        let error = error.reworded(secrets::mask(&error.to_string()));
        let text = error.message();
        let parts = match error.remedy() {
            Some(remedy) => {
                Some((text.strip_suffix(remedy).unwrap_or(text).trim_end_matches([';', ':', ' ']), remedy))
            }
            // These end with a reason.
            None if matches!(kind, Kind::Ignored | Kind::UnreadableFile) => None,
            None => split_remedy(text),
        };
        let (message, remedy) = parts.unwrap_or((text, kind.words().1));
        Finding {
            file: file.into(),
            line,
            column,
            kind,
            code: error.code().name(),
            subject: error.subject().map(String::from),
            suggestion: error.suggestion().map(String::from),
            message: message.into(),
            remedy: remedy.into(),
            excerpt: None,
        }
    }
}
