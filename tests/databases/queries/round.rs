//! One job with many queries, from its first rows through faults to the verdict.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::history;
use super::query::Query;
use super::reads::{self, Reads, Verdict};
use crate::chaos_support::get;
use crate::chaos_support::runs::{Random, kill_worker, said};
use crate::cluster_support::{Cluster, kill};
use crate::kafka::support::Broker;
use crate::process::{pause, run};
use crate::servers::database::{Database, Product};

/// How long the job may make no progress, allowing for a busy machine.
const PATIENCE: Duration = Duration::from_secs(120);
const TABLES: [(&str, &str); 3] =
    [("t", "g BIGINT, v BIGINT"), ("u", "g BIGINT, v BIGINT"), ("clock", "n BIGINT")];
/// One is added to the defaults in each round.
const STRAINS: [&str; 4] = [
    "",
    "SET 'table.exec.batch-size' = '3';",
    "SET 'state.backend.rocksdb.memory.fixed-per-slot' = '1 mb';",
    "SET 'execution.buffer-timeout.interval' = '0 ms';",
];

pub struct Stage<'a> {
    pub cluster: &'a Cluster,
    pub workers: u64,
    pub product: Product,
    /// If given, the changes pass through its topics, which know no transactions. Only the end is judged then.
    pub broker: Option<&'a Broker>,
    pub faults: u64,
}

/// Ends the threads of a round, also when it fails.
struct Ending<'a>(&'a AtomicBool);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Stage<'_> {
    pub fn play(&self, queries: &[Query], seed: u64) -> Verdict {
        let [source, target, oracle] = [(); 3].map(|()| self.product.database().expect("the server runs"));
        history::create_tables(&source, seed);
        history::create_tables(&oracle, seed);
        let jobs = Vec::from_iter(
            self.scripts(&source, &target, queries, seed).iter().map(|text| self.submit(text)),
        );
        let (is_written, is_read, shown) =
            (AtomicBool::new(false), AtomicBool::new(false), AtomicUsize::new(0));
        let (history, reads) = std::thread::scope(|scope| {
            let (writing, reading) = (Ending(&is_written), Ending(&is_read));
            let writer = scope.spawn(|| history::write(&source, seed, &shown, &is_written));
            let reader = scope.spawn(|| Reads::collect(&target, queries.len(), &shown, &is_read));
            let mut random = Random(seed);
            for _ in 0..self.faults {
                self.wait_for_progress(&jobs, &shown, usize::MAX);
                std::thread::sleep(Duration::from_millis(300 + random.below(1200)));
                self.strike(&jobs, &mut random);
            }
            // What a failed attempt has written may no longer be true when the next one reads.
            std::thread::sleep(Duration::from_millis(500));
            drop(writing);
            let history = writer.join().unwrap();
            while shown.load(Ordering::Relaxed) < history.len() {
                self.wait_for_progress(&jobs, &shown, history.len());
            }
            drop(reading);
            (history, reader.join().unwrap())
        });
        let wanted = reads::truth(&mut source.session(), queries);
        let (mut session, arrived) = (target.session(), Instant::now());
        let mut found = reads::read(&target, &mut session, queries.len()).1;
        // Topics, and sinks that are written at once, do not arrive together.
        while found != wanted && arrived.elapsed() < PATIENCE {
            pause(arrived);
            found = reads::read(&target, &mut session, queries.len()).1;
        }
        self.end(&jobs, &source);
        let mut verdict = Verdict::default();
        if self.broker.is_none() {
            verdict = Verdict { backward: reads.backward, ..reads.judge(&oracle, &history, queries) };
        }
        verdict.wrong = verdict.compare("at the end", &found, &wanted);
        verdict
    }

    /// Creates the sinks and topics, and returns the jobs that fill them.
    fn scripts(&self, source: &Database, target: &Database, queries: &[Query], seed: u64) -> Vec<String> {
        let declare = |name: &str, columns: &str, options: &str| {
            format!("CREATE TABLE {name} (id BIGINT PRIMARY KEY NOT ENFORCED, {columns}) WITH ({options});\n")
        };
        let (mut tables, mut relayed, mut relays) = (String::new(), String::new(), String::new());
        for (name, columns) in TABLES {
            let has_old_rows = name != "u" || self.product != Product::Postgres;
            let capture = source.cdc(name) + if has_old_rows { "" } else { ", 'changelog-mode' = 'upsert'" };
            let Some(broker) = self.broker else {
                tables += &declare(name, columns, &capture);
                continue;
            };
            let topic = format!(
                "'connector' = 'upsert-kafka', 'topic' = '{}', 'properties.bootstrap.servers' = '{}',
                 'key.format' = 'json', 'value.format' = 'json'",
                broker.topic(name, 3),
                broker.address
            );
            tables += &declare(name, columns, &topic);
            relayed += &declare(&format!("{name}_log"), columns, &capture);
            relays += &format!("INSERT INTO {name} SELECT * FROM {name}_log;");
        }
        let relay = self.broker.map(|_| format!("{tables}{relayed}EXECUTE STATEMENT SET BEGIN {relays} END"));
        let seen = ("seen".to_string(), "SELECT id, COUNT(*), MAX(n) FROM clock GROUP BY id".to_string());
        let sinks =
            queries.iter().enumerate().map(|(at, query)| (format!("q{at}"), query.sql())).chain([seen]);
        let (mut created, mut inserts) = (String::new(), String::new());
        for (name, query) in sinks {
            created += &format!("CREATE TABLE {name} (k BIGINT PRIMARY KEY, a BIGINT, b BIGINT);");
            let options = target.jdbc(&name);
            tables += &format!(
                "CREATE TABLE {name} (k BIGINT PRIMARY KEY NOT ENFORCED, a BIGINT, b BIGINT) WITH ({options});\n"
            );
            inserts += &format!("INSERT INTO {name} {query};\n");
        }
        target.run(&created);
        let strain = STRAINS[seed as usize % STRAINS.len()];
        relay
            .into_iter()
            .chain([format!("{strain}{tables}EXECUTE STATEMENT SET BEGIN {inserts} END")])
            .collect()
    }

    fn submit(&self, script: &str) -> String {
        let settings = std::env::var("FLOTT_CHAOS_SETTINGS").unwrap_or_default();
        let ids =
            || Vec::from_iter(self.cluster.jobs().iter().map(|job| job["jid"].as_str().unwrap().to_string()));
        let before = ids();
        run(&mut self.cluster.flott(&["sql", "-d", "-p", "3", "-e", &(settings + script)])).succeeded();
        ids().into_iter().find(|id| !before.contains(id)).expect("the job is listed")
    }

    fn get(&self, job: &str, path: &str) -> Value {
        get(self.cluster, &format!("/jobs/{job}{path}")).unwrap_or_default()
    }

    #[track_caller]
    fn wait_until(&self, jobs: &[String], what: &str, mut is_so: impl FnMut() -> bool) {
        let began = Instant::now();
        while !is_so() {
            if began.elapsed() > PATIENCE {
                let story = |job: &String| {
                    let failures = self.get(job, "/exceptions")["exceptionHistory"]["entries"].to_string();
                    let (state, checkpoints) = (self.get(job, ""), self.get(job, "/checkpoints"));
                    format!("\n{} {} {failures:.3000}", state["state"], checkpoints["counts"])
                };
                panic!("waited in vain until {what}:{}", String::from_iter(jobs.iter().map(story)));
            }
            pause(began);
        }
    }

    /// Waits until the sinks show a later commit, or the last.
    fn wait_for_progress(&self, jobs: &[String], shown: &AtomicUsize, last: usize) {
        let next = last.min(shown.load(Ordering::Relaxed) + 1);
        self.wait_until(jobs, &format!("commit {next} arrives"), || shown.load(Ordering::Relaxed) >= next);
    }

    fn strike(&self, jobs: &[String], random: &mut Random) {
        match random.below(4) {
            0 => kill_worker(self.cluster, random.below(self.workers) + 1),
            1 => {
                let (job, tasks) = (&jobs[random.below(jobs.len() as u64) as usize], 2 + random.below(3));
                said(&run(&mut self.cluster.flott(&[
                    "rescale",
                    job,
                    "-p",
                    &tasks.to_string(),
                    "--timeout",
                    "90 s",
                ])));
            }
            _ => {
                let mut executors = Vec::new();
                self.wait_until(jobs, "there is an executor", || {
                    executors = self.cluster.executors();
                    !executors.is_empty()
                });
                kill(random.one_of(&executors));
            }
        }
    }

    fn end(&self, jobs: &[String], source: &Database) {
        for job in jobs {
            run(&mut self.cluster.flott(&["cancel", job])).succeeded();
        }
        if self.product == Product::Postgres {
            let drop = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = current_database()";
            self.wait_until(jobs, "the slot is free", || source.try_rows(drop).is_ok());
        }
    }
}
