//! LIKE, SIMILAR TO and the functions on regular expressions.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use flott_schema::{Error, ErrorCode};
use flott_types::Type;
use memchr::memmem::Finder;
use regex::Regex;

use super::collections::{Strings, assemble, string_lists};
use super::java_regex::{Groups, JavaRegex};
use super::matches::Matches;
use super::search::{BLOCK_BYTES, find};
use super::{Function, function};
use crate::Expr;
use crate::kernel::{Call, Output, Pattern, Prepared};
use crate::pattern_cache::weighed_regex;
use crate::views::check_length;

/// The keys of a longer map are hashed.
const SEARCHED_KEYS_MAX: usize = 24;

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
        call.booleans(|row| {
            patterns.valid(row)?.map_or(Ok(false), |regex| regex.is_match(text(row))).map(Some)
        })
    })
    .pattern::<JavaRegex>()
    .fails_if(may_give_up),
    function("REGEXP_EXTRACT", "STRING, STRING, INTEGER? -> STRING", extract)
        .pattern::<JavaRegex>()
        .fails_if(may_give_up),
    function("REGEXP_EXTRACT_ALL", "STRING, STRING, INTEGER? -> ARRAY<STRING>", extract_all)
        .pattern::<JavaRegex>()
        .fallible(),
    function("STR_TO_MAP", "STRING | STRING, STRING, STRING", to_map)
        .rule(|_| Some(Type::Map(Type::String.into(), Type::String.into())))
        .prepare(prepare_separators)
        .costly()
        .fallible(),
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
fn unescape(pattern: &str, args: &[Expr], special: &str) -> Result<Vec<(char, bool)>, Error> {
    let escape = args
        .get(2)
        .filter(|arg| arg.as_str() != Some(""))
        .map(|arg| {
            arg.as_str()
                .and_then(|text| text.parse::<char>().ok())
                .ok_or_else(|| ErrorCode::InvalidArguments.error("ESCAPE takes one character"))
        })
        .transpose()?;
    let (mut chars, mut out) = (pattern.chars(), Vec::new());
    while let Some(one) = chars.next() {
        out.push(match Some(one) == escape {
            true => match chars.next() {
                Some(next) if next == one || special.contains(next) => (next, false),
                _ => {
                    return Err(Error::user(format!(
                        "'{one}' must be followed by itself or by one of {special}"
                    )));
                }
            },
            false => (one, special.contains(one)),
        });
    }
    Ok(out)
}

fn to_regex(pattern: &[(char, bool)]) -> Result<(Regex, usize), Error> {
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
    weighed_regex(&format!("^(?s:{regex})$")).map_err(|error| Error::user(error.to_string()))
}

enum Like {
    Exact(String),
    /// The texts before, between and after the `%`.
    Parts(String, Vec<Finder<'static>>, String),
    /// With its weight.
    General(Regex, usize),
}

impl Pattern for Like {
    fn compile(text: &str, args: &[Expr]) -> Result<Self, Error> {
        let pattern = unescape(text, args, "%_")?;
        if pattern.contains(&('_', true)) {
            return to_regex(&pattern).map(|(regex, weight)| Like::General(regex, weight));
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

    fn weight(&self) -> usize {
        if let Like::General(_, weight) = self { *weight } else { 1 }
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
                        let at = if rest.len() <= BLOCK_BYTES {
                            find(rest, part.needle())
                        } else {
                            part.find(rest)
                        };
                        rest.get(at? + part.needle().len()..)
                    })
                })
                .is_some()
            }
            Like::General(regex, _) => regex.is_match(text),
        }
    }
}

/// With its weight.
struct Similar(Regex, usize);

impl Pattern for Similar {
    fn compile(text: &str, args: &[Expr]) -> Result<Self, Error> {
        const CLASSES: [(&str, &str); 7] = [
            ("ALPHA", "a-zA-Z"),
            ("UPPER", "A-Z"),
            ("LOWER", "a-z"),
            ("DIGIT", "0-9"),
            ("ALNUM", "a-zA-Z0-9"),
            ("SPACE", " "),
            ("WHITESPACE", " \t\n\x0b\x0c\r"),
        ];
        let (mut plain, mut rest) = (String::new(), text);
        while let Some((before, after)) = rest.split_once("[:") {
            plain += before;
            let (name, after) = after.split_once(":]").unwrap_or_default();
            let class = CLASSES
                .iter()
                .find(|class| class.0.eq_ignore_ascii_case(name) && plain.rfind('[') > plain.rfind(']'));
            plain +=
                class.ok_or_else(|| Error::user("write a named class within brackets, as in [[:ALPHA:]]"))?.1;
            rest = after;
        }
        // Unlike the standard, Flink lets a period match any character.
        to_regex(&unescape(&(plain + rest), args, "%_[]()|^-+*?{}.")?)
            .map(|(regex, weight)| Similar(regex, weight))
    }

    fn weight(&self) -> usize {
        self.1
    }
}

fn extract(call: &Call) -> Output {
    let (group, mut patterns, mut groups) =
        (call.integer_or(2, 0), call.patterns::<JavaRegex>(1), Groups::default());
    let (is_constant, mask) = (patterns.constant.is_some(), call.mask(0));
    let shared = patterns.constant.filter(|regex| regex.groups() > 2).zip(call.args[1].as_str());
    let mut matches = shared.and_then(|(regex, pattern)| Matches::of(&call.columns[0], pattern, regex));
    if let (Some(matches), Some(group @ 1..)) = (&mut matches, call.args.get(2).and_then(Expr::as_i64))
        && patterns.constant.is_some_and(|regex| regex.key_value.is_none())
    {
        return call.parts(|row, text| matches.group(row & mask, text, group as usize));
    }
    call.parts(|row, text| {
        let (Some(regex), group) = (patterns.valid(row)?, group(row) as usize) else { return Ok(None) };
        if let Some(shortcut) = &regex.key_value
            && shortcut.group == group
            && let Some(found) = shortcut.extract(text.as_bytes())
        {
            return Ok(found);
        }
        if group == 0 {
            return regex.find(text, 0, None);
        }
        if let Some(matches) = &mut matches {
            return matches.group(row & mask, text, group);
        } else if !is_constant {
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

/// A group that the pattern lacks gives NULL.
fn extract_all(call: &Call) -> Output {
    let (text, group, mut patterns) = (call.text(0), call.integer_or(2, 1), call.patterns::<JavaRegex>(1));
    let (is_constant, mut groups) = (patterns.constant.is_some(), Groups::default());
    string_lists(call, &mut |row, items| {
        let Some(regex) = patterns.valid(row)? else { return Ok(None) };
        let (text, group, mut from) = (text(row), group(row) as usize, 0);
        if group >= regex.groups() {
            return Ok(None);
        } else if !is_constant {
            groups.scratch = None;
        }
        while from <= text.len()
            && let Some(found) = regex.find(text, from, (group > 0).then_some(&mut groups))?
        {
            from = found.end
                + if found.is_empty() {
                    text[found.end..].chars().next().map_or(1, char::len_utf8)
                } else {
                    0
                };
            let part = if group > 0 { groups.ranges[group].clone() } else { Some(found) };
            items.push(part.map(|part| &text[part]))?;
        }
        Ok(Some(()))
    })
}

/// Between the pairs of STR_TO_MAP, and within them.
struct Separators([JavaRegex; 2]);

fn prepare_separators(args: &[Expr]) -> flott_schema::Result<Prepared> {
    let compile = |at: usize, default| {
        let text = args
            .get(at)
            .map_or(Some(default), Expr::as_str)
            .ok_or_else(|| Error::user("they must be constants"));
        text.and_then(|text| JavaRegex::compile(text, &[]))
            .map_err(|why| Error::user(format!("cannot use the separators of STR_TO_MAP: {why}")))
    };
    Ok(Some(Arc::new(Separators([compile(1, ",")?, compile(2, "=")?]))))
}

/// Splits as Java's `String.split`, which drops empty parts at the end.
fn split<'a>(regex: &JavaRegex, text: &'a str, parts: &mut Vec<&'a str>) -> Result<(), &'static str> {
    let mut done = 0;
    parts.clear();
    each_match(regex, text, |found| {
        parts.extend(text.get(done..found.start).filter(|_| found.end > 0));
        done = found.end;
        Ok(())
    })?;
    parts.push(&text[done..]);
    while parts.pop_if(|last| last.is_empty()).is_some() {}
    Ok(())
}

/// The last of equal keys wins.
fn to_map(call: &Call) -> Output {
    let separators = call.prepared.as_ref().and_then(|prepared| prepared.downcast_ref::<Separators>());
    let (text, mut keys, mut values) = (call.text(0), Strings::default(), Strings::default());
    let (mut pairs, mut entries, mut places) = (Vec::new(), Vec::new(), HashMap::new());
    let (lengths, nulls) = call.collect(|row| {
        let Separators([outer, inner]) = separators.ok_or("the separators are not constant")?;
        split(outer, text(row), &mut pairs)?;
        places.clear();
        let is_short = pairs.len() <= SEARCHED_KEYS_MAX;
        entries.clear();
        for &pair in &pairs {
            let found = inner.find(pair, 0, None)?.filter(|found| found.end > 0);
            let (key, value) =
                found.map_or((pair, None), |found| (&pair[..found.start], Some(&pair[found.end..])));
            let place = match is_short {
                true => entries.iter().position(|(other, _)| *other == key).unwrap_or(entries.len()),
                false => *places.entry(key).or_insert(entries.len()),
            };
            match place {
                new if new == entries.len() => entries.push((key, value)),
                old => entries[old].1 = value,
            }
        }
        for (key, value) in &entries {
            keys.push(Some(key))?;
            values.push(*value)?;
        }
        Ok(Some(entries.len()))
    })?;
    assemble(vec![Arc::new(keys.builder.finish()), Arc::new(values.builder.finish())], lengths, nulls)
}

fn count(call: &Call) -> Output {
    let (text, mut patterns) = (call.text(0), call.patterns(1));
    call.numbers(|row| {
        let (Some(regex), mut count) = (patterns.valid(row)?, 0i64) else { return Ok(None) };
        each_match(regex, text(row), |_| {
            count += 1;
            Ok(())
        })?;
        Ok(Some(count))
    })
}

fn position(call: &Call) -> Output {
    let (text, mut patterns) = (call.text(0), call.patterns::<JavaRegex>(1));
    call.numbers(|row| {
        let Some(regex) = patterns.valid(row)? else { return Ok(None) };
        let found = regex.find(text(row), 0, None)?;
        Ok(Some(found.map_or(0, |found| text(row)[..found.start].chars().count() as i64 + 1)))
    })
}

/// As in Flink, the replacement is plain text: `$1` names no group.
fn replace(call: &Call) -> Output {
    let (text, mut patterns, new) = (call.text(0), call.patterns(1), call.text(2));
    call.texts(|row, out| {
        let (text, start, mut done) = (text(row), out.len(), 0);
        let Some(regex) = patterns.valid(row)? else { return Ok(None) };
        each_match(regex, text, |found| {
            out.extend([text.get(done..found.start).unwrap_or(""), new(row)]);
            done = found.end;
            check_length(out.len() - start)
        })?;
        out.push_str(&text[done..]);
        Ok(Some(()))
    })
}
