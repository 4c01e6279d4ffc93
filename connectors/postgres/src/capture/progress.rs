//! What checkpoints hold. Each change of these types needs a new version, and an upgrade from the old one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use flott_dataflow::cut::Cut;

use super::chunks::Chunks;
use super::key::{Key, KeyValues};

/// A place in the write-ahead log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Lsn(pub u64);

impl std::str::FromStr for Lsn {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (high, low) = text.split_once('/').ok_or(())?;
        let half = |digits| u32::from_str_radix(digits, 16).map(u64::from).map_err(drop);
        Ok(Lsn(half(high)? << 32 | half(low)?))
    }
}

impl fmt::Display for Lsn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 as u32)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Progress {
    /// `None` until the server is prepared, and in a bounded read.
    pub slot: Option<Slot>,
    pub position: Position,
    /// No transaction that commits after this is visible in a snapshot.
    pub snapshots_end: Lsn,
    pub tables: Vec<Captured>,
    /// For each scan, in the order of the job once the server is prepared.
    pub digests: Vec<Digest>,
}

impl Progress {
    pub fn add_digests(&mut self, more: &[u64]) {
        for (digest, more) in self.digests.iter_mut().zip(more) {
            digest.sum = digest.sum.map(|sum| sum.wrapping_add(*more));
        }
    }
}

/// The checksum of all rows that a scan has sent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Digest {
    pub scan: String,
    pub signature: Option<u64>,
    /// `None` if it does not cover them all.
    pub sum: Option<u64>,
}

/// The catalog's rows for a table, when its rows last were those that the job has. A version is a row's `xmin`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Fingerprint {
    /// All transactions before this one had ended.
    pub horizon: u64,
    /// The publication's version, and the oid of the table's entry in it.
    pub publication: u32,
    pub membership: u32,
    /// Of the table, or of its leaf partitions, by their oids.
    pub files: BTreeMap<u32, Storage>,
    pub columns: Vec<ColumnPrint>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Storage {
    pub quoted: String,
    /// `relfilenode`, which a rewrite changes.
    pub node: u32,
    /// The transaction that made it a part of the table.
    pub attached: u32,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ColumnPrint {
    pub attribute: Attribute,
    pub number: u32,
    pub version: u32,
    /// The labels and composites within its type, each with a number that an `ALTER TYPE` changes.
    pub parts: BTreeSet<(u32, u64)>,
}

impl flott_cdc::Progress for Progress {
    const VERSION: u8 = 2;

    fn upgrade(version: u8, bytes: &[u8]) -> Option<Self> {
        type Table =
            (String, u32, String, Key, Option<Chunks<KeyValues, Visibility>>, bool, Vec<Attribute>, u32);
        let (slot, position, snapshots_end, tables): (_, _, _, Vec<Table>) =
            postcard::from_bytes(bytes).ok().filter(|_| version == 1)?;
        let table = |(scan, oid, name, key, chunks, is_repeated, columns, version): Table| Captured {
            scan,
            oid,
            name,
            key,
            chunks,
            is_repeated,
            columns,
            version,
            fingerprint: None,
            keeps_padding: true,
        };
        Some(Progress {
            slot,
            position,
            snapshots_end,
            tables: tables.into_iter().map(table).collect(),
            digests: Vec::new(),
        })
    }

    fn forget(&mut self, scan: &str) {
        self.tables.retain(|table| table.scan != scan);
        self.digests.retain(|digest| digest.scan != scan);
    }

    fn cut(&self) -> Cut {
        match self.position.sent {
            (_, 1..) => Cut::Partial,
            _ if self.tables.iter().any(|table| table.chunks.is_some()) => Cut::Snapshotting,
            _ => Cut::Whole,
        }
    }
}

/// The log that positions refer to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Slot {
    pub name: String,
    pub publication: String,
    pub is_temporary: bool,
    pub system: String,
    pub timeline: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// Where a new connection starts, and what the slot may be told. It stays behind while ghosts wait.
    pub from: Lsn,
    /// All changes before this were sent: the place of a commit, and a number of its transaction's changes.
    pub sent: (Lsn, u64),
}

/// One table of the server, for one scan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Captured {
    pub scan: String,
    pub oid: u32,
    /// With its schema, as it was last seen.
    pub name: String,
    pub key: Key,
    /// `None` without a snapshot, and once the log has passed it.
    pub chunks: Option<Chunks<KeyValues, Visibility>>,
    /// Whether an attempt that no checkpoint holds may have sent some of its rows.
    pub is_repeated: bool,
    /// As of the last row that was sent; empty before the first.
    pub columns: Vec<Attribute>,
    /// Counts the changes of `columns`, or marks the table as [left out](Self::left_out).
    pub version: u32,
    pub fingerprint: Option<Fingerprint>,
    /// Whether an earlier version has sent `char(n)` with its spaces, which retractions must then have too.
    pub keeps_padding: bool,
}

impl Captured {
    /// The table once its scan no longer names it. It is remembered, since its rows stay in the job.
    pub fn left_out(&self) -> Self {
        Captured { chunks: None, is_repeated: false, version: u32::MAX, ..self.clone() }
    }

    pub fn is_left_out(&self) -> bool {
        self.version == u32::MAX
    }

    /// Whether the scan stands for its name. A schema's name may have dots too.
    pub fn is_named_by(&self, scan: &flott_cdc::Table) -> bool {
        let mut splits = self.name.match_indices('.').map(|(at, _)| (&self.name[..at], &self.name[at + 1..]));
        splits.any(|(schema, table)| scan.namespace.matches(schema) && scan.pattern.matches(table))
    }
}

/// A column of the server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attribute {
    pub name: String,
    pub oid: u32,
    pub modifier: i32,
}

impl Attribute {
    /// Whether a change of the column from `self` to `new` leaves all values as they are.
    pub fn widens_to(&self, new: &Attribute) -> bool {
        const INTEGERS: [u32; 3] = [21, 23, 20];
        let integer = |oid| INTEGERS.iter().position(|integer| *integer == oid);
        let (before, after) = (self.modifier, new.modifier);
        // `numeric` has its precision and scale in the modifier, after a header of 4.
        let digits = |modifier: i32| {
            let (precision, scale) = ((modifier - 4) >> 16, (((modifier - 4) & 0x7ff) ^ 1024) - 1024);
            (precision - scale, scale)
        };
        match (self.oid, new.oid) {
            _ if self.oid == new.oid && before == after => true,
            // The server refuses a value that has too many digits.
            (21 | 23 | 20, 1700) => after < 0 || digits(after).1 >= 0,
            (1700, 1700) => {
                after < 0
                    || before >= 0
                        && digits(before).0 <= digits(after).0
                        && digits(before).1 <= digits(after).1
            }
            // `text` and `varchar`; `time`, `timestamp` and `timestamptz`.
            (25 | 1043, 25 | 1043) | (1083, 1083) | (1114, 1114) | (1184, 1184) => {
                after < 0 || (0..=after).contains(&before)
            }
            (old, new) => integer(old).zip(integer(new)).is_some_and(|(old, new)| old <= new),
        }
    }
}

/// Which transactions a snapshot sees.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Visibility {
    /// No transaction from this one on had ended.
    end: u64,
    /// Those before it that had not ended, in order.
    running: Vec<u64>,
}

impl Visibility {
    /// Reads `xmin:xmax:running,running`.
    pub fn parse(text: &str) -> Option<Self> {
        let (end, running) = text.split_once(':')?.1.split_once(':')?;
        let mut running: Vec<u64> =
            running.split_terminator(',').map(|id| id.parse().ok()).collect::<Option<_>>()?;
        running.sort_unstable();
        Some(Visibility { end: end.parse().ok()?, running })
    }

    /// The log has only the low 32 bits of an id. The server keeps live ids within 2^31 of each other.
    pub fn sees(&self, committed: u32) -> bool {
        let distance = committed.wrapping_sub(self.end as u32) as i32;
        distance < 0 && self.running.binary_search(&self.end.wrapping_add_signed(distance.into())).is_err()
    }
}

#[cfg(test)]
mod tests {
    use flott_cdc::{decode_progress, encode_progress};

    use super::super::chunks::Chunk;
    use super::super::key::Order;
    use super::*;

    #[test]
    fn a_snapshot_sees_what_had_ended_also_where_ids_wrap_around() {
        let snapshot = Visibility::parse("4294967290:4294967301:4294967299,4294967290").unwrap();
        let ids = [u32::MAX - 6, u32::MAX - 5, u32::MAX, 3, 4, 5, 6];
        assert_eq!(ids.map(|id| snapshot.sees(id)), [true, false, true, false, true, false, false]);
        assert!(Visibility::parse("7:7:").unwrap().sees(6));
    }

    #[test]
    fn only_wider_types_keep_their_values() {
        let numeric = |precision: i32, scale: i32| (1700, (precision << 16 | scale) + 4);
        let widens = |old: (u32, i32), new: (u32, i32)| {
            let column = |(oid, modifier)| Attribute { name: "c".into(), oid, modifier };
            column(old).widens_to(&column(new))
        };
        for (narrow, wide) in [
            ((23, -1), (20, -1)),
            ((23, -1), numeric(14, 2)),
            ((1043, 14), (1043, 24)),
            ((1043, 14), (25, -1)),
            ((1114, 3), (1114, -1)),
            (numeric(10, 2), numeric(12, 4)),
            (numeric(10, 2), (1700, -1)),
        ] {
            assert!(widens(narrow, wide) && !widens(wide, narrow), "{narrow:?} {wide:?}");
        }
        assert!(!widens((23, -1), (25, -1)) && !widens(numeric(10, 2), numeric(10, 4)));
    }

    #[test]
    fn each_version_stays_readable() {
        let mut chunks = Chunks::default();
        let chunk = Chunk { after: None, upto: Some(vec!["7".into(), "中".into(), "b".into()]) };
        chunks.finish(&chunk, Visibility::parse("700:705:700,703").unwrap());
        let parts = [("id", Order::Integer), ("code", Order::Bytes), ("name", Order::Server)];
        let mut progress = Progress {
            slot: Some(Slot {
                name: "shop".into(),
                publication: "flott_shop".into(),
                is_temporary: false,
                system: "7301234567890123456".into(),
                timeline: 2,
            }),
            position: Position { from: Lsn(0x1_0000_0028), sent: (Lsn(0x1_0000_0F00), 12) },
            snapshots_end: Lsn(0x1_0000_2000),
            tables: vec![Captured {
                scan: "orders/Scan-1".into(),
                oid: 16400,
                name: "public.orders".into(),
                key: Key { parts: parts.map(|(name, order)| (name.into(), order)).into(), has_index: true },
                chunks: Some(chunks),
                is_repeated: true,
                columns: vec![Attribute { name: "id".into(), oid: 20, modifier: -1 }],
                version: 3,
                fingerprint: None,
                keeps_padding: true,
            }],
            digests: Vec::new(),
        };
        let check = |sample: &str, progress: &Progress| {
            let hex: String = sample.split_whitespace().collect();
            let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
            let frozen: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
            let written = encode_progress(progress).unwrap();
            assert_eq!(
                decode_progress(&frozen).ok().as_ref(),
                Some(progress),
                "now written as {written:02x?}"
            );
            assert!(decode_progress::<Progress>(&[&[3], &frozen[1..]].concat()).is_err());
        };
        check(include_str!("../../samples/progress-1.hex"), &progress);

        let attribute = Attribute { name: "stage".into(), oid: 16390, modifier: -1 };
        progress.tables[0].fingerprint = Some(Fingerprint {
            horizon: 700,
            publication: 690,
            membership: 16410,
            files: [(16401, Storage { quoted: "public.orders_1".into(), node: 16405, attached: 650 })].into(),
            columns: vec![ColumnPrint { attribute, number: 2, version: 640, parts: [(16392, 630)].into() }],
        });
        progress.digests.push(Digest {
            scan: "orders/Scan-1".into(),
            signature: Some(7),
            sum: Some(u64::MAX),
        });
        check(include_str!("../../samples/progress-2.hex"), &progress);
    }
}
