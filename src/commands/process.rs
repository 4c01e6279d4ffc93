//! Configuration and logging for the commands that start a cluster process.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use clap::Args;
use tracing_subscriber::EnvFilter;

use super::yarn::container::Container;
use crate::internal::worker::open_files;
use crate::internal::worker::rotate::{RotatingFile, Rotation, SharedLog};
use crate::schema::config::{Configuration, options};
use crate::{Error, Result};

/// The log filter variable, in `tracing` syntax: `info`, `debug`, `flott_runtime=debug,warn`.
const FILTER_VARIABLE: &str = "FLOTT_LOG";

/// The Raft library is silenced because it logs an unreachable member many times per second. The journal logs
/// role and term changes.
const DEFAULT_FILTER: &str = "info,openraft=off";

/// The flags shared by these commands.
#[derive(Args)]
pub struct Settings {
    /// The configuration file; FLOTT_PROPERTIES, FLOTT_CONF_* and -D override it
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,

    /// Sets a configuration key; may be given several times (conf/flott.yaml lists the keys)
    #[arg(short = 'D', value_name = "KEY=VALUE")]
    properties: Vec<String>,

    /// Runs in a YARN container and takes its settings from there; used by scripts/yarn-session.sh
    #[arg(long, hide = true)]
    yarn: bool,
}

/// The keys of Flink that the engine ignores, each with its warning.
pub(super) fn ignored_keys(configuration: &Configuration) -> impl Iterator<Item = (&str, String)> {
    configuration.ineffective_key_warnings().filter(|(key, _)| !crate::internal::storage::is_key(key))
}

impl Settings {
    /// Reads the configuration and initialises logging for `role`.
    pub fn start(&self, role: &str) -> Result<Configuration> {
        let configuration = self.configuration()?;
        start_log(role, &configuration)?;
        let raised = open_files::raise_limit();
        match (open_files::complaint(&raised), raised) {
            (Some(complaint), _) => tracing::warn!("{complaint}"),
            (None, Ok(limit)) => tracing::info!(limit, "open file limit"),
            (None, Err(_)) => {}
        }
        flott_schema::secrets::configure(&configuration)?;
        crate::internal::storage::configure(&crate::internal::storage::keys_of(&configuration))?;
        for (_, warning) in ignored_keys(&configuration) {
            tracing::warn!("{warning}");
        }
        for (key, reason) in configuration.keys_without_effect() {
            tracing::warn!("{key} is set, but has no effect: {reason}");
        }
        for (key, replacement) in configuration.deprecated_keys() {
            match replacement {
                Some(replacement) => tracing::warn!("{key} is an old name; the new one is {replacement}"),
                None => tracing::warn!("{key} is obsolete"),
            }
        }
        Ok(configuration)
    }

    /// This process's YARN container, if any.
    pub fn container(&self) -> Result<Option<Container>> {
        self.yarn.then(Container::of_this_process).transpose()
    }

    fn configuration(&self) -> Result<Configuration> {
        let above = layers(self.config.as_deref(), &self.properties)?;
        Ok(match self.container()? {
            Some(container) => container.configuration()?.overlaid_with(above),
            None => above,
        })
    }
}

/// Merges the file, the environment and `pairs`; each overrides the previous.
pub fn layers(file: Option<&Path>, pairs: &[String]) -> Result<Configuration> {
    let file = file.map_or_else(|| Ok(Configuration::new()), read)?;
    let pairs = Configuration::from_pairs(pairs)?;
    Ok(file.overlaid_with(crate::process_configuration()?).overlaid_with(pairs))
}

fn read(path: &Path) -> Result<Configuration> {
    let text = std::fs::read_to_string(path).map_err(|error| {
        Error::configuration(format!("cannot read the configuration {}: {error}", path.display()))
    })?;
    Ok(Configuration::from_yaml(&text, &path.display().to_string())?)
}

/// Logs to a file in the log directory if one is set, otherwise to standard error.
fn start_log(role: &str, configuration: &Configuration) -> Result<()> {
    let filter = std::env::var(FILTER_VARIABLE).unwrap_or_else(|_| DEFAULT_FILTER.into());
    let filter = EnvFilter::try_new(&filter)
        .map_err(|error| Error::configuration(format!("{FILTER_VARIABLE} cannot be read: {error}")))?;
    // ureq traces full URLs, and HDFS URLs contain secrets.
    let filter = filter.add_directive("ureq=warn".parse().expect("a directive"));
    let builder = tracing_subscriber::fmt().with_env_filter(filter);
    match configuration.get(&options::LOG_DIR)? {
        Some(folder) => {
            let file = Path::new(&folder).join(format!("flott-{role}.log"));
            std::fs::create_dir_all(&folder).map_err(|error| Error::io(&folder, error))?;
            let rotation =
                Rotation { files_kept: configuration.get(&options::LOG_FILES_KEPT)?, ..Rotation::default() };
            let log =
                RotatingFile::open(&file, rotation).map_err(|error| Error::io(file.display(), error))?;
            let log = SharedLog::new(log);
            builder.with_ansi(false).with_writer(move || log.clone()).init();
        }
        None => builder.with_ansi(std::io::stderr().is_terminal()).with_writer(std::io::stderr).init(),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_go_over_the_file_and_a_bad_file_is_named() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "worker.slots: 2\nparallelism.default: 3\n").unwrap();
        let settings = Settings {
            config: Some(file.path().into()),
            properties: vec!["worker.slots=4".into()],
            yarn: false,
        };
        let configuration = settings.configuration().unwrap();
        assert_eq!(configuration.get(&options::WORKER_SLOTS).unwrap(), 4);
        assert_eq!(configuration.get(&options::PARALLELISM_DEFAULT).unwrap(), 3);
        std::fs::write(file.path(), "worker.slot: 2\n").unwrap();
        let error = settings.configuration().unwrap_err().to_string();
        assert!(error.contains("worker.slots") && error.contains(file.path().to_str().unwrap()), "{error}");
        let missing = Settings { config: Some("/no/such.yaml".into()), properties: Vec::new(), yarn: false };
        assert!(missing.configuration().unwrap_err().to_string().contains("/no/such.yaml"));
    }
}
