//! Sends keys to the server, on a few threads with a connection each.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow_array::Int64Array;
use hashbrown::HashMap;

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{Error, ErrorKind, Result};
use flott_types::lookup::{Found, LookupClient};

use super::cache::{BYTES_MAX, Cache};
use super::spec::Fetching;
use super::worker::{Link, Worker};
use crate::row::token::put_bytes;
use crate::row::{Encoder, integers};
use crate::state::RowsByKey;

/// The number of a round, and a slot of it.
type Place = (u64, u32);

/// Distinct keys of one round.
pub struct Call {
    round: u64,
    keys: ChangeBatch,
    /// Of each key, in its round.
    slots: Vec<u32>,
    /// How often the keys were not found.
    misses: u32,
}

/// The encoded rows of a call's keys.
pub struct Answer {
    bytes: Vec<u8>,
    ends: Vec<usize>,
    /// Whether the server has rows of a key, even if the query drops them.
    is_found: Vec<bool>,
}

impl Answer {
    fn new(spec: &Fetching, keys: usize, found: Found, now_ms: i64) -> Result<Self> {
        if found.keys.len() != found.rows.len() || found.keys.iter().any(|key| *key as usize >= keys) {
            return Err(Error::internal("the connector returned rows of keys that were not asked for"));
        }
        let mut answer = Answer { bytes: Vec::new(), ends: vec![0; keys], is_found: vec![false; keys] };
        if found.rows.is_empty() {
            return Ok(answer);
        }
        found.keys.iter().for_each(|key| answer.is_found[*key as usize] = true);
        let mut columns = found.rows.columns().to_vec();
        columns.push(Arc::new(Int64Array::from_iter_values(found.keys.iter().map(|key| i64::from(*key)))));
        let numbered = ChangeBatch::new(found.rows.len(), columns)?;
        let rows = spec.programs.iter().try_fold(numbered, |rows, program| program.run(&rows, now_ms))?;
        let (values, positions) = rows.columns().split_at(rows.columns().len() - 1);
        let positions: Vec<u32> = integers(&positions[0]).iter().map(|key| *key as u32).collect();
        let (by_key, encoder, mut buffer) =
            (RowsByKey::new(&positions, keys), Encoder::of_values(values), Vec::new());
        for (end, key) in answer.ends.iter_mut().zip(0..) {
            for row in by_key.of(key) {
                put_bytes(encoder.row(*row as usize, &mut buffer), &mut answer.bytes);
                if answer.bytes.len() > BYTES_MAX {
                    return Err(Error::user(
                        "the rows of one call exceed the limit of 256 MiB; join on a more selective key, or without FOR SYSTEM_TIME",
                    ));
                }
            }
            *end = answer.bytes.len();
        }
        Ok(answer)
    }

    fn rows(&self, key: usize) -> &[u8] {
        &self.bytes[key.checked_sub(1).map_or(0, |before| self.ends[before])..self.ends[key]]
    }
}

struct Connection {
    worker: Worker<(ChangeBatch, i64), Answer>,
    /// With its deadline.
    call: Option<(Call, i64)>,
}

impl Connection {
    fn new(spec: &Fetching, link: &Link) -> Result<Self> {
        let (spec, stop, mut idle) = (spec.clone(), link.stop.clone(), None::<Box<dyn LookupClient>>);
        let worker = Worker::spawn(link, move |(keys, now_ms): (ChangeBatch, i64)| {
            let found = spec.retry.run(&stop, || {
                let mut client = idle.take().map_or_else(|| spec.lookup.connect(), Ok)?;
                client.fetch(&keys).inspect(|_| idle = Some(client))
            })?;
            Answer::new(&spec, keys.len(), found, now_ms)
        })?;
        Ok(Connection { worker, call: None })
    }
}

/// The operator bounds the calls, by its rounds.
pub struct Calls {
    spec: Fetching,
    link: Link,
    connections: Vec<Connection>,
    unsent: VecDeque<Call>,
    /// Retries of misses, with the times at which they are due.
    delayed: VecDeque<(i64, Call)>,
    /// For each key in flight, the slots of later rounds that wait for it too.
    followers: HashMap<Vec<u8>, Vec<Place>>,
    pub sent: u64,
}

impl Calls {
    pub fn new(spec: Fetching, link: Link) -> Self {
        Calls {
            spec,
            link,
            connections: Vec::new(),
            unsent: VecDeque::new(),
            delayed: VecDeque::new(),
            followers: HashMap::new(),
            sent: 0,
        }
    }

    /// Asks for the keys of a round's slots. Returns how many of them are not already being asked for.
    pub fn ask(&mut self, round: u64, keys: &ChangeBatch, slots: &[u32]) -> Result<usize> {
        let mut new = Vec::from_iter(0..keys.len() as u32);
        // An earlier call's answer is good enough only if it would be cached.
        if self.spec.cache.is_some_and(|cache| cache.keeps_missing) && self.spec.on_miss.is_none() {
            let (encoder, mut key) = (Encoder::of_keys(keys.columns()), Vec::new());
            new.retain(|at| {
                let entry = self.followers.entry_ref(encoder.row(*at as usize, &mut key));
                entry.and_modify(|others| others.push((round, slots[*at as usize]))).or_default().is_empty()
            });
        }
        for part in new.chunks(self.spec.lookup.keys_per_call().max(1)) {
            let slots = part.iter().map(|at| slots[*at as usize]).collect();
            self.unsent.push_back(Call { round, keys: keys.take(part.to_vec())?, slots, misses: 0 });
        }
        Ok(new.len())
    }

    /// Gives an answer to its slots and the cache. Keys without rows may be asked for again.
    pub fn accept(
        &mut self,
        call: Call,
        answer: &Answer,
        cache: &mut Cache,
        now_ms: i64,
        mut fill: impl FnMut(Place, &[u8]),
    ) -> Result<()> {
        let on_miss = self.spec.on_miss.filter(|on_miss| call.misses < on_miss.retries);
        let (encoder, mut key, mut missed) = (Encoder::of_keys(call.keys.columns()), Vec::new(), Vec::new());
        for (at, slot) in call.slots.iter().enumerate() {
            if on_miss.is_some() && !answer.is_found[at] {
                missed.push(at as u32);
                continue;
            }
            fill((call.round, *slot), answer.rows(at));
            // A cached miss would not be retried.
            if self.spec.cache.is_some() && (answer.is_found[at] || self.spec.on_miss.is_none()) {
                cache.insert(encoder.row(at, &mut key), answer.rows(at), now_ms);
                self.followers
                    .remove(&key)
                    .into_iter()
                    .flatten()
                    .for_each(|place| fill(place, answer.rows(at)));
            }
        }
        if let Some(on_miss) = on_miss.filter(|_| !missed.is_empty()) {
            let slots = missed.iter().map(|at| call.slots[*at as usize]).collect();
            let again =
                Call { round: call.round, keys: call.keys.take(missed)?, slots, misses: call.misses + 1 };
            self.delayed.push_back((now_ms.saturating_add(on_miss.delay_ms), again));
        }
        Ok(())
    }

    /// Gives calls to idle connections. It opens another only if all are busy.
    pub fn send(&mut self, now_ms: i64) -> Result<()> {
        while let Some((_, call)) = self.delayed.pop_front_if(|(due_ms, _)| *due_ms <= now_ms) {
            self.unsent.push_back(call);
        }
        for at in 0..self.spec.threads {
            if self.connections.get(at).is_some_and(|connection| connection.call.is_some()) {
                continue;
            }
            let Some(call) = self.unsent.pop_front() else { break };
            if at == self.connections.len() {
                self.connections.push(Connection::new(&self.spec, &self.link)?);
            }
            self.connections[at].worker.start((call.keys.clone(), now_ms))?;
            self.connections[at].call = Some((call, now_ms.saturating_add(self.spec.timeout_ms)));
            self.sent += 1;
        }
        Ok(())
    }

    /// A call that has ended. An answer that is there is never late, however long the task stalled.
    pub fn answered(&mut self, now_ms: i64) -> Result<Option<(Call, Answer)>> {
        for Connection { worker, call } in &mut self.connections {
            let Some((_, deadline_ms)) = call else { continue };
            if let Some(answer) = worker.result()? {
                return Ok(call.take().map(|(call, _)| (call, answer)));
            }
            if *deadline_ms <= now_ms {
                let message = format!("no answer within {} ms", self.spec.timeout_ms);
                return Err(Error::new(ErrorKind::Io, message).with_remedy(
                    "check the server and the index on the key, or raise 'timeout' in the LOOKUP hint",
                ));
            }
        }
        Ok(None)
    }

    pub fn next_deadline_ms(&self) -> i64 {
        let deadlines = self.connections.iter().filter_map(|connection| Some(connection.call.as_ref()?.1));
        deadlines.chain(self.delayed.front().map(|(due_ms, _)| *due_ms)).min().unwrap_or(i64::MAX)
    }
}
