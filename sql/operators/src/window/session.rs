//! Session windows by event time.
//!
//! A key's value is the time of its timer, then its open sessions in order: start, end and contents. Rows within
//! one gap-sized bucket always share a session, so a batch is pre-aggregated by bucket.

use hashbrown::HashMap;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::{OperatorContext, count};
use flott_schema::Result;
use flott_types::Type;
use serde::{Deserialize, Serialize};

use super::grid::{Grid, encode_bounds};
use super::numbered::Numbered;
use super::parked::{KEPT, Parked, Session};
use super::shift::{Shift, WallClock};
use crate::aggregate::{Accumulators, Call};
use crate::row::token::{INT_BYTES, items, put_bytes, put_int, take_int};
use crate::row::{Encoder, Output, times};
use crate::state::{Budget, Clock, Deadlines, Keys, RecordTable, RowsByKey, Ttl};
use crate::stateful::{Spec, Stateful};

/// A larger value parks its older sessions.
const VALUE_BYTES_MAX: usize = if cfg!(test) { 100 } else { 512 };

/// Emits the keys, the results or else the other columns of each row, and the window columns.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sessions {
    pub keys: usize,
    pub calls: Option<Vec<Call>>,
    pub gap_ms: i64,
    pub time: usize,
    pub shift: Shift,
    pub output: Vec<Type>,
    /// If so, `time` is not read. Only with calls.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_processing_time: bool,
}

struct Merging {
    ctx: OperatorContext,
    spec: Sessions,
    accumulators: Option<Accumulators>,
    open: RecordTable,
    parked: Parked,
    deadlines: Deadlines,
    wall: WallClock,
    /// In window time, like the sessions.
    clock: Clock,
    output: Output,
    /// A small value that is being written.
    value: Vec<u8>,
}

impl Sessions {
    /// The calls, if each session has a row for their accumulators.
    pub(super) fn numbered_calls(&self) -> Option<&[Call]> {
        let is_open = |call: &Call| call.is_distinct || !call.function.is_basic();
        self.calls.as_deref().filter(|calls| self.is_processing_time || calls.iter().any(is_open))
    }
}

impl Spec for Sessions {
    fn open(&self, ctx: &OperatorContext, _ttl: Ttl) -> Result<Box<dyn Stateful>> {
        if let Some(calls) = self.numbered_calls() {
            return Ok(Box::new(Numbered::open(ctx, self, calls)?));
        }
        Ok(Box::new(Merging {
            ctx: ctx.clone(),
            spec: self.clone(),
            accumulators: self.calls.as_ref().map(|calls| Accumulators::new(calls, false)),
            open: RecordTable::open(ctx, "sessions", &Budget::default())?,
            parked: Parked::open(ctx, self.gap_ms)?,
            deadlines: Deadlines::bundling(ctx, "sessions")?,
            wall: self.shift.wall_clock(),
            clock: Clock::open(ctx)?,
            output: Output::new(&self.output),
            value: Vec::new(),
        }))
    }
}

/// When to look at a session that is due at a time. A timer for each millisecond would be a stored row for each session, so
/// one that is far ahead is rounded down, and shares its row.
pub(super) fn timer_for(due: i64, gap_ms: i64, watermark: i64) -> i64 {
    Some(due - due.rem_euclid((gap_ms / 4).max(1))).filter(|early| *early > watermark).unwrap_or(due)
}

/// The key of each bucket, and the bucket of each row. A key's first bucket has the key's own number, and needs no hash.
fn buckets(keys: &[u32], key_count: usize, times: &[i64], gap_ms: i64) -> (Vec<u32>, Vec<u32>) {
    let (mut owners, mut firsts, mut others) =
        (Vec::from_iter(0..key_count as u32), vec![None; key_count], HashMap::new());
    let ends = Grid { size: gap_ms, step: gap_ms, offset: 0, cumulates: false }.ends_after(times);
    let of_rows = Vec::from_iter(keys.iter().zip(ends).map(|(&key, end)| {
        if *firsts[key as usize].get_or_insert(end) == end {
            return key;
        }
        *others.entry((key, end)).or_insert_with(|| {
            owners.push(key);
            owners.len() as u32 - 1
        })
    }));
    (owners, of_rows)
}

fn take_timer(value: &mut &[u8]) -> i64 {
    if value.is_empty() { i64::MAX } else { take_int(value) }
}

impl Merging {
    /// Stores a key's sessions. A timer that is too early stays, and is renewed when it fires.
    fn store(&mut self, slot: u32, timer: i64, sessions: &[u8], watermark: i64) -> Result<()> {
        let Some(due) = Session::all(sessions).next().map(|first| first.end - 1) else {
            self.open.set(slot, &[]);
            return Ok(());
        };
        let due = if due < timer { timer_for(due, self.spec.gap_ms, watermark) } else { due };
        let is_small = sessions.len() <= VALUE_BYTES_MAX;
        let value = if is_small { &mut self.value } else { self.open.value_mut(slot) };
        value.clear();
        value.reserve_exact(sessions.len() + INT_BYTES);
        put_int(timer.min(due), value);
        value.extend_from_slice(sessions);
        if is_small {
            self.open.set(slot, &self.value);
        }
        if due < timer { self.deadlines.set(&self.open, slot, due) } else { Ok(()) }
    }

    /// Merges sessions that touch, and drops those that are late.
    fn merge<'a>(
        &self,
        sorted: impl Iterator<Item = Session<'a>>,
        watermark: i64,
        contents: &mut Vec<u8>,
        to: &mut Vec<u8>,
    ) -> Result<()> {
        let mut sorted = sorted.peekable();
        while let Some(Session { start, mut end, .. }) = sorted.peek().copied() {
            contents.clear();
            while let Some(next) = sorted.next_if(|next| next.start <= end) {
                end = end.max(next.end);
                match &self.accumulators {
                    Some(accumulators) => accumulators.merge(contents, next.contents)?,
                    None => contents.extend_from_slice(next.contents),
                }
            }
            let late = &self.ctx.metrics.late_records_dropped;
            match self.accumulators {
                _ if end - 1 > watermark => Session { start, end, contents }.put(to),
                Some(_) => count(late, Accumulators::rows(contents) as usize),
                None => count(late, items(contents).count()),
            }
        }
        Ok(())
    }

    /// Merges sessions into the values of their slots. Only new ones get parked.
    fn add(&mut self, owners: &[u32], parts: &[Session<'_>], are_new: bool) -> Result<()> {
        let mut buffer = Vec::new();
        self.open.fetch()?;
        let (owners, mut new, mut merged) =
            (RowsByKey::new(owners, self.open.slots().len()), Vec::new(), Vec::new());
        for slot in self.open.slots() {
            self.open.look_ahead(slot);
            new.extend(owners.of(slot).iter().map(|part| parts[*part as usize]));
            new.sort_unstable();
            let (group, _, mut value) = self.open.get(slot);
            let timer = take_timer(&mut value);
            let (mut old, mut new) = (Session::all(value).peekable(), new.drain(..).peekable());
            let sorted = std::iter::from_fn(move || {
                old.next_if(|old| new.peek().is_none_or(|new| old.start <= new.start)).or_else(|| new.next())
            });
            merged.clear();
            let watermark = self.clock.of(group);
            self.merge(sorted, watermark, &mut buffer, &mut merged)?;
            if are_new && merged.len() > VALUE_BYTES_MAX {
                self.park(slot, &merged, watermark, &mut buffer)?;
                std::mem::swap(&mut merged, &mut buffer);
            }
            self.store(slot, timer, &merged, watermark)?;
        }
        Ok(())
    }

    fn park(&mut self, slot: u32, sessions: &[u8], watermark: i64, left: &mut Vec<u8>) -> Result<()> {
        let older = Session::all(sessions).count().saturating_sub(KEPT);
        left.clear();
        for (at, session) in Session::all(sessions).enumerate() {
            if at >= older || !self.parked.offer(&self.open, slot, session, watermark)? {
                session.put(left);
            }
        }
        Ok(())
    }
}

impl Stateful for Merging {
    fn process(&mut self, _input: usize, batch: ChangeBatch, _out: &mut ColumnarOutput<'_>) -> Result<()> {
        let Sessions { keys, gap_ms, time, .. } = self.spec;
        let times = self.wall.times(times(&batch.columns()[time])?);
        let owners = Keys::of(&batch, keys, &self.ctx)?.slots(&mut self.open)?;
        let (owners, slots) = buckets(&owners, self.open.slots().len(), &times, gap_ms);
        let (mut contents, mut buffer) = (vec![Vec::new(); owners.len()], Vec::new());
        if let Some(accumulators) = &self.accumulators {
            accumulators.add_to(&mut contents, &slots, &batch, &accumulators.masks(&batch))?;
        } else {
            let encoder = Encoder::of_values(&batch.columns()[keys..]);
            for (row, slot) in slots.iter().enumerate() {
                put_bytes(encoder.row(row, &mut buffer), &mut contents[*slot as usize]);
            }
        }
        let mut parts = Vec::from_iter(contents.iter().map(|contents| Session {
            start: i64::MAX,
            end: i64::MIN,
            contents,
        }));
        for (slot, time) in slots.iter().zip(&times) {
            let part = &mut parts[*slot as usize];
            (part.start, part.end) = (part.start.min(*time), part.end.max(time + gap_ms));
        }
        self.add(&owners, &parts, true)
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let watermark = self.wall.watermark(watermark);
        let mut until = watermark;
        if let Some(page) = self.parked.take(watermark)? {
            let (owners, parts) = page.sessions();
            self.open.begin()?;
            let owners = self.open.touch_all(&owners);
            self.add(&owners, &parts, false)?;
            until = page.until;
        } else if !self.deadlines.load_due(&mut self.open, watermark)? {
            self.clock.advance(watermark);
            return self.output.flush(out).map(|()| false);
        }
        let (mut window, mut results, mut left) = (Vec::new(), Vec::new(), Vec::new());
        for slot in self.open.slots() {
            let (_, key, mut value) = self.open.get(slot);
            if value.is_empty() || take_timer(&mut value) > watermark {
                continue;
            }
            left.clear();
            for session in Session::all(value) {
                if session.end - 1 > until {
                    session.put(&mut left);
                    continue;
                }
                encode_bounds(self.wall.bounds(session.start, session.end), &mut window);
                let mut emit = |row: &[u8]| self.output.emit(RowKind::Insert, &[key, row, &window], out);
                results.clear();
                match &self.accumulators {
                    Some(accumulators) => {
                        accumulators.results(session.contents, &mut results).and_then(|()| emit(&results))?
                    }
                    None => items(session.contents).try_for_each(emit)?,
                }
            }
            self.store(slot, i64::MAX, &left, watermark)?;
        }
        Ok(true)
    }

    fn freeze(&mut self) -> Result<()> {
        self.open.freeze()?;
        self.parked.freeze()?;
        self.deadlines.freeze()?;
        self.clock.freeze()
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn rows_share_a_bucket_however_many_others_come_between() {
        let times =
            Vec::from_iter((-5000..5000).map(|at| at * 10).chain((-5000..5000).map(|at| at * 10 + 9)));
        let (owners, of_rows) = super::buckets(&vec![0; times.len()], 1, &times, 10);
        assert!(owners.len() == 10_000 && of_rows[..10_000] == of_rows[10_000..]);
    }
}
