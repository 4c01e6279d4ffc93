//! Bytes that are appended under a time and read when it comes: timers, window slices, buffered rows.
//!
//! Items of one time and key group are stored together in chunks, so they cost the backend no key each.

use std::ops::{ControlFlow, RangeInclusive};

use hashbrown::HashMap;

use flott_dataflow::context::OperatorContext;
use flott_dataflow::state::OrderedRows;
use flott_schema::Result;

use super::stored::{Maxima, open_ordered};
use crate::row::token::{put_int, take_int};

const CHUNK_BYTES: usize = 16 << 10;
const OPEN_BYTES_MAX: usize = 1 << 20;
/// Each page seeks in every file of the backend. A row takes at least two bytes, so a page fits one batch.
const PAGE_BYTES: usize = 1 << 20;
/// Memory of a chunk besides its contents.
const OVERHEAD_BYTES: usize = 64;

pub struct TimeLog {
    chunks: OrderedRows,
    open: HashMap<(u16, i64), Vec<u8>>,
    open_bytes: usize,
    pub page_bytes: usize,
    /// The earliest time of each key group.
    first: Vec<Option<i64>>,
    /// No chunk of a key group is below this key. Without it, each page would step over all chunks removed before.
    floors: Vec<Vec<u8>>,
    sequence: i64,
    saved: Maxima,
}

/// Stored keys with their chunks.
type Page = Vec<(Vec<u8>, Vec<u8>)>;

fn key_of(time: i64) -> Vec<u8> {
    let mut key = Vec::with_capacity(24);
    put_int(time, &mut key);
    key
}

impl TimeLog {
    pub fn open(ctx: &OperatorContext, name: &str) -> Result<Self> {
        let (groups, mut sequence) = (ctx.task.key_groups(), [0]);
        let mut log = TimeLog {
            chunks: open_ordered(ctx, name)?,
            open: HashMap::new(),
            open_bytes: 0,
            page_bytes: PAGE_BYTES,
            first: vec![None; groups.end as usize],
            floors: vec![Vec::new(); groups.end as usize],
            saved: Maxima::open(ctx, format!("{name}.sequence"), &mut sequence)?,
            sequence: sequence[0],
        };
        for group in groups.start..groups.end {
            log.first[group as usize] =
                log.page(group as u16, &[], None)?.1.map(|key| take_int(&mut &key[..]));
        }
        Ok(log)
    }

    /// Appends what `write` adds.
    #[inline]
    pub fn push(&mut self, group: u16, time: i64, write: impl FnOnce(&mut Vec<u8>)) -> Result<()> {
        let chunk = self.open.entry((group, time)).or_insert_with(|| {
            let first = &mut self.first[usize::from(group)];
            if first.is_none_or(|first| time < first) {
                *first = Some(time);
                self.floors[usize::from(group)].clear();
            }
            self.open_bytes += OVERHEAD_BYTES;
            Vec::new()
        });
        let before = chunk.len();
        write(chunk);
        self.open_bytes += chunk.len() - before;
        if chunk.len() >= CHUNK_BYTES || self.open_bytes >= OPEN_BYTES_MAX { self.seal() } else { Ok(()) }
    }

    fn seal(&mut self) -> Result<()> {
        if std::mem::take(&mut self.open_bytes) == 0 {
            return Ok(());
        }
        self.sequence += 1;
        self.open.drain().try_for_each(|((group, time), chunk)| {
            let mut key = key_of(time);
            put_int(self.sequence, &mut key);
            key.extend_from_slice(&group.to_be_bytes());
            self.chunks.set(group, &key, Some(chunk))
        })
    }

    pub fn first(&self, group: u16) -> Option<i64> {
        self.first[usize::from(group)]
    }

    /// A key group that has items up to this time.
    pub fn due_group(&self, until: i64) -> Option<u16> {
        self.first
            .iter()
            .position(|first| first.is_some_and(|first| first <= until))
            .map(|group| group as u16)
    }

    /// Some chunks from a key on and up to a time, and the key that follows them.
    fn page(&mut self, group: u16, from: &[u8], until: Option<i64>) -> Result<(Page, Option<Vec<u8>>)> {
        self.seal()?;
        let (mut page, mut bytes, mut next) = (Vec::new(), 0, None);
        self.chunks.scan(group, &[], from, |key, chunk| {
            if bytes >= self.page_bytes || Some(take_int(&mut &*key)) > until {
                next = Some(key.to_vec());
                return Ok(ControlFlow::Break(()));
            }
            bytes += chunk.len() + OVERHEAD_BYTES;
            page.push((key.to_vec(), chunk.to_vec()));
            Ok(ControlFlow::Continue(()))
        })?;
        Ok((page, next))
    }

    /// Visits the chunks of some times until `visit` returns `false` after a page. Visited chunks up to the
    /// time `remove` are deleted.
    pub fn read(
        &mut self,
        group: u16,
        times: RangeInclusive<i64>,
        remove: Option<i64>,
        mut visit: impl FnMut(&[u8]) -> Result<bool>,
    ) -> Result<()> {
        let Some(first) = self.first(group).filter(|first| first <= times.end()) else { return Ok(()) };
        let mut kept = Some(first).filter(|first| first < times.start());
        let floor = self.floors[usize::from(group)].clone();
        let (mut from, mut goes_on) = (key_of(first.max(*times.start())).max(floor), true);
        loop {
            let (page, next) = self.page(group, &from, Some(*times.end()))?;
            for (key, chunk) in page {
                goes_on &= visit(&chunk)?;
                match Some(take_int(&mut &key[..])) {
                    time if time <= remove => self.chunks.set(group, &key, None)?,
                    time => kept = kept.or(time),
                }
            }
            let next_time = next.as_ref().map(|key| take_int(&mut &key[..]));
            match next {
                Some(next) if goes_on && next_time <= Some(*times.end()) => from = next,
                next => {
                    if kept.is_none() {
                        self.floors[usize::from(group)] = next.unwrap_or_default();
                    }
                    self.first[usize::from(group)] = kept.or(next_time);
                    return Ok(());
                }
            }
        }
    }

    /// Converts all chunks.
    pub fn rewrite(&mut self, convert: impl Fn(&[u8], &mut Vec<u8>)) -> Result<()> {
        for group in 0..self.first.len() as u16 {
            let mut next = self.first(group).map(key_of);
            while let Some(from) = next {
                let page;
                (page, next) = self.page(group, &from, Some(i64::MAX))?;
                for (key, chunk) in page {
                    let mut new = Vec::new();
                    convert(&chunk, &mut new);
                    self.chunks.set(group, &key, Some(new))?;
                }
            }
        }
        Ok(())
    }

    /// Removes and returns a page of the earliest items up to a time.
    pub fn take(&mut self, group: u16, until: i64) -> Result<Vec<u8>> {
        let mut items = Vec::new();
        self.read(group, i64::MIN..=until, Some(until), |chunk| {
            items.extend_from_slice(chunk);
            Ok(false)
        })?;
        Ok(items)
    }

    /// To be called before pushing during a snapshot; see [`OrderedRows::hold`].
    pub fn hold(&mut self) {
        self.chunks.hold();
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.hold();
        self.seal()?;
        self.chunks.freeze();
        self.saved.save(&[self.sequence])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_start_after_removed_chunks_and_miss_no_later_push() {
        let mut log = TimeLog {
            chunks: OrderedRows::default(),
            open: HashMap::new(),
            open_bytes: 0,
            page_bytes: 1,
            first: vec![None],
            floors: vec![Vec::new()],
            sequence: 0,
            saved: Maxima::default(),
        };
        let push =
            |log: &mut TimeLog, time, byte| log.push(0, time, |to| to.extend([byte; CHUNK_BYTES])).unwrap();
        let take = |log: &mut TimeLog| log.take(0, 9).unwrap().pop();
        (1..=3).for_each(|byte| push(&mut log, 5, byte));
        assert_eq!(take(&mut log), Some(1));
        // Stands for a tombstone, which the next page must not visit.
        log.chunks.set(0, &key_of(5), Some(vec![0])).unwrap();
        assert_eq!(take(&mut log), Some(2));
        log.chunks.set(0, &key_of(5), None).unwrap();
        push(&mut log, 5, 4);
        push(&mut log, 4, 5);
        assert_eq!([(); 4].map(|()| take(&mut log)), [Some(5), Some(3), Some(4), None]);
    }
}
