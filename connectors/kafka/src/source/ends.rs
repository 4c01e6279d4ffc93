//! Resolves the end offsets of partitions that resume at "latest". The lookup runs on a thread and its result
//! goes into the splits immediately: with an unresolved "latest" in its checkpoint, a job that restarts
//! before reading the next record would skip records written in between.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::{Context, Poll};

use flott_schema::{ErrorKind, Result};
use tracing::warn;

use super::look;
use super::settings::Settings;
use super::split::TopicPartition;
use crate::client::Call;

/// A lookup result: the offset, or `None` if the client may find out more.
pub(super) type Ended = (TopicPartition, Option<i64>);

/// Pending end offset lookups. One request is in flight at a time, covering all that were pending at its
/// start.
#[derive(Default)]
pub(super) struct Ends {
    wanted: BTreeSet<TopicPartition>,
    under_way: Option<PendingLookup>,
}

struct PendingLookup {
    partitions: Vec<TopicPartition>,
    answer: Call<Vec<i64>>,
}

impl Ends {
    pub fn want(&mut self, partition: TopicPartition) {
        self.wanted.insert(partition);
    }

    /// Whether there is something to poll for.
    #[inline]
    pub fn are_open(&self) -> bool {
        self.under_way.is_some() || !self.wanted.is_empty()
    }

    /// Returns the results since the last call, and wakes the waker when there are more.
    pub fn poll(&mut self, settings: &Arc<Settings>, cx: &mut Context<'_>) -> Result<Vec<Ended>> {
        let mut known = Vec::new();
        loop {
            if let Some(under_way) = &mut self.under_way {
                let Poll::Ready(answer) = under_way.answer.poll(cx) else { return Ok(known) };
                let partitions = std::mem::take(&mut under_way.partitions);
                self.under_way = None;
                match answer {
                    Ok(ends) => known.extend(partitions.into_iter().zip(ends.into_iter().map(Some))),
                    // The brokers were unreachable for the whole timeout.
                    Err(error) if error.kind() == ErrorKind::Resources => {
                        warn!("{error}; retrying");
                        self.wanted.extend(partitions);
                    }
                    Err(error) => {
                        warn!("{error}");
                        known.extend(partitions.into_iter().map(|partition| (partition, None)));
                    }
                }
            }
            if self.wanted.is_empty() {
                return Ok(known);
            }
            let partitions: Vec<_> = std::mem::take(&mut self.wanted).into_iter().collect();
            let (settings, asked) = (settings.clone(), partitions.clone());
            let answer = Call::begin(move |_| look::ends(&settings, &asked))?;
            self.under_way = Some(PendingLookup { partitions, answer });
        }
    }
}
