//! A bounded queue from blocking threads to a task.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use derive_where::derive_where;
use flott_dataflow::function::catch_panic;
use flott_schema::{Error, Result};

use crate::retry::{Stop, cancelled};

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
}

impl<T: Send + 'static> Feed<T> {
    pub fn new(capacity: usize) -> Self {
        let state = Mutex::new(State { items: VecDeque::new(), error: None, waker: None, is_closed: false });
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
