//! Event timestamps that keep advancing although coordinator clocks differ and get adjusted.
//!
//! The machine's time is the latest timestamp it has seen, so it never goes back. If the clock is behind
//! that, because another leader's was ahead or it was set back, timestamps advance from there at half speed
//! until the clock catches up. So an earlier delay is never extended, and failures do not appear
//! simultaneous.

use std::cell::Cell;

use tokio::time::Instant;

/// The point from which timestamps advance while the clock is behind.
#[derive(Debug, Default)]
pub(super) struct Stamps {
    from: Cell<Option<(Instant, u64)>>,
}

impl Stamps {
    /// The timestamp of an event at `now`. `clock_ms` is the wall clock, `latest_ms` the latest timestamp
    /// that the machine has seen.
    pub(super) fn now_ms(&self, now: Instant, clock_ms: u64, latest_ms: u64) -> u64 {
        if clock_ms >= latest_ms {
            self.from.set(None);
            return clock_ms;
        }
        let reached = self
            .from
            .get()
            .map(|(since, from_ms)| from_ms.saturating_add(now.duration_since(since).as_millis() as u64 / 2));
        match reached {
            Some(reached_ms) if reached_ms >= latest_ms => reached_ms,
            _ => {
                self.from.set(Some((now, latest_ms)));
                latest_ms
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn stamps_go_on_while_the_clock_is_behind_and_follow_it_again() {
        let (stamps, began) = (Stamps::default(), Instant::now());
        let after = |seconds| began + Duration::from_secs(seconds);
        assert_eq!(stamps.now_ms(began, 5_000, 5_000), 5_000);
        assert_eq!(stamps.now_ms(began, 2_000, 5_000), 5_000);
        assert_eq!(stamps.now_ms(after(1), 3_000, 5_000), 5_500);
        assert_eq!(stamps.now_ms(after(5), 7_000, 5_500), 7_000);
        // Another leader was ahead meanwhile.
        assert_eq!(stamps.now_ms(after(5), 7_000, 90_000), 90_000);
        assert_eq!(stamps.now_ms(after(7), 9_000, 90_000), 91_000);
    }
}
