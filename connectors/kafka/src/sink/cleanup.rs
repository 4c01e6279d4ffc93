//! Ends the transactions that earlier runs have left open, before a task writes. [`leftovers`](super::leftovers)
//! decides which ones.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use serde::{Deserialize, Serialize};

use flott_schema::Result;

use super::leftovers::{CleanupAction, Prepared, Start, TaskName};
use super::markers::Position;
use super::repairs::Ended;
use super::transactions::Settings;
use super::unmarked::Scope;
use super::wire::{Described, Listed};
use crate::client::wire::Cluster;

/// Where writers wrote. Part of their state; frozen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    pub topics: BTreeSet<String>,
    /// Of the prepared transactions, by id.
    pub batches: BTreeMap<String, Vec<Position>>,
}

/// One task's share of the work.
pub struct Cleanup<'a> {
    pub settings: &'a Settings,
    pub task: TaskName,
    pub start: &'a Start,
    pub written: &'a Written,
    /// Once this task has ended, an open transaction may be its successor's.
    pub is_wanted: &'a dyn Fn() -> bool,
    pub deadline: Instant,
}

impl Cleanup<'_> {
    /// Aborts the transactions that are open at their coordinators. Reports each one to `aborts` first.
    pub fn abort_open(&self, cluster: &mut Cluster, aborts: &dyn Fn(&Described)) -> Result<()> {
        self.each_leftover(cluster, Listed::Open, |cluster, id, spared| {
            let is_left = |now: &Described| {
                let is_left =
                    now.is_open() && !spared.is_some_and(|spared| now.is(spared)) && (self.is_wanted)();
                if is_left {
                    tracing::info!(%id, "aborting a transaction that an earlier run has left open");
                    aborts(now);
                }
                is_left
            };
            cluster.abort(id, is_left, self.settings.timeout, self.deadline)
        })
    }

    /// Ends the transactions that are still open in `topics`, because the brokers lost their markers.
    pub fn repair(&self, cluster: &mut Cluster, topics: &BTreeSet<String>) -> Result<()> {
        let open = cluster.unmarked(Scope::Topics(topics), self.deadline)?;
        let known = open.iter().filter_map(|one| Some(one.producer?.producer_id));
        let producers: BTreeSet<i64> = known.collect();
        let repair = |cluster: &mut Cluster, id: &str, _: Option<&Prepared>| {
            cluster.mark_leftover(id, topics, self.is_wanted, self.settings.timeout, self.deadline)
        };
        if !producers.is_empty() {
            self.each_leftover(cluster, Listed::Of(&producers), repair)?;
        }
        if open.iter().any(|one| one.producer.is_none()) {
            self.each_leftover(cluster, Listed::Aborted, repair)?;
        }
        Ok(())
    }

    /// Calls `end` for the listed ids that this task may take over, with their prepared transaction, if any.
    fn each_leftover(
        &self,
        cluster: &mut Cluster,
        listed: Listed<'_>,
        end: impl Fn(&mut Cluster, &str, Option<&Prepared>) -> Result<()>,
    ) -> Result<()> {
        let own = self.settings.prefix.as_str();
        for id in cluster.transactional_ids(listed, self.deadline)? {
            for prefix in self.start.prefixes(own) {
                match self.start.action(self.task, own, prefix, &id) {
                    CleanupAction::Leave => {}
                    CleanupAction::Abort => end(cluster, &id, None)?,
                    CleanupAction::AbortUnless(prepared) if self.is_past(cluster, prepared)? => {
                        end(cluster, &id, Some(prepared))?;
                    }
                    CleanupAction::AbortUnless(_) => {}
                }
            }
        }
        Ok(())
    }

    /// Whether the task that commits `prepared` no longer needs its id.
    fn is_past(&self, cluster: &mut Cluster, prepared: &Prepared) -> Result<bool> {
        let (id, identity) = (prepared.transactional_id.as_str(), prepared.identity());
        match cluster.describe(id, self.deadline)? {
            Some(now) if now.is(prepared) => Ok(false),
            Some(now) if now.identity() == identity && !now.is_open() => Ok(false),
            // The open transaction may be a repair, whose abort would take the prepared records with it.
            Some(now) if now.identity() == identity => {
                let batches = self.written.batches.get(id).map_or(&[][..], Vec::as_slice);
                cluster.mark_committed(&Ended { id, identity, batches }, &mut false, self.deadline)?;
                Ok(true)
            }
            _ => Ok(true),
        }
    }
}
