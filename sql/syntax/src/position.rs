//! Positions in errors.

use flott_schema::Error;
use sqlparser::tokenizer::Location;

use crate::Span;

/// The upper bits of a span's line number identify the text, so that spans stay valid across files.
pub(crate) const LINE_BITS: u32 = 32;
/// The most characters shown on each side of an error.
const CONTEXT: usize = 80;

#[derive(Debug, thiserror::Error)]
#[error("{message}")]
struct Located {
    at: Location,
    message: String,
}

pub(crate) fn position(error: &Error) -> Option<Location> {
    Some(error.source()?.downcast_ref::<Located>()?.at)
}

/// Attaches a position, unless the error has one or the span is empty.
pub fn located(span: Span, error: Error) -> Error {
    if span.start.line == 0 || position(&error).is_some() {
        return error;
    }
    Error::from(Located { at: span.start, message: error.to_string() })
        .with_kind(error.kind())
        .with_labels(error.labels())
}

/// A place in one of the texts of [`crate::Sources`]. Lines and columns count characters from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub text: usize,
    pub line: usize,
    pub column: usize,
}

impl Position {
    pub fn of(error: &Error) -> Option<Self> {
        position(error).and_then(|at| Self::at(Span::new(at, at)))
    }

    pub fn at(Span { start: Location { line, column }, .. }: Span) -> Option<Self> {
        let text = ((line >> LINE_BITS) as usize).checked_sub(1)?;
        Some(Position { text, line: line as u32 as usize, column: column as usize })
    }

    /// The part of its line that is near, and a second line with a mark under the place.
    pub fn excerpt(&self, line: &str) -> String {
        let before = self.column.saturating_sub(1);
        let near = line.chars().take(before + CONTEXT).skip(before.saturating_sub(CONTEXT));
        let shown: String = near.map(|c| if c.is_control() { ' ' } else { c }).collect();
        format!("    {shown}\n    {}^", " ".repeat(before.min(CONTEXT)))
    }
}
