//! Log files.

use crate::config::option::{checks, options};

options! {
    "Log files";

    /// Folder of the log files. Not set: `log` in the folder in which the process was started.
    LOG_DIR: Option<String> = "env.log.dir";

    /// Number of rotated files kept for each log file.
    LOG_FILES_KEPT: u32 = "env.log.max", default("10");

    /// Number of jobs whose executor logs a worker keeps, and likewise of programs run on it to submit jobs.
    /// The most recently written logs are kept, and those still in use.
    LOG_JOBS_KEPT: u32 = "worker.log.jobs", default("100"),
        check(checks::at_least_one, checks::AT_LEAST_ONE);
}
