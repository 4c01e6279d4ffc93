//! `flott run --target yarn-application`: a dedicated cluster on YARN. Its coordinator runs the program as a
//! client, and the cluster ends with the program.

use std::fs::File;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use flott_yarn::master::Verdict;

use super::container::{JOB, Job};
use super::deploy::{Hadoop, Plan, why};
use super::interrupt::Interrupt;
use super::session::{client_of, end};
use crate::client::views::Overview;
use crate::client::{Addresses, Client, ClientError};
use crate::schema::config::{Configuration, MemorySize, options};
use crate::schema::variables;
use crate::{Error, ErrorKind, Result};

/// Poll interval while waiting for completion.
const INTERVAL: Duration = Duration::from_millis(500);
/// Default worker memory.
const WORKER_MEMORY: MemorySize = MemorySize::from_mebibytes(2_048);

/// Runs a program in a dedicated cluster, and waits for it to end unless detached.
pub fn run(
    program: &Path,
    arguments: Vec<String>,
    properties: Vec<String>,
    detached: bool,
) -> Result<ExitCode> {
    let mut configuration =
        crate::process_configuration()?.overlaid_with(Configuration::from_pairs(&properties)?);
    if !configuration.is_set(&options::WORKER_MEMORY) {
        configuration.set_option(&options::WORKER_MEMORY, WORKER_MEMORY)?;
    }
    let hadoop = Hadoop::of(&configuration)?;
    let interrupt = Interrupt::listen()?;
    let named = configuration.get(&options::YARN_NAME)?.or(configuration.get(&options::PIPELINE_NAME)?);
    let file_name = || program.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let plan = Plan {
        name: named.unwrap_or_else(file_name),
        configuration: configuration.clone(),
        job: Some((program.to_path_buf(), Job { arguments, properties })),
    };
    let deployed = plan.deploy(&hadoop, &interrupt)?;
    let application = &deployed.application;
    println!("{}", deployed.endpoint.rest);
    eprintln!("{application} is running; its REST API is at {}", deployed.endpoint.rest);
    if detached {
        return Ok(ExitCode::SUCCESS);
    }
    tell_obstacles(client_of(&deployed, &configuration)?);
    loop {
        if interrupt.has_come() {
            end(&hadoop, &deployed, &configuration)?;
            return Err(Error::new(ErrorKind::Cancelled, format!("{application} was ended, with its job")));
        }
        if let Ok(Some(report)) = hadoop.manager.report(application)
            && report.has_ended()
        {
            return match report.final_status.as_str() {
                "SUCCEEDED" => {
                    eprintln!("{application}: {}", report.reason());
                    Ok(ExitCode::SUCCESS)
                }
                _ => Err(Error::user(format!("{application} has failed: {}", why(&report)))),
            };
        }
        std::thread::sleep(INTERVAL);
    }
}

/// Prints why workers fail to start. Uses a detached thread, since requests to a dead coordinator block.
fn tell_obstacles(client: Client) {
    std::thread::spawn(move || {
        let mut told = None;
        while let Ok(overview) = client.get::<Overview>("/overview") {
            if let Some(wanted) = overview
                .workers_on_demand
                .filter(|wanted| wanted.obstacle.is_some() && wanted.obstacle != told)
            {
                eprintln!("waiting for slots: {wanted}");
                told = wanted.obstacle;
            }
            std::thread::sleep(INTERVAL);
        }
    });
}

/// Runs the program to completion in the coordinator's container, as a client of this cluster. If a previous
/// coordinator already submitted the job, waits for that job instead.
///
/// `configuration` is the client's configuration plus the cluster's secret.
pub(super) fn run_job(job: &Job, rest: &str, configuration: &[(String, String)]) -> Result<Verdict> {
    let properties: Vec<_> = configuration.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let client = Client::new(rest.parse::<Addresses>()?, &Configuration::from_pairs(&properties)?)?;
    if !own_jobs(&client)?.is_empty() {
        return watch(&client);
    }
    let errors = tempfile::NamedTempFile::new()?;
    let status = Command::new(format!("./{JOB}"))
        .args(&job.arguments)
        .env(variables::SUBMIT, rest)
        .env(variables::DETACHED, "0")
        .env(variables::DYNAMIC_PROPERTIES, serde_json::to_string(&properties)?)
        .stdin(Stdio::null())
        .stderr(File::create(errors.path())?)
        .status()
        .map_err(|error| Error::io("the program of the job", error))?;
    let said = std::fs::read_to_string(errors.path()).unwrap_or_default();
    eprint!("{said}");
    let last =
        said.lines().rev().map(str::trim).find(|line| !line.is_empty()).unwrap_or("it printed nothing");
    Ok(match status.success() {
        true => Verdict { succeeded: true, diagnostics: "the program has finished".into() },
        false => {
            Verdict { succeeded: false, diagnostics: format!("the program has failed ({status}): {last}") }
        }
    })
}

/// Name and state of this cluster's jobs. `/jobs/overview` also has those that other clusters have archived in the same folder.
fn own_jobs(client: &Client) -> Result<Vec<(String, String)>> {
    let all: serde_json::Value = client.get("/applications/overview").map_err(ClientError::into_error)?;
    let text = |job: &serde_json::Value, key: &str| job[key].as_str().unwrap_or_default().to_owned();
    let jobs = all["applications"].as_array().into_iter().flatten();
    Ok(jobs.map(|job| (text(job, "name"), text(job, "status"))).collect())
}

/// Waits until all jobs have ended.
fn watch(client: &Client) -> Result<Verdict> {
    loop {
        let jobs = own_jobs(client)?;
        let is_over = |state: &str| matches!(state, "FINISHED" | "FAILED" | "CANCELED");
        if jobs.iter().all(|(_, state)| is_over(state)) {
            let failed = jobs.iter().find(|(_, state)| state != "FINISHED");
            return Ok(match failed {
                None => Verdict { succeeded: true, diagnostics: "the job has finished".into() },
                Some((name, state)) => {
                    Verdict { succeeded: false, diagnostics: format!("job '{name}': {state}") }
                }
            });
        }
        std::thread::sleep(INTERVAL);
    }
}
