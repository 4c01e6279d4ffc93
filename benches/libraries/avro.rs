//! Avro: structs, values and files beside `apache-avro`, and the columns of SQL beside `arrow-avro`.

use std::fs::File;
use std::io::BufReader;

use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::writer::datum::GenericDatumWriter;
use arrow_array::RecordBatch;
use arrow_avro::reader::{Decoder, ReaderBuilder};
use arrow_avro::schema::{AvroSchema, Fingerprint, FingerprintAlgorithm, SCHEMA_METADATA_KEY, SchemaStore};
use arrow_avro::writer::format::AvroBinaryFormat;
use arrow_avro::writer::{Encoder, WriterBuilder};
use flott_avro::{AvroCodec, AvroEncoder, AvroFileEncoder, AvroMessages, Schema, Value, avro_files};
use flott_connector_base::options::Options;
use flott_connectors::file_sink;
use flott_connectors::message::MessageFormat;
use flott_dataflow::columnar::RowKind;
use flott_formats::columnar::from_file;
use flott_formats::columns::{Cells, Rows};
use flott_formats::{Declared, Format};
use flott_types::connector::TableInfo;
use flott_types::{Column, Type};

use crate::measure::{compare, drain};
use crate::orders::{COUNT, Order, decode, encode, joined, messages, orders};

const SCHEMA: &str = r#"{"type": "record", "name": "Order", "fields": [
    {"name": "id", "type": "long"}, {"name": "customer", "type": "string"}, {"name": "page", "type": "string"},
    {"name": "price", "type": "double"}, {"name": "coupon", "type": ["null", "int"]}, {"name": "at", "type": "long"},
    {"name": "lines", "type": {"type": "array", "items": {"type": "record", "name": "Line", "fields": [
        {"name": "item", "type": "string"}, {"name": "quantity", "type": "int"}]}}}]}"#;
/// `arrow-avro` reads no message without the id of a schema.
pub const PREFIX: &[u8] = &[0, 0, 0, 0, 1];

fn schema() -> Schema {
    SCHEMA.parse().unwrap()
}

fn input() -> Vec<Vec<u8>> {
    messages(&mut AvroEncoder::new(schema()), &orders())
}

pub fn values() -> Vec<Value> {
    decode(&mut AvroMessages::with_schema(schema()).decoder().unwrap(), &input())
}

pub fn run() {
    records();
    files();
    columns();
}

fn records() {
    let (orders, input, values) = (orders(), input(), values());
    let their_schema = apache_avro::Schema::parse_str(SCHEMA).unwrap();
    let reader = GenericDatumReader::builder(&their_schema).build().unwrap();
    let writer = GenericDatumWriter::builder(&their_schema).validate(false).build().unwrap();
    let mut encoder = AvroEncoder::new(schema());
    let mut decoder = AvroMessages::<Order>::with_schema(schema()).decoder().unwrap();
    compare(
        ("Avro to structs", "apache-avro"),
        COUNT,
        || decode(&mut decoder, &input),
        || input.iter().map(|message| reader.read_deser(&mut &message[..]).unwrap()).collect::<Vec<Order>>(),
        |ours, theirs| ours == orders && theirs == orders,
    );
    compare(
        ("structs to Avro", "apache-avro"),
        COUNT,
        || encode(&mut encoder, &orders),
        || joined(&orders, |order, bytes| writer.write_ser(bytes, order).unwrap()),
        |ours, theirs| ours == theirs,
    );
    let mut decoder = AvroMessages::<Value>::with_schema(schema()).decoder().unwrap();
    let read =
        || input.iter().map(|message| reader.read_value(&mut &message[..]).unwrap()).collect::<Vec<_>>();
    let write = |values: &[_]| joined(values, |value, bytes| writer.write_value_ref(bytes, value).unwrap());
    compare(
        ("Avro to values", "apache-avro"),
        COUNT,
        || decode(&mut decoder, &input),
        read,
        |ours, theirs| encode(&mut encoder, &ours) == write(&theirs),
    );
    let their_values = read();
    compare(
        ("values to Avro", "apache-avro"),
        COUNT,
        || encode(&mut encoder, &values),
        || write(&their_values),
        |ours, theirs| ours == theirs,
    );
}

/// Without compression, which is a library's work on both sides.
pub fn file(orders: &[Order]) -> Vec<u8> {
    let (mut encoder, mut bytes) = (AvroFileEncoder::new(schema()).codec(AvroCodec::Null), Vec::new());
    file_sink::Encoder::encode(&mut encoder, orders, true, &mut bytes).unwrap();
    file_sink::Encoder::<Order>::end_file(&mut encoder, &mut bytes).unwrap();
    bytes
}

fn files() {
    fn read(file: impl std::io::Read) -> Vec<Order> {
        apache_avro::Reader::new(file).unwrap().into_deser_iter().map(Result::unwrap).collect()
    }
    let (orders, folder) = (orders(), tempfile::tempdir().unwrap());
    let path = folder.path().join("orders.avro");
    std::fs::write(&path, file(&orders)).unwrap();
    compare(
        ("Avro file to structs", "apache-avro"),
        COUNT,
        || {
            let mut orders = Vec::new();
            drain(&avro_files::<Order>(&path), |order| orders.push(order));
            orders
        },
        || read(BufReader::new(File::open(&path).unwrap())),
        |ours, theirs| ours == orders && theirs == orders,
    );
    compare(
        ("structs to Avro file", "apache-avro"),
        COUNT,
        || file(&orders),
        || {
            let schema = apache_avro::Schema::parse_str(SCHEMA).unwrap();
            let mut writer = apache_avro::Writer::new(&schema, Vec::new()).unwrap();
            writer.extend_ser(&orders).unwrap();
            writer.into_inner().unwrap()
        },
        |ours, theirs| read(&ours[..]) == orders && read(&theirs[..]) == orders,
    );
}

/// The format `avro` of a table.
pub fn table_format(columns: &[Column], schema: &str) -> Format {
    let mut table = TableInfo { columns: columns.into(), ..TableInfo::default() };
    table.options.extend([("format".into(), "avro".into()), ("avro.schema".into(), schema.into())]);
    let (options, all) = (Options::of(&table), Vec::from_iter(0..columns.len()));
    Format::new(&Declared::new(&table, &options, "format", &["avro"], &all).unwrap()).unwrap()
}

pub fn arrow_decoder(schema: &str) -> Result<Decoder, String> {
    let mut store = SchemaStore::new_with_type(FingerprintAlgorithm::Id);
    store.set(Fingerprint::Id(1), AvroSchema::new(schema.into())).unwrap();
    let builder = ReaderBuilder::new().with_batch_size(COUNT).with_writer_schema_store(store);
    builder.build_decoder().map_err(|error| error.to_string())
}

pub fn arrow_encoder(batch: &RecordBatch, schema: &str) -> Result<Encoder, String> {
    let metadata = [(SCHEMA_METADATA_KEY.to_string(), schema.to_string())];
    let builder = WriterBuilder::new(batch.schema().as_ref().clone().with_metadata(metadata.into()));
    builder.with_row_capacity(128).build_encoder::<AvroBinaryFormat>().map_err(|error| error.to_string())
}

fn columns() {
    let line = Type::Row([Column::new("item", Type::String), Column::new("quantity", Type::Int)].into());
    let columns = [
        Column::new("id", Type::BigInt),
        Column::new("customer", Type::String),
        Column::new("page", Type::String),
        Column::new("price", Type::Double),
        Column::new("coupon", Type::Int),
        Column::new("at", Type::BigInt),
        Column::new("lines", Type::Array(line.into())),
    ];
    let input: Vec<Vec<u8>> = input().iter().map(|message| [PREFIX, message].concat()).collect();
    let format = table_format(&columns, SCHEMA);
    let (mut decoder, mut rows) = (format.decoder(columns.len()).unwrap(), Rows::new(&columns));
    let mut ours = || {
        for message in &input {
            let _ = decoder.decode(&message[PREFIX.len()..], &mut rows).unwrap();
        }
        rows.finish().unwrap().columns
    };
    let mut decoder = arrow_decoder(SCHEMA).unwrap();
    let mut theirs = || {
        for message in &input {
            decoder.decode(message).unwrap();
        }
        decoder.flush().unwrap().unwrap()
    };
    let (arrays, batch) = (ours(), theirs());
    compare(("Avro to columns", "arrow-avro"), COUNT, ours, theirs, |ours, theirs| {
        theirs
            .columns()
            .iter()
            .zip(&columns)
            .map(|(array, column)| from_file(array, &column.ty).unwrap())
            .eq(ours)
    });
    let (mut ours, mut theirs) = (format.encoder(None).unwrap(), arrow_encoder(&batch, SCHEMA).unwrap());
    let rows = Vec::from_iter(0..COUNT);
    compare(
        ("columns to Avro", "arrow-avro"),
        COUNT,
        || {
            let mut cells = Cells::of_columns(&columns, &arrays).unwrap();
            joined(&rows, |row, bytes| ours.encode(&mut cells, *row, RowKind::Insert, bytes).unwrap())
        },
        || theirs.encode(&batch).map(|()| theirs.flush()).unwrap(),
        |ours, theirs| ours == theirs.bytes()[..],
    );
}
