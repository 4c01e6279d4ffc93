//! Tests of the format, with the examples of Iceberg's specification.

use flott_avro::AvroCodec;
use flott_avro::container::{Header, read_block, write_block};
use proptest::prelude::*;
use serde_json::{Value as Json, json};

use super::*;

fn text(text: &str) -> Datum {
    Datum::String(text.into())
}

#[test]
fn hashes_are_those_of_the_specification() {
    let micros = 1_510_871_468_000_000;
    let uuid = uuid::Uuid::parse_str("f79c3e09-677c-4bbd-a479-3f349cb785e7").unwrap();
    for (kind, value, hash) in [
        (Kind::Int, Datum::Int(34), 2017239379),
        (Kind::Long, Datum::Long(34), 2017239379),
        (Kind::Decimal(4, 2), Datum::Decimal(1420), -500754589),
        (Kind::Date, Datum::Int(17486), -653330422),
        (Kind::Time, Datum::Long(81_068_000_000), -662762989),
        (Kind::Timestamp, Datum::Long(micros), -2047944441),
        (Kind::TimestampTz, Datum::Long(micros + 1), -1207196810),
        (Kind::TimestampNs, Datum::Long(micros * 1000 + 1001), -1207196810),
        (Kind::String, text("iceberg"), 1210000089),
        (Kind::Uuid, Datum::Bytes(uuid.into()), 1488055340),
        (Kind::Binary, Datum::Bytes(vec![0, 1, 2, 3]), -188683207),
    ] {
        assert_eq!(transform::hash(&kind, &value), Some(hash as u32), "{kind}");
        let bucket = Transform::Bucket(100).apply(&kind, &value).unwrap();
        assert_eq!(bucket, Some(Datum::Int((hash & i32::MAX) % 100)));
    }
}

#[test]
fn transforms_round_down_also_before_1970() {
    for (name, kind, value, wanted, folder) in [
        ("truncate[10]", Kind::Int, Datum::Int(-1), Datum::Int(-10), "-10"),
        ("truncate[50]", Kind::Decimal(4, 2), Datum::Decimal(-1), Datum::Decimal(-50), "-0.50"),
        ("truncate[2]", Kind::String, text("冰/山"), text("冰/"), "%E5%86%B0%2F"),
        ("year", Kind::Date, Datum::Int(-1), Datum::Int(-1), "1969"),
        ("month", Kind::Date, Datum::Int(11_016), Datum::Int(361), "2000-02"),
        ("month", Kind::Timestamp, Datum::Long(-1), Datum::Int(-1), "1969-12"),
        ("day", Kind::TimestampTz, Datum::Long(-1), Datum::Int(-1), "1969-12-31"),
        ("hour", Kind::Timestamp, Datum::Long(-1), Datum::Int(-1), "1969-12-31-23"),
    ] {
        let transform = Transform::from(name.to_string());
        let found = transform.apply(&kind, &value).unwrap();
        assert_eq!((transform.to_string().as_str(), found.as_ref()), (name, Some(&wanted)));
        let kinds = [transform.result(&kind)];
        let spec = PartitionSpec { id: 0, fields: vec![PartitionField::new(1, 1000, "p", transform)] };
        assert_eq!(spec.path(&kinds, &[found]), format!("p={folder}"));
    }
    assert!(matches!(Transform::from("bucket[0]".to_string()), Transform::Unknown(_)));
}

/// As the first releases of Iceberg wrote it.
fn earliest() -> Json {
    json!({
        "format-version": 1, "location": "/t", "last-updated-ms": 5, "last-column-id": 1, "future": {"a": [1]},
        "schema": {"type": "struct", "fields": [{"id": 1, "name": "x", "required": true, "type": "long", "more": 1}]},
        "partition-spec": [{"name": "x", "transform": "identity", "source-id": 1}],
        "current-snapshot-id": 7, "properties": null,
        "snapshots": [{"snapshot-id": 7, "timestamp-ms": 5, "manifest-list": "/t/list", "other": true}],
    })
}

#[test]
fn a_snapshot_whose_parent_was_removed_does_not_follow_the_empty_table() {
    for (summary, sequence_number, is_first) in [
        (json!({"added-data-files": "2", "total-data-files": "2"}), 3, true),
        (json!({"total-data-files": "0"}), 1, true),
        (json!({}), 1, true),
        (json!({"added-data-files": "1", "total-data-files": "3"}), 0, false),
        (json!({"added-data-files": "1", "deleted-data-files": "2", "total-data-files": "1"}), 3, false),
        (json!({}), 3, false),
    ] {
        let mut table = earliest();
        table["current-snapshot-id"] = json!(7);
        table["snapshots"] = json!([{"snapshot-id": 7, "timestamp-ms": 1, "manifest-list": "list",
            "sequence-number": sequence_number, "summary": summary}]);
        let table = TableMetadata::from_json(table).unwrap();
        assert_eq!(table.since(None, 7).is_ok(), is_first, "{summary}");
        assert!(table.since(Some(7), 7).unwrap().is_empty());
    }
}

#[test]
fn early_metadata_is_completed_and_unknown_members_are_kept() {
    let metadata = TableMetadata::from_json(earliest()).unwrap();
    assert_eq!((metadata.head(MAIN).unwrap().id, metadata.spec().fields[0].field_id), (7, 1000));
    let written: Json = serde_json::from_slice(&metadata.to_bytes()).unwrap();
    for path in ["/future", "/schema/fields", "/snapshots", "/current-snapshot-id"] {
        assert_eq!(written.pointer(path), earliest().pointer(path), "{path}");
    }
    assert_eq!(TableMetadata::from_json(written).unwrap(), metadata);

    let with = |key: &str, value: i32| {
        let mut json = earliest();
        json[key] = value.into();
        TableMetadata::from_json(json)
    };
    assert!(with("current-snapshot-id", -1).unwrap().head(MAIN).is_none());
    assert!(with("current-snapshot-id", 8).unwrap_err().message().contains("snapshot of 'main' is missing"));
    assert!(with("format-version", 4).unwrap_err().message().contains("format version 4"));
    assert!(
        with("format-version", 3)
            .unwrap()
            .check_writable()
            .unwrap_err()
            .message()
            .contains("can only be read")
    );
}

/// A table that is partitioned by every type, and a manifest of it.
fn manifest(version: u8) -> (TableMetadata, ManifestFile, Vec<ManifestEntry>, Vec<u8>) {
    let values = [
        (Kind::Boolean, Datum::Boolean(true)),
        (Kind::Date, Datum::Int(-3)),
        (Kind::TimestampTz, Datum::Long(i64::MIN)),
        (Kind::Float, Datum::Float(f32::NAN)),
        (Kind::Double, Datum::Double(-0.0)),
        (Kind::Decimal(9, 2), Datum::Decimal(-129)),
        (Kind::Decimal(38, 0), Datum::Decimal(10i128.pow(38) - 1)),
        (Kind::String, text("冰\0")),
        (Kind::Uuid, Datum::Bytes(vec![7; 16])),
        (Kind::Fixed(2), Datum::Bytes(vec![0, 255])),
        (Kind::Binary, Datum::Bytes(Vec::new())),
    ];
    let fields: Vec<_> = (1..)
        .zip(&values)
        .map(|(id, one)| Field::new(id, &format!("{id} 列"), false, one.0.clone()))
        .collect();
    let parts =
        fields.iter().map(|one| PartitionField::new(one.id, 999 + one.id, &one.name, Transform::Identity));
    let spec = PartitionSpec { id: 0, fields: parts.collect() };
    let schema = Schema::new(0, fields, Vec::new());
    let new = NewTable { schema, spec, format_version: version, properties: [].into(), location: None };
    let table = TableMetadata::new(&new, "/t".into(), "u".into(), 0);
    let number = |number: i64| if version > 1 { number } else { 0 };
    let entry = |status, snapshot_id, age, partition| ManifestEntry {
        status,
        snapshot_id,
        sequence_number: number(age),
        file_sequence_number: Some(number(snapshot_id)),
        file: DataFile {
            path: "/t/f".into(),
            format: "PARQUET".into(),
            partition,
            record_count: 10,
            null_counts: [(1, 2)].into(),
            upper_bounds: [(2, vec![1, 0, 0, 0])].into(),
            split_offsets: vec![4],
            ..DataFile::default()
        },
    };
    let full: Vec<_> = values.into_iter().map(|value| Some(value.1)).collect();
    let entries = vec![
        entry(Status::Added, 9, 9, full.clone()),
        entry(Status::Added, 9, 5, vec![None; full.len()]),
        entry(Status::Existing, 4, 3, full.clone()),
        entry(Status::Deleted, 9, 1, full),
    ];
    let mut manifest =
        ManifestFile { added_snapshot_id: 9, sequence_number: number(9), ..ManifestFile::default() };
    let bytes = write_manifest(&entries, &mut manifest, &table).unwrap();
    (table, manifest, entries, bytes)
}

#[test]
fn manifests_and_their_lists_keep_every_value() {
    for version in [1, 2] {
        let (table, manifest, entries, bytes) = manifest(version);
        assert_eq!(read_manifest(&bytes, &manifest, &table).unwrap(), entries);
        assert_eq!(manifest.counts, Some(Counts { files: [2, 1, 1], rows: [20, 10, 10] }));
        assert_eq!(manifest.min_sequence_number, if version > 1 { 3 } else { 0 });
        let only_nan =
            FieldSummary { contains_null: true, contains_nan: Some(true), lower: None, upper: None };
        assert_eq!(
            (&manifest.partitions[3], &manifest.partitions[5].lower),
            (&only_nan, &Some(vec![0xff, 0x7f]))
        );
        let manifests = [manifest];
        let list = write_manifest_list(version, &Snapshot::default(), &manifests).unwrap();
        assert_eq!(read_manifest_list(&list).unwrap(), manifests);
    }
}

/// A manifest with a different value in every field that its version has, and its list.
fn full_manifest(version: u8) -> (TableMetadata, ManifestFile, Vec<ManifestEntry>, [Vec<u8>; 2]) {
    let (table, mut manifest, mut entries, _) = manifest(version);
    for ManifestEntry { file, .. } in &mut entries {
        (file.column_sizes, file.value_counts) = ([(1, 21), (2, 22)].into(), [(1, 23)].into());
        (file.nan_counts, file.lower_bounds) = ([(4, 24)].into(), [(8, vec![25])].into());
        (file.file_size, file.key_metadata, file.sort_order_id) = (26, Some(vec![27]), Some(28));
        if version > 1 {
            (file.content, file.equality_ids) = (Content::EqualityDeletes, vec![1, 2]);
            file.referenced_data_file = Some("/t/g".into());
        }
    }
    // Truncation can give a decimal one digit more than its type has.
    entries[0].file.partition[5] = Some(Datum::Decimal(-1_000_000_000));
    let bytes = write_manifest(&entries, &mut manifest, &table).unwrap();
    (manifest.path, manifest.length, manifest.key_metadata) = ("/t/m".into(), 29, Some(vec![30]));
    let list = write_manifest_list(version, &Snapshot::default(), std::slice::from_ref(&manifest)).unwrap();
    (table, manifest, entries, [bytes, list])
}

#[test]
fn manifests_are_read_and_written_as_by_release_0_1_2() {
    let content = |mut file: &[u8]| {
        let (header, mut packed, mut records) = (Header::read(&mut file).unwrap(), Vec::new(), Vec::new());
        let rows = read_block(&mut file, &header.marker, usize::MAX, &mut packed).unwrap();
        header.codec.unpack(&packed, &mut records).unwrap();
        (serde_json::from_str::<Json>(&header.schema).unwrap(), header.length, rows, records, file.len())
    };
    for version in [1, 2] {
        let (table, manifest, entries, written) = full_manifest(version);
        let released = ["manifest", "list"]
            .map(|name| std::fs::read(format!("testdata/{name}-v{version}.avro")).unwrap());
        assert_eq!(read_manifest(&released[0], &manifest, &table).unwrap(), entries);
        assert_eq!(read_manifest_list(&released[1]).unwrap(), [manifest]);
        assert_eq!(written.map(|file| content(&file)), released.map(|file| content(&file)));
    }
}

/// A file of one record.
fn avro_file(schema: &Json, record: &[u8]) -> Vec<u8> {
    let mut file = Vec::new();
    Header::write(&schema.to_string(), AvroCodec::Null, &[], &[7; 16], &mut file);
    write_block(1, record, &[7; 16], &mut file);
    file
}

#[test]
fn fields_are_found_by_id_whatever_their_names() {
    let fixed = |size: u8| json!({"type": "fixed", "name": "a.twice", "size": size});
    let fields = vec![
        json!({"name": "3", "type": "int"}),
        avro::field(1, "no name of Avro", fixed(1)),
        avro::field(2, "same", fixed(2)),
        avro::field(3, "same", "twice"),
    ];
    let file = avro_file(&avro::record("r", fields), &[0, 1, 2, 2, 3, 3]);
    let read = avro::read_file(&file, |record| Ok([1, 2, 3, 4].map(|id| record.bytes(id))));
    assert_eq!(read.unwrap(), [[Some(vec![1]), Some(vec![2, 2]), Some(vec![3, 3]), None]]);
}

#[test]
fn a_schema_that_doubles_at_each_level_is_refused() {
    let schema = (1..20).fold(avro::record("r0", Vec::new()), |inner, level| {
        let again = avro::field(2, "b", format!("r{}", level - 1));
        avro::record(&format!("r{level}"), vec![avro::field(1, "a", inner), again])
    });
    let error = read_manifest_list(&avro_file(&schema, &[0])).unwrap_err();
    assert!(error.message().contains("more than 10000 types"), "{error}");
}

#[test]
fn a_manifest_that_is_cut_off_is_refused() {
    let (table, manifest, _, bytes) = manifest(2);
    let marker = &bytes[bytes.len() - 16..];
    let header = bytes.windows(16).position(|window| window == marker).unwrap() + 16;
    for length in [0, 3, 100, header, header + 5, bytes.len() - 1] {
        assert!(read_manifest(&bytes[..length], &manifest, &table).is_err(), "{length}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn no_damage_causes_a_panic(changes: Vec<(prop::sample::Index, u8)>, noise: Vec<u8>) {
        static FILES: std::sync::LazyLock<(TableMetadata, ManifestFile, Vec<ManifestEntry>, Vec<u8>)> =
            std::sync::LazyLock::new(|| manifest(2));
        let (table, manifest, _, bytes) = &*FILES;
        let damaged = |mut bytes: Vec<u8>| {
            changes.iter().take(2).for_each(|(at, byte)| *at.get_mut(&mut bytes) = *byte);
            bytes
        };
        let _ = read_manifest(&damaged(bytes.clone()), manifest, table);
        let _ = TableMetadata::parse(&damaged(earliest().to_string().into_bytes()));
        // Noise within a valid block reaches the decoder of records.
        let schema = json!({"type": "map", "values": ["null", "string", avro::list(1, "double")]});
        let _ = read_manifest_list(&avro_file(&schema, &noise));
    }

    #[test]
    fn decimals_keep_their_value_in_the_fewest_bytes(number: i128, shift in 0..128) {
        let value = Datum::Decimal(number >> shift);
        let (bytes, kind) = (value.to_bytes(), Kind::Decimal(38, 0));
        prop_assert_eq!(Datum::from_bytes(&kind, &bytes), Some(value.clone()));
        prop_assert_ne!(Datum::from_bytes(&kind, &bytes[1..]), Some(value));
    }
}
