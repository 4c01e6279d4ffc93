//! How far a capture is, and which changes its snapshot already holds. It does no I/O.
//!
//! A chunk is read as of the stream's position. So a change of a document that is still to be read is dropped, and a
//! change of one that was read passes. To pass a change in doubt only repeats it.

use std::collections::BTreeMap;

use mongodb::bson::RawBsonRef;
use serde::{Deserialize, Serialize};

use flott_dataflow::cut::Cut;

use crate::read::Id;
use crate::values::compare;

/// A cluster time: seconds, then a counter, in 32 bits each.
pub type Time = u64;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Progress {
    /// `None` before the start, and in the startup mode `snapshot`.
    pub position: Option<Position>,
    /// For each scan, the collections whose snapshot the stream has not left behind, as `database.collection`.
    pub scans: BTreeMap<String, BTreeMap<String, Copying>>,
    /// For each scan, its options `database` and `collection`. A restore reads the collections that it adds to them.
    pub selections: BTreeMap<String, (String, String)>,
    /// The time of the last change of a document in these selections. A server that lacks it was set back.
    pub last_change: Option<Time>,
    /// Whether no transaction is read in part. After a restore only the stream can tell.
    #[serde(skip)]
    pub is_between_transactions: bool,
}

impl flott_cdc::Progress for Progress {
    const VERSION: u8 = 2;

    /// Version 1 lacks the last change.
    fn upgrade(version: u8, bytes: &[u8]) -> Option<Self> {
        (version == 1).then(|| flott_cdc::decode_progress(&[&[2], bytes, &[0]].concat()).ok())?
    }

    fn cut(&self) -> Cut {
        match self.scans.values().flat_map(BTreeMap::values).all(|copy| copy.last == Bound::End) {
            _ if self.position.is_some() && !self.is_between_transactions => Cut::Partial,
            true => Cut::Whole,
            false => Cut::Snapshotting,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Position {
    /// A resume token, as BSON. Without one, the stream starts after `time`.
    pub token: Option<Vec<u8>>,
    /// All earlier changes were read, and no later one. A transaction at this time may be read in part.
    pub time: Time,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Copying {
    pub has_collation: bool,
    /// The ids that were read before `time`.
    settled: Bound,
    /// The ids that were read.
    pub last: Bound,
    time: Time,
}

/// The ids up to here.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Bound {
    #[default]
    Start,
    At(Id),
    End,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Verdict {
    /// The snapshot lacks the change.
    New,
    /// A chunk that was sent holds it.
    Included,
    /// A later chunk will hold it.
    Unread,
}

impl Progress {
    pub fn time(&self) -> Time {
        self.position.as_ref().map_or(0, |position| position.time)
    }

    pub fn move_to(&mut self, position: &Position) {
        if position.time > self.time() {
            let is_needed = |copy: &Copying| copy.last != Bound::End || copy.time >= position.time;
            self.scans.values_mut().for_each(|copies| copies.retain(|_, copy| is_needed(copy)));
        }
        self.position = Some(position.clone());
    }

    /// Notes that a collection was read up to `last`, as of the position.
    pub fn read(&mut self, scan: &str, namespace: &str, last: &Bound) {
        let time = self.time();
        let Some(copy) = self.scans.get_mut(scan).and_then(|copies| copies.get_mut(namespace)) else {
            return;
        };
        let before = std::mem::replace(&mut copy.last, last.clone());
        if std::mem::replace(&mut copy.time, time) < time {
            copy.settled = before;
        }
    }

    /// The next collection to read of a scan, and its ids so far.
    pub fn unread(&self, scan: &str) -> Option<(&String, &Bound)> {
        self.scans
            .get(scan)?
            .iter()
            .map(|(name, copy)| (name, &copy.last))
            .find(|(_, last)| **last != Bound::End)
    }

    pub fn verdict(&self, scan: &str, namespace: &str, id: RawBsonRef<'_>, time: Time) -> Verdict {
        let Some(copy) = self.scans.get(scan).and_then(|copies| copies.get(namespace)) else {
            return Verdict::New;
        };
        let holds = |bound: &Bound| match bound {
            Bound::At(last) => Some(compare(id, last.value().ok()?, copy.has_collation)?.is_le()),
            _ => Some(*bound == Bound::End),
        };
        match holds(&copy.last) {
            Some(false) => Verdict::Unread,
            Some(true) if time <= copy.time && holds(&copy.settled) == Some(false) => Verdict::Included,
            _ => Verdict::New,
        }
    }
}

impl Copying {
    pub fn new(has_collation: bool) -> Self {
        Copying { has_collation, ..Copying::default() }
    }
}

#[cfg(test)]
mod tests {
    use flott_cdc::{decode_progress, encode_progress};
    use mongodb::bson::rawdoc;

    use super::*;

    /// The ids up to 5 were read at the time 1, and those up to 9 at the time 2.
    fn sample() -> Progress {
        let scans = [("s".into(), [("d.c".into(), Copying::new(false))].into())].into();
        let selections = [("s".into(), ("d".into(), "c".into()))].into();
        let mut progress = Progress { position: None, scans, selections, ..Progress::default() };
        for (time, last) in [(1, 5), (2, 7), (2, 9)] {
            progress.move_to(&Position { token: Some(vec![7]), time });
            progress.read("s", "d.c", &Bound::At(Id(rawdoc! { "_id": last }.into_bytes())));
        }
        progress
    }

    #[test]
    fn the_rest_of_a_transaction_reaches_only_documents_that_were_read_before_it() {
        let mut progress = sample();
        let verdicts = |progress: &Progress, time| {
            [5, 6, 9, 10].map(|id| progress.verdict("s", "d.c", RawBsonRef::Int32(id), time))
        };
        let [new, included, unread] = [Verdict::New, Verdict::Included, Verdict::Unread];
        assert_eq!(verdicts(&progress, 2), [new, included, included, unread]);
        assert_eq!(verdicts(&progress, 3), [new, new, new, unread]);
        assert_eq!(progress.verdict("s", "d.c", RawBsonRef::Double(f64::NAN), 2), new);
        progress.read("s", "d.c", &Bound::End);
        progress.move_to(&Position { token: None, time: 2 });
        assert_eq!(verdicts(&progress, 2), [new, included, included, included]);
        progress.move_to(&Position { token: None, time: 3 });
        assert!(progress.scans["s"].is_empty());
    }

    #[test]
    fn stored_progress_keeps_its_bytes() {
        let frozen = b"\x01\x01\x01\x01\x07\x02\x01\x01s\x01\x03d.c\0\
            \x01\x0e\x0e\0\0\0\x10_id\0\x05\0\0\0\0\x01\x0e\x0e\0\0\0\x10_id\0\x09\0\0\0\0\x02\x01\x01s\x01d\x01c";
        assert_eq!(decode_progress::<Progress>(frozen).unwrap(), sample());
        let (second, now) =
            ([&[2], &frozen[1..], &[1, 2]].concat(), Progress { last_change: Some(2), ..sample() });
        assert_eq!(encode_progress(&now).unwrap(), second);
        assert_eq!(decode_progress::<Progress>(&second).unwrap(), now);
    }
}
