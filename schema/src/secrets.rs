//! Passwords that stay references, `${secret:NAME}`, until a connection is opened.
//!
//! Each is a file in a folder of the process's own host. It is read anew for each login, so a rotation needs no restart.

use std::borrow::Cow;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::config::Configuration;
use crate::config::options::SECURITY_SECRETS_DIR;
use crate::sync::lock;
use crate::{ErrorCode, Result};

/// How a worker names the folder to its programs. No job's setting overrides it.
pub const VARIABLE: &str = "FLOTT_SECRETS_DIR";
const BYTES_MAX: u64 = 64 << 10;

static FOLDER: Mutex<Option<PathBuf>> = Mutex::new(None);

/// Takes the folder of this process from its configuration, if that has one.
pub fn configure(configuration: &Configuration) -> Result<()> {
    if let Some(folder) = configuration.get(&SECURITY_SECRETS_DIR)? {
        *lock(&FOLDER) = Some(std::path::absolute(folder)?);
    }
    Ok(())
}

pub fn folder() -> Option<PathBuf> {
    std::env::var_os(VARIABLE).map(PathBuf::from).or_else(|| lock(&FOLDER).clone())
}

/// The name, if `value` is one reference and nothing else.
pub fn name_in(value: &str) -> Option<&str> {
    let name = value.strip_prefix("${secret:")?.strip_suffix('}')?;
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    (is_plain && name.starts_with(|first: char| first != '.')).then_some(name)
}

/// What a password stands for now.
pub fn resolve(value: &str) -> Result<Cow<'_, str>> {
    name_in(value).map_or(Ok(value.into()), |name| read(folder().as_deref(), name).map(Cow::Owned))
}

fn read(folder: Option<&Path>, name: &str) -> Result<String> {
    let missing =
        |why: String| ErrorCode::MissingSecret.error(format!("the secret '{name}' {why}")).about(name);
    let Some(folder) = folder else {
        return Err(missing("has no folder on this host".into()).with_remedy(format!(
            "set {} for each worker, and for clients that log in to plan a job",
            SECURITY_SECRETS_DIR.key()
        )));
    };
    let (path, mut text) = (folder.join(name), String::new());
    File::open(&path).and_then(|file| file.take(BYTES_MAX + 1).read_to_string(&mut text)).map_err(
        |error| {
            missing(format!("cannot be read from {}: {error}", path.display()))
                .with_remedy("write the password into that file on each host")
        },
    )?;
    match text.len() as u64 > BYTES_MAX {
        true => Err(missing(format!("is larger than {} KiB", BYTES_MAX >> 10))),
        false => Ok(text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_leave_the_folder() {
        assert_eq!(name_in("${secret:shop-db.1}"), Some("shop-db.1"));
        for value in
            ["${secret:}", "${secret:..}", "${secret:../a}", "${secret:/a}", "a${secret:a}", "${secret:a}}"]
        {
            assert_eq!(resolve(value).unwrap(), value);
        }
    }

    #[test]
    fn a_file_is_read_as_editors_save_it() {
        let folder = tempfile::tempdir().unwrap();
        for saved in ["a b ", "a b \n", "\u{feff}a b \r\n"] {
            std::fs::write(folder.path().join("db"), saved).unwrap();
            assert_eq!(read(Some(folder.path()), "db").unwrap(), "a b ");
        }
        assert!(read(Some(folder.path()), "other").unwrap_err().to_string().contains("on each host"));
        assert!(read(None, "db").unwrap_err().to_string().contains("security.secrets.dir"));
    }
}
