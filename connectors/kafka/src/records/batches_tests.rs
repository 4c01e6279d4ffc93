use std::io::Write;

use bytes::BytesMut;
use kafka_protocol::messages::ProducerId;
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::{
    Compression, Record as Given, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use proptest::prelude::*;

use super::*;

fn given(offset: i64, value: Option<&str>) -> Given {
    Given {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: 3,
        producer_id: -1,
        producer_epoch: -1,
        timestamp_type: TimestampType::Creation,
        offset,
        sequence: offset as i32,
        timestamp: 1_700_000_000_000 + offset,
        key: Some(Bytes::from(format!("key {offset}"))),
        value: value.map(|value| Bytes::from(value.to_string())),
        headers: [(StrBytes::from_static_str("trace"), Some(Bytes::from_static(b"1")))].into_iter().collect(),
    }
}

/// Encodes with an independent library.
fn encoded(records: &[Given]) -> Bytes {
    let mut bytes = BytesMut::new();
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    RecordBatchEncoder::encode(&mut bytes, records, &options).unwrap();
    bytes.freeze()
}

/// Offsets, and values as text.
fn read(chunk: &mut Chunk) -> Result<Vec<(i64, Option<String>)>, Damage> {
    let mut found = Vec::new();
    while let Some((record, behind)) = chunk.next()? {
        found.push((record.offset, record.value.map(|value| String::from_utf8_lossy(value).into_owned())));
        chunk.advance(behind);
    }
    Ok(found)
}

/// Replaces a batch's records and sets its compression.
fn packed(batch: &[u8], how: i16, records: &[u8]) -> Bytes {
    let mut bytes = batch[..HEAD].to_vec();
    bytes.extend_from_slice(records);
    let length = (bytes.len() - PREFIX) as i32;
    bytes[8..PREFIX].copy_from_slice(&length.to_be_bytes());
    bytes[21..23].copy_from_slice(&how.to_be_bytes());
    let crc = crc32c::crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    bytes.into()
}

#[test]
fn records_are_found_with_all_that_they_have() {
    let batches = [encoded(&[given(5, Some("a")), given(6, None)]), encoded(&[given(9, Some("b"))])].concat();
    // The last batch is truncated, which is allowed.
    let bytes = Bytes::from([&batches[..], &batches[..70]].concat());
    let Read { mut chunk, epoch } = Chunk::of(bytes, 5, None).unwrap();
    assert_eq!((chunk.end, epoch), (10, Some(3)));
    let (record, _) = chunk.next().unwrap().unwrap();
    assert_eq!(
        (record.timestamp_ms, record.key, record.value),
        (Some(1_700_000_000_005), Some(&b"key 5"[..]), Some(&b"a"[..]))
    );
    assert_eq!(headers(record.headers).collect::<Vec<_>>(), [("trace", Some(&b"1"[..]))]);
    assert_eq!(read(&mut chunk).unwrap(), [(5, Some("a".into())), (6, None), (9, Some("b".into()))]);
}

#[test]
fn packed_batches_are_unpacked() {
    let batch = encoded(&[given(0, Some("a")), given(1, Some("b"))]);
    let records = &batch[HEAD..];
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(records).unwrap();
    let mut lz4 = lz4_flex::frame::FrameEncoder::new(Vec::new());
    lz4.write_all(records).unwrap();
    let snappy = snap::raw::Encoder::new().compress_vec(records).unwrap();
    // In blocks, like the Java clients.
    let mut blocks = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01".to_vec();
    for half in [&records[..10], &records[10..]] {
        let block = snap::raw::Encoder::new().compress_vec(half).unwrap();
        blocks.extend_from_slice(&(block.len() as u32).to_be_bytes());
        blocks.extend_from_slice(&block);
    }
    let all = [
        (1, gzip.finish().unwrap()),
        (2, snappy),
        (2, blocks),
        (3, lz4.finish().unwrap()),
        (4, zstd::encode_all(records, 1).unwrap()),
    ];
    for (how, records) in all {
        let mut chunk = Chunk::of(packed(&batch, how, &records), 0, None).unwrap().chunk;
        assert_eq!(read(&mut chunk).unwrap(), [(0, Some("a".into())), (1, Some("b".into()))], "{how}");
    }
    let error = read(&mut Chunk::of(packed(&batch, 5, records), 0, None).unwrap().chunk).unwrap_err();
    assert!(error.contains("its compression, 5, is not known"), "{error}");
}

#[test]
fn only_as_much_is_unpacked_ahead_as_there_is_room() {
    let value = "x".repeat(100_000);
    let batch = |offset| {
        let batch = encoded(&[given(offset, Some(&value))]);
        packed(&batch, 4, &zstd::encode_all(&batch[HEAD..], 1).unwrap())
    };
    let response = Bytes::from((0..20).map(batch).collect::<Vec<_>>().concat());
    let expected: Vec<_> = (0..20).map(|offset| (offset, Some(value.clone()))).collect();
    // Two partitions of one response share the room.
    let mut room = 250_000;
    for size in [300_000..310_000, 1..10_000] {
        let mut chunk = Chunk::of(response.clone(), 0, None).unwrap().chunk;
        chunk.unpack_ahead(&mut room).unwrap();
        assert!(size.contains(&chunk.size) && chunk.end == 20, "{}", chunk.size);
        assert!(read(&mut chunk).unwrap() == expected);
    }
}

#[test]
fn aborted_transactions_and_marks_are_left_out() {
    let of = |offset, producer_id, control| {
        encoded(&[Given { producer_id, transactional: true, control, ..given(offset, Some("x")) }])
    };
    // Two producers alternate; the first aborts and begins another transaction.
    let log = [(0, 1, false), (1, 2, false), (2, 1, true), (3, 1, false), (4, 2, true), (5, 1, true)];
    let bytes: Bytes = log.map(|(offset, producer, control)| of(offset, producer, control)).concat().into();
    let aborted = AbortedTransaction::default().with_producer_id(ProducerId(1)).with_first_offset(0);
    let offsets = |aborted| {
        let mut chunk = Chunk::of(bytes.clone(), 0, aborted).unwrap().chunk;
        assert_eq!(chunk.end, 6, "behind the marks");
        read(&mut chunk).unwrap().into_iter().map(|(offset, _)| offset).collect::<Vec<_>>()
    };
    assert_eq!(offsets(Some(vec![aborted])), [1, 3]);
    assert_eq!(offsets(None), [0, 1, 3]);
}

/// A message with magic 0 or 1, following Kafka's documentation.
fn old(offset: i64, magic: u8, attributes: u8, value: &[u8]) -> Vec<u8> {
    let mut message = vec![magic, attributes];
    if magic == 1 {
        message.extend_from_slice(&(1_500_000_000_000 + offset).to_be_bytes());
    }
    message.extend_from_slice(&(-1i32).to_be_bytes());
    message.extend_from_slice(&(value.len() as i32).to_be_bytes());
    message.extend_from_slice(value);
    let crc = crc32fast::hash(&message).to_be_bytes();
    let length = (message.len() as i32 + 4).to_be_bytes();
    [&offset.to_be_bytes()[..], &length, &crc, &message].concat()
}

#[test]
fn messages_from_before_kafka_0_11_are_read() {
    let packed = |magic, offsets: [i64; 2]| {
        let inner = offsets.map(|offset| old(offset, magic, 0, b"packed")).concat();
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(&inner).unwrap();
        old(8, magic, 1, &gzip.finish().unwrap())
    };
    let log = [old(5, 0, 0, b"a"), old(6, 1, 0, b"b"), packed(1, [0, 1])].concat();
    let mut chunk = Chunk::of(log.into(), 5, None).unwrap().chunk;
    assert_eq!(chunk.end, 9);
    let (first, _) = chunk.next().unwrap().unwrap();
    assert_eq!((first.timestamp_ms, first.key, headers(first.headers).count()), (None, None, 0));
    let packed_text = || Some("packed".to_string());
    let expected = [(5, Some("a".into())), (6, Some("b".into())), (7, packed_text()), (8, packed_text())];
    assert_eq!(read(&mut chunk).unwrap(), expected);
    let mut chunk = Chunk::of(packed(0, [7, 8]).into(), 7, None).unwrap().chunk;
    assert_eq!(read(&mut chunk).unwrap(), [(7, packed_text()), (8, packed_text())]);
}

#[test]
fn lz4_of_the_oldest_format_is_read_despite_its_header_checksum() {
    let inner = [7, 8].map(|offset| old(offset, 0, 0, b"packed")).concat();
    for size in [None, Some(inner.len() as u64)] {
        let info = lz4_flex::frame::FrameInfo::new().content_size(size).block_checksums(size.is_some());
        let mut lz4 = lz4_flex::frame::FrameEncoder::with_frame_info(info, Vec::new());
        lz4.write_all(&inner).unwrap();
        let mut frame = lz4.finish().unwrap();
        frame[if size.is_some() { 14 } else { 6 }] ^= 0x55;
        let found = |magic| read(&mut Chunk::of(old(8, magic, 3, &frame).into(), 7, None).unwrap().chunk);
        assert_eq!(found(0).unwrap(), [(7, Some("packed".into())), (8, Some("packed".into()))]);
        assert!(found(1).unwrap_err().contains("cannot be decompressed"), "later formats have it right");
    }
}

#[test]
fn a_length_that_snappy_cannot_reach_is_refused_before_it_is_allocated() {
    let error = compression::unpack(2, Bytes::from_static(b"\xff\xff\xff\xff\x02x")).unwrap_err();
    assert!(error.to_string().contains("6 bytes cannot hold"), "{error}");
    let densest = snap::raw::Encoder::new().compress_vec(&vec![0; 1 << 20]).unwrap();
    assert_eq!(compression::unpack(2, densest.into()).unwrap().len(), 1 << 20);
}

proptest! {
    /// Any input is either read or rejected, without looping.
    #[test]
    fn damage_is_an_error_and_no_panic(
        values in prop::collection::vec(prop::option::of(".{0,20}"), 1..8),
        changes in prop::collection::vec((0..1000usize, any::<u8>()), 0..4),
        keeps_checksum: bool,
    ) {
        let records: Vec<_> =
            values.iter().enumerate().map(|(offset, value)| given(offset as i64, value.as_deref())).collect();
        let mut bytes = encoded(&records).to_vec();
        let expected: Vec<_> = values.iter().cloned().enumerate().map(|(at, value)| (at as i64, value)).collect();
        for (at, change) in &changes {
            let at = at % bytes.len();
            bytes[at] ^= change;
        }
        if keeps_checksum {
            let crc = crc32c::crc32c(&bytes[21..]);
            bytes[17..21].copy_from_slice(&crc.to_be_bytes());
        }
        let is_changed = changes.iter().any(|(_, change)| *change != 0);
        let found = Chunk::of(bytes.into(), 0, None).and_then(|mut found| read(&mut found.chunk));
        if !is_changed {
            prop_assert_eq!(found, Ok(expected));
        }
    }
}
