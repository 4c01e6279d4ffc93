//! Divides both sides by the hash of their keys: one part stays in memory, and the others go to disk.

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;

use super::filter::Filter;
use super::spec::HashJoin;
use super::store::{Pieces, ROWS_MAX, Store, slices};
use crate::batch::keys::{KeyColumns, partition_of};
use crate::batch::spill::{Run, Scratch};

const BUCKET_BITS: u32 = 10;
const BUCKETS: usize = 1 << BUCKET_BITS;
const PARTS_MIN: usize = 4;
const PARTS_MAX: usize = 64;
/// Rows are collected up to this size before they are divided, so that the pieces on disk are not tiny.
const CHUNK_BYTES_MAX: usize = 4 << 20;

pub struct Split {
    level: u32,
    build: usize,
    /// The keys of the build side. Other rows that it rules out are not written.
    filter: Filter,
    /// The part of each bucket. The last part is the resident one.
    parts: Vec<u8>,
    runs: Vec<[Run; 2]>,
    /// Whether the resident part turned out too large, and is on disk as well.
    is_evicted: bool,
    chunk: Pieces,
    chunk_bytes: usize,
}

impl Split {
    /// For a table that needs more memory than it may have.
    pub fn new(
        scratch: &Scratch,
        level: u32,
        (build, rows): (usize, usize),
        needed: usize,
        allowed: usize,
    ) -> Self {
        let count = (2 * needed).div_ceil(allowed).clamp(PARTS_MIN, PARTS_MAX);
        let resident = BUCKETS * (allowed / 2) / needed;
        // A small resident part saves less than it costs.
        let resident = if resident < BUCKETS / 16 { 0 } else { resident };
        let part = |bucket: usize| if bucket < resident { count } else { bucket % count } as u8;
        Split {
            level,
            build,
            filter: Filter::new(rows, allowed / 8),
            parts: (0..BUCKETS).map(part).collect(),
            runs: (0..=count).map(|_| [scratch.run(), scratch.run()]).collect(),
            is_evicted: false,
            chunk: Pieces::default(),
            chunk_bytes: CHUNK_BYTES_MAX.min(allowed / 12),
        }
    }

    /// The most that it holds: a chunk, its merged copy, its parts, and the filter.
    pub fn bytes(&self) -> usize {
        3 * self.chunk_bytes + self.filter.bytes()
    }

    /// Adds rows, and returns whether they are to be divided now.
    pub fn push(&mut self, batch: &ChangeBatch) -> Result<bool> {
        self.chunk.push(batch)?;
        Ok(self.chunk.bytes >= self.chunk_bytes || self.chunk.rows >= self.runs.len() * ROWS_MAX / 4)
    }

    /// Writes the rows that were added to their parts, and returns those of the resident one.
    pub fn divide(&mut self, spec: &HashJoin, side: usize) -> Result<Option<ChangeBatch>> {
        let Some(chunk) = self.chunk.merge()? else { return Ok(None) };
        let keys = &chunk.columns()[..spec.keys()];
        let (hashes, nulls) = (KeyColumns::new(keys, chunk.len()).hashes(), spec.null_keys(keys));
        let mut parts =
            Vec::from_iter(self.runs.iter().map(|_| Vec::with_capacity(chunk.len() / self.runs.len())));
        let keeps_unmatched = spec.kind.alone(side) == Some(false);
        if side == self.build {
            self.filter.add(&hashes);
        }
        let rows = match side == self.build || keeps_unmatched {
            true => (0..chunk.len() as u32).collect(),
            false => self.filter.passing(&hashes),
        };
        for (row, hash) in rows.into_iter().map(|row| (row as usize, &hashes[row as usize])) {
            let hash = match &nulls {
                // These have no partner in any part, so they need not crowd one.
                Some(nulls) if nulls.is_null(row) && keeps_unmatched => hash.wrapping_add(row as u64),
                Some(nulls) if nulls.is_null(row) => continue,
                _ => *hash,
            };
            parts[usize::from(self.parts[partition_of(hash, self.level, BUCKET_BITS)])].push(row as u32);
        }
        let resident = if self.is_evicted { None } else { parts.pop().filter(|rows| !rows.is_empty()) };
        for (rows, runs) in parts.iter().zip(&mut self.runs) {
            rows.chunks(ROWS_MAX).try_for_each(|rows| runs[side].push(&chunk.take(rows.to_vec())?))?;
        }
        resident.map(|rows| chunk.take(rows)).transpose()
    }

    /// Moves the resident rows of the build side to disk.
    pub fn evict(&mut self, resident: Pieces) -> Result<()> {
        self.is_evicted = true;
        let last = self.runs.len() - 1;
        resident
            .batches
            .iter()
            .flat_map(slices)
            .try_for_each(|batch| self.runs[last][self.build].push(&batch))
    }

    pub fn into_parts(self, scratch: &Scratch) -> impl Iterator<Item = [Store; 2]> {
        self.runs.into_iter().map(|runs| runs.map(|run| Store::on_disk(scratch, run)))
    }
}

#[cfg(test)]
mod tests {
    use flott_types::Type;

    use super::super::JoinKind;
    use super::*;
    use crate::testing::batch;

    #[test]
    fn probe_rows_without_a_partner_are_written_only_if_they_come_out() {
        let directory = tempfile::tempdir().unwrap();
        let written = |kind| {
            let (scratch, types) =
                (Scratch::under(directory.path().into()), [vec![Type::BigInt], vec![Type::BigInt]]);
            let spec = HashJoin {
                kind,
                null_safe: vec![false],
                types,
                output: vec![0],
                build: 1,
                reads_build_first: true,
                null_tested: None,
            };
            let mut split = Split::new(&scratch, 0, (1, 500), 1 << 20, 1 << 14);
            for (side, keys) in [(1, 0..500), (0, 400..2400)] {
                split.push(&batch(&Vec::from_iter(keys.map(|key| format!("+I {key}"))))).unwrap();
                assert_eq!(split.divide(&spec, side).unwrap(), None);
            }
            split.into_parts(&scratch).map(|sides| sides[0].rows()).sum::<usize>()
        };
        assert!((100..250).contains(&written(JoinKind::Inner)));
        assert_eq!(written(JoinKind::Left), 2000);
    }
}
