//! Limits how many records a slow task takes at once.
//!
//! While its operators process a batch, a task cannot be cancelled and no barrier passes. If each record is
//! slow, as in a sink that waits for a server, batches are split into pieces.

use std::time::Duration;

/// How long the operators of a task may work on one piece.
const PIECE: Duration = Duration::from_millis(20);
/// A piece must be this many times faster than its budget before larger ones are tried.
const MARGIN: u32 = 4;

/// The pace of a task.
#[derive(Debug, Default)]
pub struct Pace {
    /// Records per piece; `None` if the task is fast enough for whole batches.
    records: Option<usize>,
    /// Size and time of the first of the current run of slow pieces.
    slow: Option<(usize, Duration)>,
}

impl Pace {
    /// Takes the processing time of `records` records. Returns the new piece size, if it changed.
    pub fn after(&mut self, records: usize, took: Duration) -> Option<usize> {
        if took > PIECE {
            // If a much smaller piece takes as long, the cost is per call, and splitting only multiplies it.
            let (first, first_took) = *self.slow.get_or_insert((records, took));
            if records < first / 4 && (first_took * 3 / 4..first_took * 2).contains(&took) {
                (self.records, self.slow) = (Some(first), None);
                return self.records;
            }
            let fit = records as u128 * PIECE.as_nanos() / took.as_nanos().max(1);
            let fit = usize::try_from(fit).unwrap_or(usize::MAX).max(1);
            return (self.records.replace(fit) != Some(fit)).then_some(fit);
        }
        self.slow = None;
        let limit = self.records?;
        if records < limit || took * MARGIN > PIECE {
            return None;
        }
        // On overflow, remove the limit.
        self.records = limit.checked_mul(2);
        Some(self.records.unwrap_or(usize::MAX))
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
                piece = pace.after(piece, ms(cost)).unwrap_or(piece);
            }
            assert!(done > 1_000_000, "{done} records at {cost} ms");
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
