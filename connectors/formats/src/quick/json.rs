//! Reads an object of JSON into a row, the usual envelope of Debezium into its rows, and others into their members.

use flott_connector_base::columns::digits::loses_digits;
use flott_connector_base::json::is_literal;
use flott_connectors::change::untyped::{Row, Shortcut};
use flott_connectors::json::Parser;
use flott_dataflow::columnar::RowKind;
use flott_types::Type;

use super::search::find;
use super::shape::{Found, STEPS_MAX, Shape, past_blanks};
use super::values::{Number, Scalars};
use crate::columns::{Builder, Rows};
use crate::json::{Json, parse};

/// Unread objects get shapes down to this depth.
const SKIPPED_DEPTH_MAX: usize = 3;
const ENVELOPE: [&str; 5] = ["before", "after", "op", "schema", "payload"];

/// How the general decoder reads the fields of a row.
pub struct General<'a> {
    /// Reads any value of the field with a name.
    pub read: &'a dyn Fn(&mut Json, &mut Parser<'_>, &mut Builder, &str) -> Result<(), String>,
    /// For each field, whether its values may mean something else than in plain JSON.
    pub is_special: &'a [bool],
}

const PLAIN: &General<'static> =
    &General { read: &|json, parser, column, _| json.value(parser, column), is_special: &[] };

/// What a decoder has learnt of its messages. All must go to the same columns.
#[derive(Clone)]
pub struct Quick {
    shape: Shape,
    /// For the changed columns of an image.
    changed: Shape,
    envelope: [String; 5],
    scalars: Scalars,
    room: usize,
    scratch: String,
}

impl Default for Quick {
    fn default() -> Self {
        let (shape, changed, scalars, scratch) = Default::default();
        Quick { shape, changed, envelope: ENVELOPE.map(String::from), scalars, room: STEPS_MAX, scratch }
    }
}

/// The name of the row's field in which a value lies, and how the general decoder reads it.
type Field<'a> = (&'a str, &'a General<'a>);

/// A value that is left to the general decoder. Nothing of it has been appended.
struct Unusual;

/// A message that is being read. Methods take the position of a value, and return its end.
struct Walk<'a> {
    text: &'a str,
    json: &'a mut Json,
    scalars: &'a mut Scalars,
    room: &'a mut usize,
    scratch: &'a mut String,
}

impl Quick {
    /// Appends the row of a message and returns true, or prepares `rows` for the general decoder.
    #[inline]
    pub fn row(&mut self, json: &mut Json, text: &str, rows: &mut Rows) -> bool {
        let (Quick { shape, scalars, room, scratch, .. }, len) = (self, rows.len());
        let is_strict = json.settings.needs_all_fields;
        let mut walk = Walk { text, json, scalars, room, scratch };
        let end = if is_strict { None } else { walk.row::<false>(shape, 0, &mut rows.row, PLAIN) };
        rows.kinds.push(RowKind::Insert);
        end.is_some_and(|end| past_blanks(text.as_bytes(), end) == text.len()) || give_up(rows, len)
    }

    /// Like [`Self::row`] for an image of a change, but leaves the row open.
    pub fn image(&mut self, json: &mut Json, image: Row<'_>, rows: &mut Rows, general: &General<'_>) -> bool {
        let (Quick { shape, changed, scalars, room, scratch, .. }, len) = (self, rows.len());
        let is_strict = json.settings.needs_all_fields;
        let mut read = |text: &str, shape: &mut Shape| {
            Walk { text, json, scalars, room, scratch }.row::<true>(shape, 0, &mut rows.row, general)
                == Some(text.len())
        };
        if is_strict || !read(image.whole, shape) || image.changed.is_some_and(|text| !read(text, changed)) {
            return give_up(rows, len);
        }
        rows.row.align();
        true
    }

    /// Like [`Self::row`], for a change or the payload of one. `general` reads the columns of the table.
    pub fn debezium(&mut self, json: &mut Json, text: &str, rows: &mut Rows, general: &General<'_>) -> bool {
        let (Quick { shape, envelope, scalars, room, scratch, .. }, len) = (self, rows.len());
        let (mut walk, bytes) = (Walk { text, json, scalars, room, scratch }, text.as_bytes());
        // Whether `before` and `after` have come, and with a row.
        let (mut images, mut operation) = ([None; 2], None);
        let end = shape.members((bytes, 0), envelope, (&mut walk, |walk| walk.room), |walk, found| {
            let at = past_blanks(bytes, found.at);
            match found.known {
                None => walk.skip(found, 0),
                Some(side @ 0..=1) if images[side..].iter().all(Option::is_none) => {
                    if *images[side].insert(!bytes[at..].starts_with(b"null")) {
                        rows.kinds.push(RowKind::Insert);
                        return walk.row::<false>(
                            found.inner?.get_or_insert_default(),
                            at,
                            &mut rows.row,
                            general,
                        );
                    }
                    Some(at + 4)
                }
                Some(2) => {
                    let [b'"', letter, b'"'] = bytes.get(at..at + 3)? else { return None };
                    operation = Some(*letter);
                    Some(at + 3)
                }
                _ => None,
            }
        });
        let is_whole = end.is_some_and(|end| past_blanks(bytes, end) == text.len());
        match (operation.filter(|_| is_whole), images.map(|image| image == Some(true))) {
            (Some(b'c' | b'r'), [false, true]) => {}
            (Some(b'u'), [true, true]) => {
                rows.kinds[len..].copy_from_slice(&[RowKind::UpdateBefore, RowKind::UpdateAfter])
            }
            (Some(b'd'), [true, false]) => rows.kinds[len] = RowKind::Delete,
            _ => return give_up(rows, len),
        }
        true
    }
}

/// What a decoder has learnt of the objects whose members it only locates.
#[derive(Clone, Default)]
pub struct Outline {
    quick: Quick,
    names: Vec<String>,
}

/// Without an outline it takes no shortcut.
pub struct Outlined<'a>(pub Option<&'a mut Outline>, pub &'a mut Json);

impl Shortcut for Outlined<'_> {
    fn cut<'a>(&mut self, text: &'a str, wanted: &[&str], members: &mut [Option<&'a str>]) -> bool {
        let Outlined(Some(Outline { quick, names }), json) = self else { return false };
        if names.is_empty() {
            names.extend(wanted.iter().map(|name| name.to_string()));
        }
        let Quick { shape, scalars, room, scratch, .. } = quick;
        let (mut walk, bytes) = (Walk { text, json, scalars, room, scratch }, text.as_bytes());
        let end = shape.members((bytes, 0), names, (&mut walk, |walk| walk.room), |walk, found| {
            let (known, at, end) = (found.known, found.at, walk.skip(found, 0)?);
            if let Some(known) = known {
                members[known] = Some(text.get(past_blanks(bytes, at)..end)?).filter(|raw| *raw != "null");
            }
            Some(end)
        });
        end.is_some_and(|end| past_blanks(bytes, end) == text.len())
    }
}

/// Walks the collection whose bracket is at `at`, and returns its end. `item` returns the end of each item.
#[inline(always)]
fn each_item(bytes: &[u8], at: usize, mut item: impl FnMut(usize) -> Option<usize>) -> Option<usize> {
    // Each closing bracket is two after its opening one.
    let (close, mut at) = (bytes[at] + 2, past_blanks(bytes, at + 1));
    if *bytes.get(at)? == close {
        return Some(at + 1);
    }
    loop {
        at = past_blanks(bytes, item(at)?);
        match *bytes.get(at)? {
            b',' => at = past_blanks(bytes, at + 1),
            other => return (other == close).then_some(at + 1),
        }
    }
}

/// Reads the string that begins at `at`, after its quote, and returns its end. Code points are left to the general decoder.
#[inline(never)]
fn unescape(text: &str, mut at: usize, to: &mut String) -> Option<usize> {
    to.clear();
    loop {
        let end = find(text.as_bytes(), at, b'"', b'\\');
        to.push_str(text.get(at..end)?);
        to.push(match text.as_bytes()[end..] {
            [b'"', ..] => return Some(end + 1),
            [_, same @ (b'"' | b'\\' | b'/'), ..] => same.into(),
            [_, b'n', ..] => '\n',
            [_, b't', ..] => '\t',
            [_, b'r', ..] => '\r',
            _ => return None,
        });
        at = end + 2;
    }
}

#[cold]
fn give_up(rows: &mut Rows, len: usize) -> bool {
    rows.truncate(len);
    rows.row.align();
    false
}

impl Walk<'_> {
    /// With `STAYS_OPEN`, it replaces the values that the open row has, and the caller closes it.
    fn row<const STAYS_OPEN: bool>(
        &mut self,
        shape: &mut Shape,
        at: usize,
        row: &mut Builder,
        general: &General<'_>,
    ) -> Option<usize> {
        let (len, bytes) = (row.len(), self.text.as_bytes());
        let Builder { names, children, .. } = row;
        let end = shape.members(
            (bytes, at),
            names,
            (self, |walk| walk.room),
            #[inline(always)]
            |walk, found| match found.known.and_then(|at| Some((at, children.get_mut(at)?))) {
                Some((at, column)) if !matches!(column.ty, Type::Null) => {
                    if STAYS_OPEN && column.len() > len {
                        column.truncate(len);
                    }
                    // A name that comes twice.
                    (column.len() <= len).then_some(())?;
                    let start = found.at;
                    if bytes.get(start..)?.starts_with(b"null") {
                        return Some(start + 4);
                    }
                    column.pad(len);
                    match general.is_special.get(at) {
                        Some(true) => Err(Unusual),
                        _ => walk.value(found, column, (&names[at], general)),
                    }
                    .unwrap_or_else(|Unusual| walk.unusual(start, column, &names[at], general))
                }
                _ if found.known.is_none() && walk.json.unknown_fields_left > 0 => None,
                _ => walk.skip(found, 0),
            },
        )?;
        if !STAYS_OPEN {
            row.close_sparse();
        }
        Some(end)
    }

    /// Reads a value that is not null.
    #[inline(always)]
    fn value(
        &mut self,
        found: Found<'_>,
        column: &mut Builder,
        field: Field<'_>,
    ) -> Result<Option<usize>, Unusual> {
        let (bytes, at) = (self.text.as_bytes(), found.at);
        let first = *bytes.get(at).ok_or(Unusual)?;
        if first == b'"' {
            let end = find(bytes, at + 1, b'"', b'\\');
            if matches!(column.ty, Type::String) && bytes.get(end) == Some(&b'"') {
                column.text(self.text.get(at + 1..end).ok_or(Unusual)?);
                return Ok(Some(end + 1));
            }
            return self.other_string(at + 1, end, column).map(Some).ok_or(Unusual);
        } else if let (b'{' | b'[', Some(inner)) = (first, found.inner) {
            match (first, &column.ty) {
                (b'{', Type::Row(_)) if !column.ty.is_variant() => {
                    return Ok(self.row::<false>(inner.get_or_insert_default(), at, column, PLAIN));
                }
                (b'{', Type::Map(key, _)) if **key == Type::String => {
                    return Ok(self.collection(inner, at, column, (field.0, PLAIN)));
                }
                (b'[', Type::Array(_)) => return Ok(self.collection(inner, at, column, field)),
                _ => {}
            }
        } else if let Some(number) = Number::at(bytes, at)
            && !matches!(bytes.get(number.end), Some(b'e' | b'E'))
        {
            // What else may follow is no step.
            if number.push(column).is_some() || self.rounded(at, number.end, column) {
                return Ok(Some(number.end));
            }
        } else if let Type::Boolean = column.ty
            && let Some(value) =
                ["false", "true"].iter().position(|word| bytes[at..].starts_with(word.as_bytes()))
        {
            column.word(value as i64);
            return Ok(Some(at + 5 - value));
        }
        Err(Unusual)
    }

    /// Reads a string that has an escape at `end`, or is of another type. Inlined, it would take the registers of the usual cases.
    #[inline(never)]
    fn other_string(&mut self, at: usize, end: usize, column: &mut Builder) -> Option<usize> {
        if let Type::String = column.ty {
            return unescape(self.text, at, self.scratch).inspect(|_| column.text(self.scratch));
        }
        let may_change = self.json.is_strict
            && (is_literal(&column.ty) || loses_digits(self.text.get(at..end)?, &column.ty));
        (!may_change && self.text.as_bytes().get(end) == Some(&b'"')).then_some(())?;
        self.scalars.push(self.text, at, end, column).map(|()| end + 1)
    }

    /// Appends a number that its type rounds, or returns false.
    #[inline(never)]
    fn rounded(&mut self, at: usize, end: usize, column: &mut Builder) -> bool {
        matches!(column.ty, Type::Float | Type::Double | Type::Decimal(..))
            && !(self.json.is_strict && loses_digits(&self.text[at..end], &column.ty))
            && parse(&self.text[at..end], column).is_some()
    }

    /// Reads an array, or a map with strings as keys. All its items have one shape.
    #[inline(never)]
    fn collection(
        &mut self,
        shape: &mut Option<Box<Shape>>,
        at: usize,
        column: &mut Builder,
        field: Field<'_>,
    ) -> Option<usize> {
        let (bytes, (items, keys)) = (self.text.as_bytes(), column.children.split_last_mut()?);
        let end = each_item(bytes, at, |mut at| {
            if let [keys] = keys {
                let end = find(bytes, at + 1, b'"', b'\\');
                let colon = past_blanks(bytes, end + 1);
                ([bytes.get(at)?, bytes.get(end)?, bytes.get(colon)?] == [&b'"', &b'"', &b':'])
                    .then_some(())?;
                keys.text(self.text.get(at + 1..end)?);
                at = past_blanks(bytes, colon + 1);
            }
            if bytes.get(at..)?.starts_with(b"null") {
                items.pad(items.len() + 1);
                return Some(at + 4);
            }
            self.value(Found { known: None, at, inner: Some(shape) }, items, field)
                .unwrap_or_else(|Unusual| self.unusual(at, items, field.0, field.1))
        })?;
        column.close();
        Some(end)
    }

    #[inline(never)]
    fn unusual(
        &mut self,
        at: usize,
        column: &mut Builder,
        name: &str,
        general: &General<'_>,
    ) -> Option<usize> {
        let at = past_blanks(self.text.as_bytes(), at);
        let raw = Parser::new(self.text.get(at..)?).skim().ok()?;
        let mut parser = Parser::new(raw);
        column.align();
        (general.read)(self.json, &mut parser, column, name).ok()?;
        (parser.peek().is_none() && self.text[at..].starts_with(raw)).then_some(at + raw.len())
    }

    #[inline(always)]
    fn skip(&mut self, found: Found<'_>, depth: usize) -> Option<usize> {
        let (bytes, at) = (self.text.as_bytes(), found.at);
        match *bytes.get(at)? {
            b'"' => {
                let mut end = find(bytes, at + 1, b'"', b'\\');
                while let [b'\\', b'"' | b'\\' | b'/' | b'n' | b't' | b'r', ..] = bytes[end..] {
                    end = find(bytes, end + 2, b'"', b'\\');
                }
                if bytes.get(end) == Some(&b'"') {
                    return Some(end + 1);
                }
            }
            b'n' if bytes[at..].starts_with(b"null") => return Some(at + 4),
            b't' if bytes[at..].starts_with(b"true") => return Some(at + 4),
            b'f' if bytes[at..].starts_with(b"false") => return Some(at + 5),
            b'{' => {
                if let Some(inner) = found.inner.filter(|_| depth < SKIPPED_DEPTH_MAX) {
                    return self.skip_object(inner.get_or_insert_default(), at, depth + 1);
                }
            }
            b'[' => {
                if let Some(inner) = found.inner.filter(|_| depth < SKIPPED_DEPTH_MAX) {
                    return self.skip_array(inner, at, depth + 1);
                }
            }
            _ => {
                if let Some(Number { end, .. }) = Number::at(bytes, at)
                    && bytes.get(end)? | 0x20 != b'e'
                {
                    return Some(end);
                }
            }
        }
        self.skip_unusual(at)
    }

    #[inline(never)]
    fn skip_object(&mut self, shape: &mut Shape, at: usize, depth: usize) -> Option<usize> {
        shape.members((self.text.as_bytes(), at), &[], (self, |walk| walk.room), |walk, found| {
            walk.skip(found, depth)
        })
    }

    #[inline(never)]
    fn skip_array(&mut self, shape: &mut Option<Box<Shape>>, at: usize, depth: usize) -> Option<usize> {
        each_item(self.text.as_bytes(), at, |at| {
            self.skip(Found { known: None, at, inner: Some(shape) }, depth)
        })
    }

    #[inline(never)]
    fn skip_unusual(&mut self, at: usize) -> Option<usize> {
        let at = past_blanks(self.text.as_bytes(), at);
        let raw = Parser::new(self.text.get(at..)?).skip(self.scratch).ok()?;
        self.text[at..].starts_with(raw).then_some(at + raw.len())
    }
}
