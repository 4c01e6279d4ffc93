//! The metadata file of a table.

use std::collections::{BTreeMap, HashMap};

use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::{Kind, MAIN, PartitionField, PartitionSpec, Reference, Schema, Snapshot, Unknown};

/// Begins the keys of the properties in which writers note their last commit, as `MILLISECONDS:TEXT`.
pub const MARK_PREFIX: &str = "flott.last-commit.";

/// What a table is created from.
#[derive(Clone, Debug)]
pub struct NewTable {
    pub schema: Schema,
    pub spec: PartitionSpec,
    pub format_version: u8,
    pub properties: BTreeMap<String, String>,
    /// `None` leaves it to the catalog.
    pub location: Option<String>,
}

/// One version of a table. Its current schema and its default spec exist.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct TableMetadata {
    pub format_version: u8,
    /// Version 1 may lack it.
    #[serde(rename = "table-uuid", default, skip_serializing_if = "String::is_empty")]
    pub uuid: String,
    pub location: String,
    #[serde(default)]
    pub last_sequence_number: i64,
    pub last_updated_ms: i64,
    pub last_column_id: i32,
    pub schemas: Vec<Schema>,
    pub current_schema_id: i32,
    #[serde(rename = "partition-specs")]
    pub specs: Vec<PartitionSpec>,
    pub default_spec_id: i32,
    #[serde(default)]
    pub last_partition_id: i32,
    #[serde(default)]
    pub properties: BTreeMap<String, String>,
    #[serde(default)]
    pub snapshots: Vec<Snapshot>,
    #[serde(default)]
    pub refs: BTreeMap<String, Reference>,
    #[serde(default)]
    pub snapshot_log: Vec<SnapshotLog>,
    #[serde(default)]
    pub metadata_log: Vec<MetadataLog>,
    #[serde(flatten)]
    pub(super) unknown: Unknown,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SnapshotLog {
    pub snapshot_id: i64,
    pub timestamp_ms: i64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct MetadataLog {
    pub metadata_file: String,
    pub timestamp_ms: i64,
}

/// The lists of files of statistics, each of which belongs to a snapshot.
pub(super) const STATISTICS: [&str; 2] = ["statistics", "partition-statistics"];

fn damaged(why: impl std::fmt::Display) -> Error {
    Error::configuration(format!("it is not the metadata of an Iceberg table: {why}"))
}

impl TableMetadata {
    pub fn new(table: &NewTable, location: String, uuid: String, now_ms: i64) -> Self {
        let mut metadata = TableMetadata {
            format_version: table.format_version,
            uuid,
            location,
            last_updated_ms: now_ms,
            last_column_id: table.schema.highest_id(),
            schemas: vec![table.schema.clone()],
            current_schema_id: table.schema.id,
            specs: vec![table.spec.clone()],
            default_spec_id: table.spec.id,
            properties: table.properties.clone(),
            ..TableMetadata::default()
        };
        metadata.fill_in();
        metadata
    }

    pub fn parse(bytes: &[u8]) -> Result<Self> {
        Self::from_json(serde_json::from_slice(bytes).map_err(damaged)?)
    }

    pub fn from_json(json: Json) -> Result<Self> {
        let Json::Object(mut json) = json else { return Err(damaged("it is not an object")) };
        json.retain(|_, value| !value.is_null());
        if let Some(version @ (0 | 4..)) = json.get("format-version").and_then(Json::as_u64) {
            let refusal = format!("the table has format version {version}; versions 1 to 3 can be read");
            return Err(Error::configuration(refusal));
        }
        if let Some(schema) = json.remove("schema").filter(|_| !json.contains_key("schemas")) {
            json.insert("current-schema-id".into(), schema.get("schema-id").cloned().unwrap_or(0.into()));
            json.insert("schemas".into(), json!([schema]));
        }
        if let Some(fields) = json.remove("partition-spec").filter(|_| !json.contains_key("partition-specs"))
        {
            json.insert("default-spec-id".into(), 0.into());
            json.insert("partition-specs".into(), json!([{"spec-id": 0, "fields": fields}]));
        }
        let current = json.remove("current-snapshot-id").and_then(|id| id.as_i64()).filter(|id| *id != -1);
        let mut metadata: Self = serde_json::from_value(json.into()).map_err(damaged)?;
        if let Some(id) = current {
            metadata.refs.entry(MAIN.into()).or_insert_with(|| Reference::branch(id));
        }
        metadata.fill_in();
        metadata.schema_by_id(metadata.current_schema_id).ok_or_else(|| damaged("its schema is missing"))?;
        metadata.spec_by_id(metadata.default_spec_id)?;
        // Without this, such a table would seem empty.
        if let Some((name, _)) = metadata.refs.iter().find(|(name, _)| metadata.head(name).is_none()) {
            return Err(damaged(format!("the snapshot of '{name}' is missing")));
        }
        Ok(metadata)
    }

    /// Adds what version 2 requires and version 1 may lack.
    pub(super) fn fill_in(&mut self) {
        self.last_partition_id = self.last_partition_id.max(PartitionField::FIRST_ID - 1);
        for spec in &mut self.specs {
            for (id, field) in (PartitionField::FIRST_ID..).zip(&mut spec.fields) {
                if field.field_id == 0 {
                    field.field_id = id;
                }
                self.last_partition_id = self.last_partition_id.max(field.field_id);
            }
        }
        self.unknown.entry("sort-orders").or_insert_with(|| json!([{"order-id": 0, "fields": []}]));
        self.unknown.entry("default-sort-order-id").or_insert(0.into());
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let mut json = json!(self);
        json["current-snapshot-id"] = self.refs.get(MAIN).map_or(-1, |main| main.snapshot_id).into();
        if let (1, Some(object)) = (self.format_version, json.as_object_mut()) {
            object.remove("last-sequence-number");
            object.insert("schema".into(), json!(self.schema()));
            object.insert("partition-spec".into(), json!(self.spec().fields));
        }
        json.to_string().into_bytes()
    }

    pub fn schema(&self) -> &Schema {
        self.schema_by_id(self.current_schema_id).expect("checked when the metadata was made")
    }

    pub fn schema_by_id(&self, id: i32) -> Option<&Schema> {
        self.schemas.iter().find(|schema| schema.id == id)
    }

    /// The spec of new files.
    pub fn spec(&self) -> &PartitionSpec {
        self.spec_by_id(self.default_spec_id).expect("checked when the metadata was made")
    }

    pub fn spec_by_id(&self, id: i32) -> Result<&PartitionSpec> {
        let found = self.specs.iter().find(|spec| spec.id == id);
        found.ok_or_else(|| damaged(format!("its partition spec {id} is missing")))
    }

    /// The types of a spec's values. [`Kind::Other`] stands for one that is not known.
    pub fn partition_kinds(&self, spec: &PartitionSpec) -> Vec<Kind> {
        let kind = |field: &PartitionField| {
            // The column of an earlier spec may have been dropped.
            let mut schemas = [self.schema()].into_iter().chain(self.schemas.iter().rev());
            let source = schemas.find_map(|schema| schema.field(field.source_id));
            field.transform.result(source.map_or(&Kind::Other("unknown".into()), |source| &source.kind))
        };
        spec.fields.iter().map(kind).collect()
    }

    pub fn snapshot(&self, id: i64) -> Option<&Snapshot> {
        self.snapshots.iter().rev().find(|snapshot| snapshot.id == id)
    }

    /// The snapshot of a branch or tag.
    pub fn head(&self, name: &str) -> Option<&Snapshot> {
        self.snapshot(self.refs.get(name)?.snapshot_id)
    }

    /// The snapshot that was current at that time, unless it has expired.
    pub fn snapshot_at(&self, time_ms: i64) -> Option<&Snapshot> {
        self.snapshot(self.snapshot_log.iter().rfind(|entry| entry.timestamp_ms <= time_ms)?.snapshot_id)
    }

    /// The snapshot, its parent, and so on, until one has expired.
    pub fn ancestors(&self, id: i64) -> impl Iterator<Item = &Snapshot> {
        let mut by_id: HashMap<i64, &Snapshot> = self.snapshots.iter().map(|one| (one.id, one)).collect();
        std::iter::successors(by_id.remove(&id), move |snapshot| by_id.remove(&snapshot.parent_id?))
    }

    /// All snapshots after `base` up to `head`, the oldest first. `None` is the empty table. `base` itself may have expired.
    pub fn since(&self, base: Option<i64>, head: i64) -> Result<Vec<&Snapshot>> {
        let mut found: Vec<_> =
            self.ancestors(head).take_while(|snapshot| Some(snapshot.id) != base).collect();
        let oldest = found.last();
        if oldest.map_or(Some(head), |oldest| oldest.parent_id) != base
            || oldest.is_some_and(|one| one.is_cut_off())
        {
            let base = base.map_or("the table's creation".into(), |id| format!("snapshot {id}"));
            return Err(Error::configuration(format!(
                "the history from {base} to snapshot {head} is incomplete: snapshots have expired, or the table was rolled back"
            )));
        }
        found.reverse();
        Ok(found)
    }

    pub fn property(&self, key: &str) -> Option<&str> {
        self.properties.get(key).map(String::as_str)
    }

    /// A property that is a count, a size or a time.
    pub fn number(&self, key: &str, default: u64) -> Result<u64> {
        let Some(text) = self.property(key) else { return Ok(default) };
        text.trim().parse().map_err(|_| {
            Error::configuration(format!(
                "the table property '{key}' is '{text}', but must be a whole number"
            ))
        })
    }

    pub fn flag(&self, key: &str, default: bool) -> bool {
        self.property(key).map_or(default, |text| text.eq_ignore_ascii_case("true"))
    }

    /// What `writer` noted with its last commit. It outlasts the snapshot.
    pub fn mark(&self, writer: &str) -> Option<&str> {
        Some(self.property(&format!("{MARK_PREFIX}{writer}"))?.split_once(':')?.1)
    }

    /// The folder of new data files.
    pub fn data_location(&self) -> String {
        self.folder(&["write.data.path", "write.folder-storage.path"], "data")
    }

    /// The folder of new manifests.
    pub fn metadata_location(&self) -> String {
        self.folder(&["write.metadata.path"], "metadata")
    }

    fn folder(&self, keys: &[&str], name: &str) -> String {
        match keys.iter().find_map(|key| self.property(key)) {
            Some(folder) => folder.trim_end_matches('/').into(),
            None => format!("{}/{name}", self.location.trim_end_matches('/')),
        }
    }

    pub fn statistics_files(&self) -> impl Iterator<Item = &str> {
        let lists = STATISTICS.into_iter().filter_map(|key| self.unknown.get(key)?.as_array());
        lists.flatten().filter_map(|file| file["statistics-path"].as_str())
    }

    /// The fields by which files are or were sorted.
    pub fn sorted_ids(&self) -> impl Iterator<Item = i32> {
        let orders = self.unknown.get("sort-orders").and_then(Json::as_array).into_iter().flatten();
        let fields = orders.filter_map(|order| order["fields"].as_array()).flatten();
        fields.filter_map(|field| field["source-id"].as_i64()?.try_into().ok())
    }

    /// Refuses a table whose rules for writers we do not follow.
    pub fn check_writable(&self) -> Result<()> {
        if self.format_version > 2 {
            let version = self.format_version;
            return Err(Error::configuration(format!(
                "the table has format version {version}, which can only be read"
            ))
            .with_remedy("write to a table with 'format-version' = '2'"));
        }
        match self.property("encryption.key-id") {
            Some(_) => Err(Error::unsupported("the table is encrypted, which is not supported")),
            None => Ok(()),
        }
    }
}
