//! Finds the partners that the branches of a condition allow, among the many rows of a key.

use std::ops::Range;

use hashbrown::DefaultHashBuilder;

use flott_dataflow::columnar::ChangeBatch;

use super::ordered::{GROUP_ROWS_MIN, Ordered};
use crate::join::branches::Points;
use crate::join::pairs::Condition;
use crate::join::texts::Anchors;

/// A row has an entry for each element of its array, or each character of its text. Beyond so many, all pairs are tested.
const ENTRIES_MAX: usize = 1 << 20;
/// The entries of a row that do not count for that limit.
const FREE_ENTRIES: usize = 2;

pub struct PointIndex {
    /// The positions of each key.
    groups: Vec<[u32; 2]>,
    ordered: Ordered,
    /// For each position.
    rows: Vec<u32>,
    /// Where its rows seek their parts in texts.
    pub sought: Anchors,
    hasher: DefaultHashBuilder,
}

impl PointIndex {
    /// `None` if it would not help. Small keys get no entries.
    pub fn new(
        condition: &dyn Condition,
        (side, table): (usize, &ChangeBatch),
        ranges: &[[u32; 2]],
        rows: &[u32],
    ) -> Option<Self> {
        let is_large = |[start, end]: &[u32; 2]| end - start >= GROUP_ROWS_MIN;
        ranges.iter().find(|range| is_large(range))?;
        let hasher = DefaultHashBuilder::default();
        let mut points = Points::new(condition, side, table, &hasher);
        // Texts take an entry for each character, so inequalities are preferred. A pattern's start gives two.
        if condition.has_operands() && (0..table.len()).any(|row| points.text_bytes(row) > 0) {
            return None;
        }
        let (mut entries, mut groups) = (Vec::new(), Vec::with_capacity(ranges.len()));
        for range in ranges {
            let start = entries.len();
            for row in rows[range[0] as usize..range[1] as usize].iter().filter(|_| is_large(range)) {
                if entries.len() + points.text_bytes(*row as usize) > ENTRIES_MAX + FREE_ENTRIES * table.len()
                {
                    return None;
                }
                points.visit(*row as usize, Anchors::ALL, |bounds| entries.push((bounds, *row)));
            }
            entries[start..].sort_unstable();
            groups.push([start as u32, entries.len() as u32]);
        }
        Some(PointIndex {
            ordered: Ordered::of_sorted(entries.iter().map(|(bounds, _)| *bounds)).with_reach(&groups),
            groups,
            rows: entries.iter().map(|(_, row)| *row).collect(),
            sought: points.anchors(0..table.len()),
            hasher,
        })
    }

    pub fn bytes(&self) -> usize {
        self.ordered.bytes() + size_of_val(&self.groups[..]) + size_of_val(&self.rows[..])
    }

    /// For a batch of the other side.
    pub fn points(&self, condition: &dyn Condition, side: usize, rows: &ChangeBatch) -> Points {
        Points::new(condition, side, rows, &self.hasher)
    }

    /// Fills `found` with the distinct candidates of a row. `key` is its id, and has the rows of `group`. Rows that are `settled`
    /// leave the index. Returns `false` if a test of all those rows is cheaper, or if there are more than `most`.
    pub fn find(
        &mut self,
        (points, row): (&mut Points, u32),
        (key, group): (u32, Range<u32>),
        (settled, most): (&[bool], usize),
        found: &mut Vec<u32>,
    ) -> bool {
        let searches = if self.sought.inside { points.text_bytes(row as usize) } else { 0 };
        if group.len() < searches.max(GROUP_ROWS_MIN as usize) {
            return false;
        }
        points.visit(row as usize, self.sought, |[low, high]| {
            let limits = Some([high, low]);
            let mut rest = self.ordered.narrowed(self.groups[key as usize], limits);
            while found.len() <= most
                && let Some(at) = self.ordered.next(&mut rest, limits)
            {
                match self.rows[at as usize] {
                    partner if settled.get(partner as usize) == Some(&true) => self.ordered.remove(at),
                    partner => found.push(partner),
                }
            }
        });
        if found.len() > most {
            found.clear();
            return false;
        }
        found.sort_unstable();
        found.dedup();
        true
    }
}
