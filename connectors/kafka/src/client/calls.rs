//! Blocking calls on dedicated threads; a task polls for the result.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::sync::oneshot;

use flott_schema::{Error, Result};

use super::start;

/// The pending result of a call. Dropping it signals cancellation.
pub struct Call<R>(oneshot::Receiver<Result<R>>);

impl<R: Send + 'static> Call<R> {
    /// Starts `work`, passing it a check for whether the result is still wanted.
    pub fn begin(work: impl FnOnce(&dyn Fn() -> bool) -> Result<R> + Send + 'static) -> Result<Self> {
        let (sender, receiver) = oneshot::channel();
        start("flott-kafka", move || {
            let result = work(&|| !sender.is_closed());
            // The receiver may be gone.
            let _ = sender.send(result);
        })?;
        Ok(Call(receiver))
    }

    /// Polls for the result, which is returned only once.
    pub fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<R>> {
        let gone = |_| Err(Error::internal("a thread that waits for Kafka has panicked"));
        Pin::new(&mut self.0).poll(cx).map(|result| result.unwrap_or_else(gone))
    }
}
