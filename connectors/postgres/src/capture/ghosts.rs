//! Rows that a failed attempt may have left in a sink without transactions.
//!
//! A chunk is written, the job fails before its next checkpoint, and a row of the chunk is deleted or changed. The chunk is
//! read again, the change is dropped because the chunk includes it, and nothing ever retracts the row that was written. So
//! the old rows of dropped changes are sent and retracted once more. That changes no result, and clears the sink.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use derive_where::derive_where;
use flott_cdc::RowChange;
use flott_dataflow::notices;

/// The most memory for the rows.
const BYTES_MAX: usize = 64 << 20;
/// What a row takes besides its values.
const ROW_BYTES: usize = 128;

/// The dropped changes of each key. It is not stored: while it is not empty, a restart must read their log again.
#[derive_where(Default)]
pub struct Ghosts<K, R> {
    keys: BTreeMap<K, Ghost<R>>,
    bytes: usize,
    is_full: bool,
}

/// The dropped changes of one key.
pub struct Ghost<R> {
    /// The rows that the key had.
    pub former: Vec<R>,
    /// The row that the chunk had for it.
    pub current: Option<R>,
}

impl<K: Ord + Clone, R> Ghosts<K, R> {
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Notes a dropped change, whose rows take about `bytes`. A change of the key is a delete and an insert.
    pub fn dropped(&mut self, key: K, old: Option<R>, new: Option<R>, bytes: usize) {
        let old = old.filter(|_| self.admits(bytes));
        match self.keys.get_mut(&key) {
            Some(ghost) => {
                ghost.former.extend(old);
                ghost.current = new;
            }
            None => self.keys.extend(old.map(|old| (key, Ghost { former: vec![old], current: new }))),
        }
    }

    fn admits(&mut self, bytes: usize) -> bool {
        self.bytes += bytes + 2 * ROW_BYTES;
        if self.bytes > BYTES_MAX && !std::mem::replace(&mut self.is_full, true) {
            notices::say(
                "too many rows changed during a snapshot that was interrupted; a sink without transactions may keep a row that was written just before the failure and deleted soon after",
            );
        }
        !self.is_full
    }

    /// Call it before a change of the key that is not dropped, and send the ghost first.
    pub fn take(&mut self, key: &K) -> Option<Ghost<R>> {
        self.keys.remove(key)
    }

    /// Removes some of the keys in a range. It looks at no others.
    pub fn forget(&mut self, range: RangeInclusive<K>, is_meant: impl Fn(&K) -> bool) {
        let meant: Vec<K> =
            self.keys.range(range).map(|(key, _)| key).filter(|key| is_meant(key)).cloned().collect();
        meant.iter().for_each(|key| drop(self.keys.remove(key)));
    }

    /// Call it once no more changes are dropped, and send them all.
    pub fn take_all(&mut self) -> impl Iterator<Item = (K, Ghost<R>)> + use<K, R> {
        std::mem::take(self).keys.into_iter()
    }
}

impl<R> Ghost<R> {
    /// Changes that lead from the current row through the former ones and back. No checkpoint may come between them. Of a
    /// row that `is_whole` refuses, only the key is known.
    pub fn changes(&self, is_whole: impl Fn(&R) -> bool) -> Vec<RowChange<&R>> {
        let (mut changes, mut last) = (Vec::new(), self.current.as_ref());
        let whole = self.former.iter().filter(|row| is_whole(row));
        for row in whole.map(Some).chain([self.current.as_ref()]) {
            changes.extend(match (std::mem::replace(&mut last, row), row) {
                (Some(old), Some(new)) if std::ptr::eq(old, new) => None,
                (Some(old), Some(new)) => Some(RowChange::Update(Some(old), new)),
                (None, Some(new)) => Some(RowChange::Insert(new)),
                (Some(old), None) => Some(RowChange::Delete(old)),
                (None, None) => self.former.last().map(RowChange::Delete),
            });
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::RowChange::*;
    use super::*;

    #[test]
    fn former_rows_are_sent_and_retracted() {
        let mut ghosts = Ghosts::default();
        ghosts.dropped("new", None, Some(1), 0);
        assert!(ghosts.is_empty());
        ghosts.dropped("gone", Some(1), Some(2), 0);
        ghosts.dropped("gone", Some(2), None, 0);
        ghosts.dropped("back", Some(3), None, 0);
        ghosts.dropped("back", None, Some(4), 0);
        let (gone, back) = (ghosts.take(&"gone").unwrap(), ghosts.take(&"back").unwrap());
        assert_eq!(gone.changes(|_| true), [Insert(&1), Update(Some(&1), &2), Delete(&2)]);
        assert_eq!(back.changes(|_| true), [Update(Some(&4), &3), Update(Some(&3), &4)]);
        assert_eq!((gone.changes(|_| false), back.changes(|_| false)), (vec![Delete(&2)], vec![]));
    }

    #[test]
    fn forgetting_looks_only_at_its_range() {
        let mut ghosts = Ghosts::default();
        (0..6).for_each(|key| ghosts.dropped(key, Some(()), None, 0));
        ghosts.forget(2..=4, |key| {
            assert!((2..=4).contains(key));
            *key != 3
        });
        assert_eq!(ghosts.take_all().map(|(key, _)| key).collect::<Vec<_>>(), [0, 1, 3, 5]);
    }

    #[test]
    fn over_the_limit_known_keys_still_follow_their_current_row() {
        let mut ghosts = Ghosts::default();
        ghosts.dropped(1, Some("a"), None, 0);
        ghosts.dropped(2, Some("b"), None, BYTES_MAX);
        ghosts.dropped(1, None, Some("c"), 0);
        let left: Vec<_> = ghosts.take_all().map(|(key, ghost)| (key, ghost.former, ghost.current)).collect();
        assert_eq!(left, [(1, vec!["a"], Some("c"))]);
    }
}
