use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use arrow_schema::{DataType, Field, Fields, TimeUnit};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use flott_dataflow::types::{Shape, wanted};

use super::text::{decimal_float, decimal_integer, decimal_text, millis};
use super::*;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Row {
    id: u64,
    #[serde(alias = "title")]
    name: Option<String>,
}

fn batch(columns: &[(&str, ArrayRef)]) -> RecordBatch {
    RecordBatch::try_from_iter(columns.iter().map(|(name, array)| (*name, array.clone()))).unwrap()
}

fn rows<T: DeserializeOwned>(batch: &RecordBatch) -> Result<Vec<T>, ValueError> {
    let binding = Binding::of_record(&Shape::of::<T>(), batch.schema_ref().fields(), wanted::<T>().names());
    let column = Column::of_batch(batch, &binding)?;
    (0..batch.num_rows()).map(|row| T::deserialize(At { column: &column, row })).collect()
}

fn ids() -> ArrayRef {
    Arc::new(Int64Array::from(vec![1, 2]))
}

fn names() -> ArrayRef {
    Arc::new(StringArray::from(vec![Some("a"), None]))
}

#[test]
fn a_record_finds_its_fields_whatever_their_order_and_names() {
    let expected = [Row { id: 1, name: Some("a".into()) }, Row { id: 2, name: None }];
    for columns in [
        batch(&[("id", ids()), ("name", names())]),
        batch(&[("other", names()), ("Name", names()), ("ID", ids())]),
        batch(&[("title", names()), ("id", ids())]),
        batch(&[("_col0", ids()), ("_col1", names()), ("_col2", ids())]),
    ] {
        assert_eq!(rows::<Row>(&columns).unwrap(), expected, "{:?}", columns.schema());
    }
    let short = rows::<Row>(&batch(&[("id", ids())])).unwrap();
    assert_eq!(short, [Row { id: 1, name: None }, Row { id: 2, name: None }]);
    let error = rows::<Row>(&batch(&[("id", names()), ("name", names())])).unwrap_err();
    assert_eq!(error.to_string(), "column 'id' (Utf8): holds string \"a\", but the record expects u64");
    assert_eq!(*rows::<Row>(&batch(&[("name", names())])).unwrap_err().fault(), Fault::Missing("id"));
}

#[test]
fn what_has_no_fixed_fields_gets_all_columns() {
    #[derive(Debug, PartialEq, Deserialize)]
    struct Flat {
        id: i64,
        #[serde(flatten)]
        rest: BTreeMap<String, Option<String>>,
    }
    let found = rows::<Flat>(&batch(&[("id", ids()), ("x", names()), ("y", names())])).unwrap();
    let rest = BTreeMap::from([("x".to_string(), None), ("y".to_string(), None)]);
    assert_eq!(found[1], Flat { id: 2, rest });
}

#[test]
fn only_leaves_that_are_asked_for_are_read() {
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Outer {
        inner: Option<Vec<Inner>>,
        last: i32,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Inner {
        b: u8,
    }
    let number = |name: &str| Field::new(name, DataType::Int32, true);
    let inner = DataType::Struct(Fields::from(vec![number("a"), number("b")]));
    let list = DataType::List(Arc::new(Field::new("element", inner, true)));
    let columns = Fields::from(vec![number("first"), Field::new("inner", list, true), number("last")]);
    let binding = Binding::of_record(&Shape::of::<Outer>(), &columns, wanted::<Outer>().names());
    let mut leaves = Vec::new();
    binding.leaves(&DataType::Struct(columns), &mut 0, &mut leaves);
    assert_eq!(leaves, [2, 3]);
}

#[test]
fn texts_of_dates_and_times_are_read_back() {
    for (text, expected) in [
        ("1970-01-01", Some(0)),
        ("2024-02-29", Some(19_782)),
        ("1969-12-31", Some(-1)),
        ("0001-01-01", Some(-719_162)),
        ("2023-02-29", None),
        ("2024-1-31", None),
        ("today", None),
    ] {
        assert_eq!(days_of(text), expected, "{text}");
    }
    for (text, expected) in [
        ("2024-02-29", Some(1_709_164_800_000)),
        ("2024-02-29T12:00:00.0051Z", Some(1_709_208_000_005)),
        ("2024-02-29 12:00", Some(1_709_208_000_000)),
        ("2024-02-29T25:00", None),
        ("2024-02-29T12", None),
        ("2024-02-29T12:00:00.x", None),
    ] {
        assert_eq!(millis_of(text), expected, "{text}");
    }
    assert_eq!(millis(-1, TimeUnit::Nanosecond), Some(-1), "rounded down");
    assert_eq!(millis(i64::MAX, TimeUnit::Second), None);
}

#[test]
fn decimals_keep_their_digits() {
    assert_eq!(decimal_text("1230", 2), "12.30");
    assert_eq!(decimal_text("-5", 2), "-0.05");
    assert_eq!(decimal_text("7", -3), "7000");
    assert_eq!(decimal_integer(1200, 2), Some(12));
    assert_eq!(decimal_integer(1230, 2), None);
    assert_eq!(decimal_float(1230, 2), 12.3);
    assert_eq!(decimal_float(123_456_789_012_345_678_901_234, 5), 1_234_567_890_123_456_789.012_34);
}
