//! The leader's loop: reads jobs and statistics, asks the policies, and passes their decisions to the service.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flott_schema::ids::JobId;
use flott_schema::snapshot::{SavepointFormat, SnapshotKind};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::adaptive::Adaptive;
use super::autoscaler::Autoscaler;
use super::load::{VertexLoad, Window};
use super::settings::{AutoscalerSettings, SavepointSchedule, ScalingSettings};
use super::view::{JobView, Phase};
use crate::journal::raft::Group;
use crate::journal::raft::SCALING_REVISION;
use crate::live::ReadStats;
use crate::machine::{ClusterState, DemandPolicy, OperationId, Purpose, ScalingDecision};
use crate::service::{CoordinatorError, Handle, SnapshotRequest};

const TICK: Duration = Duration::from_millis(250);
/// The pause before a rescale that has left the job as it was is tried again.
const RESCALE_RETRY: Duration = Duration::from_secs(10);
/// The longest pause after a failed savepoint.
const SAVEPOINT_RETRY: Duration = Duration::from_secs(60);
/// How long a rescale waits for the workers that it has requested, and how long it then does without more.
const LAUNCH_PATIENCE: Duration = Duration::from_secs(180);

type Outcome<T = ()> = Result<T, CoordinatorError>;

/// Scales jobs, keeps their standbys, takes their scheduled savepoints, times upgrades and empties draining workers, while its coordinator leads.
pub struct Driver {
    pub handle: Handle,
    pub stats: Arc<dyn ReadStats>,
    pub group: Group,
    /// The coordinator's configuration, which has the defaults of jobs.
    pub configuration: Vec<(String, String)>,
    /// The policy of workers on demand, if there are such.
    pub launcher: Option<DemandPolicy>,
}

/// What one leader knows of a job beyond its record. Times count from the start of the term.
#[derive(Default)]
struct Tracked {
    settings: Arc<ScalingSettings>,
    adaptive: Adaptive,
    autoscaler: Autoscaler,
    window: Window,
    /// The load behind a decision that could not be carried out yet.
    unserved: Option<Vec<VertexLoad>>,
    /// The epoch that the last rescale was to end, and when it was requested.
    rescaled: Option<(u32, Duration)>,
    awaits_workers_since: Option<Duration>,
    savepoint_tried: Option<Duration>,
    disposal: Option<JoinHandle<()>>,
}

impl Driver {
    /// Runs until the coordinator stops.
    pub async fn run(self) {
        let mut roles = self.handle.watch_role();
        loop {
            let leads = roles.borrow_and_update().term().is_some();
            let changed = tokio::select! {
                biased;
                changed = roles.changed() => changed,
                ((), (), ()) = futures_util::future::join3(self.lead(), self.handle.keep_draining(), self.handle.keep_upgrading()), if leads => return,
            };
            if changed.is_err() {
                return;
            }
        }
    }

    async fn lead(&self) {
        if let Some(member) = self.group.outdated(SCALING_REVISION).await {
            tracing::warn!(
                member,
                "scaling and scheduled savepoints wait until this coordinator is upgraded"
            );
            while self.group.outdated(SCALING_REVISION).await.is_some() {
                sleep(4 * TICK).await;
            }
        }
        let (began, mut jobs) = (Instant::now(), BTreeMap::new());
        loop {
            if self.track(&mut jobs).await.is_ok() {
                for (job, tracked) in &mut jobs {
                    let scaled = self.scale(*job, tracked, began.elapsed()).await;
                    let saved = self.save(*job, tracked, began.elapsed()).await;
                    let copied =
                        if tracked.settings.has_standbys { self.handle.stand_by(*job).await } else { Ok(()) };
                    if let Err(error) = scaled.and(saved).and(copied) {
                        tracing::debug!(%job, %error, "a step of scaling or of the savepoint schedule will be retried");
                    }
                }
            }
            sleep(TICK).await;
        }
    }

    async fn track(&self, jobs: &mut BTreeMap<JobId, Tracked>) -> Outcome {
        let open = |state: &ClusterState| -> BTreeMap<_, _> {
            state.open_jobs().filter_map(|job| Some((job, state.job(job)?.spec().clone()))).collect()
        };
        let open = self.handle.read("open jobs", open).await?;
        jobs.retain(|job, _| open.contains_key(job));
        for (job, spec) in open {
            jobs.entry(job).or_insert_with(|| {
                let settings = ScalingSettings::of(&spec, &self.configuration)
                    .inspect_err(|error| tracing::warn!(%job, %error, "the job has neither scaling nor scheduled savepoints"));
                Tracked { settings: Arc::new(settings.unwrap_or_default()), ..Tracked::default() }
            });
        }
        Ok(())
    }

    async fn scale(&self, job: JobId, tracked: &mut Tracked, now: Duration) -> Outcome {
        let settings = tracked.settings.clone();
        if settings.adaptive.is_none() && settings.autoscaler.is_none() {
            return Ok(());
        }
        tracked.awaits_workers_since.take_if(|since| now - *since >= 2 * LAUNCH_PATIENCE);
        let launcher = self
            .launcher
            .filter(|_| tracked.awaits_workers_since.is_none_or(|since| now - since < LAUNCH_PATIENCE));
        let own = settings.clone();
        let look = move |state: &ClusterState, now_ms| {
            let record = state.job(job)?;
            Some((
                JobView::of(state, record, &own, launcher.as_ref(), now_ms),
                record.scaling().bounds.is_empty(),
            ))
        };
        let Some((view, lacks_bounds)) = self.handle.read_with_time("scaling", look).await? else {
            return Ok(());
        };
        let epoch = match view.phase {
            Phase::Running { epoch, .. } => Some(epoch),
            Phase::Waiting | Phase::Changing => None,
        };
        if tracked.rescaled.is_some_and(|(ended, at)| Some(ended) == epoch && now - at < RESCALE_RETRY) {
            return Ok(());
        }
        let of_slots = settings
            .adaptive
            .as_ref()
            .and_then(|own| tracked.adaptive.decide(own, settings.follows_load(), &view, now));
        let decision =
            of_slots.or_else(|| self.follow_load(job, tracked, settings.autoscaler.as_ref()?, &view, now));
        let Some(decision) = decision else { return Ok(()) };
        let rescales = decision.rescales();
        if rescales && lacks_bounds {
            // The default bounds may be the parallelism that is about to change.
            let vertices = view.graph.vertices.iter().map(|vertex| vertex.id);
            self.handle.set_bounds(job, vertices.zip(view.bounds.iter().copied()).collect()).await?;
        }
        let outcome = self.handle.scale(job, decision).await;
        if let Err(CoordinatorError::AwaitsWorkers { .. }) = outcome {
            tracked.awaits_workers_since.get_or_insert(now);
            return Ok(());
        }
        if let Err(CoordinatorError::AwaitsState { .. }) = outcome {
            return Ok(());
        }
        tracked.unserved = None;
        if rescales && outcome.is_ok() {
            (tracked.rescaled, tracked.awaits_workers_since) = (epoch.map(|epoch| (epoch, now)), None);
            tracked.adaptive = Adaptive::default();
        }
        outcome
    }

    fn follow_load(
        &self,
        job: JobId,
        tracked: &mut Tracked,
        settings: &AutoscalerSettings,
        view: &JobView,
        now: Duration,
    ) -> Option<ScalingDecision> {
        let mut loads = tracked.unserved.take();
        let Phase::Running { epoch, age } = view.phase else { return None };
        if age < settings.stabilization {
            tracked.autoscaler = Autoscaler::default();
            return None;
        }
        if tracked.window.is_due(settings.window, now) {
            self.stats.look(job, &mut |tasks| {
                loads = tracked.window.read(&view.graph, epoch, tasks, settings.window, now)
            });
        }
        let decision = tracked.autoscaler.decide(settings, view, loads.as_ref()?, now)?;
        tracked.unserved = loads;
        Some(decision)
    }

    async fn save(&self, job: JobId, tracked: &mut Tracked, now: Duration) -> Outcome {
        let Some(schedule @ SavepointSchedule { interval, .. }) = tracked.settings.savepoints.clone() else {
            return Ok(());
        };
        let look = move |state: &ClusterState, now_ms| {
            state
                .job(job)
                .map(|record| (schedule.is_due(record, now_ms), schedule.expired(state, record), now_ms))
        };
        let Some((is_due, expired, now_ms)) = self.handle.read_with_time("savepoints", look).await? else {
            return Ok(());
        };
        if let Some(folder) =
            expired.filter(|_| tracked.disposal.as_ref().is_none_or(JoinHandle::is_finished))
        {
            let handle = self.handle.clone();
            // Slow storage must not delay other jobs.
            tracked.disposal = Some(tokio::spawn(async move {
                if let Err(error) = handle.expire_savepoint(folder.clone()).await {
                    tracing::warn!(%job, folder, %error, "an expired savepoint was not deleted");
                }
            }));
        }
        if !is_due || tracked.savepoint_tried.is_some_and(|at| now - at < interval.min(SAVEPOINT_RETRY)) {
            return Ok(());
        }
        tracked.savepoint_tried = Some(now);
        let request = SnapshotRequest {
            kind: SnapshotKind::Savepoint(SavepointFormat::Canonical),
            purpose: Purpose::GoOn,
            target: None,
            parallelism: BTreeMap::new(),
            // The id names the folder, and jobs with configured ids may share the other part of that name.
            operation: OperationId::scheduled(now_ms ^ flott_schema::stable_hash::stable_hash(&job)),
            is_urgent: false,
        };
        let requested = self.handle.request_snapshot(job, request).await;
        requested.inspect_err(|error| tracing::warn!(%job, %error, "a scheduled savepoint did not start"))
    }
}
