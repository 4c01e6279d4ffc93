//! `flott info`: one job of a cluster.

use std::process::ExitCode;

use clap::Args;
use flott_dataflow::notices::printable;

use super::connection::Connection;
use super::table::{Table, bytes, counted, duration, time};
use crate::Result;
use crate::client::Client;
use crate::client::metrics::read_by_source;
use crate::client::snapshots::{CheckpointView, RetainedView};
use crate::client::views::{ExceptionEntry, JobDetails, count};

/// Shows a job: its vertices, their progress, and why it failed.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,

    /// The job id, or a prefix of it
    job: String,

    /// Prints the job as JSON, as returned by the REST API (/jobs/ID)
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "Examples:
  flott info 3f9a
  flott info 3f9a --json | jq '.vertices[] | {name, status}'";

/// Number of failures shown; the REST API has the rest.
const FAILURES_SHOWN: usize = 3;

impl Arguments {
    /// Prints the job.
    pub fn run(self) -> Result<ExitCode> {
        let client = self.connection.client()?;
        let id = client.find_job(&self.job)?.jid;
        if self.json {
            let mut details: serde_json::Value =
                client.get(&format!("/jobs/{id}")).map_err(|error| error.into_error())?;
            if details["state"] == "FAILED" {
                details["error"] = crate::error_json::to_json(&crate::submit::failure(&client, &id));
            }
            println!("{}", serde_json::to_string_pretty(&details)?);
            return Ok(ExitCode::SUCCESS);
        }
        let mut details = client.job(&id).map_err(|error| error.into_error())?;
        count_what_sources_read(&client, &mut details);
        let failures = client.exceptions(&id).map_err(|error| error.into_error())?.exception_history.entries;
        // Older coordinators lack this endpoint.
        let snapshots = client.retained(&id).ok();
        print!("{}", described(&details));
        print!("{}", suspects(&client.get(&format!("/jobs/{id}/figures")).unwrap_or_default()));
        print!(
            "{}",
            snapshots.map_or_else(String::new, |snapshots| retained(&details, &failures, &snapshots))
        );
        let checkpoints = client.checkpoints(&id).map_err(|error| error.into_error())?;
        print!("{}", failing(&checkpoints.history));
        print!("{}", failed(&failures));
        Ok(ExitCode::SUCCESS)
    }
}

/// The API counts only records from other tasks, not the external input of sources.
fn count_what_sources_read(client: &Client, job: &mut JobDetails) {
    for vertex in job.vertices.iter_mut().filter(|vertex| vertex.metrics.read_records == 0) {
        let first_operator = vertex.name.split(" -> ").next().unwrap_or_default();
        // An unavailable metric stays 0.
        let read = client.sums(&job.jid, &vertex.id, &[read_by_source(first_operator)]).unwrap_or_default();
        vertex.metrics.read_records = read.first().copied().unwrap_or(0);
    }
}

fn described(job: &JobDetails) -> String {
    let mut text = format!("job {}\n", job.jid);
    let mut line = |name: &str, value: String| text.push_str(&format!("  {name:<9} {value}\n"));
    line("name", job.name.clone());
    line("state", job.state.clone());
    line("type", job.job_type.clone());
    line("started", format!("{} UTC", time(job.start_time)));
    if job.end_time >= 0 {
        line("ended", format!("{} UTC", time(job.end_time)));
    }
    line("duration", duration(job.duration));
    line("tasks", running(job.tasks_in("RUNNING"), job.tasks_in("FINISHED"), job.task_count()));
    if let Some(wait) = &job.slot_wait {
        let why = job.workers_on_demand.as_ref().map(ToString::to_string);
        let why = why.unwrap_or_else(|| "see flott cluster status".into());
        line("waits", format!("for {}; {why}", counted(wait.slots_needed, "slot")));
    }
    let mut table = Table::new(
        &["vertex", "state", "tasks", "records in", "records out", "bytes in", "bytes out", "busy"],
        &[3, 4, 5, 6, 7],
    );
    for vertex in &job.vertices {
        let metrics = &vertex.metrics;
        table.row([
            vertex.name.clone(),
            vertex.status.clone(),
            running(
                count(&vertex.tasks, "RUNNING"),
                count(&vertex.tasks, "FINISHED"),
                u64::from(vertex.parallelism),
            ),
            metrics.read_records.to_string(),
            metrics.write_records.to_string(),
            bytes(metrics.read_bytes),
            bytes(metrics.write_bytes),
            duration(metrics.accumulated_busy_time as i64),
        ]);
    }
    format!("{text}\n{table}")
}

/// The source that holds the watermark back, and the most frequent keys.
fn suspects(figures: &serde_json::Value) -> String {
    let (holder, mut text) = (&figures["watermark-holder"], String::new());
    if let (Some(name), Some(subtask)) = (holder["name"].as_str(), holder["subtask"].as_u64()) {
        let own = holder["watermark"]
            .as_i64()
            .map_or("has none yet".into(), |at| format!("is at {} UTC", time(at)));
        let highest = holder["highest"].as_i64().filter(|highest| holder["watermark"] != *highest);
        let others = highest.map_or_else(String::new, |at| format!("; another is at {} UTC", time(at)));
        text += &match holder["highest"].is_null() {
            true => format!("\n{name} has no watermark yet, which matters only for event time\n"),
            false => format!("\nthe watermark waits for subtask {subtask} of {name}, which {own}{others}\n"),
        };
    }
    let share = |key: &serde_json::Value| {
        format!("{} ({} %)", printable(key["key"].as_str().unwrap_or_default()), key["percent"])
    };
    if let Some(keys) = figures["frequent-keys"].as_array() {
        text += &format!("\nfrequent keys: {}\n", Vec::from_iter(keys.iter().map(share)).join(", "));
    }
    text
}

/// Formats the number of running tasks. Finished tasks do not count as missing.
pub fn running(running: u64, finished: u64, total: u64) -> String {
    match (finished, total.saturating_sub(running + finished)) {
        (0, _) => format!("{running} of {total} running"),
        (finished, 0) => format!("{running} running, {finished} finished"),
        (finished, _) => format!("{running} of {total} running, {finished} finished"),
    }
}

/// The snapshots that the job can recover or be resubmitted from.
fn retained(job: &JobDetails, failures: &[ExceptionEntry], snapshots: &[RetainedView]) -> String {
    let mut text = String::new();
    if !snapshots.is_empty() {
        text.push_str("\nsnapshots\n");
    }
    for one in snapshots {
        let kind = if one.is_savepoint { "savepoint" } else { "checkpoint" };
        let gone = if one.exists == Some(false) { ", gone" } else { "" };
        let (at, size) = (time(one.trigger_timestamp), bytes(one.state_size));
        text.push_str(&format!("  {} {kind}, {at} UTC, {size}{gone}: {}\n", one.id, one.external_path));
    }
    // If the snapshot itself caused the failure, the error already suggests another.
    let is_damaged = failures.first().is_some_and(|failure| failure.exception_name == "flott.Snapshot");
    if job.state == "FAILED" && !is_damaged {
        match snapshots.iter().find(|one| one.exists != Some(false)) {
            Some(newest) => text.push_str(&format!(
                "\nto resume from its newest snapshot: flott run -s {0} PROGRAM [ARGUMENTS]\nor, for SQL: flott sql -s {0} -f SCRIPT\n",
                newest.external_path
            )),
            None => text.push_str(
                "\nno snapshot of it is left; with execution.checkpointing.interval, a job that fails keeps its last checkpoint\n",
            ),
        }
    }
    text
}

/// Describes the job's checkpoint failures, if the latest ones failed.
fn failing(history: &[CheckpointView]) -> String {
    let ended = history.iter().filter(|one| one.status != "IN_PROGRESS");
    let failed: Vec<_> = ended.take_while(|one| one.status == "FAILED").collect();
    let Some(newest) = failed.first() else { return String::new() };
    let kind = if newest.is_savepoint { "savepoint" } else { "checkpoint" };
    let reason = newest.failure_message.as_deref().unwrap_or("no reason is known");
    let before = match failed.len() - 1 {
        0 => String::new(),
        before => format!(", and {before} before it"),
    };
    format!("\n{kind} {} failed{before}: {reason}\n", newest.id)
}

fn failed(failures: &[ExceptionEntry]) -> String {
    let mut text = String::new();
    for failure in failures.iter().take(FAILURES_SHOWN) {
        let task = failure.task_name.as_deref().unwrap_or("the job");
        let lines: Vec<&str> = failure.stacktrace.trim_end().lines().collect();
        text.push_str(&format!("\nfailure at {} UTC in {task}\n", time(failure.timestamp)));
        text.extend(lines.iter().map(|line| format!("  {line}\n")));
    }
    if failures.len() > FAILURES_SHOWN {
        text.push_str(&format!("\nand {} earlier failures\n", failures.len() - FAILURES_SHOWN));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ended(id: u64, status: &str) -> CheckpointView {
        let failure_message = (status == "FAILED").then(|| format!("disk {id} is full"));
        CheckpointView { id, status: status.to_string(), failure_message, ..CheckpointView::default() }
    }

    #[test]
    fn a_task_that_has_finished_is_not_missing() {
        assert_eq!(running(9, 0, 9), "9 of 9 running");
        assert_eq!(running(8, 0, 9), "8 of 9 running");
        assert_eq!(running(8, 1, 9), "8 running, 1 finished");
        assert_eq!(running(7, 1, 9), "7 of 9 running, 1 finished");
    }

    #[test]
    fn checkpoints_that_failed_since_the_last_complete_one_are_told() {
        let history = [
            ended(5, "IN_PROGRESS"),
            ended(4, "FAILED"),
            ended(3, "FAILED"),
            ended(2, "COMPLETED"),
            ended(1, "FAILED"),
        ];
        assert_eq!(failing(&history), "\ncheckpoint 4 failed, and 1 before it: disk 4 is full\n");
        assert_eq!(failing(&history[3..]), "");
    }
}
