//! Notices a server that was set back or replaced. It would resume an idle stream, whose token names no event.

use std::time::Duration;

use flott_schema::{Error, Result};

use super::options::Settings;
use super::progress::{Position, Time};
use super::stream::{self, Event, Reading, position_after};
use crate::client::{Connection, Fault, documents};

const WAIT: Duration = Duration::from_millis(500);
/// A member that lags may not get as far.
const ANSWERS_MAX: usize = 20;

/// Fails if the oplog covers the time of a change that was read, and has none there.
pub fn check(connection: &Connection, tables: &[Settings], splits_events: bool, change: Time) -> Result<()> {
    match is_missing(connection, tables, splits_events, change) {
        Ok(true) => Err(Error::configuration(format!(
            "{} has lost changes that the job has read, as by the restore of a backup",
            connection.place
        ))
        .with_remedy("empty the job's sinks and start it without its state")),
        Err(Fault { code: 0, error }) => Err(error),
        // The oplog may no longer reach back so far. The job's own stream meets any other refusal.
        _ => Ok(()),
    }
}

fn is_missing(
    connection: &Connection,
    tables: &[Settings],
    splits_events: bool,
    change: Time,
) -> Result<bool, Fault> {
    let before = Position { token: None, time: change.saturating_sub(1) };
    // For a larger batch, the server would search the rest of its oplog.
    let mut stream =
        stream::open(connection, tables, &before, Reading { splits_events, batch: 1, wait: WAIT })?;
    for _ in 0..ANSWERS_MAX {
        let Some(answer) = stream.next()? else { break };
        let answer = answer.as_raw_document();
        if let Some(first) = documents(answer)?.next() {
            return Ok(Event::parse(first?)?.time > change);
        }
        if position_after(answer, 0).is_some_and(|reached| reached.time > change) {
            return Ok(true);
        }
    }
    Ok(false)
}
