//! Jobs that follow their slots and their load, and checkpoints under backpressure.

mod adaptive;
mod load;

use crate::chaos_support::await_answer;
use crate::cluster_support::Cluster;

/// Waits until the job runs with an accepted highest parallelism.
#[track_caller]
fn await_parallelism(cluster: &Cluster, job: &str, accepts: impl Fn(u64) -> bool) {
    await_answer(cluster, job, "", |job| {
        let vertices =
            job["vertices"].as_array().filter(|all| all.iter().all(|one| one["status"] == "RUNNING"))?;
        vertices
            .iter()
            .filter_map(|vertex| vertex["parallelism"].as_u64())
            .max()
            .filter(|most| accepts(*most))
    });
}
