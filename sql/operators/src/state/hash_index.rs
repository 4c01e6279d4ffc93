//! A hash index of entry numbers, whose memory can be prefetched. It probes linearly and never deletes.

use flott_dataflow::state::prefetch;

/// The high half of the hash, and the entry number plus one; zero if empty. At most 5/8 are filled.
pub struct HashIndex(Vec<u64>);

const ENTRY: u64 = u32::MAX as u64;

impl Default for HashIndex {
    fn default() -> Self {
        HashIndex(vec![0; 16])
    }
}

impl HashIndex {
    #[inline]
    fn home(&self, hash: u64) -> usize {
        (((hash >> 32) * self.0.len() as u64) >> 32) as usize
    }

    #[inline]
    pub fn prefetch(&self, hash: u64) {
        prefetch(&self.0[self.home(hash)]);
    }

    #[inline(always)]
    pub fn find(&self, hash: u64, is_wanted: impl Fn(usize) -> bool) -> Option<usize> {
        let mut at = self.home(hash);
        loop {
            let bucket = self.0[at];
            let entry = ((bucket & ENTRY) as usize).checked_sub(1)?;
            if bucket ^ hash <= ENTRY && is_wanted(entry) {
                return Some(entry);
            }
            at = (at + 1) & (self.0.len() - 1);
        }
    }

    /// Adds the next entry; they are numbered from zero.
    #[inline]
    pub fn push(&mut self, hash: u64, entry: usize) {
        if entry * 8 >= self.0.len() * 5 {
            let larger = vec![0; self.0.len() * 2];
            std::mem::replace(&mut self.0, larger)
                .into_iter()
                .filter(|bucket| *bucket != 0)
                .for_each(|bucket| self.place(bucket));
        }
        self.place(hash & !ENTRY | (entry as u64 + 1));
    }

    #[inline]
    fn place(&mut self, bucket: u64) {
        let mut at = self.home(bucket);
        while self.0[at] != 0 {
            at = (at + 1) & (self.0.len() - 1);
        }
        self.0[at] = bucket;
    }

    /// Its memory. Shortly before it grows, that is the old buckets and the new ones.
    pub fn peak_bytes(&self, entries: usize) -> usize {
        size_of_val(&self.0[..]) * if entries * 16 >= self.0.len() * 9 { 3 } else { 1 }
    }

    /// Empties it, and keeps room for no more than about twice this many entries.
    pub fn clear(&mut self, entries: usize) {
        self.0.truncate((3 * entries + 16).next_power_of_two());
        self.0.shrink_to_fit();
        self.0.fill(0);
    }
}
