//! `flott run`: runs a job's program with the configuration in its environment.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, ExitStatus};

use clap::{Args, ValueEnum};
use tempfile::TempPath;
use tokio::sync::oneshot;

use super::connection::Target;
use super::known;
use super::operation::absolute;
use super::program::{command_for, find_program, is_foreign, is_pipeline, is_python};
use super::restore_plan;
use super::yarn;
use crate::client::Addresses;
use crate::schema::config::{Configuration, options};
use crate::schema::variables;
use crate::state_folder::{self, StateFolder};
use crate::{Error, Result};

/// Runs a job: a program built with the flott library, a Python file or a pipeline in YAML, embedded or on the cluster that -m names.
///
/// On a cluster, the program is uploaded and started on the workers with the same arguments and settings.
/// Paths in them refer to the workers; relative paths start from the current directory if it exists there.
/// `flott logs` shows the job's output. The program reads its configuration from its environment: flags
/// override FLOTT_CONF_* and FLOTT_PROPERTIES, and the program's own settings override both. Ctrl-C cancels
/// the job; a second one ends the program immediately.
#[derive(Args)]
#[command(after_help = EXAMPLES, group(clap::ArgGroup::new("restored").args(["savepoint", "state"]).multiple(true)))]
pub struct Arguments {
    #[command(flatten)]
    target: Target,

    /// The deployment target, as in Flink: yarn-application starts a dedicated cluster on YARN, yarn-session
    /// uses the one named by yarn.application.id
    #[arg(short = 't', long = "target", value_name = "TARGET")]
    place: Option<RunTarget>,

    /// Submits the job to the cluster and does not wait for it to end
    #[arg(short, long)]
    detached: bool,

    /// Parallelism of operators that do not set their own [default: number of cores, in a cluster
    /// parallelism.default]
    #[arg(short, long, value_name = "N")]
    parallelism: Option<u32>,

    /// Overrides the job name set by the program
    #[arg(short, long)]
    name: Option<String>,

    /// Sets a configuration key; may be given several times (conf/flott.yaml lists the keys)
    #[arg(short = 'D', value_name = "KEY=VALUE")]
    properties: Vec<String>,

    /// Starts the job from this savepoint or checkpoint directory, as seen by the cluster's hosts
    #[arg(short = 's', long = "from-savepoint", value_name = "PATH")]
    savepoint: Option<String>,

    /// Keeps checkpoints in this folder, and resumes from the newest one there; -s then counts only for the first
    /// start. Not for a cluster
    #[arg(long, value_name = "DIR", conflicts_with_all = ["detached", "plan", "place"])]
    state: Option<PathBuf>,

    /// Drops savepoint state that no operator of the job claims, instead of rejecting the savepoint
    #[arg(long, requires = "restored")]
    allow_non_restored_state: bool,

    /// Who owns the snapshot afterwards: no-claim leaves it to you; with claim it becomes one of the job's
    /// checkpoints, and is deleted once newer ones supersede it
    #[arg(long, value_name = "MODE", requires = "savepoint")]
    claim_mode: Option<String>,

    /// Dry run: shows what would happen to each state in the savepoint, and what would be rejected. Exits
    /// with 1 if the job would be rejected. For a pipeline without -s: shows its tables, their DDL, and what is
    /// missing or lossy
    #[arg(long, conflicts_with = "detached")]
    plan: bool,

    /// Also prints the job summary, or with --plan the plan, as one line of JSON on standard output
    #[arg(long)]
    json: bool,

    /// The program: a path, or a name to look up in PATH
    program: PathBuf,

    /// Arguments for the program. Put this command's flags before the program: everything after the first
    /// argument, or after `--`, goes to the program
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

const EXAMPLES: &str = "Examples:
  flott run target/release/examples/word_count --input docs --top 20
  flott run -p 4 -n nightly -D execution.runtime-mode=BATCH target/release/my_job --date 2026-11-22
  flott run -s /savepoints/savepoint-3f9a1c-0123456789ab target/release/my_job
  flott run -s /savepoints/savepoint-3f9a1c-0123456789ab --plan target/release/my_job
  flott run --state state target/release/my_job
  flott run job.py --input events.json
  flott run --plan pipeline.yaml
  flott run --state state pipeline.yaml
  flott run -m localhost:8081 -d target/release/my_job /shared/input
  flott run --target yarn-application -p 4 target/release/my_job hdfs://namenode/input
  flott run --json target/release/my_job | tail -n 1 | jq .events_per_second";

/// Where a job runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum RunTarget {
    YarnApplication,
    YarnSession,
}

impl Arguments {
    /// Runs the program to completion. Returns its exit code if that is one of Flott's, otherwise 1.
    pub fn run(self) -> Result<ExitCode> {
        let mut properties = self.all_properties()?;
        let addresses = self.addresses(&properties)?;
        if self.detached && addresses.is_none() && self.place.is_none() {
            return Err(Error::configuration(
                "-d submits a job to a cluster, but none is specified: use -m HOST:PORT, or set FLOTT_COORDINATOR",
            ));
        }
        // Reject invalid settings before starting anything.
        let configuration =
            crate::process_configuration()?.overlaid_with(Configuration::from_pairs(&properties)?);
        let given = Configuration::from_pairs(&properties)?;
        for (key, warning) in super::process::ignored_keys(&given) {
            // A program with tables reads these itself.
            if !key.starts_with("table.") && !key.starts_with("python.") {
                eprintln!("{warning}");
            }
        }
        for (key, reason) in given.keys_without_effect() {
            eprintln!("{key} has no effect: {reason}");
        }
        if let Some(flag) = own_flag(&self.arguments).filter(|_| std::env::args_os().all(|word| word != "--"))
        {
            eprintln!(
                "{flag} goes to the program, like everything after its first argument; if it is meant for flott run, put it before {}, \
                 otherwise put -- before the arguments",
                self.program.display()
            );
        }
        if self.plan && self.savepoint.is_none() && !is_pipeline(&self.program) {
            return Err(Error::configuration("--plan shows how a job would be restored")
                .with_remedy("name the savepoint with --from-savepoint PATH"));
        }
        let program = find_program(&self.program)?;
        if self.place == Some(RunTarget::YarnApplication) {
            return self.run_on_yarn(&program, properties);
        }
        if self.state.is_some() && addresses.is_some() {
            return Err(state_folder::refusal_on_cluster());
        }
        // Locked until the program has ended.
        let state = self.state.as_deref().map(StateFolder::open).transpose()?;
        if let Some(state) = &state {
            properties.extend(state.settings()?.into_iter().map(|(key, value)| format!("{key}={value}")));
            // Programs built with an earlier version need these from here.
            if !configuration.is_set(&options::CHECKPOINTING_INTERVAL) && !is_pipeline(&program) {
                properties.push(format!(
                    "{}={}",
                    options::CHECKPOINTING_INTERVAL.key(),
                    state_folder::DEFAULT_INTERVAL
                ));
            }
            properties.push(format!(
                "{}={}",
                options::RECOVERY_IGNORE_UNCLAIMED.key(),
                self.allow_non_restored_state
            ));
        }
        properties
            .extend(addresses.as_ref().and_then(|addresses| known::property(addresses, &configuration)));
        let mut command = command_for(&program)?;
        command.args(&self.arguments);
        if !properties.is_empty() {
            command.env(variables::DYNAMIC_PROPERTIES, serde_json::to_string(&properties)?);
        }
        if self.json {
            command.env(variables::SUMMARY, "json");
        }
        if self.plan && self.savepoint.is_none() {
            command.arg("--plan");
            return Ok(ended(&program, supervise(command, &program)?));
        }
        if self.plan {
            return self.plan_restore(command, &program, addresses.as_ref());
        }
        let Some(addresses) = addresses else {
            // Do not submit, even if this command inherited a client's environment.
            command.env_remove(variables::SUBMIT).env_remove(variables::DETACHED);
            let notes = Notes::new()?;
            command.env(variables::SUBMITTED, &notes.path);
            flott_host::end_with_this_process(&mut command);
            let status = supervise(command, &program)?;
            // A non-Flott program, such as a shell, may have started a job.
            if status.success() && notes.are_empty() && is_foreign(&program) {
                eprintln!("no job was run: {} is not a Flott job", program.display());
            }
            state.filter(|_| status.code().is_some()).map(StateFolder::close).transpose()?;
            return Ok(ended(&program, status));
        };
        let notes = Notes::new()?;
        command.env(variables::SUBMIT, addresses.to_string()).env(variables::SUBMITTED, &notes.path);
        command.env(variables::DETACHED, if self.detached { "1" } else { "0" });
        let status = supervise(command, &program)?;
        if status.success() && notes.are_empty() {
            return Err(Error::user(format!(
                "{} ended without submitting a job: it is not a Flott job, or built with a Flott version that does not support \
                 clusters, or never calls `execute`",
                program.display()
            )));
        }
        Ok(ended(&program, status))
    }

    /// The cluster that the job is submitted to, if one is named.
    fn addresses(&self, properties: &[String]) -> Result<Option<Addresses>> {
        if self.place != Some(RunTarget::YarnSession) {
            return Ok(self.target.addresses().cloned());
        }
        let configuration =
            crate::process_configuration()?.overlaid_with(Configuration::from_pairs(properties)?);
        yarn::session::find(&configuration).map(Some)
    }

    /// Runs the program in a dedicated cluster on YARN.
    fn run_on_yarn(&self, program: &Path, properties: Vec<String>) -> Result<ExitCode> {
        if self.plan || self.json || is_python(program) || is_pipeline(program) {
            let what = match program {
                _ if is_python(program) => "Python files",
                _ if is_pipeline(program) => "pipelines",
                _ => "--plan and --json",
            };
            return Err(Error::configuration(format!("{what} are for jobs that are submitted from here"))
                .with_remedy("start a cluster with scripts/yarn-session.sh, and name it with -m"));
        }
        let unclear = |argument| {
            Error::configuration(format!(
                "argument {argument:?} is not UTF-8, so it cannot be sent to a cluster"
            ))
        };
        let arguments = self.arguments.iter().map(|argument| argument.clone().into_string().map_err(unclear));
        yarn::application::run(program, arguments.collect::<Result<_>>()?, properties, self.detached)
    }

    /// Gets the restore plan from the program and prints it, separately from the program's own output.
    fn plan_restore(
        &self,
        mut command: Command,
        program: &Path,
        addresses: Option<&Addresses>,
    ) -> Result<ExitCode> {
        let notes = Notes::new()?;
        command.env(variables::RESTORE_PLAN, &notes.path).env_remove(variables::SUMMARY);
        match addresses {
            Some(addresses) => command.env(variables::SUBMIT, addresses.to_string()),
            None => command.env_remove(variables::SUBMIT),
        };
        command.stdout(std::io::stderr());
        flott_host::end_with_this_process(&mut command);
        let status = supervise(command, program)?;
        let planned = notes.read()?;
        if planned.is_empty() && status.success() {
            return Err(Error::user(format!(
                "{} ended without a plan: it is not a Flott job, or built with a Flott version that does not support plans, or never calls `execute`",
                program.display()
            )));
        }
        let refused = restore_plan::show(&planned, self.json)?;
        Ok(if refused { ExitCode::FAILURE } else { ended(program, status) })
    }

    /// The `-D` pairs, followed by those implied by other flags, which are more specific.
    fn all_properties(&self) -> Result<Vec<String>> {
        let mut properties = self.properties.clone();
        if let Some(path) = &self.savepoint {
            properties.push(format!("{}={}", options::RECOVERY_PATH.key(), absolute(path)?));
            let ignore = options::RECOVERY_IGNORE_UNCLAIMED.key();
            properties.push(format!("{ignore}={}", self.allow_non_restored_state));
            let mode = self.claim_mode.as_deref().unwrap_or("NO_CLAIM");
            properties.push(format!("{}={mode}", options::RECOVERY_CLAIM_MODE.key()));
        }
        properties.extend(self.parallelism.map(|n| format!("{}={n}", options::PARALLELISM_DEFAULT.key())));
        properties.extend(self.name.as_ref().map(|name| format!("{}={name}", options::PIPELINE_NAME.key())));
        Ok(properties)
    }
}

/// The first program argument that looks like a flag of this command.
fn own_flag(arguments: &[OsString]) -> Option<&str> {
    let command = Arguments::augment_args(clap::Command::new("run"));
    let is_own = |word: &&str| {
        command.get_arguments().any(|flag| match word.strip_prefix("--") {
            Some(long) => flag.get_long().is_some_and(|own| long.split('=').next() == Some(own)),
            None => flag.get_short().is_some_and(|own| *word == format!("-{own}")),
        })
    };
    arguments.iter().filter_map(|word| word.to_str()).find(is_own)
}

/// A file in which the program records its submissions.
struct Notes {
    path: TempPath,
}

impl Notes {
    fn new() -> Result<Self> {
        let made = tempfile::Builder::new().prefix("flott-run-").tempfile();
        let made = made.map_err(|error| Error::io(std::env::temp_dir().display(), error))?;
        Ok(Notes { path: made.into_temp_path() })
    }

    fn read(&self) -> Result<String> {
        std::fs::read_to_string(&self.path).map_err(|error| Error::io(self.path.display(), error))
    }

    fn are_empty(&self) -> bool {
        std::fs::metadata(&self.path).map_or(true, |metadata| metadata.len() == 0)
    }
}

/// Starts the program and waits for it, with the standard streams and the process group of this process.
fn supervise(mut command: Command, program: &Path) -> Result<ExitStatus> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        // Install handlers before the program starts, so that no signal kills only this process.
        let mut signals = flott_host::EndSignals::listen()?;
        let child = command.spawn().map_err(|error| Error::io(program.display(), error))?;
        let id = child.id();
        let mut ended = wait_aside(child)?;
        loop {
            tokio::select! {
                status = &mut ended => {
                    let status = status.map_err(|_| Error::internal("the wait for the program ended early"))?;
                    return Ok(status?);
                }
                // The terminal already sent Ctrl-C to the program, which treats both signals as one.
                signal = signals.next() => flott_host::pass_on(signal, id),
            }
        }
    })
}

/// Waits for the program on a separate thread.
fn wait_aside(mut child: Child) -> Result<oneshot::Receiver<std::io::Result<ExitStatus>>> {
    let (sender, receiver) = oneshot::channel();
    std::thread::Builder::new().name("flott-wait".into()).spawn(move || sender.send(child.wait()))?;
    Ok(receiver)
}

/// The same number on every Unix.
const SIGKILL: i32 = 9;

/// Maps the program's exit status to an exit code.
fn ended(program: &Path, status: ExitStatus) -> ExitCode {
    match (status.code(), flott_host::killed_by(status)) {
        (Some(code @ 0..=2), _) => ExitCode::from(code as u8),
        (Some(_), _) => ExitCode::FAILURE,
        (None, signal) => {
            let name = program.display();
            match signal {
                Some(SIGKILL) => {
                    eprintln!("flott: {name} was killed; it may have run out of memory (see `dmesg`)")
                }
                Some(signal) => eprintln!("flott: {name} was ended by signal {signal}"),
                None => eprintln!("flott: {name} ended without an exit code"),
            }
            ExitCode::FAILURE
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_of_this_command_are_known_among_the_arguments_of_a_program() {
        let found = |words: &[&str]| {
            let words: Vec<OsString> = words.iter().map(OsString::from).collect();
            own_flag(&words).map(str::to_string)
        };
        assert_eq!(found(&["in", "-p", "4"]).as_deref(), Some("-p"));
        assert_eq!(found(&["in", "--parallelism=4"]).as_deref(), Some("--parallelism=4"));
        assert_eq!(found(&["in", "--input", "-", "-x", "p", "--"]), None);
    }
}
