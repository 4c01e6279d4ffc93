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

/// Phrases by which the binder and the functions complain of types.
const OF_TYPES: [&str; 14] = [
    "CAST",
    "cast",
    "must be BOOLEAN",
    "cannot compare",
    "cannot take",
    "does not accept",
    "cannot be applied",
    "has no field",
    "event time is",
    "common type",
    "expected",
    " takes ",
    " needs a number",
    "argument",
];

impl Kind {
    /// Errors have no code for this, but their wording is uniform.
    pub fn of(error: &Error, otherwise: Kind) -> Kind {
        let text = error.to_string();
        let claim = text.split("; ").next().unwrap_or_default();
        match () {
            _ if ["not supported", "does not support", "is supported only"]
                .iter()
                .any(|words| claim.contains(words)) =>
            {
                Kind::MissingFeature
            }
            _ if otherwise == Kind::BadOption || error.kind() == ErrorKind::Configuration => Kind::BadOption,
            _ if text.starts_with("unknown ") || text.contains("is ambiguous") => Kind::UnknownName,
            _ if otherwise == Kind::SyntaxError => otherwise,
            _ if text.contains("option '") || text.contains("has no connector") => Kind::BadOption,
            _ if !text.starts_with("the query has")
                && OF_TYPES.iter().any(|phrase| text.contains(phrase)) =>
            {
                Kind::TypeError
            }
            _ => otherwise,
        }
    }

    pub fn of_warning(text: &str) -> Kind {
        match () {
            _ if text.contains("can grow without end") => Kind::UnboundedState,
            _ if text.contains("has no effect") => Kind::Ignored,
            _ => Kind::Caution,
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
    pub message: String,
    pub remedy: String,
    /// Its line with a mark, for people.
    #[serde(skip)]
    pub excerpt: Option<String>,
}

/// A message ends with what to do, after a semicolon or a colon outside quotes and brackets.
fn split_remedy(text: &str) -> Option<(&str, &str)> {
    let is_outside = |at: usize| {
        let count = |c: char| text[..at].matches(c).count();
        count('\'') % 2 == 0 && count('(') <= count(')')
    };
    let is_of_place = |at: usize| {
        ["table '", "option '", "catalog `", "function '"].iter().any(|place| text.starts_with(place))
            && text[..at].matches(' ').count() == 1
    };
    let at = match text.find("is not supported: ") {
        Some(at) => at + "is not supported".len(),
        None => {
            let mut ends = text.match_indices("; ").chain(text.match_indices(": ")).map(|(at, _)| at);
            ends.find(|at| is_outside(*at) && !is_of_place(*at)).or_else(|| text.rfind("; "))?
        }
    };
    Some((&text[..at], &text[at + 2..]))
}

impl Finding {
    pub fn new(kind: Kind, text: &str, (file, line, column): (&str, usize, usize)) -> Self {
        // A message may quote a URL or a condition.
        let text = secrets::mask(text);
        let is_reason =
            text.contains("has no effect: ") || kind == Kind::UnreadableFile && !text.contains("save ");
        let (message, remedy) = split_remedy(&text).filter(|_| !is_reason).unwrap_or((&text, kind.words().1));
        Finding {
            file: file.into(),
            line,
            column,
            kind,
            message: message.into(),
            remedy: remedy.into(),
            excerpt: None,
        }
    }
}
