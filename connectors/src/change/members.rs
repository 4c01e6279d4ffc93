//! Splits a JSON object or list into its members without decoding them.
//!
//! Callers decode and validate the members they use. Unused members are skipped, however deeply nested.

use std::borrow::Cow;

use crate::bad_record::Undecodable;
use crate::json::Parser;

/// The members of an object or a list.
#[derive(Clone, Copy)]
pub struct Members<'a> {
    parser: Parser<'a>,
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
        let mut parser = Parser::new(text);
        if parser.take(open) {
            return Ok(Members { parser, close, is_first: true });
        }
        let shown: String = text.trim_ascii_start().chars().take(20).collect();
        Err(Undecodable(format!("{shown:?} where {what} of JSON begins")))
    }

    /// The name and the text of the next field.
    #[inline]
    pub fn next_field(&mut self) -> Result<Option<(Cow<'a, str>, &'a str)>, Undecodable> {
        if !self.advance()? {
            return Ok(None);
        }
        match self.parser.kept_string() {
            Ok(name) if self.parser.take(b':') => Ok(Some((name, self.cut()?))),
            _ => Err(cut_short()),
        }
    }

    /// The text of the next element.
    pub fn next_element(&mut self) -> Result<Option<&'a str>, Undecodable> {
        if self.advance()? { self.cut().map(Some) } else { Ok(None) }
    }

    /// Call after the last member. A second change in the same message must not be lost silently.
    pub fn end(mut self) -> Result<(), Undecodable> {
        self.parser.take(self.close);
        self.parser.peek().map_or(Ok(()), |_| Err(Undecodable("text follows the change".into())))
    }

    /// Advances to the next member, if any.
    #[inline]
    fn advance(&mut self) -> Result<bool, Undecodable> {
        if self.parser.peek() == Some(self.close) {
            return Ok(false);
        }
        if std::mem::take(&mut self.is_first) || self.parser.take(b',') { Ok(true) } else { Err(cut_short()) }
    }

    #[inline]
    fn cut(&mut self) -> Result<&'a str, Undecodable> {
        self.parser.skim().map_err(|_| cut_short())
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
    members.end().map(|()| found)
}

/// A quicker way to the [`fields`] of a tool's messages, which gets the same names each time.
pub trait Shortcut {
    /// Fills `found` and returns true, or leaves the object to [`fields`].
    fn cut<'a>(&mut self, object: &'a str, names: &[&str], found: &mut [Option<&'a str>]) -> bool;

    /// Gives what [`fields`] does.
    #[inline]
    fn fields<'a, const N: usize>(
        &mut self,
        object: &'a str,
        names: [&str; N],
    ) -> Result<[Option<&'a str>; N], Undecodable> {
        let mut found = [None; N];
        if self.cut(object, &names, &mut found) { Ok(found) } else { fields(object, names) }
    }
}

impl Shortcut for () {
    fn cut<'a>(&mut self, _object: &'a str, _names: &[&str], _found: &mut [Option<&'a str>]) -> bool {
        false
    }
}

#[cold]
fn cut_short() -> Undecodable {
    Undecodable("it is not JSON, or is truncated".into())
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
