//! Flott's jobs. Flink's, in `FlinkJob.java`, are the same.

use std::time::Duration;

use flott::connectors::blackhole::Blackhole;
use flott::connectors::json::JsonMessages;
use flott::dataflow::api::StreamEnv;
use flott::kafka::sink::{DeliveryGuarantee, KafkaSink, RecordSerializer};
use flott::kafka::source::{KafkaSource, OffsetsInitializer, ValueOnly};
use flott::schema::job::JobSettings;
use flott::{EmbeddedOptions, Execute};

use crate::Result;
use crate::order::Order;
use crate::topic::Topic;

/// The checkpoint interval.
pub const CHECKPOINTS: Duration = Duration::from_secs(10);

/// Reads a topic to its current end, or indefinitely.
fn source(from: &Topic, ends: bool) -> KafkaSource<ValueOnly<JsonMessages<Order>>> {
    let source = KafkaSource::builder()
        .bootstrap_servers(&from.servers)
        .topics([from.topic.as_str()])
        .value_only(JsonMessages::<Order>::new());
    if ends { source.bounded(OffsetsInitializer::latest()).build() } else { source.build() }
}

fn execute(env: &StreamEnv) -> Result<()> {
    let settings = JobSettings::from_configuration(&env.options().configuration)?;
    env.execute_with("orders", EmbeddedOptions { settings, ..EmbeddedOptions::default() })?;
    Ok(())
}

/// Reads a topic and discards the records; returns their count.
pub fn to_blackhole(from: &Topic) -> Result<u64> {
    let (env, blackhole) = (StreamEnv::new(), Blackhole::new());
    env.set_parallelism(1);
    env.add_source(source(from, true), "Orders").sink_to(blackhole.clone(), "Dropped");
    execute(&env)?;
    Ok(blackhole.dropped())
}

/// Copies a topic to another, on the same or different brokers.
pub fn to_topic(from: &Topic, to: &Topic, guarantee: DeliveryGuarantee, ends: bool) -> Result<()> {
    let env = StreamEnv::new();
    let folder = tempfile::tempdir()?;
    env.set_parallelism(1).enable_checkpointing(CHECKPOINTS);
    env.set("execution.checkpointing.dir", &folder.path().display().to_string());
    let sink = KafkaSink::builder()
        .bootstrap_servers(&to.servers)
        .record_serializer(RecordSerializer::new(&to.topic, JsonMessages::<Order>::new()))
        .delivery_guarantee(guarantee)
        .transactional_id_prefix(&to.topic)
        .build();
    env.add_source(source(from, ends), "Orders").uid("orders").sink_to(sink, "Copies").uid("copies");
    execute(&env)
}
