//! The options of tables and catalogs.

use std::collections::BTreeMap;

use flott_connector_base::options::{OptionSpec, Options};
use flott_connector_base::scan::BAD_ROW_OPTIONS;
use flott_filesystem::warehouse::WRITE_OPTIONS;
use flott_schema::Result;
use flott_types::options::find;

pub type Given = BTreeMap<String, String>;

pub const FILE_FORMAT: &str = "hive.storage.file-format";
pub const INPUT_FORMAT: &str = "hive.storage.stored.as.input.format";
pub const OUTPUT_FORMAT: &str = "hive.storage.stored.as.output.format";
pub const SERDE: &str = "hive.serde.lib.class.name";
pub const SERDE_PROPERTY: &str = "hive.serde.info.prop.";
pub const LOCATION: &str = "hive.location-uri";
pub const EXTERNAL: &str = "hive.is-external";
pub const HADOOP_CONF_DIR: &str = "hadoop-conf-dir";

/// What the catalog tells the connector. `CREATE TABLE` ignores it, so a table `LIKE` another gets its own folder.
pub const FACTS: &str = "hive.table.";
pub const DATABASE: &str = "hive.table.database";
pub const NAME: &str = "hive.table.name";
pub const FOLDER: &str = "hive.table.location";
pub const PARTITIONED_BY: &str = "hive.table.partitioned-by";
pub const CLUSTERED_BY: &str = "hive.table.clustered-by";
pub const PADDED: &str = "hive.table.padded";

const TABLE: &[OptionSpec] = &[
    OptionSpec::new(FILE_FORMAT, "`STORED AS`: `textfile`, `parquet` or `orc`.").default("textfile"),
    OptionSpec::new(LOCATION, "`LOCATION`. By default the metastore chooses."),
    OptionSpec::new(EXTERNAL, "`EXTERNAL`: whether `DROP TABLE` leaves the files.").default("false"),
    OptionSpec::new("hive.serde.info.prop.*", "`SERDEPROPERTIES`, such as `field.delim` and `escape.delim`."),
    OptionSpec::new(SERDE, "`ROW FORMAT SERDE`."),
    OptionSpec::new(INPUT_FORMAT, "`INPUTFORMAT`."),
    OptionSpec::new(OUTPUT_FORMAT, "`OUTPUTFORMAT`."),
    OptionSpec::new("hive.table.*", "Set by the catalog."),
    OptionSpec::new(
        "parquet.utc-timezone",
        "`true` to store timestamps as they are, not converted from the session's zone.",
    ),
    OptionSpec::new("compression", "Of text files that are written: `none`, `gzip` or `zstd`.")
        .default("none"),
    OptionSpec::new("scan.parallelism", "Tasks that read."),
    OptionSpec::new(
        "streaming-source.enable",
        "Whether to go on with new partitions, or with new files if there are no partitions.",
    )
    .default("false"),
    OptionSpec::new(
        "streaming-source.monitor-interval",
        "Time between looks for them: 1 min, for a lookup 60 min.",
    ),
    OptionSpec::new(
        "streaming-source.partition-order",
        "`partition-name`, `partition-time` or `create-time`.",
    )
    .default("partition-name")
    .formerly(&["streaming-source.consume-order"]),
    OptionSpec::new(
        "streaming-source.consume-start-offset",
        "Where to start in that order: `dt=2024-01-31/hr=08`, or `2024-01-31 08:00:00`.",
    ),
    OptionSpec::new("streaming-source.partition.include", "`all`, or for a lookup `latest`.").default("all"),
    OptionSpec::new(
        "lookup.join.cache.ttl",
        "Time between loads of a lookup table that is no streaming source.",
    )
    .default("60 min"),
];

pub const CATALOG: &[OptionSpec] = &[
    OptionSpec::new("hive-conf-dir", "A local folder with `hive-site.xml`. By default `$HIVE_CONF_DIR`."),
    OptionSpec::new("uri", "`thrift://HOST:PORT`, or several with commas. It overrides the file."),
    OptionSpec::new("hive.metastore.*", "Properties that override the file, such as `hive.metastore.uris`."),
    OptionSpec::new("hadoop.rpc.protection", "With Kerberos, the least protection to accept."),
    OptionSpec::new("default-database", "The database of `USE CATALOG`.").default("default"),
    OptionSpec::new(HADOOP_CONF_DIR, "Hadoop's configuration, for processes that have none."),
    OptionSpec::new(
        "timestamp-precision",
        "Fractional digits of timestamps. More than 6 limit them to the years 1678 to 2261.",
    )
    .default("9"),
    OptionSpec::ignored("hive-version"),
    OptionSpec::ignored("property-version"),
];

/// Unknown options that begin so are probably mistakes. All others are properties for Hive.
const OURS: [&str; 8] = [
    "sink.",
    "scan.",
    "streaming-source.",
    "lookup.",
    "partition.time-extractor.",
    "compaction.",
    "hive.storage.",
    "hive.serde.",
];

pub fn of_table() -> Vec<&'static [OptionSpec]> {
    vec![TABLE, BAD_ROW_OPTIONS, WRITE_OPTIONS]
}

/// Whether the option belongs to the catalog, which passes some to its tables.
pub fn is_of_catalog(key: &str) -> bool {
    find(&[CATALOG], key).is_some()
}

/// The options that the connector knows.
pub fn known(given: &Given) -> Given {
    let declared = of_table();
    given
        .iter()
        .filter(|(key, _)| find(&declared, key).is_some())
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect()
}

/// Refuses an option that looks like one of the connector's, but is none.
pub fn check_spelling(given: &Given) -> Result<()> {
    let mut ours = given.clone();
    ours.retain(|key, _| {
        OURS.iter().any(|prefix| key.starts_with(prefix)) && !key.starts_with("scan.watermark.")
    });
    Options::declared(&ours, of_table()).map(drop)
}
