//! The threads that read whole tables while the log is applied.
//!
//! A row that they have read may be older than a change that the log has delivered meanwhile. So each work notes the
//! keys that the log has *touched* since its start, and leaves those alone. Any other row is at least as new as the log.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError, RwLock};
use std::thread::Thread;
use std::time::{Duration, Instant};

use arrow_array::new_null_array;
use flott_cdc::follow::{Inspector, Upstream};
use flott_connector_base::columns::{picked, size_bytes};
use flott_connector_base::feed::caught;
use flott_connector_base::mirror::{Layout, Mirror, MirrorClient, Origin};
use flott_connector_base::retry::{Retry, Stop, cancelled};
use flott_connector_base::scan::{Part, QuerySource};
use flott_connector_base::write::fence::await_lease;
use flott_connector_base::write::is_delete;
use flott_dataflow::columnar::{ChangeBatch, Kinds, RowKind};
use flott_dataflow::notices;
use flott_schema::sync::lock;
use flott_schema::{Error, Result};
use flott_types::connector::Lookup;
use flott_types::held::Net;
use hashbrown::HashSet;

use crate::plan::conversion::{Conversion, Filtered, retained};

/// Of the rows that a thread writes at once.
const CHUNK_BYTES: usize = 16 << 20;
/// A query delays DDL on its table, so a part has about this many rows, or a quarter of them.
const PART_ROWS: u64 = 400_000;
const PARTS_MAX: u64 = 256;
/// A sweep holds so many hashes of keys at once, and takes several passes over a larger table.
const SWEPT_KEYS_MAX: u64 = 32 << 20;
const LOG_POLL: Duration = Duration::from_millis(20);
const IDLE: Duration = Duration::from_secs(60);

pub enum Kind {
    Snapshot(Origin, Filtered),
    /// Removes the target's rows that none of its sources has.
    Sweep,
    /// Only ends with an error if there is such a row.
    Check,
    /// Only ends with an error if the target lacks a key of its sources.
    KeyCheck,
}

/// A snapshot of one table, or a sweep of one target.
pub struct Work {
    pub kind: Kind,
    /// At least one, all with the same layout.
    sources: Vec<Arc<Conversion>>,
    /// The capture's, when the work began. `None` where no log is read.
    progress: Option<Arc<[u8]>>,
    touched: RwLock<HashSet<u64>>,
    /// How far the supervisor has dealt with the log.
    position: AtomicU64,
    has_repeated_keys: AtomicBool,
    stop: Stop,
    outcome: Mutex<Outcome>,
    pub began: Instant,
}

#[derive(Default)]
struct Outcome {
    /// The rest of each. An empty one is read.
    parts: Option<Vec<Part>>,
    rows: u64,
    /// The steps that are queued or under way.
    open: usize,
    error: Option<Error>,
}

impl Work {
    pub fn new(
        kind: Kind,
        sources: Vec<Arc<Conversion>>,
        progress: Option<Arc<[u8]>>,
        parts: Option<Vec<Part>>,
    ) -> Arc<Self> {
        let (outcome, (touched, position, has_repeated_keys, stop)) =
            (Mutex::new(Outcome { parts, open: 1, ..Outcome::default() }), Default::default());
        Arc::new(Work {
            kind,
            sources,
            progress,
            touched,
            position,
            has_repeated_keys,
            stop,
            outcome,
            began: Instant::now(),
        })
    }

    /// Call it before these rows of the log are written.
    pub fn touch(&self, rows: &ChangeBatch) -> Result<()> {
        let keys = self.key_hashes(rows)?;
        self.touched.write().unwrap_or_else(PoisonError::into_inner).extend(keys);
        Ok(())
    }

    fn key_hashes(&self, rows: &ChangeBatch) -> Result<Vec<u64>> {
        self.sources[0].hashes(rows, &self.sources[0].layout.key)
    }

    pub fn note_position(&self, position: u64) {
        self.position.store(position, Ordering::Release);
    }

    pub fn touched_keys(&self) -> usize {
        self.touched.read().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// Nothing is written once this has returned.
    pub fn cancel(&self) {
        self.stop.set();
        // A write holds this lock.
        drop(self.touched.write());
    }

    /// The parts that are left, and the rows that were written.
    pub fn progress(&self) -> (Option<Vec<Part>>, u64) {
        let outcome = lock(&self.outcome);
        (
            outcome
                .parts
                .as_ref()
                .map(|parts| parts.iter().filter(|part| !part.is_empty()).cloned().collect()),
            outcome.rows,
        )
    }

    pub fn is_check(&self) -> bool {
        matches!(self.kind, Kind::Check)
    }

    pub fn is_done(&self) -> Result<bool> {
        let outcome = lock(&self.outcome);
        outcome.error.as_ref().map_or(Ok(outcome.open == 0), |error| Err(error.duplicate()))
    }
}

/// A work with the number of one of its parts, or for its beginning.
type Step = (Arc<Work>, Option<usize>);

struct Pool {
    upstream: Arc<dyn Upstream>,
    mirror: Arc<dyn Mirror>,
    threads: usize,
    /// The supervisor starts few works at once. `None` once it has ended.
    steps: Mutex<Option<VecDeque<Step>>>,
    changed: Condvar,
    supervisor: Thread,
}

/// The threads end when it is dropped.
pub struct Readers(Arc<Pool>);

impl Readers {
    /// They wake this thread whenever a work ends.
    pub fn start(upstream: Arc<dyn Upstream>, mirror: Arc<dyn Mirror>, threads: usize) -> Result<Self> {
        let (steps, supervisor) = (Mutex::new(Some(VecDeque::new())), std::thread::current());
        let readers =
            Readers(Arc::new(Pool { upstream, mirror, threads, steps, changed: Condvar::new(), supervisor }));
        for writer in 1..=threads {
            let pool = readers.0.clone();
            let work = move || Reader { pool, writer, client: None, inspector: None }.serve();
            std::thread::Builder::new()
                .name("flott-snapshot".into())
                .spawn(work)
                .map_err(|error| Error::io("cannot start a thread", error))?;
        }
        Ok(readers)
    }

    pub fn begin(&self, work: Arc<Work>) {
        self.0.queue(|steps| steps.push_front((work, None)));
    }
}

impl Drop for Readers {
    fn drop(&mut self) {
        *lock(&self.0.steps) = None;
        self.0.changed.notify_all();
    }
}

impl Pool {
    fn queue(&self, change: impl FnOnce(&mut VecDeque<Step>)) {
        lock(&self.steps).as_mut().map(change);
        self.changed.notify_all();
    }
}

struct Reader {
    pool: Arc<Pool>,
    writer: usize,
    client: Option<Box<dyn MirrorClient>>,
    inspector: Option<Box<dyn Inspector>>,
}

impl Reader {
    fn serve(mut self) {
        let pool = self.pool.clone();
        loop {
            let is_idle = |steps: &mut Option<VecDeque<Step>>| steps.as_ref().is_some_and(VecDeque::is_empty);
            let waited = pool.changed.wait_timeout_while(lock(&pool.steps), IDLE, is_idle);
            let Some(next) =
                waited.unwrap_or_else(PoisonError::into_inner).0.as_mut().map(VecDeque::pop_front)
            else {
                return;
            };
            let Some((work, part)) = next else {
                (self.client, self.inspector) = (None, None);
                continue;
            };
            let result = caught(|| match (work.stop.check()?, part) {
                ((), Some(part)) => self.read(&work, part),
                ((), None) => self.begin(&work),
            });
            let mut outcome = lock(&work.outcome);
            outcome.open -= 1;
            outcome.error = outcome.error.take().or(result.err());
            pool.supervisor.unpark();
        }
    }

    fn query(&mut self, work: &Work, source: &Conversion) -> Result<QuerySource> {
        self.ask(work, |own| own.query(&source.source.name, &source.columns))
    }

    /// A login costs more than reading a small table, so the connection is kept.
    fn ask<T>(&mut self, work: &Work, ask: impl Fn(&mut dyn Inspector) -> Result<T>) -> Result<T> {
        Retry::default().run(&work.stop, || {
            let mut inspector = self.inspector.take().map_or_else(|| self.pool.upstream.inspect(), Ok)?;
            ask(&mut *inspector).inspect(|_| self.inspector = Some(inspector))
        })
    }

    fn begin(&mut self, work: &Arc<Work>) -> Result<()> {
        if let Some(progress) = &work.progress {
            // A commit is in the log before queries see it.
            self.ask(work, |source| source.await_visible(progress, &work.stop))?;
        }
        if !matches!(work.kind, Kind::Snapshot(..)) {
            return self.sweep(work);
        }
        let (source, known) = (&work.sources[0], lock(&work.outcome).parts.clone());
        let (query, count) =
            (self.query(work, source)?, (source.rows / PART_ROWS).clamp(self.pool.threads as u64, PARTS_MAX));
        let parts =
            known.map_or_else(|| Retry::default().run(&work.stop, || query.query.parts(count as u32)), Ok)?;
        let count = parts.len();
        let mut outcome = lock(&work.outcome);
        (outcome.parts, outcome.open) = (Some(parts), outcome.open + count);
        // A small table does not wait for large ones.
        self.pool.queue(|steps| match count {
            1 => steps.push_front((work.clone(), Some(0))),
            _ => steps.extend((0..count).map(|part| (work.clone(), Some(part)))),
        });
        Ok(())
    }

    fn read(&mut self, work: &Work, at: usize) -> Result<()> {
        let (source, rows_max) = (&*work.sources[0], self.pool.mirror.traits().snapshot_rows);
        let (query, part) =
            (self.query(work, source)?, lock(&work.outcome).parts.as_ref().map(|parts| parts[at].clone()));
        let filtered = if let Kind::Snapshot(_, filtered) = work.kind { filtered } else { Filtered::Dropped };
        let (mut chunk, mut rows, mut bytes) = (Vec::new(), 0, 0);
        let mut flush = |chunk: &mut Vec<ChangeBatch>, rest: Part| {
            let mut rows =
                if chunk.is_empty() { None } else { Some(ChangeBatch::concat(&std::mem::take(chunk))?) };
            if let Some(all) = rows.as_mut().filter(|_| !source.is_unique()) {
                let count = all.len();
                *all = Net::default().last_rows(all, &source.layout.key)?;
                if all.len() < count && !work.has_repeated_keys.swap(true, Ordering::Relaxed) {
                    notices::say(&format!(
                        "table '{}': several rows have the same 'primary-keys', and the target gets only one of them; \
                         `flott verify` names those keys",
                        source.source.name
                    ));
                }
            }
            rows.iter().try_for_each(|rows| self.write(work, rows))?;
            let mut outcome = lock(&work.outcome);
            outcome.rows += rows.map_or(0, |rows| {
                (0..rows.len()).filter(|row| !is_delete(rows.kinds().get(*row))).count() as u64
            });
            outcome.parts.iter_mut().for_each(|parts| parts[at].clone_from(&rest));
            Ok(())
        };
        query.read_part(part.unwrap_or_default(), &work.stop, &mut |batch, rest| {
            work.stop.check()?;
            (rows, bytes) = (rows + batch.len(), bytes + size_bytes(&batch));
            chunk.push(source.keyed(source.apply(&batch, filtered)?, false)?);
            if rows < rows_max && bytes < CHUNK_BYTES {
                return Ok(());
            }
            (rows, bytes) = (0, 0);
            flush(&mut chunk, rest)
        })?;
        flush(&mut chunk, Part::new())
    }

    /// Writes the rows whose keys the log has not touched. The log waits meanwhile, if it has rows for this table.
    fn write(&mut self, work: &Work, rows: &ChangeBatch) -> Result<()> {
        let layout = &work.sources[0].layout;
        let (keys, mut origin) = (
            work.key_hashes(rows)?,
            if let Kind::Snapshot(origin, _) = work.kind { origin } else { Origin::Snapshot },
        );
        let written = Retry::default().run(&work.stop, || {
            await_lease(&work.stop)?;
            let mut client = self.client.take().map_or_else(|| self.pool.mirror.connect(self.writer), Ok)?;
            let touched = work.touched.read().unwrap_or_else(PoisonError::into_inner);
            work.stop.check()?;
            let untouched = retained(rows.clone(), |row| !touched.contains(&keys[row]))?;
            if !untouched.is_empty() {
                client.write(layout, &untouched, std::mem::replace(&mut origin, Origin::Snapshot))?;
                client.commit(0)?;
            }
            self.client = Some(client);
            Ok(())
        });
        written.map_err(|error| error.at(format!("writing '{}'", layout.name)))
    }

    /// The keys of the sources are read first. A key that is inserted after that is touched before it is written.
    fn sweep(&mut self, work: &Work) -> Result<()> {
        let (layout, mirror) = (&*work.sources[0].layout, self.pool.mirror.clone());
        let keys = Layout {
            name: layout.name.clone(),
            columns: picked(&layout.columns, &layout.key),
            key: Vec::from_iter(0..layout.key.len()),
        };
        let passes = work.sources.iter().map(|source| source.rows).sum::<u64>() / SWEPT_KEYS_MAX + 1;
        for pass in 0..passes {
            let mut present = Vec::new();
            for source in &work.sources {
                self.query(work, source)?.load(&mut |rows| {
                    let own = work.key_hashes(&source.apply(&rows, Filtered::Dropped)?)?;
                    present.extend(own.into_iter().filter(|key| key % passes == pass));
                    work.stop.check()
                })?;
            }
            present.sort_unstable();
            if work.progress.is_some() {
                // A `TRUNCATE` may have taken the keys, and its event then ends the sweep.
                let end = self.ask(work, |source| source.end())?;
                while work.position.load(Ordering::Acquire) < end {
                    work.stop.sleep(LOG_POLL)?;
                }
            }
            if matches!(work.kind, Kind::KeyCheck) {
                self.check_keys(work, &keys, present)?;
                continue;
            }
            let (mut gone, mut count) = (Vec::new(), 0);
            mirror.scan(&keys, &mut |rows| {
                let own = work.sources[0].hasher.hashes(&keys.columns, &rows, &keys.key)?;
                let is_gone = |key: &u64| key % passes == pass && present.binary_search(key).is_err();
                if work.is_check() {
                    let touched = work.touched.read().unwrap_or_else(PoisonError::into_inner);
                    let has_row = own.iter().any(|key| is_gone(key) && !touched.contains(key));
                    return if has_row { Err(cancelled()) } else { work.stop.check() };
                }
                let rows = retained(rows, |row| is_gone(&own[row]))?;
                count += rows.len();
                gone.extend(Some(rows).filter(|rows| !rows.is_empty()));
                if count >= mirror.traits().snapshot_rows || gone.len() >= PARTS_MAX as usize {
                    count = 0;
                    self.delete(work, std::mem::take(&mut gone))?;
                }
                work.stop.check()
            })?;
            self.delete(work, gone)?;
        }
        Ok(())
    }

    /// `present` has the sorted hashes of the sources' keys.
    fn check_keys(&self, work: &Work, keys: &Layout, mut present: Vec<u64>) -> Result<()> {
        present.dedup();
        let mut is_found = vec![false; present.len()];
        self.pool.mirror.scan(keys, &mut |rows| {
            let own = work.sources[0].hasher.hashes(&keys.columns, &rows, &keys.key)?;
            own.iter().filter_map(|key| present.binary_search(key).ok()).for_each(|at| is_found[at] = true);
            work.stop.check()
        })?;
        let touched = work.touched.read().unwrap_or_else(PoisonError::into_inner);
        if present.iter().zip(is_found).all(|(key, is_found)| is_found || touched.contains(key)) {
            return Ok(());
        }
        Err(Error::configuration(format!(
            "a migration has rewritten the table's key, and the target '{}' lacks some of the new keys; \
             it keeps its rows under the old ones, so they would stand twice",
            keys.name
        ))
        .with_remedy("rename or drop the target: the job then creates it anew"))
    }

    fn delete(&mut self, work: &Work, keys: Vec<ChangeBatch>) -> Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        let (keys, Layout { columns, key, .. }) = (ChangeBatch::concat(&keys)?, &*work.sources[0].layout);
        let column = |at: usize| match key.iter().position(|part| *part == at) {
            Some(part) => keys.columns()[part].clone(),
            None => new_null_array(&columns[at].ty.arrow(), keys.len()),
        };
        self.write(
            work,
            &ChangeBatch::new(keys.len(), (0..columns.len()).map(column).collect())?
                .with_kinds(Kinds::Same(RowKind::Delete))?,
        )
    }
}
