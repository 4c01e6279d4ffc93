//! An embedded cluster whose jobs can be controlled while they run.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use flott::dataflow::program::Program;
use flott::internal::coordinator::machine::{OperationId, Purpose};
use flott::internal::coordinator::service::SnapshotRequest;
use flott::internal::coordinator::{
    Coordinator, CoordinatorOptions, Handle, InMemoryLink, JobOutcome, JobRecord,
};
use flott::internal::worker;
use flott::prelude::Duration;
use flott::schema::ids::{JobId, WorkerId};
use flott::schema::job::JobSpec;
use flott::schema::snapshot::{RestoreFrom, SavepointFormat, SnapshotKind};
use tokio::sync::mpsc;

const DEADLINE: Duration = Duration::from_secs(60);

/// A coordinator and a worker on the thread of an actix system.
pub struct Cluster {
    pub handle: Handle,
    worker: worker::service::WorkerHandle,
    operations: u128,
}

impl Cluster {
    pub async fn start(folder: &Path, slots: u32) -> Self {
        let link = InMemoryLink::new();
        let orders = link.attach(WorkerId(1), 1024);
        let checkpoint_directory = folder.join("checkpoints").display().to_string();
        let options =
            CoordinatorOptions { slot_wait_ms: 0, checkpoint_directory, ..CoordinatorOptions::default() };
        let (coordinator, handle) = Coordinator::new(options, link);
        actix::spawn(coordinator.run());
        let options = worker::WorkerOptions {
            scratch: folder.to_path_buf(),
            ..worker::WorkerOptions::new(WorkerId(1), slots)
        };
        let (reports, mut inbox) = mpsc::channel(1024);
        let (service, worker) = worker::service::Worker::start(options, reports);
        actix::spawn(service.run(orders));
        handle.worker_message(inbox.recv().await.unwrap()).await.unwrap();
        let forward = handle.clone();
        actix::spawn(async move {
            while let Some(message) = inbox.recv().await {
                if forward.worker_message(message).await.is_err() {
                    break;
                }
            }
        });
        Cluster { handle, worker, operations: 0 }
    }

    /// Starts a program, optionally from a snapshot.
    pub async fn submit(&self, job: JobId, program: Program, restore: Option<RestoreFrom>) {
        let program = Arc::new(program);
        self.worker.add_program(job, program.clone());
        let spec = JobSpec { restore, ..JobSpec::embedded(program.graph.clone()) };
        self.handle.submit(job, spec).await.unwrap();
    }

    async fn request(&mut self, job: JobId, request: SnapshotRequest) -> String {
        self.until(job, |job| job.snapshot_obstacle().is_none()).await;
        self.operations += 1;
        let operation = OperationId(self.operations);
        self.handle.request_snapshot(job, SnapshotRequest { operation, ..request }).await.unwrap();
        let find = |job: &JobRecord| job.checkpoints().operation(operation)?.result.clone();
        self.until(job, |job| find(job).is_some()).await;
        find(&self.handle.status(job).await.unwrap()).unwrap().unwrap()
    }

    pub async fn until(&self, job: JobId, is_so: impl Fn(&JobRecord) -> bool) {
        let wait = async {
            while !is_so(&self.handle.status(job).await.unwrap()) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(DEADLINE, wait).await.expect("in time");
    }

    /// Stops a job with a savepoint, and returns the settings to restore from it.
    pub async fn stop(&mut self, job: JobId, folder: &Path) -> RestoreFrom {
        let request = SnapshotRequest {
            kind: SnapshotKind::Savepoint(SavepointFormat::Canonical),
            purpose: Purpose::Stop,
            target: Some(folder.display().to_string()),
            parallelism: BTreeMap::new(),
            operation: OperationId(0),
            is_urgent: false,
        };
        let folder = self.request(job, request).await;
        assert_eq!(self.end_of(job).await, JobOutcome::Finished);
        let savepoints = self.handle.status(job).await.unwrap();
        let checkpoint = savepoints.checkpoints().savepoints().last().unwrap().id;
        RestoreFrom { folder, checkpoint, ignore_unclaimed: false, own: false }
    }

    /// Changes the parallelism of all vertices of a running job.
    pub async fn rescale(&mut self, job: JobId, parallelism: u32) {
        let record = self.handle.status(job).await.unwrap();
        let vertices = record.graph().vertices.iter().map(|vertex| (vertex.id, parallelism)).collect();
        let request = SnapshotRequest {
            kind: SnapshotKind::Checkpoint,
            purpose: Purpose::Rescale,
            target: None,
            parallelism: vertices,
            operation: OperationId(0),
            is_urgent: false,
        };
        self.request(job, request).await;
        self.until(job, |job| job.snapshot_obstacle().is_none()).await;
    }

    pub async fn end_of(&self, job: JobId) -> JobOutcome {
        tokio::time::timeout(DEADLINE, self.handle.wait(job)).await.expect("an end in time").unwrap()
    }
}
