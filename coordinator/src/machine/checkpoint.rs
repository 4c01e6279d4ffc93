//! A job's snapshot records: pending snapshots, restore points, and what users request.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use flott_schema::ids::VertexId;
use flott_schema::snapshot::{AfterBarrier, Alignment, Barrier, RestoreFrom, SnapshotKind};

/// Limit on a job's pending snapshots.
pub const PENDING_CHECKPOINTS_MAX: usize = 32;

/// The highest id; the next value is reserved on the wire.
pub const CHECKPOINT_ID_MAX: u64 = u64::MAX - 1;

/// Ended snapshots kept in a job's history; Flink's `web.checkpoints.history`.
pub const CHECKPOINT_HISTORY_MAX: usize = 10;

/// Savepoints kept per job as restore points.
pub const SAVEPOINTS_MAX: usize = 16;

/// User requests per job whose outcome is kept.
pub const OPERATIONS_MAX: usize = 64;

/// The id of a user's request, chosen by the user or at random. It makes repeated requests idempotent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OperationId(pub u128);

impl OperationId {
    /// The upper halves of the ids that the leader gives. Logs rely on the first.
    const SCHEDULED: u128 = 0x5c4e_d01e_d5a7_e901;
    const SCALING: u128 = 0x5ca1_e0d0_b71e_ade2;
    const PROBE: u128 = 0x7e57_0f5a_cce5_5053;

    /// The id of a checkpoint that is to show that a successor works.
    pub fn probe(number: u64) -> Self {
        OperationId(Self::PROBE << 64 | u128::from(number))
    }

    /// The id of a scheduled savepoint.
    pub fn scheduled(number: u64) -> Self {
        OperationId(Self::SCHEDULED << 64 | u128::from(number))
    }

    /// The id of the rescale that follows a scaling decision.
    pub fn scaling(at_ms: u64) -> Self {
        OperationId(Self::SCALING << 64 | u128::from(at_ms))
    }

    pub(super) fn is_scheduled(self) -> bool {
        self.0 >> 64 == Self::SCHEDULED
    }
}

/// Scheduled savepoints remembered per job: more than may be retained.
pub const SCHEDULED_SAVEPOINTS_MAX: usize = 1_024;

/// A savepoint that the leader took, and may delete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledSavepoint {
    pub triggered_ms: u64,
    pub folder: String,
}

/// What follows when a snapshot is complete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Purpose {
    /// The job continues.
    #[default]
    GoOn,
    /// The tasks commit and finish.
    Stop,
    /// Like `Stop`, after the end of event time.
    Drain,
    /// The job resumes from the snapshot with a new parallelism.
    Rescale,
    /// The job is cancelled.
    Cancel,
}

impl Purpose {
    /// The instruction that the barrier carries.
    pub fn after(self) -> AfterBarrier {
        match self {
            Purpose::GoOn | Purpose::Cancel => AfterBarrier::GoOn,
            Purpose::Stop | Purpose::Rescale => AfterBarrier::Suspend,
            Purpose::Drain => AfterBarrier::Drain,
        }
    }

    /// Whether the tasks of this deployment end with the snapshot by themselves.
    pub fn ends_tasks(self) -> bool {
        self.after().stops()
    }
}

/// A snapshot to be taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckpointRequest {
    /// Checkpoint or savepoint.
    pub kind: SnapshotKind,
    /// What follows the snapshot.
    pub purpose: Purpose,
    /// How barriers pass tasks with several channels.
    pub alignment: Alignment,
    /// Path or URI: a savepoint's own folder, or the folder of all the job's checkpoints.
    pub folder: String,
    /// The originating user request.
    pub operation: Option<OperationId>,
    /// With [`Purpose::Rescale`]: parallelism by vertex; vertices that are not named stay as they are.
    pub parallelism: BTreeMap<VertexId, u32>,
}

impl CheckpointRequest {
    /// The folder of the snapshot with this id.
    pub(super) fn folder_of(&self, id: u64) -> String {
        match self.kind.is_savepoint() {
            true => self.folder.clone(),
            false => format!("{}/chk-{id}", self.folder.trim_end_matches('/')),
        }
    }
}

/// The folder of shared files, next to a job's checkpoint folders.
pub fn shared_folder_of(checkpoint_folder: &str) -> Option<String> {
    checkpoint_folder.rsplit_once('/').map(|(parent, _)| format!("{parent}/shared"))
}

/// A snapshot's statistics, as in Flink.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckpointStats {
    /// Tasks that have acknowledged, including finished ones.
    pub acknowledged: u32,
    /// The time of the last acknowledgement (milliseconds since 1970); 0 if none.
    pub last_ack_ms: u64,
    /// Bytes that the snapshot wrote.
    pub written_bytes: u64,
    /// Total bytes that the snapshot references.
    pub state_bytes: u64,
    /// Bytes processed while barriers were aligned.
    pub processed_bytes: u64,
    /// Bytes of records in flight.
    pub persisted_bytes: u64,
    /// The manifest's size.
    pub manifest_bytes: u64,
    /// Whether barriers overtook records.
    pub unaligned: bool,
}

/// The status of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckpointOutcome {
    /// In progress.
    Pending,
    /// The job can restore from it.
    Completed {
        /// When (milliseconds since 1970).
        at_ms: u64,
    },
    /// Aborted.
    Failed {
        /// When (milliseconds since 1970).
        at_ms: u64,
        reason: String,
    },
}

/// A snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckpointRecord {
    /// Starts at 1 and increases over the life of the job.
    pub id: u64,
    /// Checkpoint or savepoint.
    pub kind: SnapshotKind,
    /// What follows the snapshot.
    pub purpose: Purpose,
    /// How barriers pass tasks with several channels.
    pub alignment: Alignment,
    /// Its folder: path or URI.
    pub folder: String,
    /// The originating user request.
    pub operation: Option<OperationId>,
    /// The trigger time (milliseconds since 1970).
    pub triggered_ms: u64,
    /// Tasks of the job at that time.
    pub tasks: u32,
    /// Empty while the snapshot is pending.
    pub stats: CheckpointStats,
    pub outcome: CheckpointOutcome,
}

impl CheckpointRecord {
    /// The snapshot's barrier.
    pub fn barrier(&self) -> Barrier {
        Barrier {
            checkpoint: self.id,
            timestamp_ms: i64::try_from(self.triggered_ms).unwrap_or(i64::MAX),
            kind: self.kind,
            after: self.purpose.after(),
            alignment: self.alignment,
        }
    }

    /// The folder for files that later checkpoints may share; `None` if the snapshot shares nothing.
    pub fn shared_folder(&self) -> Option<String> {
        match self.kind {
            SnapshotKind::Checkpoint => shared_folder_of(&self.folder),
            SnapshotKind::FullCheckpoint | SnapshotKind::Savepoint(_) => None,
        }
    }

    /// When it ended (milliseconds since 1970).
    pub fn ended_ms(&self) -> Option<u64> {
        match self.outcome {
            CheckpointOutcome::Pending => None,
            CheckpointOutcome::Completed { at_ms } | CheckpointOutcome::Failed { at_ms, .. } => Some(at_ms),
        }
    }

    /// Whether the job can restore from this snapshot.
    pub fn is_completed(&self) -> bool {
        matches!(self.outcome, CheckpointOutcome::Completed { .. })
    }

    pub(crate) fn to_restore(&self) -> RestoreFrom {
        RestoreFrom {
            folder: self.folder.clone(),
            checkpoint: self.id,
            ignore_unclaimed: false,
            own: !self.kind.is_savepoint(),
        }
    }
}

/// A stop or rescale in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Closing {
    /// Its snapshot.
    pub checkpoint: u64,
    /// Whether the snapshot is complete, so that tasks commit and finish.
    pub completed: bool,
    /// What follows the snapshot.
    pub purpose: Purpose,
    /// The folder of the snapshot.
    pub folder: String,
    /// The user's request.
    pub operation: Option<OperationId>,
    /// With [`Purpose::Rescale`]: the vertices that change.
    pub parallelism: BTreeMap<VertexId, u32>,
}

/// A user's request about a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    pub id: OperationId,
    /// The requested action.
    pub purpose: Purpose,
    /// When (milliseconds since 1970).
    pub at_ms: u64,
    /// The resulting snapshot; 0 if none.
    pub checkpoint: u64,
    /// The snapshot's folder, or the error.
    pub result: Option<Result<String, String>>,
}

/// The snapshot that tasks were restored from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The snapshot.
    pub from: Arc<RestoreFrom>,
    /// When (milliseconds since 1970).
    pub at_ms: u64,
}

/// The snapshots of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobCheckpoints {
    /// The highest id assigned, including failed snapshots; initially that of the snapshot the job starts
    /// from.
    pub(super) last_id: u64,
    pub(super) pending: BTreeMap<u64, CheckpointRecord>,
    /// The job's checkpoints, oldest first, up to its retention limit.
    pub(super) retained: VecDeque<CheckpointRecord>,
    /// The user's savepoints, oldest first.
    pub(super) savepoints: VecDeque<CheckpointRecord>,
    /// Recently ended snapshots, oldest first.
    pub(super) history: VecDeque<CheckpointRecord>,
    pub(super) latest_completed: Option<CheckpointRecord>,
    pub(super) latest_savepoint: Option<CheckpointRecord>,
    pub(super) latest_failed: Option<CheckpointRecord>,
    pub(super) completed: u64,
    pub(super) failed: u64,
    pub(super) restores: u64,
    /// Counted failures since the last completed snapshot.
    pub(super) failures_in_a_row: u32,
    pub(super) closing: Option<Closing>,
    pub(super) operations: VecDeque<Operation>,
    /// The snapshot that the current deployment was restored from.
    pub(super) restored: Option<Restored>,
    /// Whether the claimed snapshot is deleted.
    pub(super) claim_ended: bool,
}

impl JobCheckpoints {
    /// The initial state, with or without a snapshot to restore.
    pub(super) fn new(restore: Option<&RestoreFrom>) -> Self {
        // Clamp an absurdly high id, or ids would soon run out.
        let last_id = restore.map_or(0, |restore| restore.checkpoint).min(CHECKPOINT_ID_MAX / 2);
        JobCheckpoints { last_id, ..JobCheckpoints::default() }
    }

    /// Pending snapshots, by id.
    pub fn pending(&self) -> impl DoubleEndedIterator<Item = &CheckpointRecord> + ExactSizeIterator {
        self.pending.values()
    }

    /// Looks up a pending snapshot.
    pub fn pending_one(&self, id: u64) -> Option<&CheckpointRecord> {
        self.pending.get(&id)
    }

    /// The highest id assigned so far.
    pub fn last_id(&self) -> u64 {
        self.last_id
    }

    /// The completed, retained checkpoints, oldest first.
    pub fn retained(&self) -> impl DoubleEndedIterator<Item = &CheckpointRecord> + ExactSizeIterator {
        self.retained.iter()
    }

    /// Whether the snapshot is one of [`JobCheckpoints::retained`].
    pub fn is_retained(&self, id: u64) -> bool {
        self.retained.iter().any(|kept| kept.id == id)
    }

    /// The latest savepoints that are complete and were not disposed of, the oldest first.
    pub fn savepoints(&self) -> impl DoubleEndedIterator<Item = &CheckpointRecord> + ExactSizeIterator {
        self.savepoints.iter()
    }

    /// Recently ended snapshots, oldest first.
    pub fn history(&self) -> impl DoubleEndedIterator<Item = &CheckpointRecord> + ExactSizeIterator {
        self.history.iter()
    }

    /// The latest checkpoint, savepoint and failed snapshot.
    pub fn latest(&self) -> [Option<&CheckpointRecord>; 3] {
        [self.latest_completed.as_ref(), self.latest_savepoint.as_ref(), self.latest_failed.as_ref()]
    }

    /// Looks up a pending or recent snapshot.
    pub fn find(&self, id: u64) -> Option<&CheckpointRecord> {
        let mut ended = self.history.iter().chain(self.latest().into_iter().flatten());
        self.pending.get(&id).or_else(|| ended.find(|one| one.id == id))
    }

    /// The number of completed snapshots.
    pub fn completed(&self) -> u64 {
        self.completed
    }

    /// The number of failed snapshots.
    pub fn failed(&self) -> u64 {
        self.failed
    }

    /// Counted failures since the last completed snapshot.
    pub fn failures_in_a_row(&self) -> u32 {
        self.failures_in_a_row
    }

    /// How often tasks were started from a snapshot.
    pub fn restores(&self) -> u64 {
        self.restores
    }

    /// The snapshot that the current deployment was restored from.
    pub fn restored(&self) -> Option<&Restored> {
        self.restored.as_ref()
    }

    /// Whether the claimed snapshot is deleted.
    pub fn claim_has_ended(&self) -> bool {
        self.claim_ended
    }

    /// The stop or rescale in progress.
    pub fn closing(&self) -> Option<&Closing> {
        self.closing.as_ref()
    }

    /// Why the scheduled savepoints since the last completed one have failed, the latest first.
    pub fn failed_scheduled(&self) -> impl Iterator<Item = &str> {
        let ended = self
            .operations
            .iter()
            .rev()
            .filter(|one| one.id.is_scheduled())
            .filter_map(|one| one.result.as_ref());
        ended.map_while(|result| result.as_ref().err().map(String::as_str))
    }

    /// Looks up a recent request.
    pub fn operation(&self, id: OperationId) -> Option<&Operation> {
        self.operations.iter().find(|operation| operation.id == id)
    }

    /// The restore point: the newest completed snapshot; without one, the caller uses the submitted one. A
    /// savepoint counts only if the job was to end with it: sinks have not committed with others, which the
    /// user owns and may have deleted (Flink: FLIP-203).
    pub(super) fn newest(&self) -> Option<RestoreFrom> {
        let ending = self.savepoints.iter().filter(|one| one.purpose.ends_tasks());
        let newest = self.retained.back().into_iter().chain(ending);
        newest.max_by_key(|one| one.id).map(CheckpointRecord::to_restore)
    }

    pub(super) fn begin_operation(&mut self, id: OperationId, purpose: Purpose, checkpoint: u64, at_ms: u64) {
        self.operations.push_back(Operation { id, purpose, at_ms, checkpoint, result: None });
        while self.operations.len() > OPERATIONS_MAX {
            // Pending operations are never evicted: there are fewer than the limit.
            let Some(oldest) = self.operations.iter().position(|one| one.result.is_some()) else { return };
            self.operations.remove(oldest);
        }
    }

    pub(super) fn end_operation(&mut self, id: Option<OperationId>, result: Result<String, String>) {
        let mut operations = self.operations.iter_mut();
        if let Some(operation) = operations.find(|one| Some(one.id) == id && one.result.is_none()) {
            operation.result = Some(result);
        }
    }

    /// Records that a pending snapshot completed or was aborted.
    pub(super) fn end(&mut self, mut record: CheckpointRecord, outcome: CheckpointOutcome) {
        record.outcome = outcome;
        let latest = match (&record.outcome, record.kind.is_savepoint()) {
            (CheckpointOutcome::Failed { .. }, _) => {
                self.failed += 1;
                &mut self.latest_failed
            }
            (_, true) => {
                self.completed += 1;
                &mut self.latest_savepoint
            }
            (_, false) => {
                self.completed += 1;
                &mut self.latest_completed
            }
        };
        *latest = Some(record.clone());
        self.history.push_back(record);
        while self.history.len() > CHECKPOINT_HISTORY_MAX {
            self.history.pop_front();
        }
    }

    /// Aborts a pending snapshot and fails its request.
    pub(super) fn give_up(&mut self, record: CheckpointRecord, reason: String, at_ms: u64) {
        self.end_operation(record.operation, Err(reason.clone()));
        self.end(record, CheckpointOutcome::Failed { at_ms, reason });
    }

    /// Checks the invariants. `is_running`: the job's state; `retained_max`: its retention limit.
    pub(super) fn check(&self, is_running: bool, retained_max: usize) -> Result<(), String> {
        let ensure = |holds: bool, broken: &str| if holds { Ok(()) } else { Err(broken.to_string()) };
        ensure(self.pending.is_empty() || is_running, "a snapshot is under way of a job that does not run")?;
        ensure(self.closing.is_none() || is_running, "a job that does not run is about to stop or change")?;
        ensure(self.pending.len() <= PENDING_CHECKPOINTS_MAX, "too many snapshots are under way")?;
        ensure(self.retained.len() <= retained_max, "too many checkpoints are retained")?;
        ensure(self.savepoints.len() <= SAVEPOINTS_MAX, "too many savepoints are remembered")?;
        ensure(self.history.len() <= CHECKPOINT_HISTORY_MAX, "too many snapshots are remembered")?;
        let all = self.pending.values().chain(&self.retained).chain(&self.savepoints).chain(&self.history);
        ensure(all.clone().all(|one| one.id <= self.last_id), "a snapshot has an id that was never given")?;
        let under_way = |one: &CheckpointRecord| one.outcome == CheckpointOutcome::Pending;
        ensure(
            self.pending.iter().all(|(id, one)| *id == one.id && under_way(one)),
            "a snapshot is misplaced",
        )?;
        let kept = self.retained.iter().chain(&self.savepoints);
        ensure(kept.clone().all(CheckpointRecord::is_completed), "a snapshot is kept that is not complete")?;
        let ascending = self.retained.iter().zip(self.retained.iter().skip(1)).all(|(a, b)| a.id < b.id);
        ensure(ascending, "checkpoints are retained out of order")?;
        let newest = self.retained.back().map_or(0, |one| one.id);
        let older = self.pending.values().any(|one| one.id < newest && !one.kind.is_savepoint());
        ensure(!older, "a checkpoint is under way that is older than a complete one")?;
        if let Some(closing) = &self.closing {
            let open = self.pending.contains_key(&closing.checkpoint);
            ensure(open != closing.completed, "a stop or a change of parallelism waits for no snapshot")?;
        }
        let awaited: BTreeSet<OperationId> = self.pending.values().filter_map(|one| one.operation).collect();
        let closing = self.closing.as_ref().and_then(|closing| closing.operation);
        let open = self.operations.iter().filter(|operation| operation.result.is_none());
        let lost = open.map(|operation| operation.id).any(|id| !awaited.contains(&id) && Some(id) != closing);
        ensure(!lost, "a request waits for nothing")
    }
}

/// A decision of the machine about a job's snapshots. The ledger follows these, and infers nothing from state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckpointEffect {
    /// A request was accepted or refused.
    Answered,
    /// A snapshot is pending.
    Accepted(u64),
    /// The tasks were ordered to take it.
    Started(u64),
    /// A task's final part is committed.
    LastPart(flott_schema::ids::AttemptId),
    /// The snapshot is complete.
    Completed(u64),
    /// The snapshot failed, and its files can go.
    Aborted(u64),
    /// The checkpoint is no longer retained, and its files can go.
    Subsumed(u64),
}
