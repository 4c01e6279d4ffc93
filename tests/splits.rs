//! Sources whose enumerator assigns splits: partitions appear while others are read, readers come and go, and watermarks are kept per split.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use flott::EmbeddedOptions;
use flott::connectors::collect::Collected;
use flott::connectors::file_sink::FileSink;
use flott::dataflow::program::Program;
use flott::internal::coordinator::JobOutcome;
use flott::prelude::*;
use flott::schema::ids::JobId;
use flott::schema::job::JobSettings;

use crate::log_support::cluster::Cluster;
use crate::log_support::{Log, until};

/// Records of each partition.
const LENGTH: u64 = 2_000;

fn append(log: &Log, partition: u64, from: u64, to: u64) {
    log.append(partition as usize, (from..to).map(|n| (partition * LENGTH + n, n as i64)));
}

fn all_of(partitions: u64) -> Vec<u64> {
    (0..partitions * LENGTH).collect()
}

/// A job that reads the log into `read` with `parallelism` readers.
fn reading(log: &Log, parallelism: u32, read: &Collected<u64>) -> Program {
    let env = StreamEnv::new();
    env.set_parallelism(parallelism).set_max_parallelism(12);
    let records = env.from_source(log.clone(), WatermarkStrategy::monotonous(), "log").uid("log");
    records.collect_into(read);
    env.compile("reading").unwrap()
}

#[test]
fn partitions_change_hands_when_there_are_more_readers_or_fewer_and_each_record_is_read_once() {
    let folder = tempfile::tempdir().unwrap();
    let (log, read) = (Log::default(), Collected::new());
    actix::System::new().block_on(async {
        let mut cluster = Cluster::start(folder.path(), 6).await;
        let (first, second) = (JobId(1), JobId(2));
        (0..4).for_each(|partition| append(&log, partition, 0, 1_000));
        cluster.submit(first, reading(&log, 2, &read), None).await;
        log.until_read(4_000, &[2, 2]).await;
        // Two more partitions appear; the readers keep reading the others.
        (4..6).for_each(|partition| append(&log, partition, 0, 1_000));
        log.until_read(6_000, &[3, 3]).await;
        (0..6).for_each(|partition| append(&log, partition, 1_000, 1_500));
        let savepoint = cluster.stop(first, &folder.path().join("savepoints")).await;

        log.forget_shares();
        cluster.submit(second, reading(&log, 3, &read), Some(savepoint)).await;
        log.until_read(9_000, &[2, 2, 2]).await;
        assert_eq!(log.committed().len(), 6, "the first job was told of the savepoint it stopped with");
        log.forget_shares();
        (0..6).for_each(|partition| append(&log, partition, 1_500, LENGTH));
        cluster.rescale(second, 1).await;
        log.until_read(6 * LENGTH, &[6]).await;
        log.close();
        assert_eq!(cluster.end_of(second).await, JobOutcome::Finished);
        cluster.handle.stop().await.unwrap();
    });
    let mut read = read.take();
    read.sort();
    assert_eq!(read, all_of(6));
}

fn committed_lines(folder: &Path) -> BTreeMap<u64, u32> {
    let mut lines = BTreeMap::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        for line in std::fs::read_to_string(entry.unwrap().path()).unwrap().lines() {
            *lines.entry(line.parse().unwrap()).or_default() += 1;
        }
    }
    lines
}

#[test]
fn partitions_that_appear_between_failures_are_read_once_and_positions_are_told_with_checkpoints() {
    let folder = tempfile::tempdir().unwrap();
    let log = Log::default();
    (0..3).for_each(|partition| append(&log, partition, 0, LENGTH / 2));
    let env = StreamEnv::new();
    env.set_parallelism(2).enable_checkpointing(Duration::from_millis(20));
    env.set("execution.checkpointing.dir", &folder.path().join("checkpoints").display().to_string());
    env.set("restart-strategy.type", "fixed-delay").set("restart-strategy.fixed-delay.attempts", "10");
    env.set("restart-strategy.fixed-delay.delay", "1 ms");
    let failures: Arc<[AtomicU64]> =
        [LENGTH / 2 + 7, 3 * LENGTH + 500, 4 * LENGTH + 9].map(AtomicU64::new).into();
    let out = folder.path().join("out");
    env.from_source(log.clone(), WatermarkStrategy::monotonous(), "log")
        .map(move |n| {
            for failure in &*failures {
                if failure.compare_exchange(n, u64::MAX, Ordering::Relaxed, Ordering::Relaxed).is_ok() {
                    panic!("a failure that is wanted, at {n}");
                }
            }
            n
        })
        .sink_to(FileSink::lines(&out), "files");
    let settings = JobSettings::from_configuration(&env.options().configuration).unwrap();
    let server = log.clone();
    let writer = std::thread::spawn(move || {
        let is_committed = |partition, offset| server.committed().get(&partition) >= Some(&offset);
        until("positions are committed", || (0..3).all(|partition| is_committed(partition, LENGTH / 2)));
        (0..3).for_each(|partition| append(&server, partition, LENGTH / 2, LENGTH));
        append(&server, 3, 0, LENGTH);
        until("a new partition is read", || is_committed(3, LENGTH));
        append(&server, 4, 0, LENGTH);
        until("another one is read", || is_committed(4, LENGTH));
        server.close();
    });
    env.execute_with("reading", EmbeddedOptions { settings, ..EmbeddedOptions::default() }).unwrap();
    writer.join().unwrap();
    assert_eq!(committed_lines(&out), all_of(5).into_iter().map(|n| (n, 1)).collect());
    assert_eq!(log.committed(), (0..5).map(|partition| (partition, LENGTH)).collect());
}

/// Counts records per partition in one-second windows.
fn counting(log: &Log, strategy: WatermarkStrategy<u64>, sums: &Collected<(u64, u64)>) -> Program {
    counting_in(&StreamEnv::new(), log, strategy, sums)
}

fn counting_in(
    env: &StreamEnv,
    log: &Log,
    strategy: WatermarkStrategy<u64>,
    sums: &Collected<(u64, u64)>,
) -> Program {
    env.set_auto_watermark_interval(5);
    env.from_source(log.clone(), strategy, "log")
        .map(|n| (n / LENGTH, 1))
        .key_by(|(partition, _)| *partition)
        .window(TumblingEventTimeWindows::of(Duration::from_secs(1)))
        .sum(|(_, one)| one)
        .collect_into(sums);
    env.compile("counting").unwrap()
}

fn run(program: Program) -> std::thread::JoinHandle<flott::Result<flott::JobResult>> {
    std::thread::spawn(move || flott::EmbeddedCluster::new(EmbeddedOptions::default()).run(program))
}

#[test]
fn a_partition_that_is_read_later_is_not_late() {
    read_one_partition_later(&StreamEnv::new());
}

#[test]
fn partitions_have_their_own_watermarks_without_chaining() {
    read_one_partition_later(StreamEnv::new().disable_operator_chaining());
}

fn read_one_partition_later(env: &StreamEnv) {
    let (log, sums) = (Log::default(), Collected::new());
    append(&log, 0, 0, LENGTH);
    log.append(1, []);
    let job = run(counting_in(env, &log, WatermarkStrategy::monotonous(), &sums));
    until("the first is read", || log.read_of(0) == LENGTH);
    // More than the watermark interval.
    std::thread::sleep(Duration::from_millis(50));
    append(&log, 1, 0, LENGTH);
    let fired = std::cell::RefCell::new(Vec::new());
    until("a window fires", || {
        fired.borrow_mut().extend(sums.take());
        !fired.borrow().is_empty()
    });
    log.close();
    job.join().unwrap().unwrap();
    let mut sums = [fired.take(), sums.take()].concat();
    sums.sort();
    assert_eq!(sums, [(0, 1_000), (0, 1_000), (1, 1_000), (1, 1_000)]);
}

#[test]
fn readers_without_partitions_do_not_hold_the_watermark() {
    let (log, sums) = (Log::default(), Collected::new());
    (0..2).for_each(|partition| append(&log, partition, 0, LENGTH));
    let env = StreamEnv::new();
    env.set_parallelism(4);
    let job = run(counting_in(&env, &log, WatermarkStrategy::monotonous(), &sums));
    until("a window fires", || !sums.take().is_empty());
    log.close();
    job.join().unwrap().unwrap();
}

#[test]
fn an_idle_partition_does_not_hold_the_watermark() {
    let (log, sums) = (Log::default(), Collected::new());
    log.append(1, [(LENGTH, 3)]);
    let strategy = WatermarkStrategy::monotonous().with_idleness(Duration::from_millis(100));
    let job = run(counting(&log, strategy, &sums));
    let (mut n, mut fired) = (0, Vec::new());
    until("the idle one begins", || log.read_of(1) == 1);
    while fired.is_empty() {
        assert!(n < LENGTH, "no window fires while a partition is idle");
        append(&log, 0, n, n + 10);
        n += 10;
        std::thread::sleep(Duration::from_millis(5));
        fired = sums.take();
    }
    log.close();
    job.join().unwrap().unwrap();
    fired.extend(sums.take());
    fired.sort();
    assert_eq!(fired.iter().map(|(_, ones)| ones).sum::<u64>(), n + 1, "{fired:?}");
}

#[test]
fn a_partition_that_is_ahead_is_paused_until_the_others_have_followed() {
    let (log, sums) = (Log::default(), Collected::new());
    append(&log, 1, 0, 1);
    let strategy = WatermarkStrategy::monotonous().with_alignment(
        "log",
        Duration::from_millis(300),
        Duration::from_millis(1),
    );
    let job = run(counting(&log, strategy, &sums));
    until("the slow partition begins", || log.read_of(1) == 1);
    append(&log, 0, 0, 400);
    until("the one ahead is paused", || log.is_paused(0));
    let read = log.read_of(0);
    assert!((300..=400).contains(&read), "{read}");
    append(&log, 0, 400, LENGTH);
    std::thread::sleep(Duration::from_millis(50));
    assert_eq!(log.read_of(0), read);
    append(&log, 1, 1, 200);
    until("it goes on", || log.read_of(0) > read);
    append(&log, 1, 200, LENGTH);
    until("both are read", || log.read_of(0) == LENGTH && log.read_of(1) == LENGTH);
    log.close();
    job.join().unwrap().unwrap();
    let mut sums = sums.take();
    sums.sort();
    assert_eq!(sums, [(0, 1_000), (0, 1_000), (1, 1_000), (1, 1_000)]);
}
