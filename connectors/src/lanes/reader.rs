//! Generates records from a reader's lanes in step, each at its own pace.

use std::task::{Context, Poll};
use std::time::Duration;

use flott_dataflow::batch::Batch;
use flott_dataflow::source::{ReadBatch, SourceReader, SplitId, SplitRead};
use flott_schema::Result;

use super::lane::Lane;
use super::pacer::Pacer;

/// Limit on fills without records per call.
const EMPTY_FILLS_PER_CALL: usize = 16;

/// Generates the records of one lane.
pub trait LaneFill: 'static {
    /// The record type.
    type Record;
    /// Consumes the next `max` numbers of `lane` and appends at most one record for each. Returns the numbers
    /// consumed; 0 means the end, regardless of the lane's count.
    fn fill(&mut self, lane: &Lane, max: usize, batch: &mut Batch<Self::Record>) -> Result<usize>;
}

/// Opens lanes.
pub trait LaneSource: 'static {
    /// The record type.
    type Record: 'static;
    /// The per-lane generator.
    type Fill: LaneFill<Record = Self::Record>;
    /// Opens a lane at its current position.
    fn open(&self, lane: &Lane) -> Result<Self::Fill>;
}

/// The generation rate.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Pace {
    /// Numbers per second, across all lanes.
    pub per_second: f64,
    /// The longest delay to catch up on; `None` for no limit.
    pub backlog: Option<Duration>,
}

/// A reader of lanes. It usually has one; after scaling down it may have several, and none may wait for
/// another to end. Each lane has its own watermark.
pub struct LaneReader<S: LaneSource> {
    source: S,
    pace: Option<Pace>,
    lanes: Vec<OpenLane<S::Fill>>,
    /// The lane of the last batch.
    last: Option<SplitId>,
    /// The lanes whose end is yet to be reported.
    ended: Vec<SplitId>,
}

struct OpenLane<F> {
    lane: Lane,
    fill: F,
    pacer: Option<Pacer>,
}

impl<S: LaneSource> LaneReader<S> {
    /// A reader without lanes.
    pub fn new(source: S, pace: Option<Pace>) -> Self {
        LaneReader { source, pace, lanes: Vec::new(), last: None, ended: Vec::new() }
    }

    /// Reads from the due lane that is furthest behind; returns false if none is due. Batches vary in size, so lanes
    /// that took turns would drift apart, and the watermark would wait for the slowest.
    fn take_turn(&mut self, batch: &mut Batch<S::Record>, max: usize, cx: &mut Context<'_>) -> Result<bool> {
        self.lanes.sort_by_key(|open| (open.lane.done, open.lane.first));
        for turn in 0..self.lanes.len() {
            let open = &mut self.lanes[turn];
            let wanted = open.lane.remaining().min(max as u64);
            let count = match &mut open.pacer {
                Some(pacer) if wanted > 0 => match pacer.poll(wanted, cx) {
                    Poll::Ready(count) => count,
                    Poll::Pending => continue,
                },
                _ => wanted,
            };
            let made = if count == 0 { 0 } else { open.fill.fill(&open.lane, count as usize, batch)? };
            open.lane.done += made as u64;
            self.last = Some(SplitId(open.lane.first));
            if made == 0 || open.lane.remaining() == 0 {
                self.ended.extend(self.last);
                self.lanes.remove(turn);
            }
            return Ok(true);
        }
        Ok(false)
    }
}

impl<S: LaneSource> SourceReader for LaneReader<S> {
    type Record = S::Record;
    type Split = Lane;

    fn add_split(&mut self, lane: Lane) -> Result<()> {
        let fill = self.source.open(&lane)?;
        let pacer = self.pace.map(|pace| Pacer::new(pace.per_second / lane.step.max(1) as f64, pace.backlog));
        self.lanes.push(OpenLane { lane, fill, pacer });
        Ok(())
    }

    fn read(&mut self, max_records: usize, cx: &mut Context<'_>) -> Result<ReadBatch<S::Record>> {
        let mut batch = Batch::default();
        for _ in 0..EMPTY_FILLS_PER_CALL {
            if self.lanes.is_empty() {
                return Ok(Poll::Ready(None));
            }
            if !self.take_turn(&mut batch, max_records.max(1), cx)? {
                return Ok(Poll::Pending);
            }
            if !batch.is_empty() {
                return Ok(Poll::Ready(Some(batch)));
            }
        }
        cx.waker().wake_by_ref();
        Ok(Poll::Pending)
    }

    fn read_split(&mut self, max_records: usize, cx: &mut Context<'_>) -> Result<Poll<SplitRead<S::Record>>> {
        if let Some(lane) = self.ended.pop() {
            return Ok(Poll::Ready(SplitRead::SplitEnded(lane)));
        }
        let read = self.read(max_records, cx)?;
        Ok(read.map(|batch| batch.map_or(SplitRead::AllRead, |batch| SplitRead::Batch(self.last, batch))))
    }

    fn split_id(&self, lane: &Lane) -> Option<SplitId> {
        Some(SplitId(lane.first))
    }

    fn interleaves_splits(&self) -> bool {
        true
    }

    fn snapshot(&self) -> Vec<Lane> {
        self.lanes.iter().map(|open| open.lane).collect()
    }
}
