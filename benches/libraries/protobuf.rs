//! Dynamic Protobuf beside `prost-reflect`. The crate works on its own values: converting them to Flott's is not timed.

use flott_connectors::message::MessageFormat;
use flott_protobuf::{ProtobufValueEncoder, ProtobufValues, Schema};
use prost_reflect::prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor};

use crate::measure::compare;
use crate::orders::{COUNT, decode, encode, joined, messages};

const ORDER: &str = "
    int64 id = 1; string customer = 2; string page = 3; double price = 4; optional int32 coupon = 5; int64 at = 6;
    repeated Line lines = 7;
    message Line { string item = 1; int32 quantity = 2; }";

/// A message with these fields, for both sides.
pub fn schemas(fields: &str) -> (Schema, MessageDescriptor) {
    let (text, folder) =
        (format!("syntax = 'proto3'; message Order {{ {fields} }}"), tempfile::tempdir().unwrap());
    std::fs::write(folder.path().join("order.proto"), &text).unwrap();
    let pool =
        DescriptorPool::from_file_descriptor_set(protox::compile(["order.proto"], [folder.path()]).unwrap());
    (Schema::from_text(&text, "Order").unwrap(), pool.unwrap().get_message_by_name("Order").unwrap())
}

pub fn run() {
    let (schema, descriptor) = schemas(ORDER);
    let mut encoder = ProtobufValueEncoder::new(schema.clone()).unwrap();
    let mut decoder = ProtobufValues::with_schema(schema).decoder().unwrap();
    let input = messages(&mut encoder, &crate::avro::values());
    let read_one = |message: &Vec<u8>| DynamicMessage::decode(descriptor.clone(), &message[..]).unwrap();
    let read = || input.iter().map(read_one).collect::<Vec<_>>();
    let write = |messages: &[DynamicMessage]| joined(messages, |message, bytes| message.encode_raw(bytes));
    let (values, their_values) = (decode(&mut decoder, &input), read());
    compare(
        ("Protobuf to values", "prost-reflect"),
        COUNT,
        || decode(&mut decoder, &input),
        read,
        |ours, theirs| encode(&mut encoder, &ours) == write(&theirs),
    );
    compare(
        ("values to Protobuf", "prost-reflect"),
        COUNT,
        || encode(&mut encoder, &values),
        || write(&their_values),
        |ours, theirs| ours == theirs,
    );
}
