//! The tops in a snapshot.

use flott_schema::Error;
use flott_types::Type;

use super::Rank;
use super::long::row_of;
use crate::row::token::{pairs, put_int};
use crate::state::sorted::stored_top;
use crate::view::View;

impl Rank {
    /// Each row of a top, then its number. Only the keys, unless it [stores rows](Self::stores_rows).
    pub fn view(&self) -> View {
        let (spec, width) = (self.clone(), if self.stores_rows() { self.width } else { self.keys });
        View::new(self.keys, [&self.output[..width], &[Type::BigInt]].concat(), move |group, emit| {
            let mut numbered = |key: &[u8], row: &[u8], last: &mut i64| {
                let mut number = Vec::new();
                *last += 1;
                put_int(*last, &mut number);
                emit(&[key, row, &number])
            };
            group.records("rows", &mut |_, _| {
                Err(Error::unsupported("this top is stored in an earlier format")
                    .with_remedy("restore the job, and read its next snapshot"))
            })?;
            group.records("tops", &mut |key, top| {
                let (mut rows, mut last) = (Vec::from_iter(pairs(top)), 0);
                if spec.sorts_when_due() {
                    if spec.later_wins {
                        rows.reverse();
                    }
                    rows.sort_by_key(|(order, _)| *order);
                }
                rows.into_iter().take(spec.limit).try_for_each(|(_, row)| numbered(key, row, &mut last))
            })?;
            group.records("rows.roots", &mut |key, root| {
                let mut last = 0;
                stored_top(group, "rows", root, spec.limit, |item| numbered(key, row_of(item), &mut last))
            })
        })
    }
}
