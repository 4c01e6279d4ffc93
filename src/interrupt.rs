//! Ctrl-C and SIGTERM while jobs run in this process.
//!
//! The first signal cancels the listening jobs. If no job is running, or all are already cancelling, a signal
//! exits the process immediately: a job whose code never returns must not block the terminal.

use std::sync::{Arc, LazyLock, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use flott_host::EndSignals;
use flott_schema::{Error, Result};
use tokio::runtime::Builder;
use tokio::sync::Notify;

/// Launchers (`timeout`, `flott run`) forward an interrupt that the terminal also sent to the whole process
/// group. A signal this soon after the first counts as a duplicate.
const ECHO: Duration = Duration::from_millis(200);

/// The failure exit code for an interrupt with no job left to cancel.
const EXIT_CODE: i32 = 1;

static LISTENERS: LazyLock<Mutex<Listeners>> = LazyLock::new(Mutex::default);

fn listeners() -> MutexGuard<'static, Listeners> {
    // The list is always consistent, even if the lock is poisoned.
    LISTENERS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A job's subscription to interrupts.
pub struct Interrupts {
    request: Arc<Notify>,
}

impl Interrupts {
    /// Listens until dropped. The first call in a process replaces the default signal handlers.
    pub fn listen() -> Result<Self> {
        static STARTED: OnceLock<std::result::Result<(), String>> = OnceLock::new();
        let started = STARTED.get_or_init(|| start().map_err(|error| error.to_string()));
        started.clone().map_err(|error| Error::internal(format!("cannot listen to signals: {error}")))?;
        let request = Arc::<Notify>::default();
        listeners().jobs.push(request.clone());
        Ok(Interrupts { request })
    }

    /// Waits for a cancellation request, which arrives at most once.
    pub async fn requested(&self) {
        self.request.notified().await;
    }
}

impl Drop for Interrupts {
    fn drop(&mut self) {
        listeners().jobs.retain(|request| !Arc::ptr_eq(request, &self.request));
    }
}

/// Starts the thread that waits for signals.
fn start() -> std::io::Result<()> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let signals = {
        let _entered = runtime.enter();
        EndSignals::listen()?
    };
    let thread = std::thread::Builder::new().name("flott-signals".into());
    thread.spawn(move || runtime.block_on(obey(signals))).map(drop)
}

async fn obey(mut signals: EndSignals) {
    loop {
        signals.next().await;
        let order = listeners().interrupted(Instant::now());
        match order {
            Order::Nothing => {}
            Order::Cancel(jobs) => jobs.iter().for_each(|job| job.notify_one()),
            Order::Leave => {
                eprintln!("interrupted: exiting immediately");
                flott_host::exit_at_once(EXIT_CODE)
            }
        }
    }
}

/// The jobs not yet asked to cancel, and the time of the last request.
#[derive(Default)]
struct Listeners {
    jobs: Vec<Arc<Notify>>,
    asked: Option<Instant>,
}

enum Order {
    Nothing,
    Cancel(Vec<Arc<Notify>>),
    Leave,
}

impl Listeners {
    fn interrupted(&mut self, now: Instant) -> Order {
        if !self.jobs.is_empty() {
            self.asked = Some(now);
            return Order::Cancel(std::mem::take(&mut self.jobs));
        }
        match self.asked {
            Some(asked) if now.saturating_duration_since(asked) < ECHO => Order::Nothing,
            _ => Order::Leave,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_interrupt_cancels_its_echo_does_nothing_the_second_leaves() {
        let now = Instant::now();
        let mut listeners = Listeners { jobs: vec![Arc::default(), Arc::default()], asked: None };
        assert!(matches!(listeners.interrupted(now), Order::Cancel(jobs) if jobs.len() == 2));
        assert!(matches!(listeners.interrupted(now + ECHO / 2), Order::Nothing));
        assert!(matches!(listeners.interrupted(now + ECHO), Order::Leave));
        listeners.jobs.push(Arc::default());
        assert!(matches!(listeners.interrupted(now + 2 * ECHO), Order::Cancel(jobs) if jobs.len() == 1));
    }

    #[test]
    fn without_a_job_an_interrupt_leaves() {
        assert!(matches!(Listeners::default().interrupted(Instant::now()), Order::Leave));
    }
}
