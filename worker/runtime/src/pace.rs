//! Limits how many records a slow task takes at once.
//!
//! While its operators process a batch, a task cannot be cancelled and no barrier passes. If each record is
//! slow, as in a sink that waits for a server, batches are split into pieces.
//!
//! Splitting multiplies what a call costs whatever its records, such as the result of a large group. A piece of twice the
//! size now and then measures that cost, and pieces stay large enough to outweigh it.

use std::time::Duration;

/// How long the operators of a task may work on one piece.
const PIECE: Duration = Duration::from_millis(20);
/// A piece must be this many times faster than its budget before larger ones are tried.
const MARGIN: u32 = 4;
const PIECES_PER_PROBE: u32 = 8;

/// The pace of a task.
#[derive(Debug, Default)]
pub struct Pace {
    /// Records per piece; `None` if the task is fast enough for whole batches.
    records: Option<usize>,
    per_call: Duration,
    /// Slow pieces since the last probe.
    slow: u32,
    /// During a probe: the size and time of the piece before it.
    probed: Option<(usize, Duration)>,
}

impl Pace {
    /// Records per piece.
    pub fn records(&self) -> usize {
        self.records.unwrap_or(usize::MAX)
    }

    /// Takes the processing time of `records` records. Returns the new piece size, if it changed.
    pub fn after(&mut self, records: usize, took: Duration) -> Option<usize> {
        if let Some((fewer, before)) = self.probed.take().filter(|(fewer, _)| records > fewer + fewer / 2) {
            let of_records = took.saturating_sub(before).mul_f64(records as f64 / (records - fewer) as f64);
            self.per_call = took.saturating_sub(of_records);
        }
        self.per_call = self.per_call.min(took);
        let budget = PIECE.max(self.per_call * MARGIN);
        let is_full = self.records.is_some_and(|limit| records >= limit);
        let is_quick = took * MARGIN <= PIECE || took < self.per_call * 2;
        self.slow += u32::from(is_full && !is_quick);
        // On overflow, remove the limit.
        let doubled = self.records.and_then(|limit| limit.checked_mul(2));
        let next = if self.slow >= PIECES_PER_PROBE && (took <= budget * 2 || records == 1) {
            (self.slow, self.probed) = (0, Some((records, took)));
            doubled
        } else if took > budget {
            Some(((records as u128 * budget.as_nanos() / took.as_nanos()) as usize).max(1))
        } else if is_full && is_quick {
            doubled
        } else {
            self.records
        };
        (std::mem::replace(&mut self.records, next) != next).then(|| next.unwrap_or(usize::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    #[test]
    fn a_fast_task_takes_whole_batches() {
        let mut pace = Pace::default();
        assert_eq!(pace.after(1_024, ms(1)), None);
        assert_eq!(pace.after(1, ms(19)), None);
    }

    #[test]
    fn a_fixed_cost_per_call_does_not_shrink_pieces_to_one_record() {
        for cost in [21, 100, 5_000] {
            let (mut pace, mut piece, mut done) = (Pace::default(), 4_096, 0);
            for _ in 0..1_000 {
                done += piece;
                piece = pace.after(piece, ms(cost)).unwrap_or(piece).min(4_096);
            }
            assert!(done > 1_000_000, "{done} records at {cost} ms");
        }
    }

    #[test]
    fn pieces_outweigh_a_cost_per_call_that_grows_with_the_state() {
        let cost = |done: usize, records: usize| Duration::from_micros((done / 2 + 20 * records) as u64);
        let (mut pace, mut piece, mut done, mut spent) = (Pace::default(), 4_096, 0, Duration::ZERO);
        while done < 400_000 {
            let records = piece.min(4_096 - done % 4_096);
            piece = pace.after(records, cost(done, records)).unwrap_or(piece);
            (spent, done) = (spent + cost(done, records), done + records);
        }
        let unsplit: Duration = (0..done).step_by(4_096).map(|done| cost(done, 4_096)).sum();
        assert!(spent < 3 * unsplit, "{spent:?}, but {unsplit:?} in whole batches");
    }

    #[test]
    fn probes_leave_the_pieces_of_slow_records_short() {
        let (mut pace, mut piece) = (Pace::default(), 4_096);
        for _ in 0..1_000 {
            piece = pace.after(piece, ms(4 * piece as u64)).unwrap_or(piece);
            assert!(piece <= 10, "{piece}");
        }
    }

    #[test]
    fn a_slow_task_takes_pieces_until_it_is_fast_again() {
        let mut pace = Pace::default();
        assert_eq!(pace.after(1_000, ms(1_000)), Some(20));
        assert_eq!(pace.after(20, ms(20)), None, "as long as it should");
        assert_eq!(pace.after(3, ms(1)), None, "no full piece says nothing");
        assert_eq!(pace.after(20, ms(2)), Some(40));
        assert_eq!(pace.after(40, ms(80)), Some(10));
        assert_eq!(pace.after(1, ms(5_000)), Some(1), "a record is not divided");
        let grown = std::iter::from_fn(|| pace.after(pace.records?, ms(0))).last();
        assert_eq!(grown, Some(usize::MAX));
        assert_eq!(pace.after(1_024, ms(0)), None);
    }
}
