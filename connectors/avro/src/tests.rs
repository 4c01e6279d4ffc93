use std::collections::BTreeMap;

use proptest::prelude::*;
use serde::{Deserialize, Serialize};

use flott_connectors::message::{MessageDecoder, MessageEncoder, MessageFormat, Taken};
use flott_dataflow::batch::Record;
use flott_registry::value::Moment;

use crate::{AvroEncoder, AvroMessages, Decimal, Schema, Value};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Kind {
    Tea,
    Coffee,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Line {
    kind: Kind,
    count: i32,
    price: f64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Order {
    id: i64,
    user: String,
    note: Option<String>,
    lines: Vec<Line>,
    tags: BTreeMap<String, Option<f32>>,
    #[serde(with = "crate::bytes")]
    blob: Vec<u8>,
    open: bool,
}

fn encode<T: Serialize + 'static>(encoder: &AvroEncoder, record: &T) -> flott_schema::Result<Vec<u8>> {
    let mut message = Vec::new();
    let taken = encoder.clone().encode(record, &mut message)?;
    assert_eq!(taken, Taken::Yes);
    Ok(message)
}

fn decode<T: Record>(format: &AvroMessages<T>, message: &[u8]) -> Result<T, String> {
    let mut records = Vec::new();
    let taken = format.decoder().unwrap().decode(message, &mut records);
    match taken {
        Ok(taken) => {
            assert_eq!((taken, records.len()), (Taken::Yes, 1));
            Ok(records.remove(0))
        }
        Err(why) => {
            assert!(records.is_empty());
            Err(why.0)
        }
    }
}

fn record(fields: &str) -> Schema {
    format!(r#"{{"type":"record","name":"a.R","fields":[{fields}]}}"#).parse().unwrap()
}

fn order() -> impl Strategy<Value = Order> {
    let kind = prop_oneof![Just(Kind::Tea), Just(Kind::Coffee)];
    let line = (kind, any::<i32>(), -1e9..1e9).prop_map(|(kind, count, price)| Line { kind, count, price });
    let tags = proptest::collection::btree_map(any::<String>(), proptest::option::of(-1e9f32..1e9), 0..4);
    let head =
        (any::<i64>(), any::<String>(), any::<Option<String>>(), proptest::collection::vec(line, 0..4));
    (head, tags, any::<Vec<u8>>(), any::<bool>()).prop_map(|((id, user, note, lines), tags, blob, open)| {
        Order { id, user, note, lines, tags, blob, open }
    })
}

proptest! {
    #[test]
    fn what_is_written_is_read_back_typed_and_as_values(order in order()) {
        let schema = Schema::of::<Order>("acme.Order").unwrap();
        for encoder in [AvroEncoder::new(schema.clone()), AvroEncoder::new(schema.clone()).single_object()] {
            let message = encode(&encoder, &order).unwrap();
            let is_bare = message.first_chunk() != Some(&crate::format::SINGLE_OBJECT);
            let typed = if is_bare { AvroMessages::with_schema(schema.clone()) } else { AvroMessages::single_object([schema.clone()]) };
            prop_assert_eq!(decode::<Order>(&typed, &message).unwrap(), order.clone());
            if is_bare {
                let value = decode::<Value>(&AvroMessages::with_schema(schema.clone()), &message).unwrap();
                prop_assert_eq!(value["id"].as_i64(), Some(order.id));
                prop_assert_eq!(encode(&encoder, &value).unwrap(), message);
            }
        }
    }

    #[test]
    fn damaged_messages_are_refused_or_read_and_never_panic(order in order(), at: prop::sample::Index, byte: u8, cut: prop::sample::Index) {
        let schema = Schema::of::<Order>("acme.Order").unwrap();
        let mut message = encode(&AvroEncoder::new(schema.clone()), &order).unwrap();
        let at = at.index(message.len());
        message[at] = byte;
        for message in [&message[..], &message[..cut.index(message.len())]] {
            let typed = decode::<Order>(&AvroMessages::with_schema(schema.clone()), message);
            let value = decode::<Value>(&AvroMessages::with_schema(schema.clone()), message);
            // Whatever decodes as the type is valid; a `Value` may also hold numbers too wide for the type.
            prop_assert!(typed.is_err() || value.is_ok(), "{:?} {:?}", typed, value);
        }
    }

    #[test]
    fn random_bytes_never_panic(bytes: Vec<u8>) {
        let schema = Schema::of::<Order>("acme.Order").unwrap();
        let _ = decode::<Order>(&AvroMessages::with_schema(schema.clone()), &bytes);
        let _ = decode::<Order>(&AvroMessages::single_object([schema.clone()]), &bytes);
        let _ = decode::<Value>(&AvroMessages::with_schema(schema), &bytes);
        let _ = String::from_utf8_lossy(&bytes).parse::<Schema>();
    }
}

#[test]
fn few_bytes_cannot_claim_much_memory() {
    let lists = [
        (r#"{"type":"array","items":"null"}"#, "more than 10000 items without content"),
        (
            r#"{"type":"array","items":{"type":"record","name":"E","fields":[]}}"#,
            "more than 10000 items without content",
        ),
        (r#"{"type":"array","items":"long"}"#, "items are declared"),
        ("\"bytes\"", "bytes are declared"),
        ("\"string\"", "bytes are declared"),
    ];
    // A varint of about a billion.
    let message = [0x80, 0x80, 0x80, 0x80, 0x08, 0, 0, 0];
    for (schema, expected) in lists {
        let schema: Schema = schema.parse().unwrap();
        let why = decode::<Value>(&AvroMessages::with_schema(schema.clone()), &message).unwrap_err();
        assert!(why.contains(expected), "{schema:?}: {why}");
        let why = decode::<Vec<u8>>(&AvroMessages::with_schema(schema.clone()), &message).unwrap_err();
        assert!(why.contains("byte "), "{schema:?}: {why}");
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct List {
    next: Option<Box<List>>,
}

#[test]
fn a_message_is_not_followed_without_end() {
    let schema = record(r#"{"name":"next","type":["null","a.R"]}"#);
    let deep = [vec![2; 100_000], vec![0]].concat();
    for why in [
        decode::<List>(&AvroMessages::with_schema(schema.clone()), &deep).map(drop),
        decode::<Value>(&AvroMessages::with_schema(schema.clone()), &deep).map(drop),
    ] {
        assert!(why.unwrap_err().contains("more than 64 values nested in one another"));
    }
    assert!(decode::<List>(&AvroMessages::with_schema(schema), &[2, 2, 2, 0]).is_ok());
}

#[test]
fn a_refusal_names_field_and_byte() {
    let schema = Schema::of::<Order>("acme.Order").unwrap();
    let mut broken = vec![2, 2, b'a', 0, 2, 0, 2];
    broken.extend([0; 3]);
    let why = decode::<Order>(&AvroMessages::with_schema(schema.clone()), &broken).unwrap_err();
    assert_eq!(
        why,
        "field 'lines[0].price' (byte 7): 8 bytes are needed, and 3 are left (a acme.Order, read as Order)"
    );

    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Other {
        id: String,
    }
    let message = encode(
        &AvroEncoder::new(record(r#"{"name":"id","type":"int"}"#)),
        &Value::record([("id", 7.into())]),
    )
    .unwrap();
    let why = decode::<Other>(&AvroMessages::with_schema(record(r#"{"name":"id","type":"int"}"#)), &message)
        .unwrap_err();
    assert!(why.starts_with("field 'id' (byte 1): invalid type: integer `7`, expected a string"), "{why}");
    let why = decode::<Value>(&AvroMessages::with_schema("\"int\"".parse().unwrap()), &[2, 2]).unwrap_err();
    assert!(why.contains("byte 1: 1 bytes remain after the record"), "{why}");
}

#[test]
fn a_record_that_does_not_fit_its_schema_names_the_field() {
    let why =
        |schema: Schema, record: Value| encode(&AvroEncoder::new(schema), &record).unwrap_err().to_string();
    let schema = record(r#"{"name":"a","type":{"type":"array","items":"int"}}"#);
    let value = Value::record([("a", vec![Value::from(1), Value::from(1i64 << 40)].into())]);
    assert!(why(schema.clone(), value).contains("field 'a[1]': 1099511627776 does not fit an int"));
    assert!(why(schema.clone(), Value::record([])).contains("field 'a': the record does not have it"));

    #[derive(Serialize)]
    struct More {
        a: Vec<i64>,
        b: i32,
    }
    let typed = |record: &More| encode(&AvroEncoder::new(schema.clone()), record).unwrap_err().to_string();
    assert!(
        typed(&More { a: vec![1, 1 << 40], b: 1 }).contains("field 'a[1]': 1099511627776 is not a valid int")
    );
    assert!(typed(&More { a: vec![], b: 1 }).contains("no field 'b' in a.R; it would be lost"));
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Newer {
    /// Formerly `int`.
    amount: f64,
    /// Formerly `user`.
    customer: String,
    currency: String,
    limits: Vec<i64>,
    kind: Kind,
}

#[test]
fn records_of_an_older_schema_are_read_by_avros_rules() {
    let kind =
        |symbols: &str| format!(r#"{{"type":"enum","name":"Kind","symbols":[{symbols}],"default":"Tea"}}"#);
    let old = record(&format!(
        r#"{{"name":"gone","type":{{"type":"map","values":["null","a.R"]}}}},{{"name":"user","type":"string"}},
        {{"name":"amount","type":"int"}},{{"name":"kind","type":{}}}"#,
        kind("\"Milk\"")
    ));
    let new = record(&format!(
        r#"{{"name":"amount","type":"double"}},{{"name":"customer","type":"string","aliases":["user"]}},
        {{"name":"currency","type":"string","default":"EUR"}},{{"name":"limits","type":{{"type":"array","items":"long"}},"default":[1,2]}},
        {{"name":"kind","type":{}}}"#,
        kind("\"Tea\",\"Coffee\"")
    ));
    let within = Value::record([
        ("gone", Value::Map(vec![])),
        ("user", "x".into()),
        ("amount", 1.into()),
        ("kind", "Milk".into()),
    ]);
    let written = Value::record([
        ("gone", Value::Map(vec![("a".into(), within), ("b".into(), Value::Null)])),
        ("user", "ada".into()),
        ("amount", 7.into()),
        ("kind", "Milk".into()),
    ]);
    let message = encode(&AvroEncoder::new(old.clone()), &written).unwrap();
    let expected = Newer {
        amount: 7.0,
        customer: "ada".into(),
        currency: "EUR".into(),
        limits: vec![1, 2],
        kind: Kind::Tea,
    };
    assert_eq!(
        decode::<Newer>(&AvroMessages::with_schema(old.clone()).read_as(new.clone()), &message).unwrap(),
        expected
    );
    let value = decode::<Value>(&AvroMessages::with_schema(old.clone()).read_as(new), &message).unwrap();
    assert_eq!(
        value.to_string(),
        r#"{"amount":7.0,"customer":"ada","currency":"EUR","limits":[1,2],"kind":"Tea"}"#
    );

    let wanting = record(r#"{"name":"more","type":"string"}"#);
    let why = decode::<Value>(&AvroMessages::with_schema(old).read_as(wanting), &message).unwrap_err();
    assert!(
        why.contains("field 'more': it is missing in the message") && why.contains("no default"),
        "{why}"
    );
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Money {
    text: Decimal,
    whole: i64,
    float: f64,
}

#[test]
fn decimals_are_exact_whatever_they_are_written_from() {
    let fields = ["text", "whole", "float"].map(|name| {
        format!(r#"{{"name":"{name}","type":{{"type":"bytes","logicalType":"decimal","precision":38,"scale":2}}}}"#)
    });
    let schema = record(&fields.join(","));
    for (text, whole, float) in
        [("2.00", 2, 0.1), ("-123456789012345678901234567890123456.78", -200, -12.5), ("0", i64::MAX, 1e20)]
    {
        let money = Money { text: text.parse().unwrap(), whole, float };
        let message = encode(&AvroEncoder::new(schema.clone()), &money).unwrap();
        assert_eq!(decode::<Money>(&AvroMessages::with_schema(schema.clone()), &message).unwrap(), money);
        let value = decode::<Value>(&AvroMessages::with_schema(schema.clone()), &message).unwrap();
        assert_eq!(value["whole"].as_i64(), Some(whole));
        assert_eq!(encode(&AvroEncoder::new(schema.clone()), &value).unwrap(), message);
    }
    let why =
        encode(&AvroEncoder::new(schema), &Money { text: "0.001".parse().unwrap(), whole: 0, float: 0.0 })
            .unwrap_err();
    assert!(
        why.to_string()
            .contains("field 'text': 0.001 does not fit 38 digits, 2 of them after the decimal point"),
        "{why}"
    );
}

#[test]
fn plain_types_become_what_they_stand_for() {
    let fields = [
        ("day", "int", "date"),
        ("time", "long", "time-micros"),
        ("at", "long", "timestamp-millis"),
        ("exact", "long", "timestamp-nanos"),
        ("local", "long", "local-timestamp-micros"),
        ("key", "string", "uuid"),
    ];
    let fields = fields.map(|(name, kind, logical)| {
        format!(r#"{{"name":"{name}","type":{{"type":"{kind}","logicalType":"{logical}"}}}}"#)
    });
    let fixed = r#"{"name":"span","type":{"type":"fixed","name":"D","size":12,"logicalType":"duration"}}"#;
    let schema = record(&format!("{},{fixed}", fields.join(",")));
    let json = r#"{"day":1,"time":1000001,"at":1769848200123,"exact":-1,"local":0,"key":"67e55044-10b1-426f-9247-bb680e5fe0c8"}"#;
    let mut value: Value = serde_json::from_str(json).unwrap();
    let Value::Record(fields) = &mut value else { panic!("no record") };
    let mut all: Vec<(String, Value)> =
        fields.iter().map(|(name, value)| (name.into(), value.clone())).collect();
    all.push(("span".into(), vec![1u8, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0].into()));
    let message = encode(&AvroEncoder::new(schema.clone()), &Value::Map(all)).unwrap();
    let read = decode::<Value>(&AvroMessages::with_schema(schema.clone()), &message).unwrap();
    let expected = concat!(
        r#"{"day":"1970-01-02","time":"00:00:01.000001","at":"2026-01-31T08:30:00.123Z","exact":"1969-12-31T23:59:59.999999999Z","#,
        r#""local":"1970-01-01T00:00:00","key":"67e55044-10b1-426f-9247-bb680e5fe0c8","span":"P1M2DT0.003S"}"#
    );
    assert_eq!(read.to_string(), expected);
    assert_eq!(read["at"], Value::Timestamp(Moment::from_millis(1769848200123)));
    assert_eq!(encode(&AvroEncoder::new(schema), &read).unwrap(), message);
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Click {
    page: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Event {
    Click(Click),
    #[serde(rename = "a.View")]
    View {
        seconds: i32,
    },
    String(String),
    Long(i64),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Seen {
    event: Option<Event>,
}

#[test]
fn unions_of_several_types_are_enums() {
    let click = r#"{"type":"record","name":"Click","fields":[{"name":"page","type":"string"}]}"#;
    let view = r#"{"type":"record","name":"View","fields":[{"name":"seconds","type":"int"}]}"#;
    let schema = record(&format!(r#"{{"name":"event","type":["null",{click},{view},"string","long"]}}"#));
    let events = [
        None,
        Some(Event::Click(Click { page: "/".into() })),
        Some(Event::View { seconds: 3 }),
        Some(Event::String("x".into())),
        Some(Event::Long(-1)),
    ];
    for (branch, event) in events.into_iter().enumerate() {
        let seen = Seen { event };
        let message = encode(&AvroEncoder::new(schema.clone()), &seen).unwrap();
        assert_eq!(usize::from(message[0]), branch * 2);
        assert_eq!(decode::<Seen>(&AvroMessages::with_schema(schema.clone()), &message).unwrap(), seen);
        let value = decode::<Value>(&AvroMessages::with_schema(schema.clone()), &message).unwrap();
        assert_eq!(encode(&AvroEncoder::new(schema.clone()), &value).unwrap(), message);
    }
}

#[test]
fn fields_are_found_by_name_and_missing_ones_get_their_default() {
    #[derive(Serialize)]
    struct Mixed {
        c: i32,
        a: String,
    }
    let schema = record(
        r#"{"name":"a","type":"string"},{"name":"b","type":"int","default":9},{"name":"c","type":"int"},{"name":"d","type":["null","int"]}"#,
    );
    let message = encode(&AvroEncoder::new(schema), &Mixed { c: 1, a: "x".into() }).unwrap();
    assert_eq!(message, [2, b'x', 18, 2, 0]);
}

#[test]
fn a_single_object_of_another_schema_is_refused() {
    let schema: Schema = "\"int\"".parse().unwrap();
    let message = encode(&AvroEncoder::new(schema.clone()).single_object(), &Value::from(3)).unwrap();
    // From the Avro specification: marker, fingerprint, then the number.
    assert_eq!(message, [0xc3, 0x01, 0x8f, 0x5c, 0x39, 0x3f, 0x1a, 0xd5, 0x75, 0x72, 6]);
    let why =
        decode::<Value>(&AvroMessages::single_object(["\"long\"".parse().unwrap()]), &message).unwrap_err();
    assert!(why.contains("no schema with the fingerprint 7275d51a3f395c8f"), "{why}");
    assert!(
        decode::<Value>(&AvroMessages::single_object([schema.clone()]), &[6])
            .unwrap_err()
            .contains("not an Avro single object")
    );
    assert!(AvroMessages::<Value>::single_object([]).check().is_err());
}
