//! A record batch that is being filled.

use std::io;

use bytes::Bytes;

use super::batches::{Batch, HEAD, PREFIX};
use super::compression::Compression;
use super::encoding::{put_number, put_sized};

/// The encoded headers of a record without any.
pub const NO_HEADERS: &[u8] = &[0];
/// A record's prefix: three varints of up to ten bytes, and an attribute byte.
const FRAME_MAX: usize = 31;

/// The producer's identity. Brokers use it and the sequence number to detect duplicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    pub producer_id: i64,
    pub epoch: i16,
}

/// The batch metadata that brokers need.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stamp {
    /// Includes the first record's sequence number in its partition.
    pub identity: Option<(Identity, i32)>,
    pub is_transactional: bool,
}

/// Records of one partition, after space reserved for the batch header.
#[derive(Debug, Default)]
pub struct Pack {
    bytes: Vec<u8>,
    count: u32,
    first_ms: i64,
    newest_ms: i64,
}

/// Appends a header. The header count precedes the first one.
pub fn put_header(name: &[u8], value: Option<&[u8]>, headers: &mut Vec<u8>) {
    put_sized(Some(name), headers);
    put_sized(value, headers);
}

#[inline]
fn number_len(number: i64) -> usize {
    let bits = 64 - ((number << 1 ^ number >> 63) as u64 | 1).leading_zeros() as usize;
    bits.div_ceil(7)
}

#[inline]
fn sized_len(part: Option<&[u8]>) -> usize {
    part.map_or(1, |part| number_len(part.len() as i64) + part.len())
}

impl Pack {
    /// An empty pack that reuses a buffer.
    pub fn new(mut room: Vec<u8>) -> Self {
        room.clear();
        room.resize(HEAD, 0);
        Pack { bytes: room, ..Pack::default() }
    }

    /// Releases the buffer for reuse.
    pub fn into_room(self) -> Vec<u8> {
        self.bytes
    }

    /// Appends a record. `headers` starts with the header count; see [`NO_HEADERS`].
    #[inline]
    pub fn push(&mut self, timestamp_ms: i64, key: Option<&[u8]>, value: Option<&[u8]>, headers: &[u8]) {
        if self.count == 0 {
            (self.first_ms, self.newest_ms) = (timestamp_ms, timestamp_ms);
        }
        self.newest_ms = self.newest_ms.max(timestamp_ms);
        let (since_first, number) = (timestamp_ms.wrapping_sub(self.first_ms), i64::from(self.count));
        let parts = sized_len(key) + sized_len(value) + headers.len();
        let bytes = &mut self.bytes;
        bytes.reserve(parts + FRAME_MAX);
        put_number((1 + number_len(since_first) + number_len(number) + parts) as i64, bytes);
        // Attributes, unused.
        bytes.push(0);
        put_number(since_first, bytes);
        put_number(number, bytes);
        put_sized(key, bytes);
        put_sized(value, bytes);
        match headers {
            [count] => bytes.push(*count),
            _ => bytes.extend_from_slice(headers),
        }
        self.count += 1;
    }

    /// The uncompressed size in bytes.
    #[inline]
    pub fn len_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The number of records.
    #[inline]
    pub fn count(&self) -> u32 {
        self.count
    }

    /// The batch in wire format. The pack may lack its records until [`Self::take_back`].
    pub fn seal(&mut self, compression: &Compression, stamp: &Stamp) -> io::Result<Bytes> {
        let mut bytes = match compression.pack(&self.bytes[HEAD..], HEAD)? {
            Some(packed) => packed,
            None => std::mem::take(&mut self.bytes),
        };
        let (identity, sequence) = stamp.identity.unwrap_or((Identity { producer_id: -1, epoch: -1 }, -1));
        let attributes = i16::from(compression.number()) | i16::from(stamp.is_transactional) << 4;
        let length = (bytes.len() - PREFIX) as i32;
        let mut put = |at: usize, part: &[u8]| bytes[at..at + part.len()].copy_from_slice(part);
        put(0, &0i64.to_be_bytes());
        put(8, &length.to_be_bytes());
        // Brokers fill in the leader epoch.
        put(PREFIX, &(-1i32).to_be_bytes());
        put(16, &[2]);
        put(21, &attributes.to_be_bytes());
        put(23, &(self.count as i32 - 1).to_be_bytes());
        put(27, &self.first_ms.to_be_bytes());
        put(35, &self.newest_ms.to_be_bytes());
        put(43, &identity.producer_id.to_be_bytes());
        put(51, &identity.epoch.to_be_bytes());
        put(53, &sequence.to_be_bytes());
        put(57, &(self.count as i32).to_be_bytes());
        let crc = crc32c::crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&crc.to_be_bytes());
        Ok(bytes.into())
    }

    /// Takes back a batch created by [`Self::seal`].
    pub fn take_back(&mut self, sealed: Bytes) {
        if self.bytes.is_empty() {
            // No copy, since this is the only reference.
            self.bytes = sealed.into();
        }
    }

    /// The timestamp, key, value and headers of each record, in order.
    pub fn each(&self, mut take: impl FnMut(i64, Option<&[u8]>, Option<&[u8]>, &[u8])) {
        let batch = Batch {
            records: Bytes::copy_from_slice(&self.bytes[HEAD..]),
            count: self.count,
            base_offset: 0,
            base_timestamp_ms: 0,
            appended_ms: None,
        };
        let mut at = 0;
        // Timestamps are deltas from the first, and may be negative.
        while let Some((record, since_first, behind)) = batch.record(at) {
            take(self.first_ms.wrapping_add(since_first), record.key, record.value, record.headers);
            at = behind;
        }
    }

    /// Splits the pack in half, for when brokers reject it as too large.
    pub fn halves(&self) -> [Pack; 2] {
        let (half, mut number) = (self.count / 2, 0);
        let mut halves = [(); 2].map(|()| Pack::new(Vec::new()));
        self.each(|timestamp_ms, key, value, headers| {
            halves[usize::from(number >= half)].push(timestamp_ms, key, value, headers);
            number += 1;
        });
        halves
    }

    /// A record's key and length, for error messages.
    pub fn describe(&self, wanted: u32) -> (Option<Vec<u8>>, usize) {
        let (mut found, mut number) = ((None, 0), 0);
        self.each(|_, key, value, _| {
            if number == wanted {
                let len = key.map_or(0, <[u8]>::len) + value.map_or(0, <[u8]>::len);
                found = (key.map(<[u8]>::to_vec), len);
            }
            number += 1;
        });
        found
    }
}

#[cfg(test)]
#[path = "pack_tests.rs"]
mod tests;
