//! Compaction: replaces small files, and files with deleted rows, by large ones without.
//!
//! The new files keep the sequence number of the snapshot that was read, so later equality deletes apply to them. Later
//! position deletes are carried over in each attempt to commit.

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap, HashSet};

use flott_schema::{Error, Result};
use flott_types::catalog::Answer;

use crate::catalog::Table;
use crate::commit::Change;
use crate::read::scope::{DeleteFiles, partition_of};
use crate::spec::{Content, DataFile, MAIN, ManifestEntry, Snapshot, TableMetadata};
use crate::write::{self, Rewritten};

/// A commit follows after so many files or bytes. It bounds memory, and the work that a conflict wastes.
const BATCH_FILES: usize = 10_000;
const BATCH_BYTES: i64 = 16 << 30;

#[derive(Clone, Copy)]
pub struct Thresholds {
    pub target_bytes: Option<u64>,
    pub min_input_files: u64,
    pub rewrites_all: bool,
}

fn is_data(entry: &&ManifestEntry) -> bool {
    entry.file.content == Content::Data
}

fn deletes_of(metadata: &TableMetadata, live: &[ManifestEntry]) -> DeleteFiles {
    let mut deletes = DeleteFiles::default();
    live.iter().filter(|entry| !is_data(entry)).for_each(|entry| deletes.add(metadata, entry.clone()));
    deletes
}

/// Lists of files that are rewritten together, each from one partition and the oldest first.
fn plan(
    metadata: &TableMetadata,
    live: &[ManifestEntry],
    target_bytes: u64,
    thresholds: Thresholds,
) -> Vec<Vec<ManifestEntry>> {
    let deletes = deletes_of(metadata, live);
    let must = |entry: &&ManifestEntry| thresholds.rewrites_all || !deletes.of(metadata, entry).is_empty();
    let (mut partitions, mut groups) = (HashMap::<_, Vec<_>>::new(), Vec::new());
    for entry in live.iter().filter(is_data) {
        partitions.entry(partition_of(&entry.file)).or_default().push(entry);
    }
    for mut chosen in partitions.into_values() {
        chosen.retain(|entry| (entry.file.file_size as u64) < target_bytes / 4 * 3 || must(entry));
        let bytes: u64 = chosen.iter().map(|entry| entry.file.file_size as u64).sum();
        let is_worth =
            chosen.len() > 1 && (chosen.len() as u64 >= thresholds.min_input_files || bytes > target_bytes);
        if is_worth || chosen.iter().any(must) {
            chosen.sort_by_key(|entry| entry.sequence_number);
            let (mut files, mut bytes) = (0, 0);
            let parts = chosen.split_inclusive(|entry| {
                (files, bytes) = (files + 1, bytes + entry.file.file_size);
                let is_full = files >= BATCH_FILES || bytes >= BATCH_BYTES;
                if is_full {
                    (files, bytes) = (0, 0);
                }
                is_full
            });
            groups.extend(parts.map(|part| part.iter().copied().cloned().collect()));
        }
    }
    groups
}

pub fn rewrite(table: &mut Table, thresholds: Thresholds) -> Result<Answer> {
    table.metadata.check_writable()?;
    // Other writers may have to wait for an attempt to commit, so it must be short.
    table.remember_manifests();
    let mut counts = [0; 4];
    if let Some(start) = table.metadata.head(MAIN).cloned() {
        let default = table.metadata.number("write.target-file-size-bytes", 512 << 20)?;
        let target_bytes = thresholds.target_bytes.unwrap_or(default);
        let (source, mut batch) = (table.clone(), Batch::default());
        for group in plan(&source.metadata, &table.live_files(&start)?, target_bytes, thresholds) {
            let rewritten = write::rewrite(&source, &start, &group, target_bytes)
                .inspect_err(|_| batch.discard(table))?;
            batch.new.push(rewritten);
            batch.bytes += group.iter().map(|entry| entry.file.file_size).sum::<i64>();
            batch.old.extend(group.into_iter().map(|entry| (entry.file.path, batch.new.len() - 1)));
            if batch.old.len() >= BATCH_FILES || batch.bytes >= BATCH_BYTES {
                std::mem::take(&mut batch).commit(table, &start, &mut counts)?;
            }
        }
        // Even an empty one drops the delete files that others have left.
        batch.commit(table, &start, &mut counts)?;
    }
    let names = [
        "rewritten_data_files_count",
        "added_data_files_count",
        "rewritten_bytes_count",
        "removed_delete_files_count",
    ];
    Ok(names.into_iter().zip(counts.map(|count| count.to_string())).collect())
}

/// Files that are rewritten and not yet committed.
#[derive(Default)]
struct Batch {
    /// The path of each old file, with the position in `new` of what replaces it.
    old: HashMap<String, usize>,
    bytes: i64,
    new: Vec<Rewritten>,
}

impl Batch {
    fn files(&self) -> impl Iterator<Item = &DataFile> {
        self.new.iter().flat_map(|rewritten| &rewritten.files)
    }

    fn discard(&self, table: &Table) {
        table.io.discard(self.files().map(|file| &file.path));
    }

    fn commit(self, table: &mut Table, start: &Snapshot, counts: &mut [i64; 4]) -> Result<()> {
        let (mut is_offered, mut late) = (false, HashSet::new());
        let mut carried = HashMap::new();
        let result = table.commit_in_turn(MAIN, &mut |table| {
            let change = self.change(table, start, &mut carried)?;
            late.extend(
                change
                    .added
                    .iter()
                    .filter(|file| file.content != Content::Data)
                    .map(|file| file.path.clone()),
            );
            is_offered = true;
            Ok((!change.removed.is_empty()).then_some(change))
        });
        // Once a commit was sent, only the catalog knows whether the files are in use.
        if !is_offered {
            self.discard(table);
        }
        let Some(snapshot) = result? else { return Ok(()) };
        for entry in table.changes(&snapshot)? {
            late.remove(&entry.file.path);
        }
        table.io.discard(&late);
        let deletes = snapshot.summary.get("removed-delete-files").and_then(|count| count.parse().ok());
        let more = [self.old.len() as i64, self.files().count() as i64, self.bytes, deletes.unwrap_or(0)];
        counts.iter_mut().zip(more).for_each(|(count, more)| *count += more);
        Ok(())
    }

    /// `carried` has what earlier attempts wrote for each group, by the delete files that it stands for.
    fn change(
        &self,
        table: &Table,
        start: &Snapshot,
        carried: &mut HashMap<(usize, BTreeSet<String>), Vec<DataFile>>,
    ) -> Result<Change> {
        let conflict = |what: &str| {
            Error::configuration(format!("{what} while {table} was compacted")).with_remedy("call it again")
        };
        let head =
            table.metadata.head(MAIN).filter(|head| table.metadata.since(Some(start.id), head.id).is_ok());
        let head = head.ok_or_else(|| conflict("snapshots were rolled back or expired"))?;
        let live = table.live_files(head)?;
        let (gone, staying): (Vec<_>, Vec<_>) =
            live.iter().partition(|entry| self.old.contains_key(&entry.file.path));
        if gone.len() != self.old.len() {
            return Err(conflict("another writer has replaced files"));
        }

        let is_late = |entry: &ManifestEntry| {
            entry.file.content == Content::EqualityDeletes && entry.sequence_number > start.sequence_number
        };
        // Earlier ones were applied, and there may be thousands of them for each file.
        let is_to_carry = |entry: &&ManifestEntry| {
            entry.file.content == Content::PositionDeletes
                && entry.file_sequence_number.is_none_or(|added| added > start.sequence_number)
        };
        let to_carry = deletes_of(&table.metadata, &Vec::from_iter(live.iter().filter(is_to_carry).cloned()));
        let mut hits = vec![BTreeSet::new(); self.new.len()];
        for data in &gone {
            let paths = to_carry.of(&table.metadata, data).into_iter().map(|delete| delete.file.path.clone());
            hits[self.old[&data.file.path]].extend(paths);
        }
        let mut added: Vec<DataFile> = self.files().cloned().collect();
        for (group, paths) in hits.into_iter().enumerate().filter(|(_, paths)| !paths.is_empty()) {
            added.extend_from_slice(match carried.entry((group, paths)) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(self.new[group].late_deletes(table, head)?),
            });
        }
        let deletes = deletes_of(&table.metadata, &live);
        let used = staying.into_iter().filter(is_data).flat_map(|data| deletes.of(&table.metadata, data));
        let used: HashSet<_> = used.map(|delete| &delete.file.path).collect();
        let unused = live
            .iter()
            .filter(|entry| !is_data(entry) && !is_late(entry) && !used.contains(&entry.file.path));
        Ok(Change {
            added,
            removed: gone.into_iter().chain(unused).map(|entry| entry.file.clone()).collect(),
            is_rewrite: true,
            data_sequence_number: Some(start.sequence_number),
            ..Change::default()
        })
    }
}
