//! The stored form of a bundle: for each chunk, its time and its sequence number relative to the bundle's key, then its bytes.

use super::{Chunk, Position};
use crate::row::token::{put_bytes, put_int, take_bytes, take_int};

/// The table of a log's bundles. A version that does not know it refuses the snapshot.
pub fn bundles_of(log: &str) -> String {
    format!("{log}.bundles")
}

pub(super) fn bundle(key: Position, chunks: impl Iterator<Item = Chunk>) -> Vec<u8> {
    let mut bundle = Vec::new();
    for ((time, sequence), chunk) in chunks {
        put_int(time.wrapping_sub(key.0), &mut bundle);
        put_int(key.1 - sequence, &mut bundle);
        put_bytes(&chunk, &mut bundle);
    }
    bundle.shrink_to_fit();
    bundle
}

pub fn unbundle(key: Position, mut bundle: &[u8]) -> impl Iterator<Item = (Position, &[u8])> {
    std::iter::from_fn(move || {
        let rest = Some(&mut bundle).filter(|rest| !rest.is_empty())?;
        Some(((key.0.wrapping_add(take_int(rest)), key.1 - take_int(rest)), take_bytes(rest)))
    })
}
