//! The states of the calls that have no cell of their own in [`Accumulators`].
//!
//! They share one part of a group's value: a version, then a result and a state for each call. A result is only there
//! while somebody may read it. A large state is a row of another table, so that no batch copies it.
//! A [paged](super::paged) state is a small handle here.

use std::collections::BTreeMap;

use arrow_buffer::BooleanBuffer;
use bytes::Bytes;

use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_schema::{Error, Result};

use super::accumulators::Accumulators;
use super::contract::{Aggregate, Rows};
use super::function::Call;
use super::functions::{open, open_merging};
use super::paged::{Pages, is_handle, stored_state};
use crate::row::token::{NULL, put_bytes, put_int, take_bytes, take_null};
use crate::state::{Budget, RecordTable};
use crate::view::KeyGroup;

const VERSION: u8 = 1;
/// Of a part with a handle, which earlier releases must refuse.
const PAGED_VERSION: u8 = 2;
const LARGE: &str = "large-states";
const INLINE_BYTES_MAX: usize = if cfg!(test) { 96 } else { 1024 };
/// A larger buffer is not kept for the next batch.
const KEPT_BYTES_MAX: usize = 4 * INLINE_BYTES_MAX;
/// The pages of expired groups are looked for this often, or once in the time to live if that is longer.
const SWEEP_MS: i64 = if cfg!(test) { 1 } else { 60_000 };

/// The result and the state of each call in a part. `None` is a state that is stored apart.
pub(super) fn entries(part: &[u8]) -> Result<impl Iterator<Item = (&[u8], Option<&[u8]>)>> {
    let mut rest = match part {
        [] => part,
        [VERSION | PAGED_VERSION, rest @ ..] => rest,
        _ => return Err(Error::bad_input("the snapshot has aggregates of a later version of Flott")),
    };
    Ok(std::iter::from_fn(move || {
        (!rest.is_empty())
            .then(|| (take_bytes(&mut rest), (!take_null(&mut rest)).then(|| take_bytes(&mut rest))))
    }))
}

/// A part with further entries.
pub(super) fn with_entries(part: &[u8], entries: &[u8]) -> Vec<u8> {
    [if part.is_empty() { &[VERSION][..] } else { part }, entries].concat()
}

struct OpenCall {
    at: usize,
    argument: Option<usize>,
    aggregate: Box<dyn Aggregate>,
    states: Vec<Vec<u8>>,
    /// By group, further states that are not merged yet. See [`OpenCalls::merge`].
    shared: BTreeMap<usize, Vec<Bytes>>,
    /// Set if its states may move there.
    pages: Option<Pages>,
}

impl OpenCall {
    #[inline]
    fn clear(&mut self, group: usize) -> Result<()> {
        let state = &mut self.states[group];
        self.pages.iter().try_for_each(|pages| pages.free(state)).map(|()| state.clear())
    }

    /// A state in a snapshot, wherever it is stored. `number` is that of this call.
    fn whole_state(
        &self,
        group: &KeyGroup<'_>,
        (key, number): (&[u8], i64),
        inline: Option<&[u8]>,
    ) -> Result<Vec<u8>> {
        let mut apart = key.to_vec();
        put_int(number, &mut apart);
        let state = inline.map_or_else(|| group.record(LARGE, &apart), |state| Ok(state.into()))?;
        if self.aggregate.page_bytes().is_some() { stored_state(group, state) } else { Ok(state) }
    }

    fn results(&self, groups: usize) -> Result<Vec<u8>> {
        let states = Vec::from_iter(self.states[..groups].iter().map(Vec::as_slice));
        let (mut all, mut result, mut next) = (Vec::new(), Vec::new(), 0);
        if let Some(aggregate) = self.aggregate.of_several() {
            for (&group, shared) in &self.shared {
                self.aggregate.results(&states[next..group], &mut all)?;
                let several = [states[group]].into_iter().chain(shared.iter().map(|state| &state[..]));
                result.clear();
                aggregate.result_of_all(&Vec::from_iter(several), &mut result)?;
                put_bytes(&result, &mut all);
                next = group + 1;
            }
        }
        self.aggregate.results(&states[next..], &mut all).map(|()| all)
    }
}

/// The states of some groups, by number.
pub struct OpenCalls(Vec<OpenCall>);

impl OpenCalls {
    /// For slices and sessions.
    pub fn merging(accumulators: &Accumulators) -> Result<Self> {
        Self::new(accumulators, open_merging)
    }

    /// For `GROUP BY`, which finds distinct values itself.
    pub fn of_groups(accumulators: &Accumulators, retracts: bool) -> Result<Self> {
        Self::new(accumulators, |call| open(&Call { is_distinct: false, ..call.clone() }, retracts))
    }

    /// The entries for no rows, of all calls but the first ones.
    pub(super) fn empty_entries(&self, skipped: usize) -> Result<Vec<u8>> {
        let mut entries = Vec::new();
        for call in self.0.iter().skip(skipped) {
            call.aggregate.results(&[&[]], &mut entries)?;
            put_bytes(&[], &mut entries);
        }
        Ok(entries)
    }

    /// Merges some values of a snapshot, each given after its key.
    pub fn merged(
        &self,
        accumulators: &Accumulators,
        group: &KeyGroup<'_>,
        rows: &[(Vec<u8>, Vec<u8>)],
    ) -> Result<Vec<u8>> {
        let (mut merged, mut states, mut part) = (Vec::new(), vec![Vec::new(); self.0.len()], vec![VERSION]);
        for (key, value) in rows {
            accumulators.merge(&mut merged, value)?;
            for ((number, call), (_, state)) in
                (0..).zip(&self.0).zip(entries(accumulators.open_part(value))?)
            {
                call.aggregate
                    .merge(&mut states[number as usize], &call.whole_state(group, (key, number), state)?)?;
            }
        }
        states.iter().flat_map(|state| [&[][..], state]).for_each(|entry| put_bytes(entry, &mut part));
        accumulators.set_open_part(&mut merged, &part);
        Ok(merged)
    }

    /// The encoded results of a value in a snapshot, which may lack those of the open calls.
    pub fn results_of(
        &self,
        accumulators: &Accumulators,
        group: &KeyGroup<'_>,
        (key, value): (&[u8], &[u8]),
    ) -> Result<Vec<u8>> {
        let (mut value, mut part, mut row) = (value.to_vec(), vec![VERSION], Vec::new());
        for ((number, call), (result, state)) in
            (0..).zip(&self.0).zip(entries(accumulators.open_part(&value))?)
        {
            match result {
                [] => {
                    call.aggregate.results(&[&call.whole_state(group, (key, number), state)?], &mut part)?
                }
                _ => put_bytes(result, &mut part),
            }
            part.push(NULL);
        }
        accumulators.set_open_part(&mut value, &part);
        accumulators.results(&value, &mut row).map(|()| row)
    }

    fn new(accumulators: &Accumulators, open: impl Fn(&Call) -> Result<Box<dyn Aggregate>>) -> Result<Self> {
        let one = |(at, call): (usize, &Call)| {
            Ok(OpenCall {
                at,
                argument: call.argument,
                aggregate: open(call)?,
                states: Vec::new(),
                shared: BTreeMap::new(),
                pages: None,
            })
        };
        accumulators.open_calls().map(one).collect::<Result<_>>().map(OpenCalls)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn resize(&mut self, groups: usize) {
        for call in &mut self.0 {
            if groups < call.states.len() {
                call.shared.retain(|group, _| *group < groups);
            }
            call.states.resize(groups, Vec::new());
        }
    }

    /// The memory of a group's states.
    pub fn bytes(&self, group: usize) -> usize {
        self.0.iter().map(|call| size_of::<Vec<u8>>() + call.states[group].capacity()).sum()
    }

    /// `masks` are those of all calls.
    pub fn update(&mut self, groups: &[u32], batch: &ChangeBatch, masks: &[BooleanBuffer]) -> Result<()> {
        self.0.iter_mut().try_for_each(|call| {
            let values = call.argument.map(|at| &batch.columns()[at]);
            let rows = Rows { values, slots: groups, mask: &masks[call.at], kinds: batch.kinds() };
            call.aggregate.update(&mut call.states, &rows)
        })
    }

    /// Adds the states in a part that [`Self::put`] has written. If it lies `within` shared bytes, a large state may stay there.
    /// Results include it, but states only after [`Self::merge_shared`].
    pub fn merge(&mut self, group: usize, part: &[u8], within: Option<&Bytes>) -> Result<()> {
        for (call, (_, later)) in self.0.iter_mut().zip(entries(part)?) {
            let (state, later) = (&mut call.states[group], later.unwrap_or_default());
            match within.filter(|_| !state.is_empty()).zip(call.aggregate.of_several()) {
                Some((bytes, several)) if several.is_worth(later)? => {
                    call.shared.entry(group).or_default().push(bytes.slice_ref(later))
                }
                _ => call.aggregate.merge(state, later)?,
            }
        }
        Ok(())
    }

    pub fn merge_shared(&mut self) -> Result<()> {
        for call in &mut self.0 {
            for (group, shared) in std::mem::take(&mut call.shared) {
                shared.iter().try_for_each(|later| call.aggregate.merge(&mut call.states[group], later))?;
            }
        }
        Ok(())
    }

    /// For each call, the results of the first groups as byte strings.
    pub fn results(&self, groups: usize) -> Result<Vec<Vec<u8>>> {
        self.0.iter().map(|call| call.results(groups)).collect()
    }

    /// Writes the part of a group. `results` are at that group's, or are none. `is_apart` gets each call's number and state.
    pub fn put(
        &self,
        group: usize,
        results: &mut [&[u8]],
        is_apart: impl Fn(usize, &[u8]) -> bool,
        part: &mut Vec<u8>,
    ) {
        part.clear();
        let is_paged = |call: &OpenCall| call.pages.is_some() && is_handle(&call.states[group]);
        part.push(if self.0.iter().any(is_paged) { PAGED_VERSION } else { VERSION });
        for (number, call) in self.0.iter().enumerate() {
            put_bytes(results.get_mut(number).map_or(&[], take_bytes), part);
            match &call.states[group] {
                state if is_apart(number, state) => part.push(NULL),
                state => put_bytes(state, part),
            }
        }
    }
}

/// The states of the slots of a table of groups, between [`Self::load`] and [`Self::store`].
pub struct Stored {
    pub calls: OpenCalls,
    /// By a group's key and the number of a call.
    large: RecordTable,
    /// For each slot and call, its slot in `large`.
    apart: Vec<Option<u32>>,
    /// `None` if no call uses them.
    pages: Option<Pages>,
    next_sweep_ms: i64,
    /// Of the large states that results have read whole, until the caller takes it.
    pub read_bytes: usize,
}

impl Stored {
    /// `None` without calls.
    pub fn open(ctx: &OperatorContext, mut calls: OpenCalls, budget: &Budget) -> Result<Option<Self>> {
        if calls.is_empty() {
            return Ok(None);
        }
        let large = RecordTable::open(ctx, LARGE, budget)?.sparing_large_values();
        let pages = Pages::new(ctx, budget);
        for call in &mut calls.0 {
            if let Some(paged) = call.aggregate.with_pages(&pages) {
                (call.aggregate, call.pages) = (paged, Some(pages.clone()));
                pages.open()?;
            }
        }
        let pages = calls.0.iter().find_map(|call| call.pages.clone());
        Ok(Some(Stored { calls, large, apart: Vec::new(), pages, next_sweep_ms: i64::MIN, read_bytes: 0 }))
    }

    /// Deletes the pages of groups that have expired, if that is due. It ends the batch of `groups`.
    pub fn sweep(
        &mut self,
        (groups, accumulators): (&mut RecordTable, &Accumulators),
        now_ms: i64,
        ttl_ms: Option<i64>,
    ) -> Result<()> {
        let Some(pages) = self.pages.as_ref().filter(|_| now_ms >= self.next_sweep_ms) else { return Ok(()) };
        // Without a time to live, groups may have expired before a restore.
        self.next_sweep_ms = ttl_ms.map_or(i64::MAX, |ttl_ms| now_ms.saturating_add(ttl_ms.max(SWEEP_MS)));
        pages.sweep(|group, key| {
            groups.begin()?;
            let slot = groups.touch(group, key);
            groups.fetch()?;
            Ok(entries(accumulators.open_part(groups.get(slot).2))?
                .filter_map(|entry| Some(entry.1?.to_vec()))
                .collect())
        })
    }

    fn large_slot(
        large: &mut RecordTable,
        groups: &RecordTable,
        slot: u32,
        call: usize,
        key: &mut Vec<u8>,
    ) -> u32 {
        let (group, own, _) = groups.get(slot);
        own.clone_into(key);
        put_int(call as i64, key);
        large.touch(group, key)
    }

    pub fn load(&mut self, groups: &RecordTable, accumulators: &Accumulators) -> Result<()> {
        let (slots, width, mut key) = (groups.slots().len(), self.calls.0.len(), Vec::new());
        for call in &mut self.calls.0 {
            call.states.resize(slots.max(call.states.len()), Vec::new());
        }
        self.apart.clear();
        self.apart.resize(slots * width, None);
        self.large.begin()?;
        self.pages.iter().try_for_each(Pages::release)?;
        for slot in groups.slots() {
            let entries = entries(accumulators.open_part(groups.get(slot).2))?;
            for ((number, call), (_, state)) in self.calls.0.iter_mut().enumerate().zip(entries) {
                match state {
                    Some(state) => call.states[slot as usize].extend_from_slice(state),
                    None => {
                        self.apart[slot as usize * width + number] =
                            Some(Self::large_slot(&mut self.large, groups, slot, number, &mut key))
                    }
                }
            }
        }
        self.large.fetch()?;
        for (at, slot) in self.apart.iter().enumerate().filter_map(|(at, slot)| Some((at, (*slot)?))) {
            self.calls.0[at % width].states[at / width] = std::mem::take(self.large.value_mut(slot));
        }
        Ok(())
    }

    /// Adds the states of one slot to those of another.
    pub fn merge(&mut self, slot: u32, later: u32) -> Result<()> {
        self.calls.0.iter_mut().try_for_each(|call| {
            let later = std::mem::take(&mut call.states[later as usize]);
            call.aggregate.merge(&mut call.states[slot as usize], &later)
        })
    }

    /// Writes the states back. Those of a group without a value are dropped.
    pub fn store(
        &mut self,
        groups: &mut RecordTable,
        accumulators: &Accumulators,
        with_results: bool,
    ) -> Result<()> {
        let (width, mut key, mut part) = (self.calls.0.len(), Vec::new(), Vec::new());
        for slot in groups.slots() {
            let (group, own, value) = groups.get(slot);
            for (number, call) in self.calls.0.iter_mut().enumerate() {
                if value.is_empty() {
                    call.clear(slot as usize)?;
                }
                let (state, apart) =
                    (&mut call.states[slot as usize], &mut self.apart[slot as usize * width + number]);
                call.pages
                    .iter()
                    .try_for_each(|pages| pages.fit(state, call.aggregate.page_bytes(), (group, own)))?;
                if state.len() <= INLINE_BYTES_MAX {
                    *apart = None;
                    continue;
                }
                if with_results && call.aggregate.page_bytes().is_none() {
                    self.read_bytes += state.len();
                }
                if apart.is_none() {
                    *apart = Some(Self::large_slot(&mut self.large, groups, slot, number, &mut key));
                }
            }
        }
        // Otherwise a later fetch would replace a new state by what an expired group has left.
        self.large.fetch()?;
        let results = if with_results { self.calls.results(groups.slots().len())? } else { Vec::new() };
        let mut results = Vec::from_iter(results.iter().map(Vec::as_slice));
        for slot in groups.slots() {
            let apart = &self.apart[slot as usize * width..][..width];
            self.calls.put(slot as usize, &mut results, |number, _| apart[number].is_some(), &mut part);
            if !groups.get(slot).2.is_empty() {
                accumulators.set_open_part(groups.value_mut(slot), &part);
            }
            for (call, apart) in self.calls.0.iter_mut().zip(apart) {
                match (&mut call.states[slot as usize], apart) {
                    (state, Some(slot)) => *self.large.value_mut(*slot) = std::mem::take(state),
                    (state, None) if state.capacity() > KEPT_BYTES_MAX => *state = Vec::new(),
                    (state, None) => state.clear(),
                }
            }
        }
        Ok(())
    }

    /// Gives finished groups their results, and drops their states.
    pub fn finish(&mut self, groups: &mut RecordTable, accumulators: &Accumulators) -> Result<()> {
        self.load(groups, accumulators)?;
        let (results, mut part) = (self.calls.results(groups.slots().len())?, Vec::new());
        let mut results = Vec::from_iter(results.iter().map(Vec::as_slice));
        for call in &mut self.calls.0 {
            groups.slots().try_for_each(|slot| call.clear(slot as usize))?;
        }
        self.calls.resize(0);
        self.calls.resize(1);
        for slot in groups.slots() {
            self.calls.put(0, &mut results, |_, _| false, &mut part);
            if !groups.get(slot).2.is_empty() {
                accumulators.set_open_part(groups.value_mut(slot), &part);
            }
        }
        Ok(())
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.pages.iter().try_for_each(Pages::freeze)?;
        self.large.freeze()
    }
}
