//! Tracks which thread is running a task, and captures its call stack for flame graphs.
//!
//! Called by the pump and the executor. Must never allocate or lock in a signal handler.

#[cfg(target_os = "linux")]
mod capture;
#[cfg(target_os = "linux")]
pub mod profiler;

use std::cell::Cell;
use std::sync::atomic::{AtomicI32, Ordering};

thread_local! {
    /// Address of the [`Running`] of the task that this thread runs; 0 between tasks.
    static CURRENT: Cell<usize> = const { Cell::new(0) };
    static THREAD: i32 = thread_id();
}

/// The kernel's id of the thread while it runs the task, else 0.
#[derive(Default)]
pub(crate) struct Running(AtomicI32);

impl Running {
    pub fn enter(&self) {
        CURRENT.set(self.address());
        self.0.store(THREAD.with(|id| *id), Ordering::Relaxed);
    }

    pub fn leave(&self) {
        self.0.store(0, Ordering::Relaxed);
        CURRENT.set(0);
    }

    fn address(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }
}

fn thread_id() -> i32 {
    #[cfg(target_os = "linux")]
    // SAFETY: takes no arguments.
    return unsafe { libc::syscall(libc::SYS_gettid) } as i32;
    #[cfg(not(target_os = "linux"))]
    0
}
