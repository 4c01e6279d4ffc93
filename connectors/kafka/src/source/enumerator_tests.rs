use std::time::Duration;

use flott_dataflow::context::{OperatorContext, TaskContext};
use flott_dataflow::source::{Source, SourceReader};

use super::*;
use crate::frozen_tests::{self as frozen, check_item};
use crate::source::split::TopicId;
use crate::source::{KafkaSource, KafkaSourceBuilder, OffsetsInitializer, from_fn};

fn source(topics: &[&str]) -> KafkaSourceBuilder {
    KafkaSource::builder().bootstrap_servers("127.0.0.1:1").topics(topics.iter().copied())
}

fn enumerator(builder: KafkaSourceBuilder) -> KafkaEnumerator {
    builder.deserializer(from_fn(|_| Ok(Some(0u8)))).build().enumerator(1).unwrap()
}

fn split(topic: &str, partition: i32, next: i64) -> KafkaSplit {
    KafkaSplit::new((topic, partition).into(), next, None)
}

fn assign(enumerator: &mut KafkaEnumerator, readers: &[u32]) -> Vec<Assigned<KafkaSplit>> {
    readers
        .iter()
        .map(|reader| enumerator.assign(&ReaderInfo::new(*reader, true, readers)).unwrap())
        .collect()
}

#[test]
fn partitions_are_dealt_out_evenly_and_new_ones_as_they_are_found() {
    let mut enumerator = enumerator(source(&["a", "b"]));
    enumerator.discovered((0..6).map(|partition| split("a", partition, 5)).collect()).unwrap();
    let assigned = assign(&mut enumerator, &[0, 1, 2]);
    assert_eq!(assigned.iter().map(|assigned| assigned.splits.len()).collect::<Vec<_>>(), [2, 2, 2]);
    assert!(assigned.iter().all(|assigned| !assigned.no_more));
    enumerator.discovered(vec![split("a", 5, 0), split("a", 6, 0)]).unwrap();
    let assigned = assign(&mut enumerator, &[0, 1, 2]);
    let new: Vec<_> = assigned.into_iter().flat_map(|assigned| assigned.splits).collect();
    assert_eq!(new, [split("a", 6, 0)], "a partition is found once");
}

#[test]
fn an_endless_source_refuses_a_restored_split_that_stops() {
    let task = TaskContext::new("job", "vertex", 0, 1, 128, Default::default());
    let ctx = OperatorContext::new(task.into(), "", "");
    let add = |builder: KafkaSourceBuilder| {
        let mut reader = builder.deserializer(from_fn(|_| Ok(Some(0u8)))).build().reader(&ctx).unwrap();
        reader.add_split(KafkaSplit { stop: Some(9), ..split("a", 0, 5) })
    };
    add(source(&["a"]).bounded(OffsetsInitializer::latest())).unwrap();
    assert!(add(source(&["a"])).unwrap_err().to_string().contains("stopping offsets"));
}

#[test]
fn a_bounded_source_tells_readers_when_all_is_given_away() {
    let mut enumerator = enumerator(source(&["a"]).bounded(OffsetsInitializer::latest()));
    enumerator.discovered((0..2).map(|partition| split("a", partition, 0)).collect()).unwrap();
    let readers = [0, 1, 2];
    let assigned = assign(&mut enumerator, &readers);
    assert_eq!(assigned.iter().map(|assigned| assigned.splits.len()).sum::<usize>(), 2);
    assert!(assign(&mut enumerator, &readers).iter().all(|assigned| assigned.no_more));
    assert!(enumerator.discovery().is_none(), "its partitions are those of the first look");
}

#[test]
fn a_snapshot_goes_on_with_other_readers_and_other_topics() {
    let mut before = enumerator(source(&["a", "b"]));
    before.discovered(vec![split("a", 0, 0), split("a", 1, 0), split("b", 0, 0)]).unwrap();
    let given = before.assign(&ReaderInfo::new(0, true, &[0, 1])).unwrap().splits;
    let state = before.snapshot().unwrap();

    let mut after = enumerator(source(&["a"]));
    after.restore(&state).unwrap();
    let mut read: Vec<_> = given.into_iter().map(|split| KafkaSplit { next: 7, ..split }).collect();
    read.push(KafkaSplit { stop: Some(3), ..split("a", 9, 3) });
    after.take_back(read).unwrap();
    let mut splits = after.assign(&ReaderInfo::new(0, true, &[0])).unwrap().splits;
    splits.sort_by_key(|split| split.partition.clone());
    assert_eq!(
        splits.iter().map(|split| split.partition.clone()).collect::<Vec<_>>(),
        [("a", 0).into(), ("a", 1).into()]
    );
    assert!(splits.iter().any(|split| split.next == 7) && splits.iter().any(|split| split.next == 0));
    assert!(after.restore(&[VERSION + 1]).unwrap_err().to_string().contains("later version"));
}

#[test]
fn a_restored_source_looks_again_unless_it_is_bounded_and_unchanged() {
    let mut before = enumerator(source(&["a"]));
    before.discovered(vec![split("a", 0, 0)]).unwrap();
    let looks = |builder| {
        let mut after = enumerator(builder);
        after.restore(&before.snapshot().unwrap()).unwrap();
        after.discovery().is_some()
    };
    assert!(looks(source(&["a"]).partition_discovery_interval(Duration::ZERO)));
    assert!(looks(source(&["a", "b"]).bounded(OffsetsInitializer::latest())));
    assert!(!looks(source(&["a"]).bounded(OffsetsInitializer::latest())));
}

#[test]
fn partitions_are_looked_for_as_configured() {
    let looks = |builder| enumerator(builder).goes_on;
    assert!(looks(source(&["a"])));
    assert!(!looks(source(&["a"]).partition_discovery_interval(Duration::ZERO)));
    assert!(!looks(source(&["a"]).property("partition.discovery.interval.ms", "-1")));
    assert!(!looks(source(&["a"]).bounded(OffsetsInitializer::latest())));
}

#[test]
fn what_the_source_leaves_in_checkpoints_is_read_for_ever() {
    // The engine adds the last field to the items of the first version.
    let first = KafkaSplit { stop: Some(5000), ..split("orders", 3, 4711) };
    assert_eq!(decode_value::<KafkaSplit>(&[frozen::stored("split.v1"), vec![0]].concat()).unwrap(), first);
    check_item("split-with-id", &KafkaSplit { topic_id: Some(TopicId { cluster: 7, topic: 9 }), ..first });
    let mut enumerator = enumerator(source(&["orders"]));
    let sample = frozen::stored("enumerator.v1");
    enumerator.restore(&sample).unwrap();
    let seen = [("orders", 0).into(), ("orders", 3).into()].into();
    assert_eq!(enumerator.state, State { is_begun: true, seen, waiting: vec![split("orders", 3, -1)] });
    assert_eq!(enumerator.snapshot().unwrap(), sample);
}
