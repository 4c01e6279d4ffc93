//! A thread pool with a bounded queue and a parallel for-each. Threads start on demand, and end when idle.

use std::any::Any;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

use flott_schema::sync::lock;
use flott_schema::{Error, ErrorCode, ErrorKind, Result};

use crate::ending;
use crate::sync::wait_until;

/// Queue capacity.
const QUEUE_MAX: usize = 16 << 10;

/// Timeout for a parallel for-each.
const SPREAD_DEADLINE: Duration = Duration::from_secs(3_600);

/// How long a thread waits for work before it ends.
const IDLE: Duration = Duration::from_secs(3);

type Job = Box<dyn FnOnce() + Send>;

/// A pool whose threads exit once the last handle is dropped and the queue is drained.
#[derive(Debug)]
pub(crate) struct Pool {
    shared: Arc<Shared>,
    name: &'static str,
    threads: usize,
}

struct Shared {
    queue: Mutex<Queue>,
    added: Condvar,
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    /// Jobs that are not due yet.
    later: Vec<(Instant, Job)>,
    threads: usize,
    /// The threads that run no job.
    idle: usize,
    is_closed: bool,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").finish_non_exhaustive()
    }
}

/// A panic's message.
pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic".into())
}

/// Runs `work` and turns a panic, for example in a user's serialiser, into an error.
pub(crate) fn guarded<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|panic| Err(ErrorCode::Panic.error(format!("panicked: {}", panic_text(&*panic)))))
}

impl Pool {
    /// A pool of at most `threads` threads with this name.
    pub(crate) fn new(name: &'static str, threads: usize) -> Self {
        let shared = Arc::new(Shared { queue: Mutex::default(), added: Condvar::new() });
        Pool { shared, name, threads: threads.max(1) }
    }

    /// Queues `job` for a pool thread.
    pub(crate) fn submit(&self, job: impl FnOnce() + Send + 'static) -> Result<()> {
        self.make_room()?.jobs.push_back(Box::new(job));
        self.shared.added.notify_one();
        Ok(())
    }

    /// Queues `job` after `delay`, unless the pool is gone by then.
    pub(crate) fn submit_after(&self, delay: Duration, job: impl FnOnce() + Send + 'static) -> Result<()> {
        self.make_room()?.later.push((Instant::now() + delay, Box::new(job)));
        self.shared.added.notify_all();
        Ok(())
    }

    /// Makes sure that the queue has room for another job, and a thread to run it.
    fn make_room(&self) -> Result<std::sync::MutexGuard<'_, Queue>> {
        let mut queue = lock(&self.shared.queue);
        if queue.jobs.len() + queue.later.len() >= QUEUE_MAX {
            return Err(Error::new(
                ErrorKind::Resources,
                format!(
                    "{QUEUE_MAX} state operations are already queued; the storage of snapshots is too slow"
                ),
            ));
        }
        // One thread stays free for the jobs that fall due.
        if queue.jobs.len() + usize::from(!queue.later.is_empty()) >= queue.idle
            && queue.threads < self.threads
        {
            let shared = self.shared.clone();
            match std::thread::Builder::new().name(self.name.into()).spawn(move || shared.work()) {
                Ok(_) => (queue.threads, queue.idle) = (queue.threads + 1, queue.idle + 1),
                Err(error) if queue.threads == 0 => {
                    return Err(Error::io(format_args!("a thread '{}' cannot be started", self.name), error));
                }
                Err(_) => {}
            }
        }
        Ok(queue)
    }

    /// Runs `work` on all items in parallel, also on the calling thread. Returns the results in item order,
    /// or the first error.
    pub(crate) fn for_each<T, R>(
        &self,
        items: Vec<T>,
        work: impl Fn(&T) -> Result<R> + Send + Sync + 'static,
    ) -> Result<Vec<R>>
    where
        T: Send + Sync + 'static,
        R: Send + 'static,
    {
        let helpers = self.threads.min(items.len().saturating_sub(1));
        let results = items.iter().map(|_| None).collect();
        let spread = Arc::new(Spread {
            items,
            work,
            next: AtomicUsize::new(0),
            results: Mutex::new(Results { done: 0, results }),
            changed: Condvar::new(),
        });
        for _ in 0..helpers {
            let spread = spread.clone();
            self.submit(move || spread.run())?;
        }
        spread.run();
        spread.finish()
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        lock(&self.shared.queue).is_closed = true;
        self.shared.added.notify_all();
    }
}

impl Shared {
    fn work(&self) {
        while let Some(job) = self.next() {
            let _under_way = ending::begin();
            if let Err(panic) = catch_unwind(AssertUnwindSafe(job)) {
                tracing::error!("a state operation panicked: {}", panic_text(&*panic));
            }
            lock(&self.queue).idle += 1;
        }
    }

    /// Waits for a job; `None` ends the thread.
    fn next(&self) -> Option<Job> {
        let patience = Instant::now() + IDLE;
        let mut queue = lock(&self.queue);
        loop {
            let now = Instant::now();
            let due = queue.later.iter().position(|(at, _)| *at <= now);
            let job = due.map(|index| queue.later.swap_remove(index).1).or_else(|| queue.jobs.pop_front());
            let next_due = queue.later.iter().map(|(at, _)| *at).min();
            let is_spare = now >= patience && (next_due.is_none() || queue.idle > 1);
            if job.is_some() || queue.is_closed || is_spare {
                queue.idle -= 1;
                queue.threads -= usize::from(job.is_none());
                return job;
            }
            let until = next_due.into_iter().chain(Some(patience).filter(|at| *at > now)).min();
            queue = wait_until(&self.added, queue, until.unwrap_or(now)).0;
        }
    }
}

/// Work that several threads do together.
struct Spread<T, R, W> {
    items: Vec<T>,
    work: W,
    next: AtomicUsize,
    results: Mutex<Results<R>>,
    changed: Condvar,
}

struct Results<R> {
    done: usize,
    results: Vec<Option<Result<R>>>,
}

impl<T, R, W: Fn(&T) -> Result<R>> Spread<T, R, W> {
    fn run(&self) {
        loop {
            let index = self.next.fetch_add(1, Ordering::Relaxed);
            let Some(item) = self.items.get(index) else { return };
            let result = guarded(|| (self.work)(item));
            if result.is_err() {
                // Skip the items not yet started.
                let skipped =
                    self.items.len().saturating_sub(self.next.swap(self.items.len(), Ordering::Relaxed));
                lock(&self.results).done += skipped;
            }
            let mut results = lock(&self.results);
            results.results[index] = Some(result);
            results.done += 1;
            drop(results);
            self.changed.notify_all();
        }
    }

    fn finish(&self) -> Result<Vec<R>> {
        let deadline = Instant::now() + SPREAD_DEADLINE;
        let mut results = lock(&self.results);
        while results.done < self.items.len() {
            let (guard, is_early) = wait_until(&self.changed, results, deadline);
            results = guard;
            if !is_early {
                return Err(Error::new(ErrorKind::Io, format!("not done after {SPREAD_DEADLINE:?}")));
            }
        }
        let mut all = Vec::with_capacity(self.items.len());
        let mut is_whole = true;
        for result in results.results.drain(..) {
            match result {
                Some(Ok(result)) => all.push(result),
                Some(Err(error)) => return Err(error),
                None => is_whole = false,
            }
        }
        if is_whole { Ok(all) } else { Err(Error::internal("a state operation was lost")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_come_in_the_order_of_the_items() {
        let pool = Pool::new("test", 3);
        let squares = pool.for_each((0..100u32).collect(), |n| Ok(n * n)).unwrap();
        assert_eq!(squares, (0..100u32).map(|n| n * n).collect::<Vec<_>>());
        assert!(pool.for_each(Vec::<u32>::new(), |n| Ok(*n)).unwrap().is_empty());
    }

    #[test]
    fn an_error_or_a_panic_of_one_item_is_that_of_all() {
        let pool = Pool::new("test", 3);
        let error = pool
            .for_each((0..100u32).collect(), |n| if *n == 17 { Err(Error::user("no 17")) } else { Ok(()) })
            .unwrap_err();
        assert_eq!(error.to_string(), "no 17");
        let error = pool.for_each(vec![1], |_| -> Result<()> { panic!("bang") }).unwrap_err();
        assert_eq!(error.to_string(), "panicked: bang");
    }

    #[test]
    fn threads_start_on_demand_and_delayed_work_runs_after_its_delay() {
        let pool = Pool::new("test", 4);
        assert_eq!(lock(&pool.shared.queue).threads, 0);
        let ((done, wait), began) = (std::sync::mpsc::sync_channel(1), Instant::now());
        pool.submit_after(Duration::from_millis(30), move || done.send(began.elapsed()).unwrap()).unwrap();
        assert!(wait.recv_timeout(Duration::from_secs(60)).unwrap() >= Duration::from_millis(30));
        assert!(lock(&pool.shared.queue).threads <= 1);
    }

    #[test]
    fn work_that_was_handed_in_is_done_even_when_the_pool_goes() {
        let pool = Pool::new("test", 1);
        let (done, wait) = std::sync::mpsc::sync_channel(100);
        for n in 0..100 {
            let done = done.clone();
            pool.submit(move || done.send(n).unwrap()).unwrap();
        }
        drop((pool, done));
        assert_eq!(wait.iter().collect::<Vec<_>>(), (0..100).collect::<Vec<_>>());
    }
}
