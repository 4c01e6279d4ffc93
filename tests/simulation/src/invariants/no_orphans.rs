//! Once faults stop, workers run exactly the attempts that the leader has placed on them, and keep no ended job.

use std::collections::BTreeSet;
use std::rc::Rc;

use flott_coordinator::machine::ClusterState;

use crate::worker::WorkerHost;

pub const NAME: &str = "no orphaned attempt";

pub fn check(state: &ClusterState, workers: &[Rc<WorkerHost>]) -> Result<(), String> {
    for host in workers {
        let is_here = |worker| {
            state.workers().get(&worker).is_some_and(|record| record.profile().data_address == host.address)
        };
        let open = state.open_jobs().filter_map(|job| state.job(job));
        let placements = open.flat_map(|job| job.placements().map(|placement| (job.id(), placement)));
        let placed: BTreeSet<_> =
            placements.filter(|(_, it)| is_here(it.slot.worker)).map(|(job, it)| (job, it.attempt)).collect();
        let executors = host.executors.borrow();
        if let Some(odd) = placed.symmetric_difference(&executors.tasks.keys().copied().collect()).next() {
            return Err(format!("{} and the leader disagree on {odd:?}", host.address));
        }
        if let Some(ended) = executors.jobs.iter().find(|job| state.open_jobs().all(|open| open != **job)) {
            return Err(format!("{} keeps an executor of job {}, which has ended", host.address, ended.0));
        }
    }
    Ok(())
}
