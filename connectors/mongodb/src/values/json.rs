//! Extended JSON in the layout of Java's driver, which is what Flink puts into strings.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flott_schema::encoding::write_hex;
use flott_types::text;
use mongodb::bson::{Bson, RawBsonRef};

/// Servers store at most about 200 levels.
const DEPTH_MAX: u32 = 256;
const SHOWN_CHARS_MAX: usize = 200;
/// Relaxed JSON spells the dates from 1970 to 9999.
const SPELLED_MS: std::ops::Range<i64> = 0..253_402_300_800_000;

#[derive(Clone, Copy, PartialEq)]
pub enum Mode {
    /// Keeps each type.
    Canonical,
    /// Plain numbers, and dates as text.
    Relaxed,
}

/// The start of a value, for a message.
pub fn shown(value: RawBsonRef<'_>) -> String {
    let mut text = relaxed(value);
    if let Some((end, _)) = text.char_indices().nth(SHOWN_CHARS_MAX) {
        text.replace_range(end.., "...");
    }
    text
}

/// As much of a value as is well formed.
pub fn relaxed(value: RawBsonRef<'_>) -> String {
    let mut text = String::new();
    write(value, Mode::Relaxed, &mut text);
    text
}

/// `None` if the value is malformed.
pub fn write(value: RawBsonRef<'_>, mode: Mode, out: &mut String) -> Option<()> {
    nested(value, mode, 0, out)
}

fn nested(value: RawBsonRef<'_>, mode: Mode, depth: u32, out: &mut String) -> Option<()> {
    let (depth, is_relaxed) = ((depth < DEPTH_MAX).then_some(depth + 1)?, mode == Mode::Relaxed);
    match value {
        RawBsonRef::String(text) => quoted(text, out),
        RawBsonRef::Document(document) => {
            out.push('{');
            for (at, field) in document.iter().enumerate() {
                let (name, value) = field.ok()?;
                out.push_str(if at > 0 { ", " } else { "" });
                quoted(name.as_str(), out);
                out.push_str(": ");
                nested(value, mode, depth, out)?;
            }
            out.push('}');
        }
        RawBsonRef::Array(items) => {
            out.push('[');
            for (at, item) in items.into_iter().enumerate() {
                out.push_str(if at > 0 { ", " } else { "" });
                nested(item.ok()?, mode, depth, out)?;
            }
            out.push(']');
        }
        RawBsonRef::Null => out.push_str("null"),
        RawBsonRef::Boolean(value) => write!(out, "{value}").ok()?,
        RawBsonRef::Int32(value) if is_relaxed => text::write_integer(value.into(), out),
        RawBsonRef::Int64(value) if is_relaxed => text::write_integer(value, out),
        RawBsonRef::Double(value) if is_relaxed && value.is_finite() => text::write_double(value, out),
        RawBsonRef::Int32(value) => write!(out, r#"{{"$numberInt": "{value}"}}"#).ok()?,
        RawBsonRef::Int64(value) => write!(out, r#"{{"$numberLong": "{value}"}}"#).ok()?,
        RawBsonRef::Double(value) => {
            out.push_str(r#"{"$numberDouble": ""#);
            text::write_double(value, out);
            out.push_str("\"}");
        }
        RawBsonRef::Decimal128(value) => write!(out, r#"{{"$numberDecimal": "{value}"}}"#).ok()?,
        RawBsonRef::DateTime(time) if is_relaxed && SPELLED_MS.contains(&time.timestamp_millis()) => {
            out.push_str(r#"{"$date": ""#);
            write_instant(time.timestamp_millis(), 0, out)?;
            out.push_str("\"}");
        }
        RawBsonRef::DateTime(time) => {
            write!(out, r#"{{"$date": {{"$numberLong": "{}"}}}}"#, time.timestamp_millis()).ok()?
        }
        RawBsonRef::Timestamp(time) => {
            write!(out, r#"{{"$timestamp": {{"t": {}, "i": {}}}}}"#, time.time, time.increment).ok()?
        }
        RawBsonRef::ObjectId(id) => {
            out.push_str(r#"{"$oid": ""#);
            write_hex(&id.bytes(), out);
            out.push_str("\"}");
        }
        RawBsonRef::Binary(binary) => {
            out.push_str(r#"{"$binary": {"base64": ""#);
            STANDARD.encode_string(binary.bytes, out);
            write!(out, r#"", "subType": "{:02X}"}}}}"#, u8::from(binary.subtype)).ok()?;
        }
        RawBsonRef::RegularExpression(regex) => {
            out.push_str(r#"{"$regularExpression": {"pattern": "#);
            quoted(regex.pattern.as_str(), out);
            out.push_str(r#", "options": "#);
            quoted(regex.options.as_str(), out);
            out.push_str("}}");
        }
        RawBsonRef::Symbol(text) | RawBsonRef::JavaScriptCode(text) => {
            out.push_str(if matches!(value, RawBsonRef::Symbol(_)) {
                r#"{"$symbol": "#
            } else {
                r#"{"$code": "#
            });
            quoted(text, out);
            out.push('}');
        }
        RawBsonRef::JavaScriptCodeWithScope(code) => {
            out.push_str(r#"{"$code": "#);
            quoted(code.code, out);
            out.push_str(r#", "$scope": "#);
            nested(RawBsonRef::Document(code.scope), mode, depth, out)?;
            out.push('}');
        }
        RawBsonRef::Undefined => out.push_str(r#"{"$undefined": true}"#),
        RawBsonRef::MinKey => out.push_str(r#"{"$minKey": 1}"#),
        RawBsonRef::MaxKey => out.push_str(r#"{"$maxKey": 1}"#),
        RawBsonRef::DbPointer(_) => {
            let pointer = pointer(value)?;
            out.push_str(r#"{"$dbPointer": {"$ref": "#);
            quoted(&pointer.0, out);
            write!(out, r#", "$id": {{"$oid": "{}"}}}}}}"#, pointer.1).ok()?;
        }
    }
    Some(())
}

/// The namespace and id of a `DBPointer`, which the driver shows only to serializers.
pub fn pointer(value: RawBsonRef<'_>) -> Option<(String, String)> {
    let json = serde_json::to_value(Bson::try_from(value).ok()?).ok()?;
    let part = |path: &str| Some(json.pointer(path)?.as_str()?.to_string());
    part("/$dbPointer/$ref").zip(part("/$dbPointer/$id/$oid"))
}

fn quoted(text: &str, out: &mut String) {
    out.push('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => out.extend(['\\', character]),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            _ if character.is_control() => _ = write!(out, "\\u{:04x}", u32::from(character)),
            _ => out.push(character),
        }
    }
    out.push('"');
}

/// Writes `2024-02-29T12:00:00.25+08:00`. `offset` is in seconds.
pub fn write_instant(ms: i64, offset: i64, out: &mut String) -> Option<()> {
    text::write_timestamp(ms.checked_add(offset * 1000)?, 3, 'T', out);
    out.truncate(out.trim_end_matches('0').trim_end_matches('.').len());
    let (sign, minutes) = (if offset < 0 { '-' } else { '+' }, offset.abs() / 60);
    match offset {
        0 => write!(out, "Z").ok(),
        _ => write!(out, "{sign}{:02}:{:02}", minutes / 60, minutes % 60).ok(),
    }
}
