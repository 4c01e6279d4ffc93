//! The fast path must agree with `serde_json`.

use std::collections::BTreeMap;
use std::fmt::Debug;

use proptest::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::parse;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Row {
    id: u64,
    name: String,
    price: f64,
    small: Option<f32>,
    #[serde(default)]
    tags: Vec<(i8, char)>,
    kind: Option<Kind>,
    counts: BTreeMap<i32, bool>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Kind {
    Plain,
    Of(String),
    Pair(u8, u8),
    Named { a: i64 },
}

/// Reads a text, and checks that it falls back to `serde_json` only if allowed to.
#[track_caller]
fn check<T: DeserializeOwned + PartialEq + Debug>(text: &[u8], may_be_left: bool) {
    let expected = serde_json::from_slice::<T>(text).ok();
    match parse::<T>(text) {
        None => assert!(may_be_left || expected.is_none(), "{} is left", String::from_utf8_lossy(text)),
        read => assert_eq!(read, expected, "{}", String::from_utf8_lossy(text)),
    }
}

#[test]
fn usual_json_is_read_in_one_pass() {
    let row = r#" { "id" : 18446744073709551, "name":"Zoë \"Z\" \u00e9\n", "price" : -12.25e1, "small":0.1,"more":[{"a":[]},null,1.5,"x\ty",{}],
        "tags":[[-128,"ß"],[7,"a"]], "kind":{"Of":"x"}, "counts":{"-1":true,"20":false} } "#;
    check::<Row>(row.as_bytes(), false);
    for kind in [
        r#""Plain""#,
        r#"{"Plain":null}"#,
        r#"{"Pair":[1,2]}"#,
        r#"{"Named":{"a":-5}}"#,
        "null",
        r#"{"Of":"a","b":1}"#,
        r#""Of""#,
    ] {
        check::<Option<Kind>>(kind.as_bytes(), false);
    }
    check::<Row>(br#"[1,"a",2,null,[],null,{}]"#, false);
}

#[test]
fn numbers_are_the_nearest_to_their_text() {
    for text in [
        "0",
        "7",
        "-7",
        "1.1",
        "0.30000000000000004",
        "123456789012345678",
        "9007199254740993.0",
        "1e22",
        "1e23",
        "5e-324",
        "1.7976931348623157e308",
    ] {
        check::<f64>(text.as_bytes(), false);
        check::<f32>(text.as_bytes(), true);
        check::<i64>(text.as_bytes(), false);
        check::<Value>(text.as_bytes(), false);
    }
    for text in [
        "-0",
        "-0.0",
        "18446744073709551615",
        "18446744073709551616",
        "-9223372036854775808",
        "1e999",
        "01",
        "1.",
        ".5",
        "-",
        "1e",
        "+1",
        "0x1",
        "NaN",
    ] {
        check::<f64>(text.as_bytes(), true);
        check::<u64>(text.as_bytes(), true);
        check::<i64>(text.as_bytes(), true);
    }
    // Rounding through f64 would give a different value.
    check::<f32>(b"1.00000017881393432617187499", false);
}

#[test]
fn what_is_no_json_is_left_to_the_other() {
    let texts = [
        "",
        " ",
        "{",
        "[1,]",
        "[1 2]",
        "{\"a\":1,}",
        "{\"a\" 1}",
        "{a:1}",
        "[1]]",
        "\"a",
        "\"\n\"",
        "\"\\x\"",
        "\"\\ud800\"",
        "tru",
        "nulll",
        "\"\\",
        "\"\\\"",
    ];
    for text in texts {
        assert_eq!(parse::<Value>(text.as_bytes()), None, "{text}");
    }
    assert_eq!(parse::<String>(b"\"\xff\""), None);
    let deep = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
    check::<Value>(deep(127).as_bytes(), false);
    assert_eq!(parse::<Value>(deep(128).as_bytes()), None);
}

fn json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        (any::<i32>(), 0..5u32)
            .prop_map(|(number, places)| (f64::from(number) / f64::from(10u32.pow(places))).into()),
        ".{0,20}".prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 40, 6, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..6).prop_map(Value::from),
            prop::collection::hash_map("[a-z\"é]{0,9}", inner, 0..6)
                .prop_map(|entries| Value::Object(entries.into_iter().collect())),
        ]
    })
}

proptest! {
    #[test]
    fn any_value_comes_out_as_from_serde_json(value in json(), is_pretty: bool) {
        let text = if is_pretty { serde_json::to_vec_pretty(&value) } else { serde_json::to_vec(&value) };
        check::<Value>(&text.unwrap(), true);
    }

    #[test]
    fn any_damage_is_seen(value in json(), at: prop::sample::Index, byte in prop::sample::select(b"\"\\{}[]:,.-+0e19 ntf\x00\xc3\n".to_vec())) {
        let mut text = serde_json::to_vec(&value).unwrap();
        let at = at.index(text.len());
        text[at] = byte;
        check::<Value>(&text, true);
    }
}

#[track_caller]
fn check_written<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = b",".to_vec();
    assert!(super::write(value, &mut bytes));
    assert_eq!(str::from_utf8(&bytes[1..]).unwrap(), serde_json::to_string(value).unwrap());
    bytes.split_off(1)
}

#[test]
fn the_writer_leaves_no_partial_output() {
    #[derive(Serialize)]
    struct Quoted {
        #[serde(rename = "a\"b")]
        field: u8,
    }
    let mut bytes = b"x".to_vec();
    assert!(!super::write(&(1, f64::NAN), &mut bytes));
    assert!(!super::write(&Quoted { field: 1 }, &mut bytes));
    assert!(!super::write(&BTreeMap::from([((1, 2), 3)]), &mut bytes));
    assert_eq!(bytes, b"x");
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(11), cases: 2000, ..ProptestConfig::default() })]

    #[test]
    fn structs_are_written_and_read_like_serde_json_does(
        (id, price, small) in (any::<u64>(), any::<f64>(), any::<Option<f32>>()),
        name in "[a-z,]{0,40}|.{0,20}",
        tags in prop::collection::vec(any::<(i8, char)>(), 0..3),
        counts in prop::collection::btree_map(any::<i32>(), any::<bool>(), 0..3),
        (at, byte) in any::<(prop::sample::Index, u8)>(),
    ) {
        let kinds = [Kind::Plain, Kind::Of(name.clone()), Kind::Pair(0, byte), Kind::Named { a: id as i64 }];
        let kind = kinds.into_iter().nth(id as usize % 5);
        let mut text = check_written(&Row { id: id >> (1 + id % 63), name, price, small, tags, kind, counts });
        check::<Row>(&text, false);
        *at.get_mut(&mut text) = byte;
        check::<Row>(&text, true);
        check::<Row>(&text[..at.index(text.len())], true);
    }
}
