//! The command line of `flott sql`.
//!
//! Exit codes: 0 success, 1 failure, 2 wrong usage or settings.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io::{IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};

use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser};
use flott::client::{Addresses, COORDINATOR_VARIABLE};
use flott::internal::{Launch, ProcessRole, known};
use flott_schema::config::options;
use flott_schema::job::UPGRADE_KEY;
use flott_schema::sync::lock;
use flott_schema::{Context, Error, ErrorKind, Result, variables};
use flott_syntax::{Action, MAX_SCRIPT_BYTES, decode, substitute};

use crate::check::{Check, Script};
use crate::output::SharedOutput;
use crate::printer::{Format, Printer, report};
use crate::session::{Session, on_large_stack};
use crate::{prompt, settings, shipment};

/// Runs Flink SQL, in an embedded cluster or in the one that -m names.
///
/// Statements come from -f and -e, in the order given; otherwise from standard input, or a prompt. Each waits
/// for the one before, and the first error ends a script. Ctrl-C cancels the running job.
#[derive(Parser)]
#[command(name = "flott sql", bin_name = "flott sql", version, after_help = EXAMPLES)]
struct Arguments {
    /// Runs a script; - is standard input. May be given several times
    #[arg(short, long, value_name = "FILE")]
    file: Vec<PathBuf>,

    /// Runs these statements; may be given several times
    #[arg(short, long, value_name = "SQL", allow_hyphen_values = true)]
    execute: Vec<String>,

    /// Runs a script before everything else, also before the prompt
    #[arg(short, long, value_name = "FILE")]
    init: Vec<PathBuf>,

    /// Replaces ${NAME} in statements; NAME alone takes the environment variable's value
    #[arg(long = "var", value_name = "NAME=VALUE")]
    variables: Vec<String>,

    /// Sets a configuration key, as SET does
    #[arg(short = 'D', value_name = "KEY=VALUE")]
    properties: Vec<String>,

    /// Tasks per operator [default: number of cores, in a cluster parallelism.default]
    #[arg(short, long, value_name = "N")]
    parallelism: Option<u32>,

    /// Submits jobs to this cluster: REST addresses of its coordinators
    #[arg(short = 'm', long, value_name = "HOST:PORT,..", env = COORDINATOR_VARIABLE)]
    coordinator: Option<String>,

    /// Does not wait for submitted jobs to end; not for SELECT
    #[arg(short, long)]
    detached: bool,

    /// Starts the INSERT or statement set from this savepoint or checkpoint directory
    #[arg(short = 's', long = "from-savepoint", value_name = "PATH")]
    savepoint: Option<String>,

    /// Keeps the checkpoints of the INSERT or statement set in this folder, and resumes from the newest one there; -s
    /// then counts only for the first start. Not for a cluster
    #[arg(long, value_name = "DIR", conflicts_with_all = ["detached", "check"])]
    state: Option<PathBuf>,

    /// Drops savepoint state that the job does not claim, instead of rejecting the savepoint
    #[arg(long)]
    allow_non_restored_state: bool,

    /// How results are written [default: table on a terminal, otherwise tsv]
    #[arg(short, long, value_name = "FORMAT", ignore_case = true)]
    output: Option<Format>,

    /// In csv and tsv, puts ' before text that a spreadsheet would take for a formula
    #[arg(long)]
    escape_formulas: bool,

    /// Adds a jar with Java functions; may be given several times
    #[arg(short, long, value_name = "FILE")]
    jar: Vec<String>,

    /// Adds all jars of a folder; may be given several times
    #[arg(short, long, value_name = "DIR")]
    library: Vec<PathBuf>,

    /// Files and folders with Python functions; sets python.files
    #[arg(long = "pyFiles", value_name = "PATH,..")]
    python_files: Option<String>,

    /// The interpreter that runs Python functions; sets python.executable
    #[arg(long = "pyExecutable", value_name = "FILE")]
    python: Option<String>,

    /// The interpreter that reads their types; sets python.client.executable
    #[arg(long = "pyClientExecutable", value_name = "FILE")]
    client_python: Option<String>,

    /// More places in which Python finds modules; sets python.pythonpath
    #[arg(long = "pyPythonPath", value_name = "PATH")]
    python_path: Option<String>,

    /// Runs no job, and lists all that would stop the scripts, then warnings; needs no server
    #[arg(long)]
    check: bool,

    /// Writes the result of --check as JSON
    #[arg(long, requires = "check")]
    json: bool,

    /// Scripts for --check. Each stands alone, unless it needs what those before it define
    #[arg(value_name = "FILE")]
    scripts: Vec<PathBuf>,
}

/// Flink's flags with one dash and several letters.
const OF_FLINK: [(&str, &str); 4] = [
    ("-pyfs", "--pyFiles"),
    ("-pyexec", "--pyExecutable"),
    ("-pyclientexec", "--pyClientExecutable"),
    ("-pypath", "--pyPythonPath"),
];

fn parse(arguments: &[OsString]) -> (Arguments, ArgMatches) {
    let long = |word: &OsString| {
        OF_FLINK.iter().find(|(short, _)| word == short).map_or(word.clone(), |(_, long)| long.into())
    };
    let matches = Arguments::command().no_binary_name(true).get_matches_from(arguments.iter().map(long));
    let arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    if let Some(path) = arguments.scripts.first().filter(|_| !arguments.check) {
        let advice = match path.display().to_string() {
            word if word.contains(' ') && !path.exists() => {
                "to run statements, use `flott sql -e STATEMENTS`".into()
            }
            word => format!("to run a script, use `flott sql -f {word}`"),
        };
        Arguments::command().error(clap::error::ErrorKind::ValueValidation, advice).exit();
    }
    (arguments, matches)
}

const EXAMPLES: &str = "Examples:
  flott sql -e \"SELECT * FROM 'orders.csv'\"
  flott sql -i tables.sql
  flott sql --check tables.sql job.sql
  flott sql -f tables.sql -e 'SELECT * FROM orders' --output json
  flott sql --var DAY=2026-11-22 -D execution.runtime-mode=batch -f report.sql
  flott sql --state state -f job.sql
  flott sql -m localhost:8081 -d -p 4 -f job.sql
  flott sql -m localhost:8081 -d -s /savepoints/savepoint-3f9a1c-0123456789ab -f job.sql";

/// The flags, for the help and the completions of `flott`.
pub fn command() -> clap::Command {
    Arguments::command().name("sql")
}

/// [`main_with`] the arguments of this process.
///
/// # Safety
/// As for [`main_with`].
pub unsafe fn main() -> ExitCode {
    // SAFETY: the caller upholds the contract.
    unsafe { main_with(&Vec::from_iter(std::env::args_os().skip(1))) }
}

/// Runs the command line, or the job of an executor.
///
/// # Safety
/// No other thread may be running: this changes the arguments and the environment of the process.
pub unsafe fn main_with(arguments: &[OsString]) -> ExitCode {
    flott::internal::start_small();
    let (arguments, matches) = parse(arguments);
    // SAFETY: this is the only thread.
    unsafe { flott::internal::hide_secrets() };
    flott::internal::advise_flag_only();
    if arguments.check {
        return match on_large_stack(|| arguments.check(&matches)) {
            Ok(has_obstacles) => ExitCode::from(u8::from(has_obstacles)),
            Err(error) => arguments.failure(&error, true),
        };
    }
    let printer =
        Arc::new(Mutex::new(Printer::new(arguments.output).escaping_formulas(arguments.escape_formulas)));
    let run = || {
        if let ProcessRole::Executor(_) = ProcessRole::of_this_process()? {
            // The large stack counts against the executor's memory limit, so it ends before tasks start.
            let job = on_large_stack(|| shipment::unpack(&flott::process_configuration()?))?;
            return job.run(Launch { is_self_contained: true, ..Launch::default() }).map(drop);
        }
        let cluster = arguments.cluster()?;
        // The library takes its role from the environment, as under `flott run`, whose choice stands.
        if let Some(addresses) = cluster.as_ref().filter(|_| !is_submitting()) {
            // SAFETY: this is still the only thread.
            unsafe { std::env::set_var(variables::SUBMIT, addresses.to_string()) };
        }
        if arguments.detached {
            // SAFETY: as above.
            unsafe { std::env::set_var(variables::DETACHED, "1") };
        }
        let output: SharedOutput = printer.clone();
        let (result, state) = on_large_stack(|| {
            let mut session = arguments.session()?;
            let result = arguments.run(&matches, &mut session, &output);
            Ok((result.map_err(|error| session.annotate(error)), session.state.take()))
        })?;
        result.and(state.map_or(Ok(()), flott::internal::StateFolder::close))
    };
    let Err(error) = run() else { return ExitCode::SUCCESS };
    // `flott sql | head` ends silently, but not with success: later statements did not run.
    arguments.failure(&error, !lock(&printer).is_closed)
}

pub(crate) fn failure(error: &Error, is_reported: bool) -> ExitCode {
    if is_reported {
        report(error);
    }
    ExitCode::from(if error.kind() == ErrorKind::Configuration { 2 } else { 1 })
}

/// The values of `--var`.
pub(crate) fn variables_of(pairs: &[String]) -> Result<BTreeMap<String, String>> {
    let variable = |pair: &String| match pair.split_once('=') {
        Some((name, value)) => Ok((name.into(), value.into())),
        None => std::env::var(pair).map(|value| (pair.clone(), value)).map_err(|_| {
            Error::configuration(format!("--var {pair} has no value: write {pair}=VALUE, or export {pair}"))
        }),
    };
    pairs.iter().map(variable).collect()
}

fn is_submitting() -> bool {
    std::env::var_os(variables::SUBMIT).is_some_and(|addresses| !addresses.is_empty())
}

pub(crate) fn read(path: &Path) -> Script {
    let (name, input): (String, std::io::Result<Box<dyn Read>>) = match path == Path::new("-") {
        true => ("<stdin>".into(), Ok(Box::new(std::io::stdin()))),
        false => (path.display().to_string(), std::fs::File::open(path).map(|file| Box::new(file) as _)),
    };
    let mut bytes = Vec::new();
    let read = input.and_then(|input| input.take(MAX_SCRIPT_BYTES as u64 + 1).read_to_end(&mut bytes));
    Script { name, text: read.map_err(Error::from).and_then(|_| decode(&bytes)) }
}

impl Arguments {
    fn failure(&self, error: &Error, is_reported: bool) -> ExitCode {
        let code = failure(error, is_reported);
        if is_reported && (self.json || matches!(self.output, Some(Format::Json))) {
            flott::internal::report_as_json(error);
        }
        code
    }

    fn cluster(&self) -> Result<Option<Addresses>> {
        let named = self.coordinator.as_deref().filter(|text| !text.trim().is_empty());
        if self.detached && named.is_none() && !is_submitting() {
            return Err(Error::configuration(
                "-d submits jobs to a cluster, but none is specified: use -m HOST:PORT, or set FLOTT_COORDINATOR",
            ));
        }
        named.map(str::parse).transpose()
    }

    fn session(&self) -> Result<Session> {
        let split = |pair: &str| {
            let (key, value) = pair.split_once('=').unwrap_or((pair, "true"));
            (key.trim().to_string(), value.trim().to_string())
        };
        let mut session = Session::new();
        (session.is_shell, session.is_detached) = (true, self.detached);
        session.heard = self.check.then(Mutex::default);
        let initial = &mut session.settings.initial;
        initial.extend(self.properties.iter().map(|pair| split(pair)));
        initial.extend(self.function_settings()?);
        initial.extend(self.parallelism.map(|n| (options::PARALLELISM_DEFAULT.key().into(), n.to_string())));
        if self.allow_non_restored_state {
            initial.push(split(options::RECOVERY_IGNORE_UNCLAIMED.key()));
        }
        let engine =
            session.settings.resolve().map_err(|error| error.with_kind(ErrorKind::Configuration))?.engine;
        session.warn_of(
            session.settings.initial.iter().filter_map(|(key, value)| settings::warning(key, value)),
        );
        let cluster = std::env::var(variables::SUBMIT).ok().and_then(|addresses| addresses.parse().ok());
        let secret = cluster.and_then(|addresses| known::property(&addresses, &engine));
        session.settings.initial.extend(secret.as_deref().map(split));
        session.settings.savepoint = match &self.savepoint {
            Some(path) if !path.contains(":/") => {
                Some(std::path::absolute(path).at(|| "-s".into())?.display().to_string())
            }
            other => other.clone(),
        };
        Ok(session)
    }

    fn has_no_script(&self) -> bool {
        self.file.is_empty() && self.execute.is_empty() && self.scripts.is_empty()
    }

    /// Those of -i, then those of -f and -e in the order given, or else what is piped in.
    fn named_scripts(&self, matches: &ArgMatches) -> Vec<Script> {
        let places = |flag| matches.indices_of(flag).into_iter().flatten();
        let files = places("file").zip(self.file.iter().map(|path| read(path)));
        let texts = self.execute.iter().map(|text| Script { name: "-e".into(), text: Ok(text.clone()) });
        let mut scripts = BTreeMap::from_iter(files.chain(places("execute").zip(texts)));
        if self.has_no_script() && !std::io::stdin().is_terminal() {
            scripts.insert(0, read(Path::new("-")));
        }
        self.init.iter().map(|path| read(path)).chain(scripts.into_values()).collect()
    }

    /// Returns whether there are obstacles.
    fn check(&self, matches: &ArgMatches) -> Result<bool> {
        let (common, files) =
            (self.named_scripts(matches), Vec::from_iter(self.scripts.iter().map(|path| read(path))));
        if common.is_empty() && files.is_empty() {
            return Err(Error::configuration("--check needs a script: write `flott sql --check FILE`"));
        }
        let (session, variables) = (&|| self.session(), &variables_of(&self.variables)?);
        let report = Check { session, variables, common: &common, files: &files }.run()?;
        let text = if self.json { report.json() } else { report.text() };
        match std::io::stdout().write_all(text.as_bytes()) {
            Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
                Err(Error::io("standard output", error))
            }
            _ => Ok(report.has_obstacles()),
        }
    }

    /// The settings that the flags for users' functions stand for.
    fn function_settings(&self) -> Result<Vec<(String, String)>> {
        let mut jars = self.jar.clone();
        for folder in &self.library {
            let files = std::fs::read_dir(folder).at(|| format!("-l {}", folder.display()))?;
            let paths = BTreeSet::from_iter(files.flatten().map(|file| file.path().display().to_string()));
            jars.extend(paths.into_iter().filter(|path| path.ends_with(".jar")));
        }
        let given = [
            ("pipeline.jars", &Some(jars.join(";")).filter(|jars| !jars.is_empty())),
            ("python.files", &self.python_files),
            ("python.executable", &self.python),
            ("python.client.executable", &self.client_python),
            ("python.pythonpath", &self.python_path),
        ];
        Ok(given.into_iter().filter_map(|(key, value)| Some((key.into(), value.clone()?))).collect())
    }

    fn run(&self, matches: &ArgMatches, session: &mut Session, output: &SharedOutput) -> Result<()> {
        let variables = variables_of(&self.variables)?;
        let is_interactive = self.has_no_script() && std::io::stdin().is_terminal();
        // Parse everything first, so that a typo at the end does not leave a script half done.
        let mut statements = Vec::new();
        for Script { name, text } in self.named_scripts(matches) {
            let text = text.and_then(|text| substitute(&text, &variables)).at(|| name.clone())?;
            statements.extend(session.parse(&name, &text)?);
        }
        let jobs = statements.iter().filter(|one| matches!(one.action, Action::Writes(_))).count();
        if session.settings.initial.iter().any(|(key, _)| key == UPGRADE_KEY) && jobs != 1 {
            return Err(Error::configuration(format!(
                "an upgrade is for one INSERT or statement set, but the script has {jobs}"
            ))
            .with_remedy("put several in EXECUTE STATEMENT SET BEGIN ... END"));
        }
        if self.savepoint.is_some() && !is_interactive && jobs != 1 {
            return Err(Error::configuration(format!(
                "-s restores one INSERT or statement set, but the script has {jobs}; to choose one, SET '{}' before it",
                options::RECOVERY_PATH.key()
            )));
        }
        if let Some(folder) = &self.state {
            if is_submitting() {
                return Err(flott::internal::refusal_on_cluster());
            }
            if jobs != 1 || is_interactive {
                return Err(Error::configuration(format!(
                    "--state is for a script with one INSERT or statement set, but this one has {jobs}"
                ))
                .with_remedy(match jobs {
                    0 | 1 => "remove --state, or give -f or -e an INSERT",
                    _ => "put them in EXECUTE STATEMENT SET BEGIN ... END",
                }));
            }
            session.state = Some(flott::internal::StateFolder::open(folder)?);
        }
        if session.run_all(&statements, output)? && is_interactive {
            prompt::run(session, &variables, output)?;
        }
        Ok(())
    }
}
