//! Rust types from `.proto` files, for `build.rs`; without `protoc`.
//!
//! ```no_run
//! // build.rs: writes the types of protos/orders.proto to orders.rs among the build's output
//! fn main() -> flott_schema::Result<()> {
//!     flott_protobuf::build::types("protos/orders.proto")
//! }
//! ```
//!
//! ```ignore
//! // src/main.rs
//! include!(concat!(env!("OUT_DIR"), "/orders.rs"));
//! use acme::Order; // the package of the file is a module
//! ```

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flott_schema::{Error, Result};
use prost_build::{Config, Module};

/// Generates the types of a `.proto` file and its imports (found next to it) into a `.rs` file of the same
/// name in the build's output directory, one module per package. The types derive serde, so they work as
/// records. The crate needs `prost` and `serde`.
pub fn types(path: impl AsRef<Path>) -> Result<()> {
    let path = path.as_ref();
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    types_in(path, [folder])
}

/// Like `types`, with include directories for imports.
pub fn types_in<P: AsRef<Path>>(path: impl AsRef<Path>, folders: impl IntoIterator<Item = P>) -> Result<()> {
    let path = path.as_ref();
    let folder = std::env::var_os("OUT_DIR").map(PathBuf::from);
    let folder = folder
        .ok_or_else(|| Error::configuration("OUT_DIR is not set; types must be generated from build.rs"))?;
    write(path, folders, &folder)
}

fn write<P: AsRef<Path>>(path: &Path, folders: impl IntoIterator<Item = P>, target: &Path) -> Result<()> {
    let name = path
        .file_stem()
        .ok_or_else(|| Error::configuration(format!("'{}' is not a file", path.display())))?;
    let folders: Vec<P> = folders.into_iter().collect();
    for read in folders.iter().map(AsRef::as_ref).chain([path]) {
        println!("cargo::rerun-if-changed={}", read.display());
    }
    let target = target.join(name).with_extension("rs");
    std::fs::write(&target, code(path, folders)?).map_err(|error| Error::io(target.display(), error))
}

/// The Rust source for a `.proto` file and its imports, one module per package.
pub fn code<P: AsRef<Path>>(path: impl AsRef<Path>, folders: impl IntoIterator<Item = P>) -> Result<String> {
    let path = path.as_ref();
    let files = protox::compile([path], folders).map_err(|error| {
        Error::configuration(format!("Protobuf schema: {error}")).at(path.display().to_string())
    })?;
    let files = files.file.into_iter().map(|file| (Module::from_protobuf_package_name(file.package()), file));
    let modules = Config::new()
        // Google's well-known types derive serde too.
        .compile_well_known_types()
        .type_attribute(".", "#[derive(serde::Serialize, serde::Deserialize)]")
        .message_attribute(".", "#[serde(default)]")
        .btree_map(["."])
        .generate(files.collect())
        .map_err(|error| Error::io(path.display(), error))?;
    let mut root = Package::default();
    for (module, text) in modules {
        let package =
            module.parts().fold(&mut root, |package, part| package.within.entry(part.into()).or_default());
        package.text = text;
    }
    let mut code = String::new();
    root.write(&mut code);
    Ok(code)
}

/// A package's types and subpackages.
#[derive(Default)]
struct Package {
    text: String,
    within: BTreeMap<String, Package>,
}

impl Package {
    fn write(&self, code: &mut String) {
        code.push_str(&self.text);
        for (name, package) in &self.within {
            code.push_str(&format!("pub mod {name} {{\n"));
            package.write(code);
            code.push_str("}\n");
        }
    }
}
