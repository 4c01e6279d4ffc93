//! Compiles `.proto` files to descriptors.

use std::path::Path;

use prost_reflect::{DescriptorPool, FileDescriptor};
use protox::Compiler;
use protox::file::{ChainFileResolver, File, FileResolver, GoogleFileResolver, IncludeFileResolver};

use super::known;

/// The name given to an unnamed file.
const OWN: &str = "schema.proto";

/// A file's definitions and all its imports.
pub struct Compiled {
    pub pool: DescriptorPool,
    /// The root file's name; `None` for a descriptor set.
    pub file: Option<String>,
    /// Imports first, excluding built-in ones.
    pub sources: Vec<Source>,
}

/// The text of a file.
#[derive(Clone, Debug)]
pub struct Source {
    pub name: String,
    pub text: String,
    pub imports: Vec<String>,
}

impl Compiled {
    /// The root file.
    pub fn own(&self) -> Option<FileDescriptor> {
        self.pool.get_file_by_name(self.file.as_deref()?)
    }
}

/// Files in memory.
struct Texts(Vec<(String, String)>);

impl FileResolver for Texts {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        match self.0.iter().find(|(own, _)| own == name) {
            Some((name, text)) => File::from_source(name, text),
            None => Err(protox::Error::file_not_found(name)),
        }
    }
}

/// Compiles a file, whose imports are in these folders.
pub fn file<P: AsRef<Path>>(path: &Path, folders: impl IntoIterator<Item = P>) -> Result<Compiled, String> {
    let mut resolver = ChainFileResolver::new();
    for folder in folders {
        resolver.add(IncludeFileResolver::new(folder.as_ref().to_path_buf()));
    }
    let mut compiler = compiler(resolver);
    compiler.open_file(path).map_err(|error| shown(&error))?;
    let own = compiler.files().find(|file| !file.is_import()).map(|file| file.name().to_string());
    let mut sources = Vec::new();
    for file in compiler.files() {
        let Some(path) = file.path() else { continue };
        let text = std::fs::read_to_string(path).map_err(|error| format!("'{}': {error}", path.display()))?;
        sources.push((file.name().to_string(), text));
    }
    Ok(finish(&compiler, own, sources))
}

/// Compiles source text, with named imports.
pub fn text(text: &str, imports: &[(&str, &str)]) -> Result<Compiled, String> {
    let mut texts: Vec<_> = imports.iter().map(|(name, text)| (name.to_string(), text.to_string())).collect();
    let own = free_name(&texts);
    texts.push((own.clone(), text.to_string()));
    let mut resolver = ChainFileResolver::new();
    resolver.add(Texts(texts.clone()));
    let mut compiler = compiler(resolver);
    compiler.open_file(&own).map_err(|error| shown(&error))?;
    Ok(finish(&compiler, Some(own), texts))
}

fn free_name(taken: &[(String, String)]) -> String {
    let mut name = OWN.to_string();
    while taken.iter().any(|(other, _)| *other == name) {
        name.insert(0, '_');
    }
    name
}

fn compiler(mut resolver: ChainFileResolver) -> Compiler {
    resolver
        .add(Texts(known::FILES.iter().map(|(name, text)| (name.to_string(), text.to_string())).collect()));
    resolver.add(GoogleFileResolver::new());
    let mut compiler = Compiler::with_file_resolver(resolver);
    compiler.include_imports(true);
    compiler
}

fn finish(compiler: &Compiler, own: Option<String>, mut texts: Vec<(String, String)>) -> Compiled {
    let pool = compiler.descriptor_pool();
    // In compiler order: each file follows its imports.
    let sources = pool.files().filter_map(|file| {
        let at = texts.iter().position(|(name, _)| name == file.name())?;
        let (name, text) = texts.swap_remove(at);
        Some(Source {
            name,
            text,
            imports: file.dependencies().map(|other| other.name().to_string()).collect(),
        })
    });
    let sources = sources.collect();
    Compiled { pool, file: own, sources }
}

/// An error and its causes, on one line.
fn shown(error: &protox::Error) -> String {
    let mut text = error.to_string();
    let mut cause = std::error::Error::source(error);
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text.replace('\n', " ")
}
