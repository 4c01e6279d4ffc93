//! Finds the scalar at a simple path in each document of a column. A document is read once for all paths.

use std::cell::RefCell;
use std::sync::{Arc, Weak};

use arrow_array::{Array, ArrayRef};

use super::document::Documents;
use super::path::Path;
use super::skeletons::{Skeletons, Span};

/// The scalars of a batch that are remembered: 8 MiB.
const SPANS_MAX: usize = 1 << 20;
/// When so many more documents were new than known, all skeletons are dropped, and none is tried for a pause.
const MISSES_MAX: usize = 1024;
const PAUSE_DOCUMENTS: usize = 64 * MISSES_MAX;

#[derive(Clone, Copy)]
enum Row {
    Unread,
    /// Its skeleton, and its first span.
    Read(u32, u32),
    /// It needs the parser.
    Unknown,
}

#[derive(Default)]
struct Known {
    /// It also keeps another column from getting the same address.
    column: Option<Weak<dyn Array>>,
    rows: Vec<Row>,
    spans: Vec<Span>,
    skeletons: Skeletons,
    misses: usize,
}

thread_local! {
    static LAST: RefCell<Known> = RefCell::default();
}

pub(super) struct Scalars<'a> {
    documents: Documents<'a>,
    path: &'a Path,
    /// Where the path leads in each skeleton, once that is known.
    places: Vec<Option<Option<u16>>>,
    known: Known,
}

impl<'a> Scalars<'a> {
    pub fn of(column: &'a ArrayRef, path: &'a Path) -> Self {
        let mut known = LAST.take();
        if !known.column.as_ref().is_some_and(|last| std::ptr::addr_eq(last.as_ptr(), Arc::as_ptr(column))) {
            if known.misses >= MISSES_MAX {
                let misses = known.misses + column.len();
                (known.skeletons, known.misses) =
                    (Skeletons::default(), if misses < PAUSE_DOCUMENTS { misses } else { 0 });
            }
            known.column = Some(Arc::downgrade(column));
            known.spans.clear();
            known.rows.clear();
            known
                .rows
                .resize(column.len(), if known.misses < MISSES_MAX { Row::Unread } else { Row::Unknown });
        }
        Scalars { documents: Documents::of(column), path, places: Vec::new(), known }
    }

    /// `text` is that of the row. `None` also for invalid JSON.
    #[inline(always)]
    pub fn get(&mut self, row: usize, text: &str) -> Option<Span> {
        if let Row::Unread = self.known.rows[row] {
            self.known.rows[row] = self.read(row, text);
        }
        let Row::Read(skeleton, first) = self.known.rows[row] else { return self.parsed(row) };
        if self.places.len() <= skeleton as usize {
            self.places.resize(skeleton as usize + 1, None);
        }
        let place = self.places[skeleton as usize]
            .get_or_insert_with(|| self.known.skeletons.place(skeleton, self.path));
        Some(self.known.spans[first as usize + usize::from((*place)?)])
    }

    #[inline(never)]
    fn parsed(&mut self, row: usize) -> Option<Span> {
        let root = self.documents.get(row).filter(|root| !root.is_followed())?;
        Some(self.path.follow(root).filter(|found| found.is_scalar())?.span())
    }

    #[inline(never)]
    fn read(&mut self, row: usize, text: &str) -> Row {
        let Known { spans, skeletons, misses, .. } = &mut self.known;
        let first = spans.len();
        if *misses >= MISSES_MAX || first > SPANS_MAX {
            return Row::Unknown;
        }
        if let Some(skeleton) = skeletons.read(text.as_bytes(), spans) {
            *misses = misses.saturating_sub(1);
            return Row::Read(skeleton, first as u32);
        }
        spans.truncate(first);
        *misses += 1;
        self.documents.get(row).inspect(|root| skeletons.learn(text, *root));
        Row::Unknown
    }
}

impl Drop for Scalars<'_> {
    fn drop(&mut self) {
        LAST.set(std::mem::take(&mut self.known));
    }
}

#[cfg(test)]
mod tests {
    use arrow_array::StringViewArray;

    use super::*;
    use crate::kernel::Pattern;

    #[test]
    fn ever_new_keys_pause_the_skeletons() {
        let path = Path::compile("$.a", &[]).unwrap();
        let rows_with_skeletons = |keys: usize| {
            let texts = Vec::from_iter((0..4096).map(|at| format!(r#"{{"a":7,"{}":0}}"#, at % keys)));
            let column: ArrayRef = Arc::new(StringViewArray::from_iter_values(&texts));
            let mut scalars = Scalars::of(&column, &path);
            assert!(texts.iter().enumerate().all(|(row, text)| scalars.get(row, text) == Some([5, 6])));
            scalars.known.rows.iter().filter(|row| matches!(row, Row::Read(..))).count()
        };
        assert_eq!([3, 3, 4096].map(rows_with_skeletons), [4093, 4096, 3]);
        assert_eq!((0..100).position(|_| rows_with_skeletons(3) > 0), Some(15));
    }
}
