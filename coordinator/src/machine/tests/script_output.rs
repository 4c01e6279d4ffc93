//! Prints effects, snapshots and counters as the scripts show them.

use std::fmt::Write as _;

use flott_schema::control::{CheckpointOrder, Placement, PrepareOrder};
use flott_schema::ids::{AttemptId, JobId, SlotId};
use flott_schema::snapshot::AfterBarrier;

use crate::machine::{CheckpointRecord, ClusterState, Effect, JobOutcome, JobRecord};

pub(super) fn print_effect(state: &ClusterState, effect: &Effect, out: &mut String) {
    let name = |job: JobId, attempt: &AttemptId| {
        let Some(job) = state.job(job) else { return format!("unknown/{}", attempt.task.subtask) };
        let vertex = job.graph().vertex(attempt.task.vertex).unwrap();
        let number = if attempt.attempt == 0 { String::new() } else { format!("#{}", attempt.attempt) };
        format!("{}/{}{number}", vertex.name, attempt.task.subtask)
    };
    let text = match effect {
        Effect::Deploy { worker, job, tasks, peers, restore, .. } => {
            let task = |Placement { attempt, slot: SlotId { index, .. } }: &Placement| {
                format!("{} in {index}", name(*job, attempt))
            };
            let tasks = tasks.iter().map(task).collect::<Vec<_>>().join(", ");
            let from = restore.as_ref().map_or_else(String::new, |restore| format!(", from {restore}"));
            format!("deploy j{} on w{}: {tasks}; {} peers{from}", job.0, worker.0, peers.len())
        }
        Effect::Cancel { worker, job, attempts } => {
            let tasks = attempts.iter().map(|attempt| name(*job, attempt)).collect::<Vec<_>>().join(", ");
            format!("cancel j{} on w{}: {tasks}", job.0, worker.0)
        }
        Effect::Prepare { worker, order: PrepareOrder { job, tasks, .. } } => {
            let tasks = tasks.iter().map(|task| name(*job, &task.attempt)).collect::<Vec<_>>().join(", ");
            format!("prepare j{} on w{} for {tasks}", job.0, worker.0)
        }
        Effect::Checkpoint { worker, order: CheckpointOrder { job, barrier, folder, attempts, .. } } => {
            let tasks = attempts.iter().map(|attempt| name(*job, attempt)).collect::<Vec<_>>().join(", ");
            let after = match barrier.after {
                AfterBarrier::GoOn => "",
                AfterBarrier::Suspend => ", then suspend",
                AfterBarrier::Drain => ", then drain",
            };
            let (id, kind) = (barrier.checkpoint, barrier.kind.word());
            format!("take j{} on w{}: {kind} {id} of {tasks} in {folder}{after}", job.0, worker.0)
        }
        Effect::CheckpointEnded { worker, job, checkpoint, completed, attempts } => {
            let tasks = attempts.iter().map(|attempt| name(*job, attempt)).collect::<Vec<_>>().join(", ");
            let fate = if *completed { "is complete" } else { "was given up" };
            format!("tell j{} on w{}: {checkpoint} {fate}, {tasks}", job.0, worker.0)
        }
        Effect::Release { worker, job } => format!("release j{} on w{}", job.0, worker.0),
        Effect::StartWorkers { workers } => {
            let workers = workers.iter().map(|one| format!("{} of {} slots", one.name, one.size.slots));
            format!("start {}", workers.collect::<Vec<_>>().join(", "))
        }
        Effect::ReleaseWorker { name } => format!("let {name} go"),
        Effect::StartSlotWait { job, wait } => format!("start slot wait {wait} of j{}", job.0),
        Effect::StartRestartDelay { job, number, delay_ms } => {
            format!("start restart delay {number} of j{}: {delay_ms} ms", job.0)
        }
        Effect::JobStateChanged { job, state, at_ms } => format!("j{} is {} at {at_ms}", job.0, state.word()),
        Effect::JobEnded { job, outcome } => match outcome {
            JobOutcome::Finished => format!("j{} ended: finished", job.0),
            JobOutcome::Canceled => format!("j{} ended: canceled", job.0),
            JobOutcome::Failed(failure) => {
                let error = failure.to_error();
                format!("j{} ended: failed ({}): {error}", job.0, error.kind().word())
            }
        },
    };
    writeln!(out, "  {text}").unwrap();
}

pub(super) fn print_snapshots(job: &JobRecord, out: &mut String) {
    let checkpoints = job.checkpoints();
    let ids = |records: Vec<&CheckpointRecord>| {
        let ids: Vec<String> = records.iter().map(|one| one.id.to_string()).collect();
        if ids.is_empty() { "none".to_string() } else { ids.join(" ") }
    };
    writeln!(
        out,
        "  j{}: {} completed, {} failed, {} restored; pending {}; retained {}; savepoints {}",
        job.id().0,
        checkpoints.completed(),
        checkpoints.failed(),
        checkpoints.restores(),
        ids(checkpoints.pending().collect()),
        ids(checkpoints.retained().collect()),
        ids(checkpoints.savepoints().collect()),
    )
    .unwrap();
    for operation in &checkpoints.operations {
        let result = match &operation.result {
            None => "under way".to_string(),
            Some(Ok(folder)) => format!("in {folder}"),
            Some(Err(reason)) => format!("failed: {reason}"),
        };
        writeln!(out, "  {:?} asked for at {}: {result}", operation.purpose, operation.at_ms).unwrap();
    }
}

/// The counters that increased, found by comparing `Debug` output.
pub(super) fn difference(before: crate::machine::Ignored, after: crate::machine::Ignored) -> String {
    let (before, after) = (format!("{before:?}"), format!("{after:?}"));
    let changed = before.split(", ").zip(after.split(", ")).filter(|(before, after)| before != after);
    let words = changed.map(|(_, after)| {
        let word = after.trim_start_matches("Ignored { ").split(':').next();
        word.expect("a counter has a name").replace('_', " ")
    });
    words.collect::<Vec<_>>().join(", ")
}
