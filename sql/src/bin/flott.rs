//! The `flott` executable: client, coordinator, worker and SQL.
//!
//! It is built here because SQL depends on the library `flott`, which has the other commands.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use flott::commands::Build;
use flott::internal::ProcessRole;

#[global_allocator]
static ALLOCATOR: flott::MiMalloc = flott::MiMalloc;

/// Only this file depends on the commit and on the checkout's path. A build script would recompile the package's
/// library and tests with each commit.
const BUILD: Build = Build {
    version: git_version::git_version!(
        args = ["--always", "--abbrev=8", "--exclude=*"],
        prefix = concat!(env!("CARGO_PKG_VERSION"), " ("),
        suffix = ")",
        fallback = env!("CARGO_PKG_VERSION")
    ),
    checkout: Some(concat!(env!("CARGO_MANIFEST_DIR"), "/..")),
};

fn main() -> ExitCode {
    let words: Vec<OsString> = std::env::args_os().collect();
    // SAFETY: no thread has been started yet.
    unsafe {
        match sql_arguments(&words) {
            Some(arguments) => flott_sql::shell::main_with(arguments),
            None if words.get(1).is_some_and(|word| word == "sql-gateway") => {
                flott_sql::gateway::main(&words[1..])
            }
            None if words.get(1).is_some_and(|word| word == "apply") => flott_sql::apply::main(&words[1..]),
            None if words.get(1).is_some_and(|word| word == "python") => flott_sql::python::main(&words[2..]),
            None if words.get(1).is_some_and(|word| word == "pipeline") => {
                flott_sql::pipeline::main(&words[2..])
            }
            None if words.get(1).is_some_and(|word| word == "verify") => {
                flott_sql::pipeline::verify::main(&words[1..])
            }
            None => flott::commands::main_with(
                &[
                    flott_sql::shell::command(),
                    flott_sql::gateway::command(),
                    flott_sql::apply::command(),
                    flott_sql::pipeline::verify::command(),
                ],
                BUILD,
            ),
        }
    }
}

/// The arguments for SQL, if this is `flott sql` or a link named `flott-sql`.
///
/// A cluster renames the programs of jobs. There, `flott-sql` shows by its lack of a command.
fn sql_arguments(words: &[OsString]) -> Option<&[OsString]> {
    let is_job = || ProcessRole::of_this_process().is_ok_and(|role| !matches!(role, ProcessRole::Embedded));
    let (program, arguments) = words.split_first()?;
    match arguments.first().map(|first| first.as_encoded_bytes()) {
        Some(b"sql") => Some(&arguments[1..]),
        _ if Path::new(program).file_stem().is_some_and(|name| name == "flott-sql") => Some(arguments),
        None | Some([b'-', ..]) if is_job() => Some(arguments),
        _ => None,
    }
}
