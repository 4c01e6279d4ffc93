//! Jobs that follow their slots and their load, and checkpoints under backpressure.

mod adaptive;
pub mod load;
mod order;
mod single_tasks;

use crate::chaos_support::await_answer;
use crate::cluster_support::Cluster;

/// Waits until the job runs with an accepted highest parallelism.
#[track_caller]
fn await_parallelism(cluster: &Cluster, job: &str, accepts: impl Fn(u64) -> bool) {
    await_answer(cluster, job, "", |job| {
        let has_started = |one: &serde_json::Value| one["status"] == "RUNNING" || one["status"] == "FINISHED";
        let vertices = job["vertices"]
            .as_array()
            .filter(|all| job["state"] == "RUNNING" && all.iter().all(has_started))?;
        vertices
            .iter()
            .filter_map(|vertex| vertex["parallelism"].as_u64())
            .max()
            .filter(|most| accepts(*most))
    });
}
