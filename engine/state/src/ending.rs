//! Process exit while threads are still working on state.
//!
//! Counts the work in progress, and waits for it at exit. Used by pool threads and by code that opens a
//! database. Must never wait indefinitely.
//!
//! RocksDB's static objects are destroyed at exit even if in use, so a thread closing a database at that
//! moment would crash the process. Exit therefore waits for work in progress, and blocks new work.

use std::sync::{Condvar, Mutex, Once};
use std::time::{Duration, Instant};

use flott_schema::sync::lock;

use crate::sync::wait_until;

/// Maximum wait at exit.
const WAIT: Duration = Duration::from_secs(5);

static WORK: Mutex<Work> = Mutex::new(Work { under_way: 0, is_ending: false });
static CHANGED: Condvar = Condvar::new();
static ASKED: Once = Once::new();

struct Work {
    under_way: usize,
    is_ending: bool,
}

/// Guard for work that process exit waits for.
pub(crate) struct UnderWay;

/// Begins a unit of work; never returns if the process is exiting.
pub(crate) fn begin() -> UnderWay {
    let mut work = lock(&WORK);
    while work.is_ending {
        drop(work);
        std::thread::park();
        work = lock(&WORK);
    }
    work.under_way += 1;
    UnderWay
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        lock(&WORK).under_way -= 1;
        CHANGED.notify_all();
    }
}

/// Registers the exit handler. Call once a database is open: handlers run in reverse order, and RocksDB has
/// registered its destructors by then.
pub(crate) fn wait_at_the_end() {
    ASKED.call_once(|| {
        // SAFETY: the handler takes no arguments and never unwinds: it ignores lock poisoning.
        if unsafe { libc::atexit(end) } != 0 {
            tracing::warn!("the end of the process will not wait for work on state");
        }
    });
}

extern "C" fn end() {
    let deadline = Instant::now() + WAIT;
    let mut work = lock(&WORK);
    work.is_ending = true;
    let mut in_time = true;
    while work.under_way > 0 && in_time {
        (work, in_time) = wait_until(&CHANGED, work, deadline);
    }
}
