//! Starts and finishes the job of `tests/programs/checker.rs` on a cluster, and verifies its output.

pub mod disk;
pub mod faults;
pub mod runs;

use std::collections::HashMap;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::cluster_support::{Cluster, try_http_get_with};
use crate::process::example_text;

/// Maximum numbers per second per lane.
pub const RATE: u64 = 10 * 100;

pub const LANES: u64 = 4;
/// Keys per lane.
pub const KEYS: u64 = 64;
const WINDOW: u64 = 1000;

/// Submits the job with further or other settings. Its files go under `folder`.
pub fn submit(cluster: &Cluster, folder: &Path, settings: &[&str]) -> String {
    submit_with(cluster, folder, settings, &[])
}

/// Like `submit`, restoring from a snapshot.
pub fn submit_from(cluster: &Cluster, folder: &Path, settings: &[&str], from: &str) -> String {
    submit_with(cluster, folder, settings, &["-s", from])
}

fn submit_with(cluster: &Cluster, folder: &Path, settings: &[&str], more: &[&str]) -> String {
    let program = [&example_text("test_job"), "checker", &folder.display().to_string()];
    submit_program(cluster, folder, settings, more, &program)
}

/// Like `submit`, with another program and its arguments.
pub fn submit_program(
    cluster: &Cluster,
    folder: &Path,
    settings: &[&str],
    more: &[&str],
    program: &[&str],
) -> String {
    let checkpoints = format!("execution.checkpointing.dir={}", folder.join("checkpoints").display());
    let savepoints = format!("execution.checkpointing.savepoint-dir={}", folder.join("savepoints").display());
    let usual = [
        &checkpoints,
        &savepoints,
        "restart-strategy.type=fixed-delay",
        "restart-strategy.fixed-delay.attempts=100000",
        "restart-strategy.fixed-delay.delay=50 ms",
    ];
    let mut flags = vec!["-p", "2"];
    flags.extend(usual.iter().chain(settings).flat_map(|setting| ["-D", *setting]));
    flags.extend(more);
    cluster.submit(&flags, program)
}

/// Tells the job to finish and waits for it. Returns the number at which its lanes end.
pub fn finish(cluster: &Cluster, job: &str, folder: &Path, started: Instant) -> u64 {
    let end = (started.elapsed().as_secs() + 2) * RATE;
    // Write atomically: a partial number would parse as a different one.
    std::fs::write(folder.join("end.new"), format!("{end}\n")).unwrap();
    std::fs::rename(folder.join("end.new"), folder.join("end")).unwrap();
    // Allow for replay after faults, and for a busy machine.
    let patience = started.elapsed() * 4 + Duration::from_secs(120);
    loop {
        let jobs = cluster.jobs();
        let found = jobs.iter().find(|known| known["jid"] == job).cloned().unwrap_or_default();
        if found["state"] == "FINISHED" {
            break;
        }
        assert!(found["state"] != "FAILED" && started.elapsed() < patience, "{found}");
        std::thread::sleep(Duration::from_millis(100));
    }
    end
}

/// The coordinator's response, or `None` while no coordinator is available.
pub fn get(cluster: &Cluster, path: &str) -> Option<Value> {
    let settings = cluster.client_settings();
    let token = settings.iter().find_map(|pair| pair.strip_prefix("security.token="));
    let headers = token.map_or_else(String::new, |token| format!("Authorization: Bearer {token}\r\n"));
    let answer =
        cluster.address.split(',').find_map(|address| try_http_get_with(address, path, &headers).ok())?;
    serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()
}

/// Waits until a leader's answer at `/jobs/JOB` and `path` has what `find` looks for.
#[track_caller]
pub fn await_answer<T>(cluster: &Cluster, job: &str, path: &str, find: impl Fn(&Value) -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        let answer = get(cluster, &format!("/jobs/{job}{path}")).unwrap_or_default();
        if let Some(found) = find(&answer) {
            return found;
        }
        let failures = || get(cluster, &format!("/jobs/{job}/exceptions")).unwrap_or_default();
        assert!(began.elapsed() < Duration::from_secs(180), "{answer}\n{}", failures());
        std::thread::sleep(Duration::from_millis(200));
    }
}

#[track_caller]
pub fn await_checkpoint(cluster: &Cluster, job: &str) {
    let completed = |answer: &Value| answer["counts"]["completed"].as_u64();
    let before = await_answer(cluster, job, "/checkpoints", completed);
    await_answer(cluster, job, "/checkpoints", |answer| completed(answer).filter(|now| *now > before));
}

#[track_caller]
pub fn restarts(cluster: &Cluster, job: &str) -> u64 {
    await_answer(cluster, job, "/figures", |figures| figures["restarts"].as_u64())
}

/// Differences between actual and expected output.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    pub expected: u64,
    pub missing: u64,
    pub duplicate: u64,
    /// A sample of the missing or wrong lines.
    pub examples: Vec<String>,
    /// Lines that no correct run writes.
    pub wrong: u64,
}

impl Verdict {
    /// Compares the lines found, and their counts, with the expected lines.
    pub fn check(&mut self, mut found: HashMap<String, u64>, wanted: impl Iterator<Item = String>) {
        for line in wanted {
            self.expected += 1;
            match found.remove(&line) {
                None => {
                    self.missing += 1;
                    if self.missing <= 5 || self.missing.is_multiple_of(100) {
                        self.examples.push(format!("missing: {line}"));
                    }
                }
                Some(count) => self.duplicate += count - 1,
            }
        }
        self.wrong += found.len() as u64;
        self.examples.extend(found.into_keys().take(5).map(|line| format!("wrong: {line}")));
    }

    /// Prints the summary, and fails unless each line occurs exactly once.
    #[track_caller]
    pub fn passes(&self, faults: u64) {
        self.passes_with(faults, "");
    }

    /// Like `passes`, with more text at the end of the summary.
    #[track_caller]
    pub fn passes_with(&self, faults: u64, more: &str) {
        let Verdict { expected, missing, duplicate, .. } = self;
        println!("faults={faults} expected={expected} missing={missing} duplicate={duplicate}{more}");
        assert!(self.missing == 0 && self.duplicate == 0 && self.wrong == 0, "{self:?}");
    }
}

/// Counts the occurrences of each line in a folder's visible files.
fn lines(folder: &Path) -> HashMap<String, u64> {
    let mut found = HashMap::new();
    let Ok(entries) = std::fs::read_dir(folder) else { return found };
    for entry in entries.flatten() {
        let path = entry.path();
        let hidden = entry.file_name().as_encoded_bytes().iter().take(1).any(|first| b"._".contains(first));
        if path.is_file() && !hidden {
            let text = std::fs::read_to_string(&path).unwrap();
            assert!(text.is_empty() || text.ends_with('\n'), "{} is cut short", path.display());
            text.lines().for_each(|line| *found.entry(line.to_string()).or_default() += 1);
        } else if path.is_dir() && !hidden {
            lines(&path).into_iter().for_each(|(line, count)| *found.entry(line).or_default() += count);
        }
    }
    found
}

/// The number of visible files, as a measure of progress.
pub fn visible(folder: &Path) -> usize {
    let names = std::fs::read_dir(folder.join("records")).into_iter().flatten().flatten();
    names.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b".")).count()
}

/// The expected line for a number, with the running count and sum of its key.
pub fn record(lane: u64, index: u64) -> String {
    let (count, key) = (index / KEYS + 1, index % KEYS);
    // key, key + KEYS, ..., index
    format!("{lane} {index} {count} {}", count * key + KEYS * (count * (count - 1) / 2))
}

/// Compares the output of lanes that ended at `end` with the oracle.
pub fn judge(folder: &Path, end: u64) -> Verdict {
    let mut verdict = Verdict::default();
    let records = (0..LANES).flat_map(move |lane| (0..end).map(move |index| record(lane, index)));
    verdict.check(lines(&folder.join("records")), records);
    let window = |lane: u64, start: u64, end: u64| {
        let last = (start + WINDOW).min(end);
        let count = last - start;
        format!("{lane} {start} {count} {}", (start + last - 1) * count / 2)
    };
    let starts = (0..end).step_by(WINDOW as usize);
    let windows = (0..LANES).flat_map(move |lane| starts.clone().map(move |start| window(lane, start, end)));
    verdict.check(lines(&folder.join("windows")), windows);
    verdict
}
