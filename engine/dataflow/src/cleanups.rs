//! What a job leaves on other systems for its restarts, and must remove once it cannot be resumed.
//!
//! Only an embedded cluster knows that moment in the process of the tasks. Elsewhere nothing here runs.

use std::collections::BTreeMap;
use std::sync::Mutex;

use flott_schema::ids::JobId;
use flott_schema::sync::lock;

type Cleanup = Box<dyn FnOnce() + Send>;

static CLEANUPS: Mutex<BTreeMap<(JobId, String), Cleanup>> = Mutex::new(BTreeMap::new());

/// Replaces the job's cleanup of this name. It may block, with a deadline.
pub fn register(job: JobId, name: &str, cleanup: impl FnOnce() + Send + 'static) {
    lock(&CLEANUPS).insert((job, name.into()), Box::new(cleanup));
}

/// Removes the cleanups of a job that has ended. The caller runs them, unless the job can be resumed.
pub fn take(job: JobId) -> Vec<Cleanup> {
    lock(&CLEANUPS).extract_if(.., |(of, _), _| *of == job).map(|(_, cleanup)| cleanup).collect()
}
