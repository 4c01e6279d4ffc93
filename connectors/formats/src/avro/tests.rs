//! Avro messages as Flink and Debezium write them.

use flott_avro::{AvroEncoder, Value};
use flott_connectors::message::MessageEncoder;
use flott_types::Type;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::Format;
use crate::kit::{Table, row};

fn schema_text(table: &Table) -> String {
    let Format::Avro(avro) = table.format().unwrap() else { panic!("another format") };
    avro.schema.text().into()
}

fn required_pair() -> Table {
    let mut table = Table::new("avro", &[("id", Type::BigInt), ("n", Type::Int)]);
    table.0.set_not_null(&[vec![0], vec![1]]);
    table
}

/// Reads a field that was written with the type `written` into a column.
fn read_as(written: &str, value: Value, ty: Type) -> Result<String, String> {
    // The table lacks the first field, whose value has more than 38 digits.
    let schema = |unread: &str| {
        format!(
            r#"{{"type":"record","name":"R","fields":[{{"name":"unread","type":{unread}}},{{"name":"v","type":["null",{written}]}}]}}"#
        )
    };
    let (record, mut message) =
        (Value::record([("unread", vec![0x55u8; 26].into()), ("v", value)]), Vec::new());
    let _ = AvroEncoder::new(schema(r#""bytes""#).parse().unwrap()).encode(&record, &mut message).unwrap();
    let wide = r#"{"type":"bytes","logicalType":"decimal","precision":64,"scale":30}"#;
    Table::new("avro", &[("v", ty)]).set("avro.schema", &schema(wide)).read(&message)
}

#[test]
fn a_not_null_column_has_no_union() {
    let (table, message) = (required_pair(), [0xce, 0x49, 0x54]);
    assert_eq!(table.write(r#"{"id":4711,"n":42}"#).unwrap(), message);
    assert_eq!(table.read(&message).unwrap(), "4711|42");
}

#[test]
fn messages_that_ignore_not_null_need_the_option() {
    let (table, message) = (required_pair(), [2, 0xce, 0x49, 2, 0x54]);
    let why = table.read(&message).unwrap_err();
    assert!(why.contains("'avro.legacy-schema' = 'true'"), "{why}");
    assert_eq!(table.set("avro.legacy-schema", "false").read(&message).unwrap(), "1|4711");
    let legacy = table.set("avro.legacy-schema", "true");
    assert_eq!(legacy.read(&message).unwrap(), "4711|42");
    assert_eq!(legacy.write(r#"{"id":4711,"n":42}"#).unwrap(), message);
    let text = concat!(
        r#"{"fields":[{"default":null,"name":"id","type":["null","long"]},{"default":null,"name":"n","type":["null","int"]}],"#,
        r#""name":"org.apache.flink.avro.generated.record","type":"record"}"#
    );
    assert_eq!(schema_text(&legacy), text);
}

#[test]
fn the_derived_schema_has_the_text_of_flinks() {
    let lines = Type::Array(row(&[("price", Type::Decimal(9, 2)), ("at", Type::Timestamp(3))]).into());
    let marks = Type::Map(Type::String.into(), Type::Int.into());
    let mut table = Table::new("avro", &[("id", Type::BigInt), ("lines", lines), ("marks", marks)]);
    table.0.primary_key = vec![0];
    table.0.set_not_null(&[vec![1, 0], vec![1, 0, 0], vec![2], vec![2, 1]]);
    let text = concat!(
        r#"{"type":"record","name":"record","namespace":"org.apache.flink.avro.generated","fields":["#,
        r#"{"name":"id","type":"long"},"#,
        r#"{"name":"lines","type":["null",{"type":"array","items":{"type":"record","name":"record_lines","fields":["#,
        r#"{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},"#,
        r#"{"name":"at","type":["null",{"type":"long","logicalType":"timestamp-millis"}],"default":null}]}}],"default":null},"#,
        r#"{"name":"marks","type":{"type":"map","values":"int"}}]}"#
    );
    assert_eq!(schema_text(&table), text);
    let why = table.write(r#"{"id":1,"lines":[{}],"marks":{}}"#).unwrap_err().to_string();
    assert!(why.contains("lines[0].price"), "{why}");
}

#[test]
fn appended_fields_are_passed_over_but_a_registrys_prefix_is_not() {
    assert_eq!(required_pair().read(&[0xce, 0x49, 0x54, 2, 2, b'x']).unwrap(), "4711|42");
    let why = Table::new("avro", &[("id", Type::BigInt)]).read(&[0, 0, 0, 0, 7, 2, 2]).unwrap_err();
    assert!(why.contains("'avro-confluent'"), "{why}");
    assert!(required_pair().read(&[0xce, 0x49]).is_err());
}

#[test]
fn values_are_read_as_the_column_declares_them() {
    let logical = |base: &str, name: &str| format!(r#"{{"type":"{base}","logicalType":"{name}"}}"#);
    let named =
        |base: &str, name: &str| format!(r#"{{"type":"{base}","connect.name":"io.debezium.time.{name}"}}"#);
    let uuid = "0A1B2C3D-0000-4000-8000-00000000000F";
    let variable = r#"{"type":"record","name":"V","fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}"#;
    let connect = r#"{"type":"bytes","connect.name":"org.apache.kafka.connect.data.Decimal","connect.parameters":{"scale":"1"}}"#;
    let bytes = || Value::Bytes(vec![4, 0xd2]);
    for (written, value, ty, wanted) in [
        (logical("long", "timestamp-millis"), Value::Int(1500), Type::BigInt, "1500"),
        (logical("long", "timestamp-micros"), Value::Int(1500), Type::BigInt, "1500"),
        (logical("int", "date"), Value::Int(20_000), Type::Int, "20000"),
        (logical("int", "time-millis"), Value::Int(1500), Type::BigInt, "1500"),
        (logical("string", "uuid"), uuid.into(), Type::String, uuid),
        (r#""int""#.into(), Value::Int(20_000), Type::Date, "2024-10-04"),
        (r#""int""#.into(), Value::Int(1500), Type::Time(3), "00:00:01.5"),
        (r#""bytes""#.into(), Value::Bytes("Tromsø".into()), Type::String, "Tromsø"),
        (r#""bytes""#.into(), bytes(), Type::Decimal(9, 2), "12.34"),
        (connect.into(), bytes(), Type::Decimal(9, 2), "123.40"),
        (
            variable.into(),
            Value::record([("scale", 3.into()), ("value", bytes())]),
            Type::Decimal(9, 3),
            "1.234",
        ),
        (
            named("long", "MicroTimestamp"),
            Value::Int(1_000_001),
            Type::Timestamp(6),
            "1970-01-01 00:00:01.000001",
        ),
        (
            named("long", "NanoTimestamp"),
            Value::Int(1_000_000_000),
            Type::Timestamp(0),
            "1970-01-01 00:00:01",
        ),
        (named("long", "MicroTime"), Value::Int(1_500_000), Type::Time(3), "00:00:01.5"),
        (named("long", "MicroTimestamp"), Value::Int(1_000_001), Type::BigInt, "1000001"),
        (
            format!(r#"{{"type":"array","items":{}}}"#, logical("int", "date")),
            Value::List(vec![Value::Int(7)]),
            Type::Array(Type::Int.into()),
            "[7]",
        ),
    ] {
        assert_eq!(read_as(&written, value, ty).as_deref(), Ok(wanted), "{written}");
    }
}

#[test]
fn the_properties_of_confluents_client_are_taken_or_refused() {
    let table =
        Table::new("avro-confluent", &[("id", Type::Int)]).set("avro-confluent.url", "http://a:1,http://b:1");
    let with =
        |name: &str, value: &str| table.set(&format!("avro-confluent.properties.{name}"), value).format();
    with("basic.auth.credentials.source", "USER_INFO").unwrap();
    with("http.read.timeout.ms", "60000").unwrap();
    for (name, value, wanted) in [
        ("schema.registry.ssl.truststore.location", "/none/ca.pem", "certificate file '/none/ca.pem'"),
        ("schema.registry.ssl.keystore.location", "/none/own.p12", "certificate file '/none/own.p12'"),
        ("bearer.auth.credentials.source", "OAUTHBEARER", "must be 'STATIC_TOKEN'"),
        ("basic.auth.user.inf", "a:b", "did you mean 'avro-confluent.properties.basic.auth.user.info'"),
    ] {
        let why = with(name, value).err().unwrap().to_string();
        assert!(why.contains(wanted), "{why}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(7), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_decimal_of_more_than_38_digits_is_read_if_the_column_holds_it(whole in any::<i64>()) {
        // `whole` times 10^30, in two's complement.
        let mut bytes = [[if whole < 0 { 0xff } else { 0 }; 16].as_slice(), &whole.to_be_bytes()].concat();
        for _ in 0..30 {
            bytes.iter_mut().rev().fold(0, |carry, byte| {
                let product = u16::from(*byte) * 10 + carry;
                *byte = product as u8;
                product >> 8
            });
        }
        let schema = r#"{"type":"bytes","logicalType":"decimal","precision":65,"scale":30}"#;
        let table = Table::new("avro", &[("v", Type::Decimal(30, 2))]).set("avro.schema", schema);
        prop_assert_eq!(table.read(&[&[48], &bytes[..]].concat()).unwrap(), format!("{whole}.00"));
    }
}
