//! Evaluates the frames of one partition, whose rows come in order. A row waits until all its frames are complete.

use flott_schema::Result;

use super::entry::{put_part, take_part};
use super::frame::{Current, Sliding};
use super::queue::Queue;
use super::spec::Over;
use super::store::Store;
use crate::row::token::take_int;

pub struct Partition {
    /// The order and the passed columns of each row that waits.
    waiting: Queue,
    frames: Vec<Sliding>,
    /// The state of no rows.
    empty: Vec<u8>,
    pub store: Store,
    /// How many more rows it may emit.
    pub credit: usize,
    /// The passed columns and the results of each emitted row, until the caller takes them.
    pub emitted: Vec<u8>,
    /// Where each of those rows ends.
    pub ends: Vec<usize>,
}

impl Partition {
    pub fn new(spec: &Over, store: Store) -> Result<Self> {
        let is_descending = spec.order.first().is_some_and(|key| key.descending);
        let frames = spec.frames.iter().map(|frame| Sliding::new(frame, is_descending));
        let partition = Partition {
            waiting: Queue::default(),
            frames: frames.collect::<Result<_>>()?,
            empty: Vec::new(),
            store,
            credit: usize::MAX,
            emitted: Vec::new(),
            ends: Vec::new(),
        };
        let mut empty = Vec::new();
        partition.save(&mut empty);
        Ok(Partition { empty, ..partition })
    }

    pub fn waiting(&self) -> usize {
        self.waiting.len() as usize
    }

    /// Takes the next row, and emits what is ready. With `is_complete`, no later row belongs to a frame of those so far.
    #[inline]
    pub fn push(&mut self, mut entry: &[u8], is_complete: bool) -> Result<()> {
        let (order, passed) = (take_part(&mut entry), take_part(&mut entry));
        let first = self.waiting.front().map_or(order, |mut first| take_part(&mut first));
        let current = Current { order: first, later: self.waiting.len() };
        let mut is_ready = self.waiting.is_empty() && self.credit > 0;
        for frame in &mut self.frames {
            frame.push((order, take_part(&mut entry)), current, &mut self.store)?;
            is_ready = is_ready && (frame.reach(current, &mut self.store)? || is_complete);
        }
        if is_ready {
            self.emitted.extend_from_slice(passed);
            for frame in &mut self.frames {
                self.emitted.extend_from_slice(frame.results(current, &mut self.store)?);
            }
            self.ends.push(self.emitted.len());
            self.credit -= 1;
            return Ok(());
        }
        self.waiting.push(&mut self.store, |to| {
            put_part(order, to);
            to.extend_from_slice(passed);
        })?;
        if self.waiting.len() > 1 { self.advance(is_complete) } else { Ok(()) }
    }

    /// Emits the waiting rows that are ready.
    pub fn advance(&mut self, is_complete: bool) -> Result<()> {
        while let Some(mut passed) = self.waiting.front().filter(|_| self.credit > 0) {
            let current = Current { order: take_part(&mut passed), later: self.waiting.len() - 1 };
            for frame in &mut self.frames {
                if !frame.reach(current, &mut self.store)? && !is_complete {
                    return Ok(());
                }
            }
            self.emitted.extend_from_slice(passed);
            for frame in &mut self.frames {
                self.emitted.extend_from_slice(frame.results(current, &mut self.store)?);
            }
            self.ends.push(self.emitted.len());
            self.credit -= 1;
            self.waiting.pop_front(&mut self.store)?;
        }
        Ok(())
    }

    /// Takes back the row that `entry` has just emitted, if its only result is a rank above the limit.
    pub fn withdraw_above(&mut self, limit: usize, mut entry: &[u8]) -> bool {
        let ((_, passed), last) = ((take_part(&mut entry), take_part(&mut entry)), self.ends.len() - 1);
        let is_above = take_int(&mut &self.row(last)[passed.len()..]) as usize > limit;
        if is_above {
            self.ends.pop();
            self.emitted.truncate(self.ends.last().map_or(0, |end| *end));
        }
        is_above
    }

    /// An emitted row.
    #[inline]
    pub fn row(&self, at: usize) -> &[u8] {
        &self.emitted[at.checked_sub(1).map_or(0, |before| self.ends[before])..self.ends[at]]
    }

    pub fn rows(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.ends.len()).map(|at| self.row(at))
    }

    pub fn forget_rows(&mut self) {
        self.emitted.clear();
        self.ends.clear();
    }

    /// Ends the partition, and deletes its pages.
    pub fn clear(&mut self) -> Result<()> {
        self.waiting.clear(&mut self.store)?;
        self.frames.iter_mut().try_for_each(|frame| frame.clear(&mut self.store))
    }

    #[inline]
    pub fn save(&self, to: &mut Vec<u8>) {
        self.waiting.save(to);
        self.frames.iter().for_each(|frame| frame.save(to));
    }

    /// Nothing stands for no rows.
    #[inline]
    pub fn load(&mut self, saved: &[u8]) {
        let from = &mut if saved.is_empty() { &self.empty[..] } else { saved };
        self.waiting.load(from);
        self.frames.iter_mut().for_each(|frame| frame.load(from));
    }
}
