//! The state of binding one job.

mod missing;
mod survey;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;

use flott_schema::nearest::nearest;
use flott_schema::{Error, ErrorCode, Result};
use flott_syntax::{Span, ast, located};
use flott_types::connector::TableConnector;

pub use self::missing::reworded;
pub use self::survey::{OPAQUE, Survey};
use super::subquery::Enclosing;
use crate::catalog::Planner;
use crate::logical::Rel;
use crate::lookup::Hint;
use crate::rules::decorrelation;
use crate::table::Source;

/// Views are expanded where they are used, which can grow exponentially.
pub const NODES_MAX: usize = 5000;

pub struct Binder<'a> {
    pub(super) planner: &'a Planner<'a>,
    pub(super) sources: Vec<Rc<Source>>,
    /// The `WITH` queries in scope, innermost last.
    pub(super) named: Vec<(String, Rel)>,
    /// Views being expanded, innermost last.
    pub(super) views: Vec<ast::ObjectName>,
    /// The `LOOKUP` hints of the `FROM` being bound, each with whether a join has used it.
    pub(super) hints: Vec<(Hint, bool)>,
    /// Its `STATE_TTL` hints, in milliseconds by table.
    pub(super) ttls: BTreeMap<String, i64>,
    /// Whether only the columns are wanted, and nothing will run.
    pub(super) only_describes: bool,
    /// The queries whose columns a subquery can read, innermost last.
    pub(super) enclosing: Vec<Enclosing>,
    /// The number of subqueries so far.
    pub(super) scopes: usize,
    nodes: usize,
    /// Set if errors are collected.
    survey: Option<Survey>,
}

impl<'a> Binder<'a> {
    pub fn new(planner: &'a Planner<'a>) -> Self {
        Binder {
            planner,
            sources: Vec::new(),
            named: Vec::new(),
            views: Vec::new(),
            hints: Vec::new(),
            ttls: BTreeMap::new(),
            only_describes: false,
            enclosing: Vec::new(),
            scopes: 0,
            nodes: 0,
            survey: None,
        }
    }

    /// For decisions on updates and time attributes, which depend on the joins that subqueries become.
    pub(super) fn settled(&self, rel: Rel) -> Result<Rel> {
        decorrelation::remove(rel, self.planner.settings)
    }

    pub(super) fn count(&mut self, nodes: usize, span: Span) -> Result<()> {
        self.nodes += nodes;
        match self.nodes > NODES_MAX {
            true => Err(error(
                span,
                format!("with its views expanded, the job has more than {NODES_MAX} steps; split it"),
            )),
            false => Ok(()),
        }
    }
}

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

impl Planner<'_> {
    /// The error for a table whose connector is none of these.
    pub fn unknown_connector(connectors: &[Arc<dyn TableConnector>], name: &str) -> Error {
        unknown(Span::empty(), "connector", name, connectors.iter().map(|connector| connector.name()))
    }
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
