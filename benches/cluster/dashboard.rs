//! Dashboard overhead on a coordinator with 1,000 jobs, one of which runs 10,000 subtasks.

use std::time::Instant;

use serde_json::Value;

use crate::{Cluster, Figure, Result};

const JOBS: usize = 1_000;
const PARALLELISM: usize = 2_000;
const REQUESTS: usize = 200;
/// Polling interval of an open page.
const REFRESH_MS: f64 = 3_000.0;

pub fn measure() -> Result<Vec<Figure>> {
    let cluster = Cluster::start(4, PARALLELISM / 4)?;
    let (job, started) = cluster.client.submit(PARALLELISM, "wide")?;
    cluster.client.until_running(&job, 5 * PARALLELISM as u64, started)?;
    // These jobs wait for slots.
    for _ in 1..JOBS {
        cluster.client.submit(1, "wide")?;
    }
    let job = format!("/jobs/{job}");
    let detail: Value = serde_json::from_str(&cluster.client.get(&job)?)?;
    let vertex = detail["vertices"][1]["id"].as_str().ok_or("a job without vertices")?;
    let of_job = ["", "/figures", "/trends", &format!("/vertices/{vertex}/figures")]
        .map(|part| format!("{job}{part}"));
    let health = job.replace("/jobs/", "/jobs/health?jobs=");
    let views = [
        ("list of 1,000 jobs", ["/overview", "/jobs/overview", "/jobs/health"].map(String::from).to_vec()),
        ("job of 10,000 subtasks", [&of_job[..], &[health]].concat()),
    ];
    let mut figures = Vec::new();
    for (view, paths) in views {
        let before_ms = cpu_ms(&cluster)?;
        let mut slowest: f64 = 0.0;
        for path in &paths {
            slowest = slowest.max(p99_ms(&cluster, path)?);
        }
        let share = (cpu_ms(&cluster)? - before_ms) / REQUESTS as f64 / REFRESH_MS;
        figures.push(Figure::new(format!("{view}: slowest request, p99"), slowest, "ms", 100.0));
        figures.push(Figure::new(format!("{view}: CPU of an open page"), share * 1e3, "‰", 10.0));
    }
    Ok(figures)
}

fn p99_ms(cluster: &Cluster, path: &str) -> Result<f64> {
    let timed = |_| {
        let begun = Instant::now();
        cluster.client.get(path).map(|_| begun.elapsed())
    };
    let mut times = (0..REQUESTS).map(timed).collect::<Result<Vec<_>>>()?;
    times.sort();
    Ok(times[REQUESTS * 99 / 100 - 1].as_secs_f64() * 1e3)
}

/// Total CPU time of the coordinator, including its other work.
fn cpu_ms(cluster: &Cluster) -> Result<f64> {
    let process = std::fs::read_to_string(cluster.folder.join("log/flott-coordinator-1.pid"))?;
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", process.trim()))?;
    let ticks = stat.split(' ').skip(13).take(2).map(|ticks| Ok(ticks.parse::<f64>()? * 10.0));
    ticks.sum()
}
