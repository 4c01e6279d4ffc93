//! Time, limits, mistakes and changing patterns.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use flott_dataflow::context::Settings;
use flott_dataflow::harness::memory::{MemoryKind, MemoryState};
use flott_dataflow::harness::parallel::Parallel;
use flott_dataflow::harness::{Harness, HarnessBuilder};
use flott_dataflow::key::ByValue;
use flott_dataflow::operator::OutputTag;
use flott_dataflow::operators::broadcast::KeyedBroadcastProcess;
use flott_dataflow::state::TimeDomain;
use serde::{Deserialize, Serialize};

use super::{Event, Letters, finder, matches, rig, show, state, taken};
use crate::engine::Automaton;
use crate::stream::{Finder, Updated};
use crate::{AfterMatch, Condition, Earlier, Match, Pattern, PatternUpdate};

fn is(letter: char) -> impl Fn(&Event) -> bool {
    move |event| event.1 == letter
}

fn unanswered() -> Letters {
    Pattern::begin("a").when(is('a')).not_followed_by("b").when(is('b')).within(Duration::from_millis(5))
}

#[test]
fn a_missing_event_matches_when_the_clock_passes_the_deadline() {
    let mut finder = finder(&unanswered());
    finder.domain = TimeDomain::Processing;
    let mut rig = rig(&finder, &state());
    rig.set_time(100).unwrap();
    rig.push_all([((0, 'a', 1), 0), ((1, 'a', 2), 0), ((1, 'b', 3), 0)]).unwrap();
    rig.set_time(104).unwrap();
    assert!(taken(&mut rig).is_empty());
    rig.set_time(105).unwrap();
    let found = rig.take_records();
    assert_eq!(Vec::from_iter(found.iter().map(|one| (show(one), one.timestamp_ms))), [("a".into(), 105)]);
}

#[test]
fn the_end_of_the_input_releases_the_matches_that_wait() {
    // The first `a` waits for a `c` forever.
    let end = Pattern::begin("a").when(is('a')).next("b").one_or_more().consecutive().next("c");
    let is_end =
        |event: &Event, earlier: &Earlier<Event>| event.1 == 'c' && earlier.first("a").unwrap().2 > 1;
    for (domain, watermark, time) in
        [(TimeDomain::Event, 0, 8), (TimeDomain::Event, 50, 51), (TimeDomain::Processing, 50, 51)]
    {
        let mut finder = finder(&end.clone().when_after(is_end).after_match(AfterMatch::SkipToNext));
        finder.domain = domain;
        let mut rig = rig(&finder, &state());
        rig.push_all("aabcac".chars().zip(1..).map(|(letter, time)| ((0, letter, time), time))).unwrap();
        rig.push((1, 'x', 8), 8).unwrap();
        let (kind, snapshot) = (MemoryKind::AllRows, rig.watermark(7).and_then(|_| rig.snapshot(1)).unwrap());
        assert!(taken(&mut rig).is_empty());
        rig = super::rig(&finder, &MemoryState::restored_from(&[snapshot], kind, 0, 1, 128));
        rig.watermark(watermark).unwrap();
        rig.end().unwrap();
        let found = Vec::from_iter(rig.take_records().iter().map(|one| (show(one), one.timestamp_ms)));
        assert_eq!(found, [(".abc".into(), time)], "{domain:?}");
    }
}

#[test]
fn each_negation_at_the_end_counts() {
    assert_eq!(matches(&unanswered().not_followed_by("c").when(is('c')), "abacad"), ["....a"]);
}

#[test]
fn ties_are_ordered_and_late_events_diverted() {
    let mut finder = finder(&Pattern::begin("a").when(is('a')).next("b").when(is('b')));
    finder.ties = Some(Arc::new(|one: &Event, other: &Event| one.1.cmp(&other.1)));
    let mut rig = rig(&finder, &state());
    rig.push_all([((0, 'b', 2), 7), ((0, 'a', 1), 7)]).unwrap();
    rig.watermark(7).unwrap();
    rig.push((0, 'a', 3), 7).unwrap();
    assert_eq!((taken(&mut rig), rig.take_side(&finder.late)), (vec!["ab".into()], vec![((0, 'a', 3), 7)]));
}

#[test]
fn the_work_for_a_hot_key_grows_with_its_events() {
    let tests = Arc::new(AtomicUsize::new(0));
    let counter = tests.clone();
    let counted = move |event: &Event| {
        counter.fetch_add(1, Ordering::Relaxed);
        event.1 == 'b'
    };
    let pattern = Pattern::begin("a").followed_by("b").when(counted).after_match(AfterMatch::SkipPastLast);
    assert_eq!(matches(&pattern, &("a".repeat(5000) + "b")).len(), 1);
    assert!(tests.load(Ordering::Relaxed) < 20 * 5000, "{tests:?}");
}

#[test]
fn a_pattern_without_end_fails_with_its_name_and_key() {
    let combinations = Pattern::begin("a").one_or_more().allow_combinations().followed_by("b");
    let endless = Pattern::begin("a").when(is('a')).next("x").one_or_more().consecutive().greedy().next("b");
    for (pattern, wanted) in [
        (combinations.clone().when_after(|_, _| false), "100 partial matches for the key 7; end them"),
        (combinations.when(is('b')), "500 events or matches for the key 7"),
        (endless, "500 events or matches for the key 7"),
    ] {
        let mut finder = finder(&pattern);
        (finder.limits.partial_matches, finder.limits.events) = (100, 500);
        let mut rig = rig(&finder, &state());
        rig.push_all((1..2000).map(|time| ((7, if time == 1 { 'a' } else { 'x' }, time), time))).unwrap();
        let error = rig.end().unwrap_err().to_string();
        assert!(error.contains(&format!("pattern 'test' holds more than {wanted}")), "{error}");
    }
}

#[test]
fn mistakes_are_named() {
    let a = || Pattern::<()>::begin("a");
    for (pattern, wanted) in [
        (a().next("a"), "two steps are called 'a'"),
        (a().not_followed_by("b"), "add within"),
        (a().optional().not_next("b"), "must follow a step that is not optional"),
        (a().times(0), "empty range"),
        (a().greedy(), "is not repeated"),
        (a().times(u32::MAX), "more than 100000 states"),
        (a().within(Duration::ZERO), "at least one millisecond"),
        (a().after_match(AfterMatch::SkipToLast("z".into())), "skips to 'z'"),
        (Pattern::begin_group(a().optional()).one_or_more(), "needs no event"),
        ((0..20).fold(a(), |inner, _| Pattern::begin_group(inner)), "nested more than 16 deep"),
    ] {
        let error = Automaton::compile(&pattern).unwrap_err().to_string();
        assert!(error.contains(wanted), "{error}");
    }
}

#[test]
fn partial_matches_of_another_pattern_are_refused() {
    let mut first = rig(&finder(&unanswered()), &state());
    first.push((0, 'a', 1), 1).unwrap();
    first.watermark(2).unwrap();
    let restored = MemoryState::restored_from(&[first.snapshot(1).unwrap()], MemoryKind::AllRows, 0, 1, 128);
    let error = rig(&finder(&unanswered().followed_by("c")), &restored).end().unwrap_err().to_string();
    assert!(error.contains("pattern 'test' has changed since the snapshot"), "{error}");
}

#[derive(Clone, Serialize, Deserialize)]
struct Letter(char);

impl Condition<Event> for Letter {
    fn holds(&self, event: &Event, _earlier: &Earlier<'_, Event>) -> bool {
        event.1 == self.0
    }
}

#[test]
fn patterns_are_added_replaced_removed_and_restored() {
    type Rig = Harness<Event, PatternUpdate<Letter>, Match<Event>>;
    let rejected = OutputTag::<String>::new("rejected");
    let open = |state: &Rc<MemoryState>| -> Rig {
        let mut finder = Finder::new();
        finder.domain = TimeDomain::Processing;
        let (function, key) =
            (Updated::new(finder, Some(rejected.clone())), ByValue::new(|event: &Event| event.0));
        let (states, builder) = (
            [function.state.declare()],
            HarnessBuilder::with_state(Settings::default(), state).side(&rejected),
        );
        builder.two_inputs(move |ctx| Ok(KeyedBroadcastProcess::new(key, function, &states, ctx))).unwrap()
    };
    let pair = |first, second| {
        Pattern::begin("1").when_condition(Letter(first)).followed_by("2").when_condition(Letter(second))
    };
    let feed = |rig: &mut Rig, letters: &str| {
        rig.push_all(letters.chars().map(|letter| ((0, letter, 1), 0))).unwrap();
        Vec::from_iter(rig.take_records().iter().map(|found| format!("{} {}", found.pattern, found.version)))
    };
    let mut rig = open(&state());
    rig.push_right(PatternUpdate::put("p", 1, pair('a', 'b')), 0).unwrap();
    rig.push_right(PatternUpdate::put("q", 1, pair('a', 'c')), 0).unwrap();
    assert_eq!(feed(&mut rig, "aba"), ["p 1"]);
    let mut rig =
        open(&MemoryState::restored_from(&[rig.snapshot(1).unwrap()], MemoryKind::AllRows, 0, 1, 128));
    rig.push_right(PatternUpdate::put("p", 3, pair('a', 'b')), 0).unwrap();
    assert_eq!(feed(&mut rig, "bcab"), ["q 1", "q 1", "p 3"]);
    rig.push_right(PatternUpdate::remove("q", 2), 0).unwrap();
    rig.push_right(PatternUpdate::put("q", 1, pair('a', 'c')), 0).unwrap();
    rig.push_right(PatternUpdate::put("p", 4, pair('a', 'c').next("1")), 0).unwrap();
    assert_eq!(feed(&mut rig, "acb"), ["p 3"]);
    assert!(rig.take_side(&rejected)[0].0.starts_with("pattern 'p' is invalid: two steps"));
}

/// Two tasks with the pattern `a` then `b`, in event time.
fn broadcast_tasks(kind: MemoryKind) -> Parallel<Event, PatternUpdate<Letter>, Match<Event>> {
    let mut tasks = Parallel::new(2, kind, |builder| {
        let (function, key) = (Updated::new(Finder::new(), None), ByValue::new(|event: &Event| event.0));
        let states = [function.state.declare()];
        builder.two_inputs(move |ctx| Ok(KeyedBroadcastProcess::new(key, function, &states, ctx)))
    })
    .unwrap();
    let pair = Pattern::begin("a").when_condition(Letter('a')).followed_by("b").when_condition(Letter('b'));
    tasks.broadcast_right(PatternUpdate::put("p", 1, pair.within(Duration::from_millis(50))), 0).unwrap();
    tasks
}

#[test]
fn partial_matches_of_broadcast_patterns_spill_rescale_and_go_with_their_pattern() {
    let mut tasks = broadcast_tasks(MemoryKind::Fetching { budget_bytes: 1 << 10 });
    for (letter, time, parallelism) in [('a', 1, 3), ('b', 2, 1), ('a', 3, 2)] {
        tasks.push_all(|event| event.0, (0..200).map(|key| ((key, letter, time), time))).unwrap();
        tasks.restart(parallelism).unwrap();
        tasks.watermark(time).unwrap();
    }
    assert!(tasks.states().iter().all(|state| state.fetched_and_written().0 > 0), "all keys were in memory");
    assert_eq!(Vec::from_iter(tasks.take_records().iter().map(show)), ["ab"; 200]);
    tasks.broadcast_right(PatternUpdate::remove("p", 2), 0).unwrap();
    tasks.push(&7u8, (7, 'b', 4), 4).unwrap();
    tasks.watermark(100).unwrap();
    assert_eq!(tasks.take_records(), []);
    assert!(tasks.snapshot().unwrap().iter().all(|part| part.row_count("cep.1") == 0));
}

/// The sample has a pattern, two partial matches and a waiting event. It never changes.
#[test]
fn the_stored_bytes_are_frozen() {
    let mut tasks = broadcast_tasks(MemoryKind::AllRows);
    tasks.push_all(|event| event.0, [1, 2, 9].map(|time| ((7, 'a', time), time))).unwrap();
    tasks.watermark(5).unwrap();
    tasks.restart(1).unwrap();
    let operator = tasks.snapshot().unwrap().remove(0).operators.into_values().next().unwrap();
    let stored =
        operator.tables["cep.1"].rows.values().chain(&operator.lists["broadcast.cep.patterns.1"].items);
    let hex = |bytes: &Vec<u8>| String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))) + "\n";
    assert_eq!(String::from_iter(stored.map(hex)), include_str!("frozen.txt"));
}
