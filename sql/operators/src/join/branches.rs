//! Lets one index of ranges serve all branches of an `OR`. The hash of a row's keys is a point within the range of its branch.

use std::hash::BuildHasher;

use arrow_array::cast::AsArray;
use arrow_buffer::{BooleanBuffer, OffsetBuffer};
use hashbrown::DefaultHashBuilder;

use flott_dataflow::columnar::ChangeBatch;

use super::pairs::{Branch, Condition};
use crate::row::Encoder;

struct Encoded {
    passes: BooleanBuffer,
    keys: Encoder,
    elements: Option<(OffsetBuffer<i32>, Encoder)>,
}

impl Encoded {
    fn of(Branch { passes, keys, array }: Branch) -> Option<Self> {
        let elements = match &array {
            Some(array) => Some(array.as_list_opt::<i32>()?),
            None => None,
        };
        let elements = elements.map(|list| (list.offsets().clone(), Encoder::of_keys([list.values()])));
        Some(Encoded { passes, keys: Encoder::of_keys(&keys), elements })
    }
}

/// Visits the rows in order, with the lowest and the highest of each point at which they can meet a partner. Those are the same,
/// unless a branch cannot be computed.
pub fn visit_points(
    condition: &dyn Condition,
    (side, rows): (usize, &ChangeBatch),
    hasher: &DefaultHashBuilder,
    mut visit: impl FnMut(usize, [i128; 2]),
) {
    let encoded = |number| Encoded::of(condition.branch(number, side, rows)?);
    let (branches, mut key) = (Vec::from_iter((0..condition.branch_count()).map(encoded)), Vec::new());
    for row in 0..rows.len() {
        for (number, branch) in branches.iter().enumerate() {
            let point = |hash: u64| (number as i128) << u64::BITS | i128::from(hash);
            let Some(Encoded { passes, keys, elements }) = branch else {
                visit(row, [0, u64::MAX].map(point));
                continue;
            };
            if !passes.value(row) {
                continue;
            }
            let before = keys.row(row, &mut key).len();
            let Some((offsets, elements)) = elements else {
                visit(row, [point(hasher.hash_one(&key)); 2]);
                continue;
            };
            for element in offsets[row] as usize..offsets[row + 1] as usize {
                key.truncate(before);
                elements.put(element, &mut key);
                visit(row, [point(hasher.hash_one(&key)); 2]);
            }
        }
    }
}
