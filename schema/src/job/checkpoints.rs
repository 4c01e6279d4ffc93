//! When and how a job takes checkpoints, and which it retains.

use serde::{Deserialize, Serialize};

use super::settings::milliseconds;
use crate::config::Configuration;
use crate::config::options::{
    ALIGNED_CHECKPOINT_TIMEOUT, CHECKPOINTING_DIR, CHECKPOINTING_ENABLED, CHECKPOINTING_INCREMENTAL,
    CHECKPOINTING_INLINE_THRESHOLD, CHECKPOINTING_INTERVAL, CHECKPOINTING_MAX_CONCURRENT,
    CHECKPOINTING_MIN_PAUSE, CHECKPOINTING_MODE, CHECKPOINTING_NUM_RETAINED, CHECKPOINTING_RETENTION,
    CHECKPOINTING_TIMEOUT, CHECKPOINTING_TOLERABLE_FAILURES, CHECKPOINTS_AFTER_TASKS_FINISH,
    CheckpointRetention, CheckpointingMode, DEBLOAT_ENABLED, DEBLOAT_TARGET, SAVEPOINT_DIR,
    SNAPSHOT_COMPRESSION, UNALIGNED_ENABLED,
};
use crate::error::{Error, Result};
use crate::snapshot::{Alignment, SnapshotKind};

/// When and how a job takes checkpoints, and which it retains. By default it takes none; savepoints still
/// work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointSettings {
    /// Time between checkpoint starts; `None` disables checkpoints.
    pub interval_ms: Option<u64>,
    /// The consistency guarantee after a failure.
    pub mode: CheckpointingMode,
    /// Time after which a checkpoint is aborted; never 0.
    pub timeout_ms: u64,
    /// Minimum time between the end of a checkpoint and the start of the next.
    pub min_pause_ms: u64,
    /// Maximum concurrent checkpoints; at least 1.
    pub max_concurrent: u32,
    /// How many checkpoints in a row may fail before the job does.
    pub tolerable_failures: u32,
    /// Completed checkpoints to keep; at least 1.
    pub num_retained: u32,
    /// What happens to checkpoints when the job ends without finishing.
    pub retention: CheckpointRetention,
    /// The checkpoint folder, as a path or URI; `None` lets the coordinator choose.
    pub directory: Option<String>,
    /// The default savepoint folder.
    pub savepoint_directory: Option<String>,
    /// Whether a checkpoint shares the files of those before it.
    pub incremental: bool,
    /// Whether barriers overtake records in flight.
    pub unaligned: bool,
    /// With `unaligned`: how long to try alignment first.
    pub aligned_timeout_ms: u64,
    /// Whether checkpoints continue after some tasks have finished.
    pub after_tasks_finish: bool,
    /// State smaller than this may be inlined in the manifest.
    pub inline_threshold_bytes: u64,
    /// Whether files of full snapshots are compressed.
    pub compress: bool,
    /// The processing time that the records in flight to a task may take; 0 bounds only their size.
    pub debloat_target_ms: u64,
}

impl Default for CheckpointSettings {
    /// The settings when no checkpoint option is set.
    fn default() -> Self {
        CheckpointSettings {
            interval_ms: None,
            mode: CheckpointingMode::ExactlyOnce,
            timeout_ms: 600_000,
            min_pause_ms: 0,
            max_concurrent: 1,
            tolerable_failures: 0,
            num_retained: 1,
            retention: CheckpointRetention::NoExternalizedCheckpoints,
            directory: None,
            savepoint_directory: None,
            incremental: true,
            unaligned: false,
            aligned_timeout_ms: 0,
            after_tasks_finish: true,
            inline_threshold_bytes: 20 << 10,
            compress: false,
            debloat_target_ms: 500,
        }
    }
}

impl CheckpointSettings {
    /// Reads the settings from `configuration`. An error names the conflicting keys.
    pub fn from_configuration(configuration: &Configuration) -> Result<Self> {
        let is_enabled = configuration.get(&CHECKPOINTING_ENABLED)?;
        let settings = CheckpointSettings {
            interval_ms: configuration.get(&CHECKPOINTING_INTERVAL)?.filter(|_| is_enabled).map(milliseconds),
            mode: configuration.get(&CHECKPOINTING_MODE)?,
            timeout_ms: milliseconds(configuration.get(&CHECKPOINTING_TIMEOUT)?),
            min_pause_ms: milliseconds(configuration.get(&CHECKPOINTING_MIN_PAUSE)?),
            max_concurrent: configuration.get(&CHECKPOINTING_MAX_CONCURRENT)?,
            tolerable_failures: configuration.get(&CHECKPOINTING_TOLERABLE_FAILURES)?,
            num_retained: configuration.get(&CHECKPOINTING_NUM_RETAINED)?,
            retention: configuration.get(&CHECKPOINTING_RETENTION)?,
            directory: configuration.get(&CHECKPOINTING_DIR)?,
            savepoint_directory: configuration.get(&SAVEPOINT_DIR)?,
            incremental: configuration.get(&CHECKPOINTING_INCREMENTAL)?,
            unaligned: configuration.get(&UNALIGNED_ENABLED)?,
            aligned_timeout_ms: milliseconds(configuration.get(&ALIGNED_CHECKPOINT_TIMEOUT)?),
            after_tasks_finish: configuration.get(&CHECKPOINTS_AFTER_TASKS_FINISH)?,
            inline_threshold_bytes: configuration.get(&CHECKPOINTING_INLINE_THRESHOLD)?.bytes(),
            compress: configuration.get(&SNAPSHOT_COMPRESSION)?,
            debloat_target_ms: match configuration.get(&DEBLOAT_ENABLED)? {
                true => milliseconds(configuration.get(&DEBLOAT_TARGET)?).max(10),
                false => 0,
            },
        };
        settings.check()?;
        Ok(settings)
    }

    /// Saving in-flight records requires one barrier at a time and exactly-once mode.
    fn check(&self) -> Result<()> {
        let contradicts = |key: &str, value: &str, wanted: &str| {
            Err(Error::configuration(format!(
                "`{}` is on, but `{key}` is {value}; unaligned checkpoints need {wanted}",
                UNALIGNED_ENABLED.key()
            )))
        };
        if self.unaligned && self.mode == CheckpointingMode::AtLeastOnce {
            return contradicts(CHECKPOINTING_MODE.key(), self.mode.word(), "EXACTLY_ONCE");
        }
        if self.unaligned && self.max_concurrent > 1 {
            return contradicts(CHECKPOINTING_MAX_CONCURRENT.key(), &self.max_concurrent.to_string(), "1");
        }
        Ok(())
    }

    /// Whether checkpoints are taken.
    pub fn are_taken(&self) -> bool {
        self.interval_ms.is_some()
    }

    /// How tasks with several input channels align a snapshot's barriers. Savepoints are always aligned, so
    /// that they hold no in-flight records.
    pub fn alignment(&self, kind: SnapshotKind) -> Alignment {
        match self.mode {
            _ if kind.is_savepoint() => Alignment::Aligned,
            CheckpointingMode::AtLeastOnce => Alignment::None,
            CheckpointingMode::ExactlyOnce if self.unaligned => {
                Alignment::UnalignedAfter(u32::try_from(self.aligned_timeout_ms).unwrap_or(u32::MAX))
            }
            CheckpointingMode::ExactlyOnce => Alignment::Aligned,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::SavepointFormat;

    fn settings(entries: &[(&str, &str)]) -> Result<CheckpointSettings> {
        let mut configuration = Configuration::new();
        for (key, value) in entries {
            configuration.set(key, value)?;
        }
        CheckpointSettings::from_configuration(&configuration)
    }

    #[test]
    fn without_a_word_there_are_the_defaults() {
        assert_eq!(settings(&[]).unwrap(), CheckpointSettings::default());
    }

    #[test]
    fn what_is_set_counts() {
        let expected = CheckpointSettings {
            interval_ms: Some(3_000),
            mode: CheckpointingMode::AtLeastOnce,
            timeout_ms: 60_000,
            min_pause_ms: 500,
            max_concurrent: 2,
            tolerable_failures: 3,
            num_retained: 4,
            retention: CheckpointRetention::RetainOnCancellation,
            directory: Some("file:///data/checkpoints".into()),
            savepoint_directory: Some("/data/savepoints".into()),
            incremental: false,
            unaligned: false,
            aligned_timeout_ms: 100,
            after_tasks_finish: false,
            inline_threshold_bytes: 1_024,
            compress: true,
            debloat_target_ms: 500,
        };
        let settings = settings(&[
            ("execution.checkpointing.interval", "3 s"),
            ("execution.checkpointing.mode", "at-least-once"),
            ("execution.checkpointing.timeout", "1 min"),
            ("execution.checkpointing.min-pause", "500 ms"),
            ("execution.checkpointing.max-concurrent-checkpoints", "2"),
            ("execution.checkpointing.tolerable-failed-checkpoints", "3"),
            ("state.checkpoints.num-retained", "4"),
            ("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION"),
            ("state.checkpoints.dir", "file:///data/checkpoints"),
            ("execution.checkpointing.savepoint-dir", "/data/savepoints"),
            ("execution.checkpointing.incremental", "false"),
            ("execution.checkpointing.aligned-checkpoint-timeout", "100 ms"),
            ("execution.checkpointing.checkpoints-after-tasks-finish", "false"),
            ("execution.checkpointing.data-inline-threshold", "1 kb"),
            ("execution.checkpointing.snapshot-compression", "true"),
        ]);
        assert_eq!(settings.unwrap(), expected);
    }

    #[test]
    fn barriers_of_checkpoints_pass_as_configured_and_those_of_savepoints_aligned() {
        let alignment = |entries: &[_], kind| settings(entries).unwrap().alignment(kind);
        let unaligned = [
            ("execution.checkpointing.unaligned.enabled", "true"),
            ("execution.checkpointing.aligned-checkpoint-timeout", "2 s"),
        ];
        let at_least_once = [("execution.checkpointing.mode", "AT_LEAST_ONCE")];
        assert_eq!(alignment(&[], SnapshotKind::Checkpoint), Alignment::Aligned);
        assert_eq!(alignment(&unaligned, SnapshotKind::Checkpoint), Alignment::UnalignedAfter(2_000));
        assert_eq!(alignment(&at_least_once, SnapshotKind::FullCheckpoint), Alignment::None);
        for entries in [&unaligned[..], &at_least_once] {
            let kind = SnapshotKind::Savepoint(SavepointFormat::Native);
            assert_eq!(alignment(entries, kind), Alignment::Aligned);
        }
    }

    #[test]
    fn unaligned_checkpoints_are_refused_where_they_could_not_be_restored() {
        let refusal = |key, value| {
            let entries = [("execution.checkpointing.unaligned.enabled", "true"), (key, value)];
            settings(&entries).unwrap_err().to_string()
        };
        assert_eq!(
            refusal("execution.checkpointing.mode", "AT_LEAST_ONCE"),
            "`execution.checkpointing.unaligned.enabled` is on, but `execution.checkpointing.mode` is \
             AT_LEAST_ONCE; unaligned checkpoints need EXACTLY_ONCE"
        );
        let refusal = refusal("execution.checkpointing.max-concurrent-checkpoints", "2");
        assert!(refusal.contains("max-concurrent-checkpoints` is 2"), "{refusal}");
    }
}
