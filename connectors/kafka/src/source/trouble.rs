//! How a reader handles missing partitions, missing records and unreadable messages.

use std::sync::Arc;

use flott_connectors::bad_record::{BadRecords, Place, Undecodable};
use flott_dataflow::context::{OperatorContext, OperatorMetrics, count};
use flott_schema::{Error, Result};
use kafka_protocol::ResponseError;
use tracing::warn;

use super::fetch::Lost;
use super::offsets::OffsetResetStrategy;
use super::settings::Settings;
use super::split::{BEGINNING, END, KafkaSplit, TopicPartition};
use super::topics::Subscription;
use crate::client::Doing;
use crate::client::errors::{Code, explain};

/// Handles a partition that disappeared. Topics matched by a pattern may come and go.
pub(super) fn gone(split: &KafkaSplit, settings: &Settings) -> Result<()> {
    let partition = &split.partition;
    if let Some(Subscription::Pattern(_)) = settings.subscription {
        warn!("{partition} is gone; reading resumes if it is recreated");
        return Ok(());
    }
    let what = format!("cannot read {partition} from offset {}", split.next);
    Err(explain(Doing::Reading, &what, Code::Broker(ResponseError::UnknownTopicOrPartition), ""))
}

/// Handles a split whose topic has been deleted and created again. None of the new records has been read.
pub(super) fn recreated(split: &mut KafkaSplit, strategy: OffsetResetStrategy) -> Result<()> {
    let what = format!("{} was deleted and created again", split.partition);
    if let Some(stop) = split.stop {
        return Err(Error::configuration(format!("{what}, so the records before offset {stop} are gone"))
            .with_remedy("start the job without its checkpoint"));
    }
    if strategy == OffsetResetStrategy::None {
        return Err(Error::configuration(format!("{what}, so offset {} is of other records", split.next)).with_remedy(
            "start the job without its checkpoint, or with the earliest offsets as its start ('scan.startup.mode' = 'earliest-offset')",
        ));
    }
    warn!("{what}; reading resumes at the earliest offset");
    split.next = BEGINNING;
    Ok(())
}

/// Handles a split whose next record is gone.
pub(super) fn reset(split: &mut KafkaSplit, strategy: OffsetResetStrategy, lost: Lost) -> Result<()> {
    if let Lost::BehindLeader(end) = lost
        && strategy != OffsetResetStrategy::None
    {
        warn!("{} has lost its records from offset {end}; reading resumes there", split.partition);
        split.next = split.next.min(end);
        return Ok(());
    }
    let lost = format!("{} no longer has a record at offset {}", split.partition, split.next);
    let why = "it was deleted, probably by the topic's retention, or the topic was recreated";
    let (next, goes_on) = match strategy {
        OffsetResetStrategy::Earliest => (BEGINNING, "at the earliest offset"),
        OffsetResetStrategy::Latest => (END, "at the latest offset"),
        OffsetResetStrategy::None => {
            return Err(Error::configuration(format!("{lost}: {why}"))
                .with_remedy("keep records for longer, and start the job without its checkpoint, or with starting offsets that say \
                     where to resume, such as OffsetsInitializer::committed_offsets(OffsetResetStrategy::Earliest)"));
        }
    };
    warn!("{lost}: {why}; reading resumes {goes_on}");
    split.next = next;
    Ok(())
}

#[cold]
pub(super) fn reject(
    bad: &mut BadRecords,
    partition: &TopicPartition,
    offset: i64,
    why: &Undecodable,
    raw: Option<&[u8]>,
) -> Result<()> {
    let origin = format!("{partition}, offset {offset}");
    bad.reject(Place { origin: &origin, line: None, offset: None }, why, raw.unwrap_or_default())
}

/// Counts the messages that the format skips, and logs the first.
pub(super) struct Skipped {
    metrics: Arc<OperatorMetrics>,
    is_logged: bool,
}

impl Skipped {
    pub fn new(ctx: &OperatorContext) -> Self {
        Skipped { metrics: ctx.metrics.clone(), is_logged: false }
    }

    #[cold]
    pub fn note(&mut self, partition: &TopicPartition, offset: i64, why: &Undecodable) {
        count(&self.metrics.undecodable_records, 1);
        if !std::mem::replace(&mut self.is_logged, true) {
            warn!(
                "{partition}, offset {offset} is skipped: {}; further such messages are only counted",
                why.0
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reading_goes_on_where_a_new_leader_differs_and_not_at_the_beginning() {
        let at = || KafkaSplit::new(("a", 0).into(), 120, None);
        let next = |strategy, lost| {
            let mut split = at();
            reset(&mut split, strategy, lost).map(|()| split.next)
        };
        assert_eq!(next(OffsetResetStrategy::Earliest, Lost::BehindLeader(117)).unwrap(), 117);
        assert_eq!(next(OffsetResetStrategy::Latest, Lost::BehindLeader(117)).unwrap(), 117);
        assert!(next(OffsetResetStrategy::None, Lost::BehindLeader(117)).is_err());
        assert_eq!(next(OffsetResetStrategy::Earliest, Lost::Deleted).unwrap(), BEGINNING);
    }
}
