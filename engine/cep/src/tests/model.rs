//! Long inputs, on which partial matches merge, against a search by brute force.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use flott_dataflow::harness::memory::{MemoryKind, MemoryState};

use super::{Event, Letters, finder, matches, rig, state, taken};
use crate::engine::Automaton;
use crate::{AfterMatch, Pattern};

fn below(seed: &mut u64, end: u64) -> u64 {
    *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    (*seed >> 33) % end
}

/// An `a`, every later `b` until a `c`, and that `c`. An `x` between them is forbidden, if there is no `b` yet.
fn pattern(within: usize, after_match: &AfterMatch) -> Letters {
    let is = |letter| move |event: &Event| event.1 == letter;
    let start = Pattern::begin("a").when(is('a')).not_followed_by("x").when(is('x'));
    let end = start.followed_by("b").when(is('b')).followed_by("c").when(is('c'));
    end.within(Duration::from_millis(within as u64)).after_match(after_match.clone())
}

fn search(letters: &[u8], within: usize, after_match: &AfterMatch) -> Vec<String> {
    let (mut found, mut resume_at) = (Vec::new(), 0);
    for a in (0..letters.len()).filter(|at| letters[*at] == b'a') {
        let next = |from: usize, wanted: &[u8]| {
            (from..letters.len().min(a + within)).find(|at| wanted.contains(&letters[*at]))
        };
        let b = next(a, b"bx").filter(|b| letters[*b] == b'b' && a >= resume_at);
        let Some((b, c)) = b.and_then(|b| Some((b, next(b, b"c")?))) else { continue };
        found.push(format!("{}a{}b{}c", ".".repeat(a), ".".repeat(b - a - 1), ".".repeat(c - b - 1)));
        resume_at = match after_match {
            AfterMatch::SkipPastLast => c + 1,
            AfterMatch::SkipToFirst(_) => b,
            _ => 0,
        };
    }
    found.sort();
    found
}

#[test]
fn merged_partial_matches_survive_disorder_and_restores() {
    let strategies = [AfterMatch::NoSkip, AfterMatch::SkipPastLast, AfterMatch::SkipToFirst("b".into())];
    let mut total = 0;
    for mut seed in 0..30 {
        let kind = [MemoryKind::AllRows, MemoryKind::Fetching { budget_bytes: 1 << 10 }][seed as usize % 2];
        let (after_match, within) = (&strategies[seed as usize % 3], 30 + below(&mut seed, 100) as usize);
        let letter = |draw| *b"bbbccx".get(draw as usize).unwrap_or(&b"ad"[draw as usize % 2]);
        let letters: Vec<u8> = (0..500).map(|_| letter(below(&mut seed, 150))).collect();
        let finder = finder(&pattern(within, after_match));
        let (mut rig, mut found) = (rig(&finder, &state()), Vec::new());
        for (round, start) in (0..500).step_by(10).enumerate() {
            for at in (start..start + 10).rev() {
                rig.push((0, letters[at].into(), at as i64 + 1), at as i64 + 1).unwrap();
            }
            rig.watermark(start as i64 + 5).unwrap();
            if below(&mut seed, 8) == 0 {
                let snapshot = rig.snapshot(round as u64 + 1).unwrap();
                found.extend(taken(&mut rig));
                rig = super::rig(&finder, &MemoryState::restored_from(&[snapshot], kind, 0, 1, 128));
            }
        }
        rig.end().unwrap();
        found.extend(taken(&mut rig));
        found.retain(|line| !line.ends_with('?'));
        found.sort();
        total += found.len();
        assert_eq!(found, search(&letters, within, after_match), "{after_match:?} within {within}");
    }
    assert!(total > 500, "{total} matches prove too little");
}

/// `a b{min,}? c c`, where `b` is any letter but `x`. Gives the shortest match of each start.
fn shortest(letters: &[u8], min: usize, after_match: &AfterMatch) -> Vec<String> {
    let (mut found, mut resume_at) = (Vec::new(), 0);
    for a in (0..letters.len()).filter(|at| letters[*at] == b'a') {
        let loops = letters[a + 1..].iter().take_while(|letter| **letter != b'x').count();
        let count = (min..=loops).find(|count| letters[a + 1 + count..].starts_with(b"cc"));
        let Some(count) = count.filter(|_| a >= resume_at) else { continue };
        found.push(format!("{}a{}cc", ".".repeat(a), "b".repeat(count)));
        resume_at = if *after_match == AfterMatch::SkipPastLast { a + count + 3 } else { 0 };
    }
    found.sort();
    found
}

#[test]
fn a_reluctant_loop_is_tested_once_for_all_its_starts() {
    static TESTS: AtomicUsize = AtomicUsize::new(0);
    let (mut events, mut total) = (0, 0);
    for mut seed in 0..20 {
        let (min, after_match) = (
            seed as usize % 3,
            [AfterMatch::SkipToNext, AfterMatch::SkipPastLast][seed as usize % 2].clone(),
        );
        let is_b = |event: &Event| {
            TESTS.fetch_add(1, Ordering::Relaxed);
            event.1 != 'x'
        };
        let start = Pattern::begin("a").when(|event: &Event| event.1 == 'a').next("b").when(is_b);
        let end =
            start.times_or_more(min as u32).consecutive().next("c").when(|event: &Event| event.1 == 'c');
        let pattern = end.times(2).consecutive().after_match(after_match.clone());
        let letter = |draw| {
            if draw == 0 {
                b'x'
            } else if draw < 40 {
                b'c'
            } else {
                b'a'
            }
        };
        let letters: Vec<u8> = (0..600).map(|_| letter(below(&mut seed, 500))).collect();
        let found = matches(&pattern, std::str::from_utf8(&letters).unwrap());
        assert_eq!(found, shortest(&letters, min, &after_match), "{after_match:?} with {min}");
        (events, total) = (events + letters.len(), total + found.len());
    }
    assert!(total > 500, "{total} matches prove too little");
    let tests = TESTS.load(Ordering::Relaxed);
    assert!(tests < 16 * events, "{tests} tests of {events} events");
}

#[test]
fn a_loop_with_a_gap_in_its_counts_merges_late() {
    let has_one_loop = |min| {
        let start = Pattern::<usize>::begin("a").next("b").times_or_more(min).optional().consecutive();
        Automaton::compile(&start.next("c").after_match(AfterMatch::SkipToNext)).unwrap().0.has_one_loop
    };
    assert_eq!([1, 2].map(has_one_loop), [true, false]);
}
