//! The bytes of a spilled row. They last no longer than their table, so the format is not frozen.

use std::hash::BuildHasher;

use hashbrown::DefaultHashBuilder;

use super::super::entry::Entry;

/// A row begins at a multiple of this.
pub const ALIGNMENT: usize = 8;
const CHECKSUM_BYTES: usize = 4;
/// After the checksum: the lengths of its key and value, its stored bytes, its key group, and its flags.
const HEAD_BYTES: usize = CHECKSUM_BYTES + 9;
const DIRTY: u8 = 1;
/// The time of its last write follows its value.
const STAMPED: u8 = 2;

/// What a complete [`Entry`] holds, and its time.
#[derive(Clone, Copy)]
pub struct Row<'a> {
    pub key: &'a [u8],
    value: &'a [u8],
    pub stamp_ms: Option<i64>,
    stored: u16,
    group: u16,
    flags: u8,
}

impl<'a> Row<'a> {
    #[inline]
    pub fn of(entry: &'a Entry, stamp_ms: Option<i64>) -> Self {
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        let flags = flag(entry.is_dirty, DIRTY) | flag(stamp_ms.is_some(), STAMPED);
        // Only a log needs the exact count, which is within its value.
        let stored = u16::try_from(entry.stored).unwrap_or(u16::MAX);
        Row { key: entry.key(), value: entry.value(), stamp_ms, stored, group: entry.group, flags }
    }

    /// The row at the start of some bytes, unless they are damaged.
    #[inline]
    pub fn read(bytes: &'a [u8], hasher: &DefaultHashBuilder) -> Option<Self> {
        let (head, rest) = bytes.split_first_chunk::<HEAD_BYTES>()?;
        let [key_len, value_len, stored, group] =
            [4, 6, 8, 10].map(|at| u16::from_le_bytes([head[at], head[at + 1]]));
        let (key, rest) = rest.split_at_checked(key_len.into())?;
        let ((value, rest), flags) = (rest.split_at_checked(value_len.into())?, head[HEAD_BYTES - 1]);
        let stamp_ms =
            if flags & STAMPED == 0 { None } else { Some(i64::from_le_bytes(*rest.first_chunk()?)) };
        let row = Row { key, value, stamp_ms, stored, group, flags };
        let (sum, summed) = bytes.get(..row.bytes())?.split_at(CHECKSUM_BYTES);
        (sum == checksum(summed, hasher)).then_some(row)
    }

    /// `to` has the size of [`Self::bytes`].
    #[inline]
    pub fn write(&self, to: &mut [u8], hasher: &DefaultHashBuilder) {
        let (head, rest) = to.split_at_mut(HEAD_BYTES);
        let numbers = [self.key.len() as u16, self.value.len() as u16, self.stored, self.group];
        head[CHECKSUM_BYTES..HEAD_BYTES - 1].copy_from_slice(numbers.map(u16::to_le_bytes).as_flattened());
        head[HEAD_BYTES - 1] = self.flags;
        let (key, rest) = rest.split_at_mut(self.key.len());
        let (value, rest) = rest.split_at_mut(self.value.len());
        key.copy_from_slice(self.key);
        value.copy_from_slice(self.value);
        self.stamp_ms.inspect(|time| rest[..size_of::<i64>()].copy_from_slice(&time.to_le_bytes()));
        let (sum, summed) = to.split_at_mut(CHECKSUM_BYTES);
        sum.copy_from_slice(&checksum(summed, hasher));
    }

    #[inline]
    pub fn bytes(&self) -> usize {
        let stamp_bytes = self.stamp_ms.map_or(0, |time| size_of_val(&time));
        (HEAD_BYTES + self.key.len() + self.value.len() + stamp_bytes).next_multiple_of(ALIGNMENT)
    }

    #[inline]
    pub fn is_dirty(&self) -> bool {
        self.flags & DIRTY != 0
    }

    /// An entry that no batch has touched.
    #[inline]
    pub fn entry(&self) -> Entry {
        let mut entry = Entry::new(self.group, self.key, 0, true);
        entry.set(self.value);
        (entry.is_dirty, entry.stored) = (self.is_dirty(), self.stored.into());
        entry
    }
}

#[inline]
fn checksum(bytes: &[u8], hasher: &DefaultHashBuilder) -> [u8; CHECKSUM_BYTES] {
    (hasher.hash_one(bytes) as u32).to_le_bytes()
}
