//! Updates that change nothing. With a time to live an aggregate emits one for each batch, to renew later state.
//!
//! Such an update always renews its own row. If that is the only row of a key with many partners, it repeats the pairs only
//! a few times in the time to live. Later state still outlives each pair, since it was written no earlier than the partner.

use hashbrown::HashSet;

/// How often in the time to live the pairs of a key are repeated.
const REPEATS: i64 = 16;
/// Beyond so many bytes of keys, they are forgotten.
const BYTES_MAX: usize = 4 << 20;

pub struct Renewals {
    period_ms: i64,
    until_ms: i64,
    /// The keys whose pairs were repeated in this period.
    repeated: HashSet<Vec<u8>>,
    bytes: usize,
}

impl Renewals {
    pub fn new(ttl_ms: i64) -> Self {
        Renewals { period_ms: ttl_ms / REPEATS, until_ms: i64::MIN, repeated: HashSet::new(), bytes: 0 }
    }

    /// Whether an update of this key that changes nothing must repeat its pairs.
    pub fn is_due(&mut self, key: &[u8], now_ms: i64) -> bool {
        if now_ms >= self.until_ms || self.bytes > BYTES_MAX {
            self.repeated.clear();
            (self.until_ms, self.bytes) = (now_ms.saturating_add(self.period_ms), 0);
        }
        let is_due = !self.repeated.contains(key);
        if is_due {
            self.repeated.insert(key.into());
            self.bytes += key.len() + size_of::<Vec<u8>>();
        }
        is_due
    }
}
