//! `flott sql`: hands over to the program `flott-sql`, so that this command links no SQL.

use std::ffi::OsString;
use std::process::{Command, ExitCode};

use clap::Args;
use flott::{Error, Result};

/// Runs Flink SQL from files, from the command line or at a prompt
#[derive(Args)]
#[command(disable_help_flag = true)]
pub struct Arguments {
    /// See `flott sql --help`
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

impl Arguments {
    pub fn run(self) -> Result<ExitCode> {
        let own = std::env::current_exe().and_then(std::fs::canonicalize)?;
        let program = own.with_file_name(format!("flott-sql{}", std::env::consts::EXE_SUFFIX));
        if !program.is_file() {
            return Err(Error::user(format!(
                "SQL needs the program {}, which is missing. In Flott's repository, run scripts/sql.sh or \
                 `cargo build --release -p flott -p flott-sql`; or use `cargo install --locked --git URL flott flott-sql`",
                program.display()
            )));
        }
        hand_over(Command::new(&program).args(self.arguments))
            .map_err(|error| Error::io(program.display(), error))
    }
}

#[cfg(unix)]
fn hand_over(command: &mut Command) -> std::io::Result<ExitCode> {
    Err(std::os::unix::process::CommandExt::exec(command))
}

#[cfg(not(unix))]
fn hand_over(command: &mut Command) -> std::io::Result<ExitCode> {
    // Ctrl-C is for the other program, so this one must survive it.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let _signals = runtime.block_on(async { flott_host::EndSignals::listen() })?;
    Ok(command
        .status()?
        .code()
        .and_then(|code| u8::try_from(code).ok())
        .map_or(ExitCode::FAILURE, ExitCode::from))
}
