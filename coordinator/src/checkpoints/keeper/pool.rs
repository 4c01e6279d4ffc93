//! A thread pool for blocking storage calls. Jobs are isolated, so a hung storage stalls only the jobs that
//! use it.

use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use derive_where::derive_where;
use flott_schema::ids::JobId;

/// A call that takes this long is reported.
const SLOW: Duration = Duration::from_secs(60);

/// The owner of a work item. An owner's items run one at a time, in FIFO order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Owner {
    /// A job.
    Job(JobId),
    /// A standalone request, by number.
    Request(u64),
}

/// A work item.
pub(super) trait Work: Sized + Send + 'static {
    fn owner(&self) -> Owner;
    /// The queue capacity that the item uses; at least 1.
    fn size(&self) -> usize;
    /// A description for messages.
    fn subject(&self) -> String;
    /// Merges a later item of the same owner, or returns it if it must queue separately.
    fn join(&mut self, later: Self) -> Option<Self>;
}

/// The limits of a pool.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    /// Threads, started on demand.
    pub(super) threads: usize,
    /// Total size of queued items.
    pub(super) waiting: usize,
    /// Size of one owner's queued items; its first item is exempt.
    pub(super) waiting_of_owner: usize,
}

/// The handle to the threads. When all clones are dropped, they drain the queue and exit.
#[derive_where(Clone)]
pub(super) struct Pool<W: Work> {
    open: Arc<CloseOnDrop<W>>,
    executor: Option<Arc<dyn super::StorageExecutor>>,
}

impl<W: Work> std::fmt::Debug for Pool<W> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Pool").field("name", &self.open.0.name).finish_non_exhaustive()
    }
}

/// Closes the queue when the last handle is dropped.
struct CloseOnDrop<W: Work>(Arc<PoolState<W>>);

impl<W: Work> Drop for CloseOnDrop<W> {
    fn drop(&mut self) {
        self.0.lock().is_closed = true;
        self.0.came.notify_all();
    }
}

struct PoolState<W> {
    name: &'static str,
    bounds: Bounds,
    queue: Mutex<Queue<W>>,
    came: Condvar,
    run: Box<dyn Fn(W) + Send + Sync>,
}

struct Queue<W> {
    waiting: VecDeque<W>,
    /// Total size of the queued items.
    size: usize,
    working: BTreeMap<Owner, Working>,
    threads: usize,
    is_closed: bool,
}

/// A running item.
struct Working {
    since: Instant,
    subject: String,
    is_slow: bool,
}

/// Reports hung calls; see [`Pool::watched`].
pub(super) trait Watched: Send {
    /// Warns about calls that have become slow by `now`, and returns their count.
    fn warn(&self, now: Instant) -> usize;
}

impl<W: Work> Pool<W> {
    /// A pool whose threads call `run`. `name` appears in messages and thread names.
    pub(super) fn new(name: &'static str, bounds: Bounds, run: impl Fn(W) + Send + Sync + 'static) -> Self {
        let queue = Queue {
            waiting: VecDeque::new(),
            size: 0,
            working: BTreeMap::new(),
            threads: 0,
            is_closed: false,
        };
        let (queue, came, run) = (Mutex::new(queue), Condvar::new(), Box::new(run));
        Pool {
            open: Arc::new(CloseOnDrop(Arc::new(PoolState { name, bounds, queue, came, run }))),
            executor: None,
        }
    }

    /// Leaves all work to `executor`, if there is one.
    pub(super) fn on(self, executor: Option<Arc<dyn super::StorageExecutor>>) -> Self {
        Pool { executor, ..self }
    }

    /// Queues `work`; returns it if the queue is full or no thread can run it.
    pub(super) fn push(&self, work: W) -> Result<(), W> {
        let shared = &self.open.0;
        if let Some(executor) = &self.executor {
            let shared = shared.clone();
            executor.execute(shared.name, Box::new(move || (shared.run)(work)));
            return Ok(());
        }
        let mut queue = shared.lock();
        let (owner, size) = (work.owner(), work.size());
        let of_owner: usize = queue.waiting.iter().filter(|one| one.owner() == owner).map(W::size).sum();
        let Bounds { threads, waiting, waiting_of_owner } = shared.bounds;
        let is_over = |before: usize, bound: usize| before > 0 && before + size > bound;
        if queue.is_closed || is_over(queue.size, waiting) || is_over(of_owner, waiting_of_owner) {
            return Err(work);
        }
        let is_startable = of_owner == 0 && !queue.working.contains_key(&owner);
        let free = queue.threads - queue.working.len();
        let needed = queue.startable() + usize::from(is_startable);
        if needed > free && queue.threads < threads && !shared.start(&mut queue) {
            return Err(work);
        }
        let left = match queue.waiting.iter_mut().rfind(|one| one.owner() == owner) {
            Some(last) => {
                let before = last.size();
                let left = last.join(work);
                let grown = last.size();
                queue.size = queue.size + grown - before;
                left
            }
            None => Some(work),
        };
        if let Some(work) = left {
            queue.size += work.size();
            queue.waiting.push_back(work);
        }
        shared.came.notify_one();
        Ok(())
    }

    /// Whether no work is queued or running.
    pub(super) fn is_idle(&self) -> bool {
        let queue = self.open.0.lock();
        queue.waiting.is_empty() && queue.working.is_empty()
    }

    /// A handle for the watchdog. Does not keep the pool open.
    pub(super) fn watched(&self) -> Box<dyn Watched> {
        Box::new(self.open.0.clone())
    }
}

impl<W: Work> Queue<W> {
    /// Counts the owners whose work could start now.
    fn startable(&self) -> usize {
        let mut owners: Vec<Owner> = self.waiting.iter().map(W::owner).collect();
        owners.sort_unstable();
        owners.dedup();
        owners.iter().filter(|owner| !self.working.contains_key(owner)).count()
    }
}

impl<W: Work> PoolState<W> {
    /// Starts a thread; returns false if that fails and there is no other.
    fn start(self: &Arc<Self>, queue: &mut Queue<W>) -> bool {
        let shared = self.clone();
        let thread = std::thread::Builder::new().name(format!("flott-{}", self.name));
        match thread.spawn(move || shared.work_off()) {
            Ok(_) => queue.threads += 1,
            Err(error) => tracing::error!(%error, name = self.name, "cannot start a storage thread"),
        }
        queue.threads > 0
    }

    fn work_off(&self) {
        while let Some(work) = self.next() {
            let (owner, subject) = (work.owner(), work.subject());
            if catch_unwind(AssertUnwindSafe(|| (self.run)(work))).is_err() {
                tracing::error!(
                    name = self.name,
                    subject,
                    "a storage operation panicked and did not complete"
                );
            }
            self.end(owner);
        }
    }

    /// Waits for an item whose owner has none running; `None` once the queue is closed and empty.
    fn next(&self) -> Option<W> {
        let mut queue = self.lock();
        loop {
            let place = queue.waiting.iter().position(|one| !queue.working.contains_key(&one.owner()));
            if let Some(work) = place.and_then(|place| queue.waiting.remove(place)) {
                queue.size -= work.size();
                let working = Working { since: Instant::now(), subject: work.subject(), is_slow: false };
                queue.working.insert(work.owner(), working);
                return Some(work);
            }
            if queue.is_closed && queue.waiting.is_empty() {
                return None;
            }
            // No timeout is needed: the pool's last holder closes the queue, which wakes this thread.
            queue = self.came.wait(queue).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn end(&self, owner: Owner) {
        let mut queue = self.lock();
        if let Some(Working { since, subject, is_slow: true }) = queue.working.remove(&owner) {
            let after_s = since.elapsed().as_secs();
            tracing::info!(name = self.name, subject, after_s, "storage is responding again");
        }
        // This thread takes the owner's queued work; if the queue is closed, the others must wake to see it
        // empty.
        if queue.is_closed {
            self.came.notify_all();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Queue<W>> {
        // The queue is always consistent, even after a panic.
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<W: Work> Watched for Arc<PoolState<W>> {
    fn warn(&self, now: Instant) -> usize {
        let mut queue = self.lock();
        let (threads_max, waiting) = (self.bounds.threads, queue.waiting.len());
        let is_slow = |one: &Working| now.saturating_duration_since(one.since) >= SLOW;
        let threads_busy = queue.working.values().filter(|one| is_slow(one)).count();
        let mut found = 0;
        for one in queue.working.values_mut().filter(|one| is_slow(one) && !one.is_slow) {
            (one.is_slow, found) = (true, found + 1);
            let (subject, since_s) = (&one.subject, now.saturating_duration_since(one.since).as_secs());
            tracing::warn!(
                name = self.name,
                subject,
                since_s,
                threads_busy,
                threads_max,
                waiting,
                "storage is not responding: the job's writes and deletions are blocked; other jobs continue while threads are available"
            );
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};

    use super::*;

    const DEADLINE: Duration = Duration::from_secs(20);

    /// A numbered item; an owner's even-numbered items merge.
    #[derive(Debug, PartialEq)]
    struct Piece {
        job: u128,
        numbers: Vec<u32>,
    }

    impl Work for Piece {
        fn owner(&self) -> Owner {
            Owner::Job(JobId(self.job))
        }

        fn size(&self) -> usize {
            self.numbers.len()
        }

        fn subject(&self) -> String {
            format!("{}", self.job)
        }

        fn join(&mut self, later: Self) -> Option<Self> {
            if self.numbers.iter().chain(&later.numbers).any(|number| number % 2 == 1) {
                return Some(later);
            }
            self.numbers.extend(later.numbers);
            None
        }
    }

    fn piece(job: u128, number: u32) -> Piece {
        Piece { job, numbers: vec![number] }
    }

    /// A pool in which each item of a job below 10 waits for a message. Finished items go to the receiver.
    fn pool(bounds: Bounds) -> (Pool<Piece>, SyncSender<()>, Receiver<Piece>) {
        let (go_on, word) = sync_channel(100);
        let (done, ended) = sync_channel(1_000);
        let word = Mutex::new(word);
        let pool = Pool::new("test", bounds, move |piece: Piece| {
            if piece.job < 10 {
                word.lock().unwrap().recv_timeout(DEADLINE).unwrap();
            }
            done.send(piece).unwrap();
        });
        (pool, go_on, ended)
    }

    const BOUNDS: Bounds = Bounds { threads: 3, waiting: 1_000, waiting_of_owner: 100 };

    #[test]
    fn work_that_hangs_holds_up_its_own_job_alone() {
        let (pool, go_on, ended) = pool(BOUNDS);
        for number in [1, 3, 5] {
            pool.push(piece(1, number)).unwrap();
        }
        for job in 10..60 {
            pool.push(piece(job, 1)).unwrap();
            pool.push(piece(job, 3)).unwrap();
        }
        let mut seen: BTreeMap<u128, Vec<u32>> = BTreeMap::new();
        for _ in 0..100 {
            let Piece { job, numbers } = ended.recv_timeout(DEADLINE).unwrap();
            seen.entry(job).or_default().extend(numbers);
        }
        assert_eq!(seen.keys().copied().collect::<Vec<_>>(), (10..60).collect::<Vec<_>>());
        assert!(seen.values().all(|numbers| *numbers == [1, 3]), "{seen:?}");
        for number in [1, 3, 5] {
            go_on.send(()).unwrap();
            assert_eq!(ended.recv_timeout(DEADLINE).unwrap(), piece(1, number));
        }
    }

    #[test]
    fn people_are_told_once_of_work_that_hangs_and_there_is_an_end_of_threads() {
        let (pool, go_on, ended) = pool(Bounds { threads: 2, ..BOUNDS });
        let watched = pool.watched();
        for job in [1, 2, 10] {
            pool.push(piece(job, 1)).unwrap();
        }
        // Both threads are busy when one of the three items is queued.
        while pool.open.0.lock().waiting.len() != 1 || pool.open.0.lock().working.len() != 2 {
            assert!(pool.open.0.lock().threads <= 2);
            std::thread::yield_now();
        }
        let now = Instant::now();
        assert_eq!([now, now + SLOW, now + SLOW * 2].map(|now| watched.warn(now)), [0, 2, 0]);
        assert!(ended.try_recv().is_err());
        go_on.send(()).unwrap();
        let first = [(); 2].map(|()| ended.recv_timeout(DEADLINE).unwrap().job);
        assert_eq!(first[1], 10, "{first:?}");
        go_on.send(()).unwrap();
        assert!(ended.recv_timeout(DEADLINE).unwrap().job < 10);
    }

    #[test]
    fn there_are_bounds_on_what_waits_of_a_job_and_of_all() {
        let (pool, go_on, ended) = pool(Bounds { threads: 1, waiting: 4, waiting_of_owner: 2 });
        pool.push(piece(1, 1)).unwrap();
        while !pool.open.0.lock().waiting.is_empty() {
            std::thread::yield_now();
        }
        let even = |job| Piece { job, numbers: vec![2, 4] };
        pool.push(even(1)).unwrap();
        assert_eq!(pool.push(piece(1, 6)), Err(piece(1, 6)));
        pool.push(piece(11, 2)).unwrap();
        pool.push(piece(11, 4)).unwrap();
        assert_eq!(pool.push(piece(12, 2)), Err(piece(12, 2)));
        (0..2).for_each(|_| go_on.send(()).unwrap());
        drop(pool);
        // Queued items still run after closing, merged where possible.
        let numbers: Vec<Vec<u32>> = [(); 3].map(|()| ended.recv_timeout(DEADLINE).unwrap().numbers).into();
        assert_eq!(numbers, [vec![1], vec![2, 4], vec![2, 4]]);
        let after = ended.recv_timeout(DEADLINE).unwrap_err();
        assert_eq!(after, RecvTimeoutError::Disconnected, "the threads have ended");
    }

    #[test]
    fn a_panic_ends_neither_the_thread_nor_the_turn_of_its_job() {
        let (done, ended) = sync_channel(1);
        let pool = Pool::new("test", Bounds { threads: 1, ..BOUNDS }, move |piece: Piece| {
            assert!(piece.numbers != [1], "as it has to be");
            done.send(piece.numbers[0]).unwrap();
        });
        pool.push(piece(1, 1)).unwrap();
        pool.push(piece(1, 3)).unwrap();
        assert_eq!(ended.recv_timeout(DEADLINE), Ok(3));
    }
}
