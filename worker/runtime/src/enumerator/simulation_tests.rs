//! Seeded simulation that interleaves readers, their enumerator and snapshots. The logic is production code;
//! the test controls messages, time and randomness.
//!
//! Every snapshot must contain each split once, positioned after the records read before the barrier. Across
//! all restarts and rescales, each record must be read once.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};

use flott_dataflow::batch::Batch;
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::context::{OperatorContext, Settings, TaskContext};
use flott_dataflow::element::{Barrier, Signal};
use flott_dataflow::harness::memory::{MemoryKind, MemorySnapshot, MemoryState};
use flott_dataflow::snapshot::Snapshots;
use flott_dataflow::source::{
    Assigned, AssigningEnumerator, Assignment, Found, ReaderInfo, SourceReader, SourceTask, SplitEnumerator,
    SplitId, SplitRead,
};
use flott_dataflow::stage::{Flow, Stage};
use flott_dataflow::task::{Read, Task};
use flott_schema::Result;
use flott_schema::control::LAST_SNAPSHOT;

use super::ledger::Ledger;
use super::{Question, Splits};

const SEEDS: u64 = 300;
/// Splits, and records in each.
const SPLITS: u32 = 12;
const RECORDS: u32 = 9;
/// Steps until random disruptions stop, and until the run must have finished.
const STEPS: usize = 1_500;
const STEPS_MAX: usize = 100_000;

/// SplitMix64.
#[derive(Clone)]
struct Random(Arc<AtomicU64>);

impl Random {
    fn below(&self, bound: usize) -> usize {
        let step = 0x9e37_79b9_7f4a_7c15;
        let mut z = self.0.fetch_add(step, Ordering::Relaxed).wrapping_add(step);
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ (z >> 31)) % bound as u64) as usize
    }
}

/// A split: its number, and the next record.
type Part = (u32, u32);

/// Assigns some of the available splits to any reader that asks.
struct Parts {
    random: Random,
    seen: BTreeSet<u32>,
    waiting: Vec<Part>,
}

impl SplitEnumerator for Parts {
    type Split = Part;

    fn assign(&mut self, reader: &ReaderInfo<'_>) -> Result<Assigned<Part>> {
        assert!(reader.readers.contains(&reader.subtask));
        let rest = self.random.below(self.waiting.len() + 1);
        let assigned = Assigned::splits(self.waiting.split_off(rest));
        let is_over = self.seen.len() == SPLITS as usize && self.waiting.is_empty();
        Ok(if is_over { assigned.and_no_more() } else { assigned })
    }

    fn take_back(&mut self, splits: Vec<Part>) -> Result<()> {
        self.waiting.extend(splits);
        Ok(())
    }

    fn discovered(&mut self, splits: Vec<Part>) -> Result<()> {
        self.waiting.extend(splits.into_iter().filter(|(number, _)| self.seen.insert(*number)));
        Ok(())
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        let mut state = Vec::new();
        encode_value(&(&self.seen, &self.waiting), &mut state)?;
        Ok(state)
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        (self.seen, self.waiting) = decode_value(state)?;
        Ok(())
    }
}

/// Reads one batch from any of its splits, then nothing until it is polled again.
struct PartReader {
    random: Random,
    parts: Vec<Part>,
    has_read: bool,
}

impl SourceReader for PartReader {
    type Record = Part;
    type Split = Part;

    fn add_split(&mut self, part: Part) -> Result<()> {
        assert!(self.parts.iter().all(|(number, _)| *number != part.0), "given twice");
        self.parts.push(part);
        Ok(())
    }

    fn split_id(&self, (number, _): &Part) -> Option<SplitId> {
        Some(SplitId(u64::from(*number)))
    }

    fn read_split(&mut self, _max_records: usize, _cx: &mut Context<'_>) -> Result<Poll<SplitRead<Part>>> {
        if self.parts.is_empty() {
            return Ok(Poll::Ready(SplitRead::AllRead));
        }
        if std::mem::replace(&mut self.has_read, true) {
            self.has_read = false;
            return Ok(Poll::Pending);
        }
        let place = self.random.below(self.parts.len());
        let (number, next) = &mut self.parts[place];
        let id = SplitId(u64::from(*number));
        if *next == RECORDS {
            self.parts.remove(place);
            return Ok(Poll::Ready(SplitRead::SplitEnded(id)));
        }
        let end = (*next + 2).min(RECORDS);
        let records = (*next..end).map(|record| (*number, record)).collect();
        *next = end;
        Ok(Poll::Ready(SplitRead::Batch(Some(id), Batch::of(records))))
    }

    fn snapshot(&self) -> Vec<Part> {
        self.parts.clone()
    }
}

/// Collects records.
struct Keep(Rc<RefCell<Vec<Part>>>);

impl Stage<Batch<Part>> for Keep {
    fn open(&mut self) -> Result<()> {
        Ok(())
    }
    fn push(&mut self, batch: Batch<Part>) -> Result<()> {
        self.0.borrow_mut().extend(batch.records);
        Ok(())
    }
    fn signal(&mut self, _signal: Signal) -> Result<Flow> {
        Ok(Flow::Done)
    }
    fn flush(&mut self) -> Result<()> {
        Ok(())
    }
    fn poll(&mut self, _now_ms: i64, _cx: &mut Context<'_>) -> Result<Flow> {
        Ok(Flow::Done)
    }
    fn next_deadline_ms(&self) -> i64 {
        i64::MAX
    }
    fn close(&mut self) -> Result<()> {
        Ok(())
    }
}

/// Messages in flight to a reader, delivered in order.
enum ToReader {
    Order(u64),
    GivenUp(u64),
    Answer(Assignment<Vec<u8>>),
}

/// A source task and its pump state.
struct Reader {
    task: SourceTask<PartReader>,
    ctx: Rc<TaskContext>,
    splits: Splits,
    pending: VecDeque<Signal>,
    state: Rc<MemoryState>,
    read: Rc<RefCell<Vec<Part>>>,
    inbox: VecDeque<ToReader>,
    questions: VecDeque<Question>,
    had_finished: bool,
}

/// A reader's snapshot, the records it had read by then, and whether it had finished.
type ReaderPart = (MemorySnapshot, Vec<Part>, bool);

/// A completed snapshot, with all records before it.
#[derive(Clone, Default)]
struct Complete {
    parts: Vec<MemorySnapshot>,
    finished: Vec<bool>,
    enumerator: Option<Vec<u8>>,
    read: Vec<Part>,
}

struct Job {
    random: Random,
    now_ms: i64,
    ledger: Ledger,
    readers: Vec<Reader>,
    /// Orders on their way to the enumerator.
    orders: VecDeque<u64>,
    parts: BTreeMap<u64, BTreeMap<usize, ReaderPart>>,
    states: BTreeMap<u64, Vec<u8>>,
    given_up: BTreeSet<u64>,
    from: Complete,
    newest: Complete,
}

impl Job {
    fn start(random: &Random, from: Complete, parallelism: u32) -> Self {
        let same = from.parts.len() == parallelism as usize;
        let all_finished = !from.finished.is_empty() && from.finished.iter().all(|finished| *finished);
        let parts = Parts { random: random.clone(), seen: BTreeSet::new(), waiting: Vec::new() };
        let mut enumerator = AssigningEnumerator(parts);
        if let Some(state) = &from.enumerator {
            enumerator.0.restore(state).unwrap();
        }
        let readers = (0..parallelism).map(|subtask| {
            // If the parallelism is unchanged, each reader keeps its own splits.
            let (parts, place) = match same {
                true => (&from.parts[subtask as usize..][..1], (0, 1)),
                false => (&from.parts[..], (subtask, parallelism)),
            };
            let state = match parts.is_empty() {
                true => MemoryState::new(MemoryKind::AllRows, subtask, parallelism, 128),
                false => MemoryState::restored_from(parts, MemoryKind::AllRows, place.0, place.1, 128),
            };
            let had_finished = all_finished || same && from.finished[subtask as usize];
            let mut ctx = TaskContext::new("job", "vertex", subtask, parallelism, 128, Settings::default());
            ctx.snapshots = Snapshots::new(state.clone(), had_finished);
            let ctx = Rc::new(ctx);
            let read = Rc::<RefCell<Vec<Part>>>::default();
            let reader = PartReader { random: random.clone(), parts: Vec::new(), has_read: false };
            let operator = OperatorContext::new(ctx.clone(), "source", "source");
            let mut task = SourceTask::new(reader, Box::new(Keep(read.clone())), operator).assigned();
            task.open().unwrap();
            let (splits, pending, inbox, questions) =
                (Splits::default(), VecDeque::new(), VecDeque::new(), VecDeque::new());
            Reader { task, ctx, splits, pending, state, read, inbox, questions, had_finished }
        });
        Job {
            random: random.clone(),
            now_ms: 0,
            readers: readers.collect(),
            ledger: Ledger::new(parallelism, move || Ok(Box::new(enumerator))),
            orders: VecDeque::new(),
            parts: BTreeMap::new(),
            states: BTreeMap::new(),
            given_up: BTreeSet::new(),
            newest: from.clone(),
            from,
        }
    }

    /// One step of a reader: a signal, or a batch.
    fn work(&mut self, number: usize) {
        let reader = &mut self.readers[number];
        reader.ctx.set_now_ms(self.now_ms);
        let mut cx = Context::from_waker(Waker::noop());
        let _ = reader.task.poll(self.now_ms, &mut cx).unwrap();
        if let Some(signal) = reader.pending.pop_front() {
            if let Signal::Barrier(Barrier { checkpoint, .. }) = signal {
                reader.state.begin(checkpoint);
                assert_eq!(reader.task.signal(signal).unwrap(), Flow::Done);
                let handed_in = reader.state.snapshot(checkpoint).unwrap();
                let part = (handed_in, reader.read.borrow().clone(), reader.had_finished);
                self.parts.entry(checkpoint).or_default().insert(number, part);
            }
            return;
        }
        if reader.splits.ended {
            return;
        }
        match reader.task.read(&mut cx).unwrap() {
            Poll::Ready(Read::NeedsSplit) if !reader.splits.requested => {
                reader.splits.requested = true;
                let told = reader.task.question();
                reader.questions.push_back(Question { epoch: reader.splits.ask(), told });
            }
            Poll::Ready(Read::Ended) => {
                reader.splits.ended = true;
                if reader.had_finished {
                    reader.questions.push_back(Question { epoch: LAST_SNAPSHOT, ..Question::default() });
                }
            }
            _ => {}
        }
    }

    /// Delivers a reader's next message.
    fn deliver(&mut self, number: usize) {
        let reader = &mut self.readers[number];
        match reader.inbox.pop_front() {
            Some(ToReader::Order(checkpoint)) if reader.splits.ended => {
                let part = (MemorySnapshot::default(), reader.read.borrow().clone(), true);
                self.parts.entry(checkpoint).or_default().insert(number, part);
            }
            Some(ToReader::Order(checkpoint)) => {
                reader.splits.order(Barrier::of_checkpoint(checkpoint), &mut reader.pending);
            }
            Some(ToReader::GivenUp(checkpoint)) => {
                reader.splits.epoch = reader.splits.epoch.max(checkpoint);
            }
            Some(ToReader::Answer(answer)) => {
                reader.splits.answered(&mut reader.pending);
                reader.splits.requested = false;
                match answer {
                    Assignment::Split(split) => reader.task.add_split(Some(&split)).unwrap(),
                    Assignment::NoMore => reader.task.add_split(None).unwrap(),
                    Assignment::Later(_) => reader.task.ask_again(),
                }
            }
            None => {}
        }
    }

    /// Delivers a reader's next request, or the next order, to the enumerator.
    fn ask(&mut self, number: usize) {
        let Some(reader) = self.readers.get_mut(number) else {
            if let Some(checkpoint) = self.orders.pop_front() {
                self.states.insert(checkpoint, self.ledger.state_in(checkpoint).unwrap());
            }
            return;
        };
        if let Some(question) = reader.questions.pop_front() {
            let answer = self.ledger.answer(number as u32, &question).unwrap();
            reader.inbox.push_back(ToReader::Answer(answer));
        }
    }

    fn discover(&mut self, count: u32) {
        let found: Vec<Part> = (0..count).map(|number| (number, 0)).collect();
        self.ledger.discovered(Ok(Box::new(found) as Found));
    }

    fn order(&mut self, checkpoint: u64) {
        self.readers.iter_mut().for_each(|reader| reader.inbox.push_back(ToReader::Order(checkpoint)));
        self.orders.push_back(checkpoint);
    }

    fn give_up(&mut self, checkpoint: u64) {
        self.given_up.insert(checkpoint);
        self.readers.iter_mut().for_each(|reader| reader.inbox.push_back(ToReader::GivenUp(checkpoint)));
    }

    /// Checks the snapshots that are complete.
    fn complete(&mut self) {
        let all = self.readers.len();
        self.parts.retain(|checkpoint, _| !self.given_up.contains(checkpoint));
        while let Some((checkpoint, parts)) = self
            .parts
            .first_key_value()
            .filter(|(checkpoint, parts)| parts.len() == all && self.states.contains_key(checkpoint))
        {
            let read = parts.values().flat_map(|(_, read, _)| read.iter().copied());
            let complete = Complete {
                parts: parts.values().map(|(part, ..)| part.clone()).collect(),
                finished: parts.values().map(|(.., finished)| *finished).collect(),
                enumerator: self.states.get(checkpoint).cloned(),
                read: self.from.read.iter().copied().chain(read).collect(),
            };
            complete.check();
            self.newest = complete;
            self.parts.pop_first();
        }
    }

    fn step(&mut self) {
        let any = self.random.below(self.readers.len());
        match self.random.below(4) {
            0 => self.deliver(any),
            1 => self.ask(self.random.below(self.readers.len() + 1)),
            _ => self.work(any),
        }
        self.now_ms += self.random.below(20) as i64;
        self.complete();
    }

    fn has_ended(&self) -> bool {
        self.readers.iter().all(|reader| reader.splits.ended)
    }
}

impl Complete {
    /// Checks that each split occurs once, positioned after its last record read.
    fn check(&self) {
        let state = self.enumerator.as_ref().unwrap();
        let (seen, waiting): (BTreeSet<u32>, Vec<Part>) = decode_value(state).unwrap();
        let operators = self.parts.iter().flat_map(|part| part.operators.values());
        let lists = operators.filter_map(|operator| operator.lists.get("splits"));
        let items = lists.flat_map(|list| &list.items);
        let with_readers = items.map(|item| decode_value::<Part>(item).unwrap());
        let mut positions = BTreeMap::new();
        for (number, position) in with_readers.chain(waiting) {
            assert!(seen.contains(&number), "split {number} is with a reader, and would be discovered again");
            assert_eq!(positions.insert(number, position), None, "split {number} is in two places");
        }
        let mut read = self.read.clone();
        read.sort();
        let expected = seen.iter().flat_map(|number| {
            let position = positions.get(number).copied().unwrap_or(RECORDS);
            (0..position).map(|record| (*number, record))
        });
        assert_eq!(read, expected.collect::<Vec<_>>(), "a split is in no place, or at another position");
    }
}

/// Returns the numbers of completed snapshots and of restarts.
fn run(seed: u64) -> (usize, usize) {
    let random = Random(Arc::new(AtomicU64::new(seed)));
    let mut job = Job::start(&random, Complete::default(), 1 + random.below(4) as u32);
    let (mut known, mut checkpoint, mut restarts) = (0, 0, 0);
    for step in 0..STEPS_MAX {
        let chance = if step < STEPS { random.below(200) } else { 200 };
        match chance {
            0..5 => {
                known = (known + random.below(4) as u32).min(SPLITS);
                job.discover(known);
            }
            5..15 => {
                checkpoint += 1;
                job.order(checkpoint);
                if random.below(4) == 0 {
                    job.give_up(checkpoint);
                }
            }
            15 => {
                restarts += 1;
                job = Job::start(&random, job.newest.clone(), 1 + random.below(4) as u32);
                job.discover(known);
            }
            _ => job.step(),
        }
        if step == STEPS {
            job.discover(SPLITS);
        }
        if job.has_ended() {
            break;
        }
    }
    assert!(job.has_ended(), "it does not come to an end");
    let mut read = job.from.read.clone();
    job.readers.iter().for_each(|reader| read.extend(reader.read.borrow().iter()));
    read.sort();
    let all = (0..SPLITS).flat_map(|number| (0..RECORDS).map(move |record| (number, record)));
    assert_eq!(read, all.collect::<Vec<_>>());
    (checkpoint as usize, restarts)
}

#[test]
fn each_split_is_in_one_place_of_each_snapshot_and_each_record_is_read_once() {
    let number = |variable| std::env::var(variable).ok().map(|text| text.parse::<u64>().unwrap());
    let seeds = match number("SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("SEEDS").unwrap_or(SEEDS),
    };
    let count = (seeds.end - seeds.start) as usize;
    let mut total = (0, 0);
    for seed in seeds {
        let ran = std::panic::catch_unwind(|| run(seed));
        let (snapshots, restarts) =
            ran.unwrap_or_else(|_| panic!("seed {seed} fails; SEED={seed} plays it alone"));
        total = (total.0 + snapshots, total.1 + restarts);
    }
    assert!(
        count < SEEDS as usize || total.0 > count && total.1 > count,
        "too little has happened: {total:?}"
    );
}
