//! The open sessions and their operations, with limits and expiry.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use flott_schema::Result;
use flott_schema::config::{Configuration, options};
use flott_schema::sync::lock;
use tokio::sync::Semaphore;
use uuid::Uuid;

use super::operation::{Operation, Status};
use super::runner::{Caller, Mailbox, Request, Template};
use super::{Answer, Call, Refusal};
use crate::settings::Pairs;

/// Statements of one session that run or have unread rows.
const ACTIVE_MAX: usize = 32;
/// Flink's clients do not close every operation, so the oldest ended ones are forgotten beyond this number.
const KEPT_MAX: usize = 256;

const LOGGED_BYTES_MAX: usize = 8 << 10;

fn logged(statement: &str) -> String {
    let mut masked = crate::secrets::mask(&flott_syntax::without_comments(statement));
    masked.truncate(masked.floor_char_boundary(LOGGED_BYTES_MAX));
    masked
}

pub struct Limits {
    sessions: u32,
    statements: u32,
    session_idle: Duration,
    query_idle: Duration,
}

impl Limits {
    /// A private gateway ends with its client, so nothing expires there.
    pub fn of(configuration: &Configuration, is_private: bool) -> Result<Self> {
        let timeout = |time: Duration| if is_private || time.is_zero() { Duration::MAX } else { time };
        Ok(Limits {
            sessions: configuration.get(&options::SQL_GATEWAY_SESSIONS_MAX)?,
            statements: configuration.get(&options::SQL_GATEWAY_STATEMENTS_MAX)?,
            session_idle: timeout(configuration.get(&options::SQL_GATEWAY_SESSION_TIMEOUT)?),
            query_idle: timeout(configuration.get(&options::SQL_GATEWAY_QUERY_TIMEOUT)?),
        })
    }
}

pub struct OpenSession {
    pub mailbox: Mailbox,
    owner: String,
    is_confined: bool,
    last_request: Mutex<Instant>,
    /// Oldest first.
    operations: Mutex<VecDeque<Arc<Operation>>>,
    _place: tokio::sync::OwnedSemaphorePermit,
}

impl OpenSession {
    pub fn operation(&self, handle: &str) -> Answer<Arc<Operation>> {
        let found = lock(&self.operations).iter().find(|one| one.handle == handle).cloned();
        found.ok_or_else(|| {
            Refusal::new(
                404,
                format!("the operation '{handle}' does not exist: it was closed, or has expired"),
            )
        })
    }

    /// An `INSERT` that was answered goes on until the session ends.
    pub fn close_operation(&self, handle: &str) -> Answer<()> {
        let operation = self.operation(handle)?;
        if !operation.is_in_background() {
            operation.abort(Status::Closed, "the operation was closed");
            lock(&self.operations).retain(|other| other.handle != handle);
        }
        Ok(())
    }

    fn close_all(&self) {
        lock(&self.operations)
            .drain(..)
            .for_each(|operation| operation.abort(Status::Closed, "the session was closed"));
    }
}

/// A request may add an operation while its session is being closed.
impl Drop for OpenSession {
    fn drop(&mut self) {
        self.close_all();
    }
}

pub struct Sessions {
    template: Arc<Template>,
    limits: Limits,
    open: Mutex<HashMap<String, Arc<OpenSession>>>,
    free_sessions: Arc<Semaphore>,
    free_statements: Arc<Semaphore>,
}

impl Sessions {
    pub fn new(template: Template, limits: Limits) -> Self {
        let [free_sessions, free_statements] =
            [limits.sessions, limits.statements].map(|count| Arc::new(Semaphore::new(count as usize)));
        Sessions { template: template.into(), limits, open: Mutex::default(), free_sessions, free_statements }
    }

    pub async fn open(&self, call: &Call, properties: Pairs) -> Answer<String> {
        let _place = self.free_sessions.clone().try_acquire_owned().map_err(|_| {
            let key = options::SQL_GATEWAY_SESSIONS_MAX.key();
            Refusal::new(
                429,
                format!("the gateway has {} open sessions; close one, or raise {key}", self.limits.sessions),
            )
        })?;
        let caller = Caller { name: call.caller.clone(), is_confined: call.is_confined };
        let (handle, mailbox) =
            (Uuid::new_v4().to_string(), Mailbox::open(self.template.clone(), caller, properties).await?);
        let session = OpenSession {
            mailbox,
            owner: call.caller.clone(),
            is_confined: call.is_confined,
            last_request: Instant::now().into(),
            operations: Mutex::default(),
            _place,
        };
        lock(&self.open).insert(handle.clone(), session.into());
        Ok(handle)
    }

    /// To others a session does not exist, nor to a user who has lost the role that it was opened with.
    pub fn get(&self, handle: &str, call: &Call) -> Answer<Arc<OpenSession>> {
        let found = lock(&self.open)
            .get(handle)
            .filter(|session| session.owner == call.caller && (session.is_confined || !call.is_confined))
            .cloned();
        found.inspect(|session| *lock(&session.last_request) = Instant::now()).ok_or_else(|| {
            Refusal::new(404, format!("the session '{handle}' does not exist: it was closed, or has expired"))
        })
    }

    pub fn close(&self, handle: &str) {
        lock(&self.open).remove(handle).inspect(|session| session.close_all());
    }

    pub fn submit(&self, session: &OpenSession, request: Request) -> Answer<Arc<Operation>> {
        let mut operations = lock(&session.operations);
        if operations.iter().filter(|one| one.is_active()).count() >= ACTIVE_MAX {
            return Err(Refusal::new(
                429,
                format!("{ACTIVE_MAX} statements of this session run or have unread rows; close one"),
            ));
        }
        let place = self.free_statements.clone().try_acquire_owned().map_err(|_| {
            let key = options::SQL_GATEWAY_STATEMENTS_MAX.key();
            Refusal::new(
                429,
                format!(
                    "{} statements run or have unread rows; try again later, or raise {key}",
                    self.limits.statements
                ),
            )
        })?;
        if operations.len() >= KEPT_MAX
            && let Some(oldest) = operations.iter().position(|one| !one.is_active())
        {
            operations.remove(oldest);
        }
        let handle = request.operation_handle.clone().filter(|_| self.template.is_private);
        let handle = handle.unwrap_or_else(|| Uuid::new_v4().to_string());
        let operation = Arc::new(Operation::new(handle, place, request.timeout()));
        tracing::info!(who = session.owner, operation = operation.handle, sql = ?logged(&request.statement), "statement");
        session.mailbox.execute(request, operation.clone())?;
        operations.push_back(operation.clone());
        Ok(operation)
    }

    pub fn expire(&self, now: Instant) {
        lock(&self.open).retain(|_, session| {
            let idle = now.saturating_duration_since(*lock(&session.last_request));
            let is_abandoned = idle > self.limits.query_idle;
            lock(&session.operations)
                .retain(|operation| !operation.expire(now, is_abandoned, self.limits.session_idle));
            let lasts = idle <= self.limits.session_idle
                || lock(&session.operations).iter().any(|one| one.is_bounded_write());
            if !lasts {
                tracing::info!(who = session.owner, "a session has expired");
            }
            lasts
        });
    }

    /// Closes all sessions, and waits for their jobs to end.
    pub async fn shut_down(&self) {
        self.free_sessions.close();
        lock(&self.open).drain().for_each(|(_, session)| session.close_all());
        let _ = self.free_statements.acquire_many(self.limits.statements).await;
    }
}
