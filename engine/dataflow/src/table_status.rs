//! The status of the tables that a pipeline in this process copies. A process runs one pipeline at most.

use std::sync::{Arc, Mutex, Weak};

use flott_schema::Result;
use flott_schema::row_samples::{RowSample, SampleRequest};
use flott_schema::sync::lock;

/// A running pipeline. Calls do not block.
pub trait Tables: Send + Sync {
    /// A row for each table whose name contains `filter`, those at work first.
    fn status(&self, filter: &str, limit: usize) -> RowSample;

    /// Asks for a table to be read again. Fails if the pipeline has none of that name.
    fn resync(&self, table: &str) -> Result<()>;
}

static RUNNING: Mutex<Option<Weak<dyn Tables>>> = Mutex::new(None);

/// It counts until it is dropped, or another attempt takes its place.
pub fn register(tables: &Arc<dyn Tables>) {
    *lock(&RUNNING) = Some(Arc::downgrade(tables));
}

/// The operator of the answer is empty if no pipeline runs here.
pub fn answer(request: &SampleRequest) -> Result<RowSample> {
    let Some(tables) = lock(&RUNNING).as_ref().and_then(Weak::upgrade) else {
        return Ok(RowSample::default());
    };
    request.resync.iter().try_for_each(|table| tables.resync(table))?;
    Ok(tables.status(&request.filter, request.limit))
}
