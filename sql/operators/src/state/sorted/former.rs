//! The bags of earlier releases, in which each item is a row of the backend. They are converted when an operator opens.
//!
//! A row's key is the bag's key, an order, an encoded row and the key group. Its value is a count and the order's length.

use std::ops::{ControlFlow, Range};

use flott_dataflow::context::OperatorContext;
use flott_dataflow::state::OrderedRows;
use flott_schema::Result;
use flott_types::Type;

use super::SortedBags;
use super::page::sort;
use crate::row::token::{skip_value, take_int};
use crate::state::KeyList;
use crate::state::stored::{open_ordered, split_group};

const CONVERTED_AT_ONCE: usize = if cfg!(test) { 7 } else { 4096 };

pub struct FormerBags {
    rows: OrderedRows,
    /// The key groups that may have rows left, and where to go on in the first.
    groups: Range<u32>,
    from: Vec<u8>,
}

impl FormerBags {
    pub fn open(ctx: &OperatorContext, name: &str) -> Result<Self> {
        let groups = ctx.task.key_groups();
        Ok(FormerBags { rows: open_ordered(ctx, name)?, groups: groups.start..groups.end, from: Vec::new() })
    }

    /// Moves some rows, whose keys become the current batch of `bags`. Returns `false` if none were left.
    /// `put_item` appends the item for an order and a row.
    pub fn convert(
        &mut self,
        key_types: &[Type],
        bags: &mut SortedBags,
        put_item: impl Fn(&[u8], &[u8], &mut Vec<u8>),
    ) -> Result<bool> {
        let mut found: Vec<(Vec<u8>, i64, usize)> = Vec::new();
        while found.is_empty() && !self.groups.is_empty() {
            self.rows.scan(self.groups.start as u16, &[], &self.from, |key, mut value| {
                found.push((key.to_vec(), take_int(&mut value), take_int(&mut value) as usize));
                Ok(if found.len() < CONVERTED_AT_ONCE {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                })
            })?;
            self.from = found.last().map(|last| last.0.clone()).unwrap_or_default();
            self.groups.start += u32::from(found.is_empty());
        }
        let (mut keys, mut items) = (KeyList::default(), Vec::new());
        for (stored, count, order_bytes) in &found {
            let (all, group) = split_group(stored)?;
            let (mut rest, mut item) = (all, Vec::new());
            key_types.iter().for_each(|ty| skip_value(ty, &mut rest));
            keys.push(group, |key| key.extend_from_slice(&all[..all.len() - rest.len()]));
            put_item(&rest[..*order_bytes], &rest[*order_bytes..], &mut item);
            items.push((item, *count));
            self.rows.set(group, stored, None)?;
        }
        let rows: Vec<_> = bags.load(&keys)?.into_iter().zip(items).collect();
        for rows in rows.chunk_by(|one, other| one.0 == other.0) {
            let mut changes: Vec<_> =
                rows.iter().map(|(_, (item, count))| bags.change(item, *count)).collect();
            sort(&mut changes);
            bags.apply(rows[0].0, &changes, &mut |_, _, _| Ok(()))?;
        }
        Ok(!found.is_empty())
    }

    /// The table stays, empty, because a snapshot's tables must all be claimed.
    pub fn freeze(&mut self) {
        self.rows.freeze();
    }
}
