//! Once faults stop, every job runs and completes checkpoints again, and removed coordinators end.

use std::rc::Rc;

use flott_coordinator::machine::ClusterState;

use crate::coordinator::CoordinatorHost;

pub const NAME: &str = "progress once faults stop";

pub fn check(before: &ClusterState, now: &ClusterState) -> Result<(), String> {
    for (before, job) in before.jobs().zip(now.jobs()) {
        let checkpoints = job.checkpoints();
        let is_new = checkpoints.retained().any(|one| one.id > before.checkpoints().last_id());
        if !is_new || job.snapshot_obstacle().is_some() {
            let pending: Vec<u64> = checkpoints.pending().map(|one| one.id).collect();
            return Err(format!(
                "job {} is {}, with {pending:?} pending: {:?}",
                job.id().0,
                job.state().word(),
                job.snapshot_obstacle()
            ));
        }
    }
    Ok(())
}

pub fn check_removed(hosts: &[Rc<CoordinatorHost>]) -> Result<(), String> {
    let removed = hosts
        .iter()
        .find(|host| host.service.borrow().as_ref().is_some_and(|(_, group)| group.is_dismissed()));
    removed.map_or(Ok(()), |host| Err(format!("{} was removed, but still runs", host.address)))
}
