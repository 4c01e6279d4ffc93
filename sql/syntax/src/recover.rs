//! Reads a script past its syntax errors, and saves what it can of the statements that have them.

use std::ops::Range;

use flott_schema::{Error, ErrorCode};
use sqlparser::ast::ObjectName;
use sqlparser::tokenizer::Location;

use crate::cursor::{Cursor, is_word};
use crate::dialect::with_parser;
use crate::parse::{after, command, split};
use crate::position::position;
use crate::script::{Piece, pieces};
use crate::tokens::tokenize;
use crate::{Command, ObjectKind, Span, located};

/// Each costs another parse of the statement.
const ERRORS_PER_STATEMENT_MAX: usize = 100;
const VERBS: &str = "ADD ALTER BEGIN CREATE DESC DESCRIBE DROP EXECUTE EXPLAIN INSERT SELECT SET SHOW USE";

#[derive(Debug)]
#[non_exhaustive]
pub enum Salvaged {
    Whole(Command),
    Error(Error),
    /// A `CREATE TABLE` without the columns and options that have errors.
    Partial(Command),
    /// A statement that would have created this.
    Lost(Defined, ObjectName),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defined {
    Object(ObjectKind),
    Database,
    Catalog,
}

pub(crate) fn script(text: &str, start: Location) -> Vec<Salvaged> {
    let mut found = Vec::new();
    for (text, at) in parts(text, start, split(text).0) {
        statement(text, at, &mut found);
    }
    found
}

fn parts(text: &str, mut at: Location, ranges: Vec<Range<usize>>) -> impl Iterator<Item = (&str, Location)> {
    let mut counted = 0;
    ranges.into_iter().map(move |range| {
        at = text[counted..range.start].chars().fold(at, after);
        counted = range.start;
        (&text[range], at)
    })
}

/// The byte of `text` at which an error is.
fn offset(text: &str, mut at: Location, error: &Error) -> Option<usize> {
    let wanted = position(error)?;
    let is_reached = |c: char| {
        let next = after(at, c);
        std::mem::replace(&mut at, next) >= wanted
    };
    Some(text.find(is_reached).unwrap_or(text.len()))
}

fn first_word(text: &str) -> String {
    text.chars().take_while(|c| c.is_ascii_alphanumeric() || *c == '_').collect::<String>().to_uppercase()
}

fn statement(mut text: &str, mut at: Location, found: &mut Vec<Salvaged>) {
    for _ in 0..ERRORS_PER_STATEMENT_MAX {
        let error = match command(text, at) {
            Ok(whole) => return found.push(Salvaged::Whole(whole)),
            Err(error) => error,
        };
        if pieces(text).any(|(piece, _)| piece == Piece::Semicolon) {
            return members(text, at, error, found);
        }
        // The parser may have taken the first word of the next statement for an alias.
        let line = text[..offset(text, at, &error).unwrap_or(0)].rfind('\n').map_or(0, |end| end + 1);
        let mut start = text.len() - text[line..].trim_start().len();
        let is_next = line > 0 && VERBS.split(' ').any(|verb| verb == first_word(&text[start..]));
        match is_next.then(|| command(&text[..start], at)) {
            Some(Ok(whole)) => found.extend([Salvaged::Whole(whole), Salvaged::Error(error)]),
            _ => {
                let Some(next) = next_creation(text) else { return damaged(text, at, error, found) };
                damaged(&text[..next], at, error, found);
                start = next;
            }
        }
        let (before, rest) = text.split_at(start);
        (text, at) = (rest, before.chars().fold(at, after));
    }
    let message = format!(
        "after {ERRORS_PER_STATEMENT_MAX} missing semicolons, nothing is checked up to the next one; end each statement with one"
    );
    found.push(Salvaged::Error(located(Span::new(at, at), ErrorCode::SyntaxError.error(message))));
}

/// Where a later line begins with `CREATE`, which no statement has in its middle.
fn next_creation(text: &str) -> Option<usize> {
    let mut code = pieces(text).filter(|(piece, _)| *piece == Piece::Code).map(|(_, range)| range.start);
    let is_creation = |at: &usize| text[..*at].ends_with('\n') && first_word(&text[*at..]) == "CREATE";
    code.find(is_creation).filter(|_| !["EXPLAIN", "SHOW", "EXECUTE"].contains(&&*first_word(text)))
}

/// The inserts of a statement set, one by one. `error` is that of the whole.
fn members(text: &str, at: Location, error: Error, found: &mut Vec<Salvaged>) {
    let (mut ranges, mut open, mut word) = (Vec::new(), None::<Range<usize>>, 0);
    for (piece, range) in pieces(text) {
        match piece {
            Piece::Semicolon => ranges.extend(open.take()),
            Piece::Space | Piece::Comment => word = range.end,
            // The first insert follows BEGIN without a semicolon.
            _ if ranges.is_empty()
                && open.is_none()
                && (word != range.start || first_word(&text[word..]) != "INSERT") => {}
            _ => open.get_or_insert(range.clone()).end = range.end,
        }
        word = if piece == Piece::Semicolon { range.end } else { word };
    }
    ranges.extend(open);
    ranges.retain(|range| !text[range.clone()].eq_ignore_ascii_case("END"));
    let first = found.len();
    parts(text, at, ranges).for_each(|(text, at)| statement(text, at, found));
    if !found[first..].iter().any(|one| matches!(one, Salvaged::Error(_))) {
        found.insert(first, Salvaged::Error(error));
    }
}

fn damaged(text: &str, at: Location, mut error: Error, found: &mut Vec<Salvaged>) {
    let Some((defined, name)) = head(text, at) else { return found.push(Salvaged::Error(error)) };
    let mut text = text.to_owned();
    for round in 0..ERRORS_PER_STATEMENT_MAX {
        let is_table = defined == Defined::Object(ObjectKind::Table);
        let wrong = offset(&text, at, &error).filter(|_| is_table).and_then(|offset| element(&text, offset));
        // Outside the lists, a later error may come from what was left out.
        found.extend((round == 0 || wrong.is_some()).then_some(Salvaged::Error(error)));
        let Some(wrong) = wrong else { break };
        let blanks: String = text[wrong.clone()].chars().map(|c| if c == '\n' { c } else { ' ' }).collect();
        text.replace_range(wrong, &blanks);
        error = match command(&text, at) {
            Ok(rest) => return found.push(Salvaged::Partial(rest)),
            Err(error) => error,
        };
    }
    found.push(Salvaged::Lost(defined, name));
}

/// The column or option at `offset`, with one of its commas.
fn element(text: &str, offset: usize) -> Option<Range<usize>> {
    let (mut depth, mut angles, mut start, mut word) = (0, 0, 0, String::new());
    for (piece, range) in pieces(text) {
        let part = &text[range.clone()];
        match part {
            _ if matches!(piece, Piece::Space | Piece::Comment) => {
                if depth == 0 && matches!(&*word, "AS" | "LIKE") {
                    return None;
                }
                word =
                    if matches!(&*word, "ARRAY" | "MAP" | "ROW" | "MULTISET") { word } else { String::new() };
                continue;
            }
            "(" | "[" if depth == 0 => (depth, start) = (1, range.end),
            "(" | "[" => depth += 1,
            "<" if matches!(&*word, "ARRAY" | "MAP" | "ROW" | "MULTISET" | "STRUCT" | "STRUCTURED") => {
                angles += 1
            }
            ">" if angles > 0 => angles -= 1,
            "," if depth == 1 && angles == 0 && range.start < offset => start = range.start,
            "," | ")" if depth == 1 && range.start >= offset && (angles == 0 || part == ")") => {
                let has_comma = text[start..].starts_with(',');
                let end = if part == "," && !has_comma { range.end } else { range.start };
                return (start <= offset && (has_comma || part == ",")).then_some(start..end);
            }
            ")" | "]" if depth > 0 => depth -= 1,
            _ => {}
        }
        word =
            if part.chars().all(char::is_alphabetic) { word + &part.to_uppercase() } else { String::new() };
    }
    None
}

/// What a statement creates, judging by its first words.
fn head(text: &str, at: Location) -> Option<(Defined, ObjectName)> {
    let is_of_name = |c: char| c.is_alphanumeric() || "_$.`".contains(c);
    let end = pieces(text).find(|(piece, range)| {
        matches!(piece, Piece::Code | Piece::Quoted) && !text[range.clone()].starts_with(is_of_name)
    });
    let tokens = tokenize(&text[..end.map_or(text.len(), |(_, range)| range.start)], at).ok()?;
    let verb = first_word(text);
    if verb != "REPLACE" && flott_schema::nearest::edit_distance(&verb, "CREATE") > 2 {
        return None;
    }
    let kinds = [
        ("TABLE", Defined::Object(ObjectKind::Table)),
        ("VIEW", Defined::Object(ObjectKind::View)),
        ("FUNCTION", Defined::Object(ObjectKind::Function)),
        ("DATABASE", Defined::Database),
        ("CATALOG", Defined::Catalog),
    ];
    let (at, defined) = tokens.iter().take(6).enumerate().skip(1).find_map(|(at, token)| {
        let is_near = |word: &str| {
            is_word(token, &[word])
                || at == 1
                    && flott_schema::nearest::edit_distance(&token.to_string().to_uppercase(), word) <= 2
        };
        kinds.iter().find(|(word, _)| is_near(word)).map(|(_, defined)| (at, *defined))
    })?;
    with_parser(&tokens[at + 1..], |p| {
        p.eat("IF NOT EXISTS");
        Some((defined, p.object().ok()?))
    })
}

impl Command {
    /// The keys of its options, also in hints, with their places.
    pub fn option_keys(&self) -> Vec<(String, Span)> {
        let (text, mut keys, mut last) = (self.text.replace("/*+", "  ,"), Vec::new(), None);
        let mut at = self.span.start;
        for (piece, range) in pieces(&text) {
            let part = &text[range];
            match piece {
                Piece::Quoted => last = Some((part.trim_matches('\'').to_owned(), Span::new(at, at))),
                Piece::Code => keys.extend(last.take().filter(|_| part == "=")),
                _ => {}
            }
            at = part.chars().fold(at, after);
        }
        keys
    }
}
