use proptest::prelude::*;

use super::*;
use crate::records::{Chunk, headers};

type Row = (i64, Option<Vec<u8>>, Option<Vec<u8>>);

fn pack(rows: &[Row]) -> Pack {
    let mut pack = Pack::new(vec![9; 200]);
    for (timestamp_ms, key, value) in rows {
        let mut headers = Vec::new();
        put_number(1, &mut headers);
        put_header(b"trace", value.as_deref(), &mut headers);
        pack.push(*timestamp_ms, key.as_deref(), value.as_deref(), &headers);
    }
    pack
}

/// Reads the records as the source does.
fn read(batch: Bytes) -> Vec<Row> {
    let mut chunk = Chunk::of(batch, 0, None).unwrap().chunk;
    let mut rows = Vec::new();
    while let Some((record, behind)) = chunk.next().unwrap() {
        assert_eq!(headers(record.headers).collect::<Vec<_>>(), [("trace", record.value)]);
        assert_eq!(record.offset, rows.len() as i64);
        let owned = |part: Option<&[u8]>| part.map(<[u8]>::to_vec);
        rows.push((record.timestamp_ms.unwrap(), owned(record.key), owned(record.value)));
        chunk.advance(behind);
    }
    rows
}

const ALL: [Compression; 5] =
    [Compression::None, Compression::Gzip(6), Compression::Snappy, Compression::Lz4, Compression::Zstd(3)];

proptest! {
    #[test]
    fn what_is_written_is_read(
        rows in prop::collection::vec(
            (0i64..1 << 50, prop::option::of(prop::collection::vec(any::<u8>(), 0..90)), prop::option::of(prop::collection::vec(any::<u8>(), 0..300))),
            1..60,
        ),
        how in 0usize..5,
    ) {
        let mut pack = pack(&rows);
        let (stamp, before) = (Stamp::default(), pack.bytes.clone());
        let sealed = pack.seal(&ALL[how], &stamp).unwrap();
        prop_assert_eq!(&read(sealed.clone()), &rows);
        pack.take_back(sealed);
        prop_assert_eq!(&pack.bytes[HEAD..], &before[HEAD..]);
        let halves = pack.halves().map(|mut half| match half.count() {
            0 => Vec::new(),
            _ => read(half.seal(&Compression::None, &stamp).unwrap()),
        });
        prop_assert_eq!(halves.concat(), rows);
    }
}

#[test]
fn the_head_says_who_has_written_and_what() {
    let mut pack = pack(&[(1000, None, Some(b"a".to_vec())), (900, None, None)]);
    assert_eq!(pack.describe(0), (None, 1));
    let identity = Identity { producer_id: 7, epoch: 3 };
    let sealed = pack
        .seal(&Compression::None, &Stamp { identity: Some((identity, 40)), is_transactional: true })
        .unwrap();
    // Decode with an independent library.
    let batch = kafka_protocol::records::RecordBatchDecoder::decode(&mut sealed.clone()).unwrap();
    let records = &batch.records;
    let told = records
        .iter()
        .map(|one| (one.sequence, one.timestamp, one.transactional, one.producer_id, one.producer_epoch));
    assert!(told.eq([(40, 1000, true, 7, 3), (41, 900, true, 7, 3)]), "{records:?}");
}
