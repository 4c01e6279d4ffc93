//! A compaction filter that drops rows whose TTL has expired.
//!
//! Tables hide expired rows and remove those they access. This filter removes the rest, at no extra cost
//! since compaction runs anyway. It uses the task's time, never the system clock, which may differ or be
//! ahead. Rows that were live at a barrier are kept until that snapshot has pinned its files.

use std::collections::BTreeMap;
use std::ffi::CStr;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};

use flott_schema::sync::lock;
use rocksdb::CompactionDecision;
use rocksdb::compaction_filter::CompactionFilter;
use rocksdb::compaction_filter_factory::{CompactionFilterContext, CompactionFilterFactory};

const NAME: &CStr = c"flott-expiry";
/// Size of a timestamp between 1970 and 2039: a zigzag varint from 2^35 up to 2^42.
const STAMP_BYTES: usize = 6;
const STAMP_MS_MIN: i64 = 1 << 34;
const STAMP_MS_END: i64 = 1 << 41;

/// Which rows of a database have expired.
#[derive(Debug)]
pub(super) struct Expiry {
    /// TTL in milliseconds by table number, measured from the timestamp that ends each row.
    lives: Mutex<BTreeMap<u16, i64>>,
    /// The task's latest time.
    now_ms: AtomicI64,
    /// The task's time at the barrier of each snapshot that has not pinned its files, by checkpoint id.
    barriers: Mutex<BTreeMap<u64, i64>>,
    /// The earliest of those times.
    held_ms: AtomicI64,
}

impl Default for Expiry {
    fn default() -> Self {
        let (lives, barriers) = Default::default();
        Expiry { lives, now_ms: AtomicI64::new(i64::MIN), barriers, held_ms: AtomicI64::new(i64::MAX) }
    }
}

impl Expiry {
    /// Sets a table's TTL.
    pub(super) fn rows_expire(&self, table: u16, life_ms: i64) {
        lock(&self.lives).insert(table, life_ms);
    }

    /// Whether any table has a TTL.
    pub(super) fn is_used(&self) -> bool {
        !lock(&self.lives).is_empty()
    }

    /// Sets the task's time.
    pub(super) fn set_time(&self, now_ms: i64) {
        // A thread that sees this time also sees earlier holds.
        self.now_ms.store(now_ms, Ordering::Release);
    }

    /// Called on the task thread at a barrier: keeps all currently live rows until
    /// [`release`](Self::release).
    pub(super) fn hold(&self, checkpoint: u64) {
        let mut barriers = lock(&self.barriers);
        barriers.insert(checkpoint, self.now_ms.load(Ordering::Relaxed));
        self.hold_first(&barriers);
    }

    /// Called once the snapshot has pinned its files, or needs none.
    pub(super) fn release(&self, checkpoint: u64) {
        let mut barriers = lock(&self.barriers);
        barriers.remove(&checkpoint);
        self.hold_first(&barriers);
    }

    fn hold_first(&self, barriers: &BTreeMap<u64, i64>) {
        let first_ms = barriers.values().min().copied().unwrap_or(i64::MAX);
        self.held_ms.store(first_ms, Ordering::Release);
    }

    /// The time that expiry is checked against.
    fn time_ms(&self) -> i64 {
        let now_ms = self.now_ms.load(Ordering::Acquire);
        now_ms.min(self.held_ms.load(Ordering::Acquire))
    }
}

/// Creates a filter for each compaction.
pub(super) struct DropExpired(pub(super) Arc<Expiry>);

pub(super) struct Expired {
    expiry: Arc<Expiry>,
    lives: BTreeMap<u16, i64>,
}

impl CompactionFilterFactory for DropExpired {
    type Filter = Expired;

    fn create(&mut self, _: CompactionFilterContext) -> Expired {
        Expired { expiry: self.0.clone(), lives: lock(&self.0.lives).clone() }
    }

    fn name(&self) -> &CStr {
        NAME
    }
}

impl CompactionFilter for Expired {
    fn filter(&mut self, _: u32, key: &[u8], value: &[u8]) -> CompactionDecision {
        let table = key.get(2..4).map(|bytes| u16::from_be_bytes([bytes[0], bytes[1]]));
        let life_ms = table.and_then(|table| self.lives.get(&table));
        let (Some(life_ms), Some(stamp_ms)) = (life_ms, stamp_at_the_end(value)) else {
            return CompactionDecision::Keep;
        };
        // Read for every row, since compactions are long.
        let time_ms = self.expiry.time_ms();
        match time_ms < STAMP_MS_END && stamp_ms.saturating_add(*life_ms) <= time_ms {
            true => CompactionDecision::Remove,
            false => CompactionDecision::Keep,
        }
    }

    fn name(&self) -> &CStr {
        NAME
    }
}

/// The timestamp that ends a value; `None` if it is absent or its start is ambiguous. A varint cannot be
/// parsed backwards, because the preceding data may also have high bits set. But all timestamps of these
/// decades have the same length.
fn stamp_at_the_end(value: &[u8]) -> Option<i64> {
    let (_, stamp) = value.split_at_checked(value.len().checked_sub(STAMP_BYTES)?)?;
    let (last, front) = stamp.split_last()?;
    // A final zero byte is the timestamp zero.
    if *last == 0 || *last >= 0x80 || front.iter().any(|byte| *byte < 0x80) {
        return None;
    }
    let zigzag = stamp.iter().rev().fold(0u64, |number, byte| number << 7 | u64::from(byte & 0x7f));
    let stamp_ms = (zigzag >> 1) as i64;
    (zigzag & 1 == 0 && (STAMP_MS_MIN..STAMP_MS_END).contains(&stamp_ms)).then_some(stamp_ms)
}

#[cfg(test)]
mod tests {
    use flott_dataflow::codec::encode_value;

    use super::*;

    fn ends_with(value: &[u8], stamp_ms: i64) -> Option<i64> {
        let mut bytes = value.to_vec();
        encode_value(&stamp_ms, &mut bytes).unwrap();
        stamp_at_the_end(&bytes)
    }

    #[test]
    fn a_stamp_is_found_whatever_stands_in_front_of_it() {
        let today = 1_800_000_000_000;
        for value in [&b""[..], b"x", &[0xff; 12], &[0x80, 0x80, 0, 0x81], &[0; 9]] {
            for stamp_ms in [today, today + 1, STAMP_MS_MIN, STAMP_MS_END - 1] {
                assert_eq!(ends_with(value, stamp_ms), Some(stamp_ms), "{value:?}");
            }
            assert_eq!(ends_with(value, 0), None, "it has none");
            assert_eq!(ends_with(value, -today), None);
        }
        // A clock that starts at 0 yields shorter timestamps, whose start is ambiguous, so the row stays.
        assert_eq!(ends_with(b"x", 100_000), None);
        assert_eq!(stamp_at_the_end(b""), None);
    }

    #[test]
    fn what_a_short_stamp_and_the_bytes_in_front_look_like_is_never_a_stamp_of_today() {
        // After bytes with the high bit set, a short timestamp may be misread as a longer one.
        let read = ends_with(&[0xff; 8], 100_000);
        assert!(read.is_none_or(|stamp_ms| stamp_ms < STAMP_MS_END));
    }

    /// Whether a row of this table and age is dropped at time 1,800,000,000,000.
    fn goes(filter: &mut Expired, table: u8, age_ms: i64) -> bool {
        let mut value = b"value".to_vec();
        encode_value(&(1_800_000_000_000i64 - age_ms), &mut value).unwrap();
        matches!(filter.filter(0, &[0, 9, 0, table, b'k'], &value), CompactionDecision::Remove)
    }

    fn expiry() -> (Arc<Expiry>, Expired) {
        let expiry = Arc::<Expiry>::default();
        expiry.rows_expire(3, 1_000);
        let lives = lock(&expiry.lives).clone();
        (expiry.clone(), Expired { expiry, lives })
    }

    #[test]
    fn only_rows_of_tables_with_a_life_expire_and_by_the_time_of_the_task_alone() {
        let (expiry, mut filter) = expiry();
        assert!(!goes(&mut filter, 3, 1_000_000), "no time was told");
        expiry.set_time(1_800_000_000_000);
        assert!(goes(&mut filter, 3, 1_000) && goes(&mut filter, 3, 5_000));
        assert!(!goes(&mut filter, 3, 999) && !goes(&mut filter, 4, 5_000) && !goes(&mut filter, 3, -1));
        expiry.set_time(1_800_000_000_001);
        assert!(goes(&mut filter, 3, 999), "files that are being merged go by it too");
        expiry.set_time(1_799_999_999_999);
        assert!(!goes(&mut filter, 3, 1_000), "the task sees it again");
    }

    #[test]
    fn nothing_goes_that_a_snapshot_may_need() {
        let (expiry, mut filter) = expiry();
        expiry.set_time(1_800_000_000_000);
        expiry.hold(1);
        expiry.set_time(1_800_000_000_100);
        expiry.hold(2);
        expiry.set_time(1_800_000_000_200);
        assert!(goes(&mut filter, 3, 1_000) && !goes(&mut filter, 3, 999));
        expiry.release(1);
        assert!(goes(&mut filter, 3, 900) && !goes(&mut filter, 3, 899));
        expiry.release(2);
        assert!(goes(&mut filter, 3, 800) && !goes(&mut filter, 3, 799));
    }
}
