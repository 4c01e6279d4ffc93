//! The runtime for all requests, and the per-bucket clients.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use flott_schema::{Error, ErrorCode, ErrorKind, Result};
use object_store::ObjectStore;
use tokio::runtime::{Builder, Handle};

use super::failure::{failed, is_unanswered};
use super::root::{Provider, Root};
use super::settings::{self, Settings};
use crate::patience::{PATIENCE, PAUSE_MAX};

/// Timeout for an operation, including retries, beyond the client's patience.
const DEADLINE: Duration = Duration::from_secs(120);
/// Extra time that the caller waits, in case the runtime thread is stalled.
const GRACE: Duration = Duration::from_secs(10);

/// A client of one bucket. Cheap to clone.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) store: Arc<dyn ObjectStore>,
    provider: Provider,
    /// How long it waits for a store that is away; zero if it gives up after a few retries.
    patience: Duration,
    /// Shared by the bucket's clients.
    has_answered: Arc<AtomicBool>,
}

/// The clients of a bucket, which are kept to reuse their connections.
struct Clients {
    settings: Settings,
    quick: Client,
    patient: Option<Client>,
}

/// The client for a bucket under the current settings. It is patient only if the bucket has answered before.
pub(super) fn client(bucket: &Root, is_patient: bool) -> Result<Client> {
    static CLIENTS: Mutex<BTreeMap<Root, Clients>> = Mutex::new(BTreeMap::new());
    let settings = settings::of_bucket(bucket);
    let new = |patience, has_answered| -> Result<Client> {
        Ok(Client {
            store: settings.client(bucket, patience)?,
            provider: bucket.provider(),
            patience,
            has_answered,
        })
    };
    let mut all = CLIENTS.lock().unwrap_or_else(PoisonError::into_inner);
    let clients = match all.remove(bucket).filter(|clients| clients.settings == settings) {
        Some(clients) => clients,
        None => {
            Clients { settings: settings.clone(), quick: new(Duration::ZERO, Arc::default())?, patient: None }
        }
    };
    let Clients { quick, patient, .. } = all.entry(bucket.clone()).or_insert(clients);
    if !is_patient || !quick.has_answered.load(Ordering::Relaxed) {
        return Ok(quick.clone());
    }
    match patient {
        Some(patient) => Ok(patient.clone()),
        None => Ok(patient.insert(new(PATIENCE, quick.has_answered.clone())?).clone()),
    }
}

/// The runtime: one thread for the sockets of this process. It lives as long as the process.
fn runtime() -> Result<&'static Handle> {
    static RUNTIME: OnceLock<std::result::Result<Handle, String>> = OnceLock::new();
    let started = RUNTIME.get_or_init(|| {
        let runtime =
            Builder::new_current_thread().enable_all().build().map_err(|error| error.to_string())?;
        let handle = runtime.handle().clone();
        let thread = std::thread::Builder::new().name("flott-objects".into());
        let run = move || runtime.block_on(std::future::pending::<()>());
        thread.spawn(run).map(|_| handle).map_err(|error| error.to_string())
    });
    let unable = |error: &String| {
        Error::new(ErrorKind::Resources, format!("the thread for object stores cannot be started: {error}"))
    };
    started.as_ref().map_err(unable)
}

impl Client {
    /// Starts an operation, which runs whether or not it is awaited.
    pub(super) fn start<T: Send + 'static, F>(&self, operation: impl FnOnce(Client) -> F) -> Result<Answer<T>>
    where
        F: Future<Output = object_store::Result<T>> + Send + 'static,
    {
        let (answer, answered) = sync_channel(1);
        let (operation, has_answered) = (operation(self.clone()), self.has_answered.clone());
        let deadline = DEADLINE + self.patience;
        runtime()?.spawn(async move {
            // Closing the channel without a result signals a timeout. The receiver may be gone.
            if let Ok(result) = tokio::time::timeout(deadline, operation).await {
                use object_store::Error::{AlreadyExists, NotFound};
                if matches!(result, Ok(_) | Err(NotFound { .. } | AlreadyExists { .. })) {
                    has_answered.store(true, Ordering::Relaxed);
                }
                let _ = answer.send(result);
            }
        });
        Ok(Answer { answered, deadline, provider: self.provider })
    }

    /// Runs an operation and waits for it.
    pub(super) fn run<T: Send + 'static, F>(
        &self,
        place: &str,
        operation: impl FnOnce(Client) -> F,
    ) -> Result<T>
    where
        F: Future<Output = object_store::Result<T>> + Send + 'static,
    {
        self.start(operation)?.wait(place)
    }

    /// Whether to send a request again that the store's client does not repeat, since it may have taken effect.
    /// Pauses first. Even a connection that is never accepted ends this way.
    pub(super) async fn tries_again(&self, begun: Instant, error: &object_store::Error) -> bool {
        let tries_again = is_unanswered(error) && begun.elapsed() < self.patience;
        if tries_again {
            tokio::time::sleep(PAUSE_MAX).await;
        }
        tries_again
    }
}

/// An operation in progress.
pub(super) struct Answer<T> {
    answered: Receiver<object_store::Result<T>>,
    deadline: Duration,
    provider: Provider,
}

impl<T> Answer<T> {
    /// Waits for the result. Errors name `place`: `s3://bucket/key`.
    pub(super) fn wait(self, place: &str) -> Result<T> {
        match self.answered.recv_timeout(self.deadline + GRACE) {
            Ok(result) => result.map_err(|error| failed(self.provider, place, &error)),
            Err(RecvTimeoutError::Disconnected | RecvTimeoutError::Timeout) => {
                let late = format!("the store has not answered within {} s", self.deadline.as_secs());
                let late = std::io::Error::new(std::io::ErrorKind::TimedOut, late);
                Err(Error::io(place, late).with_code(ErrorCode::StorageUnavailable))
            }
        }
    }
}
