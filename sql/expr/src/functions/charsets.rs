//! ENCODE and DECODE, in the six character sets that every Java has.

use super::{Function, function};
use crate::Expr;
use crate::kernel::{Call, Output, Pattern};
use flott_schema::{Error, ErrorCode};

pub(super) const FUNCTIONS: &[Function] = &[
    function("ENCODE", "STRING, STRING -> BYTES", encode).pattern::<Charset>(),
    function("DECODE", "BYTES, STRING -> STRING", decode).pattern::<Charset>(),
];

#[derive(Clone, Copy)]
enum Charset {
    Utf8,
    /// With its last character.
    Single(u8),
    /// Whether it is little-endian. `None` has a byte order mark.
    Utf16(Option<bool>),
}

impl Pattern for Charset {
    fn compile(name: &str, _: &[Expr]) -> Result<Self, Error> {
        Ok(match name.to_uppercase().replace(['-', '_'], "").as_str() {
            "UTF8" => Charset::Utf8,
            "USASCII" | "ASCII" => Charset::Single(0x7f),
            "ISO88591" | "LATIN1" => Charset::Single(0xff),
            "UTF16" => Charset::Utf16(None),
            "UTF16BE" => Charset::Utf16(Some(false)),
            "UTF16LE" => Charset::Utf16(Some(true)),
            _ => {
                return Err(ErrorCode::Unsupported
                    .error("this character set is not supported")
                    .with_remedy("use UTF-8, UTF-16, UTF-16BE, UTF-16LE, ISO-8859-1 or US-ASCII"));
            }
        })
    }
}

fn encode(call: &Call) -> Output {
    let (text, mut charsets) = (call.text(0), call.patterns::<Charset>(1));
    call.binaries(|row, out| {
        let text = text(row);
        match *charsets.get(row)? {
            Charset::Utf8 => out.extend(text.as_bytes()),
            Charset::Single(last) => out.extend(
                text.chars().map(|one| u8::try_from(one).ok().filter(|byte| *byte <= last).unwrap_or(b'?')),
            ),
            Charset::Utf16(is_little) => {
                let mark = (is_little.is_none() && !text.is_empty()).then_some(0xfeff);
                let bytes = if is_little == Some(true) { u16::to_le_bytes } else { u16::to_be_bytes };
                out.extend(mark.into_iter().chain(text.encode_utf16()).flat_map(bytes));
            }
        }
        Ok(Some(()))
    })
}

fn decode(call: &Call) -> Output {
    const UNKNOWN: char = char::REPLACEMENT_CHARACTER;
    let (bytes, mut charsets) = (call.bytes(0), call.patterns::<Charset>(1));
    call.texts(|row, out| {
        match *charsets.get(row)? {
            Charset::Utf8 => out.push_str(&String::from_utf8_lossy(bytes(row))),
            Charset::Single(last) => out.extend(
                bytes(row).iter().map(|byte| if *byte <= last { char::from(*byte) } else { UNKNOWN }),
            ),
            Charset::Utf16(is_little) => {
                let (is_little, bytes) = match (is_little, bytes(row)) {
                    (None, [0xff, 0xfe, rest @ ..]) => (true, rest),
                    (None, [0xfe, 0xff, rest @ ..]) => (false, rest),
                    (_, all) => (is_little == Some(true), all),
                };
                let ((pairs, odd), unit) =
                    (bytes.as_chunks(), if is_little { u16::from_le_bytes } else { u16::from_be_bytes });
                out.extend(
                    char::decode_utf16(pairs.iter().copied().map(unit)).map(|one| one.unwrap_or(UNKNOWN)),
                );
                out.extend(odd.first().map(|_| UNKNOWN));
            }
        }
        Ok(Some(()))
    })
}
