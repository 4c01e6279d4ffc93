//! The process of a worker on this host.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime};

use flott_schema::variables::DYNAMIC_PROPERTIES;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};

use super::LaunchReport;

/// How long a worker may take to end before it is killed.
const TERMINATE_MAX: Duration = Duration::from_secs(10);
/// The liveness poll interval for a process that is not a child.
const LOOK_PAUSE: Duration = Duration::from_millis(100);
/// How much of the end of a worker's output is read for its last line.
const TAIL_BYTES: u64 = 4 << 10;
/// Characters of that line that are reported.
const LINE_CHARACTERS: usize = 400;
/// The file for a worker's output.
const OUTPUT: &str = "flott-worker.out";

/// A worker's launch parameters.
pub(super) struct Start {
    pub(super) program: PathBuf,
    pub(super) name: String,
    pub(super) properties: Vec<String>,
    pub(super) control_address: String,
    /// The log folder.
    pub(super) folder: PathBuf,
    /// Whether the worker stops with this process, however it exits.
    pub(super) bound: bool,
}

/// A worker that was started by another process.
#[derive(Clone, Copy, Debug)]
pub(super) struct Found {
    id: u32,
}

/// Starts a worker and supervises it until it exits.
pub(super) async fn run(
    start: Start,
    mut released: watch::Receiver<bool>,
    reports: mpsc::Sender<LaunchReport>,
) {
    let name = start.name.clone();
    let report = if *released.borrow() {
        LaunchReport::Lost { name, reason: "it was not started any more".into() }
    } else {
        match start.spawn() {
            Err(reason) => LaunchReport::Refused { name, reason, for_good: false },
            Ok(mut child) => {
                let id = format!("process {}", child.id());
                tracing::info!(worker = name, id, "worker started on this host");
                let _ = reports.send(LaunchReport::Started { name: name.clone(), id }).await;
                let how = ended(&mut child, &mut released).await;
                let reason = match *released.borrow() {
                    true => "it was told to end".to_string(),
                    false => format!("{how}{}; its log is in {}", start.last_line(), start.folder.display()),
                };
                LaunchReport::Lost { name, reason }
            }
        }
    };
    let _ = reports.send(report).await;
}

/// Supervises a worker started by another process until it exits.
pub(super) async fn watch(
    name: String,
    found: Found,
    mut released: watch::Receiver<bool>,
    reports: mpsc::Sender<LaunchReport>,
) {
    let id = format!("process {}", found.id);
    tracing::info!(worker = name, id, "worker found again on this host");
    let _ = reports.send(LaunchReport::Started { name: name.clone(), id }).await;
    let mut kill_at = None;
    // The pid may be reused at any time, so check it before each use.
    while worker_of(found.id).is_some_and(|(known, _)| known == name) {
        if *released.borrow_and_update() && kill_at.is_none() {
            send_signal(found.id, libc::SIGTERM);
            kill_at = Some(Instant::now() + TERMINATE_MAX);
        } else if kill_at.is_some_and(|at| at <= Instant::now()) {
            send_signal(found.id, libc::SIGKILL);
        }
        sleep(LOOK_PAUSE).await;
    }
    let reason = if *released.borrow() { "it was told to end" } else { "its process has ended" };
    let _ = reports.send(LaunchReport::Lost { name, reason: reason.into() }).await;
}

impl Start {
    fn spawn(&self) -> Result<Child, String> {
        let cannot = |what: &Path| {
            let what = what.display().to_string();
            move |error: std::io::Error| format!("{what}: {error}")
        };
        fs::create_dir_all(&self.folder).map_err(cannot(&self.folder))?;
        let path = self.folder.join(OUTPUT);
        let output = File::create(&path).map_err(cannot(&path))?;
        let errors = output.try_clone().map_err(cannot(&path))?;
        let mut command = Command::new(&self.program);
        command.arg("worker").args(["-D", &format!("worker.id={}", self.name)]);
        command.args(["-D", &format!("env.log.dir={}", self.folder.display())]);
        if let Some((host, port)) = self.control_address.rsplit_once(':') {
            let host = host.trim_start_matches('[').trim_end_matches(']');
            command.args([
                "-D",
                &format!("coordinator.host={host}"),
                "-D",
                &format!("coordinator.port={port}"),
            ]);
        }
        let properties = serde_json::to_string(&self.properties).map_err(|error| error.to_string())?;
        command.env(DYNAMIC_PROPERTIES, properties);
        command.stdin(Stdio::null()).stdout(output).stderr(errors);
        // A separate process group, so that Ctrl-C at the coordinator's terminal does not reach the worker.
        command.process_group(0);
        if self.bound {
            let parent = std::process::id();
            // SAFETY: the closure runs between fork and exec. It makes system calls only, allocates nothing and takes no lock.
            unsafe { command.pre_exec(move || end_with(parent)) };
        }
        command.spawn().map_err(cannot(&self.program))
    }

    /// The worker's last output line, for messages.
    fn last_line(&self) -> String {
        let read = || -> std::io::Result<String> {
            let mut file = File::open(self.folder.join(OUTPUT))?;
            let length = file.metadata()?.len();
            file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
            let mut tail = Vec::new();
            file.take(TAIL_BYTES).read_to_end(&mut tail)?;
            Ok(String::from_utf8_lossy(&tail).into_owned())
        };
        let tail = read().unwrap_or_default();
        match tail.lines().map(str::trim).rfind(|line| !line.is_empty()) {
            Some(line) => format!(": {}", line.chars().take(LINE_CHARACTERS).collect::<String>()),
            None => String::new(),
        }
    }
}

/// Makes this child, about to become a worker, exit when the thread that spawned it does.
#[cfg(target_os = "linux")]
fn end_with(parent: u32) -> std::io::Result<()> {
    // SAFETY: prctl with these arguments takes numbers only.
    if unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGTERM as libc::c_ulong, 0, 0, 0) } != 0 {
        return Err(std::io::Error::last_os_error());
    }
    // The coordinator may have ended before this was set.
    // SAFETY: getppid has no preconditions.
    match u32::try_from(unsafe { libc::getppid() }) == Ok(parent) {
        true => Ok(()),
        false => Err(std::io::Error::from_raw_os_error(libc::ESRCH)),
    }
}

/// On other platforms a worker exits by itself after too long without a coordinator.
#[cfg(not(target_os = "linux"))]
fn end_with(_: u32) -> std::io::Result<()> {
    Ok(())
}

/// Waits for a child to exit, and terminates it when it is released.
async fn ended(child: &mut Child, released: &mut watch::Receiver<bool>) -> String {
    let mut children = match signal(SignalKind::child()) {
        Ok(children) => children,
        Err(error) => return format!("it cannot be watched: {error}"),
    };
    let mut kill_at = None;
    loop {
        // Checked after subscribing to the signal, so that no exit is missed.
        match child.try_wait() {
            Ok(Some(status)) => return format!("its process ended ({status})"),
            Ok(None) => {}
            Err(error) => return format!("it cannot be watched: {error}"),
        }
        tokio::select! {
            _ = children.recv() => {}
            // The sender is dropped only when the coordinator is gone.
            _ = released.wait_for(|released| *released), if kill_at.is_none() => {
                send_signal(child.id(), libc::SIGTERM);
                kill_at = Some(Instant::now() + TERMINATE_MAX);
            }
            () = sleep_until(kill_at.unwrap_or_else(Instant::now)), if kill_at.is_some() => {
                let _ = child.kill();
                kill_at = Some(Instant::now() + TERMINATE_MAX);
            }
        }
    }
}

/// Signals a process known to be a worker: an unreaped child, or a pid just checked.
fn send_signal(process: u32, signal: i32) {
    if let Ok(process) = libc::pid_t::try_from(process) {
        // SAFETY: kill takes numbers only.
        unsafe { libc::kill(process, signal) };
    }
}

/// This cluster's running workers on this host, by name: those that log to a folder within `logs`.
pub(super) fn find(logs: &Path) -> BTreeMap<String, Found> {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let numbers = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let ours = numbers.filter_map(|id| {
        let (name, folder) = worker_of(id)?;
        // Between fork and exec, a child of a worker has the worker's command line.
        let is_fork = worker_of(parent_of(id)?).is_some_and(|(parent, _)| parent == name);
        (folder == logs.join(&name) && !is_fork).then_some((name, Found { id }))
    });
    ours.collect()
}

fn parent_of(process: u32) -> Option<u32> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim().parse().ok()
}

/// Name and log folder of a process, if it is a worker that was started by a launcher.
fn worker_of(process: u32) -> Option<(String, PathBuf)> {
    let line = fs::read(format!("/proc/{process}/cmdline")).ok()?;
    let line = String::from_utf8(line).ok()?;
    // A script's command line starts with its shell.
    let is_worker = line.split('\0').take(3).any(|word| word == "worker");
    let mut words = line.split('\0');
    let mut value = |key: &str| words.find_map(|word| word.strip_prefix(key)?.strip_prefix('='));
    let (name, folder) = (value("worker.id")?, value("env.log.dir")?);
    (is_worker && name.starts_with("launched-")).then(|| (name.to_string(), folder.into()))
}

/// Removes the least recently written worker log folders, if there are more than `kept`.
pub(super) fn remove_old_folders(logs: &Path, kept: usize) {
    let entries = fs::read_dir(logs).into_iter().flatten().flatten();
    let launched = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("launched-"));
    let written = |entry: fs::DirEntry| {
        let folder = entry.path();
        let files = fs::read_dir(&folder).into_iter().flatten().flatten();
        let last = files.filter_map(|file| file.metadata().ok()?.modified().ok()).max();
        (last.unwrap_or(SystemTime::UNIX_EPOCH), folder)
    };
    let mut folders: Vec<(SystemTime, PathBuf)> = launched.map(written).collect();
    folders.sort();
    let surplus = folders.len().saturating_sub(kept);
    for (_, folder) in folders.into_iter().take(surplus) {
        if let Err(error) = fs::remove_dir_all(&folder) {
            tracing::warn!(folder = %folder.display(), %error, "an old log folder could not be deleted");
        }
    }
}
