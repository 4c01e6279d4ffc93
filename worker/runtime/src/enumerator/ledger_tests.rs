//! Split assignment across snapshots, one request at a time.

use flott_dataflow::codec::decode_value;
use flott_dataflow::source::{Assigned, SplitQuestion};

use super::*;

/// Assigns consecutive bytes; its state is the next byte.
struct Bytes(u8);

impl ErasedEnumerator for Bytes {
    fn next_split(&mut self, _subtask: u32, _: &SplitQuestion) -> Result<Assignment<Vec<u8>>> {
        self.0 += 1;
        Ok(Assignment::Split(vec![self.0 - 1]))
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(vec![self.0])
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        self.0 = state[0];
        Ok(())
    }
}

fn ask(ledger: &mut Ledger, subtask: u32, epoch: u64) -> Assignment<Vec<u8>> {
    ledger.answer(subtask, &Question { epoch, ..Question::default() }).unwrap()
}

fn bytes() -> Ledger {
    Ledger::new(2, || Ok(Box::new(Bytes(0)) as Box<dyn ErasedEnumerator>))
}

fn split(byte: u8) -> Assignment<Vec<u8>> {
    Assignment::Split(vec![byte])
}

#[test]
fn a_split_is_in_the_state_of_the_enumerator_or_in_that_of_a_reader() {
    let mut bytes = bytes();
    assert_eq!(ask(&mut bytes, 0, 0), split(0));
    // The enumerator gets the order for snapshot 1 first: a reader must emit its barrier before it gets a
    // split.
    assert_eq!(bytes.state_in(1).unwrap(), [1]);
    assert_eq!(ask(&mut bytes, 1, 0), Assignment::Later(BEHIND_MS));
    assert_eq!(ask(&mut bytes, 1, 1), split(1));
    // A reader past barrier 2 asks first: the state is taken before its split is assigned.
    assert_eq!(ask(&mut bytes, 0, 2), split(2));
    assert_eq!(ask(&mut bytes, 1, 1), Assignment::Later(BEHIND_MS));
    assert_eq!(bytes.state_in(2).unwrap(), [2]);
}

/// A split for each reader, and no more.
struct OneEach(Vec<u8>);

impl ErasedEnumerator for OneEach {
    fn next_split(&mut self, subtask: u32, _: &SplitQuestion) -> Result<Assignment<Vec<u8>>> {
        let position = self.0.iter().position(|reader| u32::from(*reader) == subtask);
        Ok(position.map_or(Assignment::NoMore, |at| Assignment::Split(vec![self.0.remove(at)])))
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(self.0.clone())
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        self.0 = state.to_vec();
        Ok(())
    }
}

#[test]
fn the_last_state_waits_until_no_reader_can_get_a_split_any_more() {
    let mut each = Ledger::new(3, || Ok(Box::new(OneEach(vec![0, 1])) as Box<dyn ErasedEnumerator>));
    assert_eq!(ask(&mut each, 0, 0), split(0));
    assert_eq!(ask(&mut each, 0, 0), Assignment::NoMore);
    // The reader that hosts the enumerator has finished; another has yet to get its split.
    assert!(each.last_states().is_none());
    assert_eq!(ask(&mut each, 2, LAST_SNAPSHOT), Assignment::NoMore, "it had finished long ago");
    assert_eq!(ask(&mut each, 1, 0), split(1));
    assert!(each.last_states().is_none());
    assert_eq!(ask(&mut each, 1, 0), Assignment::NoMore);
    assert_eq!(each.last_states().unwrap().state.unwrap(), [0u8; 0]);
    assert_eq!(ask(&mut each, 1, 0), Assignment::NoMore);
}

#[test]
fn the_last_states_tell_those_in_snapshots_that_the_task_of_the_enumerator_has_not_heard_of() {
    let mut each = Ledger::new(2, || Ok(Box::new(OneEach(vec![0, 1, 1])) as Box<dyn ErasedEnumerator>));
    assert_eq!(ask(&mut each, 0, 6), split(0));
    assert_eq!(ask(&mut each, 0, 6), Assignment::NoMore);
    // Before the order reaches the enumerator's task, the other reader gets splits after barriers 7 and 9,
    // and finishes.
    assert_eq!(ask(&mut each, 1, 7), split(1));
    assert_eq!(ask(&mut each, 1, 9), split(1));
    assert_eq!(ask(&mut each, 1, 9), Assignment::NoMore);
    let last = each.last_states().unwrap();
    assert_eq!((last.epoch, last.state.as_deref().unwrap()), (9, [].as_slice()));
    let before = [7, 8, 9].map(|checkpoint| last.state_in(checkpoint).unwrap());
    assert_eq!(before, [vec![1, 1], vec![1], vec![1]]);
}

#[test]
fn the_state_of_a_snapshot_that_was_passed_over_is_that_of_the_next() {
    let mut bytes = bytes();
    assert_eq!(ask(&mut bytes, 0, 0), split(0));
    assert_eq!(ask(&mut bytes, 0, 5), split(1));
    assert_eq!(bytes.state_in(4).unwrap(), [1]);
    assert_eq!(bytes.state_in(5).unwrap(), [1]);
    // Unrequested states do not accumulate.
    (6..100).for_each(|epoch| drop(ask(&mut bytes, 0, epoch)));
    assert!(bytes.states.len() <= STATES_KEPT);
}

/// Assigns all discovered splits to the first reader that asks.
#[derive(Default)]
struct Discovering {
    found: Vec<u8>,
    /// Discovery is complete.
    is_over: bool,
}

impl ErasedEnumerator for Discovering {
    fn next_split(&mut self, _subtask: u32, _: &SplitQuestion) -> Result<Assignment<Vec<u8>>> {
        Err(Error::internal("it assigns"))
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(self.found.clone())
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        self.found = state.to_vec();
        Ok(())
    }

    fn assigns(&self) -> bool {
        true
    }

    fn assign(&mut self, _reader: &ReaderInfo<'_>) -> Result<Assigned<Vec<u8>>> {
        let assigned = Assigned::splits(self.found.drain(..).map(|byte| vec![byte]).collect());
        Ok(if self.is_over { assigned.and_no_more() } else { assigned })
    }

    fn discovery(&mut self) -> Option<ErasedDiscovery> {
        Some(ErasedDiscovery { look: Box::new(|| Err(Error::internal("the test looks"))), interval: None })
    }

    fn discovered(&mut self, found: Found) -> Result<()> {
        self.found = *found.downcast().unwrap();
        Ok(())
    }
}

/// A ledger whose two readers have returned their splits, with the first poll in progress.
fn discovering(is_over: bool) -> Ledger {
    let enumerator = Discovering { is_over, ..Discovering::default() };
    let mut ledger = Ledger::new(2, || Ok(Box::new(enumerator) as Box<dyn ErasedEnumerator>));
    assert!(ledger.discovery().is_some());
    assert!([0, 1].iter().all(|subtask| given(&mut ledger, *subtask) == GivenSplits::default()));
    ledger
}

fn given(ledger: &mut Ledger, subtask: u32) -> GivenSplits {
    match ask(ledger, subtask, 0) {
        Assignment::Split(given) => decode_value(&given).unwrap(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_reader_that_gets_nothing_learns_whether_there_was_anything_to_get() {
    let mut ledger = discovering(false);
    ledger.discovered(Ok(Box::new(vec![7u8])));
    let settled = |splits| GivenSplits { splits, no_more: false, is_settled: true };
    assert_eq!(given(&mut ledger, 0), settled(vec![vec![7]]));
    assert_eq!(given(&mut ledger, 1), settled(vec![]));
}

#[test]
fn a_first_look_that_hangs_fails_the_job_and_a_later_one_does_not() {
    let [mut hangs, mut found] = [discovering(false), discovering(false)];
    found.discovered(Ok(Box::new(vec![7u8])));
    found.looked_for(FIRST_LOOK_MAX);
    assert_eq!(given(&mut found, 0).splits, [[7]]);
    hangs.looked_for(FIRST_LOOK_MAX / 2);
    assert!(!given(&mut hangs, 0).is_settled);
    hangs.looked_for(FIRST_LOOK_MAX);
    let error = hangs.answer(0, &Question::default()).unwrap_err().to_string();
    assert!(error.contains("discovery of splits") && error.contains("for 6 minutes"), "{error}");
}

#[test]
fn a_look_that_fails_when_nobody_can_get_a_split_any_more_spoils_no_snapshot() {
    let mut ledger = discovering(true);
    ledger.discovered(Ok(Box::new(vec![7u8])));
    assert!([0, 1].iter().all(|subtask| given(&mut ledger, *subtask).no_more));
    ledger.discovered(Err(Error::new(ErrorKind::Io, "away")));
    assert_eq!(ledger.state_in(1).unwrap(), [0u8; 0]);
}
