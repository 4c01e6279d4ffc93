//! Captures the stack of another thread: a signal makes it write its return addresses into a static buffer.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use flott_schema::{Error, Result};

use super::{CURRENT, Running};

/// The innermost frames are kept.
const FRAMES_MAX: usize = 128;
/// Capture timeout: a thread in an uninterruptible system call handles no signal.
const PATIENCE: Duration = Duration::from_millis(50);

/// One of the values below, or the address of the `Running` whose stack is wanted.
static REQUEST: AtomicUsize = AtomicUsize::new(FREE);
const FREE: usize = 1;
const WRITING: usize = 2;

static FRAMES: [AtomicUsize; FRAMES_MAX] = [const { AtomicUsize::new(0) }; FRAMES_MAX];
static DEPTH: AtomicUsize = AtomicUsize::new(0);

/// The handler's frame. The kernel's trampoline and then the interrupted code follow it.
pub const HANDLER: &str = "capture::on_signal";

extern "C" fn on_signal(_: libc::c_int) {
    // A panicking thread is already in the unwinder.
    if std::thread::panicking() || !advance(CURRENT.get(), WRITING) {
        return;
    }
    let mut depth = 0;
    // SAFETY: `REQUEST` admits one thread at a time; errno is this thread's own, and is restored for the interrupted code.
    unsafe {
        let errno = *libc::__errno_location();
        backtrace::trace_unsynchronized(|frame| {
            FRAMES[depth].store(frame.ip().addr(), Ordering::Relaxed);
            depth += 1;
            depth < FRAMES_MAX
        });
        *libc::__errno_location() = errno;
    }
    DEPTH.store(depth, Ordering::Relaxed);
    REQUEST.store(FREE, Ordering::Release);
}

fn advance(from: usize, to: usize) -> bool {
    REQUEST.compare_exchange(from, to, Ordering::AcqRel, Ordering::Acquire).is_ok()
}

/// Proof that the signal handler is installed.
pub struct Capture(());

impl Capture {
    /// Installs the handler permanently, since a late signal would otherwise kill the process.
    pub fn install() -> Result<Self> {
        // SAFETY: looks up a name, and calls nothing.
        if unsafe { libc::dlsym(libc::RTLD_DEFAULT, c"_dl_find_object".as_ptr()) }.is_null() {
            // Without it the unwinder takes the loader's lock, which the interrupted code may hold.
            return Err(Error::configuration("flame graphs need glibc 2.35 or later on the workers"));
        }
        static INSTALLED: OnceLock<bool> = OnceLock::new();
        let installed = INSTALLED.get_or_init(|| {
            // The unwinder initialises itself on first use, which must not happen in the handler.
            backtrace::trace(|_| true);
            // SAFETY: all zeros is a valid `sigaction`, and the handler neither allocates nor locks.
            unsafe {
                let mut action: libc::sigaction = std::mem::zeroed();
                libc::sigaction(libc::SIGPROF, std::ptr::null(), &mut action);
                let is_free = [libc::SIG_DFL, libc::SIG_IGN].contains(&action.sa_sigaction);
                (action.sa_sigaction, action.sa_flags) = (on_signal as *const () as usize, libc::SA_RESTART);
                is_free && libc::sigaction(libc::SIGPROF, &action, std::ptr::null_mut()) == 0
            }
        });
        installed
            .then_some(Capture(()))
            .ok_or_else(|| Error::user("the program uses SIGPROF itself, so its stacks cannot be sampled"))
    }

    /// The return addresses of the task, innermost first, and whether it is on a CPU. `None` unless a thread runs it.
    pub fn stack_of(&self, task: &Running) -> Option<(Vec<usize>, bool)> {
        static BUFFER: Mutex<()> = Mutex::new(());
        let _turn = BUFFER.lock().unwrap_or_else(PoisonError::into_inner);
        let thread = task.0.load(Ordering::Relaxed);
        if thread == 0 || !advance(FREE, task.address()) {
            return None;
        }
        let stat = std::fs::read_to_string(format!("/proc/self/task/{thread}/stat")).unwrap_or_default();
        let on_cpu = stat.rsplit_once(") ").is_some_and(|(_, fields)| fields.starts_with('R'));
        // SAFETY: passes only integers, and cannot signal another process.
        unsafe { libc::syscall(libc::SYS_tgkill, libc::getpid(), thread, libc::SIGPROF) };
        let sent = Instant::now();
        while REQUEST.load(Ordering::Acquire) != FREE {
            let (is_late, has_left) = (sent.elapsed() > PATIENCE, task.0.load(Ordering::Relaxed) == 0);
            // A handler that has begun frees the buffer itself.
            let is_withdrawn = (is_late || has_left) && advance(task.address(), FREE);
            if is_withdrawn || is_late {
                return None;
            }
            std::thread::sleep(Duration::from_micros(50));
        }
        let frames = &FRAMES[..DEPTH.load(Ordering::Relaxed)];
        Some((frames.iter().map(|frame| frame.load(Ordering::Relaxed)).collect(), on_cpu))
    }
}
