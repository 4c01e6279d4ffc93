//! Notices at a restore that a table's options name other data than in the snapshot.

use std::collections::BTreeMap;

use flott_dataflow::key::stable_hash;
use flott_types::connector::TableInfo;

use super::takeover::{ACCEPT, RestoreOutcome, START_ANEW, Snapshot, Verdict};
use crate::physical::node::{Node, Step};
use crate::physical::plan::{Plan, describe};

/// The options that name a table within its store. Those of its server may change, since that can move.
const NAMES: [&str; 12] = [
    "path",
    "table-name",
    "schema-name",
    "database-name",
    "database",
    "topic",
    "index",
    "collection",
    "table",
    "stream",
    "catalog-database",
    "catalog-table",
];

/// That of a sink with a key, or of a scan that ends. Endless scans judge their own positions.
fn table_of(node: &Node) -> Option<&TableInfo> {
    match &node.step {
        Step::Scan(source) if node.is_bounded => Some(&source.info),
        Step::Sink(sink) if !sink.info.primary_key.is_empty() => Some(&sink.info),
        _ => None,
    }
}

/// Too few bits to guess an option by.
fn place_of(table: &TableInfo) -> Option<u16> {
    let names = NAMES.map(|key| {
        table.options.get(key).map(|name| name.trim_start_matches("file://").trim_end_matches('/'))
    });
    names.iter().any(Option::is_some).then(|| stable_hash(&names[..]) as u16)
}

impl Plan {
    /// By the uids of their nodes.
    pub(super) fn places(&self) -> BTreeMap<String, u16> {
        let place = |((node, _), uid): (&(Node, _), &String)| Some((uid.clone(), place_of(table_of(node)?)?));
        self.nodes.iter().zip(&self.uids).filter_map(place).collect()
    }

    pub(super) fn moved_tables(&self, snapshot: &Snapshot) -> Vec<Verdict> {
        let verdict = |((node, _), uid): (&(Node, _), &String)| {
            let table = table_of(node)?;
            (place_of(table)? != *snapshot.plan.as_ref()?.places.get(uid)?).then_some(())?;
            let is_open = snapshot.operators.get(uid).is_some_and(|saved| !saved.had_finished);
            // The splits of files, topics and streams keep their names.
            let has = |key: &str| table.options.contains_key(key);
            let has_position = is_open && !has("path");
            let (is_refused, effect) = match node.step {
                Step::Sink(_) => (false, "lacks the rows from before the snapshot"),
                _ if is_open && (has("topic") || has("stream")) => return None,
                _ if has_position => {
                    (!self.settings.accepts_changed_query, "is read from the position in the former")
                }
                _ => (false, "is not read"),
            };
            let mut reason = format!(
                "the options of table '{}' name other data, which {effect}; unless that was only renamed, {START_ANEW}",
                table.name
            );
            if is_refused {
                reason += &format!("; if it was, {ACCEPT}");
            }
            let outcome = if is_refused { RestoreOutcome::Refused } else { RestoreOutcome::Kept };
            Some(Verdict { uid: uid.clone(), operator: describe(node), outcome, reason })
        };
        self.nodes.iter().zip(&self.uids).filter_map(verdict).collect()
    }
}
