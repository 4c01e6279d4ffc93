//! Requested workers: launch requests, launcher reports and registrations.
//!
//! This state is replicated so that a new leader neither duplicates nor loses a request: its launcher
//! receives the open ones. [`super::demand`] decides how many workers are needed.

use flott_schema::error::ErrorKind;
use flott_schema::ids::{JobId, WorkerId};

use super::event::Effect;
use super::exception::{JobException, JobFailure};
use super::job::JobState;
use super::launch_records::name_of;
use super::state::ClusterState;
use super::step::Step;

pub use super::launch_records::{KnownWorker, Launch, LaunchReport, Launches, WorkerRequest, WorkerSize};

/// Maximum open launches. More indicates a misconfiguration and would waste memory.
pub const LAUNCHES_MAX: usize = 65_536;

impl ClusterState {
    /// The requested workers.
    pub fn launches(&self) -> &Launches {
        &self.launches
    }
}

impl Step<'_> {
    pub(super) fn ask_workers(&mut self, count: u32, size: WorkerSize, limit: Option<String>) {
        let now_ms = self.state.now_ms;
        let launches = &mut self.state.launches;
        launches.limit = limit;
        let room = LAUNCHES_MAX.saturating_sub(launches.open.len());
        let mut workers = Vec::new();
        for _ in 0..room.min(count as usize) {
            launches.last = launches.last.saturating_add(1);
            let request = WorkerRequest { name: name_of(launches.last, now_ms), size };
            workers.push(request.clone());
            let launch = Launch {
                request,
                since_ms: now_ms,
                id: None,
                waits_for: None,
                worker: None,
                came: false,
                released: false,
            };
            launches.open.insert(launches.last, launch);
        }
        if !workers.is_empty() {
            self.effects.push(Effect::StartWorkers { workers });
        }
    }

    pub(super) fn note_launch(&mut self, report: LaunchReport) {
        let now_ms = self.state.now_ms;
        let launches = &mut self.state.launches;
        let Some(number) = launches.find(report.name()) else {
            self.state.ignored.unknown_worker += 1;
            return;
        };
        let launch = launches.open.get_mut(&number).expect("it was just found");
        match report {
            LaunchReport::Waiting { reason, .. } => launch.waits_for = Some(reason),
            LaunchReport::Started { id, .. } => {
                launch.waits_for = None;
                launch.id = Some(id);
                if !launch.came {
                    launch.since_ms = now_ms;
                }
            }
            LaunchReport::Refused { reason, for_good, .. } => {
                let was_pending = launch.is_pending();
                launches.open.remove(&number);
                if was_pending {
                    launches.note_failure(reason.clone(), for_good, now_ms);
                    if for_good {
                        self.fail_waiting(&reason);
                    }
                }
            }
            LaunchReport::Lost { reason, .. } => {
                let was_pending = launch.is_pending();
                launches.open.remove(&number);
                if was_pending {
                    launches.note_failure(reason, false, now_ms);
                }
            }
        }
    }

    /// Fails unstarted jobs that wait for workers which will never register.
    fn fail_waiting(&mut self, reason: &str) {
        for job in self.state.open.clone() {
            let record = &self.state.jobs[&job];
            let Some(wait) = record.wait.filter(|_| record.state == JobState::Created) else { continue };
            let message = format!(
                "job '{}' needs {} slots, has {}, and no worker can be started: the launcher says: {reason}",
                record.graph().name,
                wait.needed,
                self.state.slots.free()
            );
            self.refuse(job, message);
        }
    }

    /// Fails a job for a reason that needs a manual fix.
    fn refuse(&mut self, job: JobId, message: String) {
        let cause = JobFailure::Job { kind: ErrorKind::Configuration, message };
        self.fail(job, JobException::of_job(self.state.now_ms, cause), Default::default());
        self.settle(job);
    }

    /// Releases a requested worker that is idle or, with `reason`, never registered.
    pub(super) fn release_worker(&mut self, name: String, reason: Option<String>) {
        let launches = &mut self.state.launches;
        let known = launches.find(&name).and_then(|number| launches.open.get_mut(&number));
        let Some(launch) = known.filter(|launch| !launch.released) else {
            self.state.ignored.unknown_worker += 1;
            return;
        };
        if let Some(worker) = launch.worker {
            if !self.state.slots.is_idle(worker) {
                // The worker has received tasks since.
                self.state.ignored.overtaken += 1;
                return;
            }
            self.state.slots.drain(worker);
        }
        let was_pending = launch.is_pending();
        launch.released = true;
        if let Some(reason) = reason.filter(|_| was_pending) {
            launches.note_failure(reason, false, self.state.now_ms);
        }
        self.effects.push(Effect::ReleaseWorker { name });
    }

    /// Matches a newly registered worker to its launch, if any.
    pub(super) fn note_arrival(&mut self, worker: WorkerId, name: &str) {
        let launches = &mut self.state.launches;
        let Some(launch) = launches.find(name).and_then(|number| launches.open.get_mut(&number)) else {
            return;
        };
        launch.worker = Some(worker);
        launch.came = true;
        launch.waits_for = None;
        if launch.released {
            // The worker disconnected before it received the release.
            self.state.slots.drain(worker);
            self.effects.push(Effect::ReleaseWorker { name: name.to_string() });
            return;
        }
        (launches.failures, launches.trouble, launches.for_good) = (0, None, false);
    }

    /// Records a lost worker. A requested one may register again under a new id, unless its launcher reports
    /// that it ended.
    pub(super) fn note_departure(&mut self, worker: WorkerId) {
        let now_ms = self.state.now_ms;
        let gone = self.state.launches.open.values_mut().find(|launch| launch.worker == Some(worker));
        if let Some(launch) = gone {
            (launch.worker, launch.since_ms) = (None, now_ms);
        }
    }
}
