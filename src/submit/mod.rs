//! A program that submits itself to a cluster.
//!
//! * [`submit`]: one execution of the program becomes a job of the cluster
//! * `program`: the program's executable, and the arguments and settings to relaunch it with; `digests`: a cache of its hash
//! * `watch`: waits for the job and shows progress; `summary`: the final summary
//! * `checkpoints`: whether the job takes any, with the cluster's defaults
//! * `fetch`: reads the result that a job keeps for its client
//!
//! Used by [`crate::Execute`] when `flott run` or a worker has started this program as a client. Must never
//! run a task.

mod checkpoints;
mod digests;
mod fetch;
mod program;
mod summary;
mod watch;

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;

use flott_dataflow::notices::printable;
use flott_dataflow::program::Program;
use flott_schema::config::{Configuration, options};
use flott_schema::graph::JobGraph;
use flott_schema::ids::{JobId, VertexId};
use flott_schema::job::UPGRADE_KEY;
use flott_schema::job::{JobSettings, JobSpec, ProgramRef, SUBMISSION_KEY, Submission};
use flott_schema::plan::Plan;
use flott_schema::{Error, Result, variables, wire};
use serde::Deserialize;

use crate::client::{Addresses, Client, ClientError};
use crate::control::JobControl;
use crate::embedded::new_job_id;
use crate::restore::restore_from;
use crate::result::JobResult;

pub use checkpoints::Checkpoints;
pub use fetch::ResultReader;
#[cfg(feature = "commands")]
pub(crate) use watch::failure;

/// The media type of a submission.
const CONTENT_TYPE: &str = "application/x-flott-submission";

/// Submission settings from `flott run`, or from a worker that runs a stored program.
pub struct Target {
    addresses: Addresses,
    detached: bool,
    /// The file in which jobs are recorded.
    notes: Option<PathBuf>,
    plan_only: bool,
}

impl Target {
    /// The target set in the process environment, if any.
    pub fn of_this_process() -> Result<Option<Self>> {
        let Some(addresses) = std::env::var_os(variables::SUBMIT).filter(|value| !value.is_empty()) else {
            return Ok(None);
        };
        let addresses =
            addresses.to_string_lossy().parse().map_err(|error: Error| error.at(variables::SUBMIT))?;
        let is_on = |variable| std::env::var_os(variable).is_some_and(|value| value == "1");
        Ok(Some(Target {
            addresses,
            detached: is_on(variables::DETACHED),
            notes: std::env::var_os(variables::SUBMITTED).map(PathBuf::from),
            plan_only: is_on(variables::PLAN_ONLY),
        }))
    }

    /// Whether jobs are only submitted, and not waited for.
    pub fn is_detached(&self) -> bool {
        self.detached
    }

    /// Records a line for the process that started this program.
    fn note(&self, line: &str) -> Result<()> {
        let Some(path) = &self.notes else { return Ok(()) };
        let file = std::fs::OpenOptions::new().create(true).append(true).open(path);
        file.and_then(|mut file| writeln!(file, "{line}")).map_err(|error| Error::io(path.display(), error))
    }
}

/// The response to a submission.
#[derive(Deserialize)]
struct Accepted {
    #[serde(default)]
    warnings: Vec<String>,
}

/// Whether a streaming job with this configuration takes checkpoints, by its own settings or by the defaults
/// of the cluster that this process submits to.
pub fn takes_checkpoints(configuration: &Configuration) -> Result<bool> {
    checkpoints_of(configuration).map(|checkpoints| checkpoints == Checkpoints::Taken)
}

/// Whether a streaming job takes checkpoints, or else could.
pub fn checkpoints_of(configuration: &Configuration) -> Result<Checkpoints> {
    let target = match configuration.is_set(&options::CHECKPOINTING_INTERVAL) {
        true => None,
        false => Target::of_this_process()?.filter(|target| !target.plan_only),
    };
    checkpoints::of(configuration, target.map(|target| target.addresses))
}

/// Tells `flott run` that a job has run in this process.
pub fn note_run(job: JobId) {
    let Some(path) = std::env::var_os(variables::SUBMITTED).filter(|path| !path.is_empty()) else { return };
    // The launching process and its file may be gone.
    let _ = std::fs::OpenOptions::new().append(true).open(path).and_then(|mut file| writeln!(file, "{job}"));
}

/// Submits execution number `execution` of this program, and waits for it unless detached. `configuration` is
/// the process configuration.
pub fn submit(
    target: &Target,
    program: &Arc<Program>,
    execution: u32,
    configuration: &Configuration,
    sends_arguments: bool,
    reader: Option<ResultReader<'_>>,
    copy: Option<&std::path::Path>,
    control: &JobControl,
) -> Result<JobResult> {
    let graph = program.graph.clone();
    refuse_collecting(program)?;
    let job = job_id(configuration, execution)?;
    if target.plan_only {
        target.note(&serde_json::to_string(&Plan::of(&graph, job))?)?;
        return Ok(JobResult::without_numbers(job, &graph));
    }
    let own = program::own(copy)?;
    let mut settings = JobSettings::from_configuration(configuration)?;
    for folder in [&mut settings.checkpoints.directory, &mut settings.checkpoints.savepoint_directory] {
        *folder = folder.take().map(program::from_here);
    }
    let mut pairs = program::configuration_from_here(configuration);
    if configuration.is_set(&options::PIPELINE_JOB_ID) {
        pairs.retain(|(key, _)| key != SUBMISSION_KEY);
        pairs.push((SUBMISSION_KEY.into(), new_job_id().to_string()));
    }
    let spec = JobSpec {
        graph: graph.clone().into(),
        program: Some(ProgramRef {
            digest: own.digest,
            name: own.name.clone(),
            arguments: if sends_arguments { program::arguments()? } else { Vec::new() },
            execution,
            configuration: pairs,
        }),
        settings,
        restore: restore_from(configuration, program, false)?,
        parallelism: parallelism_of(&graph, configuration)?,
    };
    flott_storage::check_places(&spec)?;
    let body = wire::to_bytes(&Submission { job, spec })?;
    let client = Client::new(target.addresses.clone(), configuration)?;
    let place = || format!("job '{}' was not submitted", graph.name);
    upload(&client, &own).map_err(|error| error.into_error().at(place()))?;
    let Accepted { warnings } =
        client.post("/jobs", CONTENT_TYPE, &body).map_err(|error| error.into_error().at(place()))?;
    target.note(&job.to_string())?;
    control.note(job);
    warnings.iter().for_each(|warning| eprintln!("warning: {}", printable(warning)));
    if let Some(reader) = reader {
        return fetch::to_the_end(&client, job, &graph, reader, control);
    }
    // A job that was cancelled meanwhile is watched, which ends it.
    let is_detached = (target.detached || control.is_detached) && !control.is_cancelled();
    // `flott upgrade` says itself what becomes of the job.
    if !control.is_served && configuration.text(UPGRADE_KEY).is_none() {
        announce(job, &graph, if is_detached { "submitted" } else { "submitted; Ctrl-C cancels it" });
    }
    match is_detached {
        true => Ok(JobResult::without_numbers(job, &graph)),
        false => watch::to_the_end(&client, job, &graph, None, control),
    }
}

/// Further jobs of one program count up from a configured id.
fn job_id(configuration: &Configuration, execution: u32) -> Result<JobId> {
    let Some(text) = configuration.get(&options::PIPELINE_JOB_ID)? else { return Ok(new_job_id()) };
    let digits = text.replace('-', "");
    let id = u128::from_str_radix(&digits, 16).ok().filter(|_| digits.len() == 32);
    let wrong = || {
        Error::configuration(format!("'{text}' is neither 32 hexadecimal digits nor a UUID"))
            .at(options::PIPELINE_JOB_ID.key())
    };
    Ok(JobId(id.ok_or_else(wrong)?.wrapping_add(execution.into())))
}

fn announce(job: JobId, graph: &JobGraph, what: &str) {
    eprintln!("job '{}' {job} {what}", graph.name);
}

fn upload(client: &Client, own: &program::Own) -> Result<(), ClientError> {
    if client.has_program(own.digest)? {
        return Ok(());
    }
    eprintln!("uploading {} ({} MiB)", own.name, own.size_bytes.div_ceil(1 << 20));
    let id = client.upload_program(&own.path, &own.name)?;
    match id.starts_with(&own.digest.to_string()) {
        true => Ok(()),
        false => Err(ClientError::Strange {
            address: client.addresses().to_string(),
            path: "/jars/upload".into(),
            reason: format!("it has stored the program as {id}, not as {}", own.digest),
        }),
    }
}

/// The configured per-vertex overrides of the program's parallelism.
pub fn parallelism_of(graph: &JobGraph, configuration: &Configuration) -> Result<BTreeMap<VertexId, u32>> {
    let option = &options::PIPELINE_PARALLELISM_OVERRIDES;
    for name in configuration.get(option)?.into_keys().filter(|name| name.parse::<VertexId>().is_err()) {
        eprintln!(
            "'{name}' in {} has no effect: a vertex is named by its id, 32 hex digits, which `/jobs/JOB` of the REST API shows",
            option.key()
        );
    }
    graph.parallelism_overrides(configuration)
}

/// Results would be collected where the sink runs, in another process.
fn refuse_collecting(program: &Program) -> Result<()> {
    match program.sink_in_memory() {
        Some(sink) => Err(Error::graph(format!("job '{}' collects records in the program's own memory ('{sink}'), but on a cluster \
             its sinks run in other processes", program.graph.name))
            .with_remedy("write them to files, or run the program in an embedded cluster (without -m and FLOTT_COORDINATOR)")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use flott_connectors::collect::Collected;
    use flott_connectors::{Connectors, SinkConnectors};
    use flott_dataflow::api::StreamEnv;

    use super::*;

    #[test]
    fn a_job_that_collects_is_refused_with_what_to_do_instead() {
        let env = StreamEnv::new();
        env.sequence(1, 3).collect_into(&Collected::new());
        let error = refuse_collecting(&env.compile("small").unwrap()).unwrap_err().to_string();
        assert!(error.contains("job 'small'") && error.contains("write them to files"), "{error}");
        // Regardless of the sink's name.
        let env = StreamEnv::new();
        env.sequence(1, 3).collect_into(&Collected::new()).name("results");
        let error = refuse_collecting(&env.compile("small").unwrap()).unwrap_err().to_string();
        assert!(error.contains("('results')"), "{error}");
        let env = StreamEnv::new();
        env.sequence(1, 3).discard().name("Sink: Collect");
        refuse_collecting(&env.compile("small").unwrap()).unwrap();
    }
}
