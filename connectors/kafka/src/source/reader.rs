//! Turns messages into batches.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use flott_connectors::bad_record::BadRecords;
use flott_connectors::message::Taken;
use flott_dataflow::batch::{Batch, NO_TIMESTAMP, Timestamps};
use flott_dataflow::context::{OperatorContext, count};
use flott_dataflow::origins::Origins;
use flott_dataflow::source::{SourceReader, SplitId, SplitRead};
use flott_schema::{Error, ErrorKind, Result};
use tracing::warn;

use super::commits::Commits;
use super::ends::Ends;
use super::fetch::{Fetcher, News};
use super::format::{Headers, KafkaDecoder, Message};
use super::group::Group;
use super::progress::Progress;
use super::settings::Settings;
use super::split::{END, KafkaSplit, TopicId, TopicPartition, id_of};
use super::trouble::{Skipped, gone, recreated, reject, reset};
use crate::client::Doing;
use crate::client::errors::explain;
use crate::records::Chunk;

/// The timeout and polling interval for a reader's final commit.
const LAST_COMMIT: Duration = Duration::from_secs(5);
const LOOK: Duration = Duration::from_millis(2);
/// Limit on fetcher updates without records per call, so that the task can do other work.
const NEWS_PER_CALL: usize = 64;
/// How often a reader that never waits reports its progress.
const REPORT_MS: i64 = 200;

/// A partition that is being read.
struct OpenPartition {
    split: KafkaSplit,
    is_paused: bool,
    /// Whether the fetcher has it.
    is_fetched: bool,
    /// Whether it was read since the last progress report.
    is_ahead: bool,
    /// The topic that was deleted. A broker that lags may still name it.
    former_topic: Option<TopicId>,
}

/// Reads partitions.
pub struct KafkaReader<D> {
    settings: Arc<Settings>,
    ctx: OperatorContext,
    decoder: D,
    /// The decoder reported that it is waiting for something.
    decoder_waits: bool,
    bad: BadRecords,
    skipped: Skipped,
    /// Created with the first split.
    fetcher: Option<Fetcher>,
    /// The chunk being read.
    chunk: Option<(SplitId, Chunk)>,
    splits: HashMap<SplitId, OpenPartition>,
    /// Partitions not yet passed to the fetcher.
    added: Vec<SplitId>,
    /// Start offsets of partitions that start at their end.
    ends: Ends,
    /// Finished, but not yet reported.
    ended: Vec<SplitId>,
    /// Finished, and kept until a checkpoint holds their last offsets, which are then committed.
    finished: Vec<KafkaSplit>,
    /// Where offsets are committed, on checkpoints or periodically.
    commits: Option<(Commits, Group)>,
    with_checkpoints: bool,
    every_ms: Option<i64>,
    committed_ms: i64,
    progress: Progress,
    /// Partitions that are ahead of `progress`.
    ahead: Vec<SplitId>,
    reported_ms: i64,
}

impl<D: KafkaDecoder> KafkaReader<D> {
    pub(super) fn new(
        settings: Arc<Settings>,
        decoder: D,
        bad: BadRecords,
        progress: Progress,
        ctx: &OperatorContext,
    ) -> Result<Self> {
        let (with_checkpoints, every_ms) = (settings.commits()?, settings.auto_commit_ms()?);
        Ok(KafkaReader {
            ctx: ctx.clone(),
            decoder,
            decoder_waits: false,
            bad,
            skipped: Skipped::new(ctx),
            fetcher: None,
            chunk: None,
            splits: HashMap::new(),
            added: Vec::new(),
            ends: Ends::default(),
            ended: Vec::new(),
            finished: Vec::new(),
            commits: match settings.group() {
                Some(group) if with_checkpoints || every_ms.is_some() => {
                    let config = settings.client_config(&ctx.task.subtask.to_string());
                    Some((Commits::default(), Group::new(group, config)))
                }
                _ => None,
            },
            with_checkpoints,
            every_ms,
            committed_ms: ctx.task.now_ms(),
            settings,
            progress,
            ahead: Vec::new(),
            reported_ms: 0,
        })
    }

    fn fetcher(&mut self) -> Result<&Fetcher> {
        if self.fetcher.is_none() {
            let config = self.settings.client_config(&self.ctx.task.subtask.to_string());
            self.fetcher = Some(Fetcher::new(&config)?);
        }
        self.fetcher.as_ref().ok_or_else(|| Error::internal("a fetcher that was just made is gone"))
    }

    /// Passes new partitions to the fetcher in one call: there may be thousands.
    fn begin_added(&mut self) -> Result<()> {
        let mut begun = Vec::with_capacity(self.added.len());
        for id in self.added.drain(..) {
            let Some(open) = self.splits.get_mut(&id) else { continue };
            match open.split.next {
                _ if open.is_paused || open.is_fetched => {}
                END => self.ends.want(open.split.partition.clone()),
                next => {
                    open.is_fetched = true;
                    begun.push((open.split.partition.clone(), next));
                }
            }
        }
        self.begin(begun)
    }

    fn begin(&mut self, partitions: Vec<(TopicPartition, i64)>) -> Result<()> {
        if !partitions.is_empty() {
            let named =
                |(place, next): (TopicPartition, i64)| (id_of(&place.topic, place.partition), place, next);
            self.fetcher()?.assign(partitions.into_iter().map(named));
        }
        Ok(())
    }

    /// Stops fetching a partition and drops its fetched data.
    fn stop_fetching(&mut self, id: SplitId) {
        if let Some(fetcher) = &self.fetcher {
            fetcher.unassign(id);
        }
        self.chunk.take_if(|(of, _)| *of == id);
    }

    /// For a partition whose position has changed.
    fn fetch_anew(&mut self, id: SplitId) {
        self.splits.entry(id).and_modify(|open| open.is_fetched = false);
        self.stop_fetching(id);
        self.added.push(id);
    }

    /// Applies the start offsets that had to be looked up.
    fn take_ends(&mut self, cx: &mut Context<'_>) -> Result<()> {
        let mut begun = Vec::new();
        for (partition, end) in self.ends.poll(&self.settings, cx)? {
            let id = id_of(&partition.topic, partition.partition);
            let Some(open) = self.splits.get_mut(&id).filter(|open| open.split.next == END) else { continue };
            open.split.next = end.unwrap_or(END);
            if !std::mem::replace(&mut open.is_ahead, true) {
                self.ahead.push(id);
            }
            if open.split.is_read() {
                self.end(id);
            } else if !open.is_paused && !open.is_fetched {
                open.is_fetched = true;
                begun.push((partition, open.split.next));
            }
        }
        self.begin(begun)
    }

    /// Takes the next fetcher update. Returns whether there was one; if not, registers the waker.
    fn hear_news(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        let news = self.fetcher()?.take(cx.waker());
        let now_ms = self.ctx.task.now_ms();
        if news.is_none() || now_ms - self.reported_ms >= REPORT_MS {
            self.reported_ms = now_ms;
            self.report();
        }
        self.commit_by_time(now_ms);
        self.hear_of_commits(cx)?;
        let Some((id, news)) = news else { return Ok(false) };
        let Some(open) = self.splits.get_mut(&id).filter(|open| open.is_fetched) else { return Ok(true) };
        let split = &mut open.split;
        match news {
            News::Records(chunk) => self.chunk = Some((id, chunk)),
            News::Topic(stale) if open.former_topic == Some(stale) => {}
            News::Topic(new) => {
                if let Some(old) = split.topic_id.replace(new).filter(|old| new.replaces(*old)) {
                    open.former_topic = Some(old);
                    recreated(split, self.settings.starting.reset())?;
                    self.fetch_anew(id);
                }
            }
            News::Lost(lost) => {
                reset(split, self.settings.starting.reset(), lost)?;
                self.fetch_anew(id);
            }
            News::Gone => gone(split, &self.settings)?,
            News::Failed(code, text) => {
                let what = format!("cannot read {} from offset {}", split.partition, split.next);
                return Err(explain(Doing::Reading, &what, code, &text));
            }
        }
        Ok(true)
    }

    /// The next records of the current chunk, if any.
    fn read_chunk(&mut self, max_records: usize) -> Result<Option<(SplitId, Batch<D::Record>)>> {
        let Some((id, mut chunk)) = self.chunk.take() else { return Ok(None) };
        let Some(open) = self.splits.get_mut(&id) else { return Ok(None) };
        if !std::mem::replace(&mut open.is_ahead, true) {
            self.ahead.push(id);
        }
        let split = &mut open.split;
        let (topic, partition) = (split.partition.topic.clone(), split.partition.partition);
        let mut batch = Batch::with_capacity(max_records);
        let mut timestamps = Vec::with_capacity(max_records);
        let (mut is_left, mut origins) = (true, Origins::default());
        origins.begin(format!("{}, offset", split.partition));
        while batch.records.len() < max_records {
            let next = chunk.next().map_err(|damage| {
                let what = format!("cannot read {} from offset {}", split.partition, split.next);
                Error::new(ErrorKind::Io, format!("{what}: {damage}"))
            })?;
            let Some((record, behind)) = next else {
                // Transaction markers and compacted records also occupy offsets.
                split.next = split.next.max(chunk.end);
                is_left = false;
                break;
            };
            let offset = record.offset;
            if split.stop.is_some_and(|stop| offset >= stop) {
                split.next = split.next.max(offset);
                break;
            }
            // A batch arrives whole, including records before the position.
            if offset >= split.next {
                let message = Message {
                    topic: &topic,
                    partition,
                    offset,
                    timestamp_ms: record.timestamp_ms,
                    key: record.key,
                    value: record.value,
                    headers: Headers::new(record.headers),
                };
                match self.decoder.decode(&message, &mut batch.records) {
                    Ok(Taken::Yes) => {}
                    Ok(Taken::NotYet) => {
                        self.decoder_waits = true;
                        break;
                    }
                    Err(why) if self.bad.fails() && self.decoder.skips_refused() => {
                        self.skipped.note(&split.partition, offset, &why);
                    }
                    Err(why) => reject(&mut self.bad, &split.partition, offset, &why, message.value)?,
                }
                while timestamps.len() < batch.records.len() {
                    timestamps.push(message.timestamp_ms.unwrap_or(NO_TIMESTAMP));
                    origins.push(offset as u64);
                }
                split.next = offset + 1;
            }
            chunk.advance(behind);
        }
        origins.publish();
        if let Err(why) = self.decoder.end_batch(&mut batch.records) {
            reject(&mut self.bad, &split.partition, split.next - 1, &why, None)?;
        }
        if timestamps.len() != batch.len() {
            timestamps.resize(batch.len(), timestamps.iter().copied().max().unwrap_or(NO_TIMESTAMP));
        }
        batch.timestamps = match timestamps.split_first() {
            Some((first, others)) if others.iter().all(|other| other == first) => Timestamps::Same(*first),
            _ => Timestamps::Each(timestamps),
        };
        if split.is_read() {
            self.end(id);
        } else if is_left {
            self.chunk = Some((id, chunk));
        }
        self.bad.flush()?;
        Ok((!batch.is_empty()).then_some((id, batch)))
    }

    /// Marks a partition as finished.
    fn end(&mut self, id: SplitId) {
        self.report();
        let Some(OpenPartition { split, .. }) = self.splits.remove(&id) else { return };
        self.ended.push(id);
        self.stop_fetching(id);
        if self.commits.is_some() {
            self.finished.push(split);
        }
    }

    /// Starts committing pending offsets, unless a commit is in progress.
    fn commit(&mut self) -> Result<()> {
        let Some((commits, group)) = &mut self.commits else { return Ok(()) };
        let Some(offsets) = commits.begin() else { return Ok(()) };
        count(&self.ctx.metrics.commits.total, 1);
        self.ctx.metrics.commits.pending.store(1, Ordering::Relaxed);
        group.commit(offsets)
    }

    /// Without checkpoints, emitted offsets are committed periodically.
    fn commit_by_time(&mut self, now_ms: i64) {
        if self.every_ms.is_none_or(|every| now_ms - self.committed_ms < every) {
            return;
        }
        self.committed_ms = now_ms;
        let Some((commits, _)) = &mut self.commits else { return };
        commits.completed(self.splits.values().map(|open| &open.split));
        commits.completed(&self.finished);
        self.finished.clear();
    }

    /// Handles a commit response, and starts the next commit.
    fn hear_of_commits(&mut self, cx: &mut Context<'_>) -> Result<()> {
        let Some((commits, group)) = &mut self.commits else { return Ok(()) };
        while let Poll::Ready(Some(result)) = group.poll(cx) {
            let offsets = commits.answered();
            let metrics = &self.ctx.metrics.commits;
            metrics.pending.store(0, Ordering::Relaxed);
            count(if result.is_ok() { &metrics.successful } else { &metrics.failed }, 1);
            match result {
                Ok(()) => offsets.iter().for_each(|(partition, offset)| {
                    self.progress.change(partition, |progress| progress.committed = Some(*offset));
                }),
                Err(error) => {
                    warn!("{error}; retrying at the next checkpoint, and the job does not need them");
                }
            }
        }
        self.commit()
    }

    /// Reports the progress of the partitions that were read.
    fn report(&mut self) {
        let Some(fetcher) = &self.fetcher else { return };
        for id in self.ahead.drain(..) {
            let Some(OpenPartition { split, is_ahead, .. }) = self.splits.get_mut(&id) else { continue };
            *is_ahead = false;
            let end = fetcher.end_of(&split.partition);
            self.progress
                .change(&split.partition, |progress| (progress.next, progress.end) = (split.next, end));
        }
    }
}

impl<D: KafkaDecoder> SourceReader for KafkaReader<D> {
    type Record = D::Record;
    type Split = KafkaSplit;

    fn add_split(&mut self, split: KafkaSplit) -> Result<()> {
        // The snapshot has no offsets of the partitions that have reached their stop.
        if split.stop.is_some() && self.settings.stopping.is_none() {
            return Err(Error::configuration(format!(
                "in the snapshot the source has stopping offsets, so {} would not be read beyond its own",
                split.partition
            ))
            .with_remedy("keep the source bounded ('scan.bounded.mode'), or start without the snapshot"));
        }
        let id = split.id();
        if split.is_read() {
            self.ended.push(id);
            return Ok(());
        }
        self.progress.change(&split.partition, |progress| progress.next = split.next);
        self.splits.insert(
            id,
            OpenPartition { split, is_paused: false, is_fetched: false, is_ahead: false, former_topic: None },
        );
        self.added.push(id);
        Ok(())
    }

    fn split_id(&self, split: &KafkaSplit) -> Option<SplitId> {
        Some(split.id())
    }

    fn read_split(&mut self, max_records: usize, cx: &mut Context<'_>) -> Result<Poll<SplitRead<D::Record>>> {
        for _ in 0..NEWS_PER_CALL {
            if let Some(id) = self.ended.pop() {
                return Ok(Poll::Ready(SplitRead::SplitEnded(id)));
            }
            if self.splits.is_empty() {
                self.hear_of_commits(cx)?;
                return Ok(Poll::Ready(SplitRead::AllRead));
            }
            if self.decoder_waits {
                match self.decoder.poll_ready(cx) {
                    Poll::Pending => return Ok(Poll::Pending),
                    Poll::Ready(ready) => ready?,
                }
                self.decoder_waits = false;
            }
            if !self.added.is_empty() {
                self.begin_added()?;
            }
            if self.ends.are_open() {
                self.take_ends(cx)?;
                if !self.ended.is_empty() {
                    continue;
                }
            }
            if self.chunk.is_none() && !self.hear_news(cx)? {
                return Ok(Poll::Pending);
            }
            if let Some((id, batch)) = self.read_chunk(max_records)? {
                return Ok(Poll::Ready(SplitRead::Batch(Some(id), batch)));
            }
        }
        cx.waker().wake_by_ref();
        Ok(Poll::Pending)
    }

    /// A paused partition's fetched data is dropped, and later refetched from its position.
    fn pause_splits(&mut self, pause: &[SplitId], resume: &[SplitId]) -> Result<()> {
        for id in pause {
            let Some(open) = self.splits.get_mut(id) else { continue };
            open.is_paused = true;
            if std::mem::take(&mut open.is_fetched) {
                self.stop_fetching(*id);
            }
        }
        for id in resume {
            if let Some(open) = self.splits.get_mut(id).filter(|open| open.is_paused) {
                open.is_paused = false;
                self.added.push(*id);
            }
        }
        Ok(())
    }

    fn snapshot(&self) -> Vec<KafkaSplit> {
        self.splits.values().map(|open| &open.split).chain(&self.finished).cloned().collect()
    }

    fn is_connected(&self) -> Option<bool> {
        let lacks_broker = self.fetcher.as_ref().map_or(!self.added.is_empty(), Fetcher::is_disconnected);
        Some(!lacks_broker && !self.decoder_waits)
    }

    fn silence(&self) -> Option<Duration> {
        self.fetcher.as_ref()?.silence()
    }

    fn pending_records(&self) -> Option<u64> {
        let left = |OpenPartition { split, .. }: &OpenPartition| {
            let end = self.fetcher.as_ref()?.end_of(&split.partition)?;
            let end = split.stop.map_or(end, |stop| stop.min(end));
            (split.next >= 0).then(|| end.saturating_sub(split.next).max(0).unsigned_abs())
        };
        // A partial sum would understate the total.
        self.splits.values().map(left).try_fold(0, |sum: u64, left| Some(sum.saturating_add(left?)))
    }

    fn checkpoint_completed(&mut self, _checkpoint: u64, splits: &[KafkaSplit]) -> Result<()> {
        let Some((commits, _)) = self.commits.as_mut().filter(|_| self.with_checkpoints) else {
            return Ok(());
        };
        commits.completed(splits);
        self.finished.retain(|split| !splits.contains(split));
        // Responses do not wake a reader that is waiting for records.
        self.hear_of_commits(&mut Context::from_waker(Waker::noop()))
    }

    fn close(&mut self) -> Result<()> {
        self.fetcher = None;
        if self.every_ms.is_some() {
            self.commit_by_time(i64::MAX);
        }
        let until = Instant::now() + LAST_COMMIT;
        loop {
            self.hear_of_commits(&mut Context::from_waker(Waker::noop()))?;
            if self.commits.as_ref().is_none_or(|(commits, _)| commits.is_done()) || Instant::now() >= until {
                return Ok(());
            }
            std::thread::sleep(LOOK);
        }
    }
}
