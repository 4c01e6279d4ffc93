//! The memory of a job whose source never ends, while the sink's server is away.

use std::time::{Duration, Instant};

use flott_connector_kit::Server;

use super::COLUMNS;
use crate::servers::Process;
use crate::servers::sql::{RESTARTS, Script};

const BACKPRESSURE_WAIT: Duration = Duration::from_secs(12);
/// Sinks that write files go on without their server.
const SETTLED: Duration = Duration::from_secs(3);
const FLUSH_WAIT: Duration = Duration::from_secs(10);

/// Stops a server with SIGSTOP, which saves its restart.
pub struct Frozen<'a>(pub &'a Process);

impl Frozen<'_> {
    fn signal(&self, signal: i32) {
        // A server that has been killed has no such file.
        let Ok(text) = std::fs::read_to_string(self.0.data().with_file_name("pid")) else { return };
        let process: i32 = text.split(' ').next().unwrap().parse().unwrap();
        // SAFETY: touches no memory. The server's script has made it the leader of a group of its own.
        unsafe { libc::kill(-process, signal) };
    }
}

impl Server for Frozen<'_> {
    fn take_away(&mut self) {
        self.signal(libc::SIGSTOP);
    }

    fn give_back(&mut self) {
        self.signal(libc::SIGCONT);
    }
}

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        self.give_back();
    }
}

/// Runs `job`, as of a [`Store`](super::Store), on 25 MB of new rows a second, and takes the server away: for two
/// seconds, or for over a minute with `FLOTT_CHAOS`. The job must go on afterwards.
///
/// `growth_max_mib` must allow for all buffers of one task, since a busy machine may fill them late.
#[track_caller]
pub fn memory_stays_flat(job: &str, server: &mut dyn Server, growth_max_mib: u64) {
    // The long form includes the restart after a sink's retries.
    let (filling, absence) = if std::env::var("FLOTT_CHAOS").is_ok() { (5000, 65_000) } else { (500, 2000) };
    let mut script = Script::start(&format!(
        "{RESTARTS} SET 'parallelism.default' = '1';
        SET 'execution.checkpointing.tolerable-failed-checkpoints' = '100000';
        CREATE TEMPORARY TABLE source ({COLUMNS}) WITH ('connector' = 'datagen', 'rows-per-second' = '25000',
          'fields.note.length' = '1000');
        {job}"
    ));
    script.eventually(|script| script.last_checkpoint().is_some(), true);
    server.take_away();
    let (began, mut before) = (Instant::now(), peak_mib(&script, Duration::from_millis(filling)));
    // Held changes reach the sink only after a checkpoint, so its backpressure may come late. A leak would never end.
    let mut grown = Instant::now();
    while began.elapsed() < BACKPRESSURE_WAIT && grown.elapsed() < SETTLED {
        let (busy, since) = (busy_time(&script), Instant::now());
        let later = peak_mib(&script, Duration::from_millis(500));
        if later > before {
            (before, grown) = (later, Instant::now());
        } else if busy_time(&script).saturating_sub(busy) < since.elapsed() / 4 {
            break;
        }
    }
    let mut peak = peak_mib(&script, Duration::from_millis(absence));
    // Held changes go to disk, and each flush needs memory for a while. A leak does not give it back.
    let ended = Instant::now();
    while peak > before + growth_max_mib && ended.elapsed() < FLUSH_WAIT {
        peak = peak_mib(&script, Duration::from_millis(500));
    }
    server.give_back();
    println!("{} away_seconds={} before_mib={before} peak_mib={peak}", super::test_name(), absence / 1000);
    assert!(peak <= before + growth_max_mib, "memory grew from {before} to {peak} MiB: {}", script.stderr());
    script.wait_for_checkpoint();
}

/// For how long the job's threads have run, or have waited for a core.
fn busy_time(script: &Script) -> Duration {
    let threads = std::fs::read_dir(format!("/proc/{}/task", script.id())).unwrap().flatten();
    let times = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("schedstat")).ok());
    Duration::from_nanos(
        times.map(|line| line.split(' ').take(2).map(|ns| ns.parse::<u64>().unwrap()).sum::<u64>()).sum(),
    )
}

/// The most resident memory during this time, without pages of files.
fn peak_mib(script: &Script, time: Duration) -> u64 {
    let (began, mut peak) = (Instant::now(), 0);
    while began.elapsed() < time {
        std::thread::sleep(Duration::from_millis(50));
        let status = std::fs::read_to_string(format!("/proc/{}/status", script.id())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
        let line = line.unwrap_or_else(|| panic!("the job has ended: {}", script.stderr()));
        peak = peak.max(line.split_whitespace().next().unwrap().parse::<u64>().unwrap() >> 10);
    }
    peak
}
