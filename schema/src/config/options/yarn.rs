//! Clusters on Hadoop YARN.

use std::time::Duration;

use crate::config::MemorySize;
use crate::config::option::{checks, options};
use crate::config::ports::PortRanges;

options! {
    "Hadoop YARN";

    /// Folder of Hadoop's configuration. Not set: the first available of `YARN_CONF_DIR`, `HADOOP_CONF_DIR`,
    /// `HADOOP_HOME/etc/hadoop`, `/etc/hadoop/conf`.
    HADOOP_CONF_DIR: Option<String> = "env.hadoop.conf.dir", also(&["env.yarn.conf.dir"]);

    /// Queue to which a cluster is submitted.
    YARN_QUEUE: String = "yarn.application.queue", default("default");

    /// Name of the application. Not set: `Flott session cluster`, or the name of the program.
    YARN_NAME: Option<String> = "yarn.application.name";

    /// Type of the application, as YARN shows it.
    YARN_TYPE: String = "yarn.application.type", default("Flott");

    /// The running cluster to which `flott run --target yarn-session` submits.
    YARN_APPLICATION_ID: Option<String> = "yarn.application.id";

    /// Priority of the application; -1 leaves it to YARN.
    YARN_PRIORITY: i32 = "yarn.application.priority", default("-1");

    /// Comma-separated tags for finding the application.
    YARN_TAGS: String = "yarn.tags", default("");

    /// Label of the nodes for the whole application.
    YARN_NODE_LABEL: Option<String> = "yarn.application.node-label";

    /// Label of the nodes for workers. Not set: that of the application.
    YARN_WORKER_NODE_LABEL: Option<String> = "yarn.taskmanager.node-label";

    /// Total number of times YARN starts the coordinator; its own `yarn.resourcemanager.am.max-attempts` may
    /// be lower. Workers keep running in between.
    YARN_ATTEMPTS: u32 = "yarn.application-attempts", default("2"), check(checks::at_least_one, checks::AT_LEAST_ONE);

    /// Coordinator failures older than this are not counted. YARN allows only two attempts unless its administrator raises that.
    YARN_ATTEMPT_FAILURES_INTERVAL: Duration = "yarn.application-attempt-failures-validity-interval", default("10 s");

    /// Memory of the coordinator's container.
    COORDINATOR_MEMORY: MemorySize = "coordinator.memory", default("1 gb"), also(&["jobmanager.memory.process.size"]),
        check(|size| size.bytes() >= 64 << 20, "a memory size of at least 64 mb");

    /// Cores of the coordinator's container.
    YARN_COORDINATOR_CORES: u32 = "yarn.appmaster.vcores", default("1"), check(checks::at_least_one, checks::AT_LEAST_ONE);

    /// Cores of a worker's container; -1: as many as it has slots.
    YARN_WORKER_CORES: i32 = "yarn.containers.vcores", default("-1"),
        check(|cores| *cores == -1 || *cores >= 1, "-1 or a whole number of at least 1");

    /// Ports of the REST API in the coordinator's container; the first free one is used, and 0 means any.
    YARN_MASTER_PORT: PortRanges = "yarn.application-master.port", default("0");

    /// Folder in HDFS for programs and for files that a cluster's processes exchange. Not set: `.flott` in
    /// the user's home folder.
    YARN_STAGING_DIRECTORY: Option<String> = "yarn.staging-directory";

    /// Seconds between two heartbeats to YARN (Flink: 5).
    YARN_HEARTBEAT_INTERVAL: u32 = "yarn.heartbeat.interval", default("1"), check(checks::at_least_one, checks::AT_LEAST_ONE);

    /// Milliseconds between two heartbeats while containers are awaited (Flink: 500).
    YARN_REQUEST_INTERVAL: u32 = "yarn.heartbeat.container-request-interval", default("100"),
        check(checks::at_least_one, checks::AT_LEAST_ONE);
}
