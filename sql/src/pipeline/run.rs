//! `flott pipeline FILE [--plan]`, by which `flott run` starts a pipeline.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use flott::internal::{Checkpoints, Launch, ProcessRole, checkpoints_of};
use flott_dataflow::notices::printable;
use flott_pipeline::{Board, Pipeline, Review, Settings, review};
use flott_schema::config::{Configuration, options};
use flott_schema::stable_hash::stable_hash;
use flott_schema::{Error, ErrorKind, Result};

use super::job::{file_key, job};
use crate::session::on_large_stack;
use crate::shell::failure;

/// The dashboard shows the tables of a job that has it.
const SUMMARY_KEY: &str = "pipeline.global-job-parameters.copies-tables";
/// It bounds what a failure repeats, and how long the source keeps its log.
const INTERVAL: &str = "1 s";
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// In so many intervals there is one report while tables are read, and one while all follow.
const BUSY_REPORTS: u32 = 5;
const IDLE_REPORTS: u32 = 60;

/// `words` are the file and its flag.
pub fn main(words: &[OsString]) -> ExitCode {
    let ended = match words {
        [path] => start(Path::new(path)),
        [path, flag] if flag == "--plan" => on_large_stack(|| show_plan(Path::new(path))),
        _ => Err(Error::configuration("a pipeline takes no arguments")
            .with_remedy("put the flags of `flott run` before its file")),
    };
    ended.unwrap_or_else(|error| failure(&error, true))
}

fn show_plan(path: &Path) -> Result<ExitCode> {
    let pipeline = Pipeline::new(&super::read(path)?)?;
    flott_schema::secrets::configure(&flott::process_configuration()?)?;
    let Review { tables, warnings, obstacles } = review(&pipeline, true)?;
    print!("{}", printable(&tables));
    warnings.iter().for_each(|warning| println!("-- warning: {}", printable(warning)));
    obstacles.iter().for_each(|obstacle| println!("-- error: {}", printable(obstacle)));
    println!("-- {} warnings and {} errors; nothing was changed", warnings.len(), obstacles.len());
    Ok(ExitCode::from(u8::from(!obstacles.is_empty())))
}

/// Refuses a new job that could not copy all that its file asks for.
fn check(pipeline: &Pipeline, is_embedded: bool) -> Result<()> {
    match review(pipeline, false) {
        // The workers may reach what this host does not.
        Err(error) if error.kind() == ErrorKind::Io && !is_embedded => {
            eprintln!("warning: the pipeline is submitted unchecked: {error}")
        }
        Err(error) => return Err(error),
        Ok(Review { obstacles, .. }) if !obstacles.is_empty() => {
            return Err(Error::configuration(format!(
                "the pipeline cannot start:\n  - {}",
                obstacles.join("\n  - ")
            )));
        }
        Ok(_) => {}
    }
    Ok(())
}

fn start(path: &Path) -> Result<ExitCode> {
    let (file, given, role) =
        (super::read(path)?, flott::process_configuration()?, ProcessRole::of_this_process()?);
    let (pipeline, mut own) = (Arc::new(Pipeline::new(&file)?), Configuration::new());
    let (is_embedded, is_restored) =
        (matches!(role, ProcessRole::Embedded), given.is_set(&options::RECOVERY_PATH));
    flott_schema::secrets::configure(&given)?;
    if !is_restored && std::env::var_os(flott_schema::variables::PLAN_ONLY).is_none() {
        on_large_stack(|| check(&pipeline, is_embedded))?;
    }
    match checkpoints_of(&given)? {
        Checkpoints::Taken => {}
        Checkpoints::Possible => own.set(options::CHECKPOINTING_INTERVAL.key(), INTERVAL)?,
        _ if !pipeline.is_endless() => {}
        _ => {
            return Err(Error::configuration("a pipeline needs checkpoints").with_remedy(format!(
                "set {} to a folder that all hosts share, and leave them enabled",
                options::CHECKPOINTING_DIR.key()
            )));
        }
    }
    own.set(SUMMARY_KEY, &pipeline.summary())?;
    let text = serde_json::to_string(&file)?;
    if !is_embedded {
        own.set(&file_key(), &text)?;
    }
    let is_transient = is_embedded && !is_restored && !given.is_set(&options::CHECKPOINTING_DIR);
    let transient_id = is_transient.then(|| format!("{:08x}", stable_hash(&text) as u32));
    let settings =
        Settings { board: Arc::default(), requests: flott_pipeline::request_folder(&given), transient_id };
    let _reports = is_embedded.then(|| report(settings.board.clone())).transpose()?;
    job(pipeline, settings, own)?.run(Launch { is_self_contained: true, ..Launch::default() })?;
    Ok(ExitCode::SUCCESS)
}

/// Prints the progress until the sender is dropped.
fn report(board: Arc<Board>) -> Result<SyncSender<()>> {
    let (sender, end) = sync_channel(0);
    std::thread::Builder::new().name("flott-report".into()).spawn(move || {
        let (mut waited, mut was_busy, mut last) = (0, None, Vec::new());
        while end.recv_timeout(REPORT_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let (lines, is_busy) = board.report();
            waited += 1;
            let is_due =
                was_busy != Some(is_busy) || waited >= if is_busy { BUSY_REPORTS } else { IDLE_REPORTS };
            if is_due && !lines.is_empty() && lines != last {
                lines.iter().for_each(|line| eprintln!("{}", printable(line)));
                (waited, was_busy, last) = (0, Some(is_busy), lines);
            }
        }
    })?;
    Ok(sender)
}
