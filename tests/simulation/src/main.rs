//! Deterministic simulation of a cluster; see the README beside this folder.
//!
//! * `chance`: the one source of randomness; `process`, `network`, `disk`, `storage`: the simulated machines
//! * `coordinator`, `worker`: the real code on them; `executor`: a model of tasks
//! * `scenario`, `faults`: what happens; `invariants`: what must hold
//! * `takeover`: a change of leader at the design size

mod chance;
mod coordinator;
mod disk;
mod executor;
mod faults;
mod invariants;
mod jobs;
mod network;
mod process;
mod scenario;
mod storage;
mod takeover;
mod trace;
mod worker;
mod world;

use std::process::{Command, ExitCode, Output};
use std::sync::atomic::{AtomicU64, Ordering};

use clap::Parser;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// One seed in so many runs twice, and must give the same trace.
const REPLAYED: u64 = 16;

/// Simulates a cluster under faults, and checks its invariants.
#[derive(Parser)]
#[command(name = "scripts/simulate.sh")]
struct Arguments {
    /// How many seeds to run [default: 100]
    #[arg(long, value_name = "N")]
    seeds: Option<u64>,

    /// The first seed. Without --seeds it runs alone and prints its trace; RUST_LOG adds the logs of the processes
    #[arg(long, value_name = "S")]
    seed: Option<u64>,

    /// Seeds that run at once [default: number of cores]
    #[arg(long, value_name = "N")]
    jobs: Option<std::num::NonZeroUsize>,

    /// Measures how a new leader takes over 1,000 workers and 100,000 subtasks
    #[arg(long, exclusive = true)]
    takeover: bool,
}

fn main() -> ExitCode {
    let Arguments { seeds, seed, jobs, takeover } = Arguments::parse();
    match (seeds, seed) {
        _ if takeover => takeover::measure(),
        (None, Some(seed)) => scenario::play(seed),
        _ => {
            let jobs = jobs.or(std::thread::available_parallelism().ok()).map_or(1, usize::from);
            return sweep(seed.unwrap_or(0), seeds.unwrap_or(100), jobs);
        }
    }
    ExitCode::SUCCESS
}

/// A seed has a process of its own, since libraries count in statics.
fn run(seed: u64) -> Output {
    let mut command = Command::new("/proc/self/exe");
    command
        .args(["--seed", &seed.to_string()])
        .env_remove("RUST_LOG")
        .output()
        .expect("this program can start itself")
}

fn sweep(first: u64, count: u64, jobs: usize) -> ExitCode {
    let [next, failed, faults, checkpoints] = [const { AtomicU64::new(0) }; 4];
    let work = || {
        while let index = next.fetch_add(1, Ordering::Relaxed)
            && index < count
        {
            let seed = first.wrapping_add(index);
            let output = run(seed);
            let trace = String::from_utf8_lossy(&output.stdout);
            faults.fetch_add(trace.matches(" fault: ").count() as u64, Ordering::Relaxed);
            checkpoints.fetch_add(trace.matches(" completed checkpoint ").count() as u64, Ordering::Relaxed);
            let failure = match output.status.success() {
                false => format!("{} ({})", String::from_utf8_lossy(&output.stderr).trim(), output.status),
                true if seed.is_multiple_of(REPLAYED) && run(seed).stdout != output.stdout => {
                    "it is not deterministic".into()
                }
                true => continue,
            };
            failed.fetch_add(1, Ordering::Relaxed);
            println!("seed {seed}: {failure}\n  replay: scripts/simulate.sh --seed {seed}");
        }
    };
    std::thread::scope(|scope| (0..jobs).for_each(|_| drop(scope.spawn(work))));
    println!("seeds={count} faults={faults:?} checkpoints={checkpoints:?} failed={failed:?}");
    if failed.into_inner() == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
