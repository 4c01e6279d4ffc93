//! `flott upgrade`: replaces a running job through a savepoint, and goes back if its successor does not reach a checkpoint.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use clap::Args;
use serde_json::{Value, json};

use super::connection::{Connection, length};
use super::operation::{Wait, result_of, savepoint_folder, with_folder};
use super::program::find_program;
use super::savepoint::Format;
use crate::client::snapshots::Operation;
use crate::client::views::{VertexDetails, has_ended};
use crate::client::{Client, ClientError};
use crate::embedded::new_job_id;
use crate::schema::config::options;
use crate::schema::variables;
use crate::{Error, ErrorCode, ErrorKind, Result};

/// Replaces a running job by a new program or SQL script, through a savepoint.
///
/// If the new job is refused, fails or completes no checkpoint in time, the old program goes on from that savepoint, and
/// the command exits with 1. Either job has a new id. The new one inherits the settings of checkpoints,
/// state, restarts and scaling; -D overrides them.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,

    /// Parallelism of the new job [default: the highest of the old one]
    #[arg(short, long, value_name = "N")]
    parallelism: Option<u32>,

    /// Directory for the savepoint; overrides the job's execution.checkpointing.savepoint-dir
    #[arg(long, value_name = "DIR")]
    savepoint_path: Option<String>,

    /// Savepoint format; canonical rewrites all state twice while no job runs
    #[arg(long, value_enum, default_value_t = Format::Native)]
    format: Format,

    /// Drops state that the new job does not claim, instead of going back
    #[arg(long)]
    allow_non_restored_state: bool,

    /// How long the new job runs before a checkpoint is triggered, unless it has taken one itself
    #[arg(long, value_name = "DURATION", default_value = "10 s", value_parser = length)]
    trial: Duration,

    /// How long the new job may take to complete a checkpoint
    #[arg(long, value_name = "DURATION", default_value = "5 min", value_parser = length)]
    timeout: Duration,

    /// Prints the job that runs now, the savepoint, and whether it was rolled back, as JSON
    #[arg(long)]
    json: bool,

    /// The job id, or a prefix of it
    job: String,

    /// The new program, or a script that ends in .sql; it must start exactly one job
    program: PathBuf,

    /// Arguments for the program, or further flags of `flott sql`
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

const EXAMPLES: &str = "Examples:
  flott upgrade 3f9a target/release/my_job --input /shared/in
  flott upgrade 3f9a --savepoint-path /shared/savepoints job.sql -- -i tables.sql";

/// The keys that a new job inherits begin with one of these. Without them it might commit nothing, or never restart.
const INHERITED: [&str; 12] = [
    "coordinator.standby.",
    "execution.checkpointing.",
    "coordinator.checkpointing.",
    "state.",
    "table.exec.state.",
    "restart-strategy",
    "scheduler-mode",
    "jobmanager.scheduler",
    "jobmanager.adaptive-scheduler.",
    "job.autoscaler.",
    "taskmanager.network.memory.buffer-debloat.",
    "execution.state-recovery.from-local",
];

/// For the stop of the old job, and the cancellation of the new one. Giving up there would leave no job running.
const PATIENCE: Duration = Duration::from_secs(24 * 3_600);

impl Arguments {
    /// Upgrades the job, or rolls back.
    pub fn run(self) -> Result<ExitCode> {
        let client = self.connection.client()?;
        let old = client.find_live_job(&self.job)?.jid;
        let vertices = client.job(&old).map_err(ClientError::into_error)?.vertices;
        let kept = [self.size(&vertices), inherited(&client, &old)?].concat();
        let untouched = |error: Error| error.at(format!("job {old} keeps running"));
        check_cluster(&client).and_then(|()| self.check_program(&client, &kept)).map_err(untouched)?;
        self.await_tasks(&client, &old).map_err(untouched)?;
        let savepoint = self.stop(&client, &old)?;
        eprintln!("job {old} has stopped with the savepoint {savepoint}");

        let new = new_job_id().to_string();
        let mut submit = self.command(&client, &kept)?;
        submit.args(["-d", "-s", &savepoint, "-D", &format!("{}={new}", options::PIPELINE_JOB_ID.key())]);
        submit.args(self.allow_non_restored_state.then_some("--allow-non-restored-state"));
        let stranded = |error: Error| {
            error.at(format!("the upgrade is unfinished; if job {new} has no checkpoint, start either program with -s {savepoint}"))
        };
        let failure = self.launch(submit).and_then(|()| self.try_out(&client, &new)).err();
        let (job, failure) = match failure {
            Some(failure) if take_back(&client, &new).map_err(stranded)? => {
                (resubmit(&client, &old, &savepoint).map_err(stranded)?, Some(failure))
            }
            // It has a checkpoint after all, and so may have committed output.
            Some(failure) => {
                eprintln!("warning: {failure}; it is not rolled back, since it has completed a checkpoint");
                (new, None)
            }
            None => (new, None),
        };
        match (self.json, &failure) {
            (true, _) => println!(
                "{}",
                json!({"job": job, "replaces": old, "savepoint": savepoint, "rolled_back": failure.is_some()})
            ),
            (false, None) => println!("job {job} replaces job {old}, and has completed a checkpoint"),
            (false, Some(_)) => println!("rolled back: the old program goes on as job {job}"),
        }
        // As user code, it exits with 1.
        let failed =
            |failure: Error| failure.duplicate().with_kind(ErrorKind::UserCode).with_code(failure.code());
        failure.map_or(Ok(ExitCode::SUCCESS), |failure| Err(failed(failure).at("the upgrade failed")))
    }

    /// The flags that give the new job the old one's parallelism and key groups.
    fn size(&self, vertices: &[VertexDetails]) -> Vec<String> {
        let parallelism =
            self.parallelism.or(vertices.iter().map(|vertex| vertex.parallelism).max()).unwrap_or(1);
        let mut flags = vec![format!("--parallelism={parallelism}")];
        let mut key_groups =
            vertices.iter().map(|vertex| vertex.max_parallelism).filter(|groups| *groups > 1);
        if let Some(groups) = key_groups.next().filter(|first| key_groups.all(|other| other == *first)) {
            flags.push(format!("-D{}={groups}", options::PIPELINE_MAX_PARALLELISM.key()));
        }
        flags
    }

    fn is_script(&self) -> bool {
        self.program.extension().is_some_and(|end| end.eq_ignore_ascii_case("sql"))
    }

    /// `flott run` or `flott sql`, without the program.
    fn command(&self, client: &Client, kept: &[String]) -> Result<Command> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg(if self.is_script() { "sql" } else { "run" });
        command.args(["-m", &client.addresses().to_string()]).args(kept);
        command.args(self.connection.properties().iter().flat_map(|pair| ["-D", pair]));
        Ok(command)
    }

    fn launch(&self, mut command: Command) -> Result<()> {
        command.arg(if self.is_script() { "-f" } else { "--" }).arg(&self.program).args(&self.arguments);
        run(command.stdout(std::io::stderr()), &self.program)
    }

    /// Finds what can be found while the old job runs.
    fn check_program(&self, client: &Client, kept: &[String]) -> Result<()> {
        if self.is_script() {
            let mut check = self.command(client, kept)?;
            check.arg("--check");
            return self.launch(check);
        }
        let (program, plans) = (find_program(&self.program)?, tempfile::NamedTempFile::new()?);
        let mut plan = Command::new(&program);
        plan.args(&self.arguments).stdout(Stdio::null());
        plan.env(variables::DYNAMIC_PROPERTIES, serde_json::to_string(self.connection.properties())?);
        plan.env(variables::SUBMIT, client.addresses().to_string()).env(variables::PLAN_ONLY, "1");
        run(plan.env(variables::SUBMITTED, plans.path()), &program)?;
        match std::fs::read_to_string(plans.path())?.lines().count() {
            1 => crate::submit::upload_file(client, &program),
            jobs => Err(Error::user(format!(
                "{} starts {jobs} jobs, and a savepoint is for one",
                program.display()
            ))),
        }
    }

    /// A job that has just been deployed, as after a rollback or a rescale, cannot take a savepoint yet.
    fn await_tasks(&self, client: &Client, job: &str) -> Result<()> {
        let wait = Wait::begin(format!("the start of the tasks of job {job}"), self.timeout);
        while Progress::of(client, job).is_ok_and(|now| now.state == "RUNNING" && !now.runs) {
            wait.step("")?;
        }
        Ok(())
    }

    fn stop(&self, client: &Client, job: &str) -> Result<String> {
        let folder =
            self.savepoint_path.as_deref().map(|folder| savepoint_folder(client, folder)).transpose()?;
        let started = client.start_stop(job, folder.as_deref(), false, self.format.into());
        let operation =
            started.map_err(|error| with_folder(error.into_error(), "add --savepoint-path DIR"))?;
        // The operation succeeds when the job has finished.
        result_of(client, Some(job), &operation, &format!("the stop of job {job}"), PATIENCE)
    }

    /// Waits for the new job's first checkpoint. The error says why there is none.
    fn try_out(&self, client: &Client, job: &str) -> Result<()> {
        let wait = Wait::begin(format!("the first checkpoint of job {job}"), self.timeout);
        let (mut running_since, mut triggered) = (None, None::<Operation>);
        loop {
            match Progress::of(client, job) {
                Ok(progress) if progress.has_taken_over() => return Ok(()),
                Ok(Progress { failure: Some(failure), .. }) => {
                    return Err(failure.at(format!("job {job} failed")));
                }
                Ok(Progress { state, .. }) if has_ended(&state) => {
                    return Err(Error::user(format!("job {job} is {state}")));
                }
                Ok(Progress { runs: true, .. }) => {
                    let is_due = running_since.get_or_insert_with(Instant::now).elapsed()
                        >= self.trial.min(self.timeout / 2);
                    if is_due && triggered.as_ref().is_none_or(|one| !matches!(client.outcome(one), Ok(None)))
                    {
                        triggered = client.start_checkpoint(job, false).ok();
                    }
                }
                Ok(_) => {}
                Err(error) if wait.goes_on_after(&error) => {}
                Err(error) => return Err(error.into_error()),
            }
            wait.step("").map_err(|_| {
                ErrorCode::Timeout
                    .error(format!("job {job} completed no checkpoint within {:?} (--timeout)", self.timeout))
            })?;
        }
    }
}

/// The [`INHERITED`] settings of a job, as flags.
fn inherited(client: &Client, job: &str) -> Result<Vec<String>> {
    let config: Value = client.get(&format!("/jobs/{job}/config")).map_err(ClientError::into_error)?;
    let pairs = config["execution-config"]["user-config"].as_object().into_iter().flatten();
    let mut flags = Vec::new();
    for (key, value) in pairs.filter(|(key, _)| INHERITED.iter().any(|prefix| key.starts_with(prefix))) {
        match value.as_str().filter(|value| !value.contains("***")) {
            Some(value) => flags.push(format!("-D{key}={value}")),
            None => eprintln!("warning: {key} is not inherited, since it holds a secret; give it with -D"),
        }
    }
    Ok(flags)
}

fn run(command: &mut Command, program: &std::path::Path) -> Result<()> {
    let status =
        command.stdin(Stdio::null()).status().map_err(|error| Error::io(program.display(), error))?;
    if status.success() {
        Ok(())
    } else {
        Err(Error::user(format!("{} does not start, as said above", program.display())))
    }
}

/// Older coordinators cannot roll back.
fn check_cluster(client: &Client) -> Result<()> {
    let group: Value = client.get("/coordinators").map_err(ClientError::into_error)?;
    let mut members = group["coordinators"].as_array().into_iter().flatten();
    match members.find(|member| {
        member["version"].as_str().is_some_and(|version| !version.is_empty() && !version.contains("+r"))
    }) {
        Some(member) => Err(Error::user(format!("the coordinator at {} is too old", member["address"]))
            .with_remedy("upgrade the cluster first")),
        None => Ok(()),
    }
}

struct Progress {
    state: String,
    /// Whether all tasks have started.
    runs: bool,
    has_checkpoint: bool,
    failure: Option<Error>,
}

impl Progress {
    fn of(client: &Client, job: &str) -> std::result::Result<Self, ClientError> {
        // In this order: a job that has ended completes no further checkpoint.
        let details = client.job(job)?;
        let exceptions: Value = client.get(&format!("/jobs/{job}/exceptions"))?;
        let checkpoints: Value = client.get(&format!("/jobs/{job}/checkpoints"))?;
        let latest = &exceptions["exceptionHistory"]["entries"][0];
        let labels = serde_json::from_value(latest["failureLabels"].clone()).unwrap_or_default();
        let message = latest["stacktrace"].as_str().and_then(|trace| trace.lines().next());
        Ok(Progress {
            runs: details
                .vertices
                .iter()
                .all(|vertex| matches!(vertex.status.as_str(), "RUNNING" | "FINISHED")),
            state: details.state,
            has_checkpoint: checkpoints["counts"]["completed"].as_u64() > Some(0),
            failure: message.map(|message| Error::user(message).with_labels(labels)),
        })
    }

    fn has_taken_over(&self) -> bool {
        self.has_checkpoint || self.state == "FINISHED"
    }
}

/// Ends the new job, if it was submitted at all. Returns false if it has taken over instead.
fn take_back(client: &Client, job: &str) -> Result<bool> {
    let wait = Wait::begin(format!("the cancellation of job {job}"), PATIENCE);
    let mut is_asked = false;
    loop {
        let asked = if is_asked { Ok(()) } else { client.patch(&format!("/jobs/{job}?mode=rollback")) };
        is_asked = asked.is_ok();
        match asked.and_then(|()| Progress::of(client, job)) {
            Ok(progress) if progress.has_taken_over() => return Ok(false),
            Ok(progress) if has_ended(&progress.state) => return Ok(true),
            Err(error) if error.is_not_found() && !is_asked => return Ok(true),
            Err(error) if !wait.goes_on_after(&error) => return Err(error.into_error()),
            _ => wait.step("")?,
        }
    }
}

fn resubmit(client: &Client, old: &str, savepoint: &str) -> Result<String> {
    let job = new_job_id().to_string();
    let body = json!({ "jobId": job, "savepointPath": savepoint }).to_string();
    client.post_json::<Value>(&format!("/jobs/{old}/resubmit"), &body).map_err(ClientError::into_error)?;
    Ok(job)
}
