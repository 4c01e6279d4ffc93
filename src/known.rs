//! Stores the secrets of clusters that this user started, so that `-m HOST:PORT` is enough to connect.
//!
//! One small file per cluster, readable only by the user, under `$XDG_STATE_HOME/flott/clusters`.

use std::io::Write;
use std::path::{Path, PathBuf};

use crate::client::Addresses;
use flott_schema::config::{Configuration, options};
use flott_schema::{Error, Result};

/// Maximum number of stored clusters; the oldest are evicted first.
const KEPT_MAX: usize = 100;

/// The directory, if the user has a home.
fn folder() -> Option<PathBuf> {
    let set = |name: &str| std::env::var_os(name).filter(|path| !path.is_empty()).map(PathBuf::from);
    let state = set("XDG_STATE_HOME").or_else(|| Some(set("HOME")?.join(".local/state")))?;
    Some(state.join("flott/clusters"))
}

/// The name of the file for an address.
fn name(address: &str) -> String {
    address.replace(|letter: char| !letter.is_ascii_alphanumeric() && !".-".contains(letter), "_")
}

/// Remembers the secret of the cluster at `address`.
pub fn remember(address: &str, secret: &str) -> Result<()> {
    folder().map_or(Ok(()), |folder| write(&folder, address, secret))
}

fn write(folder: &Path, address: &str, secret: &str) -> Result<()> {
    let path = folder.join(name(address));
    let write = || {
        flott_host::create_private_folder(folder)?;
        sweep(folder)?;
        // Recreate rather than overwrite: the old file may be readable by others.
        let _ = std::fs::remove_file(&path);
        let mut file = flott_host::private_file().write(true).create_new(true).open(&path)?;
        writeln!(file, "{secret}")
    };
    write().map_err(|error: std::io::Error| Error::io(path.display(), error))
}

/// Makes room for one more.
fn sweep(folder: &Path) -> std::io::Result<()> {
    let entries = std::fs::read_dir(folder)?.flatten();
    let mut files: Vec<_> =
        entries.filter_map(|entry| Some((entry.metadata().ok()?.modified().ok()?, entry.path()))).collect();
    files.sort();
    let too_many = (files.len() + 1).saturating_sub(KEPT_MAX);
    files.iter().take(too_many).for_each(|(_, path)| drop(std::fs::remove_file(path)));
    Ok(())
}

/// Forgets the terminated cluster at `address`.
pub fn forget(address: &str) {
    if let Some(folder) = folder() {
        let _ = std::fs::remove_file(folder.join(name(address)));
    }
}

/// Returns `security.token-file=PATH` if `configuration` has no secret and the cluster is known.
pub fn property(addresses: &Addresses, configuration: &Configuration) -> Option<String> {
    if configuration.is_set(&options::SECURITY_TOKEN) || configuration.is_set(&options::SECURITY_TOKEN_FILE) {
        return None;
    }
    let folder = folder()?;
    let file = addresses.iter().map(|address| folder.join(name(address))).find(|path| path.is_file())?;
    Some(format!("{}={}", options::SECURITY_TOKEN_FILE.key(), file.display()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_secret_is_for_the_user_alone_and_there_are_not_too_many() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("a/b");
        for port in 0..KEPT_MAX + 5 {
            write(&folder, &format!("[::1]:{port}"), "secret").unwrap();
        }
        write(&folder, "[::1]:104", "another").unwrap();
        let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
        let file = folder.join(name("[::1]:104"));
        assert_eq!((mode(&folder), mode(&file)), (0o700, 0o600));
        assert_eq!(std::fs::read_to_string(file).unwrap(), "another\n");
        assert!(std::fs::read_dir(&folder).unwrap().count() <= KEPT_MAX);
    }
}
