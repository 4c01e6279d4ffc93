//! The archive of ended jobs, and the history server.

use std::time::Duration;

use crate::config::option::{checks, options};

options! {
    "Jobs that have ended";

    /// Directory, as path or URI, in which the coordinator archives ended jobs. It lists them from there once
    /// they are no longer in memory, and a history server can show them. Not set: `ended-jobs` under
    /// `execution.checkpointing.dir`, or under `coordinator.data-dir`; without either nothing is kept (Flink:
    /// nothing is kept unless it is set).
    JOBMANAGER_ARCHIVE_FS_DIR: Option<String> = "jobmanager.archive.fs.dir";

    /// Number of archived jobs to keep; the one that ended first is removed first (Flink: -1, all of them).
    HISTORYSERVER_ARCHIVE_RETAINED_JOBS: u32 = "historyserver.archive.retained-jobs", default("1000"),
        check(|jobs| (1..=10_000).contains(jobs), "a number from 1 to 10000");

    /// How long a job stays in the archive after it ends (Flink: forever).
    HISTORYSERVER_ARCHIVE_RETAINED_TTL: Duration = "historyserver.archive.retained-ttl", default("90 d"),
        check(checks::longer_than_zero, checks::LONGER_THAN_ZERO);

    /// Directories that `flott history-server` shows.
    HISTORYSERVER_ARCHIVE_FS_DIR: Vec<String> = "historyserver.archive.fs.dir", default("[]");

    /// Polling interval for these directories.
    HISTORYSERVER_ARCHIVE_FS_REFRESH_INTERVAL: Duration = "historyserver.archive.fs.refresh-interval", default("10 s"),
        check(checks::longer_than_zero, checks::LONGER_THAN_ZERO);

    /// Address on which `flott history-server` listens.
    HISTORYSERVER_WEB_ADDRESS: String = "historyserver.web.address", default("127.0.0.1");

    /// Port of the history server; 0 for any.
    HISTORYSERVER_WEB_PORT: u16 = "historyserver.web.port", default("8082");
}
