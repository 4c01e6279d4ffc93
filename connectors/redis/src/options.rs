//! The options: those of `flink-connector-redis`, with other connectors' spellings.

use flott_connector_base::options::OptionSpec;
use flott_connector_base::{scan, write};
use flott_types::lookup::LOOKUP_OPTIONS;

pub const GROUPS: [&[OptionSpec]; 8] =
    [SERVER, LAYOUT, SINK, write::BAD_ROW_OPTIONS, SCAN, scan::BAD_ROW_OPTIONS, LOOKUP_OPTIONS, OTHER_CACHES];

const SERVER: &[OptionSpec] = &[
    OptionSpec::new(
        "redis-mode",
        "`single`, `cluster` or `sentinel`. By default it follows from the addresses.",
    ),
    OptionSpec::new("clusterMode", "`true` is the mode `cluster`."),
    OptionSpec::new("host", "The server, or one node of a cluster.").formerly(&["hostname"]),
    OptionSpec::new("port", "Its port.").default("6379"),
    OptionSpec::new("url", "Instead of these: `redis://user:password@host:port/database`, or `rediss://`.")
        .secret(),
    OptionSpec::new("cluster-nodes", "Some nodes of a cluster, as `host:port,host:port`."),
    OptionSpec::new("nodes", "The same for any mode."),
    OptionSpec::new("sentinels.info", "The sentinels, as `host:port,host:port`."),
    OptionSpec::new("master.name", "What they call the master."),
    OptionSpec::new("sentinels.username", "The user on the sentinels."),
    OptionSpec::new("sentinels.password", "The password of the sentinels.").secret(),
    OptionSpec::new("username", "An ACL user."),
    OptionSpec::new("password", "Of that user, or else of `default`.").secret(),
    OptionSpec::new("database", "The database's number.").default("0").formerly(&["dbNum", "db-num"]),
    OptionSpec::new("ssl", "Uses TLS. Any other `ssl` option turns it on too."),
    OptionSpec::new("ssl.ca-file", "The authorities to trust instead of the system's: PEM or DER."),
    OptionSpec::new("ssl.certificate-file", "The client's certificate, as PEM."),
    OptionSpec::new("ssl.key-file", "Its key, if that is in a file of its own. It must not be encrypted."),
    OptionSpec::new("ssl.verify", "`false` trusts any server.").default("true"),
    OptionSpec::new("timeout", "For connecting and logging in.")
        .default("2000 ms")
        .formerly(&["connection.timeout-ms"]),
    OptionSpec::new("socket.timeout", "For an answer.").default("30 s"),
    OptionSpec::ignored("maxTotal"),
    OptionSpec::ignored("maxIdle"),
    OptionSpec::ignored("minIdle"),
    OptionSpec::ignored("io.pool.size"),
    OptionSpec::ignored("event.pool.size"),
    OptionSpec::ignored("connection.pool.*"),
    OptionSpec::ignored("max.retries"),
    OptionSpec::ignored("sink.max-retries"),
    OptionSpec::ignored("audit.log"),
];

const LAYOUT: &[OptionSpec] = &[
    OptionSpec::new("command", "See [Commands](redis.md#commands)."),
    OptionSpec::new("mode", "Instead of a command: `STRING`, `HASHMAP`, `LIST`, `SET` or `SORTEDSET`."),
    OptionSpec::new("flattenHash", "With the mode `HASHMAP`, writes a row as one hash.").default("false"),
    OptionSpec::new("value.data.structure", "`row` stores all columns as the value, joined by U+0001.")
        .default("column"),
    OptionSpec::new("format", "`json` stores all columns as the value, in one object."),
    OptionSpec::new(
        "additional-key",
        "The one hash or sorted set of a table (field or member, value or score).",
    )
    .formerly(&["hashName", "additional.key"]),
    OptionSpec::new("stream", "The stream. A scan takes up to 256, separated by `;`."),
    OptionSpec::new("key.prefix", "Precedes each key that comes from a column."),
    OptionSpec::new("bytes.encoding", "`base64` or `raw`.").default("base64"),
];

const SINK: &[OptionSpec] = &[
    OptionSpec::new("ttl", "A key expires so long after its last write. A plain number is seconds.")
        .formerly(&["key.ttl"]),
    OptionSpec::new("expiration", "The same, but a plain number is milliseconds."),
    OptionSpec::new(
        "ttl.key.not.absent",
        "Keeps an expiry that the key has already, unless the command is `set`.",
    )
    .default("false"),
    OptionSpec::new(
        "ttl.on.time",
        "A key expires at this time of day in the session's zone, such as `03:00`.",
    )
    .formerly(&["expire.on.time"]),
    OptionSpec::new("set.if.absent", "`set`, `hset` and `zadd` keep a value that exists.").default("false"),
    OptionSpec::new("ignoreDelete", "Drops deletes and the old rows of updates.")
        .default("false")
        .formerly(&["ignore-delete"]),
    OptionSpec::new("stream.max-length", "`xadd` trims the stream to about so many entries."),
    OptionSpec::new("sink.wait-replicas", "A row counts as written once so many replicas have it.")
        .default("0"),
    OptionSpec::new(
        "sink.delivery-guarantee",
        "`exactly-once` or `at-least-once`; see [Guarantees](guarantees.md).",
    ),
    OptionSpec::new("sink.buffer-flush.max-rows", "Rows in a pipeline; `0` for the default.")
        .default("10000"),
    OptionSpec::new("sink.buffer-flush.interval", "How long a row waits for others.").default("5 ms"),
    OptionSpec::new("sink.parallelism", "Tasks that write."),
];

const SCAN: &[OptionSpec] = &[
    OptionSpec::new(
        "scan.startup.mode",
        "`earliest-offset`, `latest-offset`, `timestamp` or `specific-offsets`.",
    )
    .default("earliest-offset"),
    OptionSpec::new("scan.startup.timestamp-millis", "The first entry is the first from this time on."),
    OptionSpec::new("scan.startup.specific-offsets", "The first entry is the first from this id on."),
    OptionSpec::new("scan.bounded.mode", "`unbounded`, `latest-offset` or `timestamp`.").default("unbounded"),
    OptionSpec::new("scan.bounded.timestamp-millis", "The scan ends before this time, or at the last entry."),
    OptionSpec::new("scan.on-lost-entries", "`fail` or `warn` if entries are gone before they were read.")
        .default("fail"),
    OptionSpec::new("scan.fetch-size", "Entries in an answer.").default("1000"),
    OptionSpec::new("scan.parallelism", "Tasks that read. Each stream is read by one."),
];

const OTHER_CACHES: &[OptionSpec] = &[
    // The planner reads it, and knows by this declaration what it means.
    OptionSpec::new("lookup.cache.ttl", "A plain number is seconds, and `-1` turns the cache off."),
    OptionSpec::ignored("lookup.cache.load-all"),
    OptionSpec::ignored("cache"),
    OptionSpec::ignored("cacheSize"),
    OptionSpec::ignored("cacheTTLMs"),
    OptionSpec::ignored("cacheEmpty"),
];
