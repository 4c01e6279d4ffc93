//! Patterns on a keyed stream, in the operator harness.

mod flink;
mod model;
mod stream;

use std::rc::Rc;

use flott_dataflow::context::Settings;
use flott_dataflow::harness::memory::{MemoryKind, MemoryState};
use flott_dataflow::harness::{Harness, HarnessBuilder};
use flott_dataflow::key::ByValue;
use flott_dataflow::operator::OutputTag;
use flott_dataflow::operators::keyed_process::KeyedProcess;

use crate::stream::Finder;
use crate::{Match, Pattern, Predicate};

/// A key, a letter and a time.
type Event = (u8, char, i64);
type Rig = Harness<Event, (), Match<Event>>;
type Letters = Pattern<Predicate<Event>>;

fn timed_out() -> OutputTag<Match<Event>> {
    OutputTag::new("timed out")
}

fn finder(pattern: &Letters) -> Finder<Event, Predicate<Event>> {
    let mut finder = Finder::new();
    finder.add("test", pattern).unwrap();
    finder.timed_out = Some(timed_out());
    finder
}

fn state() -> Rc<MemoryState> {
    MemoryState::new(MemoryKind::AllRows, 0, 1, 128)
}

fn rig(finder: &Finder<Event, Predicate<Event>>, state: &Rc<MemoryState>) -> Rig {
    let (finder, key) = (finder.clone(), ByValue::new(|event: &Event| event.0));
    let builder =
        HarnessBuilder::with_state(Settings::default(), state).side(&timed_out()).side(&finder.late);
    builder.one_input(move |ctx| Ok(KeyedProcess::new(key, finder, ctx))).unwrap()
}

/// For each time from 1 on, the step that has its event.
fn show(found: &Match<Event>) -> String {
    let mut places = Vec::new();
    for (step, (_, _, time)) in
        found.steps.iter().flat_map(|(step, events)| events.iter().map(move |event| (step, event)))
    {
        places.resize(places.len().max(*time as usize), ".");
        places[*time as usize - 1] = step;
    }
    places.concat()
}

/// The matches so far, and the timed-out partial matches with a question mark, sorted.
fn taken(rig: &mut Rig) -> Vec<String> {
    let partial = rig.take_side(&timed_out()).into_iter().map(|(partial, _)| show(&partial) + "?");
    let mut all: Vec<String> = rig.take_records().iter().map(show).chain(partial).collect();
    all.sort();
    all
}

/// Runs a pattern over one event for each letter.
fn matches(pattern: &Letters, letters: &str) -> Vec<String> {
    let mut rig = rig(&finder(pattern), &state());
    rig.push_all(letters.chars().zip(1..).map(|(letter, time)| ((0, letter, time), time))).unwrap();
    rig.end().unwrap();
    taken(&mut rig)
}
