//! Tracks split ownership in each snapshot. Pure: turns requests, orders and discovery results into
//! responses.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flott_dataflow::codec::encode_value;
use flott_dataflow::source::{Assignment, ErasedDiscovery, ErasedEnumerator, Found, GivenSplits, ReaderInfo};
use flott_schema::control::LAST_SNAPSHOT;
use flott_schema::{Error, ErrorKind, Result};

use super::discovery::FIRST_LOOK_MAX;
use super::{LastStates, Question};
use crate::panics;

/// Retry delay for a reader that has yet to emit its barrier.
const BEHIND_MS: u64 = 1;
/// Maximum number of states kept for later requests.
const STATES_KEPT: usize = 16;

/// A state, or the error from snapshotting it.
pub(super) type Stored = std::result::Result<Vec<u8>, (ErrorKind, String)>;

/// Assigns the splits of one source.
///
/// Its state in snapshot n is taken before any split moves to or from a reader that has passed barrier n.
/// Once the enumerator has passed a barrier, readers that have not must wait for it. So each split is in the
/// state of either the enumerator or one reader.
pub struct Ledger {
    enumerator: Result<Box<dyn ErasedEnumerator>>,
    /// The last snapshot that the enumerator took part in.
    epoch: u64,
    states: BTreeMap<u64, Stored>,
    /// Readers that can get splits, ascending.
    readers: Vec<u32>,
    /// For assigning enumerators: readers that have not yet returned their previous splits.
    awaited: BTreeSet<u32>,
    discovery: Looks,
}

/// Status of the first discovery poll.
enum Looks {
    /// No poll to wait for.
    Done,
    UnderWay,
    /// A result held until all readers have returned their splits.
    Found(Found),
}

impl Ledger {
    /// Creates a ledger for `readers` readers; `make` builds the enumerator.
    pub fn new(readers: u32, make: impl FnOnce() -> Result<Box<dyn ErasedEnumerator>>) -> Self {
        let enumerator = panics::guard(make);
        let assigns = enumerator.as_ref().is_ok_and(|enumerator| enumerator.assigns());
        Ledger {
            enumerator,
            epoch: 0,
            states: BTreeMap::new(),
            readers: (0..readers).collect(),
            awaited: if assigns { (0..readers).collect() } else { BTreeSet::new() },
            discovery: Looks::Done,
        }
    }

    /// Returns the split discovery, if any. Call once, before anything else.
    pub fn discovery(&mut self) -> Option<ErasedDiscovery> {
        let discovery = self.call(|enumerator| Ok(enumerator.discovery())).ok()?;
        if discovery.is_some() {
            self.discovery = Looks::UnderWay;
        }
        discovery
    }

    fn call<T>(&mut self, call: impl FnOnce(&mut dyn ErasedEnumerator) -> Result<T>) -> Result<T> {
        match &mut self.enumerator {
            Ok(enumerator) => panics::guard(|| call(&mut **enumerator)),
            Err(error) => Err(error.duplicate()),
        }
    }

    /// Answers a reader's request.
    pub fn answer(&mut self, subtask: u32, question: &Question) -> Result<Assignment<Vec<u8>>> {
        if question.epoch == LAST_SNAPSHOT {
            self.no_more(subtask);
            self.hand_over_found();
            return Ok(Assignment::NoMore);
        }
        self.advance(question.epoch);
        if question.epoch < self.epoch {
            return Ok(Assignment::Later(BEHIND_MS));
        }
        let assigns = self.enumerator.as_ref().is_ok_and(|enumerator| enumerator.assigns());
        let answer = match assigns {
            true => self.assign(subtask, question),
            false => self.call(|enumerator| enumerator.next_split(subtask, &question.told)),
        };
        if matches!(answer, Ok(Assignment::NoMore)) {
            self.no_more(subtask);
        }
        answer.map_err(|error| error.at("split enumerator"))
    }

    fn assign(&mut self, subtask: u32, question: &Question) -> Result<Assignment<Vec<u8>>> {
        let told = &question.told;
        if !told.returned.is_empty() {
            self.call(|enumerator| enumerator.take_back(&told.returned))?;
        }
        if self.awaited.remove(&subtask) {
            self.hand_over_found();
        }
        let mut given = GivenSplits::default();
        if self.readers.binary_search(&subtask).is_err() {
            given.no_more = true;
        } else if self.awaited.is_empty() && matches!(self.discovery, Looks::Done) {
            let readers = self.readers.clone();
            let reader = ReaderInfo::new(subtask, told.is_idle, &readers);
            let assigned = self.call(|enumerator| enumerator.assign(&reader))?;
            given = GivenSplits { splits: assigned.splits, no_more: assigned.no_more, is_settled: true };
        }
        if given.no_more {
            self.no_more(subtask);
        }
        let mut answer = Vec::new();
        encode_value(&given, &mut answer)?;
        Ok(Assignment::Split(answer))
    }

    fn no_more(&mut self, subtask: u32) {
        self.readers.retain(|reader| *reader != subtask);
        self.awaited.remove(&subtask);
    }

    /// Reports how long discovery has run. A hung first poll must not block readers forever.
    pub fn looked_for(&mut self, time: Duration) {
        if time >= FIRST_LOOK_MAX && matches!(self.discovery, Looks::UnderWay) {
            let minutes = FIRST_LOOK_MAX.as_secs() / 60;
            self.discovered(Err(Error::new(
                ErrorKind::Io,
                format!(
                    "no split discovery has succeeded for {minutes} minutes, and one is still under way: check whether the server answers, \
                     and give its client a timeout"
                ),
            )));
        }
    }

    /// Handles a poll's result, or the error that ended discovery.
    pub fn discovered(&mut self, found: Result<Found>) {
        // No reader can receive another split: the state is final for all later snapshots.
        if self.readers.is_empty() {
            return;
        }
        match found {
            Ok(found) => {
                self.discovery = Looks::Found(found);
                self.hand_over_found();
            }
            Err(error) => self.enumerator = Err(error.at("discovery of splits")),
        }
    }

    fn hand_over_found(&mut self) {
        if !self.awaited.is_empty() {
            return;
        }
        match std::mem::replace(&mut self.discovery, Looks::Done) {
            Looks::Done => {}
            Looks::UnderWay => self.discovery = Looks::UnderWay,
            Looks::Found(found) => {
                if let Err(error) = self.call(|enumerator| enumerator.discovered(found)) {
                    self.enumerator = Err(error);
                }
            }
        }
    }

    /// The enumerator's state in a snapshot.
    pub fn state_in(&mut self, checkpoint: u64) -> Result<Vec<u8>> {
        self.advance(checkpoint);
        state_in(&self.states, checkpoint)
    }

    /// The final states, once no reader can receive another split. A split assigned later would be in both
    /// these states and the reader's.
    pub fn last_states(&self) -> Option<LastStates> {
        let is_over = self.enumerator.is_err() || self.readers.is_empty();
        is_over.then(|| LastStates { epoch: self.epoch, state: self.state(), before: self.states.clone() })
    }

    fn state(&self) -> Result<Vec<u8>> {
        match &self.enumerator {
            Ok(enumerator) => panics::guard(|| enumerator.snapshot()),
            Err(error) => Err(error.duplicate()),
        }
    }

    fn advance(&mut self, checkpoint: u64) {
        if checkpoint > self.epoch {
            self.epoch = checkpoint;
            self.states.insert(checkpoint, self.state().map_err(|error| (error.kind(), error.to_string())));
            while self.states.len() > STATES_KEPT {
                self.states.pop_first();
            }
        }
    }
}

/// A skipped snapshot has the state of the next one: no split was assigned in between.
pub(super) fn state_in(states: &BTreeMap<u64, Stored>, checkpoint: u64) -> Result<Vec<u8>> {
    match states.range(checkpoint..).next() {
        Some((_, Ok(state))) => Ok(state.clone()),
        Some((_, Err((kind, message)))) => Err(Error::new(*kind, message.clone())),
        None => Err(Error::internal(format!("the split enumerator has no state of checkpoint {checkpoint}"))),
    }
}

#[cfg(test)]
#[path = "ledger_tests.rs"]
mod tests;
