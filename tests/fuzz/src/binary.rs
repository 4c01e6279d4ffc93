//! Binary formats. Lengths and checksums are repaired first, or no input would get past them.

use flott_dataflow::batch::{Batch, DataBatch, decoder_of};
use flott_dataflow::codec::decode_value;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::element::Signal;
use flott_kafka::{Chunk, Compression};
use flott_postgres::pgoutput::{Parser, Row};
use flott_runtime::exchange::header::FrameHeader;
use flott_storage::manifest;

use crate::{Target, sample};

pub const KAFKA: Target = Target { name: "kafka", read: |bytes| kafka(bytes).is_some(), seeds: kafka_seeds };
pub const PGOUTPUT: Target = Target { name: "pgoutput", read: pgoutput, seeds: pgoutput_seeds };
pub const FRAMES: Target = Target { name: "frames", read: frame, seeds: frame_seeds };
pub const MANIFESTS: Target = Target {
    name: "manifests",
    read: manifest,
    seeds: || [1, 2].map(|n| sample(&format!("engine/storage/samples/manifest-{n}.bin"))).into(),
};

fn kafka(bytes: &[u8]) -> Option<()> {
    drop(Chunk::of(bytes.to_vec().into(), 0, None));
    let mut batch = bytes.to_vec();
    let (at, checksum) = match bytes.get(16)? {
        2 => (17, crc32c::crc32c(bytes.get(21..)?)),
        _ => (12, crc32fast::hash(&bytes[16..])),
    };
    batch[at..at + 4].copy_from_slice(&checksum.to_be_bytes());
    batch[8..12].copy_from_slice(&(bytes.len() as u32 - 12).to_be_bytes());
    drop(flott_kafka::outlines(batch.clone().into()));
    let mut chunk = Chunk::of(batch.into(), 0, Some(Vec::new())).ok()?.chunk;
    while let Some((record, behind)) = chunk.next().ok()? {
        flott_kafka::headers(record.headers).for_each(drop);
        chunk.advance(behind);
    }
    Some(())
}

/// One record with a header in each compression, and one from before Kafka 0.11.
fn kafka_seeds() -> Vec<Vec<u8>> {
    const RECORD: &[u8] = b"\x18\0\0\0\x02k\x02v\x02\x02h\x02x";
    let batch = |name| {
        let compression = Compression::of(name, 1).expect("it is known");
        let mut batch = vec![0; 61];
        (batch[16], batch[22], batch[60]) = (2, compression.number(), 1);
        batch.extend(compression.pack(RECORD, 0).expect("it is in memory").unwrap_or_else(|| RECORD.into()));
        batch
    };
    let old = [&[0; 16][..], &[1], &[0; 9], b"\0\0\0\x01k\0\0\0\x01v"].concat();
    ["none", "gzip", "snappy", "lz4", "zstd"].map(batch).into_iter().chain([old]).collect()
}

fn pgoutput(message: &[u8]) -> bool {
    let mut parser = Parser::default();
    let is_read = parser.parse(message).is_some();
    for cells in [&parser.old, &parser.new].into_iter().filter(|_| is_read) {
        assert!((0..cells.len()).all(|at| Row { message, cells }.text(at).len() < message.len()));
    }
    is_read
}

fn pgoutput_seeds() -> Vec<Vec<u8>> {
    let bodies: [&[u8]; 3] = [
        b"U\0\0\0\x07O\0\x03t\0\0\0\x011t\0\0\0\x03bignN\0\x03t\0\0\0\x012uu",
        b"R\0\0\0\x07public\0t\0d\0\x01\x01id\0\0\0\0\x17\xff\xff\xff\xff",
        b"T\0\0\0\x01\0\0\0\0\x07",
    ];
    bodies.map(|body| [&b"w"[..], &[0; 24], body].concat()).into()
}

/// The input as a header, and as each kind of body.
fn frame(bytes: &[u8]) -> bool {
    drop((
        bytes.first_chunk().map(FrameHeader::read),
        flott_runtime::frame::body(bytes),
        decode_value::<Signal>(bytes),
    ));
    drop(decoder_of::<Batch<(u64, String, Vec<Option<i32>>)>>()(bytes));
    decoder_of::<ChangeBatch>()(bytes).is_ok()
}

/// Without the columns that are written as Arrow IPC. Arrow panics on a wrong offset, and libFuzzer aborts before that is caught.
fn frame_seeds() -> Vec<Vec<u8>> {
    let batch =
        ChangeBatch::decode(&sample("engine/dataflow/samples/changes_v2.bin")).expect("the sample is frozen");
    let alone = batch.columns().iter().map(|column| {
        let mut bytes = Vec::new();
        ChangeBatch::new(batch.len(), vec![column.clone()])
            .and_then(|one| one.encode(&mut bytes))
            .expect("it was read");
        bytes
    });
    const END_OF_IPC: &[u8] = b"\xff\xff\xff\xff\0\0\0\0";
    alone.filter(|bytes| bytes.windows(END_OF_IPC.len()).all(|part| part != END_OF_IPC)).collect()
}

fn manifest(bytes: &[u8]) -> bool {
    let mut bytes = bytes.to_vec();
    if let Some((header, body)) = bytes.split_at_mut_checked(24) {
        header[12..16].copy_from_slice(&crc32c::crc32c(body).to_le_bytes());
        header[16..].copy_from_slice(&(body.len() as u64).to_le_bytes());
    }
    let Ok(read) = manifest::decode(&bytes) else { return false };
    assert!(
        manifest::encode(&read).and_then(|bytes| manifest::decode(&bytes)).is_ok_and(|again| again == read)
    );
    true
}
