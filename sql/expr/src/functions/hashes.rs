//! SHA-1, and Java's hash codes.

use flott_schema::encoding::write_hex;
use flott_types::Type;

use super::{Function, function};
use crate::kernel::{Call, Output};

pub(super) const FUNCTIONS: &[Function] = &[
    function("SHA1", "STRING -> STRING | BYTES -> STRING", |call| {
        let bytes = call.bytes(0);
        call.texts(|row, out| {
            sha1(bytes(row)).iter().for_each(|word| write_hex(&word.to_be_bytes(), out));
            Ok(Some(()))
        })
    })
    .costly(),
    function("HASH_CODE", "STRING -> INT | BOOLEAN -> INT | NUMERIC -> INT | DATE -> INT", hash_code),
];

/// FIPS 180-4, section 6.1.
fn sha1(bytes: &[u8]) -> [u32; 5] {
    let mut state: [u32; 5] = [0x6745_2301, 0xefcd_ab89, 0x98ba_dcfe, 0x1032_5476, 0xc3d2_e1f0];
    let ((blocks, rest), mut tail) = (bytes.as_chunks::<64>(), [0; 128]);
    let end = if rest.len() < 56 { 64 } else { 128 };
    tail[..rest.len()].copy_from_slice(rest);
    tail[rest.len()] = 0x80;
    tail[end - 8..end].copy_from_slice(&(bytes.len() as u64 * 8).to_be_bytes());
    for block in blocks.iter().chain(tail[..end].as_chunks().0) {
        let (mut words, [mut a, mut b, mut c, mut d, mut e]) = ([0; 80], state);
        for at in 0..80 {
            words[at] = match block.as_chunks().0.get(at) {
                Some(word) => u32::from_be_bytes(*word),
                None => (words[at - 3] ^ words[at - 8] ^ words[at - 14] ^ words[at - 16]).rotate_left(1),
            };
            let (mixed, constant) = match at {
                0..20 => (b & c | !b & d, 0x5a82_7999),
                20..40 => (b ^ c ^ d, 0x6ed9_eba1),
                40..60 => (b & c | b & d | c & d, 0x8f1b_bcdc),
                _ => (b ^ c ^ d, 0xca62_c1d6),
            };
            let sum = [mixed, e, constant, words[at]].into_iter().fold(a.rotate_left(5), u32::wrapping_add);
            (a, b, c, d, e) = (sum, a, b.rotate_left(30), c, d);
        }
        state.iter_mut().zip([a, b, c, d, e]).for_each(|(word, more)| *word = word.wrapping_add(more));
    }
    state
}

/// Flink drops the sign for a string.
fn hash_code(call: &Call) -> Output {
    let fold = |bits: i64| i64::from((bits ^ (bits >> 32)) as i32);
    match call.args[0].ty {
        Type::String => {
            let (text, step) =
                (call.text(0), |hash: i32, unit: u16| hash.wrapping_mul(31).wrapping_add(unit.into()));
            call.numbers(|row| Ok(Some(i64::from(text(row).encode_utf16().fold(0, step).wrapping_abs()))))
        }
        Type::Boolean => call.map(|value: i64| 1237 - 6 * value),
        Type::Float => call.map(|value: f64| i64::from((value as f32).to_bits() as i32)),
        Type::Double => call.map(|value: f64| fold(value.to_bits() as i64)),
        Type::Decimal(_, scale) => call.map(|value: i128| {
            let words = (0..4).rev().map(|at| (value.unsigned_abs() >> (32 * at)) as i32);
            let hash = words.fold(0_i32, |hash, word| hash.wrapping_mul(31).wrapping_add(word));
            i64::from(hash.wrapping_mul(31 * value.signum() as i32).wrapping_add(scale.into()))
        }),
        Type::BigInt => call.map(fold),
        _ => call.map(|value: i64| value),
    }
}
