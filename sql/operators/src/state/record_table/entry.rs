//! A row of a table in one cache line. A short key and its value need no other memory.
//!
//! A value is changed in a vector of the table, which it occupies from [`Entry::open`] until [`Entry::close`].

use flott_dataflow::state::prefetch;

use crate::row::short::copy;

const INLINE_BYTES: usize = 45;
const SHORT_KEY_BYTES: usize = 22;
/// A larger vector is not kept for the next value.
const KEPT_BYTES_MAX: usize = 256;

enum Contents {
    Inline { key_len: u8, len: u8, bytes: [u8; INLINE_BYTES] },
    ShortKey { key_len: u8, key: [u8; SHORT_KEY_BYTES], value: Vec<u8> },
    LongKey { key: Box<[u8]>, value: Vec<u8> },
}

#[repr(align(64))]
pub struct Entry {
    contents: Contents,
    /// The operator's count of touches at the last one. Relative to the batch's first, this is the slot.
    pub touched: u64,
    /// Bytes of the value that the backend has.
    pub stored: u32,
    pub group: u16,
    pub is_dirty: bool,
    /// Whether the backend has nothing more of this key.
    pub is_complete: bool,
}

const _: () = assert!(size_of::<Entry>() == 64);

#[inline]
fn padded<const N: usize>(key: &[u8]) -> [u8; N] {
    let mut bytes = [0; N];
    bytes[..key.len()].copy_from_slice(key);
    bytes
}

impl Contents {
    #[inline]
    fn new(key: &[u8], value: Vec<u8>) -> Self {
        let key_len = key.len() as u8;
        match key.len() {
            ..=INLINE_BYTES if value.is_empty() => {
                Contents::Inline { key_len, len: key_len, bytes: padded(key) }
            }
            ..=SHORT_KEY_BYTES => Contents::ShortKey { key_len, key: padded(key), value },
            _ => Contents::LongKey { key: key.into(), value },
        }
    }
}

impl Entry {
    #[inline]
    pub fn new(group: u16, key: &[u8], touched: u64, is_complete: bool) -> Self {
        Entry {
            contents: Contents::new(key, Vec::new()),
            touched,
            stored: 0,
            group,
            is_dirty: false,
            is_complete,
        }
    }

    #[inline(always)]
    pub fn key(&self) -> &[u8] {
        match &self.contents {
            Contents::Inline { key_len, bytes, .. } => &bytes[..usize::from(*key_len)],
            Contents::ShortKey { key_len, key, .. } => &key[..usize::from(*key_len)],
            Contents::LongKey { key, .. } => key,
        }
    }

    /// Only while it is closed.
    #[inline(always)]
    pub fn value(&self) -> &[u8] {
        match &self.contents {
            Contents::Inline { key_len, len, bytes } => &bytes[usize::from(*key_len)..usize::from(*len)],
            Contents::ShortKey { value, .. } | Contents::LongKey { value, .. } => value,
        }
    }

    /// Whether it has a value, or must delete the backend's.
    #[inline]
    pub fn has_row(&self) -> bool {
        !self.value().is_empty() || self.stored > 0
    }

    #[inline]
    pub fn heap_bytes(&self) -> usize {
        match &self.contents {
            Contents::Inline { .. } => 0,
            Contents::ShortKey { value, .. } => value.capacity(),
            Contents::LongKey { key, value } => key.len() + value.capacity(),
        }
    }

    /// Prefetches so many cache lines of the value.
    #[inline]
    pub fn warm(&self, lines: usize) {
        if let Contents::ShortKey { value, .. } | Contents::LongKey { value, .. } = &self.contents {
            value.iter().step_by(64).take(lines).for_each(prefetch);
        }
    }

    /// Moves the value into an empty vector.
    #[inline]
    pub fn open(&mut self, to: &mut Vec<u8>) {
        match &mut self.contents {
            Contents::Inline { .. } => to.extend_from_slice(self.value()),
            Contents::ShortKey { value, .. } | Contents::LongKey { value, .. } => std::mem::swap(value, to),
        }
    }

    /// Takes the value back, and leaves an empty vector.
    #[inline]
    pub fn close(&mut self, from: &mut Vec<u8>) {
        match &mut self.contents {
            Contents::Inline { key_len, len, bytes } => {
                let (start, end) = (usize::from(*key_len), usize::from(*key_len) + from.len());
                if let Some(room) = bytes.get_mut(start..end) {
                    copy(from, room);
                    *len = end as u8;
                } else {
                    // The vector may have grown for another value.
                    let is_small = from.len() <= KEPT_BYTES_MAX;
                    let value = if is_small { from.clone() } else { std::mem::take(from) };
                    self.contents = Contents::new(self.key(), value);
                }
                from.clear();
                if from.capacity() > KEPT_BYTES_MAX {
                    *from = Vec::new();
                }
            }
            Contents::ShortKey { value, .. } | Contents::LongKey { value, .. } => {
                std::mem::swap(value, from);
                if value.is_empty() {
                    self.clear();
                }
            }
        }
    }

    /// Replaces the value of a closed entry.
    #[inline]
    pub fn set(&mut self, new: &[u8]) {
        let (start, end) = (self.key().len(), self.key().len() + new.len());
        match &mut self.contents {
            Contents::Inline { len, bytes, .. } if end <= INLINE_BYTES => {
                copy(new, &mut bytes[start..]);
                *len = end as u8;
            }
            Contents::ShortKey { value, .. } | Contents::LongKey { value, .. } if end > INLINE_BYTES => {
                match (new.len()..=2 * new.len()).contains(&value.capacity()) {
                    true => new.clone_into(value),
                    false => *value = new.to_vec(),
                }
            }
            Contents::Inline { .. } => self.contents = Contents::new(self.key(), new.to_vec()),
            _ => {
                self.clear();
                self.set(new);
            }
        }
    }

    /// For a caller that replaces all of the value. The backend may have a row, which an empty value must delete.
    #[inline]
    pub fn skip_fetch(&mut self) {
        self.stored |= u32::from(!std::mem::replace(&mut self.is_complete, true));
    }

    /// Marks a closed entry whose row is elsewhere now.
    pub fn discard(&mut self) {
        self.clear();
        self.touched = u64::MAX;
    }

    pub fn is_discarded(&self) -> bool {
        self.touched == u64::MAX
    }

    /// Frees the value of a closed entry.
    fn clear(&mut self) {
        self.contents = Contents::new(self.key(), Vec::new());
    }
}
