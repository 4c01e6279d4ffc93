use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::{Float64Array, Int64Array};
use flott_dataflow::element::Barrier;

use super::*;
use crate::testing::{Random, Rig};

/// Its key is the first column, and its rounds have reached 32 rows.
fn rig() -> Rig {
    let mut rig = Rig::new(|ctx| Consolidating::new(ctx, vec![0]));
    rig.push(&["+I 0 0", "-D 0 0"].repeat(4));
    assert!(rig.take().is_empty());
    rig
}

fn consolidated(rows: &[&str]) -> Vec<String> {
    let mut rig = rig();
    rig.push(rows);
    rig.drain().unwrap()
}

#[test]
fn the_changes_of_a_row_become_one() {
    assert_eq!(consolidated(&["+I 1 10", "+I 2 20", "-U 1 10", "+U 1 11"]), ["+I 2 20", "+I 1 11"]);
    assert_eq!(consolidated(&["-U 1 10", "+U 1 11", "+I 2 20", "-D 1 11"]), ["+I 2 20", "-D 1 10"]);
    let updates =
        ["-U 1 10", "+U 1 11", "+I 2 null", "-U 1 11", "+U 1 12", "-D 2 null", "-U 1 12", "+U 1 13"];
    assert_eq!(consolidated(&updates), ["-U 1 10", "+U 1 13"]);
    // It renews the row where state expires.
    assert_eq!(consolidated(&["-U 1 10", "+U 1 10"]), ["-U 1 10", "+U 1 10"]);
}

#[test]
fn a_row_that_changes_its_key_frees_the_key_in_time() {
    let changes = ["-U 1 10", "+U 2 10", "+I 1 30", "-U 2 10", "+U 2 11"];
    assert_eq!(consolidated(&changes), ["-D 1 10", "+I 1 30", "+I 2 11"]);
}

#[test]
fn the_two_zeros_are_different_rows() {
    let columns: Vec<ArrayRef> =
        vec![Arc::new(Int64Array::from(vec![1, 1])), Arc::new(Float64Array::from(vec![0.0, -0.0]))];
    let kinds = Kinds::Each([RowKind::Insert, RowKind::Delete].into());
    assert_eq!(remaining(&ChangeBatch::new(2, columns).unwrap().with_kinds(kinds).unwrap(), &[0]).0, [0, 1]);
}

#[test]
fn only_a_backlog_waits_and_not_beyond_its_deadline_or_a_signal() {
    let mut rig = rig();
    rig.push(&["+I 1 10"]);
    assert_eq!(rig.take(), ["+I 1 10"]);
    rig.push(&["+I 2 20", "+I 3 30"]);
    rig.push(&["-D 2 20"]);
    assert_eq!((rig.take(), rig.task.next_deadline_ms()), (vec![], ROUND_MS));
    rig.set_time(ROUND_MS);
    assert_eq!((rig.take(), rig.task.next_deadline_ms()), (vec!["+I 3 30".into()], i64::MAX));
    for (signal, shown) in
        [(Signal::Watermark(5), "watermark 5"), (Signal::Barrier(Barrier::of_checkpoint(1)), "barrier")]
    {
        rig.push(&["+I 4 40", "-D 4 40", "+I 5 50"]);
        assert!(rig.take().is_empty());
        assert_eq!(rig.task.signal(signal).unwrap(), Flow::Done);
        assert_eq!(rig.take(), ["+I 5 50", shown]);
    }
}

#[test]
fn backpressure_shortens_the_rounds() {
    let mut rig = rig();
    // Eight rows have taken twice the time that a round may take.
    rig.set_time(2 * BACKPRESSURE_MS as i64);
    rig.push(&["+I 1 10", "+I 2 20"]);
    assert!(rig.take().is_empty());
    rig.push(&["+I 3 30", "+I 4 40"]);
    assert_eq!(rig.take().len(), 4);
    // A join may emit its next batch at once.
    rig.ctx.congestion.block();
    rig.push(&["+I 5 50", "+I 6 60", "+I 7 70", "+I 8 80"]);
    assert_eq!(rig.take().len(), 4);
}

#[test]
fn changes_that_never_cancel_stop_waiting() {
    let mut rig = rig();
    for round in 1..=i64::from(USELESS_ROUNDS) {
        rig.push(&["+I 1 10", "-D 2 20"]);
        rig.set_time(round * ROUND_MS);
    }
    rig.take();
    for _ in 0..PAUSE_BATCHES[0] {
        rig.push(&["+I 3 30", "-D 3 30"]);
        assert_eq!(rig.take().len(), 2);
    }
    rig.push(&["+I 3 30", "-D 3 30"]);
    assert!(rig.drain().unwrap().is_empty());
}

#[test]
fn random_changes_give_the_same_table_and_no_key_two_rows() {
    let (mut given, mut emitted) = (0, 0);
    for seed in 0..60 {
        let (mut random, mut rig, mut table) = (Random(seed), rig(), BTreeMap::new());
        let keys = (2 + seed * seed) as usize;
        for _ in 0..if seed % 10 == 9 { 300 } else { 20 } {
            let mut changes = Vec::new();
            for _ in 0..=random.below(60) {
                let (key, value) = (random.below(keys), random.below(3));
                let other = Some(random.below(keys)).filter(|other| value == 0 && !table.contains_key(other));
                match (table.remove(&key), other.unwrap_or(key)) {
                    (Some(old), _) if random.below(4) == 0 => changes.push(format!("-D {key} {old}")),
                    (Some(old), new) => {
                        changes.extend([format!("-U {key} {old}"), format!("+U {new} {value}")]);
                        table.insert(new, value);
                    }
                    (None, _) => {
                        changes.push(format!("+I {key} {value}"));
                        table.insert(key, value);
                    }
                }
            }
            given += changes.len();
            rig.push(&changes);
        }
        let (lines, mut copy) = (rig.drain().unwrap(), BTreeMap::new());
        for (at, line) in lines.iter().enumerate() {
            let (key, value) = line[3..].split_once(' ').unwrap();
            let (key, value) = (key.parse().unwrap(), value.parse().unwrap());
            match line.starts_with('+') {
                true => assert_eq!(copy.insert(key, value), None, "seed {seed}: {line}"),
                false => assert_eq!(copy.remove(&key), Some(value), "seed {seed}: {line}"),
            }
            let next_is_after = lines.get(at + 1).is_some_and(|next| next.starts_with("+U"));
            assert_eq!(line.starts_with("-U"), next_is_after, "seed {seed}: {line}");
        }
        assert_eq!(copy, table, "seed {seed}");
        emitted += lines.len();
    }
    assert!(emitted < given * 9 / 10, "{emitted} of {given}");
}
