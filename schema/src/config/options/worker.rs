//! Workers: their slots, addresses, batches and channels.

use std::time::Duration;

use crate::config::MemorySize;
use crate::config::option::{checks, options};
use crate::config::ports::PortRanges;
use crate::config::words::words;

words! {
    /// How records are compressed between workers.
    ExchangeCompression {
        /// No compression.
        None = "NONE",
        /// LZ4: cheap.
        Lz4 = "LZ4",
        /// Zstandard: smaller, but more expensive.
        Zstd = "ZSTD",
    }
}

options! {
    "Workers";

    /// Number of slots; each is one thread and a memory budget.
    WORKER_SLOTS: u32 = "worker.slots", default("1"), also(&["taskmanager.numberOfTaskSlots"]),
        check(checks::at_least_one, checks::AT_LEAST_ONE);

    /// Memory per slot for a job's executor. An executor that exceeds the total of its job's slots is
    /// terminated, and its tasks fail. 0 means no limit.
    WORKER_SLOT_MEMORY: MemorySize = "worker.slot.memory", default("0 bytes");

    /// Disk space on the worker for programs that no job uses any more; the least recently used are removed
    /// first.
    WORKER_PROGRAMS_SIZE: MemorySize = "worker.programs.size", default("1 gb");

    /// Disk space on the worker for copies of snapshot files, beyond those that its tasks work with; 0 turns the
    /// cache off.
    WORKER_SNAPSHOT_CACHE_SIZE: MemorySize = "worker.snapshot-cache.size", default("32 gb");

    /// Name of the worker. Not set: made of its address and a random part.
    WORKER_ID: Option<String> = "worker.id", also(&["taskmanager.resource-id"]);

    /// Host at which coordinators and other workers reach this worker. Not set: detected when it registers.
    WORKER_HOST: Option<String> = "worker.host", also(&["taskmanager.host"]);

    /// Address on which the worker listens; 0.0.0.0 means all.
    WORKER_BIND_HOST: String = "worker.bind-host", default("127.0.0.1"), also(&["taskmanager.bind-host"]);

    /// Control ports; the first free one is used, and 0 means any.
    WORKER_PORT: PortRanges = "worker.port", default("0"), also(&["taskmanager.rpc.port"]),
        no_effect("workers call the coordinators, and nobody calls them; records come to `worker.data.port`");

    /// Ports for records between workers; the first free one is used, and 0 means any.
    WORKER_DATA_PORT: PortRanges = "worker.data.port", default("0"), also(&["taskmanager.data.port"]);

    /// Maximum records in a batch, the unit that moves between operators.
    WORKER_BATCH_SIZE: u32 = "worker.batch.size", default("1024"),
        check(|records| (1..=1 << 20).contains(records), "a whole number from 1 to 1048576");

    /// Number of batches that a channel holds before its sender waits.
    WORKER_CHANNEL_CAPACITY: u32 = "worker.channel.capacity", default("8"),
        check(|batches| (1..=65_536).contains(batches), "a whole number from 1 to 65536");

    /// Bytes in flight on a channel between two workers before its sender waits; one batch may exceed the
    /// limit.
    WORKER_CHANNEL_BYTES: MemorySize = "worker.channel.bytes", default("1 mb"),
        check(|size| (1024..=1 << 30).contains(&size.bytes()), "a memory size from 1 kb to 1 gb");

    /// Compression of records between workers; batches that do not shrink are sent as they are. Flink's default is LZ4: it costs
    /// more time than it saves on networks of 10 Gbit/s and more.
    WORKER_CHANNEL_COMPRESSION: ExchangeCompression = "worker.channel.compression", default("NONE"),
        also(&["taskmanager.network.compression.codec"]);

    /// How long a program's main function may run on a worker before it executes the job. After that it is
    /// killed and the tasks fail.
    WORKER_EXECUTOR_START_TIMEOUT: Duration = "worker.executor.start-timeout", default("1 min"),
        check(checks::longer_than_zero, checks::LONGER_THAN_ZERO);

    /// How long a task tries to reach another task's host before it fails, including the startup of the
    /// process there.
    WORKER_CHANNEL_CONNECT_TIMEOUT: Duration = "worker.channel.connect-timeout", default("1 min"),
        check(checks::longer_than_zero, checks::LONGER_THAN_ZERO);

    /// Memory for the results of a job's blocking edges on one worker, before they go to disk.
    WORKER_SPOOL_MEMORY: MemorySize = "worker.spool.memory", default("64 mb"),
        check(|size| size.bytes() >= 1 << 20, "a memory size of at least 1 mb");
}
