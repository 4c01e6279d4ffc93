//! JSON messages.

use std::marker::PhantomData;

use derive_where::derive_where;
use serde::Serialize;
use serde::de::{DeserializeOwned, Error as _, IgnoredAny};

use flott_dataflow::batch::Record;
use flott_schema::{Error, Result};

use super::JsonEncoder;
use super::numbers::{parse_numbers, quote_words, short_year};
use super::place::{Refused, open_field, refused};
use super::quick;
use crate::bad_record::Undecodable;
use crate::file_sink::Encoder;
use crate::message::{MessageDecoder, MessageEncoder, MessageFormat, Taken};
use crate::respelled::refused_text;

/// Each message is a JSON value; a blank message yields no record. Numbers keep all digits that their types
/// can hold, and may be quoted; a float may be `NaN`, `Infinity` or `-Infinity`. Dates may use a format other
/// than their type's, such as `2024-01-31 09:05`. Values may be nested 127 levels deep.
///
/// ```
/// use flott_connectors::json::JsonMessages;
/// let clicks = JsonMessages::<(u64, String)>::new();
/// let batches_of_clicks = JsonMessages::<(u64, String)>::arrays();
/// ```
#[derive_where(Clone)]
pub struct JsonMessages<T> {
    holds: Holds,
    record: PhantomData<fn() -> T>,
}

/// The layout of a message.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Holds {
    Value,
    Values,
    Array,
}

impl<T> JsonMessages<T> {
    /// One record per message.
    pub fn new() -> Self {
        Self::holding(Holds::Value)
    }

    /// Any number of consecutive records per message, for example one per line.
    pub fn sequences() -> Self {
        Self::holding(Holds::Values)
    }

    /// An array of records per message. A single record needs no array, unless it is a list itself.
    pub fn arrays() -> Self {
        Self::holding(Holds::Array)
    }

    fn holding(holds: Holds) -> Self {
        JsonMessages { holds, record: PhantomData }
    }
}

impl<T> Default for JsonMessages<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T: Record> MessageFormat for JsonMessages<T> {
    type Record = T;
    type Decoder = JsonMessages<T>;

    fn decoder(&self) -> Result<JsonMessages<T>> {
        Ok(self.clone())
    }
}

impl<T: DeserializeOwned + 'static> MessageDecoder for JsonMessages<T> {
    type Record = T;

    #[inline]
    fn decode(&mut self, message: &[u8], records: &mut Vec<T>) -> Result<Taken, Undecodable> {
        if self.holds == Holds::Value
            && let Some(record) = quick::parse(message)
        {
            records.push(record);
            return Ok(Taken::Yes);
        }
        self.decode_any(message, records)
    }
}

impl<T: DeserializeOwned> JsonMessages<T> {
    #[inline(never)]
    fn decode_any(&self, message: &[u8], records: &mut Vec<T>) -> Result<Taken, Undecodable> {
        let text = without_mark(message);
        if text.iter().all(u8::is_ascii_whitespace) {
            return Ok(Taken::Yes);
        }
        match self.holds {
            Holds::Value => records.push(parse(text).map_err(|error| describe_single::<T>(&error, text))?),
            Holds::Values => {
                let before = records.len();
                parse_sequence(text, records).inspect_err(|_| records.truncate(before))?;
            }
            Holds::Array if text.trim_ascii_start().starts_with(b"[") => match parse_plain::<Vec<T>>(text) {
                Ok(all) => records.extend(all),
                Err(error) => {
                    let all = parse_elements(&quote_words(text));
                    records.extend(all.ok_or_else(|| describe::<Vec<T>>(&error, text))?);
                }
            },
            Holds::Array => records.push(parse(text).map_err(|error| describe::<T>(&error, text))?),
        }
        Ok(Taken::Yes)
    }
}

/// Strips the byte order mark that some programs prepend.
#[inline]
pub fn without_mark(message: &[u8]) -> &[u8] {
    message.strip_prefix(b"\xef\xbb\xbf").unwrap_or(message)
}

#[inline]
fn parse<T: DeserializeOwned>(text: &[u8]) -> Result<T, serde_json::Error> {
    parse_plain(text).or_else(|error| parse_numbers(text).ok_or(error))
}

#[inline]
fn parse_plain<T: DeserializeOwned>(text: &[u8]) -> Result<T, serde_json::Error> {
    quick::parse(text).map_or_else(|| parse_unusual(text), Ok)
}

/// Reads standard JSON that the fast path does not take.
pub fn parse_unusual<T: DeserializeOwned>(text: &[u8]) -> Result<T, serde_json::Error> {
    let value = serde_json::from_slice(text)?;
    short_year::<T>(text).map_or(Ok(value), |why| Err(serde_json::Error::custom(why)))
}

/// Reads consecutive values.
fn parse_sequence<T: DeserializeOwned>(text: &[u8], records: &mut Vec<T>) -> Result<(), Undecodable> {
    let (mut rest, mut count) = (text.trim_ascii_start(), 0);
    while !rest.is_empty() {
        count += 1;
        let standard = || {
            let mut values = serde_json::Deserializer::from_slice(rest).into_iter();
            let (record, end) = (values.next()?.ok()?, values.byte_offset());
            short_year::<T>(&rest[..end]).is_none().then_some((record, end))
        };
        let end = match quick::parse_first(rest).or_else(standard) {
            Some((record, end)) => {
                records.push(record);
                end
            }
            None => {
                let end = end_of_value(rest);
                let value = &rest[..end];
                records.push(parse(value).map_err(|error| {
                    let Undecodable(what) = describe::<T>(&error, value);
                    Undecodable(format!("value {count}: {what}"))
                })?);
                end
            }
        };
        rest = rest[end..].trim_ascii_start();
    }
    Ok(())
}

/// Reads array elements separately, so that one in an unusual format does not affect the others.
#[cold]
fn parse_elements<T: DeserializeOwned>(array: &[u8]) -> Option<Vec<T>> {
    let mut rest = array.trim_ascii().strip_prefix(b"[")?.strip_suffix(b"]")?.trim_ascii();
    let mut records = Vec::new();
    while !rest.is_empty() {
        let mut values = serde_json::Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (value, behind) = rest.split_at(values.byte_offset());
        records.push(parse(value).ok()?);
        rest = behind.trim_ascii_start();
        if let [_, ..] = rest {
            rest = rest.strip_prefix(b",")?.trim_ascii_start();
            rest.first()?;
        }
    }
    Some(records)
}

/// The end of the first value, or of its line if the value is not valid JSON (such as `NaN`).
#[cold]
fn end_of_value(text: &[u8]) -> usize {
    let mut values = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    match values.next() {
        Some(Ok(_)) => values.byte_offset(),
        _ => memchr::memchr(b'\n', text).unwrap_or(text.len()),
    }
}

/// Explains what is wrong with a single-record message, and how to fix it.
#[cold]
fn describe_single<T: DeserializeOwned>(error: &serde_json::Error, text: &[u8]) -> Undecodable {
    let Undecodable(what) = describe::<T>(error, text);
    let mut marks = text.iter().filter(|byte| !byte.is_ascii_whitespace());
    let hint = if what.contains(": trailing characters") {
        "; if messages hold several values, use JsonMessages::sequences()"
    } else if (marks.next(), marks.next()) == (Some(&b'['), Some(&b'{')) {
        "; if messages hold arrays of records, use JsonMessages::arrays()"
    } else {
        ""
    };
    Undecodable(format!("{what}{hint}"))
}

/// Reports which field is invalid, and why.
#[cold]
pub fn describe<T: DeserializeOwned>(error: &serde_json::Error, text: &[u8]) -> Undecodable {
    if let Err(error) = std::str::from_utf8(text) {
        return Undecodable::not_utf8(error);
    }
    if let Some(why) = short_year::<T>(text) {
        return Undecodable(why);
    }
    // Decoding may have stopped at a date that the fallback accepts; the real error is then further on.
    let value = match serde_json::from_slice(&quote_words(text)) {
        Ok(value) => value,
        Err(error) => return Undecodable(format!("{}: {}", column(&error), without_place(&error))),
    };
    let (place, what) = (column(error), without_place(error));
    let Some(Refused { field, text, why }) = refused::<T>(value) else {
        return Undecodable(format!("{place}: {what}"));
    };
    let place = match (field.is_empty(), why == what) {
        (true, true) => format!("{place}: "),
        (true, false) => String::new(),
        (false, true) => format!("field '{field}' ({place}): "),
        (false, false) => format!("field '{field}': "),
    };
    let hint = match why.starts_with("invalid type: null") {
        true => "; if it may be missing, make its type an Option",
        false => "",
    };
    Undecodable(format!("{place}{}{hint}", refused_text(&text.unwrap_or_default(), &why)))
}

fn column(error: &serde_json::Error) -> String {
    let line = if error.line() > 1 { format!("line {} ", error.line()) } else { String::new() };
    format!("{line}column {}", error.column())
}

/// An error's message without its line and column.
pub(crate) fn without_place(error: &serde_json::Error) -> String {
    let (text, place) = (error.to_string(), format!(" at line {} column {}", error.line(), error.column()));
    text.strip_suffix(&place).unwrap_or(&text).to_string()
}

impl<T: Serialize + 'static> MessageEncoder<T> for JsonMessages<T> {
    #[inline]
    fn encode(&mut self, record: &T, message: &mut Vec<u8>) -> Result<Taken> {
        if self.holds == Holds::Array {
            // A single-element list.
            write(&[record], message)?;
        } else {
            write(record, message)?;
        }
        Ok(Taken::Yes)
    }
}

/// Appends a value. On error, names the field and appends nothing.
#[inline]
pub fn write<T: Serialize>(value: &T, message: &mut Vec<u8>) -> Result<()> {
    if quick::write(value, message) {
        return Ok(());
    }
    let before = message.len();
    if let Err(error) = Encoder::encode(&mut JsonEncoder, std::slice::from_ref(value), true, message) {
        let error = name_field(error, &message[before..]);
        message.truncate(before);
        return Err(error);
    }
    // A message is not a line.
    message.pop();
    Ok(())
}

#[cold]
fn name_field(error: Error, written: &[u8]) -> Error {
    match open_field(written) {
        Some(field) => error.at(format!("field '{field}'")),
        None => error,
    }
}
