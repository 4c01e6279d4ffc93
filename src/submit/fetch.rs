//! Fetches the result of a cluster job while the job is watched.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine};
use flott_schema::graph::JobGraph;
use flott_schema::ids::JobId;
use flott_schema::{Error, ErrorKind, Result};

use super::watch::{self, SILENCE_MAX};
use crate::client::{Client, ClientError};
use crate::control::JobControl;
use crate::result::JobResult;

/// The pause after a fetch that brought nothing.
const PAUSE: Duration = Duration::from_millis(20);
const INCOMPLETE: &str = "the result is incomplete";

/// Gets each byte of a result once, in order. It may block; an error cancels the job.
pub type ResultReader<'a> = &'a mut (dyn FnMut(&[u8]) -> Result<()> + Send);

/// Fails unless the job finished and `reader` got its whole result.
pub fn to_the_end(
    client: &Client,
    job: JobId,
    graph: &JobGraph,
    reader: ResultReader<'_>,
    control: &JobControl,
) -> Result<JobResult> {
    let has_ended = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("flott-result".into());
        let reading = thread.spawn_scoped(scope, || read(client, &job.to_string(), reader, &has_ended));
        let reading = reading.map_err(|error| Error::io("the reader of the result", error))?;
        let watched = watch::to_the_end(client, job, graph, Some(&|| reading.is_finished()), control);
        has_ended.store(true, Ordering::Relaxed);
        let is_complete =
            reading.join().map_err(|_| Error::internal("the reader of the result panicked"))??;
        match watched {
            Ok(_) if !is_complete && !control.is_satisfied() => {
                Err(Error::user(format!("job {job} was stopped"))
                    .with_remedy("run the query again")
                    .at(INCOMPLETE))
            }
            Err(error) if error.kind() != ErrorKind::Cancelled => Err(error.at(INCOMPLETE)),
            other => other,
        }
    })
}

/// Fetches until the job has ended, which also acknowledges the last piece. Returns whether that piece came.
fn read(client: &Client, job: &str, reader: ResultReader<'_>, has_ended: &AtomicBool) -> Result<bool> {
    let (mut token, mut is_complete, mut answered) = (0, false, Instant::now());
    let may_pass = |error: &ClientError| {
        error.is_transient() || matches!(error, ClientError::Refused { status: 500.., .. })
    };
    while !has_ended.load(Ordering::Relaxed) {
        let asked = token;
        match client.result_piece(job, token) {
            Ok(piece) => {
                let damaged = |error| Error::internal(format!("a piece is damaged: {error}")).at(INCOMPLETE);
                reader(&BASE64_STANDARD.decode(piece.data).map_err(damaged)?)?;
                (token, answered) = (piece.next, Instant::now());
                is_complete |= piece.last;
            }
            Err(error) if (is_complete || may_pass(&error)) && answered.elapsed() < SILENCE_MAX => {}
            Err(error) => return Err(error.into_error().at(INCOMPLETE)),
        }
        if token == asked {
            std::thread::sleep(PAUSE);
        }
    }
    Ok(is_complete)
}
