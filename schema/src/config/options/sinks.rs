//! Commits of sinks.

use std::time::Duration;

use crate::config::option::{checks, options};

options! {
    "Sinks";

    /// Number of retries of a failed commit before its task fails. Pending committables stay in the job's
    /// state, and are committed first when the task restarts. Applies to sinks that commit by themselves,
    /// such as file and transactional sinks.
    SINK_COMMITTER_RETRIES: u32 = "sink.committer.retries", default("10");

    /// Delay before the first retry of a commit. It doubles with each retry.
    SINK_COMMITTER_RETRY_DELAY: Duration = "worker.committer.retry-delay", default("200 ms"),
        check(checks::longer_than_zero, checks::LONGER_THAN_ZERO);

    /// Maximum delay between commit attempts.
    SINK_COMMITTER_MAX_RETRY_DELAY: Duration = "worker.committer.max-retry-delay", default("30 s"),
        check(checks::longer_than_zero, checks::LONGER_THAN_ZERO);

    /// Time after which a commit attempt is abandoned and retried.
    SINK_COMMITTER_TIMEOUT: Duration = "worker.committer.timeout", default("1 min"),
        check(checks::longer_than_zero, checks::LONGER_THAN_ZERO);

    /// Number of complete checkpoints for which a sink task may have pending commits. With more, it takes no
    /// records until one is committed.
    SINK_COMMITTER_MAX_CHECKPOINTS: u32 = "worker.committer.max-checkpoints", default("16"),
        check(checks::at_least_one, checks::AT_LEAST_ONE);

    /// How long a cancelled or failing task keeps committing complete checkpoints. Should be shorter than
    /// `task.cancellation.timeout`.
    SINK_COMMITTER_CANCEL_TIMEOUT: Duration = "worker.committer.cancel-timeout", default("5 s");
}
