//! A bounded queue from blocking threads to a task.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use derive_where::derive_where;
use flott_dataflow::function::catch_panic;
use flott_schema::{Error, Result};

use crate::retry::{Stop, cancelled};

/// A server whose answer is overdue by this much counts as unreachable.
const OVERDUE: Duration = Duration::from_secs(1);

/// The task's end. Dropping it stops the threads.
pub struct Feed<T>(Feeder<T>);

/// A thread's end.
#[derive_where(Clone)]
pub struct Feeder<T>(Arc<Shared<T>>);

struct Shared<T> {
    state: Mutex<State<T>>,
    has_room: Condvar,
    capacity: usize,
    stop: Stop,
}

struct State<T> {
    items: VecDeque<T>,
    error: Option<Error>,
    waker: Option<Waker>,
    is_closed: bool,
    answered_at: Option<Instant>,
    connected_until: Option<Instant>,
    /// Whether an outage has ended since the task last asked, and what the task was told then.
    has_lapsed: bool,
    seems_connected: bool,
}

impl<T> State<T> {
    fn is_answering(&self, now: Instant) -> bool {
        self.connected_until.is_some_and(|until| now < until)
    }
}

impl<T: Send + 'static> Feed<T> {
    pub fn new(capacity: usize) -> Self {
        let state = Mutex::new(State {
            items: VecDeque::new(),
            error: None,
            waker: None,
            is_closed: false,
            answered_at: None,
            connected_until: None,
            has_lapsed: false,
            seems_connected: true,
        });
        Feed(Feeder(Arc::new(Shared { state, has_room: Condvar::new(), capacity, stop: Stop::default() })))
    }

    /// Starts a thread. Its error or panic reaches the task after the items that are queued.
    pub fn spawn(
        &self,
        name: &str,
        work: impl FnOnce(&Feeder<T>) -> Result<()> + Send + 'static,
    ) -> Result<()> {
        self.0.spawn(name, work)
    }

    /// Whether the server has answered all the time since the last call; `None` until a thread reports on it.
    #[doc(hidden)]
    pub fn is_connected(&self) -> Option<bool> {
        let mut state = self.0.state();
        let is_connected = state.is_answering(Instant::now()) & !std::mem::take(&mut state.has_lapsed);
        state.seems_connected = is_connected;
        state.connected_until.map(|_| is_connected)
    }

    /// The time since the last answer of the server.
    #[doc(hidden)]
    pub fn silence(&self) -> Option<Duration> {
        self.0.state().answered_at.map(|then| then.elapsed())
    }

    pub fn poll(&self, cx: &mut Context<'_>) -> Result<Poll<T>> {
        let mut state = self.0.state();
        if let Some(item) = state.items.pop_front() {
            self.0.0.has_room.notify_one();
            return Ok(Poll::Ready(item));
        }
        state.waker = Some(cx.waker().clone());
        state.error.take().map_or(Ok(Poll::Pending), Err)
    }
}

impl<T> Drop for Feed<T> {
    fn drop(&mut self) {
        self.0.0.stop.set();
        self.0.state().is_closed = true;
        self.0.0.has_room.notify_all();
    }
}

impl<T> Feeder<T> {
    fn state(&self) -> MutexGuard<'_, State<T>> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Set once the task has ended.
    pub fn stop(&self) -> &Stop {
        &self.0.stop
    }

    /// Reports an answer of the server. The next is due within `interval`, even without new rows.
    #[doc(hidden)]
    pub fn answered(&self, interval: Duration) {
        let (mut state, now) = (self.state(), Instant::now());
        let has_lapsed = !state.is_answering(now);
        state.has_lapsed |= has_lapsed;
        state.answered_at = Some(now);
        state.connected_until = now.checked_add(interval.saturating_add(OVERDUE));
        // The task's idle timeout begins when it hears of this.
        if has_lapsed || !state.seems_connected {
            wake(state);
        }
    }

    /// Reports that rows may wait on the server until the next answer.
    #[doc(hidden)]
    pub fn disconnected(&self) {
        self.state().connected_until = Some(Instant::now());
    }

    /// Waits while the task is backpressured. Fails once it has ended.
    pub fn send(&self, mut item: T) -> Result<()> {
        while let Some(refused) = self.send_within(item, Duration::from_secs(60))? {
            item = refused;
        }
        Ok(())
    }

    /// Returns the item if there is no room in time, for threads that must keep a connection alive.
    pub fn send_within(&self, item: T, time: Duration) -> Result<Option<T>> {
        let is_full = |state: &mut State<T>| !state.is_closed && state.items.len() >= self.0.capacity;
        let waited = self.0.has_room.wait_timeout_while(self.state(), time, is_full);
        let mut state = waited.unwrap_or_else(PoisonError::into_inner).0;
        if state.is_closed {
            return Err(cancelled());
        }
        if is_full(&mut state) {
            return Ok(Some(item));
        }
        state.items.push_back(item);
        wake(state);
        Ok(None)
    }
}

impl<T: Send + 'static> Feeder<T> {
    /// As [`Feed::spawn`].
    pub fn spawn(
        &self,
        name: &str,
        work: impl FnOnce(&Feeder<T>) -> Result<()> + Send + 'static,
    ) -> Result<()> {
        let feeder = self.clone();
        spawn(name, move || {
            if let Err(error) = caught(|| work(&feeder)) {
                let mut state = feeder.state();
                state.error.get_or_insert(error);
                wake(state);
            }
        })
    }
}

fn wake<T>(mut state: MutexGuard<'_, State<T>>) {
    let waker = state.waker.take();
    drop(state);
    waker.into_iter().for_each(Waker::wake);
}

pub(crate) fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<()> {
    let spawned = std::thread::Builder::new().name(name.into()).spawn(work);
    spawned.map(drop).map_err(|error| Error::io("cannot start a thread", error))
}

/// Turns a panic into an error.
#[doc(hidden)]
pub fn caught(work: impl FnOnce() -> Result<()>) -> Result<()> {
    catch_panic(work).unwrap_or_else(|panic| Err(Error::internal(format!("a connector panicked: {panic}"))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_between_two_questions_is_reported_once() {
        let (feed, interval) = (Feed::<()>::new(1), Duration::from_secs(3600));
        assert_eq!(feed.is_connected(), None);
        for _ in 0..2 {
            feed.0.disconnected();
            feed.0.answered(interval);
            assert_eq!(feed.is_connected(), Some(false));
            feed.0.answered(interval);
            assert_eq!(feed.is_connected(), Some(true));
        }
    }
}
