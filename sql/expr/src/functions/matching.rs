//! LIKE, SIMILAR TO and the functions on regular expressions.

use std::ops::Range;

use flott_types::Type;
use memchr::memmem::Finder;
use regex::Regex;

use super::java_regex::{Groups, JavaRegex};
use super::{Function, function};
use crate::Expr;
use crate::kernel::{Call, Output, Pattern};
use crate::views::check_length;

pub(super) const FUNCTIONS: &[Function] = &[
    function("LIKE", "STRING, STRING, STRING? -> BOOLEAN", |call| {
        let (text, mut patterns) = (call.text(0), call.patterns::<Like>(1));
        call.booleans(|row| Ok(Some(patterns.get(row)?.is_match(text(row)))))
    })
    .pattern::<Like>(),
    function("SIMILAR TO", "STRING, STRING, STRING? -> BOOLEAN", |call| {
        let (text, mut patterns) = (call.text(0), call.patterns::<Similar>(1));
        call.booleans(|row| Ok(Some(patterns.get(row)?.0.is_match(text(row)))))
    })
    .pattern::<Similar>(),
    function("REGEXP", "STRING, STRING -> BOOLEAN", |call| {
        let (text, mut patterns) = (call.text(0), call.patterns::<JavaRegex>(1));
        call.booleans(|row| patterns.get(row)?.is_match(text(row)).map(Some))
    })
    .pattern::<JavaRegex>()
    .fails_if(may_give_up),
    function("REGEXP_EXTRACT", "STRING, STRING, INTEGER? -> STRING", extract)
        .pattern::<JavaRegex>()
        .fails_if(may_give_up),
    function("REGEXP_SUBSTR", "STRING, STRING -> STRING", extract)
        .pattern::<JavaRegex>()
        .fails_if(may_give_up),
    function("REGEXP_COUNT", "STRING, STRING -> INT", count).pattern::<JavaRegex>().fails_if(may_give_up),
    function("REGEXP_INSTR", "STRING, STRING -> INT", position).pattern::<JavaRegex>().fails_if(may_give_up),
    function("REGEXP_REPLACE", "STRING, STRING, STRING -> STRING", replace).pattern::<JavaRegex>().fallible(),
];

fn may_give_up(args: &[Expr], _: &Type) -> bool {
    args[1].as_str().is_none_or(JavaRegex::may_backtrack)
}

/// Each character, and whether it is one of the special ones and not escaped.
fn unescape(pattern: &str, args: &[Expr], special: &str) -> Result<Vec<(char, bool)>, String> {
    let escape = args
        .get(2)
        .map(|arg| {
            arg.as_str().and_then(|text| text.parse::<char>().ok()).ok_or("ESCAPE takes one character")
        })
        .transpose()?;
    let (mut chars, mut out) = (pattern.chars(), Vec::new());
    while let Some(one) = chars.next() {
        out.push(match Some(one) == escape {
            true => match chars.next() {
                Some(next) if next == one || special.contains(next) => (next, false),
                _ => return Err(format!("'{one}' must be followed by itself or by one of {special}")),
            },
            false => (one, special.contains(one)),
        });
    }
    Ok(out)
}

fn to_regex(pattern: &[(char, bool)]) -> Result<Regex, String> {
    let (mut regex, mut is_in_class) = (String::new(), false);
    for &(one, is_special) in pattern {
        match one {
            _ if !is_special => regex += &regex::escape(one.encode_utf8(&mut [0; 4])),
            '%' if !is_in_class => regex += ".*",
            '_' if !is_in_class => regex += ".",
            _ => {
                is_in_class = one == '[' || is_in_class && one != ']';
                regex.push(one);
            }
        }
    }
    Regex::new(&format!("^(?s:{regex})$")).map_err(|error| error.to_string())
}

enum Like {
    Exact(String),
    /// The texts before, between and after the `%`.
    Parts(String, Vec<Finder<'static>>, String),
    General(Regex),
}

impl Pattern for Like {
    fn compile(text: &str, args: &[Expr]) -> Result<Self, String> {
        let pattern = unescape(text, args, "%_")?;
        if pattern.contains(&('_', true)) {
            return to_regex(&pattern).map(Like::General);
        }
        let parts: Vec<String> =
            pattern.split(|one| one.1).map(|part| part.iter().map(|one| one.0).collect()).collect();
        Ok(match &parts[..] {
            [first, middle @ .., last] => Like::Parts(
                first.clone(),
                middle.iter().map(|part| Finder::new(part).into_owned()).collect(),
                last.clone(),
            ),
            _ => Like::Exact(parts.concat()),
        })
    }
}

impl Like {
    #[inline]
    fn is_match(&self, text: &str) -> bool {
        match self {
            Like::Exact(whole) => text == whole,
            Like::Parts(first, middle, last) => {
                let rest = if first.is_empty() { Some(text) } else { text.strip_prefix(first.as_str()) };
                let rest = if last.is_empty() {
                    rest
                } else {
                    rest.and_then(|rest| rest.strip_suffix(last.as_str()))
                };
                rest.and_then(|rest| {
                    middle.iter().try_fold(rest.as_bytes(), |rest, part| {
                        rest.get(part.find(rest)? + part.needle().len()..)
                    })
                })
                .is_some()
            }
            Like::General(regex) => regex.is_match(text),
        }
    }
}

struct Similar(Regex);

impl Pattern for Similar {
    fn compile(text: &str, args: &[Expr]) -> Result<Self, String> {
        if text.contains("[:") {
            return Err("named classes are not supported; use a range like [a-z]".into());
        }
        to_regex(&unescape(text, args, "%_[]()|^-+*?{}")?).map(Similar)
    }
}

fn extract(call: &Call) -> Output {
    let (group, mut patterns, mut groups) =
        (call.integer_or(2, 0), call.patterns::<JavaRegex>(1), Groups::default());
    let is_constant = patterns.constant.is_some();
    call.parts(|row, text| {
        let (regex, group) = (patterns.get(row)?, group(row) as usize);
        if let Some(shortcut) = &regex.key_value
            && shortcut.group == group
            && let Some(found) = shortcut.extract(text.as_bytes())
        {
            return Ok(found);
        }
        if group == 0 {
            return regex.find(text, 0, None);
        }
        if !is_constant {
            groups.scratch = None;
        }
        Ok(regex.find(text, 0, Some(&mut groups))?.and_then(|_| groups.ranges.get(group)?.clone()))
    })
}

/// Unlike Rust's iterators, Java also finds an empty match right after another match.
fn each_match(
    regex: &JavaRegex,
    text: &str,
    mut each: impl FnMut(Range<usize>) -> Result<(), &'static str>,
) -> Result<(), &'static str> {
    let mut from = 0;
    while from <= text.len()
        && let Some(found) = regex.find(text, from, None)?
    {
        from = found.end
            + if found.is_empty() { text[found.end..].chars().next().map_or(1, char::len_utf8) } else { 0 };
        each(found)?;
    }
    Ok(())
}

fn count(call: &Call) -> Output {
    let (text, mut patterns) = (call.text(0), call.patterns(1));
    call.numbers(|row| {
        let mut count = 0i64;
        each_match(patterns.get(row)?, text(row), |_| {
            count += 1;
            Ok(())
        })?;
        Ok(Some(count))
    })
}

fn position(call: &Call) -> Output {
    let (text, mut patterns) = (call.text(0), call.patterns::<JavaRegex>(1));
    call.numbers(|row| {
        let found = patterns.get(row)?.find(text(row), 0, None)?;
        Ok(Some(found.map_or(0, |found| text(row)[..found.start].chars().count() as i64 + 1)))
    })
}

/// As in Flink, the replacement is plain text: `$1` names no group.
fn replace(call: &Call) -> Output {
    let (text, mut patterns, new) = (call.text(0), call.patterns(1), call.text(2));
    call.texts(|row, out| {
        let (text, start, mut done) = (text(row), out.len(), 0);
        each_match(patterns.get(row)?, text, |found| {
            out.extend([text.get(done..found.start).unwrap_or(""), new(row)]);
            done = found.end;
            check_length(out.len() - start)
        })?;
        out.push_str(&text[done..]);
        Ok(Some(()))
    })
}
