//! Discovers partitions and their start and end offsets. Runs on its own thread and may block.

use std::collections::BTreeSet;
use std::sync::Arc;

use flott_schema::{Error, ErrorKind, Result};
use tracing::warn;

use super::answers::Found;
use super::asking::Asking;
use super::offsets::{Ask, OffsetsInitializer};
use super::settings::Settings;
use super::split::{END, KafkaSplit, TopicPartition};
use super::topics::Subscription;
use crate::client::errors::{Code, explain};
use crate::client::wire::Cluster;
use crate::client::{Doing, patterns};

/// State kept between discoveries.
pub(super) struct Look {
    settings: Arc<Settings>,
    known: BTreeSet<TopicPartition>,
    is_begun: bool,
    cluster: Option<Cluster>,
}

/// The current end offsets of `partitions`. Blocks.
pub(super) fn ends(settings: &Settings, partitions: &[TopicPartition]) -> Result<Vec<i64>> {
    let config = settings.client_config("ends");
    let mut cluster = Cluster::of(&config, Doing::Reading)?;
    let asking = Asking::new(&mut cluster, &config, settings.api_timeout()?);
    Round { asking, settings }.offsets(&OffsetsInitializer::latest(), partitions)
}

impl Look {
    pub fn new(settings: Arc<Settings>, known: BTreeSet<TopicPartition>, is_begun: bool) -> Self {
        Look { settings, known, is_begun, cluster: None }
    }

    /// Returns the new partitions. Unreachable brokers fail a job that has yet to start; a restored or
    /// running job already has its partitions, and resumes when the brokers return.
    pub fn look(&mut self) -> Result<Vec<KafkaSplit>> {
        let is_first = self.cluster.is_none();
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

    /// Like [`look`](Self::look), when no other follows: a restored job must not go on without the answer.
    pub fn look_once(&mut self) -> Result<Vec<KafkaSplit>> {
        self.find().map_err(|error| match error.kind() {
            // The engine retries this kind.
            ErrorKind::Resources if self.is_begun => error.with_kind(ErrorKind::Io),
            _ => error,
        })
    }

    fn find(&mut self) -> Result<Vec<KafkaSplit>> {
        let config = self.settings.client_config("enumerator");
        let cluster = match &mut self.cluster {
            Some(cluster) => cluster,
            none => none.insert(Cluster::of(&config, Doing::Reading)?),
        };
        let asking = Asking::new(cluster, &config, self.settings.api_timeout()?);
        let mut round = Round { asking, settings: &self.settings };
        let new = round.new_partitions(&self.known)?;
        round.splits(new, self.is_begun)
    }
}

/// The steps of one look.
struct Round<'a> {
    asking: Asking<'a>,
    settings: &'a Settings,
}

impl Round<'_> {
    fn new_partitions(&mut self, known: &BTreeSet<TopicPartition>) -> Result<Vec<TopicPartition>> {
        let Some(subscription) = &self.settings.subscription else { return Ok(Vec::new()) };
        let brokers = self.settings.brokers();
        let ignored = self.settings.properties.get("topic.blacklist").and_then(patterns).unwrap_or_default();
        let is_wanted = |topic: &str| {
            subscription.takes_topic(topic) && !ignored.iter().any(|pattern| pattern.is_match(topic))
        };
        let mut there = Vec::new();
        match subscription.topics() {
            Some(topics) => {
                for topic in topics.iter().filter(|topic| is_wanted(topic)) {
                    let what = format!("cannot read topic '{topic}' at {brokers}");
                    there.extend(self.asking.partition_counts(&what, Some(topic))?);
                }
            }
            None => {
                there = self.asking.partition_counts(&format!("cannot list the topics at {brokers}"), None)?
            }
        }
        let all = there
            .iter()
            .filter(|(topic, _)| is_wanted(topic))
            .flat_map(|(topic, count)| (0..*count).map(|number| TopicPartition::new(topic.clone(), number)));
        let all: BTreeSet<TopicPartition> = all.filter(|partition| subscription.takes(partition)).collect();
        if let Subscription::Partitions(wanted) = subscription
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
    fn splits(&mut self, partitions: Vec<TopicPartition>, later: bool) -> Result<Vec<KafkaSplit>> {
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
            .map(|(partition, (next, stop))| KafkaSplit::new(partition, next, stop))
            .collect())
    }

    /// Resolves an initializer to offsets, in the order of `partitions`.
    fn offsets(
        &mut self,
        initializer: &OffsetsInitializer,
        partitions: &[TopicPartition],
    ) -> Result<Vec<i64>> {
        let mut asks: Vec<Ask> = partitions.iter().map(|partition| initializer.ask(partition)).collect();
        let group = self.settings.group().unwrap_or_default();
        let open = partitions.iter().zip(&asks).filter(|(_, ask)| matches!(ask, Ask::Committed(_)));
        let open: Vec<_> = open.map(|(partition, _)| partition).collect();
        if !open.is_empty() && self.settings.group().is_some() {
            settle(partitions, &mut asks, &self.asking.committed(group, &open)?);
        }
        for (partition, ask) in partitions.iter().zip(&mut asks) {
            if let Ask::Committed(reset) = ask {
                let Some(time) = reset.time() else {
                    return Err(Error::configuration(format!(
                        "group '{group}' has committed no offset for {partition}"
                    ))
                    .with_remedy(
                        "choose another start, such as OffsetsInitializer::committed_offsets(OffsetResetStrategy::Earliest), or in \
                         SQL 'properties.auto.offset.reset' = 'earliest'",
                    ));
                };
                *ask = Ask::At(time);
            }
            if *ask == Ask::Missing {
                return Err(Error::configuration(format!(
                    "no offset is given for {partition}, and no strategy for such partitions"
                )));
            }
        }
        settle_times(partitions, &mut asks, |times| self.asking.offsets_at(times))?;
        partitions
            .iter()
            .zip(asks)
            .map(|(partition, ask)| match ask {
                Ask::Known(offset) => Ok(offset),
                _ => Err(Error::new(ErrorKind::Io, format!("the broker returned no offset for {partition}"))),
            })
            .collect()
    }
}

/// Resolves times to offsets. A partition without a record at or after its time gets its end.
fn settle_times(
    partitions: &[TopicPartition],
    asks: &mut [Ask],
    mut offsets_at: impl FnMut(&[(&TopicPartition, i64)]) -> Result<Found>,
) -> Result<()> {
    let times = partitions.iter().zip(&*asks).filter_map(|(partition, ask)| match ask {
        Ask::At(time) => Some((partition, *time)),
        _ => None,
    });
    let times: Vec<_> = times.collect();
    // The ends come first. Taken later, they would lie behind records that arrive in between.
    let ends: Vec<_> = times.iter().filter(|(_, time)| *time >= 0).map(|(place, _)| (*place, END)).collect();
    for wanted in [ends, times] {
        if !wanted.is_empty() {
            settle(partitions, asks, &offsets_at(&wanted)?);
        }
    }
    Ok(())
}

/// Marks the partitions for which the brokers have an offset as known.
fn settle(partitions: &[TopicPartition], asks: &mut [Ask], found: &Found) {
    for (partition, ask) in partitions.iter().zip(asks) {
        if let Some(offset @ 0..) = found.get(partition) {
            *ask = Ask::Known(*offset);
        }
    }
}

#[cfg(test)]
#[path = "look_tests.rs"]
mod tests;
