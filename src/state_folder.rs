//! `--state DIR`: a folder in which a job of this host keeps its checkpoints, and from which the same command resumes.

mod finish;
mod timeline;

use std::fs::{File, TryLockError};
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use flott_schema::config::{Configuration, options};
use flott_schema::ids::JobId;
use flott_schema::snapshot::MANIFEST_FILE;
use flott_schema::{Error, Result};

/// The part of the user's folder in which checkpoints are deleted. Other jobs may use the rest.
const OWN_FOLDER: &str = "flott-state";
/// Locked by the command, and by the process of its job, which may outlive it.
const COMMAND_LOCK: &str = "command.lock";
const JOB_LOCK: &str = "job.lock";
const ORPHAN_WAIT: Duration = Duration::from_secs(12);
/// Has a random text, by which the sinks of a job shut out those of the jobs before it.
const LINEAGE_FILE: &str = "lineage";
/// Holds the folder in the configuration of the job. Change capture looks there for requests.
const KEY: &str = "pipeline.global-job-parameters.state-folder";
/// Change capture reads it.
const TIMELINE_KEY: &str = "pipeline.global-job-parameters.state-timeline";
/// Set by a command that removes the mark of a finished job. Earlier versions do not.
const FINISH_KEY: &str = "pipeline.global-job-parameters.state-marks-finish";
/// For a job that sets none.
pub const DEFAULT_INTERVAL: &str = "10 s";

/// A folder that no other process can open until this is dropped.
pub struct StateFolder {
    path: PathBuf,
    _lock: File,
}

impl StateFolder {
    /// Creates the folder if need be.
    pub fn open(path: &Path) -> Result<Self> {
        let failed = |error| Error::io(format!("--state {}", path.display()), error);
        if path.to_str().is_none_or(|text| text.contains("://")) {
            return Err(Error::configuration(format!(
                "--state {} is no local folder with a name in UTF-8",
                path.display()
            ))
            .with_remedy("for remote storage, set execution.checkpointing.dir, and resume with -s"));
        }
        let own = std::path::absolute(path).map_err(failed)?.join(OWN_FOLDER);
        // The user would expect the job to resume from them.
        if !own.exists() && path.exists() && !jobs(path).map_err(failed)?.is_empty() {
            return Err(Error::configuration(format!(
                "--state {} holds checkpoints that --state has not made",
                path.display()
            ))
            .with_remedy("name a new folder; to start from one of those, add -s"));
        }
        std::fs::create_dir_all(&own).map_err(failed)?;
        let lock = locked(&own, COMMAND_LOCK)?;
        locked(&own, JOB_LOCK)?;
        finish::inherit(&own).map_err(failed)?;
        Ok(StateFolder { path: own, _lock: lock })
    }

    /// The settings of a job that starts now. It takes over the newest checkpoint, and what earlier runs left is deleted.
    pub fn settings(&self) -> Result<Vec<(&'static str, String)>> {
        let (failed, folder) =
            (|error| Error::io(self.path.display(), error), self.path.display().to_string());
        let jobs = jobs(&self.path).map_err(failed)?;
        let mut checkpoints = Vec::new();
        for job in &jobs {
            for entry in std::fs::read_dir(job).map_err(failed)? {
                let path = entry.map_err(failed)?.path();
                let number = path
                    .file_name()
                    .and_then(|name| name.to_str()?.strip_prefix("chk-")?.parse::<u64>().ok());
                let is_whole = number.is_some() && path.join(MANIFEST_FILE).try_exists().map_err(failed)?;
                checkpoints.extend(number.filter(|_| is_whole).map(|number| (number, path)));
            }
        }
        // A resumed job goes on counting, and its first checkpoint shares no file with earlier jobs.
        let has_finished = finish::is_marked(&self.path).map_err(failed)?;
        let newest = checkpoints.into_iter().max().map(|(_, path)| path).filter(|_| !has_finished);
        let is_needed = |job: &&PathBuf| newest.as_ref().is_some_and(|newest| newest.starts_with(job));
        jobs.iter().filter(|job| !is_needed(job)).try_for_each(std::fs::remove_dir_all).map_err(failed)?;
        let mut settings = Vec::from(kept(&folder));
        settings.extend([(KEY, folder), (FINISH_KEY, "true".into())]);
        let manifest = newest.as_ref().map(|newest| newest.join(MANIFEST_FILE));
        let timeline = timeline::resume(&self.path, manifest.as_deref()).map_err(failed)?;
        settings.push((TIMELINE_KEY, timeline));
        if let Some(newest) = newest {
            eprintln!("resuming from {}", newest.display());
            settings.push((options::RECOVERY_PATH.key(), newest.display().to_string()));
            settings.push((options::RECOVERY_CLAIM_MODE.key(), "CLAIM".into()));
        }
        Ok(settings)
    }

    /// Lets the next command start a finished job over. Call it just before the process exits.
    pub fn close(self) -> Result<()> {
        let failed = |error| Error::io(self.path.display(), error);
        if finish::is_marked(&self.path).map_err(failed)? {
            // The job has deleted the checkpoint that it resumed from, but not the older ones beside that.
            jobs(&self.path)
                .and_then(|jobs| jobs.iter().try_for_each(std::fs::remove_dir_all))
                .map_err(failed)?;
        }
        finish::forget(&self.path).map_err(failed)
    }
}

/// What a job finds in its state folder when it starts.
pub enum Start {
    /// It runs, and marks its end in this file.
    Run(Option<PathBuf>),
    /// It had finished before the last command was killed.
    Finished,
}

pub fn start(configuration: &Configuration, job: &str) -> Result<Start> {
    let Some(folder) = configuration.text(FINISH_KEY).and(configuration.text(KEY)) else {
        return Ok(Start::Run(None));
    };
    let mark = finish::begin(Path::new(folder), job).map_err(|error| Error::io(folder, error))?;
    Ok(mark.map_or(Start::Finished, |mark| Start::Run(Some(mark))))
}

fn locked(own: &Path, name: &str) -> Result<File> {
    let folder = format!("--state {}", own.parent().unwrap_or(own).display());
    let failed = |error| Error::io(&folder, error);
    let lock = File::options().create(true).append(true).open(own.join(name)).map_err(failed)?;
    // The job of a killed command ends a moment after it.
    let deadline = Instant::now() + if name == JOB_LOCK { ORPHAN_WAIT } else { Duration::ZERO };
    while matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(20));
    }
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::Error(error)) => Err(failed(error)),
        Err(TryLockError::WouldBlock) => {
            Err(Error::configuration(format!("{folder} is in use by another process"))
                .with_remedy("stop that one first, or name another folder"))
        }
    }
}

/// Gives the state folder, if there is one, to the job of this name until the process ends.
pub fn claim(configuration: &Configuration, job: &str) -> Result<()> {
    static OWNER: Mutex<Option<(String, File)>> = Mutex::new(None);
    let Some(folder) = configuration.text(KEY) else { return Ok(()) };
    match &mut *flott_schema::sync::lock(&OWNER) {
        Some((owner, _)) if owner == job => Ok(()),
        Some((owner, _)) => Err(Error::configuration(format!(
            "--state keeps the checkpoints of one job, but '{job}' follows '{owner}'"
        ))
        .with_remedy("run each job with a command of its own, or put the INSERTs into a statement set")),
        none => {
            *none = Some((job.into(), locked(Path::new(folder), JOB_LOCK)?));
            let path = Path::new(folder).join(LINEAGE_FILE);
            let lineage = lineage(&path).map_err(|error| Error::io(path.display(), error))?;
            flott_dataflow::lease::LINEAGE.get_or_init(|| lineage);
            Ok(())
        }
    }
}

fn lineage(path: &Path) -> std::io::Result<String> {
    if path.metadata().map_or(0, |file| file.len()) == 0 {
        std::fs::write(path, random_name())?;
    }
    std::fs::read_to_string(path)
}

fn random_name() -> String {
    let random = || RandomState::new().hash_one(());
    format!("{:016x}{:016x}", random(), random())
}

/// The folders of the jobs that have run there.
fn jobs(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let is_id = |name: &str| name.len() == 32 && name.parse::<JobId>().is_ok();
    let paths = std::fs::read_dir(folder)?.map(|entry| entry.map(|entry| entry.path()));
    let mut paths = paths.collect::<std::io::Result<Vec<_>>>()?;
    paths.retain(|path| path.is_dir() && path.file_name().and_then(|name| name.to_str()).is_some_and(is_id));
    Ok(paths)
}

fn kept(folder: &str) -> [(&'static str, String); 3] {
    [
        (options::CHECKPOINTING_DIR.key(), folder.into()),
        (options::CHECKPOINTING_RETENTION.key(), "RETAIN_ON_CANCELLATION".into()),
        (options::CHECKPOINTING_ENABLED.key(), "true".into()),
    ]
}

/// Makes a job with a state folder keep its checkpoints there, whatever its program or script says. Returns whether it
/// has one.
pub fn enforce(configuration: &mut Configuration) -> Result<bool> {
    let Some(folder) = configuration.text(KEY).map(String::from) else { return Ok(false) };
    kept(&folder).iter().try_for_each(|(key, value)| configuration.set(key, value))?;
    if !configuration.is_set(&options::CHECKPOINTING_INTERVAL) {
        configuration.set(options::CHECKPOINTING_INTERVAL.key(), DEFAULT_INTERVAL)?;
    }
    Ok(true)
}

/// The error for `--state` with a cluster.
pub fn refusal_on_cluster() -> Error {
    Error::configuration("--state is for a job that runs in this process, but a cluster is named")
        .with_remedy("a cluster restarts its jobs by itself; to move one, use `flott stop` and -s")
}

/// Where the job in the `DIR` of `--state` finds requests to read a table again, if that is such a folder.
#[cfg(feature = "commands")]
pub fn resync_folder_in(state: &Path) -> Option<PathBuf> {
    Some(state.join(OWN_FOLDER)).filter(|own| own.is_dir()).map(|own| own.join("resync"))
}
