//! The options. The names are those of the most used connector for Flink; others are Alibaba Cloud's and ClickHouse's.

use flott_connector_base::options::OptionSpec;
use flott_connector_base::{http, scan, write};
use flott_types::lookup::LOOKUP_OPTIONS;

pub const GROUPS: [&[OptionSpec]; 9] = [
    SERVER,
    TABLE,
    http::OPTIONS,
    SINK,
    write::collisions::OPTIONS,
    write::BAD_ROW_OPTIONS,
    SCAN,
    scan::BAD_ROW_OPTIONS,
    LOOKUP_OPTIONS,
];

pub const CATALOG: &[OptionSpec] = &[OptionSpec::new(
    "catalog.ignore-primary-key",
    "Gives no table a primary key. Else that of a `ReplacingMergeTree` is its sorting key.",
)
.default("false")];

const SERVER: &[OptionSpec] = &[
    OptionSpec::new(
        "url",
        "`clickhouse://`, `jdbc:clickhouse://`, `jdbc:ch://`, `http://` or `https://`, then `host:8123[,host...][/database]`. Required.",
    )
    .formerly(&["base-url"])
    .secret(),
    OptionSpec::new("database-name", "Takes the place of the URL's database, or of `default`.")
        .formerly(&["database", "default-database"]),
    OptionSpec::new("username", "By default, the server's default user.").formerly(&["userName"]),
    OptionSpec::new("password", "That user's password.").secret(),
    OptionSpec::new(
        "properties.*",
        "As parameters of the URL: the server's settings, and `ssl`, `sslmode`, `sslrootcert` and `socket_timeout`.",
    )
    .secret(),
    OptionSpec::new("clickhouse.server.*", "The same.").secret(),
    OptionSpec::new("time-zone", "The zone of a `TIMESTAMP`, instead of the column's or server's.")
        .formerly(&["sink.timezone"]),
    OptionSpec::ignored("use-local"),
    OptionSpec::ignored("clickhouse.client.*").secret(),
    OptionSpec::ignored("driver"),
    OptionSpec::ignored("format"),
    OptionSpec::ignored("connection.max-retry-timeout"),
];

const TABLE: &[OptionSpec] =
    &[OptionSpec::new("table-name", "A table or view, also as `database.table`. Required.")
        .formerly(&["table", "tableName"])];

const SINK: &[OptionSpec] = &[
    OptionSpec::new(
        "sink.delivery-guarantee",
        "`exactly-once` fails where that is impossible. `at-least-once` does not wait for checkpoints.",
    ),
    OptionSpec::new("exactlyOnce", "`true` stands for `exactly-once`."),
    OptionSpec::new("sink.batch-size", "Rows in an insert that does not wait for a checkpoint.")
        .default("1000000")
        .formerly(&["batchSize", "sink.buffer-flush.max-rows"]),
    OptionSpec::new("sink.buffer-flush.max-bytes", "Bytes in such an insert.").default("16 mb"),
    OptionSpec::new("sink.flush-interval", "How long its rows wait for others.")
        .default("1 s")
        .formerly(&["flushIntervalMs", "sink.buffer-flush.interval"]),
    OptionSpec::new("sink.max-held-bytes", "With so many compressed bytes held for checkpoints, a task waits for inserts under way, and else slows down.")
        .default("128 mb"),
    OptionSpec::new("sink.max-retries", "By default, an insert is retried for a minute. `-1` has no end.")
        .formerly(&["maxRetryTimes"]),
    OptionSpec::new(
        "sink.update-strategy",
        "`update` replaces rows. `insert` adds the new row to any table, `discard` drops it, and `collapse` writes signs.",
    )
    .default("update"),
    OptionSpec::new("sink.ignore-delete", "Drops deletes.").default("false").formerly(&["ignoreDelete"]),
    OptionSpec::new("sink.null-as-default", "Writes zero or `''` for a null that has no place, instead of a bad row.")
        .default("false"),
    OptionSpec::new("sink.ignore-unknown-flink-columns", "Drops columns that the server lacks.").default("false"),
    OptionSpec::new("shardWrite", "Only `false`: name the `Distributed` table."),
    OptionSpec::new("sink.parallelism", "Tasks that write."),
    OptionSpec::ignored("sink.write-local"),
    OptionSpec::ignored("sink.partition-strategy"),
    OptionSpec::ignored("sink.partition-key"),
    OptionSpec::ignored("sink.sharding.use-table-definition"),
    OptionSpec::ignored("sink.max-in-flight-requests"),
    OptionSpec::ignored("sink.max-buffered-requests"),
    OptionSpec::ignored("sink.record.max-bytes"),
    OptionSpec::ignored("sink.batch-failure-strategy"),
    OptionSpec::ignored("inferLocalTable"),
    OptionSpec::ignored("writeMode"),
    OptionSpec::ignored("shardingKey"),
];

const SCAN: &[OptionSpec] = &[
    OptionSpec::new(
        "scan.final",
        "Reads with `FINAL`. By default, only replacing and collapsing tables are.",
    ),
    OptionSpec::new(
        "scan.partition.column",
        "An integer column that divides the scan. Rows outside the bounds are not read.",
    ),
    OptionSpec::new("scan.partition.num", "The number of parts."),
    OptionSpec::new("scan.partition.lower-bound", "The least value."),
    OptionSpec::new("scan.partition.upper-bound", "The greatest value."),
    OptionSpec::new("scan.parallelism", "Tasks that read."),
    OptionSpec::ignored("scan.fetch-size"),
];
