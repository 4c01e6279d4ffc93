//! Snapshots, and the branches and tags that name them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Unknown;

/// The branch that readers see by default.
pub const MAIN: &str = "main";

/// The state of a table after a commit.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Snapshot {
    #[serde(rename = "snapshot-id")]
    pub id: i64,
    #[serde(rename = "parent-snapshot-id", default, skip_serializing_if = "Option::is_none")]
    pub parent_id: Option<i64>,
    /// 0 in version 1.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub sequence_number: i64,
    pub timestamp_ms: i64,
    /// Empty in the earliest tables, which list their manifests in the snapshot.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub manifest_list: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub summary: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema_id: Option<i32>,
    #[serde(flatten)]
    pub unknown: Unknown,
}

fn is_zero(number: &i64) -> bool {
    *number == 0
}

impl Snapshot {
    /// `append`, `replace`, `overwrite` or `delete`. If the writer did not say, anything may have happened: `overwrite`.
    pub fn operation(&self) -> &str {
        self.summary.get("operation").map_or("overwrite", String::as_str)
    }

    /// Whether files preceded it although it names no parent. pyiceberg removes the id of a parent that expires.
    pub fn is_cut_off(&self) -> bool {
        let count = |key: &str| self.summary.get(key)?.parse::<u64>().ok();
        let has_past = count("total-data-files").map_or(self.sequence_number > 1, |total| {
            total > count("added-data-files").unwrap_or(0) || count("deleted-data-files") > Some(0)
        });
        self.parent_id.is_none() && has_past
    }
}

/// A branch or a tag.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Reference {
    pub snapshot_id: i64,
    #[serde(rename = "type")]
    kind: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_snapshots_to_keep: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_snapshot_age_ms: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_ref_age_ms: Option<i64>,
    #[serde(flatten)]
    unknown: Unknown,
}

impl Reference {
    pub fn branch(snapshot_id: i64) -> Self {
        Reference { snapshot_id, kind: "branch".into(), ..Reference::default() }
    }

    pub fn is_branch(&self) -> bool {
        self.kind.eq_ignore_ascii_case("branch")
    }
}
