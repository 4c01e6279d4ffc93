//! Has the brokers write the markers that they lost.
//!
//! If a partition has no leader when a transaction ends, Kafka 4.3 and 4.4 skip its marker (KAFKA-20734). The
//! records hold up consumers until the producer's next marker there, and then share that outcome. So an empty
//! transaction on those partitions repairs the loss. It can lose its markers too.
//!
//! If a leader does not tell whose transaction is open, the marker is written to be safe. It has arrived if
//! the partition's leader epoch is the same afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use flott_net::Backoff;
use flott_schema::{Error, ErrorKind, Result};

use super::markers::Position;
use super::unmarked::{Scope, Unmarked};
use super::wire::{Described, Requests};
use crate::client::wire::Cluster;
use crate::records::Identity;

/// The first and the longest pause while a coordinator writes markers.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Whether a committed transaction has its markers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marked {
    Everywhere(Requests),
    /// A marker is missing, and the producer is fenced.
    Never,
}

/// A transaction that its coordinator has committed.
pub struct Ended<'a> {
    pub id: &'a str,
    pub identity: Identity,
    /// A batch in each of its partitions.
    pub batches: &'a [Position],
}

impl Cluster {
    /// Makes sure that a committed transaction has a marker in each partition.
    ///
    /// `is_last` says that its producer has written nothing since. It is set once that is found out.
    pub fn mark_committed(
        &mut self,
        ended: &Ended<'_>,
        is_last: &mut bool,
        deadline: Instant,
    ) -> Result<Marked> {
        let &Ended { id, identity, batches } = ended;
        let (mut requests, mut marked) = (Requests::AllAnswered, Vec::new());
        if batches.is_empty() {
            return Ok(Marked::Everywhere(requests));
        }
        loop {
            let own =
                self.settled(id, deadline)?.filter(|now| now.identity() == identity && !now.is_aborted());
            // A producer writes again only after this check has passed. So if a marker is known to be missing,
            // an open transaction is an interrupted repair. Otherwise it may hold records of no checkpoint.
            let may_guess = own.as_ref().is_some_and(|now| *is_last || !now.is_open());
            let mut open = self.unmarked(Scope::Batches(batches), deadline)?;
            open.retain(|one| one.producer.map_or(may_guess && !marked.contains(one), |who| who == identity));
            if open.is_empty() {
                return Ok(Marked::Everywhere(requests));
            }
            if own.is_none() {
                return Ok(Marked::Never);
            }
            *is_last = true;
            self.reopen(id, identity, &open, "commit", deadline)?;
            if self.commit(id, identity, deadline)? == Requests::InFlight {
                requests = Requests::InFlight;
            }
            marked.extend(open);
        }
    }

    /// Ends what an id that nobody uses has left open in `topics`, as its coordinator has decided.
    pub fn mark_leftover(
        &mut self,
        id: &str,
        topics: &BTreeSet<String>,
        is_wanted: &dyn Fn() -> bool,
        timeout: Duration,
        deadline: Instant,
    ) -> Result<()> {
        let mut marked = Vec::new();
        while let Some(now) = self.settled(id, deadline)? {
            let mut open = self.unmarked(Scope::Topics(topics), deadline)?;
            open.retain(|one| match one.producer {
                Some(who) => who.producer_id == now.producer_id,
                None => !now.is_committed() && !marked.contains(one),
            });
            if open.is_empty() || !is_wanted() {
                break;
            }
            // Every abort raises the epoch, so records of the current one were committed.
            let is_committed = |one: &Unmarked| now.is_committed() && one.producer == Some(now.identity());
            if open.iter().any(is_committed) {
                open.retain(is_committed);
                self.reopen(id, now.identity(), &open, "commit", deadline)?;
                self.commit(id, now.identity(), deadline)?;
                continue;
            }
            let identity = self.take_over(id, is_wanted, timeout, deadline)?;
            self.reopen(id, identity, &open, "abort", deadline)?;
            self.abort(id, |now| now.is_open() && now.identity() == identity, timeout, deadline)?;
            marked.extend(open);
        }
        Ok(())
    }

    /// Begins an empty transaction on the partitions of `open`.
    fn reopen(
        &mut self,
        id: &str,
        identity: Identity,
        open: &[Unmarked],
        marker: &str,
        deadline: Instant,
    ) -> Result<()> {
        let mut partitions = BTreeMap::<Arc<str>, Vec<i32>>::new();
        for Unmarked { topic, partition, producer, .. } in open {
            if producer.is_some() {
                tracing::warn!(id, %topic, partition, "the brokers have lost a transaction's {marker} marker; writing it again");
            }
            partitions.entry(topic.clone()).or_default().push(*partition);
        }
        self.add_to_transaction(id, identity, &partitions, deadline)?
    }

    /// The status of an id's latest transaction, once its coordinator is not writing markers.
    fn settled(&mut self, id: &str, deadline: Instant) -> Result<Option<Described>> {
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        loop {
            let described = self.describe(id, deadline)?;
            if !described.as_ref().is_some_and(Described::is_ending) {
                return Ok(described);
            }
            let pause = backoff.next_delay();
            if Instant::now() + pause + PAUSE_MAX >= deadline {
                let text =
                    format!("the brokers have not written the markers of the transaction of '{id}' in time");
                return Err(Error::new(ErrorKind::Io, text)
                    .with_remedy("check that its partitions have leaders and enough in-sync replicas"));
            }
            std::thread::sleep(pause);
        }
    }
}
