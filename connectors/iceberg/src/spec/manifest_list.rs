//! Manifest lists: the manifests of one snapshot.

use std::cmp::Ordering;

use flott_schema::{Error, Result};

use super::avro::{self, Parsed, Record, Value, field, optional};
use super::{Datum, Snapshot};

/// A manifest, as a list describes it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ManifestFile {
    pub path: String,
    pub length: i64,
    pub spec_id: i32,
    /// It lists delete files, and no data files.
    pub has_deletes: bool,
    pub sequence_number: i64,
    /// The lowest of its live files.
    pub min_sequence_number: i64,
    pub added_snapshot_id: i64,
    /// Version 1 may lack them.
    pub counts: Option<Counts>,
    /// One for each field of the spec, or none.
    pub partitions: Vec<FieldSummary>,
    pub key_metadata: Option<Vec<u8>>,
}

/// Each array is in the order added, existing, deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Counts {
    pub files: [i64; 3],
    pub rows: [i64; 3],
}

/// The values of one partition field in a manifest.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FieldSummary {
    pub contains_null: bool,
    pub contains_nan: Option<bool>,
    pub lower: Option<Vec<u8>>,
    pub upper: Option<Vec<u8>>,
}

impl FieldSummary {
    pub(super) fn of<'a>(values: impl Iterator<Item = Option<&'a Datum>> + Clone) -> Self {
        let ordered = values.clone().flatten().filter(|value| !value.is_nan());
        let order = |one: &&Datum, other: &&Datum| one.compare(other).unwrap_or(Ordering::Equal);
        FieldSummary {
            contains_null: values.clone().any(|value| value.is_none()),
            contains_nan: Some(values.flatten().any(Datum::is_nan)),
            lower: ordered.clone().min_by(order).map(Datum::to_bytes),
            upper: ordered.max_by(order).map(Datum::to_bytes),
        }
    }
}

impl ManifestFile {
    /// False if all its entries are of deleted files.
    pub fn may_have_live_files(&self) -> bool {
        self.counts.is_none_or(|counts| counts.files[..2] != [0, 0])
    }
}

const FILES: [(i32, &str); 3] =
    [(504, "added_files_count"), (505, "existing_files_count"), (506, "deleted_files_count")];
const ROWS: [(i32, &str); 3] =
    [(512, "added_rows_count"), (513, "existing_rows_count"), (514, "deleted_rows_count")];

pub fn read_manifest_list(file: &[u8]) -> Result<Vec<ManifestFile>> {
    avro::read_file(file, manifest_of)
        .map_err(|why| Error::configuration(format!("the manifest list is damaged: {why}")))
}

fn manifest_of(record: Record<'_>) -> Parsed<ManifestFile> {
    let three = |ids: [(i32, &str); 3]| {
        let [added, existing, deleted] = ids.map(|(id, _)| record.long(id));
        Some([added?, existing?, deleted?])
    };
    let counts = three(FILES).zip(three(ROWS)).map(|(files, rows)| Counts { files, rows });
    let summary = |record: Record<'_>| {
        Ok(FieldSummary {
            contains_null: record.require(509, Record::boolean)?,
            contains_nan: record.boolean(518),
            lower: record.bytes(510),
            upper: record.bytes(511),
        })
    };
    Ok(ManifestFile {
        path: record.require(500, Record::string)?,
        length: record.require(501, Record::long)?,
        spec_id: record.require(502, Record::int)?,
        has_deletes: record.long(517).is_some_and(|content| content != 0),
        sequence_number: record.long(515).unwrap_or(0),
        min_sequence_number: record.long(516).unwrap_or(0),
        added_snapshot_id: record.require(503, Record::long)?,
        counts,
        partitions: record.items(507).map(Record).map(summary).collect::<Parsed<_>>()?,
        key_metadata: record.bytes(519),
    })
}

/// The list of `snapshot`. All manifests must have their counts.
pub fn write_manifest_list(version: u8, snapshot: &Snapshot, manifests: &[ManifestFile]) -> Result<Vec<u8>> {
    let summary = vec![
        field(509, "contains_null", "boolean"),
        optional(518, "contains_nan", "boolean"),
        optional(510, "lower_bound", "bytes"),
        optional(511, "upper_bound", "bytes"),
    ];
    let mut fields = vec![
        field(500, "manifest_path", "string"),
        field(501, "manifest_length", "long"),
        field(502, "partition_spec_id", "int"),
    ];
    let mut header = vec![
        ("format-version", version.to_string()),
        ("snapshot-id", snapshot.id.to_string()),
        ("parent-snapshot-id", snapshot.parent_id.map_or("null".into(), |id| id.to_string())),
    ];
    if version > 1 {
        fields.push(field(517, "content", "int"));
        fields.extend([field(515, "sequence_number", "long"), field(516, "min_sequence_number", "long")]);
        header.push(("sequence-number", snapshot.sequence_number.to_string()));
    }
    fields.push(field(503, "added_snapshot_id", "long"));
    fields.extend(FILES.map(|(id, name)| field(id, name, "int")));
    fields.extend(ROWS.map(|(id, name)| field(id, name, "long")));
    fields.push(optional(507, "partitions", avro::list(508, avro::record("r508", summary))));
    fields.push(optional(519, "key_metadata", "bytes"));
    let records = manifests.iter().map(record_of);
    avro::write_file(&avro::record("manifest_file", fields), &header, records).map_err(Error::internal)
}

fn record_of(manifest: &ManifestFile) -> Parsed<Value> {
    let bytes = |bytes: &Option<Vec<u8>>| bytes.clone().map_or(Value::Null, Value::Bytes);
    let summary = |summary: &FieldSummary| {
        avro::row([
            (509, summary.contains_null.into()),
            (518, summary.contains_nan.into()),
            (510, bytes(&summary.lower)),
            (511, bytes(&summary.upper)),
        ])
    };
    let counts = manifest.counts.ok_or("a manifest lacks its counts")?;
    let counts = FILES.into_iter().zip(counts.files).chain(ROWS.into_iter().zip(counts.rows));
    let fields = [
        (500, avro::text(&manifest.path)),
        (501, manifest.length.into()),
        (502, manifest.spec_id.into()),
        (517, Value::Int(manifest.has_deletes.into())),
        (515, manifest.sequence_number.into()),
        (516, manifest.min_sequence_number.into()),
        (503, manifest.added_snapshot_id.into()),
        (507, Value::List(manifest.partitions.iter().map(summary).collect())),
        (519, bytes(&manifest.key_metadata)),
    ];
    Ok(avro::row(fields.into_iter().chain(counts.map(|((id, _), count)| (id, count.into())))))
}
