//! Passes on what the threads of its streams have read, in turn.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use flott_connector_base::feed::Feed;
use flott_connectors::bad_record::BadRecords;
use flott_dataflow::batch::Batch;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::{OperatorContext, OperatorMetrics};
use flott_dataflow::source::{SourceReader, SplitId, SplitRead, split_id};
use flott_schema::{Error, Result};

use super::StreamScan;
use super::fetch::{Fetcher, Item};
use super::position::{Cursor, Split};

/// Batches that a stream's thread may be ahead of its task.
const BATCHES_AHEAD: usize = 2;

pub struct Reader {
    scan: StreamScan,
    batch_rows: usize,
    metrics: Arc<OperatorMetrics>,
    streams: VecDeque<Stream>,
}

struct Stream {
    id: SplitId,
    /// After the rows that were passed on.
    cursor: Cursor,
    feed: Feed<Item>,
    is_paused: bool,
}

impl Reader {
    pub fn new(scan: StreamScan, ctx: &OperatorContext) -> Self {
        Reader {
            scan,
            batch_rows: ctx.task.settings.batch_size,
            metrics: ctx.metrics.clone(),
            streams: VecDeque::new(),
        }
    }
}

impl SourceReader for Reader {
    type Record = ChangeBatch;
    type Split = Split;

    fn add_split(&mut self, Split::V1(cursor): Split) -> Result<()> {
        // The snapshot has no positions of the streams that have reached their end.
        if cursor.end.is_some() && self.scan.end.is_none() {
            return Err(Error::configuration(format!(
                "in the snapshot the scan is bounded, so the stream '{}' would not be read beyond its end",
                cursor.stream
            ))
            .with_remedy("keep 'scan.bounded.mode', or start without the snapshot"));
        }
        let (feed, scan, own) = (Feed::new(BATCHES_AHEAD), self.scan.clone(), cursor.clone());
        let (batch_rows, metrics) = (self.batch_rows, self.metrics.clone());
        feed.spawn("flott-redis", move |feeder| {
            let bad_rows = BadRecords::new(scan.on_bad_row.clone(), metrics);
            Fetcher::new(scan, own, batch_rows, bad_rows).run(feeder)
        })?;
        self.streams.push_back(Stream { id: split_id(&cursor.stream), cursor, feed, is_paused: false });
        Ok(())
    }

    fn split_id(&self, Split::V1(cursor): &Split) -> Option<SplitId> {
        Some(split_id(&cursor.stream))
    }

    fn read_split(
        &mut self,
        _max_records: usize,
        cx: &mut Context<'_>,
    ) -> Result<Poll<SplitRead<ChangeBatch>>> {
        for _ in 0..self.streams.len() {
            self.streams.rotate_left(1);
            let Some(stream) = self.streams.back_mut().filter(|stream| !stream.is_paused) else { continue };
            let id = stream.id;
            while let Poll::Ready(item) = stream.feed.poll(cx)? {
                let Item::Rows(rows, position) = item else {
                    self.streams.pop_back();
                    return Ok(Poll::Ready(SplitRead::SplitEnded(id)));
                };
                stream.cursor.position = position;
                if !rows.is_empty() {
                    return Ok(Poll::Ready(SplitRead::Batch(Some(id), Batch::of(vec![rows]))));
                }
            }
        }
        Ok(if self.streams.is_empty() { Poll::Ready(SplitRead::AllRead) } else { Poll::Pending })
    }

    fn pause_splits(&mut self, pause: &[SplitId], resume: &[SplitId]) -> Result<()> {
        for stream in &mut self.streams {
            stream.is_paused =
                (stream.is_paused || pause.contains(&stream.id)) && !resume.contains(&stream.id);
        }
        Ok(())
    }

    fn is_connected(&self) -> Option<bool> {
        // The thread of a paused stream waits for room, and not for its server.
        let read = self.streams.iter().filter(|stream| !stream.is_paused);
        // Each feed keeps an outage until it is asked.
        Some(read.filter(|stream| stream.feed.is_connected() != Some(true)).count() == 0)
    }

    fn silence(&self) -> Option<Duration> {
        self.streams
            .iter()
            .filter(|stream| !stream.is_paused)
            .filter_map(|stream| stream.feed.silence())
            .max()
    }

    fn snapshot(&self) -> Vec<Split> {
        self.streams.iter().map(|stream| Split::V1(stream.cursor.clone())).collect()
    }
}
