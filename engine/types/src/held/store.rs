//! The held changes of one table.
//!
//! They are in generations, one for each cut. New ones are in memory, and go into the snapshot's list. When they outgrow
//! that, all are *spilled* to the backend, as a chunk for each bucket of keys. Spilled changes are therefore older than
//! all others. Some stay in memory as well: a backlog is then written in its own order, and is not read back.

use std::collections::VecDeque;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use flott_dataflow::batch::DataBatch;
use flott_dataflow::columnar::{ChangeBatch, Kinds, RowKind, key_hashes};
use flott_dataflow::context::TaskContext;
use flott_dataflow::key::stable_hash;
use flott_dataflow::state::OrderedRows;
use flott_schema::Result;
use flott_schema::key_group::key_group_of;

use super::chunk::Format;
use super::net::Net;
use super::table::HeldTable;

/// Of a vertex with a single key group. Otherwise each key group is a bucket.
const BUCKETS: u32 = 128;
/// What a batch takes besides its rows.
const BATCH_BYTES: usize = 512;
/// Batches are merged up to this size.
const MERGED_ROWS: usize = 10_000;
const MERGED_BYTES: usize = 4 << 20;
/// One read fetches no more chunks.
const CHUNKS_AT_ONCE: usize = 256;
/// The copies of spilled changes may take so many times the budget.
const COPIED_BUDGETS: usize = 3;
/// While checkpoints fail, further generations are merged.
const GENERATIONS_MAX: usize = 16;

#[derive(Default)]
struct Generation {
    /// The cut that ends it.
    checkpoint: u64,
    batches: Vec<ChangeBatch>,
    bytes: usize,
    /// Their numbers, ascending.
    spills: Vec<u64>,
    /// The rows of each spill, unless there are fewer.
    copies: Vec<Vec<ChangeBatch>>,
    has_deletes: bool,
}

impl Generation {
    fn is_empty(&self) -> bool {
        self.batches.is_empty() && self.spills.is_empty()
    }

    fn append(&mut self, mut later: Generation) {
        self.batches.append(&mut later.batches);
        self.spills.append(&mut later.spills);
        self.copies.append(&mut later.copies);
        (self.checkpoint, self.bytes) = (later.checkpoint, self.bytes + later.bytes);
        self.has_deletes |= later.has_deletes;
    }
}

/// An item of the snapshot's list. The format is frozen.
#[derive(Serialize, Deserialize)]
pub struct Saved {
    pub uid: String,
    pub spills: Vec<u64>,
    /// Oldest first. Beside spills there is one at least, which shows the table's declaration.
    chunks: Vec<Vec<u8>>,
}

/// What is being written. It does not change meanwhile, so it can be read again.
enum Due {
    Resident(Vec<ChangeBatch>),
    Spilled(Vec<u64>),
}

/// A position in the changes that are due. The default is their start.
#[derive(Default)]
pub struct Cursor {
    /// Counts batches, or the chunks that were looked for.
    position: usize,
    /// The keys of the current bucket.
    net: Net,
}

pub struct Store {
    pub table: HeldTable,
    format: Format,
    /// Of the changes in memory.
    budget_bytes: usize,
    buckets: Range<u32>,
    bucket_count: u32,
    has_one_group: bool,
    sealed: VecDeque<Generation>,
    open: Generation,
    /// The first of `sealed`, if that is being written.
    due: Option<Due>,
    next_spill: u64,
}

impl Store {
    pub fn new(table: HeldTable, task: &TaskContext, budget_bytes: usize) -> Result<Self> {
        let (has_one_group, groups) = (task.max_parallelism == 1, task.key_groups());
        Ok(Store {
            format: Format::new(&table)?,
            table,
            budget_bytes,
            buckets: if has_one_group { 0..BUCKETS } else { groups.start..groups.end },
            bucket_count: if has_one_group { BUCKETS } else { task.max_parallelism },
            has_one_group,
            sealed: VecDeque::new(),
            open: Generation::default(),
            due: None,
            next_spill: 0,
        })
    }

    /// Takes this task's keys of an item. They wait for the next cut.
    pub fn restore(&mut self, saved: Saved) -> Result<()> {
        for chunk in &saved.chunks {
            let rows = self.format.decode(&self.table, chunk)?;
            let own = self
                .buckets_of(&rows)?
                .into_iter()
                .zip(0..)
                .filter(|(bucket, _)| self.buckets.contains(bucket));
            self.add(rows.take(own.map(|(_, row)| row).collect())?);
        }
        self.open.has_deletes |= !saved.spills.is_empty();
        self.open.spills.extend(saved.spills);
        self.open.spills.sort_unstable();
        self.open.spills.dedup();
        self.next_spill = self.open.spills.last().map_or(0, |last| last + 1);
        Ok(())
    }

    /// Whether the table was declared as it is now.
    pub fn is_like(&self, saved: &Saved) -> bool {
        saved.chunks.iter().all(|chunk| self.format.is_of(chunk))
    }

    /// Visits what was restored, oldest first, for as long as `visit` returns true.
    pub fn each_restored(
        &self,
        chunks: &OrderedRows,
        visit: &mut dyn FnMut(&ChangeBatch) -> Result<bool>,
    ) -> Result<()> {
        let spilled =
            self.places(&self.open.spills).filter_map(|(group, key)| chunks.get(group, &key).transpose());
        let spilled = spilled.map(|chunk| self.format.decode(&self.table, &chunk?));
        for rows in spilled.chain(self.open.batches.iter().cloned().map(Ok)) {
            if !visit(&rows?)? {
                break;
            }
        }
        Ok(())
    }

    fn buckets_of(&self, rows: &ChangeBatch) -> Result<Vec<u32>> {
        let mut hashes = Vec::new();
        key_hashes(rows, &self.table.hashed_key(), &mut hashes)?;
        Ok(hashes.into_iter().map(|hash| key_group_of(hash, self.bucket_count)).collect())
    }

    /// The key group and the key of a chunk. The key ends with the group.
    fn place(&self, spill: u64, bucket: u32) -> (u16, Vec<u8>) {
        let group = if self.has_one_group { 0 } else { bucket as u16 };
        let table = stable_hash(&self.table.uid).to_be_bytes();
        (
            group,
            [&table[..], &spill.to_be_bytes(), &(bucket as u16).to_be_bytes(), &group.to_be_bytes()].concat(),
        )
    }

    fn add(&mut self, rows: ChangeBatch) {
        if rows.is_empty() {
            return;
        }
        let is_delete = |kind: &RowKind| matches!(kind, RowKind::Delete | RowKind::UpdateBefore);
        self.open.has_deletes |= match rows.kinds() {
            Kinds::Same(kind) => is_delete(kind),
            Kinds::Each(kinds) => kinds.iter().any(is_delete),
        };
        self.open.bytes += rows.weight_bytes() + BATCH_BYTES;
        self.open.batches.push(rows);
    }

    pub fn push(&mut self, rows: ChangeBatch, chunks: &mut OrderedRows) -> Result<()> {
        self.add(rows);
        if self.open.bytes <= self.budget_bytes {
            return Ok(());
        }
        let net = self.net(&self.open.batches)?;
        if weight(&net) > self.budget_bytes / 2 {
            return self.spill(chunks);
        }
        // A copy, since the rows that are left would keep the buffers of all others alive.
        let copy = |rows| self.format.decode(&self.table, &self.format.encode(rows)?);
        self.open.batches = net.iter().map(copy).collect::<Result<_>>()?;
        self.open.bytes = weight(&net);
        Ok(())
    }

    /// The changes that the sink needs of these, in few batches.
    fn net(&self, batches: &[ChangeBatch]) -> Result<Vec<ChangeBatch>> {
        let mut batches = merged(batches)?;
        if self.table.takes_upserts {
            let mut net = Net::default();
            for rows in batches.iter_mut().rev() {
                *rows = net.last_rows(rows, &self.table.key)?;
            }
        }
        merged(&batches)
    }

    fn spill(&mut self, chunks: &mut OrderedRows) -> Result<()> {
        let (mut sealed, mut open) = (std::mem::take(&mut self.sealed), std::mem::take(&mut self.open));
        let copies = sealed.iter().chain([&open]).flat_map(|generation| &generation.copies);
        let mut copied_bytes: usize = copies.map(|batches| weight(batches)).sum();
        for generation in sealed.iter_mut().chain([&mut open]).filter(|one| !one.batches.is_empty()) {
            let mut parts = vec![Vec::new(); self.bucket_count as usize];
            let batches = self.net(&std::mem::take(&mut generation.batches))?;
            for rows in &batches {
                let mut positions = vec![Vec::new(); parts.len()];
                self.buckets_of(rows)?
                    .into_iter()
                    .zip(0..)
                    .for_each(|(bucket, row)| positions[bucket as usize].push(row));
                for (part, positions) in parts.iter_mut().zip(positions).filter(|(_, rows)| !rows.is_empty())
                {
                    part.push(rows.take(positions)?);
                }
            }
            for (part, bucket) in parts.iter().zip(0..).filter(|(part, _)| !part.is_empty()) {
                let (group, key) = self.place(self.next_spill, bucket);
                chunks.set(group, &key, Some(self.format.encode(&ChangeBatch::concat(part)?)?))?;
            }
            copied_bytes += weight(&batches);
            let is_whole = generation.copies.len() == generation.spills.len();
            match is_whole && copied_bytes <= COPIED_BUDGETS * self.budget_bytes {
                true => generation.copies.push(batches),
                false => generation.copies.clear(),
            }
            generation.spills.push(self.next_spill);
            (generation.bytes, self.next_spill) = (0, self.next_spill + 1);
        }
        (self.sealed, self.open) = (sealed, open);
        Ok(())
    }

    /// Whether changes have come since the last cut.
    pub fn has_open(&self) -> bool {
        !self.open.is_empty()
    }

    /// The cuts of the changes that wait for a checkpoint or for the sink, ascending.
    pub fn cuts(&self) -> impl DoubleEndedIterator<Item = u64> {
        self.sealed.iter().map(|generation| generation.checkpoint)
    }

    /// Ends a generation, which is due once this checkpoint or a later one is complete.
    pub fn seal(&mut self, checkpoint: u64) {
        if self.open.is_empty() {
            return;
        }
        let (open, is_full) = (std::mem::take(&mut self.open), self.sealed.len() >= GENERATIONS_MAX);
        match self.sealed.back_mut().filter(|_| is_full) {
            Some(last) => last.append(Generation { checkpoint, ..open }),
            None => self.sealed.push_back(Generation { checkpoint, ..open }),
        }
    }

    /// The list's item, unless nothing is held. More than `bytes_max` are spilled first.
    pub fn save(&mut self, bytes_max: usize, chunks: &mut OrderedRows) -> Result<Option<Saved>> {
        let (mut sealed, mut open) = (std::mem::take(&mut self.sealed), std::mem::take(&mut self.open));
        let mut bytes = 0;
        for generation in sealed.iter_mut().chain([&mut open]) {
            generation.batches = self.net(&generation.batches)?;
            // Not the new size: the buffers of the dropped rows may live on.
            bytes += weight(&generation.batches);
        }
        (self.sealed, self.open) = (sealed, open);
        if bytes > bytes_max {
            self.spill(chunks)?;
        }
        let all = || self.sealed.iter().chain([&self.open]);
        let spills = Vec::from_iter(all().flat_map(|generation| &generation.spills).copied());
        let mut batches = Vec::from_iter(all().flat_map(|generation| &generation.batches).cloned());
        if batches.is_empty() && !spills.is_empty() {
            let columns =
                self.table.columns.iter().map(|column| arrow_array::new_empty_array(&column.ty.arrow()));
            batches.push(ChangeBatch::new(0, columns.collect())?);
        }
        let chunks = batches.iter().map(|rows| self.format.encode(rows)).collect::<Result<Vec<_>>>()?;
        Ok((!chunks.is_empty()).then(|| Saved { uid: self.table.uid.clone(), spills, chunks }))
    }

    /// Makes the generations up to a checkpoint the ones that [`Self::read`] gives.
    pub fn begin(&mut self, checkpoint: u64, chunks: &mut OrderedRows) -> Result<()> {
        let mut due = Generation::default();
        while let Some(generation) = self.sealed.pop_front_if(|one| one.checkpoint <= checkpoint) {
            due.append(generation);
        }
        if due.is_empty() {
            return Ok(());
        }
        let is_resident = due.copies.len() == due.spills.len();
        let copies = std::mem::take(&mut due.copies);
        if is_resident {
            self.due = Some(Due::Resident(self.net(&[copies.concat(), due.batches.clone()].concat())?));
        }
        let must_spill = !is_resident && !due.batches.is_empty();
        self.sealed.push_front(due);
        if must_spill {
            self.spill(chunks)?;
        }
        self.due.get_or_insert_with(|| Due::Spilled(self.sealed[0].spills.clone()));
        Ok(())
    }

    pub fn has_due(&self) -> bool {
        self.due.is_some()
    }

    /// Whether the changes that are due may have a delete.
    pub fn has_due_deletes(&self) -> bool {
        self.has_due() && self.sealed[0].has_deletes
    }

    pub fn is_due_spilled(&self) -> bool {
        matches!(self.due, Some(Due::Spilled(_)))
    }

    /// The next of the changes that are due, which may be no rows. Of a table of upserts, each key comes once.
    pub fn read(&self, cursor: &mut Cursor, chunks: &OrderedRows) -> Result<Option<ChangeBatch>> {
        let rows = match &self.due {
            None => None,
            Some(Due::Resident(batches)) => {
                batches.get(cursor.position).inspect(|_| cursor.position += 1).cloned()
            }
            Some(Due::Spilled(spills)) => self.read_spilled(spills, cursor, chunks)?,
        };
        rows.map(|rows| if rows.is_empty() { Ok(rows) } else { self.table.checked(rows) }).transpose()
    }

    fn read_spilled(
        &self,
        spills: &[u64],
        cursor: &mut Cursor,
        chunks: &OrderedRows,
    ) -> Result<Option<ChangeBatch>> {
        let end = (self.buckets.len() * spills.len()).min(cursor.position + CHUNKS_AT_ONCE);
        if cursor.position == end {
            return Ok(None);
        }
        let (mut parts, mut rows, mut bytes) = (Vec::new(), 0, 0);
        while cursor.position < end && rows < MERGED_ROWS && bytes < MERGED_BYTES {
            let (bucket, at) = (cursor.position / spills.len(), cursor.position % spills.len());
            cursor.position += 1;
            if at == 0 {
                cursor.net = Net::default();
            }
            let spill = spills[if self.table.takes_upserts { spills.len() - 1 - at } else { at }];
            let (group, key) = self.place(spill, self.buckets.start + bucket as u32);
            let Some(chunk) = chunks.get(group, &key)? else { continue };
            let mut part = self.format.decode(&self.table, &chunk)?;
            if self.table.takes_upserts {
                part = cursor.net.last_rows(&part, &self.table.key)?;
            }
            (rows, bytes) = (rows + part.len(), bytes + chunk.len());
            parts.push(part);
        }
        ChangeBatch::concat(&parts).map(Some)
    }

    /// Forgets the changes that were due.
    pub fn finish(&mut self, chunks: &mut OrderedRows) -> Result<()> {
        let Some(written) = self.due.take().and_then(|_| self.sealed.pop_front()) else { return Ok(()) };
        self.remove(&written.spills, chunks)
    }

    /// Ends the reading of the changes that are due, and keeps them for the next.
    pub fn pause(&mut self) {
        self.due = None;
    }

    /// Forgets all changes.
    pub fn clear(&mut self, chunks: &mut OrderedRows) -> Result<()> {
        let all = Vec::from_iter(self.sealed.drain(..).chain([std::mem::take(&mut self.open)]));
        self.due = None;
        all.iter().try_for_each(|generation| self.remove(&generation.spills, chunks))
    }

    pub fn remove(&self, spills: &[u64], chunks: &mut OrderedRows) -> Result<()> {
        self.places(spills).try_for_each(|(group, key)| chunks.set(group, &key, None))
    }

    fn places(&self, spills: &[u64]) -> impl Iterator<Item = (u16, Vec<u8>)> {
        spills.iter().flat_map(|spill| self.buckets.clone().map(|bucket| self.place(*spill, bucket)))
    }
}

fn weight(batches: &[ChangeBatch]) -> usize {
    batches.iter().map(|rows| rows.weight_bytes() + BATCH_BYTES).sum()
}

/// The same rows without empty batches, and with small ones joined.
fn merged(batches: &[ChangeBatch]) -> Result<Vec<ChangeBatch>> {
    let (mut groups, mut rows, mut bytes) = (Vec::<Vec<ChangeBatch>>::new(), 0, 0);
    for batch in batches.iter().filter(|batch| !batch.is_empty()) {
        let size = batch.weight_bytes();
        (rows, bytes) = (rows + batch.len(), bytes + size);
        match groups.last_mut().filter(|_| rows <= MERGED_ROWS && bytes <= MERGED_BYTES) {
            Some(group) => group.push(batch.clone()),
            None => {
                groups.push(vec![batch.clone()]);
                (rows, bytes) = (batch.len(), size);
            }
        }
    }
    groups
        .into_iter()
        .map(|mut group| if group.len() == 1 { Ok(group.remove(0)) } else { ChangeBatch::concat(&group) })
        .collect()
}
