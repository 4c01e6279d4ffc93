//! Checks JSON in one pass and notes where its values lie, so that paths jump from value to value.

use std::borrow::Cow;
use std::cell::RefCell;
use std::cmp::Ordering;
use std::sync::{Arc, Weak};

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, StringViewArray};
use flott_schema::json::{Parser, plain_ascii_end};

/// As in Flink, deeper text is no JSON.
const DEPTH_MAX: usize = 1000;
/// The values of a batch that are remembered: 12 MiB.
const NODES_MAX: usize = 1 << 20;

/// A value or a key. The nodes within it follow it, up to `next`.
#[derive(Clone, Copy)]
struct Node {
    start: u32,
    end: u32,
    next: u32,
}

#[derive(Clone, Copy)]
pub(super) struct Value<'a> {
    text: &'a str,
    nodes: &'a [Node],
    at: u32,
    has_escaped_keys: bool,
}

impl<'a> Value<'a> {
    /// As it is written.
    #[inline]
    pub fn raw(self) -> &'a str {
        let node = self.nodes[self.at as usize];
        &self.text[node.start as usize..node.end as usize]
    }

    #[inline]
    pub fn span(self) -> [u32; 2] {
        let node = self.nodes[self.at as usize];
        [node.start, node.end]
    }

    /// The scalars in it that are no keys, at any depth.
    pub fn scalars(self) -> impl Iterator<Item = Value<'a>> {
        let all = (self.at..self.nodes[self.at as usize].next).map(move |at| self.at(at));
        all.filter(|value| value.is_scalar() && !value.rest().starts_with(b":"))
    }

    /// The text after it and its white space.
    #[inline]
    fn rest(self) -> &'a [u8] {
        self.text.as_bytes()[self.nodes[self.at as usize].end as usize..].trim_ascii_start()
    }

    /// The first byte, which tells the kind.
    #[inline]
    pub fn kind(self) -> u8 {
        self.text.as_bytes()[self.nodes[self.at as usize].start as usize]
    }

    pub fn is_scalar(self) -> bool {
        !matches!(self.kind(), b'[' | b'{')
    }

    /// Whether more than white space follows.
    #[inline]
    pub fn is_followed(self) -> bool {
        !self.rest().is_empty()
    }

    /// The content of a string.
    #[inline]
    pub fn string(self) -> Cow<'a, str> {
        unquote(self.raw())
    }

    /// The items of an array, or the keys and values of an object in turn.
    #[inline]
    pub fn children(self) -> impl Iterator<Item = Value<'a>> + Clone {
        let (mut at, end) = (self.at + 1, self.nodes[self.at as usize].next);
        std::iter::from_fn(move || {
            let child = (at < end).then_some(Value { at, ..self })?;
            at = self.nodes[at as usize].next;
            Some(child)
        })
    }

    /// The value of a key.
    pub fn keyed(self) -> Value<'a> {
        Value { at: self.at + 1, ..self }
    }

    /// The last member of an object with this name.
    #[inline(always)]
    pub fn member(self, name: &str) -> Option<Value<'a>> {
        let (mut at, end, mut found) = (self.at + 1, self.nodes[self.at as usize].next, None);
        while at < end {
            let [key, value] = *self.nodes[at as usize..].first_chunk()?;
            let written = || &self.text.as_bytes()[key.start as usize + 1..key.end as usize - 1];
            let is_same = match self.has_escaped_keys {
                true => Value { at, ..self }.string() == name,
                false => {
                    (key.end - key.start) as usize == name.len() + 2
                        && written().iter().zip(name.bytes()).all(|(one, other)| *one == other)
                }
            };
            found = if is_same { Some(at + 1) } else { found };
            at = value.next;
        }
        found.map(|at| Value { at, ..self })
    }

    pub fn position(self) -> u32 {
        self.at
    }

    /// Another value of the same document.
    pub fn at(self, at: u32) -> Value<'a> {
        Value { at, ..self }
    }

    /// Appends the positions of an object's keys, sorted by name. Of equal keys only the last stays; tells if any were.
    pub fn sorted_keys(self, keys: &mut Vec<u32>) -> bool {
        let start = keys.len();
        keys.extend(self.children().step_by(2).map(Value::position));
        let order = |a: u32, b: u32| java_order(&self.at(a).string(), &self.at(b).string());
        sort_positions(&mut keys[start..], &|a, b| order(a, b).then(b.cmp(&a)));
        let (all, mut kept) = (keys.len(), start);
        for at in start..all {
            if at == start || order(keys[kept - 1], keys[at]).is_ne() {
                keys[kept] = keys[at];
                kept += 1;
            }
        }
        keys.truncate(kept);
        kept < all
    }
}

/// The one instance of the sort, which is large.
pub(in crate::functions) fn sort_positions(positions: &mut [u32], order: &dyn Fn(u32, u32) -> Ordering) {
    positions.sort_unstable_by(|a, b| order(*a, *b));
}

/// Java orders strings by their UTF-16 units.
pub(super) fn java_order(a: &str, b: &str) -> Ordering {
    if a.is_ascii() || b.is_ascii() { a.cmp(b) } else { a.encode_utf16().cmp(b.encode_utf16()) }
}

/// The content of a valid string in quotes.
#[inline]
pub(super) fn unquote(raw: &str) -> Cow<'_, str> {
    match raw.as_bytes().contains(&b'\\') {
        false => Cow::Borrowed(&raw[1..raw.len() - 1]),
        true => Parser::new(raw).kept_string().unwrap_or_default(),
    }
}

/// The nodes of one or more documents.
#[derive(Default)]
pub(super) struct Index {
    nodes: Vec<Node>,
    /// Of the last document.
    has_escaped_keys: bool,
}

impl Index {
    /// The first value of a text. Like Flink, this ignores what follows it.
    pub fn read<'a>(&'a mut self, text: &'a str) -> Option<Value<'a>> {
        self.nodes.clear();
        self.append(text.as_bytes()).map(|_| self.first(text))
    }

    /// What [`Self::read`] has returned for this text.
    pub fn first<'a>(&'a self, text: &'a str) -> Value<'a> {
        Value { text, nodes: &self.nodes, at: 0, has_escaped_keys: self.has_escaped_keys }
    }

    pub fn bytes(&self) -> usize {
        self.nodes.capacity() * size_of::<Node>()
    }

    #[inline(never)]
    fn append(&mut self, text: &[u8]) -> Option<u32> {
        // A local vector stays in registers.
        let (root, mut nodes) = (self.nodes.len(), std::mem::take(&mut self.nodes));
        self.has_escaped_keys = false;
        let parsed = parse(text, &mut nodes, &mut self.has_escaped_keys);
        nodes.truncate(parsed.map_or(root, |()| usize::MAX));
        self.nodes = nodes;
        parsed.map(|()| root as u32)
    }
}

#[inline(always)]
fn parse(text: &[u8], nodes: &mut Vec<Node>, has_escaped_keys: &mut bool) -> Option<()> {
    let leaf = |nodes: &mut Vec<Node>, start: usize, end: usize| {
        nodes.push(Node { start: start as u32, end: end as u32, next: nodes.len() as u32 + 1 });
        end
    };
    // While a collection is open, its node has the closing bracket and the position of the one around it.
    let (mut at, mut depth, mut open, mut close) = (0, 0, 0, 0);
    loop {
        if close == b'}' {
            (next(text, &mut at)? == b'"').then_some(())?;
            at = leaf(nodes, at, string_end(text, at, has_escaped_keys)?);
            (next(text, &mut at)? == b':').then_some(())?;
            at += 1;
        }
        let first = next(text, &mut at)?;
        if matches!(first, b'{' | b'[') {
            (depth < DEPTH_MAX).then_some(())?;
            nodes.push(Node { start: at as u32, end: close.into(), next: open });
            // Each closing bracket is two after its opening one.
            (at, depth, open, close) = (at + 1, depth + 1, nodes.len() as u32 - 1, first + 2);
            if next(text, &mut at)? != close {
                continue;
            }
        } else {
            at = leaf(nodes, at, scalar_end(text, at)?);
            if depth == 0 {
                return (first == b'"' || text.get(at).is_none_or(u8::is_ascii_whitespace)).then_some(());
            }
        }
        loop {
            let byte = next(text, &mut at)?;
            at += 1;
            if byte == b',' {
                break;
            }
            (byte == close).then_some(())?;
            let (count, closed) = (nodes.len() as u32, &mut nodes[open as usize]);
            (depth, open, close) = (depth - 1, closed.next, closed.end as u8);
            (closed.end, closed.next) = (at as u32, count);
            if depth == 0 {
                return Some(());
            }
        }
    }
}

/// Passes white space, and peeks.
#[inline(always)]
fn next(text: &[u8], at: &mut usize) -> Option<u8> {
    loop {
        match *text.get(*at)? {
            byte if byte > b' ' => return Some(byte),
            b' ' | b'\n' | b'\t' | b'\r' => *at += 1,
            byte => return Some(byte),
        }
    }
}

#[inline(always)]
pub(super) fn scalar_end(text: &[u8], start: usize) -> Option<usize> {
    if *text.get(start)? == b'"' { string_end(text, start, &mut false) } else { literal_end(text, start) }
}

#[inline(always)]
fn string_end(text: &[u8], start: usize, has_escapes: &mut bool) -> Option<usize> {
    let at = plain_ascii_end(text, start + 1);
    if text.get(at) == Some(&b'"') { Some(at + 1) } else { unusual_string_end(text, at, has_escapes) }
}

#[inline(never)]
fn unusual_string_end(text: &[u8], mut at: usize, has_escapes: &mut bool) -> Option<usize> {
    loop {
        at = plain_ascii_end(text, at);
        match *text.get(at)? {
            b'"' => return Some(at + 1),
            other => *has_escapes |= other == b'\\',
        }
        at += match text[at..] {
            [b'\\', b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', ..] => 2,
            [b'\\', b'u', a, b, c, d, ..] if [a, b, c, d].iter().all(u8::is_ascii_hexdigit) => 6,
            [0x80..=0xff, ..] => text[at..].iter().take_while(|byte| !byte.is_ascii()).count(),
            _ => return None,
        };
    }
}

#[inline(always)]
fn literal_end(text: &[u8], start: usize) -> Option<usize> {
    let digits = |from: usize| {
        // The top bit of the first byte that is no digit, without a jump for each one before.
        let others = text[from..].first_chunk().map_or(0, |word| {
            let values = u64::from_le_bytes(*word) ^ 0x3030_3030_3030_3030;
            (values.wrapping_add(0x7676_7676_7676_7676) | values) & 0x8080_8080_8080_8080
        });
        let count = match others {
            0 => text[from..].iter().take_while(|byte| byte.is_ascii_digit()).count(),
            _ => others.trailing_zeros() as usize / 8,
        };
        (count > 0).then_some(from + count)
    };
    let mut at = match text[start..] {
        [b't', b'r', b'u', b'e', ..] | [b'n', b'u', b'l', b'l', ..] => return Some(start + 4),
        [b'f', b'a', b'l', b's', b'e', ..] => return Some(start + 5),
        [b'0', ..] => start + 1,
        [b'-', b'0', ..] => start + 2,
        [b'-', ..] => digits(start + 1)?,
        _ => digits(start)?,
    };
    if text.get(at) == Some(&b'.') {
        at = digits(at + 1)?;
    }
    match text[at..] {
        [b'e' | b'E', b'+' | b'-', ..] => digits(at + 2),
        [b'e' | b'E', ..] => digits(at + 1),
        _ => Some(at),
    }
}

const UNREAD: u32 = u32::MAX;
const INVALID: u32 = u32::MAX - 1;

#[derive(Default)]
struct Known {
    /// It also keeps another column from getting the same address.
    column: Option<Weak<dyn Array>>,
    roots: Vec<(u32, bool)>,
    index: Index,
}

thread_local! {
    /// Queries take many values out of one column, which is thus parsed once.
    static LAST: RefCell<Known> = RefCell::default();
}

/// The documents in a column of strings, each parsed when it is first asked for.
pub(super) struct Documents<'a> {
    texts: &'a StringViewArray,
    known: Known,
}

impl<'a> Documents<'a> {
    pub fn of(column: &'a ArrayRef) -> Self {
        let mut known = LAST.take();
        if !known.column.as_ref().is_some_and(|last| std::ptr::addr_eq(last.as_ptr(), Arc::as_ptr(column))) {
            known.column = Some(Arc::downgrade(column));
            known.roots.clear();
            known.roots.resize(column.len(), (UNREAD, false));
            known.index.nodes.clear();
        }
        Documents { texts: column.as_string_view(), known }
    }

    /// `None` for invalid JSON.
    #[inline(always)]
    pub fn get(&mut self, row: usize) -> Option<Value<'_>> {
        let (row, Known { roots, index, .. }) = (row.min(self.texts.len() - 1), &mut self.known);
        let text = self.texts.value(row);
        if roots[row].0 == UNREAD {
            if index.nodes.len() > NODES_MAX {
                roots.fill((UNREAD, false));
                index.nodes.clear();
            }
            roots[row] = (index.append(text.as_bytes()).unwrap_or(INVALID), index.has_escaped_keys);
        }
        let (at, has_escaped_keys) = roots[row];
        (at != INVALID).then_some(Value { text, nodes: &index.nodes, at, has_escaped_keys })
    }
}

impl Drop for Documents<'_> {
    fn drop(&mut self) {
        if self.known.index.nodes.capacity() <= 2 * NODES_MAX {
            LAST.set(std::mem::take(&mut self.known));
        }
    }
}
