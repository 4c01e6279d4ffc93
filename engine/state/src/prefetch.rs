//! Fetches the files of tasks that may be deployed here into the cache, while the job still runs elsewhere.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use flott_schema::control::PrefetchProgress;
use flott_schema::ids::OperatorId;
use flott_schema::key_group::KeyGroupRange;
use flott_schema::snapshot::{Manifest, RestoreFrom, SnapshotFile};
use flott_schema::sync::lock;

use crate::cache::{self, Cache};
use crate::files;
use crate::pool::Pool;

/// Objects that are fetched at a time, each in several parts.
const THREADS: usize = 3;

/// The state that planned tasks would restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prefetch {
    /// The job's latest snapshot.
    pub from: RestoreFrom,
    /// The key groups of each operator in each task; `None` for all.
    pub parts: Vec<(OperatorId, Option<KeyGroupRange>)>,
}

/// Hears of the progress, on any thread.
pub type Progressed = Box<dyn Fn(PrefetchProgress) + Send + Sync>;

/// The prefetching of one executor.
pub(crate) struct Prefetcher {
    /// Its own threads, so that checkpoints do not queue behind it.
    pool: Arc<Pool>,
    cache: Arc<Cache>,
    /// The last round, and when it was last asked for.
    last: Mutex<Option<(Arc<Round>, Instant)>>,
}

struct Round {
    plan: Prefetch,
    progress: Mutex<PrefetchProgress>,
    progressed: Progressed,
    is_replaced: AtomicBool,
}

impl Prefetcher {
    pub(crate) fn new(cache: Arc<Cache>) -> Self {
        Prefetcher { pool: Arc::new(Pool::new("state-prefetch", THREADS)), cache, last: Mutex::default() }
    }

    /// Replaces the round in progress. If it has the same plan, only reports its progress again.
    pub(crate) fn start(&self, plan: Prefetch, progressed: Progressed) {
        let mut last = lock(&self.last);
        if let Some((round, asked)) = &mut *last {
            if round.plan == plan && !round.is_replaced.load(Ordering::Acquire) {
                *asked = Instant::now();
                return round.change(|_| {});
            }
            round.is_replaced.store(true, Ordering::Release);
        }
        let round =
            Arc::new(Round { plan, progress: Mutex::default(), progressed, is_replaced: false.into() });
        *last = Some((round.clone(), Instant::now()));
        let (pool, cache) = (self.pool.clone(), self.cache.clone());
        // If the queue is full, the leader hears nothing and stops waiting.
        drop(self.pool.submit(move || round.run(&pool, cache)));
    }

    /// Begins no further download.
    pub(crate) fn stop(&self) {
        lock(&self.last).iter().for_each(|(round, _)| round.is_replaced.store(true, Ordering::Release));
    }

    /// Gives up the prefetched files if nobody has asked for them for `unused`, or if tasks were deployed since.
    pub(crate) fn expire(&self, unused: Duration) {
        let mut last = lock(&self.last);
        let is_over = |(round, asked): &mut (Arc<Round>, Instant)| {
            asked.elapsed() >= unused || round.is_replaced.load(Ordering::Acquire)
        };
        if last.take_if(is_over).is_some() {
            self.cache.want(Default::default());
        }
    }
}

impl Round {
    fn change(&self, change: impl FnOnce(&mut PrefetchProgress)) {
        // Held during the report, so that reports keep their order.
        let mut progress = lock(&self.progress);
        change(&mut progress);
        (self.progressed)(*progress);
    }

    fn run(self: Arc<Self>, pool: &Pool, cache: Arc<Cache>) {
        let folder = &self.plan.from.folder;
        if !cache.serves(folder) || self.is_replaced.load(Ordering::Acquire) {
            return self.change(|progress| progress.is_over = true);
        }
        let objects = match files::read_manifest(folder) {
            Ok(manifest) => self.objects(&manifest),
            Err(error) => {
                tracing::debug!("{} is not prefetched: {error}", self.plan.from);
                return self.change(|progress| (progress.is_over, progress.has_failed) = (true, true));
            }
        };
        if self.is_replaced.load(Ordering::Acquire) {
            return;
        }
        cache.want(objects.keys().cloned().collect());
        // Entries that no own checkpoint has named are of earlier rounds.
        cache.sweep(1);
        let total_bytes = objects.values().map(|(_, bytes)| bytes).sum();
        let missing: Vec<_> = objects.into_values().filter(|(file, _)| !cache.has(folder, file)).collect();
        let missing_bytes = missing.iter().map(|(_, bytes)| bytes).sum();
        self.change(|progress| *progress = PrefetchProgress { total_bytes, missing_bytes, ..*progress });
        let round = self.clone();
        let fetch = move |(file, bytes): &(SnapshotFile, u64)| {
            if !round.is_replaced.load(Ordering::Acquire) {
                // A begun download is finished: the next round, or the restore, probably needs it too.
                match cache.fetch(&round.plan.from.folder, file, &AtomicBool::new(false)) {
                    Ok(Some(_)) => round.change(|progress| progress.missing_bytes -= bytes),
                    Ok(None) => {}
                    // It may have been compacted and deleted since.
                    Err(error) => tracing::debug!("a file of {} is not prefetched: {error}", round.plan.from),
                }
            }
            Ok(())
        };
        let has_failed = pool.for_each(missing, fetch).is_err();
        self.change(|progress| (progress.is_over, progress.has_failed) = (true, has_failed));
    }

    /// The objects that the tasks need, by their keys in the cache: a file in each, and the bytes needed of it.
    fn objects(&self, manifest: &Manifest) -> BTreeMap<String, (SnapshotFile, u64)> {
        let mut planned: BTreeMap<OperatorId, Vec<Option<KeyGroupRange>>> = BTreeMap::new();
        for (operator, key_groups) in &self.plan.parts {
            planned.entry(*operator).or_default().push(*key_groups);
        }
        let mut objects: BTreeMap<String, (SnapshotFile, u64)> = BTreeMap::new();
        for state in manifest.tasks.iter().flat_map(|task| &task.operators) {
            let Some(ranges) = state.operator.and_then(|operator| planned.get(&operator)) else { continue };
            let is_needed = |held: KeyGroupRange| {
                ranges.iter().any(|own| own.is_none_or(|own| own.start < held.end && held.start < own.end))
            };
            for file in
                state.keyed.iter().filter(|keyed| is_needed(keyed.key_groups)).flat_map(|keyed| &keyed.files)
            {
                let (_, bytes) =
                    objects.entry(cache::key(&self.plan.from.folder, file)).or_insert((file.clone(), 0));
                *bytes = if file.offset().is_some() { *bytes + file.size } else { file.size };
            }
        }
        objects
    }
}
