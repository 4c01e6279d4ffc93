//! Operations on output folders and the files in them.

use std::collections::hash_map::RandomState;
use std::fs::File;
use std::hash::{BuildHasher, Hasher};
use std::io::ErrorKind as IoErrorKind;
use std::path::{Path, PathBuf};

use flott_schema::{Error, Result};

use crate::fs::{self, Child};

/// Whether there is a file or folder.
pub fn exists(path: &Path) -> Result<bool> {
    Ok(fs::find(path).map_err(|error| failed(path, error))?.is_some())
}

/// The entries of an output folder; none if it does not exist yet.
pub fn children(folder: &Path) -> Result<Vec<Child>> {
    match fs::children(folder) {
        Err(error) if error.kind() == IoErrorKind::NotFound => Ok(Vec::new()),
        listed => listed.map_err(|error| failed(folder, error)),
    }
}

/// A write error for `path`.
pub fn failed(path: &Path, error: std::io::Error) -> Error {
    Error::io(format!("cannot write '{}'", path.display()), error)
}

/// Syncs a folder's entries to disk.
pub fn sync_folder(folder: &Path) -> Result<()> {
    let Some(folder) = &fs::local(folder)? else { return Ok(()) };
    let folder = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
    flott_host::sync_folder(folder).map_err(|error| failed(folder, error))
}

/// Durably creates a folder and its parents.
pub fn create_folder(folder: &Path) -> Result<()> {
    let Some(folder) = &fs::local(folder)? else { return Ok(()) };
    if folder.as_os_str().is_empty() || folder.is_dir() {
        return Ok(());
    }
    let parent = folder.parent().unwrap_or(Path::new(""));
    create_folder(parent)?;
    match std::fs::create_dir(folder) {
        // Another task created it first.
        Err(error) if error.kind() == IoErrorKind::AlreadyExists && folder.is_dir() => Ok(()),
        Err(error) => Err(failed(folder, error)),
        Ok(()) => sync_folder(parent),
    }
}

/// Rejects a folder that is not writable. It need not exist if it can be created.
pub fn check_writable(folder: &Path) -> Result<()> {
    let Some(folder) = &fs::local(folder)? else { return Ok(()) };
    let mut ancestors = folder.ancestors().map(|path| match path.as_os_str().is_empty() {
        true => Path::new("."),
        false => path,
    });
    // The root, or the working folder, exists.
    let Some(nearest) = ancestors.find(|path| path.exists()) else { return Ok(()) };
    if !nearest.is_dir() {
        return Err(Error::configuration(format!(
            "cannot write to folder '{}': '{}' is not a folder",
            folder.display(),
            nearest.display()
        )));
    }
    let probe = nearest.join(format!(".flott-probe-{}", unique_token()));
    File::create_new(&probe).map_err(|error| failed(folder, error))?;
    fs::remove_file(&probe).map_err(|error| failed(folder, error))
}

/// Removes a file; a missing file is not an error.
pub fn remove_if_there(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != IoErrorKind::NotFound => Err(failed(path, error)),
        _ => Ok(()),
    }
}

/// The files beside `path` whose names begin with `start`.
pub fn siblings(path: &Path, start: &str) -> Result<Vec<PathBuf>> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut found = Vec::new();
    for fs::Child { name, .. } in children(folder)? {
        if name.to_string_lossy().starts_with(start) {
            found.push(path.with_file_name(name));
        }
    }
    Ok(found)
}

/// A token unique to the writer, so that two runs never share a hidden file.
pub fn unique_token() -> String {
    // The standard library seeds every `RandomState` from the system's random numbers.
    format!("{:016x}", RandomState::new().build_hasher().finish())
}
