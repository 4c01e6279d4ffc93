//! Executes the job that a program has defined.

use std::io::Write;
use std::sync::Arc;

use flott_connectors::SinkConnectors;
use flott_connectors::collect::Collected;
use flott_dataflow::api::{DataStream, StreamEnv};
use flott_dataflow::batch::Record;
use flott_dataflow::program::Program;
use flott_dataflow::sink::CommitSettings;
use flott_schema::config::{Configuration, options};
use flott_schema::job::JobSettings;
use flott_schema::{Error, Result};

use crate::control::JobControl;
use crate::embedded::{EmbeddedCluster, EmbeddedOptions, new_job_id};
use crate::environment::{process_configuration, wants_json_summary};
use crate::restore::{note_plan, restore_from};
use crate::result::JobResult;
use crate::role::{ProcessRole, next_execution};
use crate::state_folder::Start;
use crate::submit::{ResultReader, note_run, parallelism_of, submit, takes_checkpoints};
use crate::{log, unnamed};
use crate::{restarts, state_folder};

const WITHOUT_CHECKPOINTS: &str = "warning: this endless job takes no checkpoints, so a failure loses its state and can \
    leave wrong rows in its sinks; set execution.checkpointing.interval, or use `flott run --state DIR`";

/// Runs the job defined on an environment.
pub trait Execute {
    /// Runs the job to completion. The process environment selects where: in an embedded cluster, or on the
    /// cluster named by `flott run -m`. Writes progress and a summary to standard error. With
    /// `flott run --json` the summary also goes to standard output. With `flott run -d` the call returns once
    /// the job is submitted.
    ///
    /// Workers start the same program with the same arguments and settings, so it must reach the same
    /// `execute` call with the same job on every host. That process becomes the executor of the job's tasks:
    /// the call never returns there, and earlier calls return immediately with an empty result.
    fn execute(&self, name: &str) -> Result<JobResult>;

    /// Runs the job to completion in an embedded cluster with these options, even if the program is a client
    /// of a cluster. In an executor the call returns immediately with an empty result, since the job already
    /// ran in the client.
    fn execute_with(&self, name: &str, options: EmbeddedOptions) -> Result<JobResult>;
}

/// How a job's start differs from [`Execute::execute`].
#[derive(Clone, Copy, Default)]
pub struct Launch {
    /// The job's configuration alone defines it: executors get no arguments, and build only this job.
    pub is_self_contained: bool,
    /// An embedded job shows neither progress nor a summary.
    pub is_quiet: bool,
    /// An embedded job leaves Ctrl-C to the program.
    pub leaves_signals: bool,
}

/// A compiled job with its whole configuration. Unlike an environment, it can move to another thread.
pub struct PreparedJob {
    program: Program,
    configuration: Configuration,
    upload: Option<std::path::PathBuf>,
    control: JobControl,
    stays_here: bool,
}

impl PreparedJob {
    /// Compiles the job defined on `env`.
    pub fn new(env: &StreamEnv, name: &str) -> Result<Self> {
        let mut configuration = process_configuration()?.overlaid_with(env.options().configuration);
        if state_folder::enforce(&mut configuration)? {
            restarts::advise_same_command();
        }
        flott_schema::secrets::configure(&configuration)?;
        flott_storage::configure(&flott_storage::keys_of(&configuration))?;
        let name = configuration.get(&options::PIPELINE_NAME)?.unwrap_or_else(|| name.to_string());
        state_folder::claim(&configuration, &name)?;
        Ok(PreparedJob {
            program: compile(env, &name, &configuration)?,
            configuration,
            upload: None,
            stays_here: false,
            control: JobControl::default(),
        })
    }

    /// A client uploads this file: a copy of its executable, followed by files that the job needs.
    #[must_use]
    pub fn uploading(self, copy: Option<std::path::PathBuf>) -> Self {
        PreparedJob { upload: copy, ..self }
    }

    /// Lets `control` follow and cancel the job.
    #[must_use]
    pub fn controlled_by(self, control: JobControl) -> Self {
        PreparedJob { control, ..self }
    }

    /// Whether even a client runs it in an embedded cluster.
    #[must_use]
    pub fn staying_here(self, stays_here: bool) -> Self {
        PreparedJob { stays_here, ..self }
    }

    /// Keeps state to its budget even without periodic checkpoints.
    #[must_use]
    pub fn spilling(mut self) -> Self {
        self.program.always_spills = true;
        self
    }

    /// Runs the job as the role of this process demands.
    pub fn run(self, launch: Launch) -> Result<JobResult> {
        self.run_reading(launch, None)
    }

    /// Like [`Self::run`]. In a client, `reader` gets what the job's last vertex writes to its `ResultBuffer`.
    pub fn run_reading(self, launch: Launch, reader: Option<ResultReader<'_>>) -> Result<JobResult> {
        let PreparedJob { mut program, configuration, upload, control, stays_here } = self;
        let is_budget_set = configuration.is_set(&options::ROCKSDB_MEMORY_PER_SLOT);
        // The user of SQL cannot give uids, and its planner gives one to each operator with state.
        let warn = |program: &Program| match launch.is_self_contained {
            true => Ok(()),
            false => {
                if program.is_endless() && !launch.is_quiet && !takes_checkpoints(&configuration)? {
                    eprintln!("{WITHOUT_CHECKPOINTS}");
                }
                unnamed::warn(program, &configuration)
            }
        };
        let role = if stays_here { ProcessRole::Embedded } else { ProcessRole::of_this_process()? };
        let result = match role {
            ProcessRole::Embedded => {
                log::start_embedded();
                let Start::Run(finish_mark) = state_folder::start(&configuration, &program.graph.name)?
                else {
                    return finished_earlier(&program);
                };
                let affordable =
                    flott_runtime::memory::default_slot_bytes(&configuration, program.graph.slots_needed())?;
                program.default_slot_bytes = affordable.filter(|_| !is_budget_set);
                let program = Arc::new(program);
                warn(&program)?;
                let restore = restore_from(&configuration, &program, true)?;
                let options = EmbeddedOptions {
                    restore,
                    show_progress: !launch.is_quiet,
                    cancel_on_ctrl_c: !launch.leaves_signals,
                    ..EmbeddedOptions::from_configuration(&configuration)?
                };
                let parallelism = parallelism_of(&program.graph, &configuration)?;
                let result = EmbeddedCluster::new(options)
                    .with_parallelism(parallelism)
                    .controlled_by(control)
                    .marking_finish(finish_mark)
                    .run(program)?;
                note_run(result.job);
                result
            }
            ProcessRole::Client(target) => {
                let program = Arc::new(program);
                warn(&program)?;
                submit(
                    &target,
                    &program,
                    next_execution(),
                    &configuration,
                    !launch.is_self_contained,
                    reader,
                    upload.as_deref(),
                    &control,
                )?
            }
            ProcessRole::Planner { notes, .. } => {
                let program = Arc::new(program);
                note_plan(&notes, &configuration, &program)?;
                return Ok(JobResult::without_numbers(new_job_id(), &program.graph));
            }
            ProcessRole::Executor(environment) => {
                if launch.is_self_contained || next_execution() == environment.execution {
                    log::start_in_executor();
                    let granted = std::env::var(flott_worker::executor::SLOT_STATE_VARIABLE).ok();
                    program.default_slot_bytes =
                        granted.and_then(|bytes| bytes.parse().ok()).filter(|_| !is_budget_set);
                    #[cfg(target_os = "linux")]
                    {
                        let settings = JobSettings::from_configuration(&configuration).ok();
                        let beside = crate::allocator::fit_executor(settings.as_ref(), &program);
                        flott_worker::executor::run_with(environment, program, beside);
                    }
                }
                return Ok(JobResult::without_numbers(environment.job()?, &program.graph));
            }
        };
        summarize(result)
    }
}

fn summarize(result: JobResult) -> Result<JobResult> {
    if wants_json_summary() {
        writeln!(std::io::stdout(), "{}", result.to_json()).map_err(|error| Error::io("summary", error))?;
    }
    Ok(result)
}

fn finished_earlier(program: &Program) -> Result<JobResult> {
    eprintln!(
        "job '{}' had finished before its command was killed; the next run starts it over",
        program.graph.name
    );
    let result = JobResult { finished: true, ..JobResult::without_numbers(new_job_id(), &program.graph) };
    note_run(result.job);
    summarize(result)
}

impl Execute for StreamEnv {
    fn execute(&self, name: &str) -> Result<JobResult> {
        let result = PreparedJob::new(self, name).and_then(|job| job.run(Launch::default()));
        if let (Err(error), true) = (&result, wants_json_summary()) {
            crate::error_json::report_as_json(error);
        }
        result
    }

    fn execute_with(&self, name: &str, options: EmbeddedOptions) -> Result<JobResult> {
        let configuration = process_configuration()?.overlaid_with(self.options().configuration);
        flott_schema::secrets::configure(&configuration)?;
        flott_storage::configure(&flott_storage::keys_of(&configuration))?;
        let program = compile(self, name, &configuration)?;
        match ProcessRole::of_this_process()? {
            ProcessRole::Executor(environment) => {
                Ok(JobResult::without_numbers(environment.job()?, &program.graph))
            }
            ProcessRole::Planner { .. } => Ok(JobResult::without_numbers(new_job_id(), &program.graph)),
            ProcessRole::Embedded | ProcessRole::Client(_) => {
                log::start_embedded();
                EmbeddedCluster::new(options).run(program)
            }
        }
    }
}

/// Adds the configured sink commit settings: tasks read them from the program, which otherwise has only its
/// own settings.
fn compile(env: &StreamEnv, name: &str, configuration: &Configuration) -> Result<Program> {
    Ok(env.compile(name)?.with_commits(CommitSettings::from_configuration(configuration)?))
}

/// Runs the job a stream belongs to, and returns the stream's records.
pub trait ExecuteAndCollect<T> {
    /// Executes everything defined on the stream's environment, and collects this stream. For small results:
    /// more than ten million records fail the job.
    fn execute_and_collect(&self, name: &str) -> Result<Vec<T>>;
}

impl<T: Record> ExecuteAndCollect<T> for DataStream<T> {
    fn execute_and_collect(&self, name: &str) -> Result<Vec<T>> {
        let collected = Collected::new();
        self.collect_into(&collected);
        self.env().execute(name)?;
        Ok(collected.take())
    }
}
