//! Coordinators: their addresses, the group they form, and where they keep their log.

use std::time::Duration;

use crate::config::MemorySize;
use crate::config::option::{checks, options};
use crate::config::ports::PortRanges;

fn are_addresses(members: &[String]) -> bool {
    let is_address = |member: &String| {
        member.rsplit_once(':').is_some_and(|(host, port)| {
            !host.is_empty() && !host.contains("://") && port.parse::<u16>().is_ok_and(|port| port != 0)
        })
    };
    members.iter().all(is_address)
}

options! {
    "Coordinators";

    /// Host at which workers and other coordinators reach this coordinator.
    COORDINATOR_HOST: String = "coordinator.host", default("localhost"), also(&["jobmanager.rpc.address"]);

    /// Address on which the coordinator listens; 0.0.0.0 means all.
    COORDINATOR_BIND_HOST: String = "coordinator.bind-host", default("127.0.0.1"), also(&["jobmanager.bind-host"]);

    /// Port for workers and other coordinators. If several are given, the first free one is used.
    COORDINATOR_PORT: PortRanges = "coordinator.port", default("6123"), also(&["jobmanager.rpc.port"]);

    /// Addresses of all coordinators of the group, three or five of them. Empty: this one alone.
    COORDINATOR_MEMBERS: Vec<String> = "coordinator.members", default("[]"),
        check(|members| are_addresses(members), "a list of HOST:PORT such as `a:6123,b:6123,c:6123`");

    /// Directory of the coordinator's log and snapshots, on a disk that survives the process. Not set: a
    /// temporary one, so a single coordinator loses its jobs when it exits.
    COORDINATOR_DATA_DIR: Option<String> = "coordinator.data-dir";

    /// Folder in the checkpoint storage for a copy of the coordinators' metadata, as a path or URI. A
    /// coordinator with an empty directory recovers all jobs from it, each from its last complete checkpoint.
    /// For hosts with ephemeral disks. On YARN it defaults to `recovery` in `yarn.staging-directory`.
    HIGH_AVAILABILITY_STORAGE_DIR: Option<String> = "high-availability.storageDir";

    /// Name of the cluster under that folder; must be unique. On YARN it defaults to the application's id.
    HIGH_AVAILABILITY_CLUSTER_ID: String = "high-availability.cluster-id", default("default"),
        check(|name| !name.trim_matches('/').is_empty() && !name.contains(".."), "a name without `..`");

    /// Interval of the leader's heartbeats to the other coordinators.
    COORDINATOR_HEARTBEAT_INTERVAL: Duration = "coordinator.heartbeat-interval", default("150 ms"),
        check(|interval| (10..=60_000).contains(&interval.as_millis()), "a duration from 10 ms to 1 min");

    /// Leader silence after which the other coordinators elect a new one; twice this if its port neither answers nor
    /// refuses. Several times the heartbeat interval.
    COORDINATOR_ELECTION_TIMEOUT: Duration = "coordinator.election-timeout", default("600 ms"),
        check(|timeout| (50..=600_000).contains(&timeout.as_millis()), "a duration from 50 ms to 10 min");

    /// Size at which the coordinators' log is replaced by a snapshot of the state.
    COORDINATOR_SNAPSHOT_LOG_SIZE: MemorySize = "coordinator.snapshot.log-size", default("16 mb"),
        check(|size| size.bytes() > 0, "a memory size above 0");

    /// Number of entries at which the coordinators' log is replaced by a snapshot of the state.
    COORDINATOR_SNAPSHOT_LOG_ENTRIES: u32 = "coordinator.snapshot.log-entries", default("10000"),
        check(checks::at_least_one, checks::AT_LEAST_ONE);

    /// Maximum size of a stored program.
    COORDINATOR_PROGRAMS_MAX_SIZE: MemorySize = "coordinator.programs.max-size", default("1 gb");

    /// Total size of stored programs at which the least recently used are removed. Programs needed by
    /// unfinished jobs or used within the last hour are kept.
    COORDINATOR_PROGRAMS_TOTAL_SIZE: MemorySize = "coordinator.programs.total-size", default("20 gb"),
        check(|size| size.bytes() > 0, "a memory size above 0");
}
