//! Error messages name the cause and the remedy.

use std::time::{Duration, Instant};

use flott_connectors::OnBadRecord;
use flott_kafka::source::{KafkaSourceBuilder, OffsetResetStrategy, OffsetsInitializer, ValueOnly};

use super::{Text, filled, numbers, read, texts};
use crate::kafka::support::running::Running;
use crate::kafka::support::{PASSWORD, USER, broker};

#[track_caller]
fn check(builder: KafkaSourceBuilder<ValueOnly<Text>>, within: Duration, parts: &[&str]) {
    let began = Instant::now();
    let error = read(builder.bounded(OffsetsInitializer::latest())).unwrap_err().to_string();
    let took = began.elapsed();
    for part in parts {
        assert!(error.contains(part), "'{part}' is not in: {error}");
    }
    assert!(took < within, "it took {took:?}: {error}");
}

const SOON: Duration = Duration::from_secs(10);

#[test]
fn brokers_that_are_away() {
    // Bound but not listening: the port is reserved and refuses connections.
    let bound = tokio::net::TcpSocket::new_v4().unwrap();
    bound.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = bound.local_addr().unwrap().to_string();
    let builder = texts(&address, "orders").property("default.api.timeout.ms", "1500");
    check(
        builder,
        SOON,
        &["topic 'orders'", &address, "within 1.5 s", "Connection refused", "check `bootstrap.servers`"],
    );
}

#[test]
fn topics_and_partitions_that_are_missing() {
    let Some(broker) = broker() else { return };
    check(
        texts(&broker.address, "no-such-topic"),
        SOON,
        &["topic 'no-such-topic'", "create the topic, or correct its name"],
    );
    let topic = broker.topic("one", 1);
    let builder = flott_kafka::source::KafkaSource::builder().bootstrap_servers(&broker.address);
    let builder = builder.partitions([(topic.as_str(), 1)]).value_only(Text);
    check(builder, SOON, &[&format!("topic '{topic}', partition 1"), "add partitions to the topic"]);
}

#[test]
fn a_wrong_password() {
    let Some(broker) = broker() else { return };
    let topic = filled(broker, 1, &numbers(0..3));
    let login = |password: &str| {
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
        texts(&broker.guarded, &topic).properties([
            ("security.protocol", "SASL_PLAINTEXT".to_string()),
            ("sasl.mechanism", "PLAIN".into()),
            ("sasl.jaas.config", format!("{module} required username=\"{USER}\" password=\"{password}\";")),
        ])
    };
    assert_eq!(read(login(PASSWORD).bounded(OffsetsInitializer::latest())).unwrap(), numbers(0..3));
    check(login("wrong"), SOON, &[&broker.guarded, "check user and password"]);
}

#[test]
fn a_topic_that_is_deleted_while_it_is_read() {
    let Some(broker) = broker() else { return };
    let topic = filled(broker, 1, &numbers(0..3));
    let builder = texts(&broker.address, &topic)
        .property("topic.metadata.refresh.interval.ms", "500")
        .property("topic.metadata.propagation.max.ms", "100");
    let job =
        Running::start(|env| env.set("restart-strategy.type", "none").add_source(builder.build(), "Kafka"));
    job.wait_until("it is read", || job.arrived.len() == 3);
    broker.delete(&topic);
    let error = job.failure();
    assert!(error.contains(&format!("topic '{topic}'")) && error.contains("create the topic"), "{error}");
}

#[test]
fn a_topic_that_is_created_again_is_read_from_its_beginning() {
    let Some(broker) = broker() else { return };
    let topic = filled(broker, 1, &numbers(0..3));
    let mut script = crate::servers::sql::Script::start(&format!(
        "CREATE TABLE t (n STRING) WITH ('connector' = 'kafka', 'topic' = '{topic}', 'format' = 'csv',
           'properties.bootstrap.servers' = '{}', 'scan.startup.mode' = 'earliest-offset');
         CREATE TABLE shown (n STRING) WITH ('connector' = 'print'); INSERT INTO shown SELECT n FROM t",
        broker.address
    ));
    script.wait_for_lines(3);
    script.wait_for_checkpoint();
    script.kill();
    broker.delete(&topic);
    broker.create(&topic, 1);
    broker.wait_for_leaders(&topic, true);
    broker.send(&topic, 0, numbers(10..15));
    script.restore();
    assert_eq!(script.wait_for_lines(5), Vec::from_iter((10..15).map(|n| format!("+I[record {n}]"))));
    assert!(script.stderr().contains("was deleted and created again"), "{}", script.stderr());
}

#[test]
fn records_that_are_gone() {
    let Some(broker) = broker() else { return };
    let topic = filled(broker, 1, &numbers(0..10));
    broker.truncate(&topic, 0, 4);
    let from = |reset| {
        texts(&broker.address, &topic)
            .starting_offsets(OffsetsInitializer::offsets_or([((topic.as_str(), 0), 1)], reset))
    };
    let bounded = from(OffsetResetStrategy::Earliest).bounded(OffsetsInitializer::latest());
    assert_eq!(read(bounded).unwrap(), numbers(4..10));
    check(
        from(OffsetResetStrategy::None),
        SOON,
        &["no longer has a record at offset 1", "keep records for longer"],
    );
}

#[test]
fn a_group_that_may_not_be_used() {
    let Some(broker) = broker() else { return };
    let topic = filled(broker, 1, &numbers(0..3));
    let arguments =
        ["--add", "--allow-principal", "User:somebody", "--operation", "Read", "--group", "closed"];
    broker.tool("org.apache.kafka.tools.AclCommand", &arguments);
    let builder = texts(&broker.guarded, &topic).group_id("closed").properties([
        ("security.protocol", "SASL_PLAINTEXT"),
        ("sasl.mechanism", "PLAIN"),
        ("sasl.username", USER),
        ("sasl.password", PASSWORD),
    ]);
    let committed = OffsetsInitializer::committed_offsets(OffsetResetStrategy::Earliest);
    check(
        builder.clone().starting_offsets(committed),
        SOON,
        &["group 'closed'", "allow the user to use the group"],
    );
    // A failed offset commit does not stop the job.
    assert_eq!(read(builder.bounded(OffsetsInitializer::latest())).unwrap(), numbers(0..3));
}

#[test]
fn messages_that_the_format_does_not_understand() {
    let Some(broker) = broker() else { return };
    let topic = broker.topic("bad", 1);
    broker.send(&topic, 0, [&b"good"[..], b"\xff", b"better"]);
    check(
        texts(&broker.address, &topic),
        SOON,
        &[&format!("topic '{topic}', partition 0, offset 1"), "not valid UTF-8"],
    );
    let skipping = texts(&broker.address, &topic).on_bad_record(OnBadRecord::SkipAndCount);
    assert_eq!(read(skipping.bounded(OffsetsInitializer::latest())).unwrap(), ["good", "better"]);
}
