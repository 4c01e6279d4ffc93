//! Removes old snapshots, and then the files that only they refer to.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use flott_connector_base::retry::Stop;
use flott_schema::{Error, Result};
use flott_types::catalog::Answer;

use super::reach::{each_file, is_copy, manifests, plain};
use crate::catalog::Table;
use crate::io::now_ms;
use crate::spec::{Content, TableMetadata, Update};

const FIVE_DAYS_MS: u64 = 5 * 86_400_000;

/// What is unset comes from the table's properties. A branch's own settings come first.
#[derive(Clone, Copy, Default)]
pub struct Retention {
    pub older_than_ms: Option<i64>,
    pub retain_last: Option<u64>,
}

pub fn check_owns_files(table: &Table) -> Result<()> {
    if is_copy(table) {
        return Err(Error::configuration(format!(
            "{table} has its files in {}, outside this warehouse, so none is deleted",
            table.metadata.location
        ))
        .with_remedy("use that table's 'warehouse'"));
    }
    match table.metadata.flag("gc.enabled", true) {
        true => Ok(()),
        false => Err(Error::configuration(
            "'gc.enabled' is false, so other tables may use its files; none is deleted",
        )),
    }
}

pub fn expired(metadata: &TableMetadata, retention: Retention, now_ms: i64) -> Result<BTreeSet<i64>> {
    let age = metadata.number("history.expire.max-snapshot-age-ms", FIVE_DAYS_MS)?;
    let older_than = retention.older_than_ms.unwrap_or(now_ms.saturating_sub_unsigned(age));
    let least = retention
        .retain_last
        .map_or_else(|| metadata.number("history.expire.min-snapshots-to-keep", 1), Ok)?;
    let (mut kept, mut in_branches) = (HashSet::new(), HashSet::new());
    for reference in metadata.refs.values() {
        kept.insert(reference.snapshot_id);
        if reference.is_branch() {
            let older_than =
                reference.max_snapshot_age_ms.map_or(older_than, |age| now_ms.saturating_sub(age));
            let least = reference.min_snapshots_to_keep.map_or(least, |count| count as u64);
            let history: Vec<_> = metadata.ancestors(reference.snapshot_id).collect();
            let recent =
                (0..).zip(&history).take_while(|(at, one)| *at < least || one.timestamp_ms >= older_than);
            kept.extend(recent.map(|(_, snapshot)| snapshot.id));
            in_branches.extend(history.iter().map(|snapshot| snapshot.id));
        }
    }
    let gone = metadata.snapshots.iter().filter(|snapshot| !kept.contains(&snapshot.id));
    Ok(gone
        .filter(|one| in_branches.contains(&one.id) || one.timestamp_ms < older_than)
        .map(|one| one.id)
        .collect())
}

pub fn expire(table: &mut Table, retention: Retention) -> Result<Answer> {
    let (now_ms, mut seen) = (now_ms(), None::<Arc<TableMetadata>>);
    table.update(&Stop::default(), &mut |table| {
        table.metadata.check_writable()?;
        check_owns_files(table)?;
        let snapshot_ids = expired(&table.metadata, retention, now_ms)?;
        if snapshot_ids.is_empty() {
            return Ok(Vec::new());
        }
        seen = Some(table.metadata.clone());
        Ok(vec![Update::RemoveSnapshots { snapshot_ids }])
    })?;

    // What is deleted follows from the table after the commit, not from what we asked for.
    let before = seen.unwrap_or_else(|| table.metadata.clone());
    let kept: HashSet<i64> = table.metadata.snapshots.iter().map(|snapshot| snapshot.id).collect();
    let gone: Vec<_> = before.snapshots.iter().filter(|snapshot| !kept.contains(&snapshot.id)).collect();
    let (mut unused, mut files) = (manifests(table, gone.iter().copied())?, HashMap::new());
    if !unused.is_empty() {
        let used = manifests(table, &table.metadata.snapshots)?;
        let names: HashSet<_> = used.keys().map(|location| plain(location)).collect();
        unused.retain(|location, _| !names.contains(&plain(location)));
        each_file(table, unused.values(), |location, content| {
            files.extend([(plain(&location), (location, content))])
        })?;
        each_file(table, used.values(), |location, _| drop(files.remove(&plain(&location))))?;
    }
    let statistics: HashSet<_> = table.metadata.statistics_files().collect();
    let statistics: Vec<_> =
        before.statistics_files().filter(|file| !statistics.contains(file)).map(String::from).collect();
    let discard =
        |content| table.io.discard(files.values().filter(|file| file.1 == content).map(|file| &file.0));
    let counts = [
        ("expired_snapshots_count", gone.len()),
        ("deleted_data_files_count", discard(Content::Data)),
        ("deleted_position_delete_files_count", discard(Content::PositionDeletes)),
        ("deleted_equality_delete_files_count", discard(Content::EqualityDeletes)),
        ("deleted_manifest_files_count", table.io.discard(unused.keys())),
        (
            "deleted_manifest_lists_count",
            table.io.discard(gone.iter().map(|snapshot| &snapshot.manifest_list)),
        ),
        ("deleted_statistics_files_count", table.io.discard(&statistics)),
    ];
    Ok(counts.map(|(name, count)| (name, count.to_string())).into())
}
