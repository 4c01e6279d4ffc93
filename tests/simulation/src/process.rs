//! A simulated process: a set of tasks that are frozen and killed together.

use tokio::sync::watch;
use tokio::task::{JoinHandle, LocalSet, spawn_local};
use tracing::Instrument;

/// Dropping it kills the process.
pub struct Process {
    tasks: JoinHandle<()>,
    frozen: watch::Sender<bool>,
}

impl Process {
    /// The process ends when `main` does.
    pub fn start(name: &str, main: impl Future<Output = ()> + 'static) -> Self {
        let (frozen, mut is_frozen) = watch::channel(false);
        let run = async move {
            let tasks = LocalSet::new();
            let mut main = std::pin::pin!(tasks.run_until(main));
            while is_frozen.wait_for(|frozen| !frozen).await.is_ok() {
                tokio::select! {
                    biased;
                    _ = is_frozen.changed() => {}
                    () = &mut main => return,
                }
            }
        };
        Process { tasks: spawn_local(run.instrument(tracing::error_span!("", name))), frozen }
    }

    pub fn freeze(&self, frozen: bool) {
        self.frozen.send_replace(frozen);
    }

    pub fn lives(&self) -> bool {
        !self.tasks.is_finished()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.tasks.abort();
    }
}
