//! Checkpoints, savepoints and restoring from them.

use std::time::Duration;

use crate::config::MemorySize;
use crate::config::list::Directories;
use crate::config::option::{checks, options};
use crate::config::words::words;

words! {
    /// The consistency guarantee after a failure.
    CheckpointingMode {
        /// State counts every record once.
        ExactlyOnce = "EXACTLY_ONCE",
        /// State may count a record again; barriers are not aligned.
        AtLeastOnce = "AT_LEAST_ONCE",
    }
}

words! {
    /// What happens to a job's checkpoints when it ends without finishing.
    CheckpointRetention {
        /// Deleted when the job is cancelled. Unlike in Flink, they are kept when it fails.
        NoExternalizedCheckpoints = "NO_EXTERNALIZED_CHECKPOINTS",
        /// Kept when the job fails, deleted when it is cancelled.
        DeleteOnCancellation = "DELETE_ON_CANCELLATION",
        /// Kept.
        RetainOnCancellation = "RETAIN_ON_CANCELLATION",
    }
}

words! {
    /// Where checkpoints are kept.
    CheckpointStorage {
        /// In the coordinators' memory; for tests.
        Coordinator = "jobmanager",
        /// In the checkpoint directory.
        FileSystem = "filesystem",
    }
}

words! {
    /// Who owns a snapshot after a job has started from it.
    ClaimMode {
        /// The user: the job never deletes its files and does not build on them.
        NoClaim = "NO_CLAIM",
        /// The job, which deletes it once it is no longer needed.
        Claim = "CLAIM",
    }
}

options! {
    "Checkpoints, savepoints and recovery";

    /// Time between the starts of two checkpoints. Not set: none are taken.
    CHECKPOINTING_INTERVAL: Option<Duration> = "execution.checkpointing.interval",
        check(checks::longer_than_zero_if_set, checks::LONGER_THAN_ZERO);

    /// With false, the job takes no periodic checkpoints, even if its cluster sets an interval.
    CHECKPOINTING_ENABLED: bool = "coordinator.checkpointing.enabled", default("true");

    /// The interval while a source processes a backlog; 0 pauses checkpoints. Not set: the normal interval.
    CHECKPOINTING_INTERVAL_DURING_BACKLOG: Option<Duration> = "execution.checkpointing.interval-during-backlog",
        no_effect("no source says that it works through a backlog, so `execution.checkpointing.interval` always counts");

    /// Whether a record may be counted again in state after a failure.
    CHECKPOINTING_MODE: CheckpointingMode = "execution.checkpointing.mode", default("EXACTLY_ONCE");

    /// Time after which an incomplete checkpoint is aborted.
    CHECKPOINTING_TIMEOUT: Duration = "execution.checkpointing.timeout", default("10 min"),
        check(checks::longer_than_zero, checks::LONGER_THAN_ZERO);

    /// Minimum time between the end of a checkpoint and the start of the next.
    CHECKPOINTING_MIN_PAUSE: Duration = "execution.checkpointing.min-pause", default("0 ms");

    /// Maximum number of concurrent checkpoints.
    CHECKPOINTING_MAX_CONCURRENT: u32 = "execution.checkpointing.max-concurrent-checkpoints", default("1"),
        check(checks::at_least_one, checks::AT_LEAST_ONE);

    /// Number of checkpoints in a row that may fail before the job does.
    CHECKPOINTING_TOLERABLE_FAILURES: u32 = "execution.checkpointing.tolerable-failed-checkpoints", default("0");

    /// Number of completed checkpoints that are kept.
    CHECKPOINTING_NUM_RETAINED: u32 = "execution.checkpointing.num-retained", default("1"),
        deprecated(&["state.checkpoints.num-retained"]), check(checks::at_least_one, checks::AT_LEAST_ONE);

    /// Whether a cancelled job keeps its checkpoints. A job that fails always keeps them.
    CHECKPOINTING_RETENTION: CheckpointRetention = "execution.checkpointing.externalized-checkpoint-retention",
        default("NO_EXTERNALIZED_CHECKPOINTS");

    /// Where checkpoints are kept. Not set: in files if a checkpoint directory is set, else with the coordinators.
    CHECKPOINTING_STORAGE: Option<CheckpointStorage> = "execution.checkpointing.storage",
        deprecated(&["state.checkpoint-storage"]),
        no_effect("checkpoints are files in `execution.checkpointing.dir`, and where that is not set in the coordinator's own folder");

    /// Directory of the checkpoints, reachable from every process, as path or URI.
    CHECKPOINTING_DIR: Option<String> = "execution.checkpointing.dir",
        deprecated(&["state.checkpoints.dir", "state.backend.fs.checkpointdir"]);

    /// Whether a job with checkpoints bounds the records in flight by the time they take to process (Flink: false).
    DEBLOAT_ENABLED: bool = "taskmanager.network.memory.buffer-debloat.enabled", default("true");

    /// How long a task should need at most for the records in flight to it (Flink: 1 s). At least 10 ms are used.
    DEBLOAT_TARGET: Duration = "taskmanager.network.memory.buffer-debloat.target", default("500 ms");

    /// Default directory for savepoints.
    SAVEPOINT_DIR: Option<String> = "execution.checkpointing.savepoint-dir",
        deprecated(&["state.savepoints.dir", "savepoints.state.backend.fs.dir"]);

    /// Whether a checkpoint shares the files of those before it and uploads only what changed (Flink: false).
    CHECKPOINTING_INCREMENTAL: bool = "execution.checkpointing.incremental", default("true"),
        deprecated(&["state.backend.incremental"]);

    /// Whether barriers overtake the records in flight, which become part of the checkpoint.
    UNALIGNED_ENABLED: bool = "execution.checkpointing.unaligned.enabled", default("false"),
        deprecated(&["execution.checkpointing.unaligned"]);

    /// With unaligned checkpoints: how long to try an aligned one first; 0 does not try.
    ALIGNED_CHECKPOINT_TIMEOUT: Duration = "execution.checkpointing.aligned-checkpoint-timeout", default("0 ms"),
        deprecated(&["execution.checkpointing.alignment-timeout"]);

    /// Whether checkpoints continue after some tasks have finished.
    CHECKPOINTS_AFTER_TASKS_FINISH: bool = "execution.checkpointing.checkpoints-after-tasks-finish", default("true"),
        deprecated(&["execution.checkpointing.checkpoints-after-tasks-finish.enabled"]);

    /// State smaller than this is written into the checkpoint's manifest and not into a file of its own.
    CHECKPOINTING_INLINE_THRESHOLD: MemorySize = "execution.checkpointing.data-inline-threshold", default("20 kb"),
        deprecated(&["state.storage.fs.memory-threshold", "state.backend.fs.memory-threshold"]),
        check(|size| size.bytes() <= 1 << 20, "a memory size of at most 1 mb");

    /// Whether the files of full snapshots are compressed.
    SNAPSHOT_COMPRESSION: bool = "execution.checkpointing.snapshot-compression", default("false");

    /// With `execution.state-recovery.from-local`: workers also cache checkpoints that lie on their own disk. Others
    /// are always cached; see `worker.snapshot-cache.size`.
    LOCAL_BACKUP_ENABLED: bool = "execution.checkpointing.local-backup.enabled", default("false"),
        deprecated(&["state.backend.local-recovery"]);

    /// Directories for these local copies. Not set: under the directories for temporary files.
    LOCAL_BACKUP_DIRS: Option<Directories> = "execution.checkpointing.local-backup.dirs",
        deprecated(&["taskmanager.state.local.root-dirs"]),
        no_effect("the copies share files with the working state, and lie beside it; see `state.backend.rocksdb.localdir`");

    /// See `execution.checkpointing.local-backup.enabled`.
    RECOVER_FROM_LOCAL: bool = "execution.state-recovery.from-local", default("false"),
        deprecated(&["state.backend.local-recovery"]);

    /// Savepoint or checkpoint from which the job starts.
    RECOVERY_PATH: Option<String> = "execution.state-recovery.path", deprecated(&["execution.savepoint.path"]);

    /// Who owns the files of the restored snapshot.
    RECOVERY_CLAIM_MODE: ClaimMode = "execution.state-recovery.claim-mode", default("NO_CLAIM"),
        deprecated(&["execution.savepoint-restore-mode"]);

    /// Whether restored state that no operator of the job claims may be dropped.
    RECOVERY_IGNORE_UNCLAIMED: bool = "execution.state-recovery.ignore-unclaimed-state", default("false"),
        deprecated(&["execution.savepoint.ignore-unclaimed-state"]);
}
