//! User queries on the machine's state, answered between events.

use super::error::CoordinatorError;
use super::handle::{Command, Handle};
use crate::machine::ClusterState;

impl Handle {
    /// Queries the state: `question` runs in the loop, between events. It must be quick and must not block or
    /// panic, since no event is applied meanwhile. A follower answers from its own copy, which may lag behind
    /// the leader's.
    pub async fn read<T: Send + 'static>(
        &self,
        call: &'static str,
        question: impl FnOnce(&ClusterState) -> T + Send + 'static,
    ) -> Result<T, CoordinatorError> {
        self.read_with_time(call, |state, _| question(state)).await
    }

    /// Like [`Handle::read`], with the timestamp that an event would get now.
    pub async fn read_with_time<T: Send + 'static>(
        &self,
        call: &'static str,
        question: impl FnOnce(&ClusterState, u64) -> T + Send + 'static,
    ) -> Result<T, CoordinatorError> {
        self.ask(call, |reply| {
            Command::Read(Box::new(move |state, now_ms| {
                // If the caller is gone, the reply is dropped.
                let _ = reply.send(Ok(question(state, now_ms)));
            }))
        })
        .await
    }
}
