//! Splits lines into fields, for files, messages and SQL tables.
//!
//! A line is copied once, and its fields are ranges of the copy. Only a field whose text differs from what is
//! written, as with doubled quotes, is copied again.

use std::str::Utf8Error;

use csv::StringRecord;

use crate::files::Line;

/// The characters that structure a line.
#[derive(Clone, Copy, Debug)]
pub struct Dialect {
    /// Between fields.
    pub delimiter: char,
    /// Around a field; doubled within it.
    pub quote: Option<char>,
    /// Before a character that would have a meaning. It differs from the other two.
    pub escape: Option<char>,
    /// Whether spaces before a field are skipped.
    pub is_spaced: bool,
    /// Flink's rules: escapes also work outside quotes and include `\n`, and only spaces may follow a closing quote.
    /// Otherwise, what follows it belongs to the field.
    pub is_flinks: bool,
}

/// A character after a closing quote that is not the delimiter.
#[derive(Debug)]
pub struct Stray(pub char);

/// The fields of the current record.
#[derive(Default)]
pub struct Fields {
    text: String,
    /// Where each field starts and ends in `text`, and whether it was quoted.
    ranges: Vec<(usize, usize, bool)>,
    /// The start of a quoted field that the last line did not close.
    open: Option<usize>,
    not_utf8: Option<Utf8Error>,
    spared: Option<String>,
}

impl Fields {
    /// A field without quotes that equals `spared` keeps its escapes, as the null literal `\N` must.
    #[doc(hidden)]
    pub fn sparing(spared: Option<String>) -> Self {
        Fields { spared, ..Fields::default() }
    }

    /// The number of fields.
    #[inline]
    pub fn count(&self) -> usize {
        self.ranges.len()
    }

    /// A field without its quotes, and whether it had any.
    #[inline]
    pub fn get(&self, at: usize) -> Option<(&str, bool)> {
        self.ranges.get(at).map(|&(start, end, is_quoted)| (&self.text[start..end], is_quoted))
    }

    /// The fields without their quotes.
    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.ranges.iter().map(|&(start, end, _)| &self.text[start..end])
    }

    /// Whether the record continues on the next line.
    #[inline]
    pub fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Gives up an open record.
    pub fn reset(&mut self) {
        self.open = None;
    }

    /// Adds a line to the open record, or begins a new one.
    pub fn add(&mut self, dialect: &Dialect, mut rest: &str, terminator: &[u8]) -> Result<(), Stray> {
        match self.open.take() {
            Some(start) => match self.copy_quoted(dialect, start, rest, terminator)? {
                Some(next) => rest = next,
                None => return Ok(()),
            },
            None => {
                self.text.clear();
                self.ranges.clear();
                self.not_utf8 = None;
            }
        }
        self.text.push_str(rest);
        let end = self.text.len();
        let delimiter = lead(dialect.delimiter);
        let bare_escape = dialect.escape.filter(|_| dialect.is_flinks);
        let bare_stop = bare_escape.map_or(delimiter, lead);
        let quote = dialect.quote.map(lead);
        let is_ascii = (delimiter | quote.unwrap_or(0)).is_ascii();
        loop {
            rest = if dialect.is_spaced { rest.trim_start_matches(' ') } else { rest };
            let (start, bytes) = (end - rest.len(), rest.as_bytes());
            // The length of the field as written, unless it must be copied.
            let verbatim = match quote {
                _ if !is_ascii => None,
                Some(quote) if bytes.first() == Some(&quote) => {
                    let len = 1 + find(&bytes[1..], quote, dialect.escape.map_or(quote, lead));
                    (bytes.get(len) == Some(&quote)).then_some((len + 1, true))
                }
                _ => Some((find(bytes, delimiter, bare_stop), false)),
            };
            let next = match verbatim.filter(|(len, _)| bytes.get(*len).is_none_or(|byte| *byte == delimiter))
            {
                Some((len, is_quoted)) => {
                    let quotes = usize::from(is_quoted);
                    self.ranges.push((start + quotes, start + len - quotes, is_quoted));
                    rest.get(len + 1..)
                }
                None => self.copy_field(dialect, rest, terminator)?,
            };
            let Some(next) = next else { return Ok(()) };
            rest = next;
        }
    }

    /// Like [`Self::add`], for a line that may not be UTF-8 and a dialect other than Flink's. Returns whether the
    /// record is complete. A bad line is split too, so that the next record begins in the right place.
    #[inline]
    pub(super) fn add_line(&mut self, dialect: &Dialect, line: Line<'_>) -> bool {
        // Files that were concatenated have byte order marks between their records.
        let bytes =
            line.bytes.strip_prefix(b"\xef\xbb\xbf").filter(|_| !self.is_open()).unwrap_or(line.bytes);
        let terminator: &[u8] = if line.terminator.is_empty() { b"\n" } else { line.terminator };
        // Only Flink's dialect has strays.
        match std::str::from_utf8(bytes) {
            Ok(text) => _ = self.add(dialect, text, terminator),
            Err(error) => {
                _ = self.add(dialect, &String::from_utf8_lossy(bytes), terminator);
                self.not_utf8.get_or_insert(error);
            }
        }
        !self.is_open()
    }

    /// Whether all lines of the record were UTF-8.
    #[inline]
    pub(super) fn check_utf8(&self) -> Result<(), Utf8Error> {
        self.not_utf8.map_or(Ok(()), Err)
    }

    /// Puts the fields of a whole record into `record`.
    pub(super) fn take(&self, record: &mut StringRecord) -> Result<(), Utf8Error> {
        record.clear();
        self.check_utf8().map(|()| self.iter().for_each(|field| record.push_field(field)))
    }

    /// Returns the next field's start, if the line has one.
    #[inline(never)]
    fn copy_field<'a>(
        &mut self,
        dialect: &Dialect,
        rest: &'a str,
        terminator: &[u8],
    ) -> Result<Option<&'a str>, Stray> {
        let start = self.text.len();
        if let Some(inner) = dialect.quote.and_then(|quote| rest.strip_prefix(quote)) {
            return self.copy_quoted(dialect, start, inner, terminator);
        }
        let is_spared =
            self.spared.as_deref().is_some_and(|spared| rest.split(dialect.delimiter).next() == Some(spared));
        let escape = dialect.escape.filter(|_| dialect.is_flinks && !is_spared);
        let next = self.copy_until(dialect.delimiter, escape, dialect.is_flinks, rest);
        self.ranges.push((start, self.text.len(), false));
        Ok(next)
    }

    /// Continues the field at `start` of the text from within its quotes.
    fn copy_quoted<'a>(
        &mut self,
        dialect: &Dialect,
        start: usize,
        mut rest: &'a str,
        terminator: &[u8],
    ) -> Result<Option<&'a str>, Stray> {
        let (quote, delimiter) = (dialect.quote.unwrap_or('"'), dialect.delimiter);
        let after = loop {
            let Some(after) = self.copy_until(quote, dialect.escape, dialect.is_flinks, rest) else {
                self.text.extend(terminator.iter().map(|byte| char::from(*byte)));
                self.open = Some(start);
                return Ok(None);
            };
            let Some(more) = after.strip_prefix(quote) else { break after };
            self.text.push(quote);
            rest = more;
        };
        let next = if dialect.is_flinks {
            let mut after = after.trim_start_matches(|one| one == ' ' && delimiter != ' ').chars();
            match after.next() {
                Some(found) if found != delimiter => return Err(Stray(found)),
                found => found.map(|_| after.as_str()),
            }
        } else {
            self.copy_until(delimiter, None, false, after)
        };
        self.ranges.push((start, self.text.len(), true));
        Ok(next)
    }

    /// Returns what follows `end`, if it occurs.
    #[inline]
    fn copy_until<'a>(
        &mut self,
        end: char,
        escape: Option<char>,
        has_letters: bool,
        mut rest: &'a str,
    ) -> Option<&'a str> {
        let stops = (lead(end), lead(escape.unwrap_or(end)));
        loop {
            let (plain, after) = rest.split_at(find(rest.as_bytes(), stops.0, stops.1));
            self.text.push_str(plain);
            let mut after = after.chars();
            match after.next()? {
                found if found == end => return Some(after.as_str()),
                found if Some(found) == escape => self.text.push(match after.next()? {
                    '0' if has_letters => '\0',
                    'n' if has_letters => '\n',
                    'r' if has_letters => '\r',
                    't' if has_letters => '\t',
                    other => other,
                }),
                // Another character with the same first byte.
                found => self.text.push(found),
            }
            rest = after.as_str();
        }
    }
}

/// The first byte of a character. It never occurs within another one.
#[inline]
fn lead(character: char) -> u8 {
    character.encode_utf8(&mut [0; 4]).as_bytes()[0]
}

/// The position of the first of two bytes, or else the length. Most fields end sooner than a call of `memchr`
/// would pay off.
#[inline]
fn find(bytes: &[u8], one: u8, other: u8) -> usize {
    const ONES: u64 = u64::MAX / 255;
    const INLINE_BYTES: usize = 24;
    let mut at = 0;
    while let Some(word) = bytes[at..].first_chunk() {
        if at == INLINE_BYTES {
            return memchr::memchr2(one, other, &bytes[at..]).map_or(bytes.len(), |len| at + len);
        }
        // A borrow only reaches bytes after a match.
        let matches = |byte: u8| {
            let difference = u64::from_le_bytes(*word) ^ (ONES * u64::from(byte));
            difference.wrapping_sub(ONES) & !difference & (ONES * 0x80)
        };
        match matches(one) | matches(other) {
            0 => at += 8,
            bits => return at + bits.trailing_zeros() as usize / 8,
        }
    }
    bytes[at..].iter().position(|byte| *byte == one || *byte == other).map_or(bytes.len(), |len| at + len)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const PLAIN: Dialect =
        Dialect { delimiter: ',', quote: Some('"'), escape: None, is_spaced: false, is_flinks: false };

    /// The first record of a text; `None` if it is refused or not closed.
    fn split(dialect: &Dialect, text: &str) -> Option<Vec<String>> {
        let mut fields = Fields::default();
        for line in text.split('\n') {
            fields.add(dialect, line, b"\n").ok()?;
            if !fields.is_open() {
                return Some(fields.iter().map(String::from).collect());
            }
        }
        None
    }

    #[test]
    fn blanks_behind_delimiters_are_left_out_and_others_stay() {
        let spaced = Dialect { is_spaced: true, ..PLAIN };
        assert_eq!(
            split(&spaced, r#" 7, "a, ""b"", c", d e ,  "", x"#).unwrap(),
            ["7", r#"a, "b", c"#, "d e ", "", "x"]
        );
        assert_eq!(split(&spaced, "\"\n still, text\", a").unwrap(), ["\n still, text", "a"]);
    }

    #[test]
    fn flinks_dialect_has_more_escapes_and_no_text_after_quotes() {
        let (plain, line) = (Dialect { escape: Some('\\'), ..PLAIN }, r#"a\,b,"\n" ,"#);
        let flinks = Dialect { is_flinks: true, ..plain };
        assert_eq!(split(&plain, line).unwrap(), ["a\\", "b", "n ", ""]);
        assert_eq!(split(&flinks, line).unwrap(), ["a,b", "\n", ""]);
        assert_eq!(split(&flinks, r#""a"b"#), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 1000, rng_seed: RngSeed::Fixed(7), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn it_agrees_with_the_csv_crate(text in r#"[a,"]([n,"" \\ä\n-]|,"|",|[a-z]{7,40}){0,16}"#, escapes: bool) {
            let escape = escapes.then_some(b'\\');
            let mut reader = csv::ReaderBuilder::new().has_headers(false).escape(escape).from_reader(text.as_bytes());
            let expected = reader.records().next().unwrap().unwrap();
            if let Some(fields) = split(&Dialect { escape: escape.map(char::from), ..PLAIN }, &text) {
                prop_assert_eq!(fields, expected.iter().collect::<Vec<_>>());
            }
        }

        #[test]
        fn wide_marks_work_like_narrow_ones(text in r#"[n,"" \\¢\n]{0,30}"#, is_flinks: bool, is_spaced: bool, wide_marks in 1..8) {
            // All begin with the same byte as the cent sign.
            let wide = |one| match one {
                ',' if wide_marks & 1 != 0 => '§',
                '"' if wide_marks & 2 != 0 => '«',
                '\\' if wide_marks & 4 != 0 => '¬',
                other => other,
            };
            let widen = |text: &String| text.chars().map(wide).collect::<String>();
            let narrow = Dialect { escape: Some('\\'), is_flinks, is_spaced, ..PLAIN };
            let dialect = Dialect { delimiter: wide(','), quote: Some(wide('"')), escape: Some(wide('\\')), ..narrow };
            let expected = split(&narrow, &text).map(|fields| fields.iter().map(widen).collect::<Vec<_>>());
            prop_assert_eq!(split(&dialect, &widen(&text)), expected);
        }
    }
}
