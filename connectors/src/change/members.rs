//! Splits a JSON object or list into its members without decoding them.
//!
//! Callers decode and validate the members they use. Unused members are skipped, however deeply nested.

use std::borrow::Cow;

use crate::bad_record::Undecodable;

/// Bare literals; Java writes the last two.
const WORDS: [&[u8]; 5] = [b"true", b"false", b"null", b"NaN", b"Infinity"];

/// The members of an object or a list.
#[derive(Clone, Copy)]
pub struct Members<'a> {
    /// The input after the last member read.
    rest: &'a str,
    close: u8,
    is_first: bool,
}

impl<'a> Members<'a> {
    /// Iterates over an object.
    pub fn of_object(text: &'a str) -> Result<Self, Undecodable> {
        Self::open(text, b'{', b'}', "an object")
    }

    /// Iterates over a list.
    pub fn of_list(text: &'a str) -> Result<Self, Undecodable> {
        Self::open(text, b'[', b']', "a list")
    }

    fn open(text: &'a str, open: u8, close: u8, what: &str) -> Result<Self, Undecodable> {
        let text = text.trim_ascii_start();
        match text.as_bytes().first() {
            Some(first) if *first == open => Ok(Members { rest: &text[1..], close, is_first: true }),
            _ => {
                let shown: String = text.chars().take(20).collect();
                Err(Undecodable(format!("{shown:?} where {what} of JSON begins")))
            }
        }
    }

    /// The name and the text of the next field.
    #[inline]
    pub fn next_field(&mut self) -> Result<Option<(Cow<'a, str>, &'a str)>, Undecodable> {
        if !self.advance()? {
            return Ok(None);
        }
        let name = self.cut()?;
        if !name.starts_with('"') {
            return Err(cut_short());
        }
        let name = unquote(name)?;
        self.rest = self.rest.trim_ascii_start().strip_prefix(':').ok_or_else(cut_short)?.trim_ascii_start();
        Ok(Some((name, self.cut()?)))
    }

    /// The text of the next element.
    pub fn next_element(&mut self) -> Result<Option<&'a str>, Undecodable> {
        if self.advance()? { self.cut().map(Some) } else { Ok(None) }
    }

    /// Advances to the next member, if any.
    #[inline]
    fn advance(&mut self) -> Result<bool, Undecodable> {
        let rest = self.rest.trim_ascii_start();
        let is_first = std::mem::replace(&mut self.is_first, false);
        match rest.as_bytes().first() {
            Some(byte) if *byte == self.close => Ok(false),
            Some(b',') if !is_first => {
                self.rest = rest[1..].trim_ascii_start();
                Ok(true)
            }
            Some(_) if is_first => {
                self.rest = rest;
                Ok(true)
            }
            _ => Err(cut_short()),
        }
    }

    /// Consumes the next value.
    #[inline]
    fn cut(&mut self) -> Result<&'a str, Undecodable> {
        let cut = value_len(self.rest.as_bytes()).and_then(|len| self.rest.split_at_checked(len));
        let (value, rest) = cut.ok_or_else(cut_short)?;
        self.rest = rest;
        Ok(value)
    }
}

/// Extracts the named fields of an object, in the order of `names`. Null becomes `None`.
#[inline]
pub fn fields<'a, const N: usize>(
    object: &'a str,
    names: [&str; N],
) -> Result<[Option<&'a str>; N], Undecodable> {
    let (mut found, mut members) = ([None; N], Members::of_object(object)?);
    while let Some((name, raw)) = members.next_field()? {
        if let Some(at) = names.iter().position(|own| *own == name) {
            found[at] = not_null(raw);
        }
    }
    Ok(found)
}

#[cold]
fn cut_short() -> Undecodable {
    Undecodable("it is not JSON, or is truncated".into())
}

/// The length of the value at the start of `text`.
#[inline]
fn value_len(text: &[u8]) -> Option<usize> {
    match text.first()? {
        b'"' => string_len(text),
        b'{' | b'[' => {
            let (mut at, mut depth) = (0, 0usize);
            loop {
                match text.get(at)? {
                    b'"' => {
                        at += string_len(&text[at..])?;
                        continue;
                    }
                    b'{' | b'[' => depth += 1,
                    b'}' | b']' if depth == 1 => return Some(at + 1),
                    b'}' | b']' => depth -= 1,
                    _ => {}
                }
                at += 1;
            }
        }
        _ => {
            let is_end = |byte: &u8| matches!(byte, b',' | b'}' | b']' | b':') || byte.is_ascii_whitespace();
            let word = &text[..text.iter().position(is_end).unwrap_or(text.len())];
            let is_value = matches!(word.first()?, b'0'..=b'9' | b'-') || WORDS.contains(&word);
            is_value.then_some(word.len())
        }
    }
}

/// The length of the string at the start of `text`, including quotes.
#[inline]
fn string_len(text: &[u8]) -> Option<usize> {
    let mut at = 1;
    loop {
        at += memchr::memchr2(b'"', b'\\', text.get(at..)?)?;
        if text[at] == b'"' {
            return Some(at + 1);
        }
        at += 2;
    }
}

/// Unquotes a string; other values are returned as is.
#[inline]
pub fn unquote(raw: &str) -> Result<Cow<'_, str>, Undecodable> {
    let Some(inner) = raw.strip_prefix('"').and_then(|raw| raw.strip_suffix('"')) else {
        return Ok(Cow::Borrowed(raw));
    };
    if memchr::memchr(b'\\', inner.as_bytes()).is_none() {
        return Ok(Cow::Borrowed(inner));
    }
    serde_json::from_str(raw).map(Cow::Owned).map_err(|error| Undecodable(format!("a bad text: {error}")))
}

/// The text of a field, unless it is null.
pub fn not_null(raw: &str) -> Option<&str> {
    (raw != "null").then_some(raw)
}

/// Finds a field by name.
pub fn find<'a>(object: &'a str, name: &str) -> Result<Option<&'a str>, Undecodable> {
    let mut members = Members::of_object(object)?;
    while let Some((found, raw)) = members.next_field()? {
        if found == name {
            return Ok(Some(raw));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn fields(text: &str) -> Result<Vec<(String, String)>, Undecodable> {
        let (mut members, mut fields) = (Members::of_object(text)?, Vec::new());
        while let Some((name, raw)) = members.next_field()? {
            fields.push((name.into_owned(), raw.to_string()));
        }
        Ok(fields)
    }

    #[test]
    fn an_object_is_cut_into_its_fields() {
        let text = r#" { "a" : 1 ,"b\u0062":[{"}":"\"]"}], "c":null,"d":{"e":{}} } "#;
        let expected = [("a", "1"), ("bb", r#"[{"}":"\"]"}]"#), ("c", "null"), ("d", r#"{"e":{}}"#)];
        assert_eq!(fields(text).unwrap(), expected.map(|(name, raw)| (name.to_string(), raw.to_string())));
        assert_eq!(fields("{}").unwrap(), []);
        for text in [
            "",
            "7",
            "{",
            "{\"a\"",
            "{\"a\":",
            "{\"a\":1",
            "{\"a\":\"",
            "{a:1}",
            "{\"a\":[}",
            "{,}",
            "{\"a\":1 2}",
            "{\"a\":b}",
        ] {
            assert!(fields(text).is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn no_text_makes_it_panic(text in r#"\{["\\{}\[\],:a1ä ]{0,40}"#) {
            let _ = fields(&text);
        }
    }
}
