//! Reconciles the tasks that a reconnected worker runs with those it should run.
//!
//! Orders may have been lost while the worker was disconnected, as may the effects of events that an earlier
//! leader committed. Its reports are not lost: it resends unacknowledged ones.

use std::collections::{BTreeMap, BTreeSet};

use flott_schema::control::{RunningTask, TaskState};
use flott_schema::ids::{AttemptId, JobId, WorkerId};

use super::event::Effect;
use super::job::JobRecord;
use super::lifecycle::Losses;
use super::step::Step;
use super::task::{Report, TaskRecord, judge};

/// Maximum releases resent for jobs that ended before the worker lost its connection or leader. No more than
/// its queue accepts at once.
const RELEASES_REPEATED_MAX: usize = 64;

/// A worker's reported attempts for one job.
type Attempts = BTreeMap<AttemptId, TaskState>;

impl Step<'_> {
    pub(super) fn welcome_back(&mut self, worker: WorkerId, tasks: Vec<RunningTask>) {
        if !self.state.slots.workers().contains_key(&worker) {
            self.state.ignored.unknown_worker += 1;
            return;
        }
        let mut said: BTreeMap<JobId, Attempts> = BTreeMap::new();
        for task in tasks {
            said.entry(task.job).or_default().insert(task.attempt, task.state);
        }
        for (job, attempts) in &said {
            self.stop_strangers(worker, *job, attempts);
        }
        self.release_again(worker, &said);
        for job in self.state.open.clone() {
            if self.state.jobs[&job].workers.contains(&worker) {
                self.compare(worker, job, said.get(&job).unwrap_or(&Attempts::new()));
            }
        }
    }

    /// Resends releases of recently ended jobs: the order may have been lost with the connection or leader,
    /// and the worker need not list jobs without running tasks.
    fn release_again(&mut self, worker: WorkerId, said: &BTreeMap<JobId, Attempts>) {
        for job in self.state.ended.iter().rev().take(RELEASES_REPEATED_MAX) {
            if self.state.jobs[job].workers.contains(&worker) && !said.contains_key(job) {
                self.effects.push(Effect::Release { worker, job: *job });
            }
        }
    }

    /// Stops attempts that the worker should not be running, and releases ended jobs.
    fn stop_strangers(&mut self, worker: WorkerId, job: JobId, said: &Attempts) {
        let record = self.state.jobs.get_mut(&job).filter(|record| !record.state.is_terminal());
        let wanted = |attempt: &AttemptId| {
            let task = record.as_ref().and_then(|record| record.task(attempt.task));
            task.is_some_and(|task| {
                task.attempt == *attempt && task.is_on(worker) && !task.state.is_terminal()
            })
        };
        let live = said.iter().filter(|(_, state)| !state.is_terminal()).map(|(attempt, _)| *attempt);
        let strangers: Vec<AttemptId> = live.filter(|attempt| !wanted(attempt)).collect();
        if !strangers.is_empty() {
            self.effects.push(Effect::Cancel { worker, job, attempts: strangers });
        }
        match record {
            // The worker holds resources for the job and is notified when it ends.
            Some(record) => {
                record.workers.insert(worker);
            }
            None => self.effects.push(Effect::Release { worker, job }),
        }
    }

    /// Adopts the reported states, and ends or redeploys tasks that the worker does not run.
    fn compare(&mut self, worker: WorkerId, job: JobId, said: &Attempts) {
        let at_ms = self.state.now_ms;
        let record = self.state.jobs.get_mut(&job).expect("open jobs are known");
        let tasks = record.vertices.iter().flat_map(|vertex| &vertex.tasks);
        let placed: Vec<&TaskRecord> = tasks.filter(|task| task.is_on(worker)).collect();
        let agrees = |task: &&TaskRecord| {
            task.state == TaskState::Running && said.get(&task.attempt) == Some(&task.state)
        };
        let is_unchanged = placed.len() == said.len() && placed.iter().all(agrees);
        let placed: Vec<AttemptId> = placed.into_iter().map(TaskRecord::attempt).collect();
        // The usual case after a change of leader. What follows walks all tasks of the job several times.
        if is_unchanged {
            self.touch(job, false);
            return self.end_missed(worker, job, &placed);
        }
        let mut losses = Losses::default();
        let finished =
            |record: &JobRecord| record.vertices.iter().filter(|vertex| vertex.is_finished()).count();
        let finished_before = finished(record);

        let mut gone = BTreeSet::new();
        for (attempt, told) in said {
            let position = record.positions.get(&attempt.task.vertex).copied();
            let Some((position, task)) = position.zip(record.task(attempt.task)) else { continue };
            if task.attempt != *attempt {
                continue;
            }
            // A failure or unrequested end is a loss, see below; known or impossible states need no action.
            let vertex = &mut record.vertices[position];
            let subtask = attempt.task.subtask as usize;
            match judge(vertex.tasks[subtask].state, *told) {
                Report::Enter(next) if next != TaskState::Failed => vertex.enter(subtask, next, at_ms),
                Report::ResultLost if !vertex.tasks[subtask].result_lost => {
                    vertex.tasks[subtask].result_lost = true;
                    gone.insert(*attempt);
                }
                _ => {}
            }
        }
        record.end_tasks(at_ms, &mut losses, |task| {
            how_it_ended(task, worker, said.get(&task.attempt).copied())
        });
        let message = format!(
            "worker {} came back without the finished result of this task, which a later stage has yet to read",
            worker.0
        );
        record.miss_results(at_ms, &mut losses, &message, |task| gone.contains(&task.attempt));
        self.replan |= finished(record) > finished_before;
        self.take_losses(job, losses);

        // Tasks cancelled while deploying never reached the worker, so nothing else would report their end.
        if let Some(record) = self.state.jobs.get_mut(&job) {
            record.end_tasks(at_ms, &mut Losses::default(), |task| {
                let never_there = task.state == TaskState::Canceling && !said.contains_key(&task.attempt);
                (never_there && task.is_on(worker)).then(|| (TaskState::Canceled, String::new()))
            });
            self.settle(job);
        }
        self.order_again(worker, job, said);
        self.end_missed(worker, job, &placed);
    }

    /// Resends pending deploy and cancel orders that may have been lost.
    fn order_again(&mut self, worker: WorkerId, job: JobId, said: &Attempts) {
        let Some(record) = self.state.jobs.get(&job) else { return };
        let (mut start, mut stop) = (BTreeSet::new(), Vec::new());
        for task in record.vertices.iter().flat_map(|vertex| &vertex.tasks) {
            if !task.is_on(worker) {
                continue;
            }
            match task.state {
                TaskState::Deploying if !said.contains_key(&task.attempt) => {
                    start.insert(task.attempt);
                }
                TaskState::Canceling => stop.push(task.attempt),
                _ => {}
            }
        }
        // Skip tasks that this event has already sent.
        let sent = self.effects.iter().flat_map(|effect| match effect {
            Effect::Deploy { worker: to, job: of, tasks, .. } if (*to, *of) == (worker, job) => {
                tasks.iter().map(|task| task.attempt).collect()
            }
            Effect::Cancel { worker: to, job: of, attempts } if (*to, *of) == (worker, job) => {
                attempts.clone()
            }
            _ => Vec::new(),
        });
        let sent: BTreeSet<AttemptId> = sent.collect();
        start.retain(|attempt| !sent.contains(attempt));
        stop.retain(|attempt| !sent.contains(attempt));
        if !start.is_empty() {
            self.deploy(job, |_, task| start.contains(&task.attempt));
        }
        if !stop.is_empty() {
            self.effects.push(Effect::Cancel { worker, job, attempts: stop });
        }
    }
}

/// The end state of a task that its worker does not run or reports as failed; `None` if the task is live, may
/// be redeployed, or is on another worker.
fn how_it_ended(task: &TaskRecord, worker: WorkerId, said: Option<TaskState>) -> Option<(TaskState, String)> {
    if !task.is_on(worker) {
        return None;
    }
    let failed = |message: String| Some((TaskState::Failed, message));
    match (said, task.state) {
        (None, TaskState::Canceling) => Some((TaskState::Canceled, String::new())),
        // The order may have been lost.
        (None, TaskState::Deploying) => None,
        (None, _) => failed(format!("worker {} came back without this task", worker.0)),
        (Some(TaskState::Failed), _) => failed(format!("the task failed while worker {} was away", worker.0)),
        (Some(TaskState::Canceled), _) => {
            failed("the task was cancelled though nobody asked for it".to_string())
        }
        (Some(_), _) => None,
    }
}
