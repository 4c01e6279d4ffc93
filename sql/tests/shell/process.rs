//! The programs under test. `FLOTT_BIN` names a `flott` to use; otherwise it is built.

use std::path::PathBuf;
use std::process::Command;

#[path = "../../../tests/process/mod.rs"]
mod shared;

pub use shared::{Ended, Started, root, run};

pub fn flott_path() -> PathBuf {
    std::env::var_os("FLOTT_BIN").map_or_else(shared::flott_path, PathBuf::from)
}

pub fn flott(arguments: &[&str]) -> Command {
    command(flott_path(), arguments)
}

pub fn sql(arguments: &[&str]) -> Command {
    command(env!("CARGO_BIN_EXE_flott-sql").into(), arguments)
}

fn command(program: PathBuf, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(arguments).env_remove("FLOTT_COORDINATOR");
    command
}
