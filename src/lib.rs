//! Flott: distributed, stateful stream processing with Flink's model, in one binary and without a JVM.
//!
//! A job is a program. It defines its operators on an environment, and executes them:
//!
//! ```no_run
//! use flott::prelude::*;
//!
//! fn main() -> flott::Result<()> {
//!     let env = flott::env()?;
//!     env.read_text("docs")
//!         .flat_map(|line, out| line.split_whitespace().for_each(|word| out.collect((word.to_string(), 1u64))))
//!         .key_by_ref(|(word, _)| word)
//!         .sum(|(_, count)| count)
//!         .print_debug();
//!     env.execute("word count")?;
//!     Ok(())
//! }
//! ```
//!
//! Run directly (`cargo run`), the program starts a cluster inside its own process; so does
//! `flott run PROGRAM`. `flott run -m HOST:PORT PROGRAM` submits it to a cluster instead, whose workers start
//! the same program and run its tasks.
//!
//! [`api`] has an example of each kind of stream.

mod allocator;
pub mod api;
pub mod client;
#[cfg(feature = "commands")]
#[doc(hidden)]
pub mod commands;
mod control;
mod embedded;
mod environment;
mod error_json;
mod execute;
mod interrupt;
mod known;
mod log;
mod progress;
mod restarts;
mod restore;
mod result;
mod role;
mod secrets;
mod state_folder;
mod submit;
mod unnamed;

pub use embedded::{EmbeddedCluster, EmbeddedOptions};
pub use environment::{env, env_with, process_configuration};
pub use execute::{Execute, ExecuteAndCollect};
/// Avro messages and files: the feature `avro`.
#[cfg(feature = "avro")]
pub use flott_avro as avro;
/// Patterns over keyed streams of events.
pub use flott_cep as cep;
/// ClickHouse: the feature `clickhouse`.
#[cfg(feature = "clickhouse")]
pub use flott_clickhouse as clickhouse;
/// Parquet and ORC files: the feature `columnar`.
#[cfg(feature = "columnar")]
pub use flott_columnar as columnar;
/// Tables of databases and stores as typed streams: with the feature of any of them.
#[cfg(any(
    feature = "clickhouse",
    feature = "elasticsearch",
    feature = "hbase",
    feature = "hive",
    feature = "iceberg",
    feature = "mongodb",
    feature = "mysql",
    feature = "postgres",
    feature = "redis"
))]
pub use flott_connector_base::typed as table;
pub use flott_connectors as connectors;
/// The programming model, for authors of functions, operators, sources and sinks.
pub use flott_dataflow as dataflow;
/// Elasticsearch and OpenSearch: the feature `elasticsearch`.
#[cfg(feature = "elasticsearch")]
pub use flott_elasticsearch as elasticsearch;
/// HBase: the feature `hbase`.
#[cfg(feature = "hbase")]
pub use flott_hbase as hbase;
/// Hive: the feature `hive`.
#[cfg(feature = "hive")]
pub use flott_hive as hive;
/// Iceberg: the feature `iceberg`.
#[cfg(feature = "iceberg")]
pub use flott_iceberg as iceberg;
/// Kafka topics: the feature `kafka-native` or `kafka`.
#[cfg(feature = "kafka-native")]
pub use flott_kafka as kafka;
/// MongoDB: the feature `mongodb`.
#[cfg(feature = "mongodb")]
pub use flott_mongodb as mongodb;
/// MySQL and MariaDB: the feature `mysql`.
#[cfg(feature = "mysql")]
pub use flott_mysql as mysql;
/// PostgreSQL: the feature `postgres`.
#[cfg(feature = "postgres")]
pub use flott_postgres as postgres;
/// Protobuf messages: the feature `protobuf`.
#[cfg(feature = "protobuf")]
pub use flott_protobuf as protobuf;
/// Redis: the feature `redis`.
#[cfg(feature = "redis")]
pub use flott_redis as redis;
pub use flott_runtime::metrics::VertexSummary;
pub use flott_schema::{Context, Error, ErrorCode, ErrorKind, Result};
/// An allocator suited to batches that cross threads. The library does not install it; a program opts in with
///
/// ```
/// #[global_allocator]
/// static ALLOCATOR: flott::MiMalloc = flott::MiMalloc;
/// # fn main() {}
/// ```
///
/// The `flott` command uses it. Requires the feature `mimalloc`.
#[cfg(feature = "mimalloc")]
pub use mimalloc::MiMalloc;
pub use restore::PlannedRestore;
pub use result::JobResult;

/// Configuration as a program sees it: see [`env_with`].
pub mod config {
    pub use flott_schema::config::options;
    pub use flott_schema::config::{ConfigError, Configuration};
}

#[doc(hidden)]
pub use flott_schema as schema;

/// The engine crates, for the `flott` command and the benchmarks. Not for job programs: they may change at
/// any time.
#[doc(hidden)]
pub mod internal {
    pub use flott_coordinator as coordinator;
    pub use flott_security as security;
    pub use flott_state as state;
    pub use flott_storage as storage;
    pub use flott_worker as worker;

    pub use crate::allocator::start_small;
    pub use crate::control::JobControl;
    pub use crate::error_json::report_as_json;
    pub use crate::execute::{Launch, PreparedJob};
    pub use crate::restarts::advise_flag_only;
    pub use crate::role::ProcessRole;
    pub use crate::secrets::hide as hide_secrets;
    pub use crate::state_folder::{
        DEFAULT_INTERVAL, StateFolder, enforce as enforce_state_folder, refusal_on_cluster,
    };
    pub use crate::submit::{Checkpoints, ResultReader, checkpoints_of, takes_checkpoints};

    /// The secrets of clusters that this user started.
    pub mod known {
        pub use crate::known::{forget, property, remember};
    }
}

/// Modules that were public by mistake, kept for programs that use them.
macro_rules! deprecated_rooms {
    ($($name:ident = $room:ident),+ $(,)?) => {$(
        #[doc(hidden)]
        #[deprecated = "it runs jobs, and no program is written against it: what programs need is in `flott`, `flott::connectors` and `flott::dataflow`"]
        pub mod $name {
            pub use $room::*;
        }
    )+};
}

deprecated_rooms! {
    coordinator = flott_coordinator,
    state = flott_state,
    storage = flott_storage,
    worker = flott_worker,
}

/// Common imports for jobs.
pub mod prelude {
    pub use std::time::Duration;

    pub use flott_connectors::collect::Collected;
    pub use flott_connectors::{Connectors, LineParsers, OnBadRecord, SinkConnectors};
    pub use flott_dataflow::api::{
        BufferTimeout, DataStream, KeyedStream, Order, Records, Results, StreamEnv,
    };
    pub use flott_dataflow::operator::{Collector, OutputTag};
    pub use flott_dataflow::operators::async_io::{AsyncFunction, AsyncMap, AsyncOptions, RetryStrategy};
    pub use flott_dataflow::operators::broadcast::{
        BroadcastContext, BroadcastProcessFunction, BroadcastState, KeyedBroadcastContext,
        KeyedBroadcastProcessFunction, KeyedReadOnlyContext, ReadOnlyContext,
    };
    pub use flott_dataflow::operators::co_process::{CoProcessFunction, KeyedCoProcessFunction};
    pub use flott_dataflow::operators::interval_join::{JoinContext, ProcessJoinFunction};
    pub use flott_dataflow::operators::keyed_process::{KeyedContext, KeyedProcessFunction};
    pub use flott_dataflow::operators::list_state::{ListStateHandle, SnapshotContext};
    pub use flott_dataflow::operators::open::OpenContext;
    pub use flott_dataflow::operators::process::{ProcessContext, ProcessFunction};
    pub use flott_dataflow::program::RuntimeMode;
    pub use flott_dataflow::state::{
        AggregatingState, LargeListState, LargeMapState, ListState, MapState, ReducingState, StateTtl,
        TimeDomain, Timer, ValueState,
    };
    pub use flott_dataflow::time::{AggregateFunction, WatermarkGenerator, WatermarkStrategy};
    pub use flott_dataflow::window::{
        ContinuousEventTimeTrigger, ContinuousProcessingTimeTrigger, CountEvictor, CountTrigger,
        DeltaEvictor, DeltaTrigger, DynamicEventTimeSessionWindows, DynamicProcessingTimeSessionWindows,
        Elements, EventTimeSessionWindows, EventTimeTrigger, GlobalWindow, GlobalWindows, NeverTrigger,
        ProcessWindowFunction, ProcessingTimeSessionWindows, ProcessingTimeTrigger, ProcessingTimeoutTrigger,
        PurgingTrigger, SlidingEventTimeWindows, SlidingProcessingTimeWindows, TimeEvictor, TimeWindow,
        Trigger, TriggerContext, TriggerResult, TumblingEventTimeWindows, TumblingProcessingTimeWindows,
        Window, WindowAssigner, WindowContext,
    };

    pub use crate::execute::{Execute, ExecuteAndCollect};
    pub use crate::result::JobResult;
}

/// Runs the code in the README and the book as doctests.
#[cfg(doctest)]
mod documents {
    #[doc = include_str!("../README.md")]
    struct Readme;
    #[doc = include_str!("../docs/book/getting-started.md")]
    struct GettingStarted;
    #[doc = include_str!("../docs/book/datastream.md")]
    struct DataStream;
    #[doc = include_str!("../docs/book/checkpoints.md")]
    struct Checkpoints;
    #[doc = include_str!("../docs/book/configuration.md")]
    struct Configuration;
    #[doc = include_str!("../docs/book/errors.md")]
    struct Errors;
}
