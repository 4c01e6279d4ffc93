//! The pipeline's own thread. It reads the log, commits it, and does all else between two commits.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::{Duration, Instant};

use flott_cdc::follow::{self, Inspector, Log};
use flott_cdc::{Handover, LOST_LOG};
use flott_connector_base::feed::Feeder;
use flott_connector_base::mirror::{Attempt, Mirror, TableName};
use flott_connector_base::retry::{Backoff, Retry};
use flott_connector_base::write::fence::await_lease;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::notices;
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorKind, Result};

use super::Settings;
use super::applier::{Applier, Source};
use super::draining::Draining;
use super::readers::Readers;
use super::state::{Head, History, Phase, State};
use super::tables::{Tables, now_ms};
use crate::definition::{Pipeline, READERS_MAX};

/// How often the task gets the state, and the longest sleep.
const TICK: Duration = Duration::from_millis(100);
/// The state of many tables is copied less often, in this part of the time.
const STATE_TIME_SHARE: u32 = 200;
const STATE_PAUSE_MAX: Duration = Duration::from_millis(400);
const BOARD_INTERVAL: Duration = Duration::from_millis(500);
const RETENTION_INTERVAL: Duration = Duration::from_secs(5);
/// A session that has lasted this long was no failed retry.
const HEALTHY: Duration = Duration::from_secs(30);
/// Warnings are said once, but the memory of them is bounded.
const SAID_MAX: usize = 20_000;

/// What the thread hands to its task.
pub enum Item {
    Messages(ChangeBatch),
    /// With the rows that were written since the last.
    State(Arc<State>, u64),
    Ended,
}

/// One attempt of the task.
pub struct Task {
    pub pipeline: Arc<Pipeline>,
    pub settings: Settings,
    pub reader: follow::Reader,
    pub feeder: Feeder<Item>,
    pub completed: Arc<Mutex<Option<Head>>>,
    pub takes_checkpoints: bool,
}

/// Runs sessions until one fails for good. Each starts from the last state, as after a restore.
pub fn run(task: &Task, mut state: Arc<State>) -> Result<()> {
    let feeder = task.feeder.clone();
    let mirror =
        task.pipeline.sink.open(Some(Arc::new(move |messages| feeder.send(Item::Messages(messages)))))?;
    let mut sessions = || {
        let mut backoff = Backoff::new(Retry::default());
        loop {
            let began = Instant::now();
            let ended = Session::new(task, &mirror, &mut state).and_then(Session::run);
            if began.elapsed() > HEALTHY {
                backoff.reset();
            }
            match ended {
                Ok(()) => return task.feeder.send(Item::Ended),
                Err(error) => backoff
                    .wait(error, task.feeder.stop())
                    .map_err(|error| with_own_remedy(error, &task.pipeline))?,
            }
        }
    };
    if task.pipeline.transforms.is_empty() {
        return sessions();
    }
    // The parser of expressions recurses.
    std::thread::scope(|scope| {
        let thread =
            std::thread::Builder::new().name("flott-pipeline".into()).stack_size(flott_syntax::STACK_BYTES);
        let thread = thread
            .spawn_scoped(scope, sessions)
            .map_err(|error| Error::io("cannot start a thread", error))?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// The connectors advise options of SQL tables, which a pipeline lacks.
fn with_own_remedy(error: Error, pipeline: &Pipeline) -> Error {
    let Some(remedy) = error.remedy().filter(|remedy| remedy.contains("dead-letter")) else { return error };
    let is_zero_date = pipeline.upstream.dialect() == "mysql"
        && ["DATE", "TIMESTAMP"].iter().any(|ty| error.message().contains(ty));
    let other = if is_zero_date {
        "; to copy zero dates as NULL, give the source 'jdbc.properties.zeroDateTimeBehavior: CONVERT_TO_NULL'"
    } else {
        ""
    };
    Error::new(error.kind(), error.to_string().replace(&format!("; {remedy}"), "")).with_remedy(format!(
        "correct the value, leave its column out with a projection, or add the table to 'tables.exclude'{other}"
    ))
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

pub(super) struct Session<'a> {
    pub task: &'a Task,
    pub mirror: Arc<dyn Mirror>,
    /// The last that the task has got.
    pub state: &'a mut Arc<State>,
    pub id: u128,
    /// The capture's, up to which all is committed.
    pub progress: Arc<[u8]>,
    pub tables: Tables,
    pub former_targets: Vec<(TableName, bool)>,
    pub history: History,
    pub draining: Draining,
    /// An error has left `tables` half changed, if it is set outside of `change`.
    pub is_changing: bool,
    pub inspector: Box<dyn Inspector>,
    pub log: Option<Box<dyn Log>>,
    /// From the end of a capture to the start of the next.
    handover: Option<Handover>,
    pub applier: Applier,
    pub readers: Readers,
    /// Of the catalog, at the last look.
    pub digest: Option<String>,
    pub next_look: Instant,
    /// The last checkpoint that is complete. Those of states before `first_serial` are of a log that was lost.
    pub completed: Option<Head>,
    first_serial: u64,
    /// The files of requests, each with the serial of the first state that knows of it.
    pub requests: Vec<(PathBuf, u64)>,
    /// Those that were written since the task last got the state.
    pub rows: u64,
    lag: Duration,
    retained_bytes: Option<u64>,
    next_state: Instant,
    next_board: Instant,
    next_retention: Instant,
    last_commit: Instant,
    said: BTreeSet<String>,
}

impl<'a> Session<'a> {
    fn new(task: &'a Task, mirror: &Arc<dyn Mirror>, state: &'a mut Arc<State>) -> Result<Self> {
        let (pipeline, now) = (&task.pipeline, Instant::now());
        let mut tables = Tables::default();
        (tables.is_stream, tables.are_shared) = (mirror.traits().is_stream, pipeline.shares_targets);
        Ok(Session {
            task,
            mirror: mirror.clone(),
            id: if state.id == 0 { uuid::Uuid::new_v4().as_u128() } else { state.id },
            progress: state.head.progress.clone(),
            tables,
            former_targets: state.former_targets.clone(),
            history: state.history.clone(),
            draining: Draining::default(),
            is_changing: false,
            inspector: pipeline.upstream.inspect()?,
            log: None,
            handover: None,
            applier: Applier::new(mirror.clone()),
            readers: Readers::start(pipeline.upstream.clone(), mirror.clone(), pipeline.readers)?,
            digest: None,
            next_look: now,
            completed: None,
            first_serial: state.head.serial,
            requests: Vec::new(),
            rows: 0,
            lag: Duration::ZERO,
            retained_bytes: None,
            next_state: now,
            next_board: now,
            next_retention: now,
            last_commit: now,
            said: BTreeSet::new(),
            state,
        })
    }

    fn run(mut self) -> Result<()> {
        let ended = self.begin().and_then(|()| self.follow());
        self.tables = Tables::default();
        self.log.take().into_iter().for_each(Log::close);
        ended
    }

    fn begin(&mut self) -> Result<()> {
        self.reconcile(true)?;
        let any = self.tables.targets.first().map(|any| any.state.name.clone());
        if let Some(any) = any.filter(|_| self.task.pipeline.is_endless()) {
            await_lease(self.task.feeder.stop())?;
            let attempt = Attempt { pipeline: self.id, job: self.task.reader.job, writers: READERS_MAX + 1 };
            self.mend_losses(attempt)?;
            // After a failover, the old position may never come.
            self.applier.floor =
                self.mirror.claim(attempt, &any, &self.history.commits)?.min(self.inspector.end()?);
        }
        // The job may fail again before it comes to rest.
        self.take_requests()?;
        self.publish()
    }

    fn mend_losses(&mut self, attempt: Attempt) -> Result<()> {
        let History { claimed, commits, .. } = &self.history;
        if commits.is_empty() || !self.mirror.has_lost(attempt, claimed, commits)? {
            return Ok(());
        }
        let loss = "the sink lacks changes that the job has committed, as after the restore of a backup";
        if self.mirror.commits().is_some() {
            // Only the claim of a new attempt counts on from there.
            return Err(Error::new(ErrorKind::Resources, loss).with_remedy("restart the job"));
        }
        if !self.task.pipeline.copies_old_rows() {
            notices::say(&format!("{loss}; `flott resync` copies a table with all its rows"));
            return Ok(());
        }
        notices::say(&format!("{loss}; the job reads all tables again"));
        (0..self.tables.links.len()).for_each(|at| self.tables.refill(at));
        // The claim removes the evidence.
        self.publish()?;
        self.await_checkpoint()
    }

    fn follow(&mut self) -> Result<()> {
        let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
        loop {
            self.task.feeder.stop().check()?;
            match self.turn(&mut Context::from_waker(&waker)) {
                Ok(false) => {}
                Ok(true) => return self.publish(),
                Err(error) => self.recover(error)?,
            }
        }
    }

    /// Returns whether a bounded copy has ended.
    fn turn(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        let polled = self.log.as_mut().map_or(Ok(Poll::Pending), |log| log.poll(cx));
        if self.hear()? {
            // The new capture reads those rows again.
            return Ok(false);
        }
        let is_idle = match (polled?, &mut self.log) {
            (Poll::Ready(batches), Some(log)) => {
                let position = log.position().unwrap_or(0);
                log.accept();
                batches.into_iter().try_for_each(|(at, rows)| self.gather(at as usize, rows, position))?;
                false
            }
            _ => true,
        };
        let is_due = self.applier.due().is_some_and(|due| due <= Instant::now());
        if is_due && self.may_commit() {
            self.commit()?;
        } else if self.applier.is_full() {
            self.write()?;
        }
        if self.applier.due().is_none()
            && self.may_commit()
            && (is_idle || self.next_state <= Instant::now())
            && self.rest()?
        {
            return Ok(true);
        }
        self.show()?;
        if is_idle {
            let due = self.applier.due().filter(|_| self.may_commit());
            std::thread::park_timeout(
                due.map_or(TICK, |due| TICK.min(due.saturating_duration_since(Instant::now()))),
            );
        }
        Ok(false)
    }

    /// Whether the log is between two transactions, and past all that was ever committed.
    pub fn may_commit(&self) -> bool {
        self.log.as_ref().is_none_or(|log| log.is_whole() && log.position() >= Some(self.applier.floor))
    }

    /// Returns false if the target has refused a row. The capture has then started anew, without that table.
    fn write(&mut self) -> Result<bool> {
        await_lease(self.task.feeder.stop())?;
        let source = &mut Source {
            inspector: &mut *self.inspector,
            log: self.log.as_deref(),
            stop: self.task.feeder.stop(),
        };
        match self.applier.write(&mut self.tables, source) {
            Ok(rows) => self.rows += rows,
            Err(failure) => return self.pass_bad_row(failure).map(|()| false),
        }
        Ok(true)
    }

    fn commit(&mut self) -> Result<bool> {
        if self.applier.due().is_none() {
            return Ok(true);
        }
        if !self.write()? {
            return Ok(false);
        }
        await_lease(self.task.feeder.stop())?;
        let (position, commit_ms) =
            self.log.as_ref().map_or((None, 0), |log| (log.position(), log.commit_ms()));
        self.applier.commit(position.unwrap_or(0))?;
        (self.lag, self.last_commit) =
            (Duration::from_millis((now_ms() - commit_ms).max(0) as u64), Instant::now());
        Ok(true)
    }

    /// All that the log has delivered must be committed.
    pub fn note_progress(&mut self) -> Result<()> {
        if let Some(log) = self.log.as_ref().filter(|log| log.position().is_some()) {
            self.progress = log.progress()?.into();
        }
        Ok(())
    }

    /// Ends the capture. What it has delivered is committed, or else read again by the next.
    pub fn settle(&mut self) -> Result<()> {
        // What a stream has got cannot be taken back.
        if (self.may_commit() || self.tables.is_stream) && self.commit()? {
            self.note_progress()?;
        } else if self.applier.due().is_some() {
            self.applier.roll_back();
        }
        self.pause_log();
        Ok(())
    }

    fn pause_log(&mut self) {
        self.handover = self.log.take().map(Log::pause).or(self.handover.take());
    }

    pub fn restart_log(&mut self) -> Result<()> {
        self.pause_log();
        let (pipeline, scans, former) = (&self.task.pipeline, self.tables.scans(), self.handover.take());
        if pipeline.is_endless() && !scans.is_empty() {
            self.log = Some(pipeline.upstream.follow(&scans, &self.progress, &self.task.reader, former)?);
        }
        Ok(())
    }

    /// The work between two commits. Returns whether a bounded copy has ended.
    fn rest(&mut self) -> Result<bool> {
        if self.next_look <= Instant::now() && self.task.pipeline.is_endless() && self.look(false)? {
            return Ok(false);
        }
        if self.has_drained() && self.reconcile(false)? {
            return Ok(false);
        }
        self.take_completed()?;
        self.advance_snapshots()?;
        if self.next_state <= Instant::now() {
            let began = Instant::now();
            self.note_progress()?;
            self.take_requests()?;
            self.publish()?;
            self.next_state += (began.elapsed() * STATE_TIME_SHARE).saturating_sub(TICK).min(STATE_PAUSE_MAX);
        }
        let is_read = self.tables.links.iter().all(|link| link.state.phase == Phase::Following);
        Ok(!self.task.pipeline.is_endless()
            && is_read
            && self.tables.targets.iter().all(|target| !target.state.must_sweep))
    }

    fn show(&mut self) -> Result<()> {
        let now = Instant::now();
        if self.next_retention <= now {
            (self.retained_bytes, self.next_retention) =
                (self.inspector.retained_bytes(&self.progress)?, now + RETENTION_INTERVAL);
        }
        if self.next_board <= now {
            self.next_board = now + BOARD_INTERVAL;
            let has_caught_up = self.applier.due().is_none() && self.last_commit + 2 * BOARD_INTERVAL < now;
            self.lag = if has_caught_up { Duration::ZERO } else { self.lag };
            self.task.settings.board.update(&self.tables, self.lag, self.retained_bytes);
        }
        Ok(())
    }

    /// Hands the state to the task, for its next checkpoint.
    pub fn publish(&mut self) -> Result<()> {
        let links = self.tables.links.iter().map(|link| link.current(link.work.as_deref())).collect();
        let targets = self.tables.targets.iter().map(|target| target.state.clone()).collect();
        self.hand_over(State {
            head: Head::default(),
            id: self.id,
            links,
            targets,
            former_targets: self.former_targets.clone(),
            history: History::default(),
        })
    }

    pub fn hand_over(&mut self, state: State) -> Result<()> {
        if let Some(commits) = self.mirror.commits() {
            (self.history.claimed, self.history.commits) = commits;
        }
        let state = State { history: self.history.clone(), ..state };
        let head = Head { serial: self.state.head.serial + 1, progress: self.progress.clone() };
        (*self.state, self.next_state) = (Arc::new(State { head, ..state }), Instant::now() + TICK);
        self.task.feeder.send(Item::State(self.state.clone(), std::mem::take(&mut self.rows)))
    }

    fn take_completed(&mut self) -> Result<()> {
        let Some(head) = lock(&self.task.completed).take().filter(|head| head.serial >= self.first_serial)
        else {
            return Ok(());
        };
        self.log
            .iter()
            .filter(|_| !head.progress.is_empty())
            .try_for_each(|log| log.complete(&head.progress))?;
        self.completed = Some(head);
        Ok(())
    }

    /// Returns once a checkpoint holds the last state. The engine fails the job if none completes.
    pub fn await_checkpoint(&mut self) -> Result<()> {
        while self.task.takes_checkpoints
            && self.completed.as_ref().is_none_or(|head| head.serial < self.state.head.serial)
        {
            self.task.feeder.stop().sleep(TICK / 10)?;
            self.take_completed()?;
        }
        Ok(())
    }

    /// An error may only mean that the source has changed since the last look.
    fn recover(&mut self, error: Error) -> Result<()> {
        if self.is_changing || matches!(error.kind(), ErrorKind::Io | ErrorKind::Cancelled) {
            return Err(error);
        }
        self.applier.roll_back();
        self.pause_log();
        self.draining.has_failed = true;
        if error.subject() == Some(LOST_LOG) {
            self.handover = None;
            let cause = error.message().split(';').next().unwrap_or_default();
            notices::say(&format!("{cause}; the job reads all tables again"));
            self.task.pipeline.upstream.release(&self.progress)?;
            (self.progress, self.first_serial, self.completed) =
                (Arc::default(), self.state.head.serial + 1, None);
            self.applier.floor = 0;
            (0..self.tables.links.len()).for_each(|at| self.tables.refill(at));
            self.reconcile(false)?;
            return self.restart_log();
        }
        if self.reconcile(false)? { Ok(()) } else { Err(error) }
    }

    /// Warns once.
    pub fn say(&mut self, sentence: String) {
        if self.said.len() >= SAID_MAX {
            self.said.clear();
        }
        if self.said.insert(sentence.clone()) {
            notices::say(&sentence);
        }
    }
}
