//! A statement of a session: its status, and the bounded buffer between its job and its client.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use flott::internal::JobControl;
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::sync::lock;
use flott_schema::{ErrorCode, Result};
use serde::Serialize;
use tokio::sync::{Notify, OwnedSemaphorePermit};

use super::pages::{self, About, RowFormat, size_of_batch};
use super::{Answer, Refusal, Reply, refusal};
use crate::output::{Heading, Output};

/// Beyond this, the job gets backpressure.
const BUFFER_BYTES: usize = 4 << 20;
/// A query that keeps a larger page for a second fetch still counts against the limits.
const SMALL_PAGE_BYTES: usize = 64 << 10;
/// How long a fetch waits for rows.
const FETCH_WAIT: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Status {
    #[default]
    Running,
    Finished,
    Canceled,
    Closed,
    Error,
    Timeout,
}

#[derive(Default)]
struct State {
    status: Status,
    /// Follows the rows that came before it.
    failure: Option<Refusal>,
    about: About,
    heading: Option<Heading>,
    control: JobControl,
    rows: VecDeque<ChangeBatch>,
    bytes: usize,
    next_token: u64,
    /// A client may fetch it again.
    last_page: Option<Reply>,
    /// Since when no thread works for it, or its later fetch.
    idle_since: Option<Instant>,
    /// Held while it has a thread or the rows of a query.
    place: Option<OwnedSemaphorePermit>,
}

impl State {
    fn is_ready(&self) -> bool {
        !self.rows.is_empty()
            || self.status != Status::Running
            || self.heading.is_some() && self.next_token == 0 && !self.about.is_bounded
    }

    fn page(&mut self, token: u64, format: RowFormat, uri: &dyn Fn(u64) -> String) -> Answer {
        if let Some(page) = self.last_page.as_ref().filter(|_| token.checked_add(1) == Some(self.next_token))
        {
            return Ok(page.clone());
        }
        if let Some(failure) = self.failure.as_ref().filter(|_| self.rows.is_empty()) {
            let jobs = self
                .about
                .detached
                .iter()
                .map(|job| format!("\njob {job} was submitted before, and goes on"));
            return Err(Refusal(failure.0, failure.1.clone() + &String::from_iter(jobs), failure.2.clone()));
        }
        if token != self.next_token {
            return Err(Refusal::new(400, format!("the next token is {}, not {token}", self.next_token)));
        }
        self.about.job = self.control.job().filter(|_| self.about.is_last_job);
        let Some(heading) = &self.heading else { return Ok(pages::not_ready(&self.about, &uri(token))) };
        let is_over = self.rows.is_empty() && self.status == Status::Finished;
        let page =
            pages::page(heading, &self.about, &mut self.rows, format, (!is_over).then(|| uri(token + 1)))
                .map_err(refusal)?;
        self.about.warnings.clear();
        (self.bytes, self.next_token) = (self.rows.iter().map(size_of_batch).sum(), token + 1);
        Ok(self.last_page.insert(page).clone())
    }
}

pub struct Operation {
    pub handle: String,
    deadline: Option<Instant>,
    state: Mutex<State>,
    /// Wakes the job.
    room: Condvar,
    /// Wakes fetches.
    news: Notify,
}

impl Operation {
    pub fn new(handle: String, place: OwnedSemaphorePermit, timeout: Option<Duration>) -> Self {
        Operation {
            handle,
            deadline: timeout.and_then(|timeout| Instant::now().checked_add(timeout)),
            state: Mutex::new(State { place: Some(place), ..State::default() }),
            room: Condvar::new(),
            news: Notify::new(),
        }
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = lock(&self.state);
        let result = change(&mut state);
        let holds_rows = !state.rows.is_empty()
            || state.last_page.as_ref().is_some_and(|page| page.body.len() > SMALL_PAGE_BYTES);
        if state.idle_since.is_some() && !(holds_rows && state.about.is_query) {
            state.place = None;
        }
        self.room.notify_all();
        self.news.notify_waiters();
        result
    }

    async fn until(&self, is_so: impl Fn(&State) -> bool) {
        loop {
            let news = self.news.notified();
            if is_so(&lock(&self.state)) {
                return;
            }
            news.await;
        }
    }

    pub fn status(&self) -> Status {
        lock(&self.state).status
    }

    pub fn is_active(&self) -> bool {
        lock(&self.state).place.is_some()
    }

    /// Whether it has been answered while its job goes on in this process.
    pub fn is_in_background(&self) -> bool {
        let state = lock(&self.state);
        state.status == Status::Finished && state.idle_since.is_none()
    }

    /// Such a job ends by itself, so it needs no client.
    pub fn is_bounded_write(&self) -> bool {
        let state = lock(&self.state);
        state.status == Status::Running && state.about.is_bounded && !state.about.is_query
    }

    pub fn describe(&self, change: impl FnOnce(&mut About)) {
        change(&mut lock(&self.state).about);
    }

    pub fn has_result(&self) -> bool {
        lock(&self.state).heading.is_some()
    }

    /// Takes charge of a job. Returns false if it is too late for one.
    pub fn adopt(&self, control: &JobControl) -> bool {
        let mut state = lock(&self.state);
        state.control = control.clone();
        state.status == Status::Running
    }

    /// The result is complete, though the job may go on.
    pub fn answered(&self) {
        self.change(|state| {
            if state.status == Status::Running {
                state.status = Status::Finished;
            }
        });
    }

    /// No thread works for it any more.
    pub fn ended(&self, outcome: Result<()>) {
        self.change(|state| {
            state.idle_since = Some(Instant::now());
            match (state.status, outcome) {
                (Status::Running, Ok(())) => state.status = Status::Finished,
                (Status::Running, Err(error)) => {
                    (state.status, state.failure) = (Status::Error, Some(refusal(error)))
                }
                (Status::Finished, Err(error)) => {
                    tracing::warn!(operation = self.handle, %error, "a job has failed")
                }
                _ => {}
            }
        });
    }

    /// Cancels its job, and drops its rows.
    pub fn abort(&self, status: Status, why: &str) {
        self.change(|state| {
            state.control.cancel();
            (state.rows, state.bytes, state.last_page) = Default::default();
            if state.failure.is_none() {
                let code =
                    if matches!(status, Status::Timeout) { ErrorCode::Timeout } else { ErrorCode::Cancelled };
                (state.status, state.failure) = (status, Some(refusal(code.error(why))));
            }
        });
    }

    /// Waits until no thread works for it.
    pub async fn outcome(&self) -> Answer<()> {
        self.until(|state| state.idle_since.is_some()).await;
        lock(&self.state).failure.clone().map_or(Ok(()), Err)
    }

    /// Ends it if its time is up. Returns whether it can be forgotten.
    pub fn expire(&self, now: Instant, is_abandoned: bool, kept_for: Duration) -> bool {
        let state = lock(&self.state);
        let (is_running, is_query, idle_since) =
            (state.status == Status::Running, state.about.is_query, state.idle_since);
        drop(state);
        if is_running && self.deadline.is_some_and(|deadline| now > deadline) {
            self.abort(Status::Timeout, "the statement took longer than its executionTimeout");
        } else if is_running && is_query && is_abandoned {
            self.abort(
                Status::Timeout,
                "the query was cancelled: its session got no request for sql-gateway.query.idle-timeout",
            );
        }
        idle_since.is_some_and(|since| now.saturating_duration_since(since) > kept_for)
    }

    pub async fn fetch(&self, token: u64, format: RowFormat, uri: &dyn Fn(u64) -> String) -> Answer {
        let _ = tokio::time::timeout(
            FETCH_WAIT,
            self.until(|state| state.is_ready() || state.next_token != token),
        )
        .await;
        self.change(|state| {
            state.idle_since = state.idle_since.map(|_| Instant::now());
            let page = state.page(token, format, uri);
            // Rows that cannot be written are gone, so the result must not go on without them.
            if let (Err(failure), None, true) = (&page, &state.failure, token == state.next_token) {
                state.control.cancel();
                (state.status, state.failure, state.rows) =
                    (Status::Error, Some(failure.clone()), VecDeque::new());
            }
            page
        })
    }
}

/// The job's end of the buffer.
pub struct Buffer(pub Arc<Operation>);

impl Output for Buffer {
    fn begin(&mut self, heading: Heading) -> Result<()> {
        self.0.change(|state| state.heading = Some(heading));
        Ok(())
    }

    /// The wait ends at the latest when the query expires.
    fn rows(&mut self, batch: &ChangeBatch) -> Result<()> {
        let is_full = |state: &mut State| state.status == Status::Running && state.bytes >= BUFFER_BYTES;
        let mut state =
            self.0.room.wait_while(lock(&self.0.state), is_full).unwrap_or_else(PoisonError::into_inner);
        if state.status == Status::Running && !batch.is_empty() {
            state.bytes += size_of_batch(batch);
            state.rows.push_back(batch.clone());
            self.0.news.notify_waiters();
        }
        Ok(())
    }

    fn end(&mut self, _: bool) -> Result<()> {
        Ok(())
    }
}
