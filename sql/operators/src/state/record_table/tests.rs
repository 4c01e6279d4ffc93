//! Tables against a map, through evictions, expiry and restores.

use std::collections::BTreeMap;

use flott_dataflow::context::{Settings, TaskContext};
use flott_dataflow::harness::memory::{MemoryKind, MemoryState};
use flott_dataflow::snapshot::Snapshots;

use super::*;
use crate::row::token::put_int;

pub(super) fn open(
    state: &Rc<MemoryState>,
    now_ms: i64,
    ttl_ms: Option<i64>,
    is_log: bool,
) -> (OperatorContext, RecordTable) {
    let mut task = TaskContext::new("test", "tested", 0, 1, 128, Settings::default());
    task.snapshots = Snapshots::new(state.clone(), false);
    task.set_now_ms(now_ms);
    let ctx = OperatorContext::new(Rc::new(task), "tested", "tested");
    let table = RecordTable::open_as(&ctx, "rows", &Budget::default().expiring(ttl_ms), is_log).unwrap();
    (ctx, table)
}

pub(super) fn slot_of(table: &mut RecordTable, number: u64) -> u32 {
    let mut key = Vec::new();
    put_int(number as i64, &mut key);
    // Keys of each form of an entry.
    key.resize(key.len() + [0, 0, 25, if number < 40 { 300 } else { 50 }][number as usize % 4], 0);
    table.touch((number % 128) as u16, &key)
}

/// Each run restores the one before it, with the next time to live.
fn follow_a_map(kind: MemoryKind, lifetimes: &[Option<i64>], mut seed: u64) {
    let mut random = move |below: u64| {
        seed = seed.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (seed >> 33) % below
    };
    let (mut state, mut now_ms) = (MemoryState::new(kind, 0, 1, 128), 1_800_000_000_000);
    let (mut model, mut was_stamped) = (BTreeMap::<u64, (Vec<u8>, i64)>::new(), false);
    for ttl_ms in lifetimes.iter().copied() {
        let (ctx, mut table) = open(&state, now_ms, ttl_ms, false);
        table.has_checkpoints = random(2) == 0;
        model.values_mut().filter(|_| !was_stamped).for_each(|row| row.1 = now_ms);
        for batch in 1..=120 {
            now_ms += random(4) as i64;
            ctx.task.set_now_ms(now_ms);
            table.begin().unwrap();
            let keys: Vec<(u64, u32)> =
                (0..=random(30)).map(|_| random(600)).map(|key| (key, slot_of(&mut table, key))).collect();
            table.fetch().unwrap();
            for (key, slot) in keys {
                let is_live = |row: &&(Vec<u8>, i64)| ttl_ms.is_none_or(|ttl_ms| row.1 + ttl_ms > now_ms);
                assert_eq!(table.get(slot).2, model.get(&key).filter(is_live).map_or(&[][..], |row| &row.0));
                if random(3) > 0 {
                    let value = vec![
                        random(256) as u8;
                        [random(12), random(60), random(400)][random(8).saturating_sub(5) as usize]
                            as usize
                    ];
                    match random(2) {
                        0 => table.set(slot, &value),
                        _ => table.value_mut(slot).clone_from(&value),
                    }
                    model.insert(key, (value, now_ms));
                }
            }
            // It empties the spill file.
            if random(if batch > 60 { 10 } else { 60 }) == 0 {
                let group = random(128);
                table.delete_range(group as u16, Vec::new()..vec![u8::MAX]).unwrap();
                model.retain(|key, _| key % 128 != group);
            } else if random(2) == 0 {
                let key = random(600);
                let slot = slot_of(&mut table, key);
                table.delete(slot);
                model.remove(&key);
            }
            if batch % 30 == 0 || batch > 60 && batch % 3 == 0 {
                state.begin(batch);
                table.freeze().unwrap();
            }
        }
        model.retain(|_, row| ttl_ms.is_none_or(|ttl_ms| row.1 + ttl_ms > now_ms));
        (state, was_stamped) =
            (MemoryState::restored_from(&[state.snapshot(120).unwrap()], kind, 0, 1, 128), ttl_ms.is_some());
    }
}

#[test]
fn a_table_follows_a_map_while_its_time_to_live_is_added_changed_and_removed() {
    let [small, packing, large] = [8, 48, 1024].map(|kib| MemoryKind::Fetching { budget_bytes: kib << 10 });
    for kind in [small, packing, large, MemoryKind::AllRows] {
        for seed in 0..3 {
            follow_a_map(kind, &[None, Some(80), Some(80), Some(30)], seed);
            follow_a_map(kind, &[Some(100_000), None, None], seed);
        }
    }
}

#[test]
fn expired_rows_do_not_return_with_a_longer_time_to_live_or_none() {
    for kind in [MemoryKind::AllRows, MemoryKind::Fetching { budget_bytes: 8 << 10 }] {
        follow_a_map(kind, &[Some(30), Some(100_000), Some(100_000)], 0);
        follow_a_map(kind, &[Some(3), None, Some(100_000)], 1);
    }
}

#[test]
fn memory_stays_level_with_a_time_to_live_and_logs_expire_too() {
    for is_log in [false, true] {
        let (ctx, mut table) = open(&MemoryState::new(MemoryKind::AllRows, 0, 1, 128), 0, Some(100), is_log);
        for key in 0..5000 {
            ctx.task.set_now_ms(key as i64);
            table.begin().unwrap();
            let slot = slot_of(&mut table, key);
            table.append(slot, &[1]);
            assert!(table.entries.len() <= 127);
        }
        let [old, new] = [4899, 4900].map(|key| slot_of(&mut table, key));
        assert_eq!([table.get(old).2, table.get(new).2], [&[][..], &[1]]);
    }
}

#[test]
fn logs_keep_each_part_once_through_packing_eviction_and_restores() {
    for budget_bytes in [4 << 10, 24 << 10, 48 << 10] {
        let (kind, random) = (MemoryKind::Fetching { budget_bytes }, &mut crate::testing::Random(7));
        let (mut state, mut model) = (MemoryState::new(kind, 0, 1, 128), vec![Vec::new(); 400]);
        for _ in 0..3 {
            let (_, mut table) = open(&state, 0, None, true);
            for batch in 1..=1500 {
                table.begin().unwrap();
                let (key, part) = (random.below(model.len()), vec![batch as u8; random.below(40)]);
                let slot = slot_of(&mut table, key as u64);
                table.append(slot, &part);
                model[key].extend(part);
                if random.below(3) == 0 {
                    table.fetch().unwrap();
                    assert_eq!(table.get(slot).2, model[key]);
                }
                if batch % 250 == 0 {
                    state.begin(batch);
                    table.freeze().unwrap();
                }
            }
            state = MemoryState::restored_from(&[state.snapshot(1500).unwrap()], kind, 0, 1, 128);
        }
    }
}

/// Writes a value of so many bytes under a short key, in a batch of its own.
pub(super) fn put(table: &mut RecordTable, number: u64, bytes: usize) {
    table.begin().unwrap();
    let slot = slot_of(table, 4 * number);
    table.cleared(slot).resize(bytes, 1);
}

#[test]
fn small_rows_take_half_of_an_entry_before_any_is_evicted() {
    let budget_bytes = 64 << 10;
    let (_, mut table) =
        open(&MemoryState::new(MemoryKind::Fetching { budget_bytes }, 0, 1, 128), 0, None, false);
    let rows = (0..).take_while(|number| {
        put(&mut table, *number, 8);
        table.begin().unwrap();
        assert!(table.bytes() <= budget_bytes);
        !table.has_spilled()
    });
    let rows = rows.count();
    assert!(rows * 40 > budget_bytes, "{rows}");
}

#[test]
fn small_rows_outlast_large_ones_but_not_for_ever() {
    let kind = MemoryKind::Fetching { budget_bytes: 64 << 10 };
    for (later, is_kept) in [(200, true), (2000, false)] {
        let (_, mut table) = open(&MemoryState::new(kind, 0, 1, 128), 0, None, false);
        (0..later).for_each(|number| put(&mut table, number, if number == 0 { 8 } else { 1000 }));
        assert_eq!(table.has_spilled(), !is_kept);
        let slots = [0, 4].map(|key| slot_of(&mut table, key));
        assert_eq!(slots.map(|slot| table.get(slot).2.len()), [8, 0]);
        table.fetch().unwrap();
        assert_eq!(slots.map(|slot| table.get(slot).2.len()), [8, 1000]);
    }
}

#[test]
fn a_hot_large_value_stays_and_does_not_evict_all_others() {
    let (_, mut table) =
        open(&MemoryState::new(MemoryKind::Fetching { budget_bytes: 1 << 20 }, 0, 1, 128), 0, None, false);
    put(&mut table, 0, 100_000);
    // They are more than can be packed.
    for number in 1..30_000 {
        put(&mut table, number, 8);
        let hot = slot_of(&mut table, 0);
        assert_eq!(table.get(hot).2.len(), 100_000);
        assert!(!table.has_spilled() || table.bytes() > 1 << 18);
    }
    assert!(table.has_spilled());
    let slots = Vec::from_iter((1..30_000).map(|number| slot_of(&mut table, 4 * number)));
    table.fetch().unwrap();
    assert!(slots.iter().all(|slot| table.get(*slot).2 == [1; 8]));
}

#[test]
fn stamps_are_what_compaction_reads_and_last_beyond_2039() {
    for time_ms in [0, 1, 1_800_000_000_000, 1 << 41, 1 << 48] {
        let mut value = vec![9];
        stamps::put_stamp(time_ms, &mut value);
        assert_eq!(split_stamp(&value).unwrap(), (&[9][..], time_ms));
    }
    let (mut ours, mut engines) = (Vec::new(), Vec::new());
    stamps::put_stamp(1_800_000_000_000, &mut ours);
    flott_dataflow::codec::encode_value(&1_800_000_000_000i64, &mut engines).unwrap();
    assert_eq!(ours[1..], engines);
    assert!(split_stamp(&ours[1..]).is_err());
}
