//! Transactional sinks on an embedded cluster, with a server that is slow or temporarily unavailable.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use flott::EmbeddedOptions;
use flott::connectors::collect::Collected;
use flott::connectors::generator::Generator;
use flott::dataflow::batch::Batch;
use flott::dataflow::context::OperatorContext;
use flott::dataflow::sink::{
    Async, AsyncCommitter, Commit, CommitResult, Committed, NotCommitted, Sink, SinkWriter,
};
use flott::internal::coordinator::JobOutcome;
use flott::internal::coordinator::machine::{OperationId, Purpose};
use flott::internal::coordinator::service::SnapshotRequest;
use flott::prelude::*;
use flott::schema::ids::JobId;
use flott::schema::job::JobSettings;
use flott::schema::snapshot::{SavepointFormat, SnapshotKind};
use tokio::sync::Semaphore;

use crate::log_support::cluster::Cluster;
use crate::log_support::until;

const DEADLINE: Duration = Duration::from_secs(60);
/// Configures commit retries for a child process; unset otherwise.
const RETRIES: &str = "FLOTT_CONF_SINK_COMMITTER_RETRIES";

/// A server with transactions.
struct Server {
    committed: Mutex<BTreeMap<Vec<u64>, u32>>,
    away: AtomicBool,
    /// Permits for answering commits; further commits wait.
    answers: Semaphore,
    attempts: AtomicU32,
    /// Batches received by writers.
    batches: AtomicU32,
}

impl Server {
    fn new(answers: usize) -> Arc<Self> {
        Arc::new(Server {
            committed: Mutex::default(),
            away: AtomicBool::new(false),
            answers: Semaphore::new(answers),
            attempts: AtomicU32::new(0),
            batches: AtomicU32::new(0),
        })
    }

    /// The records of all transactions. Asserts that each was committed exactly once.
    fn records(&self) -> Vec<u64> {
        let committed = self.committed.lock().unwrap();
        assert!(committed.values().all(|times| *times == 1), "{committed:?}");
        let mut records: Vec<u64> = committed.keys().flatten().copied().collect();
        records.sort_unstable();
        records
    }
}

#[derive(Clone)]
struct Transactions(Arc<Server>);

impl Sink<u64> for Transactions {
    type Committable = Vec<u64>;
    type Writer = Writing;
    type Committer = Async<Client>;

    fn writer(&self, _ctx: &OperatorContext) -> flott::Result<Writing> {
        Ok(Writing(Vec::new(), self.0.clone()))
    }

    fn committer(&self, _ctx: &OperatorContext) -> flott::Result<Async<Client>> {
        Ok(Async::new(Client(self.0.clone())))
    }
}

struct Writing(Vec<u64>, Arc<Server>);

impl SinkWriter<u64> for Writing {
    type Committable = Vec<u64>;

    fn write(&mut self, batch: Batch<u64>) -> flott::Result<()> {
        self.0.extend(batch.records);
        self.1.batches.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn prepare_commit(&mut self, _end_of_input: bool) -> flott::Result<Vec<Vec<u64>>> {
        let written = std::mem::take(&mut self.0);
        Ok(if written.is_empty() { Vec::new() } else { vec![written] })
    }
}

struct Client(Arc<Server>);

impl AsyncCommitter for Client {
    type Committable = Vec<u64>;

    async fn commit(self: Rc<Self>, commit: Commit<Vec<u64>>) -> CommitResult {
        let server = &self.0;
        server.attempts.fetch_add(1, Ordering::Relaxed);
        if server.away.load(Ordering::Relaxed) {
            return Err(NotCommitted::again_later(flott::Error::user("connection refused")));
        }
        server.answers.acquire().await?.forget();
        let mut committed = server.committed.lock().unwrap();
        if committed.contains_key(&commit.committable) {
            return Ok(Committed::AlreadyDone);
        }
        committed.insert(commit.committable, 1);
        Ok(Committed::Done)
    }
}

/// A job that generates numbers at `rate` and checkpoints every 20 ms.
fn numbers(count: u64, rate: f64, settings: &[(&str, &str)]) -> (StreamEnv, DataStream<u64>) {
    let env = StreamEnv::new();
    env.set_parallelism(1).disable_operator_chaining();
    env.enable_checkpointing(Duration::from_millis(20));
    for (key, value) in settings {
        env.set(key, value);
    }
    let numbers = Generator::new(|n| n).count(count).rate_per_second(rate);
    let stream = env.add_source(numbers, "numbers").uid("numbers");
    (env, stream)
}

fn execute(env: &StreamEnv) -> flott::Result<()> {
    let settings = JobSettings::from_configuration(&env.options().configuration)?;
    let options = EmbeddedOptions { settings, slots: Some(1), ..EmbeddedOptions::default() };
    env.execute_with("commits", options).map(drop)
}

#[test]
fn a_commit_that_waits_holds_up_neither_its_task_nor_the_others_of_its_slot() {
    let (env, numbers) = numbers(600, 2_000.0, &[("worker.committer.max-checkpoints", "1000")]);
    let (server, seen) = (Server::new(0), Collected::new());
    numbers.sink_to(Transactions(server.clone()), "transactions").uid("transactions");
    numbers.map(|n| n).collect_into(&seen);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            // The server answers only after all records have reached a sink in the same slot.
            let all = seen.wait_for(600, Duration::from_secs(60));
            assert!(server.records().is_empty());
            server.answers.add_permits(Semaphore::MAX_PERMITS);
            assert!(all, "the slot stands still");
        });
        execute(&env).unwrap();
    });
    assert_eq!(server.records(), (0..600).collect::<Vec<_>>());
}

#[test]
fn the_end_of_the_input_waits_until_a_server_is_back() {
    for checkpoints in [true, false] {
        let server = Server::new(Semaphore::MAX_PERMITS);
        server.away.store(true, Ordering::Relaxed);
        let (env, numbers) = match checkpoints {
            true => numbers(50, 10_000.0, &[]),
            false => {
                let env = StreamEnv::new();
                let stream = env.sequence(0, 49);
                (env, stream)
            }
        };
        numbers.sink_to(Transactions(server.clone()), "transactions").uid("transactions").parallelism(1);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let began = Instant::now();
                while server.attempts.load(Ordering::Relaxed) < 2 {
                    assert!(began.elapsed() < Duration::from_secs(60), "nothing is repeated");
                    std::thread::sleep(Duration::from_millis(5));
                }
                server.away.store(false, Ordering::Relaxed);
            });
            execute(&env).unwrap();
        });
        assert_eq!(server.records(), (0..50).collect::<Vec<_>>(), "with checkpoints: {checkpoints}");
    }
}

#[test]
fn a_server_that_is_away_for_longer_than_a_task_has_patience_loses_and_repeats_nothing() {
    let settings = [
        ("sink.committer.retries", "2"),
        ("worker.committer.retry-delay", "5 ms"),
        ("restart-strategy.type", "fixed-delay"),
        ("restart-strategy.fixed-delay.attempts", "1000"),
        ("restart-strategy.fixed-delay.delay", "1 ms"),
    ];
    let (env, numbers) = numbers(1_000, 2_000.0, &settings);
    let server = Server::new(Semaphore::MAX_PERMITS);
    numbers.sink_to(Transactions(server.clone()), "transactions").uid("transactions");
    std::thread::scope(|scope| {
        scope.spawn(|| {
            std::thread::sleep(Duration::from_millis(150));
            let before = server.attempts.load(Ordering::Relaxed);
            server.away.store(true, Ordering::Relaxed);
            let began = Instant::now();
            // The task has failed twice at least.
            while server.attempts.load(Ordering::Relaxed) < before + 7
                && began.elapsed() < Duration::from_secs(60)
            {
                std::thread::sleep(Duration::from_millis(5));
            }
            server.away.store(false, Ordering::Relaxed);
        });
        execute(&env).unwrap();
    });
    assert_eq!(server.records(), (0..1_000).collect::<Vec<_>>());
}

#[test]
fn a_job_that_ends_early_does_not_wait_for_a_server_for_ever() {
    let (env, numbers) = numbers(u64::MAX, 2_000.0, &[("worker.committer.cancel-timeout", "300 ms")]);
    let server = Server::new(0);
    numbers.sink_to(Transactions(server.clone()), "transactions").uid("transactions");
    let attempts = server.clone();
    let since = Arc::new(Mutex::new(None));
    let failed = since.clone();
    numbers
        .map(move |n| {
            if attempts.attempts.load(Ordering::Relaxed) > 0 {
                failed.lock().unwrap().get_or_insert_with(Instant::now);
                panic!("a failure that is wanted");
            }
            n
        })
        .uid("failing")
        .discard();
    env.set("restart-strategy.type", "none");
    let error = execute(&env).unwrap_err().to_string();
    assert!(error.contains("a failure that is wanted"), "{error}");
    let took = since.lock().unwrap().unwrap().elapsed();
    assert!(took >= Duration::from_millis(300) && took < Duration::from_secs(30), "{took:?}");
    assert!(server.records().is_empty());
}

#[test]
fn a_task_that_fails_gives_its_open_commits_time() {
    for (timeout, commits) in [("30 s", true), ("0 ms", false)] {
        let settings = [("worker.committer.cancel-timeout", timeout), ("restart-strategy.type", "none")];
        let (env, numbers) = numbers(u64::MAX, 2_000.0, &settings);
        env.configure(|options| options.chaining = true);
        let (server, has_failed) = (Server::new(0), Arc::new(AtomicBool::new(false)));
        let (asked, fails) = (server.clone(), has_failed.clone());
        let failing = numbers.map(move |n| {
            if asked.attempts.load(Ordering::Relaxed) > 0 {
                fails.store(true, Ordering::Relaxed);
                panic!("a failure that is wanted");
            }
            n
        });
        failing.sink_to(Transactions(server.clone()), "transactions").uid("transactions");
        let error = std::thread::scope(|scope| {
            scope.spawn(|| {
                until("the task does not fail", || has_failed.load(Ordering::Relaxed));
                std::thread::sleep(Duration::from_millis(100));
                server.answers.add_permits(Semaphore::MAX_PERMITS);
            });
            execute(&env).unwrap_err().to_string()
        });
        assert!(error.contains("a failure that is wanted"), "{error}");
        let records = server.records();
        assert_eq!(!records.is_empty(), commits, "within {timeout}: {records:?}");
        assert_eq!(records, (0..records.len() as u64).collect::<Vec<_>>());
    }
}

#[test]
fn a_job_that_is_stopped_or_drained_ends_when_its_savepoint_is_committed() {
    let job = JobId(1);
    for purpose in [Purpose::Stop, Purpose::Drain] {
        let folder = tempfile::tempdir().unwrap();
        let (env, numbers) = numbers(u64::MAX, 2_000.0, &[]);
        let server = Server::new(0);
        numbers.sink_to(Transactions(server.clone()), "transactions").uid("transactions");
        let program = env.compile("commits").unwrap();
        let is_asked = async |count: &AtomicU32| {
            let wait = async {
                while count.load(Ordering::Relaxed) == 0 {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            };
            tokio::time::timeout(DEADLINE, wait).await.expect("in time");
        };
        actix::System::new().block_on(async {
            let cluster = Cluster::start(folder.path(), 1).await;
            cluster.submit(job, program, None).await;
            is_asked(&server.batches).await;
            // Records flow before the coordinator hears that all tasks run.
            cluster.until(job, |job| job.snapshot_obstacle().is_none()).await;
            let request = SnapshotRequest {
                kind: SnapshotKind::Savepoint(SavepointFormat::Canonical),
                purpose,
                target: Some(folder.path().join("savepoints").display().to_string()),
                parallelism: BTreeMap::new(),
                operation: OperationId(1),
                is_urgent: false,
            };
            cluster.handle.request_snapshot(job, request).await.unwrap();
            // The savepoint is complete, but the server does not respond.
            is_asked(&server.attempts).await;
            let end = tokio::time::timeout(Duration::from_millis(500), cluster.handle.wait(job)).await;
            assert!(end.is_err(), "{purpose:?}: {end:?}");
            assert!(server.records().is_empty());
            server.answers.add_permits(Semaphore::MAX_PERMITS);
            assert_eq!(cluster.end_of(job).await, JobOutcome::Finished);
            cluster.handle.stop().await.unwrap();
        });
        let records = server.records();
        assert!(!records.is_empty(), "{purpose:?}");
        assert_eq!(records, (0..records.len() as u64).collect::<Vec<_>>(), "{purpose:?}");
    }
}

#[test]
fn an_environment_without_options_commits_as_the_process_is_configured() {
    if std::env::var_os(RETRIES).is_none() {
        let name =
            flott_testing::name_of(&an_environment_without_options_commits_as_the_process_is_configured);
        let ended = flott_testing::only(name).env(RETRIES, "0").output().unwrap();
        let said = String::from_utf8_lossy(&ended.stdout);
        assert!(ended.status.success() && said.contains("1 passed"), "{said}");
        return;
    }
    let server = Server::new(0);
    server.away.store(true, Ordering::Relaxed);
    let env = StreamEnv::new();
    let numbers = env.sequence(0, 49);
    numbers.sink_to(Transactions(server.clone()), "transactions").uid("transactions");
    let error = env.execute("commits").unwrap_err().to_string();
    assert!(error.contains("could not commit") && error.contains("connection refused"), "{error}");
    assert_eq!(server.attempts.load(Ordering::Relaxed), 1);
}
