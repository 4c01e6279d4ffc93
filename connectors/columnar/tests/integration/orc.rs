use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use flott_columnar::{OrcColumns, OrcFiles};

use crate::kit::{PLAIN, Way, read};

fn sample(name: &str) -> PathBuf {
    Path::new(flott_testing::crate_folder()).join("testdata").join(name)
}

/// The record that `testdata/make.py` writes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Sample {
    id: i64,
    small: i64,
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
    address: Option<(Option<String>, Option<i32>)>,
    raw: Option<Vec<u8>>,
}

#[test]
fn files_are_read_as_people_expect_however_they_are_compressed() {
    let first = Sample {
        id: 1,
        small: -1,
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
        address: Some((Some("Ulm".into()), Some(89073))),
        raw: Some(vec![0, 255]),
    };
    for codec in ["uncompressed", "zlib", "snappy", "zstd", "lz4"] {
        let source = OrcFiles::<Sample>::new(sample(&format!("{codec}.orc")));
        for way in [PLAIN, Way { readers: 1, max: 1, turns: 2 }] {
            let found = read(&source, way).unwrap();
            assert_eq!((found.len(), &found[0]), (3, &first), "{codec}");
            assert_eq!(
                (found[1].at_ms, &found[1].day),
                (Some(946_684_799_999), &Some("1969-12-31".into())),
                "{codec}"
            );
            assert_eq!((found[2].id, &found[2].tags, &found[2].address), (3, &None, &None), "{codec}");
        }
    }
}

#[test]
fn rows_are_filtered_and_may_stay_in_columns() {
    let path = sample("zlib.orc");
    let found = read(&OrcFiles::<(i64,)>::new(&path).filter("small", 0..=0), PLAIN).unwrap();
    assert_eq!(found, [(2,)]);
    assert_eq!(read(&OrcFiles::<(i64,)>::new(&path).filter("name", "b".."c"), PLAIN).unwrap(), []);
    let found = read(&OrcColumns::new(&path).columns(["name", "id"]), PLAIN).unwrap();
    assert_eq!((found.len(), found[0].0.num_rows(), found[0].0.num_columns()), (1, 3, 2));
}

#[test]
fn what_cannot_be_read_is_an_error_that_names_file_and_column() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("f.orc");
    let whole = fs::read(sample("zlib.orc")).unwrap();
    for (content, expected) in [
        (b"{\"id\": 1}\n".to_vec(), "this is not a valid ORC file: it is text, and begins with"),
        (fs::read(sample("spark.parquet")).unwrap(), "it is a Parquet file"),
        (whole[..whole.len() - 5].to_vec(), "truncated"),
        (whole[..whole.len() / 2].to_vec(), "truncated"),
    ] {
        fs::write(&path, content).unwrap();
        let text = read(&OrcFiles::<(i64,)>::new(&path), PLAIN).unwrap_err().to_string();
        assert!(text.contains("f.orc: ") && text.contains(expected), "{text}");
    }
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Wrong {
        name: Option<u64>,
    }
    let text = read(&OrcFiles::<Wrong>::new(sample("zlib.orc")), PLAIN).unwrap_err().to_string();
    assert!(
        text.contains("zlib.orc: column 'name' (Utf8): holds string \"Zoë\", but the record expects u64"),
        "{text}"
    );
}

/// The library does not support these timestamps.
#[test]
fn times_before_1970_have_their_fractions() {
    let path = sample("before_1970.orc");
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Times {
        falling: String,
        born: i64,
        same: i64,
        id: i64,
        mixed: i64,
        rare: String,
        later: i64,
    }
    for way in [PLAIN, Way { readers: 1, max: 7, turns: 2 }] {
        let found = read(&OrcFiles::<Times>::new(&path), way).unwrap();
        assert_eq!(found.len(), 600);
        // The sum of the random values from `make.py`.
        assert_eq!(found.iter().map(|times| times.mixed).sum::<i64>(), -10_048_198_228);
        for Times { falling, born, same, id, rare, later, .. } in found {
            assert_eq!((born, same, later), (-86_400_000 * (id + 1), -1500, 1000 * id + id / 1000), "{id}");
            assert_eq!(falling, format!("1969-12-31T23:59:59.{}999", 999 - id));
            let rarely = format!("1970-01-01T00:{:02}:{:02}.{id:06}", id / 60, id % 60);
            let rarely = if id == 0 { "1970-01-01T00:00:00".into() } else { rarely };
            assert_eq!(rare, if id == 599 { "1969-12-31T23:59:59.999997".into() } else { rarely }, "{id}");
        }
    }
    let text = read(&OrcColumns::new(&path).columns(["many"]), PLAIN).unwrap_err().to_string();
    assert!(text.contains("1970.orc: column 'many' has times before 1970"), "{text}");
}
