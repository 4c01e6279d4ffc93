//! The worker's side of its session.

use std::time::Duration;

use flott_schema::answer::FilePart;
use flott_schema::control::ToCoordinator;
use flott_schema::error::{Error, ErrorKind, Result};
use flott_schema::ids::WorkerId;
use flott_schema::job::ProgramDigest;
use thiserror::Error;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

/// Why a session is over.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum SessionEnd {
    /// A stop was requested.
    #[error("the session was stopped")]
    Stopped,
    /// No coordinator accepted the worker in time.
    #[error("no coordinator accepted this worker within {waited_ms} ms; the last reason: {reason}")]
    NoCoordinator {
        /// How long the worker waited.
        waited_ms: u64,
        /// Why the last attempt failed.
        reason: String,
    },
    /// A coordinator rejected the worker's first registration.
    #[error("the coordinator at {address} refuses this worker: {reason}")]
    Refused {
        /// The coordinator's address.
        address: String,
        /// The reason for the rejection.
        reason: String,
    },
    /// The orders are no longer read.
    #[error("the worker no longer reads its orders")]
    Deserted,
    /// A bug ended the thread of the session.
    #[error("the session's thread has ended unexpectedly")]
    Broken,
}

impl SessionEnd {
    /// Converts to the error type that the crates share.
    pub fn into_error(self) -> Error {
        let kind = match self {
            SessionEnd::Stopped => ErrorKind::Cancelled,
            SessionEnd::NoCoordinator { .. } => ErrorKind::Io,
            SessionEnd::Refused { .. } => ErrorKind::Configuration,
            SessionEnd::Deserted | SessionEnd::Broken => ErrorKind::Internal,
        };
        Error::from(self).with_kind(kind)
    }
}

/// What a session is doing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionState {
    /// Searching for the leader. The worker's tasks keep running.
    Searching,
    /// Registered.
    Registered {
        /// The id assigned by the cluster. A changed id means that the cluster had declared the worker lost;
        /// orders to end its former jobs are then queued.
        worker: WorkerId,
        /// Term of the leader.
        term: u64,
        /// `host:port` of its control port.
        leader: String,
    },
    /// The session has ended.
    Ended(SessionEnd),
}

/// A part of a program that the worker wants to read.
pub(super) struct ReadProgram {
    pub digest: ProgramDigest,
    pub offset: u64,
    pub length_max: u32,
    pub reply: oneshot::Sender<Result<FilePart>>,
}

/// Talks to a session. Cheap to clone; when all clones are gone, the session ends.
#[derive(Clone, Debug)]
pub struct SessionHandle {
    pub(crate) reports: mpsc::Sender<Vec<ToCoordinator>>,
    pub(super) reads: mpsc::Sender<ReadProgram>,
    pub(super) state: watch::Receiver<SessionState>,
    pub(super) stop: watch::Sender<bool>,
    pub(super) read_timeout_ms: u64,
}

impl SessionHandle {
    /// Queues task reports. State changes and final snapshots reach the cluster in call order, across any
    /// number of reconnects, unless the cluster declares the worker lost. Snapshot parts reach the current
    /// leader, the next one, or none. Waits while too much is unsent.
    pub async fn report<T: Into<ToCoordinator>>(&self, reports: Vec<T>) -> Result<(), SessionEnd> {
        if reports.is_empty() {
            return Ok(());
        }
        // The queue may briefly outlive the session.
        if let SessionState::Ended(end) = &*self.state.borrow() {
            return Err(end.clone());
        }
        let reports = reports.into_iter().map(Into::into).collect();
        self.reports.send(reports).await.map_err(|_| self.end())
    }

    /// Subscribes to the session's state.
    pub fn watch(&self) -> watch::Receiver<SessionState> {
        self.state.clone()
    }

    /// The worker's latest id; `None` while it is not registered.
    pub fn worker(&self) -> Option<WorkerId> {
        match &*self.state.borrow() {
            SessionState::Registered { worker, .. } => Some(*worker),
            _ => None,
        }
    }

    /// Waits until the worker is registered.
    pub async fn registered(&self) -> Result<WorkerId, SessionEnd> {
        let mut state = self.state.clone();
        loop {
            match &*state.borrow_and_update() {
                SessionState::Registered { worker, .. } => return Ok(*worker),
                SessionState::Ended(end) => return Err(end.clone()),
                SessionState::Searching => {}
            }
            if state.changed().await.is_err() {
                return Err(self.end());
            }
        }
    }

    /// Reads up to `length_max` bytes at `offset` of a program stored in the cluster. The timeout applies
    /// even while disconnected.
    pub async fn read_program(
        &self,
        digest: ProgramDigest,
        offset: u64,
        length_max: u32,
    ) -> Result<FilePart> {
        let work = async {
            let (reply, answer) = oneshot::channel();
            let read = ReadProgram { digest, offset, length_max, reply };
            self.reads.send(read).await.map_err(|_| self.end().into_error())?;
            answer.await.map_err(|_| Error::new(ErrorKind::Io, "the connection to the coordinator broke"))?
        };
        timeout(Duration::from_millis(self.read_timeout_ms), work)
            .await
            .unwrap_or_else(|_| {
                let text = format!("no coordinator has answered within {} ms", self.read_timeout_ms);
                Err(Error::new(ErrorKind::Io, text))
            })
            .map_err(|error| error.at(format!("program {digest}")))
    }

    /// Ends the session. The cluster notices at once that the worker is gone.
    pub fn stop(&self) {
        self.stop.send_replace(true);
    }

    /// Waits for the end of the session.
    pub async fn ended(&self) -> SessionEnd {
        let mut state = self.state.clone();
        // An error means that the thread is gone; use its last state.
        let _ = state.wait_for(|state| matches!(state, SessionState::Ended(_))).await;
        self.end()
    }

    fn end(&self) -> SessionEnd {
        match &*self.state.borrow() {
            SessionState::Ended(end) => end.clone(),
            _ => SessionEnd::Broken,
        }
    }
}
