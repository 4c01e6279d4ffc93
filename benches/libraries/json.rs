//! SQL's format `json` beside three crates. `sonic-rs` and `simd-json` fill structs that borrow their text, and make no columns.

use std::borrow::Cow;
use std::sync::Arc;

use arrow_array::{ArrayRef, RecordBatch};
use flott_connector_base::options::Options;
use flott_dataflow::columnar::RowKind;
use flott_formats::columns::{Cells, Rows};
use flott_formats::{Declared, Format};
use flott_types::connector::TableInfo;
use flott_types::{Column, Type};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::measure::compare;
use crate::orders::{COUNT, joined, orders};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Order<'a> {
    id: i64,
    #[serde(borrow)]
    customer: Cow<'a, str>,
    #[serde(borrow)]
    page: Cow<'a, str>,
    price: f64,
    coupon: Option<i32>,
    at: i64,
    #[serde(borrow, skip_serializing_if = "Option::is_none")]
    lines: Option<Vec<Line<'a>>>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Line<'a> {
    #[serde(borrow)]
    item: Cow<'a, str>,
    quantity: i32,
}

fn columns(is_nested: bool) -> Vec<Column> {
    let line = Type::Row([Column::new("item", Type::String), Column::new("quantity", Type::Int)].into());
    let flat = [
        Column::new("id", Type::BigInt),
        Column::new("customer", Type::String),
        Column::new("page", Type::String),
        Column::new("price", Type::Double),
        Column::new("coupon", Type::Int),
        Column::new("at", Type::BigInt),
    ];
    flat.into_iter().chain(is_nested.then(|| Column::new("lines", Type::Array(line.into())))).collect()
}

/// `tail` is added to each page.
fn messages(is_nested: bool, tail: &str) -> Vec<Vec<u8>> {
    let message = |order| {
        let text = serde_json::to_string(order).unwrap();
        let mut order: Order = serde_json::from_str(&text).unwrap();
        *order.page.to_mut() += tail;
        order.lines.take_if(|_| !is_nested);
        serde_json::to_vec(&order).unwrap()
    };
    orders().iter().map(message).collect()
}

/// Numbers are compared as doubles.
fn parsed(bytes: &[u8]) -> Vec<Value> {
    let orders = serde_json::Deserializer::from_slice(bytes).into_iter::<Order>();
    orders.map(|order| serde_json::to_value(order.unwrap()).unwrap()).collect()
}

fn measure(shape: &str, is_nested: bool, tail: &str) {
    let (columns, input) = (columns(is_nested), messages(is_nested, tail));
    let mut table = TableInfo { columns: columns.clone(), ..TableInfo::default() };
    table.options.insert("format".into(), "json".into());
    let (options, all) = (Options::of(&table), Vec::from_iter(0..columns.len()));
    let format = Format::new(&Declared::new(&table, &options, "format", &["json"], &all).unwrap()).unwrap();
    let (mut decoder, mut rows) = (format.decoder(columns.len()).unwrap(), Rows::new(&columns));
    let mut read = || {
        input.iter().for_each(|message| _ = decoder.decode(message, &mut rows).unwrap());
        rows.finish().unwrap().columns
    };
    let arrays: Vec<ArrayRef> = read();
    let batch = RecordBatch::try_from_iter_with_nullable(
        columns.iter().zip(&arrays).map(|(column, array)| (&column.name, array.clone(), true)),
    )
    .unwrap();
    let work = format!("{shape} JSON to columns");

    let builder = arrow_json::ReaderBuilder::new(Arc::clone(batch.schema_ref())).with_batch_size(COUNT);
    let mut arrow = builder.build_decoder().unwrap();
    let by_arrow = || {
        input.iter().for_each(|message| _ = arrow.decode(message).unwrap());
        arrow.flush().unwrap().unwrap()
    };
    compare((&work, "arrow-json"), COUNT, &mut read, by_arrow, |ours, theirs| ours == theirs.columns());

    let by_sonic =
        || Vec::from_iter(input.iter().map(|message| sonic_rs::from_slice::<Order>(message).unwrap()));
    let structs = by_sonic();
    let wanted =
        Vec::from_iter(input.iter().map(|message| serde_json::from_slice::<Order>(message).unwrap()));
    compare((&work, "sonic-rs"), COUNT, &mut read, by_sonic, |_, theirs| theirs == wanted);

    // It overwrites its input, so each message is copied first.
    let (mut buffers, mut copy) = (simd_json::Buffers::default(), Vec::new());
    let by_simd = || {
        let id = |message| {
            copy.clone_from(message);
            let order: Order = simd_json::serde::from_slice_with_buffers(&mut copy, &mut buffers).unwrap();
            std::hint::black_box(&order).id
        };
        Vec::from_iter(input.iter().map(id))
    };
    compare((&work, "simd-json"), COUNT, &mut read, by_simd, |_, ids| {
        wanted.iter().map(|order| order.id).eq(ids)
    });

    let (work, mut encoder, positions) =
        (format!("columns to {shape} JSON"), format.encoder(None).unwrap(), Vec::from_iter(0..COUNT));
    let mut write = || {
        let mut cells = Cells::of_columns(&columns, &arrays).unwrap();
        joined(&positions, |row, bytes| encoder.encode(&mut cells, *row, RowKind::Insert, bytes).unwrap())
    };
    let are_equal = |ours: Vec<u8>, theirs: Vec<u8>| parsed(&ours) == parsed(&theirs);
    let by_arrow = || {
        let mut writer = arrow_json::LineDelimitedWriter::new(Vec::with_capacity(COUNT * 128));
        writer.write(&batch).unwrap();
        writer.into_inner()
    };
    compare((&work, "arrow-json"), COUNT, &mut write, by_arrow, are_equal);
    let by_sonic = || joined(&structs, |order, bytes| sonic_rs::to_writer(bytes, order).unwrap());
    compare((&work, "sonic-rs"), COUNT, &mut write, by_sonic, are_equal);
}

pub fn run() {
    measure("flat", false, "");
    measure("nested", true, "");
    measure("escaped", true, "?q=\"größe\"\n\u{1}C:\\temp");
}
