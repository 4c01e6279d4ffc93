//! Pipelines in the executable: `run` is how `flott run` starts one, and `verify` the command of that name.

mod job;
mod run;
pub mod verify;

use std::path::Path;

use flott_pipeline::File;
use flott_schema::{Context, Result};

pub(crate) use job::unpack;
pub use run::main;

/// Reads a pipeline's file, and fills in its references to secrets.
pub(crate) fn read(path: &Path) -> Result<File> {
    let script = crate::shell::read(path);
    File::parse(&script.name, &script.text.at(|| script.name.clone())?, &crate::secrets::expand)
}
