//! The value of each key, and its end of life. Timers remove a key, since its pages must go with it.

use flott_dataflow::context::OperatorContext;
use flott_schema::{Error, Result};

use super::entry::{parts, put_part};
use super::spec::{Over, Pace};
use crate::row::token::{put_int, take_int};
use crate::state::{Budget, KeyList, RecordTable, TimeLog, Ttl};

const VERSION: u8 = 1;
/// Of a value that includes a page. Versions that would misread it refuse it.
const VERSION_WITH_PAGE: u8 = 2;
/// Timers are rounded up to at least so much, so that many share a chunk of the log.
const TIMER_STEP_MS_MIN: i64 = 1000;
/// The values of a page of timers are in memory together.
const TIMER_PAGE_BYTES: usize = 16 << 10;

/// What a value starts with, after its version.
#[derive(Clone, Copy)]
pub struct Header {
    /// The event time of its latest row.
    pub last_ms: i64,
    /// The processing time of that row, if the key expires by that.
    touched_ms: i64,
    has_timer: bool,
    version: u8,
}

impl Header {
    pub fn with_inline_page(self, has_page: bool) -> Self {
        Header { version: if has_page { VERSION_WITH_PAGE } else { VERSION }, ..self }
    }
}

pub struct Timers(TimeLog);

impl Timers {
    pub fn open(ctx: &OperatorContext, name: &str) -> Result<Self> {
        let mut log = TimeLog::open(ctx, name)?;
        log.page_bytes = TIMER_PAGE_BYTES;
        Ok(Timers(log))
    }

    pub fn set(&mut self, table: &RecordTable, slot: u32, time: i64) -> Result<()> {
        let (group, key, _) = table.get(slot);
        self.0.push(group, time, |to| put_part(key, to))
    }

    /// Makes some keys with due timers the table's batch. Returns `false` if none are due.
    pub fn load_due(&mut self, table: &mut RecordTable, until: i64) -> Result<bool> {
        let Some(group) = self.0.due_group(until) else { return Ok(false) };
        let mut keys = KeyList::default();
        parts(&self.0.take(group, until)?)
            .for_each(|key| _ = keys.push(group, |to| to.extend_from_slice(key)));
        table.begin()?;
        table.touch_all(&keys);
        table.fetch().map(|()| true)
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.0.freeze()
    }
}

pub struct Keyed {
    ctx: OperatorContext,
    pub table: RecordTable,
    timers: Timers,
    /// How long a key lives after its latest row.
    life_ms: Option<i64>,
    /// Otherwise its life is of processing time.
    pub is_by_watermark: bool,
    /// No timer is earlier.
    next_ms: i64,
}

impl Keyed {
    pub fn open(ctx: &OperatorContext, spec: &Over, ttl: Ttl, budget: &Budget) -> Result<Self> {
        let life_ms = match (spec.pace, spec.span_ms()) {
            (Pace::AtEnd, _) => None,
            // As in Flink, where a late row may still find its frame.
            (_, Some(span)) => Some(span.saturating_add(span / 2).saturating_add(1)),
            (_, None) => ttl.of(0),
        };
        Ok(Keyed {
            ctx: ctx.clone(),
            table: RecordTable::open(ctx, "keys", budget)?,
            timers: Timers::open(ctx, "keys.timers")?,
            life_ms,
            is_by_watermark: spec.pace == Pace::EventTime && spec.span_ms().is_some(),
            next_ms: i64::MIN,
        })
    }

    /// Starts a batch of keys, and returns their slots.
    pub fn load(&mut self, keys: &KeyList) -> Result<Vec<u32>> {
        self.table.begin()?;
        let slots = self.table.touch_all(keys);
        self.table.fetch().map(|()| slots)
    }

    /// The header of a key, and what follows it.
    #[inline]
    pub fn read(&self, slot: u32) -> Result<(Header, &[u8])> {
        self.table.look_ahead(slot);
        match self.table.get(slot).2 {
            [] => Ok((Header { last_ms: i64::MIN, touched_ms: 0, has_timer: false, version: VERSION }, &[])),
            [version @ (VERSION | VERSION_WITH_PAGE), has_timer, rest @ ..] => {
                let from = &mut &*rest;
                let (last_ms, touched_ms) = (take_int(from), take_int(from));
                Ok((Header { last_ms, touched_ms, has_timer: *has_timer != 0, version: *version }, from))
            }
            _ => {
                Err(Error::bad_input("the state of OVER is from a newer version")
                    .with_remedy("run that version"))
            }
        }
    }

    fn end_of(&self, header: Header) -> Option<i64> {
        let start = if self.is_by_watermark { header.last_ms } else { header.touched_ms };
        // A key from before the time to live was set has no time.
        self.life_ms.filter(|_| self.is_by_watermark || start != 0).map(|life| start.saturating_add(life))
    }

    /// Whether its time to live has passed, though its timer has not come yet.
    #[inline]
    pub fn has_expired(&self, header: Header, now_ms: i64) -> bool {
        !self.is_by_watermark && self.end_of(header).is_some_and(|end| end <= now_ms)
    }

    /// Replaces the value of a key that got a row.
    #[inline]
    pub fn write(
        &mut self,
        slot: u32,
        mut header: Header,
        now_ms: i64,
        body: impl FnOnce(&mut Vec<u8>),
    ) -> Result<()> {
        header.touched_ms = if self.life_ms.is_some() && !self.is_by_watermark { now_ms } else { 0 };
        if !header.has_timer && self.life_ms.is_some() {
            header.has_timer = true;
            self.set_timer(slot, self.end_of(header).unwrap_or(now_ms))?;
        }
        let value = self.table.value_mut(slot);
        value.clear();
        value.extend_from_slice(&[header.version, header.has_timer.into()]);
        put_int(header.last_ms, value);
        put_int(header.touched_ms, value);
        body(value);
        Ok(())
    }

    fn set_timer(&mut self, slot: u32, end: i64) -> Result<()> {
        let step = (self.life_ms.unwrap_or(0) / 8).max(TIMER_STEP_MS_MIN);
        let time = end.saturating_add((step - end.rem_euclid(step)) % step);
        self.next_ms = self.next_ms.min(time);
        self.timers.set(&self.table, slot, time)
    }

    /// When a key may next expire by processing time.
    pub fn next_deadline_ms(&self) -> i64 {
        if self.is_by_watermark { i64::MAX } else { self.next_ms }
    }

    /// Removes some keys whose life has ended. `discard` gets the key group and the body of each, and may refuse.
    /// Returns whether more may be due.
    pub fn expire(
        &mut self,
        until: i64,
        mut discard: impl FnMut(u16, &[u8]) -> Result<bool>,
    ) -> Result<bool> {
        if until < self.next_ms {
            return Ok(false);
        }
        if !self.timers.load_due(&mut self.table, until)? {
            let groups = self.ctx.task.key_groups();
            let firsts = (groups.start..groups.end).filter_map(|group| self.timers.0.first(group as u16));
            self.next_ms = firsts.min().unwrap_or(i64::MAX);
            return Ok(false);
        }
        for slot in self.table.slots() {
            let (header, body) = self.read(slot)?;
            match self.end_of(header) {
                _ if !header.has_timer => {}
                Some(end) if end > until => self.set_timer(slot, end)?,
                Some(_) if discard(self.table.get(slot).0, body)? => self.table.value_mut(slot).clear(),
                _ => self.table.value_mut(slot)[1] = false.into(),
            }
        }
        Ok(true)
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.table.freeze()?;
        self.timers.freeze()
    }
}
