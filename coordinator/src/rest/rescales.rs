//! Rescales that are accepted, and wait while their state is fetched. Kept in the leader's memory, so a change of
//! leader abandons them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use flott_schema::ids::{JobId, VertexId};
use flott_schema::sync::lock;

use crate::machine::{ClusterState, OperationId};
use crate::service::{CoordinatorError, Handle, SnapshotRequest};

/// Maximum requests retained.
const REMEMBERED_MAX: usize = 1_024;
const PAUSE: Duration = Duration::from_millis(100);
/// For the launcher to replace a worker that is lost meanwhile.
const WORKERS_WAIT: Duration = Duration::from_secs(60);

struct Rescale {
    job: JobId,
    request: SnapshotRequest,
    /// `None` while it waits. Once it has begun, the job's record has its result.
    result: Option<Result<(), String>>,
}

/// The requests, the oldest first. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Rescales(Arc<Mutex<VecDeque<Rescale>>>);

impl Rescales {
    /// Repeats the request in the background until the coordinator takes or refuses it.
    pub(super) fn pursue(&self, handle: Handle, job: JobId, request: SnapshotRequest) {
        let operation = request.operation;
        if self.result(job, operation).is_some() {
            return;
        }
        self.supersede(job);
        let mut known = lock(&self.0);
        known.push_back(Rescale { job, request: request.clone(), result: None });
        if known.len() > REMEMBERED_MAX {
            let oldest = known.iter().position(|one| one.result.is_some());
            known.remove(oldest.unwrap_or(0));
        }
        let rescales = self.clone();
        actix_web::rt::spawn(async move {
            let mut had_workers = Instant::now();
            while rescales.result(job, operation) == Some(None) {
                tokio::time::sleep(PAUSE).await;
                match step(&handle, job, &request).await {
                    Err(CoordinatorError::AwaitsState { .. }) => had_workers = Instant::now(),
                    Err(CoordinatorError::AwaitsWorkers { .. }) if had_workers.elapsed() < WORKERS_WAIT => {}
                    result => rescales.end(job, operation, result.map_err(|error| error.to_string())),
                }
            }
        });
    }

    /// Ends the job's waiting request, in favour of a newer one.
    pub(super) fn supersede(&self, job: JobId) {
        for one in lock(&self.0).iter_mut().filter(|one| one.job == job) {
            one.result.get_or_insert_with(|| Err("a newer request has replaced it".into()));
        }
    }

    fn end(&self, job: JobId, operation: OperationId, result: Result<(), String>) {
        if let Some(one) =
            lock(&self.0).iter_mut().find(|one| one.job == job && one.request.operation == operation)
        {
            one.result.get_or_insert(result);
        }
    }

    /// The result of a request; `None` if the request is unknown.
    pub(super) fn result(&self, job: JobId, operation: OperationId) -> Option<Option<Result<(), String>>> {
        let known = lock(&self.0);
        known
            .iter()
            .find(|one| one.job == job && one.request.operation == operation)
            .map(|one| one.result.clone())
    }

    /// The parallelism that the job waits for.
    pub(super) fn coming(&self, job: JobId) -> Option<BTreeMap<VertexId, u32>> {
        let known = lock(&self.0);
        known
            .iter()
            .find(|one| one.job == job && one.result.is_none())
            .map(|one| one.request.parallelism.clone())
    }
}

async fn step(handle: &Handle, job: JobId, request: &SnapshotRequest) -> Result<(), CoordinatorError> {
    // The adaptive scheduler may have been quicker.
    let is_so = || {
        let wanted = request.parallelism.clone();
        handle.read("rescale", move |state: &ClusterState| {
            state.job(job).is_some_and(|record| {
                let has = |(id, tasks): (&VertexId, &u32)| {
                    record.graph().vertex(*id).is_some_and(|one| one.parallelism == *tasks)
                };
                wanted.iter().all(has)
                    || record.checkpoints().closing().is_some_and(|one| one.parallelism == wanted)
            })
        })
    };
    if is_so().await? {
        return Ok(());
    }
    match handle.request_snapshot(job, request.clone()).await {
        Err(CoordinatorError::NotRescaled { .. }) if is_so().await? => Ok(()),
        result => result,
    }
}
