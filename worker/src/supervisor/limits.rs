//! Executor memory limits: `worker.slot.memory` for each slot that the job holds on the worker.
//!
//! If the worker can subdivide its cgroup (version 2, memory controller delegated, no other processes), each
//! executor gets its own cgroup with `memory.max`: all memory counts, and the kernel kills an executor that
//! exceeds it. Otherwise the limit is `RLIMIT_DATA`: private writable memory counts, and an allocation beyond
//! it fails, which aborts a Rust program.

use std::io::Result;
use std::path::{Path, PathBuf};

/// Per-process overhead for code, stacks and queues. Added if the limit counts address space.
const PROCESS_BYTES: u64 = 128 << 20;

/// Makes mimalloc, which most programs use, commit memory on demand. Otherwise it makes 1 GiB writable up
/// front, which counts as used.
pub const TAKE_NO_MEMORY_AHEAD: (&str, &str) = ("MIMALLOC_ARENA_EAGER_COMMIT", "0");

/// How limits are set on this host.
#[derive(Debug)]
pub enum Limits {
    /// No limits.
    Off,
    /// By `RLIMIT_DATA`.
    Data {
        /// Bytes per slot.
        slot_bytes: u64,
    },
    /// By cgroups below this folder.
    Cgroup {
        /// Bytes per slot.
        slot_bytes: u64,
        /// The worker's cgroup, parent of the executors' cgroups.
        parent: PathBuf,
    },
}

/// The limit of one executor. Its cgroup is removed on drop.
#[derive(Debug)]
pub struct ExecutorLimit {
    kind: LimitKind,
    bytes: u64,
}

#[derive(Debug)]
enum LimitKind {
    Off,
    Data,
    Cgroup(PathBuf),
}

impl Limits {
    /// Detects the mechanism available on this host. A `slot_bytes` of 0 disables limits.
    pub fn detect(slot_bytes: u64) -> Self {
        if slot_bytes == 0 {
            return Limits::Off;
        }
        match divide_own_cgroup() {
            Ok(parent) => Limits::Cgroup { slot_bytes, parent },
            Err(reason) => {
                tracing::info!("executors are limited by RLIMIT_DATA, not by cgroups: {reason}");
                Limits::Data { slot_bytes }
            }
        }
    }

    /// The limit of a new executor.
    pub fn executor(&self, number: u64, slots: u32) -> Result<ExecutorLimit> {
        let mut limit = ExecutorLimit::none();
        match self {
            Limits::Off => {}
            Limits::Data { .. } => limit.kind = LimitKind::Data,
            Limits::Cgroup { parent, .. } => {
                limit.kind = LimitKind::Cgroup(new_group(parent, &format!("flott-executor-{number}-"))?);
            }
        }
        self.resize(&mut limit, slots, None)?;
        Ok(limit)
    }

    /// Adjusts the limit to a new slot count. `process` is the executor, if already running.
    pub fn resize(&self, limit: &mut ExecutorLimit, slots: u32, process: Option<i32>) -> Result<()> {
        match (self, &limit.kind) {
            (Limits::Data { slot_bytes }, LimitKind::Data) => {
                limit.bytes = slot_bytes.saturating_mul(u64::from(slots)).saturating_add(PROCESS_BYTES);
                process.map_or(Ok(()), |process| set_data_limit(process, limit.bytes))
            }
            (Limits::Cgroup { slot_bytes, .. }, LimitKind::Cgroup(group)) => {
                limit.bytes = slot_bytes.saturating_mul(u64::from(slots));
                // The file is missing without swap accounting.
                let _ = std::fs::write(group.join("memory.swap.max"), "0");
                std::fs::write(group.join("memory.max"), limit.bytes.to_string())
            }
            _ => Ok(()),
        }
    }
}

impl ExecutorLimit {
    /// No limit.
    pub fn none() -> Self {
        ExecutorLimit { kind: LimitKind::Off, bytes: 0 }
    }

    /// The `RLIMIT_DATA`, if any, that the child must set between fork and exec. Allocates nothing.
    pub fn data_bytes(&self) -> Option<u64> {
        matches!(self.kind, LimitKind::Data).then_some(self.bytes)
    }

    /// Puts a process that has just started under the limit.
    pub fn enter(&self, process: u32) -> Result<()> {
        match &self.kind {
            LimitKind::Cgroup(group) => std::fs::write(group.join("cgroup.procs"), process.to_string()),
            _ => Ok(()),
        }
    }

    /// The message for an executor that died of its memory limit; `None` for other causes. `tail` is the end
    /// of its stderr.
    pub fn exceeded(&self, signal: Option<i32>, tail: &str) -> Option<String> {
        let exceeded = match &self.kind {
            LimitKind::Off => false,
            LimitKind::Data => {
                tail.contains("memory allocation of")
                    || tail.contains("Cannot allocate memory")
                    || tail.contains("out of memory")
            }
            LimitKind::Cgroup(group) => signal == Some(libc::SIGKILL) && oom_kills(group) > 0,
        };
        let mib = self.bytes >> 20;
        exceeded.then(|| {
            format!("it needed more memory than the {mib} MiB that its slots give it (worker.slot.memory)")
        })
    }
}

impl Drop for ExecutorLimit {
    fn drop(&mut self) {
        if let LimitKind::Cgroup(group) = &self.kind {
            // Kill any processes that the executor left. A group that is not empty cannot be removed, which
            // is harmless.
            let _ = std::fs::write(group.join("cgroup.kill"), "1");
            let _ = std::fs::remove_dir(group);
        }
    }
}

/// Creates a cgroup whose name cannot collide with a killed worker's leftovers in the same parent.
fn new_group(parent: &Path, prefix: &str) -> Result<PathBuf> {
    let made = tempfile::Builder::new().prefix(prefix).make_in(parent, |path| std::fs::create_dir(path))?;
    // A cgroup must be removed as a directory, not as a file.
    made.into_temp_path().keep().map_err(|kept| kept.error)
}

/// Sets `RLIMIT_DATA` of a running process (`0` for this one), capped at the hard limit, which only root may
/// raise.
fn set_data_limit(process: i32, bytes: u64) -> Result<()> {
    let mut limit = data_limit(process)?;
    limit.rlim_cur = bytes.min(limit.rlim_max);
    // SAFETY: `limit` is a valid `rlimit` during the call, and the old value is not requested.
    match unsafe { libc::prlimit(process, libc::RLIMIT_DATA, &limit, std::ptr::null_mut()) } {
        0 => Ok(()),
        _ => Err(std::io::Error::last_os_error()),
    }
}

fn data_limit(process: i32) -> Result<libc::rlimit> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is writable during the call, and no new value is passed.
    match unsafe { libc::prlimit(process, libc::RLIMIT_DATA, std::ptr::null(), &mut limit) } {
        0 => Ok(limit),
        _ => Err(std::io::Error::last_os_error()),
    }
}

/// Sets `RLIMIT_DATA` of the calling process. Safe between fork and exec.
pub fn limit_own_data(bytes: u64) -> Result<()> {
    set_data_limit(0, bytes)
}

fn oom_kills(group: &Path) -> u64 {
    let events = std::fs::read_to_string(group.join("memory.events")).unwrap_or_default();
    let line = events.lines().find_map(|line| line.strip_prefix("oom_kill "));
    line.and_then(|count| count.trim().parse().ok()).unwrap_or(0)
}

/// Moves this process into a child of its cgroup, so that the cgroup can have other children. Returns the
/// cgroup; rolls back on failure.
fn divide_own_cgroup() -> std::result::Result<PathBuf, String> {
    let own = std::fs::read_to_string("/proc/self/cgroup").map_err(|error| error.to_string())?;
    let path = own.lines().find_map(|line| line.strip_prefix("0::")).ok_or("there is no cgroup version 2")?;
    let parent = Path::new("/sys/fs/cgroup").join(path.trim_start_matches('/'));
    let controllers = std::fs::read_to_string(parent.join("cgroup.controllers"))
        .map_err(|_| "cgroup version 2 is not mounted at /sys/fs/cgroup".to_string())?;
    if !controllers.split_whitespace().any(|controller| controller == "memory") {
        return Err("the memory controller is not delegated to this cgroup".into());
    }
    let child =
        new_group(&parent, "flott-worker-").map_err(|error| format!("{}: {error}", parent.display()))?;
    let own_process = std::process::id().to_string();
    let divided = std::fs::write(child.join("cgroup.procs"), &own_process)
        .and_then(|()| std::fs::write(parent.join("cgroup.subtree_control"), "+memory"));
    divided.map_err(|error| {
        let _ = std::fs::write(parent.join("cgroup.procs"), &own_process);
        let _ = std::fs::remove_dir(&child);
        format!("{}: {error}", parent.display())
    })?;
    Ok(parent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_grows_with_the_slots() {
        let limits = Limits::Data { slot_bytes: 1 << 30 };
        let mut limit = limits.executor(1, 2).unwrap();
        assert_eq!(limit.data_bytes(), Some((2 << 30) + PROCESS_BYTES));
        limits.resize(&mut limit, 3, None).unwrap();
        assert_eq!(limit.data_bytes(), Some((3 << 30) + PROCESS_BYTES));
        assert!(Limits::Off.executor(1, 2).unwrap().data_bytes().is_none());
    }

    #[test]
    fn a_hard_limit_is_kept_and_not_exceeded() {
        let mut child = std::process::Command::new("sleep").arg("60").spawn().unwrap();
        let process = i32::try_from(child.id()).unwrap();
        let hard = libc::rlimit { rlim_cur: 1 << 30, rlim_max: 1 << 30 };
        // SAFETY: `hard` is a valid `rlimit` during the call, and the old value is not requested.
        assert_eq!(unsafe { libc::prlimit(process, libc::RLIMIT_DATA, &hard, std::ptr::null_mut()) }, 0);
        let mut soft = Vec::new();
        for bytes in [512 << 20, 2 << 30, 768 << 20] {
            set_data_limit(process, bytes).unwrap();
            let limit = data_limit(process).unwrap();
            assert_eq!(limit.rlim_max, 1 << 30);
            soft.push(limit.rlim_cur);
        }
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(soft, [512 << 20, 1 << 30, 768 << 20]);
    }

    #[test]
    fn a_failed_allocation_is_explained_only_where_there_is_a_limit() {
        let tail = "memory allocation of 1073741824 bytes failed";
        let limits = Limits::Data { slot_bytes: 64 << 20 };
        let said = limits.executor(1, 1).unwrap().exceeded(Some(libc::SIGABRT), tail).unwrap();
        assert!(said.contains("192 MiB") && said.contains("worker.slot.memory"), "{said}");
        assert!(limits.executor(1, 1).unwrap().exceeded(Some(libc::SIGABRT), "panicked").is_none());
        assert!(Limits::Off.executor(1, 1).unwrap().exceeded(Some(libc::SIGABRT), tail).is_none());
    }
}
