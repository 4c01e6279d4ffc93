//! The options.

use flott_connector_base::options::{OptionSpec, Options};
use flott_connector_base::retry::Retry;
use flott_connector_base::{scan, write};
use flott_schema::Result;
use flott_types::lookup::LOOKUP_OPTIONS;

pub const GROUPS: [&[OptionSpec]; 6] =
    [TABLE, SINK, write::BAD_ROW_OPTIONS, SCAN, scan::BAD_ROW_OPTIONS, LOOKUP_OPTIONS];

const TABLE: &[OptionSpec] = &[
    OptionSpec::new("table-name", "`table` or `namespace:table`. Required."),
    OptionSpec::new(
        "zookeeper.quorum",
        "Such as `zk1:2181,zk2:2181`. Required unless `hbase-site.xml` has it.",
    ),
    OptionSpec::new("zookeeper.znode.parent", "HBase's node in ZooKeeper.").default("/hbase"),
    OptionSpec::new("null-string-literal", "The text that stands for a null string.").default("null"),
    OptionSpec::new("properties.*", "Properties of HBase's client; see [the list](hbase.md#properties).")
        .secret(),
    // Longer than the 90 s after which HBase replaces a dead server, or lets a blocked region go on.
    OptionSpec::new("retry-timeout", "How long writes and scans are retried without any progress.")
        .default("3 min"),
];

const SINK: &[OptionSpec] = &[
    // Servers warn of larger requests.
    OptionSpec::new("sink.buffer-flush.max-rows", "Rows in a request; `0` for no limit.")
        .default("5000")
        .formerly(&["sink.batch.max-size"]),
    OptionSpec::new("sink.buffer-flush.max-size", "Bytes of those rows; `0` for 64 MB.")
        .default("2 mb")
        .formerly(&["sink.flush-buffer.size"]),
    OptionSpec::new("sink.buffer-flush.interval", "How long a row waits for others.")
        .default("5 ms")
        .formerly(&["sink.flush-buffer.timeout"]),
    OptionSpec::new("sink.ignore-null-value", "A null leaves its cell as it is.").default("false"),
    OptionSpec::new(
        "sink.delivery-guarantee",
        "`exactly-once` or `at-least-once`; see [Guarantees](guarantees.md).",
    ),
    OptionSpec::new(
        "sink.max-request-write-attempts",
        "Limits the attempts instead of their time; `0` does not.",
    )
    .default("0"),
    OptionSpec::new("sink.parallelism", "Tasks that write."),
    OptionSpec::ignored("sink.requests.max-inflight"),
    OptionSpec::ignored("sink.requests.max-buffered"),
    OptionSpec::ignored("sink.max-record-size"),
    OptionSpec::ignored("sink.request-timeout"),
    OptionSpec::ignored("sink.fail-on-timeout"),
];

const SCAN: &[OptionSpec] = &[
    OptionSpec::new("scan.fetch-size", "Rows in an answer, which also ends at 2 MiB.").default("4096"),
    OptionSpec::new("scan.parallelism", "Tasks that read."),
];

pub fn retry(options: &Options<'_>) -> Result<Retry> {
    let usual = Retry::default();
    Ok(Retry { patience: options.duration("retry-timeout")?.unwrap_or(usual.patience), ..usual })
}
