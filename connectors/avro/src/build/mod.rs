//! Rust types from schemas, for `build.rs`.
//!
//! ```no_run
//! // build.rs: writes the types of schemas/orders.avsc to orders.rs among the build's output
//! fn main() -> flott_schema::Result<()> {
//!     flott_avro::build::types("schemas/orders.avsc")
//! }
//! ```
//!
//! ```ignore
//! // src/main.rs
//! include!(concat!(env!("OUT_DIR"), "/orders.rs"));
//! ```
//!
//! `names`: type and field names. `rust`: code generation.

mod names;
mod rust;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use flott_schema::{Error, Result};

use crate::schema::Schema;

/// Generates a schema's types into a `.rs` file of the same name in the build's output directory. The crate
/// needs `serde` and `flott-avro`.
pub fn types(path: impl AsRef<Path>) -> Result<()> {
    let path = path.as_ref();
    println!("cargo::rerun-if-changed={}", path.display());
    let folder = std::env::var_os("OUT_DIR").map(PathBuf::from);
    let folder = folder
        .ok_or_else(|| Error::configuration("OUT_DIR is not set; types must be generated from build.rs"))?;
    let name = path
        .file_stem()
        .ok_or_else(|| Error::configuration(format!("'{}' is not a file", path.display())))?;
    let target = folder.join(name).with_extension("rs");
    std::fs::write(&target, code(&Schema::from_file(path)?))
        .map_err(|error| Error::io(target.display(), error))
}

/// The Rust source of a schema's types.
pub fn code(schema: &Schema) -> String {
    rust::write(schema)
}
