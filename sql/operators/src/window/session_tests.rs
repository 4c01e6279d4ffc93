//! Sessions under a lagging watermark, against a model.

use std::collections::BTreeSet;

use flott_dataflow::element::{MAX_WATERMARK, Signal};
use flott_types::Type;

use super::{Sessions, Shift};
use crate::aggregate::{Call, Function};
use crate::state::Ttl;
use crate::testing::{BACKENDS, Driven, Random};

const GAP: i64 = 5;

/// Over a key, a value and a time. `sums` says whether distinct values are summed; without it, rows get their sessions.
fn spec(sums: Option<bool>) -> Sessions {
    let call = |is_distinct| Call {
        function: Function::Sum,
        argument: Some(1),
        argument_type: Type::BigInt,
        is_distinct,
        filter: None,
        text: String::new(),
    };
    let (calls, output) =
        (sums.map(|is_distinct| vec![call(is_distinct)]), vec![Type::BigInt; sums.map_or(6, |_| 5)]);
    Sessions { keys: 1, calls, gap_ms: GAP, time: 2, shift: Shift::NONE, output, is_processing_time: false }
}

/// Removes the sessions that are due from the rows, which are a key, a time and a value.
fn close(rows: &mut Vec<(usize, i64, usize)>, sums: Option<bool>, watermark: i64) -> Vec<String> {
    let mut lines = Vec::new();
    rows.sort();
    for session in std::mem::take(rows).chunk_by(|a, b| a.0 == b.0 && b.1 <= a.1 + GAP) {
        let ((key, start, _), end) = (session[0], session[session.len() - 1].1 + GAP);
        let line = |results: String| format!("+I {key} {results} {start} {end} {}", end - 1);
        let values = session.iter().map(|row| row.2);
        match sums {
            _ if end - 1 > watermark => rows.extend(session),
            Some(true) => lines.push(line(BTreeSet::from_iter(values).iter().sum::<usize>().to_string())),
            Some(false) => lines.push(line(values.sum::<usize>().to_string())),
            None => lines.extend(session.iter().map(|(_, time, value)| line(format!("{value} {time}")))),
        }
    }
    lines.sort();
    lines
}

#[test]
fn parked_sessions_merge_and_close_on_time_through_restores() {
    for seed in 0..54 {
        let (mut random, sums) = (Random(seed), [None, Some(false), Some(true)][seed as usize / 3 % 3]);
        let mut driven = Driven::new(spec(sums), BACKENDS[seed as usize % 3], Ttl::default());
        let (mut rows, mut watermark) = (Vec::new(), -300);
        for round in 0..=40 {
            let new =
                Vec::from_iter((0..12).map(|_| {
                    (random.below(2), watermark + 2 - GAP + random.below(900) as i64, random.below(9))
                }));
            let lines =
                Vec::from_iter(new.iter().map(|(key, time, value)| format!("+I {key} {value} {time}")));
            assert!(driven.push(0, &lines).is_empty());
            rows.extend(new);
            if random.below(6) == 0 {
                driven.restore();
            }
            watermark = if round == 40 { MAX_WATERMARK } else { watermark + 1 + random.below(30) as i64 };
            let mut found = driven.signal(Signal::Watermark(watermark));
            found.sort();
            assert_eq!(found, close(&mut rows, sums, watermark), "seed {seed} at {watermark}");
        }
        assert_eq!(driven.stored_bytes(), 0, "seed {seed}");
    }
}
