//! Lets one index of ranges serve all branches of an `OR`. Each branch has a range of its own. The hash of a row's keys is a
//! point within that, and so is each suffix of a text.

use std::hash::BuildHasher;

use arrow_array::cast::AsArray;
use arrow_array::{Array, StringViewArray};
use arrow_buffer::{BooleanBuffer, OffsetBuffer};
use hashbrown::DefaultHashBuilder;

use flott_dataflow::columnar::ChangeBatch;

use super::pairs::{Branch, Condition, Containment};
use super::texts::{Anchors, POINT_BITS, TextTest, range_of, visit_points};
use crate::row::Encoder;

enum Values {
    Keys(Encoder, Option<(OffsetBuffer<i32>, Encoder)>),
    Texts(StringViewArray),
    Parts(StringViewArray, TextTest),
}

struct Encoded {
    passes: BooleanBuffer,
    values: Values,
}

impl Encoded {
    fn of(Branch { passes, keys, containment }: Branch) -> Option<Self> {
        let values = match containment {
            None => Values::Keys(Encoder::of_keys(&keys), None),
            Some(Containment::Array(array)) => {
                let list = array.as_list_opt::<i32>()?;
                let elements = (list.offsets().clone(), Encoder::of_keys([list.values()]));
                Values::Keys(Encoder::of_keys(&keys), Some(elements))
            }
            Some(Containment::Text(texts)) => Values::Texts(texts.as_string_view_opt()?.clone()),
            Some(Containment::Part(parts, test)) => Values::Parts(parts.as_string_view_opt()?.clone(), test),
        };
        Some(Encoded { passes, values })
    }

    /// The row's text or part, if it can meet a partner.
    fn text<'a>(&self, texts: &'a StringViewArray, row: usize) -> Option<&'a str> {
        (self.passes.value(row) && texts.is_valid(row)).then(|| texts.value(row))
    }
}

/// Where the rows of a batch can meet their partners.
pub struct Points {
    /// `None` for a branch that cannot be computed.
    branches: Vec<Option<Encoded>>,
    hasher: DefaultHashBuilder,
    key: Vec<u8>,
}

impl Points {
    pub fn new(
        condition: &dyn Condition,
        side: usize,
        rows: &ChangeBatch,
        hasher: &DefaultHashBuilder,
    ) -> Self {
        let encoded = |number| Encoded::of(condition.branch(number, side, rows)?);
        Points {
            branches: (0..condition.branch_count()).map(encoded).collect(),
            hasher: hasher.clone(),
            key: Vec::new(),
        }
    }

    /// Where the parts of some rows are sought in texts.
    pub fn anchors(&self, rows: impl IntoIterator<Item = usize>) -> Anchors {
        let of_parts = |branch: &'_ Encoded, row| match &branch.values {
            Values::Parts(parts, test) => Some(range_of(*test, branch.text(parts, row)?).0),
            _ => None,
        };
        let each = rows
            .into_iter()
            .flat_map(|row| self.branches.iter().flatten().filter_map(move |branch| of_parts(branch, row)));
        // A branch that cannot be computed meets any point, so each text needs one.
        let least =
            if self.branches.iter().any(Option::is_none) { Anchors::START } else { Anchors::default() };
        each.fold(least, |all, one| all | one)
    }

    /// The most points inside that the texts of a row can have.
    pub fn text_bytes(&self, row: usize) -> usize {
        let bytes = |branch: &Encoded| match &branch.values {
            Values::Texts(texts) => branch.text(texts, row).map_or(0, str::len),
            _ => 0,
        };
        self.branches.iter().flatten().map(bytes).sum()
    }

    /// Visits the lowest and the highest point of each range of a row.
    pub fn visit(&mut self, row: usize, anchors: Anchors, mut visit: impl FnMut([i128; 2])) {
        let Points { branches, hasher, key } = self;
        for (number, branch) in branches.iter().enumerate() {
            let mut visit =
                |range: [i128; 2]| visit(range.map(|point| (number as i128) << POINT_BITS | point));
            let Some(branch) = branch else {
                visit([0, (1 << POINT_BITS) - 1]);
                continue;
            };
            match &branch.values {
                _ if !branch.passes.value(row) => {}
                Values::Keys(keys, None) => visit([hasher.hash_one(keys.row(row, key)).into(); 2]),
                Values::Keys(keys, Some((offsets, elements))) => {
                    let before = keys.row(row, key).len();
                    for element in offsets[row] as usize..offsets[row + 1] as usize {
                        key.truncate(before);
                        elements.put(element, key);
                        visit([hasher.hash_one(&key[..]).into(); 2]);
                    }
                }
                Values::Texts(texts) => {
                    if let Some(text) = branch.text(texts, row) {
                        visit_points(text, anchors, |point| visit([point; 2]));
                    }
                }
                Values::Parts(parts, test) => {
                    branch.text(parts, row).map(|part| range_of(*test, part).1).into_iter().for_each(visit)
                }
            }
        }
    }
}
