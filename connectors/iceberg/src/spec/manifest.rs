//! Manifests: lists of data files, or of delete files.

use std::collections::{BTreeMap, HashSet};

use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::avro::{self, Parsed, Record, Value, field, optional};
use super::datum::spare_bytes;
use super::{Counts, Datum, FieldSummary, Kind, ManifestFile, PartitionSpec, TableMetadata};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Content {
    #[default]
    Data,
    PositionDeletes,
    EqualityDeletes,
}

/// A file of rows or of deletes. The maps are by field id. Sinks keep it in their state, so its fields stay as they are.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct DataFile {
    pub content: Content,
    pub path: String,
    /// `PARQUET`, `ORC`, `AVRO` or `PUFFIN`.
    pub format: String,
    pub spec_id: i32,
    pub partition: Vec<Option<Datum>>,
    pub record_count: i64,
    pub file_size: i64,
    pub column_sizes: BTreeMap<i32, i64>,
    pub value_counts: BTreeMap<i32, i64>,
    pub null_counts: BTreeMap<i32, i64>,
    pub nan_counts: BTreeMap<i32, i64>,
    pub lower_bounds: BTreeMap<i32, Vec<u8>>,
    pub upper_bounds: BTreeMap<i32, Vec<u8>>,
    /// Set if the file is encrypted.
    pub key_metadata: Option<Vec<u8>>,
    pub split_offsets: Vec<i64>,
    pub equality_ids: Vec<i32>,
    pub sort_order_id: Option<i32>,
    /// The one data file that all its position deletes are for.
    pub referenced_data_file: Option<String>,
    /// Where a deletion vector is in its Puffin file.
    pub content_offset: Option<i64>,
    pub content_size: Option<i64>,
}

/// What the snapshot that wrote the manifest did with a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    Existing,
    Added,
    Deleted,
}

/// A file in a manifest, with all that it inherits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ManifestEntry {
    pub status: Status,
    /// The snapshot that added the file, or deleted it.
    pub snapshot_id: i64,
    /// The age of its rows, which decides what deletes apply.
    pub sequence_number: i64,
    /// That of the commit which added the file. Early writers did not keep it.
    pub file_sequence_number: Option<i64>,
    pub file: DataFile,
}

/// The id and name of each map of a file, with the id of its key. The value has the next id.
const COUNTS: [(i32, &str, i32); 4] = [
    (108, "column_sizes", 117),
    (109, "value_counts", 119),
    (110, "null_value_counts", 121),
    (137, "nan_value_counts", 138),
];
const BOUNDS: [(i32, &str, i32); 2] = [(125, "lower_bounds", 126), (128, "upper_bounds", 129)];
/// Version 1 requires a block size, which no reader uses.
const BLOCK_SIZE: i64 = 64 << 20;

pub fn read_manifest(
    file: &[u8],
    manifest: &ManifestFile,
    table: &TableMetadata,
) -> Result<Vec<ManifestEntry>> {
    let spec = table.spec_by_id(manifest.spec_id)?;
    let kinds = table.partition_kinds(spec);
    let entry = |record: Record<'_>| {
        let status = match record.require(0, Record::long)? {
            0 => Status::Existing,
            1 => Status::Added,
            2 => Status::Deleted,
            other => return Err(format!("an entry has the status {other}")),
        };
        let inherited =
            (status == Status::Added || manifest.sequence_number == 0).then_some(manifest.sequence_number);
        let sequence_number = record.long(3).or(inherited);
        Ok(ManifestEntry {
            status,
            snapshot_id: record.long(1).unwrap_or(manifest.added_snapshot_id),
            sequence_number: (sequence_number.or((status == Status::Deleted).then_some(0)))
                .ok_or("an existing file lacks its sequence number")?,
            file_sequence_number: record.long(4).or(inherited),
            file: file_of(Record(record.require(2, Record::field)?), spec, &kinds)?,
        })
    };
    let entries = avro::read_file(file, entry).and_then(|entries| {
        // A file that is cut off after a block is still valid Avro.
        let listed =
            manifest.counts.map_or(0, |counts| counts.files.into_iter().fold(0, i64::saturating_add));
        let is_whole = entries.len() as i64 >= listed;
        is_whole.then_some(entries).ok_or(format!("it has fewer than its {listed} entries"))
    });
    entries.map_err(|why| Error::configuration(format!("the manifest is damaged: {why}")))
}

fn map_of<'a, T>(
    record: Record<'a>,
    map: (i32, &str, i32),
    read: fn(Record<'a>, i32) -> Option<T>,
) -> BTreeMap<i32, T> {
    record
        .items(map.0)
        .map(Record)
        .filter_map(|pair| Some((pair.int(map.2)?, read(pair, map.2 + 1)?)))
        .collect()
}

fn file_of(record: Record<'_>, spec: &PartitionSpec, kinds: &[Kind]) -> Parsed<DataFile> {
    let [column_sizes, value_counts, null_counts, nan_counts] =
        COUNTS.map(|map| map_of(record, map, Record::long));
    let [lower_bounds, upper_bounds] = BOUNDS.map(|map| map_of(record, map, Record::bytes));
    Ok(DataFile {
        content: match record.long(134) {
            None | Some(0) => Content::Data,
            Some(1) => Content::PositionDeletes,
            Some(2) => Content::EqualityDeletes,
            Some(other) => return Err(format!("a file has the content {other}")),
        },
        path: record.require(100, Record::string)?,
        format: record.require(101, Record::string)?.to_ascii_uppercase(),
        spec_id: spec.id,
        partition: partition_of(Record(record.field(102).unwrap_or(&Value::Null)), spec, kinds)?,
        record_count: record.require(103, Record::long)?,
        file_size: record.require(104, Record::long)?,
        column_sizes,
        value_counts,
        null_counts,
        nan_counts,
        lower_bounds,
        upper_bounds,
        key_metadata: record.bytes(131),
        split_offsets: record.items(132).filter_map(Value::as_i64).collect(),
        equality_ids: record.items(135).filter_map(|id| i32::try_from(id.as_i64()?).ok()).collect(),
        sort_order_id: record.int(140),
        referenced_data_file: record.string(143),
        content_offset: record.long(144),
        content_size: record.long(145),
    })
}

fn partition_of(record: Record<'_>, spec: &PartitionSpec, kinds: &[Kind]) -> Parsed<Vec<Option<Datum>>> {
    let values = record.0.as_record().map(|fields| fields.values()).unwrap_or_default();
    let datum = |(at, kind): (usize, &Kind)| {
        let field = &spec.fields[at];
        // Before partition fields had ids, their order counted.
        let by_order = || values.get(at).filter(|_| values.len() == kinds.len());
        let found = record.field(field.field_id).or_else(by_order);
        let wrong = || format!("the partition field '{}' is missing, or not of the type {kind}", field.name);
        let datum = match (found.ok_or_else(wrong)?, kind) {
            (Value::Null, _) => return Ok(None),
            (Value::Bool(value), Kind::Boolean | Kind::Other(_)) => Some(Datum::Boolean(*value)),
            (Value::Int(number), Kind::Int | Kind::Date) => i32::try_from(*number).ok().map(Datum::Int),
            (Value::Int(number), Kind::Other(_)) => Some(Datum::Long(*number)),
            (Value::Int(number), _) => {
                Datum::from_bytes(kind, &number.to_le_bytes()).filter(|datum| matches!(datum, Datum::Long(_)))
            }
            (Value::Float(number), Kind::Float) => Some(Datum::Float(*number)),
            (Value::Float(number), Kind::Double | Kind::Other(_)) => Some(Datum::Double((*number).into())),
            (Value::Double(number), Kind::Double | Kind::Other(_)) => Some(Datum::Double(*number)),
            (Value::Bytes(bytes), Kind::Other(_)) => Some(Datum::Bytes(bytes.clone())),
            (Value::Bytes(text), Kind::Uuid) if text.len() != 16 => {
                uuid::Uuid::try_parse_ascii(text).ok().map(|uuid| Datum::Bytes(uuid.into()))
            }
            (Value::Bytes(bytes), _) => Datum::from_bytes(kind, bytes),
            _ => None,
        };
        datum.map(Some).ok_or_else(wrong)
    };
    kinds.iter().enumerate().map(datum).collect()
}

/// Writes the entries, which are of one spec and either all of data or all of deletes. `manifest` has the path, the
/// snapshot and its sequence number; the rest of it is filled in.
pub fn write_manifest(
    entries: &[ManifestEntry],
    manifest: &mut ManifestFile,
    table: &TableMetadata,
) -> Result<Vec<u8>> {
    let first = &entries.first().ok_or_else(|| Error::internal("a manifest has no entries"))?.file;
    let (version, spec) = (table.format_version, table.spec_by_id(first.spec_id)?);
    let kinds = table.partition_kinds(spec);
    let has_deletes = first.content != Content::Data;
    if has_deletes && version == 1 {
        let remedy = "ALTER TABLE ... SET ('format-version' = '2')";
        return Err(Error::configuration(format!("a table of format version 1 has no deletes; {remedy}")));
    }
    let mut header = vec![
        ("schema", json!(schema_for(spec, table)).to_string()),
        ("partition-spec", json!(spec.fields).to_string()),
        ("partition-spec-id", spec.id.to_string()),
        ("format-version", version.to_string()),
        ("schema-id", schema_for(spec, table).id.to_string()),
    ];
    header.extend((version > 1).then(|| ("content", if has_deletes { "deletes" } else { "data" }.into())));
    let records = entries.iter().map(|entry| record_of(entry, spec, &kinds));
    let file =
        entry_schema(version, spec, &kinds).and_then(|schema| avro::write_file(&schema, &header, records));
    let file = file.map_err(|why| Error::configuration(format!("a manifest cannot be written: {why}")))?;

    let mut counts = Counts::default();
    for entry in entries {
        let at = [1, 0, 2][entry.status as usize];
        counts.files[at] += 1;
        counts.rows[at] = counts.rows[at].saturating_add(entry.file.record_count);
    }
    let live = entries.iter().filter(|entry| entry.status != Status::Deleted);
    let summary = |(at, kind): (usize, &Kind)| {
        let values: Vec<_> =
            entries.iter().map(|entry| widened(entry.file.partition[at].as_ref(), kind)).collect();
        FieldSummary::of(values.iter().map(Option::as_ref))
    };
    *manifest = ManifestFile {
        length: file.len() as i64,
        spec_id: spec.id,
        has_deletes,
        min_sequence_number: live
            .map(|entry| entry.sequence_number)
            .min()
            .unwrap_or(manifest.sequence_number),
        counts: Some(counts),
        partitions: kinds.iter().enumerate().map(summary).collect(),
        ..std::mem::take(manifest)
    };
    Ok(file)
}

/// Readers bind the spec to the schema in the header, so that must have its columns.
fn schema_for<'a>(spec: &PartitionSpec, table: &'a TableMetadata) -> &'a super::Schema {
    let mut schemas = [table.schema()].into_iter().chain(table.schemas.iter().rev());
    let found =
        schemas.find(|schema| spec.fields.iter().all(|field| schema.field(field.source_id).is_some()));
    found.unwrap_or(table.schema())
}

/// A column may have been widened since the file was written.
fn widened(value: Option<&Datum>, kind: &Kind) -> Option<Datum> {
    Some(match (value?, kind) {
        (Datum::Int(number), Kind::Long) => Datum::Long((*number).into()),
        (Datum::Float(number), Kind::Double) => Datum::Double((*number).into()),
        (value, _) => value.clone(),
    })
}

fn entry_schema(version: u8, spec: &PartitionSpec, kinds: &[Kind]) -> Parsed<Json> {
    let (mut partition, mut names) = (Vec::new(), HashSet::new());
    for (part, kind) in spec.fields.iter().zip(kinds) {
        let mut name = avro_name(&part.name);
        while !names.insert(name.clone()) {
            name.push('_');
        }
        let kind =
            avro_type(kind, part.field_id).ok_or(format!("the partition field '{}' is {kind}", part.name))?;
        partition.push(optional(part.field_id, &name, kind));
    }
    let map = |(id, name, key): (i32, &str, i32), values: &str| {
        let pair = vec![field(key, "key", "int"), field(key + 1, "value", values)];
        let items = avro::record(&format!("k{key}_v{}", key + 1), pair);
        optional(id, name, json!({"type": "array", "logicalType": "map", "items": items}))
    };
    let mut file = Vec::from_iter((version > 1).then(|| field(134, "content", "int")));
    file.extend([
        field(100, "file_path", "string"),
        field(101, "file_format", "string"),
        field(102, "partition", avro::record("r102", partition)),
        field(103, "record_count", "long"),
        field(104, "file_size_in_bytes", "long"),
    ]);
    file.extend((version == 1).then(|| field(105, "block_size_in_bytes", "long")));
    file.extend(COUNTS.map(|counts| map(counts, "long")));
    file.extend(BOUNDS.map(|bounds| map(bounds, "bytes")));
    file.extend([
        optional(131, "key_metadata", "bytes"),
        optional(132, "split_offsets", avro::list(133, "long")),
    ]);
    file.extend((version > 1).then(|| optional(135, "equality_ids", avro::list(136, "int"))));
    file.push(optional(140, "sort_order_id", "int"));
    file.extend((version > 1).then(|| optional(143, "referenced_data_file", "string")));
    let mut entry = vec![field(0, "status", "int")];
    match version {
        1 => entry.push(field(1, "snapshot_id", "long")),
        _ => entry.extend(
            [(1, "snapshot_id"), (3, "sequence_number"), (4, "file_sequence_number")]
                .map(|(id, name)| optional(id, name, "long")),
        ),
    }
    entry.push(field(2, "data_file", avro::record("r2", file)));
    Ok(avro::record("manifest_entry", entry))
}

/// Avro allows only ASCII letters, digits and `_`.
fn avro_name(name: &str) -> String {
    let letter = |(at, letter): (usize, char)| match letter {
        '0'..='9' if at == 0 => format!("_{letter}"),
        'a'..='z' | 'A'..='Z' | '0'..='9' | '_' => letter.into(),
        _ => format!("_x{:X}", u32::from(letter)),
    };
    name.chars().enumerate().map(letter).collect()
}

fn decimal_bytes(precision: u8) -> usize {
    16 - spare_bytes(10i128.pow(precision.into()) - 1)
}

fn avro_type(kind: &Kind, id: i32) -> Option<Json> {
    let fixed = |size: usize| json!({"type": "fixed", "name": format!("fixed_{id}"), "size": size});
    Some(match kind {
        Kind::Boolean | Kind::Int | Kind::Long | Kind::Float | Kind::Double | Kind::String => json!(kind),
        Kind::Binary => "bytes".into(),
        Kind::Date => json!({"type": "int", "logicalType": "date"}),
        Kind::Time => json!({"type": "long", "logicalType": "time-micros"}),
        Kind::Timestamp | Kind::TimestampTz => {
            json!({"type": "long", "logicalType": "timestamp-micros", "adjust-to-utc": *kind == Kind::TimestampTz})
        }
        Kind::Fixed(length) => fixed(*length as usize),
        Kind::Uuid => {
            json!({"type": "fixed", "name": format!("uuid_{id}"), "size": 16, "logicalType": "uuid"})
        }
        Kind::Decimal(precision, scale) => json!({
            "type": "fixed", "name": format!("decimal_{id}"), "size": decimal_bytes(*precision),
            "logicalType": "decimal", "precision": precision, "scale": scale,
        }),
        _ => return None,
    })
}

fn partition_value(value: Option<&Datum>, kind: &Kind) -> Parsed<Value> {
    let Some(value) = widened(value, kind) else { return Ok(Value::Null) };
    Ok(match (value, kind) {
        (Datum::Boolean(value), Kind::Boolean) => Value::Bool(value),
        (Datum::Int(number), Kind::Int | Kind::Date) => Value::Int(number.into()),
        (Datum::Long(number), Kind::Long | Kind::Time | Kind::Timestamp | Kind::TimestampTz) => {
            Value::Int(number)
        }
        (Datum::Float(number), Kind::Float) => Value::Float(number),
        (Datum::Double(number), Kind::Double) => Value::Double(number),
        (Datum::String(text), Kind::String) => Value::Bytes(text.into()),
        (Datum::Bytes(bytes), Kind::Binary) => Value::Bytes(bytes),
        (Datum::Bytes(bytes), Kind::Uuid) if bytes.len() == 16 => Value::Bytes(bytes),
        (Datum::Bytes(bytes), Kind::Fixed(length)) if bytes.len() == *length as usize => Value::Bytes(bytes),
        (Datum::Decimal(number), Kind::Decimal(precision, _))
            if 16 - spare_bytes(number) <= decimal_bytes(*precision) =>
        {
            Value::Bytes(number.to_be_bytes()[16 - decimal_bytes(*precision)..].into())
        }
        (value, _) => return Err(format!("the partition value {value:?} is not of the type {kind}")),
    })
}

/// Has the fields of all format versions.
fn record_of(entry: &ManifestEntry, spec: &PartitionSpec, kinds: &[Kind]) -> Parsed<Value> {
    let file = &entry.file;
    if file.partition.len() != kinds.len() {
        return Err(format!("the partition of {} does not match its spec", file.path));
    }
    let list = |items: Vec<Value>| if items.is_empty() { Value::Null } else { Value::List(items) };
    let partition = spec.fields.iter().zip(&file.partition).zip(kinds);
    let partition =
        partition.map(|((field, value), kind)| Ok((field.field_id, partition_value(value.as_ref(), kind)?)));
    let mut fields = vec![
        (134, Value::Int(file.content as i64)),
        (100, avro::text(&file.path)),
        (101, avro::text(&file.format)),
        (102, avro::row(partition.collect::<Parsed<Vec<_>>>()?)),
        (103, file.record_count.into()),
        (104, file.file_size.into()),
        (105, BLOCK_SIZE.into()),
        (131, file.key_metadata.clone().map(Value::Bytes).into()),
        (132, list(file.split_offsets.iter().copied().map(Value::from).collect())),
        (135, list(file.equality_ids.iter().copied().map(Value::from).collect())),
        (140, file.sort_order_id.into()),
        (143, file.referenced_data_file.as_deref().map(avro::text).into()),
    ];
    let counts = [&file.column_sizes, &file.value_counts, &file.null_counts, &file.nan_counts];
    for ((id, _, key), counts) in COUNTS.into_iter().zip(counts) {
        fields.push((id, list(avro::pairs(key, counts.iter().map(|(id, count)| (*id, Value::Int(*count)))))));
    }
    for ((id, _, key), bounds) in BOUNDS.into_iter().zip([&file.lower_bounds, &file.upper_bounds]) {
        let bounds = bounds.iter().map(|(id, bound)| (*id, Value::Bytes(bound.clone())));
        fields.push((id, list(avro::pairs(key, bounds))));
    }
    // As other writers do, a new file inherits the number of its commit.
    let is_new = entry.status == Status::Added;
    let inherits = is_new && entry.file_sequence_number == Some(entry.sequence_number);
    Ok(avro::row([
        (0, Value::Int(entry.status as i64)),
        (1, entry.snapshot_id.into()),
        (3, (!inherits).then_some(entry.sequence_number).into()),
        (4, entry.file_sequence_number.filter(|_| !is_new).into()),
        (2, avro::row(fields)),
    ]))
}
