//! Splits a record into fields. It remembers which were quoted, because those are never the null literal.

use super::Csv;

#[derive(Default)]
pub struct Fields {
    /// The fields without quotes, concatenated.
    text: String,
    /// Where each field ends, and whether it was quoted.
    ends: Vec<(usize, bool)>,
    /// Whether the last line ended within quotes.
    pub is_open: bool,
}

impl Fields {
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    #[inline]
    pub fn get(&self, at: usize) -> Option<(&str, bool)> {
        let (end, is_quoted) = *self.ends.get(at)?;
        Some((&self.text[at.checked_sub(1).map_or(0, |before| self.ends[before].0)..end], is_quoted))
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> {
        (0..self.len()).filter_map(|at| Some(self.get(at)?.0))
    }

    /// Adds a line to the open record, or begins a new one.
    pub fn add(&mut self, csv: &Csv, mut rest: &str, terminator: &[u8]) -> Result<(), String> {
        let mut is_quoted = std::mem::take(&mut self.is_open);
        if !is_quoted {
            self.text.clear();
            self.ends.clear();
        }
        let is_padding = |character| character == ' ' && csv.delimiter != b' ';
        loop {
            if !is_quoted {
                rest = if csv.trims { rest.trim_start_matches(is_padding) } else { rest };
                is_quoted = csv.quote.is_some() && rest.bytes().next() == csv.quote;
                rest = &rest[usize::from(is_quoted)..];
            }
            let next = match csv.quote.filter(|_| is_quoted) {
                None => self.copy_until(csv.delimiter, csv.escape, rest),
                Some(quote) => {
                    let Some(after) = self.copy_until(quote, csv.escape, rest) else {
                        self.text.extend(terminator.iter().map(|byte| char::from(*byte)));
                        self.is_open = true;
                        return Ok(());
                    };
                    if let Some(after) = after.strip_prefix(char::from(quote)) {
                        self.text.push(quote.into());
                        rest = after;
                        continue;
                    }
                    let after = after.trim_start_matches(is_padding);
                    match after.chars().next() {
                        None => None,
                        Some(found) if found == char::from(csv.delimiter) => Some(&after[1..]),
                        Some(found) => return Err(self.after_quote(&csv.prefix, found)),
                    }
                }
            };
            self.ends.push((self.text.len(), std::mem::take(&mut is_quoted)));
            let Some(next) = next else { return Ok(()) };
            rest = next;
        }
    }

    #[cold]
    fn after_quote(&self, prefix: &str, found: char) -> String {
        let remedy = match found {
            ',' | ';' | '\t' | '|' => format!("set '{prefix}field-delimiter' = {found:?}"),
            _ => format!(
                "double the quotes within a field, or set '{prefix}escape-character' or '{prefix}disable-quote-character'"
            ),
        };
        format!("field {} has {found:?} after its closing quote; {remedy}", self.len() + 1)
    }

    /// Returns what follows `end`, if it occurs.
    #[inline]
    fn copy_until<'a>(&mut self, end: u8, escape: Option<u8>, mut rest: &'a str) -> Option<&'a str> {
        while let Some(at) = memchr::memchr2(end, escape.unwrap_or(end), rest.as_bytes()) {
            self.text.push_str(&rest[..at]);
            if rest.as_bytes()[at] == end {
                return Some(&rest[at + 1..]);
            }
            let mut after = rest[at + 1..].chars();
            self.text.extend(after.next().map(|escaped| match escaped {
                '0' => '\0',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                other => other,
            }));
            rest = after.as_str();
        }
        self.text.push_str(rest);
        None
    }
}
