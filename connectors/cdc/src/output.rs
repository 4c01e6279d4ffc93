//! The way from a capture's threads to its task.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flott_connector_base::feed::Feeder;
use flott_connector_base::retry::Stop;
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;
use flott_schema::sync::lock;

use crate::Progress;

/// How often a thread that waits for room may speak to its server.
const KEEP_ALIVE: Duration = Duration::from_millis(500);

/// Rows of the table at this position in [`Capture::tables`](crate::Capture::tables).
pub(crate) type Tagged = (u32, ChangeBatch);

/// In place of a position, with an empty batch: no snapshot is under way.
pub(crate) const SNAPSHOTS_END: u32 = u32::MAX;
/// Added to a position, with an empty batch: a new snapshot of that table follows.
pub(crate) const SNAPSHOT_BEGINS: u32 = 1 << 31;
pub(crate) type Step<P> = Box<dyn Fn(&mut P) + Send>;

pub(crate) enum Item<P> {
    Rows(Vec<Tagged>, Step<P>),
    Replayed,
    Ended,
}

/// Takes rows, with the progress that they make. Any number of threads may use it.
#[derive(Clone)]
pub struct Output<P> {
    pub(crate) feeder: Feeder<Item<P>>,
    /// The task applies the same steps to its own copy, when it passes their rows on.
    pub(crate) sent: Arc<Mutex<P>>,
    pub(crate) completed: Arc<Mutex<Option<P>>>,
    pub(crate) has_met_barrier: Arc<AtomicBool>,
    pub(crate) is_replaying: Arc<AtomicBool>,
}

impl<P: Progress> Output<P> {
    /// No checkpoint comes between the batches and their `step`. The step is applied twice, to two copies, so it must
    /// depend on nothing else. Waits under backpressure, and fails once the task has ended.
    pub fn send(
        &self,
        batches: Vec<(u32, ChangeBatch)>,
        step: impl Fn(&mut P) + Send + 'static,
    ) -> Result<()> {
        self.send_while(batches, step, || ())
    }

    /// As [`send`](Self::send), and calls `keep_alive` twice a second while it waits.
    pub fn send_while(
        &self,
        batches: Vec<(u32, ChangeBatch)>,
        step: impl Fn(&mut P) + Send + 'static,
        mut keep_alive: impl FnMut(),
    ) -> Result<()> {
        // Held to the end, so that both copies see the steps in one order.
        let mut sent = lock(&self.sent);
        step(&mut sent);
        let mut item = Item::Rows(batches, Box::new(step));
        while let Some(refused) = self.feeder.send_within(item, KEEP_ALIVE)? {
            item = refused;
            keep_alive();
        }
        Ok(())
    }

    /// A step without rows.
    pub fn advance(&self, step: impl Fn(&mut P) + Send + 'static) -> Result<()> {
        self.send(Vec::new(), step)
    }

    /// The progress after all that was sent. A new connection goes on from here.
    pub fn progress(&self) -> P {
        lock(&self.sent).clone()
    }

    /// Looks at the [`progress`](Self::progress) without a copy. Nothing is sent meanwhile.
    #[doc(hidden)]
    pub fn with_progress<T>(&self, look: impl FnOnce(&P) -> T) -> T {
        look(&lock(&self.sent))
    }

    /// Looks at the progress in the last checkpoint that has completed during this attempt.
    pub fn completed<T>(&self, look: impl FnOnce(&P) -> T) -> Option<T> {
        lock(&self.completed).as_ref().map(look)
    }

    /// Whether a checkpoint has begun during this attempt.
    pub fn has_met_barrier(&self) -> bool {
        self.has_met_barrier.load(Ordering::Relaxed)
    }

    /// Whether the task waits for [`end_replay`](Self::end_replay).
    #[doc(hidden)]
    pub fn is_replaying(&self) -> bool {
        self.is_replaying.load(Ordering::Relaxed)
    }

    /// Call it once all is sent that the log had at some time during this attempt.
    #[doc(hidden)]
    pub fn end_replay(&self) -> Result<()> {
        self.is_replaying.store(false, Ordering::Relaxed);
        self.feeder.send(Item::Replayed)
    }

    /// Reports an event or a heartbeat of the log. The tables may become idle only while those come within `interval`.
    #[doc(hidden)]
    pub fn answered(&self, interval: Duration) {
        self.feeder.answered(interval);
    }

    /// Reports that the log is not being read.
    #[doc(hidden)]
    pub fn disconnected(&self) {
        self.feeder.disconnected();
    }

    /// Set once the task has ended. The task waits two seconds for the capture to return.
    pub fn stop(&self) -> &Stop {
        self.feeder.stop()
    }
}
