//! Where a new project gets Flott from.

use std::fs;
use std::path::{Path, PathBuf};

use crate::{Context, Error, Result};

/// Where the library is.
#[derive(Clone, Debug, PartialEq)]
pub enum Source {
    /// A clone.
    Folder(PathBuf),
    /// A git repository, at its newest commit unless one is named.
    Git { url: String, revision: Option<String> },
}

impl Source {
    /// A user-supplied directory.
    pub fn folder(folder: &Path) -> Result<Self> {
        let folder = fs::canonicalize(folder).at(|| format!("cannot find Flott in {}", folder.display()))?;
        match fs::read_to_string(folder.join("Cargo.toml")) {
            Ok(manifest) if manifest.contains("name = \"flott\"") => Ok(Source::Folder(folder)),
            _ => Err(Error::configuration(format!("{} is not a clone of Flott", folder.display()))),
        }
    }

    /// A user-supplied repository, in a form that git and cargo accept.
    pub fn git(text: &str) -> Result<Self> {
        match git_url(text.trim()) {
            Some(url) => Ok(Source::Git { url, revision: None }),
            None => Err(Error::configuration(format!(
                "'{}' names no git repository; expected a URL such as https://host/flott.git, ssh://git@host/flott.git or \
                 file:///srv/flott, git@host:flott.git, or the folder of a clone",
                text.escape_debug()
            ))),
        }
    }

    /// The source this command was built from: the one recorded by `cargo install`, or else the clone.
    pub fn of_this_command(checkout: Option<&Path>) -> Result<Self> {
        let program = std::env::current_exe().ok();
        // `cargo install` puts programs into ROOT/bin, and records their sources in ROOT/.crates.toml.
        let root = program.as_deref().and_then(Path::parent).and_then(Path::parent);
        let installed = root.and_then(|root| fs::read_to_string(root.join(".crates.toml")).ok());
        if let Some(source) = installed.and_then(|text| installed_from_git(&text)) {
            return Ok(source);
        }
        checkout.and_then(|folder| Source::folder(folder).ok()).ok_or_else(|| {
            Error::configuration("the source this command was built from is unknown or no longer exists")
                .with_remedy("specify it with --flott-path or --flott-git")
        })
    }

    /// The value of the dependency in a manifest.
    pub fn dependency(&self) -> String {
        match self {
            Source::Folder(folder) => format!("{{ path = {} }}", quoted(&folder.to_string_lossy())),
            Source::Git { url, revision: None } => format!("{{ git = {} }}", quoted(url)),
            Source::Git { url, revision: Some(revision) } => {
                format!("{{ git = {}, rev = {} }}", quoted(url), quoted(revision))
            }
        }
    }

    /// The dependency versions that Flott was tested with, if available.
    pub fn lock_file(&self, checkout: Option<&Path>) -> Option<String> {
        let folder = match self {
            Source::Folder(folder) => folder.as_path(),
            Source::Git { .. } => checkout?,
        };
        fs::read_to_string(folder.join("Cargo.lock")).ok()
    }
}

/// Converts a git clone source (URL, `USER@HOST:PATH` or directory) to a URL.
fn git_url(text: &str) -> Option<String> {
    if text.is_empty() || text.contains(|c: char| c.is_control()) {
        return None;
    }
    if let Ok(folder) = fs::canonicalize(text) {
        // A bare repository, or one with a working tree.
        let is_repository = folder.join(".git").exists() || folder.join("HEAD").is_file();
        return is_repository
            .then(|| format!("file://{}", folder.to_string_lossy().replace('%', "%25").replace(' ', "%20")));
    }
    let is_host = |host: &str| {
        let host = host.rsplit('@').next().unwrap_or_default();
        host.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '[')
            && host.chars().all(|c| c.is_alphanumeric() || "-._:[]".contains(c))
    };
    if text.contains(char::is_whitespace) {
        return None;
    }
    let Some((scheme, rest)) = text.split_once("://") else {
        // Cargo accepts only URLs.
        let (host, path) = text.split_once(':')?;
        let is_short = host.contains('@') && is_host(host) && !path.is_empty();
        return is_short.then(|| format!("ssh://{host}/{}", path.trim_start_matches('/')));
    };
    let (host, path) = rest.split_once('/')?;
    let fits = match scheme {
        "https" | "http" | "ssh" | "git" => is_host(host),
        "file" => host.is_empty() || host == "localhost",
        _ => false,
    };
    (fits && !path.trim_matches('/').is_empty()).then(|| text.to_string())
}

/// Quotes a TOML string.
fn quoted(text: &str) -> String {
    let mut quoted = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            c if c.is_control() => quoted += &format!("\\u{:04X}", u32::from(c)),
            c => quoted.push(c),
        }
    }
    quoted.push('"');
    quoted
}

/// The repository in a line such as `"flott-sql 0.1.0 (git+https://host/flott?branch=main#0a1b2c)" = ["flott"]`.
fn installed_from_git(crates: &str) -> Option<Source> {
    let line = crates.lines().find(|line| line.starts_with("\"flott-sql "))?;
    let (_, source) = line.split_once("(git+")?;
    let (source, _) = source.split_once(')')?;
    let (url, revision) = source.split_once('#')?;
    let url = url.split_once('?').map_or(url, |(url, _)| url);
    Some(Source::Git { url: url.to_string(), revision: Some(revision.to_string()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_that_was_installed_from_git_names_its_repository_and_commit() {
        let text = "[v1]\n\"ripgrep 14.0.0 (registry+https://a.b/c)\" = [\"rg\"]\n\
                    \"flott-sql 0.1.0 (git+file:///srv/flott?branch=main#0a1b2c)\" = [\"flott\"]\n";
        let source = installed_from_git(text).unwrap();
        assert_eq!(source.dependency(), r#"{ git = "file:///srv/flott", rev = "0a1b2c" }"#);
        assert_eq!(installed_from_git("\"flott-sql 0.1.0 (path+file:///srv/flott)\" = [\"flott\"]\n"), None);
    }

    #[test]
    fn a_repository_is_named_as_git_clones_it() {
        for (text, url) in [
            ("https://host/a/flott.git", "https://host/a/flott.git"),
            ("ssh://git@host:22/flott", "ssh://git@host:22/flott"),
            ("git@host:a/flott.git", "ssh://git@host/a/flott.git"),
            ("file:///srv/flott", "file:///srv/flott"),
        ] {
            assert_eq!(Source::git(text).unwrap(), Source::Git { url: url.into(), revision: None });
        }
        for text in [
            "not a url",
            "",
            "flott",
            "https://",
            "https://host",
            "https://host/",
            "ftp://host/flott",
            "https:/host/flott",
            "https://ho st/flott",
            "host/flott",
            "file://srv/flott",
            "/no/such/folder",
            "git@host:",
            "https://host/\n",
        ] {
            let refused = Source::git(text).unwrap_err().to_string();
            assert!(refused.contains("https://host/flott.git") && !refused.contains('\n'), "{refused}");
        }
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a b");
        fs::create_dir_all(path.join(".git")).unwrap();
        let Source::Git { url, .. } = Source::git(path.to_str().unwrap()).unwrap() else {
            panic!("it is a repository")
        };
        assert!(url.starts_with("file:///") && url.ends_with("/a%20b"), "{url}");
        assert!(Source::git(folder.path().to_str().unwrap()).is_err(), "no repository");
    }

    #[test]
    fn a_path_stays_what_it_is_in_a_manifest() {
        let source = Source::Folder(PathBuf::from("/a \"b\"\\c"));
        assert_eq!(source.dependency(), r#"{ path = "/a \"b\"\\c" }"#);
    }
}
