//! The rows that wait for their turn, each as its key and its entry.

use std::ops::ControlFlow;

use flott_dataflow::context::OperatorContext;
use flott_dataflow::memory::Lease;
use flott_dataflow::state::OrderedRows;
use flott_schema::Result;

use super::entry::{put_part, take_part};
use crate::row::token::{put_int, take_int};
use crate::state::{Maxima, TimeLog, open_ordered};

/// What may wait in memory however little is left, and at most. Each watermark visits all of it.
const BYTES_MIN: usize = if cfg!(test) { 1 << 10 } else { 1 << 20 };
const BYTES_MAX: usize = if cfg!(test) { 4 << 10 } else { 64 << 20 };
/// While sorted runs are merged, about one chunk of each run and key group is in memory.
const CHUNK_BYTES: usize = if cfg!(test) { 64 } else { 8 << 10 };

#[derive(Clone, Copy)]
pub struct Item {
    pub time: i64,
    /// Of its arrival.
    number: i64,
    start: usize,
    len: u32,
    pub group: u16,
}

impl Item {
    #[inline(always)]
    fn of<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        &bytes[self.start..self.start + self.len as usize]
    }

    /// Its key and its entry.
    #[inline(always)]
    pub fn split<'a>(&self, bytes: &'a [u8]) -> (&'a [u8], &'a [u8]) {
        let mut row = self.of(bytes);
        (take_part(&mut row), row)
    }
}

#[derive(Default)]
pub struct Rows {
    pub items: Vec<Item>,
    pub bytes: Vec<u8>,
}

impl Rows {
    #[inline(always)]
    pub fn push(&mut self, group: u16, time: i64, number: i64, write: impl FnOnce(&mut Vec<u8>)) {
        let start = self.bytes.len();
        write(&mut self.bytes);
        self.items.push(Item { time, number, start, len: (self.bytes.len() - start) as u32, group });
    }

    fn size(&self) -> usize {
        self.bytes.len() + size_of_val(&self.items[..])
    }

    pub fn clear(&mut self) {
        self.items.clear();
        self.bytes.clear();
    }
}

/// Some rows in their order.
pub struct Step<'a> {
    pub items: &'a [Item],
    pub bytes: &'a [u8],
    /// Whether more rows of the last one's time may follow; or of its key, if there are no times.
    pub goes_on: bool,
}

/// Sorts by event time. Rows wait in memory. For a snapshot, or if they are too many, they become a sorted run in the log, whose
/// chunks are filed under their first time.
pub struct ByTime {
    rows: Rows,
    /// The first items are due and sorted, and some of those are taken.
    due: usize,
    taken: usize,
    /// No other item is earlier.
    first: i64,
    /// Whether the order has more columns.
    breaks_ties: bool,
    log: TimeLog,
    groups: std::ops::Range<u16>,
    lease: Lease,
    arrived: [i64; 1],
    saved: Maxima,
}

impl ByTime {
    pub fn open(ctx: &OperatorContext, breaks_ties: bool) -> Result<Self> {
        let (mut log, mut arrived, groups) = (TimeLog::open(ctx, "rows")?, [0], ctx.task.key_groups());
        log.page_bytes = 2 * CHUNK_BYTES;
        Ok(ByTime {
            rows: Rows::default(),
            due: 0,
            taken: 0,
            first: i64::MAX,
            breaks_ties,
            log,
            groups: groups.start as u16..groups.end as u16,
            lease: ctx.lease(),
            saved: Maxima::open(ctx, "rows.arrived".into(), &mut arrived)?,
            arrived,
        })
    }

    #[inline(always)]
    pub fn push(&mut self, group: u16, time: i64, write: impl FnOnce(&mut Vec<u8>)) {
        self.arrived[0] += 1;
        self.first = self.first.min(time);
        self.rows.push(group, time, self.arrived[0], write);
    }

    /// To be called after each batch.
    pub fn fit(&mut self) -> Result<()> {
        // Vectors grow by doubling.
        let allowed = self.lease.hold(2 * self.rows.size()) / 2;
        if self.rows.size() > allowed.clamp(BYTES_MIN, BYTES_MAX) { self.spill() } else { Ok(()) }
    }

    fn spill(&mut self) -> Result<()> {
        let Rows { mut items, bytes } = std::mem::take(&mut self.rows);
        let items = &mut items[self.taken..];
        (self.due, self.taken, self.first) = (0, 0, i64::MAX);
        items.sort_by_key(|item| item.time);
        // The first time and the contents of each key group's chunk.
        let mut open = vec![(0, Vec::new()); self.groups.end.into()];
        for item in items.iter() {
            let (first, chunk) = &mut open[usize::from(item.group)];
            if chunk.is_empty() {
                *first = item.time;
            }
            [item.time, item.number].into_iter().for_each(|number| put_int(number, chunk));
            put_part(item.of(&bytes), chunk);
            if chunk.len() >= CHUNK_BYTES {
                self.log.push(item.group, *first, |to| to.append(chunk))?;
            }
        }
        for (group, (first, mut chunk)) in (0..).zip(open).filter(|(_, (_, chunk))| !chunk.is_empty()) {
            self.log.push(group, first, |to| to.append(&mut chunk))?;
        }
        self.lease.hold(0);
        Ok(())
    }

    /// The earliest time in the log, and its key group.
    fn first_stored(&self) -> Option<(i64, u16)> {
        self.groups.clone().filter_map(|group| Some((self.log.first(group)?, group))).min()
    }

    /// Drops the taken rows.
    fn compact(&mut self) {
        if self.taken == 0 {
            return;
        }
        self.rows.items.drain(..self.taken);
        (self.due, self.taken) = (0, 0);
        let live: usize = self.rows.items.iter().map(|item| item.len as usize).sum();
        if 2 * live <= self.rows.bytes.len() {
            // The others are in the order of their bytes.
            let mut end = 0;
            for item in &mut self.rows.items {
                self.rows.bytes.copy_within(item.start..item.start + item.len as usize, end);
                (item.start, end) = (end, end + item.len as usize);
            }
            self.rows.bytes.truncate(end);
        }
    }

    /// Reads about as much from the log as is in memory, which pays for the next pass over all of that.
    fn read_log(&mut self, watermark: i64) -> Result<()> {
        let enough = self.rows.size() + self.rows.size().max(BYTES_MIN);
        while self.rows.size() < enough
            && let Some((time, group)) = self.first_stored().filter(|(time, _)| *time <= watermark)
        {
            let chunks = self.log.take(group, time)?;
            let from = &mut &chunks[..];
            while !from.is_empty() {
                let (time, number) = (take_int(from), take_int(from));
                self.first = self.first.min(time);
                self.rows.push(group, time, number, |to| to.extend_from_slice(take_part(from)));
            }
        }
        Ok(())
    }

    /// Sorts the rows up to a time to the front.
    fn select(&mut self, until: i64) {
        let (Rows { items, bytes }, mut later) = (&mut self.rows, Vec::new());
        items.retain(|item| item.time <= until || (later.push(*item), false).1);
        let order = |item: &Item| take_part(&mut item.split(bytes).1);
        match self.breaks_ties {
            true => items.sort_by_key(|item| (item.time, order(item), item.number)),
            false => items.sort_by_key(|item| (item.time, item.number)),
        }
        (self.due, self.first) = (items.len(), later.iter().map(|item| item.time).min().unwrap_or(i64::MAX));
        items.append(&mut later);
    }

    /// The next rows up to the watermark.
    pub fn take(&mut self, watermark: i64, most: usize) -> Result<Option<Step<'_>>> {
        while self.taken == self.due {
            self.compact();
            self.read_log(watermark)?;
            let stored = self.first_stored().map(|(time, _)| time).filter(|time| *time <= watermark);
            // The rows of one millisecond are sorted together, unless they are too many and any order will do.
            let is_crowded = !self.breaks_ties && self.rows.size() > BYTES_MAX && Some(self.first) == stored;
            let until = stored.map_or(watermark, |time| time - i64::from(!is_crowded));
            if self.first <= until && !self.rows.items.is_empty() {
                self.select(until);
            } else if stored.is_none() {
                self.lease.hold(2 * self.rows.size());
                return Ok(None);
            }
        }
        let (start, end) = (self.taken, self.due.min(self.taken + most));
        self.taken = end;
        let next = match end < self.due {
            true => Some(self.rows.items[end].time),
            false => self.first_stored().map(|(time, _)| time),
        };
        let goes_on = next == Some(self.rows.items[end - 1].time);
        Ok(Some(Step { items: &self.rows.items[start..end], bytes: &self.rows.bytes, goes_on }))
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.spill()?;
        self.log.freeze()?;
        self.saved.save(&self.arrived)
    }
}

/// Sorts by key and order, with the backend as the sorter.
pub struct ByKey {
    /// From key, order and arrival to the row.
    stored: OrderedRows,
    /// Those that may still have rows, and the last key taken from the first of them.
    groups: std::ops::Range<u16>,
    floor: Vec<u8>,
    rows: Rows,
    key: Vec<u8>,
    arrived: [i64; 1],
    saved: Maxima,
}

impl ByKey {
    pub fn open(ctx: &OperatorContext) -> Result<Self> {
        let (mut arrived, groups) = ([0], ctx.task.key_groups());
        Ok(ByKey {
            stored: open_ordered(ctx, "sorted")?,
            groups: groups.start as u16..groups.end as u16,
            floor: Vec::new(),
            rows: Rows::default(),
            key: Vec::new(),
            saved: Maxima::open(ctx, "sorted.arrived".into(), &mut arrived)?,
            arrived,
        })
    }

    pub fn push(&mut self, group: u16, write: impl FnOnce(&mut Vec<u8>)) -> Result<()> {
        let mut row = Vec::with_capacity(64);
        write(&mut row);
        let from = &mut &row[..];
        self.arrived[0] += 1;
        self.key.clear();
        put_part(take_part(from), &mut self.key);
        self.key.extend_from_slice(take_part(from));
        put_int(self.arrived[0], &mut self.key);
        self.key.extend_from_slice(&group.to_be_bytes());
        self.stored.set(group, &self.key, Some(row))
    }

    pub fn take(&mut self, most: usize) -> Result<Option<Step<'_>>> {
        let mut keys = Vec::new();
        self.rows.clear();
        while keys.is_empty() && !self.groups.is_empty() {
            let group = self.groups.start;
            self.stored.scan(group, &[], &self.floor, |key, row| {
                keys.push(key.to_vec());
                self.rows.push(group, 0, 0, |to| to.extend_from_slice(row));
                Ok(if keys.len() < most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
            })?;
            keys.iter().try_for_each(|key| self.stored.set(group, key, None))?;
            self.floor = keys.get(most - 1).cloned().unwrap_or_default();
            self.groups.start += u16::from(keys.len() < most);
        }
        let step = Step { items: &self.rows.items, bytes: &self.rows.bytes, goes_on: keys.len() == most };
        Ok((!keys.is_empty()).then_some(step))
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.stored.freeze();
        self.saved.save(&self.arrived)
    }
}
