//! Starts, kills and reaps executor and client processes.
//!
//! A child dies with its worker: the kernel kills it when the spawning thread exits. So call [`spawn`] only
//! on a thread that lives as long as the worker process.

use std::io::{ErrorKind, Result, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::rc::Rc;
use std::time::Duration;

use flott_schema::job::ProgramRef;
use flott_schema::{secrets, variables};
use tempfile::TempPath;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::executor::FOLDER_KEY;
use crate::rotate::{RotatingFile, Rotation};
use crate::supervisor::limits::{ExecutorLimit, TAKE_NO_MEMORY_AHEAD, limit_own_data};
use crate::supervisor::output::{Tail, copy};

/// How long to wait for output after a process exits: one of its children may hold the stream open.
const OUTPUT_DEADLINE: Duration = Duration::from_millis(500);
/// Attempts while a process that is about to start still has the program file open for writing.
const BUSY_TRIES: u32 = 50;
const BUSY_PAUSE: Duration = Duration::from_millis(10);
/// OOM score adjustment, so that the kernel kills an executor rather than the worker.
const OUT_OF_MEMORY_SCORE: &str = "500";
/// What Linux allows for one environment variable, with its name, `=` and a final zero.
const VARIABLE_BYTES_MAX: usize = 128 << 10;

/// A process that is running or not yet reaped.
pub struct Running {
    child: Child,
    outputs: [oneshot::Receiver<()>; 2],
    tail: Tail,
    process: Rc<Process>,
    /// Deleted when the process has ended.
    _configuration: Option<TempPath>,
}

/// A handle for killing a process; harmless once it is gone.
#[derive(Debug)]
pub struct Process {
    id: std::cell::Cell<Option<libc::pid_t>>,
}

impl Process {
    /// The process id, or `None` once the process is gone.
    pub fn id(&self) -> Option<libc::pid_t> {
        self.id.get()
    }

    /// Kills the process and its children.
    pub fn kill(&self) {
        if let Some(id) = self.id.get() {
            // SAFETY: kill takes only integers. The id is cleared when the child is reaped, so it cannot
            // belong to another process; the child leads its group.
            unsafe {
                libc::kill(-id, libc::SIGKILL);
                libc::kill(id, libc::SIGKILL);
            }
        }
    }
}

/// Parameters for starting a process.
pub struct Start<'a> {
    /// The file of the program.
    pub path: &'a Path,
    /// Its arguments and configuration.
    pub program: &'a ProgramRef,
    /// Environment variables that select the role: executor or client.
    pub variables: &'a [(&'a str, &'a str)],
    /// A private folder, for a large configuration.
    pub folder: &'a Path,
    /// Its memory limit.
    pub limit: &'a ExecutorLimit,
    /// Name of its log files without `.out` and `.log`.
    pub log: &'a Path,
    /// How large its log files grow.
    pub rotation: Rotation,
}

/// Starts the process of a program.
pub async fn spawn(start: Start<'_>) -> Result<Running> {
    let mut command = Command::new(start.path);
    command.args(&start.program.arguments);
    // The worker's settings must not leak into the job, which must build the same graph on every host.
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(|name| name.starts_with("FLOTT_") && name != flott_faults::VARIABLE) {
            command.env_remove(name);
        }
    }
    let configuration = configure(&mut command, &start)?;
    command.envs(start.variables.iter().copied());
    command.envs(secrets::folder().map(|folder| (secrets::VARIABLE, folder)));
    let (name, value) = TAKE_NO_MEMORY_AHEAD;
    if start.limit.data_bytes().is_some() && std::env::var_os(name).is_none() {
        command.env(name, value);
    }
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    // Use a separate process group: it gets no Ctrl-C from the worker's terminal, and is killed as a whole.
    command.process_group(0);
    let (worker, data_bytes) = (std::process::id(), start.limit.data_bytes());
    // SAFETY: the closure runs between fork and exec. It makes system calls only, allocates nothing and takes
    // no lock.
    unsafe { command.pre_exec(move || prepare(worker, data_bytes)) };

    let file = |ending: &str| {
        let mut name = start.log.as_os_str().to_owned();
        name.push(ending);
        RotatingFile::open(name, start.rotation)
    };
    let (out, mut log) = (file(".out")?, file(".log")?);
    let tail = Tail::default();
    match folder_of(start.program) {
        Ok(None) => {}
        Ok(Some(folder)) => {
            command.current_dir(folder);
        }
        Err(missing) => {
            let here = std::env::current_dir().unwrap_or_default();
            let notice = format!(
                "relative paths are resolved against {} here: there is no folder {missing}\n",
                here.display()
            );
            tail.push(notice.as_bytes());
            // The job can run without the notice.
            let _ = log.write_all(notice.as_bytes());
        }
    }
    let mut child = start_unless_busy(&mut command).await?;
    let id = child.id();
    let _ = std::fs::write(format!("/proc/{id}/oom_score_adj"), OUT_OF_MEMORY_SCORE);
    let process = Rc::new(Process { id: std::cell::Cell::new(libc::pid_t::try_from(id).ok()) });
    let watched = start.limit.enter(id).and_then(|()| {
        let missing = || std::io::Error::other("an executor has no output");
        let out = copy(child.stdout.take().ok_or_else(missing)?, out, Tail::default())?;
        let log = copy(child.stderr.take().ok_or_else(missing)?, log, tail.clone())?;
        Ok([out, log])
    });
    match watched {
        Ok(outputs) => Ok(Running { child, outputs, tail, process, _configuration: configuration }),
        Err(error) => {
            process.kill();
            let _ = child.wait();
            Err(error)
        }
    }
}

/// Passes the job's configuration: in the variable, where programs of every release read it, or else in a file that
/// only this user can read.
fn configure(command: &mut Command, start: &Start<'_>) -> Result<Option<TempPath>> {
    let pairs = start.program.configuration.iter().map(|(key, value)| format!("{key}={value}"));
    let (name, list) = (variables::DYNAMIC_PROPERTIES, serde_json::to_string(&Vec::from_iter(pairs))?);
    if name.len() + list.len() + 2 <= VARIABLE_BYTES_MAX {
        command.env(name, list);
        return Ok(None);
    }
    let mut file = tempfile::Builder::new().prefix("configuration-").tempfile_in(start.folder)?;
    file.write_all(list.as_bytes())?;
    command.env(name, format!("@{}", file.path().display()));
    Ok(Some(file.into_temp_path()))
}

/// The folder from which the job was submitted, so that relative paths resolve the same. Fails with its name
/// if this host lacks it.
fn folder_of(program: &ProgramRef) -> std::result::Result<Option<PathBuf>, &str> {
    let Some((_, folder)) = program.configuration.iter().find(|(key, _)| key == FOLDER_KEY) else {
        return Ok(None);
    };
    // Looking up "." also checks the permission to enter the folder.
    match Path::new(folder).join(".").metadata() {
        Ok(there) if there.is_dir() => Ok(Some(folder.into())),
        _ => Err(folder),
    }
}

async fn start_unless_busy(command: &mut Command) -> Result<Child> {
    for _ in 1..BUSY_TRIES {
        match command.spawn() {
            Err(error) if error.kind() == ErrorKind::ExecutableFileBusy => {
                tokio::time::sleep(BUSY_PAUSE).await
            }
            started => return started,
        }
    }
    command.spawn()
}

/// Runs in the child before exec.
fn prepare(worker: u32, data_bytes: Option<u64>) -> Result<()> {
    // SAFETY: prctl with these arguments takes only integers.
    if unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong, 0, 0, 0) } != 0 {
        return Err(std::io::Error::last_os_error());
    }
    // The worker may have ended before this was set.
    // SAFETY: getppid has no preconditions.
    if u32::try_from(unsafe { libc::getppid() }) != Ok(worker) {
        return Err(std::io::Error::from_raw_os_error(libc::ESRCH));
    }
    data_bytes.map_or(Ok(()), limit_own_data)
}

impl Running {
    /// A handle for killing the process.
    pub fn process(&self) -> Rc<Process> {
        self.process.clone()
    }

    /// Waits for the process to exit. Returns its status and the last lines of its stderr.
    pub async fn ended(mut self) -> Result<(ExitStatus, String)> {
        let mut children = signal(SignalKind::child())?;
        let status = loop {
            // Check after subscribing to SIGCHLD, so that no exit is missed.
            if has_ended(self.child.id())? {
                // The child is not reaped yet, so its group id is still valid: kill its children.
                self.process.kill();
                break self.child.wait()?;
            }
            children.recv().await;
        };
        self.process.id.set(None);
        let [out, log] = self.outputs;
        let _ = timeout(OUTPUT_DEADLINE, async { (out.await, log.await) }).await;
        Ok((status, self.tail.lines()))
    }
}

/// Whether a child has exited, without reaping it.
fn has_ended(child: u32) -> Result<bool> {
    // SAFETY: an all-zero `siginfo_t` is a valid one.
    let mut info: libc::siginfo_t = unsafe { std::mem::zeroed() };
    let how = libc::WEXITED | libc::WNOWAIT | libc::WNOHANG;
    // SAFETY: `info` is writable during the call.
    if unsafe { libc::waitid(libc::P_PID, child, &mut info, how) } != 0 {
        return Err(std::io::Error::last_os_error());
    }
    // SAFETY: waitid has filled in a child's change of state, or left zeros.
    Ok(unsafe { info.si_pid() } != 0)
}

/// Formats an exit status.
pub fn describe(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("ended with exit status {code}"),
        (None, Some(signal)) => match signal_name(signal) {
            Some(name) => format!("ended by signal {signal} ({name})"),
            None => format!("ended by signal {signal}"),
        },
        (None, None) => "ended".into(),
    }
}

fn signal_name(signal: i32) -> Option<&'static str> {
    Some(match signal {
        libc::SIGHUP => "SIGHUP",
        libc::SIGINT => "SIGINT",
        libc::SIGQUIT => "SIGQUIT",
        libc::SIGILL => "SIGILL",
        libc::SIGTRAP => "SIGTRAP",
        libc::SIGABRT => "SIGABRT",
        libc::SIGBUS => "SIGBUS",
        libc::SIGFPE => "SIGFPE",
        libc::SIGKILL => "SIGKILL",
        libc::SIGSEGV => "SIGSEGV",
        libc::SIGPIPE => "SIGPIPE",
        libc::SIGALRM => "SIGALRM",
        libc::SIGTERM => "SIGTERM",
        libc::SIGXCPU => "SIGXCPU",
        libc::SIGXFSZ => "SIGXFSZ",
        libc::SIGSYS => "SIGSYS",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_starts_in_the_folder_of_its_job_if_that_is_here() {
        let program = |folder: Option<&str>| ProgramRef {
            digest: flott_schema::job::ProgramDigest([0; 32]),
            name: "job".into(),
            arguments: Vec::new(),
            execution: 0,
            configuration: folder.map(|folder| (FOLDER_KEY.into(), folder.into())).into_iter().collect(),
        };
        let here = tempfile::tempdir().unwrap();
        let (path, gone) = (here.path().to_str().unwrap(), here.path().join("gone"));
        assert_eq!(folder_of(&program(Some(path))), Ok(Some(path.into())));
        assert_eq!(folder_of(&program(gone.to_str())), Err(gone.to_str().unwrap()));
        assert_eq!(folder_of(&program(None)), Ok(None));
    }

    #[test]
    fn ends_are_described_by_status_or_signal() {
        assert_eq!(describe(ExitStatus::from_raw(3 << 8)), "ended with exit status 3");
        assert_eq!(describe(ExitStatus::from_raw(libc::SIGKILL)), "ended by signal 9 (SIGKILL)");
        assert_eq!(describe(ExitStatus::from_raw(60)), "ended by signal 60");
    }
}
