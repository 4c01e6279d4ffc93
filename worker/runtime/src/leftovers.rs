//! Cleans up the folders of killed processes.
//!
//! Locks mark folders as in use, and a sweep deletes the unlocked ones. Called when a worker or a job's state
//! starts. Must never delete a folder that a process on any host uses, or one not marked as ours.
//!
//! A process holds a lock on the file `lock` in its folder; the kernel releases it however the process ends.
//! A folder that outlives its process, because the worker starts a successor that reuses it, instead names
//! the worker's lock in a file `owner`.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use flott_schema::{Error, Result};

/// Locked by the process that uses the folder.
const LOCK: &str = "lock";
/// Names another folder's lock: the scope in which the path is valid (see [`place`]), then the path on the
/// next line.
const OWNER: &str = "owner";

/// Holds a folder for this process.
#[derive(Debug)]
pub struct FolderLock(#[allow(dead_code, reason = "it is locked as long as it is open")] File);

/// Marks a folder as used by this process.
pub fn hold(folder: &Path) -> Result<FolderLock> {
    let lock = folder.join(LOCK);
    // Lock the file before it gets its final name, so that it is never seen unlocked.
    let unnamed = folder.join(format!("{LOCK}-{}", std::process::id()));
    let held = || {
        let file = File::create(&unnamed)?;
        file.lock()?;
        fs::rename(&unnamed, &lock)?;
        Ok(file)
    };
    held().map(FolderLock).map_err(|error: io::Error| {
        let _ = fs::remove_file(&unnamed);
        Error::io(lock.display(), error)
    })
}

/// Whether a process holds the folder, or did.
pub(crate) fn is_held(folder: &Path) -> bool {
    folder.join(LOCK).is_file()
}

/// Marks a folder as in use while the process that holds `by` lives. Does nothing if `by` has no lock file.
pub fn mark(folder: &Path, by: &Path) -> Result<()> {
    let lock = by.join(LOCK);
    if !lock.exists() {
        return Ok(());
    }
    let owner = folder.join(OWNER);
    let text = format!("{}\n{}", place()?, lock.display());
    fs::write(&owner, text).map_err(|error| Error::io(owner.display(), error))
}

/// Removes the marks, so that the owner can delete the folder once it is empty.
pub fn unmark(folder: &Path) {
    // The folder may not have been marked.
    for mark in [OWNER, LOCK] {
        let _ = fs::remove_file(folder.join(mark));
    }
}

/// Deletes the folders in `parent` that start with `prefix` and whose process is gone, and returns their
/// number. Skips any that cannot be inspected or deleted: they may be another user's.
pub fn sweep(parent: &Path, prefix: &str) -> usize {
    let folders = fs::read_dir(parent).into_iter().flatten().flatten();
    let named = folders.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix));
    let own = named.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut swept = 0;
    for folder in own.map(|entry| entry.path()).filter(|folder| is_abandoned(folder)) {
        match fs::remove_dir_all(&folder) {
            Ok(()) => {
                tracing::info!("{}: left behind by a process that is gone; deleted", folder.display());
                swept += 1;
            }
            // Another process may be sweeping concurrently.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                tracing::warn!(
                    "{}: left behind by a process that is gone, and cannot be deleted: {error}",
                    folder.display()
                );
            }
        }
    }
    swept
}

fn is_abandoned(folder: &Path) -> bool {
    match is_locked(&folder.join(LOCK)) {
        Some(locked) => !locked,
        // A missing lock means that the worker's folder was deleted. An inaccessible lock may still be held.
        None => owner_of(folder).is_some_and(|lock| {
            is_locked(&lock) == Some(false) || lock.try_exists().is_ok_and(|there| !there)
        }),
    }
}

/// Opens a file to lock it exclusively or to test its lock. Read-write, because NFS requires write access for
/// exclusive locks and read access for shared ones.
pub fn open_to_lock(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).open(path)
}

/// Whether a process holds the lock; `None` if the file is missing or the state is unknown.
fn is_locked(lock: &Path) -> Option<bool> {
    match open_to_lock(lock).ok()?.try_lock() {
        Ok(()) => Some(false),
        Err(TryLockError::WouldBlock) => Some(true),
        Err(TryLockError::Error(_)) => None,
    }
}

/// The lock that a folder names, if its path is valid in this process.
fn owner_of(folder: &Path) -> Option<PathBuf> {
    let text = fs::read_to_string(folder.join(OWNER)).ok()?;
    let (of, lock) = text.split_once('\n')?;
    (of == place().ok()?).then(|| PathBuf::from(lock))
}

/// The scope in which paths and locks are shared: this boot of this machine, and the process's mount
/// namespace. Containers may share a host name and a folder, and nothing else.
fn place() -> Result<String> {
    let of = |path: &str, read: fn(&str) -> io::Result<String>| {
        read(path).map(|text| text.trim().to_owned()).map_err(|error| Error::io(path, error))
    };
    let boot = of("/proc/sys/kernel/random/boot_id", |path| fs::read_to_string(path))?;
    let mounts = of("/proc/self/ns/mnt", |path| Ok(fs::read_link(path)?.display().to_string()))?;
    Ok(format!("{boot} {mounts}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(parent: &Path, name: &str) -> PathBuf {
        let folder = parent.join(name);
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join("rows"), "rows").unwrap();
        folder
    }

    #[test]
    fn folders_of_processes_that_are_gone_are_swept_and_others_stay() {
        let parent = tempfile::tempdir().unwrap();
        let [used, gone, unmarked, other] = ["flott-worker-a", "flott-worker-b", "flott-worker-c", "mine"]
            .map(|name| folder(parent.path(), name));
        let held = hold(&used).unwrap();
        drop(hold(&gone).unwrap());
        drop(hold(&other).unwrap());
        assert_eq!(sweep(parent.path(), "flott-worker-"), 1);
        assert!(used.exists() && !gone.exists() && unmarked.exists() && other.exists());
        drop(held);
        assert_eq!(sweep(parent.path(), "flott-worker-"), 1);
        assert!(!used.exists() && unmarked.exists());
        assert_eq!(sweep(&parent.path().join("none"), "flott-worker-"), 0);
    }

    #[test]
    fn locks_are_such_that_nfs_has_them_too() {
        use std::os::fd::AsRawFd;
        // NFS turns file locks into range locks, which need read or write access on every file system.
        let can_lock = |file: &File, kind: i32| {
            // SAFETY: an all-zero `flock` is a valid one.
            let mut range: libc::flock = unsafe { std::mem::zeroed() };
            range.l_type = kind as libc::c_short;
            // SAFETY: the file is open, and `range` is only read.
            unsafe { libc::fcntl(file.as_raw_fd(), libc::F_OFD_SETLK, &range) == 0 }
        };
        let parent = tempfile::tempdir().unwrap();
        let held = hold(parent.path()).unwrap();
        assert!(can_lock(&held.0, libc::F_WRLCK));
        drop(held);
        assert!(can_lock(&open_to_lock(&parent.path().join(LOCK)).unwrap(), libc::F_WRLCK));
    }

    #[test]
    fn a_folder_that_names_a_lock_lives_as_long_as_who_holds_it() {
        let parent = tempfile::tempdir().unwrap();
        let [worker, state, of_nobody] =
            ["worker", "flott-state-1", "flott-state-2"].map(|name| folder(parent.path(), name));
        mark(&of_nobody, &worker).unwrap();
        assert!(!of_nobody.join(OWNER).exists());
        let held = hold(&worker).unwrap();
        mark(&state, &worker).unwrap();
        assert_eq!(sweep(parent.path(), "flott-state-"), 0);
        drop(held);
        assert_eq!(sweep(parent.path(), "flott-state-"), 1);
        assert!(!state.exists() && of_nobody.exists());

        // If the worker's folder was swept first, its lock is gone.
        let state = folder(parent.path(), "flott-state-3");
        let _held = hold(&worker).unwrap();
        mark(&state, &worker).unwrap();
        fs::remove_dir_all(&worker).unwrap();
        assert_eq!(sweep(parent.path(), "flott-state-"), 1);
        // Folders of another machine or container are kept, as are those with an inaccessible lock.
        let elsewhere = folder(parent.path(), "flott-state-4");
        fs::write(elsewhere.join(OWNER), "another boot mnt:[1]\n/nowhere/lock").unwrap();
        let unseen = folder(parent.path(), "flott-state-5");
        fs::write(unseen.join(OWNER), format!("{}\n{}/rows/lock", place().unwrap(), unseen.display()))
            .unwrap();
        assert_eq!(sweep(parent.path(), "flott-state-"), 0);
    }
}
