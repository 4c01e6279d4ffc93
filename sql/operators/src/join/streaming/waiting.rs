//! Takes out the changes of a batch that need not meet their many partners now.

use flott_dataflow::columnar::ChangeBatch;

use super::Joining;
use crate::join::changes::Change;
use crate::join::deferred::PARTNERS_MIN;
use crate::join::pairs::PADDING;
use crate::join::side::Found;
use crate::lists::{entries, is_long};

impl Joining {
    /// Takes out the updates that need only renew their rows, with the slots that they would have probed.
    pub(super) fn take_renewals(
        &mut self,
        (side, slots): (usize, &[u32]),
        changes: &mut Vec<Change>,
        probed: &mut Vec<(u32, Found)>,
    ) -> Vec<Change> {
        let Some(renewals) = &mut self.renewals else { return Vec::new() };
        let (keys, now_ms) = (self.sides[side].keys(), self.ctx.task.now_ms());
        let mut has_change = vec![false; keys.slots().len()];
        for Change { old, new } in changes.iter().copied() {
            has_change[slots[old.min(new) as usize] as usize] |=
                old.max(new) == PADDING || self.items.get(old) != self.items.get(new);
        }
        let mut is_taken = vec![false; has_change.len()];
        probed.retain(|(slot, found)| {
            let (_, key, own) = keys.get(*slot);
            is_taken[*slot as usize] = !has_change[*slot as usize]
                && self.sides[1 - side].rows(found) >= PARTNERS_MIN
                && !is_long(own)
                && entries(own).count() == 1
                && self.deferred[side].place(key).is_none()
                && !renewals[side].is_due(key, now_ms);
            !is_taken[*slot as usize]
        });
        changes.extract_if(.., |change| is_taken[slots[change.row()] as usize]).collect()
    }

    /// Takes out the changes that wait, with the slots that they would have probed.
    pub(super) fn defer(
        &mut self,
        (side, batch, slots): (usize, &ChangeBatch, &[u32]),
        changes: &mut Vec<Change>,
        probed: &mut Vec<(u32, Found)>,
    ) {
        let (deferred, keys, other) =
            (&mut self.deferred[side], self.sides[side].keys(), &self.sides[1 - side]);
        let mut retracts = vec![false; keys.slots().len()];
        for change in changes.iter().filter(|change| change.old != PADDING) {
            retracts[slots[change.row()] as usize] = true;
        }
        let new = probed.iter().filter(|(slot, _)| retracts[*slot as usize]).filter_map(|(slot, found)| {
            let ((_, key, own), partners) = (keys.get(*slot), other.rows(found));
            // The changes of many rows with one key seldom follow each other.
            (partners >= PARTNERS_MIN && !is_long(own) && deferred.place(key).is_none())
                .then_some((key, partners))
        });
        deferred.admit(&Vec::from_iter(new), self.ctx.task.now_ms());
        if deferred.due_ms() == i64::MAX {
            return;
        }
        let places = Vec::from_iter(keys.slots().map(|slot| deferred.place(keys.get(slot).1)));
        probed.retain(|(slot, _)| places[*slot as usize].is_none());
        changes.retain(|change| {
            let Some(place) = places[slots[change.row()] as usize] else { return true };
            for row in change.rows() {
                let item = &self.items.get(row)[self.spec.count_bytes(side)..];
                deferred.push(place, batch.kinds().get(row as usize), item);
            }
            false
        });
    }
}
