//! Prints what Flott and a crate make of the same input, where jobs rely on the difference. Run it on a crate's new version.

use std::collections::HashSet;
use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::writer::datum::GenericDatumWriter;
use arrow_array::{ArrayRef, RecordBatch, StringViewArray};
use flott_avro::container::{Header, read_values};
use flott_avro::{AvroEncoder, AvroMessages, Schema, Value};
use flott_connectors::message::MessageFormat;
use flott_dataflow::columnar::RowKind;
use flott_formats::columns::{Cells, Rows};
use flott_protobuf::{ProtobufValueEncoder, ProtobufValues};
use flott_types::{Column, Type};
use prost_reflect::DynamicMessage;
use prost_reflect::prost::Message;
use serde::{Deserialize, Serialize};

use crate::avro::{PREFIX, arrow_decoder, arrow_encoder, file, table_format};
use crate::orders::{decode, encode, joined, orders};

fn show<T: Debug>(case: &str, ours: impl Debug, theirs: impl FnOnce() -> T) {
    let line = |value: &dyn Debug| format!("{value:?}").split_whitespace().collect::<Vec<_>>().join(" ");
    let theirs = catch_unwind(AssertUnwindSafe(theirs)).map_or("a panic".into(), |value| line(&value));
    println!("{case}\n  Flott:     {}\n  the crate: {theirs}", line(&ours));
}

fn record(fields: &[(&str, &str)]) -> String {
    let fields: Vec<_> =
        fields.iter().map(|(name, ty)| format!(r#"{{"name": "{name}", "type": {ty}}}"#)).collect();
    format!(r#"{{"type": "record", "name": "Click", "fields": [{}]}}"#, fields.join(","))
}

pub fn run() {
    structs();
    schemas();
    columns();
    maps();
}

fn structs() {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Click {
        a: i64,
    }
    let long = record(&[("a", r#""long""#)]);
    for (case, text) in [
        ("an int, and a field of i64", long.replace("long", "int")),
        ("a struct with another name", long.replace("Click", "Tap")),
    ] {
        let (ours, theirs) =
            (text.parse::<Schema>().unwrap(), apache_avro::Schema::parse_str(&text).unwrap());
        let read =
            decode(&mut AvroMessages::<Click>::with_schema(ours.clone()).decoder().unwrap(), &[vec![2]]);
        show(&format!("apache-avro, reading: {case}"), &read, || {
            GenericDatumReader::builder(&theirs).build()?.read_deser::<Click>(&mut &[2][..])
        });
        show(&format!("apache-avro, writing: {case}"), encode(&mut AvroEncoder::new(ours), &read), || {
            GenericDatumWriter::builder(&theirs).build()?.write_ser_to_vec(&read[0])
        });
    }
}

fn schemas() {
    for (case, text) in [
        (
            "Debezium's unit of a time",
            r#"{"type": "long", "connect.name": "io.debezium.time.MicroTimestamp"}"#,
        ),
        (
            "Iceberg's zone of a time",
            r#"{"type": "long", "logicalType": "timestamp-micros", "adjust-to-utc": true}"#,
        ),
    ] {
        let ours = text.parse::<Schema>().unwrap().normalized().unwrap();
        show(&format!("apache-avro: {case}"), ours.text(), || {
            serde_json::to_string(&apache_avro::Schema::parse_str(text).unwrap())
        });
    }
}

fn columns() {
    let pair = record(&[("a", r#""long""#), ("b", r#""long""#)]);
    let columns = [Column::new("a", Type::BigInt), Column::new("b", Type::BigInt)];
    let cases: [(&str, String, &[&[u8]]); 3] = [
        ("a cut message between two whole ones", pair.clone(), &[&[2, 4], &[6], &[10, 12]]),
        ("a nullable record, as Flink writes for Debezium", format!(r#"["null", {pair}]"#), &[&[2, 2, 4]]),
        ("a recursive type", record(&[("a", r#""long""#), ("next", r#"["null", "Click"]"#)]), &[&[2, 0]]),
    ];
    for (case, schema, messages) in cases {
        let (mut decoder, mut rows) =
            (table_format(&columns, &schema).decoder(2).unwrap(), Rows::new(&columns));
        let refused = messages.iter().filter(|message| decoder.decode(message, &mut rows).is_err()).count();
        show(
            &format!("arrow-avro: {case} (messages refused, columns)"),
            (refused, rows.finish().unwrap().columns),
            || {
                arrow_decoder(&schema).map(|mut decoder| {
                    let refused = messages
                        .iter()
                        .filter(|message| decoder.decode(&[PREFIX, message].concat()).is_err())
                        .count();
                    (refused, decoder.flush().map(|batch| batch.map(|batch| batch.columns().to_vec())))
                })
            },
        );
    }

    let whole = file(&orders());
    let cut = &whole[..whole.len() - 100];
    let mut blocks = cut;
    let header = Header::read(&mut blocks).unwrap();
    let ours = read_values(&header, &header.schema.parse().unwrap(), blocks, |_| Ok(()));
    show("arrow-avro: a file of 4,096 rows without its last 100 bytes", ours, || {
        let batches = arrow_avro::reader::ReaderBuilder::new().build(cut).unwrap();
        batches.map(|batch| batch.map(|batch| batch.num_rows())).sum::<Result<usize, _>>()
    });

    let columns = [Column::new("a", Type::String)];
    let batch =
        RecordBatch::try_from_iter([("a", Arc::new(StringViewArray::from(vec!["B"])) as ArrayRef)]).unwrap();
    for (case, schema) in [
        ("a string as an enum", record(&[("a", r#"{"type": "enum", "name": "E", "symbols": ["A", "B"]}"#)])),
        ("a string into a union", record(&[("a", r#"["null", "long", "string"]"#)])),
        ("a nullable record", format!(r#"["null", {}]"#, record(&[("a", r#""string""#)]))),
    ] {
        let mut encoder = table_format(&columns, &schema).encoder(None).unwrap();
        let mut cells = Cells::of_columns(&columns, batch.columns()).unwrap();
        let ours =
            joined(&[0], |row, bytes| encoder.encode(&mut cells, *row, RowKind::Insert, bytes).unwrap());
        show(&format!("arrow-avro, writing: {case}"), ours, || {
            arrow_encoder(&batch, &schema)
                .map(|mut encoder| encoder.encode(&batch).map(|()| encoder.flush().bytes().to_vec()))
        });
    }
}

fn maps() {
    let (schema, descriptor) = crate::protobuf::schemas("map<string, int64> tags = 1;");
    let mut encoder = ProtobufValueEncoder::new(schema.clone()).unwrap();
    let mut decoder = ProtobufValues::with_schema(schema).decoder().unwrap();
    let tags = Value::Map(["d", "a", "c", "b"].map(|key| (key.to_string(), Value::Int(1))).into());
    let input = vec![encode(&mut encoder, &[Value::record([("tags", tags)])]); 100];
    let ours: HashSet<_> =
        decode(&mut decoder, &input).chunks(1).map(|one| encode(&mut encoder, one)).collect();
    show("prost-reflect: different results of reading and writing one map 100 times", ours.len(), || {
        let copy = |message: &Vec<u8>| {
            DynamicMessage::decode(descriptor.clone(), &message[..]).unwrap().encode_to_vec()
        };
        input.iter().map(copy).collect::<HashSet<_>>().len()
    });
}
