//! Watches the rows of an operator for a moment.

use std::time::Duration;

use flott_dataflow::columnar::watch::Watch;
use flott_schema::Result;
use flott_schema::row_samples::{SampleRequest, WAIT_MS_MAX};
use tokio::time::{Instant, sleep};

const STEP: Duration = Duration::from_millis(20);

/// Takes and returns JSON.
pub(super) async fn sample(request: &str) -> Result<String> {
    let request: SampleRequest = serde_json::from_str(request)?;
    if request.is_for_tables {
        return Ok(serde_json::to_string(&flott_dataflow::table_status::answer(&request)?)?);
    }
    let (watch, end) =
        (Watch::begin(&request)?, Instant::now() + Duration::from_millis(request.wait_ms.min(WAIT_MS_MAX)));
    while !watch.is_full() && Instant::now() < end {
        sleep(STEP).await;
    }
    Ok(serde_json::to_string(&watch.end())?)
}
