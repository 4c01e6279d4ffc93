# Flott's configuration. Every key below shows its default; remove the `#` in front of it to change it.
# A key without a value is not set. Sections may be nested, as in any YAML file, or dotted, as here.
# The environment (`FLOTT_CONF_PARALLELISM_DEFAULT=4`) goes over this file, `-D key=value` over both.
# Flink's keys are accepted as they are. A key that neither Flott nor Flink knows is refused.

# ---- Coordinators ------------------------------------------------------------------------------------------

# Host at which workers and other coordinators reach this coordinator. Also read: `jobmanager.rpc.address`.
#coordinator.host: localhost

# Address on which the coordinator listens; 0.0.0.0 means all. Also read: `jobmanager.bind-host`.
#coordinator.bind-host: 127.0.0.1

# Port for workers and other coordinators. If several are given, the first free one is used. Expects a port, a
# range or a list of them such as `50100,50200-50210`. Also read: `jobmanager.rpc.port`.
#coordinator.port: 6123

# Addresses of all coordinators of the group, three or five of them. Empty: this one alone. Expects a list of
# HOST:PORT such as `a:6123,b:6123,c:6123`.
#coordinator.members: '[]'

# Directory of the coordinator's log and snapshots, on a disk that survives the process. Not set: a temporary
# one, so a single coordinator loses its jobs when it exits.
#coordinator.data-dir:

# Folder in the checkpoint storage for a copy of the coordinators' metadata, as a path or URI. A coordinator
# with an empty directory recovers all jobs from it, each from its last complete checkpoint. For hosts with
# ephemeral disks. On YARN it defaults to `recovery` in `yarn.staging-directory`.
#high-availability.storageDir:

# Name of the cluster under that folder; must be unique. On YARN it defaults to the application's id. Expects
# a name without `..`.
#high-availability.cluster-id: default

# Interval of the leader's heartbeats to the other coordinators. Expects a duration from 10 ms to 1 min.
#coordinator.heartbeat-interval: 150 ms

# Leader silence after which the other coordinators elect a new one; twice this if its port neither answers
# nor refuses. Several times the heartbeat interval. Expects a duration from 50 ms to 10 min.
#coordinator.election-timeout: 600 ms

# Size at which the coordinators' log is replaced by a snapshot of the state. Expects a memory size above 0.
#coordinator.snapshot.log-size: 16 mb

# Number of entries at which the coordinators' log is replaced by a snapshot of the state. Expects a whole
# number of at least 1.
#coordinator.snapshot.log-entries: 10000

# Maximum size of a stored program.
#coordinator.programs.max-size: 1 gb

# Total size of stored programs at which the least recently used are removed. Programs needed by unfinished
# jobs or used within the last hour are kept. Expects a memory size above 0.
#coordinator.programs.total-size: 20 gb

# ---- Workers -----------------------------------------------------------------------------------------------

# Number of slots; each is one thread and a memory budget. Expects a whole number of at least 1. Also read:
# `taskmanager.numberOfTaskSlots`.
#worker.slots: 1

# Memory per slot for a job's executor. An executor that exceeds the total of its job's slots is terminated,
# and its tasks fail. 0 means no limit.
#worker.slot.memory: 0 bytes

# Disk space on the worker for programs that no job uses any more; the least recently used are removed first.
#worker.programs.size: 1 gb

# Disk space on the worker for copies of snapshot files, beyond those that its tasks work with; 0 turns the
# cache off.
#worker.snapshot-cache.size: 32 gb

# Name of the worker. Not set: made of its address and a random part. Also read: `taskmanager.resource-id`.
#worker.id:

# Host at which coordinators and other workers reach this worker. Not set: detected when it registers. Also
# read: `taskmanager.host`.
#worker.host:

# Address on which the worker listens; 0.0.0.0 means all. Also read: `taskmanager.bind-host`.
#worker.bind-host: 127.0.0.1

# Control ports; the first free one is used, and 0 means any. Expects a port, a range or a list of them such
# as `50100,50200-50210`. Also read: `taskmanager.rpc.port`. It has no effect: workers call the coordinators,
# and nobody calls them; records come to `worker.data.port`.
#worker.port: 0

# Ports for records between workers; the first free one is used, and 0 means any. Expects a port, a range or a
# list of them such as `50100,50200-50210`. Also read: `taskmanager.data.port`.
#worker.data.port: 0

# Maximum records in a batch, the unit that moves between operators. Expects a whole number from 1 to 1048576.
#worker.batch.size: 1024

# Number of batches that a channel holds before its sender waits. Expects a whole number from 1 to 65536.
#worker.channel.capacity: 8

# Bytes in flight on a channel between two workers before its sender waits; one batch may exceed the limit.
# Expects a memory size from 1 kb to 1 gb.
#worker.channel.bytes: 1 mb

# Compression of records between workers; batches that do not shrink are sent as they are. Flink's default is
# LZ4: it costs more time than it saves on networks of 10 Gbit/s and more. Expects one of `NONE`, `LZ4`,
# `ZSTD`. Also read: `taskmanager.network.compression.codec`.
#worker.channel.compression: NONE

# How long a program's main function may run on a worker before it executes the job. After that it is killed
# and the tasks fail. Expects a duration longer than zero such as `10 s`.
#worker.executor.start-timeout: 1 min

# How long a task tries to reach another task's host before it fails, including the startup of the process
# there. Expects a duration longer than zero such as `10 s`.
#worker.channel.connect-timeout: 1 min

# Memory for the results of a job's blocking edges on one worker, before they go to disk. Expects a memory
# size of at least 1 mb.
#worker.spool.memory: 64 mb

# ---- Workers on demand -------------------------------------------------------------------------------------

# What starts workers when jobs need slots, and stops them when they are idle: `LOCAL` runs them on the
# coordinator's host, `KUBERNETES` in pods beside the coordinator's, `NONE` leaves it to you. Workers started
# in other ways may join, and are never stopped. Expects one of `NONE`, `LOCAL`, `KUBERNETES`.
#coordinator.launcher: NONE

# Memory of an on-demand worker and its executors, if its launcher limits memory; 0 leaves it to the launcher.
# On a single host, `worker.slot.memory` limits the executors. Any worker or embedded job sizes its state
# memory by it. Also read: `taskmanager.memory.process.size`.
#worker.memory: 0 bytes

# Maximum slots in the cluster, counting on-demand and all other workers. A job that needs more at once is
# rejected. Expects a whole number of at least 1.
#slotmanager.number-of-slots.max: 2147483647

# Minimum slots in the cluster, even while no job runs.
#slotmanager.number-of-slots.min: 0

# Spare workers beyond those that jobs need, so that a lost one is replaced at once.
#slotmanager.redundant-taskmanager-num: 0

# How long an on-demand worker may be idle before it is stopped. Old names: `slotmanager.taskmanager-timeout`.
#resourcemanager.taskmanager-timeout: 30 s

# How long an on-demand worker may take to register before another one is started. Expects a duration longer
# than zero such as `10 s`.
#resourcemanager.taskmanager-registration.timeout: 5 min

# Consecutive failed worker starts allowed before backing off. Flink counts them per minute. Expects a number
# of at least 1.
#resourcemanager.start-worker.max-failure-rate: 10.0

# Initial backoff after failed worker starts; it doubles each time, up to 1 min. Expects a duration longer
# than zero such as `10 s`.
#resourcemanager.start-worker.retry-interval: 3 s

# ---- Liveness and deadlines --------------------------------------------------------------------------------

# Heartbeat interval between coordinator and worker. Expects a duration longer than zero such as `10 s`.
#heartbeat.interval: 10 s

# Silence after which a process is considered lost; longer than the interval. Expects a duration longer than
# zero such as `10 s`.
#heartbeat.timeout: 50 s

# After this time a worker is considered lost if its host acknowledges no packet. An overloaded or paused
# worker has until `heartbeat.timeout`. Not set: `heartbeat.timeout` if that is set, else 10 s. Expects a
# duration such as `10 s`, `3 min` or `100 ms`.
#coordinator.host-timeout:

# Consecutive undeliverable heartbeats after which a process is considered lost; -1 waits for the timeout.
# Expects -1 or a whole number of at least 1. It has no effect: a connection that ends is noticed at once, and
# silence after `heartbeat.timeout`.
#heartbeat.rpc-failure-threshold: 2

# How long a job waits for the slots that it needs before it fails.
#slot.request.timeout: 5 min

# How long a job keeps a slot that it no longer uses. It has no effect: a job gives a slot back as soon as it
# does not need it.
#slot.idle.timeout: 50 s

# How long a worker looks for a coordinator before it exits. Expects a duration longer than zero such as
# `10 s`. Also read: `taskmanager.registration.timeout`.
#worker.registration.timeout: 5 min

# How long a worker that gets SIGTERM waits for its jobs to move to other workers. 0: it ends at once, and
# they restart.
#worker.drain-timeout: 0 ms

# Time between attempts to stop a cancelled task. Expects a duration longer than zero such as `10 s`. Old
# names: `task.cancellation-interval`. It has no effect: a task is told once, and after
# `task.cancellation.timeout` its executor is killed.
#task.cancellation.interval: 30 s

# How long a cancelled task may take to stop before its executor is killed; 0 waits forever.
#task.cancellation.timeout: 3 min

# How long a stopping task waits for running timers. It has no effect: timers run on the thread of their task,
# so that none runs when it ends.
#task.cancellation.timers.timeout: 7500 ms

# Timeout of a client's call. Expects a duration longer than zero such as `10 s`.
#client.timeout: 1 min

# ---- Log files ---------------------------------------------------------------------------------------------

# Folder of the log files. Not set: `log` in the folder in which the process was started.
#env.log.dir:

# Number of rotated files kept for each log file.
#env.log.max: 10

# Number of jobs whose executor logs a worker keeps, and likewise of programs run on it to submit jobs. The
# most recently written logs are kept, and those still in use. Expects a whole number of at least 1.
#worker.log.jobs: 100

# ---- Metrics -----------------------------------------------------------------------------------------------

# Ports on which a worker serves its own and its tasks' metrics, as Prometheus text at `/metrics`; the first
# free one is used. It listens on worker.bind-host. `off` for none: the leading coordinator then serves the
# task metrics with its own, on its REST port. Flink has no reporter until one is configured. Expects a port,
# a range or a list of them such as `50100,50200-50210`, or `off`.
#metrics.reporter.prom.port: 9249-9349

# ---- Jobs --------------------------------------------------------------------------------------------------

# Name of the job. Not set: the program chooses one.
#pipeline.name:

# Id of the job on a cluster: 32 hexadecimal digits, or a UUID. Resubmitting with the same id does not start a
# second job. Use a new one for each new job, since checkpoints are stored under it. Not set: random.
#pipeline.job-id:

# Number of parallel subtasks of an operator, unless the job sets one. Expects a whole number from 1 to 32768.
#parallelism.default: 1

# Number of key groups, the most subtasks to which a job can ever be rescaled. -1 derives it from the
# parallelism. It must not change over the life of a job's state. Expects -1 or a whole number from 1 to
# 32768.
#pipeline.max-parallelism: -1

# Parallelism by vertex id, overriding the job's own; used by autoscalers. Ids that the job does not have are
# ignored. Expects a map `{a: 1, b: 2}` or `a:1,b:2`.
#pipeline.jobvertex-parallelism-overrides: '{}'

# User-defined parameters of the job. Its program reads them with `flott::process_configuration`, and
# `/jobs/ID/config` shows them. Expects a map `{a: 1, b: 2}` or `a:1,b:2`.
#pipeline.global-job-parameters: '{}'

# Whether operators that need no shuffle between them run as one task. Old names:
# `pipeline.operator-chaining`.
#pipeline.operator-chaining.enabled: true

# How often periodic watermark generators are called; 0 means never.
#pipeline.auto-watermark-interval: 200 ms

# Whether the job runs as a stream, as a batch, or as whichever its sources allow. Expects one of `STREAMING`,
# `BATCH`, `AUTOMATIC`.
#execution.runtime-mode: STREAMING

# How long a task may hold back records to fill a batch. 0 sends at once. A task that is about to go idle
# never holds back. Old names: `execution.buffer-timeout`.
#execution.buffer-timeout.interval: 100 ms

# Whether the buffer timeout applies; without it a busy task sends full batches only.
#execution.buffer-timeout.enabled: true

# ---- Checkpoints, savepoints and recovery ------------------------------------------------------------------

# Time between the starts of two checkpoints. Not set: none are taken. Expects a duration longer than zero
# such as `10 s`.
#execution.checkpointing.interval:

# With false, the job takes no periodic checkpoints, even if its cluster sets an interval.
#coordinator.checkpointing.enabled: true

# The interval while a source processes a backlog; 0 pauses checkpoints. Not set: the normal interval. Expects
# a duration such as `10 s`, `3 min` or `100 ms`. It has no effect: no source says that it works through a
# backlog, so `execution.checkpointing.interval` always counts.
#execution.checkpointing.interval-during-backlog:

# Whether a record may be counted again in state after a failure. Expects one of `EXACTLY_ONCE`,
# `AT_LEAST_ONCE`.
#execution.checkpointing.mode: EXACTLY_ONCE

# Time after which an incomplete checkpoint is aborted. Expects a duration longer than zero such as `10 s`.
#execution.checkpointing.timeout: 10 min

# Minimum time between the end of a checkpoint and the start of the next.
#execution.checkpointing.min-pause: 0 ms

# Maximum number of concurrent checkpoints. Expects a whole number of at least 1.
#execution.checkpointing.max-concurrent-checkpoints: 1

# Number of checkpoints in a row that may fail before the job does.
#execution.checkpointing.tolerable-failed-checkpoints: 0

# Number of completed checkpoints that are kept. Expects a whole number of at least 1. Old names:
# `state.checkpoints.num-retained`.
#execution.checkpointing.num-retained: 1

# Whether a cancelled job keeps its checkpoints. A job that fails always keeps them. Expects one of
# `NO_EXTERNALIZED_CHECKPOINTS`, `DELETE_ON_CANCELLATION`, `RETAIN_ON_CANCELLATION`.
#execution.checkpointing.externalized-checkpoint-retention: NO_EXTERNALIZED_CHECKPOINTS

# Where checkpoints are kept. Not set: in files if a checkpoint directory is set, else with the coordinators.
# Expects one of `jobmanager`, `filesystem`. Old names: `state.checkpoint-storage`. It has no effect:
# checkpoints are files in `execution.checkpointing.dir`, and where that is not set in the coordinator's own
# folder.
#execution.checkpointing.storage:

# Directory of the checkpoints, reachable from every process, as path or URI. Old names:
# `state.checkpoints.dir`, `state.backend.fs.checkpointdir`.
#execution.checkpointing.dir:

# Whether a job with checkpoints bounds the records in flight by the time they take to process (Flink: false).
#taskmanager.network.memory.buffer-debloat.enabled: true

# How long a task should need at most for the records in flight to it (Flink: 1 s). At least 10 ms are used.
#taskmanager.network.memory.buffer-debloat.target: 500 ms

# Default directory for savepoints. Old names: `state.savepoints.dir`, `savepoints.state.backend.fs.dir`.
#execution.checkpointing.savepoint-dir:

# Whether a checkpoint shares the files of those before it and uploads only what changed (Flink: false). Old
# names: `state.backend.incremental`.
#execution.checkpointing.incremental: true

# Whether barriers overtake the records in flight, which become part of the checkpoint. Old names:
# `execution.checkpointing.unaligned`.
#execution.checkpointing.unaligned.enabled: false

# With unaligned checkpoints: how long to try an aligned one first; 0 does not try. Old names:
# `execution.checkpointing.alignment-timeout`.
#execution.checkpointing.aligned-checkpoint-timeout: 0 ms

# Whether checkpoints continue after some tasks have finished. Old names:
# `execution.checkpointing.checkpoints-after-tasks-finish.enabled`.
#execution.checkpointing.checkpoints-after-tasks-finish: true

# State smaller than this is written into the checkpoint's manifest and not into a file of its own. Expects a
# memory size of at most 1 mb. Old names: `state.storage.fs.memory-threshold`,
# `state.backend.fs.memory-threshold`.
#execution.checkpointing.data-inline-threshold: 20 kb

# Whether the files of full snapshots are compressed.
#execution.checkpointing.snapshot-compression: false

# With `execution.state-recovery.from-local`: workers also cache checkpoints that lie on their own disk.
# Others are always cached; see `worker.snapshot-cache.size`. Old names: `state.backend.local-recovery`.
#execution.checkpointing.local-backup.enabled: false

# Directories for these local copies. Not set: under the directories for temporary files. Expects one or more
# directories divided by `,` or `:`. Old names: `taskmanager.state.local.root-dirs`. It has no effect: the
# copies share files with the working state, and lie beside it; see `state.backend.rocksdb.localdir`.
#execution.checkpointing.local-backup.dirs:

# See `execution.checkpointing.local-backup.enabled`. Old names: `state.backend.local-recovery`.
#execution.state-recovery.from-local: false

# Savepoint or checkpoint from which the job starts. Old names: `execution.savepoint.path`.
#execution.state-recovery.path:

# Who owns the files of the restored snapshot. Expects one of `NO_CLAIM`, `CLAIM`. Old names:
# `execution.savepoint-restore-mode`.
#execution.state-recovery.claim-mode: NO_CLAIM

# Whether restored state that no operator of the job claims may be dropped. Old names:
# `execution.savepoint.ignore-unclaimed-state`.
#execution.state-recovery.ignore-unclaimed-state: false

# ---- Sinks -------------------------------------------------------------------------------------------------

# Number of retries of a failed commit before its task fails. Pending committables stay in the job's state,
# and are committed first when the task restarts. Applies to sinks that commit by themselves, such as file and
# transactional sinks.
#sink.committer.retries: 10

# Delay before the first retry of a commit. It doubles with each retry. Expects a duration longer than zero
# such as `10 s`.
#worker.committer.retry-delay: 200 ms

# Maximum delay between commit attempts. Expects a duration longer than zero such as `10 s`.
#worker.committer.max-retry-delay: 30 s

# Time after which a commit attempt is abandoned and retried. Expects a duration longer than zero such as
# `10 s`.
#worker.committer.timeout: 1 min

# Number of complete checkpoints for which a sink task may have pending commits. With more, it takes no
# records until one is committed. Expects a whole number of at least 1.
#worker.committer.max-checkpoints: 16

# How long a cancelled or failing task keeps committing complete checkpoints. Should be shorter than
# `task.cancellation.timeout`.
#worker.committer.cancel-timeout: 5 s

# ---- State and temporary files -----------------------------------------------------------------------------

# Where a running job keeps state: in-memory tables only, or an in-memory cache over RocksDB (Flink: hashmap).
# Expects one of `hashmap`, `rocksdb`, `forst`. Old names: `state.backend`.
#state.backend.type: rocksdb

# Directories for working state. Not set: the directories for temporary files. Expects one or more directories
# divided by `,` or `:`.
#state.backend.rocksdb.localdir:

# Whether the memory of RocksDB comes out of the budget of the slot. It has no effect: memory for state is
# always limited, by `state.backend.rocksdb.memory.fixed-per-slot`.
#state.backend.rocksdb.memory.managed: true

# Memory per slot for state and for SQL's batch operators: cached rows, cached blocks and unwritten data. Not
# set: about half of `worker.slot.memory`, `worker.memory` or the container's limit, or else a quarter of the
# host's memory, divided among the slots. Expects a memory size such as `64 mb` or `1 gb`.
#state.backend.rocksdb.memory.fixed-per-slot:

# Share of that memory for write buffers. Expects a number from 0 to 1. It has no effect: that memory is
# divided as the state needs it.
#state.backend.rocksdb.memory.write-buffer-ratio: 0.5

# Share of that memory kept for indexes and filters. Expects a number from 0 to 1. It has no effect: that
# memory is divided as the state needs it.
#state.backend.rocksdb.memory.high-prio-pool-ratio: 0.1

# Threads of RocksDB for flushes and compactions. Expects a whole number of at least 1.
#state.backend.rocksdb.thread.num: 2

# Threads that transfer checkpoint files, per stateful subtask. Expects a whole number of at least 1.
#state.backend.rocksdb.checkpoint.transfer.thread.num: 4

# Whether lookups check a Bloom filter before they read a block (Flink: false).
#state.backend.rocksdb.use-bloom-filter: true

# Directories for temporary files: spooled results, sorting, working state. Old names: `taskmanager.tmp.dirs`.
#io.tmp.dirs: /tmp

# Scheme of paths that have none. Not set: local files. It has no effect: paths without a scheme are always
# local files; write the scheme in front of each path that is not.
#fs.default-scheme:

# ---- Restarts ----------------------------------------------------------------------------------------------

# When a failed job is restarted. Not set: after growing delays if checkpoints are on, else never. Expects one
# of `none`, `fixed-delay`, `failure-rate`, `exponential-delay`. Old names: `restart-strategy`.
#restart-strategy.type:

# Number of restarts before the job fails permanently.
#restart-strategy.fixed-delay.attempts: 1

# Delay before each restart.
#restart-strategy.fixed-delay.delay: 1 s

# Number of failures in the interval below that the job survives. Expects a whole number of at least 1.
#restart-strategy.failure-rate.max-failures-per-interval: 1

# The interval in which failures are counted. Expects a duration longer than zero such as `10 s`.
#restart-strategy.failure-rate.failure-rate-interval: 1 min

# Delay before each restart.
#restart-strategy.failure-rate.delay: 1 s

# Delay before the first restart. Expects a duration longer than zero such as `10 s`.
#restart-strategy.exponential-delay.initial-backoff: 1 s

# Longest delay. Expects a duration longer than zero such as `10 s`.
#restart-strategy.exponential-delay.max-backoff: 1 min

# Factor from one delay to the next. Expects a number greater than 1.
#restart-strategy.exponential-delay.backoff-multiplier: 1.5

# Fraction by which a delay varies at random, so that jobs do not restart in lockstep. Expects a number from 0
# to 1.
#restart-strategy.exponential-delay.jitter-factor: 0.1

# Time without a failure after which the delay is reset. Expects a duration longer than zero such as `10 s`.
#restart-strategy.exponential-delay.reset-backoff-threshold: 1 h

# Number of restarts without such a reset before the job fails permanently; the default means unlimited.
# Expects a whole number of at least 1.
#restart-strategy.exponential-delay.attempts-before-reset-backoff: 2147483647

# Which tasks are restarted after a failure. Expects one of `region`, `full`.
#jobmanager.execution.failover-strategy: region

# ---- Scaling and scheduled savepoints ----------------------------------------------------------------------

# With `Adaptive`, a streaming job in a cluster runs on the slots that there are, up to its parallelism.
# Expects one of `Default`, `Adaptive`, `AdaptiveBatch`.
#jobmanager.scheduler: Default

# With `REACTIVE`, the scheduler is adaptive and a job takes every free slot, up to its max parallelism.
# Expects one of `REACTIVE`.
#scheduler-mode:

# Whether the workers that would take over a job's tasks after the loss of a worker keep copies of their
# state.
#coordinator.standby.enabled: false

# How long an adaptive job waits for missing slots before it starts or restarts with fewer. Not set: 10 s, and
# no time in reactive mode. Expects a duration such as `10 s`, `3 min` or `100 ms`. Also read:
# `jobmanager.adaptive-scheduler.resource-stabilization-timeout`.
#jobmanager.adaptive-scheduler.submission.resource-stabilization-timeout:

# How long a running adaptive job waits for further slots before it grows (Flink: 1 min). Also read:
# `jobmanager.adaptive-scheduler.scaling-interval.max`.
#jobmanager.adaptive-scheduler.executing.resource-stabilization-timeout: 10 s

# How long an adaptive job runs before it may grow (Flink: 30 s). Also read:
# `jobmanager.adaptive-scheduler.scaling-interval.min`.
#jobmanager.adaptive-scheduler.executing.cooldown-after-rescaling: 10 s

# Whether the parallelism of a streaming job in a cluster follows its load.
#job.autoscaler.enabled: false

# With `false` the autoscaler only advises.
#job.autoscaler.scaling.enabled: true

# How long metrics are ignored after a start or rescale.
#job.autoscaler.stabilization.interval: 5 min

# The time over which metrics are averaged; at least 3 s are used.
#job.autoscaler.metrics.window: 15 min

# The share of the time that a slot should be busy. Expects a number from 0.01 to 1. Also read:
# `job.autoscaler.target.utilization`.
#job.autoscaler.utilization.target: 0.7

# The utilization above which a job scales up. Not set: the target plus the boundary, at most 1. Expects a
# number from 0 to 1.
#job.autoscaler.utilization.max:

# The utilization below which a job scales down. Not set: the target minus the boundary. Expects a number from
# 0 to 1.
#job.autoscaler.utilization.min:

# How far the utilization may be from its target. Expects a number from 0 to 1.
#job.autoscaler.target.utilization.boundary: 0.3

# The time in which a source should work off its backlog; 0 ignores the backlog's size.
#job.autoscaler.catch-up.duration: 30 min

# How long the load must stay low before a job scales down. Also read: `job.autoscaler.scale-up.grace-period`.
#job.autoscaler.scale-down.interval: 1 h

# The largest share of a vertex's tasks that one decision removes. Expects a number from 0 to 1.
#job.autoscaler.scale-down.max-factor: 0.6

# The largest multiple of a vertex's tasks that one decision adds. Expects a number of at least 0.
#job.autoscaler.scale-up.max-factor: 100000.0

# The lowest parallelism that the autoscaler chooses. Expects a whole number of at least 1.
#job.autoscaler.vertex.min-parallelism: 1

# The highest parallelism that the autoscaler chooses. Expects a whole number of at least 1.
#job.autoscaler.vertex.max-parallelism: 200

# Ids of vertices that the autoscaler leaves alone. Expects a list `[A, B]` or `A;B` where each is text.
#job.autoscaler.vertex.exclude.ids: '[]'

# Whether a scale-up that gained no throughput blocks further ones for an hour (Flink: false).
#job.autoscaler.scaling.effectiveness.detection.enabled: true

# Time between the savepoints that a cluster takes of a streaming job, in
# `execution.checkpointing.savepoint-dir`. Not set: it takes none. Expects a duration of at least 1 s.
#execution.checkpointing.savepoint-interval:

# Scheduled savepoints to keep; 0 keeps all. Expects a whole number from 0 to 1000.
#execution.checkpointing.savepoint-num-retained: 3

# ---- REST API and dashboard --------------------------------------------------------------------------------

# Host at which clients reach the REST API. Not set: `coordinator.host`, `jobmanager.rpc.address`.
#rest.address:

# Port that clients call. Old names: `web.port`.
#rest.port: 8081

# Address on which the REST API listens; 0.0.0.0 means all (Flink: all). Old names: `web.address`,
# `jobmanager.web.address`.
#rest.bind-address: 127.0.0.1

# Ports for the REST API; the first free one is used. Expects a port, a range or a list of them such as
# `50100,50200-50210`. Not set: `rest.port`, `web.port`.
#rest.bind-port: 8081

# Prefix before the version in every API path, for example for a proxy. Expects a path that starts and ends
# with `/`.
#rest.url-prefix: /

# How long the result of an asynchronous call (savepoint, stop) can be fetched. It has no effect: the results
# of the last 64 calls of each job are kept, however old they are.
#rest.async.store-duration: 5 min

# How long a call waits for a leader among the coordinators.
#rest.await-leader-timeout: 30 s

# A client's connect timeout. Expects a duration longer than zero such as `10 s`.
#rest.connection-timeout: 15 s

# Time after which an idle connection is closed. Expects a duration longer than zero such as `10 s`.
#rest.idleness-timeout: 5 min

# Number of times a client retries a call that may succeed later. It has no effect: a call is repeated for as
# long as `rest.await-leader-timeout` says.
#rest.retry.max-attempts: 20

# Delay before each retry. It has no effect: a call is repeated at once when there is a leader; see
# `rest.await-leader-timeout`.
#rest.retry.delay: 3 s

# Maximum request body size, except for program uploads: see `coordinator.programs.max-size`.
#rest.server.max-content-length: 100 mb

# Maximum response size that a client accepts.
#rest.client.max-content-length: 100 mb

# Threads that answer requests. Expects a whole number of at least 1.
#rest.server.numThreads: 4

# How long checkpoint statistics are cached. Not set: `web.refresh-interval`,
# `jobmanager.web.refresh-interval`. It has no effect: answers are not kept, and always tell how it is now.
#rest.cache.checkpoint-statistics.timeout: 3 s

# Whether flame graphs of running tasks can be requested. Sampling interrupts their threads with SIGPROF.
#rest.flamegraph.enabled: false

# Whether process profiles can be requested. It has no effect: there are no profiles; use `perf` on the
# process.
#rest.profiling.enabled: false

# Whether programs can be uploaded and run through the dashboard.
#web.submit.enable: true

# Whether jobs can be cancelled through the dashboard.
#web.cancel.enable: true

# Whether jobs can be rescaled through the dashboard.
#web.rescale.enable: true

# The dashboard's polling interval, and how long responses about a job are cached. Expects a duration longer
# than zero such as `10 s`. Old names: `jobmanager.web.refresh-interval`.
#web.refresh-interval: 3 s

# Timeout of a request's calls to the coordinator (Flink: 10 min); at least a second.
#web.timeout: 10 s

# Number of finished jobs that stay in memory. Old names: `jobmanager.web.history`. It has no effect: the last
# 1000 jobs are remembered.
#web.history: 5

# Number of failures kept in a job's history. Expects a whole number of at least 1.
#web.exception-history-size: 16

# Number of checkpoints kept in a job's history. Old names: `jobmanager.web.checkpoints.history`. It has no
# effect: the last 10 are remembered.
#web.checkpoints.history: 10

# Directory for uploaded programs. Not set: one below `web.tmpdir`. Old names: `jobmanager.web.upload.dir`. It
# has no effect: programs are kept below `coordinator.data-dir`.
#web.upload.dir:

# Directory for the REST API's temporary files. Old names: `jobmanager.web.tmpdir`. It has no effect: it has
# none; programs are kept below `coordinator.data-dir`.
#web.tmpdir: /tmp

# Origin whose pages may call the API; `*`: all may read; empty: none (Flink: `*`). Without `security.token`,
# pages of other origins cannot make changes unless their origin is named here. Old names:
# `jobmanager.web.access-control-allow-origin`.
#web.access-control-allow-origin: ''

# ---- The SQL gateway ---------------------------------------------------------------------------------------

# Host of the SQL gateway. If it is set, `scripts/start-cluster.sh` starts the gateway there, and the
# dashboard's worksheet uses it.
#sql-gateway.endpoint.rest.address:

# Address on which the gateway listens. Not set: its host, or else 127.0.0.1. Beyond the loopback it needs a
# token.
#sql-gateway.endpoint.rest.bind-address:

# Port of the gateway; 0 for any.
#sql-gateway.endpoint.rest.port: 8083

# The folders in which users with the role `sql` may read and write files. `${user}` stands for the user's
# name. Expects a list `[A, B]` or `A;B` where each is text.
#sql-gateway.allowed-folders: '[]'

# Number of open sessions (Flink: 1000000).
#sql-gateway.session.max-num: 200

# How long a session lasts without a request, and an ended statement without a fetch; 0 for ever.
#sql-gateway.session.idle-timeout: 10 min

# How long a query runs while its session gets no request; 0 for ever. Flink's clients send one each minute.
#sql-gateway.query.idle-timeout: 90 s

# Number of statements of all sessions that run or have unread rows (Flink: 500).
#sql-gateway.worker.threads.max: 200

# ---- Jobs that have ended ----------------------------------------------------------------------------------

# Directory, as path or URI, in which the coordinator archives ended jobs. It lists them from there once they
# are no longer in memory, and a history server can show them. Not set: `ended-jobs` under
# `execution.checkpointing.dir`, or under `coordinator.data-dir`; without either nothing is kept (Flink:
# nothing is kept unless it is set).
#jobmanager.archive.fs.dir:

# Number of archived jobs to keep; the one that ended first is removed first (Flink: -1, all of them). Expects
# a number from 1 to 10000.
#historyserver.archive.retained-jobs: 1000

# How long a job stays in the archive after it ends (Flink: forever). Expects a duration longer than zero such
# as `10 s`.
#historyserver.archive.retained-ttl: 90 d

# Directories that `flott history-server` shows. Expects a list `[A, B]` or `A;B` where each is text.
#historyserver.archive.fs.dir: '[]'

# Polling interval for these directories. Expects a duration longer than zero such as `10 s`.
#historyserver.archive.fs.refresh-interval: 10 s

# Address on which `flott history-server` listens.
#historyserver.web.address: 127.0.0.1

# Port of the history server; 0 for any.
#historyserver.web.port: 8082

# ---- Security ----------------------------------------------------------------------------------------------

# Secret shared by all processes and clients of a cluster. Required as soon as one of them listens on a
# non-loopback address. Not set: taken from `security.token-file`, else anyone who reaches a port may use it.
#security.token:

# File whose first line is that secret, to keep it out of the configuration and command lines.
#security.token-file:

# Folder with a file for each password that is written as `${secret:NAME}`. Each process reads its own when it
# opens a connection.
#security.secrets.dir:

# File of users, their roles and their token hashes, as written by `flott cluster token`. Requires the secret
# above, with which processes authenticate each other.
#coordinator.users-file:

# File in which coordinators record each request for a change: who, what, when, from where, with what result.
# Not set: `flott-audit.log` in `env.log.dir`.
#coordinator.audit-log:

# Keytab with which Flott stays logged in to a Hadoop cluster that requires Kerberos. On YARN it is sent to
# all containers. Not set: the delegation token in `HADOOP_TOKEN_FILE_LOCATION`, else the tickets of `kinit`.
#security.kerberos.login.keytab:

# Principal to log in as. Not set: the first one in the keytab or ticket cache.
#security.kerberos.login.principal:

# Whether coordinators, workers and executors use TLS with each other. Both sides present a certificate.
#security.ssl.internal.enabled: false

# PEM file with the certificate that this process presents within the cluster, and its private key; or two
# files. They are reloaded when they change. Expects a list `[A, B]` or `A;B` where each is text. Not set:
# `security.ssl.keystore`.
#security.ssl.internal.keystore: '[]'

# PEM file with the cluster's certificate authority: any holder of a certificate that it issued belongs to the
# cluster. Expects a list `[A, B]` or `A;B` where each is text. Not set: `security.ssl.truststore`.
#security.ssl.internal.truststore: '[]'

# Whether the REST API uses TLS: `https://`.
#security.ssl.rest.enabled: false

# Whether callers of the REST API must present a certificate from an authority in
# `security.ssl.rest.truststore`.
#security.ssl.rest.authentication-enabled: false

# PEM file with the certificate of the REST API and its private key, or two files. For clients: the client
# certificate. Expects a list `[A, B]` or `A;B` where each is text. Not set: `security.ssl.keystore`.
#security.ssl.rest.keystore: '[]'

# PEM file with the authorities that clients of the REST API trust, including coordinators that forward
# requests. Expects a list `[A, B]` or `A;B` where each is text. Not set: `security.ssl.truststore`.
#security.ssl.rest.truststore: '[]'

# Fallback for `security.ssl.internal.keystore` and `security.ssl.rest.keystore`. Expects a list `[A, B]` or
# `A;B` where each is text.
#security.ssl.keystore: '[]'

# Fallback for `security.ssl.internal.truststore` and `security.ssl.rest.truststore`. Expects a list `[A, B]`
# or `A;B` where each is text.
#security.ssl.truststore: '[]'

# ---- Hadoop YARN -------------------------------------------------------------------------------------------

# Folder of Hadoop's configuration. Not set: the first available of `YARN_CONF_DIR`, `HADOOP_CONF_DIR`,
# `HADOOP_HOME/etc/hadoop`, `/etc/hadoop/conf`. Also read: `env.yarn.conf.dir`.
#env.hadoop.conf.dir:

# Queue to which a cluster is submitted.
#yarn.application.queue: default

# Name of the application. Not set: `Flott session cluster`, or the name of the program.
#yarn.application.name:

# Type of the application, as YARN shows it.
#yarn.application.type: Flott

# The running cluster to which `flott run --target yarn-session` submits.
#yarn.application.id:

# Priority of the application; -1 leaves it to YARN.
#yarn.application.priority: -1

# Comma-separated tags for finding the application.
#yarn.tags: ''

# Label of the nodes for the whole application.
#yarn.application.node-label:

# Label of the nodes for workers. Not set: that of the application.
#yarn.taskmanager.node-label:

# Total number of times YARN starts the coordinator; its own `yarn.resourcemanager.am.max-attempts` may be
# lower. Workers keep running in between. Expects a whole number of at least 1.
#yarn.application-attempts: 2

# Coordinator failures older than this are not counted. YARN allows only two attempts unless its administrator
# raises that.
#yarn.application-attempt-failures-validity-interval: 10 s

# Memory of the coordinator's container. Expects a memory size of at least 64 mb. Also read:
# `jobmanager.memory.process.size`.
#coordinator.memory: 1 gb

# Cores of the coordinator's container. Expects a whole number of at least 1.
#yarn.appmaster.vcores: 1

# Cores of a worker's container; -1: as many as it has slots. Expects -1 or a whole number of at least 1.
#yarn.containers.vcores: -1

# Ports of the REST API in the coordinator's container; the first free one is used, and 0 means any. Expects a
# port, a range or a list of them such as `50100,50200-50210`.
#yarn.application-master.port: 0

# Folder in HDFS for programs and for files that a cluster's processes exchange. Not set: `.flott` in the
# user's home folder.
#yarn.staging-directory:

# Seconds between two heartbeats to YARN (Flink: 5). Expects a whole number of at least 1.
#yarn.heartbeat.interval: 1

# Milliseconds between two heartbeats while containers are awaited (Flink: 500). Expects a whole number of at
# least 1.
#yarn.heartbeat.container-request-interval: 100

# ---- Kubernetes --------------------------------------------------------------------------------------------

# Name of the cluster: names of its objects begin with it. Expects at most 45 small letters, digits and
# hyphens, a letter first.
#kubernetes.cluster-id: flott

# Namespace of the cluster. Not set: that of the coordinator's pod.
#kubernetes.namespace:

# Cores of a worker's pod; -1: as many as it has slots. Its memory is `worker.memory`. Expects -1 or a number
# above 0.
#kubernetes.taskmanager.cpu.amount: -1.0

# CPU limit of a worker's pod, as a multiple of its cores; usable when the node has spare capacity. Expects a
# number of at least 1.
#kubernetes.taskmanager.cpu.limit-factor: 1.0

# Memory limit of a worker's pod, as a multiple of its memory. Expects a number of at least 1.
#kubernetes.taskmanager.memory.limit-factor: 1.0

# Folder with the token of the service account, the certificate of the API server's authority and the
# namespace, as Kubernetes mounts it.
#coordinator.kubernetes.account-dir: /var/run/secrets/kubernetes.io/serviceaccount
