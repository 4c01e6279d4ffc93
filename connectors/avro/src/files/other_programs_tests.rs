//! Files written by another implementation (`testdata/make.py`) are read correctly.

use std::task::{Context, Poll, Waker};

use flott_connectors::files::{Compression, FileSplit, Position};
use flott_dataflow::source::{Source, SourceReader};

use super::{AvroFiles, avro_files};
use crate::Value;
use crate::test_kit::{PLAIN, context, read};

#[test]
fn files_of_another_program_are_read_in_every_codec() {
    for codec in ["null", "deflate", "snappy", "zstandard", "bzip2"] {
        let path = format!("{}/testdata/orders.{codec}.avro", flott_testing::crate_folder());
        let orders: AvroFiles<Value> = avro_files(path);
        let orders: Vec<String> = read(&orders, PLAIN).unwrap().iter().map(Value::to_string).collect();
        let leaf = r#"{"item":"leaf","count":1,"parts":[],"instead-of":null}"#;
        let lines = format!(
            r#"[{{"item":"tea","count":1,"parts":[{leaf}],"instead-of":null}},{{"item":"coffee","count":-3,"parts":[],"instead-of":null}}]"#
        );
        let order = |number: u8, lines: &str, rest: &str| {
            format!(
                r#"{{"id":"00000000-0000-0000-0000-00000000000{number}","customerName":"Zoë","total":"-12.50","at":"2026-01-31T08:30:00Z","currency":"US_DOLLAR","lines":{lines},{rest},"notes":{{"a":"Yg=="}}}}"#
            )
        };
        let expected = [
            order(1, &lines, r#""type":null,"payment":{"digits":"0000"},"signature":"AP8=""#),
            order(2, "[]", r#""type":null,"payment":"voucher","signature":null"#),
            order(3, &lines, r#""type":"gift","payment":null,"signature":"AP8=""#),
        ];
        assert_eq!(orders, expected, "{codec}");
    }
}

/// Positions are stored in snapshots, so these numbers are frozen.
#[test]
fn a_position_of_an_earlier_version_is_found() {
    let path = &format!("{}/testdata/orders.null.avro", flott_testing::crate_folder());
    for (offset, lines, expected) in [(1390, 1, 2), (0, 0, 3), (1391, 0, 0)] {
        let position = Some(Position { offset, lines });
        let compression = Compression::None;
        let split = FileSplit { path: path.into(), length: 1673, compression, start: 0, end: 1673, position };
        let orders: AvroFiles<Value> = avro_files(path);
        let (mut reader, mut found) = (orders.reader(&context(0, 1)).unwrap(), 0);
        reader.add_split(split).unwrap();
        loop {
            match reader.read(1000, &mut Context::from_waker(Waker::noop())).unwrap() {
                Poll::Ready(Some(batch)) => found += batch.len(),
                Poll::Ready(None) => break,
                Poll::Pending => {}
            }
        }
        assert_eq!(found, expected, "{offset}, {lines}");
    }
}
