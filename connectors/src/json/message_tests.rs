use std::collections::BTreeMap;

use proptest::prelude::*;
use serde::{Deserialize, Serialize};

use super::JsonMessages;
use crate::message::{MessageDecoder, MessageEncoder, Taken};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Reading {
    sensor: String,
    value: f64,
    tags: Option<Vec<u8>>,
}

fn reading(sensor: &str, value: f64) -> Reading {
    Reading { sensor: sensor.into(), value, tags: None }
}

fn read(mut format: JsonMessages<Reading>, message: &str) -> Result<Vec<Reading>, String> {
    let mut records = vec![reading("before", 0.0)];
    let result = format.decode(message.as_bytes(), &mut records);
    assert_eq!(records.remove(0).sensor, "before");
    match result {
        Ok(taken) => assert_eq!(taken, Taken::Yes),
        Err(why) => {
            assert!(records.is_empty(), "after an error nothing is appended");
            return Err(why.0);
        }
    }
    Ok(records)
}

#[test]
fn a_message_is_a_value_and_a_blank_one_is_none() {
    let value = "\u{feff} {\"sensor\":\"a\",\n\"value\":1.5}\n";
    assert_eq!(read(JsonMessages::new(), value).unwrap(), [reading("a", 1.5)]);
    assert_eq!(read(JsonMessages::new(), " \r\n").unwrap(), []);
    assert_eq!(read(JsonMessages::new(), "").unwrap(), []);
}

#[test]
fn a_message_may_hold_several_values() {
    let (a, b) = (r#"{"sensor":"a","value":1}"#, r#"{"sensor":"b","value":-Infinity}"#);
    let both = [reading("a", 1.0), reading("b", f64::NEG_INFINITY)];
    for message in [format!("{a}\n{b}\n"), format!("\n{a}{b}")] {
        assert_eq!(read(JsonMessages::sequences(), &message).unwrap(), both, "{message}");
    }
    assert_eq!(read(JsonMessages::arrays(), &format!(" [{a}, {b}]")).unwrap(), both);
    assert_eq!(read(JsonMessages::arrays(), a).unwrap(), both[..1]);
    assert_eq!(read(JsonMessages::arrays(), "[]").unwrap(), []);
}

#[test]
fn an_error_names_the_field_and_the_way_out() {
    let good = r#"{"sensor":"a","value":1}"#;
    let bad = r#"{"sensor":"a","value":1,"tags":[1,256]}"#;
    let refused = "invalid value: integer `256`, expected u8";
    for (format, message, expected) in [
        (JsonMessages::new(), bad.to_string(), format!("field 'tags[1]' (column 37): {refused}")),
        (JsonMessages::new(), r#"{"sensor":"a"}"#.into(), "column 14: missing field `value`".into()),
        (
            JsonMessages::sequences(),
            format!("{good}\n{bad}"),
            format!("value 2: field 'tags[1]' (column 37): {refused}"),
        ),
        (
            JsonMessages::arrays(),
            format!("[{good},\n{bad}]"),
            format!("field '[1].tags[1]' (line 2 column 37): {refused}"),
        ),
    ] {
        assert_eq!(read(format, &message).unwrap_err(), expected);
    }
    for (message, hint) in [(format!("{good}{good}"), "sequences()"), (format!("[{good}]"), "arrays()")] {
        let error = read(JsonMessages::new(), &message).unwrap_err();
        assert!(error.contains(hint), "{error}");
    }
}

#[test]
fn a_field_that_cannot_be_written_is_named() {
    let record = BTreeMap::from([("ok", BTreeMap::new()), ("wrong", BTreeMap::from([((1, 2), 3)]))]);
    let error = JsonMessages::new().encode(&record, &mut Vec::new()).unwrap_err().to_string();
    assert!(error.starts_with("field 'wrong': ") && error.contains("key must be a string"), "{error}");
}

#[test]
fn the_depth_of_values_is_bounded() {
    for (open, close) in [("[", "]"), ("{\"a\":", "}")] {
        let deep = format!("{}0{}", open.repeat(1_000_000), close.repeat(1_000_000));
        for mut format in [JsonMessages::<serde_json::Value>::new(), JsonMessages::sequences()] {
            let error = format.decode(deep.as_bytes(), &mut Vec::new()).unwrap_err().0;
            assert!(error.contains("recursion limit exceeded"), "{error}");
        }
        // Unknown fields are skipped, however deeply nested.
        let message = format!("{{\"sensor\":\"a\",\"value\":1,\"other\":{deep}}}");
        assert_eq!(read(JsonMessages::new(), &message).unwrap(), [reading("a", 1.0)]);
    }
}

proptest! {
    #[test]
    fn what_is_written_is_read_back(sensor: String, value: f64, tags: Option<Vec<u8>>) {
        let record = Reading { sensor, value, tags };
        for format in [JsonMessages::new(), JsonMessages::sequences(), JsonMessages::arrays()] {
            let mut message = Vec::new();
            format.clone().encode(&record, &mut message).unwrap();
            prop_assert_eq!(&read(format, std::str::from_utf8(&message).unwrap()).unwrap(), std::slice::from_ref(&record));
        }
    }

    #[test]
    fn no_bytes_make_it_panic(message: Vec<u8>, text in r#"[\[\]{}",:0-9eNaInfity \\\n-]{0,40}"#) {
        for mut format in [JsonMessages::<serde_json::Value>::new(), JsonMessages::sequences(), JsonMessages::arrays()] {
            let _ = format.decode(&message, &mut Vec::new());
            let _ = format.decode(text.as_bytes(), &mut Vec::new());
        }
        let _ = super::place::open_field(&message);
    }
}
