//! Connectors, formats and options that Flink has and Flott lacks, so that they are not taken for typos.

use std::collections::BTreeMap;

use flott_schema::{Error, ErrorCode};

const VIA_KAFKA: &str = "pass its rows through Kafka or files";

/// Those of Flink and of projects that publish one for it, with what to do instead. A final `*` stands for any rest.
const CONNECTORS: [(&str, &str); 9] = [
    ("hbase*", "use 'hbase-2.2'"),
    (
        "doris starrocks tidb oceanbase",
        "for small volumes use 'jdbc' with a MySQL URL, else pass its rows through Kafka",
    ),
    ("paimon hudi delta fluss table-store lakesoul", "use 'iceberg', 'hive' or 'filesystem'"),
    ("*-cdc", "capture its changes with Debezium, and read them from 'kafka' as 'debezium-json'"),
    ("kafka-0.* kafka-x dynamic-kafka confluent", "use 'kafka'"),
    ("elasticsearch* opensearch*", "use 'elasticsearch-7'"),
    ("values socket", "use VALUES, 'datagen' or 'filesystem'"),
    (
        "pulsar upsert-pulsar kinesis* firehose dynamodb* sqs pubsub gcp-pubsub rabbitmq rocketmq activemq pravega mqtt nats",
        VIA_KAFKA,
    ),
    (
        "cassandra kudu influxdb prometheus bigquery bigtable snowflake redshift pinot http* rest-lookup iotdb \
         tdengine nebula neo4j milvus sls hologres odps maxcompute datahub",
        VIA_KAFKA,
    ),
];

const FORMATS: &str = "json csv raw avro avro-confluent avro-glue protobuf parquet orc debezium-json canal-json \
    maxwell-json ogg-json debezium-avro-confluent changelog-json changelog-csv sequence-file compatible-debezium-json";

/// The ends of the keys of Flink's own connectors and formats. It does no harm if Flott has one.
const OPTIONS: &str = "scan.parallelism sink.parallelism source.path.regex-pattern \
    sink.partitioner sink.partition-commit.policy.class sink.partition-commit.policy.class.parameters \
    partition.time-extractor.class scan.bounded.specific-offsets scan.bounded.timestamp-millis \
    sink.buffer-flush.max-rows sink.buffer-flush.interval sink.transaction-naming-strategy \
    parquet.* orc.* avro.encoding avro.timestamp_mapping.legacy avro-confluent.ssl.* avro-confluent.schema \
    avro-confluent.subject protobuf.ignore-parse-errors csv.allow-trailing-comma csv.fail-on-missing-columns \
    raw.line-delimiter raw.charset lookup.partial-cache.* lookup.full-cache.* lookup.async \
    scan.incremental.* scan.snapshot.* scan.newly-added-table.enabled chunk-meta.group.size chunk-key.* \
    scan.read-changelog-as-append-only.enabled connection.pool.size connect.max-retries heartbeat.interval \
    sink.bulk-flush.* failure-handler compatible-mode scan.auto-commit";

fn is_among(name: &str, patterns: &str) -> bool {
    patterns.split(' ').any(|pattern| match pattern.split_once('*') {
        Some((start, end)) => name.starts_with(start) && name.ends_with(end),
        None => name == pattern,
    })
}

/// The refusal of a connector that exists for Flink.
pub fn connector(name: &str) -> Option<Error> {
    let (_, remedy) = CONNECTORS.iter().find(|(names, _)| is_among(name, names))?;
    Some(
        ErrorCode::Unsupported
            .error(format!("the connector '{name}' is not supported"))
            .about(name)
            .with_remedy_after_colon(remedy),
    )
}

/// A connector's error, or a better one if it refuses a format or option of Flink.
pub fn reworded(options: &BTreeMap<String, String>, error: Error) -> Error {
    let key = error.subject().unwrap_or_default();
    let value = options.get(key).map_or("", String::as_str);
    let bare = key.strip_prefix("key.").or(key.strip_prefix("value.")).unwrap_or(key);
    let formats = ["format", "key.format", "value.format"].map(|key| options.get(key));
    // An option of another format than the table's is a mistake in Flink too.
    let (family, _) = bare.split_once('.').unwrap_or_default();
    let is_foreign = is_among(family, FORMATS) && formats.iter().flatten().all(|format| *format != family);
    let is_typo = error.suggestion().is_some_and(|near| flott_schema::nearest::edit_distance(key, near) <= 2);
    let (message, remedy) = match (error.code(), error.label("expected")) {
        (ErrorCode::InvalidOption, Some(others)) if bare == "format" && is_among(value, FORMATS) => (
            format!("the format '{value}' is not supported for '{key}' of this connector"),
            format!("use {others}"),
        ),
        (ErrorCode::UnknownOption, _) if !is_foreign && is_among(bare, OPTIONS) && !is_typo => {
            (format!("the option '{key}' is not supported here"), "remove it".into())
        }
        _ => return error,
    };
    Error::unsupported(message).about(key).with_remedy_after_colon(remedy)
}
