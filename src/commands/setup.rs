//! `flott setup`: points a project that depends on Flott to the shared RocksDB build.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use clap::Args;

use crate::{Context, Error, Result};

/// Makes a project that depends on Flott build quickly.
///
/// RocksDB, a C++ library, is compiled once for all projects on this machine and cached in ~/.cache/flott
/// (FLOTT_CACHE); the project's .cargo/config.toml points there. Otherwise each project compiles RocksDB
/// itself, which takes several times as long.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// The project directory
    #[arg(default_value = ".")]
    path: PathBuf,
}

const EXAMPLES: &str = "Examples:
  flott setup ~/src/my_job
  cd ~/src/my_job && flott setup";

/// Also used by Flott's own scripts.
const SCRIPT: &str = include_str!("../../scripts/lib/rocksdb.sh");

impl Arguments {
    /// Sets the project up.
    pub fn run(self) -> Result<ExitCode> {
        prepare(&self.path)?;
        println!("{} builds with the RocksDB that .cargo/config.toml names", self.path.display());
        Ok(ExitCode::SUCCESS)
    }
}

/// Compiles RocksDB if needed, and points the project to it.
pub fn prepare(project: &Path) -> Result<()> {
    if !project.join("Cargo.toml").is_file() {
        return Err(Error::configuration(format!(
            "{} has no Cargo.toml: it is not a project",
            project.display()
        )));
    }
    let status = Command::new("bash")
        .args(["-c", SCRIPT, "flott setup", "--configure", "."])
        .current_dir(project)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .status()
        .at(|| "cannot start bash".to_string())?;
    if !status.success() {
        return Err(Error::user("RocksDB could not be set up").with_remedy("see the error above"));
    }
    Ok(())
}
