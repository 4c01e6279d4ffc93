//! Keyed state and temporary files.

use crate::config::MemorySize;
use crate::config::list::Directories;
use crate::config::option::{checks, options};
use crate::config::words::words;

words! {
    /// The state backend, by its Flink name.
    StateBackend {
        /// In-memory tables only: the fastest, for state that fits.
        HashMap = "hashmap" | "filesystem" | "jobmanager" | "memory",
        /// A cache in memory over RocksDB: state may be larger than memory, and checkpoints share files.
        RocksDb = "rocksdb",
        /// Flink's store with remote files; means RocksDB.
        ForSt = "forst",
    }
}

options! {
    "State and temporary files";

    /// Where a running job keeps state: in-memory tables only, or an in-memory cache over RocksDB (Flink:
    /// hashmap).
    STATE_BACKEND: StateBackend = "state.backend.type", default("rocksdb"), deprecated(&["state.backend"]);

    /// Directories for working state. Not set: the directories for temporary files.
    ROCKSDB_LOCAL_DIR: Option<Directories> = "state.backend.rocksdb.localdir";

    /// Whether the memory of RocksDB comes out of the budget of the slot.
    ROCKSDB_MEMORY_MANAGED: bool = "state.backend.rocksdb.memory.managed", default("true"),
        no_effect("memory for state is always limited, by `state.backend.rocksdb.memory.fixed-per-slot`");

    /// Memory per slot for state and for SQL's batch operators: cached rows, cached blocks and unwritten data.
    /// Not set: about half of `worker.slot.memory`, `worker.memory` or the container's limit, or else a
    /// quarter of the host's memory, divided among the slots.
    ROCKSDB_MEMORY_PER_SLOT: Option<MemorySize> = "state.backend.rocksdb.memory.fixed-per-slot";

    /// Share of that memory for write buffers.
    ROCKSDB_WRITE_BUFFER_RATIO: f64 = "state.backend.rocksdb.memory.write-buffer-ratio", default("0.5"),
        check(checks::fraction, checks::FRACTION),
        no_effect("that memory is divided as the state needs it");

    /// Share of that memory kept for indexes and filters.
    ROCKSDB_HIGH_PRIORITY_POOL_RATIO: f64 = "state.backend.rocksdb.memory.high-prio-pool-ratio", default("0.1"),
        check(checks::fraction, checks::FRACTION),
        no_effect("that memory is divided as the state needs it");

    /// Threads of RocksDB for flushes and compactions.
    ROCKSDB_THREADS: u32 = "state.backend.rocksdb.thread.num", default("2"),
        check(checks::at_least_one, checks::AT_LEAST_ONE);

    /// Threads that transfer checkpoint files, per stateful subtask.
    ROCKSDB_TRANSFER_THREADS: u32 = "state.backend.rocksdb.checkpoint.transfer.thread.num", default("4"),
        check(checks::at_least_one, checks::AT_LEAST_ONE);

    /// Whether lookups check a Bloom filter before they read a block (Flink: false).
    ROCKSDB_BLOOM_FILTER: bool = "state.backend.rocksdb.use-bloom-filter", default("true");

    /// Directories for temporary files: spooled results, sorting, working state.
    TMP_DIRS: Directories = "io.tmp.dirs", default("/tmp"), deprecated(&["taskmanager.tmp.dirs"]);

    /// Scheme of paths that have none. Not set: local files.
    DEFAULT_SCHEME: Option<String> = "fs.default-scheme",
        no_effect("paths without a scheme are always local files; write the scheme in front of each path that is not");
}
