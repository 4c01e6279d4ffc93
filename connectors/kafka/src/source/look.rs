//! Discovers partitions and their start and end offsets. Runs on its own thread and may block.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use flott_schema::{Error, ErrorKind, Result};
use rdkafka::client::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::types::RDKafkaErrorCode as Code;
use rdkafka::{Offset, TopicPartitionList};
use tracing::{debug, warn};

use super::offsets::{Ask, OffsetsInitializer};
use super::settings::Settings;
use super::split::{BEGINNING, END, KafkaSplit, TopicPartition};
use crate::client::{Alive, Doing, explain, failed_connection, is_lasting, refused_setting};

/// Initial request timeout, doubled on each retry. Between retries, the client is checked for fatal errors.
const QUESTION: Duration = Duration::from_millis(500);
/// Backoff after a "not yet" response.
const PAUSE: Duration = Duration::from_millis(100);

/// Client events polled between requests.
const EVENTS: usize = 32;

/// Records why a client cannot connect.
#[derive(Default)]
struct Context(Mutex<Option<(Code, String)>>);

impl ClientContext for Context {
    fn log(&self, _level: RDKafkaLogLevel, facility: &str, text: &str) {
        debug!(target: "kafka", "{facility}: {text}");
        if let Some(text) = failed_connection(facility, text) {
            let mut kept = self.0.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
            kept.get_or_insert_with(|| (Code::BrokerTransportFailure, text.into()));
        }
    }

    fn error(&self, error: KafkaError, reason: &str) {
        let Some(code) = error.rdkafka_error_code() else { return };
        let mut kept = self.0.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        // "All brokers are down" is less informative than the preceding error.
        if code != Code::AllBrokersDown && !kept.as_ref().is_some_and(|(kept, _)| is_lasting(*kept)) {
            *kept = Some((code, reason.to_string()));
        }
    }
}

impl ConsumerContext for Context {}

/// State kept between discoveries.
pub(super) struct Look {
    settings: Arc<Settings>,
    known: BTreeSet<TopicPartition>,
    is_begun: bool,
    client: Option<Client>,
}

struct Client {
    consumer: BaseConsumer<Context>,
    /// Dropped after the client shuts down.
    _alive: Alive,
}

impl Client {
    fn new(settings: &Settings, role: &str) -> Result<Self> {
        let made = settings.client_config(role).create_with_context(Context::default());
        Ok(Client { consumer: made.map_err(|error| refused_setting(&error))?, _alive: Alive::new() })
    }
}

/// The current end offsets of `partitions`. Blocks.
pub(super) fn ends(settings: &Settings, partitions: &[TopicPartition]) -> Result<Vec<i64>> {
    let client = Client::new(settings, "ends")?;
    Asking::new(&client, settings)?.offsets(&OffsetsInitializer::latest(), partitions)
}

impl Look {
    pub fn new(settings: Arc<Settings>, known: BTreeSet<TopicPartition>, is_begun: bool) -> Self {
        Look { settings, known, is_begun, client: None }
    }

    /// Returns the new partitions. Unreachable brokers fail a job that has yet to start; a restored or
    /// running job already has its partitions, and resumes when the brokers return.
    pub fn look(&mut self) -> Result<Vec<KafkaSplit>> {
        let is_first = self.client.is_none();
        match self.find() {
            Ok(splits) => {
                self.is_begun = true;
                self.known.extend(splits.iter().map(|split| split.partition.clone()));
                Ok(splits)
            }
            Err(error) if !self.is_begun || (is_first && error.kind() == ErrorKind::Configuration) => {
                Err(error)
            }
            Err(error) => {
                warn!(%error, "looking for new partitions failed; retrying at the next interval");
                Ok(Vec::new())
            }
        }
    }

    fn find(&mut self) -> Result<Vec<KafkaSplit>> {
        let client = match self.client.take() {
            Some(client) => client,
            None => Client::new(&self.settings, "enumerator")?,
        };
        let asking = Asking::new(&client, &self.settings)?;
        let found = asking.new_partitions(&self.known).and_then(|new| asking.splits(new, self.is_begun));
        self.client = Some(client);
        found
    }
}

/// Broker requests that share one deadline.
struct Asking<'a> {
    client: &'a BaseConsumer<Context>,
    settings: &'a Settings,
    until: Instant,
}

impl<'a> Asking<'a> {
    fn new(client: &'a Client, settings: &'a Settings) -> Result<Self> {
        Ok(Asking { client: &client.consumer, settings, until: Instant::now() + settings.api_timeout()? })
    }

    /// Retries a request until it succeeds, time runs out, or the client reports a permanent error.
    fn ask<T>(&self, what: &dyn Fn() -> String, question: &dyn Fn(Duration) -> KafkaResult<T>) -> Result<T> {
        let mut patience = QUESTION;
        loop {
            let left = self.until.saturating_duration_since(Instant::now());
            let error = match question(patience.min(left)) {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            let code = error.rdkafka_error_code().unwrap_or(Code::Fail);
            // Causes arrive as events, one per poll.
            (0..EVENTS).for_each(|_| drop(self.client.poll(Duration::ZERO)));
            let reason =
                self.client.context().0.lock().unwrap_or_else(|poisoned| poisoned.into_inner()).take();
            let (code, detail) = match reason {
                Some((reason, detail)) if is_lasting(reason) || !is_lasting(code) => (reason, detail),
                _ => (code, String::new()),
            };
            if is_lasting(code) {
                return Err(explain(Doing::Reading, &what(), code, &detail));
            }
            if left <= patience {
                let seconds = self.settings.api_timeout()?.as_secs_f32();
                let what = format!("{} within {seconds} s (`default.api.timeout.ms`)", what());
                // The configured timeout has passed: the job fails, and may be restarted.
                return Err(explain(Doing::Reading, &what, code, &detail).with_kind(ErrorKind::Resources));
            }
            std::thread::sleep(PAUSE);
            patience *= 2;
        }
    }

    fn new_partitions(&self, known: &BTreeSet<TopicPartition>) -> Result<Vec<TopicPartition>> {
        let Some(subscription) = &self.settings.subscription else { return Ok(Vec::new()) };
        let brokers = self.settings.brokers();
        let mut there = BTreeMap::new();
        let mut questions: Vec<_> = subscription.topics().into_iter().flatten().map(Some).collect();
        if questions.is_empty() {
            questions.push(None);
        }
        for topic in &questions {
            let what = || match topic {
                Some(topic) => format!("cannot read topic '{topic}' at {brokers}"),
                None => format!("cannot list the topics at {brokers}"),
            };
            let partitions = self.ask(&what, &|patience| {
                let metadata = self.client.fetch_metadata(topic.as_deref(), patience)?;
                let topics = metadata.topics().iter().filter(|found| subscription.takes_topic(found.name()));
                let counts = topics.map(|found| match found.error() {
                    Some(error) if topic.is_some() => Err(KafkaError::MetadataFetch(error.into())),
                    _ => Ok((Arc::<str>::from(found.name()), found.partitions().len() as i32)),
                });
                counts.collect::<KafkaResult<Vec<_>>>()
            })?;
            there.extend(partitions);
        }
        let all = there
            .iter()
            .flat_map(|(topic, count)| (0..*count).map(|number| TopicPartition::new(topic.clone(), number)));
        let all: BTreeSet<TopicPartition> = all.filter(|partition| subscription.takes(partition)).collect();
        if let super::topics::Subscription::Partitions(wanted) = subscription
            && let Some(missing) = wanted.difference(&all).next()
        {
            return Err(explain(
                Doing::Reading,
                &format!("cannot read {missing}"),
                Code::UnknownPartition,
                "",
            ));
        }
        Ok(all.difference(known).cloned().collect())
    }

    /// Partitions discovered later are new, and are read from the start.
    fn splits(&self, partitions: Vec<TopicPartition>, later: bool) -> Result<Vec<KafkaSplit>> {
        let starting = if later { &OffsetsInitializer::earliest() } else { &self.settings.starting };
        let starts = self.offsets(starting, &partitions)?;
        let stops = match &self.settings.stopping {
            Some(stopping) => self.offsets(stopping, &partitions)?.into_iter().map(Some).collect(),
            None => vec![None; partitions.len()],
        };
        let positions = starts.into_iter().zip(stops);
        Ok(partitions
            .into_iter()
            .zip(positions)
            .map(|(partition, (next, stop))| KafkaSplit { partition, next, stop })
            .collect())
    }

    /// Resolves an initializer to offsets, in the order of `partitions`.
    fn offsets(&self, initializer: &OffsetsInitializer, partitions: &[TopicPartition]) -> Result<Vec<i64>> {
        let mut asks: Vec<Ask> = partitions.iter().map(|partition| initializer.ask(partition)).collect();
        let committed = |ask: &Ask| if let Ask::Committed(_) = ask { Some(Offset::Invalid) } else { None };
        let group = self.settings.group().unwrap_or_default();
        let what = || format!("cannot get the offsets that group '{group}' has committed");
        self.settle(partitions, &mut asks, &what, committed, |list, patience| {
            self.client.committed_offsets(list, patience)
        })?;
        for (partition, ask) in partitions.iter().zip(&mut asks) {
            if let Ask::Committed(reset) = ask {
                let Some(time) = reset.time() else {
                    return Err(Error::configuration(format!(
                        "group '{group}' has committed no offset for {partition}; choose another start, such \
                         as OffsetsInitializer::committed_offsets(OffsetResetStrategy::Earliest), or in SQL \
                         'properties.auto.offset.reset' = 'earliest'"
                    )));
                };
                *ask = Ask::At(time);
            }
            if *ask == Ask::Missing {
                return Err(Error::configuration(format!(
                    "no offset is given for {partition}, and no strategy for such partitions"
                )));
            }
        }
        // The second pass is for partitions with no record at or after the timestamp.
        for _ in 0..2 {
            let at = |ask: &Ask| match ask {
                Ask::At(BEGINNING) => Some(Offset::Beginning),
                Ask::At(END) => Some(Offset::End),
                Ask::At(time) => Some(Offset::Offset(*time)),
                _ => None,
            };
            let what = || "cannot get the offsets of topics".to_string();
            self.settle(partitions, &mut asks, &what, at, |list, patience| {
                self.client.offsets_for_times(list, patience)
            })?;
            asks.iter_mut().filter(|ask| matches!(ask, Ask::At(_))).for_each(|ask| *ask = Ask::At(END));
        }
        partitions
            .iter()
            .zip(asks)
            .map(|(partition, ask)| match ask {
                Ask::Known(offset) => Ok(offset),
                _ => Err(Error::new(ErrorKind::Io, format!("the broker returned no offset for {partition}"))),
            })
            .collect()
    }

    /// Sends one request for the partitions that `wanted` selects, and marks those with a result as known.
    fn settle(
        &self,
        partitions: &[TopicPartition],
        asks: &mut [Ask],
        what: &dyn Fn() -> String,
        wanted: impl Fn(&Ask) -> Option<Offset>,
        question: impl Fn(TopicPartitionList, Duration) -> KafkaResult<TopicPartitionList>,
    ) -> Result<()> {
        let open: Vec<(usize, Offset)> =
            asks.iter().enumerate().filter_map(|(index, ask)| Some((index, wanted(ask)?))).collect();
        if open.is_empty() {
            return Ok(());
        }
        let answers = self.ask(what, &|patience| {
            let mut list = TopicPartitionList::with_capacity(open.len());
            for (index, offset) in &open {
                let TopicPartition { topic, partition } = &partitions[*index];
                list.add_partition_offset(topic, *partition, *offset)?;
            }
            let answers = question(list, patience)?;
            answers.elements().iter().try_for_each(|element| element.error())?;
            Ok(answers.to_topic_map())
        })?;
        for (index, _) in open {
            let TopicPartition { topic, partition } = &partitions[index];
            if let Some(Offset::Offset(offset)) = answers.get(&(topic.to_string(), *partition)) {
                asks[index] = Ask::Known(*offset);
            }
        }
        Ok(())
    }
}
