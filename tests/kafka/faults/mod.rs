//! Exactly once from topic to topic under faults. A job runs in a multi-process cluster while executors,
//! workers and brokers are killed, broker connections are cut or stalled, processes are killed at chosen
//! checkpoint steps, and the job is rescaled. At the end, a `read_committed` consumer finds every expected
//! message once.
//!
//! `FLOTT_CHAOS="FAULTS SEED WORKERS"` makes it longer, and `FLOTT_CHAOS_BROKERS` adds brokers
//! (`scripts/chaos.sh --kafka`).

mod lanes;

use std::collections::HashMap;
use std::time::{Duration, Instant};

use flott_connector_kit::{Proxy, Server};
use lanes::Lanes;
use rdkafka::admin::{NewTopic, TopicReplication};

use crate::chaos_support::faults::{Faults, POINTS};
use crate::chaos_support::runs::{Plan, Random, kill_at, kill_worker, restart_coordinator, said};
use crate::chaos_support::{LANES, Verdict, get, record, submit_program};
use crate::cluster_support::{Cluster, kill};
use crate::kafka::support::fresh;
use crate::process::{example_text, run};
use crate::servers::kafka::{Brokers, brokers_to_kill};

/// How long the job may make no progress, allowing for a busy machine and a broker restart.
const PATIENCE: Duration = Duration::from_secs(300);
/// How long to wait for a fault point to be hit before trying another.
const PASSAGE: Duration = Duration::from_secs(15);
/// Polling interval.
const LOOK: Duration = Duration::from_millis(50);
/// Slots per worker.
const SLOTS: u64 = 2;
/// Copies of a partition, if there are that many brokers. When two brokers are killed, some partitions have no
/// leader while transactions can still end.
const REPLICAS: usize = 2;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Executor,
    Worker,
    /// Kills one broker, or up to [`REPLICAS`]. The following faults overlap the downtime.
    Broker,
    /// All broker connections break, and new ones fail for a while.
    Cut,
    /// Connections stay open but stall, then resume or break.
    Hold,
    /// Kills a process at a checkpoint step.
    Point,
    Rescale,
}

/// Injected in random order, repeatedly.
const DOZEN: [Fault; 12] = [
    Fault::Executor,
    Fault::Executor,
    Fault::Executor,
    Fault::Worker,
    Fault::Broker,
    Fault::Cut,
    Fault::Cut,
    Fault::Hold,
    Fault::Point,
    Fault::Point,
    Fault::Rescale,
    Fault::Rescale,
];

struct Run<'a> {
    brokers: &'a Brokers,
    lines: Vec<Proxy>,
    cluster: Cluster,
    faults: Faults,
    random: Random,
    job: String,
    workers: u64,
    parallelism: u64,
}

impl Run<'_> {
    #[track_caller]
    fn wait_until(&self, what: &str, mut is_so: impl FnMut() -> bool) {
        let began = Instant::now();
        while !is_so() {
            assert!(began.elapsed() < PATIENCE, "waited in vain until {what}: {}", self.story());
            std::thread::sleep(LOOK);
        }
    }

    /// The coordinator's report on the job.
    fn story(&self) -> String {
        let read = |path: &str| {
            get(&self.cluster, &format!("/jobs/{}{path}", self.job)).unwrap_or_default().to_string()
        };
        format!("{}\n{}\n{}", read(""), read("/checkpoints"), read("/exceptions"))
    }

    /// Waits until all tasks run.
    fn wait_until_running(&self) {
        self.wait_until("the job runs", || {
            restart_coordinator(&self.cluster);
            let job = get(&self.cluster, &format!("/jobs/{}", self.job)).unwrap_or_default();
            let vertices = job["vertices"].as_array().cloned().unwrap_or_default();
            assert!(job["state"] != "FAILED", "{}", self.story());
            job["state"] == "RUNNING"
                && vertices.iter().all(|vertex| vertex["tasks"]["RUNNING"] == vertex["parallelism"])
        });
    }

    /// Injects a fault and returns its description.
    fn strike(&mut self, fault: Fault) -> String {
        match fault {
            Fault::Executor => {
                self.wait_until("there is an executor", || !self.cluster.executors().is_empty());
                let executors = self.cluster.executors();
                // The executor may have exited meanwhile.
                if !executors.is_empty() {
                    kill(self.random.one_of(&executors));
                }
                "executor killed".into()
            }
            Fault::Worker => {
                kill_worker(&self.cluster, self.random.below(self.workers) + 1);
                "worker killed".into()
            }
            Fault::Broker => {
                self.brokers.wait_until_up();
                let mut victims: Vec<usize> = (0..self.brokers.all.len()).collect();
                if victims.len() > 1 {
                    self.random.shuffle(&mut victims);
                    victims.truncate(1 + self.random.below(REPLICAS as u64) as usize);
                }
                victims.iter().for_each(|victim| self.brokers.all[*victim].kill());
                format!("brokers {victims:?} killed")
            }
            Fault::Cut => {
                let away = Duration::from_millis(self.random.below(2000));
                self.lines.iter_mut().for_each(Proxy::take_away);
                std::thread::sleep(away);
                self.lines.iter_mut().for_each(Proxy::give_back);
                format!("connections cut for {away:?}")
            }
            Fault::Hold => {
                let held = Duration::from_millis(500 + self.random.below(3000));
                let breaks = self.random.below(2) == 0;
                self.lines.iter().for_each(|line| line.hold(true));
                std::thread::sleep(held);
                if breaks {
                    self.lines.iter_mut().for_each(Proxy::take_away);
                    self.lines.iter_mut().for_each(Proxy::give_back);
                }
                self.lines.iter().for_each(|line| line.hold(false));
                format!("connections held up for {held:?}{}", if breaks { ", then broken" } else { "" })
            }
            Fault::Point => self.kill_at_a_point(),
            Fault::Rescale => self.rescale(),
        }
    }

    fn kill_at_a_point(&mut self) -> String {
        let points: Vec<&str> = POINTS.iter().copied().filter(|line| !is_of_files(line)).collect();
        let began = Instant::now();
        loop {
            let line = self.random.one_of(&points);
            if kill_at(&self.cluster, &self.faults, line, PASSAGE) {
                return format!("killed at {line}");
            }
            assert!(began.elapsed() < PATIENCE, "no checkpoint is taken: {}", self.story());
        }
    }

    /// Another fault may interfere: the broker may still be down.
    fn rescale(&mut self) -> String {
        let others: Vec<u64> =
            (1..=self.workers * SLOTS).filter(|number| *number != self.parallelism).collect();
        let began = Instant::now();
        loop {
            self.wait_until_running();
            let wanted = self.random.one_of(&others);
            let number = wanted.to_string();
            let arguments = ["rescale", &self.job, "-p", &number, "--timeout", "90 s"];
            if said(&run(&mut self.cluster.flott(&arguments))) {
                let before = std::mem::replace(&mut self.parallelism, wanted);
                return format!("rescaled from {before} to {wanted} tasks");
            }
            assert!(began.elapsed() < PATIENCE, "it cannot be rescaled: {}", self.story());
            std::thread::sleep(Duration::from_secs(1));
        }
    }

    /// Waits until completed checkpoints cover the whole input topic, then ends the job. Returns the message
    /// count per lane.
    fn finish(&self, from: &str) -> Vec<i64> {
        self.brokers.wait_until_up();
        restart_coordinator(&self.cluster);
        let (ends, mut read, mut last) = (self.brokers.ends(from), Vec::new(), Instant::now());
        while read != ends {
            let now = self.brokers.committed(from, from);
            if now != read {
                (read, last) = (now, Instant::now());
            }
            assert!(last.elapsed() < PATIENCE, "it stands still at {read:?} of {ends:?}: {}", self.story());
            std::thread::sleep(LOOK);
        }
        // The injected write errors can hit the savepoint too. The job then goes on.
        self.wait_until("the job stops", || {
            self.wait_until_running();
            let ended = run(&mut self.cluster.flott(&["stop", &self.job]));
            let is_stopped = ended.code == Some(0);
            assert!(is_stopped || ended.stderr.contains("Input/output error"), "{ended:?}");
            is_stopped
        });
        ends
    }
}

/// Whether a line names steps of the file sink.
fn is_of_files(line: &str) -> bool {
    ["sink.sync", "sink.rename"].iter().any(|point| line.contains(point))
}

#[test]
fn whoever_reads_what_is_committed_sees_each_record_once_whatever_fails() {
    let count = std::env::var("FLOTT_CHAOS_BROKERS").map_or(1, |count| count.parse().expect("a number"));
    let Some(brokers) = brokers_to_kill(count) else { return };
    let plan = Plan::or("12 7 2");
    let (from, to) = (fresh("numbers"), fresh("lines"));
    for topic in [&from, &to] {
        let replicas = TopicReplication::Fixed(REPLICAS.min(count) as i32);
        brokers.create_as(&NewTopic::new(topic, LANES as i32, replicas));
    }
    let lanes = Lanes::start(&brokers, &from, LANES as i32);
    let faults = Faults::new();
    // Throughout the run, some checkpoint files fail to be stored.
    let environment = faults.environment_with(plan.seed, "executor/storage.half=eio:0.01");
    let cluster = Cluster::start_with(plan.workers as usize, environment);
    let folder = tempfile::tempdir().unwrap();
    let settings = [
        "execution.checkpointing.interval=300 ms",
        "execution.checkpointing.tolerable-failed-checkpoints=1000",
    ];
    let detours: Vec<_> = brokers.all.iter().map(|broker| broker.detour()).collect();
    let lines = detours.iter().map(|detour| detour.open()).collect();
    let servers = detours.iter().map(|detour| detour.address()).collect::<Vec<_>>().join(",");
    let program = [&example_text("test_job"), "kafka-checker", &servers, &from, &to];
    let job = submit_program(&cluster, folder.path(), &settings, &[], &program);
    let (workers, parallelism) = (plan.workers, 2);
    let mut run = Run {
        brokers: &brokers,
        lines,
        cluster,
        faults,
        random: Random(plan.seed),
        job,
        workers,
        parallelism,
    };
    run.wait_until_running();
    let (started, mut order) = (Instant::now(), Vec::new());
    for number in 1..=plan.faults {
        if order.is_empty() {
            order = DOZEN.to_vec();
            run.random.shuffle(&mut order);
        }
        std::thread::sleep(Duration::from_millis(200 + run.random.below(1300)));
        let what = order.pop().map(|fault| run.strike(fault)).unwrap_or_default();
        eprintln!("{:.1} s: fault {number} of {}: {what}", started.elapsed().as_secs_f64(), plan.faults);
    }
    lanes.stop();
    let ends = run.finish(&from);
    let mut lines: HashMap<String, u64> = HashMap::new();
    for message in brokers.stored(&to, "read_committed") {
        *lines.entry(message.value.unwrap_or_default()).or_default() += 1;
    }
    let wanted =
        (0..).zip(ends).flat_map(|(lane, end)| (0..end as u64).map(move |index| record(lane, index)));
    let mut verdict = Verdict::default();
    verdict.check(lines, wanted);
    verdict.passes(plan.faults);
    run.cluster.stop();
}
