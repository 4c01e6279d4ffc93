//! Slots: one thread each, an actix arbiter with its own single-threaded tokio runtime.

use std::cell::OnceCell;

use actix::{Actor, Addr, Arbiter, Context};

/// A thread that runs subtask actors. It starts with the first of them, since most jobs use few of a worker's slots.
#[derive(Default)]
pub struct Slot {
    arbiter: OnceCell<Arbiter>,
}

impl Slot {
    /// Constructs and starts an actor on the slot's thread. An actix system must be running on the calling thread.
    pub fn start_actor<A: Actor<Context = Context<A>>>(
        &self,
        make: impl FnOnce() -> A + Send + 'static,
    ) -> Addr<A> {
        A::start_in_arbiter(&self.arbiter.get_or_init(Arbiter::new).handle(), move |_| make())
    }

    /// Ends the thread once its current work is done.
    pub fn stop(&self) {
        if let Some(arbiter) = self.arbiter.get() {
            arbiter.stop();
        }
    }
}
