//! A job's memory use while its sink's broker is suspended.

use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::Result;
use crate::bare;
use crate::broker::Broker;
use crate::topic::Topic;
use crate::work::Work;

/// How long the job runs before the stall.
const BEFORE: Duration = Duration::from_secs(3);
/// Time for all queues to fill.
const FILLING: Duration = Duration::from_secs(5);
const LOOK: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug)]
pub struct Memory {
    /// Just before the broker was stopped.
    pub before_bytes: u64,
    /// Five seconds later.
    pub full_bytes: u64,
    /// The peak from then until the broker resumed.
    pub most_bytes: u64,
    /// The overall peak.
    pub peak_bytes: u64,
}

/// Copies `count` records of a topic to a broker that is stopped for a while.
pub fn measure(from: &Topic, count: u64, time: Duration) -> Result<Memory> {
    let other = Broker::start()?;
    let to = Topic { servers: other.address.clone(), topic: "copies".into() };
    other.create(&[&to.topic])?;
    let job = Work::CopyAtLeastOnce { from: from.clone(), to: to.clone(), ends: true }.start()?;
    sleep(BEFORE);
    let before_bytes = job.resident_bytes();
    other.signal(libc::SIGSTOP)?;
    let stopped = Instant::now();
    sleep(FILLING);
    let full_bytes = job.resident_bytes();
    let mut most_bytes = full_bytes;
    while stopped.elapsed() < time {
        sleep(LOOK);
        most_bytes = most_bytes.max(job.resident_bytes());
    }
    other.signal(libc::SIGCONT)?;
    let peak_bytes = job.end()?.ok_or("the job has not run")?.peak_bytes;
    let copied = bare::count(&to)?;
    if copied < count {
        return Err(format!("{copied} of {count} records were copied").into());
    }
    Ok(Memory { before_bytes, full_bytes, most_bytes, peak_bytes })
}
