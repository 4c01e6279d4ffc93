use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use flott_connectors::OnBadRecord;
use flott_connectors::file_sink::SingleFile;
use flott_dataflow::batch::Record;
use flott_dataflow::sink::{Committer, Sink, SinkWriter};
use flott_schema::ErrorKind;

use flott_columnar::{ArrowRows, ParquetColumns, ParquetCompression, ParquetEncoder, ParquetFiles};

use crate::kit::{PLAIN, Way, context, read, write};

fn sample(name: &str) -> PathBuf {
    Path::new(flott_testing::crate_folder()).join("testdata").join(name)
}

fn folder() -> tempfile::TempDir {
    tempfile::tempdir().unwrap()
}

fn all<T: Record>(path: impl Into<PathBuf>) -> Vec<T> {
    read(&ParquetFiles::<T>::new(path), PLAIN).unwrap()
}

fn refusal<T: Record + std::fmt::Debug>(path: impl Into<PathBuf>) -> String {
    let error = read(&ParquetFiles::<T>::new(path), PLAIN).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::BadInput);
    error.to_string()
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Colour {
    Red,
    Green,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Place {
    city: String,
    floor: Option<i16>,
}

/// One field of each type.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Everything {
    id: u64,
    small: i8,
    yes: bool,
    price: f64,
    ratio: Option<f32>,
    letter: char,
    name: Option<String>,
    colour: Colour,
    bytes: Vec<u8>,
    tags: Vec<Option<String>>,
    marks: BTreeMap<String, u32>,
    place: Place,
    places: Vec<Place>,
    pair: (i32, String),
    at: i64,
    day: i32,
    amount: String,
}

fn everything(id: u64) -> Everything {
    let place = |floor: u64| Place {
        city: format!("city {floor}"),
        floor: (!floor.is_multiple_of(3)).then_some(floor as i16),
    };
    Everything {
        id,
        small: id as i8,
        yes: id.is_multiple_of(2),
        price: id as f64 / 8.0,
        ratio: (!id.is_multiple_of(5)).then_some(id as f32),
        letter: char::from(b'a' + (id % 26) as u8),
        name: (!id.is_multiple_of(7)).then(|| format!("name {}", id % 100)),
        colour: if id.is_multiple_of(2) { Colour::Red } else { Colour::Green },
        bytes: id.to_le_bytes()[..(id % 9) as usize].to_vec(),
        tags: (0..id % 4).map(|tag| (tag > 0).then(|| tag.to_string())).collect(),
        marks: (0..id % 3).map(|mark| (mark.to_string(), mark as u32)).collect(),
        place: place(id % 50),
        places: (0..id % 3).map(place).collect(),
        pair: (-(id as i32), "x".repeat((id % 10) as usize)),
        at: 1_700_000_000_000 + id as i64 * 1000 - 7,
        day: id as i32 - 3000,
        amount: format!("{}.{:02}", id as i64 - 100, id % 100),
    }
}

fn encoder() -> ParquetEncoder {
    ParquetEncoder::default().timestamp("at").date("day").decimal("amount", 12, 2)
}

#[test]
fn what_is_written_is_read_again_however_it_is_compressed_split_and_resumed() {
    use ParquetCompression::{Brotli, Gzip, Lz4, None, Snappy, Zstd};
    let records: Vec<Everything> = (0..20_000).map(everything).collect();
    for (compression, readers) in [(None, 1), (Snappy, 2), (Zstd, 3), (Gzip, 1), (Lz4, 4), (Brotli, 1)] {
        let folder = folder();
        let encoder = encoder().compression(compression).row_group_bytes(100_000);
        write(folder.path(), encoder, ".parquet", &records).unwrap();
        let source = ParquetFiles::<Everything>::new(folder.path()).split_bytes(70_000);
        for way in [Way { readers, max: 1000, turns: usize::MAX }, Way { readers, max: 777, turns: 5 }] {
            let mut found = read(&source, way).unwrap();
            found.sort_by_key(|record| record.id);
            assert!(found == records, "{compression:?} {way:?}: {} records", found.len());
        }
    }
}

/// The record that `testdata/make.py` writes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Sample {
    id: i64,
    small: i64,
    count: u32,
    ok: Option<bool>,
    ratio: Option<f64>,
    price: Option<f64>,
    name: Option<String>,
    amount: Option<f64>,
    large: Option<String>,
    day: Option<String>,
    at_ms: Option<i64>,
    at_us: Option<String>,
    tags: Option<Vec<Option<String>>>,
    marks: Option<BTreeMap<String, Option<i32>>>,
    address: Option<Address>,
    raw: Option<Vec<u8>>,
    noon: Option<String>,
    key: String,
    kind: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Address {
    city: Option<String>,
    zip: Option<i32>,
}

#[test]
fn a_file_of_pyarrow_is_read_as_people_expect() {
    let key = |last: u8| format!("00000000-0000-0000-0000-0000000000{last:02x}");
    let first = Sample {
        id: 1,
        small: -1,
        count: 0,
        ok: Some(true),
        ratio: Some(0.5),
        price: Some(0.1),
        name: Some("Zoë".into()),
        amount: Some(12.3),
        large: Some("1234567890123456789012345.67890".into()),
        day: Some("2024-02-29".into()),
        at_ms: Some(1_709_208_000_005),
        at_us: Some("2024-02-29T12:00:00.000005".into()),
        tags: Some(vec![Some("a".into()), None]),
        marks: Some(BTreeMap::from([("x".into(), Some(1)), ("y".into(), None)])),
        address: Some(Address { city: Some("Ulm".into()), zip: Some(89073) }),
        raw: Some(vec![0, 255]),
        noon: Some("12:00:00.000005".into()),
        key: key(1),
        kind: "a".into(),
    };
    let second = Sample {
        id: 2,
        small: 0,
        count: 7,
        ok: Some(false),
        ratio: None,
        price: Some(1e300),
        name: Some(String::new()),
        amount: Some(-0.05),
        large: Some("0.00000".into()),
        day: Some("1969-12-31".into()),
        at_ms: Some(-1),
        at_us: Some("1969-12-31T23:59:59.999999".into()),
        tags: Some(vec![]),
        marks: Some(BTreeMap::new()),
        address: Some(Address { city: None, zip: None }),
        raw: Some(vec![]),
        noon: Some("00:00:00".into()),
        key: key(2),
        kind: "b".into(),
    };
    let found = all::<Sample>(sample("pyarrow.parquet"));
    assert_eq!(found.len(), 3);
    assert_eq!((&found[0], &found[1]), (&first, &second));
    let third = &found[2];
    assert_eq!((third.count, third.ratio, &third.key), (u32::MAX, Some(-1.25), &key(3)));
    assert!(third.tags.is_none() && third.marks.is_none() && third.address.is_none() && third.raw.is_none());
}

#[test]
fn a_file_of_duckdb_is_read_as_people_expect() {
    type Row = (
        i64,
        Option<String>,
        Option<String>,
        Option<f64>,
        Option<i32>,
        Option<i64>,
        Option<Vec<Option<String>>>,
    );
    let found = all::<Row>(sample("duckdb.parquet"));
    let tags = vec![Some("a".to_string()), None];
    let text = |text: &str| Some(text.to_string());
    let at = Some(1_709_208_000_000);
    assert_eq!(found[0], (1, text("Zoë"), text("12.30"), Some(1000.0), Some(19_782), at, Some(tags)));
    assert_eq!(found[1], (2, None, None, None, None, None, None));
}

#[test]
fn times_of_spark_are_read_from_the_first_year_to_the_last() {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Row {
        id: u8,
        at: String,
    }
    let found: Vec<String> = all::<Row>(sample("spark.parquet")).into_iter().map(|row| row.at).collect();
    assert_eq!(found, ["2024-02-29T12:00:00.000005Z", "0001-01-01T00:00:00Z", "9999-12-31T23:59:59.999999Z"]);
    let millis: Vec<(u8, i64)> = all(sample("spark.parquet"));
    assert_eq!(millis[0], (1, 1_709_208_000_000));
}

#[test]
fn fields_are_found_by_other_names_and_may_be_missing() {
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Row {
        #[serde(rename = "ADDRESS")]
        place: Option<Part>,
        #[serde(alias = "name")]
        called: Option<String>,
        at_noon: Option<u8>,
        #[serde(default)]
        more: u32,
        #[serde(rename = "atMs")]
        at: Option<i64>,
    }
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Part {
        #[serde(rename = "Zip")]
        zip: Option<i64>,
    }
    let found = all::<Row>(sample("pyarrow.parquet"));
    let place = Some(Part { zip: Some(89073) });
    let at = Some(1_709_208_000_005);
    assert_eq!(found[0], Row { place, called: Some("Zoë".into()), at_noon: None, more: 0, at });
}

#[test]
fn rows_may_stay_in_columns() {
    let source = ParquetColumns::new(sample("pyarrow.parquet")).columns(["name", "ID"]).filter("id", 2..);
    let found = read(&source, PLAIN).unwrap();
    let shown: Vec<(usize, usize)> =
        found.iter().map(|rows| (rows.0.num_rows(), rows.0.num_columns())).collect();
    assert_eq!(shown, [(1, 2), (1, 2)], "a batch of each row group");
    assert_eq!(found[0].0.schema().field(0).name(), "name");

    let mut bytes = Vec::new();
    flott_dataflow::codec::encode_value(&found[0], &mut bytes).unwrap();
    assert_eq!(flott_dataflow::codec::decode_value::<ArrowRows>(&bytes).unwrap(), found[0]);
    assert!(flott_dataflow::codec::decode_value::<ArrowRows>(&bytes[..bytes.len() / 2]).is_err());

    let folder = folder();
    write(folder.path(), ParquetEncoder::default(), ".parquet", &found).unwrap();
    let again: Vec<(Option<String>, u8)> = all(folder.path());
    assert_eq!(again, [(Some(String::new()), 2), (None, 3)]);

    let error = read(&ParquetColumns::new(sample("spark.parquet")).columns(["no"]), PLAIN).unwrap_err();
    assert!(error.to_string().ends_with("there is no column 'no'; there are 'ID', 'at'"), "{error}");
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Event {
    id: u64,
    name: String,
    price: f64,
    at: i64,
}

/// Writes a file with row groups of a few thousand events. Returns its path and the events.
fn events(folder: &Path) -> (PathBuf, Vec<Event>) {
    let event = |id| Event {
        id,
        name: format!("{:05}", id / 10),
        price: id as f64 / 2.0,
        at: id as i64 * 86_400_000,
    };
    let records: Vec<Event> = (0..20_000).map(event).collect();
    let encoder = ParquetEncoder::default().timestamp("at").row_group_bytes(50_000);
    write(folder, encoder, ".parquet", &records).unwrap();
    let files = flott_connectors::files::list_files(folder).unwrap();
    (files[0].path.clone(), records)
}

#[test]
fn filters_take_rows_exactly() {
    let folder = folder();
    let (_, records) = events(folder.path());
    let source = ParquetFiles::<Event>::new(folder.path());
    let check = |source: ParquetFiles<Event>, expected: &dyn Fn(&Event) -> bool| {
        let expected: Vec<_> = records.iter().filter(|event| expected(event)).cloned().collect();
        assert!(!expected.is_empty());
        assert!(read(&source, Way { readers: 1, max: 100, turns: 3 }).unwrap() == expected);
    };
    check(source.clone().filter("id", 5000..=5010), &|event| (5000..=5010).contains(&event.id));
    check(source.clone().filter("ID", 19_990..), &|event| event.id >= 19_990);
    check(source.clone().filter("name", "00700".."00702"), &|event| {
        event.id / 10 == 700 || event.id / 10 == 701
    });
    check(source.clone().filter("price", ..0.75), &|event| event.id < 2);
    check(source.clone().filter("at", "1990-01-01"..="1990-01-02T00:00"), &|event| {
        matches!(event.id, 7305 | 7306)
    });
    check(source.clone().filter("id", 100..).filter("price", ..=60), &|event| {
        (100..=120).contains(&event.id)
    });
    assert_eq!(read(&source.clone().filter("id", 50_000..), PLAIN).unwrap(), []);

    let error = read(&source.clone().filter("name", 5..), PLAIN).unwrap_err().to_string();
    assert!(error.contains("the column 'name' (Utf8) cannot be compared with the number 5"), "{error}");
    let error = read(&source.filter("when", 5..), PLAIN).unwrap_err().to_string();
    assert!(error.contains("there is no column 'when', by which rows are filtered"), "{error}");
}

#[test]
fn only_what_is_asked_for_is_read() {
    let folder = folder();
    let (path, records) = events(folder.path());
    // Corrupt the first half of the file, so that reading it would fail.
    let mut bytes = fs::read(&path).unwrap();
    let half = bytes.len() / 2;
    bytes[4..half].fill(0xff);
    fs::write(&path, &bytes).unwrap();
    assert!(read(&ParquetFiles::<Event>::new(&path), PLAIN).is_err());
    let last = read(&ParquetFiles::<Event>::new(&path).filter("id", 19_000..), PLAIN).unwrap();
    assert!(last == records[19_000..]);

    // The first column of a single row group.
    fs::remove_file(&path).unwrap();
    write(folder.path(), ParquetEncoder::default(), ".parquet", &records).unwrap();
    let path = flott_connectors::files::list_files(folder.path()).unwrap()[0].path.clone();
    let mut bytes = fs::read(&path).unwrap();
    bytes[4..2000].fill(0xff);
    fs::write(&path, &bytes).unwrap();
    #[derive(Clone, Serialize, Deserialize)]
    struct Price {
        price: f64,
    }
    assert!(read(&ParquetFiles::<(u64,)>::new(&path), PLAIN).is_err());
    let prices: f64 = all::<Price>(&path).iter().map(|row| row.price).sum();
    assert_eq!(prices, records.iter().map(|event| event.price).sum::<f64>());
}

#[test]
fn what_does_not_fit_is_an_error_that_names_file_column_and_type() {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Missing {
        id: u64,
        sum: f64,
    }
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Wrong {
        address: Option<WrongAddress>,
    }
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct WrongAddress {
        city: Option<u64>,
    }
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Null {
        id: u64,
        name: String,
    }
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Nothing {
        colour: Option<String>,
    }
    let path = sample("pyarrow.parquet");
    let text = refusal::<Missing>(&path);
    assert!(text.contains("pyarrow.parquet: there is no column 'sum'; there are 'id', 'small', "), "{text}");
    let text = refusal::<Wrong>(&path);
    assert!(
        text.contains("column 'address.city' (Utf8): holds string \"Ulm\", but the record expects u64"),
        "{text}"
    );
    let text = refusal::<Null>(&path);
    let expected = "pyarrow.parquet: record 3: column 'name' (Utf8): is null; make the field an Option: \"{id: 3, name: null}\"";
    assert!(text.ends_with(expected), "{text}");
    let text = refusal::<Nothing>(&path);
    assert!(text.contains("Nothing has a column; there are 'id'"), "{text}");
    let text = refusal::<(u64, u8, u32, bool, f32, f64)>(&path);
    assert!(text.contains("column 'small' (Int8): ") && text.contains("-1"), "{text}");

    let skipping = ParquetFiles::<Null>::new(&path).on_bad_record(OnBadRecord::SkipAndCount);
    assert_eq!(read(&skipping, PLAIN).unwrap().len(), 2);
}

#[test]
fn a_file_of_another_kind_is_named() {
    let folder = folder();
    let path = folder.path().join("orders.parquet");
    let whole = fs::read(sample("spark.parquet")).unwrap();
    for (content, expected) in [
        (
            b"id,name\n1,x\n".to_vec(),
            "not a valid Parquet file: it is text, and begins with \"id,name\"; is it CSV or JSON?",
        ),
        (b"ORC....".to_vec(), "it is an ORC file"),
        (b"\x1f\x8b\x08".to_vec(), "it is compressed with gzip; unpack it"),
        (b"PAR1".to_vec(), "truncated"),
        (whole[..whole.len() - 10].to_vec(), "truncated: it has "),
        (whole[..whole.len() / 2].to_vec(), "Was it written completely?"),
        (Vec::new(), "is empty"),
    ] {
        fs::write(&path, content).unwrap();
        let text = refusal::<(u64,)>(&path);
        assert!(text.contains(expected) && text.contains("orders.parquet"), "{text}");
    }
    for name in ["encrypted.parquet", "encrypted_columns.parquet"] {
        let text = refusal::<(u64,)>(sample(name));
        assert!(text.contains("encrypted") && text.contains("not supported"), "{text}");
    }
}

#[test]
fn a_type_that_has_no_columns_is_refused_before_the_job_runs() {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    enum Shape {
        Circle(f64),
    }
    let check =
        |error: flott_schema::Error, expected: &str| assert!(error.to_string().contains(expected), "{error}");
    let folder = folder();
    let refused = write::<u64, _>(folder.path(), ParquetEncoder::default(), "", &[]).unwrap_err();
    check(refused, "it is u64, and has to be a struct or a tuple");
    let refused = write::<(Shape,), _>(folder.path(), ParquetEncoder::default(), "", &[]).unwrap_err();
    check(refused, "the field '0' is the enum Shape, whose variants have content");
    let refused =
        write::<(u8,), _>(folder.path(), ParquetEncoder::default().date("day"), "", &[]).unwrap_err();
    check(refused, "it has no field 'day'");
}

#[test]
fn a_single_file_without_records_has_its_columns() {
    let folder = folder();
    let path = folder.path().join("none.parquet");
    let sink = SingleFile::new(&path, ParquetEncoder::default());
    let mut writer = Sink::<Event>::writer(&sink, &context(0, 1)).unwrap();
    let committables = SinkWriter::<Event>::prepare_commit(&mut writer, true).unwrap();
    Sink::<Event>::committer(&sink, &context(0, 1)).unwrap().commit(committables).unwrap();
    assert_eq!(all::<Event>(&path), []);
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Other {
        colour: String,
    }
    assert!(refusal::<Other>(&path).contains("there are 'id', 'name', 'price', 'at'"));
}
