//! Snapshots of a job as data: barriers, task snapshots and manifests.
//!
//! A snapshot is a *checkpoint* (owned by the job) or a *savepoint* (owned by the user). Each task reports a
//! [`TaskSnapshot`], which holds small state inline and refers to files for large state. Together with the
//! plan they form the [`Manifest`], the file `_metadata` in the snapshot's folder.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::ids::{JobId, OperatorId, TaskId, VertexId};
use crate::key_group::KeyGroupRange;

/// Name of a manifest's file.
pub const MANIFEST_FILE: &str = "_metadata";

/// The format of a savepoint's files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SavepointFormat {
    /// Rows in a documented format that any state backend reads.
    #[default]
    Canonical,
    /// The files of the state backend.
    Native,
}

/// Who owns a snapshot, and what it may share.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SnapshotKind {
    /// Owned by the job; may share files with earlier checkpoints.
    #[default]
    Checkpoint,
    /// Owned by the job; shares nothing with earlier checkpoints.
    FullCheckpoint,
    /// Owned by the user: self-contained, never deleted by the job.
    Savepoint(SavepointFormat),
}

impl SnapshotKind {
    /// Whether the user owns the snapshot.
    pub fn is_savepoint(self) -> bool {
        matches!(self, SnapshotKind::Savepoint(_))
    }

    /// The name for display and for Flink's `checkpoint_type`.
    pub fn word(self) -> &'static str {
        match self {
            SnapshotKind::Checkpoint => "CHECKPOINT",
            SnapshotKind::FullCheckpoint => "FULL_CHECKPOINT",
            SnapshotKind::Savepoint(_) => "SAVEPOINT",
        }
    }
}

/// What a job does after a barrier.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum AfterBarrier {
    /// The job continues.
    #[default]
    GoOn,
    /// Sources send nothing more; when the snapshot is complete, tasks commit and finish. Timers and windows that are not due
    /// stay in state.
    Suspend,
    /// The same, with the final watermark before the barrier: event time ends, windows fire.
    Drain,
}

impl AfterBarrier {
    /// Whether the job ends with the snapshot.
    pub fn stops(self) -> bool {
        self != AfterBarrier::GoOn
    }
}

/// How a task treats a barrier that has arrived on only some of its channels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Alignment {
    /// Those channels wait for the others: exactly once.
    #[default]
    Aligned,
    /// Aligned for this many milliseconds; then the barrier overtakes the records in flight, which become
    /// state: exactly once.
    UnalignedAfter(u32),
    /// No channel waits: at least once.
    None,
}

/// An in-band marker that separates the records before a snapshot from those after it (Chandy, Lamport: *Distributed
/// snapshots*, 1985; Carbone and others: *Lightweight asynchronous snapshots for distributed dataflows*, 2015).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Barrier {
    /// The snapshot id: starts at 1 and increases over the life of a job, across restarts. Savepoints use the
    /// same sequence.
    pub checkpoint: u64,
    /// When it was triggered, epoch milliseconds.
    pub timestamp_ms: i64,
    /// Checkpoint or savepoint.
    pub kind: SnapshotKind,
    /// What the job does afterwards.
    pub after: AfterBarrier,
    /// How tasks with several channels align the barrier.
    pub alignment: Alignment,
}

impl Barrier {
    /// The barrier of a plain checkpoint.
    pub fn of_checkpoint(checkpoint: u64) -> Self {
        Barrier { checkpoint, ..Barrier::default() }
    }
}

/// A file of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SnapshotFile {
    /// The file's name in the state backend. In a pack, `@` and the file's offset follow.
    pub name: String,
    /// The path relative to the manifest's folder (`../shared/...` for files that checkpoints share), so that
    /// a snapshot with all files under its folder can be moved.
    pub path: String,
    /// Bytes.
    pub size: u64,
    /// CRC-32C of the whole file.
    pub crc32c: u32,
}

/// Ends the name of a *pack*: an object that holds several small files, one after the other.
pub const PACK_SUFFIX: &str = ".pack";

impl SnapshotFile {
    /// The name that a file has at `offset` in a pack. A field of its own would be dropped by the older workers
    /// and coordinators that pass it on.
    pub fn packed_name(name: &str, offset: u64) -> String {
        format!("{name}@{offset}")
    }

    fn in_pack(&self) -> Option<(&str, u64)> {
        let (name, offset) = self.name.rsplit_once('@').filter(|_| self.path.ends_with(PACK_SUFFIX))?;
        Some((name, offset.parse().ok()?))
    }

    /// Where the file begins in the pack at its path; `None` if it is the whole object there.
    pub fn offset(&self) -> Option<u64> {
        self.in_pack().map(|(_, offset)| offset)
    }

    /// The name without an offset.
    pub fn local_name(&self) -> &str {
        self.in_pack().map_or(&self.name, |(name, _)| name)
    }
}

/// The name of a shared file that is uploaded before a checkpoint names it. It must stay while the tasks of that
/// epoch run.
pub fn early_upload_name(job_epoch: u32, name: &str) -> String {
    format!("early-{job_epoch}-{name}")
}

/// The epoch in an [`early_upload_name`].
pub fn early_upload_epoch(name: &str) -> Option<u32> {
    name.strip_prefix("early-")?.split_once('-')?.0.parse().ok()
}

/// The file by which a task shows the leader that both see the same folder.
pub fn marker_name(task: TaskId) -> String {
    format!("{}-{}.marker", task.vertex, task.subtask)
}

/// How the items of a list state are redistributed on restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ListMode {
    /// Each item goes to one task, evenly (Flink: `SPLIT_DISTRIBUTE`).
    Split,
    /// Each task gets all items of all tasks (`UNION`).
    Union,
    /// All tasks hold the same items; each gets one task's copy (`BROADCAST`).
    Broadcast,
}

/// A list state of an operator in one task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListSnapshot {
    /// Unique among the operator's lists and tables.
    pub name: String,
    /// How the items are redistributed.
    pub mode: ListMode,
    /// The item type as text, see `flott_dataflow::types`; empty if unknown.
    pub item_type: String,
    /// The encoded items; empty if they are in a file.
    pub items: Vec<Vec<u8>>,
    /// The file that holds the items if they are too large to inline; exclusive to this snapshot.
    #[serde(default)]
    pub file: Option<SnapshotFile>,
}

impl ListSnapshot {
    /// Whether there are no items.
    pub fn is_empty(&self) -> bool {
        self.items.is_empty() && self.file.is_none()
    }

    /// Bytes of the inline items.
    pub fn inline_bytes(&self) -> usize {
        self.items.iter().map(Vec::len).sum()
    }
}

/// The metadata of a keyed state table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableSnapshot {
    /// Unique in the operator.
    pub name: String,
    /// The number that the table's rows carry; unique in the operator and never reused.
    pub number: u16,
    /// The kind of state, for display: `value`, `list`, `map`, `timers`, `window`.
    pub holds: String,
    /// The key type as text.
    pub key_type: String,
    /// The value type as text.
    pub value_type: String,
}

/// Keyed state of an operator in one task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyedSnapshot {
    /// The key groups it holds.
    pub key_groups: KeyGroupRange,
    /// The file format: `rows-1` (documented in the book) or `rocksdb-1`.
    pub format: String,
    /// Its tables.
    pub tables: Vec<TableSnapshot>,
    /// Its files.
    pub files: Vec<SnapshotFile>,
}

/// The snapshot of one operator of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperatorSnapshot {
    /// The operator.
    pub operator: Option<OperatorId>,
    /// Its list states.
    pub lists: Vec<ListSnapshot>,
    /// Keyed state: at most one part per task, but a restored task may hold several until it has written its
    /// own.
    pub keyed: Vec<KeyedSnapshot>,
    /// State of its split enumerator, from the task with parallel index 0 of a source.
    pub enumerator: Option<Vec<u8>>,
}

impl OperatorSnapshot {
    /// The size of its state, in files and in the manifest.
    pub fn bytes(&self) -> u64 {
        let files = self
            .keyed
            .iter()
            .flat_map(|keyed| &keyed.files)
            .chain(self.lists.iter().filter_map(|list| list.file.as_ref()));
        files.map(|file| file.size).sum::<u64>() + self.inline_bytes() as u64
    }

    fn inline_bytes(&self) -> usize {
        self.lists.iter().map(ListSnapshot::inline_bytes).sum::<usize>()
            + self.enumerator.as_ref().map_or(0, Vec::len)
    }
}

/// The in-flight records of one input channel, in an unaligned checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelSnapshot {
    /// Index of the edge in the graph.
    pub edge: u32,
    /// The sending subtask.
    pub source: u32,
    /// Frames with batches, in order.
    pub file: SnapshotFile,
}

/// A task's part of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskSnapshot {
    /// The task.
    pub task: TaskId,
    /// Whether the task had finished; if so, it sends nothing more when restored.
    pub finished: bool,
    /// The task's stateful operators.
    pub operators: Vec<OperatorSnapshot>,
    /// In-flight input records.
    pub channels: Vec<ChannelSnapshot>,
    /// Timings and sizes.
    pub times: SnapshotTimes,
}

/// Timings and sizes of a task's snapshot, as in Flink.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotTimes {
    /// From the trigger to the start of the task's part.
    pub start_delay_ms: u64,
    /// From the first to the last barrier.
    pub alignment_ms: u64,
    /// The synchronous phase, during which the task was paused.
    pub sync_us: u64,
    /// From the end of that phase until all files were written.
    pub async_ms: u64,
    /// Bytes that this snapshot wrote.
    pub written_bytes: u64,
    /// Bytes of all referenced files and inline state.
    pub state_bytes: u64,
    /// Bytes processed during the alignment.
    pub processed_bytes: u64,
    /// Bytes of records in flight that were written.
    pub persisted_bytes: u64,
    /// Whether the barrier overtook records.
    pub unaligned: bool,
}

impl TaskSnapshot {
    /// Approximate bytes of inline state, excluding files.
    pub fn inline_bytes(&self) -> usize {
        self.operators.iter().map(OperatorSnapshot::inline_bytes).sum()
    }

    /// The files of the task's keyed state, lists and channels.
    pub fn files(&self) -> impl Iterator<Item = &SnapshotFile> {
        let keyed = self.operators.iter().flat_map(|operator| &operator.keyed).flat_map(|keyed| &keyed.files);
        let lists = self.operators.iter().flat_map(|operator| &operator.lists);
        keyed
            .chain(lists.filter_map(|list| list.file.as_ref()))
            .chain(self.channels.iter().map(|channel| &channel.file))
    }
}

/// An operator of the plan that a snapshot belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestOperator {
    /// The operator.
    pub operator: OperatorId,
    /// Its uid.
    pub uid: String,
    /// Its name.
    pub name: String,
}

/// A vertex of the plan that a snapshot belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestVertex {
    /// The vertex.
    pub vertex: VertexId,
    /// Its name.
    pub name: String,
    /// Number of its tasks.
    pub parallelism: u32,
    /// Number of its key groups.
    pub max_parallelism: u32,
    /// Its chain.
    pub operators: Vec<ManifestOperator>,
}

/// A whole snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The job that took the snapshot.
    pub job: JobId,
    /// The job's name.
    pub job_name: String,
    /// Id of the snapshot in that job.
    pub checkpoint: u64,
    /// Checkpoint or savepoint.
    pub kind: SnapshotKind,
    /// When it was triggered, epoch milliseconds.
    pub timestamp_ms: i64,
    /// The plan.
    pub vertices: Vec<ManifestVertex>,
    /// The tasks' snapshots.
    pub tasks: Vec<TaskSnapshot>,
}

/// The snapshot that the tasks of a deployment restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreFrom {
    /// Folder of the snapshot: path or URI; its manifest is `_metadata` in it.
    pub folder: String,
    /// The snapshot id. The job's checkpoint ids continue after it.
    pub checkpoint: u64,
    /// Whether state that no operator of the job claims is dropped; otherwise it is an error.
    pub ignore_unclaimed: bool,
    /// Whether this job took the snapshot, so that later checkpoints may share its files. A user's savepoint
    /// must not be shared.
    pub own: bool,
}

impl fmt::Display for RestoreFrom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "snapshot {} in {}", self.checkpoint, self.folder)
    }
}
