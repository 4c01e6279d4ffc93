//! Hashes and encodings.

use std::fmt::Write;

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};
use flott_schema::encoding::{read_hex, write_hex};
use md5::Md5;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

use super::{Function, function};
use crate::kernel::{Call, Cell, Output};

const TO_TEXT: &str = "STRING -> STRING | BYTES -> STRING";
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

pub(super) const FUNCTIONS: &[Function] = &[
    function("MD5", TO_TEXT, |call| encode(call, hash::<Md5>)).costly(),
    function("SHA224", TO_TEXT, |call| encode(call, hash::<Sha224>)).costly(),
    function("SHA256", TO_TEXT, |call| encode(call, hash::<Sha256>)).costly(),
    function("SHA384", TO_TEXT, |call| encode(call, hash::<Sha384>)).costly(),
    function("SHA512", TO_TEXT, |call| encode(call, hash::<Sha512>)).costly(),
    function("SHA2", "STRING, INTEGER -> STRING", sha2).costly().fallible(),
    function("TO_BASE64", TO_TEXT, |call| encode(call, |bytes, out| BASE64.encode_string(bytes, out))),
    function("FROM_BASE64", TO_TEXT, |call| {
        decode(call, |text, out| BASE64.decode_vec(text, out).map(Some).map_err(|_| "the text is not Base64"))
    })
    .fallible(),
    function("HEX", "INTEGER -> STRING | STRING -> STRING", hex),
    function("UNHEX", "STRING -> BYTES", |call| {
        let text = call.bytes(0);
        call.binaries(|row, out| {
            // Flink reads a digit without a partner as 0.
            let (odd, pairs) = text(row).split_at(text(row).len() % 2);
            out.extend(odd.iter().map(|_| 0));
            Ok(read_hex(pairs, out).filter(|()| odd.iter().all(u8::is_ascii_hexdigit)))
        })
    }),
    function("BIN", "INTEGER -> STRING", |call| {
        let value = call.number::<i64>(0);
        call.texts(|row, out| Ok(write!(out, "{:b}", value(row)).ok()))
    }),
    function("URL_ENCODE", "STRING -> STRING", |call| encode(call, url_encode)).costly(),
    function("URL_DECODE", "STRING -> STRING", |call| decode(call, |text, out| Ok(url_decode(text, out))))
        .costly(),
];

fn write_upper_hex(bytes: &[u8], out: &mut String) {
    let start = out.len();
    write_hex(bytes, out);
    out[start..].make_ascii_uppercase();
}

fn encode(call: &Call, write: impl Fn(&[u8], &mut String)) -> Output {
    let bytes = call.bytes(0);
    call.texts(|row, out| {
        write(bytes(row), out);
        Ok(Some(()))
    })
}

fn decode(call: &Call, read: impl Fn(&[u8], &mut Vec<u8>) -> Cell<()>) -> Output {
    let (text, mut bytes) = (call.bytes(0), Vec::new());
    call.texts(|row, out| {
        bytes.clear();
        Ok(read(text(row), &mut bytes)?.map(|()| out.push_str(&String::from_utf8_lossy(&bytes))))
    })
}

fn hash<D: Digest>(bytes: &[u8], out: &mut String) {
    write_hex(&D::digest(bytes), out);
}

fn sha2(call: &Call) -> Output {
    let (bytes, bits) = (call.bytes(0), call.number::<i64>(1));
    call.texts(|row, out| {
        match bits(row) {
            224 => hash::<Sha224>(bytes(row), out),
            256 => hash::<Sha256>(bytes(row), out),
            384 => hash::<Sha384>(bytes(row), out),
            512 => hash::<Sha512>(bytes(row), out),
            _ => return Err("the length must be 224, 256, 384 or 512"),
        }
        Ok(Some(()))
    })
}

fn hex(call: &Call) -> Output {
    if !call.args[0].ty.is_integer() {
        return encode(call, write_upper_hex);
    }
    let value = call.number::<i64>(0);
    call.texts(|row, out| Ok(write!(out, "{:X}", value(row)).ok()))
}

fn url_encode(bytes: &[u8], out: &mut String) {
    for &byte in bytes {
        match byte {
            b' ' => out.push('+'),
            _ if byte.is_ascii_alphanumeric() || b".-*_".contains(&byte) => out.push(byte.into()),
            _ => {
                out.push('%');
                write_upper_hex(&[byte], out);
            }
        }
    }
}

fn url_decode(mut text: &[u8], out: &mut Vec<u8>) -> Option<()> {
    while let Some(&byte) = text.split_off_first() {
        match byte {
            b'%' => read_hex(text.split_off(..2)?, out)?,
            b'+' => out.push(b' '),
            _ => out.push(byte),
        }
    }
    Some(())
}
