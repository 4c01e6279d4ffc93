//! Deletes old executor and client logs, so that a long-running worker keeps only those of recent jobs.
//!
//! A file in use is locked by its writer, which may be another process: workers may share a log folder.

use std::collections::BTreeMap;
use std::fs::TryLockError;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use flott_runtime::leftovers::open_to_lock;

/// A job that restarts all year keeps the logs of so many executors.
const EXECUTORS_MAX: usize = 10;

/// The log files of one job, or of one program that was run as a client.
struct LogGroup {
    written: SystemTime,
    files: Vec<PathBuf>,
}

/// Removes the logs in `folder` except those of the `jobs_max` jobs that wrote most recently, and likewise
/// for clients. Files in use are kept. May block on the disk.
pub fn remove_old(folder: &Path, jobs_max: usize) {
    for of in [job_of, client_of] {
        keep_last(groups(folder, of).into_values().collect(), jobs_max);
    }
    let mut jobs: BTreeMap<String, Vec<LogGroup>> = BTreeMap::new();
    for (executor, group) in groups(folder, executor_of) {
        jobs.entry(job_of(&executor).unwrap_or_default().into()).or_default().push(group);
    }
    jobs.into_values().for_each(|executors| keep_last(executors, EXECUTORS_MAX));
}

fn keep_last(mut groups: Vec<LogGroup>, count: usize) {
    groups.sort_by_key(|group| std::cmp::Reverse(group.written));
    let old =
        groups.into_iter().skip(count).filter(|group| !group.files.iter().any(|file| is_written_to(file)));
    for file in old.flat_map(|group| group.files) {
        // A failed removal is retried next time.
        if let Err(error) = std::fs::remove_file(&file) {
            tracing::debug!(file = %file.display(), %error, "an old log file could not be deleted");
        }
    }
}

fn groups(folder: &Path, of: fn(&str) -> Option<&str>) -> BTreeMap<String, LogGroup> {
    let mut groups = BTreeMap::new();
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let Some(group) = name.to_str().and_then(of) else { continue };
        let Ok(metadata) = entry.metadata() else { continue };
        if !metadata.is_file() {
            continue;
        }
        let written = metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH);
        let none = || LogGroup { written, files: Vec::new() };
        let group = groups.entry(group.to_string()).or_insert_with(none);
        group.written = group.written.max(written);
        group.files.push(entry.path());
    }
    groups
}

/// The job in `flott-executor-JOB-N.log.1`.
fn job_of(name: &str) -> Option<&str> {
    name.strip_prefix("flott-executor-")?.split_once('-').map(|(job, _)| job)
}

/// Such a name without its extensions.
fn executor_of(name: &str) -> Option<&str> {
    job_of(name).and(name.split('.').next())
}

/// The number in `flott-client-N.log`.
fn client_of(name: &str) -> Option<&str> {
    name.strip_prefix("flott-client-")?.split_once('.').map(|(client, _)| client)
}

/// Also true if the lock state is unknown.
fn is_written_to(file: &Path) -> bool {
    match open_to_lock(file) {
        Ok(file) => match file.try_lock() {
            Ok(()) => false,
            Err(TryLockError::WouldBlock | TryLockError::Error(_)) => true,
        },
        Err(error) => error.kind() != std::io::ErrorKind::NotFound,
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::time::Duration;

    use super::*;
    use crate::rotate::{RotatingFile, Rotation};

    #[test]
    fn a_job_keeps_the_files_of_its_last_executors() {
        let folder = tempfile::tempdir().unwrap();
        let path = |number: u64| folder.path().join(format!("flott-executor-aa-{number}.log"));
        for number in 1..=30 {
            File::create(path(number))
                .unwrap()
                .set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(number))
                .unwrap();
        }
        remove_old(folder.path(), 4);
        assert!((1..=30).all(|number| path(number).exists() == (number > 20)));
    }

    #[test]
    fn the_files_of_the_last_jobs_stay_and_those_that_are_written_to() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, age_s: u64| {
            let file = File::create(folder.path().join(name)).unwrap();
            file.set_modified(SystemTime::now() - Duration::from_secs(age_s)).unwrap();
        };
        let jobs = ["aa", "bb", "cc", "dd"];
        for (age, job) in (1..).zip(jobs) {
            for end in ["1.out", "1.log", "1.log.1", "2.log"] {
                write(&format!("flott-executor-{job}-{end}"), age * 1000);
            }
        }
        // A job's most recent write counts.
        write("flott-executor-cc-3.log", 10);
        write("flott-client-77-0.log", 9000);
        write("flott-client-77-1.log", 8000);
        write("flott-client-77-1.out", 8000);
        write("flott-worker.log", 99_000);
        let quiet = folder.path().join("flott-executor-dd-1.log");
        let quiet = RotatingFile::open(quiet, Rotation::default()).unwrap();
        let left = || {
            let entries = std::fs::read_dir(folder.path()).unwrap();
            let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
            let mut names: Vec<String> = names.collect();
            names.sort();
            names
        };
        let before = left();
        remove_old(folder.path(), 4);
        assert_eq!(left(), before);
        remove_old(folder.path(), 1);
        let of = |job: &str| left().iter().filter(|name| name.starts_with(job)).count();
        let counts = jobs.map(|job| of(&format!("flott-executor-{job}-")));
        assert_eq!(counts, [0, 0, 5, 4]);
        assert_eq!((of("flott-client-77-0"), of("flott-client-77-1"), of("flott-worker.log")), (0, 2, 1));
        drop(quiet);
        remove_old(folder.path(), 1);
        assert_eq!(of("flott-executor-dd-"), 0);
    }
}
