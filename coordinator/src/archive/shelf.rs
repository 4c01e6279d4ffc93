//! The archive folders and an index of their files.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flott_schema::config::{Configuration, options};
use flott_schema::error::{Error, ErrorKind, Result};
use flott_schema::ids::JobId;
use flott_schema::snapshot::SnapshotFile;
use flott_schema::sync::lock;
use flott_storage::{Entry, Storage};
use serde_json::Value;

use super::format::{self, Part};
use crate::copies::entries_of;

/// Limit on files scanned per folder.
const FILES_MAX: usize = 100_000;
/// Size limit for reading an archive.
const ARCHIVE_BYTES_MAX: u64 = 256 << 20;
/// Bytes read from the head of an archive to find the job's summary.
const HEAD_BYTES: u64 = 8 << 10;
/// Limits on the number and total size of cached archives.
const OPEN_MAX: usize = 8;
const OPEN_BYTES_MAX: usize = 64 << 20;
/// The subfolder of the checkpoint folder or the coordinator's folder.
const FOLDER: &str = "ended-jobs";

/// Archive folders and retention limits.
#[derive(Clone, Debug)]
pub struct ShelfOptions {
    /// Paths or URIs; new archives go into the first.
    pub folders: Vec<String>,
    /// The number of jobs retained.
    pub jobs_max: usize,
    /// How long a job is retained after it ends.
    pub age_max: Duration,
    /// The interval between folder scans.
    pub refresh_interval: Duration,
    /// Whether archives over the limits are deleted: not in a possibly shared folder, unless limits are set.
    pub deletes: bool,
}

impl ShelfOptions {
    fn of(configuration: &Configuration, folders: Vec<String>) -> Result<Self> {
        Ok(ShelfOptions {
            folders,
            jobs_max: configuration.get(&options::HISTORYSERVER_ARCHIVE_RETAINED_JOBS)? as usize,
            age_max: configuration.get(&options::HISTORYSERVER_ARCHIVE_RETAINED_TTL)?,
            refresh_interval: configuration.get(&options::HISTORYSERVER_ARCHIVE_FS_REFRESH_INTERVAL)?,
            deletes: !configuration.is_set(&options::JOBMANAGER_ARCHIVE_FS_DIR)
                || configuration.is_set(&options::HISTORYSERVER_ARCHIVE_RETAINED_JOBS)
                || configuration.is_set(&options::HISTORYSERVER_ARCHIVE_RETAINED_TTL),
        })
    }

    /// A coordinator's options; `None` if it persists nothing.
    pub fn of_coordinator(configuration: &Configuration) -> Result<Option<Self>> {
        let below = |folder: String| format!("{}/{FOLDER}", folder.trim_end_matches('/'));
        let folder = match configuration.get(&options::JOBMANAGER_ARCHIVE_FS_DIR)? {
            Some(folder) => Some(folder),
            None => match configuration.get(&options::CHECKPOINTING_DIR)? {
                Some(folder) => Some(below(folder)),
                None => configuration.get(&options::COORDINATOR_DATA_DIR)?.map(below),
            },
        };
        folder.map(|folder| Self::of(configuration, vec![folder])).transpose()
    }

    /// A history server's options.
    pub fn of_history(configuration: &Configuration) -> Result<Self> {
        let folders = configuration.get(&options::HISTORYSERVER_ARCHIVE_FS_DIR)?;
        if folders.is_empty() {
            return Err(Error::configuration(format!(
                "there is nothing to show: set {} to the directory that the coordinators have as {}",
                options::HISTORYSERVER_ARCHIVE_FS_DIR.key(),
                options::JOBMANAGER_ARCHIVE_FS_DIR.key()
            )));
        }
        Self::of(configuration, folders)
    }
}

/// A job's entry in the job list.
#[derive(Clone, Debug, PartialEq)]
pub struct Listed {
    /// When the job ended (milliseconds since 1970).
    pub ended_ms: u64,
    /// The summary, as in `/jobs/overview`.
    pub summary: Value,
}

impl Listed {
    /// Parses a `/jobs/overview` response with one job.
    fn of(json: &str) -> Option<Self> {
        let mut overview: Value = serde_json::from_str(json).ok()?;
        let summary = overview.get_mut("jobs")?.get_mut(0)?.take();
        let ended_ms = summary.get("end-time")?.as_u64()?;
        Some(Listed { ended_ms, summary })
    }
}

type Answers = Arc<BTreeMap<String, String>>;

#[derive(Default)]
struct ShelfIndex {
    /// Each job with the index of its folder.
    jobs: BTreeMap<JobId, (usize, Listed)>,
    /// Files that are not archives, with their sizes; skipped unless they change.
    others: BTreeMap<(usize, JobId), u64>,
    /// Archives beyond the limits.
    surplus: BTreeSet<(usize, JobId)>,
    /// Cached archives with their sizes, most recently used last.
    open: VecDeque<(JobId, usize, Answers)>,
}

/// Job archives, shared between clones. Calls block unless documented otherwise.
#[derive(Clone)]
pub struct Shelf(Arc<ShelfState>);

struct ShelfState {
    options: ShelfOptions,
    folders: Vec<Storage>,
    known: Mutex<ShelfIndex>,
}

impl fmt::Debug for Shelf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Shelf").field(&self.0.options).finish()
    }
}

impl Shelf {
    /// Creates a shelf with an empty index. Fails if this build does not support a folder's storage. Does not
    /// block.
    pub fn open(options: ShelfOptions) -> Result<Self> {
        let folders =
            options.folders.iter().map(|folder| Storage::open(folder)).collect::<Result<Vec<_>>>()?;
        Ok(Shelf(Arc::new(ShelfState { options, folders, known: Mutex::default() })))
    }

    /// The interval between folder scans. Does not block.
    pub fn refresh_interval(&self) -> Duration {
        self.0.options.refresh_interval
    }

    /// Whether a job is archived. Does not block.
    pub fn has(&self, job: JobId) -> bool {
        lock(&self.0.known).jobs.contains_key(&job)
    }

    /// The matching jobs, most recently ended first. Does not block.
    pub fn listed(&self, is_wanted: impl Fn(JobId) -> bool) -> Vec<(JobId, Listed)> {
        let known = lock(&self.0.known);
        let wanted = known.jobs.iter().filter(|(job, _)| is_wanted(**job));
        let mut listed: Vec<_> = wanted.map(|(job, (_, listed))| (*job, listed.clone())).collect();
        listed.sort_by_key(|(_, listed)| std::cmp::Reverse(listed.ended_ms));
        listed
    }

    /// The jobs in `ended` (with end times) that still need archiving, oldest first. Does not block.
    pub fn missing(&self, mut ended: Vec<(u64, JobId)>, now_ms: u64) -> Vec<JobId> {
        ended.sort_unstable();
        ended.drain(..ended.len().saturating_sub(self.0.options.jobs_max));
        let known = lock(&self.0.known);
        let is_missing =
            |(ended_ms, job): &(u64, JobId)| !self.is_old(*ended_ms, now_ms) && !known.jobs.contains_key(job);
        ended.into_iter().filter(is_missing).map(|(_, job)| job).collect()
    }

    fn is_old(&self, ended_ms: u64, now_ms: u64) -> bool {
        u128::from(now_ms.saturating_sub(ended_ms)) > self.0.options.age_max.as_millis()
    }

    /// Archives an ended job's responses. The first is `/jobs/overview` with only this job.
    pub(crate) fn put(&self, job: JobId, parts: &[Part]) -> Result<()> {
        let listed = parts.first().and_then(|part| Listed::of(&part.json));
        let listed = listed.ok_or_else(|| Error::internal("an archive has no job list entry"))?;
        let Some(folder) = self.0.folders.first() else { return Ok(()) };
        folder.create()?;
        folder.put_atomic(&job.to_string(), &format::write(parts))?;
        lock(&self.0.known).jobs.insert(job, (0, listed));
        Ok(())
    }

    /// Indexes new files and drops deleted ones. A missing folder counts as empty.
    pub fn refresh(&self, now_ms: u64) -> Result<()> {
        for (number, folder) in self.0.folders.iter().enumerate() {
            let entries = entries_of(folder)?;
            let files: BTreeMap<JobId, &Entry> = entries
                .iter()
                .take(FILES_MAX)
                .filter(|entry| !entry.is_folder)
                .filter_map(|entry| Some((entry.name.parse().ok()?, entry)))
                .collect();
            {
                let known = &mut *lock(&self.0.known);
                known.jobs.retain(|job, (of, _)| *of != number || files.contains_key(job));
                known.others.retain(|(of, job), _| *of != number || files.contains_key(job));
                known.surplus.retain(|(of, job)| *of != number || files.contains_key(job));
            }
            for (job, file) in files {
                if self.is_seen(number, job, file.size) {
                    continue;
                }
                let looked = self.look(folder, file);
                let mut known = lock(&self.0.known);
                match looked {
                    Ok(listed) => drop(known.jobs.insert(job, (number, listed))),
                    Err(error) if error.kind() == ErrorKind::Io => {
                        tracing::debug!(%job, %error, "an archive cannot be read now");
                    }
                    Err(error) => {
                        tracing::debug!(%job, %error, "not a job archive");
                        known.others.insert((number, job), file.size);
                    }
                }
            }
            self.sort_out(now_ms);
        }
        Ok(())
    }

    fn is_seen(&self, folder: usize, job: JobId, size: u64) -> bool {
        let known = lock(&self.0.known);
        let file = (folder, job);
        known.jobs.contains_key(&job)
            || known.others.get(&file) == Some(&size)
            || known.surplus.contains(&file)
    }

    /// Expires archives over the age or count limit, oldest first.
    fn sort_out(&self, now_ms: u64) {
        let known = &mut *lock(&self.0.known);
        let mut ended: Vec<(u64, JobId)> =
            known.jobs.iter().map(|(job, (_, listed))| (listed.ended_ms, *job)).collect();
        ended.sort_unstable();
        let too_many = ended.len().saturating_sub(self.0.options.jobs_max);
        for (place, (ended_ms, job)) in ended.into_iter().enumerate() {
            if place >= too_many && !self.is_old(ended_ms, now_ms) {
                break;
            }
            if let Some((folder, _)) = known.jobs.remove(&job) {
                known.surplus.insert((folder, job));
            }
        }
    }

    /// Reads the job summary from a file.
    fn look(&self, folder: &Storage, file: &Entry) -> Result<Listed> {
        let whole =
            SnapshotFile { name: file.name.clone(), path: file.name.clone(), size: file.size, crc32c: 0 };
        let head = folder.read_at(&whole, 0, file.size.min(HEAD_BYTES) as usize)?;
        let json = match format::first(&head) {
            Some(json) => json,
            // Other writers put the overview elsewhere.
            None => {
                let mut answers = format::read(&self.read(folder, file.size, &file.name)?)?;
                answers.remove(format::OVERVIEW).unwrap_or_default()
            }
        };
        Listed::of(&json).ok_or_else(|| Error::bad_input("it has no job list entry"))
    }

    fn read(&self, folder: &Storage, size: u64, name: &str) -> Result<Vec<u8>> {
        if size > ARCHIVE_BYTES_MAX {
            return Err(Error::bad_input(format!(
                "the archive {name} has {size} bytes; the limit is {ARCHIVE_BYTES_MAX}"
            )));
        }
        folder.get(name)
    }

    /// A job's archived responses, if any.
    pub fn answers(&self, job: JobId) -> Result<Option<Answers>> {
        let place = {
            let mut known = lock(&self.0.known);
            if let Some(at) = known.open.iter().position(|(open, ..)| *open == job) {
                let found = known.open.remove(at).expect("it was there a moment ago");
                known.open.push_back(found.clone());
                return Ok(Some(found.2));
            }
            known.jobs.get(&job).map(|(folder, _)| *folder)
        };
        let Some(folder) = place.and_then(|place| self.0.folders.get(place)) else { return Ok(None) };
        let bytes = folder.get(&job.to_string())?;
        let answers = format::read(&bytes).map_err(|error| error.at(format!("the archive of job {job}")))?;
        let answers = Arc::new(answers);
        let mut known = lock(&self.0.known);
        known.open.push_back((job, bytes.len(), answers.clone()));
        while known.open.len() > 1
            && (known.open.len() > OPEN_MAX
                || known.open.iter().map(|(_, bytes, _)| bytes).sum::<usize>() > OPEN_BYTES_MAX)
        {
            known.open.pop_front();
        }
        Ok(Some(answers))
    }

    /// Deletes archives over the age or count limit in the folder for new archives. Returns the number
    /// deleted.
    pub fn tidy(&self, now_ms: u64) -> Result<usize> {
        let Some(folder) = self.0.folders.first().filter(|_| self.0.options.deletes) else { return Ok(0) };
        self.sort_out(now_ms);
        let surplus = lock(&self.0.known).surplus.clone();
        let own = surplus.into_iter().filter(|(folder, _)| *folder == 0);
        let jobs: BTreeMap<String, JobId> = own.map(|(_, job)| (job.to_string(), job)).collect();
        let kept = folder.delete_all(&jobs.keys().map(String::as_str).collect::<Vec<_>>());
        let mut known = lock(&self.0.known);
        let mut deleted = 0;
        for (name, job) in &jobs {
            if kept.as_ref().is_none_or(|(kept, _)| !kept.contains(&name.as_str())) {
                known.surplus.remove(&(0, *job));
                known.open.retain(|(open, ..)| open != job);
                deleted += 1;
            }
        }
        match kept {
            Some((_, error)) => {
                Err(Error::new(ErrorKind::Io, format!("archives cannot be deleted: {error}")))
            }
            None => Ok(deleted),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    fn shelf(folder: &std::path::Path, jobs_max: usize) -> Shelf {
        Shelf::open(ShelfOptions {
            folders: vec![folder.display().to_string()],
            jobs_max,
            age_max: Duration::from_secs(10 * 86_400),
            refresh_interval: Duration::from_secs(10),
            deletes: true,
        })
        .unwrap()
    }

    fn parts(job: u128, ended_ms: u64) -> [Part; 2] {
        let overview = format!(r#"{{"jobs":[{{"jid":"{}","end-time":{ended_ms}}}]}}"#, JobId(job));
        let part = |path: &str, json: &str| Part { path: path.into(), json: json.into() };
        [part(format::OVERVIEW, &overview), part("/jobs/a", "1")]
    }

    fn jobs(shelf: &Shelf) -> Vec<u128> {
        let mut jobs: Vec<u128> = shelf.listed(|_| true).into_iter().map(|(job, _)| job.0).collect();
        jobs.sort_unstable();
        jobs
    }

    #[test]
    fn what_one_has_kept_another_finds_and_strange_files_are_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        let (one, other) = (shelf(&folder.path().join("new"), 10), shelf(&folder.path().join("new"), 10));
        other.refresh(0).unwrap();
        one.put(JobId(1), &parts(1, 5)).unwrap();
        one.put(JobId(2), &parts(2, 6)).unwrap();
        let strange =
            [JobId(3).to_string(), "notes.txt".into()].map(|name| folder.path().join("new").join(name));
        strange.iter().for_each(|path| std::fs::write(path, "mine").unwrap());
        other.refresh(10).unwrap();
        assert_eq!((jobs(&one), jobs(&other)), (vec![1, 2], vec![1, 2]));
        assert_eq!(other.answers(JobId(1)).unwrap().unwrap()["/jobs/a"], "1");
        assert_eq!(other.answers(JobId(3)).unwrap(), None);
        assert_eq!(other.tidy(10).unwrap(), 0);
        std::fs::remove_file(folder.path().join("new").join(JobId(2).to_string())).unwrap();
        other.refresh(10).unwrap();
        assert_eq!(jobs(&other), [1]);
        assert!(strange.iter().all(|path| path.exists()));
    }

    #[test]
    fn beyond_the_limits_those_that_ended_first_go() {
        let folder = tempfile::tempdir().unwrap();
        let one = shelf(folder.path(), 3);
        for job in 1..=5 {
            one.put(JobId(job), &parts(job, job as u64 * DAY_MS)).unwrap();
        }
        let ended = |jobs: std::ops::Range<u64>| {
            jobs.map(|job| (job * DAY_MS, JobId(job.into()))).collect::<Vec<_>>()
        };
        assert_eq!(one.missing(ended(1..9), 8 * DAY_MS), [JobId(6), JobId(7), JobId(8)]);
        assert_eq!(one.missing(ended(7..9), 18 * DAY_MS), [JobId(8)]);
        assert_eq!(one.tidy(5 * DAY_MS).unwrap(), 2);
        assert_eq!(jobs(&one), [3, 4, 5]);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 3);
        // A refresh deletes nothing.
        let late = shelf(folder.path(), 3);
        late.refresh(14 * DAY_MS + 1).unwrap();
        assert_eq!(jobs(&late), [5]);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 3);
        assert_eq!((late.tidy(14 * DAY_MS + 1).unwrap(), jobs(&late)), (2, vec![5]));
    }

    #[test]
    fn a_shelf_needs_a_folder_that_can_be_reached() {
        let of = |pairs: &[&str]| {
            ShelfOptions::of_coordinator(&Configuration::from_pairs(pairs).unwrap()).unwrap()
        };
        assert!(of(&[]).is_none());
        assert_eq!(of(&["coordinator.data-dir=/d"]).unwrap().folders, ["/d/ended-jobs"]);
        let both = of(&["coordinator.data-dir=/d", "execution.checkpointing.dir=s3://b/c/"]).unwrap();
        assert_eq!(both.folders, ["s3://b/c/ended-jobs"]);
        let named = of(&["jobmanager.archive.fs.dir=/a", "execution.checkpointing.dir=/c"]).unwrap();
        assert_eq!(named.folders, ["/a"]);
        let nothing = ShelfOptions::of_history(&Configuration::new()).unwrap_err().to_string();
        assert!(nothing.contains("historyserver.archive.fs.dir"), "{nothing}");
    }
}
