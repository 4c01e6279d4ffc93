//! JSON's syntax. Numbers stay text, so decimals keep all their digits.

/// Limit on the nesting of a value that is skipped.
const DEPTH_MAX: usize = 128;

#[derive(Clone, Copy)]
pub struct Parser<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Parser<'a> {
    pub fn new(text: &'a str) -> Self {
        Parser { text, at: 0 }
    }

    #[cold]
    fn expected<T>(&self, what: &str) -> Result<T, String> {
        Err(match self.at < self.text.len() {
            true => format!("column {}: invalid JSON, expected {what}", self.at + 1),
            false => {
                format!("the JSON ends where {what} is expected; in a file, each record must be on one line")
            }
        })
    }

    #[inline]
    fn rest(&self) -> &'a [u8] {
        &self.text.as_bytes()[self.at..]
    }

    /// The next byte after white space.
    #[inline]
    pub fn peek(&mut self) -> Option<u8> {
        loop {
            match self.text.as_bytes().get(self.at) {
                Some(b' ' | b'\t' | b'\r' | b'\n') => self.at += 1,
                byte => return byte.copied(),
            }
        }
    }

    #[inline]
    fn take(&mut self, byte: u8) -> bool {
        let is_there = self.peek() == Some(byte);
        self.at += usize::from(is_there);
        is_there
    }

    /// Calls `item` for each member of an object or item of an array, depending on the brackets.
    #[inline]
    pub fn each(
        &mut self,
        [open, close]: [u8; 2],
        mut item: impl FnMut(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        if !self.take(open) {
            return self.expected(if open == b'{' { "an object" } else { "an array" });
        }
        if self.take(close) {
            return Ok(());
        }
        loop {
            item(self)?;
            if !self.take(b',') {
                return if self.take(close) { Ok(()) } else { self.expected("a comma or a closing bracket") };
            }
        }
    }

    /// A member's name and its colon.
    #[inline]
    pub fn name<'s>(&mut self, scratch: &'s mut String) -> Result<&'s str, String>
    where
        'a: 's,
    {
        let name = self.string(scratch)?;
        if self.take(b':') { Ok(name) } else { self.expected("a colon") }
    }

    #[inline]
    pub fn string<'s>(&mut self, scratch: &'s mut String) -> Result<&'s str, String>
    where
        'a: 's,
    {
        if !self.take(b'"') {
            return self.expected("a string in double quotes");
        }
        scratch.clear();
        loop {
            let rest = self.rest();
            let Some(len) = memchr::memchr2(b'"', b'\\', rest) else {
                self.at = self.text.len();
                return self.expected("a closing quote");
            };
            let piece = &self.text[self.at..self.at + len];
            self.at += len + 1;
            if rest[len] == b'"' && scratch.is_empty() {
                return Ok(piece);
            }
            scratch.push_str(piece);
            if rest[len] == b'"' {
                return Ok(scratch);
            }
            let Some((character, len)) = escaped(self.rest()) else {
                return self.expected("an escape sequence");
            };
            scratch.push(character);
            self.at += len;
        }
    }

    /// A number, `true`, `false` or `null`.
    #[inline]
    pub fn literal(&mut self) -> Result<&'a str, String> {
        let rest = self.rest();
        let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let others = rest[digits..]
            .iter()
            .take_while(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.'))
            .count();
        let literal = &self.text[self.at..self.at + digits + others];
        // Python writes NaN and Infinity without quotes.
        if (digits > 0 && others == 0)
            || matches!(literal, "null" | "true" | "false")
            || literal.parse::<f64>().is_ok()
        {
            self.at += literal.len();
            return Ok(literal);
        }
        self.expected("a value")
    }

    /// Checks the next value and returns its text.
    pub fn skip(&mut self, scratch: &mut String) -> Result<&'a str, String> {
        self.peek();
        let start = self.at;
        self.skip_within(0, scratch)?;
        Ok(&self.text[start..self.at])
    }

    fn skip_within(&mut self, depth: usize, scratch: &mut String) -> Result<(), String> {
        match self.peek() {
            _ if depth > DEPTH_MAX => Err(format!("the JSON is nested more than {DEPTH_MAX} levels deep")),
            Some(b'{') => self.each(*b"{}", |parser| {
                parser.name(scratch)?;
                parser.skip_within(depth + 1, scratch)
            }),
            Some(b'[') => self.each(*b"[]", |parser| parser.skip_within(depth + 1, scratch)),
            Some(b'"') => self.string(scratch).map(drop),
            _ => self.literal().map(drop),
        }
    }
}

/// The character that follows a backslash, and the bytes it takes.
fn escaped(rest: &[u8]) -> Option<(char, usize)> {
    let unit = |at: usize| {
        rest.get(at..at + 4)?
            .iter()
            .try_fold(0, |unit, digit| Some(unit << 4 | char::from(*digit).to_digit(16)?))
    };
    if *rest.first()? != b'u' {
        let at = b"\"\\/bfnrt".iter().position(|letter| *letter == rest[0])?;
        return Some((b"\"\\/\x08\x0c\n\r\t"[at].into(), 1));
    }
    Some(match (unit(1)?, rest.get(5..7), unit(7)) {
        (high @ 0xd800..0xdc00, Some(b"\\u"), Some(low @ 0xdc00..0xe000)) => {
            (char::from_u32(0x10000 + ((high - 0xd800) << 10) + low - 0xdc00)?, 11)
        }
        // Java turns half a surrogate pair into a question mark.
        (unit, ..) => (char::from_u32(unit).unwrap_or('?'), 5),
    })
}
