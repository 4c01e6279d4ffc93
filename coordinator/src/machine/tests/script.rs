//! Runs the scripts in `testdata/`, which list each event's effects and resulting state. `UPDATE=1` rewrites
//! them.
//!
//! Before the first event, `graph NAME streaming|batch: VERTEX PARALLELISM, ...; EDGE, ...` defines graphs,
//! and `restart NAME none | fixed ATTEMPTS DELAY | rate MAX INTERVAL DELAY | exponential INITIAL MAX
//! MULTIPLIER RESET ATTEMPTS [all]
//! [overlap]` restart strategies; `overlap` allows two concurrent snapshots. Events: `> register w1
//! SLOTS`, `> lost w1`, `> submit j1 GRAPH [STRATEGY]`, `> task j1 VERTEX/SUBTASK[#ATTEMPT] STATE
//! [CAUSE]` (the current attempt by default; a cause prefix of `configuration:`, `graph:` or `resources:` sets the error kind, and `damaged:` blames the restored snapshot), `>
//! all j1 VERTEX STATE` (one report per subtask), `> cancel j1`, `> expire j1 [NUMBER]`, `> delay j1
//! [NUMBER]`. Each event takes 10 ms. `> returned w1 [j1 VERTEX/SUBTASK[#ATTEMPT] STATE,
//! ...]` reconnects a worker with these tasks; `> checkpoint j1`, `> savepoint j1 FOLDER`, `> stop j1
//! FOLDER`, `> drain j1 FOLDER`, `> save_and_cancel j1 FOLDER`, `> rescale j1 VERTEX=N
//! ...` request snapshots, each with its own operation number; `> complete j1 ID`, `> fail j1 ID [counts]
//! REASON`, `> last j1 VERTEX/SUBTASK`, `> dispose FOLDER`. `workers SLOTS [max N] [min N] [spare N]` before
//! the first event starts workers on demand, evaluated after each event.
//! `> launch N started | waiting | refused | hopeless | lost REASON` is the launcher's report on the Nth
//! requested worker, `> arrive N w1` its registration, and `> look` applies no event. `> pass MS` advances
//! time. `> snapshots j1` and `> times j1` are queries, not events. Only the lines below an event are output.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::sync::Arc;

use flott_schema::control::{RunningTask, TaskFailure, TaskState};
use flott_schema::error::ErrorKind;
use flott_schema::graph::{ExecutionMode, JobGraph};
use flott_schema::ids::{AttemptId, JobId, OperatorId, TaskId, WorkerId};
use flott_schema::job::{CheckpointSettings, JobSettings, JobSpec, RestartStrategy};
use flott_schema::snapshot::{Alignment, SavepointFormat, SnapshotKind};
use flott_schema::stats::WorkerProfile;

use super::script_output::{difference, print_effect, print_snapshots};
use super::simulation::last_of;
use super::{graph, offering};
use crate::machine::{
    CheckpointRequest, CheckpointStats, ClusterState, Demand, DemandPolicy, Event, JobRecord, JobState,
    Launch, LaunchReport, Limits, OperationId, Purpose, apply, check_invariants,
};

#[test]
fn scripts_lead_to_what_they_say() {
    let folder = Path::new(flott_testing::crate_folder()).join("testdata");
    let mut paths: Vec<_> =
        std::fs::read_dir(&folder).expect("testdata is there").map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "txt"));
    paths.sort();
    assert!(!paths.is_empty(), "no scripts in {}", folder.display());
    let mut failed = Vec::new();
    for path in paths {
        let script = std::fs::read_to_string(&path).unwrap();
        let played = Player::default().play(&script);
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&path, &played).unwrap();
        } else if played != script {
            let line = played.lines().zip(script.lines()).position(|(is, was)| is != was);
            let line = line.unwrap_or(played.lines().count().min(script.lines().count()));
            failed.push(format!(
                "{}, line {}:\n  expected: {}\n  played:   {}",
                path.file_name().unwrap().display(),
                line + 1,
                script.lines().nth(line).unwrap_or("(end)"),
                played.lines().nth(line).unwrap_or("(end)"),
            ));
        }
    }
    assert!(failed.is_empty(), "{}\nUPDATE=1 rewrites the scripts", failed.join("\n"));
}

struct Player {
    graphs: BTreeMap<String, JobGraph>,
    strategies: BTreeMap<String, JobSettings>,
    state: ClusterState,
    now_ms: u64,
    demand: Option<Demand>,
}

impl Default for Player {
    fn default() -> Self {
        Player {
            graphs: BTreeMap::new(),
            strategies: BTreeMap::new(),
            state: ClusterState::new(Limits { ended_jobs_max: 3, exceptions_max: 2 }),
            now_ms: 0,
            demand: None,
        }
    }
}

impl Player {
    fn play(mut self, script: &str) -> String {
        let mut played = String::new();
        let mut in_output = false;
        for line in script.lines() {
            let Some(command) = line.strip_prefix("> ") else {
                if let Some(text) = line.strip_prefix("graph ") {
                    self.define(text);
                }
                if let Some(text) = line.strip_prefix("workers ") {
                    self.demand = Some(Demand::new(policy(text)));
                }
                if let Some(text) = line.strip_prefix("restart ") {
                    self.define_strategy(text);
                }
                if in_output && line.starts_with('#') {
                    in_output = false;
                    played.push('\n');
                }
                if !in_output {
                    played += line;
                    played.push('\n');
                }
                continue;
            };
            if in_output {
                played.push('\n');
            }
            in_output = true;
            writeln!(played, "> {command}").unwrap();
            let words: Vec<&str> = command.split_whitespace().collect();
            if words[0] == "times" {
                self.print_times(self.state.job(job(words[1])).expect("the job is known"), &mut played);
                continue;
            }
            if words[0] == "snapshots" {
                print_snapshots(self.state.job(job(words[1])).expect("the job is known"), &mut played);
                continue;
            }
            if words[0] == "pass" {
                self.now_ms += words[1].parse::<u64>().unwrap();
                continue;
            }
            self.now_ms += 10;
            let before = self.state.clone();
            for event in self.events(&words) {
                for effect in apply(&mut self.state, event) {
                    print_effect(&self.state, &effect, &mut played);
                }
                check_invariants(&self.state).unwrap();
            }
            self.decide(&mut played);
            if self.state.ignored() != before.ignored() {
                let counters = difference(before.ignored(), self.state.ignored());
                writeln!(played, "  ignored: {counters}").unwrap();
            }
            self.print_state(&before, &mut played);
        }
        played
    }

    /// Applies worker demand decisions until none is left.
    fn decide(&mut self, played: &mut String) {
        let Some(mut demand) = self.demand.take() else { return };
        for round in 0.. {
            let events = demand.decide(&self.state, self.now_ms);
            if events.is_empty() {
                break;
            }
            assert!(round < 10, "no end of decisions: {events:?}");
            for event in events {
                for effect in apply(&mut self.state, event) {
                    print_effect(&self.state, &effect, played);
                }
                check_invariants(&self.state).unwrap();
            }
        }
        self.demand = Some(demand);
    }

    fn define(&mut self, text: &str) {
        let (head, body) = text.split_once(':').expect("a graph has a body");
        let (name, mode) = head.split_once(' ').expect("a graph has a name and a mode");
        let mode = match mode.trim() {
            "streaming" => ExecutionMode::Streaming,
            "batch" => ExecutionMode::Batch,
            other => panic!("no mode: {other}"),
        };
        let (vertices, edges) = body.split_once(';').unwrap_or((body, ""));
        let vertices: Vec<(&str, u32)> = vertices
            .split(',')
            .map(|vertex| vertex.trim().split_once(' ').expect("a vertex has a parallelism"))
            .map(|(vertex, parallelism)| (vertex, parallelism.trim().parse().unwrap()))
            .collect();
        let edges: Vec<&str> = edges.split(',').map(str::trim).filter(|edge| !edge.is_empty()).collect();
        self.graphs.insert(name.to_string(), graph::build(name, mode, &vertices, &edges));
    }

    fn define_strategy(&mut self, text: &str) {
        let words: Vec<&str> = text.split_whitespace().collect();
        let number = |index: usize| words[index].parse::<u64>().unwrap();
        let restart = match words[1] {
            "none" => RestartStrategy::None,
            "fixed" => RestartStrategy::FixedDelay { attempts: number(2) as u32, delay_ms: number(3) },
            "rate" => RestartStrategy::FailureRate {
                failures_max: number(2) as u32,
                interval_ms: number(3),
                delay_ms: number(4),
            },
            "exponential" => RestartStrategy::ExponentialDelay {
                initial_ms: number(2),
                max_ms: number(3),
                multiplier_milli: number(4) as u32 * 1_000,
                jitter_milli: 0,
                reset_ms: number(5),
                attempts: number(6) as u32,
            },
            other => panic!("no strategy: {other}"),
        };
        let restart_all = words.contains(&"all");
        let checkpoints = CheckpointSettings {
            num_retained: 2,
            tolerable_failures: 1,
            max_concurrent: if words.contains(&"overlap") { 2 } else { 1 },
            ..CheckpointSettings::default()
        };
        let settings = JobSettings { restart, restart_all, checkpoints, ..JobSettings::default() };
        self.strategies.insert(words[0].to_string(), settings);
    }

    fn events(&self, words: &[&str]) -> Vec<Event> {
        let at_ms = self.now_ms;
        let one = match words {
            ["register", w, slots] => Event::WorkerRegistered {
                worker: worker(w),
                profile: offering(slots.parse().unwrap()),
                at_ms,
            },
            ["look"] => return Vec::new(),
            ["arrive", number, w] => {
                let request = self.asked(number).request();
                let name = request.name.clone();
                let profile = WorkerProfile { name, ..offering(request.size.slots) };
                Event::WorkerRegistered { worker: worker(w), profile, at_ms }
            }
            ["launch", number, what, reason @ ..] => {
                let name = self.asked(number).request().name.clone();
                let reason = reason.join(" ");
                let report = match *what {
                    "started" => LaunchReport::Started { name, id: format!("process {number}") },
                    "waiting" => LaunchReport::Waiting { name, reason },
                    "lost" => LaunchReport::Lost { name, reason },
                    "refused" | "hopeless" => {
                        LaunchReport::Refused { name, reason, for_good: *what == "hopeless" }
                    }
                    other => panic!("no report: {other}"),
                };
                Event::LaunchReported { report, at_ms }
            }
            ["lost", w] => Event::WorkerLost { worker: worker(w), at_ms },
            ["returned", w, tasks @ ..] => {
                let tasks = tasks.join(" ");
                let tasks = tasks.split(',').map(str::trim).filter(|task| !task.is_empty());
                let tasks = tasks.map(|task| self.running_task(task)).collect();
                Event::WorkerReturned { worker: worker(w), tasks, at_ms }
            }
            ["submit", j, name, strategy @ ..] => {
                let settings = strategy.first().map(|name| self.strategies[*name].clone());
                let graph = Arc::new(self.graphs[*name].clone());
                let spec = JobSpec { settings: settings.unwrap_or_default(), ..JobSpec::embedded(graph) };
                let spec = Arc::new(spec);
                Event::JobSubmitted { job: job(j), spec, at_ms }
            }
            ["task", j, task, state, cause @ ..] => {
                let (task, number) = task.split_once('#').map_or((*task, None), |(task, n)| (task, Some(n)));
                let (vertex, subtask) = task.split_once('/').expect("a task has an index");
                let number = number.map(|number| number.parse().unwrap());
                self.report(job(j), vertex, subtask.parse().unwrap(), number, state, cause)
            }
            ["all", j, vertex, state] => {
                let parallelism = self.state.job(job(j)).expect("the job is known");
                let parallelism =
                    parallelism.graph().vertex(OperatorId::of_uid(vertex).into()).unwrap().parallelism;
                return (0..parallelism)
                    .map(|subtask| self.report(job(j), vertex, subtask, None, state, &[]))
                    .collect();
            }
            ["checkpoint", j] => self.request(job(j), Purpose::GoOn, None),
            ["savepoint", j, folder] => self.request(job(j), Purpose::GoOn, Some(folder)),
            ["stop", j, folder] => self.request(job(j), Purpose::Stop, Some(folder)),
            ["drain", j, folder] => self.request(job(j), Purpose::Drain, Some(folder)),
            ["save_and_cancel", j, folder] => self.request(job(j), Purpose::Cancel, Some(folder)),
            ["rescale", j, vertices @ ..] => {
                let mut event = self.request(job(j), Purpose::Rescale, None);
                let Event::CheckpointRequested { request, .. } = &mut event else { unreachable!() };
                request.parallelism = vertices
                    .iter()
                    .map(|text| text.split_once('=').expect("a vertex has a parallelism"))
                    .map(|(vertex, number)| (OperatorId::of_uid(vertex).into(), number.parse().unwrap()))
                    .collect();
                event
            }
            ["complete", j, id] => {
                let stats = CheckpointStats::default();
                Event::CheckpointCompleted { job: job(j), checkpoint: id.parse().unwrap(), stats, at_ms }
            }
            ["fail", j, id, reason @ ..] => Event::CheckpointFailed {
                job: job(j),
                checkpoint: id.parse().unwrap(),
                reason: reason.join(" "),
                counts: reason.first() == Some(&"counts"),
                stats: CheckpointStats::default(),
                at_ms,
            },
            ["last", j, task] => match self.report(
                job(j),
                task.split_once('/').unwrap().0,
                task.split_once('/').unwrap().1.parse().unwrap(),
                None,
                "RUNNING",
                &[],
            ) {
                Event::TaskStateChanged { job, attempt, .. } => {
                    Event::LastSnapshot { job, attempt, snapshot: last_of(attempt), at_ms }
                }
                other => panic!("no report: {other:?}"),
            },
            ["dispose", folder] => Event::SavepointDisposed { folder: folder.to_string(), at_ms },
            ["cancel", j] => Event::CancelRequested { job: job(j), at_ms },
            ["expire", j] => {
                let wait = self.state.job(job(j)).and_then(JobRecord::slot_wait).expect("a wait in course");
                Event::SlotWaitExpired { job: job(j), wait: wait.number, at_ms }
            }
            ["delay", j] => {
                let restart = self.state.job(job(j)).and_then(JobRecord::pending_restart);
                let number = restart.expect("a restart on its way").number;
                Event::RestartDelayExpired { job: job(j), number, at_ms }
            }
            ["delay", j, number] => {
                Event::RestartDelayExpired { job: job(j), number: number.parse().unwrap(), at_ms }
            }
            ["expire", j, wait] => Event::SlotWaitExpired { job: job(j), wait: wait.parse().unwrap(), at_ms },
            _ => panic!("no event: {words:?}"),
        };
        vec![one]
    }

    /// The Nth requested worker.
    fn asked(&self, number: &str) -> &Launch {
        let name = format!("launched-{number}-");
        let mut open = self.state.launches().open();
        open.find(|launch| launch.request().name.starts_with(&name))
            .expect("it was asked for, and has not ended")
    }

    fn request(&self, job: JobId, purpose: Purpose, folder: Option<&str>) -> Event {
        let request = CheckpointRequest {
            kind: match folder {
                Some(_) => SnapshotKind::Savepoint(SavepointFormat::Canonical),
                None => SnapshotKind::Checkpoint,
            },
            purpose,
            alignment: Alignment::Aligned,
            folder: folder.map_or_else(|| format!("/checkpoints/j{}", job.0), str::to_string),
            operation: Some(OperationId(self.now_ms.into())),
            parallelism: BTreeMap::new(),
        };
        Event::CheckpointRequested { job, request, at_ms: self.now_ms }
    }

    fn report(
        &self,
        job: JobId,
        vertex: &str,
        subtask: u32,
        attempt: Option<u32>,
        state: &str,
        cause: &[&str],
    ) -> Event {
        let vertex_id = OperatorId::of_uid(vertex).into();
        let parallelism = self.state.job(job).and_then(|job| job.graph().vertex(vertex_id));
        let parallelism = parallelism.map_or(0, |vertex| vertex.parallelism);
        let state = TaskState::ALL
            .into_iter()
            .find(|known| known.word() == state)
            .unwrap_or_else(|| panic!("no task state: {state}"));
        let failure = TaskFailure {
            // The first word may set the kind: errors that need a manual fix are not retried.
            kind: match cause.first().copied() {
                Some("damaged:") => ErrorKind::Snapshot,
                Some("configuration:") => ErrorKind::Configuration,
                Some("graph:") => ErrorKind::Graph,
                Some("resources:") => ErrorKind::Resources,
                _ => ErrorKind::UserCode,
            },
            vertex: vertex.to_string(),
            subtask,
            parallelism,
            message: cause.join(" "),
            backtrace: None,
            labels: Default::default(),
        };
        let task = TaskId { vertex: vertex_id, subtask };
        let current = self.state.job(job).and_then(|job| job.task(task)).map(|task| task.attempt());
        let current = current.unwrap_or(AttemptId { task, job_epoch: 0, attempt: 0 });
        Event::TaskStateChanged {
            job,
            attempt: AttemptId { attempt: attempt.unwrap_or(current.attempt), ..current },
            state,
            failure: (!cause.is_empty()).then_some(failure),
            at_ms: self.now_ms,
        }
    }

    fn running_task(&self, text: &str) -> RunningTask {
        let words: Vec<&str> = text.split_whitespace().collect();
        match &self.events(&["task", words[0], words[1], words[2]])[..] {
            [Event::TaskStateChanged { job, attempt, state, .. }] => {
                RunningTask { job: *job, attempt: *attempt, state: *state }
            }
            other => panic!("no task: {other:?}"),
        }
    }

    /// Prints open and just-ended jobs, and all slots.
    fn print_state(&self, before: &ClusterState, out: &mut String) {
        for forgotten in before.jobs().filter(|job| self.state.job(job.id()).is_none()) {
            writeln!(out, "  j{} forgotten", forgotten.id().0).unwrap();
        }
        let same = |job: &JobRecord| before.job(job.id()) == Some(job);
        for job in self.state.jobs().filter(|job| !job.state().is_terminal() || !same(job)) {
            write!(out, "  j{} {}", job.id().0, job.state().word()).unwrap();
            if job.restarts() > 0 {
                write!(out, ", {} restarts", job.restarts()).unwrap();
            }
            if let Some(wait) = job.slot_wait() {
                write!(out, ", waits for {} slots", wait.needed).unwrap();
            }
            for (vertex, record) in job.graph().vertices.iter().zip(job.vertices()) {
                let states = record.tasks().iter().map(|task| task.state().word()).collect::<Vec<_>>();
                let same = states.iter().all(|state| *state == states[0]);
                let states = if same { states[0].to_string() } else { states.join(" ") };
                write!(out, "; {} {states}", vertex.name).unwrap();
            }
            out.push('\n');
        }
        for (worker, record) in self.state.workers() {
            let owners = record.owners().iter().map(|owner| match owner {
                Some(owner) if self.state.job(owner.job).unwrap().graph().mode == ExecutionMode::Batch => {
                    format!("j{}.{}", owner.job.0, owner.region)
                }
                Some(owner) => format!("j{}", owner.job.0),
                None => "-".to_string(),
            });
            let draining = if record.is_draining() { " (draining)" } else { "" };
            writeln!(out, "  w{}: {}{draining}", worker.0, owners.collect::<Vec<_>>().join(" ")).unwrap();
        }
        if self.state.launches().pending() > 0 {
            writeln!(out, "  {} workers are to come", self.state.launches().pending()).unwrap();
        }
        if let Some(obstacle) = self.state.launches().obstacle() {
            writeln!(out, "  {obstacle}").unwrap();
        }
    }

    fn print_times(&self, job: &JobRecord, out: &mut String) {
        let times: Vec<String> = JobState::ALL
            .iter()
            .filter_map(|state| Some(format!("{} {}", state.word(), job.entered_ms(*state)?)))
            .collect();
        writeln!(out, "  j{}: {}", job.id().0, times.join(", ")).unwrap();
        for (vertex, record) in job.graph().vertices.iter().zip(job.vertices()) {
            for (subtask, task) in record.tasks().iter().enumerate() {
                let times: Vec<String> = TaskState::ALL
                    .iter()
                    .filter_map(|state| Some(format!("{} {}", state.word(), task.entered_ms(*state)?)))
                    .collect();
                writeln!(out, "  {}/{subtask}: {}", vertex.name, times.join(", ")).unwrap();
            }
        }
        for exception in job.exceptions().latest() {
            let fate = if exception.restarted { "restarted" } else { "failed" };
            writeln!(out, "  exception at {}, {fate}: {}", exception.at_ms, exception.cause.to_error())
                .unwrap();
            for failed in &exception.concurrent {
                writeln!(out, "    concurrent: {}", failed.failure.to_error()).unwrap();
            }
        }
    }
}

/// `SLOTS [max N] [min N] [spare N]`.
fn policy(text: &str) -> DemandPolicy {
    let words: Vec<&str> = text.split_whitespace().collect();
    let mut policy = DemandPolicy { failures_max: 2, ..DemandPolicy::default() };
    policy.size.slots = words[0].parse().unwrap();
    for pair in words[1..].chunks(2) {
        let number = pair[1].parse().unwrap();
        match pair[0] {
            "max" => policy.slots_max = number,
            "min" => policy.slots_min = number,
            "spare" => policy.spare_workers = number,
            other => panic!("no limit: {other}"),
        }
    }
    policy
}

fn worker(word: &str) -> WorkerId {
    WorkerId(word.strip_prefix('w').expect("a worker").parse().unwrap())
}

fn job(word: &str) -> JobId {
    JobId(word.strip_prefix('j').expect("a job").parse().unwrap())
}
