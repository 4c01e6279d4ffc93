//! Formats, on good and bad input.

use flott_types::{Column, Type};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use tempfile::tempdir;

use super::kit::*;

const ORDERS: [(&str, Type); 3] =
    [("item", Type::String), ("price", Type::Decimal(9, 2)), ("day", Type::Date)];
const PAIR: [(&str, Type); 2] = [("id", Type::Int), ("name", Type::String)];

fn load(
    format: &str,
    columns: &[(&str, Type)],
    options: &str,
    content: impl AsRef<[u8]>,
) -> flott_schema::Result<Vec<String>> {
    Table::file(tempdir()?.path(), format, columns, content).with(options).load()
}

#[test]
fn csv_as_people_save_it_gives_the_same_rows_or_names_the_option() {
    let utf16: Vec<u8> =
        "\u{feff}café,1234.5,2024-02-01\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (content, option) in [
        ("café,1234.5,2024-02-01".as_bytes(), ""),
        ("\u{feff}item,price,day\r\n\"café\", 1234.50 ,2024-02-01,\r\n,,\r\n\r\n".as_bytes(), ""),
        ("Orders\n\nDay,Note,ITEM,Price\n01.02.2024,,café,1234.5\n".as_bytes(), ""),
        ("sep=;\rcafé;1234.5;2024-02-01\r".as_bytes(), ""),
        (&utf16, ""),
        (b"caf\xe9,1234.5,2024-02-01", "encoding=windows-1252"),
        ("café;1234.5;2024-02-01".as_bytes(), "csv.field-delimiter=;"),
        ("\"café\"\t1234.5\t2024-02-01".as_bytes(), "csv.field-delimiter=\\t"),
        ("café,\"1.234,5\",2024-02-01".as_bytes(), "csv.decimal-comma=true"),
        ("café,\"1,234.5\",2024-02-01".as_bytes(), "csv.decimal-comma=false"),
        ("café,1234.5,1/2/2024".as_bytes(), "csv.day-first=true"),
        ("Ware,Preis,Tag\ncafé,1234.5,2024-02-01".as_bytes(), "csv.header=true"),
        ("Orders,,\n,,\nday,price,item\n2024-02-01,1234.5,café".as_bytes(), ""),
        ("Orders,2024,\nitem,price,day\ncafé,1234.5,2024-02-01".as_bytes(), "csv.skip-lines=1"),
        ("café,1234.5,2024-02-01,x".as_bytes(), "csv.ignore-trailing-unmappable=true"),
    ] {
        assert_eq!(load("csv", &ORDERS, option, content).unwrap(), ["café|1234.50|2024-02-01"]);
        if let Some((name, _)) = option.split_once('=') {
            assert_fails(load("csv", &ORDERS, "", content), &format!("'{name}'"));
        }
    }
}

#[test]
fn a_padded_title_does_not_hide_the_header() {
    let columns = [("name", Type::String), ("city", Type::String)];
    for options in ["", "csv.header=true"] {
        assert_eq!(load("csv", &columns, options, "Report,\ncity,name\nOslo,Ann").unwrap(), ["Ann|Oslo"]);
    }
}

#[test]
fn an_unknown_header_is_not_counted_as_a_row() {
    let folder = tempdir().unwrap();
    assert_fails(
        Table::file(folder.path(), "csv", &PAIR, "No,Who\n1,a").read_only(Vec::new()),
        "'csv.header'",
    );
}

#[test]
fn errors_name_the_place_and_cause() {
    for (format, content, message) in [
        ("csv", &b"1,a\nNA,b"[..], "line 2 (byte 4): `id`: \"NA\" is not a valid INT; if it stands for"),
        ("csv", b"1,\"a\n2,b", "not closed"),
        ("csv", b"PAR1\0\0", "'format' = 'parquet'"),
        ("json", b"\x1f\x8b\x08", "'compression' = 'gzip'"),
        ("json", br#"{"id":2147483648}"#, "`id`: \"2147483648\" is not a valid INT"),
        ("json", b"{\n \"id\": 1\n}", "on one line"),
        ("json", format!("{{\"x\":{}", "[".repeat(100_000)).as_bytes(), "128 levels"),
        ("parquet", b"1,a\n2,b\n3,c\n4,d", "Parquet"),
    ] {
        assert_fails(load(format, &PAIR, "", content), message);
    }
    assert_fails(load("json", &PAIR, "json.fail-on-missing-field=true", r#"{"id":1}"#), "`name` is missing");
}

#[test]
fn ignored_errors_give_nulls_and_dead_letters_keep_whole_records() {
    let content = "{\"name\":\"a\",\"id\":\"x\"}\n{\"id\":2,\n[{\"id\":\"3\",\"name\":{\"a b\": [1, 2]}},{\"id\":0,\"id\":4}]";
    let rows = ["NULL|a", "3|{\"a b\":[1,2]}", "4|NULL"];
    assert_eq!(load("json", &PAIR, "json.ignore-parse-errors=true", content).unwrap(), rows);
    let folder = tempdir().unwrap();
    let letters = folder.path().join("letters");
    assert_eq!(
        load("json", &PAIR, &format!("scan.dead-letter.path={}", letters.display()), content).unwrap(),
        rows[1..]
    );
    assert_eq!(std::fs::read_to_string(letters).unwrap().lines().count(), 2);
    assert_eq!(
        load("csv", &PAIR, "csv.ignore-parse-errors=true", "x,a\n1,b,c\n2").unwrap(),
        ["NULL|a", "2|NULL"]
    );
}

#[test]
fn json_has_zones_surrogates_and_repeated_keys() {
    let content = r#"{"at":"2024-01-01T01:30:00+01:30","m":{"a":1,"\ud83d\ude00":2,"a":3}}"#;
    let rows = load("json", &[("at", Type::TimestampLtz(0)), ("m", map_of(Type::Int))], "", content);
    assert_eq!(rows.unwrap(), ["2024-01-01 00:00:00|{a=3, 😀=2}"]);
}

#[test]
fn change_formats_retract_the_old_row() {
    for (format, content) in [
        (
            "debezium-json",
            r#"{"schema":{},"payload":{"before":{"id":1},"after":{"id":1,"name":"b"},"op":"u"}}"#,
        ),
        ("canal-json", r#"{"data":[{"id":"1","name":"b"}],"old":[{"name":null}],"type":"UPDATE"}"#),
        ("maxwell-json", r#"{"type":"update","data":{"id":1,"name":"b"},"old":{"name":null}}"#),
    ] {
        let folder = tempdir().unwrap();
        let table = Table::file(folder.path(), format, &PAIR, content);
        assert_eq!(table.read().unwrap(), ["UpdateBefore 1|NULL", "UpdateAfter 1|b"]);
        let copy = Table::files(&folder.path().join("copy"), format, &PAIR);
        table.copy_to(&copy).unwrap();
        assert_eq!(copy.read().unwrap(), ["Delete 1|NULL", "1|b"]);
    }
}

/// The changes in some messages, for a table with the key `id` and the column `v`.
fn changes_of(format: &str, ty: Type, messages: &[&str]) -> flott_schema::Result<Vec<String>> {
    let folder = tempdir()?;
    let mut table = Table::file(folder.path(), format, &[("id", Type::Int), ("v", ty)], messages.join("\n"));
    table.0.primary_key = vec![0];
    table.read()
}

#[test]
fn debeziums_placeholder_is_refused_in_each_shape() {
    let text = r#""__debezium_unavailable_value""#;
    let array = |item: Type| Type::Array(item.into());
    for (ty, value) in [
        (Type::String, text.to_string()),
        (Type::Bytes, r#""X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==""#.into()),
        (Type::String, format!("{:?}", format!("{{{text}:{text}}}"))),
        (Type::Map(Type::String.into(), Type::String.into()), format!("{{{text}:{text}}}")),
        (array(Type::String), format!("[{text}]")),
        (array(Type::Int), format!("{:?}", text.trim_matches('"').as_bytes())),
    ] {
        let (first, row) = (r#"{"op":"c","after":{"id":1}}"#, format!(r#""after":{{"id":1,"v":{value}}}"#));
        for change in [r#""op":"u""#, r#""op":"u","before":{"id":1}"#, r#""op":"c""#] {
            assert_fails(
                changes_of("debezium-json", ty.clone(), &[first, &format!("{{{change},{row}}}")]),
                "long value of `v`",
            );
        }
        let snapshot = format!(r#"{{"op":"r",{row}}}"#);
        assert_eq!(changes_of("debezium-json", ty, &[first, &snapshot, first]).unwrap().len(), 3);
    }
}

#[test]
fn a_change_without_its_key_or_its_unchanged_columns_is_refused() {
    let debezium = |row: &str| {
        changes_of(
            "debezium-json",
            Type::Int,
            &[r#"{"op":"c","after":{"id":1}}"#, &format!(r#"{{"op":"c","after":{row}}}"#)],
        )
    };
    assert_fails(debezium(r#"{"ID":2}"#), "has `ID`, but the primary key is declared `id`");
    assert_fails(debezium(r#"{"v":2}"#), "lacks `id` of the primary key");
    assert_eq!(debezium(r#"{"id":null,"v":2}"#).unwrap(), ["1|NULL", "NULL|2"]);
    let golden_gate = |first: &str, update: &str| {
        let messages =
            [format!(r#"{{"op_type":"I","after":{first}}}"#), format!(r#"{{"op_type":"U",{update}}}"#)];
        changes_of("ogg-json", Type::Int, &[&messages[0], &messages[1]]).map(|rows| rows[1..].join(", "))
    };
    let whole = r#"{"id":1,"v":5}"#;
    assert_fails(golden_gate(whole, r#""before":{"id":1},"after":{"id":1}"#), "the update lacks `v`");
    assert_eq!(golden_gate(whole, r#""before":{},"after":{"id":1,"v":null}"#).unwrap(), "UpdateAfter 1|NULL");
    assert_eq!(golden_gate(r#"{"id":1}"#, r#""after":{"id":1}"#).unwrap(), "UpdateAfter 1|NULL");
    let maxwell = |old: &str| {
        let messages = [
            format!(r#"{{"type":"insert","data":{whole}}}"#),
            format!(r#"{{"type":"update","data":{{"id":1}}{old}}}"#),
        ];
        changes_of("maxwell-json", Type::Int, &[&messages[0], &messages[1]]).map(|rows| rows[1..].join(", "))
    };
    assert_fails(maxwell(""), "the update lacks `v`; set the server's binlog_row_image");
    assert_eq!(maxwell(r#","old":{"v":5}"#).unwrap(), "UpdateBefore 1|5, UpdateAfter 1|NULL");
}

#[test]
fn the_types_in_a_message_tell_how_its_values_are_written() {
    let canal = |types: &str, value: &str| {
        let message = format!(r#"{{"type":"INSERT",{types}"data":[{{"id":"1","v":"{value}"}}]}}"#);
        changes_of("canal-json", Type::Bytes, &[&message]).unwrap()
    };
    assert_eq!(canal(r#""mysqlType":{"v":"varbinary(9)"},"#, "abcd"), canal("", "YWJjZA=="));
    assert_eq!(canal(r#""mysqlType":{"v":"LONGBLOB"},"#, r"ÿ\u0000"), canal("", "/wA="));
    let decimal = r#"{"schema":{"fields":[{"field":"op"},{"field":"after","fields":[{"field":"v","type":"string"}]}]},"#;
    let message = format!(r#"{decimal}"payload":{{"op":"c","after":{{"v":"1234"}}}}}}"#);
    let precise = "debezium-json.decimal.handling.mode=precise";
    let folder = tempdir().unwrap();
    let table = Table::file(folder.path(), "debezium-json", &[("v", Type::Decimal(9, 2))], message);
    assert_eq!(table.with(precise).read().unwrap(), ["1234.00"]);
}

#[test]
fn debeziums_hexadecimal_bytes_are_read_or_refused() {
    let folder = tempdir().unwrap();
    let read = |option: &str, values: &[&str]| {
        let lines =
            Vec::from_iter(values.iter().map(|value| format!(r#"{{"op":"c","after":{{"v":{value}}}}}"#)));
        Table::file(folder.path(), "debezium-json", &[("v", Type::Bytes)], lines.join("\n"))
            .with(option)
            .read()
    };
    let (hex, base64) = (["null", r#""""#, r#""c0a80001""#], ["null", r#""""#, r#""wKgAAQ==""#]);
    assert_fails(read("", &hex), "'debezium-json.binary.handling.mode'");
    assert_eq!(read("debezium-json.binary.handling.mode=hex", &hex).unwrap(), read("", &base64).unwrap());
    assert_fails(read("debezium-json.binary.handling.mode=hex", &base64), "wKgAAQ");
    // One value of four such digits may well be Base64.
    assert_eq!(read("", &[r#""c0a8""#, r#""c0a8""#, r#""wKgA""#, r#""c0a9""#]).unwrap().len(), 4);
    assert_fails(read("", &[r#""c0a8""#, r#""c0a9""#]), "may be in hexadecimal");
    let array = |items: &str| {
        let message = format!(r#"{{"op":"c","after":{{"id":1,"v":[{items}]}}}}"#);
        changes_of("debezium-json", Type::Array(Type::Bytes.into()), &[&message])
    };
    assert_fails(array(&hex.join(",")), "may be in hexadecimal");
    assert_eq!(array(&[hex[2], base64[2]].join(",")).unwrap().len(), 1);
    let schema =
        r#"{"fields":[{"field":"op"},{"field":"after","fields":[{"field":"v","items":{"type":"bytes"}}]}]}"#;
    let message =
        format!(r#"{{"schema":{schema},"payload":{{"op":"c","after":{{"id":1,"v":["abcd1234"]}}}}}}"#);
    assert_eq!(changes_of("debezium-json", Type::Array(Type::Bytes.into()), &[&message]).unwrap().len(), 1);
    let fields = [("name", Type::String), ("parts", Type::Map(Type::String.into(), Type::Bytes.into()))];
    let nested = |parts: [&str; 2]| {
        let [first, second] = parts.map(|part| {
            format!(r#"{{"op":"c","after":{{"id":1,"v":{{"name":"abcd1234","unread":1e999,"parts":{{"x":{part}}}}}}}}}"#)
        });
        let fields = fields.iter().map(|(name, ty)| Column::new(*name, ty.clone())).collect();
        changes_of("debezium-json", Type::Row(fields), &[&first, &second])
    };
    assert_fails(nested(["null", hex[2]]), "may be in hexadecimal");
    assert_eq!(nested(["null", base64[2]]).unwrap().len(), 2);
    let sink = Table::files(&folder.path().join("copy"), "debezium-json", &[("v", Type::Bytes)]);
    let source =
        Table::file(folder.path(), "debezium-json", &[("v", Type::Bytes)], r#"{"op":"c","after":{}}"#);
    assert_fails(source.copy_to(&sink.with("debezium-json.binary.handling.mode=hex")), "only for reading");
    let schema =
        r#"{"schema":{"fields":[{"field":"op"},{"field":"after","fields":[{"field":"v","type":"bytes"}]}]},"#;
    let message = format!(r#"{schema}"payload":{{"op":"c","after":{{"id":1,"v":"c0a80001"}}}}}}"#);
    assert_eq!(changes_of("debezium-json", Type::Bytes, &[&message]).unwrap().len(), 1);
    // The first value has shown the mode.
    let stated = read("debezium-json.binary.handling.mode=bytes", &[hex[2]]).unwrap();
    assert_eq!(read("", &[base64[2], hex[2]]).unwrap()[1..], stated);
}

#[test]
fn files_of_changes_take_no_prefix() {
    let (folder, columns) = (tempdir().unwrap(), [("v", Type::Int)]);
    let source = Table::file(folder.path(), "debezium-json", &columns, r#"{"op":"c","after":{"v":1}}"#);
    let sink = Table::files(&folder.path().join("copy"), "debezium-json", &columns);
    assert_fails(source.copy_to(&sink.with("sink.file-prefix=a")), "they take no prefix");
}

#[test]
fn maxwells_update_without_a_long_value_is_refused() {
    let read = |rows: [&str; 2], table: &str| {
        let [first, second] = rows.map(|row| format!(r#"{{"type":"insert","table":"t","data":{row}}}"#));
        let update =
            format!(r#"{{"type":"update","table":"{table}","data":{{"id":1,"n":2}},"old":{{"n":1}}}}"#);
        changes_of("maxwell-json", Type::String, &[&first, &second, &update])
    };
    let (long, null, absent) = (r#"{"id":1,"v":"long"}"#, r#"{"id":2,"v":null}"#, r#"{"id":2,"n":null}"#);
    assert_fails(read([null, long], "t"), "the update lacks `v`");
    // A writer that leaves out nulls, a column that was dropped, and another table.
    for (rows, table) in [([r#"{"id":2}"#, long], "t"), ([long, absent], "t"), ([null, long], "u")] {
        assert_eq!(read(rows, table).unwrap().len(), 4);
    }
}

#[test]
fn a_renamed_table_is_refused_unless_a_migration_tool_swaps_it() {
    let folder = tempdir().unwrap();
    let canal = |kind: &str, table: &str, sql: &str| {
        let message =
            format!(r#"{{"type":"{kind}","database":"shop","table":"{table}","data":null,"sql":"{sql}"}}"#);
        Table::file(folder.path(), "canal-json", &PAIR, message)
            .with("canal-json.database.include=shop canal-json.table.include=t")
            .read()
    };
    assert_fails(canal("RENAME", "t_2026", "RENAME TABLE t TO t_2026, fresh TO t"), "dropped or renamed");
    assert_fails(canal("ERASE", "u", "DROP TABLE `u`,`t`"), "dropped or renamed");
    assert_eq!(canal("RENAME", "_t_del", "rename table t to _t_del, _t_gho to t").unwrap(), [""; 0]);
    assert_eq!(canal("RENAME", "v", "RENAME TABLE u TO v, other.t TO w").unwrap(), [""; 0]);
    let maxwell = |from: &str, to: &str| {
        let message =
            format!(r#"{{"type":"table-alter","old":{{"table":"{from}"}},"def":{{"table":"{to}"}}}}"#);
        changes_of("maxwell-json", Type::Int, &[&message])
    };
    assert_fails(maxwell("t", "t_2026"), "dropped or renamed");
    assert_eq!([maxwell("t", "_t_old").unwrap(), maxwell("_t_new", "t").unwrap()], [[""; 0]; 2]);
}

#[test]
fn canals_removed_partition_is_refused() {
    let altered = |sql: &str| {
        changes_of("canal-json", Type::Int, &[&format!(r#"{{"type":"ALTER","data":null,"sql":"{sql}"}}"#)])
    };
    assert_fails(altered(r"alter table `t` drop\npartition p0"), "a partition removed");
    assert_eq!(altered("ALTER TABLE t ADD c INT COMMENT 'we DROP PARTITION p0'").unwrap(), [""; 0]);
}

#[test]
fn debeziums_avro_changes_go_through_a_list_of_registries() {
    let servers = crate::kafka::support::broker().zip(crate::servers::registry::registry());
    let Some((broker, registry)) = servers else { return };
    let (folder, topic) = (tempdir().unwrap(), broker.topic("changes", 1));
    let urls = format!("http://{},{}/apis/ccompat/v6", flott_ports::address(), registry.url);
    let table = Table::new("kafka", &PAIR)
        .with("format=debezium-avro-confluent scan.startup.mode=earliest-offset scan.bounded.mode=latest-offset")
        .set("topic", &topic)
        .set("properties.bootstrap.servers", &broker.address)
        .set("debezium-avro-confluent.url", &urls);
    let update = r#"{"op":"u","before":{"id":1},"after":{"id":1,"name":"b"}}"#;
    let changes = Table::file(folder.path(), "debezium-json", &PAIR, update);
    let without_registering = table.with("debezium-avro-confluent.properties.auto.register.schemas=false");
    assert_fails(changes.copy_to(&without_registering), "not found");
    changes.copy_to(&table).unwrap();
    // An update with a part of Debezium's own envelope.
    let envelope = r#"{"type":"record","name":"Envelope","fields":[
        {"name":"before","type":["null",{"type":"record","name":"Value","fields":[{"name":"name","type":"string"},{"name":"id","type":"int"}]}]},
        {"name":"after","type":["null","Value"]},{"name":"ts_ms","type":"long"},{"name":"op","type":"string"}]}"#;
    let row = Type::Row(columns(&PAIR));
    let fields = [("before", row.clone()), ("after", row), ("ts_ms", Type::BigInt), ("op", Type::String)];
    let debezium = Table::new("kafka", &fields)
        .with(&format!(
            "format=avro-confluent topic={topic} avro-confluent.subject={topic}-own avro-confluent.url={urls}"
        ))
        .set("properties.bootstrap.servers", &broker.address)
        .set("avro-confluent.schema", envelope);
    let update = r#"{"op":"u","ts_ms":5,"before":{"id":1,"name":"b"},"after":{"id":1,"name":"c"}}"#;
    Table::file(folder.path(), "json", &fields, update).copy_to(&debezium).unwrap();
    assert_eq!(table.read().unwrap(), ["Delete 1|NULL", "1|b", "UpdateBefore 1|b", "UpdateAfter 1|c"]);
    // PostgreSQL's default leaves out the old row.
    let update = r#"{"op":"u","ts_ms":6,"after":{"id":1,"name":"d"}}"#;
    Table::file(folder.path(), "json", &fields, update).copy_to(&debezium).unwrap();
    assert_fails(table.read(), "REPLICA IDENTITY");
    let mut keyed = table;
    keyed.0.primary_key = vec![0];
    assert_eq!(keyed.read().unwrap()[4..], ["UpdateAfter 1|d"]);
    let update = update.replace(r#""d""#, r#""__debezium_unavailable_value""#);
    Table::file(folder.path(), "json", &fields, update).copy_to(&debezium).unwrap();
    assert_fails(keyed.read(), "long value of `name`");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, rng_seed: RngSeed::Fixed(7), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_string_survives(texts in prop::collection::vec("[a-c ,;#\"'\\\\\r\n\t\x01é😀]{0,30}", 60)) {
        let folder = tempdir().unwrap();
        let lines: String = texts.iter().map(|text| format!("{}\n", serde_json::json!({"id": 1, "name": text}))).collect();
        let input = Table::file(folder.path(), "json", &PAIR, lines);
        let dialects = [("json", ""), ("csv", "csv.null-literal=a"), ("csv", "csv.escape-character=\\ csv.quote-character='"), ("csv", "csv.escape-character=\\ csv.disable-quote-character=true")];
        for (at, (format, options)) in dialects.into_iter().enumerate() {
            let copy = Table::files(&folder.path().join(at.to_string()), format, &PAIR).with(options);
            input.copy_to(&copy).unwrap();
            prop_assert_eq!(copy.load().unwrap(), texts.iter().map(|text| format!("1|{text}")).collect::<Vec<_>>());
        }
    }

    #[test]
    fn damage_leaves_nothing_in_the_next_row(edits in prop::collection::vec((any::<prop::sample::Index>(), "[\\[\\]{}\",;:\\\\u0-9é+-]{0,2}"), 60)) {
        let (folder, types) = (tempdir().unwrap(), all_types());
        let dead = format!("scan.dead-letter.path={}/letters", folder.path().display());
        let csv = "true,1,2,0.1,1e3,1.5,\"a long, quoted text\",YWJj,2024-02-29,10:00:00,1.2.2024 10:00,2024-02-29 12:00:00+01,1;2,1;z";
        for (format, types, good, options) in [("json", &types[..], ALL_TYPES.lines().next().unwrap(), dead.clone()), ("csv", &types[..14], csv, dead + " csv.multiline=false")] {
            let expected = load(format, types, "", good).unwrap();
            for (at, with) in &edits {
                let (mut content, at) = (format!("{good}\n{good}").into_bytes(), at.index(good.len()));
                content.splice(at..=at, with.bytes());
                let rows = load(format, types, &options, content).unwrap();
                prop_assert!(rows.len() <= 2 && rows.ends_with(&expected), "{rows:?}");
            }
        }
    }
}
