//! Finds the files of a crate that import each other in a cycle.
//!
//! A file imports what it names by a path, in a `use` or in its code. A named re-export leads to the file with the
//! definition. A module's use of its own submodules does not count, since they are its parts.

use std::collections::{BTreeMap, BTreeSet};

type Path<'a> = Vec<&'a str>;

#[derive(Default)]
struct Module<'a> {
    file: &'a str,
    /// What each `use` brings into scope.
    names: BTreeMap<&'a str, Path<'a>>,
    imports: Vec<Path<'a>>,
}

/// The groups of files in which each reaches all others. `files` has paths and texts.
pub fn cycles<'a>(files: impl Iterator<Item = (&'a str, &'a str)>) -> BTreeSet<Vec<&'a str>> {
    let modules: BTreeMap<_, _> = files.map(|(file, text)| (module_path(file), parse(file, text))).collect();
    let mut edges = BTreeMap::<&str, BTreeSet<&str>>::new();
    for (from, module) in &modules {
        let targets = module.imports.iter().filter_map(|path| resolve(&modules, from.clone(), path, 8));
        let others = targets.filter(|to| !to.starts_with(from)).filter_map(|to| modules.get(&to));
        edges.insert(module.file, others.map(|to| to.file).collect());
    }
    let mut reached = BTreeMap::new();
    for &file in edges.keys() {
        let (mut seen, mut open) = (BTreeSet::new(), vec![file]);
        while let Some(next) = open.pop() {
            open.extend(edges[next].iter().copied().filter(|to| seen.insert(*to)));
        }
        reached.insert(file, seen);
    }
    reached
        .iter()
        .filter(|(file, seen)| seen.contains(*file))
        .map(|(file, seen)| seen.iter().copied().filter(|other| reached[other].contains(file)).collect())
        .collect()
}

/// The crate's folder, followed by the names of the modules.
fn module_path(file: &str) -> Path<'_> {
    let (folder, inner) = file.trim_end_matches(".rs").split_once("src/").unwrap();
    [folder].into_iter().chain(inner.split('/').filter(|name| !["mod", "lib"].contains(name))).collect()
}

/// The module in which `path` ends, seen from `at` and through at most `hops` other `use`s.
fn resolve<'a>(
    modules: &BTreeMap<Path<'a>, Module<'a>>,
    mut at: Path<'a>,
    path: &[&'a str],
    hops: usize,
) -> Option<Path<'a>> {
    for (index, &name) in path.iter().enumerate() {
        match name {
            "crate" => at.truncate(1),
            "super" => _ = at.pop(),
            "self" => {}
            _ if modules.contains_key(&[&at[..], &[name]].concat()) => at.push(name),
            _ => {
                let Some(used) = modules.get(&at)?.names.get(name) else { return (index > 0).then_some(at) };
                return resolve(modules, at, &[&used[..], &path[index + 1..]].concat(), hops.checked_sub(1)?);
            }
        }
    }
    Some(at)
}

/// Relies on rustfmt's layout: a `use` starts its line.
fn parse<'a>(file: &'a str, text: &'a str) -> Module<'a> {
    let mut module = Module { file, ..Module::default() };
    let mut offset = 0;
    while let Some(line) = text[offset..].split_inclusive('\n').next() {
        let rest = &text[offset..];
        let code = line.trim_start();
        let is_public = code.starts_with("pub ") || code.starts_with("pub(");
        if code.split(' ').nth(usize::from(is_public)) == Some("use") {
            let end = rest.find(';').unwrap_or(rest.len());
            for (name, path) in leaves(rest[..end].split_once("use ").unwrap().1) {
                if !is_public {
                    module.imports.push(path.clone());
                }
                module.names.insert(name, path);
            }
            offset += end;
            continue;
        }
        if code.contains("::") && !code.starts_with("//") && !code.starts_with("pub(in ") {
            let words =
                code.split(|letter: char| !letter.is_ascii_alphanumeric() && !matches!(letter, '_' | ':'));
            let paths = words.filter(|word| word.trim_matches(':').contains("::"));
            module.imports.extend(paths.map(|path| path.split("::").collect::<Vec<_>>()));
        }
        offset += line.len();
    }
    module
}

/// The names and paths of a tree such as `a::{self, b::C as D}`.
fn leaves(tree: &str) -> Vec<(&str, Path<'_>)> {
    let (mut prefixes, mut found) = (Vec::<Path>::new(), Vec::new());
    for piece in tree.split_inclusive(['{', '}', ',']) {
        let text = piece.trim_end_matches(['{', '}', ',']).trim();
        let (own, alias) = text.split_once(" as ").map_or((text, None), |(own, alias)| (own, Some(alias)));
        let mut path = prefixes.last().cloned().unwrap_or_default();
        path.extend(own.split("::").filter(|name| !["", "self"].contains(name)));
        if piece.ends_with('{') {
            prefixes.push(path);
        } else if let Some(name) = alias.or(path.last().copied()).filter(|_| !text.is_empty()) {
            found.push((name, path));
        }
        if piece.ends_with('}') {
            prefixes.pop();
        }
    }
    found
}

#[test]
fn a_cycle_is_found_through_re_exports_and_paths_in_code() {
    let with_last = |last: &'static str| {
        let files = [
            ("x/src/lib.rs", "pub use a::A as First;\n"),
            ("x/src/a.rs", "use crate::{\n    b::{self, B},\n    e::E,\n};\n"),
            ("x/src/b/mod.rs", "pub(crate) use inner::B;\n"),
            ("x/src/b/inner.rs", "use super::super::c;\n"),
            ("x/src/c.rs", "fn c() {\n    crate::d::d();\n}\n"),
            ("x/src/d.rs", last),
            ("x/src/e.rs", ""),
        ];
        Vec::from_iter(cycles(files.into_iter()))
    };
    assert_eq!(
        with_last("use crate::First;\n"),
        [["x/src/a.rs", "x/src/b/inner.rs", "x/src/c.rs", "x/src/d.rs"]]
    );
    assert!(with_last("/// See [`crate::First`].\nuse other::a::A;\n").is_empty());
}
