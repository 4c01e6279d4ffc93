//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! What the client and the embedded cluster need from the operating system. `unix` and `windows` have the same items.
//!
//! Callers: every room but `schema`. Not allowed here: knowledge of Flott. Workers and executors need Linux, and call it
//! directly.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

pub use system::*;

/// Whether this host can run workers, and so whether workers can run programs built for it.
pub const RUNS_WORKERS: bool = cfg!(target_os = "linux");

/// A request to end the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndSignal {
    /// Ctrl-C.
    Interrupt,
    /// SIGTERM, or Ctrl-Break on Windows.
    Terminate,
}

/// The folder for the user's caches, by the XDG convention. It may not exist.
pub fn user_cache() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")))
}

/// Fills `buffer` from `offset` on. On Windows this moves the file's position, so open a file that is still written in append mode.
pub fn read_exact_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    read_exact_with(buffer, offset, |buffer, offset| read_at(file, buffer, offset))
}

/// The same with any function that reads at an offset.
pub fn read_exact_with(
    mut buffer: &mut [u8],
    mut offset: u64,
    read_at: impl Fn(&mut [u8], u64) -> io::Result<usize>,
) -> io::Result<()> {
    while !buffer.is_empty() {
        match read_at(buffer, offset) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(count) => (buffer, offset) = (&mut buffer[count..], offset + count as u64),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Fails the connection when sent data stays unacknowledged for `silence`. Only Linux can; other systems keep their own timeout.
pub fn limit_silence(stream: &TcpStream, silence: Duration) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    SockRef::from(stream).set_tcp_user_timeout(Some(silence.min(Duration::from_millis(i32::MAX as u64))))?;
    let _ = (stream, silence);
    Ok(())
}

/// Probes an idle connection, so that a dead peer is noticed within about `silence`.
pub fn keep_alive(stream: &TcpStream, silence: Duration) -> io::Result<()> {
    SockRef::from(stream)
        .set_tcp_keepalive(&TcpKeepalive::new().with_time(silence / 3).with_interval(silence / 6))
}

/// Ends a connection at once, even if another process holds a copy of its socket.
pub fn hang_up(stream: &TcpStream) {
    // It may be closed already.
    let _ = SockRef::from(stream).shutdown(std::net::Shutdown::Both);
}

/// Ends the process without running exit handlers, which may wait for threads that are stuck.
pub fn exit_at_once(code: i32) -> ! {
    // SAFETY: takes a number and does not return.
    unsafe { libc::_exit(code) }
}

/// The texts of `stat` and `wchan` of each thread of a process; none without Linux's `/proc`.
pub fn thread_states(process: u32) -> impl Iterator<Item = (String, String)> {
    std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten().filter_map(|thread| {
        let read = |name: &str| std::fs::read_to_string(thread.path().join(name));
        Some((read("stat").ok()?, read("wchan").unwrap_or_default()))
    })
}
