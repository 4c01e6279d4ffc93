//! Flott's own table beside a sink's. A row has a task's last checkpoint, if it knows one, and the attempt that may write.
//!
//! Each transaction updates that row first. So an attempt that was given up for dead commits nothing after its
//! successor has begun.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use flott_connector_base::write::fence::task_id;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::notices;
use flott_schema::{Error, ErrorKind, Result};
use serde::{Deserialize, Serialize};

use crate::driver::Connection;
use crate::table::quoted;

pub const NAME: &str = "flott_checkpoints";
const COLUMNS: &str = "sink CHAR(32) NOT NULL PRIMARY KEY, job CHAR(32) NOT NULL, attempt CHAR(32) NOT NULL, \
    checkpoint_id BIGINT NOT NULL, commits BIGINT NOT NULL, committed_ms BIGINT NOT NULL";
/// Of the row of a sink that writes nothing, such as that of an ended job.
const LIFETIME_MS: i64 = 30 * 86_400_000;
/// More commits than a database that was replaced can be ahead of a checkpoint.
const COMMITS_AHEAD: u64 = 1_000_000;

/// One run of a sink's task.
#[derive(Clone, Copy)]
pub struct Attempt {
    job: u128,
    sink: u128,
    id: u128,
    /// Those that its snapshot relies on.
    commits: u64,
}

impl Attempt {
    pub fn of(ctx: &OperatorContext) -> Self {
        Attempt::new(ctx.task.job.0, task_id(ctx))
    }

    pub fn new(job: u128, sink: u128) -> Self {
        let random = || u128::from(RandomState::new().hash_one(std::process::id()));
        Attempt { job, sink, id: random() << 64 | random(), commits: 0 }
    }

    pub fn after(self, commits: u64) -> Self {
        Attempt { commits, ..self }
    }

    /// The count of a row that is new or has lost commits. No other copy of the row has as many.
    fn commits_ahead(self) -> u64 {
        if self.commits > 0 { self.commits + COMMITS_AHEAD } else { 0 }
    }
}

#[derive(Clone)]
pub struct Marker {
    /// Quoted.
    name: String,
    schema: String,
    attempt: Attempt,
    /// The row has at least so many. 0 if they are not counted.
    commits: Arc<AtomicU64>,
}

fn number_of(connection: &mut dyn Connection, column: &str, table: &str, sink: u128) -> Result<Option<u64>> {
    let rows = connection.query(&format!("SELECT {column} FROM {table} WHERE sink = '{sink:032x}'"))?;
    Ok(rows.into_iter().flatten().flatten().find_map(|number| number.parse().ok()))
}

/// `None` if the sink has no row.
pub fn stored_commits(connection: &mut dyn Connection, schema: &str, sink: u128) -> Result<Option<u64>> {
    let name = quoted(connection, schema, NAME);
    connection.table(Some(schema), NAME)?.map_or(Ok(None), |_| number_of(connection, "commits", &name, sink))
}

/// The commits of a sink's row that a snapshot relies on, since it no longer holds their changes. Snapshots hold it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Committed {
    pub schema: String,
    pub sink: u128,
    pub commits: u64,
}

impl Committed {
    /// Call it before a claim, which counts as a commit. `table` describes the sink's table.
    pub fn check(&self, connection: &mut dyn Connection, table: &str) -> Result<()> {
        let Committed { ref schema, sink, commits } = *self;
        let name = quoted(connection, schema, NAME);
        match (commits > 0).then(|| stored_commits(connection, schema, sink)) {
            Some(Ok(Some(stored))) if stored < commits => Err(Error::configuration(format!(
                "{table} lacks changes that the job has committed, as after the restore of a backup or a failover"
            ))
            .with_remedy(format!(
                "restore a snapshot from before that loss, with a new folder for any --state, or start anew with empty tables; to go on without those changes, \
                 run DELETE FROM {name} WHERE sink = '{sink:032x}'"
            ))),
            Some(Ok(None)) => {
                notices::say(&format!(
                    "{name} has no row of this job; if {table} is in another database than before, it lacks the earlier rows"
                ));
                Ok(())
            }
            Some(Err(error)) if error.kind() == ErrorKind::Io => Err(error),
            // The claim names a right that is missing.
            _ => Ok(()),
        }
    }
}

fn now_ms() -> i64 {
    std::time::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis() as i64)
}

impl Marker {
    /// `None` if the user may not have a marker, who is then told the grant. `table` describes the sink's table.
    pub fn claim(
        connection: &mut dyn Connection,
        schema: &str,
        table: &str,
        attempt: Attempt,
    ) -> Result<Option<Self>> {
        match Marker::take_over(connection, schema, attempt) {
            Err(error) if error.kind() != ErrorKind::Io => {
                notices::say(&format!(
                    "a late request of a failed task could overwrite newer rows of {table}. To prevent that, \
                     GRANT CREATE on '{schema}', and SELECT, INSERT, UPDATE and DELETE on its table {NAME}: {}",
                    error.message()
                ));
                Ok(None)
            }
            claimed => claimed.map(Some),
        }
    }

    /// Creates the table if need be, and takes the sink's row over. That waits for an open transaction of its former owner.
    fn take_over(connection: &mut dyn Connection, schema: &str, attempt: Attempt) -> Result<Self> {
        let name = quoted(connection, schema, NAME);
        if connection.table(Some(schema), NAME)?.is_none() {
            // Another job may create it at the same time.
            let created = connection.execute(&format!("CREATE TABLE IF NOT EXISTS {name} ({COLUMNS})"));
            if connection.table(Some(schema), NAME)?.is_none() {
                created?;
            }
        }
        let (marker, Attempt { job, sink, id, .. }) =
            (Marker { name, schema: schema.into(), attempt, commits: Arc::default() }, attempt);
        let name = &marker.name;
        let claim = format!(
            "UPDATE {name} SET job = '{job:032x}', attempt = '{id:032x}', commits = commits + 1, committed_ms = {} \
             WHERE sink = '{sink:032x}'",
            now_ms()
        );
        if connection.execute(&claim)? == 0 {
            marker.insert(connection, 0)?;
        }
        // One by one, since a `DELETE` that searches would lock the rows of other jobs in MySQL.
        let expired = format!("SELECT sink FROM {name} WHERE committed_ms < {}", now_ms() - LIFETIME_MS);
        for row in connection.query(&expired)? {
            let other = row.first().and_then(|text| u128::from_str_radix(text.as_ref()?, 16).ok());
            if let Some(other) = other.filter(|other| *other != sink) {
                connection.execute(&format!("DELETE FROM {name} WHERE sink = '{other:032x}'"))?;
            }
        }
        Ok(marker)
    }

    /// Waits for the open transaction of another sink, whose `COMMIT` may be on its way. That sink may go on.
    pub fn wait_for(&self, connection: &mut dyn Connection, sink: u128) -> Result<()> {
        if sink == self.attempt.sink {
            return Ok(());
        }
        connection
            .execute(&format!("UPDATE {} SET commits = commits + 1 WHERE sink = '{sink:032x}'", self.name))
            .map(drop)
    }

    /// The number that the sink has last committed with.
    pub fn get(&self, connection: &mut dyn Connection) -> Result<u64> {
        Ok(number_of(connection, "checkpoint_id", &self.name, self.attempt.sink)?.unwrap_or(0))
    }

    /// Reads the count of commits, and lets a row that has lost some skip ahead.
    pub fn begin_count(&self, connection: &mut dyn Connection) -> Result<()> {
        let (name, sink) = (&self.name, self.attempt.sink);
        let mut commits = number_of(connection, "commits", name, sink)?.unwrap_or(0);
        if commits <= self.attempt.commits {
            commits = self.attempt.commits_ahead();
            connection
                .execute(&format!("UPDATE {name} SET commits = {commits} WHERE sink = '{sink:032x}'"))?;
        }
        self.commits.store(commits, Ordering::SeqCst);
        Ok(())
    }

    /// Call it once a transaction with [`set`](Self::set) is committed.
    pub fn count(&self) {
        self.commits.fetch_add(1, Ordering::SeqCst);
    }

    pub fn committed(&self) -> Committed {
        Committed { schema: self.schema.clone(), sink: self.attempt.sink, commits: self.commits() }
    }

    pub fn commits(&self) -> u64 {
        self.commits.load(Ordering::SeqCst)
    }

    fn insert(&self, connection: &mut dyn Connection, checkpoint: u64) -> Result<u64> {
        let (Attempt { job, sink, id, .. }, name) = (self.attempt, &self.name);
        connection.execute(&format!(
            "INSERT INTO {name} VALUES ('{sink:032x}', '{job:032x}', '{id:032x}', {checkpoint}, {}, {})",
            self.commits().max(self.attempt.commits_ahead()) + 1,
            now_ms()
        ))
    }

    /// The first statement of a transaction. It fails if a later attempt has claimed the row, or a backup has replaced it.
    pub fn set(&self, connection: &mut dyn Connection, checkpoint: u64) -> Result<()> {
        let (Attempt { sink, id, .. }, name) = (self.attempt, &self.name);
        let updated = connection.execute(&format!(
            "UPDATE {name} SET checkpoint_id = {checkpoint}, commits = commits + 1, committed_ms = {} \
             WHERE sink = '{sink:032x}' AND attempt = '{id:032x}' AND commits >= {}",
            now_ms(),
            self.commits()
        ))?;
        // The row may only have expired.
        match if updated == 0 { self.insert(connection, checkpoint) } else { Ok(updated) } {
            Err(error) if error.kind() == ErrorKind::BadInput => Err(Error::new(
                ErrorKind::Resources,
                format!(
                    "another attempt of this task has taken its row in {name} over, or a backup has replaced it; this attempt writes nothing"
                ),
            )),
            inserted => inserted.map(drop),
        }
    }
}

#[cfg(test)]
mod tests {
    use flott_dataflow::codec::decode_value;

    use super::*;

    #[test]
    fn the_form_in_snapshots_is_frozen() {
        assert_eq!(
            decode_value::<Committed>(b"\x01s\x80\x01\x07").unwrap(),
            Committed { schema: "s".into(), sink: 128, commits: 7 }
        );
    }
}
