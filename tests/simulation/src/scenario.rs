//! The run of one seed: a cluster starts two jobs, suffers faults, recovers, and ends the jobs.

use std::rc::Rc;
use std::time::Duration;

use flott_coordinator::Handle;
use flott_coordinator::journal::raft::Group;
use flott_coordinator::machine::ClusterState;
use flott_schema::ids::JobId;
use tokio::task::{JoinSet, LocalSet};
use tokio::time::{Instant, sleep};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;

use crate::coordinator::CoordinatorHost;
use crate::invariants::{Seen, no_orphans, progress};
use crate::worker::WorkerHost;
use crate::world::{COORDINATORS, World};
use crate::{chance, faults, jobs, trace};

/// The second has the adaptive scheduler and scheduled savepoints.
pub const JOBS: [JobId; 2] = [JobId(1), JobId(2)];
const WORKERS: usize = 3;
const FAULTS: usize = 14;
/// Simulated time for what must happen without faults.
const PATIENCE: Duration = Duration::from_secs(120);
/// Real time after which a run is taken to spin.
const DEADLINE_SECONDS: u32 = 300;

pub struct Cluster {
    pub world: Rc<World>,
    pub coordinators: Vec<Rc<CoordinatorHost>>,
    pub workers: Vec<Rc<WorkerHost>>,
}

/// Exits the process on a broken invariant or any other panic.
pub fn play(seed: u64) {
    // In memory if possible, since manifests are synced.
    let storage = tempfile::tempdir_in("/dev/shm")
        .or_else(|_| tempfile::tempdir())
        .expect("there is a temporary folder");
    let (path, doomed) = (storage.path().to_path_buf(), storage.path().to_path_buf());
    // tokio would swallow the panic of a task.
    std::panic::set_hook(Box::new(move |panic| {
        eprintln!("{}", panic.to_string().replace('\n', " "));
        let _ = std::fs::remove_dir_all(&doomed);
        std::process::exit(1);
    }));
    if let Ok(filter) = EnvFilter::try_from_default_env() {
        let stamp: fn(&mut Writer<'_>) -> std::fmt::Result = trace::stamp;
        tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false).with_timer(stamp).init();
    }
    // SAFETY: touches no memory.
    unsafe { libc::alarm(DEADLINE_SECONDS) };
    chance::seed(seed);
    // A new thread draws the keys of its hash maps anew.
    let simulation = std::thread::Builder::new().stack_size(64 << 20).spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        let world = Rc::new(World::new(path, *chance::one_of(&[1, 3, 3, 3, 3, 5])));
        let coordinators = (0..COORDINATORS).map(|index| CoordinatorHost::new(&world, index)).collect();
        let workers = (0..WORKERS).map(|index| WorkerHost::new(&world, index)).collect();
        let cluster = Rc::new(Cluster { world, coordinators, workers });
        LocalSet::new().block_on(&runtime.expect("it needs no I/O"), cluster.run());
    });
    simulation.expect("a thread starts").join().expect("a panic exits");
}

impl Cluster {
    /// The coordinator that believes to lead the latest term.
    pub fn leader(&self) -> Option<(&Rc<CoordinatorHost>, Handle, Group)> {
        let serving = self
            .coordinators
            .iter()
            .filter_map(|host| host.service.borrow().clone().map(|(handle, group)| (host, handle, group)));
        serving
            .filter(|(_, handle, _)| handle.role().term().is_some())
            .max_by_key(|(_, handle, _)| handle.role().term())
    }

    pub async fn state(&self) -> Option<ClusterState> {
        self.leader()?.1.read("state", ClusterState::clone).await.ok()
    }

    /// Keeps every process running until `condition` holds of the leader.
    async fn until(
        &self,
        what: &str,
        condition: impl AsyncFn(&Handle, &ClusterState) -> Result<(), String>,
    ) -> ClusterState {
        let began = Instant::now();
        loop {
            self.coordinators.iter().for_each(|host| host.start());
            self.workers.iter().for_each(|host| host.start());
            sleep(Duration::from_millis(300)).await;
            let obstacle = match (self.leader(), self.state().await) {
                (Some((_, handle, _)), Some(state)) => match condition(&handle, &state).await {
                    Ok(()) => return state,
                    Err(obstacle) => obstacle,
                },
                _ => "there is no leader".into(),
            };
            assert!(began.elapsed() < PATIENCE, "broken: {what}: {obstacle}");
        }
    }

    async fn submit(&self, job: JobId) {
        let mut settings = vec![
            format!("execution.checkpointing.interval={} ms", 500 + chance::below(1_500)),
            format!("execution.checkpointing.num-retained={}", 1 + chance::below(2)),
            format!("execution.checkpointing.max-concurrent-checkpoints={}", chance::one_of(&[1, 1, 3])),
            format!("execution.checkpointing.savepoint-dir={}", self.world.storage.display()),
            format!("coordinator.standby.enabled={}", chance::one_in(2)),
            "execution.checkpointing.tolerable-failed-checkpoints=5".into(),
            "restart-strategy.exponential-delay.initial-backoff=200 ms".into(),
            "restart-strategy.exponential-delay.max-backoff=2 s".into(),
        ];
        let adaptive = [
            "jobmanager.scheduler=adaptive",
            "jobmanager.adaptive-scheduler.resource-stabilization-timeout=500 ms",
            "jobmanager.adaptive-scheduler.scaling-interval.min=2 s",
            "execution.checkpointing.savepoint-interval=8 s",
            "execution.checkpointing.savepoint-num-retained=1",
        ];
        settings.extend(adaptive.into_iter().filter(|_| job == JOBS[1]).map(String::from));
        let spec = jobs::spec(2, if job == JOBS[1] { 5 } else { 2 }, &settings);
        let submit = async |handle: &Handle, _: &ClusterState| {
            let stored = handle.program_stored(jobs::PROGRAM, "job".into(), 0).await;
            stored.and(handle.submit(job, spec.clone()).await).map_err(|error| error.to_string())
        };
        self.until(progress::NAME, submit).await;
    }

    async fn run(self: Rc<Self>) {
        trace::note(format!("{} coordinators found the group", self.world.founders));
        for job in JOBS {
            self.submit(job).await;
        }
        // A few kinds of faults, often repeated, reach further than all kinds at once.
        let kinds: Vec<_> = (0..2 + chance::below(8)).map(|_| *chance::one_of(&faults::ALL)).collect();
        let mut strikes = JoinSet::new();
        for _ in 0..FAULTS {
            sleep(chance::millis(*chance::one_of(&[100, 3_000, 5_000]))).await;
            strikes.spawn_local(faults::strike(self.clone(), *chance::one_of(&kinds)));
        }
        strikes.join_all().await;
        self.coordinators.iter().for_each(|host| host.disk.borrow().contents().sync_max_ms = 0);
        trace::note("the faults are over");

        let before =
            self.until(progress::NAME, async |_, _| progress::check_removed(&self.coordinators)).await;
        self.until(progress::NAME, async |_, now| progress::check(&before, now)).await;
        self.until(no_orphans::NAME, async |_, now| no_orphans::check(now, &self.workers)).await;
        let cancel = async |handle: &Handle, now: &ClusterState| {
            for job in now.open_jobs() {
                let _ = handle.cancel(job).await;
            }
            now.open_jobs().next().map_or(Ok(()), |job| Err(format!("job {} does not end", job.0)))
        };
        self.until(progress::NAME, cancel).await;
        self.until(no_orphans::NAME, async |_, now| no_orphans::check(now, &self.workers)).await;
        self.world.see(Seen::End);
        trace::note(format!("all invariants held; the next draw is {}", chance::below(u64::MAX)));
    }
}
