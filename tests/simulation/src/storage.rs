//! Runs a coordinator's work on snapshot storage after seeded delays. The files are real.

use std::collections::BTreeMap;

use flott_coordinator::checkpoints::keeper::StorageExecutor;
use tokio::sync::mpsc;
use tokio::task::spawn_local;

use crate::chance;

const WAITING_MAX: usize = 10_000;

type Work = Box<dyn FnOnce() + Send>;

#[derive(Debug)]
pub struct DelayedStorage(mpsc::Sender<(&'static str, Work)>);

impl DelayedStorage {
    /// Its tasks are frozen and killed with the calling process.
    pub fn start() -> Self {
        let (storage, mut given) = mpsc::channel(WAITING_MAX);
        spawn_local(async move {
            let mut queues = BTreeMap::new();
            while let Some((name, work)) = given.recv().await {
                let queued = queues.entry(name).or_insert_with(start_queue).try_send(work);
                assert!(queued.is_ok(), "the work on the storage grows without bound");
            }
        });
        DelayedStorage(storage)
    }
}

fn start_queue() -> mpsc::Sender<Work> {
    let (queue, mut waiting) = mpsc::channel::<Work>(WAITING_MAX);
    spawn_local(async move {
        while let Some(work) = waiting.recv().await {
            tokio::time::sleep(chance::millis(if chance::one_in(12) { 4_000 } else { 40 })).await;
            // The simulation stands still meanwhile.
            std::thread::spawn(work).join().expect("a panic ends the simulation");
        }
    });
    queue
}

impl StorageExecutor for DelayedStorage {
    fn execute(&self, queue: &'static str, work: Work) {
        // The process may have been killed.
        let _ = self.0.try_send((queue, work));
    }
}
