//! A new leader takes over a cluster of the design size. The real service runs on real time, without Raft or a network.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use flott_coordinator::journal::Notice;
use flott_coordinator::machine::persist::{decode_event, encode_event};
use flott_coordinator::machine::{ClusterState, Event, Limits, apply};
use flott_coordinator::{Coordinator, CoordinatorOptions, InMemoryLink, Journal, Role};
use flott_schema::control::{RunningTask, TaskState};
use flott_schema::ids::{JobId, WorkerId};
use flott_schema::stats::WorkerProfile;
use futures_util::future::try_join_all;
use tokio::sync::oneshot;

use crate::jobs;

const WORKERS: u64 = 1_000;
const SLOTS: u32 = 10;
const VERTICES: usize = 10;
const JOB: JobId = JobId(1);

/// A follower that has just been elected. It commits at once what it has encoded.
#[derive(Debug)]
struct Elected(VecDeque<Notice>);

impl Journal for Elected {
    fn role(&self) -> Role {
        Role::Follower { leader: None }
    }

    fn propose(&mut self, _: u64, events: Vec<Event>) -> Option<Vec<Event>> {
        Some(
            events
                .iter()
                .map(|event| encode_event(event).and_then(|bytes| decode_event(&bytes)).expect("it is valid"))
                .collect(),
        )
    }

    async fn next(&mut self) -> Notice {
        match self.0.pop_front() {
            Some(notice) => notice,
            None => std::future::pending().await,
        }
    }

    async fn close(&mut self) {}
}

fn running_cluster() -> (ClusterState, BTreeMap<WorkerId, Vec<RunningTask>>) {
    let mut cluster = ClusterState::new(Limits::default());
    for worker in (1..=WORKERS).map(WorkerId) {
        let profile = WorkerProfile { slots: SLOTS, ..WorkerProfile::default() };
        apply(&mut cluster, Event::WorkerRegistered { worker, profile, at_ms: 0 });
    }
    let spec =
        jobs::spec(VERTICES, WORKERS as u32 * SLOTS, &["execution.checkpointing.interval=10 ms".into()]);
    apply(&mut cluster, Event::JobSubmitted { job: JOB, spec: spec.into(), at_ms: 0 });
    let mut tasks: BTreeMap<WorkerId, Vec<RunningTask>> = BTreeMap::new();
    for placement in cluster.jobs().flat_map(|job| job.placements()).collect::<Vec<_>>() {
        let (attempt, state) = (placement.attempt, TaskState::Running);
        apply(&mut cluster, Event::TaskStateChanged { job: JOB, attempt, state, failure: None, at_ms: 0 });
        tasks.entry(placement.slot.worker).or_default().push(RunningTask { job: JOB, attempt, state });
    }
    (cluster, tasks)
}

/// Prints the time from the election until every worker has the order for a checkpoint.
pub fn measure() {
    let (state, tasks) = running_cluster();
    let subtasks: usize = tasks.values().map(Vec::len).sum();
    let link = InMemoryLink::new();
    let queues: Vec<_> = tasks.keys().map(|worker| link.attach(*worker, 64)).collect();
    let notices =
        [Notice::Restore(Box::new(state), oneshot::channel().0), Notice::Role(Role::Leader { term: 2 })];
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().build().expect("it needs no I/O");
    let began = Instant::now();
    let restarts = runtime.block_on(async {
        let (coordinator, handle) =
            Coordinator::with_journal(CoordinatorOptions::default(), link, Elected(notices.into()));
        tokio::spawn(coordinator.run());
        try_join_all(tasks.into_iter().map(|(worker, tasks)| handle.worker_returned(worker, tasks))).await?;
        for mut queue in queues {
            queue.recv().await.expect("no worker is given up");
        }
        handle.read("restarts", |state| state.jobs().map(|job| job.restarts()).sum::<u32>()).await
    });
    let (seconds, restarts) = (began.elapsed().as_secs_f64(), restarts.expect("the leader answers"));
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak_kib = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:")?.trim_end_matches("kB").trim().parse::<u64>().ok());
    println!(
        "workers={WORKERS} subtasks={subtasks} seconds={seconds:.2} peak_mib={} restarts={restarts}",
        peak_kib.unwrap_or(0) >> 10
    );
}
