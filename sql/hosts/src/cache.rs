//! Folders that are made once and named by their content: the children's programs, and the files of jobs.

use std::path::{Path, PathBuf};

use flott_schema::{Context, Error, Result};
use sha2::{Digest, Sha256};

/// In the user's cache, or among the temporary files if there is none to write to.
fn root() -> Result<PathBuf> {
    let cache = flott_host::user_cache();
    #[cfg(unix)]
    // SAFETY: takes no arguments and cannot fail.
    let temporary = format!("flott-functions-{}", unsafe { libc::geteuid() });
    #[cfg(not(unix))]
    let temporary = "flott-functions";
    let temporary = std::env::temp_dir().join(temporary);
    let mut places = cache.map(|cache| cache.join("flott/functions")).into_iter().chain([temporary.clone()]);
    // Others must not be able to plant code in it.
    let is_usable = |place: &PathBuf| {
        flott_host::create_private_folder(place).is_ok()
            && flott_host::is_private_folder(place)
            && tempfile::tempfile_in(place).is_ok()
    };
    places.find(is_usable).ok_or_else(|| {
        Error::configuration(format!(
            "there is no private folder for the files of functions: set XDG_CACHE_HOME, or remove {}",
            temporary.display()
        ))
    })
}

pub fn hex(hash: Sha256) -> String {
    flott_schema::encoding::hex(&hash.finalize()[..16])
}

/// The folder of this name. `fill` makes its content if it is missing; another process may do so too.
pub fn folder(name: &str, fill: impl FnOnce(&Path) -> Result<()>) -> Result<PathBuf> {
    let root = root()?;
    let (folder, place) = (root.join(name), || root.display().to_string());
    if !folder.is_dir() {
        let draft = tempfile::tempdir_in(&root).at(place)?;
        fill(draft.path())?;
        if let Err(error) = std::fs::rename(draft.path(), &folder)
            && !folder.is_dir()
        {
            return Err(Error::io(place(), error));
        }
    }
    Ok(folder)
}

/// Writes a file that a crash cannot leave empty under the name of a complete folder.
pub fn write(path: &Path, content: &mut dyn std::io::Read) -> Result<()> {
    let mut written = || {
        std::fs::create_dir_all(path.parent().unwrap_or(path))?;
        let mut file = std::fs::File::create(path)?;
        std::io::copy(content, &mut file)?;
        file.sync_data()
    };
    written().map_err(|error| Error::io(path.display(), error))
}
