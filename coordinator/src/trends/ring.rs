//! One row of metrics per second, with per-minute rows kept longer.

use std::collections::VecDeque;

/// Per-second rows to keep.
pub const SECONDS: usize = 3_600;
/// Per-minute rows to keep.
pub const MINUTES: usize = 1_440;
/// Maximum size of a column.
pub const COLUMN_BYTES: usize = (SECONDS + MINUTES) * size_of::<f32>() + size_of::<(f64, u32)>();

/// A column over a time span: the mean of each bucket, oldest first.
#[derive(Clone, Debug, PartialEq)]
pub struct Line {
    /// End time (seconds since 1970).
    pub end: u64,
    /// Bucket length, seconds.
    pub step: u64,
    /// `None` where there is no data.
    pub points: Vec<Option<f32>>,
}

/// Rows of equal width. Unknown values are NaN.
#[derive(Debug)]
pub struct Ring {
    width: usize,
    /// The second of the last row; `None` before the first.
    last: Option<u64>,
    seconds: VecDeque<f32>,
    minutes: VecDeque<f32>,
    /// Sum and count for the current minute.
    minute: Vec<(f64, u32)>,
}

impl Ring {
    pub fn new(width: usize) -> Self {
        Ring {
            width,
            last: None,
            seconds: VecDeque::new(),
            minutes: VecDeque::new(),
            minute: vec![(0.0, 0); width],
        }
    }

    /// Adds the row for a second (since 1970). Skipped seconds are unknown; a row no newer than the last is
    /// ignored.
    pub fn push(&mut self, second: u64, row: &[f32]) {
        debug_assert_eq!(row.len(), self.width);
        if self.last.is_some_and(|last| last >= second) {
            return;
        }
        // After a longer gap, no earlier data remains anyway.
        let first =
            self.last.map_or(second, |last| (last + 1).max(second.saturating_sub((MINUTES * 60) as u64)));
        for at in first..=second {
            if self.last.is_some_and(|last| last / 60 != at / 60) {
                self.end_minute();
            }
            for (number, (sum, count)) in row.iter().zip(&mut self.minute) {
                let number = if at == second { *number } else { f32::NAN };
                self.seconds.push_back(number);
                if !number.is_nan() {
                    *sum += f64::from(number);
                    *count += 1;
                }
            }
            self.last = Some(at);
            self.seconds.drain(..self.seconds.len().saturating_sub(SECONDS * self.width));
        }
    }

    /// The last `count` rows with their seconds, the oldest first.
    pub fn last_rows(&self, count: usize) -> Vec<(u64, Vec<Option<f32>>)> {
        let known = self.seconds.len() / self.width;
        let row = |back: usize| {
            let numbers = self.seconds.range((known - 1 - back) * self.width..).take(self.width);
            Some((
                self.last? - back as u64,
                numbers.map(|number| (!number.is_nan()).then_some(*number)).collect(),
            ))
        };
        (0..count.min(known)).rev().filter_map(row).collect()
    }

    fn end_minute(&mut self) {
        for (sum, count) in &mut self.minute {
            let mean = if *count == 0 { f32::NAN } else { (*sum / f64::from(*count)) as f32 };
            self.minutes.push_back(mean);
            (*sum, *count) = (0.0, 0);
        }
        self.minutes.drain(..self.minutes.len().saturating_sub(MINUTES * self.width));
    }

    /// The last `span` seconds of a column, in at most `points` buckets.
    pub fn line(&self, column: usize, span: u64, points: usize) -> Line {
        let (rows, row_secs, end) = match self.last {
            Some(last) if span <= SECONDS as u64 => (&self.seconds, 1, last + 1),
            Some(last) => (&self.minutes, 60, last / 60 * 60),
            None => return Line { end: 0, step: 1, points: Vec::new() },
        };
        let known = rows.len() / self.width;
        let wanted = usize::try_from(span / row_secs).unwrap_or(usize::MAX).clamp(1, known.max(1)).min(known);
        let piece = wanted.div_ceil(points.max(1)).max(1);
        // Keep bucket boundaries fixed across queries, so that charts scroll without flicker.
        let over = (end / row_secs) as usize % piece;
        let mut points = Vec::new();
        let (mut sum, mut count) = (0.0, 0);
        for row in known - wanted..known - over.min(known) {
            let number = rows[row * self.width + column];
            if !number.is_nan() {
                sum += f64::from(number);
                count += 1;
            }
            let left = known - over - row - 1;
            if left.is_multiple_of(piece) {
                // The first bucket may be partial.
                points.push((count > 0).then(|| (sum / f64::from(count)) as f32));
                (sum, count) = (0.0, 0);
            }
        }
        Line { end: end - over as u64 * row_secs, step: piece as u64 * row_secs, points }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A one-column ring whose values are the seconds from `first` on.
    fn counted(first: u64, count: u64) -> Ring {
        let mut ring = Ring::new(1);
        (first..first + count).for_each(|second| ring.push(second, &[second as f32]));
        ring
    }

    #[test]
    fn an_hour_is_kept_in_seconds_and_a_day_in_minutes() {
        let ring = counted(0, 200_000);
        assert_eq!((ring.seconds.len(), ring.minutes.len()), (SECONDS, MINUTES));
        let last = ring.line(0, 3, 10);
        assert_eq!(
            last,
            Line { end: 200_000, step: 1, points: [199_997.0, 199_998.0, 199_999.0].map(Some).into() }
        );
        let day = ring.line(0, 86_400, 2_000);
        assert_eq!((day.points.len(), day.step, day.end), (MINUTES, 60, 199_980));
        assert_eq!(day.points.last(), Some(&Some(199_949.5)));
    }

    #[test]
    fn pieces_are_means_that_do_not_move_with_the_question() {
        let ring = counted(0, 100);
        let line = ring.line(0, 100, 10);
        assert_eq!((line.points.len(), line.step, line.points[0]), (10, 10, Some(4.5)));
        let later = counted(0, 105).line(0, 100, 10);
        assert_eq!((later.end, later.step), (100, 10));
        assert_eq!(later.points.last(), line.points.last());
        assert!(later.points.len() <= 11);
    }

    #[test]
    fn what_was_not_known_is_nothing() {
        let mut ring = counted(60, 3);
        ring.push(66, &[7.0]);
        ring.push(65, &[9.0]);
        let known: Vec<_> = ring.line(0, 7, 100).points;
        assert_eq!(known, [Some(60.0), Some(61.0), Some(62.0), None, None, None, Some(7.0)]);
        ring.push(u64::MAX / 2, &[1.0]);
        assert_eq!(ring.seconds.len(), SECONDS);
        assert_eq!(ring.line(0, 2, 100).points, [None, Some(1.0)]);
        assert!(Ring::new(3).line(2, 60, 10).points.is_empty());
    }
}
