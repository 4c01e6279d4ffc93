//! `IS JSON`, and the functions that take values out of JSON.
//!
//! Calls without clauses whose path has only names and indices keep the rows of earlier releases: they copy the text as it
//! is written, and take a document with text after it for invalid.

use std::mem::take;

use flott_schema::json::{compact, plain_ascii_end};
use flott_schema::{Error, Result};
use flott_types::Type;
use flott_types::text::write_integer;

use super::document::{Documents, Value, unquote};
use super::path::{Found, Miss, Path};
use super::scalars::Scalars;
use super::spelling::{Speller, close, write_number};
use crate::Expr;
use crate::functions::collections::string_lists;
use crate::functions::{Function, function};
use crate::kernel::{Call, Cell, Output, Pattern, Patterns};
use crate::typing::coerce;
use crate::views::check_length;

const INVALID: &str = "the text is not valid JSON";
const NOT_FOUND: &str = "the document has no value at the path";
const EMPTY: &str = "the path finds no fitting value, and the call says ERROR ON EMPTY";
const TOO_SLOW: &str = "the path visits more than 2^24 values of one document; use fewer '..'";

pub(in crate::functions) const FUNCTIONS: &[Function] = &[
    function("$IS_JSON", "STRING, STRING -> BOOLEAN", is_json).strict_args(0).costly(),
    function("JSON_EXISTS", "STRING, STRING -> BOOLEAN", exists).pattern::<Path>().fails_if(can_fail),
    function("JSON_VALUE", "STRING, STRING -> STRING", value).pattern::<Path>().fails_if(can_fail),
    function("JSON_QUERY", "STRING, STRING -> STRING", query).pattern::<Path>().fails_if(can_fail),
    function("$JSON_EXISTS", "STRING, STRING, STRING -> BOOLEAN", exists)
        .pattern::<Path>()
        .fails_if(can_fail),
    function("$JSON_VALUE", "STRING, STRING, ANY, STRING, ANY, STRING, ANY -> STRING", value)
        .rewrite(typed_value)
        .pattern::<Path>()
        .fails_if(can_fail)
        .strict_args(2),
    function("$JSON_QUERY", "STRING, STRING, ANY, STRING, STRING, STRING", query)
        .rule(|args| {
            // The type of the result says it all, and a NULL would make the call NULL.
            let ty = std::mem::replace(&mut args[2], Expr::boolean(true)).ty;
            let is_list = ty == Type::Array(Type::String.into());
            (is_list || matches!(ty, Type::Null | Type::String)).then_some(if is_list {
                ty
            } else {
                Type::String
            })
        })
        .rewrite(|args| match args.iter().skip(4).any(|action| action.as_str().is_none()) {
            true => Err(Error::user("the clauses of JSON_QUERY must be constant")),
            false => Ok(None),
        })
        .pattern::<Path>()
        .fails_if(can_fail),
];

fn can_fail(args: &[Expr], _: &Type) -> bool {
    args[1].as_str().is_none_or(|path| !Path::compile(path, &[]).is_ok_and(|path| path.is_simple))
        || args[2..].iter().any(|action| action.as_str() == Some("ERROR"))
}

/// Computes the text, and casts it to the type after `RETURNING`.
fn typed_value(args: &mut Vec<Expr>) -> Result<Option<Expr>> {
    let ty = Some(args[2].ty.clone()).filter(|ty| *ty != Type::Null).unwrap_or(Type::String);
    if [3, 5].iter().all(|at| args[*at].as_str() == Some("NULL")) {
        args.truncate(2);
        return Expr::call("JSON_VALUE", take(args))?.cast(&ty).map(Some);
    }
    for at in [4, 6] {
        coerce(&mut args[at], &ty).and_then(|()| coerce(&mut args[at], &Type::String)).ok_or_else(|| {
            Error::user(format!("the DEFAULT of JSON_VALUE must be a value of {ty}, not of {}", args[at].ty))
        })?;
    }
    Expr::folded("$JSON_VALUE", take(args), Type::String).cast(&ty).map(Some)
}

fn is_json(call: &Call) -> Output {
    let (mut documents, is_valid) = (Documents::of(&call.columns[0]), call.is_valid(0));
    let test: fn(Value) -> bool = match call.args[1].as_str() {
        Some("OBJECT") => |value| value.kind() == b'{',
        Some("ARRAY") => |value| value.kind() == b'[',
        Some("SCALAR") => |value| value.is_scalar(),
        _ => |_| true,
    };
    call.booleans(|row| Ok(Some(is_valid(row) && documents.get(row).is_some_and(test))))
}

/// Applies a call's paths to its documents.
struct Finder<'a> {
    documents: Documents<'a>,
    paths: Patterns<'a, Path>,
    found: Vec<Found>,
    has_clauses: bool,
}

struct Hit<'a> {
    root: Value<'a>,
    path: &'a Path,
    found: &'a [Found],
    is_verbatim: bool,
}

/// Why there is no result. The clause of that name decides what happens.
enum Lack {
    Empty,
    Error(&'static str),
}

impl<'a> Finder<'a> {
    fn new(call: &Call<'a>) -> Self {
        let (documents, paths) = (Documents::of(&call.columns[0]), call.patterns(1));
        Finder { documents, paths, found: Vec::new(), has_clauses: call.args.len() > 2 }
    }

    #[inline]
    fn find(&mut self, row: usize) -> Result<Result<Hit<'_>, Lack>, &'static str> {
        let path = self.paths.get(row)?;
        let is_verbatim = path.is_simple && !self.has_clauses;
        let Some(root) = self.documents.get(row).filter(|root| !(is_verbatim && root.is_followed())) else {
            return Ok(Err(path.lack(INVALID)));
        };
        match path.find(root, &mut self.found) {
            Err(Miss::TooSlow) => return Err(TOO_SLOW),
            Ok(()) if root.kind() != b'n' => {}
            _ => return Ok(Err(Lack::Error(NOT_FOUND))),
        }
        let is_null = match self.found[..] {
            [Found::Value(at)] => root.at(at).kind() == b'n',
            [] | [Found::Length(None)] => true,
            _ => false,
        };
        let hit = Hit { root, path, found: &self.found, is_verbatim };
        Ok(if is_null && path.is_definite { Err(path.lack(NOT_FOUND)) } else { Ok(hit) })
    }
}

impl Path {
    fn lack(&self, reason: &'static str) -> Lack {
        if self.is_lax { Lack::Empty } else { Lack::Error(reason) }
    }
}

impl Hit<'_> {
    /// The first byte of the result.
    fn kind(&self) -> u8 {
        match self.found {
            _ if !self.path.is_definite => b'[',
            [Found::Value(at)] => self.root.at(*at).kind(),
            [Found::Part(_)] => b'{',
            _ => b'0',
        }
    }

    fn write_one(&self, found: Found, speller: &mut Speller, out: &mut String) {
        match found {
            Found::Value(at) if self.is_verbatim => compact(self.root.at(at).raw(), out),
            Found::Value(at) => speller.write(self.root.at(at), out),
            Found::Part(at) => speller.write_members(self.root.at(at), Some(self.path.last_names()), out),
            Found::Length(Some(count)) => write_integer(count as i64, out),
            Found::Length(None) => out.push_str("null"),
        }
    }

    /// Like [`Self::write_one`], but a string has no quotes.
    #[inline]
    fn write_plain(&self, found: Found, speller: &mut Speller, out: &mut String) {
        match found {
            Found::Value(at) => match self.root.at(at) {
                value if value.kind() == b'"' => out.push_str(&value.string()),
                value if value.is_scalar() && self.is_verbatim => out.push_str(value.raw()),
                value if matches!(value.kind(), b'-' | b'0'..=b'9') => write_number(value.raw(), out),
                value => speller.write(value, out),
            },
            _ => self.write_one(found, speller, out),
        }
    }

    fn write(&self, speller: &mut Speller, out: &mut String) -> Result<(), &'static str> {
        if self.path.is_definite {
            self.write_one(self.found[0], speller, out);
            return Ok(());
        }
        let start = out.len();
        out.push('[');
        for found in self.found {
            self.write_one(*found, speller, out);
            out.push(',');
            check_length(out.len() - start)?;
        }
        close(']', out);
        Ok(())
    }
}

fn action<'a>(call: &Call<'a>, at: usize) -> &'a str {
    call.args.get(at).and_then(Expr::as_str).unwrap_or("NULL")
}

/// The position of the clause that applies, unless it says `ERROR`.
fn clause(call: &Call, lack: Lack, [on_empty, on_error]: [usize; 2]) -> Result<usize, &'static str> {
    let (at, reason) = match lack {
        Lack::Empty => (on_empty, EMPTY),
        Lack::Error(reason) => (on_error, reason),
    };
    if action(call, at) == "ERROR" { Err(reason) } else { Ok(at) }
}

fn exists(call: &Call) -> Output {
    let (mut finder, on_error) = (Finder::new(call), action(call, 2));
    call.booleans(|row| match (finder.find(row)?, on_error) {
        (Err(Lack::Error(reason)), "ERROR") => Err(reason),
        (Err(Lack::Error(_)), "UNKNOWN") => Ok(None),
        (Ok(_), _) | (Err(Lack::Error(_)), "TRUE") => Ok(Some(true)),
        _ => Ok(Some(false)),
    })
}

/// The usual `JSON_VALUE`. Its results are parts of the documents, unless one has an escape.
fn plain_value(call: &Call) -> Option<Output> {
    let path = call.patterns::<Path>(1).constant.filter(|path| path.is_simple && call.args.len() == 2)?;
    let (mut scalars, mask, mut has_escape) = (Scalars::of(&call.columns[0], path), call.mask(0), false);
    let parts = call.parts(|row, text| {
        let Some(span) = scalars.get(row & mask, text) else { return Ok(None) };
        let (bytes, [start, end]) = (text.as_bytes(), span.map(|at| at as usize));
        Ok(match bytes[start] {
            b'n' => None,
            b'"' => {
                has_escape |=
                    plain_ascii_end(bytes, start + 1) < end - 1 && bytes[start..end].contains(&b'\\');
                Some(start + 1..end - 1)
            }
            _ => Some(start..end),
        })
    });
    if !has_escape {
        return Some(parts);
    }
    let texts = call.text(0);
    Some(call.texts(|row, out| {
        let text = texts(row);
        let raw = scalars.get(row & mask, text).map(|[start, end]| &text[start as usize..end as usize]);
        let content = |raw| if str::starts_with(raw, '"') { unquote(raw) } else { raw.into() };
        Ok(raw.filter(|raw| *raw != "null").map(|raw| out.push_str(&content(raw))))
    }))
}

fn value(call: &Call) -> Output {
    if let Some(parts) = plain_value(call) {
        return parts;
    }
    let (mut finder, mut speller) = (Finder::new(call), Speller::default());
    let defaults = [4, 6].map(|at| (at < call.args.len()).then(|| (call.is_valid(at), call.text(at))));
    call.texts(|row, out| {
        let lack = match finder.find(row)? {
            Ok(hit) if matches!(hit.kind(), b'[' | b'{') => {
                hit.path.lack("the value at the path is no scalar")
            }
            Ok(hit) => {
                hit.write_plain(hit.found[0], &mut speller, out);
                return Ok(Some(()));
            }
            Err(lack) => lack,
        };
        let default = defaults[usize::from(clause(call, lack, [3, 5])? == 5)].as_ref();
        Ok(default.filter(|(is_valid, _)| is_valid(row)).map(|(_, text)| out.push_str(text(row))))
    })
}

/// The hit of a row and whether to wrap it in an array, or else the action for its lack.
fn wrapped<'a>(
    call: &Call<'a>,
    finder: &'a mut Finder,
    row: usize,
) -> Result<Result<(Hit<'a>, bool), &'a str>, &'static str> {
    let lack = match finder.find(row)? {
        Ok(hit) => match (action(call, 3), hit.kind()) {
            ("WITH CONDITIONAL", b'[') | ("WITHOUT" | "NULL", b'[' | b'{') => return Ok(Ok((hit, false))),
            ("WITHOUT" | "NULL", _) => hit.path.lack("the value at the path is no array and no object"),
            _ => return Ok(Ok((hit, true))),
        },
        Err(lack) => lack,
    };
    Ok(Err(action(call, clause(call, lack, [4, 5])?)))
}

fn query(call: &Call) -> Output {
    if *call.ty != Type::String {
        return query_items(call);
    }
    let (mut finder, mut speller) = (Finder::new(call), Speller::default());
    call.texts(|row, out| {
        match wrapped(call, &mut finder, row)? {
            Ok((hit, is_wrapped)) => {
                out.extend(is_wrapped.then_some('['));
                hit.write(&mut speller, out)?;
                out.extend(is_wrapped.then_some(']'));
            }
            Err("EMPTY ARRAY") => out.push_str("[]"),
            Err("EMPTY OBJECT") => out.push_str("{}"),
            Err(_) => return Ok(None),
        }
        Ok(Some(()))
    })
}

/// `RETURNING ARRAY<STRING>`
fn query_items(call: &Call) -> Output {
    let (mut finder, mut speller, mut text) = (Finder::new(call), Speller::default(), String::new());
    let instead = |action: &str| -> Cell<()> {
        match action {
            "EMPTY OBJECT" => Err("EMPTY OBJECT is no array; use EMPTY ARRAY"),
            _ => Ok((action == "EMPTY ARRAY").then_some(())),
        }
    };
    string_lists(call, &mut |row, items| {
        let (hit, is_wrapped) = match wrapped(call, &mut finder, row)? {
            Ok(found) => found,
            Err(action) => return instead(action),
        };
        if is_wrapped && !hit.path.is_definite {
            text.clear();
            hit.write(&mut speller, &mut text)?;
            return items.push(Some(&text)).map(Some);
        }
        let mut push = |found: Found| {
            text.clear();
            hit.write_plain(found, &mut speller, &mut text);
            let is_string = matches!(found, Found::Value(at) if hit.root.at(at).kind() == b'"');
            items.push((is_string || text != "null").then_some(&text))
        };
        match hit.found {
            all if is_wrapped || !hit.path.is_definite => all.iter().try_for_each(|found| push(*found))?,
            [Found::Value(at)] if hit.kind() == b'[' => {
                hit.root.at(*at).children().try_for_each(|item| push(Found::Value(item.position())))?
            }
            _ => {
                return instead(action(
                    call,
                    clause(call, Lack::Error("the value at the path is no array"), [4, 5])?,
                ));
            }
        }
        Ok(Some(()))
    })
}
