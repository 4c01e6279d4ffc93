//! `flott tables` and `flott resync`: the tables of a pipeline, or those that a SQL job captures.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use serde_json::{Map, Value, json};

use super::connection::{Connection, length};
use super::operation::{Wait, result_of};
use super::table::Table;
use super::tail::encoded;
use crate::client::{Client, ClientError};
use crate::schema::row_samples::{RESYNC_REQUESTED, RowSample};
use crate::state_folder::resync_folder_in;
use crate::{Error, Result};

/// Shows each table of a running pipeline: its phase, rows, time left, lag and last schema change.
#[derive(Args)]
#[command(after_help = "Examples:\n  flott tables 3f9a\n  flott tables 3f9a orders --json")]
pub struct Status {
    #[command(flatten)]
    connection: Connection,

    /// Prints each table as a line of JSON
    #[arg(long)]
    json: bool,

    /// The job id, or a prefix of it
    job: String,

    /// Only tables with this text in their name
    filter: Option<String>,
}

/// Has a job read one table again, and remove the rows that its source has lost.
///
/// The job is a pipeline, or a SQL job whose capture has 'scan.keep-rows'.
#[derive(Args)]
#[command(
    after_help = "Examples:\n  flott resync -m host:8081 3f9a shop.orders\n  flott resync state shop.orders"
)]
pub struct Resync {
    #[command(flatten)]
    connection: Connection,

    /// How long to wait until a checkpoint holds the request
    #[arg(long, value_name = "DURATION", default_value = "1 min", value_parser = length)]
    timeout: Duration,

    /// The job id or a prefix of it; or the folder of `flott run --state`
    job: String,

    /// A table of the source, with or without its schema
    table: String,
}

fn status(client: &Client, job: &str, filter: &Option<String>) -> Result<RowSample> {
    client.get(&format!("/jobs/{job}/tables?filter={}", encoded(filter))).map_err(ClientError::into_error)
}

impl Status {
    pub fn run(self) -> Result<ExitCode> {
        let client = self.connection.client()?;
        let status = status(&client, &client.find_job(&self.job)?.jid, &self.filter)?;
        let mut table = Table::new(&Vec::from_iter(status.columns.iter().map(String::as_str)), &[3]);
        for row in status.rows {
            if self.json {
                let values = row.values.iter().map(|value| json!(value));
                println!("{}", Value::from(Map::from_iter(status.columns.iter().cloned().zip(values))));
            }
            table.row(row.values.into_iter().map(Option::unwrap_or_default));
        }
        if !self.json {
            print!("{table}");
        }
        eprintln!("{}", status.operator);
        if status.skipped > 0 {
            eprintln!("{} more tables are not shown; name a part of their names", status.skipped);
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl Resync {
    pub fn run(self) -> Result<ExitCode> {
        match resync_folder_in(Path::new(&self.job)) {
            Some(folder) => self.leave_request(&folder),
            None => self.send_request(),
        }
        .map(|()| ExitCode::SUCCESS)
    }

    /// The job need not run.
    fn leave_request(&self, folder: &Path) -> Result<()> {
        let failed = |error| Error::io(folder.display(), error);
        std::fs::create_dir_all(folder).map_err(failed)?;
        let file = tempfile::Builder::new().prefix(".").tempfile_in(folder).map_err(failed)?;
        std::fs::write(&file, &self.table).map_err(failed)?;
        let name = folder.join(crate::embedded::new_job_id().to_string());
        file.persist(name).map_err(|error| failed(error.error))?;
        println!(
            "the job of {} will read '{}' again if it has that table; its output says when",
            self.job, self.table
        );
        Ok(())
    }

    fn send_request(&self) -> Result<()> {
        let client = self.connection.client()?;
        let job = client.find_live_job(&self.job)?.jid;
        let table = Some(self.table.clone());
        let path = format!("/jobs/{job}/resync?table={0}&filter={0}", encoded(&table));
        let mut answer: RowSample = client.post_json(&path, "{}").map_err(ClientError::into_error)?;
        let is_named = |name: &String| *name == self.table || name.ends_with(&format!(".{}", self.table));
        if !answer.rows.iter().any(|row| row.values.iter().take(2).flatten().any(is_named)) {
            return Err(Error::user(format!("job {job} captures no table '{}'", self.table))
                .with_remedy("`flott tables` lists them"));
        }
        let what = format!("the resync of '{}'", self.table);
        let wait = Wait::begin(&*what, self.timeout);
        while answer
            .rows
            .iter()
            .flat_map(|row| row.values.iter().flatten())
            .any(|value| value == RESYNC_REQUESTED)
        {
            wait.step("")?;
            answer = status(&client, &job, &table)?;
        }
        // A failure before it would forget the request.
        let checkpoint = client.start_checkpoint(&job, false).map_err(ClientError::into_error)?;
        result_of(&client, Some(&job), &checkpoint, &what, self.timeout)?;
        println!("job {job} reads '{}' again; `flott tables {job}` shows how far it is", self.table);
        Ok(())
    }
}
