//! Waits interactively for a cluster job to end.

use std::time::{Duration, Instant};

use flott_schema::graph::JobGraph;
use flott_schema::ids::JobId;
use flott_schema::{Error, ErrorKind, Result};

use super::summary;
use crate::client::logs::Stream;
use crate::client::views::{
    ExceptionEntry, JobDetails, Overview, SlotWaitDetails, Workers, WorkersOnDemand, has_ended,
};
use crate::client::{Addresses, COORDINATOR_VARIABLE, Client, ClientError};
use crate::control::JobControl;
use crate::interrupt::Interrupts;
use crate::progress::Progress;
use crate::restarts::{self, Failure, Restarts, Restored};
use crate::result::JobResult;

/// Initial and later poll intervals for the job state.
const INTERVALS: [Duration; 2] = [Duration::from_millis(25), Duration::from_millis(250)];
/// How long the initial interval applies, so that short jobs return promptly.
const SOON: Duration = Duration::from_secs(1);
/// How long coordinators may be unreachable before the wait fails. The job keeps running without them.
pub const SILENCE_MAX: Duration = Duration::from_secs(180);
/// Maximum number of workers checked for job output.
const ASKED_FOR_OUTPUT_MAX: usize = 16;
/// How often a job with a result is told that its client is alive.
const KEEP_ALIVE: Duration = Duration::from_secs(10);

/// For a job whose result is being read: tells whether the reader has given up, which cancels the job.
type GaveUp<'a> = Option<&'a (dyn Fn() -> bool + Sync)>;

/// Waits for the job to end, shows progress, and cancels it on Ctrl-C. Fails unless the job finished.
pub fn to_the_end(
    client: &Client,
    job: JobId,
    graph: &JobGraph,
    gave_up: GaveUp<'_>,
    control: &JobControl,
) -> Result<JobResult> {
    // Use a separate thread: the caller may be inside a runtime.
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("flott-watch".into());
        let watched = thread.spawn_scoped(scope, || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
            let runtime = runtime.map_err(|error| Error::io("the wait for the job", error))?;
            runtime.block_on(watch(client, job, graph, gave_up, control))
        });
        let watched = watched.map_err(|error| Error::io("the wait for the job", error))?;
        watched.join().unwrap_or_else(|_| Err(Error::internal("the wait for the job panicked")))
    })
}

async fn watch(
    client: &Client,
    job: JobId,
    graph: &JobGraph,
    gave_up: GaveUp<'_>,
    control: &JobControl,
) -> Result<JobResult> {
    let interrupts = (!control.is_served).then(Interrupts::listen).transpose()?;
    let started = Instant::now();
    let has_result = gave_up.is_some();
    let is_quiet = has_result || control.is_served;
    let mut watch = Watch {
        client,
        job: job.to_string(),
        graph,
        progress: if is_quiet { Progress::without_line() } else { Progress::start(&graph.name, true) },
        silent: None,
        waits: false,
        wanted: None,
        restarted_ms: 0,
        restarts: Restarts::default(),
    };
    let (mut cancelled, mut kept_alive) = (false, started);
    let outcome = loop {
        match watch.ask() {
            Ok(Some(details)) if has_ended(&details.state) => break Ok(details),
            Ok(_) => {}
            Err(error) => break Err(error),
        }
        if has_result && kept_alive.elapsed() > KEEP_ALIVE {
            // The reader may be blocked by a pager. Token 0 acknowledges nothing.
            let _ = client.result_piece(&watch.job, 0);
            kept_alive = Instant::now();
        }
        let interval = INTERVALS[usize::from(started.elapsed() > SOON)];
        let interrupted = async {
            match cancelled {
                true => std::future::pending().await,
                false => control.or_interrupted(interrupts.as_ref()).await,
            }
        };
        let is_ctrl_c = tokio::time::timeout(interval, interrupted).await.ok();
        if is_ctrl_c == Some(true) {
            watch.progress.say(&format!("cancelling job '{}'; a second Ctrl-C stops waiting", graph.name));
        }
        if is_ctrl_c.is_some() || !cancelled && gave_up.is_some_and(|gave_up| gave_up()) {
            cancelled = true;
            if let Err(error) = watch.cancel() {
                break Err(error);
            }
        }
    };
    watch.progress.finish();
    outcome.and_then(|details| match control.is_satisfied() {
        true => Ok(summary::summarised(client, job, graph, &details)),
        false => ended(client, job, graph, &details, is_quiet),
    })
}

/// A job being watched.
struct Watch<'a> {
    client: &'a Client,
    job: String,
    graph: &'a JobGraph,
    progress: Progress,
    /// When the coordinators stopped responding.
    silent: Option<Instant>,
    /// Whether the wait for slots has been reported.
    waits: bool,
    /// The last reported status of pending workers.
    wanted: Option<WorkersOnDemand>,
    /// Time of the last reported restart.
    restarted_ms: u64,
    restarts: Restarts,
}

impl Watch<'_> {
    /// Polls the job's status; `None` if no coordinator is available.
    fn ask(&mut self) -> Result<Option<JobDetails>> {
        match self.client.job(&self.job) {
            Ok(details) => {
                if self.silent.take().is_some() {
                    self.progress.say("the cluster is reachable again");
                }
                self.say_what_it_waits_for(&details);
                self.say_what_went_wrong(&details);
                if self.progress.is_shown() && !has_ended(&details.state) {
                    let events = summary::source_records(self.client, &self.job, self.graph).unwrap_or(0);
                    let running = (details.tasks_in("RUNNING"), details.task_count());
                    self.progress.update_remote(&details.state, running, events);
                }
                Ok(Some(details))
            }
            Err(error) if error.is_transient() => self.wait_for_the_cluster(error).map(|()| None),
            Err(error) => Err(error.into_error().at(format!("job {}", self.job))),
        }
    }

    /// Reports the number of slots needed, once per wait, and any news about pending workers.
    fn say_what_it_waits_for(&mut self, details: &JobDetails) {
        let Some(wait) = details.slot_wait else {
            (self.waits, self.wanted) = (false, None);
            return;
        };
        if !std::mem::replace(&mut self.waits, true) {
            self.say_how_many_slots(wait);
        }
        if let Some(wanted) = &details.workers_on_demand {
            // Ignore the count, which changes with every worker that joins.
            let is_news = self.wanted.as_ref().is_none_or(|said| said.obstacle != wanted.obstacle);
            if is_news {
                self.progress.say(&wanted.to_string());
                self.wanted = Some(wanted.clone());
            }
        }
    }

    fn say_how_many_slots(&mut self, wait: SlotWaitDetails) {
        let needed = wait.slots_needed;
        match self.client.get::<Overview>("/overview") {
            Ok(Overview { slots_available, slots_total, .. }) => self.progress.say(&format!(
                "waiting for slots: the job needs {needed}, the cluster has {slots_available} free of {slots_total}"
            )),
            Err(_) => self.progress.say(&format!("waiting for slots: the job needs {needed}")),
        }
    }

    /// Reports each restart once, with its cause and restore point.
    fn say_what_went_wrong(&mut self, details: &JobDetails) {
        let restarted_ms = details.timestamps.get("RESTARTING").copied().unwrap_or(0);
        if restarted_ms > self.restarted_ms && !matches!(details.state.as_str(), "FAILING" | "FAILED") {
            // On failure, retry at the next poll.
            let Ok(history) = self.client.exceptions(&self.job) else { return };
            self.restarted_ms = restarted_ms;
            let failures = history.exception_history.entries.into_iter().map(|entry| Failure {
                at_ms: u64::try_from(entry.timestamp).unwrap_or(0),
                message: message_of(&entry).0.to_owned(),
            });
            let told = self.restarts.failed(failures);
            told.iter().for_each(|line| self.progress.say(line));
        }
        let is_deployed = details.tasks_in("CREATED") + details.tasks_in("SCHEDULED") == 0;
        if self.restarts.waits()
            && !matches!(details.state.as_str(), "RESTARTING" | "FAILING" | "FAILED")
            && is_deployed
        {
            let Ok(checkpoints) = self.client.checkpoints(&self.job) else { return };
            let restored = checkpoints.latest.restored.map(|restored| Restored {
                checkpoint: restored.id,
                folder: restored.external_path,
                at_ms: restored.restore_timestamp,
            });
            if let Some(line) = self.restarts.goes_on(restored) {
                self.progress.say(&line);
            }
        }
    }

    /// Jobs keep running without coordinators, so wait for one to respond.
    fn wait_for_the_cluster(&mut self, error: ClientError) -> Result<()> {
        let since = *self.silent.get_or_insert_with(|| {
            self.progress.say(&format!("waiting for the cluster: {error}"));
            Instant::now()
        });
        match since.elapsed() > SILENCE_MAX {
            true => Err(error.into_error().at(format!("gave up waiting for job {}", self.job))),
            false => Ok(()),
        }
    }

    fn cancel(&self) -> Result<()> {
        match self.client.cancel(&self.job) {
            Ok(()) => Ok(()),
            Err(error) => {
                // The job may have just ended; otherwise the user must learn that it is still running.
                match self.client.job(&self.job) {
                    Ok(details) if has_ended(&details.state) => Ok(()),
                    _ => Err(error
                        .into_error()
                        .at(format!("job {} could not be cancelled and may still be running", self.job))),
                }
            }
        }
    }
}

/// Converts the job's final state to the program's result.
fn ended(
    client: &Client,
    job: JobId,
    graph: &JobGraph,
    details: &JobDetails,
    is_quiet: bool,
) -> Result<JobResult> {
    match details.state.as_str() {
        "FINISHED" if is_quiet => Ok(summary::summarised(client, job, graph, details)),
        "FINISHED" => {
            let result = summary::summarised(client, job, graph, details);
            eprintln!("{result}");
            say_where_output_is(client, job);
            Ok(result)
        }
        "CANCELED" => {
            say_where_output_is(client, job);
            Err(Error::new(ErrorKind::Cancelled, format!("job '{}' was cancelled", graph.name)))
        }
        _ => {
            say_where_output_is(client, job);
            let failure = failure(client, &job.to_string());
            let retained = client.retained(&job.to_string()).unwrap_or_default();
            // If the snapshot itself caused the failure, the error already suggests another.
            if failure.kind() != ErrorKind::Snapshot
                && !is_quiet
                && let Some(newest) = retained.iter().find(|one| one.exists != Some(false))
            {
                eprintln!("{}", restarts::advice(&newest.external_path));
            }
            Err(failure.at(format!("job '{}' failed", graph.name)))
        }
    }
}

/// Prints the command that shows the job's output, if any, since it does not appear on this terminal.
fn say_where_output_is(client: &Client, job: JobId) {
    let id = job.to_string();
    // Best effort: the job has ended either way.
    let Ok(workers) = client.get::<Workers>("/taskmanagers") else { return };
    let has_output = |worker: &str| {
        let files = client.logs_on(worker, &id, Stream::Output).unwrap_or_default();
        files.iter().any(|file| file.size > 0)
    };
    if workers.taskmanagers.iter().take(ASKED_FOR_OUTPUT_MAX).any(|worker| has_output(&worker.id)) {
        let addresses = client.addresses().to_string();
        let named =
            std::env::var(COORDINATOR_VARIABLE).ok().and_then(|named| named.parse::<Addresses>().ok());
        let cluster = match named.is_some_and(|named| named.to_string() == addresses) {
            true => String::new(),
            false => format!("-m {addresses} "),
        };
        eprintln!("what it printed: flott logs {cluster}{id}");
    }
}

/// Why the job failed.
pub(crate) fn failure(client: &Client, job: &str) -> Error {
    // Programs build `ExceptionEntry` with literals, so it cannot get a field for the labels.
    let latest = match client.get::<serde_json::Value>(&format!("/jobs/{job}/exceptions")) {
        Ok(history) => history["exceptionHistory"]["entries"][0].clone(),
        Err(error) => return error.into_error().at("its failure cannot be read"),
    };
    let labels = serde_json::from_value(latest["failureLabels"].clone()).unwrap_or_default();
    let Ok(entry) = serde_json::from_value::<ExceptionEntry>(latest) else {
        return Error::internal("the cluster does not say why");
    };
    let (message, rest) = message_of(&entry);
    let error = Error::new(kind_of(&entry.exception_name), message.trim()).with_labels(labels);
    match rest.trim().is_empty() {
        true => error,
        false => error.with_backtrace(rest.trim_end()),
    }
}

/// Splits a failure into its first line and the rest. Strips the leading error kind, written as in a Java
/// stack trace.
fn message_of(entry: &ExceptionEntry) -> (&str, &str) {
    let (message, rest) = entry.stacktrace.split_once('\n').unwrap_or((&entry.stacktrace, ""));
    let without = message.strip_prefix(&entry.exception_name);
    (without.map_or(message, |message| message.trim_start_matches(": ")), rest)
}

/// Maps a class name from the REST API, such as `flott.UserCode`, to an error kind.
fn kind_of(class: &str) -> ErrorKind {
    let kinds = [
        ErrorKind::BadInput,
        ErrorKind::Configuration,
        ErrorKind::Graph,
        ErrorKind::Resources,
        ErrorKind::Io,
        ErrorKind::Cancelled,
        ErrorKind::Internal,
        ErrorKind::Snapshot,
    ];
    let name = class.rsplit('.').next().unwrap_or_default();
    let letters = |kind: &ErrorKind| kind.word().chars().filter(|c| c.is_alphabetic()).collect::<String>();
    kinds.into_iter().find(|kind| letters(kind).eq_ignore_ascii_case(name)).unwrap_or(ErrorKind::UserCode)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_keeps_its_kind_over_the_rest_api() {
        for (class, kind) in [
            ("flott.UserCode", ErrorKind::UserCode),
            ("flott.InputOutput", ErrorKind::Io),
            ("flott.InternalError", ErrorKind::Internal),
            ("flott.JobGraph", ErrorKind::Graph),
            ("java.lang.Exception", ErrorKind::UserCode),
        ] {
            assert_eq!(kind_of(class), kind, "{class}");
        }
    }
}
