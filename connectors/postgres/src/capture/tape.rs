//! The last messages of a replication stream. A pipeline's next capture reads them again, and then goes on with the same
//! connection. For a new one, the server would first decode its log from the slot's restart point, which is at least as
//! old as the oldest open transaction.

use std::collections::HashMap;

use super::catalog::Catalog;
use super::pgoutput::{self, Message, Parser, Relation};
use super::progress::Lsn;

/// At least half of it is kept.
const BYTES_MAX: usize = if cfg!(test) { 1 << 10 } else { 8 << 20 };
/// Dropped tables are never forgotten, so a stream that has described more is not taken over.
const DESCRIPTIONS_MAX: usize = 100_000;
const LENGTH_BYTES: usize = size_of::<u32>();

pub struct Tape {
    /// Each message follows its length.
    bytes: Vec<u8>,
    /// Where the next message to replay starts.
    played: usize,
    past: Past,
}

/// What the messages before the tape have told.
#[derive(Default)]
struct Past {
    /// The tape has all of each transaction that commits here or later.
    start: Lsn,
    is_in_transaction: bool,
    descriptions: HashMap<u32, Description>,
    last_described: Option<u32>,
}

/// The server describes a table once for each connection, and again after DDL.
struct Description {
    relation: Relation,
    /// The table that was described right before. A partition follows its table.
    follows: Option<u32>,
}

impl Tape {
    /// For a stream that begins at `start`.
    pub fn new(start: Lsn) -> Self {
        Tape { bytes: Vec::new(), played: 0, past: Past { start, ..Past::default() } }
    }

    /// Call it only once all is replayed.
    #[inline]
    pub fn record(&mut self, message: &[u8]) {
        if pgoutput::kind(message).is_none() {
            return;
        }
        let size = self.bytes.len() + LENGTH_BYTES + message.len();
        if size > BYTES_MAX {
            self.forget_while(|at, _| size - at > BYTES_MAX / 2);
        }
        if self.bytes.len() + LENGTH_BYTES + message.len() > BYTES_MAX {
            self.past.note(message);
        } else {
            self.bytes.extend_from_slice(&(message.len() as u32).to_le_bytes());
            self.bytes.extend_from_slice(message);
        }
        self.played = self.bytes.len();
    }

    /// Goes back to where a new stream from `from` would begin. Returns false if the tape does not reach there.
    pub fn rewind(&mut self, from: Lsn) -> bool {
        if from < self.past.start || self.past.descriptions.len() > DESCRIPTIONS_MAX {
            return false;
        }
        let is_wanted = |message| matches!(message, Some(Message::Begin { commit, .. }) if commit >= from);
        self.forget_while(|_, message| !is_wanted(landmark(message)));
        self.played = 0;
        !self.past.is_in_transaction
    }

    #[inline]
    pub fn is_replaying(&self) -> bool {
        self.played < self.bytes.len()
    }

    /// The next message, while it [is replaying](Self::is_replaying).
    pub fn replay(&mut self) -> &[u8] {
        let message = message_at(&self.bytes, self.played).unwrap_or_default();
        self.played += LENGTH_BYTES + message.len();
        message
    }

    /// Those that the tape no longer has, and the server will not repeat.
    pub fn relations(&self) -> impl Iterator<Item = &Relation> {
        self.past.descriptions.values().map(|one| &one.relation)
    }

    /// The partitions among them without a full identity, each after the oid of its table.
    pub fn weak_leaves<'a>(&'a self, catalog: &'a Catalog) -> impl Iterator<Item = (u32, &'a Relation)> {
        self.past.descriptions.values().filter_map(|Description { relation, follows }| {
            let root =
                follows.filter(|root| catalog.tables.get(root).is_some_and(|table| table.is_partitioned))?;
            (!relation.has_full_identity && !catalog.tables.contains_key(&relation.oid))
                .then_some((root, relation))
        })
    }

    /// Whether those are still such partitions. Only a new stream would forget them.
    pub fn fits(&self, catalog: &Catalog) -> bool {
        self.weak_leaves(catalog).all(|(root, leaf)| {
            catalog.tables[&root].partitions.iter().any(|one| one.oid == leaf.oid && one.identity != 'f')
        })
    }

    /// `is_old` gets each message with its offset.
    fn forget_while(&mut self, is_old: impl Fn(usize, &[u8]) -> bool) {
        let mut at = 0;
        while let Some(message) = message_at(&self.bytes, at).filter(|message| is_old(at, message)) {
            self.past.note(message);
            at += LENGTH_BYTES + message.len();
        }
        self.bytes.drain(..at);
    }
}

impl Past {
    fn note(&mut self, message: &[u8]) {
        let follows = self.last_described.take();
        match landmark(message) {
            Some(Message::Begin { commit, .. }) => {
                (self.start, self.is_in_transaction) = (Lsn(commit.0.saturating_add(1)), true);
            }
            Some(Message::Commit { .. }) => self.is_in_transaction = false,
            Some(Message::Relation(relation)) => {
                self.last_described = Some(relation.oid);
                self.descriptions.insert(relation.oid, Description { relation, follows });
            }
            Some(Message::Other) => self.last_described = follows,
            _ => {}
        }
    }
}

fn message_at(bytes: &[u8], at: usize) -> Option<&[u8]> {
    let (length, rest) = bytes.get(at..)?.split_first_chunk()?;
    rest.get(..u32::from_le_bytes(*length) as usize)
}

/// Any message but a change of a row.
fn landmark(message: &[u8]) -> Option<Message> {
    pgoutput::kind(message)
        .filter(|kind| !b"IUD".contains(kind))
        .and_then(|_| Parser::default().parse(message))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn message(kind: u8, body: &[&[u8]]) -> Vec<u8> {
        [&b"w"[..], &[0; 24], &[kind], &body.concat()].concat()
    }

    fn described(oid: u32, name: &str) -> Vec<u8> {
        message(b'R', &[&oid.to_be_bytes(), b"s\0", name.as_bytes(), b"\0d\0\0"])
    }

    /// It describes a table by the name of its commit, and has one row of `size` bytes.
    fn transaction(commit: u64, oid: u32, size: usize) -> [Vec<u8>; 4] {
        [
            message(b'B', &[&commit.to_be_bytes(), &[0; 12]]),
            described(oid, &commit.to_string()),
            message(b'I', &[&vec![0; size]]),
            message(b'C', &[&[0; 9], &(commit + 5).to_be_bytes()]),
        ]
    }

    fn replayed(tape: &mut Tape) -> Vec<Vec<u8>> {
        std::iter::from_fn(|| tape.is_replaying().then(|| tape.replay().to_vec())).collect()
    }

    #[test]
    fn a_partition_follows_its_table_across_the_names_of_types() {
        let ([begin, table, row, commit], mut tape) = (transaction(10, 1, 0), Tape::new(Lsn(0)));
        let keepalive = [&b"k"[..], &[0; 17]].concat();
        for one in [
            begin,
            table,
            keepalive,
            message(b'Y', &[]),
            described(2, "leaf"),
            row,
            described(3, "other"),
            commit,
        ] {
            tape.record(&one);
        }
        assert!(tape.rewind(Lsn(15)) && !tape.is_replaying());
        assert_eq!([1, 2, 3].map(|oid| tape.past.descriptions[&oid].follows), [None, Some(1), None]);
        assert!(!tape.rewind(Lsn(10)));
    }

    proptest! {
        #[test]
        fn it_replays_what_a_new_stream_would_send_or_refuses(
            rows in prop::collection::vec((0..3u32, prop_oneof![9 => 0..40usize, 1 => 0..2 * BYTES_MAX]), 1..30),
            (unread, skipped) in (0..4usize, 0..6usize),
        ) {
            let all = (1..).zip(&rows).flat_map(|(at, (oid, size))| transaction(10 * at, *oid, *size));
            let (all, mut tape) = (Vec::from_iter(all.take(4 * rows.len() - unread)), Tape::new(Lsn(5)));
            all.iter().for_each(|one| tape.record(one));
            prop_assert!(tape.bytes.len() <= BYTES_MAX && !tape.is_replaying());
            let passed = (all.len() / 4).saturating_sub(skipped);
            let (from, wanted) = (Lsn(10 * passed as u64 + 5), &all[4 * passed..]);
            if !tape.rewind(from) {
                prop_assert!(wanted.iter().map(|one| LENGTH_BYTES + one.len()).sum::<usize>() > BYTES_MAX / 2);
                return Ok(());
            }
            let names = tape.relations().map(|one| (one.oid, one.name.clone()));
            let last = (1..).zip(&rows[..passed]).map(|(at, (oid, _))| (*oid, (10 * at).to_string()));
            prop_assert_eq!(HashMap::<_, _>::from_iter(names), HashMap::from_iter(last));
            prop_assert_eq!(&replayed(&mut tape), wanted);
            prop_assert!(tape.rewind(from));
            prop_assert_eq!(&replayed(&mut tape), wanted);
        }
    }
}
