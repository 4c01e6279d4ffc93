//! The source of tables whose rows are computed from their numbers and the time at which the job first started.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{SystemTime, UNIX_EPOCH};

use flott_connectors::lanes::{Lane, LaneEnumerator, LaneFill, LaneReader, LaneSource, Pace};
use flott_dataflow::batch::Batch;
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::source::{
    Assignment, Boundedness, Source, SourceReader, SplitEnumerator, SplitId, SplitRead,
};
use flott_schema::Result;

/// Makes the next rows of a lane, at most as many as asked for.
pub struct Fill(pub Box<dyn FnMut(&Lane, usize) -> Result<ChangeBatch>>);

#[derive(Clone)]
pub struct Generated {
    pub rows: Option<u64>,
    pub pace: Option<Pace>,
    /// Opens a lane, given the job's start time.
    pub open: Arc<dyn Fn(&Lane, i64) -> Result<Fill> + Send + Sync>,
}

pub fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}

impl Source for Generated {
    type Record = ChangeBatch;
    /// The start time travels with each lane, so all tasks and restores agree on it.
    type Split = (Lane, i64);
    type Enumerator = Enumerator;
    type Reader = Reader;

    fn boundedness(&self) -> Boundedness {
        if self.rows.is_some() { Boundedness::Bounded } else { Boundedness::Unbounded }
    }

    fn enumerator(&self, parallelism: u32) -> Result<Enumerator> {
        Ok(Enumerator { lanes: LaneEnumerator::new(parallelism, self.rows), start_ms: now_ms() })
    }

    fn reader(&self, _ctx: &OperatorContext) -> Result<Reader> {
        let start_ms = Rc::new(Cell::new(0));
        let opener = Opener { source: self.clone(), start_ms: start_ms.clone() };
        Ok(Reader { lanes: LaneReader::new(opener, self.pace), start_ms })
    }
}

pub struct Enumerator {
    lanes: LaneEnumerator,
    start_ms: i64,
}

impl SplitEnumerator for Enumerator {
    type Split = (Lane, i64);

    fn next_split(&mut self, subtask: u32) -> Result<Assignment<Self::Split>> {
        Ok(match self.lanes.next_split(subtask)? {
            Assignment::Split(lane) => Assignment::Split((lane, self.start_ms)),
            Assignment::Later(ms) => Assignment::Later(ms),
            Assignment::NoMore => Assignment::NoMore,
        })
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        encode_value(&(&self.lanes, self.start_ms), &mut bytes)?;
        Ok(bytes)
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        (self.lanes, self.start_ms) = decode_value(state)?;
        Ok(())
    }
}

struct Opener {
    source: Generated,
    start_ms: Rc<Cell<i64>>,
}

impl LaneSource for Opener {
    type Record = ChangeBatch;
    type Fill = Fill;

    fn open(&self, lane: &Lane) -> Result<Fill> {
        (self.source.open)(lane, self.start_ms.get())
    }
}

impl LaneFill for Fill {
    type Record = ChangeBatch;

    fn fill(&mut self, lane: &Lane, max: usize, batch: &mut Batch<ChangeBatch>) -> Result<usize> {
        let rows = (self.0)(lane, max)?;
        let made = rows.len();
        batch.records.push(rows);
        Ok(made)
    }
}

pub struct Reader {
    lanes: LaneReader<Opener>,
    start_ms: Rc<Cell<i64>>,
}

impl SourceReader for Reader {
    type Record = ChangeBatch;
    type Split = (Lane, i64);

    fn add_split(&mut self, (lane, start_ms): Self::Split) -> Result<()> {
        self.start_ms.set(start_ms);
        self.lanes.add_split(lane)
    }

    fn read_split(&mut self, max_rows: usize, cx: &mut Context<'_>) -> Result<Poll<SplitRead<ChangeBatch>>> {
        self.lanes.read_split(max_rows, cx)
    }

    fn split_id(&self, (lane, _): &Self::Split) -> Option<SplitId> {
        self.lanes.split_id(lane)
    }

    fn interleaves_splits(&self) -> bool {
        self.lanes.interleaves_splits()
    }

    fn snapshot(&self) -> Vec<Self::Split> {
        self.lanes.snapshot().into_iter().map(|lane| (lane, self.start_ms.get())).collect()
    }
}
