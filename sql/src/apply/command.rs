//! The command line of `flott apply`. Each step is a command that a user could have typed.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};

use clap::{CommandFactory, Parser};
use flott::client::views::has_ended;
use flott::client::{Client, ClientError};
use flott::commands::{Connection, is_pipeline};
use flott_schema::config::options;
use flott_schema::job::APPLIED_KEY;
use flott_schema::{Error, Result};

use super::plan::{KnownJob, Step, plan};
use super::scripts::{Folder, JobScript};
use crate::session::on_large_stack;
use crate::shell::{failure, variables_of};

/// Makes a cluster's jobs equal to a folder of SQL scripts and pipelines: starts, upgrades or leaves the job of each.
///
/// A job is named by its script's 'pipeline.name', or else by its file. Files that begin with _ run before each script.
/// The plan is shown first. Nothing changes unless all scripts pass `flott sql --check`.
#[derive(Parser)]
#[command(name = "flott apply", bin_name = "flott apply", after_help = EXAMPLES)]
struct Arguments {
    #[command(flatten)]
    connection: Connection,

    /// Shows the plan, and changes nothing
    #[arg(long)]
    dry_run: bool,

    /// Marks the jobs as those of this folder [default: the folder's name]
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Stops, with a savepoint, the jobs of the group whose script is gone
    #[arg(long, requires = "group")]
    prune: bool,

    /// Directory for savepoints; overrides execution.checkpointing.savepoint-dir
    #[arg(long, value_name = "DIR")]
    savepoint_path: Option<String>,

    /// Drops state that an edited script does not claim, instead of refusing its upgrade
    #[arg(long)]
    allow_non_restored_state: bool,

    /// Replaces ${NAME} in statements; NAME alone takes the environment variable's value
    #[arg(long = "var", value_name = "NAME=VALUE")]
    variables: Vec<String>,

    /// The folder of the scripts
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

const EXAMPLES: &str = "Examples:
  flott apply -m host:8081 --dry-run jobs/
  flott apply -m host:8081 --group jobs --prune --savepoint-path /shared/savepoints jobs/";

/// The flags, for the help and the completions of `flott`.
pub fn command() -> clap::Command {
    Arguments::command().name("apply")
}

/// Runs the command line, which begins with the command's name.
///
/// # Safety
/// No other thread may be running: this changes the arguments of the process.
pub unsafe fn main(words: &[OsString]) -> ExitCode {
    let arguments = Arguments::parse_from(words);
    // SAFETY: the caller upholds the contract.
    unsafe { flott::internal::hide_secrets() };
    on_large_stack(|| arguments.run()).map_or_else(|error| failure(&error, true), |()| ExitCode::SUCCESS)
}

/// The open jobs, and the latest ended one of each script's name.
fn known_jobs(client: &Client, folder: &Folder) -> Result<Vec<KnownJob>, ClientError> {
    let all = client.jobs()?;
    let latest = |script: &JobScript| {
        all.iter().filter(|job| job.name == script.name).max_by_key(|job| job.start_time)
    };
    let ended = folder.jobs.iter().filter_map(latest).filter(|job| has_ended(&job.state));
    let mut known = Vec::new();
    for job in all.iter().filter(|job| !has_ended(&job.state)).chain(ended) {
        let basis = match client.upgrade_basis(&job.jid, false) {
            // Only its archive is left.
            Err(error) if error.is_not_found() && has_ended(&job.state) => None,
            basis => Some(basis?),
        };
        let is_archived = basis.is_none();
        let (mark, mut snapshot) = basis.map(|basis| (basis.applied, basis.snapshot)).unwrap_or_default();
        if is_archived || has_ended(&job.state) && job.state != "FAILED" {
            let kept = client.retained(&job.jid)?;
            let mut there = kept.iter().filter(|one| one.exists != Some(false));
            snapshot = match snapshot {
                None if is_archived => there.next().map(|one| one.external_path.clone()),
                // It has ended before its first checkpoint, and has left the snapshot that it started from.
                inherited
                    if client.checkpoints(&job.jid)?.history.iter().all(|one| one.status != "COMPLETED")
                        && kept.is_empty() =>
                {
                    inherited
                }
                own => own.filter(|path| there.any(|one| one.external_path == *path)),
            };
        }
        let (id, name, state) = (job.jid.clone(), job.name.clone(), job.state.clone());
        known.push(KnownJob { id, name, state, start_ms: job.start_time, mark, snapshot, is_archived });
    }
    Ok(known)
}

impl Arguments {
    fn run(&self) -> Result<()> {
        let client = self.connection.client()?;
        // A token or a timeout is no part of a job, nor is consent to one edit.
        let is_of_job = |pair: &&String| {
            !["security.", "client.", "table.exec.accept-changed-query"]
                .iter()
                .any(|own| pair.starts_with(own))
        };
        let settings = Vec::from_iter(self.connection.properties().iter().filter(is_of_job).cloned());
        let folder =
            Folder::read(&self.folder, self.group.as_deref(), &variables_of(&self.variables)?, &settings)?;
        let jobs = known_jobs(&client, &folder).map_err(ClientError::into_error)?;
        let steps = plan(&folder, &jobs, self.prune)?;
        steps.iter().for_each(|step| println!("{step}"));
        for step in &steps {
            if let Step::Start(script, _) | Step::Upgrade(script, _) = step {
                self.check(&client, &folder, script)?;
            } else if let (Step::Orphan(job, true), None) = (step, &self.savepoint_path) {
                let settings =
                    client.upgrade_basis(&job.id, false).map_err(ClientError::into_error)?.settings;
                if settings.iter().all(|one| one.key != options::SAVEPOINT_DIR.key()) {
                    let message = format!(
                        "the job '{}' has no folder for savepoints, so nothing was changed",
                        job.name
                    );
                    return Err(Error::user(message).with_remedy("add --savepoint-path DIR"));
                }
            }
        }
        let mut failed = Vec::new();
        for step in steps.iter().filter(|_| !self.dry_run) {
            if let Some(mut command) = self.command_of(&client, &folder, step)?
                && !command.status()?.success()
            {
                failed.push(step.to_string());
            }
        }
        match failed.len() {
            0 => Ok(()),
            count => Err(Error::user(format!(
                "{count} of {} steps failed, as said above:\n{}",
                steps.len(),
                failed.join("\n")
            ))),
        }
    }

    fn flott(&self, client: &Client, word: &str) -> Result<Command> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args([word, "-m", &client.addresses().to_string()]).stdin(Stdio::null());
        command.args(self.connection.properties().iter().flat_map(|pair| ["-D", pair]));
        Ok(command)
    }

    /// The flags of `flott sql` that all scripts get.
    fn common_flags(&self, folder: &Folder) -> Vec<OsString> {
        let files = folder.common.iter().flat_map(|path| ["-i".into(), path.into()]);
        files.chain(self.variables.iter().flat_map(|pair| ["--var".into(), pair.into()])).collect()
    }

    fn check(&self, client: &Client, folder: &Folder, script: &JobScript) -> Result<()> {
        // Its file was checked when the folder was read, and `flott run` asks its servers.
        if is_pipeline(&script.path) {
            return Ok(());
        }
        let mut check = self.flott(client, "sql")?;
        let checked =
            check.arg("--check").args(self.common_flags(folder)).arg("-f").arg(&script.path).output()?;
        if checked.status.success() {
            return Ok(());
        }
        eprint!("{}", String::from_utf8_lossy(&[checked.stdout, checked.stderr].concat()));
        Err(Error::user(format!(
            "{} would not start, as said above; nothing was changed",
            script.path.display()
        )))
    }

    fn command_of(&self, client: &Client, folder: &Folder, step: &Step<'_>) -> Result<Option<Command>> {
        let savepoints = self.savepoint_path.iter().flat_map(|path| ["--savepoint-path", path]);
        let drops = self.allow_non_restored_state.then_some("--allow-non-restored-state");
        let marks = |script: &JobScript| {
            [
                format!("-D{APPLIED_KEY}={}", script.mark),
                format!("-D{}={}", options::PIPELINE_NAME.key(), script.name),
            ]
        };
        let mut command;
        match *step {
            Step::Start(script, snapshot) if is_pipeline(&script.path) => {
                command = self.flott(client, "run")?;
                command.arg("-d").args(marks(script)).args(snapshot.iter().flat_map(|path| ["-s", path]));
                command.args(drops.filter(|_| snapshot.is_some())).arg("--").arg(&script.path);
            }
            Step::Start(script, snapshot) => {
                command = self.flott(client, "sql")?;
                command
                    .arg("-d")
                    .args(marks(script))
                    .args(snapshot.iter().flat_map(|path| ["-s", path]))
                    .args(drops);
                command.args(self.common_flags(folder)).arg("-f").arg(&script.path);
            }
            Step::Upgrade(script, job) => {
                command = self.flott(client, "upgrade")?;
                // A job that was started by hand may have settings that its script lacks.
                command.args(job.mark.is_some().then_some("--reset-settings"));
                command
                    .args(marks(script))
                    .args(savepoints)
                    .args(drops)
                    .arg("--")
                    .arg(&job.id)
                    .arg(&script.path);
                command.args(self.common_flags(folder).iter().filter(|_| !is_pipeline(&script.path)));
            }
            Step::Orphan(job, true) => {
                command = self.flott(client, "stop")?;
                command.args(savepoints).arg(&job.id);
            }
            Step::Leave(_) | Step::Orphan(_, false) => return Ok(None),
        }
        Ok(Some(command))
    }
}
