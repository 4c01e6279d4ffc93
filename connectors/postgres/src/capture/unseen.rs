//! Waits for a commit that is in the log, and that queries do not see yet. With a synchronous standby that takes a round trip.

use std::time::{Duration, Instant};

use flott_connector_base::retry::{Stop, transient};
use flott_schema::Result;

use super::catalog::row;
use super::progress::Visibility;
use crate::client::Connection;

/// The stream is not answered meanwhile.
const PATIENCE: Duration = Duration::from_secs(10);

/// Asks until there is an answer. `None` says that queries do not see the `transaction`.
pub fn once_seen<T>(
    control: &mut Connection,
    stop: &Stop,
    transaction: u32,
    mut ask: impl FnMut(&mut Connection) -> Result<Option<T>>,
) -> Result<T> {
    let started = Instant::now();
    loop {
        if let Some(answer) = ask(control)? {
            return Ok(answer);
        }
        if started.elapsed() > PATIENCE {
            return Err(transient(format!(
                "{} has logged the transaction {transaction}, but queries do not see it; check its synchronous standbys",
                control.server()
            )));
        }
        stop.sleep((started.elapsed() / 4).clamp(Duration::from_millis(1), Duration::from_millis(200)))?;
    }
}

/// `snapshot` is a result of `txid_current_snapshot()`.
pub fn sees(snapshot: &str, transaction: u32) -> bool {
    Visibility::parse(snapshot).is_some_and(|snapshot| snapshot.sees(transaction))
}

/// Returns once the catalog shows what a `transaction` of the log has altered of a table.
///
/// DDL keeps its lock until it is visible. A transaction without that lock is not waited for: it may be waiting for this
/// capture, as its standby.
pub fn await_ddl(control: &mut Connection, stop: &Stop, transaction: u32, table: u32) -> Result<()> {
    let locked = format!(
        "SELECT EXISTS (SELECT FROM pg_locks WHERE relation = {table} AND mode = 'AccessExclusiveLock' AND granted \
         AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))"
    );
    once_seen(control, stop, transaction, |control| {
        let is_seen = sees(&row(control, "SELECT txid_current_snapshot()")?.text(), transaction);
        Ok((is_seen || !row(control, &locked)?.flag()).then_some(()))
    })
}
