//! Zero-copy reading of record batches in logs and responses: headers, then individual records.

use std::collections::VecDeque;

use bytes::Bytes;
use kafka_protocol::messages::fetch_response::AbortedTransaction;

use super::encoding::Damage;
use super::{compression, old_batches};

/// Leading bytes of a batch that its length excludes.
pub(super) const PREFIX: usize = 12;
/// The position of the first record.
pub(super) const HEAD: usize = 61;
/// The batch format since Kafka 0.11.
const MAGIC: u8 = 2;

/// A record that borrows from the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    pub offset: i64,
    /// Epoch milliseconds, if present.
    pub timestamp_ms: Option<i64>,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    /// The header count, then the headers; see [`headers`].
    pub headers: &'a [u8],
}

/// The records of one batch.
#[derive(Clone, Debug)]
pub struct Batch {
    /// Decompressed.
    pub records: Bytes,
    pub count: u32,
    pub base_offset: i64,
    pub base_timestamp_ms: i64,
    /// Set if the broker timestamped all records.
    pub appended_ms: Option<i64>,
}

/// One partition's data from one response.
#[derive(Debug, Default)]
pub struct Chunk {
    /// Decompressed batches, and behind them those that are decompressed when their turn comes.
    unpacked: VecDeque<Batch>,
    packed: VecDeque<Head>,
    /// The current batch, with `left` records remaining from `at`.
    batch: Option<Batch>,
    at: usize,
    left: u32,
    /// The offset after the chunk, including entries that are not records.
    pub end: i64,
    /// Its share of memory.
    pub size: usize,
}

/// A summary of a new chunk.
#[derive(Debug)]
pub struct Read {
    pub chunk: Chunk,
    /// The leader epoch of the last batch.
    pub epoch: Option<i32>,
}

impl Chunk {
    /// An empty chunk with only a position.
    pub fn empty(end: i64) -> Self {
        Chunk { end, ..Chunk::default() }
    }

    /// Parses the response to a fetch from offset `from`. Skips the records of `aborted` transactions.
    pub fn of(mut bytes: Bytes, from: i64, aborted: Option<Vec<AbortedTransaction>>) -> Result<Read, Damage> {
        let (mut packed, mut end, mut epoch, mut size) = (VecDeque::new(), from, None, 0);
        let mut aborted = aborted.map(Aborted::new);
        // The last batch may be truncated.
        while let Some(length) = whole(&bytes)? {
            let head = Head::read(bytes.split_to(length))?;
            end = end.max(head.last_offset.saturating_add(1));
            epoch = head.epoch.or(epoch);
            if aborted.as_mut().is_some_and(|aborted| aborted.leaves_out(&head)) || head.is_control {
                continue;
            }
            size += head.records.len();
            packed.push_back(head);
        }
        Ok(Read { chunk: Chunk { packed, end, size, ..Chunk::default() }, epoch })
    }

    /// Decompresses batches ahead of the reader, until they have used up `room` bytes.
    pub fn unpack_ahead(&mut self, room: &mut usize) -> Result<(), Damage> {
        while *room > 0
            && let Some(head) = self.packed.pop_front()
        {
            self.size -= head.records.len();
            let batch = head.unpack()?;
            self.size += batch.records.len();
            *room = room.saturating_sub(batch.records.len());
            self.unpacked.push_back(batch);
        }
        Ok(())
    }

    /// Moves to the next batch that has records.
    #[inline(never)]
    fn next_batch(&mut self) -> Result<(), Damage> {
        while self.left == 0 {
            self.batch = self.unpacked.pop_front();
            if self.batch.is_none() {
                self.batch = self.packed.pop_front().map(Head::unpack).transpose()?;
            }
            let Some(batch) = &self.batch else { break };
            (self.at, self.left) = (0, batch.count);
        }
        Ok(())
    }

    /// The next record, and the value to pass to [`Chunk::advance`] once it is consumed.
    #[inline]
    #[allow(clippy::should_implement_trait, reason = "its records borrow from it")]
    pub fn next(&mut self) -> Result<Option<(Record<'_>, usize)>, Damage> {
        if self.left == 0 {
            self.next_batch()?;
        }
        let Some(batch) = &self.batch else { return Ok(None) };
        match batch.record(self.at) {
            Some((record, _, behind)) => Ok(Some((record, behind))),
            None => Err(format!("the records after offset {} are damaged", batch.base_offset)),
        }
    }

    /// Advances past a record.
    #[inline]
    pub fn advance(&mut self, at: usize) {
        self.at = at;
        self.left -= 1;
    }
}

impl Batch {
    /// The record at `at`, its timestamp delta in milliseconds, and the position of the next record.
    #[inline(always)]
    pub(super) fn record(&self, at: usize) -> Option<(Record<'_>, i64, usize)> {
        let mut rest = self.records.get(at..)?;
        let length = usize::try_from(varint(&mut rest)?).ok()?;
        let behind = self.records.len() - rest.len() + length;
        let mut rest = rest.get(..length)?;
        // Attributes, unused.
        rest = rest.get(1..)?;
        let since_first = varint(&mut rest)?;
        let offset = varint(&mut rest)?;
        let key = sized(&mut rest)?;
        let value = sized(&mut rest)?;
        let timestamp_ms =
            self.appended_ms.unwrap_or_else(|| self.base_timestamp_ms.wrapping_add(since_first));
        let record = Record {
            offset: self.base_offset.wrapping_add(offset),
            timestamp_ms: Some(timestamp_ms).filter(|ms| *ms >= 0),
            key,
            value,
            headers: rest,
        };
        Some((record, since_first, behind))
    }
}

/// A record's headers, in order; names may repeat.
pub fn headers(mut bytes: &[u8]) -> impl Iterator<Item = (&str, Option<&[u8]>)> {
    let count = varint(&mut bytes).unwrap_or(0);
    (0..count).map_while(move |_| {
        let name = sized(&mut bytes)?.unwrap_or_default();
        Some((std::str::from_utf8(name).unwrap_or("\u{fffd}"), sized(&mut bytes)?))
    })
}

/// The length of the first batch, if it is complete.
fn whole(bytes: &[u8]) -> Result<Option<usize>, Damage> {
    let Some(length) = bytes.get(8..PREFIX) else { return Ok(None) };
    let length = i32::from_be_bytes(length.try_into().expect("there are four"));
    let length = usize::try_from(length).map_err(|_| "a batch has a negative length".to_string())?;
    Ok(Some(PREFIX + length).filter(|length| *length <= bytes.len()))
}

/// How a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marker {
    Abort,
    Commit,
}

/// A batch without its records.
#[derive(Debug)]
pub struct Outline {
    pub base_offset: i64,
    pub last_offset: i64,
    pub producer_id: i64,
    pub marker: Option<Marker>,
}

/// The complete batches in a response, including markers.
pub fn outlines(mut bytes: Bytes) -> Result<Vec<Outline>, Damage> {
    let mut outlines = Vec::new();
    while let Some(length) = whole(&bytes)? {
        let head = Head::read(bytes.split_to(length))?;
        let Head { base_offset, last_offset, producer_id, .. } = head;
        outlines.push(Outline { base_offset, last_offset, producer_id, marker: head.marker()? });
    }
    Ok(outlines)
}

/// A batch's header and raw records.
#[derive(Debug)]
struct Head {
    /// If so, `records` is a whole message in the format before Kafka 0.11, of which only the last offset is known.
    is_old: bool,
    base_offset: i64,
    last_offset: i64,
    epoch: Option<i32>,
    compression: u8,
    is_control: bool,
    is_transactional: bool,
    base_timestamp_ms: i64,
    appended_ms: Option<i64>,
    producer_id: i64,
    count: u32,
    records: Bytes,
}

impl Head {
    fn read(bytes: Bytes) -> Result<Self, Damage> {
        match bytes.get(16) {
            Some(&MAGIC) => {}
            Some(0 | 1) => return old(bytes),
            Some(magic) => return Err(format!("it has batches in unknown format {magic}")),
            None => return Err("a batch is truncated".into()),
        }
        let Some((head, _)) = bytes.split_first_chunk::<HEAD>() else {
            return Err("a batch is truncated".into());
        };
        let base_offset = i64::from_be_bytes(part(head, 0));
        if crc32c::crc32c(&bytes[21..]) != u32::from_be_bytes(part(head, 17)) {
            return Err(format!("the checksum of the batch at offset {base_offset} is wrong"));
        }
        let attributes = i16::from_be_bytes(part(head, 21));
        let epoch = i32::from_be_bytes(part(head, PREFIX));
        Ok(Head {
            is_old: false,
            base_offset,
            last_offset: base_offset.saturating_add(i32::from_be_bytes(part(head, 23)).into()),
            epoch: (epoch >= 0).then_some(epoch),
            compression: (attributes & 7) as u8,
            is_control: attributes & 1 << 5 != 0,
            is_transactional: attributes & 1 << 4 != 0,
            base_timestamp_ms: i64::from_be_bytes(part(head, 27)),
            appended_ms: (attributes & 1 << 3 != 0).then(|| i64::from_be_bytes(part(head, 35))),
            producer_id: i64::from_be_bytes(part(head, 43)),
            count: u32::try_from(i32::from_be_bytes(part(head, 57)))
                .map_err(|_| "a batch has a negative number of records".to_string())?,
            records: bytes.slice(HEAD..),
        })
    }

    fn marker(self) -> Result<Option<Marker>, Damage> {
        if !self.is_control || self.count == 0 {
            return Ok(None);
        }
        let mut chunk = Chunk { packed: [self].into(), ..Chunk::default() };
        // The key of a control record is a version and a type, of 16 bits each.
        Ok(match chunk.next()?.and_then(|(record, _)| record.key) {
            Some([_, _, 0, 0, ..]) => Some(Marker::Abort),
            Some([_, _, 0, 1, ..]) => Some(Marker::Commit),
            _ => None,
        })
    }

    fn unpack(self) -> Result<Batch, Damage> {
        if self.is_old {
            let old_batches::Rewritten { records, count, base_offset } = old_batches::rewrite(&self.records)?;
            let records = records.into();
            return Ok(Batch { records, count, base_offset, base_timestamp_ms: 0, appended_ms: None });
        }
        let records = compression::unpack(self.compression, self.records).map_err(|why| {
            format!("the batch at offset {} cannot be decompressed: {why}", self.base_offset)
        })?;
        Ok(Batch {
            records,
            count: self.count,
            base_offset: self.base_offset,
            base_timestamp_ms: self.base_timestamp_ms,
            appended_ms: self.appended_ms,
        })
    }
}

/// A message, or a compressed message set, in the format before Kafka 0.11.
fn old(bytes: Bytes) -> Result<Head, Damage> {
    let last_offset = i64::from_be_bytes(*bytes.first_chunk().ok_or("a message is truncated")?);
    Ok(Head {
        is_old: true,
        base_offset: last_offset,
        last_offset,
        epoch: None,
        compression: 0,
        is_control: false,
        is_transactional: false,
        base_timestamp_ms: 0,
        appended_ms: None,
        producer_id: -1,
        count: 0,
        records: bytes,
    })
}

fn part<const N: usize>(bytes: &[u8; HEAD], at: usize) -> [u8; N] {
    bytes[at..at + N].try_into().expect("it is as long")
}

/// Skips aborted transactions. The broker lists them by producer and first offset; each ends with a marker.
struct Aborted {
    /// In reverse order: the next one is last.
    coming: Vec<AbortedTransaction>,
    open: Vec<i64>,
}

impl Aborted {
    fn new(mut list: Vec<AbortedTransaction>) -> Self {
        list.sort_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
        Aborted { coming: list, open: Vec::new() }
    }

    fn leaves_out(&mut self, batch: &Head) -> bool {
        while self.coming.last().is_some_and(|next| next.first_offset <= batch.last_offset) {
            self.open.extend(self.coming.pop().map(|next| next.producer_id.0));
        }
        let is_aborted = batch.is_transactional && self.open.contains(&batch.producer_id);
        if is_aborted && batch.is_control {
            // The marker: the producer's later records belong to another transaction.
            self.open.retain(|producer| *producer != batch.producer_id);
        }
        is_aborted
    }
}

/// A zigzag varint of up to ten bytes.
#[inline(always)]
pub fn varint(bytes: &mut &[u8]) -> Option<i64> {
    let (value, rest) = match *bytes {
        [low @ ..0x80, rest @ ..] => (u64::from(*low), rest),
        [low, high @ ..0x80, rest @ ..] => (u64::from(low & 0x7f) | u64::from(*high) << 7, rest),
        long => long_varint(long)?,
    };
    *bytes = rest;
    Some((value >> 1) as i64 ^ -((value & 1) as i64))
}

#[cold]
fn long_varint(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (number, rest) = bytes.split_at(bytes.iter().take(10).position(|byte| *byte < 0x80)? + 1);
    Some((number.iter().rfold(0, |value, byte| value << 7 | u64::from(byte & 0x7f)), rest))
}

/// Length-prefixed bytes; a length of -1 means null.
#[inline(always)]
fn sized<'a>(bytes: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let length = varint(bytes)?;
    if length < 0 {
        return Some(None);
    }
    let (taken, rest) = bytes.split_at_checked(usize::try_from(length).ok()?)?;
    *bytes = rest;
    Some(Some(taken))
}

#[cfg(test)]
#[path = "batches_tests.rs"]
mod tests;
