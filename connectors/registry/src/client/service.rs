//! The request thread, and futures for its responses.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use flott_schema::{Error, ErrorKind, Result};

use super::requests::Requests;
use super::settings::Settings;

/// Maximum queued requests. A task has one at a time.
const WAITING_MAX: usize = 10_000;

type Work = Box<dyn FnOnce(&mut Requests) + Send>;

/// Runs requests sequentially, on a thread that starts with the first request and ends with the service.
pub(crate) struct Service {
    settings: Settings,
    line: Arc<RequestQueue>,
}

/// The thread's request queue.
struct RequestQueue {
    state: Mutex<RequestQueueState>,
    changed: Condvar,
}

struct RequestQueueState {
    waiting: VecDeque<Work>,
    is_open: bool,
    has_thread: bool,
}

impl Service {
    pub fn new(settings: Settings) -> Self {
        let state = RequestQueueState { waiting: VecDeque::new(), is_open: true, has_thread: false };
        Service {
            settings,
            line: Arc::new(RequestQueue { state: Mutex::new(state), changed: Condvar::new() }),
        }
    }

    /// Runs `work` on the thread.
    pub fn ask<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&mut Requests) -> Result<T> + Send + 'static,
    ) -> Call<T> {
        let waited = Arc::new(Mutex::new(Waited::Open(None)));
        let (answer, call) = (Responder(waited.clone()), Call { waited, _service: self.clone() });
        let mut state = self.line.lock();
        if state.waiting.len() >= WAITING_MAX {
            answer.give(Err(Error::new(
                ErrorKind::Resources,
                format!("schema registry {}: {WAITING_MAX} requests are already waiting", self.settings.url),
            )));
            return call;
        }
        state.waiting.push_back(Box::new(move |requests| {
            // The caller may be gone by now.
            if answer.is_wanted() {
                let given = work(requests);
                answer.give(given);
            }
        }));
        if !state.has_thread {
            let (settings, line) = (self.settings.clone(), self.line.clone());
            let thread = std::thread::Builder::new().name("schema-registry".into());
            match thread.spawn(move || serve(settings, line)) {
                Ok(_) => state.has_thread = true,
                // Dropping the work completes its call.
                Err(_) => state.waiting.clear(),
            }
        }
        self.line.changed.notify_all();
        call
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        let mut state = self.line.lock();
        state.is_open = false;
        state.waiting.clear();
        self.line.changed.notify_all();
    }
}

impl RequestQueue {
    fn lock(&self) -> MutexGuard<'_, RequestQueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The next request; `None` on shutdown.
    fn next(&self) -> Option<Work> {
        let state = self.lock();
        let mut state = self
            .changed
            .wait_while(state, |state| state.is_open && state.waiting.is_empty())
            .unwrap_or_else(PoisonError::into_inner);
        state.waiting.pop_front()
    }

    /// Sleeps, waking early on shutdown. Returns whether the service is still running.
    fn pause(&self, time: Duration) -> bool {
        let state = self.lock();
        let (state, _) = self
            .changed
            .wait_timeout_while(state, time, |state| state.is_open)
            .unwrap_or_else(PoisonError::into_inner);
        state.is_open
    }
}

fn serve(settings: Settings, line: Arc<RequestQueue>) {
    /// Lets the next request start a new thread if this one panics.
    struct End(Arc<RequestQueue>);
    impl Drop for End {
        fn drop(&mut self) {
            let mut state = self.0.lock();
            state.has_thread = false;
            state.waiting.clear();
        }
    }
    let _end = End(line.clone());
    let sleeper = line.clone();
    let mut requests = Requests::new(settings, Box::new(move |time| sleeper.pause(time)));
    while let Some(work) = line.next() {
        work(&mut requests);
    }
}

/// A pending response. Tasks poll it; a program may [`wait`](Call::wait) for it.
#[must_use]
pub struct Call<T> {
    waited: Arc<Mutex<Waited<T>>>,
    /// Keeps the service alive until the response arrives or the call is dropped.
    _service: Arc<Service>,
}

enum Waited<T> {
    Open(Option<Waker>),
    Answered(Result<T>),
    Taken,
}

struct Responder<T>(Arc<Mutex<Waited<T>>>);

impl<T> Responder<T> {
    fn is_wanted(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    /// The first result wins.
    fn give(&self, answer: Result<T>) {
        let mut waited = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Waited::Open(waker) = &mut *waited {
            let waker = waker.take();
            *waited = Waited::Answered(answer);
            drop(waited);
            if let Some(waker) = waker {
                waker.wake();
            }
        }
    }
}

impl<T> Drop for Responder<T> {
    fn drop(&mut self) {
        self.give(Err(Error::internal("the thread that asks the schema registry has ended")));
    }
}

impl<T> Future for Call<T> {
    type Output = Result<T>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<T>> {
        let mut waited = self.waited.lock().unwrap_or_else(PoisonError::into_inner);
        if let Waited::Open(waker) = &mut *waited {
            *waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        match std::mem::replace(&mut *waited, Waited::Taken) {
            Waited::Answered(answer) => Poll::Ready(answer),
            _ => Poll::Ready(Err(Error::internal("an answer of the schema registry was requested twice"))),
        }
    }
}

impl<T> Call<T> {
    /// Blocks until the response arrives; for programs that query a registry before their job starts.
    pub fn wait(mut self) -> Result<T> {
        struct Unpark(std::thread::Thread);
        impl Wake for Unpark {
            fn wake(self: Arc<Self>) {
                self.0.unpark();
            }
        }
        let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
        let mut cx = Context::from_waker(&waker);
        loop {
            if let Poll::Ready(answer) = Pin::new(&mut self).poll(&mut cx) {
                return answer;
            }
            std::thread::park();
        }
    }
}
