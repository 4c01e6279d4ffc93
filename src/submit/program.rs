//! The program's executable, and the arguments and settings it needs to rebuild the same graph.

use std::path::{Path, PathBuf};

use flott_schema::config::{AnyOption, Configuration, options};
use flott_schema::job::ProgramDigest;
use flott_schema::{Error, Result};
use flott_security::ProgramHasher;
use flott_worker::executor::FOLDER_KEY;

use super::digests;

/// This process's executable, even if it has since been moved or deleted.
const OWN: &str = "/proc/self/exe";

/// Suffix that the kernel adds to the path of a deleted executable.
const DELETED: &str = " (deleted)";

/// This program.
#[derive(Clone)]
pub struct Own {
    /// A readable path to the executable.
    pub path: PathBuf,
    /// Its file name.
    pub name: String,
    /// Its SHA-256.
    pub digest: ProgramDigest,
    pub size_bytes: u64,
}

/// Reads and hashes this program's executable, or a `copy` of it with more at its end.
pub fn own(copy: Option<&Path>) -> Result<Own> {
    if !flott_host::RUNS_WORKERS {
        return Err(Error::configuration("workers run Linux programs only").with_remedy(
            "build the job for Linux, and submit it from there or through the REST API (POST /jars/upload)",
        ));
    }
    // A running executable does not change, and a session submits many jobs.
    static HASHED: std::sync::OnceLock<Own> = std::sync::OnceLock::new();
    match (copy, HASHED.get()) {
        (Some(copy), _) => hashed(copy, ProgramHasher::of_file(copy)),
        (None, Some(own)) => Ok(own.clone()),
        (None, None) => {
            let found = digests::of_running(Path::new(OWN), digests::folder().as_deref());
            hashed(Path::new(OWN), found).inspect(|own| drop(HASHED.set(own.clone())))
        }
    }
}

fn hashed(source: &Path, found: std::io::Result<(ProgramDigest, u64)>) -> Result<Own> {
    let unreadable = |error| Error::io("the program's own file", error);
    let (digest, size_bytes) = found.map_err(unreadable)?;
    let path = std::env::current_exe().map_err(unreadable)?;
    Ok(Own { path: source.into(), name: name_of(&path), digest, size_bytes })
}

/// The program name from `path` as reported by the kernel, which adds a suffix if the file was replaced or
/// deleted.
fn name_of(path: &Path) -> String {
    let name = path.file_name().map_or_else(|| "program".into(), |name| name.to_string_lossy().into_owned());
    match name.strip_suffix(DELETED) {
        Some(before) if !path.exists() => before.to_string(),
        _ => name,
    }
}

/// The job configuration plus the current directory. The job's processes start there too, so that relative
/// paths resolve alike.
pub fn configuration_from_here(configuration: &Configuration) -> Vec<(String, String)> {
    let mut pairs = configuration_of_the_job(configuration);
    // A deleted or non-UTF-8 directory is of no use to other processes.
    let here = std::env::current_dir().ok().and_then(|folder| folder.into_os_string().into_string().ok());
    if let Some(folder) = here {
        pairs.retain(|(key, _)| key != FOLDER_KEY);
        pairs.push((FOLDER_KEY.into(), folder));
    }
    pairs
}

/// Resolves a relative snapshot directory against the current directory, for coordinators and workers.
pub fn from_here(folder: String) -> String {
    match folder.contains("://") || folder.starts_with('/') || folder.starts_with("file:/") {
        true => folder,
        false => std::path::absolute(&folder).map_or(folder, |path| path.display().to_string()),
    }
}

/// The arguments of this process.
pub fn arguments() -> Result<Vec<String>> {
    let arguments = std::env::args_os().skip(1).map(std::ffi::OsString::into_string);
    arguments.collect::<std::result::Result<_, _>>().map_err(|argument| {
        Error::configuration(format!("argument {argument:?} is not UTF-8, so it cannot be sent to a cluster"))
    })
}

/// The configuration needed to rebuild this graph in another process: all of this process's settings, plus
/// the parallelism that [`crate::env`] would otherwise derive from the host. Excludes the cluster secret and
/// storage access settings, which workers already have.
pub fn configuration_of_the_job(configuration: &Configuration) -> Vec<(String, String)> {
    let mut pairs = configuration.flattened();
    // Also exclude this client's connection settings.
    let own = [
        options::SECURITY_TOKEN.key(),
        options::SECURITY_TOKEN_FILE.key(),
        options::SECURITY_SECRETS_DIR.key(),
        options::COORDINATOR_USERS_FILE.key(),
        options::COORDINATOR_AUDIT_LOG.key(),
    ];
    let is_own = |key: &str| key.starts_with("security.ssl.") || own.contains(&key);
    pairs.retain(|(key, _)| !is_own(key) && !flott_storage::is_key(key));
    if !configuration.is_set(&options::PARALLELISM_DEFAULT)
        && let Some(default) = options::PARALLELISM_DEFAULT.default_text()
    {
        pairs.push((options::PARALLELISM_DEFAULT.key().into(), default.into()));
    }
    pairs
}

#[cfg(test)]
mod tests {
    use sha2::{Digest, Sha256};

    use super::*;

    #[test]
    fn the_own_program_is_what_is_running() {
        let own = own(None).unwrap();
        let bytes = std::fs::read(std::env::current_exe().unwrap()).unwrap();
        assert_eq!(own.size_bytes, bytes.len() as u64);
        assert_eq!(own.digest.0, <[u8; 32]>::from(Sha256::digest(&bytes)));
        assert!(std::env::current_exe().unwrap().ends_with(&own.name));
    }

    /// Set when this test binary acts as the program that gets deleted.
    const GOES: &str = "OWN_PROGRAM_GOES";

    #[test]
    fn a_program_that_was_replaced_keeps_its_name() {
        let this = std::env::current_exe().unwrap();
        if std::env::var_os(GOES).is_some() {
            std::fs::remove_file(&this).unwrap();
            println!("\nits name is '{}'", own(None).unwrap().name);
            return;
        }
        let folder = tempfile::tempdir_in(this.parent().unwrap()).unwrap();
        let path = folder.path().join("my_job");
        std::fs::hard_link(&this, &path).unwrap();
        let test = "submit::program::tests::a_program_that_was_replaced_keeps_its_name";
        let output =
            std::process::Command::new(&path).args([test, "--exact", "--nocapture"]).env(GOES, "1").output();
        let said = String::from_utf8(output.unwrap().stdout).unwrap();
        assert!(said.contains("its name is 'my_job'"), "{said}");
    }

    #[test]
    fn relative_folders_of_a_job_count_from_where_it_is_submitted() {
        let here = std::env::current_dir().unwrap().display().to_string();
        let configuration = Configuration::from_pairs(["process.taskmanager.working-dir=/other"]).unwrap();
        let pairs = configuration_from_here(&configuration);
        let folders: Vec<_> =
            pairs.iter().filter(|(key, _)| key == FOLDER_KEY).map(|(_, folder)| folder).collect();
        assert_eq!(folders, [&here]);
        assert_eq!(from_here("checkpoints".into()), format!("{here}/checkpoints"));
        for whole in ["/checkpoints", "s3://bucket/checkpoints"] {
            assert_eq!(from_here(whole.into()), whole);
        }
    }

    #[test]
    fn a_job_gets_the_configuration_but_not_the_secrets_of_the_cluster() {
        let own = [
            "security.token=tell-nobody",
            "security.token-file=/x",
            "s3.secret-key=tell-nobody",
            "security.ssl.truststore=/x",
        ];
        let pairs = own.into_iter().chain(["pipeline.name=a"]);
        let configuration = Configuration::from_pairs(pairs).unwrap();
        let wanted = [("pipeline.name", "a"), ("parallelism.default", "1")];
        assert_eq!(
            configuration_of_the_job(&configuration),
            wanted.map(|(key, value)| (key.into(), value.into()))
        );
        let configuration = Configuration::from_pairs(["parallelism.default=3"]).unwrap();
        assert_eq!(configuration_of_the_job(&configuration), [("parallelism.default".into(), "3".into())]);
    }
}
