//! The split enumerator of a source: one actor per job and source. It runs outside the slot threads, so it
//! can list folders and call servers without delaying records. Assignment is in [`ledger`], the reader's side
//! in [`reader`], and split discovery in [`discovery`].

mod discovery;
mod ledger;
mod reader;
#[cfg(test)]
mod simulation_tests;

use std::collections::BTreeMap;
use std::time::Duration;

use actix::prelude::SendError;
use actix::{Actor, AsyncContext, Context, Handler, Message};
use flott_dataflow::source::{Assignment, ErasedEnumerator, Found, SplitQuestion};
use flott_schema::Result;

use self::discovery::Looking;
use self::ledger::{Ledger, Stored, state_in};
pub use self::reader::Splits;

/// Callback for the response to one request; may run on any thread.
pub type Reply = Box<dyn FnOnce(Result<Assignment<Vec<u8>>>) + Send>;

/// A reader's request for splits.
#[derive(Clone, Debug, Default)]
pub struct Question {
    /// The last barrier that the reader emitted, or [`LAST_SNAPSHOT`](flott_schema::control::LAST_SNAPSHOT)
    /// if it had finished before the restored snapshot and reads nothing.
    pub epoch: u64,
    /// The payload for the enumerator.
    pub told: SplitQuestion,
}

/// Sends a request to a source's local or remote enumerator, for the reader with this subtask index.
pub type AskSplit = Box<dyn Fn(u32, Question, Reply) + Send>;

/// Callback for an enumerator's state; may run on any thread.
pub type StateReply = Box<dyn FnOnce(Result<Vec<u8>>) + Send>;

/// Callback for an enumerator's final states; may run on any thread.
pub type LastReply = Box<dyn FnOnce(LastStates) + Send>;

/// Asks an enumerator in this executor for state.
pub type AskState = Box<dyn Fn(WantedState) + Send>;

/// The enumerator state requested, and its callback.
pub enum WantedState {
    /// The state in a snapshot.
    In(u64, StateReply),
    /// The final states, available once all readers know that they get no more splits.
    Last(LastReply),
}

/// An enumerator's final states, once no reader can receive another split.
pub struct LastStates {
    /// The newest barrier known to be emitted by, or ordered for, a reader.
    pub epoch: u64,
    /// The state after that barrier, valid for all later snapshots.
    pub state: Result<Vec<u8>>,
    /// The states in snapshots up to `epoch`. Readers may have received splits after those barriers, before
    /// the enumerator's host task learns of the snapshots.
    before: BTreeMap<u64, Stored>,
}

impl LastStates {
    /// A final state without earlier snapshots.
    pub(crate) fn of(state: Result<Vec<u8>>) -> Self {
        LastStates { epoch: 0, state, before: BTreeMap::new() }
    }

    /// A final state preceded by snapshots with these states.
    #[cfg(test)]
    pub(crate) fn behind<const N: usize>(state: Result<Vec<u8>>, before: [(u64, Vec<u8>); N]) -> Self {
        let before: BTreeMap<u64, Stored> = before.map(|(checkpoint, state)| (checkpoint, Ok(state))).into();
        LastStates { epoch: before.last_key_value().map_or(0, |(checkpoint, _)| *checkpoint), state, before }
    }

    /// The state in a snapshot up to [`LastStates::epoch`].
    pub fn state_in(&self, checkpoint: u64) -> Result<Vec<u8>> {
        state_in(&self.before, checkpoint)
    }
}

/// Retry delay for a discovery result when the actor's mailbox is full.
const FULL: Duration = Duration::from_millis(5);

/// The enumerator actor.
pub struct Enumerator {
    ledger: Ledger,
    /// The pending request for the final states.
    last: Option<LastReply>,
    looking: Option<Looking>,
}

impl Enumerator {
    /// Creates an actor for `readers` readers. `make` builds the enumerator on the actor's thread.
    pub fn new(readers: u32, make: impl FnOnce() -> Result<Box<dyn ErasedEnumerator>>) -> Self {
        Enumerator { ledger: Ledger::new(readers, make), last: None, looking: None }
    }

    fn give_last(&mut self) {
        if self.last.is_some()
            && let Some(states) = self.ledger.last_states()
            && let Some(reply) = self.last.take()
        {
            reply(states);
        }
    }
}

impl Actor for Enumerator {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        let Some(discovery) = self.ledger.discovery() else { return };
        // The actor stops once no reader or job holds its address.
        let address = ctx.address().downgrade();
        let tell = move |found| {
            let mut message = Discovered(found);
            while let Some(address) = address.upgrade() {
                match address.try_send(message) {
                    Err(SendError::Full(again)) => message = again,
                    sent => return sent.is_ok(),
                }
                std::thread::sleep(FULL);
            }
            false
        };
        match discovery::start(discovery, tell) {
            Ok(looking) => self.looking = Some(looking),
            Err(error) => self.ledger.discovered(Err(error)),
        }
    }
}

/// A reader's request for splits.
pub struct SplitRequest {
    /// The reader's subtask index.
    pub subtask: u32,
    /// The request.
    pub question: Question,
    /// Receives the response.
    pub reply: Reply,
}

impl Message for SplitRequest {
    type Result = ();
}

impl Handler<SplitRequest> for Enumerator {
    type Result = ();

    fn handle(&mut self, request: SplitRequest, _ctx: &mut Self::Context) {
        // Readers poll until they have splits, so check here. A timer would keep the actor alive.
        if let Some(looking) = &self.looking {
            self.ledger.looked_for(looking.since.elapsed());
        }
        (request.reply)(self.ledger.answer(request.subtask, &request.question));
        self.give_last();
    }
}

/// The result of a discovery poll.
struct Discovered(Result<Found>);

impl Message for Discovered {
    type Result = ();
}

impl Handler<Discovered> for Enumerator {
    type Result = ();

    fn handle(&mut self, Discovered(found): Discovered, _ctx: &mut Self::Context) {
        self.ledger.discovered(found);
        self.give_last();
    }
}

impl Message for WantedState {
    type Result = ();
}

impl Handler<WantedState> for Enumerator {
    type Result = ();

    fn handle(&mut self, wanted: WantedState, _ctx: &mut Self::Context) {
        match wanted {
            WantedState::In(checkpoint, reply) => reply(self.ledger.state_in(checkpoint)),
            WantedState::Last(reply) => {
                self.last = Some(reply);
                self.give_last();
            }
        }
    }
}
