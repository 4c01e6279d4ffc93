//! Keeps the results of all rows up to date while rows come and go anywhere in the order.
//!
//! A key's rows are sorted into pages. A page holds the evaluator's state at its start, its rows, and what was emitted for
//! them. A change is evaluated from the start of its page, until a later page starts with the state that it already has.
//!
//! Rows beyond the limit of a rank are not evaluated, and have no results. Without retractions they are dropped.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::mem::take;
use std::ops::Range;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::MAX_WATERMARK;
use flott_schema::Result;

use super::buffer::Rows;
use super::closing::Closing;
use super::directory::Directory;
use super::entry::{Entries, parts, put_part, take_part};
use super::keyed::{Header, Keyed};
use super::partition::Partition;
use super::spec::Over;
use super::store::{Store, UNPAGED};
use crate::rounds::Rounds;
use crate::row::{BATCH_ROWS, Output, is_added};
use crate::state::{Budget, KeyList, Keys, RowsByKey, Ttl};
use crate::stateful::Stateful;

/// A page's rows also take as much as its state and as the directory, which pays for copying those.
const PAGE_BYTES: usize = if cfg!(test) { 48 } else { 1024 };
/// A page is also full when its results take so many times the room of its rows.
const RESULTS_FACTOR: usize = 16;

/// The values of so many keys are in memory together.
const PIECE_KEYS: u32 = if cfg!(test) { 3 } else { BATCH_ROWS as u32 };

/// The state of a page that starts beyond the limit. That of an evaluator is longer.
const BEYOND: &[u8] = &[0];

/// What a round does to a row.
#[derive(Clone, Copy)]
enum RowChange {
    Kept,
    Added,
    Removed,
}

/// Compares entries. Without retractions, ties stay in the order of their arrival.
fn compare(retracts: bool, mut one: &[u8], mut other: &[u8]) -> Ordering {
    let order = take_part(&mut one).cmp(take_part(&mut other));
    if retracts { order.then_with(|| one.cmp(other)) } else { order }
}

/// A queue of emitted rows, as parts.
#[derive(Default)]
struct Emitted(Vec<u8>, usize);

impl Emitted {
    fn is_empty(&self) -> bool {
        self.1 == self.0.len()
    }

    fn extend(&mut self, rows: &[u8]) {
        if 2 * self.1 >= self.0.len() {
            self.0.drain(..take(&mut self.1));
        }
        self.0.extend_from_slice(rows);
    }

    fn pop(&mut self) -> Option<&[u8]> {
        let mut rest = Some(&self.0[self.1..]).filter(|rest| !rest.is_empty())?;
        let row = take_part(&mut rest);
        self.1 = self.0.len() - rest.len();
        Some(row)
    }
}

pub struct Revising {
    ctx: OperatorContext,
    spec: Over,
    keyed: Keyed,
    closing: Option<Closing>,
    partition: Partition,
    /// Whether a row's rank has passed the limit, so that `partition` is not in use.
    is_beyond: bool,
    output: Output,
    rounds: Rounds,
    /// The entries of the round. The time of each is 1 or -1.
    batch: Rows,
    by_key: RowsByKey,
    /// The keys of the round that remain, by their positions in `by_key`.
    remaining: Range<u32>,
    /// Those that the table has fetched, whose slots count from the start.
    piece: Range<u32>,
    /// The keys of a round that has several pieces.
    listed: KeyList,
    /// The key being worked on, with its sorted changes that remain.
    key: Option<(u32, Header)>,
    changes: VecDeque<u32>,
    directory: Directory,
    /// The page that is next, if the evaluator has the state for it.
    next: Option<usize>,
    /// Of the rows whose former and new results are not paired yet.
    row_changes: VecDeque<RowChange>,
    emitted: [Emitted; 2],
    /// The page as it was, and the three parts of the one being written.
    old: Vec<u8>,
    new: [Vec<u8>; 3],
}

impl Revising {
    pub fn open(ctx: &OperatorContext, spec: &Over, ttl: Ttl) -> Result<Self> {
        let budget = Budget::default();
        let (keyed, store) = (Keyed::open(ctx, spec, ttl, &budget)?, Store::open(ctx, &budget, UNPAGED)?);
        let directory = Directory::open(ctx, &budget, &store)?;
        Ok(Revising {
            ctx: ctx.clone(),
            spec: spec.clone(),
            keyed,
            closing: spec.closes.map(|closes| Closing::open(ctx, closes)).transpose()?,
            partition: Partition::new(spec, store)?,
            is_beyond: false,
            output: Output::new(&spec.output),
            rounds: Rounds::default(),
            batch: Rows::default(),
            by_key: RowsByKey::new(&[], 0),
            remaining: 0..0,
            piece: 0..0,
            listed: KeyList::default(),
            key: None,
            changes: VecDeque::new(),
            directory,
            next: None,
            row_changes: VecDeque::new(),
            emitted: Default::default(),
            old: Vec::new(),
            new: Default::default(),
        })
    }

    /// Fetches the keys of the round from this one on.
    fn fetch_piece(&mut self, first: u32) -> Result<()> {
        let table = &mut self.keyed.table;
        self.piece = first..self.remaining.end.min(first + PIECE_KEYS);
        table.begin()?;
        table.touch_all(&self.listed.part(self.piece.clone()));
        table.fetch()
    }

    fn start_key(&mut self, key: u32) -> Result<()> {
        if !self.piece.contains(&key) {
            self.fetch_piece(key)?;
        }
        let slot = key - self.piece.start;
        let (header, body) = self.keyed.read(slot)?;
        self.partition.store.group = self.keyed.table.get(slot).0;
        self.directory.load(body);
        if let Some(closing) = self.closing.as_mut().filter(|_| body.is_empty()) {
            closing.add_key(&self.keyed.table, slot, self.by_key.of(key)[0])?;
        }
        if self.keyed.has_expired(header, self.ctx.task.now_ms()) {
            self.directory.discard(&mut self.partition.store)?;
            self.directory.load(&[]);
        }
        let entry = |row: &u32| self.batch.items[*row as usize].split(&self.batch.bytes).1;
        self.changes.extend(self.by_key.of(key));
        self.changes
            .make_contiguous()
            .sort_by(|one, other| compare(self.spec.retracts, entry(one), entry(other)));
        self.key = Some((slot, header));
        Ok(())
    }

    fn end_key(&mut self, slot: u32, header: Header) -> Result<()> {
        self.key = None;
        if self.directory.rows > 0 {
            self.directory.settle(&mut self.partition.store)?;
            let header = header.with_inline_page(self.directory.is_inline());
            return self.keyed.write(slot, header, self.ctx.task.now_ms(), |to| self.directory.save(to));
        }
        self.keyed.table.value_mut(slot).clear();
        self.directory.discard(&mut self.partition.store)
    }

    /// Moves the evaluator's rows to the page being written, and that to the store.
    fn write_page(&mut self, at: usize) -> Result<()> {
        let [state, rows, results] = &mut self.new;
        results.clear();
        self.partition.rows().for_each(|row| put_part(row, results));
        self.partition.forget_rows();
        self.emitted[1].extend(results);
        let page = self.directory.page(at, &mut self.partition.store)?;
        page.clear();
        page.reserve_exact(state.len() + rows.len() + results.len() + 15);
        [&*state, rows, results].into_iter().for_each(|part| put_part(part, page));
        rows.clear();
        Ok(())
    }

    fn save_state(&mut self) {
        self.new[0].clear();
        if self.is_beyond { self.new[0].extend(BEYOND) } else { self.partition.save(&mut self.new[0]) }
    }

    /// Evaluates a row. If the page is full, the row starts another.
    fn add(&mut self, entry: &[u8], may_cut: bool, at: &mut usize) -> Result<()> {
        let full = PAGE_BYTES.max(self.new[0].len()).max(self.directory.bytes());
        let is_dropped = |this: &Self| this.is_beyond && !this.spec.retracts;
        let filled = self.new[1].len().max(self.partition.emitted.len() / RESULTS_FACTOR);
        if may_cut && filled >= full && !is_dropped(self) {
            self.write_page(*at)?;
            self.save_state();
            *at += 1;
            let rest = &mut &*entry;
            take_part(rest);
            let len = if self.spec.retracts { entry.len() } else { entry.len() - rest.len() };
            self.directory.insert(*at, self.partition.store.new_id(), &entry[..len]);
        }
        self.rounds.evaluated += 1;
        if !self.is_beyond {
            self.partition.push(entry, false)?;
            self.is_beyond = self.spec.limit.is_some_and(|limit| self.partition.withdraw_above(limit, entry));
        }
        if is_dropped(self) {
            self.directory.rows -= 1
        } else {
            put_part(entry, &mut self.new[1])
        }
        Ok(())
    }

    /// Merges the rows of a page with their changes. Returns the last of the pages that it has become.
    fn merge(&mut self, mut at: usize, mut rows: &[u8], batch: &Rows) -> Result<usize> {
        let (retracts, is_last) = (self.spec.retracts, at + 1 == self.directory.len());
        let entry_of = |row: u32| batch.items[row as usize].split(&batch.bytes).1;
        let mut previous: &[u8] = &[];
        loop {
            let change =
                self.changes.front().map(|row| entry_of(*row)).filter(|change| {
                    is_last || compare(retracts, change, self.directory.first(at + 1)).is_lt()
                });
            let row = parts(rows).next();
            let (entry, mut old) = match (row, change) {
                (None, None) => return Ok(at),
                (Some(row), change) if change.is_none_or(|change| compare(retracts, row, change).is_le()) => {
                    (take_part(&mut rows), 1)
                }
                (_, change) => (change.unwrap_or_default(), 0),
            };
            // With retractions, all copies of a row are taken together.
            while retracts && parts(rows).next() == Some(entry) {
                take_part(&mut rows);
                old += 1;
            }
            let mut new = old;
            while (retracts || new == 0)
                && let Some(row) = self.changes.pop_front_if(|row| entry_of(*row) == entry)
            {
                new = (new + batch.items[row as usize].time).max(0);
            }
            self.directory.rows += new - old;
            self.row_changes.extend((0..old.max(new)).map(|copy| match (copy < old, copy < new) {
                (true, true) => RowChange::Kept,
                (true, false) => RowChange::Removed,
                (false, _) => RowChange::Added,
            }));
            for _ in 0..new {
                // A row in the middle cuts off a short page, unless much follows it.
                let is_worth = rows.len() >= PAGE_BYTES / 2 || rows.is_empty() && is_last;
                let may_cut = (is_worth || self.changes.len() > 16) && !(retracts && entry == previous);
                self.add(entry, may_cut, &mut at)?;
                previous = entry;
            }
        }
    }

    /// Emits the differences. With `is_all`, both lists have reached the same row.
    fn pair(&mut self, slot: u32, is_all: bool, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let ([old, new], key) = (&mut self.emitted, self.keyed.table.get(slot).1);
        while let Some(row_change) = self.row_changes.front() {
            let (was, is) =
                (!matches!(row_change, RowChange::Added), !matches!(row_change, RowChange::Removed));
            if was && old.is_empty() || is && new.is_empty() {
                break;
            }
            self.row_changes.pop_front();
            let (old, new) = (was.then(|| old.pop()).flatten(), is.then(|| new.pop()).flatten());
            self.output.change([key, &[]], old, new, true, out)?;
        }
        for (rows, kind) in [(old, RowKind::Delete), (new, RowKind::Insert)].into_iter().filter(|_| is_all) {
            self.row_changes.clear();
            while let Some(row) = rows.pop() {
                self.output.emit(kind, &[key, row], out)?;
            }
        }
        Ok(())
    }

    /// Evaluates one page again, and returns its size.
    fn revise(&mut self, slot: u32, out: &mut ColumnarOutput<'_>) -> Result<usize> {
        let (batch, mut old, directory) = (take(&mut self.batch), take(&mut self.old), &self.directory);
        let at = self.next.unwrap_or_else(|| {
            let change = batch.items[self.changes[0] as usize].split(&batch.bytes).1;
            directory.find(|first| compare(self.spec.retracts, first, change).is_le())
        });
        directory.read(at, &mut self.partition.store)?.clone_into(&mut old);
        let mut all = parts(&old);
        let [state, rows, results] = [(); 3].map(|()| all.next().unwrap_or_default());
        if self.next.is_none() {
            self.is_beyond = state == BEYOND;
            self.partition.load(if self.is_beyond { &[] } else { state });
            state.clone_into(&mut self.new[0]);
            self.row_changes.extend(std::iter::repeat_n(RowChange::Kept, self.partition.waiting()));
        }
        self.emitted[0].extend(results);
        let mut at = self.merge(at, rows, &batch)?;
        let is_last = at + 1 == self.directory.len();
        if is_last {
            self.partition.advance(true)?;
        }
        // The last page stays even without rows, since the rows that wait at its start are emitted there.
        if is_last || !self.new[1].is_empty() {
            self.write_page(at)?;
            at += 1;
        } else {
            self.directory.remove(at, &mut self.partition.store)?;
        }
        self.next = None;
        if !is_last {
            self.save_state();
            let following = self.directory.read(at, &mut self.partition.store)?;
            self.next = (parts(following).next() != Some(&self.new[0])).then_some(at);
        }
        self.pair(slot, self.next.is_none(), out)?;
        drop(all);
        let size = old.len();
        (self.batch, self.old) = (batch, old);
        Ok(size)
    }

    fn is_in_round(&self) -> bool {
        self.key.is_some() || !self.remaining.is_empty()
    }

    fn begin_round(&mut self) -> Result<()> {
        let mut slots = Vec::new();
        self.batch.clear();
        self.keyed.table.begin()?;
        for mut batch in self.rounds.begin(self.ctx.task.now_ms()) {
            if let Some(closing) = &mut self.closing {
                batch = closing.admit(batch, self.spec.keys, slots.len())?;
            }
            let (keys, entries) =
                (Keys::of(&batch, self.spec.keys, &self.ctx)?, Entries::new(&self.spec, &batch, true, 0));
            slots.extend(keys.for_rows(&self.keyed.table.touch_all(&keys.list())));
            for row in 0..batch.len() {
                self.batch.push(0, if is_added(batch.kinds().get(row)) { 1 } else { -1 }, 0, |to| {
                    put_part(&[], to);
                    entries.put(row, to);
                });
            }
        }
        let table = &mut self.keyed.table;
        (self.remaining, self.listed) = (table.slots(), KeyList::default());
        self.by_key = RowsByKey::new(&slots, self.remaining.len());
        if self.remaining.end <= PIECE_KEYS {
            self.piece = table.slots();
            return table.fetch();
        }
        for (group, key, _) in table.slots().map(|slot| table.get(slot)) {
            self.listed.push(group, |to| to.extend_from_slice(key));
        }
        self.piece = 0..0;
        Ok(())
    }
}

impl Stateful for Revising {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        if self.rounds.hold(batch, &self.ctx) {
            self.begin_round()?;
            self.resume(out)?;
        }
        Ok(())
    }

    fn release(&mut self) -> Result<bool> {
        if self.rounds.due_ms().is_some() {
            self.begin_round()?;
        }
        Ok(self.is_in_round())
    }

    /// No result has an event time, so only the last watermark waits for held input, and one that drops keys.
    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if (watermark == MAX_WATERMARK || self.closing.is_some()) && self.release()? {
            return self.resume(out);
        }
        let Some(closing) = &mut self.closing else { return Ok(false) };
        if !closing.load_due(&mut self.keyed.table, watermark)? {
            return Ok(false);
        }
        for slot in self.keyed.table.slots() {
            self.partition.store.group = self.keyed.table.get(slot).0;
            self.directory.load(self.keyed.read(slot)?.1);
            self.directory.discard(&mut self.partition.store)?;
            self.keyed.table.value_mut(slot).clear();
        }
        Ok(true)
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if self.rounds.due_ms().is_some_and(|due_ms| due_ms <= self.ctx.task.now_ms()) {
            self.begin_round()?;
        }
        if !self.is_in_round() {
            return self.keyed.expire(self.ctx.task.now_ms(), |group, body| {
                self.partition.store.group = group;
                self.directory.load(body);
                self.directory.discard(&mut self.partition.store).map(|()| true)
            });
        }
        let mut work = 0;
        while work < BATCH_ROWS * PAGE_BYTES / 16 {
            match self.key {
                Some((slot, header)) if self.changes.is_empty() && self.next.is_none() => {
                    self.end_key(slot, header)?
                }
                Some((slot, _)) => work += self.revise(slot, out)?,
                None => match self.remaining.next() {
                    Some(key) => self.start_key(key)?,
                    None => break,
                },
            }
        }
        if !self.is_in_round() {
            self.rounds.end(self.ctx.task.now_ms());
        }
        self.output.flush(out).map(|()| true)
    }

    fn next_deadline_ms(&self) -> i64 {
        if self.is_in_round() {
            return i64::MIN;
        }
        self.keyed.next_deadline_ms().min(self.rounds.due_ms().unwrap_or(i64::MAX))
    }

    fn freeze(&mut self) -> Result<()> {
        self.rounds.check_empty()?;
        self.keyed.freeze()?;
        self.closing.iter_mut().try_for_each(Closing::freeze)?;
        self.directory.freeze()?;
        self.partition.store.freeze()
    }
}
