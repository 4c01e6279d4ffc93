//! The split enumerator of a source: one actor a job and source, on a thread apart from the slots, so that it may list
//! folders and ask servers without holding up records. What it decides is in [`ledger`], and the reader's side in [`reader`]; where it
//! looks for splits, in [`discovery`].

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

/// Takes the answer to one request, on any thread.
pub type Reply = Box<dyn FnOnce(Result<Assignment<Vec<u8>>>) + Send>;

/// A reader's question for splits.
#[derive(Clone, Debug, Default)]
pub struct Question {
    /// The last barrier that the reader has sent, or [`LAST_SNAPSHOT`](flott_schema::control::LAST_SNAPSHOT) from one that had finished before the
    /// snapshot that the job starts from, and reads nothing.
    pub epoch: u64,
    /// What the enumerator is told.
    pub told: SplitQuestion,
}

/// Asks the enumerator of a source, here or in another executor, for the reader with this parallel index.
pub type AskSplit = Box<dyn Fn(u32, Question, Reply) + Send>;

/// Takes the state of an enumerator, on any thread.
pub type StateReply = Box<dyn FnOnce(Result<Vec<u8>>) + Send>;

/// Takes the last states of an enumerator, on any thread.
pub type LastReply = Box<dyn FnOnce(LastStates) + Send>;

/// Asks an enumerator in this executor for state.
pub type AskState = Box<dyn Fn(WantedState) + Send>;

/// Which state of an enumerator is wanted, and where it goes.
pub enum WantedState {
    /// That in a snapshot.
    In(u64, StateReply),
    /// The last, which are there when all readers know that there are no more splits for them.
    Last(LastReply),
}

/// What an enumerator leaves when no reader can get a split any more.
pub struct LastStates {
    /// The newest barrier that it knows a reader has sent, or was to send.
    pub epoch: u64,
    /// Its state behind that: that in all later snapshots.
    pub state: Result<Vec<u8>>,
    /// The states in snapshots up to it: readers may have got splits behind their barriers, while the task with which the enumerator lives
    /// has yet to hear of them.
    before: BTreeMap<u64, Stored>,
}

impl LastStates {
    /// With nothing before it.
    pub(crate) fn of(state: Result<Vec<u8>>) -> Self {
        LastStates { epoch: 0, state, before: BTreeMap::new() }
    }

    /// Behind snapshots with these states.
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

/// How long what was discovered waits for room in the actor's mailbox.
const FULL: Duration = Duration::from_millis(5);

/// The actor.
pub struct Enumerator {
    ledger: Ledger,
    /// Who waits for the last states.
    last: Option<LastReply>,
    looking: Option<Looking>,
}

impl Enumerator {
    /// An actor around an enumerator for so many readers, that `make` makes on the actor's thread.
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
        // The actor ends when no reader and no job knows it any more.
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

/// A reader asks for work.
pub struct SplitRequest {
    /// The reader's parallel index.
    pub subtask: u32,
    /// What it asks.
    pub question: Question,
    /// Where the answer goes.
    pub reply: Reply,
}

impl Message for SplitRequest {
    type Result = ();
}

impl Handler<SplitRequest> for Enumerator {
    type Result = ();

    fn handle(&mut self, request: SplitRequest, _ctx: &mut Self::Context) {
        // Readers ask until they have splits. A timer would keep the actor from its end.
        if let Some(looking) = &self.looking {
            self.ledger.looked_for(looking.since.elapsed());
        }
        (request.reply)(self.ledger.answer(request.subtask, &request.question));
        self.give_last();
    }
}

/// What was found where splits are looked for.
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
