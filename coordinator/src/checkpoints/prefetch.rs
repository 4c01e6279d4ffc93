//! Has workers fetch a job's state before its tasks move there: for a rescale, or as standbys.
//!
//! Both work in rounds. A round sends the newest checkpoint to the planned workers, and is over when all have its
//! files. The callers drive the rounds by asking again. Nothing here is replicated: a new leader starts over, and the
//! workers still have the files.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flott_schema::config::options::StateBackend;
use flott_schema::control::{PrefetchProgress, PrefetchReport, PrepareOrder, ToWorker};
use flott_schema::ids::{VertexId, WorkerId};
use flott_schema::snapshot::SnapshotKind;

use super::action::{Action, Now};
use super::request::checkpoint_request;
use crate::machine::slots::SlotTable;
use crate::machine::{CheckpointRecord, Event, JobRecord, JobState};

/// Less state is fetched in the pause.
const SMALL_BYTES: u64 = 16 << 20;
/// An older checkpoint does not tell how much state there is.
const STALE_MS: u64 = 30_000;
/// The job stops only while the fetched checkpoint is this recent, unless the state changes faster than it moves.
const FRESH_MS: u64 = 3_000;
const ROUNDS_MAX: u32 = 6;
/// The rescale goes ahead after this time in any case.
const WARMUP_MS_MAX: u64 = 3_600_000;
/// A warm-up that nobody asks about is given up.
const FORGOTTEN_MS: u64 = 5_000;
/// Orders are repeated, which renews their lease and has the executors report.
const REPEAT_MS: u64 = 5_000;
const LEASE_MS: u64 = 60_000;
/// A worker that is silent for this long runs an older version, or has trouble. Nobody waits for it.
const SILENCE_MS: u64 = 15_000;
/// The least time between two rounds for standbys.
const STANDBY_MS: u64 = 1_000;
/// Choosing standbys places the job once for each of its workers, so a choice serves many rounds.
const REPLAN_MS: u64 = 10_000;

/// The prefetching for one job.
#[derive(Debug, Default)]
pub(super) struct Prefetching {
    warmup: Option<Warmup>,
    round: Option<Round>,
    standbys: Option<Standbys>,
    silent: BTreeSet<WorkerId>,
    /// The workers that may have an executor for the job, without the machine's knowledge.
    told: BTreeSet<WorkerId>,
}

/// A rescale that waits for its state.
#[derive(Debug)]
struct Warmup {
    parallelism: BTreeMap<VertexId, u32>,
    epoch: u32,
    began_ms: u64,
    asked_ms: u64,
    rounds: u32,
    /// The job's failed snapshots at the start.
    failed: u64,
    /// When it last requested a checkpoint.
    requested_ms: Option<u64>,
}

/// The orders for the standbys, and the job's epoch and the time at which they were chosen.
#[derive(Debug)]
struct Standbys {
    orders: BTreeMap<WorkerId, PrepareOrder>,
    epoch: u32,
    chosen_ms: u64,
}

#[derive(Debug)]
struct Round {
    checkpoint: u64,
    /// When the checkpoint completed, in milliseconds since 1970.
    completed_ms: u64,
    began_ms: u64,
    sent_ms: u64,
    workers: BTreeMap<WorkerId, Fetcher>,
}

#[derive(Debug)]
struct Fetcher {
    order: PrepareOrder,
    heard_ms: u64,
    progress: PrefetchProgress,
}

/// Whether a job's checkpoints share files, so that a fetched one holds most of the next.
pub fn stores_changes(record: &JobRecord) -> bool {
    let settings = &record.spec().settings;
    settings.checkpoints.interval_ms.is_some()
        && settings.checkpoints.incremental
        && settings.state.backend == StateBackend::RocksDb
}

fn age_ms(checkpoint: &CheckpointRecord, now: Now) -> u64 {
    now.wall_ms.saturating_sub(checkpoint.ended_ms().unwrap_or(0))
}

impl Prefetching {
    /// Takes the next step towards a rescale. Returns whether the job may stop now. `folder` holds its checkpoints.
    pub(super) fn warm_up(
        &mut self,
        (record, slots): (&JobRecord, &SlotTable),
        parallelism: &BTreeMap<VertexId, u32>,
        folder: &str,
        now: Now,
        actions: &mut Vec<Action>,
    ) -> bool {
        self.forget_warmup(record, now);
        if self.warmup.as_ref().is_some_and(|other| other.parallelism != *parallelism) {
            return false;
        }
        let newest = record.checkpoints().retained().next_back();
        let running_ms =
            now.wall_ms.saturating_sub(record.entered_ms(JobState::Running).unwrap_or(now.wall_ms));
        let is_stale = newest.map_or(running_ms, |newest| age_ms(newest, now)) >= STALE_MS;
        let is_small = newest.is_none_or(|newest| newest.stats.state_bytes <= SMALL_BYTES);
        if !stores_changes(record) || (is_small && !is_stale) {
            self.warmup = None;
            return true;
        }
        let is_over = self.is_round_over(now, actions);
        let warmup = self.warmup.get_or_insert_with(|| {
            // The last round was for other placements.
            self.round = None;
            let (parallelism, failed) = (parallelism.clone(), record.checkpoints().failed());
            let (epoch, began_ms) = (record.epoch(), now.clock_ms);
            Warmup { parallelism, epoch, began_ms, asked_ms: began_ms, rounds: 0, failed, requested_ms: None }
        });
        warmup.asked_ms = now.clock_ms;
        let is_over = is_over || self.round.is_none();
        let is_warm = self.round.as_ref().is_some_and(|round| {
            let is_whole = round.workers.values().all(|fetcher| !fetcher.progress.has_failed);
            is_whole && now.wall_ms.saturating_sub(round.completed_ms) <= FRESH_MS
        });
        // If checkpoints fail, the rescale's own will say why.
        let is_futile = warmup.rounds >= ROUNDS_MAX || record.checkpoints().failed() > warmup.failed;
        if (is_over && (is_warm || is_futile)) || now.clock_ms - warmup.began_ms >= WARMUP_MS_MAX {
            (self.warmup, self.round) = (None, None);
            return true;
        }
        if !is_over {
            return false;
        }
        let fetched = self.round.as_ref().map_or(0, |round| round.checkpoint);
        match newest.filter(|newest| newest.id > fetched && !is_small) {
            Some(newest) => {
                warmup.rounds += 1;
                self.begin(record.prepare_orders(parallelism, slots, now.wall_ms), newest, now, actions);
            }
            None if record.checkpoints().pending().len() > 0 => {}
            // The request may still be on its way into the log.
            None if warmup.requested_ms.is_some_and(|at_ms| now.clock_ms - at_ms < STANDBY_MS) => {}
            None => {
                warmup.requested_ms = Some(now.clock_ms);
                let settings = &record.spec().settings.checkpoints;
                let request = checkpoint_request(settings, SnapshotKind::Checkpoint, folder.into());
                actions.push(Action::Propose(Event::CheckpointRequested {
                    job: record.id(),
                    request,
                    at_ms: now.wall_ms,
                }));
            }
        }
        false
    }

    fn forget_warmup(&mut self, record: &JobRecord, now: Now) {
        let is_over = |warmup: &mut Warmup| {
            warmup.epoch != record.epoch() || now.clock_ms - warmup.asked_ms >= FORGOTTEN_MS
        };
        if self.warmup.take_if(is_over).is_some() {
            self.round = None;
        }
    }

    /// Takes the next step of keeping the job's standbys up to date.
    pub(super) fn stand_by(
        &mut self,
        record: &JobRecord,
        slots: &SlotTable,
        now: Now,
        actions: &mut Vec<Action>,
    ) {
        self.forget_warmup(record, now);
        if self.warmup.is_some() || record.snapshot_obstacle().is_some() || !self.is_round_over(now, actions)
        {
            return;
        }
        let Some(newest) = record.checkpoints().retained().next_back() else { return };
        // Without a new checkpoint, the placements may still have changed.
        let pause_ms = |round: &Round| if newest.id > round.checkpoint { STANDBY_MS } else { REPLAN_MS };
        if self.round.as_ref().is_some_and(|round| now.clock_ms - round.began_ms < pause_ms(round)) {
            return;
        }
        let (epoch, chosen_ms) = (record.epoch(), now.clock_ms);
        self.standbys.take_if(|old| old.epoch != epoch || chosen_ms - old.chosen_ms >= REPLAN_MS);
        let choose = || Standbys { orders: record.standby_orders(slots, now.wall_ms), epoch, chosen_ms };
        let orders = self.standbys.get_or_insert_with(choose).orders.clone();
        self.begin(orders, newest, now, actions);
    }

    fn begin(
        &mut self,
        orders: BTreeMap<WorkerId, PrepareOrder>,
        checkpoint: &CheckpointRecord,
        now: Now,
        actions: &mut Vec<Action>,
    ) {
        let restore = Some(Arc::new(checkpoint.to_restore()));
        let fetcher = |(worker, order)| {
            let order = PrepareOrder { restore: restore.clone(), lease_ms: LEASE_MS, ..order };
            (worker, Fetcher { order, heard_ms: now.clock_ms, progress: PrefetchProgress::default() })
        };
        self.told.extend(orders.keys());
        let round = self.round.insert(Round {
            checkpoint: checkpoint.id,
            completed_ms: checkpoint.ended_ms().unwrap_or(0),
            began_ms: now.clock_ms,
            sent_ms: now.clock_ms,
            workers: orders.into_iter().map(fetcher).collect(),
        });
        round.send(now, actions);
    }

    /// Whether the round has nobody left to wait for. Repeats its orders otherwise.
    fn is_round_over(&mut self, now: Now, actions: &mut Vec<Action>) -> bool {
        let Some(round) = &mut self.round else { return true };
        let open = round.workers.iter().filter(|(_, fetcher)| !fetcher.progress.is_over);
        let silent = open.clone().filter(|(_, fetcher)| now.clock_ms - fetcher.heard_ms >= SILENCE_MS);
        self.silent.extend(silent.map(|(worker, _)| *worker));
        let is_over = open.into_iter().all(|(worker, _)| self.silent.contains(worker));
        if now.clock_ms - round.sent_ms >= REPEAT_MS && (!is_over || self.warmup.is_some()) {
            round.send(now, actions);
        }
        is_over
    }

    pub(super) fn report(&mut self, report: &PrefetchReport, now: Now) {
        self.silent.remove(&report.worker);
        let round = self.round.as_mut().filter(|round| round.checkpoint == report.checkpoint);
        if let Some(fetcher) = round.and_then(|round| round.workers.get_mut(&report.worker)) {
            (fetcher.heard_ms, fetcher.progress) = (now.clock_ms, report.progress);
        }
    }

    /// The sum over the workers of the last round, and whether a rescale waits for it. `None` if that is out of date,
    /// or if a worker has not yet said what it lacks.
    pub(super) fn progress(&self, now: Now) -> Option<(PrefetchProgress, bool)> {
        let round =
            self.round.as_ref().filter(|round| now.clock_ms.saturating_sub(round.sent_ms) < SILENCE_MS)?;
        let each = || round.workers.values().map(|fetcher| fetcher.progress);
        let sum = PrefetchProgress {
            total_bytes: each().map(|one| one.total_bytes).fold(0, u64::saturating_add),
            missing_bytes: each().map(|one| one.missing_bytes).fold(0, u64::saturating_add),
            is_over: each().all(|one| one.is_over),
            has_failed: each().any(|one| one.has_failed),
        };
        let is_known = each().all(|one| one.total_bytes > 0 || one.is_over);
        (is_known && !round.workers.is_empty()).then_some((sum, self.warmup.is_some()))
    }

    /// Ends the executors that were started for the job, which has ended.
    pub(super) fn close(&mut self, record: &JobRecord, actions: &mut Vec<Action>) {
        let release = |worker| Action::Order(worker, Box::new(ToWorker::Release { job: record.id() }));
        actions.extend(std::mem::take(&mut self.told).into_iter().map(release));
    }
}

impl Round {
    fn send(&mut self, now: Now, actions: &mut Vec<Action>) {
        self.sent_ms = now.clock_ms;
        let orders =
            self.workers.iter().map(|(worker, fetcher)| (*worker, ToWorker::Prepare(fetcher.order.clone())));
        actions.extend(orders.map(|(worker, order)| Action::Order(worker, Box::new(order))));
    }
}
