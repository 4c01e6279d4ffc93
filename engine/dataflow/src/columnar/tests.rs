//! Batches, their wire format and their keys. Whole jobs are in `tests/kit/tests/changes.rs`.

use std::sync::Arc;

use arrow_array::types::Int32Type;
use arrow_array::*;
use arrow_schema::Field;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::KeyColumn::{NotNull, Nullable};
use super::*;
use crate::batch::{DataBatch, Timestamps};
use crate::key::stable_hash;

type Row = (i64, Option<i32>, Option<String>);

/// One column per `Form`; with `ipc`, also two whose types fall back to IPC.
fn batch(rows: &[Row], ipc: bool) -> ChangeBatch {
    let (wide, narrow) = (|| rows.iter().map(|row| row.0), || rows.iter().map(|row| row.1));
    let texts = || rows.iter().map(|row| row.2.as_deref());
    let mut columns: Vec<ArrayRef> = vec![
        Arc::new(Int64Array::from_iter_values(wide())),
        Arc::new(Int32Array::from_iter(narrow())),
        Arc::new(StringViewArray::from_iter(texts())),
        Arc::new(UInt8Array::from_iter_values(wide().map(|n| n as u8))),
        Arc::new(BinaryViewArray::from_iter(texts())),
        Arc::new(Decimal128Array::from_iter_values(wide().map(|n| i128::from(n) * 1000))),
        Arc::new(BooleanArray::from_iter(narrow().map(|n| n.map(|n| n > 0)))),
        Arc::new(Int16Array::from_iter_values(wide().map(|n| n as i16))),
        Arc::new(Float64Array::from_iter_values(wide().map(|n| n as f64))),
        Arc::new(TimestampMillisecondArray::from_iter_values(wide()).with_timezone("+01:00")),
    ];
    let fields = vec![Field::new("name", columns[2].data_type().clone(), true)];
    columns.push(Arc::new(StructArray::new(
        fields.into(),
        vec![columns[2].clone()],
        columns[1].nulls().cloned(),
    )));
    if ipc {
        columns.push(Arc::new(StringArray::from_iter(texts())));
        columns.push(Arc::new(ListArray::from_iter_primitive::<Int32Type, _, _>(
            narrow().map(|n| Some([n, n])),
        )));
    }
    let kinds = wide().map(|n| if n < 0 { RowKind::Delete } else { RowKind::UpdateAfter }).collect();
    let batch = ChangeBatch::new(rows.len(), columns).unwrap().with_kinds(Kinds::Each(kinds)).unwrap();
    batch.with_timestamps(Timestamps::Each(wide().collect())).unwrap()
}

fn encoded(batch: &ChangeBatch) -> Vec<u8> {
    let mut bytes = Vec::new();
    batch.encode(&mut bytes).unwrap();
    bytes
}

fn rows() -> impl Strategy<Value = Vec<Row>> {
    let text = prop::option::of(prop_oneof!["[ab]{0,2}", ".{0,30}"]);
    prop::collection::vec((prop_oneof![-9..9i64, any::<i64>()], any::<Option<i32>>(), text), 0..40)
}

fn hashes(batch: &ChangeBatch, key: &[KeyColumn]) -> flott_schema::Result<Vec<u64>> {
    let mut hashes = Vec::new();
    key_hashes(batch, key, &mut hashes).map(|()| hashes)
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(14), ..ProptestConfig::default() })]

    #[test]
    fn pieces_survive_the_wire_and_make_the_whole_again(rows in rows(), at in 0..40usize) {
        let whole = batch(&rows, true);
        let mut front = whole.clone();
        let back = front.split_off(at.min(rows.len()));
        let pieces = [front, back].map(|piece| ChangeBatch::decode(&encoded(&piece)).unwrap());
        prop_assert_eq!(ChangeBatch::concat(&pieces).unwrap(), whole);
    }

    #[test]
    fn damaged_bytes_are_refused_or_give_valid_columns(rows in rows(), damage: [(usize, u8); 32]) {
        let whole = encoded(&batch(&rows, false));
        for (at, byte) in damage {
            let (at, mut bytes) = (at % whole.len(), whole.clone());
            prop_assert!(ChangeBatch::decode(&bytes[..at]).is_err());
            bytes[at] = byte;
            if let Ok(batch) = ChangeBatch::decode(&bytes) {
                prop_assert!(batch.columns().iter().all(|column| column.to_data().validate_full().is_ok()));
            }
        }
    }

    #[test]
    fn a_key_hashes_as_its_tuple(rows in rows()) {
        let from = rows.len() / 3;
        let key = [NotNull(0), Nullable(1), Nullable(2), Nullable(3), Nullable(4), NotNull(5), Nullable(6), Nullable(11)];
        let of_tuples = rows[from..].iter().map(|(wide, narrow, text)| {
            let (bytes, decimal) = (text.clone().map(String::into_bytes), i128::from(*wide) * 1000);
            stable_hash(&(wide, narrow, text, Some(*wide as u8), bytes, decimal, narrow.map(|n| n > 0), text))
        });
        prop_assert_eq!(hashes(&batch(&rows, true).split_off(from), &key).unwrap(), of_tuples.collect::<Vec<_>>());
    }
}

fn sample() -> ChangeBatch {
    let text = |text: &str| Some(text.to_string());
    batch(
        &[
            (-1, None, text("a")),
            (1 << 40, Some(7), None),
            (3, Some(-7), text("a")),
            (4, None, text("longer than a view")),
        ],
        true,
    )
}

#[test]
fn the_frozen_sample_is_read() {
    assert_eq!(ChangeBatch::decode(include_bytes!("../../samples/changes_v2.bin")).unwrap(), sample());
}

#[test]
fn views_into_a_large_buffer_cost_what_they_refer_to() {
    let pool = StringViewArray::from_iter_values((0..10_000).map(|n| format!("{n:0100}")));
    let batch = ChangeBatch::new(10_000, vec![Arc::new(pool)]).unwrap().take([5, 9].repeat(500)).unwrap();
    assert_eq!(batch.weight_bytes(), 1000 * (16 + 100));
    let bytes = encoded(&batch);
    assert!(bytes.len() < 1300, "two texts and a byte a row take {} bytes", bytes.len());
    assert_eq!(ChangeBatch::decode(&bytes).unwrap(), batch);
}

#[test]
fn zeros_are_one_key_and_so_are_nans() {
    let floats = Float64Array::from(vec![0.0, -0.0, f64::NAN, -f64::NAN]);
    let found = hashes(&ChangeBatch::new(4, vec![Arc::new(floats)]).unwrap(), &[NotNull(0)]).unwrap();
    assert!(found[0] == found[1] && found[2] == found[3] && found[0] != found[2]);
}

#[test]
fn mistakes_are_named() {
    for (result, part) in [
        (hashes(&sample(), &[NotNull(1)]).map(drop), "key column 1 holds a null"),
        (hashes(&sample(), &[NotNull(99)]).map(drop), "the batch has 13 columns"),
        (hashes(&sample(), &[Nullable(12)]).map(drop), "has the type List"),
        (ChangeBatch::new(3, sample().columns().to_vec()).map(drop), "3 rows has 4 values"),
        (ChangeBatch::new(ROWS_MAX + 1, Vec::new()).map(drop), "split it"),
        (sample().take(vec![4]).map(drop), "below its 4"),
    ] {
        let error = result.unwrap_err().to_string();
        assert!(error.contains(part), "{error}");
    }
}

#[test]
fn a_slice_of_lists_or_of_a_dictionary_is_encoded_without_the_rest() {
    let pool: ArrayRef =
        Arc::new(StringViewArray::from_iter_values((0..10_000).map(|n| format!("{n:0100}"))));
    let item = Arc::new(Field::new_list_field(pool.data_type().clone(), false));
    let lists = ListArray::new(item, arrow_buffer::OffsetBuffer::from_lengths([2; 5000]), pool.clone(), None);
    let dictionary = DictionaryArray::new(Int32Array::from_iter_values(0..5000), pool);
    let batch = ChangeBatch::new(5000, vec![Arc::new(lists), Arc::new(dictionary)]).unwrap().slice(70, 3);
    let bytes = encoded(&batch);
    assert!(ChangeBatch::concat(&[batch.clone(), batch.clone()]).is_err());
    assert!(bytes.len() < 5000, "nine texts take {} bytes", bytes.len());
    assert_eq!(ChangeBatch::decode(&bytes).unwrap(), batch);
}

#[test]
fn a_batch_is_not_split_within_an_update() {
    use RowKind::{Insert, UpdateAfter, UpdateBefore};
    let kinds = Kinds::Each(vec![Insert, UpdateBefore, UpdateAfter, UpdateBefore].into());
    let batch = ChangeBatch::new(4, Vec::new()).unwrap().with_kinds(kinds).unwrap();
    assert_eq!([0, 1, 2, 3, 4, usize::MAX].map(|at| batch.split_point(at)), [0, 1, 3, 3, 4, usize::MAX]);
}
