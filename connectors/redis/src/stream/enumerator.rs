//! Finds where each stream starts and ends, and gives the streams to the readers.

use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::notices;
use flott_dataflow::source::{Assigned, Discovery, ReaderInfo, SplitEnumerator};
use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};

use super::StreamScan;
use super::fetch::extent;
use super::position::{Cursor, Passed, Position, Split};
use crate::client::Client;

const VERSION: u8 = 1;

#[derive(Default, Serialize, Deserialize)]
struct State {
    /// The streams that have got a split, which may have ended since.
    known: Vec<String>,
    waiting: Vec<Split>,
}

pub struct Enumerator {
    scan: StreamScan,
    state: State,
}

impl Enumerator {
    pub fn new(scan: StreamScan) -> Self {
        Enumerator { scan, state: State::default() }
    }

    fn new_streams(&self) -> impl Iterator<Item = &String> {
        self.scan.streams.iter().filter(|stream| !self.state.known.contains(stream))
    }
}

fn first_splits(scan: &StreamScan, streams: &[String]) -> Result<Vec<Split>> {
    if streams.is_empty() {
        return Ok(Vec::new());
    }
    let mut client = Client::connect(scan.server.clone(), None)?;
    let split = |stream: &String| {
        let extent = extent(&mut client, stream)?;
        let mut position =
            scan.start.map_or(Position::at_end(&extent), |after| Position { after, passed: Passed::Start });
        position.check(&extent);
        Ok(Split::V1(Cursor {
            stream: stream.clone(),
            position,
            end: scan.end.map(|end| end.min(extent.last)),
        }))
    };
    streams.iter().map(split).collect()
}

impl SplitEnumerator for Enumerator {
    type Split = Split;

    fn discovery(&mut self) -> Option<Discovery<Split>> {
        let (scan, streams) = (self.scan.clone(), Vec::from_iter(self.new_streams().cloned()));
        Some(Discovery::once(move || first_splits(&scan, &streams)))
    }

    fn discovered(&mut self, splits: Vec<Split>) -> Result<()> {
        for Split::V1(cursor) in splits {
            if !self.state.known.contains(&cursor.stream) {
                self.state.known.push(cursor.stream.clone());
                self.state.waiting.push(Split::V1(cursor));
            }
        }
        Ok(())
    }

    fn take_back(&mut self, splits: Vec<Split>) -> Result<()> {
        let named = splits.into_iter().filter(|Split::V1(cursor)| self.scan.streams.contains(&cursor.stream));
        self.state.waiting.extend(named);
        Ok(())
    }

    fn assign(&mut self, reader: &ReaderInfo<'_>) -> Result<Assigned<Split>> {
        let number =
            |stream: &String| self.scan.streams.iter().position(|one| one == stream).unwrap_or(0) as u64;
        let owned =
            self.state.waiting.extract_if(.., |Split::V1(cursor)| reader.owns(number(&cursor.stream)));
        let assigned = Assigned::splits(owned.collect());
        // A reader that has had its last split would change who owns the rest.
        let is_last = self.state.waiting.is_empty() && self.new_streams().next().is_none();
        Ok(if is_last { assigned.and_no_more() } else { assigned })
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        let mut bytes = vec![VERSION];
        encode_value(&self.state, &mut bytes).map(|()| bytes)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<()> {
        let Some((&VERSION, bytes)) = bytes.split_first() else {
            return Err(Error::configuration("the state of a Redis source is from a later version of Flott")
                .with_remedy("use that version, or start from an earlier checkpoint"));
        };
        let State { mut known, waiting } = decode_value(bytes)?;
        for stream in known.extract_if(.., |stream| !self.scan.streams.contains(stream)) {
            notices::say(&format!(
                "the stream '{stream}' is no longer named in 'stream'; its position is dropped"
            ));
        }
        self.state = State { known, waiting: Vec::new() };
        self.take_back(waiting)
    }
}

#[cfg(test)]
mod tests {
    use flott_connector_base::options::Options;
    use flott_dataflow::context::{OperatorContext, TaskContext};
    use flott_dataflow::source::SourceReader;

    use super::*;
    use crate::connector::tests::table;
    use crate::options::GROUPS;
    use crate::stream::position::Id;
    use crate::stream::reader::Reader;

    /// Frozen: the stream `a` after `5-1`, its seventh entry, up to `9-0`.
    const VERSION_1: &[u8] = &[1, 1, 1, b'a', 1, 0, 1, b'a', 5, 1, 2, 7, 1, 9, 0];

    #[test]
    fn an_endless_scan_refuses_a_restored_split_that_ends() {
        let table = table(1, &[], "stream=a");
        let scan =
            StreamScan::new(&table, &Options::declared(&table.options, GROUPS.into()).unwrap()).unwrap();
        let State { mut waiting, .. } = decode_value(&VERSION_1[1..]).unwrap();
        let task = TaskContext::new("job", "vertex", 0, 1, 128, Default::default());
        let mut reader = Reader::new(scan, &OperatorContext::new(task.into(), "", ""));
        assert!(reader.add_split(waiting.remove(0)).unwrap_err().to_string().contains("the scan is bounded"));
    }

    #[test]
    fn the_stored_state_is_read_and_written_as_ever() {
        let table = table(1, &[], "stream=a");
        let scan =
            StreamScan::new(&table, &Options::declared(&table.options, GROUPS.into()).unwrap()).unwrap();
        let mut enumerator = Enumerator::new(scan);
        enumerator.restore(VERSION_1).unwrap();
        assert_eq!(enumerator.snapshot().unwrap(), VERSION_1);
        let position = Position { after: Id { ms: 5, sequence: 1 }, passed: Passed::Count(7) };
        let split = Split::V1(Cursor { stream: "a".into(), position, end: Id::parse("9") });
        let assigned = enumerator.assign(&ReaderInfo::new(0, true, &[0])).unwrap();
        assert_eq!(assigned, Assigned::splits(vec![split]).and_no_more());
    }
}
