//! The command line.
//!
//! One file per command, each with its clap arguments and a `run`. Used by the executable, `sql/src/bin/flott.rs`. Engine logic never belongs
//! here: a command calls the library and prints.
//!
//! Exit codes: 0 success, 1 failure, 2 usage error.

mod cancel;
mod certificates;
mod checkpoint;
mod cluster;
mod completions;
mod connection;
mod coordinator;
mod history_server;
mod info;
mod kubernetes;
mod list;
mod logs;
mod new;
mod operation;
mod private_file;
mod process;
mod program;
mod rebuild;
mod replacement;
mod rescale;
mod restore_plan;
mod rollback;
mod run;
mod savepoint;
mod setup;
mod stop;
mod table;
mod tables;
mod tail;
mod token;
mod upgrade;
#[cfg(target_os = "linux")]
mod worker;
mod yarn;

use std::path::Path;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

pub use self::coordinator::write_at_once;
pub use self::operation::result_of;
pub use self::process::Settings;
#[doc(hidden)]
pub use self::{
    connection::Connection, program::is_pipeline, savepoint::values::Reader as ValueReader,
    upgrade::ONLY_PLAN,
};
use crate::internal::{hide_secrets, known};
use crate::{Error, ErrorKind};

/// Distributed, stateful stream processing: Flink's model in one binary, without a JVM.
#[derive(Parser)]
#[command(name = "flott", arg_required_else_help = true, after_help = EXAMPLES)]
struct CommandLine {
    #[command(subcommand)]
    command: Command,
}

const EXAMPLES: &str = "Examples:
  flott run target/release/my_job                     run a job in an embedded cluster
  flott run -p 4 target/release/my_job in/            the same with four tasks for each operator
  flott sql -f report.sql                             run a SQL script; without -f, open a prompt
  flott new my_job                                    make a project with a job, its test and its data
  flott run -m localhost:8081 target/release/my_job   run it in a cluster that scripts/start-cluster.sh has started
  flott list -m localhost:8081                        list the jobs of a cluster";

#[derive(Subcommand)]
enum Command {
    Run(run::Arguments),
    List(list::Arguments),
    Info(info::Arguments),
    Logs(logs::Arguments),
    Tail(tail::Arguments),
    Tables(tables::Status),
    Resync(tables::Resync),
    Cancel(cancel::Arguments),
    Stop(stop::Arguments),
    Savepoint(savepoint::Arguments),
    Checkpoint(checkpoint::Arguments),
    Rescale(rescale::Arguments),
    Upgrade(upgrade::Arguments),
    Rollback(rollback::Arguments),
    Cluster(cluster::Arguments),
    Coordinator(coordinator::Arguments),
    #[cfg(target_os = "linux")]
    Worker(worker::Arguments),
    HistoryServer(history_server::Arguments),
    YarnSession(yarn::session::Arguments),
    New(new::Arguments),
    Setup(setup::Arguments),
    Completions(completions::Arguments),
}

/// What an executable knows of its own build.
#[derive(Clone, Copy)]
pub struct Build {
    /// The text of `--version`.
    pub version: &'static str,
    /// The folder with Flott's sources, on which `flott new` makes projects depend.
    pub checkout: Option<&'static str>,
}

/// Parses and runs the command line, and returns the exit code. The caller runs `sql` itself; it is given for the
/// help and the completions.
///
/// # Safety
/// No other thread may be running: this changes the arguments of the process.
pub unsafe fn main(sql: clap::Command) -> ExitCode {
    // SAFETY: the caller upholds the contract.
    unsafe { main_with(&[sql], Build { version: env!("CARGO_PKG_VERSION"), checkout: None }) }
}

/// [`main`] for a caller that runs several commands itself.
///
/// # Safety
/// As for [`main`].
pub unsafe fn main_with(others: &[clap::Command], build: Build) -> ExitCode {
    // Among equals the help sorts by name, so they follow `run`.
    let all = || {
        CommandLine::command()
            .version(build.version)
            .subcommands(others.iter().map(|other| other.clone().display_order(0)))
    };
    // Clap prints usage errors itself, suggests the closest command, and exits with code 2.
    let matches = all().get_matches_from(yarn::flags::written_out(std::env::args_os()));
    let command = CommandLine::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()).command;
    // SAFETY: this is the only thread.
    unsafe { hide_secrets() };
    if matches!(
        command,
        Command::List(_)
            | Command::Info(_)
            | Command::Logs(_)
            | Command::Tail(_)
            | Command::Tables(_)
            | Command::Cluster(_)
            | Command::Completions(_)
    ) {
        // `flott list | head` exits silently; for long-running commands, a closed pipe remains an error.
        flott_host::end_on_closed_pipe();
    }
    let result = match command {
        Command::Run(arguments) => arguments.run(),
        Command::List(arguments) => arguments.run(),
        Command::Info(arguments) => arguments.run(),
        Command::Logs(arguments) => arguments.run(),
        Command::Tail(arguments) => arguments.run(),
        Command::Tables(arguments) => arguments.run(),
        Command::Resync(arguments) => arguments.run(),
        Command::Cancel(arguments) => arguments.run(),
        Command::Cluster(arguments) => arguments.run(),
        Command::Coordinator(arguments) => arguments.run(),
        #[cfg(target_os = "linux")]
        Command::Worker(arguments) => arguments.run(),
        Command::HistoryServer(arguments) => arguments.run(),
        Command::YarnSession(arguments) => arguments.run(),
        Command::New(arguments) => arguments.run(build.checkout.map(Path::new)),
        Command::Setup(arguments) => arguments.run(),
        Command::Completions(arguments) => arguments.run(all()),
        Command::Stop(arguments) => arguments.run(),
        Command::Savepoint(arguments) => arguments.run(),
        Command::Checkpoint(arguments) => arguments.run(),
        Command::Rescale(arguments) => arguments.run(),
        Command::Upgrade(arguments) => arguments.run(),
        Command::Rollback(arguments) => arguments.run(),
    };
    result.unwrap_or_else(|error| {
        eprintln!("flott: {error}");
        let mut levels = std::iter::successors(Some(&matches), |level| Some(level.subcommand()?.1));
        if levels.any(|level| matches!(level.try_get_one::<bool>("json"), Ok(Some(true)))) {
            crate::error_json::report_as_json(&error);
        }
        exit_code(&error)
    })
}

fn exit_code(error: &Error) -> ExitCode {
    match error.kind() {
        ErrorKind::Configuration => ExitCode::from(2),
        _ => ExitCode::FAILURE,
    }
}
