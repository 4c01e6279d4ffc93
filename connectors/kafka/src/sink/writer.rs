//! Writes the records of one task.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use serde::{Deserialize, Serialize};

use flott_connectors::message::Taken;
use flott_dataflow::batch::{Batch, NO_TIMESTAMP};
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::sink::SinkWriter;
use flott_schema::control::LAST_SNAPSHOT;
use flott_schema::{Context as _, Error, Result};

use super::cleanup::Written;
use super::failures::shown;
use super::guarantee::DeliveryGuarantee;
use super::leftovers::{Left, Start};
use super::pinned::PinnedCounts;
use super::producer::{Producer, Sent};
use super::record::ProducerRecord;
use super::serializer::KafkaRecordSerializer;
use super::transactions::{KafkaCommittable, Open, Transactions};
use crate::client::Call;

/// How long a writer waits before checking a full queue again.
const FULL_MS: i64 = 2;
/// How often an idle writer polls the status of messages in flight.
const LOOK_MS: i64 = 500;

/// Writes records to topics.
pub struct KafkaWriter<T, S> {
    ctx: OperatorContext,
    serializer: S,
    /// The current message.
    message: ProducerRecord,
    /// Whether the message holds the next record.
    is_serialized: bool,
    /// Batches that the client has not accepted yet.
    waiting: VecDeque<Batch<T>>,
    /// The next record in the first batch.
    next: usize,
    output: Output,
    pinned: Option<PinnedCounts>,
    look_at_ms: i64,
}

/// Where messages go.
#[expect(clippy::large_enum_variant, reason = "a task has one")]
enum Output {
    Plain { producer: Plain, guarantee: DeliveryGuarantee },
    Transactions(InTransactions),
}

/// The thread that waits for acknowledgements holds the client.
enum Plain {
    Here(Producer),
    Flushing(Call<Producer>),
    /// Only during a handover, or after a failed one.
    Gone,
}

struct InTransactions {
    all: Arc<Transactions>,
    now: Now,
    /// What the current checkpoint will hold.
    prepared: Option<(Open, KafkaCommittable)>,
}

enum Now {
    Beginning(Call<Open>),
    Writing(Open),
    Preparing(Call<(Open, KafkaCommittable)>),
    /// Prepared, or at the end.
    Nothing,
}

/// What records wait for.
enum Progress {
    AllWritten,
    Full,
    Encoder,
    Client,
}

/// A writer's checkpointed state. Frozen, including nested types: a new format needs a new variant.
#[derive(Serialize, Deserialize)]
enum State {
    Left(Left),
    Located(Left, Written),
}

/// Describes a record that cannot be serialized.
fn unserialised(error: Error, message: &ProducerRecord) -> Error {
    let key = message.key().map_or_else(String::new, |key| format!(" with key {}", shown(key)));
    error.at(format!("a record{key} for topic '{}' cannot be encoded", message.topic()))
}

fn stored((left, written): (Left, Written)) -> Result<Vec<u8>> {
    let mut state = Vec::new();
    encode_value(&State::Located(left, written), &mut state)?;
    Ok(state)
}

/// The state that writers stored in a checkpoint.
pub fn restored(state: &[Vec<u8>]) -> Result<(Start, Written)> {
    let (mut all, mut written) = (Vec::new(), Written::default());
    for item in state {
        match decode_value::<State>(item).at(|| "state of the Kafka sink".into())? {
            State::Left(left) => all.push(left),
            State::Located(left, Written { topics, batches }) => {
                all.push(left);
                written.topics.extend(topics);
                written.batches.extend(batches);
            }
        }
    }
    Ok((Start::Restored(all), written))
}

impl<T, S: KafkaRecordSerializer<T>> KafkaWriter<T, S> {
    /// Without transactions.
    pub fn plain(
        ctx: &OperatorContext,
        serializer: S,
        producer: Producer,
        guarantee: DeliveryGuarantee,
    ) -> Self {
        Self::to(ctx, serializer, Output::Plain { producer: Plain::Here(producer), guarantee })
    }

    /// With transactions; begins the first one.
    pub fn in_transactions(
        ctx: &OperatorContext,
        serializer: S,
        all: Arc<Transactions>,
        (start, written): (Start, Written),
    ) -> Result<Self> {
        all.inherit(&written.topics);
        let first = all.clone();
        let now =
            Now::Beginning(Call::begin(move |is_wanted| first.begin_first(&start, &written, is_wanted))?);
        Ok(Self::to(ctx, serializer, Output::Transactions(InTransactions { all, now, prepared: None })))
    }

    fn to(ctx: &OperatorContext, serializer: S, output: Output) -> Self {
        KafkaWriter {
            ctx: ctx.clone(),
            serializer,
            message: ProducerRecord::new(),
            is_serialized: false,
            waiting: VecDeque::new(),
            next: 0,
            output,
            pinned: None,
            look_at_ms: i64::MAX,
        }
    }

    /// Passes the client as many records as it accepts.
    fn write_waiting(&mut self) -> Result<Progress> {
        let Some(producer) = self.output.producer() else { return Ok(Progress::Client) };
        // This also reports messages lost since the last call.
        let mut queue = producer.queue()?;
        while let Some(batch) = self.waiting.front() {
            while let Some(record) = batch.records.get(self.next) {
                if !self.is_serialized {
                    self.message.clear();
                    match self.serializer.serialize(record, &mut self.message) {
                        Ok(Taken::Yes) => {}
                        Ok(Taken::NotYet) => return Ok(Progress::Encoder),
                        Err(error) => return Err(unserialised(error, &self.message)),
                    }
                    self.is_serialized = true;
                }
                let timestamp_ms = batch.timestamps.get(self.next);
                // Kafka has no timestamps before 1970.
                let timestamp_ms =
                    (timestamp_ms != NO_TIMESTAMP && timestamp_ms >= 0).then_some(timestamp_ms);
                if let Some(counts) = &mut self.pinned {
                    let topic = self.message.topic();
                    self.message.pinned_count = counts.pin(topic, queue.partition_count(topic));
                }
                if queue.push(&self.message, timestamp_ms)? == Sent::Full {
                    return Ok(Progress::Full);
                }
                self.is_serialized = false;
                self.next += 1;
            }
            self.waiting.pop_front();
            self.next = 0;
        }
        Ok(Progress::AllWritten)
    }

    pub(super) fn pin_partition_counts(&mut self) -> Result<()> {
        self.pinned = Some(PinnedCounts::open(&self.ctx, self.serializer.known_topics())?);
        self.look_in(0);
        Ok(())
    }

    /// All tasks must pin the same count, also those whose first record comes after the topic has grown.
    fn pin_idle_topics(&mut self) -> Result<()> {
        let Some(counts) = self.pinned.as_mut().filter(|counts| counts.has_idle()) else { return Ok(()) };
        if let Some(producer) = self.output.producer() {
            let mut queue = producer.queue()?;
            counts.pin_idle(|topic| queue.partition_count(topic));
        }
        self.look_in(LOOK_MS);
        Ok(())
    }

    fn look_in(&mut self, pause_ms: i64) {
        self.look_at_ms = self.ctx.task.now_ms().saturating_add(pause_ms);
    }
}

impl Output {
    fn producer(&mut self) -> Option<&mut Producer> {
        match self {
            Output::Plain { producer: Plain::Here(producer), .. } => Some(producer),
            Output::Transactions(InTransactions { now: Now::Writing(open), .. }) => Some(&mut open.producer),
            _ => None,
        }
    }

    fn is_beginning(&self) -> bool {
        matches!(self, Output::Transactions(InTransactions { now: Now::Beginning(_), .. }))
    }

    /// Waits for the client if another thread holds it.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<()>> {
        match self {
            Output::Plain { producer, .. } => {
                if let Plain::Flushing(call) = producer {
                    *producer = Plain::Here(ready!(call.poll(cx))?);
                }
            }
            Output::Transactions(InTransactions { now, prepared, .. }) => match now {
                Now::Beginning(call) => *now = Now::Writing(ready!(call.poll(cx))?),
                Now::Preparing(call) => {
                    *prepared = Some(ready!(call.poll(cx))?);
                    *now = Now::Nothing;
                }
                Now::Writing(_) | Now::Nothing => {}
            },
        }
        Poll::Ready(Ok(()))
    }

    /// Starts waiting for outstanding acknowledgements, if any.
    fn begin_prepare(&mut self, end_of_input: bool) -> Result<()> {
        match self {
            Output::Plain { producer, guarantee } => {
                let wants_all = end_of_input || *guarantee != DeliveryGuarantee::None;
                let Plain::Here(client) = producer else { return Ok(()) };
                client.check()?;
                if !wants_all || client.in_flight() == 0 {
                    return Ok(());
                }
                let Plain::Here(client) = std::mem::replace(producer, Plain::Gone) else { return Ok(()) };
                *producer = Plain::Flushing(Call::begin(move |is_wanted| {
                    client.flush(is_wanted)?;
                    Ok(client)
                })?);
            }
            Output::Transactions(InTransactions { all, now, .. }) => {
                if !matches!(now, Now::Writing(open) if open.producer.has_written()) {
                    return Ok(());
                }
                let Now::Writing(open) = std::mem::replace(now, Now::Nothing) else { return Ok(()) };
                let all = all.clone();
                *now = Now::Preparing(Call::begin(move |is_wanted| all.prepare(open, is_wanted))?);
            }
        }
        Ok(())
    }
}

impl<T: 'static, S: KafkaRecordSerializer<T>> SinkWriter<T> for KafkaWriter<T, S> {
    type Committable = KafkaCommittable;

    fn write(&mut self, batch: Batch<T>) -> Result<()> {
        self.waiting.push_back(batch);
        // The following `poll_ready` checks what it is waiting for.
        self.write_waiting()?;
        self.look_in(LOOK_MS);
        Ok(())
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Result<Poll<()>> {
        loop {
            if self.waiting.is_empty() {
                return Ok(Poll::Ready(()));
            }
            let waits = match self.write_waiting()? {
                Progress::AllWritten => continue,
                Progress::Client => self.output.poll(cx),
                Progress::Encoder => self.serializer.poll_ready(cx),
                Progress::Full => {
                    self.look_in(FULL_MS);
                    Poll::Pending
                }
            };
            match waits {
                Poll::Ready(result) => result?,
                Poll::Pending => return Ok(Poll::Pending),
            }
        }
    }

    fn next_deadline_ms(&self) -> i64 {
        self.look_at_ms
    }

    fn on_deadline(&mut self, _now_ms: i64) -> Result<()> {
        self.look_at_ms = i64::MAX;
        if let Some(producer) = self.output.producer() {
            producer.check()?;
            if producer.in_flight() > 0 {
                self.look_in(LOOK_MS);
            }
        }
        if self.waiting.is_empty() { self.pin_idle_topics() } else { Ok(()) }
    }

    fn poll_prepare(&mut self, end_of_input: bool, cx: &mut Context<'_>) -> Result<Poll<()>> {
        self.output.begin_prepare(end_of_input)?;
        match self.output.poll(cx) {
            Poll::Ready(result) => result.map(Poll::Ready),
            // There is nothing to prepare yet. At the end of input, wait so that leftover transactions are
            // aborted.
            Poll::Pending if self.output.is_beginning() && !end_of_input => Ok(Poll::Ready(())),
            Poll::Pending => Ok(Poll::Pending),
        }
    }

    fn prepare_commit(&mut self, end_of_input: bool) -> Result<Vec<KafkaCommittable>> {
        let Output::Transactions(output) = &mut self.output else { return Ok(Vec::new()) };
        let Some((open, committable)) = output.prepared.take() else { return Ok(Vec::new()) };
        output.all.keep(open, committable.clone());
        if !end_of_input {
            output.now = match output.all.take_idle() {
                Some(open) => Now::Writing(open),
                None => {
                    let all = output.all.clone();
                    Now::Beginning(Call::begin(move |is_wanted| all.begin(is_wanted))?)
                }
            };
        }
        Ok(vec![committable])
    }

    fn snapshot(&mut self, checkpoint: u64) -> Result<Vec<Vec<u8>>> {
        self.pinned.iter().filter(|_| checkpoint != LAST_SNAPSHOT).try_for_each(PinnedCounts::snapshot)?;
        let Output::Transactions(output) = &self.output else { return Ok(Vec::new()) };
        Ok(vec![stored(output.all.left())?])
    }

    fn close(&mut self) -> Result<()> {
        let Output::Transactions(output) = &mut self.output else { return Ok(()) };
        if let Now::Writing(open) = std::mem::replace(&mut output.now, Now::Nothing)
            && open.producer.has_written()
        {
            let all = output.all.clone();
            // The result is not awaited.
            drop(Call::begin(move |_| {
                all.abort(open);
                Ok(())
            })?);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frozen_tests::{self as frozen, check_item};
    use crate::sink::leftovers::TaskName;
    use crate::sink::markers::Position;

    #[test]
    fn what_the_sink_leaves_in_checkpoints_is_read_for_ever() {
        let at = |partition, offset| Position { topic: "totals".into(), partition, offset };
        let committable = KafkaCommittable {
            transactional_id: "totals-4-1-0".into(),
            producer_id: 7001,
            producer_epoch: 3,
            started_ms: 1_700_000_000_000,
            last_batch: None,
            batches: vec![at(0, 7), at(2, 50)],
        };
        check_item("partitioned-committable", &committable);
        let task = TaskName { parallelism: 4, subtask: 1 };
        let left = Left { prefix: "totals".into(), task, prepared: vec![committable.prepared()] };
        let start = Start::Restored(vec![left.clone()]);
        assert_eq!(restored(&[frozen::stored("writer.v1")]).unwrap(), (start.clone(), Written::default()));
        let batches = [(committable.transactional_id, committable.batches)].into();
        let written = Written { topics: ["totals".into()].into(), batches };
        assert_eq!(restored(&[frozen::stored("writer.v2")]).unwrap(), (start, written.clone()));
        assert_eq!(stored((left, written)).unwrap(), frozen::stored("writer.v2"));
    }
}
