//! Tracks clients with live threads, and in-flight calls. Process exit waits for them, because tearing down
//! the libraries they use would crash.

use std::ffi::c_int;
use std::sync::{Condvar, Mutex, Once, PoisonError};
use std::time::Duration;

use flott_schema::{Error, Result};

/// How long process exit waits.
const PATIENCE: Duration = Duration::from_secs(3);

static COUNT: Mutex<usize> = Mutex::new(0);
static FEWER: Condvar = Condvar::new();

/// Counts a client or call as alive until dropped.
pub struct Alive(());

unsafe extern "C" {
    fn atexit(run: extern "C" fn()) -> c_int;
}

impl Alive {
    /// Increments the count.
    pub fn new() -> Self {
        static ENTERED: Once = Once::new();
        ENTERED.call_once(|| {
            // Exit handlers run in reverse order, so OpenSSL must register its handler first.
            openssl::init();
            // SAFETY: `wait` may be called at any time and never unwinds, even if a panic has poisoned its
            // lock.
            let _ = unsafe { atexit(wait) };
        });
        *COUNT.lock().unwrap_or_else(PoisonError::into_inner) += 1;
        Alive(())
    }
}

/// Runs work that blocks on brokers on a dedicated thread.
pub fn start(name: &str, work: impl FnOnce() + Send + 'static) -> Result<()> {
    let alive = Alive::new();
    let run = move || {
        let _alive = alive;
        work();
    };
    let started = std::thread::Builder::new().name(name.into()).spawn(run);
    started.map(drop).map_err(|error| Error::io("cannot start a thread for Kafka", error))
}

impl Drop for Alive {
    fn drop(&mut self) {
        *COUNT.lock().unwrap_or_else(PoisonError::into_inner) -= 1;
        FEWER.notify_all();
    }
}

extern "C" fn wait() {
    let count = COUNT.lock().unwrap_or_else(PoisonError::into_inner);
    // Some may never finish, such as those of an aborted job.
    drop(FEWER.wait_timeout_while(count, PATIENCE, |count| *count > 0));
}
