//! Text formats against what other programs write and read: Flink, Debezium, Canal, Maxwell and GoldenGate.

use flott_schema::Result;
use flott_types::Type;
use serde_json::{Value, json};
use tempfile::tempdir;

use super::kit::*;
use crate::kafka::support::broker;

const PAIR: [(&str, Type); 2] = [("id", Type::Int), ("name", Type::String)];

fn read(
    format: &str,
    columns: &[(&str, Type)],
    options: &str,
    content: impl AsRef<[u8]>,
) -> Result<Vec<String>> {
    let folder = tempdir()?;
    let table = Table::file(folder.path(), format, columns, content).with(options);
    if format.ends_with("-json") { table.read() } else { table.load() }
}

/// What a format writes for these lines of JSON.
fn written(format: &str, columns: &[(&str, Type)], options: &str, json: &str) -> Result<Vec<u8>> {
    let folder = tempdir()?;
    let output = folder.path().join("output");
    Table::file(folder.path(), "json", columns, json)
        .copy_to(&Table::files(&output, format, columns).with(options))?;
    let mut files = std::fs::read_dir(output)?.map(|entry| entry.unwrap().path());
    let part = files.find(|path| path.file_name().unwrap().to_string_lossy().starts_with("part-"));
    Ok(std::fs::read(part.unwrap())?)
}

/// The text of each value as the only column.
fn spelled(format: &str, ty: Type, options: &str, values: &[&str]) -> Vec<String> {
    let json: String = values.iter().map(|value| format!("{{\"k\":{value}}}\n")).collect();
    let text = String::from_utf8(written(format, &[("k", ty)], options, &json).unwrap()).unwrap();
    text.lines().map(|line| line.trim_start_matches("{\"k\":").trim_end_matches('}').into()).collect()
}

// The expected texts are those of Flink 2.3.0.
#[test]
fn json_has_flinks_bytes_or_the_earlier_ones() {
    let decimal = || Type::Decimal(38, 10);
    let flinks = ["4.71E+3", "12.5", "0", "1E+2", "-7", "0.000001", "1.2E-7", "-1E-7", "0.25", "1.2E+27"];
    assert_eq!(spelled("json", decimal(), "", &flinks), flinks);
    for option in ["json.encode.decimal-as-plain-number=true", "json.encode.legacy=true"] {
        assert_eq!(spelled("json", decimal(), option, &flinks[..2]), ["4710.0000000000", "12.5000000000"]);
    }
    let flinks = [r#""a\b\f\u001F/é\uD83D\uDE00""#];
    assert_eq!(spelled("json", Type::String, "", &flinks), flinks);
    assert_eq!(
        spelled("json", Type::String, "json.encode.legacy=true", &flinks),
        [r#""a\u0008\u000C\u001F/é😀""#]
    );
    let flinks = ["0.1", "1.0E-5", "1.0E10", "-1.23456788E10", "3.3554436E7"];
    assert_eq!(spelled("json", Type::Float, "", &flinks), flinks);
    assert_eq!(spelled("json", Type::Float, "json.encode.legacy=true", &flinks[3..4]), ["-1.2345679E10"]);
    let flinks = ["1.0E7", "-0.0", "2.82879384806159008E17", "1.0E21", "\"NaN\""];
    assert_eq!(spelled("json", Type::Double, "", &flinks), flinks);
    let change = written("ogg-json", &[("k", Type::Decimal(9, 2))], "", r#"{"k":10}"#).unwrap();
    assert_eq!(change, b"{\"before\":null,\"after\":{\"k\":1E+1},\"op_type\":\"I\"}\n");
}

#[test]
fn csv_has_flinks_bytes_or_the_earlier_ones() {
    let texts = ["é".repeat(24), "é".repeat(25), "😀".repeat(13)].map(|text| format!("\"{text}\""));
    let texts = texts.each_ref().map(String::as_str);
    assert_eq!(spelled("csv", Type::String, "", &texts), [texts[0].trim_matches('"'), texts[1], texts[2]]);
    assert_eq!(spelled("csv", Type::String, "csv.encode.legacy=true", &texts), texts);

    let columns = [
        ("n", Type::Decimal(9, 2)),
        ("day", Type::Date),
        ("b", Type::Bytes),
        ("s", Type::String),
        ("t", Type::String),
    ];
    let json = r#"{"n":100,"day":"2024-10-04","b":"+/4=","s":"a\\b","t":"a#b"}"#;
    for (options, flinks, earlier) in [
        (
            "csv.write-bigdecimal-in-scientific-notation=true",
            r#"1E+2,2024-10-04,"+/4=","a\b","a#b""#,
            r#"100.00,2024-10-04,+/4=,a\b,"a#b""#,
        ),
        (
            "csv.field-delimiter=;",
            r#"100.00;"2024-10-04";"+/4=";"a\b";"a#b""#,
            r#"100.00;2024-10-04;+/4=;a\b;"a#b""#,
        ),
        (
            "csv.field-delimiter=\\t",
            "100.00\t2024-10-04\t+/4=\t\"a\\b\"\ta#b",
            "100.00\t2024-10-04\t+/4=\ta\\b\t\"a#b\"",
        ),
    ] {
        for (legacy, expected) in [(false, flinks), (true, earlier)] {
            let csv =
                written("csv", &columns, &format!("{options} csv.encode.legacy={legacy}"), json).unwrap();
            assert_eq!(String::from_utf8_lossy(&csv).trim_end(), expected);
        }
    }
}

#[test]
fn csv_takes_any_character_and_javas_escapes() {
    for (option, mark) in [
        ("\\001", '\x01'),
        ("\\1", '\x01'),
        ("\\u0001", '\x01'),
        ("\\037", '\x1f'),
        ("\\|", '|'),
        ("\\\\", '\\'),
        ("§", '§'),
        ("\\u00A7", '§'),
        ("，", '，'),
    ] {
        let content = format!("id{mark}name\n1{mark}Gävle ¢\n2{mark}\"a{mark}b\"");
        let rows = read("csv", &PAIR, &format!("csv.field-delimiter={option}"), content);
        assert_eq!(rows.unwrap(), ["1|Gävle ¢".to_string(), format!("2|a{mark}b")], "{option}");
    }
    let options = "csv.field-delimiter=§ csv.quote-character=þ csv.escape-character=¬";
    let csv = written("csv", &PAIR, options, r#"{"id":1,"name":"a§þ¬ü"}"#).unwrap();
    assert_eq!(String::from_utf8_lossy(&csv), "1§þa§þþ¬¬üþ\n");
    assert_eq!(read("csv", &PAIR, options, csv).unwrap(), ["1|a§þ¬ü"]);
    for option in ["ab", "\\n", "\\012", "\\8", "\\ud800", "\\x"] {
        assert_fails(read("csv", &PAIR, &format!("csv.field-delimiter={option}"), ""), "one character");
    }
}

#[test]
fn a_year_has_four_digits() {
    for (ty, text) in [
        (Type::Date, "14-03-25"),
        (Type::Timestamp(3), "14-03-25 10:00:00"),
        (Type::TimestampLtz(3), "4-3-25 10:00:00Z"),
    ] {
        let column = [("due", ty)];
        for options in ["", "csv.day-first=true"] {
            assert_fails(read("csv", &column, options, text), "four digits");
        }
        assert_fails(read("json", &column, "", json!({"due": text}).to_string()), text);
    }
}

#[test]
fn whole_numbers_may_be_written_as_doubles() {
    let column = [("n", Type::BigInt)];
    let json = r#"{"n":1.2E7} {"n":12.00} {"n":"-1e3"} {"n":9.223372036854775807E18}"#;
    assert_eq!(read("json", &column, "", json).unwrap(), ["12000000", "12", "-1000", "9223372036854775807"]);
    for number in ["1.25E1", "1e19", "1e-1"] {
        assert_fails(read("json", &column, "", format!("{{\"n\":{number}}}")), "not a valid BIGINT");
    }
    assert_fails(read("json", &[("n", Type::TinyInt)], "", r#"{"n":2e2}"#), "not a valid TINYINT");
    assert_eq!(read("csv", &column, "", "12.00\n1.2345678E7").unwrap(), ["12", "12345678"]);
    for number in ["1.000", "1.2E7"] {
        assert_fails(read("csv", &column, "", number), "not a valid BIGINT");
    }
}

#[test]
fn raw_text_has_a_charset() {
    let line = [("line", Type::String)];
    for (charset, text, bytes) in [
        ("GBK", "北京", &b"\xb1\xb1\xbe\xa9\n"[..]),
        ("Shift_JIS", "東京", b"\x93\x8c\x8b\x9e\n"),
        ("ISO-8859-1", "\u{80}é", b"\x80\xe9\n"),
        ("Cp1252", "€é", b"\x80\xe9\n"),
    ] {
        let option = format!("raw.charset={charset}");
        assert_eq!(read("raw", &line, &option, bytes).unwrap(), [text]);
        assert_eq!(written("raw", &line, &option, &json!({"line": text}).to_string()).unwrap(), bytes);
    }
    assert_fails(
        written("raw", &line, "raw.charset=US-ASCII", r#"{"line":"é"}"#),
        "does not exist in US-ASCII",
    );
    assert_fails(read("raw", &line, "raw.charset=UTF-16", ""), "'encoding'");
    assert_fails(read("raw", &line, "raw.charset=GBK encoding=gbk", ""), "not both");
    assert_fails(read("raw", &line, "raw.charset=klingon", ""), "a character set");
    assert_eq!(read("raw", &line, "", b"a\xffb\nc").unwrap(), ["a\u{fffd}b", "c"]);
    assert_eq!(read("raw", &line, "raw.ignore-parse-errors=true", b"a\xffb\nc").unwrap(), ["c"]);
}

/// An insert in Kafka Connect's envelope, with the schema and value of each column.
fn enveloped(columns: &[(&str, Value, Value)]) -> String {
    let named = |(name, schema, _): &(&str, Value, Value)| {
        let mut field = schema.clone();
        field["field"] = (*name).into();
        field
    };
    let fields: Vec<Value> = columns.iter().map(named).collect();
    let after: Value = columns.iter().map(|(name, _, value)| (*name, value.clone())).collect();
    let schema = json!({"fields": [{"field": "after", "fields": fields}, {"field": "op"}]});
    json!({"schema": schema, "payload": {"after": after, "op": "c"}}).to_string()
}

fn time(name: &str) -> Value {
    json!({"name": format!("io.debezium.time.{name}")})
}

#[test]
fn debeziums_schema_tells_what_values_mean() {
    let connect = |name: &str| json!({"name": format!("org.apache.kafka.connect.data.{name}"), "parameters": {"scale": "2"}});
    let variable = json!({"name": "io.debezium.data.VariableScaleDecimal"});
    let cases = [
        (connect("Decimal"), json!("BOI="), Type::Decimal(9, 2), "12.50"),
        (connect("Decimal"), json!("/wY="), Type::Decimal(9, 3), "-2.500"),
        (connect("Decimal"), json!("1234"), Type::Decimal(9, 2), "-26588.24"),
        (connect("Decimal"), json!("BOI="), Type::Double, "12.5"),
        (connect("Decimal"), json!("AfQ="), Type::BigInt, "5"),
        (connect("Decimal"), json!("BOI="), Type::String, "BOI="),
        (connect("Decimal"), json!(12.5), Type::Decimal(9, 2), "12.50"),
        (connect("Decimal"), json!(null), Type::Decimal(9, 2), "NULL"),
        (
            json!({"items": connect("Decimal")}),
            json!(["BOI=", null]),
            Type::Array(Type::Decimal(9, 2).into()),
            "[12.50, NULL]",
        ),
        (
            json!({"fields": [{"field": "m", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}}]}),
            json!({"m": "1234"}),
            Type::Row(vec![flott_types::Column::new("m", Type::Decimal(9, 2))]),
            "(-26588.24)",
        ),
        (
            json!({"values": connect("Decimal")}),
            json!({"k": "1234"}),
            Type::Map(Type::String.into(), Type::Decimal(9, 2).into()),
            "{k=-26588.24}",
        ),
        (variable, json!({"scale": 1, "value": "DA=="}), Type::Decimal(9, 2), "1.20"),
        (time("Date"), json!(20000), Type::Date, "2024-10-04"),
        (time("Date"), json!(20000), Type::Int, "20000"),
        (connect("Date"), json!(-1), Type::Timestamp(0), "1969-12-31 00:00:00"),
        (time("Time"), json!(3_600_123), Type::Time(3), "01:00:00.123"),
        (time("MicroTime"), json!(3_600_123_456i64), Type::Time(0), "01:00:00"),
        (time("NanoTime"), json!(3_600_123_456_789i64), Type::Time(3), "01:00:00.123"),
        (time("ZonedTime"), json!("10:15:30Z"), Type::Time(0), "10:15:30"),
        (time("Timestamp"), json!(-1), Type::Timestamp(6), "1969-12-31 23:59:59.999000"),
        (time("Timestamp"), json!(86_400_000), Type::Date, "1970-01-02"),
        (connect("Timestamp"), json!(1500), Type::TimestampLtz(3), "1970-01-01 00:00:01.500"),
        (
            time("MicroTimestamp"),
            json!(1_700_000_000_123_456i64),
            Type::Timestamp(3),
            "2023-11-14 22:13:20.123",
        ),
        (time("NanoTimestamp"), json!(1_000_000_001), Type::Timestamp(9), "1970-01-01 00:00:01.000000001"),
        (
            time("ZonedTimestamp"),
            json!("2024-01-01T10:00:00+02:00"),
            Type::TimestampLtz(0),
            "2024-01-01 08:00:00",
        ),
        (time("IsoDate"), json!("2024-01-01Z"), Type::Date, "2024-01-01"),
        (time("IsoTimestamp"), json!("2024-01-01T10:00:00Z"), Type::Timestamp(0), "2024-01-01 10:00:00"),
        (json!({"type": "int16"}), json!(1), Type::Boolean, "TRUE"),
    ];
    let names: Vec<String> = (0..cases.len()).map(|at| format!("c{at}")).collect();
    let (columns, values): (Vec<_>, Vec<_>) = names
        .iter()
        .zip(&cases)
        .map(|(name, (schema, value, ty, _))| {
            ((&**name, ty.clone()), (&**name, schema.clone(), value.clone()))
        })
        .unzip();
    let rows = read("debezium-json", &columns, "", enveloped(&values)).unwrap();
    assert_eq!(rows[0].split('|').collect::<Vec<_>>(), cases.map(|case| case.3));

    for (schema, value, ty, error) in [
        (time("MicroTime"), json!(90_000_000_000i64), Type::Time(0), "25:00:00.000000 is not a valid TIME"),
        (time("Timestamp"), json!(1), Type::Date, "is not a valid DATE"),
        (connect("Decimal"), json!("BOI="), Type::Int, "\"12.50\" is not a valid INT"),
    ] {
        let (column, message) = ([("v", ty)], enveloped(&[("v", schema, value)]));
        assert_fails(read("debezium-json", &column, "", &message), error);
        assert_eq!(
            read("debezium-json", &column, "debezium-json.ignore-parse-errors=true", message).unwrap(),
            ["NULL"]
        );
    }
}

#[test]
fn the_placeholder_of_a_long_value_is_no_value() {
    let folder = tempfile::tempdir().unwrap();
    let read = |columns| {
        let update = r#"{"op":"u","before":null,"after":{"id":1,"text":"__debezium_unavailable_value"}}"#;
        let mut table = Table::file(folder.path(), "debezium-json", columns, update);
        table.0.primary_key = vec![0];
        table.read()
    };
    let columns = [("id", Type::Int), ("text", Type::String)];
    assert_fails(read(&columns), "lacks the long value of `text`");
    assert_eq!(read(&columns[..1]).unwrap(), ["UpdateAfter 1"]);
}

#[test]
fn without_a_schema_no_scale_or_unit_is_guessed() {
    let columns = [("price", Type::Decimal(9, 2)), ("born", Type::Date), ("at", Type::Timestamp(3))];
    let message = r#"{"op":"c","after":{"price":"BOI=","born":20000}}"#;
    assert_fails(read("debezium-json", &columns, "", message), "'debezium-json.decimal.handling.mode'");
    let rows = read("debezium-json", &columns, "debezium-json.decimal.handling.mode=precise", message);
    assert_eq!(rows.unwrap(), ["12.50|2024-10-04|NULL"]);
    assert_fails(
        read("debezium-json", &columns, "", r#"{"op":"c","after":{"at":1700000000000}}"#),
        "schemas.enable",
    );
    assert_fails(
        read("debezium-json", &columns, "", r#"{"op":"c","after":{"born":20241004}}"#),
        "not a valid DATE",
    );
}

#[test]
fn messages_without_rows_are_skipped_unless_rows_would_be_wrong() {
    let columns = [("id", Type::Int), ("paid", Type::Boolean)];
    for (format, options, lines, refused) in [
        (
            "debezium-json",
            "",
            r#"{"schema":null,"payload":null}
               {"schema":{"type":"struct"},"payload":null}
               null
               {"op":"m","message":{"prefix":"a"}}
               {"source":{"db":"shop"},"ddl":"create table t (id int)"}
               {"op":"u","before":{"id":1,"paid":0},"after":{"id":1,"paid":true}}"#,
            &[
                (r#"{"op":"t"}"#, "truncated"),
                (r#"{"op":"u","before":null,"after":{"id":1}}"#, "REPLICA IDENTITY"),
                (r#"{"id":1,"payload":null}"#, "the format 'json'"),
                (r#"{"op":"c","after":{}}{"op":"c","after":{}}"#, "text follows"),
                (r#"{"op":"c","#, "on one line"),
            ][..],
        ),
        (
            "canal-json",
            "canal-json.table.include=t",
            r#"{"data":null,"type":"QUERY","table":"t","sql":"update t set paid = 1"}
               {"data":null,"type":"RENAME","table":"t","isDdl":true}
               {"data":null,"type":"TRUNCATE","table":"other","isDdl":true}
               {"data":[{"id":"1","paid":"1"}],"old":[{"paid":"0"}],"type":"UPDATE","table":"t"}"#,
            &[
                (r#"{"type":"ERASE","table":"t"}"#, "dropped"),
                (r#"{"type":"INSERT","table":"t","data":[{"paid":"2"}]}"#, "not a valid BOOLEAN"),
            ],
        ),
        (
            "maxwell-json",
            "",
            r#"{"type":"table-alter","old":{"table":"t"},"def":{"table":"t"}}
               {"type":"update","data":{"id":1,"paid":1},"old":{"paid":0}}"#,
            &[(r#"{"type":"table-drop"}"#, "dropped")],
        ),
        (
            "ogg-json",
            "",
            r#"{"op_type":"U","before":{"id":1,"paid":0},"after":{"paid":1}}"#,
            &[(r#"{"op_type":"T"}"#, "truncated")],
        ),
    ] {
        assert_eq!(
            read(format, &columns, options, lines).unwrap(),
            ["UpdateBefore 1|FALSE", "UpdateAfter 1|TRUE"],
            "{format}"
        );
        for (message, error) in refused {
            assert_fails(read(format, &columns, options, message), error);
        }
    }
}

#[test]
fn topics_have_the_metadata_of_changes_and_text_in_utf16() {
    let Some(broker) = broker() else { return };
    let open = |options: &str, physical: &[(&str, Type)], messages: &[&str]| {
        let topic = broker.topic("text", 1);
        broker.send(&topic, 0, messages.iter().copied());
        Table::new("kafka", physical)
            .with("scan.startup.mode=earliest-offset scan.bounded.mode=latest-offset")
            .with(&format!("topic={topic} properties.bootstrap.servers={} {options}", broker.address))
    };
    let change = r#"{"op":"c","after":{"id":1},"ts_ms":5}"#;
    let wrapped = format!(r#"{{"schema":{{"type": "struct"}},"payload":{change}}}"#);
    let mut table = open("format=debezium-json", &PAIR[..1], &[&wrapped, change]);
    table.0.metadata =
        columns(&[("value.schema", Type::String), ("value.ingestion-timestamp", Type::BigInt)]);
    assert_eq!(table.read().unwrap(), [r#"1|{"type":"struct"}|5"#, "1|NULL|5"]);

    let change = r#"{"table":"SHOP.T","op_type":"I","op_ts":"2020-05-13 15:40:06.000001",
        "current_ts":"2020-05-13T15:40:07.000002","primary_keys":["id"],"after":{"id":1}}"#;
    let mut table = open("format=ogg-json", &PAIR[..1], &[change]);
    table.0.metadata = columns(&[
        ("value.table", Type::String),
        ("value.primary-keys", Type::Array(Type::String.into())),
        ("value.event-timestamp", Type::TimestampLtz(6)),
        ("value.ingestion-timestamp", Type::Timestamp(6)),
    ]);
    assert_eq!(
        table.read().unwrap(),
        ["1|SHOP.T|[id]|2020-05-13 15:40:06.000001|2020-05-13 15:40:07.000002"]
    );

    let (folder, table) = (tempdir().unwrap(), open("format=raw raw.charset=UTF-16", &PAIR[1..], &["\0a"]));
    Table::file(folder.path(), "raw", &PAIR[1..], "b").copy_to(&table).unwrap();
    assert_eq!(table.read().unwrap(), ["a", "b"]);
    assert_eq!(table.with("raw.charset=UTF-8").read().unwrap(), ["\0a", "\u{fffd}\u{fffd}\0b"]);
}
