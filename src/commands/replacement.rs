//! Follows an upgrade or rollback that the cluster drives, and reports what it has seen.

use std::process::ExitCode;
use std::time::Duration;

use flott_dataflow::notices::printable;
use serde_json::json;

use super::operation::Wait;
use crate::client::upgrades::UpgradeStatus;
use crate::client::{Client, ClientError};
use crate::{Error, ErrorKind, Result};

/// The cluster has its own deadlines, and each of its stages ends.
const PATIENCE: Duration = Duration::from_secs(24 * 3_600);
/// How long the old program gets to show that it runs again.
const FALLBACK_PATIENCE: Duration = Duration::from_secs(60);

/// The replacement of one job by another.
pub struct Replacement<'a> {
    pub client: &'a Client,
    pub old: &'a str,
    pub new: &'a str,
    /// `upgrade` or `rollback`.
    pub word: &'a str,
    pub as_json: bool,
}

impl Replacement<'_> {
    /// `None` if the cluster has not accepted it.
    pub fn status(&self) -> Result<Option<UpgradeStatus>, ClientError> {
        match self.client.upgrade_status(self.old) {
            Err(error) if error.is_not_found() => Ok(None),
            status => status.map(|status| Some(status).filter(|status| status.successor == self.new)),
        }
    }

    /// Waits for its end. `advice` follows the reason why the new job was taken back.
    pub fn follow(&self, advice: &str) -> Result<ExitCode> {
        let Replacement { old, new, word, .. } = self;
        eprintln!("the cluster is asked to replace job {old} by job {new}, and goes on if this command ends");
        let wait = Wait::begin(format!("the {word} of job {old}"), PATIENCE);
        let mut is_prefetching = false;
        let status = loop {
            match self.status() {
                Ok(Some(status)) if ["DONE", "ROLLED_BACK", "ABANDONED"].contains(&&*status.stage) => {
                    break status;
                }
                Ok(Some(status)) if status.stage == "PREFETCHING" => {
                    is_prefetching = true;
                    wait.step(&wait.prefetch(self.client, Some(old)).unwrap_or_default())?;
                }
                Ok(Some(status)) => {
                    is_prefetching = false;
                    wait.step(&status.stage.to_lowercase().replace('_', " "))?;
                }
                Ok(None)
                    if is_prefetching || self.client.job(old).is_ok_and(|job| job.state == "RUNNING") =>
                {
                    let cause =
                        format!("the leader has changed before the {word} began, and job {old} is as it was");
                    return Err(Error::new(ErrorKind::Io, cause).with_remedy("run the command again"));
                }
                Ok(None) => {
                    return Err(Error::new(
                        ErrorKind::Io,
                        format!("the cluster does not know the {word} of job {old}"),
                    )
                    .with_remedy("`flott list -a` shows which job runs"));
                }
                Err(error) if wait.goes_on_after(&error) => wait.step("the leader is changing")?,
                Err(error) => return Err(error.into_error()),
            }
        };
        drop(wait);
        let (is_done, is_rolled_back) = (status.stage == "DONE", status.stage == "ROLLED_BACK");
        let job: &str = match () {
            _ if is_rolled_back => &status.fallback,
            _ if is_done || self.client.job(new).is_ok() => new,
            _ => old,
        };
        let state = self.state_of(job, is_rolled_back)?;
        let from = status.snapshot.as_deref().unwrap_or("the beginning");
        match () {
            _ if self.as_json => println!(
                "{}",
                json!({"job": job, "state": state, "replaces": old, "savepoint": status.snapshot, "rolled_back": is_rolled_back})
            ),
            _ if is_done => println!(
                "job {job} replaces job {old}: it has started from {from}, has completed a checkpoint, and is {state}"
            ),
            _ if is_rolled_back && *word == "rollback" => {
                println!("today's program goes on as job {job}, and is {state}")
            }
            _ if is_rolled_back => println!("rolled back: the old program is job {job} now, and is {state}"),
            _ => println!("job {job} is {state}"),
        }
        if is_done {
            return Ok(ExitCode::SUCCESS);
        }
        // As user code, it exits with 1.
        let failure =
            Error::new(ErrorKind::UserCode, format!("the {word} failed: {}", printable(&status.reason)));
        Err(if is_rolled_back { failure.with_remedy(advice) } else { failure })
    }

    /// A job that has just been submitted is RUNNING before its tasks have restored anything.
    fn state_of(&self, job: &str, is_new: bool) -> Result<String> {
        let wait = Wait::begin(format!("the start of job {job}"), FALLBACK_PATIENCE);
        loop {
            let details = match self.client.job(job) {
                Err(error) if wait.goes_on_after(&error) => {
                    wait.step("")?;
                    continue;
                }
                details => details.map_err(ClientError::into_error)?,
            };
            let runs =
                details.vertices.iter().all(|vertex| matches!(&*vertex.status, "RUNNING" | "FINISHED"));
            if !is_new || runs || !matches!(&*details.state, "CREATED" | "RUNNING") {
                return Ok(details.state);
            }
            if wait.step("").is_err() {
                return Ok("INITIALIZING".into());
            }
        }
    }
}
