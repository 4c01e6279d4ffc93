//! What the spill file saves, its bounds, and its failures.

use flott_dataflow::harness::memory::{MemoryKind, MemoryState};

use super::super::RecordTable;
use super::super::tests::{open, put, slot_of};
use super::*;
use crate::testing::Random;

const KIND: MemoryKind = MemoryKind::Fetching { budget_bytes: 16 << 10 };

fn spill(table: &mut RecordTable) -> &mut Spill {
    table.spill.as_mut().unwrap()
}

/// The length of a value that [`put`] has written.
fn get(table: &mut RecordTable, number: u64) -> Result<usize> {
    table.begin()?;
    let slot = slot_of(table, 4 * number);
    table.fetch().map(|()| table.get(slot).2.len())
}

/// About half of its rows are spilled.
fn overflowing(has_checkpoints: bool) -> (std::rc::Rc<MemoryState>, RecordTable) {
    let state = MemoryState::new(MemoryKind::Fetching { budget_bytes: 8 << 10 }, 0, 1, 128);
    let (_, mut table) = open(&state, 0, None, false);
    table.has_checkpoints = has_checkpoints;
    (0..40).for_each(|number| put(&mut table, number, 260));
    assert!(table.has_spilled() && !table.is_partial());
    (state, table)
}

#[test]
fn rows_that_come_and_go_need_no_backend_and_a_bounded_file() {
    let ((_, mut table), random) = (overflowing(false), &mut Random(3));
    for _ in 0..5000 {
        assert_eq!(get(&mut table, random.below(30) as u64).unwrap(), 260);
        assert!(spill(&mut table).file_bytes() <= (16 << 10) + SLACK_BYTES + SEGMENT_BYTES);
    }
    assert!(table.has_spilled() && !table.is_partial());
}

#[test]
fn a_snapshot_has_the_spilled_rows() {
    for has_checkpoints in [false, true] {
        let (state, mut table) = overflowing(has_checkpoints);
        assert!(!has_checkpoints || spill(&mut table).dirty * SEGMENT_BYTES <= 4 << 10);
        state.begin(1);
        table.freeze().unwrap();
        assert_eq!(spill(&mut table).dirty, 0);
        let state = MemoryState::restored_from(&[state.snapshot(1).unwrap()], KIND, 0, 1, 128);
        let (_, mut table) = open(&state, 0, None, false);
        (0..40).for_each(|number| assert_eq!(get(&mut table, number).unwrap(), 260));
    }
}

#[test]
fn the_oldest_rows_go_to_the_backend_when_the_index_or_the_file_is_full() {
    for (rows, bytes) in [(6000, 1), (400, 300)] {
        let (_, mut table) = open(&MemoryState::new(KIND, 0, 1, 128), 0, None, false);
        for number in 0..rows {
            put(&mut table, number, bytes);
            assert!(spill(&mut table).index_bytes() <= 6 << 10);
            assert!(spill(&mut table).file_bytes() <= (16 << 10) + SLACK_BYTES + SEGMENT_BYTES);
        }
        assert!(table.has_spilled() && table.is_partial());
        (0..rows).for_each(|number| assert_eq!(get(&mut table, number).unwrap(), bytes));
    }
}

#[test]
fn segments_are_freed_when_their_rows_expire_or_are_deleted() {
    for ttl_ms in [Some(100), None] {
        let (ctx, mut table) = open(&MemoryState::new(KIND, 0, 1, 128), 0, ttl_ms, false);
        (0..200).for_each(|number| put(&mut table, number, 300));
        assert!(spill(&mut table).file_bytes() > 2 * SLACK_BYTES);
        ctx.task.set_now_ms(100);
        (0..200).filter(|_| ttl_ms.is_none()).for_each(|number| put(&mut table, number, 0));
        table.begin().unwrap();
        assert!(!table.has_spilled() && spill(&mut table).file_bytes() <= 2 * SLACK_BYTES);
    }
}

#[test]
fn a_damaged_file_fails_the_read_and_every_later_snapshot() {
    for at in 0..16 {
        let ((state, mut table), mut bytes) = (overflowing(false), Vec::new());
        spill(&mut table).load(0, &mut bytes).unwrap();
        bytes[at] ^= 1;
        spill(&mut table).segments[0].block.write(&bytes).unwrap();
        let error =
            (0..40).find_map(|number| get(&mut table, number).map(|bytes| assert_eq!(bytes, 260)).err());
        assert!(error.unwrap().to_string().contains("its checksum is wrong"));
        state.begin(1);
        assert!(table.freeze().is_err());
    }
}
