//! JSON paths. A document is validated and then walked as text, so numbers keep every digit.

use std::borrow::Cow;

use serde::de::IgnoredAny;

use super::{Function, function};
use crate::Expr;
use crate::kernel::{Call, Output, Pattern};

pub(super) const FUNCTIONS: &[Function] = &[
    function("JSON_EXISTS", "STRING, STRING -> BOOLEAN", |call| {
        let (text, mut paths) = (call.text(0), call.patterns::<Path>(1));
        call.booleans(|row| Ok(Some(paths.get(row)?.find(text(row)).is_some())))
    })
    .pattern::<Path>(),
    function("JSON_VALUE", "STRING, STRING -> STRING", |call| extract(call, write_scalar)).pattern::<Path>(),
    function("JSON_QUERY", "STRING, STRING -> STRING", |call| extract(call, write_compact)).pattern::<Path>(),
];

enum Step {
    Member(String),
    /// Counts from the end if negative.
    Item(i32),
}

struct Path(Vec<Step>);

impl Pattern for Path {
    fn compile(text: &str, _: &[Expr]) -> Result<Self, String> {
        Path::parse(text.trim()).ok_or_else(|| {
            "a JSON path is $ followed by .name, ['name'] or [index]; \
             wildcards and filters are not supported"
                .into()
        })
    }
}

impl Path {
    fn parse(text: &str) -> Option<Path> {
        let (mode, mut rest) = text.split_once('$')?;
        // The modes differ only under ON EMPTY and ON ERROR.
        matches!(mode.trim().to_lowercase().as_str(), "" | "lax" | "strict").then_some(())?;
        let mut steps = Vec::new();
        while !rest.is_empty() {
            let part;
            if let Some(inner) = rest.strip_prefix('[').or(rest.strip_prefix(".[")) {
                if let Some(quote) = inner.chars().next().filter(|first| matches!(first, '\'' | '"')) {
                    (part, rest) = inner[1..].split_once(quote).filter(|(name, _)| !name.contains('\\'))?;
                    rest = rest.strip_prefix(']')?;
                    steps.push(Step::Member(part.into()));
                } else {
                    (part, rest) = inner.split_once(']')?;
                    steps.push(Step::Item(part.trim().parse().ok()?));
                }
            } else {
                let inner = rest.strip_prefix('.')?;
                (part, rest) = inner.split_at(inner.find(['.', '[', '*', '(', ' ']).unwrap_or(inner.len()));
                steps.push(Step::Member(Some(part).filter(|part| !part.is_empty())?.into()));
            }
        }
        Some(Path(steps))
    }

    /// The text of the value, unless it is missing or null, or the document is invalid.
    fn find<'a>(&self, document: &'a str) -> Option<&'a str> {
        serde_json::from_str::<IgnoredAny>(document).ok()?;
        let step = |value: &'a str, step: &Step| match step {
            Step::Item(index @ 0..) => children(value.strip_prefix('[')?).nth(*index as usize),
            Step::Item(index) => {
                let inner = value.strip_prefix('[')?;
                children(inner).nth(children(inner).count().checked_add_signed(*index as isize)?)
            }
            Step::Member(name) => {
                let (mut children, mut found) = (children(value.strip_prefix('{')?), None);
                while let (Some(key), Some(value)) = (children.next(), children.next()) {
                    if unquote(key).is_some_and(|key| key == *name) {
                        found = Some(value);
                    }
                }
                found
            }
        };
        self.0.iter().try_fold(document.trim_ascii(), step).filter(|value| *value != "null")
    }
}

/// The length of the string that starts a valid text.
fn string_length(text: &[u8]) -> usize {
    let mut at = 1;
    while at < text.len() && text[at] != b'"' {
        at += 1 + usize::from(text[at] == b'\\');
    }
    at + 1
}

/// The items, or the keys and values in turn, that follow an opening bracket in a valid text.
fn children(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let (mut at, mut depth) = (0, 0);
        loop {
            match rest.as_bytes().get(at)? {
                b'"' => at += string_length(&rest.as_bytes()[at..]) - 1,
                b',' | b':' | b']' | b'}' if depth == 0 => break,
                b'[' | b'{' => depth += 1,
                b']' | b'}' => depth -= 1,
                _ => {}
            }
            at += 1;
        }
        let child = rest[..at].trim_ascii();
        rest = &rest[at + 1..];
        (!child.is_empty()).then_some(child)
    })
}

fn unquote(text: &str) -> Option<Cow<'_, str>> {
    if text.contains('\\') {
        serde_json::from_str(text).ok().map(Cow::Owned)
    } else {
        text.get(1..text.len() - 1).map(Cow::Borrowed)
    }
}

fn extract(call: &Call, write: impl Fn(&str, &mut String) -> Option<()>) -> Output {
    let (text, mut paths) = (call.text(0), call.patterns::<Path>(1));
    call.texts(|row, out| Ok(paths.get(row)?.find(text(row)).and_then(|value| write(value, out))))
}

fn write_scalar(value: &str, out: &mut String) -> Option<()> {
    match value.as_bytes().first()? {
        b'[' | b'{' => return None,
        b'"' => out.push_str(&unquote(value)?),
        _ => out.push_str(value),
    }
    Some(())
}

fn write_compact(mut value: &str, out: &mut String) -> Option<()> {
    value.starts_with(['[', '{']).then_some(())?;
    while !value.is_empty() {
        let (token, rest) = value.split_at_checked(if value.starts_with('"') {
            string_length(value.as_bytes())
        } else {
            1
        })?;
        out.push_str(token);
        value = rest.trim_ascii_start();
    }
    Some(())
}
