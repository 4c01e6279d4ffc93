//! The binder's errors, with their codes and positions.

use std::fmt::Display;

use flott_schema::nearest::nearest;
use flott_schema::{Error, ErrorCode};
use flott_syntax::{Span, located};

use super::missing;

pub fn error(span: Span, message: impl Into<String>) -> Error {
    located(span, ErrorCode::InvalidStatement.error(message))
}

pub fn mistyped(span: Span, message: impl Into<String>) -> Error {
    located(span, ErrorCode::TypeMismatch.error(message))
}

pub fn miscalled(span: Span, message: impl Into<String>) -> Error {
    located(span, ErrorCode::InvalidArguments.error(message))
}

pub fn not_supported(span: Span, message: impl Into<String>) -> Error {
    located(span, ErrorCode::Unsupported.error(message))
}

pub fn unsupported(span: Span, what: impl Display) -> Error {
    refusal(span, what, "sql")
}

pub fn unsupported_aggregate(span: Span, what: impl Display) -> Error {
    refusal(span, what, "sql-aggregates")
}

pub fn unsupported_pattern(span: Span, what: impl Display) -> Error {
    refusal(span, what, "patterns")
}

fn refusal(span: Span, what: impl Display, page: &str) -> Error {
    not_supported(span, format!("{what} is not supported"))
        .about(what)
        .with_remedy(format!("docs/book/{page}.md lists what is"))
}

pub fn unknown<'a>(span: Span, what: &str, name: &str, known: impl Iterator<Item = &'a str>) -> Error {
    let known: Vec<&str> = known.filter(|other| !other.is_empty()).collect();
    let same = known.iter().copied().find(|other| other.eq_ignore_ascii_case(name));
    if let Some(refusal) = missing::connector(name).filter(|_| what == "connector" && same.is_none()) {
        return located(span, refusal);
    }
    let code = match what {
        "column" => ErrorCode::UnknownColumn,
        "table" => ErrorCode::UnknownAlias,
        "table function" => ErrorCode::UnknownTableFunction,
        "connector" => ErrorCode::UnknownConnector,
        _ => ErrorCode::UnknownName,
    };
    let otherwise = match known.len() {
        _ if code == ErrorCode::UnknownTableFunction => {
            "define it with CREATE FUNCTION; a process table function cannot run here".into()
        }
        1..=20 => format!("there are: {}", known.join(", ")),
        _ => String::new(),
    };
    let near = same.or_else(|| nearest(name, known.iter().copied()));
    located(span, code.error(format!("unknown {what} '{name}'")).about(name).suggesting(near, otherwise))
}
