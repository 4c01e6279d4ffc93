//! What a commit changes, and the updates of the metadata that say so.

use std::collections::BTreeMap;

use flott_schema::{Error, Result};

use super::manifests::Manifests;
use super::summary::summary;
use crate::catalog::Table;
use crate::io::now_ms;
use crate::spec::{DataFile, MAIN, MARK_PREFIX, Reference, Snapshot, TableMetadata, Update};

/// A table remembers the last commit of so many writers. For 30 days it remembers ten times as many.
const MARKS_MAX: usize = 1000;
const RECENT_MS: i64 = 30 * 86_400_000;

#[derive(Clone, Debug, Default)]
pub struct Change {
    /// Data files and delete files.
    pub added: Vec<DataFile>,
    /// Each must be in the table.
    pub removed: Vec<DataFile>,
    pub summary: BTreeMap<String, String>,
    /// Table properties to set.
    pub properties: BTreeMap<String, String>,
    /// The rows stay the same, so incremental readers skip it.
    pub is_rewrite: bool,
    /// The age of the added data files, if deletes after it still apply to them.
    pub data_sequence_number: Option<i64>,
    /// A writer, and what [`TableMetadata::mark`] is to give for it.
    pub mark: Option<(String, String)>,
}

impl Change {
    /// Writes the manifests of a snapshot with this `id`, and notes each file in `written`.
    pub(super) fn stage(
        &self,
        table: &Table,
        branch: &str,
        id: i64,
        written: &mut Vec<String>,
    ) -> Result<Vec<Update>> {
        let metadata = &table.metadata;
        metadata.check_writable()?;
        let mut reference = metadata.refs.get(branch).cloned().unwrap_or(Reference::branch(id));
        if !reference.is_branch() {
            return Err(Error::configuration(format!("'{branch}' is a tag, which cannot be written"))
                .with_remedy("name a branch"));
        }
        reference.snapshot_id = id;
        // A new branch begins at the main one.
        let parent = metadata.head(branch).or(metadata.head(MAIN));
        let mut snapshot = Snapshot {
            id,
            parent_id: parent.map(|parent| parent.id),
            sequence_number: if metadata.format_version > 1 { metadata.last_sequence_number + 1 } else { 0 },
            timestamp_ms: now_ms().max(metadata.last_updated_ms),
            schema_id: Some(metadata.current_schema_id),
            ..Snapshot::default()
        };
        snapshot.manifest_list = Manifests::new(table, &snapshot, written).write(parent, self)?;
        snapshot.summary = summary(self, parent);
        let (mut properties, mut removals) = (self.properties.clone(), Vec::new());
        if let Some((writer, text)) = &self.mark {
            snapshot
                .summary
                .extend([("flott.writer".into(), writer.clone()), ("flott.commit".into(), text.clone())]);
            properties.insert(format!("{MARK_PREFIX}{writer}"), format!("{}:{text}", snapshot.timestamp_ms));
            removals = if metadata.mark(writer).is_none() { oldest_marks(metadata) } else { Vec::new() };
        }
        let mut updates = vec![
            Update::AddSnapshot { snapshot },
            Update::SetSnapshotRef { ref_name: branch.into(), reference },
        ];
        updates.extend((!removals.is_empty()).then_some(Update::RemoveProperties { removals }));
        updates.extend((!properties.is_empty()).then_some(Update::SetProperties { updates: properties }));
        Ok(updates)
    }
}

/// Those that must go to make room for another.
fn oldest_marks(metadata: &TableMetadata) -> Vec<String> {
    let time = |value: &str| value.split_once(':').and_then(|(time, _)| time.parse::<i64>().ok());
    let marks = metadata.properties.iter().filter(|(key, _)| key.starts_with(MARK_PREFIX));
    let mut marks: Vec<_> = marks.map(|(key, value)| (time(value), key)).collect();
    marks.sort();
    let old = marks.partition_point(|(time, _)| *time < Some(now_ms() - RECENT_MS));
    let above = |limit: usize| (marks.len() + 1).saturating_sub(limit);
    marks[..above(MARKS_MAX).min(old).max(above(10 * MARKS_MAX))]
        .iter()
        .map(|(_, key)| key.to_string())
        .collect()
}
