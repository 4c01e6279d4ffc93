//! Exceptions as Flink's Java clients read them: a Java-serialised object in Base64.
//!
//! The format is Java's *Object Serialization Stream Protocol*, version 5. The object is Flink's
//! `SerializedThrowable`, which represents exceptions whose class a client may lack. Non-Java clients read
//! the adjacent `class` and `stack-trace` fields.

use serde_json::{Value, json};

/// The class and its superclasses, with the serial versions that the format includes.
const THROWABLE: (&str, i64) = ("org.apache.flink.util.SerializedThrowable", 7_284_183_123_441_947_635);
const EXCEPTION: (&str, i64) = ("java.lang.Exception", -3_387_516_993_124_229_948);
const ROOT: (&str, i64) = ("java.lang.Throwable", -3_042_686_055_658_047_285);

/// Maximum string size; the length prefix has 16 bits.
const TEXT_BYTES_MAX: usize = 60_000;

// Protocol tags.
const HEADER: [u8; 4] = [0xac, 0xed, 0x00, 0x05];
const NULL: u8 = 0x70;
const CLASS: u8 = 0x72;
const OBJECT: u8 = 0x73;
const STRING: u8 = 0x74;
const END: u8 = 0x78;
const SERIALIZABLE: u8 = 0x02;
const WRITES_MORE: u8 = 0x01;

/// `{class, stack-trace, serialized-throwable}`. `trace` begins with the class and the message.
pub(in crate::rest) fn throwable(class: &str, trace: &str) -> Value {
    let first = trace.lines().next().unwrap_or_default();
    // Java prepends the class again.
    let message = first.strip_prefix(class).and_then(|rest| rest.strip_prefix(": ")).unwrap_or(first);
    json!({
        "class": class,
        "stack-trace": trace,
        "serialized-throwable": base64(&serialized(class, message, trace)),
    })
}

fn serialized(class: &str, message: &str, trace: &str) -> Vec<u8> {
    let mut out = HEADER.to_vec();
    out.push(OBJECT);
    describe(&mut out, THROWABLE, SERIALIZABLE, &["fullStringifiedStackTrace", "originalErrorClassName"]);
    describe(&mut out, EXCEPTION, SERIALIZABLE, &[]);
    describe(&mut out, ROOT, SERIALIZABLE | WRITES_MORE, &["detailMessage"]);
    out.push(NULL);
    // The fields, superclass first.
    string(&mut out, message);
    out.push(END);
    string(&mut out, trace);
    string(&mut out, class);
    out
}

/// Describes a class with string fields; unlisted fields are null.
fn describe(out: &mut Vec<u8>, (name, version): (&str, i64), flags: u8, fields: &[&str]) {
    out.push(CLASS);
    text(out, name);
    out.extend_from_slice(&version.to_be_bytes());
    out.push(flags);
    out.extend_from_slice(&(fields.len() as u16).to_be_bytes());
    for field in fields {
        out.push(b'L');
        text(out, field);
        string(out, "Ljava/lang/String;");
    }
    out.push(END);
}

fn string(out: &mut Vec<u8>, value: &str) {
    out.push(STRING);
    text(out, value);
}

/// Writes a length-prefixed string. Java encodes NUL and characters beyond 16 bits specially, so they become
/// question marks.
fn text(out: &mut Vec<u8>, value: &str) {
    let plain = |letter: char| if letter == '\0' || letter > '\u{ffff}' { '?' } else { letter };
    let mut value: String = value.chars().map(plain).collect();
    value.truncate(value.floor_char_boundary(TEXT_BYTES_MAX));
    out.extend_from_slice(&(value.len() as u16).to_be_bytes());
    out.extend_from_slice(value.as_bytes());
}

/// RFC 4648, with padding.
fn base64(bytes: &[u8]) -> String {
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut out = String::with_capacity(bytes.len().div_ceil(3) * 4);
    for three in bytes.chunks(3) {
        let byte = |index: usize| u32::from(three.get(index).copied().unwrap_or(0));
        let bits = byte(0) << 16 | byte(1) << 8 | byte(2);
        for place in 0..4 {
            let letter = LETTERS[(bits >> (18 - 6 * place)) as usize & 63];
            out.push(if place <= three.len() { char::from(letter) } else { '=' });
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base64_is_that_of_the_rfc() {
        let samples = [("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foobar", "Zm9vYmFy")];
        for (plain, encoded) in samples {
            assert_eq!(base64(plain.as_bytes()), encoded);
        }
    }

    #[test]
    fn texts_fit_and_have_nothing_that_java_writes_in_another_way() {
        let bytes = serialized("flott.Io", "a\0b\u{1f600}", &"\u{20ac}".repeat(TEXT_BYTES_MAX));
        assert!(bytes.starts_with(&HEADER) && bytes.windows(4).any(|four| four == b"a?b?"));
        assert!(bytes.len() < 2 * TEXT_BYTES_MAX);
    }
}
