//! Pages against one vector, and the life of a large group.

use std::collections::BTreeMap;
use std::rc::Rc;

use flott_dataflow::context::{OperatorContext, Settings, TaskContext};
use flott_dataflow::element::{MAX_WATERMARK, Signal};
use flott_dataflow::harness::memory::{MemoryKind, MemoryState};
use flott_dataflow::snapshot::Snapshots;
use flott_types::Type;

use super::Pages;
use super::array::Paged;
use crate::aggregate::bytes::{Bytes, BytesMut};
use crate::aggregate::functions::open;
use crate::aggregate::{Call, Function, Group};
use crate::rank::driver::{Driver, KINDS, NO_MEMORY, Random};
use crate::row::token::put_int;
use crate::state::{Budget, Emit};

const PAGE_BYTES: usize = 1024;

/// They evict all that they may.
pub fn pages() -> Pages {
    pages_in(MemoryState::new(NO_MEMORY, 0, 1, 128))
}

fn pages_in(state: Rc<MemoryState>) -> Pages {
    let mut task = TaskContext::new("test", "tested", 0, 1, 128, Settings::default());
    task.snapshots = Snapshots::new(state, false);
    Pages::new(&OperatorContext::new(Rc::new(task), "tested", "tested"), &Budget::default())
}

#[test]
fn pages_have_the_bytes_of_one_vector() {
    fn change(bytes: &mut impl BytesMut, random: &mut Random) {
        let (at, len) = (random.below(bytes.size() + 1), [1, 9, PAGE_BYTES, 3 * PAGE_BYTES][random.below(4)]);
        let new = Vec::from_iter((0..len).map(|_| random.below(256) as u8));
        match random.below(7) {
            0 => bytes.resize_to(at - at % [1, PAGE_BYTES][random.below(2)]),
            1 => bytes.resize_to(at + len),
            2 => bytes.edit_end(at, |end, start| _ = end.splice(start..start, new)),
            3 | 4 => bytes.set(at, &new[..len.min(bytes.size() - at)]),
            _ => bytes.put(&new),
        }
        .unwrap();
    }
    let (pages, mut plain) = (pages(), vec![7; 5000]);
    let mut paged =
        Paged { handle: pages.adopt(&mut plain.clone(), PAGE_BYTES, (3, &[])).unwrap(), pages: &pages };
    for seed in 0..400 {
        change(&mut plain, &mut Random(seed));
        change(&mut paged, &mut Random(seed));
        assert!(paged.slice(0, paged.size()).unwrap()[..] == plain, "seed {seed}");
        for at in (PAGE_BYTES - 9..=PAGE_BYTES).filter(|at| at + 8 <= plain.len()) {
            assert_eq!(paged.i64_at(at).unwrap(), plain.i64_at(at).unwrap());
        }
    }
    assert!(paged.put(&vec![0; Paged::SIZE_MAX]).unwrap_err().to_string().contains("more than 64 MiB"));
}

fn last_value(emit: Emit) -> Group {
    let (function, text) = (Function::named("LAST_VALUE").unwrap(), String::new());
    let call = Call {
        function,
        argument: Some(1),
        argument_type: Type::BigInt,
        is_distinct: false,
        filter: None,
        text,
    };
    Group { keys: 1, calls: vec![call], retracts: true, emit, output: vec![Type::BigInt; 2] }
}

const CHANGES: Emit = Emit::Changes { with_before: true };

fn rows(kind: &str, key: usize, values: std::ops::Range<usize>) -> Vec<String> {
    values.map(|value| format!("{kind} {key} {value}")).collect()
}

/// The group grows in its pages, so that it gets cells if memory is short.
fn fill(driver: &mut Driver, key: usize) {
    driver.push(&rows("+I", key, 0..50));
    driver.push(&rows("+I", key, 50..500));
}

fn stored(driver: &mut Driver) -> BTreeMap<(String, Vec<u8>), Vec<u8>> {
    let tables = driver.snapshot().operators.into_values().flat_map(|operator| operator.tables);
    let rows = tables.flat_map(|(name, table)| {
        table.rows.into_iter().map(move |((_, key), value)| ((name.clone(), key), value))
    });
    rows.collect()
}

#[test]
fn a_checkpoint_of_a_large_group_writes_what_has_changed() {
    let mut driver = Driver::new(last_value(CHANGES), KINDS[2], 0);
    driver.push(&rows("+I", 1, 0..20_000));
    driver.push(&["+I 1 5"]);
    let before = stored(&mut driver);
    assert_eq!(driver.push(&["+I 1 77777", "-D 1 9000"])[1], "+U 1 77777");
    let changed = stored(&mut driver).into_iter().filter(|(key, value)| before.get(key) != Some(value));
    let bytes: usize = changed.map(|(_, value)| value.len()).sum();
    assert!(bytes < 8 * PAGE_BYTES && before.len() > 200, "{bytes} bytes, {} rows", before.len());
}

#[test]
fn a_group_that_ends_leaves_no_page() {
    for (kind, emit) in KINDS.into_iter().flat_map(|kind| [(kind, CHANGES), (kind, Emit::AtEnd)]) {
        let mut driver = Driver::new(last_value(emit), kind, 0);
        (1..4).for_each(|key| fill(&mut driver, key));
        driver.restore(0);
        driver.push(&rows("-D", 1, 0..500));
        // These match nothing, but they end the group.
        driver.push(&rows("-D", 2, 500..1000));
        driver.push(&rows("-D", 3, 400..500));
        driver.signal(Signal::Watermark(MAX_WATERMARK));
        assert_eq!(driver.rows(), ["3 399"]);
        if emit == CHANGES {
            driver.push(&rows("-D", 3, 0..400));
        }
        assert_eq!(stored(&mut driver).keys().find(|(table, _)| table == "paged-states"), None);
    }
}

#[test]
fn pages_live_as_long_as_their_group() {
    for (kind, later_ttl_ms) in KINDS.into_iter().flat_map(|kind| [(kind, 0), (kind, 10)]) {
        let mut driver = Driver::new(last_value(CHANGES), kind, 100);
        (1..4).for_each(|key| fill(&mut driver, key));
        let full = driver.stored_bytes();
        for _ in 0..9 {
            driver.wait(60);
            driver.push(&["+I 1 null", "+I 2 null"]);
        }
        assert!(driver.stored_bytes() < full * 3 / 4);
        driver.wait(95);
        driver.push(&["+I 1 null"]);
        driver.wait(6);
        driver.restore(later_ttl_ms);
        assert_eq!(driver.push(&rows("-D", 1, 1..500))[1], "+U 1 0");
        assert!(driver.stored_bytes() < PAGE_BYTES);
    }
}

#[test]
fn past_the_budget_a_new_value_reads_no_page_of_older_ones() {
    let state = MemoryState::new(MemoryKind::Fetching { budget_bytes: 200_000 }, 0, 1, 128);
    let pages = pages_in(state.clone());
    let (aggregate, mut bag) =
        (open(&last_value(CHANGES).calls[0], true).unwrap().with_pages(&pages).unwrap(), Vec::new());
    for number in 0..20_000 {
        let mut value = Vec::new();
        put_int(number, &mut value);
        aggregate.add(&mut bag, &value).unwrap();
        pages.fit(&mut bag, aggregate.page_bytes(), (0, &[])).unwrap();
    }
    let (fetched, _) = state.fetched_and_written();
    assert!(fetched < 2_000, "{fetched}");
}

#[test]
fn an_idle_task_drops_the_pages_of_expired_groups() {
    let mut driver = Driver::new(last_value(CHANGES), KINDS[0], 100);
    driver.push(&rows("+I", 1, 0..500));
    driver.wait(200);
    assert_eq!(driver.stored_bytes(), 0);
}

#[test]
fn the_format_is_frozen() {
    // Without memory, a bag that grows in its pages gets cells.
    let cases =
        [(KINDS[0], 100, include_str!("frozen.txt")), (NO_MEMORY, 20, include_str!("frozen_cells.txt"))];
    for (kind, batch_rows, frozen) in cases {
        let mut driver = Driver::new(last_value(CHANGES), kind, 0);
        rows("+I", 1, 0..100).chunks(batch_rows).for_each(|batch| _ = driver.push(batch));
        assert_eq!(as_text(&mut driver), frozen);
    }
}

fn as_text(driver: &mut Driver) -> String {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let line = |((table, key), value): ((String, Vec<u8>), Vec<u8>)| {
        format!("{table} {} {}\n", hex(&key), hex(&value))
    };
    stored(driver).into_iter().map(line).collect()
}
