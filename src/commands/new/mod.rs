//! `flott new`: a project with one job, one test and its data.

mod source;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use source::Source;

use super::setup;
use crate::{Context, Error, Result};

/// Creates a project with one job, its test and its data, ready for `cargo run`.
///
/// It depends on the Flott that this command was built from. RocksDB, a C++ library that it needs, is compiled once for all projects.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// Project directory; its last component is the project name
    path: PathBuf,

    /// Depends on Flott in this directory
    #[arg(long = "flott-path", value_name = "FOLDER", conflicts_with = "git")]
    flott: Option<PathBuf>,

    /// Depends on Flott in this git repository, such as https://host/flott.git
    #[arg(long = "flott-git", value_name = "URL")]
    git: Option<String>,
}

const EXAMPLES: &str = "Examples:
  flott new my_job && cd my_job && cargo run
  flott new my_job --flott-path ~/src/flott
  flott new my_job --flott-git https://host/flott.git";

const MANIFEST: &str = include_str!("template/manifest.toml");
const FILES: [(&str, &str); 3] = [
    ("src/main.rs", include_str!("template/main.rs")),
    ("data/readings.csv", include_str!("template/data/readings.csv")),
    // The cargo config contains a machine-specific path.
    (".gitignore", "/target\n/.cargo/config.toml\n"),
];

impl Arguments {
    /// Creates the project. `checkout` is where this command was built.
    pub fn run(self, checkout: Option<&Path>) -> Result<ExitCode> {
        let name = project_name(&self.path)?;
        if fs::read_dir(&self.path).is_ok_and(|mut entries| entries.next().is_some()) {
            let path = self.path.display();
            return Err(Error::configuration(format!("{path} already exists, and is not empty")));
        }
        let source = match (self.flott, self.git) {
            (Some(folder), _) => Source::folder(&folder)?,
            (_, Some(url)) => Source::git(&url)?,
            _ => Source::of_this_command(checkout)?,
        };
        let manifest = MANIFEST.replace("NAME", &name).replace("SOURCE", &source.dependency());
        write(&self.path.join("Cargo.toml"), &manifest)?;
        for (file, text) in FILES {
            write(&self.path.join(file), text)?;
        }
        // Start from the dependency versions that Flott was tested with.
        if let Some(lock) = source.lock_file(checkout) {
            write(&self.path.join("Cargo.lock"), &lock)?;
        }
        let path = self.path.display();
        println!("created {path}: a job in src/main.rs, with its test and its data");
        setup::prepare(&self.path).at(|| {
            format!("{path} was created but is not ready; fix the error and run: flott setup {path}")
        })?;
        println!("next: cd {path} && cargo run");
        Ok(ExitCode::SUCCESS)
    }
}

fn write(path: &Path, text: &str) -> Result<()> {
    let folder = path.parent().unwrap_or(Path::new("."));
    fs::create_dir_all(folder)
        .and_then(|()| fs::write(path, text))
        .at(|| format!("cannot write {}", path.display()))
}

/// Crate names that the project already uses, and Rust keywords.
const RESERVED: &[&str] = &[
    "test", "flott", "std", "core", "alloc", "serde", "_", "as", "async", "await", "break", "const",
    "continue", "crate", "dyn", "else", "enum", "extern", "false", "fn", "for", "if", "impl", "in", "let",
    "loop", "match", "mod", "move", "mut", "pub", "ref", "return", "self", "Self", "static", "struct",
    "super", "trait", "true", "type", "unsafe", "use", "where", "while", "abstract", "become", "box", "do",
    "final", "gen", "macro", "override", "priv", "try", "typeof", "unsized", "virtual", "yield",
];

/// The last path component, if it is a valid cargo package name.
fn project_name(path: &Path) -> Result<String> {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let fits = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '-');
    match (fits, name) {
        (_, name) if RESERVED.contains(&name) => {
            Err(Error::configuration(format!("a project cannot be called '{name}'"))
                .with_remedy("choose another name"))
        }
        (true, _) => Ok(name.to_string()),
        (false, _) => Err(Error::configuration(format!(
            "'{}' does not end with the name of a project: letters, digits, '-' and '_', and a letter first",
            path.display()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_project_has_a_name_that_cargo_takes() {
        for (path, name) in [("my_job", "my_job"), ("/tmp/a b/my-job2", "my-job2")] {
            assert_eq!(project_name(Path::new(path)).unwrap(), name);
        }
        for path in ["2nd", "my job", "..", "/", "größe", "test", "fn"] {
            assert!(project_name(Path::new(path)).is_err(), "{path}");
        }
    }
}
