//! The records of requested workers, and what launchers report about them.

use std::collections::BTreeMap;

use flott_schema::ids::WorkerId;

/// The required size of a worker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkerSize {
    /// Slots that the worker must offer.
    pub slots: u32,
    /// Total memory of the worker process and its executors; 0 lets the launcher choose.
    pub memory_bytes: u64,
}

/// A request for a worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkerRequest {
    /// The name the worker must register under (`worker.id`), so that the cluster can match it to this
    /// request. Unique per request. At most 40 lowercase letters, digits and hyphens, starting with a letter.
    pub name: String,
    pub size: WorkerSize,
}

/// A worker requested earlier, possibly from a launcher in another process, and not known to have ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownWorker {
    pub request: WorkerRequest,
    /// The id from [`LaunchReport::Started`]; `None` if the worker is not known to have started.
    pub id: Option<String>,
}

/// The status of a requested worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LaunchReport {
    /// No capacity yet; the launcher keeps trying. Reported when the reason changes.
    Waiting {
        /// The worker's name.
        name: String,
        /// What the launch is waiting for: one human-readable sentence without a full stop.
        reason: String,
    },
    /// The worker was started and will register itself.
    Started {
        /// The worker's name.
        name: String,
        /// Lets a launcher find the worker again, even from another process. Shown to users. At most 256
        /// bytes.
        id: String,
    },
    /// The launcher gave up without starting the worker. The cluster requests another after a backoff.
    Refused {
        /// The worker's name.
        name: String,
        /// Human-readable cause and remedy.
        reason: String,
        /// Whether all workers of this size will be refused until a setting changes. Jobs that need one then
        /// fail immediately.
        for_good: bool,
    },
    /// The worker ended, on its own or after its release, or cannot be found. Nothing of it remains.
    Lost {
        /// The worker's name.
        name: String,
        /// Human-readable description of how the worker ended.
        reason: String,
    },
}

impl LaunchReport {
    /// The worker's name.
    pub fn name(&self) -> &str {
        match self {
            LaunchReport::Waiting { name, .. }
            | LaunchReport::Started { name, .. }
            | LaunchReport::Refused { name, .. }
            | LaunchReport::Lost { name, .. } => name,
        }
    }
}

/// A requested worker that is not known to have ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Launch {
    pub(super) request: WorkerRequest,
    /// When the worker was last requested, started or lost (milliseconds since 1970).
    pub(super) since_ms: u64,
    pub(super) id: Option<String>,
    pub(super) waits_for: Option<String>,
    /// The id the worker is registered under.
    pub(super) worker: Option<WorkerId>,
    /// Whether the worker ever registered.
    pub(super) came: bool,
    pub(super) released: bool,
}

impl Launch {
    /// The original request.
    pub fn request(&self) -> &WorkerRequest {
        &self.request
    }

    /// The launcher's id for the worker, once started.
    pub fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// The id the worker is registered under.
    pub fn worker(&self) -> Option<WorkerId> {
        self.worker
    }

    /// Whether the worker is still expected to register, so that its slots count.
    pub fn is_pending(&self) -> bool {
        !self.came && !self.released
    }
}

/// All requested workers that have not ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Launches {
    /// The number of the latest launch.
    pub(super) last: u64,
    pub(super) open: BTreeMap<u64, Launch>,
    /// Failed launches since a requested worker last registered.
    pub(super) failures: u32,
    pub(super) failed_ms: u64,
    /// Why the last of these failed.
    pub(super) trouble: Option<String>,
    /// Whether the launcher will refuse all others too.
    pub(super) for_good: bool,
    /// Why no more workers can be requested although jobs are waiting.
    pub(super) limit: Option<String>,
}

impl Launches {
    /// Launches that have not ended, oldest first.
    pub fn open(&self) -> impl Iterator<Item = &Launch> {
        self.open.values()
    }

    /// The workers that a new leader passes to its launcher.
    pub fn known(&self) -> Vec<KnownWorker> {
        let open = self.open.values().filter(|launch| !launch.released);
        open.map(|launch| KnownWorker { request: launch.request.clone(), id: launch.id.clone() }).collect()
    }

    /// Released workers that have not ended; a new leader releases them again.
    pub fn to_release(&self) -> impl Iterator<Item = String> {
        self.open.values().filter(|launch| launch.released).map(|launch| launch.request.name.clone())
    }

    /// Number of workers still expected to register.
    pub fn pending(&self) -> u32 {
        self.open.values().filter(|launch| launch.is_pending()).count() as u32
    }

    /// Why needed workers are missing, if known.
    pub fn obstacle(&self) -> Option<String> {
        let waits_for =
            || self.open.values().filter(|one| one.is_pending()).find_map(|one| one.waits_for.as_ref());
        let said = self.trouble.as_ref().or_else(waits_for);
        said.map(|reason| format!("the launcher says: {reason}")).or_else(|| self.limit.clone())
    }

    pub(super) fn find(&self, name: &str) -> Option<u64> {
        let number = number_of(name)?;
        self.open.get(&number).filter(|launch| launch.request.name == name).map(|_| number)
    }

    pub(super) fn note_failure(&mut self, reason: String, for_good: bool, now_ms: u64) {
        self.failures = self.failures.saturating_add(1);
        self.failed_ms = now_ms;
        self.trouble = Some(reason);
        self.for_good = for_good;
    }
}

/// Names a requested worker. The timestamp avoids collisions with names from before a loss of cluster state.
pub(super) fn name_of(number: u64, at_ms: u64) -> String {
    format!("launched-{number}-{:x}", at_ms / 1_000)
}

fn number_of(name: &str) -> Option<u64> {
    name.strip_prefix("launched-")?.split('-').next()?.parse().ok()
}
