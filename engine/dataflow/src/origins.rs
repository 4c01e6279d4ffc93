//! Where the rows of a source's batch are from, for the errors of the operators in its chain.
//!
//! A reader publishes them for its thread. They count until its task has pushed the batch.

use std::cell::RefCell;

/// The places of a batch's rows, as runs of consecutive offsets or lines.
#[derive(Default)]
pub struct Origins {
    /// The first row of each text, such as `orders.csv: line`.
    texts: Vec<(usize, String)>,
    /// The first row of each run, and its number.
    runs: Vec<(usize, u64)>,
    rows: usize,
    next: u64,
}

thread_local! {
    static CURRENT: RefCell<Option<Origins>> = const { RefCell::new(None) };
}

impl Origins {
    /// The words before the numbers of the following rows.
    pub fn begin(&mut self, text: String) {
        self.texts.push((self.rows, text));
    }

    /// Adds a row.
    #[inline]
    pub fn push(&mut self, number: u64) {
        self.push_run(number, 1);
    }

    /// Adds rows with consecutive numbers.
    #[inline]
    pub fn push_run(&mut self, number: u64, rows: usize) {
        if number != self.next || self.rows == 0 {
            self.runs.push((self.rows, number));
        }
        (self.rows, self.next) = (self.rows + rows, number.wrapping_add(rows as u64));
    }

    /// Adds the rows that were published last, for a reader that makes one batch of several reads.
    pub fn append_published(&mut self) {
        let Some(read) = CURRENT.take() else { return };
        let first = self.rows;
        self.texts.extend(read.texts.into_iter().map(|(row, text)| (first + row, text)));
        self.runs.extend(read.runs.into_iter().map(|(row, number)| (first + row, number)));
        (self.rows, self.next) = (first + read.rows, read.next);
    }

    pub fn publish(self) {
        CURRENT.set(Some(self));
    }
}

pub(crate) fn forget() {
    CURRENT.set(None);
}

/// The place of a row in a batch of so many rows, if that is the batch that this thread's source is pushing.
pub fn of(row: usize, rows: usize) -> Option<String> {
    CURRENT.with_borrow(|origins| {
        let origins = origins.as_ref().filter(|origins| origins.rows == rows)?;
        let (_, text) = origins.texts.iter().rfind(|(first, _)| *first <= row)?;
        let (first, number) =
            origins.runs[..origins.runs.partition_point(|(first, _)| *first <= row)].last()?;
        Some(format!("{text} {}", number + (row - first) as u64))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_its_place_across_gaps_and_files_and_only_in_its_batch() {
        let mut origins = Origins::default();
        for (text, lines) in [("a: line", [2, 3, 7]), ("b: line", [8, 1, 1])] {
            origins.begin(text.into());
            lines.into_iter().for_each(|line| origins.push(line));
        }
        origins.publish();
        let places = Vec::from_iter((0..6).filter_map(|row| of(row, 6))).join(", ");
        assert_eq!(places, "a: line 2, a: line 3, a: line 7, b: line 8, b: line 1, b: line 1");
        assert_eq!(of(0, 5), None);
        forget();
        assert_eq!(of(0, 6), None);
    }
}
