//! The quick way must give what the general decoders give, for any record.

use flott_types::text::write_value;
use flott_types::{Column, Type, ZoneId};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use crate::columns::{Builder, Rows};
use crate::kit::{Table, row};
use crate::{Blocks, Decoder, Format};

fn columns() -> Vec<(&'static str, Type)> {
    vec![
        ("i", Type::Int),
        ("l", Type::BigInt),
        ("s", Type::String),
        ("m", Type::Decimal(6, 2)),
        ("a_rather_long_name", Type::Double),
        ("t", Type::Timestamp(3)),
        ("z", Type::TimestampLtz(9)),
        ("d", Type::Date),
        ("b", Type::Boolean),
        ("y", Type::TinyInt),
        ("f", Type::Float),
        ("w", Type::Decimal(38, 20)),
        ("a", Type::Array(Type::Int.into())),
        ("r", row(&[("i", Type::Int), ("s", Type::String)])),
        (
            "e",
            Type::Array(
                row(&[("d", Type::Date), ("s", Type::String), ("a", Type::Array(Type::Boolean.into()))])
                    .into(),
            ),
        ),
        ("p", Type::Map(Type::String.into(), row(&[("i", Type::Int), ("s", Type::String)]).into())),
    ]
}

const NUMBER: &str = r"-?[0-9]{1,2}|-?[0-9]{1,4}\.[0-9]{1,3}|[-+]?[0-9]{0,20}(\.[0-9]{0,18})?(e-?[0-9])?";
const TIME: &str =
    r"(2024|1600|0000)-(0[0-9]|12)-[0-3][019]([ T][0-2][034]:[056]9(:[056]0(\.[0-9]{0,10})?)?Z?)?";

/// Mostly a value for the column at this position, without quotes, and whether JSON needs some.
fn scalar(column: usize) -> BoxedStrategy<(String, bool)> {
    let fitting = match column {
        0 | 1 | 9 | 12 => "-?[0-9]{1,2}",
        2 | 13..=15 => r#"([a-zä ]|[a-z]|[a-z]|\\["\\/nrtb]){0,20}"#,
        3 | 4 | 10 | 11 => r"-?[0-9]{1,4}(\.[0-9]{1,2})?",
        5 => r"2024-02-2[89][ T]23:59:5[0-9](\.[0-9]{1,9})?",
        6 => r"2024-02-2[89]T0[0-9]:00:00(\.[0-9]{1,9})?Z",
        7 => "19[0-9]{2}-0[1-9]-1[0-9]",
        _ => "true|false",
    };
    let is_quoted = matches!(column, 2 | 5..=7 | 13..=15);
    let odd =
        r#"null|nul|NaN|true| 1|1 |1x||\\n|\\u00e4|\\x|\[1,null\]|\{"i":\{"j":\[\]\}\}|\{\}|[",;:\x00}]"#;
    prop_oneof![
        30 => fitting.prop_map(move |text| (text, is_quoted)),
        1 => (NUMBER, any::<bool>()),
        1 => (if column < 5 { NUMBER } else { TIME }).prop_map(move |text| (text, is_quoted)),
        1 => (odd, any::<bool>()),
    ]
    .boxed()
}

fn object() -> impl Strategy<Value = String> {
    let names: Vec<&str> = columns().iter().map(|column| column.0).chain(["x", r"\u0069"]).collect();
    let scalars: Vec<_> = (0..names.len()).map(scalar).collect();
    let member = (0..names.len()).prop_flat_map(move |at| {
        let name = names[at];
        scalars[at].clone().prop_map(move |(text, is_quoted)| {
            let value = if is_quoted { format!("\"{text}\"") } else { text };
            match name {
                "a" => (name, format!("[{value},1]")),
                "e" | "x" if value.len() % 3 == 0 => {
                    (name, format!(r#"[{{"s":{value}}}, null ,{{"a":[true,null]}},{{}}]"#))
                }
                "e" if value.len() % 3 == 1 => {
                    (name, format!(r#"[{{"a":[ ]}},{{"a":[1],"d":9}},{{"\u0073":{value}}}]"#))
                }
                "e" => (name, format!(r#"[{{"s":"a"}},{{"d":"2024-02-29"}},{{"\u0073":{value}}}]"#)),
                "p" => (name, format!(r#"{{"k":{{"i":1}}, "l" : null,{value}:{{}},"k":{{"s":{value}}}}}"#)),
                "r" | "x" if value.len() % 4 > 0 => (name, format!(r#"{{"s":{value},"i":4}}"#)),
                _ => (name, value),
            }
        })
    });
    (vec(member, 0..7), select(&[(":", ","), (":", ","), (": ", ", "), (" :  ", "\t,")][..])).prop_map(
        |(members, (colon, comma))| {
            let members: Vec<_> =
                members.iter().map(|(name, value)| format!("\"{name}\"{colon}{value}")).collect();
            format!("{{{}}}", members.join(comma))
        },
    )
}

fn change() -> impl Strategy<Value = String> {
    let rest =
        select(&["", r#","source":{"db":"a","ts_ms":1},"ts_ms":2"#, r#","op":"d""#, r#","before":{}"#][..]);
    (object(), object(), 0..12, rest).prop_map(|(old, new, form, rest)| match form {
        0..3 => format!(r#"{{"before":null,"after":{new},"op":"c"{rest}}}"#),
        3..6 => format!(r#"{{"before":{old},"after":{new},"op":"u"{rest}}}"#),
        6 => format!(r#"{{"op":"d","before":{old},"after":null{rest}}}"#),
        7 => format!(r#"{{"after":{new},"before":{old},"op":"u"}}"#),
        8 => format!(r#"{{"before":{old},"after":{new},"op":"r"}}"#),
        9 => format!(r#"{{"after":{new},"op":"u"}}"#),
        _ => format!(r#"{{"schema":null,"payload":{{"after":{new},"op":"c"}}}}"#),
    })
}

/// One message that Canal, Maxwell and GoldenGate all understand.
fn change_of_others() -> impl Strategy<Value = String> {
    let kind = select(&["INSERT", "UPDATE", "UPDATE", "DELETE", "ALTER"][..]);
    let rest = select(
        &["", r#","table":"a","ts":  2,"pkNames":["i"]"#, r#","old":null,"es":"x""#, r#","t\u0061ble":"b""#]
            [..],
    );
    (object(), object(), kind, rest, any::<bool>()).prop_map(|(old, new, kind, rest, is_list)| {
        let images = format!(r#""before":{old},"after":{new},"op_type":"{kind:.1}""#);
        match is_list {
            true => format!(r#"{{"data":[{new},{old}],"old":[{old},{old}],"type":"{kind}",{images}{rest}}}"#),
            false => format!(r#"{{"type": "{kind}",{images},"data": {new},"old":{old}{rest}}}"#),
        }
    })
}

/// Two schemas: one makes the numbers of some columns times, and the text of others binary decimals.
fn with_schema() -> impl Strategy<Value = String> {
    let kinds = r#"{"field":"m","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},{"field":"t","name":"io.debezium.time.MicroTimestamp"},{"field":"z","name":"io.debezium.time.IsoTimestamp"},{"field":"r","fields":[{"field":"i","name":"io.debezium.time.Date"}]}"#;
    let decimal = select(&[r#""m":"1234","t":1700000000123456,"#, r#""m":"BNI=","#, r#""m":1234,"#, ""][..]);
    (change(), decimal, 0..8).prop_map(move |(change, decimal, form)| {
        let change = change.replacen(r#""after":{""#, &format!(r#""after":{{{decimal}""#), 1);
        match form {
            0 => change,
            1 => format!(r#"{{"schema":{{"fields":[]}},"payload":{change}}}"#),
            _ => format!(r#"{{"schema":{{"fields":[{kinds}]}},"payload":{change}}}"#),
        }
    })
}

fn line() -> impl Strategy<Value = String> {
    let field = |at| {
        (scalar(at), 0..6).prop_map(|((text, _), form)| if form == 0 { format!("\"{text}\"") } else { text })
    };
    (0..12).map(field).collect::<Vec<_>>().prop_map(|fields| fields.join(","))
}

fn quoted_line() -> impl Strategy<Value = String> {
    let field = prop_oneof![
        20 => r#"[a;ä ]{0,40}|"[a,ä ]{0,70}"|"""#,
        1 => r#"["a, #]{0,4}|Total|"a""b"|"a"\ra|a\ra"#,
    ];
    vec(field, 3).prop_map(|fields| fields.join(","))
}

/// Some of the records lose a character.
fn damaged(record: impl Strategy<Value = String>) -> impl Strategy<Value = Vec<String>> {
    let record = (record, 0..900usize).prop_map(|(record, lost)| {
        record.chars().enumerate().filter(|(at, _)| *at != lost).map(|(_, one)| one).collect()
    });
    vec(record, 24)
}

#[derive(Clone, Copy, PartialEq)]
enum Way {
    General,
    Quick,
    /// In blocks of lines with this end.
    Blocks(&'static str),
}

/// The errors and rows. Columns with a bit in `unread` are not read.
fn decoded(table: &Table, unread: u16, records: &[String], way: Way) -> Vec<String> {
    let (is_quick, mut blocks) = (way != Way::General, Blocks::default());
    let mut columns = table.0.columns.clone();
    columns
        .iter_mut()
        .enumerate()
        .filter(|(at, _)| unread >> at & 1 == 1)
        .for_each(|(_, one)| one.ty = Type::Null);
    let mut decoder = table.format().unwrap().decoder(columns.len()).unwrap();
    let (mut rows, mut told) = (Rows::new(&columns), Vec::new());
    if let Decoder::Changes(changes) = &mut decoder
        && unread & 1 == 0
    {
        changes.wanted = changes.metadata().to_vec();
        for (key, ..) in changes.metadata() {
            let ty = if key.ends_with("timestamp") { Type::TimestampLtz(3) } else { Type::String };
            rows.metadata.push(Builder::new(&ty));
            columns.push(Column::new(*key, ty));
        }
    }
    for records in records.chunks(16) {
        let mut records = records.iter();
        loop {
            if let Way::Blocks(end) = way {
                let lines = records.clone().take_while(|record| !record.contains('\n'));
                let block = String::from_iter(lines.flat_map(|line| [line, end])) + &"x".repeat(64);
                let mut start = 0;
                for next in blocks.decode(&mut decoder, block.as_bytes(), 100, &mut rows) {
                    start += records.next().unwrap().len() + end.len();
                    assert_eq!(*next as usize, start);
                }
            }
            let Some(record) = records.next() else { break };
            let len = rows.len();
            let result = match &mut decoder {
                Decoder::Json(json, _) if !is_quick => json.decode(record, &mut rows),
                Decoder::Changes(changes) if !is_quick => changes.decode_any(record, &mut rows, false),
                Decoder::Csv(csv) if !is_quick => csv
                    .any_line(record, b"", &mut rows)
                    .and_then(|is_whole| if is_whole { Ok(()) } else { Err(csv.unfinished()) }),
                decoder => decoder.decode(record.as_bytes(), &mut rows).map(drop),
            };
            told.extend(result.err().inspect(|_| rows.truncate(len)));
        }
        let batch = rows.finish().unwrap();
        assert!(batch.columns.iter().all(|column| column.len() == batch.kinds.len()));
        for (at, kind) in batch.kinds.iter().enumerate() {
            let mut text = format!("{kind:?}");
            for (Column { ty, .. }, values) in columns.iter().zip(&batch.columns) {
                text.push('|');
                write_value(values, ty, at, ZoneId::UTC, &mut text);
            }
            told.push(text);
        }
    }
    told
}

fn compare(table: Table, unread: [u16; 2], is_lenient: bool, records: &[String]) {
    let option = format!("{}.ignore-parse-errors", table.0.options["format"]);
    let (table, unread) = (table.set(&option, &is_lenient.to_string()), unread[0] & unread[1]);
    let expected = decoded(&table, unread, records, Way::General);
    for way in [Way::Quick, Way::Blocks("\n"), Way::Blocks("\r\n")] {
        assert_eq!(decoded(&table, unread, records, way), expected);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, max_shrink_iters: 200, rng_seed: RngSeed::Fixed(11), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn json_is_read_alike(records in damaged(object()), unread: [u16; 2], is_lenient: bool) {
        compare(Table::new("json", &columns()), unread, is_lenient, &records);
    }

    #[test]
    fn debezium_is_read_alike(records in damaged(change()), unread: [u16; 2], is_lenient: bool) {
        compare(Table::new("debezium-json", &columns()), unread, is_lenient, &records);
    }

    #[test]
    fn other_changes_are_read_alike(records in damaged(change_of_others()), unread: [u16; 2], is_lenient: bool) {
        for format in ["canal-json", "maxwell-json", "ogg-json"] {
            compare(Table::new(format, &columns()), unread, is_lenient, &records);
        }
    }

    #[test]
    fn debezium_with_schemas_is_read_alike(records in damaged(with_schema()), unread: [u16; 2], is_lenient: bool, mode in 0..2usize) {
        let table = Table::new("debezium-json", &columns());
        compare(table.set("debezium-json.decimal.handling.mode", ["precise", "string"][mode]), unread, is_lenient, &records);
    }

    #[test]
    fn csv_is_read_alike(records in damaged(line()), unread: [u16; 2], is_lenient: bool, option in 0..6usize) {
        let options = [("null-literal", "1"), ("empty-string-as-null", "true"), ("allow-comments", "true"), ("decimal-comma", "false"),
            ("decimal-comma", "true"), ("strict", "true")];
        let table = Table::new("csv", &columns()[..12]).set(&format!("csv.{}", options[option].0), options[option].1);
        compare(table, unread, is_lenient, &records);
    }

    #[test]
    fn quotes_are_read_alike_at_any_offset(records in vec(quoted_line(), 200), unread: [u16; 2], end in ",?", option in 0..4usize) {
        let option = ["allow-comments", "skip-totals", "disable-quote-character", "empty-string-as-null"][option];
        let table = Table::new("csv", &[("s", Type::String), ("a", Type::Array(Type::String.into())), ("t", Type::String)]);
        let records = Vec::from_iter(records.into_iter().map(|record| record + &end));
        compare(table.set(&format!("csv.{option}"), "true"), unread, false, &records);
    }

    #[test]
    fn a_file_is_cut_only_between_records(lines in vec(r#"(a|""|"a,"|"a\n""a"|"\n"|a"a|,|,|,){0,5}\r?"#, 1..12), end in 1..80usize) {
        let Ok(Format::Csv(csv)) = Table::new("csv", &[("s", Type::String)]).set("csv.ignore-trailing-unmappable", "true").format() else {
            panic!("no format")
        };
        let text = format!("a\n{}\n", lines.join("\n"));
        let Some(cut) = csv.whole_records(&text.as_bytes()[..end.min(text.len())], true) else { return Ok(()) };
        let (mut decoder, mut rows) = (crate::csv::CsvDecoder::new(csv, 1), Rows::new(&[Column::new("s", Type::String)]));
        let ends: Vec<_> = text[..cut].lines().map(|line| decoder.line(line, b"\n", &mut rows)).collect();
        prop_assert!(text[..cut].ends_with('\n') && ends.iter().all(Result::is_ok) && ends.last() == Some(&Ok(true)));
    }
}

#[test]
fn usual_records_take_the_quick_way_in_any_order() {
    let table = Table::new("json", &columns());
    let Ok(Decoder::Json(mut json, mut quick)) = table.format().unwrap().decoder(16) else {
        panic!("no decoder")
    };
    let mut rows = Rows::new(&table.0.columns);
    for at in 0..2000 {
        let record = match at % 3 {
            0 => r#"{"i":1,"r":{"s":"a\n"},"a":[1],"t":"2024-02-29 01:02:03.4"}"#.into(),
            1 => r#"{"r": null, "b": true, "m": 1.5e0}"#.into(),
            _ => format!(r#"{{"new{at}":{{"x":[]}},"l":-7}}"#),
        };
        assert!(quick.row(&mut json, &record, &mut rows), "{record}");
    }
    assert_eq!(rows.finish().unwrap().columns[1].null_count(), 1334);
}

#[test]
fn a_block_takes_usual_lines_and_ends_before_another() {
    let cases: [(&str, &str, &[u8]); 7] = [
        ("csv", "a,1,2\n", b"a,1,x\n"),
        ("csv", "\"a,\",,\"2\"\r\n", b"\"a\n\",1,2\n"),
        ("csv", "ä,-1,2,\n", b"\xe4,1,2,\n"),
        ("csv", "a,1,2\n", b"a,1\n2\n"),
        ("json", "{\"i\":1}\r\n", b"{\"s\":\"\xe4\"}\n"),
        ("json", "{\"i\":1}\n", b"{\"i\":\n1}\n"),
        ("raw", "\n", b"\xe4\n"),
    ];
    for (format, usual, other) in cases {
        let columns = [("s", Type::String), ("i", Type::Int), ("l", Type::BigInt)];
        let table = Table::new(format, &columns[..if format == "raw" { 1 } else { 3 }]);
        let (mut decoder, mut rows) =
            (table.format().unwrap().decoder(3).unwrap(), Rows::new(&table.0.columns));
        let block = [usual.repeat(5).as_bytes(), other, usual.repeat(20).as_bytes()].concat();
        assert_eq!(Blocks::default().decode(&mut decoder, &block, 100, &mut rows).len(), 5, "{usual}");
        assert!(rows.finish().unwrap().columns.iter().all(|column| column.len() == 5));
    }
}
