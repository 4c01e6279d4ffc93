//! How far idle timeouts may count. A source that cannot look for records does not know that there are none.

use std::cell::Cell;

/// How long records may take to follow an answer of their server. An expired timeout is checked again this often.
const SETTLE_MS: i64 = 100;

/// The time up to which the source has seen all records. It lags processing time during an outage.
#[derive(Debug)]
pub(crate) struct IdleClock {
    /// When the next listing of splits is due, or the unfinished one was.
    listing_ms: Cell<i64>,
    /// The time of the last answer that has settled.
    answered_ms: Cell<i64>,
    /// The time of a newer answer, and when it settles.
    settling: Cell<(i64, i64)>,
}

impl Default for IdleClock {
    fn default() -> Self {
        let never = || Cell::new(i64::MAX);
        IdleClock { listing_ms: never(), answered_ms: never(), settling: Cell::new((i64::MIN, i64::MIN)) }
    }
}

impl IdleClock {
    /// The enumerator was asked for a split. Timeouts wait for its answer, or for the first batch of that split.
    pub fn await_listing(&self, now_ms: i64) {
        self.listing_ms.update(|due_ms| due_ms.min(now_ms));
    }

    pub fn set_next_listing(&self, due_ms: i64) {
        self.listing_ms.set(due_ms);
    }

    /// Takes the age of the reader's last answer, if it has one.
    pub fn follow_answers(&self, now_ms: i64, silence_ms: impl FnOnce() -> Option<i64>) {
        let (former_ms, settled_ms) = self.settling.get();
        // Processing time may go back.
        if (1..=SETTLE_MS).contains(&settled_ms.saturating_sub(now_ms)) {
            return;
        }
        let last_ms = silence_ms().map(|silence_ms| now_ms.saturating_sub(silence_ms));
        self.answered_ms.set(last_ms.map_or(i64::MAX, |last_ms| last_ms.min(former_ms)));
        self.settling.set((last_ms.unwrap_or(i64::MIN), now_ms.saturating_add(SETTLE_MS)));
    }

    /// When to check a timeout next; `None` once it has expired.
    pub fn next_check_ms(&self, deadline_ms: i64, now_ms: i64) -> Option<i64> {
        if now_ms < deadline_ms {
            return Some(deadline_ms);
        }
        let known_ms = self.listing_ms.get().min(self.answered_ms.get());
        (known_ms < deadline_ms).then(|| now_ms.saturating_add(SETTLE_MS))
    }
}
