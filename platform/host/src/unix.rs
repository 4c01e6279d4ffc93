//! Linux and macOS.

use std::fs::{File, Metadata, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, fchown};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, ExitStatus};

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::EndSignal;

/// The processor time that the calling thread has used, if the system tells.
pub fn thread_cpu_time() -> Option<std::time::Duration> {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for the write.
    let code = unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &mut time) };
    (code == 0).then(|| std::time::Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}

/// Listens for requests to end the process, in place of their default action.
pub struct EndSignals {
    interrupt: Signal,
    terminate: Signal,
}

impl EndSignals {
    /// Must be called inside a tokio runtime.
    pub fn listen() -> io::Result<Self> {
        Ok(EndSignals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) -> EndSignal {
        tokio::select! {
            _ = self.interrupt.recv() => EndSignal::Interrupt,
            _ = self.terminate.recv() => EndSignal::Terminate,
        }
    }
}

/// Reads at an offset.
pub fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    file.read_at(buffer, offset)
}

/// Writes at an offset.
pub fn write_all_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    file.write_all_at(bytes, offset)
}

/// Makes a folder's entries durable.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Options for a file that only its owner may read.
pub fn private_file() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(0o600);
    options
}

/// Creates a folder and its parents, private to the owner.
pub fn create_private_folder(folder: &Path) -> io::Result<()> {
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

/// Whether it is a folder of this user's, which nobody else can enter.
pub fn is_private_folder(folder: &Path) -> bool {
    // SAFETY: takes no arguments and cannot fail.
    let user = unsafe { libc::geteuid() };
    folder
        .symlink_metadata()
        .is_ok_and(|found| found.is_dir() && found.uid() == user && found.mode() & 0o077 == 0)
}

/// Differs after any write to the file, also after one that restores its time of modification.
pub fn file_version(file: &Metadata) -> Option<String> {
    Some(format!("{}-{}-{}-{}.{}", file.dev(), file.ino(), file.len(), file.ctime(), file.ctime_nsec()))
}

/// Whether every user may read the file.
pub fn is_world_readable(file: &Metadata) -> bool {
    file.mode() & 0o004 != 0
}

/// Whether the file may be run.
pub fn is_executable(file: &Metadata) -> bool {
    file.mode() & 0o111 != 0
}

/// The file system that a file is on.
pub fn device(file: &Metadata) -> Option<u64> {
    Some(file.dev())
}

/// Whether the file has no other name.
pub fn is_only_link(file: &Metadata) -> bool {
    file.nlink() == 1
}

/// The available and the total bytes of the file system that holds `folder`.
pub fn disk_space(folder: &Path) -> Option<(u64, u64)> {
    let path = std::ffi::CString::new(folder.as_os_str().as_encoded_bytes()).ok()?;
    // SAFETY: an all-zero `statvfs` is a valid one.
    let mut disk: libc::statvfs = unsafe { std::mem::zeroed() };
    // SAFETY: `path` ends with a zero, and `disk` is valid for the write.
    let code = unsafe { libc::statvfs(path.as_ptr(), &mut disk) };
    #[allow(clippy::unnecessary_cast, reason = "the fields' types differ between systems")]
    let (available, total, unit) = (disk.f_bavail as u64, disk.f_blocks as u64, disk.f_frsize as u64);
    (code == 0).then(|| (available.saturating_mul(unit), total.saturating_mul(unit)))
}

/// Changes when the file is replaced by another.
pub fn file_identity(file: &Metadata) -> u64 {
    file.ino()
}

/// The user who owns the file.
pub fn owner(file: &Metadata) -> Option<u32> {
    Some(file.uid())
}

/// Gives `new` the owner and permissions of `old`.
pub fn copy_access(old: &Metadata, new: &File) -> io::Result<()> {
    let own = new.metadata()?;
    if (old.uid(), old.gid()) != (own.uid(), own.gid()) {
        fchown(new, Some(old.uid()), Some(old.gid()))?;
    }
    new.set_permissions(old.permissions())
}

/// Raises the limit of open files as far as allowed, and returns it.
pub fn raise_open_files() -> io::Result<u64> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: only writes `limit`.
    checked(unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) })?;
    // macOS reports no hard limit, and refuses more than OPEN_MAX.
    let most = if cfg!(target_os = "macos") { limit.rlim_max.min(10_240) } else { limit.rlim_max };
    if limit.rlim_cur < most {
        limit.rlim_cur = most;
        // SAFETY: only reads `limit`.
        checked(unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &limit) })?;
    }
    Ok(limit.rlim_cur)
}

/// Makes the child receive SIGTERM when this process dies. Linux only.
pub fn end_with_this_process(command: &mut Command) {
    #[cfg(target_os = "linux")]
    // SAFETY: between fork and exec the closure makes one system call with integer arguments, and does not
    // allocate.
    unsafe {
        let prepare =
            || checked(libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGTERM as libc::c_ulong, 0, 0, 0));
        std::os::unix::process::CommandExt::pre_exec(command, prepare);
    }
    let _ = command;
}

/// Forwards a signal to a child that has not been reaped.
pub fn pass_on(signal: EndSignal, child: u32) {
    let Ok(child) = libc::pid_t::try_from(child) else { return };
    let number = if signal == EndSignal::Interrupt { libc::SIGINT } else { libc::SIGTERM };
    // SAFETY: takes only integers.
    unsafe { libc::kill(child, number) };
}

/// The signal that ended a process.
pub fn killed_by(status: ExitStatus) -> Option<i32> {
    status.signal()
}

/// Lets a write to a closed pipe end the process silently.
pub fn end_on_closed_pipe() {
    // SAFETY: the default action needs no handler.
    unsafe { libc::signal(libc::SIGPIPE, libc::SIG_DFL) };
}

fn checked(result: libc::c_int) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// The height of the terminal on standard output, if it takes ANSI escapes.
pub fn terminal_rows() -> Option<usize> {
    let mut size = libc::winsize { ws_row: 0, ws_col: 0, ws_xpixel: 0, ws_ypixel: 0 };
    // SAFETY: the request fills in a `winsize`.
    let is_terminal = unsafe { libc::ioctl(libc::STDOUT_FILENO, libc::TIOCGWINSZ, &raw mut size) } == 0;
    let is_dumb = std::env::var_os("TERM").is_some_and(|name| name == "dumb");
    (is_terminal && !is_dumb && size.ws_row > 0).then_some(size.ws_row.into())
}
