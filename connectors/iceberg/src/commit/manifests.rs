//! The manifests of a new snapshot. Small ones are merged, so that their number does not grow with the table's history.

use std::collections::{BTreeMap, HashSet};

use flott_schema::{Error, Result};
use uuid::Uuid;

use super::Change;
use crate::catalog::Table;
use crate::spec::{
    Content, DataFile, Kind, ManifestEntry, ManifestFile, Snapshot, Status, write_manifest,
    write_manifest_list,
};

/// The most new files in one manifest. With the statistics of a few dozen columns, that is a few megabytes.
const FILES_MAX: usize = 20_000;

/// Whether a manifest has deletes, and its spec.
type Group = (bool, i32);

fn group_of(file: &DataFile) -> Group {
    (file.content != Content::Data, file.spec_id)
}

pub struct Manifests<'a> {
    table: &'a Table,
    snapshot: &'a Snapshot,
    written: &'a mut Vec<String>,
    attempt: Uuid,
}

impl<'a> Manifests<'a> {
    pub fn new(table: &'a Table, snapshot: &'a Snapshot, written: &'a mut Vec<String>) -> Self {
        Manifests { table, snapshot, written, attempt: Uuid::new_v4() }
    }

    /// Returns the location of the manifest list.
    pub fn write(mut self, parent: Option<&Snapshot>, change: &Change) -> Result<String> {
        // The newest first, within each group.
        let mut groups: BTreeMap<Group, Vec<ManifestFile>> = BTreeMap::new();
        let old = parent.map_or(Ok(Vec::new()), |parent| self.table.manifests(parent))?;
        for manifest in self.add(change)?.into_iter().chain(self.remove(old, &change.removed)?) {
            groups.entry((manifest.has_deletes, manifest.spec_id)).or_default().push(manifest);
        }
        let mut manifests = Vec::new();
        for group in groups.into_values() {
            manifests.extend(self.merge(group)?);
        }
        let metadata = &self.table.metadata;
        let kept: HashSet<_> = manifests.iter().map(|manifest| &manifest.path).collect();
        self.table.io.discard(self.written.iter().filter(|path| !kept.contains(path)));
        let list =
            format!("{}/snap-{}-1-{}.avro", metadata.metadata_location(), self.snapshot.id, self.attempt);
        self.store(&list, &write_manifest_list(metadata.format_version, self.snapshot, &manifests)?)?;
        Ok(list)
    }

    fn store(&mut self, location: &str, bytes: &[u8]) -> Result<()> {
        self.written.push(location.into());
        self.table.io.write(location, bytes)
    }

    fn manifest(&mut self, entries: &[ManifestEntry]) -> Result<ManifestFile> {
        let metadata = &self.table.metadata;
        let mut manifest = ManifestFile {
            path: format!("{}/{}-m{}.avro", metadata.metadata_location(), self.attempt, self.written.len()),
            added_snapshot_id: self.snapshot.id,
            sequence_number: self.snapshot.sequence_number,
            ..ManifestFile::default()
        };
        let bytes = write_manifest(entries, &mut manifest, metadata)?;
        self.store(&manifest.path, &bytes).map(|()| manifest)
    }

    fn add(&mut self, change: &Change) -> Result<Vec<ManifestFile>> {
        let Snapshot { id, sequence_number, .. } = *self.snapshot;
        let mut groups: BTreeMap<Group, Vec<ManifestEntry>> = BTreeMap::new();
        for file in &change.added {
            let age = change.data_sequence_number.filter(|_| file.content == Content::Data);
            groups.entry(group_of(file)).or_default().push(ManifestEntry {
                status: Status::Added,
                snapshot_id: id,
                sequence_number: age.unwrap_or(sequence_number),
                file_sequence_number: Some(sequence_number),
                file: file.clone(),
            });
        }
        groups
            .values()
            .flat_map(|entries| entries.chunks(FILES_MAX))
            .map(|entries| self.manifest(entries))
            .collect()
    }

    /// The entries of a manifest as they go into one of this snapshot.
    fn carried(&self, manifest: &ManifestFile) -> Result<Vec<ManifestEntry>> {
        let mut entries = self.table.entries(manifest)?;
        entries.retain_mut(|entry| {
            let is_ours = entry.snapshot_id == self.snapshot.id;
            if !is_ours && entry.status == Status::Added {
                entry.status = Status::Existing;
            }
            is_ours || entry.status != Status::Deleted
        });
        Ok(entries)
    }

    fn remove(&mut self, old: Vec<ManifestFile>, removed: &[DataFile]) -> Result<Vec<ManifestFile>> {
        let groups: HashSet<Group> = removed.iter().map(group_of).collect();
        let paths: HashSet<&str> = removed.iter().map(|file| file.path.as_str()).collect();
        let (mut missing, mut manifests) = (paths.clone(), Vec::new());
        // One file for many small manifests keeps an attempt short.
        let mut changed: BTreeMap<Group, Vec<ManifestEntry>> = BTreeMap::new();
        for manifest in old.into_iter().filter(ManifestFile::may_have_live_files) {
            // A new list needs the counts that an early one may lack.
            let mut is_changed = manifest.counts.is_none();
            let is_read = is_changed || groups.contains(&(manifest.has_deletes, manifest.spec_id));
            let mut entries = if is_read { self.carried(&manifest)? } else { Vec::new() };
            for entry in entries.iter_mut().filter(|entry| paths.contains(entry.file.path.as_str())) {
                missing.remove(entry.file.path.as_str());
                (entry.status, entry.snapshot_id, is_changed) = (Status::Deleted, self.snapshot.id, true);
            }
            if !is_changed {
                manifests.push(manifest);
                continue;
            }
            let together = changed.entry((manifest.has_deletes, manifest.spec_id)).or_default();
            together.extend(entries);
            if together.len() >= FILES_MAX {
                manifests.push(self.manifest(&std::mem::take(together))?);
            }
        }
        for entries in changed.values().filter(|entries| !entries.is_empty()) {
            manifests.insert(0, self.manifest(entries)?);
        }
        match missing.into_iter().next() {
            Some(path) => Err(Error::configuration(format!("another writer has removed {path} meanwhile"))
                .with_remedy("try again")),
            None => Ok(manifests),
        }
    }

    /// Packs from the oldest on, so that a full manifest is not written again. The newest wait until they are many.
    fn merge(&mut self, group: Vec<ManifestFile>) -> Result<Vec<ManifestFile>> {
        let metadata = &self.table.metadata;
        let kinds = metadata.partition_kinds(metadata.spec_by_id(group[0].spec_id)?);
        if !metadata.flag("commit.manifest-merge.enabled", true)
            || kinds.iter().any(|kind| matches!(kind, Kind::Other(_)))
        {
            return Ok(group);
        }
        let target = metadata.number("commit.manifest.target-size-bytes", 8 << 20)?;
        let least = metadata.number("commit.manifest.min-count-to-merge", 100)?;
        let (mut bins, mut bytes) = (Vec::<Vec<ManifestFile>>::new(), 0u64);
        for manifest in group.into_iter().rev() {
            bytes = bytes.saturating_add(manifest.length as u64);
            match bins.last_mut().filter(|_| bytes <= target) {
                Some(bin) => bin.push(manifest),
                None => {
                    bytes = manifest.length as u64;
                    bins.push(vec![manifest]);
                }
            }
        }
        let mut merged = Vec::new();
        for (at, mut bin) in bins.into_iter().rev().enumerate() {
            bin.reverse();
            if bin.len() == 1 || at == 0 && (bin.len() as u64) < least {
                merged.extend(bin);
                continue;
            }
            let mut entries = Vec::new();
            for manifest in &bin {
                entries.extend(self.carried(manifest)?);
            }
            merged.extend((!entries.is_empty()).then(|| self.manifest(&entries)).transpose()?);
        }
        Ok(merged)
    }
}
