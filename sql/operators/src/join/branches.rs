//! Lets one index of ranges serve all branches of an `OR`. The hash of a row's keys is a point within the range of its branch.

use std::hash::BuildHasher;

use hashbrown::DefaultHashBuilder;

use flott_dataflow::columnar::ChangeBatch;

use super::pairs::{Branch, Condition};
use crate::row::Encoder;

/// For each row and then each branch, the lowest and the highest point at which it can meet a partner. They are the same,
/// unless the branch cannot be computed.
pub fn points(
    condition: &dyn Condition,
    (side, rows): (usize, &ChangeBatch),
    hasher: &DefaultHashBuilder,
) -> Vec<Option<[i128; 2]>> {
    let (count, mut key) = (condition.branch_count(), Vec::new());
    let mut all = vec![None; rows.len() * count];
    for number in 0..count {
        let point = |hash: u64| (number as i128) << u64::BITS | i128::from(hash);
        let Some(Branch { passes, keys }) = condition.branch(number, side, rows) else {
            all.iter_mut().skip(number).step_by(count).for_each(|any| *any = Some([0, u64::MAX].map(point)));
            continue;
        };
        let encoder = Encoder::of_keys(&keys);
        for row in passes.set_indices() {
            all[row * count + number] = Some([point(hasher.hash_one(encoder.row(row, &mut key))); 2]);
        }
    }
    all
}
