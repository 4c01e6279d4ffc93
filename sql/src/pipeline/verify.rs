//! The command line of `flott verify`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{CommandFactory, Parser};
use flott_dataflow::notices::printable;
use flott_pipeline::{Pipeline, verify};
use flott_schema::Result;
use flott_schema::config::parse_duration;

use crate::session::on_large_stack;
use crate::shell::failure;

/// Compares the targets of a pipeline with their sources, and names the keys that differ. Exits with 1 if any do.
///
/// Both may change meanwhile. Nothing is written. `flott resync` mends a table that differs.
#[derive(Parser)]
#[command(name = "flott verify", bin_name = "flott verify", after_help = EXAMPLES)]
struct Arguments {
    /// How long a change may take to arrive, while no other does [default: 10 s; for Iceberg, 30 s]
    #[arg(long, value_name = "DURATION", value_parser = |text: &str| parse_duration(text).map_err(|error| error.to_string()))]
    wait: Option<Duration>,

    /// The pipeline's file
    file: PathBuf,

    /// Only these tables of the source
    tables: Vec<String>,
}

const EXAMPLES: &str = "Examples:
  flott verify pipeline.yaml
  flott verify --wait '1 min' pipeline.yaml shop.orders";

/// The flags, for the help and the completions of `flott`.
pub fn command() -> clap::Command {
    Arguments::command().name("verify")
}

/// Runs the command line, which begins with the command's name.
pub fn main(words: &[OsString]) -> ExitCode {
    let arguments = Arguments::parse_from(words);
    on_large_stack(|| arguments.run()).unwrap_or_else(|error| failure(&error, true))
}

impl Arguments {
    fn run(&self) -> Result<ExitCode> {
        let pipeline = Pipeline::new(&super::read(&self.file)?)?;
        flott_schema::secrets::configure(&flott::process_configuration()?)?;
        let is_equal =
            verify(&pipeline, &self.tables, self.wait, &mut |line| println!("{}", printable(&line)))?;
        Ok(ExitCode::from(u8::from(!is_equal)))
    }
}
