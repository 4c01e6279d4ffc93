//! The scripts of a folder: the job that each starts, and what tells its versions apart.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flott::commands::is_pipeline;
use flott_schema::config::options;
use flott_schema::stable_hash::stable_hash;
use flott_schema::{Context, Error, Result};
use flott_syntax::{Action, Command, substitute};

use crate::Session;
use crate::shell::read;

/// The most scripts of one folder.
const SCRIPTS_MAX: usize = 10_000;

pub struct JobScript {
    pub path: PathBuf,
    /// Its `pipeline.name`, or else the stem of its file.
    pub name: String,
    /// The folder's name, and a digest of all that the job is made of.
    pub mark: String,
}

pub struct Folder {
    /// What the marks of its jobs begin with.
    pub prefix: String,
    /// The files that begin with `_`, which run before each job's.
    pub common: Vec<PathBuf>,
    pub jobs: Vec<JobScript>,
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn parsed(path: &Path, variables: &BTreeMap<String, String>) -> Result<Vec<Command>> {
    let (script, session) = (read(path), Session::new());
    let text = script.text.and_then(|text| substitute(&text, variables)).at(|| script.name.clone())?;
    session.parse(&script.name, &text).map_err(|error| session.annotate(error))
}

/// A folder may have other files in YAML, such as a cluster's settings.
fn has_source(path: &Path) -> bool {
    let has_block = || read(path).text.is_ok_and(|text| text.lines().any(|line| line.starts_with("source:")));
    is_pipeline(path) && !file_name(path).starts_with('_') && has_block()
}

/// The name of a pipeline's job, and its text. Line ends differ from one checkout to the next.
fn pipeline(path: &Path) -> Result<(String, Vec<String>)> {
    let name = flott_pipeline::Pipeline::new(&crate::pipeline::read(path)?)?.name;
    Ok((name, vec![read(path).text?.replace("\r\n", "\n")]))
}

/// The same of a script, which follows the statements `before`.
fn script(
    path: &Path,
    before: &[Command],
    variables: &BTreeMap<String, String>,
) -> Result<(String, Vec<String>)> {
    let commands = [before.to_vec(), parsed(path, variables)?].concat();
    let is_job = |command: &&Command| matches!(command.action, Action::Writes(_) | Action::Query(_));
    if !matches!(
        Vec::from_iter(commands.iter().filter(is_job))[..],
        [Command { action: Action::Writes(_), .. }]
    ) {
        return Err(Error::configuration(format!(
            "{} must have one INSERT or statement set, and no SELECT",
            path.display()
        ))
        .with_remedy("a file that only defines tables for the others needs a name that begins with _"));
    }
    let name =
        commands.iter().take_while(|command| !is_job(command)).filter_map(|command| match &command.action {
            Action::Set(Some((key, name))) if key == options::PIPELINE_NAME.key() => Some(name.clone()),
            _ => None,
        });
    let name =
        name.last().unwrap_or_else(|| path.file_stem().unwrap_or_default().to_string_lossy().into_owned());
    Ok((name, commands.iter().map(|command| command.text.replace("\r\n", "\n")).collect()))
}

impl Folder {
    /// `settings` are those of `-D`.
    pub fn read(
        folder: &Path,
        group: Option<&str>,
        variables: &BTreeMap<String, String>,
        settings: &[String],
    ) -> Result<Self> {
        let place = || folder.display().to_string();
        let entries = std::fs::read_dir(folder).at(place)?.map(|entry| entry.map(|entry| entry.path()));
        let mut paths = entries.collect::<std::io::Result<Vec<_>>>().at(place)?;
        paths.retain(|path| {
            (path.extension().is_some_and(|end| end.eq_ignore_ascii_case("sql")) || has_source(path))
                && !file_name(path).starts_with('.')
        });
        if paths.len() > SCRIPTS_MAX {
            return Err(Error::configuration(format!("{} has more than {SCRIPTS_MAX} scripts", place())));
        }
        paths.sort();
        let (common, own): (Vec<_>, Vec<_>) =
            paths.into_iter().partition(|path| file_name(path).starts_with('_'));
        let own_name = file_name(&folder.canonicalize().at(place)?);
        let prefix = format!("{}/", group.unwrap_or(&own_name));
        let before = common.iter().map(|path| parsed(path, variables)).collect::<Result<Vec<_>>>()?.concat();
        let mut jobs = Vec::<JobScript>::new();
        for path in own {
            let (name, texts) =
                if is_pipeline(&path) { pipeline(&path)? } else { script(&path, &before, variables)? };
            if let Some(other) = jobs.iter().find(|other| other.name == name) {
                let both = format!("{} and {}", other.path.display(), path.display());
                return Err(Error::configuration(format!("{both} both start a job named '{name}'")));
            }
            jobs.push(JobScript {
                path,
                name,
                mark: format!("{prefix}{:016x}", stable_hash(&(texts, settings))),
            });
        }
        Ok(Folder { prefix, common, jobs })
    }
}
