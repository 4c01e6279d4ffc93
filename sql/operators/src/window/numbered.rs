//! Session windows whose accumulators are rows of their own, so that they grow in place and get their rows in order.
//!
//! A key's value is a version, the time of its timer, and its open sessions in order: start, end and number. The
//! accumulators are stored by the key and that number.

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::{OperatorContext, count};
use flott_dataflow::element::MAX_WATERMARK;
use flott_schema::{Error, Result};

use super::grid::encode_bounds;
use super::parked::{self, KEPT, Page, Parked};
use super::session::Sessions;
use super::session::timer_for;
use super::shift::WallClock;
use crate::aggregate::{Accumulators, Call, OpenCalls, Stored};
use crate::row::token::{put_int, take_int};
use crate::row::{Output, times};
use crate::state::{Budget, Clock, Deadlines, Keys, Maxima, RecordTable, RowsByKey};
use crate::stateful::Stateful;

const VERSION: u8 = 1;
/// A key with more sessions parks the older ones.
const SESSIONS_MAX: usize = if cfg!(test) { 4 } else { 16 };
/// The slot of a late row.
const LATE: u32 = u32::MAX;

#[derive(Clone, Copy)]
pub(super) struct Session {
    pub start: i64,
    pub end: i64,
    pub number: i64,
    /// The slot of its accumulators, once this batch has touched them.
    slot: Option<u32>,
}

/// Returns the time of the timer.
pub(super) fn read(value: &[u8], sessions: &mut Vec<Session>) -> Result<i64> {
    sessions.clear();
    let mut rest = match value {
        [] => return Ok(i64::MAX),
        [VERSION, rest @ ..] => rest,
        _ => return Err(Error::bad_input("the snapshot has sessions of a later version of Flott")),
    };
    let timer = take_int(&mut rest);
    while !rest.is_empty() {
        let [start, end, number] = [(); 3].map(|()| take_int(&mut rest));
        sessions.push(Session { start, end, number, slot: None });
    }
    Ok(timer)
}

pub struct Numbered {
    ctx: OperatorContext,
    spec: Sessions,
    accumulators: Accumulators,
    open: RecordTable,
    contents: RecordTable,
    states: Option<Stored>,
    /// The contents of each are its number.
    parked: Parked,
    /// The highest number that was ever parked. New sessions get higher ones.
    parked_number: i64,
    saved: Maxima,
    deadlines: Deadlines,
    wall: WallClock,
    /// In window time, like the sessions.
    clock: Clock,
    output: Output,
    key: Vec<u8>,
}

impl Numbered {
    pub fn open(ctx: &OperatorContext, spec: &Sessions, calls: &[Call]) -> Result<Self> {
        let (accumulators, budget) = (Accumulators::merging(calls), Budget::default());
        let mut parked_number = [-1];
        Ok(Numbered {
            ctx: ctx.clone(),
            spec: spec.clone(),
            open: RecordTable::open(ctx, "numbered-sessions", &budget)?,
            contents: RecordTable::open(ctx, "session-contents", &budget)?,
            states: Stored::open(ctx, OpenCalls::merging(&accumulators)?, &budget)?,
            accumulators,
            parked: Parked::open(ctx, spec.gap_ms)?,
            saved: Maxima::open(ctx, format!("{}.number", parked::TABLE), &mut parked_number)?,
            parked_number: parked_number[0],
            deadlines: Deadlines::bundling(ctx, "numbered-sessions")?,
            wall: spec.shift.wall_clock(),
            clock: Clock::open(ctx)?,
            output: Output::new(&spec.output),
            key: Vec::new(),
        })
    }

    /// The slot of the accumulators of a key's session.
    #[inline]
    fn contents_of(&mut self, key: u32, session: &mut Session) -> u32 {
        *session.slot.get_or_insert_with(|| {
            let (group, key, _) = self.open.get(key);
            key.clone_into(&mut self.key);
            put_int(session.number, &mut self.key);
            self.contents.touch(group, &self.key)
        })
    }

    /// Stores a key's sessions. A timer that is too early stays, and is renewed when it fires.
    fn store(&mut self, key: u32, timer: i64, sessions: &[Session], watermark: i64) -> Result<()> {
        let value = self.open.value_mut(key);
        value.clear();
        let Some(due) = sessions.first().map(|first| first.end - 1) else { return Ok(()) };
        let is_rounded = due < timer && !self.spec.is_processing_time;
        let due = if is_rounded { timer_for(due, self.spec.gap_ms, watermark) } else { due };
        value.push(VERSION);
        put_int(timer.min(due), value);
        sessions
            .iter()
            .flat_map(|one| [one.start, one.end, one.number])
            .for_each(|part| put_int(part, value));
        if due < timer { self.deadlines.set(&self.open, key, due) } else { Ok(()) }
    }

    /// Finds the slot of each row's session, and the merges of slots in their order: into the first, from the second.
    fn assign(&mut self, rows: &RowsByKey, times: &[i64]) -> Result<(Vec<u32>, Vec<(u32, u32)>)> {
        let (mut slots, mut merges, mut sessions) = (vec![LATE; times.len()], Vec::new(), Vec::new());
        for key in self.open.slots() {
            let (group, _, value) = self.open.get(key);
            let timer = read(value, &mut sessions)?;
            let mut number = sessions.iter().map(|session| session.number).fold(self.parked_number, i64::max);
            for row in rows.of(key).iter().map(|row| *row as usize) {
                let (start, end) = (times[row], times[row] + self.spec.gap_ms);
                let first = sessions.partition_point(|session| session.end < start);
                let touched = sessions[first..].iter().take_while(|session| session.start <= end).count();
                if touched == 0 {
                    if end - 1 <= self.clock.of(group) {
                        continue;
                    }
                    number += 1;
                    sessions.insert(first, Session { start, end, number, slot: None });
                }
                slots[row] = self.contents_of(key, &mut sessions[first]);
                let mut last_end = end;
                for _ in 1..touched {
                    let mut later = sessions.remove(first + 1);
                    merges.push((slots[row], self.contents_of(key, &mut later)));
                    last_end = last_end.max(later.end);
                }
                let session = &mut sessions[first];
                (session.start, session.end) = (session.start.min(start), session.end.max(last_end));
            }
            if sessions.len() > SESSIONS_MAX && !self.spec.is_processing_time {
                self.park(key, &mut sessions, self.clock.of(group))?;
            }
            self.store(key, timer, &sessions, self.clock.of(group))?;
        }
        let mut heirs = Vec::from_iter(self.contents.slots());
        merges.iter().rev().for_each(|(into, from)| heirs[*from as usize] = heirs[*into as usize]);
        slots.iter_mut().filter(|slot| **slot != LATE).for_each(|slot| *slot = heirs[*slot as usize]);
        Ok((slots, merges))
    }

    /// Merges the accumulators in some slots, and then adds rows to their slots.
    fn update(&mut self, merges: &[(u32, u32)], rows: Option<(&[u32], &ChangeBatch)>) -> Result<()> {
        self.contents.fetch()?;
        let rows = rows.map(|(slots, batch)| (slots, batch, self.accumulators.masks(batch)));
        if let Some(states) = &mut self.states {
            states.load(&self.contents, &self.accumulators)?;
            merges.iter().try_for_each(|(into, from)| states.merge(*into, *from))?;
            rows.iter().try_for_each(|(slots, batch, masks)| states.calls.update(slots, batch, masks))?;
        }
        for (into, from) in merges {
            let later = std::mem::take(self.contents.value_mut(*from));
            if !later.is_empty() {
                self.accumulators.merge(self.contents.value_mut(*into), &later)?;
            }
        }
        rows.iter().try_for_each(|(slots, batch, masks)| {
            self.accumulators.add(&mut self.contents, slots, batch, masks)
        })?;
        merges.iter().for_each(|(_, from)| self.contents.value_mut(*from).clear());
        self.states
            .as_mut()
            .map_or(Ok(()), |states| states.store(&mut self.contents, &self.accumulators, false))
    }

    fn park(&mut self, key: u32, sessions: &mut Vec<Session>, watermark: i64) -> Result<()> {
        let (older, mut left) = (sessions.len() - KEPT, 0);
        for at in 0..older {
            let Session { start, end, number, .. } = sessions[at];
            self.key.clear();
            put_int(number, &mut self.key);
            if self.parked.offer(
                &self.open,
                key,
                parked::Session { start, end, contents: &self.key },
                watermark,
            )? {
                self.parked_number = self.parked_number.max(number);
            } else {
                sessions[left] = sessions[at];
                left += 1;
            }
        }
        sessions.drain(left..older);
        Ok(())
    }

    /// Returns sessions to their keys, which become the table's batch.
    fn unpark(&mut self, page: &Page) -> Result<()> {
        let ((keys, returned), mut sessions, mut merges) = (page.sessions(), Vec::new(), Vec::new());
        self.open.begin()?;
        let keys = self.open.touch_all(&keys);
        self.open.fetch()?;
        self.contents.begin()?;
        let by_key = RowsByKey::new(&keys, self.open.slots().len());
        for key in self.open.slots() {
            let (group, _, value) = self.open.get(key);
            let timer = read(value, &mut sessions)?;
            sessions.extend(by_key.of(key).iter().map(|at| {
                let parked::Session { start, end, mut contents } = returned[*at as usize];
                Session { start, end, number: take_int(&mut contents), slot: None }
            }));
            sessions.sort_unstable_by_key(|session| (session.start, session.number));
            sessions.dedup_by(|later, first| {
                let touch = later.start <= first.end;
                if touch {
                    first.end = first.end.max(later.end);
                    merges.push((self.contents_of(key, first), self.contents_of(key, later)));
                }
                touch
            });
            self.store(key, timer, &sessions, self.clock.of(group))?;
        }
        self.update(&merges, None)
    }

    fn step(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let watermark = self.wall.watermark(watermark);
        let mut until = watermark;
        if let Some(page) = self.parked.take(watermark)? {
            self.unpark(&page)?;
            until = page.until;
        } else if !self.deadlines.load_due(&mut self.open, watermark)? {
            self.clock.advance(watermark);
            return self.output.flush(out).map(|()| false);
        }
        self.contents.begin()?;
        let (mut ended, mut sessions) = (Vec::new(), Vec::new());
        for key in self.open.slots() {
            if read(self.open.get(key).2, &mut sessions)? > watermark || sessions.is_empty() {
                continue;
            }
            let due = sessions.partition_point(|session| session.end - 1 <= until);
            for session in &mut sessions[..due] {
                ended.push((
                    key,
                    self.contents_of(key, session),
                    self.wall.bounds(session.start, session.end),
                ));
            }
            self.store(key, i64::MAX, &sessions[due..], watermark)?;
        }
        self.contents.fetch()?;
        if let Some(states) = &mut self.states {
            states.finish(&mut self.contents, &self.accumulators)?;
        }
        let (mut window, mut results) = (Vec::new(), Vec::new());
        for (key, slot, bounds) in ended {
            let contents = std::mem::take(self.contents.value_mut(slot));
            if Accumulators::rows(&contents) > 0 {
                encode_bounds(bounds, &mut window);
                results.clear();
                self.accumulators.results(&contents, &mut results)?;
                self.output.emit(RowKind::Insert, &[self.open.get(key).1, &results, &window], out)?;
            }
        }
        Ok(true)
    }
}

impl Stateful for Numbered {
    fn process(
        &mut self,
        _input: usize,
        mut batch: ChangeBatch,
        _out: &mut ColumnarOutput<'_>,
    ) -> Result<()> {
        let times = match self.spec.is_processing_time {
            true => vec![self.clock.not_late(self.wall.time(self.ctx.task.now_ms())); batch.len()].into(),
            false => self.wall.times(times(&batch.columns()[self.spec.time])?),
        };
        let keys = Keys::of(&batch, self.spec.keys, &self.ctx)?.slots(&mut self.open)?;
        self.open.fetch()?;
        self.contents.begin()?;
        let (mut slots, merges) = self.assign(&RowsByKey::new(&keys, self.open.slots().len()), &times)?;
        if slots.contains(&LATE) {
            let rows = (0..).zip(&slots).filter(|(_, slot)| **slot != LATE).map(|(row, _)| row);
            batch = batch.take(rows.collect())?;
            slots.retain(|slot| *slot != LATE);
            count(&self.ctx.metrics.late_records_dropped, times.len() - slots.len());
        }
        self.update(&merges, Some((&slots, &batch)))
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let now_ms = self.ctx.task.now_ms();
        match self.next_deadline_ms() <= now_ms {
            true => self.step(now_ms - 1, out),
            false => self.output.flush(out).map(|()| false),
        }
    }

    fn next_deadline_ms(&self) -> i64 {
        let due = self.spec.is_processing_time.then(|| self.deadlines.first(self.clock.groups())).flatten();
        due.map_or(i64::MAX, |due| self.wall.closing(due).saturating_add(1))
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        match !self.spec.is_processing_time || watermark == MAX_WATERMARK {
            true => self.step(watermark, out),
            false => Ok(false),
        }
    }

    fn freeze(&mut self) -> Result<()> {
        self.states.iter_mut().try_for_each(Stored::freeze)?;
        self.contents.freeze()?;
        self.open.freeze()?;
        self.parked.freeze()?;
        self.saved.save(&[self.parked_number])?;
        self.deadlines.freeze()?;
        self.clock.freeze()
    }
}
