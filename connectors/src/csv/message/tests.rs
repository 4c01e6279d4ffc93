use std::collections::BTreeMap;

use proptest::prelude::*;
use serde::{Deserialize, Serialize};

use super::CsvMessages;
use crate::message::{MessageDecoder, MessageEncoder, MessageFormat, Taken};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Order {
    id: u32,
    item: String,
    price: Option<f64>,
}

fn order(id: u32, item: &str, price: Option<f64>) -> Order {
    Order { id, item: item.into(), price }
}

fn read<T: flott_dataflow::batch::Record>(format: &CsvMessages<T>, message: &str) -> Result<Vec<T>, String> {
    let mut records = Vec::new();
    let mut decoder = format.decoder().unwrap();
    let result = decoder.decode(message.as_bytes(), &mut records);
    assert!(result.is_ok() || records.is_empty(), "after an error nothing is appended");
    result.map(|taken| assert_eq!(taken, Taken::Yes)).map_err(|why| why.0)?;
    Ok(records)
}

fn written<T: Serialize + 'static>(format: &CsvMessages<T>, record: &T) -> Result<String, String> {
    let mut message = Vec::new();
    format.clone().encode(record, &mut message).map_err(|error| error.to_string())?;
    Ok(String::from_utf8(message).unwrap())
}

#[test]
fn a_message_has_one_row_or_several() {
    let format = CsvMessages::<Order>::new();
    assert_eq!(read(&format, "1,\"a, \"\"b\"\"\r\nc\",2.5").unwrap(), [order(1, "a, \"b\"\r\nc", Some(2.5))]);
    let rows = "\u{feff}1,a,\r\n\r\n  \n2,b,\" 1,234.5\"\n";
    assert_eq!(read(&format, rows).unwrap(), [order(1, "a", None), order(2, "b", Some(1234.5))]);
    assert_eq!(read(&format, "").unwrap(), []);
}

#[test]
fn columns_are_found_by_their_names() {
    let format = CsvMessages::<Order>::new().columns(["price", "note", "id", "item"]);
    assert_eq!(read(&format, "1.5,x,7,a").unwrap(), [order(7, "a", Some(1.5))]);
    assert_eq!(written(&format, &order(7, "a", Some(1.5))).unwrap(), "1.5,,7,a");
    let error = written(&format.columns(["id", "item"]), &order(7, "a", None)).unwrap_err();
    assert!(error.contains("field 'price' has no column"), "{error}");
}

#[test]
fn an_error_names_the_line_and_the_field() {
    let format = CsvMessages::<Order>::new();
    let named = format.clone().columns(["id", "item", "price"]);
    for (format, message, expected) in [
        (&format, "1,a,cheap", "field 3: \"cheap\" is no f64"),
        (&named, "1,a,2\n-1,a,2", "line 2: field 1 'id': \"-1\" is no u32"),
        (&named, "1,a", "2 fields where 3 columns are named"),
        (&format, "1,a,2,3", "4 fields where the record has 3"),
        (&format, "1,\"a,2", "a quoted field is not closed; is a quote missing?"),
        (&format, "1,a,2\n1,\"a,2\n", "line 2: a quoted field is not closed; is a quote missing?"),
    ] {
        assert_eq!(read(format, message).unwrap_err(), expected);
    }
    let error = read(&format, "1").unwrap_err();
    assert!(error.contains("invalid length 1"), "{error}");
    let error = written(&CsvMessages::new(), &(1, BTreeMap::from([(1, 2)]))).unwrap_err();
    assert!(error.contains("field 2: a map does not fit in a column"), "{error}");
}

#[test]
fn the_settings_of_flink_are_known() {
    type Row = (Option<String>, Option<i32>, Vec<u8>);
    let format = CsvMessages::<Row>::new()
        .delimiter(b'|')
        .quote(b'\'')
        .escape(b'\\')
        .allow_comments(true)
        .null_literal("null")
        .element_delimiter('/');
    let rows = "# a|b|c\n'it\\'s|'|null|1/2\nnull|7|\n|7|";
    let expected = [
        (Some("it's|".into()), None, vec![1, 2]),
        (None, Some(7), vec![]),
        (Some(String::new()), Some(7), vec![]),
    ];
    assert_eq!(read(&format, rows).unwrap(), expected);
    assert_eq!(written(&format, &expected[0]).unwrap(), "'it\\'s|'|null|1/2");
    let bare = CsvMessages::<(String, u8)>::new().quote(None);
    assert_eq!(read(&bare, "\"a\",1").unwrap(), [("\"a\"".into(), 1)]);
    assert!(written(&bare, &("a,b".into(), 1)).unwrap_err().contains("there are no quotes"));
}

#[test]
fn settings_that_contradict_each_other_are_refused() {
    let format = CsvMessages::<Order>::new;
    for (format, expected) in [
        (format().delimiter(b'"'), "delimiter and quote are the same"),
        (format().escape(b','), "delimiter and escape are the same"),
        (format().delimiter(b'\n'), "other than a line break"),
        (format().columns(["id", "id"]), "two CSV columns are named 'id'"),
    ] {
        let error = MessageFormat::check(&format).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
        assert!(MessageEncoder::<Order>::check(&format).is_err());
    }
    MessageFormat::check(&format()).unwrap();
}

proptest! {
    #[test]
    fn what_is_written_is_read_back(id: u32, item: String, price: Option<f64>, list: Vec<i16>, escape: bool, only: String) {
        let plain = CsvMessages::<Order>::new().escape(escape.then_some(b'\\'));
        let record = Order { id, item, price };
        for format in [plain.clone(), plain.columns(["item", "price", "id"]).null_literal("\\N")] {
            let message = written(&format, &record).unwrap();
            prop_assert_eq!(&read(&format, &message).unwrap(), std::slice::from_ref(&record), "{}", message);
        }
        let lists = CsvMessages::<(Vec<i16>, bool)>::new();
        let record = (list, escape);
        prop_assert_eq!(read(&lists, &written(&lists, &record).unwrap()).unwrap(), [record]);
        let single = CsvMessages::<String>::new();
        prop_assert_eq!(read(&single, &written(&single, &only).unwrap()).unwrap(), [only]);
    }

    #[test]
    fn no_bytes_make_it_panic(message: Vec<u8>, text in "[\",;#a1 \\\\\n\r\u{e4}]{0,40}") {
        let format = CsvMessages::<(String, Option<u8>)>::new().escape(b'\\').allow_comments(true);
        let mut decoder = format.decoder().unwrap();
        let _ = decoder.decode(&message, &mut Vec::new());
        let _ = decoder.decode(text.as_bytes(), &mut Vec::new());
    }
}
