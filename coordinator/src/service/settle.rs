//! Shutdown: in-flight manifest writes and deletions finish first, so that no partial checkpoint remains.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::run::Coordinator;
use crate::journal::Journal;
use crate::link::WorkerLink;

/// How long storage may delay shutdown. The next leader finds any leftovers.
const SETTLING_MAX: Duration = Duration::from_secs(10);
/// Poll interval while waiting for the threads.
const PAUSE: Duration = Duration::from_millis(2);

impl<L: WorkerLink, J: Journal> Coordinator<L, J> {
    /// Waits for the keeper's threads and handles their results: a stored checkpoint subsumes an older one,
    /// whose files are deleted too.
    pub(super) async fn settle(&mut self) {
        let deadline = Instant::now() + SETTLING_MAX;
        while !(self.keeper.is_idle() && self.kept.is_empty() && self.writes.is_idle()) {
            if Instant::now() >= deadline {
                let waited_s = SETTLING_MAX.as_secs();
                tracing::warn!(
                    waited_s,
                    "the coordinator is stopping while checkpoints are being written or deleted"
                );
                return;
            }
            tokio::select! {
                biased;
                notice = self.journal.next() => {
                    if self.heed(notice).is_break() {
                        return;
                    }
                }
                Some(done) = self.kept.recv() => self.kept(done),
                () = sleep(PAUSE) => {}
            }
            self.flush();
            while self.keep_snapshots() {
                self.flush();
            }
        }
    }
}
