//! Iceberg's manifests beside `apache-avro`: entries with the statistics of ten columns, compressed with deflate.

// The connector keeps this module private.
#[allow(dead_code)]
#[path = "../../connectors/iceberg/src/spec/avro.rs"]
mod iceberg;

use apache_avro::{Codec, DeflateSettings, Reader, Schema, Writer};
use serde_json::json;

use self::iceberg::{Value, field, optional, pairs, read_file, record, row, text, write_file};
use crate::measure::compare;
use crate::orders::scattered;

const ENTRIES: usize = 2000;
/// The id of each map and of its key, and the type of its values.
const MAPS: [(i32, i32, &str); 4] =
    [(108, 117, "long"), (109, 119, "long"), (125, 126, "bytes"), (128, 129, "bytes")];

fn entry(at: usize) -> Value {
    let map = |(id, key, kind): (i32, i32, &str)| {
        let value = |column: i32| match scattered(at, (id * column) as u64, 100_000) {
            number if kind == "long" => (column, Value::Int(number)),
            number => (column, Value::Bytes(number.to_le_bytes().into())),
        };
        (id, Value::List(pairs(key, (1..=10).map(value))))
    };
    row([(100, text(&format!("s3://lake/orders/data/{at:08}.parquet")))].into_iter().chain(MAPS.map(map)))
}

pub fn run() {
    let map = |(id, key, kind): (i32, i32, &str)| {
        let pair = record(&format!("k{key}"), vec![field(key, "key", "int"), field(key + 1, "value", kind)]);
        optional(id, &format!("map{id}"), json!({"type": "array", "logicalType": "map", "items": pair}))
    };
    let schema =
        record("data_file", [field(100, "file_path", "string")].into_iter().chain(MAPS.map(map)).collect());
    let entries = Vec::from_iter((0..ENTRIES).map(entry));
    let write = || write_file(&schema, &[], entries.iter().cloned().map(Ok)).unwrap();
    let file = write();
    let their_entries: Vec<_> = Reader::new(&file[..]).unwrap().map(Result::unwrap).collect();
    let has_entries = |file: &[u8]| read_file(file, |record| Ok(record.0.clone())).unwrap() == entries;
    compare(
        ("values to manifest", "apache-avro"),
        ENTRIES,
        write,
        || {
            let schema = Schema::parse_str(&schema.to_string()).unwrap();
            let mut writer =
                Writer::with_codec(&schema, Vec::new(), Codec::Deflate(DeflateSettings::default())).unwrap();
            for entry in &their_entries {
                writer.unvalidated_append_value_ref(entry).unwrap();
            }
            writer.into_inner().unwrap()
        },
        |ours, theirs| has_entries(&ours) && has_entries(&theirs),
    );
    // The check above has covered the values of both readers.
    compare(
        ("manifest to values", "apache-avro"),
        ENTRIES,
        || read_file(&file, |_| Ok(())).unwrap().len(),
        || Reader::new(&file[..]).unwrap().filter(Result::is_ok).count(),
        |ours, theirs| ours == theirs,
    );
}
